/*
 * resp_builtin.h - the scripts for locks and counters that kvd runs without Lua, and so for every user.
 *
 * Libraries release a lock, or count, with a few well-known scripts. kvd recognizes these by their text or its SHA-1
 * (*digest*), and runs C code instead, so they need no permission for Lua. A *spelling* is the same script with other
 * spaces or quotes, which has another digest.
 */
#ifndef BACKEND_RESP_BUILTIN_H
#define BACKEND_RESP_BUILTIN_H

#include "resp_client.h"
#include "script/script.h"

typedef struct Builtin Builtin;

/* NULL: it is none. */
const Builtin *resp_builtin_of_digest(Slice digits);
/* The script that this text spells. This node knows the digest of the spelling from now on. NULL: it spells none. */
const Builtin *resp_builtin_spelled(Slice text);
/* The digest by which all nodes know it, also those of older releases. */
Slice resp_builtin_digits(const Builtin *b);
/* Does it take so many keys and arguments? */
bool resp_builtin_fits(const Builtin *b, const ScriptCall *call);
/* REQUIRES a transaction. */
KV_CHECK Status resp_builtin_run(RespClient *k, const Builtin *b, const ScriptCall *call);

#endif
