/*
 * regex_program.h - a compiled regular expression, which regex_compile.c makes and regex_search.c runs.
 *
 * Jumps are relative, so a piece of the program can be copied or moved as it is. The program has matched when it
 * reaches its end.
 */
#ifndef TYPES_REGEX_PROGRAM_H
#define TYPES_REGEX_PROGRAM_H

#include "types/regex.h"

#define REGEX_CHARACTER_MAX 0x10ffff
/* Stands for the character before the start of a text, or after its end. */
#define REGEX_NO_CHARACTER (-1)

typedef enum RegexOp {
	/* Consumes a character that one of the next `a` instructions contains. These are the next two kinds. */
	REGEX_SET,
	/* Contains the characters from `a` to `b`. */
	REGEX_RANGE,
	/* Contains the characters of \d, \s or \w. `a` is that letter. */
	REGEX_CLASS,
	/* Continues both at the next instruction and `a` instructions from here. */
	REGEX_FORK,
	REGEX_JUMP,
	/* Continues only at the start or the end of the text, or with `a` also at those of a line. */
	REGEX_START,
	REGEX_END,
	/* Continues only between a character of \w and another one. */
	REGEX_BOUNDARY
} RegexOp;

typedef struct RegexInstruction {
	RegexOp op;
	bool is_negated, ignores_case;
	int32_t a, b;
} RegexInstruction;

struct Regex {
	int32_t n;
	RegexInstruction *program;
	/* Room for a search, with n + 1 elements each. */
	int32_t *waiting, *pending;
	uint64_t *reached_in;
	/* Counts the characters of all searches, so that `reached_in` never has to be cleared. */
	uint64_t round;
};

/* Takes the first character off a text. An invalid byte counts as a character. */
int32_t regex_take_character(Slice *text);

#endif
