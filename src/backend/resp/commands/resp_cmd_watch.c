/*
 * resp_cmd_watch.c - WATCH and UNWATCH, the optimistic locking of Redis.
 *
 * EXEC has to fail if a watched key has changed. WATCH locks and registers nothing: it records each key's version, or
 * the log position at which the key was absent. The transaction of EXEC compares these first.
 *
 * The client may be connected to a follower, and the leader may change before EXEC. So the client's own node keeps the
 * versions. It gets them from the leader (KVD VERSIONS), and sends them with the transaction (KVD WATCHED).
 */
#include "cluster/resp_forward.h"
#include "cluster/resp_length.h"
#include "common/integer.h"
#include "common/redis_wire.h"
#include "resp_answer.h"
#include "resp_field_watch.h"
#include "resp_multi_state.h"

/* KVD VERSIONS renews its read after this many keys. */
#define VERSIONS_RENEW 256

static RouteDestination
shard_of(const RespClient *k)
{
	return route_destination_of_key(&k->router, resp_anchor_key(&k->multi->anchor),
									k->multi->anchor.database);
}

/*
 * Returns true if a peek has left out a collection's head, which is in a value file. WATCH needs the head of a hash for
 * its earliest deadline.
 */
static bool
lacks_head(Status found, const Entry *e)
{
	return found == ST_OK && e->typed && e->value.data == NULL;
}

static Status
peek_watched(Txn *t, Slice key, Entry *e)
{
	Status st = txn_peek(t, key, e);

	return lacks_head(st, e) ? txn_get_any(t, key, e) : st;
}

/* Returns Watch.version, after a look-up that gave `found`. */
static uint64_t
begin_watch(Client *c, Slice key, Status found, const Entry *e)
{
	return found == ST_OK ? field_watch_begin(c, key, e) : ABSENT_AT | c->snapshot.at;
}

/* The TxnBody that notes the present version of each key that WATCH has just added. */
static Status
look_at_watched(Txn *t, void *arg)
{
	struct RespMulti *m = arg;

	KV_TRY(txn_leave_tail(t));
	for (size_t i = m->settled; i < m->watches.n; i++) {
		Watch *w = key_table_at(&m->watches, i);
		Entry e;
		Status st = peek_watched(t, w->key, &e);

		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		w->version = begin_watch(txn_client(t), w->key, st, &e);
	}
	return ST_OK;
}

/* Gets the versions of the newly watched keys on this node (RouteHere). */
static Status
watch_here(void *arg)
{
	RespClient *k = arg;

	return op_txn(&k->client, RESP_DEADLINE_MS, look_at_watched, k->multi, NULL);
}

static Status
put_versions_request(const struct RespMulti *m, Buf *out)
{
	KV_TRY(buf_printf(out, "*%zu\r\n$3\r\nKVD\r\n$8\r\nVERSIONS\r\n", 2 + m->watches.n - m->settled));
	for (size_t i = m->settled; i < m->watches.n; i++)
		KV_TRY(redis_put_word(out, ((const Watch *) key_table_at(&m->watches, i))->key));
	return ST_OK;
}

/* Asks the node at `destination` for the versions of the newly watched keys (RouteThere). */
static Status
watch_there(void *arg, RouteDestination destination, bool *elected)
{
	RespClient *k = arg;
	struct RespMulti *m = k->multi;
	Buf request = { 0 };
	Status st = put_versions_request(m, &request);
	Slice answer;
	int64_t n;

	if (st == ST_OK)
		st = resp_ask_at(k, destination, slice_buf(&request), 1, &answer, elected);
	buf_free(&request);
	if (st == ST_TIMEOUT)
		return resp_refuse_at(k, destination, st);
	if (st != ST_OK || *elected)
		return st;
	if (answer.data[0] == '-')
		/* The leader's refusal is passed to the client. */
		return buf_append_slice(&k->client.out, answer);
	if (!resp_take_number(&answer, &n) || n != (int64_t) (m->watches.n - m->settled))
		return status_fail(ST_BUSY, "the leader does not report versions now");
	/* The request may have followed its keys to another shard. */
	if (m->settled == 0 && destination > ROUTE_LEADER)
		m->watched_shard = destination;
	for (size_t i = m->settled; i < m->watches.n && resp_take_number(&answer, &n); i++)
		((Watch *) key_table_at(&m->watches, i))->version = (uint64_t) n;
	return ST_OK;
}

