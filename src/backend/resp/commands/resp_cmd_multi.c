/*
 * resp_cmd_multi.c - MULTI, EXEC, DISCARD, WATCH, UNWATCH.
 *
 * Requests behind MULTI are kept as they came. EXEC runs them one after the other in one transaction (backend/txn.h),
 * at one moment, each seeing what those before it have done; it may have to run them again. A watched key is one whose
 * version the transaction compares first.
 *
 * Commands about the connection or the server (CLIENT, INFO, CONFIG) run once, when the transaction is through, and
 * their answers are put in their places. RESP_PURE commands run in their turn, since SELECT counts for those after it.
 *
 * A follower keeps all of this itself: it asks the leader for the versions of watched keys, and sends it versions and
 * requests in one piece when EXEC comes (KVD VERSIONS, KVD WATCHED). That connection has a node's identity, so commands
 * about the connection or the server never travel on it: they run on the follower.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/work.h"
#include "common/integer.h"
#include "common/key_table.h"
#include "common/redis_wire.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_length.h"
#include "resp_forecast.h"
#include "resp_multi.h"
#include "cluster/resp_shards.h"
#include "resp_roster.h"
#include "resp_field_watch.h"

/* Requests that wait for EXEC, with their arguments: what one transaction can write, and a little. */
#define QUEUE_BYTES_MAX (2 * (size_t) KV_RECORD_MAX)
/* The longest time that the commands of a transaction may compute. */
#define EXEC_MS_MAX RESP_DEADLINE_MS
/* KVD VERSIONS renews its read after so many keys. */
#define VERSIONS_RENEW 256

typedef struct Watch {
	Slice key; /* comes first: common/key_table.h. Internal */
	/* field_watch_begin(), or ABSENT_AT and the snapshot at which it was absent. Leaders of older releases say 0. */
	uint64_t version;
} Watch;
#define ABSENT_AT (UINT64_C(1) << 62)

struct RespMulti {
	bool open;    /* MULTI was said */
	bool spoiled; /* a request was refused: EXEC does nothing */
	bool changed; /* a watched key is not as it was */
	int database; /* that is selected after the requests that wait */
	KeyTable watches;
	size_t settled; /* so many of them have their versions */
	Buf queue;      /* Queued[] */
	Buf args;       /* Slice[], in `memory` */
	Arena memory;   /* a byte stands before each argument */
	size_t bytes;
	Buf key;                  /* the first one, whose shard gets the transaction */
	RoutePlace watched_shard; /* that has told the versions, by route_place_of_key(); 0: another node knows */

	/* The transaction is done, and the other commands run. One of them may park. */
	bool committed;
	size_t next;
	Buf results, answer; /* of the transaction's commands; of EXEC, up to `next` */
};

/* ---- the queue --------------------------------------------------------------- */

bool
resp_queueing(const RespClient *k)
{
	return k->multi != NULL && k->multi->open;
}

static int
selected_by(const RespRequest *r, int before)
{
	int64_t n;
	bool selects = (r->command->flags & RESP_SELECTS) != 0 && integer_parse(r->arg[1], &n) && n >= 0 &&
				   n < (op_has_databases() ? RESP_DATABASES : 1);

	return selects ? (int) n : before;
}

int
resp_database_after(const RespClient *k, const RespRequest *r)
{
	return selected_by(r, resp_queueing(k) && !k->in_script ? k->multi->database : k->database);
}

/* For CLIENT LIST. */
static void
show_state(const struct RespMulti *m)
{
	resp_roster_set_multi(m->open ? (int) (m->queue.len / sizeof(Queued)) : -1, (int) m->watches.n);
}

void
resp_queue_spoil(RespClient *k)
{
	if (resp_queueing(k))
		k->multi->spoiled = true;
}

void
resp_multi_end(RespClient *k)
{
	struct RespMulti *m = k->multi;

	if (m == NULL)
		return;
	key_table_free(&m->watches);
	buf_free(&m->queue);
	buf_free(&m->args);
	buf_free(&m->key);
	buf_free(&m->results);
	buf_free(&m->answer);
	arena_free(&m->memory);
	free(m);
	k->multi = NULL;
	resp_roster_set_multi(-1, 0);
}

