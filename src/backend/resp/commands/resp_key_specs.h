/*
 * resp_key_specs.h - key specifications: where a request has its keys, and what the command does with them. Pure.
 *
 * Clients ask COMMAND for these, in Redis' format, to find the keys of a request. The check of permissions in
 * resp_rights.c uses them, too.
 */
#ifndef BACKEND_RESP_KEY_SPECS_H
#define BACKEND_RESP_KEY_SPECS_H

#include "resp_commands.h"

#define KEY_SPECS_MAX 3

typedef enum KeySearch {
	KEYS_IN_RANGE,
	KEYS_COUNTED, /* their number comes first */
	KEYS_UNKNOWN  /* only COMMAND GETKEYS finds them */
} KeySearch;

typedef struct KeySpec {
	const char *flags; /* Redis' words, separated by spaces */
	KeySearch search;
	int index;           /* of the first argument, or where the search for the keyword starts */
	const char *keyword; /* the keys follow it; NULL: none */
	int last;            /* of a range: from its first key on; if negative, from the end of the request */
	int step;
	int limit; /* 2: the keys are only the first half of the range */
} KeySpec;

/* names: separated by spaces. */
bool resp_command_is_among(const RespCommand *c, const char *names);
/* Returns how many specifications the command has. */
size_t resp_key_specs(const RespCommand *c, KeySpec out[KEY_SPECS_MAX]);
/* The flags of a request's first key, or of its others. REQUIRES that it has keys, and the right arity. */
const char *resp_key_flags(const RespRequest *r, bool is_first);

#endif
