/*
 * redis_docs.h - asks the server which Redis commands it has, and what they take. No function prints a failure.
 *
 * kvctl forwards Redis commands without having a full list of them. So its help, and its hints for mistyped names,
 * come from the server, and fit that server's release.
 */
#ifndef KVCTL_REDIS_DOCS_H
#define KVCTL_REDIS_DOCS_H

#include "kvctl.h"

/* The value of this key of a map, or an empty answer. */
const kv_answer *redis_docs_member(const kv_answer *map, const char *key);
/* NOT_FOUND: the server has no such command. */
KV_CHECK Status redis_docs_find(Ctl *ctl, const char *name);
/* Prints the summary and the syntax of the command, or of all its subcommands. False: the server has told none. */
bool redis_docs_print(Ctl *ctl, FILE *f, const char *name);
/* Copies the name of a Redis command that is nearer to this word than all of kvctl's. False: the server told none. */
bool redis_docs_nearest(Ctl *ctl, const char *typed, char *out, size_t size);

#endif