static Status
make_multi(RespClient *k)
{
	if (k->multi != NULL)
		return ST_OK;
	k->multi = calloc(1, sizeof *k->multi);
	if (k->multi == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a transaction");
	k->multi->watches.entry_size = sizeof(Watch);
	return ST_OK;
}

static Status
keep_request(struct RespMulti *m, const RespRequest *r)
{
	Queued q = { .command = r->command, .n = r->n };
	size_t bytes = sizeof q, before = m->args.len;
	Status st = ST_OK;

	for (int i = 0; i < r->n; i++)
		bytes += r->arg[i].len + OP_KEY_ROOM + sizeof(Slice);
	if (bytes > QUEUE_BYTES_MAX - m->bytes)
		return status_fail(ST_BATCH_TOO_LARGE, "the requests of a transaction take more than %zu bytes",
						   QUEUE_BYTES_MAX);
	for (int i = 0; i < r->n && st == ST_OK; i++) {
		uint8_t *copy = arena_alloc(&m->memory, r->arg[i].len + OP_KEY_ROOM);
		Slice arg = slice_of(copy + OP_KEY_ROOM, r->arg[i].len);

		if (copy == NULL)
			st = status_fail(ST_OUT_OF_MEMORY, "no memory for a request of a transaction");
		else if (arg.len > 0)
			memcpy(copy + OP_KEY_ROOM, r->arg[i].data, arg.len);
		if (st == ST_OK)
			st = buf_append(&m->args, &arg, sizeof arg);
	}
	if (st == ST_OK)
		st = buf_append(&m->queue, &q, sizeof q);
	if (st != ST_OK) {
		m->args.len = before;
		return st;
	}
	m->bytes += bytes;
	m->database = selected_by(r, m->database);
	return ST_OK;
}

Status
resp_queue(RespClient *k, const RespRequest *r, bool *taken)
{
	Status st;

	*taken = (r->command->flags & RESP_AT_ONCE) == 0;
	if (!*taken)
		return ST_OK;
	if ((r->command->flags & RESP_NO_MULTI) != 0) {
		resp_queue_spoil(k);
		if (resp_command_is(r->command, "auth"))
			resp_wipe(k);
		return resp_error(k, "ERR Command not allowed inside a transaction");
	}
	st = rights_command(r->command->access, r->command->name);
	if (st == ST_OK)
		st = keep_request(k->multi, r);
	show_state(k->multi);
	if (st == ST_OK)
		return resp_simple(k, "QUEUED");
	resp_queue_spoil(k);
	return resp_refuse(k, st);
}

static Status
cmd_multi(RespClient *k, const RespRequest *r)
{
	Status st;

	(void) r;
	if (resp_queueing(k))
		return resp_error(k, "ERR MULTI calls can not be nested");
	st = make_multi(k);
	if (st != ST_OK)
		return resp_refuse(k, st);
	k->multi->open = true;
	k->multi->database = k->database;
	show_state(k->multi);
	return resp_ok(k);
}

static Status
cmd_discard(RespClient *k, const RespRequest *r)
{
	(void) r;
	if (!resp_queueing(k))
		return resp_error(k, "ERR DISCARD without MULTI");
	resp_multi_end(k);
	return resp_ok(k);
}

/* ---- shards ------------------------------------------------------------------ */

static Slice
first_key(const struct RespMulti *m)
{
	return m->key.len > 0 ? slice_buf(&m->key) : slice_of(NULL, 0);
}

static RoutePlace
shard_of(const RespClient *k)
{
	return k->multi->key.len > 0 ? route_place_of_key(&k->router, first_key(k->multi), k->database)
								 : ROUTE_HERE;
}

bool
resp_multi_follows_keys(const RespClient *k, const RespRequest *r)
{
	return resp_queueing(k) != ((r->command->flags & RESP_AT_ONCE) != 0) && resp_keys(r).span > 0 &&
		   !k->router.from_node && route_crosses_shards(&k->router);
}

Status
resp_multi_check_keys(RespClient *k, const RespRequest *r, bool *refused)
{
	RespKeys keys = resp_keys(r);
	RoutePlace shard;

	if (route_gathers(&k->router) ||
		!resp_queueing(k)) /* earlier requests may be dispatched again until then */
		KV_TRY(resp_commit(k));
	KV_TRY(make_multi(k));
	shard = k->multi->key.len > 0 ? shard_of(k) : route_place_of_key(&k->router, *keys.first, k->database);
	*refused = shard == ROUTE_HERE && op_judge_keys(keys.first, keys.span, keys.step) == ST_CROSS_SHARD;
	for (size_t i = 0; i < keys.span && !*refused; i += keys.step)
		*refused = route_place_of_key(&k->router, keys.first[i], k->database) != shard;
	if (!*refused)
		return k->multi->key.len > 0 ? ST_OK : buf_set(&k->multi->key, *keys.first);
	resp_queue_spoil(k);
	return resp_refuse(k, status_fail(ST_CROSS_SHARD, "the keys of a transaction are in different shards"));
}

/* ---- WATCH ------------------------------------------------------------------- */

/* A peek leaves out what is in a value file, but the head of a hash has its earliest deadline. */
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

/* Which version has each new key now? */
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

/* RouteHere */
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

/* RouteThere */
static Status
watch_there(void *arg, RoutePlace place, bool *elected)
{
	RespClient *k = arg;
	struct RespMulti *m = k->multi;
	Buf request = { 0 };
	Status st = put_versions_request(m, &request);
	Slice answer;
	int64_t n;

	if (st == ST_OK)
		st = resp_ask_at(k, place, slice_buf(&request), 1, &answer, elected);
	buf_free(&request);
	if (st != ST_OK || *elected)
		return st;
	if (answer.data[0] == '-')
		return buf_append_slice(&k->client.out, answer); /* the leader's refusal is the client's */
	if (!resp_take_number(&answer, &n) || n != (int64_t) (m->watches.n - m->settled))
		return status_fail(ST_BUSY, "the leader does not report versions now");
	for (size_t i = m->settled; i < m->watches.n && resp_take_number(&answer, &n); i++)
		((Watch *) key_table_at(&m->watches, i))->version = (uint64_t) n;
	return ST_OK;
}

/* Is it an internal key of a database? */
static bool
is_internal(Slice key)
{
	return key.len > op_key_before() && key.len <= INTERNAL_KEY_MAX && key.data[0] >= KEYSPACE_USER &&
		   key.data[0] < KEYSPACE_USER + RESP_DATABASES;
}

/* KVD VERSIONS key ...: Watch.version of each. */
static Status
cmd_kvd_versions(RespClient *k, const RespRequest *r)
{
	Status st = resp_begin_read(k);
	size_t mark = k->client.out.len;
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
			k->client.out.len = mark;
			k->router.final |=
				st == ST_WRONG_SHARD && !k->client.linked; /* no node forwards it to another shard */
			return resp_refuse(k, st);
		}
		KV_TRY(resp_int(k, (int64_t) begin_watch(&k->client, r->arg[i], st, &e)));
	}
	return ST_OK;
}

