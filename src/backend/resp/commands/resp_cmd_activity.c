/*
 * resp_cmd_activity.c - what the clients of this node do: KVD CLIENTS, KVD HOTKEYS and OBJECT FREQ.
 *
 * Operators use these to find the connections and keys that cause load, for example through kvctl top. The numbers are
 * collected elsewhere, for all protocols (backend/activity.h, hot_keys.h). This file only encodes them, with a map of
 * named fields for each connection or key.
 */
#include "backend/connections.h"
#include "backend/password_use.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_cmd_activity.h"
#include "resp_commands.h"
#include "resp_programs.h"

typedef struct Listing {
	RespClient *k;
	size_t n;
} Listing;

static Status
put_field(RespClient *k, const ConnectionField *f)
{
	if (f->text == NULL)
		return resp_named_int(k, f->name, f->number);
	KV_TRY(resp_text(k, f->name));
	return f->text[0] != '\0' ? resp_text(k, f->text) : resp_null(k);
}

static Status
put_connection(void *arg, const ConnectionView *v)
{
	Listing *l = arg;
	ConnectionFields all;

	connection_fields(v, &all);
	l->n++;
	KV_TRY(resp_map(l->k, CONNECTION_FIELDS));
	for (int i = 0; i < CONNECTION_FIELDS; i++)
		KV_TRY(put_field(l->k, &all.field[i]));
	return ST_OK;
}

static Status
cmd_kvd_clients(RespClient *k, const RespRequest *r)
{
	size_t out_start = k->client.out.len;
	Listing l = { k, 0 };
	BehindGateways more;
	Status st;

	(void) r;
	KV_TRY(resp_programs_list(k, &more));
	st = op_connections("the list of connections", &more, put_connection, &l);
	if (st == ST_OK)
		return resp_begin_before(k, out_start, resp_array, l.n);
	k->client.out.len = out_start;
	return resp_refuse(k, st);
}

static Status
put_hot_key(RespClient *k, const HotKey *hot)
{
	KV_TRY(resp_map(k, 4));
	KV_TRY(resp_text(k, "key"));
	KV_TRY(resp_bulk(k, slice_of(hot->key, hot->len)));
	KV_TRY(resp_named_int(k, "db", (uint64_t) hot->database));
	KV_TRY(resp_named_int(k, "reads", hot->reads));
	return resp_named_int(k, "writes", hot->writes);
}

Status
resp_put_hot_keys(RespClient *k, const HotKeyArray *found)
{
	size_t n = ARRAY_COUNT(*found);

	KV_TRY(resp_array(k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(put_hot_key(k, found->items + i));
	return ST_OK;
}

static Status
cmd_kvd_hotkeys(RespClient *k, const RespRequest *r)
{
	int64_t most = HOT_KEYS_USUAL;
	HotKeyArray found = { 0 };
	Status st;

	if (r->n > 3)
		return resp_error(k, "ERR syntax error");
	if (r->n == 3 && (!integer_parse(r->arg[2], &most) || most < 1 || most > HOT_KEYS_MAX))
		return resp_error(k, "ERR the number of keys must be from 1 to %d", HOT_KEYS_MAX);
	op_end_read(&k->client);
	st = hot_keys_list((size_t) most, &found);
	st = st == ST_OK ? resp_put_hot_keys(k, &found) : resp_refuse(k, st);
	buf_free(&found.buf);
	return st;
}

/* Carries out OBJECT FREQ. As in Redis, the command itself does not count as an access of the key. */
static Status
cmd_object_freq(RespClient *k, const RespRequest *r)
{
	int left = hot_keys_pause();
	Entry e;
	Status st = resp_peek(k, r->arg[2], &e);

	hot_keys_resume(left);
	if (st == ST_NOT_FOUND)
		return resp_null(k);
	if (st != ST_OK)
		return resp_refuse(k, st);
	return resp_int(k, (int64_t) hot_keys_accesses(resp_internal(k, r->arg[2])));
}

/* A ConnectionVisit. An open connection still uses its password, and would end if that were dropped. */
static Status
record_connection(void *arg, const ConnectionView *v)
{
	(void) arg;
	password_use_record(&v->is.credential);
	return ST_OK;
}

/* Carries out KVD PASSWORDS user: since when this node knows, and then when each password was last used, or 0. */
static Status
cmd_kvd_passwords(RespClient *k, const RespRequest *r)
{
	PasswordUse use;
	Status st;

	op_end_read(&k->client);
	st = op_connections("the use of passwords", &(BehindGateways){ 0 }, record_connection, NULL);
	if (st == ST_OK)
		st = password_use_of(r->arg[2], &use);
	if (st != ST_OK)
		return resp_refuse(k, st);
	KV_TRY(resp_array(k, 1 + (size_t) use.n));
	KV_TRY(resp_int(k, (int64_t) use.since_ms));
	for (int i = 0; i < use.n; i++)
		KV_TRY(resp_int(k, (int64_t) use.last_ms[i]));
	return ST_OK;
}

const RespCommand resp_activity_commands[] = {
	{ "kvd|passwords", cmd_kvd_passwords, 3, RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI, ACCESS_ADMIN,
	  RESP_NO_KEYS, PROTO_USER, "server", "username",
	  "Tells when each password of a user was last used at this node." },
	{ "kvd|clients", cmd_kvd_clients, 2, RESP_ALONE | RESP_ADMIN | RESP_BORROWS, ACCESS_OWN, RESP_NO_KEYS,
	  PROTO_PING, "connection", "",
	  "Lists the connections of this node, of all protocols, and those behind gateways." },
	{ "kvd|hotkeys", cmd_kvd_hotkeys, -2, RESP_ALONE | RESP_ADMIN, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING,
	  "server", "[count]", "Lists the keys that this node has read and written most in the last minute." },
	{ "object|freq", cmd_object_freq, 3, RESP_READ | RESP_LEADER | RESP_INSPECTS, ACCESS_KEYS, RESP_KEY(2),
	  PROTO_GET, "generic", "key", "Estimates how often a key was read and written in the last minute." },
	{ 0 },
};
