/*
 * resp_script.h - Lua scripts and functions as parts of a transaction, and their stored texts.
 *
 * A script has to be atomic, so it runs within one transaction, and the log gets only its effects. Its text is stored
 * under a system key, so that a later leader has it, too. EVAL and FCALL share these functions, which connect the
 * interpreter (src/script) to a client.
 *
 * Functions with a RespClient REQUIRE its transaction, unless they say otherwise. One that stops a script has made the
 * transaction fail, so nothing of it is written.
 */
#ifndef BACKEND_RESP_SCRIPT_H
#define BACKEND_RESP_SCRIPT_H

#include "resp_commands.h"
#include "resp_roster.h"
#include "script/script.h"

/* ---- resp_script.c */

/*
 * Checks that the client may run Lua. Returns DENIED without the permission, and BAD_REQUEST if Lua is switched off or
 * not built in.
 */
KV_CHECK Status resp_script_allowed(void);
/* These call script_is_compiled(), script_compile() and script_load() in the interpreter of the client's user. */
bool resp_script_is_compiled(const ScriptDigest *d, bool library, unsigned *flags);
KV_CHECK Status resp_script_compile(RespClient *k, const ScriptDigest *d, Slice text, unsigned *flags);
KV_CHECK Status resp_script_load(RespClient *k, const ScriptDigest *d, Slice text, ScriptVisit visit,
								 void *arg);
/*
 * Runs a compiled script or function, and appends its answer. The caller has set the digest, keys and arguments of
 * `call`, and this fills in the rest.
 */
KV_CHECK Status resp_script_run(RespClient *k, ScriptCall *call, unsigned flags, bool read_only);
/* Answers a failure of a function in this header, or returns the transaction's failure if it has one. */
KV_CHECK Status resp_script_refuse(RespClient *k, Status st);
/* Call this when the client has left. If the client had the backend to itself, the interpreter is closed. */
void resp_script_end(void);

/* Returns the keys of EVAL, FCALL and similar commands, whose second argument is the number of keys. */
RespKeys resp_script_keys(const RespRequest *r);
/* clang-format off */
#define RESP_SCRIPT_KEYS { 0, 0, 0, resp_script_keys }
/* clang-format on */
/* Fills in the keys and arguments of `call`. Returns NOT_INTEGER or BAD_REQUEST if the number of keys is invalid. */
KV_CHECK Status resp_script_arguments(const RespRequest *r, ScriptCall *call);
/* Carries out SCRIPT KILL or FUNCTION KILL. This needs no transaction. */
KV_CHECK Status resp_script_kill(RespClient *k, const RespRequest *r, RespRunning what);
/* Have the other shards run this request of SCRIPT or FUNCTION, too, unless it has come from one of them. */
KV_CHECK Status resp_script_share(RespClient *k, const RespRequest *r);
/*
 * Carries out KVD SCRIPTS, with which another shard forwards a request of SCRIPT or FUNCTION. This needs no
 * transaction.
 */
KV_CHECK Status resp_script_shared(RespClient *k, const RespRequest *r);

/* ---- resp_cmd_function.c */

/* Frees this process's copy of the catalog of functions. */
void resp_function_end(void);

/* ---- resp_script_store.c */

/* Checks that texts of scripts can be stored now. Returns NO_SPACE if the disk is full. */
KV_CHECK Status script_store_is_open(void);
/*
 * Looks up a stored script, and extends its expiry if that is due. Unless `text` is NULL, it gets a copy of the text.
 * Returns NOT_FOUND if the script is not stored.
 */
KV_CHECK Status script_store_use(RespClient *k, const ScriptDigest *d, Buf *text);
KV_CHECK Status script_store_has(RespClient *k, const ScriptDigest *d, bool *there);
/*
 * Stores a script's text, unless it is there: permanently with for_good, and otherwise for some weeks. Returns
 * BAD_REQUEST if there is no room (resp_script_room.h), after which the transaction may continue. REQUIRES
 * script_store_is_open().
 */
KV_CHECK Status script_store_put(RespClient *k, const ScriptDigest *d, Slice text, bool for_good);
/* Deletes as many texts of scripts as fit into one transaction. Sets *more if others may be left. */
KV_CHECK Status script_store_flush(Txn *t, bool *more);

/* One function in the catalog, which lists all functions. The rows of one library follow each other. */
typedef struct CatalogRow {
	/* The SHA-1 of the library's text. */
	ScriptDigest digest;
	Slice library;
	ScriptFunction function;
} CatalogRow;
/*
 * Reads the encoded rows of the catalog of functions, which are valid until the transaction is used again. Returns
 * CORRUPT if the catalog has an unknown format.
 */
KV_CHECK Status catalog_get(RespClient *k, Slice *rows);
/* Takes the first row off *rows. Returns false if there is none. */
bool catalog_next(Slice *rows, CatalogRow *row);
/* Appends an encoded row. Returns BAD_REQUEST if the catalog would become too large. */
KV_CHECK Status catalog_append(Buf *rows, const CatalogRow *row);
KV_CHECK Status catalog_put(RespClient *k, Slice rows);
/* These read, store and delete the text of a library of functions. */
KV_CHECK Status library_get(RespClient *k, Slice name, Buf *text);
KV_CHECK Status library_put(RespClient *k, Slice name, Slice text);
KV_CHECK Status library_delete(RespClient *k, Slice name);

#endif