/* One more, unless it is watched already. Keys and requests share their bound. */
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

/* Nothing more is to be found out about the watched keys. failed: the next EXEC must not go through. */
static void
settle(struct RespMulti *m, bool failed)
{
	if (m == NULL)
		return;
	m->settled = m->watches.n;
	m->changed |= failed;
}

/* KVD WATCHED key version ...: as if WATCH had found these versions. */
static Status
cmd_kvd_watched(RespClient *k, const RespRequest *r)
{
	Status st = make_multi(k);
	int64_t version;

	for (int i = 2; i + 1 < r->n && st == ST_OK; i += 2)
		st = is_internal(r->arg[i]) && integer_parse(r->arg[i + 1], &version)
				 ? add_watch(k->multi, r->arg[i], (uint64_t) version)
				 : status_fail(ST_BAD_REQUEST, "syntax error");
	settle(k->multi, st != ST_OK);
	return st == ST_OK ? resp_ok(k) : resp_refuse(k, st);
}

static Status
cmd_watch(RespClient *k, const RespRequest *r)
{
	size_t mark = k->client.out.len;
	Status st = ST_OK;
	bool refused;

	if (resp_queueing(k))
		return resp_error(k, "ERR WATCH inside MULTI is not allowed");
	for (int i = 1; i < r->n && st == ST_OK; i++)
		st = resp_check_key(r->arg[i]);
	if (st == ST_OK)
		st = make_multi(k);
	if (st == ST_OK &&
		k->multi->changed) { /* EXEC fails anyway, and a key that was refused is to be refused again */
		key_table_free(&k->multi->watches);
		k->multi->watches = (KeyTable){ .entry_size = sizeof(Watch) };
		k->multi->settled = 0;
	}
	for (int i = 1; i < r->n && st == ST_OK; i++)
		st = add_watch(k->multi, resp_internal(k, r->arg[i]), 0);
	if (st == ST_OK && k->multi->settled == 0 && !route_is_asking(&k->router))
		k->multi->watched_shard = shard_of(k);
	if (st == ST_OK && k->multi->settled < k->multi->watches.n)
		st = route_at_leader(&k->router, first_key(k->multi), k->database, watch_here, watch_there, k);
	if (client_is_interrupted(&k->client))
		return st;
	refused = k->client.out.len > mark; /* by the leader */
	settle(k->multi, st != ST_OK || refused);
	if (k->multi != NULL)
		show_state(k->multi);
	if (refused)
		return st;
	return st == ST_OK ? resp_ok(k) : resp_refuse(k, st);
}

