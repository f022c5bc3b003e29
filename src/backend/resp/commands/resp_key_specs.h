/*
 * resp_key_specs.h - key specifications: where a request has its keys, and what the command does with them. Pure.
 *
 * Clients ask COMMAND for these, in Redis' format, to find the keys of a request. The check of permissions in
 * resp_permissions.c uses them, too.
 */
#ifndef BACKEND_RESP_KEY_SPECS_H
#define BACKEND_RESP_KEY_SPECS_H

#include "resp_commands.h"

#define KEY_SPECS_MAX 3

typedef enum KeySearch {
	KEYS_IN_RANGE,
	/* An argument with the number of keys precedes them. */
	KEYS_COUNTED,
	/* Only COMMAND GETKEYS can find the keys. */
	KEYS_UNKNOWN
} KeySearch;

typedef struct KeySpec {
	/* Redis' flags for the keys, such as RO, separated by spaces. */
	const char *flags;
	KeySearch search;
	/* The index of the first argument, or of that at which the search for the keyword starts. */
	int index;
	/* The word that the keys follow, or NULL. */
	const char *keyword;
	/* For a range: the last key, counted from its first key, or if negative from the end of the request. */
	int last;
	int step;
	/* If this is 2, the keys are only the first half of the range. */
	int limit;
} KeySpec;

/* Returns true if the command's name is one of `names`, which are separated by spaces. */
bool resp_command_is_among(const RespCommand *c, const char *names);
/* Fills in the command's key specifications, as COMMAND INFO reports them, and returns their number. */
size_t resp_key_specs(const RespCommand *c, KeySpec out[KEY_SPECS_MAX]);
/*
 * Returns Redis' flags for the request's first key, or for its other keys. REQUIRES that it has keys, and the right
 * arity.
 */
const char *resp_key_flags(const RespRequest *r, bool is_first);

#endif
