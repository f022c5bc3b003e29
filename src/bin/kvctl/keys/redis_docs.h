/*
 * redis_docs.h - asks the server which Redis commands it has, and what they take. No function prints a failure.
 *
 * kvctl forwards Redis commands without having a full list of them. So its help, and its hints for mistyped names,
 * come from the server, and fit that server's release.
 */
#ifndef KVCTL_REDIS_DOCS_H
#define KVCTL_REDIS_DOCS_H

#include "kvctl.h"

/* Returns the value of `key` in an answer that is a map, or an empty answer if the map lacks it. */
const kv_answer *redis_docs_member(const kv_answer *map, const char *key);
/* Asks whether the server has the Redis command `name`, and returns NOT_FOUND if it does not. */
KV_CHECK Status redis_docs_find(Ctl *ctl, const char *name);
/*
 * Prints the summary and the syntax of a Redis command, or of all its subcommands. Returns false if the server gave
 * none.
 */
bool redis_docs_print(Ctl *ctl, FILE *f, const char *name);
/*
 * Copies the name of a Redis command that is nearer to `typed` than all of kvctl's commands. Returns false if there is
 * none.
 */
bool redis_docs_nearest(Ctl *ctl, const char *typed, char *out, size_t size);

#endif