static Status
cmd_unwatch(RespClient *k, const RespRequest *r)
{
	(void) r;
	if (k->txn == NULL) /* inside of EXEC the watch is over anyway */
		resp_multi_end(k);
	return resp_ok(k);
}

/* ---- EXEC -------------------------------------------------------------------- */

typedef struct Exec {
	RespClient *k;
	struct RespMulti *m;
	int database; /* before EXEC, as the next one */
	bool lacks_database;
	size_t mark, begin; /* of the answer, and of those in it, in `out` */
	bool refused;       /* by the leader, whose answer is in `out` */
} Exec;

static bool
runs_in_turn(const Queued *q)
{
	return (q->command->flags & (RESP_ALONE | RESP_PURE)) != RESP_ALONE;
}

static bool
needs_leader(const Queued *q)
{
	return runs_in_turn(q) || (q->command->flags & RESP_LEADER) != 0;
}

static Queued *
queue_of(const struct RespMulti *m, size_t *n)
{
	*n = m->queue.len / sizeof(Queued);
	return (Queued *) (void *) m->queue.data;
}

void
resp_queue_visit(RespClient *k, QueuedVisit visit)
{
	Slice *args = (Slice *) (void *) k->multi->args.data;
	int database = k->database;
	size_t n;
	const Queued *q = queue_of(k->multi, &n);

	for (size_t i = 0; i < n; args += q[i++].n) {
		RespRequest r = { q[i].command, q[i].n, args };

		database = selected_by(&r, database);
		visit(k, &r, database);
	}
}

static bool
has_others(const struct RespMulti *m)
{
	size_t n;
	const Queued *q = queue_of(m, &n);

	for (size_t i = 0; i < n; i++)
		if (!runs_in_turn(&q[i]))
			return true;
	return false;
}

static bool
may_write(const struct RespMulti *m)
{
	size_t n;
	const Queued *q = queue_of(m, &n);

	for (size_t i = 0; i < n; i++)
		if ((q[i].command->flags & (RESP_WRITE | RESP_ATOMIC)) != 0)
			return true;
	return false;
}

