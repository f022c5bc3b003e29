/*
 * resp_cmd_compare.c - commands that compare a string with a value or a digest: DELEX, DELIFEQ and DIGEST. A backend
 * runs it.
 *
 * A client can so delete a key only if it still has the value that the client knows, as when it releases a lock. The
 * comparison and the deletion are one transaction. A *digest* is the value's XXH3 hash in hexadecimal, which saves
 * sending a long value.
 */
#include "resp_cmd_compare.h"

#include <stdio.h>

#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "syntax/resp_word.h"
#include "resp_xxh3.h"

#define DIGEST_LENGTH 16

static void
digest_of(Slice value, char out[DIGEST_LENGTH + 1])
{
	snprintf(out, DIGEST_LENGTH + 1, "%016llx", (unsigned long long) resp_xxh3(value));
}

Status
resp_comparison_holds(const RespComparison *c, Slice value, bool *holds)
{
	char digest[DIGEST_LENGTH + 1];

	if (!c->of_digest) {
		*holds = slice_eq(value, c->with) != c->differs;
		return ST_OK;
	}
	if (c->with.len != DIGEST_LENGTH)
		return resp_mistake("must be exactly 16 hexadecimal characters");
	digest_of(value, digest);
	*holds = resp_is_word(c->with, digest) != c->differs;
	return ST_OK;
}

Status
resp_get_to_compare(RespClient *k, Slice key, Entry *e)
{
	KV_TRY(resp_check_key_size(key));
	KV_TRY(permissions_key(resp_internal(k, key), PERM_READ_WRITE));
	return resp_get(k, key, e);
}

static Status
delete_if(RespClient *k, Slice key, Slice value, const RespComparison *c)
{
	bool holds;

	KV_TRY(resp_comparison_holds(c, value, &holds));
	if (holds)
		KV_TRY(txn_delete(k->txn, resp_internal(k, key)));
	return resp_int(k, holds);
}

/* Runs DELEX. As in Redis, the condition is not examined if the key is absent. */
static Status
cmd_delex(RespClient *k, const RespRequest *r)
{
	RespComparison c;
	Entry e;
	Status st;

	if (r->n == 2)
		return resp_delete(k, r->arg + 1, 1);
	if (r->n != 4)
		return resp_mistake("wrong number of arguments for 'delex' command");
	st = resp_get_to_compare(k, r->arg[1], &e);
	if (st == ST_NOT_FOUND)
		return resp_int(k, 0);
	if (st == ST_WRONG_TYPE)
		return resp_mistake("Key should be of string type if conditions are specified");
	KV_TRY(st);
	if (!resp_comparison(r->arg[2], r->arg[3], &c))
		return resp_mistake("Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
	return delete_if(k, r->arg[1], e.value, &c);
}

static Status
cmd_delifeq(RespClient *k, const RespRequest *r)
{
	Entry e;
	Status st = resp_get_to_compare(k, r->arg[1], &e);

	if (st == ST_NOT_FOUND)
		return resp_int(k, 0);
	KV_TRY(st);
	return delete_if(k, r->arg[1], e.value, &(RespComparison){ .with = r->arg[2] });
}

static Status
cmd_digest(RespClient *k, const RespRequest *r)
{
	char digest[DIGEST_LENGTH + 1];
	Entry e;
	Status st = resp_get(k, r->arg[1], &e);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? resp_null(k) : resp_refuse(k, st);
	digest_of(e.value, digest);
	return resp_text(k, digest);
}

const RespCommand resp_compare_commands[] = {
	{ "delex", cmd_delex, -2, RESP_ATOMIC | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE,
	  "string", "key [IFEQ value|IFNE value|IFDEQ digest|IFDNE digest]",
	  "Deletes a key if its value meets a condition." },
	{ "delifeq", cmd_delifeq, 3, RESP_ATOMIC | RESP_FAST | RESP_JOINS, ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE,
	  "string", "key value", "Deletes a key if it has this value." },
	{ "digest", cmd_digest, 2, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "string", "key",
	  "Returns the XXH3 digest of a value." },
	{ 0 },
};