/* Returns true if the bytes are a valid internal key in one of the 16 databases. */
static bool
is_internal(Slice key)
{
	return key.len > op_key_before() && key.len <= INTERNAL_KEY_MAX && key.data[0] >= KEYSPACE_USER &&
		   key.data[0] < KEYSPACE_USER + RESP_DATABASES;
}

/* Carries out KVD VERSIONS key ..., which answers with Watch.version for each internal key. */
static Status
cmd_kvd_versions(RespClient *k, const RespRequest *r)
{
	Status st = resp_begin_read(k);
	size_t out_start = k->client.out.len;
	Entry e = { 0 };

	if (st != ST_OK)
		return resp_refuse(k, st);
	KV_TRY(resp_array(k, (size_t) r->n - 2));
	for (int i = 2; i < r->n; i++) {
		if (i % VERSIONS_RENEW == 0)
			op_renew_read(&k->client);
		st = is_internal(r->arg[i]) ? op_peek_internal(&k->client, r->arg[i], &e)
									: status_fail(ST_BAD_REQUEST, "this is not an internal key");
		if (lacks_head(st, &e))
			st = op_get_any(&k->client, r->arg[i], &e);
		if (st != ST_OK && st != ST_NOT_FOUND) {
			k->client.out.len = out_start;
			/* No node forwards KVD VERSIONS to another shard. */
			k->router.final |= st == ST_WRONG_SHARD && !k->client.linked;
			return resp_refuse(k, st);
		}
		KV_TRY(resp_int(k, (int64_t) begin_watch(&k->client, r->arg[i], st, &e)));
	}
	return ST_OK;
}

/* Adds a watched key, unless it is watched already. Watched keys and queued requests share QUEUE_BYTES_MAX. */
static Status
add_watch(struct RespMulti *m, Slice key, uint64_t version)
{
	size_t n = m->watches.n, bytes = sizeof(Watch) + key.len;
	Watch *w;

	if (bytes > QUEUE_BYTES_MAX - m->bytes)
		return status_fail(ST_BATCH_TOO_LARGE, "the keys that are watched take more than %zu bytes",
						   QUEUE_BYTES_MAX);
	w = key_table_entry(&m->watches, key);
	if (w == NULL)
		return ST_OUT_OF_MEMORY;
	if (m->watches.n > n) {
		m->bytes += bytes;
		w->version = version;
	}
	return ST_OK;
}

/* Marks all watched keys as having their versions. With `failed`, the next EXEC does nothing. */
static void
settle_watched_keys(struct RespMulti *m, bool failed)
{
	if (m == NULL)
		return;
	m->settled = m->watches.n;
	m->changed |= failed;
}

/* Carries out KVD WATCHED key version ..., which acts as if WATCH had found these versions. */
static Status
cmd_kvd_watched(RespClient *k, const RespRequest *r)
{
	Status st = multi_make(k);
	int64_t version;

	if (st == ST_OK && !k->client.pooled)
		k->multi->watched_shard = k->router.asked_shard;
	for (int i = 2; i + 1 < r->n && st == ST_OK; i += 2)
		st = is_internal(r->arg[i]) && integer_parse(r->arg[i + 1], &version)
				 ? add_watch(k->multi, r->arg[i], (uint64_t) version)
				 : status_fail(ST_BAD_REQUEST, "syntax error");
	settle_watched_keys(k->multi, st != ST_OK);
	return st == ST_OK ? resp_ok(k) : resp_refuse(k, st);
}

/* The empty key never changes, so it needs no watch. */
static Status
check_empty_key(RespClient *k, Slice key)
{
	(void) permissions_refresh();
	return permissions_key(resp_internal(k, key), PERM_READ);
}