/* Is every watched key as it was? */
static Status
compare_watched(Txn *t, struct RespMulti *m)
{
	for (size_t i = 0; i < m->watches.n && !m->changed; i++) {
		const Watch *w = key_table_at(&m->watches, i);
		Entry e;
		Status st = peek_watched(t, w->key, &e);
		bool same = st == ST_OK ? field_watch_has_version(w->version, &e) : w->version == 0;

		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		/* The client may have seen it while it was there. */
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

/* One slow command after the other must not hold the read's memtables and files, nor run without end. */
static Status
between_commands(Txn *t, RespClient *k, const Queued *done, uint64_t until_ns)
{
	KV_TRY(txn_failure(t)); /* the command may have taken it for an error of its own */
	if (clock_mono_ns() < until_ns)
		return work_go_on(&k->client, (done->command->flags & RESP_FAST) == 0 ? WORK_STEP : 0);
	return status_fail(ST_BATCH_TOO_LARGE,
					   "the commands of a transaction take more than %d seconds: nothing was done",
					   EXEC_MS_MAX / 1000);
}

static Status
run_queue(Txn *t, void *arg)
{
	const Exec *x = arg;
	RespClient *k = x->k;
	Slice *args = (Slice *) (void *) x->m->args.data;
	size_t n;
	Queued *q = queue_of(x->m, &n);
	uint64_t until_ns = clock_mono_ns() + UINT64_C(1000000) * EXEC_MS_MAX;
	QueueForecast ahead = { k, q, n, args };
	Status st = ST_OK;
	Forecast f;

	k->database = x->database;
	k->lacks_database = x->lacks_database;
	buf_clear(&k->for_shards);
	if (has_others(x->m))
		txn_be_exact(t);
	if (!may_write(x->m))
		KV_TRY(txn_only_reads(t));
	x->m->changed = false; /* the write that an earlier run met may have been lost */
	KV_TRY(compare_watched(t, x->m));
	k->client.out.len = x->mark; /* the body makes all of the answer, which may be held */
	if (x->m->changed)
		return resp_null_array(k);
	KV_TRY(resp_array(k, n));
	forecast_begin(&f, resp_forecast_queued, &ahead);
	for (size_t i = 0; i < n && st == ST_OK; args += q[i++].n) {
		q[i].answered = runs_in_turn(&q[i]);
		if (q[i].answered)
			st = resp_call_in(t, &(RespRequest){ q[i].command, q[i].n, args }, q[i].command->run);
		q[i].answer = k->client.out.len - x->begin;
		if (q[i].answer > TXN_ANSWERS_MAX)
			st = status_fail(ST_BATCH_TOO_LARGE, "the answers of a transaction take more than %zu bytes",
							 TXN_ANSWERS_MAX);
		if (st == ST_OK && i + 1 < n)
			st = between_commands(t, k, &q[i], until_ns);
	}
	return forecast_end(&f, st);
}

static Status
run_other(RespClient *k, const RespRequest *r)
{
	Status st;

	k->router.final = true; /* nothing of this EXEC may be read again */
	if (k->client.pooled && ((r->command->flags & RESP_BORROWS) != 0 || k->router.borrows))
		return resp_forward_alone(k, r, ROUTE_BORROWED, false);
	st = resp_run_allowed(k, r);
	op_end_read(&k->client);
	return st;
}

/* Answers of the transaction, and between them what comes now. */
static Status
run_others(RespClient *k, struct RespMulti *m)
{
	Buf *out = &k->client.out;
	Slice *args = (Slice *) (void *) m->args.data;
	size_t n, from = 0, mark = out->len;
	const Queued *q = queue_of(m, &n);
	uint64_t began_ns = clock_mono_ns();

	KV_TRY(buf_append_slice(out, slice_buf(&m->answer)));
	for (size_t i = 0; i < n; from = q[i].answered ? q[i].answer : from, args += q[i++].n) {
		size_t before = out->len;
		Status st;

		if (i < m->next)
			continue;
		if (work_client_has_gone(began_ns, clock_mono_ns()) && work_connection_has_ended())
			return status_fail(ST_CLOSED, "the connection has ended during a long EXEC");
		if (q[i].answered)
			st = buf_append(out, m->results.data + from, q[i].answer - from);
		else if (i > m->next && k->client.pooled && clock_mono_ns() > began_ns + CLIENT_BUDGET_NS)
			st = client_yield(&k->client);
		else
			st = run_other(k, &(RespRequest){ q[i].command, q[i].n, args });
		if (client_is_interrupted(&k->client)) {
			m->next = i;
			k->answered = mark;
			return buf_set(&m->answer, slice_of(out->data + mark, before - mark));
		}
		KV_TRY(st);
		k->router.borrows = false;
	}
	return ST_OK;
}

static Status
begin_others(const Exec *x)
{
	Buf *out = &x->k->client.out;

	KV_TRY(buf_set(&x->m->results, slice_of(out->data + x->begin, out->len - x->begin)));
	KV_TRY(buf_set(&x->m->answer, slice_of(out->data + x->mark, x->begin - x->mark)));
	out->len = x->mark;
	x->m->committed = true;
	x->k->router.borrows = false;
	return run_others(x->k, x->m);
}

static bool
goes_to_all_shards(const struct RespMulti *m)
{
	size_t n;
	const Queued *q = queue_of(m, &n);

	for (size_t i = 0; i < n && shard_number() != 0; i++)
		if (resp_goes_to_all_shards(q[i].command))
			return true;
	return false;
}

/* Versions mean nothing in another shard, so keys that have moved since WATCH count as changed. */
static bool
has_moved(Exec *x, RoutePlace place)
{
	x->refused = x->m->watches.n > 0 && x->m->watched_shard != ROUTE_LEADER &&
				 !route_is_asking(&x->k->router) &&
				 x->m->watched_shard != (place > ROUTE_LEADER ? place : ROUTE_HERE);
	if (x->refused)
		x->k->client.out.len = x->mark;
	return x->refused;
}

/* RouteHere */
static Status
exec_here(void *arg)
{
	Exec *x = arg;

	if (has_moved(x, ROUTE_HERE))
		return resp_null_array(x->k);
	if (!has_others(x->m) && !goes_to_all_shards(x->m)) /* they are done once it is committed */
		return resp_txn(x->k, run_queue, arg, x->mark, 1);
	if (x->k->client.pooled && goes_to_all_shards(x->m))
		return client_put_back(&x->k->client);
	KV_TRY(op_txn(&x->k->client, RESP_DEADLINE_MS, run_queue, arg, NULL));
	return x->m->changed ? ST_OK : resp_tell_other_shards(x->k);
}

/* All requests that the leader needs. */
static Status
put_block(const struct RespMulti *m, Buf *out, int *requests)
{
	const Slice multi = slice_str("MULTI"), exec = slice_str("EXEC"),
				*args = (const Slice *) (const void *) m->args.data;
	size_t n;
	const Queued *q = queue_of(m, &n);

	*requests = 2;
	if (m->watches.n > 0) {
		++*requests;
		KV_TRY(buf_printf(out, "*%zu\r\n$3\r\nKVD\r\n$7\r\nWATCHED\r\n", 2 + 2 * m->watches.n));
	}
	for (size_t i = 0; i < m->watches.n; i++) {
		const Watch *w = key_table_at(&m->watches, i);
		char text[24];
		int len = snprintf(text, sizeof text, "%llu", (unsigned long long) w->version);

		KV_TRY(redis_put_word(out, w->key));
		KV_TRY(redis_put_word(out, slice_of(text, (size_t) len)));
	}
	KV_TRY(redis_put_command(out, &multi, 1));
	for (size_t i = 0; i < n; args += q[i++].n) {
		if (!needs_leader(&q[i]))
			continue;
		++*requests;
		KV_TRY(redis_put_command(out, args, (size_t) q[i].n));
	}
	return redis_put_command(out, &exec, 1);
}

/* The leader has run the transaction: `answers` are the elements of its array. What it has selected counts here too. */
static Status
take_answers(const Exec *x, Slice answers)
{
	const Slice *args = (const Slice *) (const void *) x->m->args.data;
	size_t n, at = 0, len;
	Queued *q = queue_of(x->m, &n);
	int64_t database;

	for (size_t i = 0; i < n; args += q[i++].n) {
		q[i].answered = needs_leader(&q[i]);
		if (!q[i].answered)
			continue;
		if (!resp_answer_length(slice_of(answers.data + at, answers.len - at), &len) || len == 0)
			return status_fail(ST_OUTCOME_UNKNOWN, "the leader's answer to EXEC lacks some commands");
		if ((q[i].command->flags & RESP_SELECTS) != 0) {
			x->k->lacks_database = answers.data[at] != '+';
			if (!x->k->lacks_database && integer_parse(args[1], &database))
				x->k->database = (int) database;
			x->k->entered = false;
		}
		at += len;
		q[i].answer = at;
	}
	return buf_append_slice(&x->k->client.out, answers);
}

/* RouteThere */
static Status
exec_there(void *arg, RoutePlace place, bool *elected)
{
	Exec *x = arg;
	RespClient *k = x->k;
	Buf block = { 0 };
	Slice answer, elements;
	int requests;
	int64_t n;
	Status st;

	if (op_writes_wait(&k->client)) /* the place has changed since cmd_exec() looked */
		return k->called ? status_fail(ST_BUSY, "the leader has just changed: nothing was done")
						 : client_yield(&k->client);
	if (has_moved(x, place))
		return resp_null_array(k);
	st = put_block(x->m, &block, &requests);
	if (st == ST_OK)
		st = resp_ask_at(k, place, slice_buf(&block), requests, &answer, elected);
	buf_free(&block);
	if (st != ST_OK || *elected)
		return st;
	elements = answer;
	if (answer.data[0] == '*' && resp_take_number(&elements, &n) && n >= 0)
		return take_answers(x, elements);
	k->client.out.len = x->mark;
	x->refused = true;
	return buf_append_slice(&k->client.out, answer);
}

static Status
run_exec(RespClient *k, struct RespMulti *m)
{
	Buf *out = &k->client.out;
	size_t mark = out->len, n;
	Exec x = { .k = k, .m = m, .database = k->database, .lacks_database = k->lacks_database, .mark = mark };
	Status st;

	if (m->committed)
		return run_others(k, m);
	if (m->changed)
		return resp_null_array(k);
	(void) queue_of(m, &n);
	KV_TRY(resp_array(k, n));
	x.begin = out->len;
	st = route_at_leader(&k->router, first_key(m), k->database, exec_here, exec_there, &x);
	if (x.refused)
		return ST_OK;
	if (st == ST_OK)
		return !m->changed && has_others(m) ? begin_others(&x) : ST_OK;
	k->database = x.database;
	k->lacks_database = x.lacks_database;
	out->len = mark;
	m->changed = false;
	return st == ST_CLOSED && !k->client.closing ? st : resp_refuse(k, st);
}

static Status
cmd_exec(RespClient *k, const RespRequest *r)
{
	Status st;

	(void) r;
	if (!resp_queueing(k))
		return resp_error(k, "ERR EXEC without MULTI");
	if (has_others(k->multi) || goes_to_all_shards(k->multi) ||
		route_place(&k->router, &(RouteRequest){ .key = first_key(k->multi),
												 .database = k->database,
												 .needs_leader = true }) != ROUTE_HERE)
		KV_TRY(resp_commit(k));
	k->multi->open = false;
	st = k->multi->spoiled ? resp_error(k, "EXECABORT Transaction discarded because of previous errors.")
						   : run_exec(k, k->multi);
	if (client_is_interrupted(&k->client))
		k->multi->open = true;
	else
		resp_multi_end(k);
	return st;
}

const RespCommand resp_multi_commands[] = {
	{ "kvd|versions", cmd_kvd_versions, -3, RESP_READ | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_MGET,
	  "cluster", "internal-key [internal-key ...]", "Returns the versions of keys." },
	{ "kvd|watched", cmd_kvd_watched, -4, RESP_ALONE | RESP_FOLLOWS | RESP_NO_MULTI, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_BATCH, "cluster", "internal-key version [internal-key version ...]",
	  "As WATCH, at versions that were seen before." },
	{ "discard", cmd_discard, 1, RESP_ALONE | RESP_FOLLOWS | RESP_FAST | RESP_AT_ONCE, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_BATCH, "transactions", "",
	  "Forgets the commands since MULTI, and what is watched." },
	{ "exec", cmd_exec, 1, RESP_ALONE | RESP_FOLLOWS | RESP_AT_ONCE | RESP_EXECUTES, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_BATCH, "transactions", "", "Runs the commands since MULTI atomically." },
	{ "multi", cmd_multi, 1, RESP_ALONE | RESP_FOLLOWS | RESP_FAST | RESP_AT_ONCE | RESP_QUEUES, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_BATCH, "transactions", "",
	  "Begins a transaction: the commands that follow wait for EXEC." },
	{ "unwatch", cmd_unwatch, 1, RESP_ALONE | RESP_PURE | RESP_FAST, ACCESS_FREE, RESP_NO_KEYS, PROTO_BATCH,
	  "transactions", "", "Watches no keys any more." },
	{ "watch", cmd_watch, -2, RESP_ALONE | RESP_FAST | RESP_AT_ONCE, ACCESS_KEYS, RESP_KEYS(1, -1, 1),
	  PROTO_BATCH, "transactions", "key [key ...]",
	  "Makes the next EXEC fail if one of these keys changes before it." },
	{ 0 },
};
