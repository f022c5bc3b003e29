/*
 * json_path.h - the paths of the JSON commands: `$.items[?(@.price < 10)].name`. Pure.
 *
 * A path that is `$`, or begins with `$.` or `$[`, gives all values that it matches. Any other path is a *legacy* path,
 * such as `.a` or `a[0]`, for which a command gives one answer. Both have the same steps. doc/reference/json.md has the
 * syntax. It is that of Redis, not that of RFC 9535.
 */
#ifndef TYPES_JSON_PATH_H
#define TYPES_JSON_PATH_H

#include "common/arena.h"
#include "types/json_value.h"

#define JSON_PATH_BYTES_MAX 65536
/* A path has at most this many steps, including those in its filters. */
#define JSON_PATH_STEPS_MAX 1024
/* At most this many filters and parentheses lie inside each other. */
#define JSON_PATH_NESTING_MAX 32
/* A path has at most this many regular expressions. */
#define JSON_PATH_PATTERNS_MAX 64

/* Zero-initialise a JsonPath, and free it with json_path_free(), also after a failure. */
typedef struct JsonPath {
	/* The path as it was given. */
	Slice text;
	bool is_legacy;
	/* Each step is one name or one index, so at most one value matches. */
	bool is_definite;
	/* These are NULL if the path is the root. */
	struct JsonStep *first, *last;
	/* Counts the searches, so that a filter knows whether a value that it has kept is from this one. */
	uint64_t searches;
	Arena memory;
} JsonPath;

/* Parses `text`, which has to outlive *path, in place of an earlier path. Returns BAD_REQUEST if it is invalid. */
KV_CHECK Status json_path_parse(Slice text, JsonBudget *budget, JsonPath *path);
void json_path_free(JsonPath *path);

static inline bool
json_path_is_root(const JsonPath *path)
{
	return path->first == nullptr;
}

/* Returns the last step's name in normal form, or an empty Slice if that step is no single name. */
Slice json_path_last_name(const JsonPath *path);

/*
 * Gets a value that matches, and its name as JsonChildren has it. Both point into the document. JSON_ENOUGH ends the
 * search without a failure.
 */
typedef Status (*JsonVisit)(void *arg, Slice name, Slice value);
#define JSON_ENOUGH ST_OUT_OF_RANGE

/* Visits the matches in a document, in the order of Redis. They may repeat, and may contain each other. */
KV_CHECK Status json_path_each(JsonPath *path, Slice document, JsonBudget *budget, JsonVisit visit,
							   void *arg);
/* Sets *value to the first match, or to an empty Slice if there is none. */
KV_CHECK Status json_path_first(JsonPath *path, Slice document, JsonBudget *budget, Slice *value);
/* Like json_path_first(), but leaves out the last step. */
KV_CHECK Status json_path_parent(JsonPath *path, Slice document, JsonBudget *budget, Slice *value);

#endif