static Status
cmd_watch(RespClient *k, const RespRequest *r)
{
	size_t out_start = k->client.out.len;
	Status st = ST_OK;
	bool refused;

	if (resp_queueing(k))
		return resp_error(k, "ERR WATCH inside MULTI is not allowed");
	for (int i = 1; i < r->n && st == ST_OK; i++)
		st = r->arg[i].len > 0 ? resp_check_key(r->arg[i]) : check_empty_key(k, r->arg[i]);
	if (st == ST_OK)
		st = multi_make(k);
	/* EXEC will fail anyway, so forget the watches. A key that was refused then gets refused again. */
	if (st == ST_OK && k->multi->changed) {
		key_table_free(&k->multi->watches);
		k->multi->watches = (KeyTable){ .entry_size = sizeof(Watch) };
		k->multi->settled = 0;
	}
	for (int i = 1; i < r->n && st == ST_OK; i++)
		if (r->arg[i].len > 0)
			st = add_watch(k->multi, resp_internal(k, r->arg[i]), 0);
	if (st == ST_OK && k->multi->settled == 0 && !route_is_asking(&k->router))
		k->multi->watched_shard = shard_of(k);
	if (st == ST_OK && k->multi->settled < k->multi->watches.n)
		st = multi_at_leader(k, watch_here, watch_there, k);
	if (status_is_interruption(st))
		return st;
	/* An answer in the output is the leader's refusal. */
	refused = k->client.out.len > out_start;
	settle_watched_keys(k->multi, st != ST_OK || refused);
	if (k->multi != NULL)
		multi_show_state(k->multi);
	if (refused)
		return st;
	return st == ST_OK ? resp_ok(k) : resp_refuse(k, st);
}

static Status
cmd_unwatch(RespClient *k, const RespRequest *r)
{
	(void) r;
	/* Inside EXEC, the watch is over anyway. */
	if (k->txn == NULL)
		resp_multi_end(k);
	return resp_ok(k);
}

/* Sets m->changed if a watched key has changed since WATCH. */
Status
multi_compare_watched(Txn *t, struct RespMulti *m)
{
	for (size_t i = 0; i < m->watches.n && !m->changed; i++) {
		const Watch *w = key_table_at(&m->watches, i);
		Entry e;
		Status st = peek_watched(t, w->key, &e);
		bool same = st == ST_OK ? field_watch_has_version(w->version, &e) : w->version == 0;

		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		/* The key may have been created and deleted again, and the client may have seen it meanwhile. */
		if (st == ST_NOT_FOUND && (w->version & ABSENT_AT) != 0) {
			KV_TRY(txn_see_own_applied(t, w->key));
			KV_TRY(kvstore_stayed_absent(&txn_client(t)->snapshot, w->key, w->version - ABSENT_AT, &same));
		}
		m->changed = !same;
		if (st == ST_OK && same)
			KV_TRY(field_watch_check(t, w->key, w->version, &e, &m->args, &m->changed));
	}
	return ST_OK;
}

const RespCommand resp_watch_commands[] = {
	{ "kvd|versions", cmd_kvd_versions, -3, RESP_READ | RESP_NO_MULTI | RESP_ADDRESSED, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_MGET, "cluster", "internal-key [internal-key ...]",
	  "Returns the versions of keys." },
	{ "kvd|watched", cmd_kvd_watched, -4, RESP_ALONE | RESP_FOLLOWS | RESP_NO_MULTI, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_BATCH, "cluster", "internal-key version [internal-key version ...]",
	  "As WATCH, at versions that were seen before." },
	{ "unwatch", cmd_unwatch, 1, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_PURE | RESP_FAST, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_BATCH, "transactions", "", "Watches no keys any more." },
	{ "watch", cmd_watch, -2, RESP_ALONE | RESP_FAST | RESP_AT_ONCE | RESP_OF_CONNECTION, ACCESS_KEYS,
	  RESP_KEYS(1, -1, 1), PROTO_BATCH, "transactions", "key [key ...]",
	  "Makes the next EXEC fail if one of these keys changes before it." },
	{ 0 },
};
