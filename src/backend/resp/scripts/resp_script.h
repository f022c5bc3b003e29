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

/* May this client run Lua here? DENIED; BAD_REQUEST: nobody may. */
KV_CHECK Status resp_script_allowed(void);
/* script_is_compiled(), script_compile() and script_load() for the client's user. */
bool resp_script_is_compiled(const ScriptDigest *d, bool library, unsigned *flags);
KV_CHECK Status resp_script_compile(RespClient *k, const ScriptDigest *d, Slice text, unsigned *flags);
KV_CHECK Status resp_script_load(RespClient *k, const ScriptDigest *d, Slice text, ScriptVisit visit,
								 void *arg);
/* Run what is compiled, and answer. It fills in the rest of `call`. */
KV_CHECK Status resp_script_run(RespClient *k, ScriptCall *call, unsigned flags, bool read_only);
/* resp_refuse() for a failure of the functions in this header. */
KV_CHECK Status resp_script_refuse(RespClient *k, Status st);
/* The client has left. A backend that was its own closes its interpreter. */
void resp_script_end(void);

/* EVAL, FCALL and their like: the number of keys is their second argument. */
RespKeys resp_script_keys(const RespRequest *r);
/* clang-format off */
#define RESP_SCRIPT_KEYS { 0, 0, 0, resp_script_keys }
/* clang-format on */
/* Fill in keys and arguments. BAD_REQUEST; NOT_INTEGER. */
KV_CHECK Status resp_script_arguments(const RespRequest *r, ScriptCall *call);
/* SCRIPT KILL and FUNCTION KILL, without a transaction. */
KV_CHECK Status resp_script_kill(RespClient *k, const RespRequest *r, RespRunning what);
/* Have the other shards run this request of SCRIPT or FUNCTION, too, unless it has come from one of them. */
KV_CHECK Status resp_script_share(RespClient *k, const RespRequest *r);
/* KVD SCRIPTS, by which they do that. It needs no transaction. */
KV_CHECK Status resp_script_shared(RespClient *k, const RespRequest *r);

/* ---- resp_cmd_function.c */

/* Forget the copy of the catalog. */
void resp_function_end(void);

/* ---- resp_script_store.c */

/* Can texts be stored now? BUSY, NO_SPACE. */
KV_CHECK Status script_store_is_open(void);
/* Look for a script's text, and extend its time if that is due. text: NULL, or it gets a copy. NOT_FOUND. */
KV_CHECK Status script_store_use(RespClient *k, const ScriptDigest *d, Buf *text);
KV_CHECK Status script_store_has(RespClient *k, const ScriptDigest *d, bool *there);
/*
 * Store it, unless it is there. for_good: else for some weeks. REQUIRES script_store_is_open().
 * BAD_REQUEST: there is no room (resp_script_room.h), and the transaction may go on.
 */
KV_CHECK Status script_store_put(RespClient *k, const ScriptDigest *d, Slice text, bool for_good);
/* Delete as many texts of scripts as fit into a transaction. *more: others are left. */
KV_CHECK Status script_store_flush(Txn *t, bool *more);

/* The catalog lists all functions. Those of one library follow each other. */
typedef struct CatalogRow {
	ScriptDigest digest; /* of the library's text */
	Slice library;
	ScriptFunction function;
} CatalogRow;
/* Its rows. They live until the transaction is used again. CORRUPT. */
KV_CHECK Status catalog_get(RespClient *k, Slice *rows);
/* Take the first row off. False: there is none. */
bool catalog_next(Slice *rows, CatalogRow *row);
/* BAD_REQUEST: the catalog would be too large. */
KV_CHECK Status catalog_append(Buf *rows, const CatalogRow *row);
KV_CHECK Status catalog_put(RespClient *k, Slice rows);
/* The text of a library of the catalog. */
KV_CHECK Status library_get(RespClient *k, Slice name, Buf *text);
KV_CHECK Status library_put(RespClient *k, Slice name, Slice text);
KV_CHECK Status library_delete(RespClient *k, Slice name);

#endif
