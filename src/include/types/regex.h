/*
 * regex.h - the regular expressions of `=~` in a JSON path. Pure.
 *
 * The C library's regexec() depends on the locale, cannot be cancelled, and may take exponential time. This search
 * follows all alternatives at once (Thompson, "Regular Expression Search Algorithm", 1968), so it takes at most the
 * text's length times the program's. doc/reference/json.md has the syntax. What is not there is refused.
 */
#ifndef TYPES_REGEX_H
#define TYPES_REGEX_H

#include "common/arena.h"
#include "types/json_value.h"

/* A pattern has at most this many characters, ranges and operators, after counts such as {3} are written out. */
#define REGEX_PROGRAM_MAX 2000

typedef struct Regex Regex;

/* Compiles a pattern into `memory`. Returns BAD_REQUEST if it is invalid, unsupported or too large. */
KV_CHECK Status regex_compile(Slice pattern, Arena *memory, JsonBudget *budget, Regex **out);
/* Sets *found if the pattern matches anywhere in `text`, which is UTF-8. */
KV_CHECK Status regex_search(Regex *regex, Slice text, JsonBudget *budget, bool *found);

#endif
