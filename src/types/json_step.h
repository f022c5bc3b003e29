/*
 * json_step.h - a parsed path, which json_path_parse.c makes and json_path_match.c follows.
 *
 * All of it lives in JsonPath.memory. Names and constants are in normal form, so they are compared with a document's
 * text as they are.
 */
#ifndef TYPES_JSON_STEP_H
#define TYPES_JSON_STEP_H

#include "types/json_path.h"
#include "types/regex.h"

typedef struct JsonStep JsonStep;

/* One name or index of a union, such as ["a","b"]. `name` is empty for an index. */
typedef struct Selector {
	struct Selector *next;
	Slice name;
	int64_t index;
} Selector;

/* One side of a comparison. */
typedef struct Term {
	enum { TERM_CONSTANT, TERM_FROM_CURRENT, TERM_FROM_ROOT } kind;
	JsonStep *first;
	/* A constant, or what a path from the root has given in the search with the number `search`. */
	Slice value;
	uint64_t search;
} Term;

typedef enum FilterKind {
	FILTER_ANY,
	FILTER_ALL,
	FILTER_EXISTS,
	FILTER_EQUAL,
	FILTER_UNEQUAL,
	FILTER_AT_MOST,
	FILTER_AT_LEAST,
	FILTER_LESS,
	FILTER_GREATER,
	FILTER_MATCHES
} FilterKind;

typedef struct Filter {
	FilterKind kind;
	/* The operands of FILTER_ANY and FILTER_ALL are a list, so a long condition needs no deep recursion. */
	struct Filter *operands, *next;
	Term left, right;
	/* With FILTER_MATCHES: the compiled pattern, if that is a constant. */
	Regex *regex;
} Filter;

typedef enum StepKind { STEP_SELECT, STEP_SLICE, STEP_WILDCARD, STEP_DESCEND, STEP_FILTER } StepKind;

struct JsonStep {
	StepKind kind;
	JsonStep *next;
	Selector *selectors;
	int64_t start, end, stride;
	Filter *filter;
};

#endif
