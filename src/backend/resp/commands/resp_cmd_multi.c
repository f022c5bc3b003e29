/*
 * resp_cmd_multi.c - Redis' transactions: MULTI, EXEC, DISCARD.
 *
 * The requests after MULTI are copied into a queue. EXEC runs them in order in one optimistic transaction
 * (backend/txn.h), which first compares the versions of the keys of WATCH, and runs again after a conflict.
 *
 * Commands about the connection or the server (CLIENT, INFO, CONFIG) cannot be rolled back. So they run once, after the
 * commit, and their answers are inserted at their positions. Those that are safe to repeat (RESP_PURE) run inside the
 * transaction, since SELECT affects the commands after it.
 *
 * A follower keeps the queue itself, so that a failover does not lose it. It asks the leader for the versions of
 * watched keys (KVD VERSIONS), and at EXEC sends them (KVD WATCHED) with the requests. The leader does not have the
 * client's connection, so commands about the connection or the server run at the follower, unless they are RESP_LEADER.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/attempt.h"
#include "backend/node_memory.h"
#include "backend/outcome_log.h"
#include "backend/work.h"
#include "cluster/resp_gateway.h"
#include "cluster/resp_kind.h"
#include "common/integer.h"
#include "common/key_table.h"
#include "common/kv_assert.h"
#include "common/redis_wire.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_length.h"
#include "resp_forecast.h"
#include "resp_multi_state.h"
#include "cluster/resp_shards.h"
#include "cluster/resp_split.h"
#include "resp_receipt.h"
#include "resp_outage.h"
#include "resp_rerun.h"
#include "resp_roster.h"

/* The longest time that the commands of a transaction may compute. */
#define EXEC_MS_MAX RESP_DEADLINE_MS

static Status cmd_kvd_once(RespClient *k, const RespRequest *r);

/* ---- the queue --------------------------------------------------------------- */

bool
resp_queueing(const RespClient *k)
{
	return k->multi != NULL && k->multi->open;
}

int
multi_selected_by(const RespRequest *r, int before)
{
	int64_t n;
	bool selects = (r->command->flags & RESP_SELECTS) != 0 && integer_parse(r->arg[1], &n) && n >= 0 &&
				   n < (op_has_databases() ? RESP_DATABASES : 1);

	return selects ? (int) n : before;
}

int
resp_database_after(const RespClient *k, const RespRequest *r)
{
	return multi_selected_by(r, resp_queueing(k) && !k->in_script ? k->multi->database : k->database);
}

/* Publishes the numbers of queued commands and watched keys, for CLIENT LIST. */
void
multi_show_state(const struct RespMulti *m)
{
	resp_roster_set_multi(m->open ? (int) (ARRAY_COUNT(m->queue)) : -1, (int) m->watches.n);
}

void
resp_queue_abort(RespClient *k)
{
	if (resp_queueing(k))
		k->multi->aborted = true;
}

void
resp_multi_free(struct RespMulti *m)
{
	if (m == NULL)
		return;
	key_table_free(&m->watches);
	buf_free(&m->queue.buf);
	buf_free(&m->args.buf);
	buf_free(&m->anchor.key);
	buf_free(&m->results);
	buf_free(&m->answer);
	arena_free(&m->memory);
	free(m);
	node_memory_release();
}

static void
drop_multi(RespClient *k)
{
	k->multi = NULL;
	resp_roster_set_multi(-1, 0);
}

void
resp_multi_end(RespClient *k)
{
	if (k->multi == NULL)
		return;
	if (!resp_rerun_save_multi(k))
		resp_multi_free(k->multi);
	drop_multi(k);
}

void
resp_multi_first_database(const struct RespMulti *m, int *database, bool *lacks_database)
{
	*database = m->first_database;
	*lacks_database = m->lacked_database;
}

/* If an EXEC has run its transaction, no watched key was known to have changed before it, so `changed` is cleared. */
void
resp_multi_go_back(RespClient *k, bool to_exec)
{
	struct RespMulti *m = k->multi;

	if (m == NULL)
		return;
	if (!to_exec && m->watches.n == 0 && !m->changed) {
		resp_multi_free(m);
		drop_multi(k);
		return;
	}
	if (to_exec) {
		m->changed = false;
	} else if (m->open || m->executes) {
		buf_clear(&m->queue.buf);
		buf_clear(&m->args.buf);
		m->bytes = m->watch_bytes;
		m->aborted = m->is_atomic = false;
	}
	m->open = to_exec;
	m->executes = false;
	multi_show_state(m);
}

Status
multi_make(RespClient *k)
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
	size_t bytes = sizeof q, before = m->args.buf.len;
	Status st = ST_OK;

	for (int i = 0; i < r->n; i++)
		bytes += r->arg[i].len + OP_KEY_ROOM + sizeof(Slice);
	if (bytes > QUEUE_BYTES_MAX - m->bytes)
		return status_fail(
			ST_BATCH_TOO_LARGE,
			"the requests of a transaction take more than %zu bytes: divide it, or use a script",
			QUEUE_BYTES_MAX);
	if ((m->bytes + bytes) / WORK_MEMORY_STEP > m->bytes / WORK_MEMORY_STEP)
		KV_TRY(node_memory_check(0));
	for (int i = 0; i < r->n && st == ST_OK; i++) {
		uint8_t *copy = arena_alloc(&m->memory, r->arg[i].len + OP_KEY_ROOM);
		Slice arg = slice_of(copy + OP_KEY_ROOM, r->arg[i].len);

		if (copy == NULL)
			st = status_fail(ST_OUT_OF_MEMORY, "no memory for a request of a transaction");
		else if (arg.len > 0)
			memcpy(copy + OP_KEY_ROOM, r->arg[i].data, arg.len);
		if (st == ST_OK)
			st = buf_append(&m->args.buf, &arg, sizeof arg);
	}
	if (st == ST_OK)
		st = buf_append(&m->queue.buf, &q, sizeof q);
	if (st != ST_OK) {
		m->args.buf.len = before;
		return st;
	}
	m->bytes += bytes;
	m->anchor.any_slot |= r->command->run == cmd_kvd_once;
	m->database = multi_selected_by(r, m->database);
	return ST_OK;
}

/* Returns true if c may be queued. SWAPDB may only follow KVD ONCE, because kvctl needs a retry id for it. */
static bool
may_queue(const struct RespMulti *m, const RespCommand *c)
{
	return (c->flags & RESP_NO_MULTI) == 0 || (m->anchor.any_slot && (c->flags & RESP_ALL_DATABASES) != 0);
}

Status
resp_queue(RespClient *k, const RespRequest *r, bool *taken)
{
	Status st;

	*taken = (r->command->flags & RESP_AT_ONCE) == 0;
	if (!*taken)
		return ST_OK;
	if (!may_queue(k->multi, r->command)) {
		resp_queue_abort(k);
		if (resp_command_is(r->command, "auth"))
			resp_wipe(k, ST_OK);
		return resp_error(k, "ERR Command not allowed inside a transaction");
	}
	st = resp_check_unless_forwarded(r->command);
	if (st == ST_OK)
		st = keep_request(k->multi, r);
	multi_show_state(k->multi);
	if (st == ST_OK)
		return resp_simple(k, "QUEUED");
	resp_queue_abort(k);
	return resp_refuse(k, st);
}

static Status
cmd_multi(RespClient *k, const RespRequest *r)
{
	Status st;

	(void) r;
	if (resp_queueing(k))
		return resp_error(k, "ERR MULTI calls can not be nested");
	st = multi_make(k);
	if (st != ST_OK)
		return resp_refuse(k, st);
	k->multi->open = true;
	k->multi->first_database = k->multi->database = k->database;
	k->multi->lacked_database = k->lacks_database;
	k->multi->watch_bytes = k->multi->bytes;
	multi_show_state(k->multi);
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

/* Run the steps of WATCH or EXEC at the leader of the transaction's shard. */
Status
multi_at_leader(RespClient *k, RouteHere here, RouteThere there, void *arg)
{
	const RespAnchor *a = &k->multi->anchor;

	return route_at_leader(&k->router, resp_anchor_key(a), a->database, here, there, arg);
}

bool
resp_multi_follows_keys(const RespClient *k, const RespRequest *r)
{
	return resp_queueing(k) != ((r->command->flags & RESP_AT_ONCE) != 0) &&
		   (resp_keys(r).span > 0 || (r->command->flags & RESP_SPANS) != 0) && !k->router.from_node &&
		   route_crosses_shards(&k->router);
}

/* Handles a refused WATCH. A plain client expects no refusal, and may have sent EXEC, which must not run unguarded. */
static Status
fail_watch(RespClient *k)
{
	if (k->multi->watches.n == 0)
		resp_multi_end(k);
	if (!resp_is_plain(k))
		return ST_OK;
	KV_TRY(multi_make(k));
	k->multi->changed = true;
	return ST_OK;
}

/* Returns true if the keys may be in other shards, because the MULTI may be split. Otherwise EXEC checks them. */
static bool
may_stay_apart(const RespClient *k, const RespRequest *r)
{
	return !k->multi->is_atomic && k->multi->watches.n == 0 && resp_may_split(k, r);
}

static Status
add_atomic_keys(const RespClient *k, const RespRequest *r, int database)
{
	struct RespMulti *m = k->multi;
	bool has_unchecked = !m->is_atomic && m->queue.buf.len > 0;

	m->is_atomic |= m->open;
	if (has_unchecked)
		KV_TRY(resp_multi_find_anchor(k, &m->anchor));
	return resp_anchor_add(k, &m->anchor, r, database);
}

Status
resp_multi_check_keys(RespClient *k, const RespRequest *r, bool *refused)
{
	int database = resp_database_after(k, r);
	RespKeys keys = resp_keys(r);
	Status st;

	/* Commit first, because earlier requests may be dispatched again until they are committed. */
	if (route_gathers(&k->router) || !resp_queueing(k))
		KV_TRY(resp_commit(k));
	KV_TRY(multi_make(k));
	*refused = false;
	if (may_stay_apart(k, r))
		return resp_anchor_is_set(&k->multi->anchor)
				   ? ST_OK
				   : resp_anchor_add_key(k, &k->multi->anchor, r->arg[1], database);
	st = add_atomic_keys(k, r, database);
	for (size_t i = keys.step; i < keys.span && st == ST_OK && shard_is_hashed() && database == 0;
		 i += keys.step)
		if (keys.first[i].len > 0 && shard_slot(keys.first[i]) != shard_slot(resp_routing_key(keys)))
			st = op_refuse_apart(resp_routing_key(keys), keys.first[i], database);
	*refused = st != ST_OK;
	if (!*refused)
		return ST_OK;
	if (!resp_queueing(k))
		KV_TRY(fail_watch(k));
	resp_queue_abort(k);
	return resp_refuse(k, st);
}

/* ---- EXEC -------------------------------------------------------------------- */

typedef struct Exec {
	RespClient *k;
	struct RespMulti *m;
	/* The client's database before EXEC. lacks_database is from that time, too. */
	int database;
	bool lacks_database;
	/* The offsets in the output at which the answer of EXEC begins, and at which its elements begin. */
	size_t out_start, begin;
	/* True if the output already has the whole answer: an error, or null because a watched key has changed. */
	bool refused;
} Exec;

static bool
runs_in_transaction(const Queued *q)
{
	return (q->command->flags & (RESP_ALONE | RESP_PURE)) != RESP_ALONE;
}

static bool
needs_leader(const Queued *q)
{
	return runs_in_transaction(q) || (q->command->flags & RESP_LEADER) != 0 ||
		   resp_gateway_forwards(q->command);
}

static Queued *
queue_of(const struct RespMulti *m, size_t *n)
{
	*n = ARRAY_COUNT(m->queue);
	return m->queue.items;
}

Status
resp_multi_find_anchor(const RespClient *k, RespAnchor *a)
{
	const struct RespMulti *m = k->multi;
	Slice *args = m->args.items;
	int database = m->first_database;
	size_t n;
	const Queued *q = queue_of(m, &n);

	KV_DEBUG_ASSERT(m->open || m->executes);
	KV_DEBUG_ASSERT(m->open || m->executes);
	if (resp_anchor_is_set(&m->anchor) && a != &m->anchor)
		return resp_anchor_add_key(k, a, slice_buf(&m->anchor.key), m->anchor.database);
	for (size_t i = 0; i < m->watches.n; i++) {
		Slice key = ((const Watch *) key_table_at(&m->watches, i))->key;

		KV_TRY(resp_anchor_add_key(k, a, op_key_given(key), key.data[0] - KEYSPACE_USER));
	}
	for (size_t i = 0; i < n; args += q[i++].n) {
		RespRequest r = { q[i].command, q[i].n, args };

		database = multi_selected_by(&r, database);
		KV_TRY(resp_anchor_add(k, a, &r, database));
	}
	return ST_OK;
}

Status
resp_multi_set_anchor(RespClient *k, const RespAnchor *a)
{
	KV_DEBUG_ASSERT(resp_multi_executes(k));
	return resp_anchor_add_key(k, &k->multi->anchor, slice_buf(&a->key), a->database);
}

bool
resp_multi_executes_watched(const RespClient *k)
{
	return resp_multi_executes(k) && k->multi->watches.n > 0;
}

bool
resp_multi_executes(const RespClient *k)
{
	return k->multi != NULL && k->multi->executes;
}

bool
resp_multi_has_write(const RespClient *k)
{
	size_t n = 0;
	const Queued *q = k->multi != NULL ? queue_of(k->multi, &n) : NULL;

	for (size_t i = 0; i < n; i++)
		if ((q[i].command->flags & (RESP_WRITE | RESP_ATOMIC)) != 0)
			return true;
	return false;
}

/* Checks the shard of the queued keys again: a move may have separated them, or there were no shards at first. */
static Status
check_keys_again(RespClient *k)
{
	if (shard_number() == 0 || k->router.from_node || !route_crosses_shards(&k->router) ||
		route_is_asking(&k->router))
		return ST_OK;
	return resp_multi_find_anchor(k, &k->multi->anchor);
}

static bool
has_others(const struct RespMulti *m)
{
	size_t n;
	const Queued *q = queue_of(m, &n);

	for (size_t i = 0; i < n; i++)
		if (!runs_in_transaction(&q[i]))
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

/* Renews the read and checks the time, so that slow commands neither pin memtables and files nor run without end. */
static Status
between_commands(Txn *t, RespClient *k, const Queued *done, uint64_t until_ns)
{
	KV_TRY(txn_failure(t)); /* The last command may have reported this failure as its own error. */
	if (clock_mono_ns() < until_ns)
		return work_go_on(&k->client, (done->command->flags & RESP_FAST) == 0 ? WORK_STEP : 0);
	return status_fail(ST_BATCH_TOO_LARGE,
					   "the commands of a transaction take more than %d seconds: nothing was done",
					   EXEC_MS_MAX / 1000);
}

/* Runs KVD ONCE, which must be first in MULTI: an existing receipt for its retry id aborts like a changed WATCH. */
static Status
cmd_kvd_once(RespClient *k, const RespRequest *r)
{
	if (!resp_multi_executes(k) || k->in_script || r->arg != k->multi->args.items ||
		r->arg[2].len != RETRY_ID_SIZE)
		return resp_error(k, "ERR KVD ONCE takes a ticket, and is the first command after MULTI");
	k->multi->retry_id = r->arg[2];
	/* kvctl combines unrelated commands, whose keys also must not be co-located because of that. */
	txn_allow_any_slot(k->txn);
	KV_TRY(receipt_exists(k->txn, r->arg[2], &k->multi->changed));
	return resp_ok(k);
}

/* Stores the receipt of KVD ONCE. It has no answers, so it may only stand for a transaction without failed commands. */
static Status
end_once(Txn *t, const Exec *x)
{
	Buf *out = &x->k->client.out;
	size_t n, at = 0;
	const Queued *q = queue_of(x->m, &n);

	if (x->m->changed) {
		out->len = x->out_start;
		return resp_null_array(x->k);
	}
	KV_TRY(txn_failure(t));
	for (size_t i = 0; i < n; at = q[i++].answer)
		if (q[i].answer > at && out->data[x->begin + at] == '-')
			return status_fail(ST_BAD_REQUEST, "%s has failed after KVD ONCE: nothing was done",
							   q[i].command->name);
	return txn_writes(t) > 0 ? receipt_store(t, x->m->retry_id, slice_str("")) : ST_OK;
}

static Status
run_queue(Txn *t, void *arg)
{
	const Exec *x = arg;
	RespClient *k = x->k;
	Slice *args = x->m->args.items;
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
	x->m->changed = false; /* The write that an earlier attempt met may have been lost. */
	x->m->retry_id = slice_of(NULL, 0);
	KV_TRY(multi_compare_watched(t, x->m));
	k->client.out.len = x->out_start; /* The body builds the whole answer, which may be held. */
	if (x->m->changed)
		return resp_null_array(k);
	KV_TRY(resp_array(k, n));
	forecast_begin(&f, resp_forecast_queued, &ahead);
	for (size_t i = 0; i < n && st == ST_OK && !x->m->changed; args += q[i++].n) {
		q[i].answered = runs_in_transaction(&q[i]);
		if (q[i].answered)
			st = resp_call_in(t, &(RespRequest){ q[i].command, q[i].n, args }, q[i].command->run);
		q[i].answer = k->client.out.len - x->begin;
		if (q[i].answer > TXN_ANSWERS_MAX)
			st = status_fail(ST_BATCH_TOO_LARGE, "the answers of a transaction take more than %zu bytes",
							 TXN_ANSWERS_MAX);
		if (st == ST_OK && i + 1 < n)
			st = between_commands(t, k, &q[i], until_ns);
	}
	KV_TRY(forecast_end(&f, st));
	if (x->m->retry_id.len > 0)
		KV_TRY(end_once(t, x));
	return !outcome_log_is_on() || has_others(x->m) ? ST_OK : resp_set_answer(t, x->out_start);
}

static Status
run_other(RespClient *k, const RespRequest *r)
{
	Status st;

	k->router.final = true; /* No part of this EXEC may be parsed and run again. */
	if (resp_can_borrow(k) && ((r->command->flags & RESP_BORROWS) != 0 || k->router.borrows))
		return resp_forward_alone(k, r, ROUTE_BORROWED, false);
	st = resp_run_allowed(k, r);
	op_end_read(&k->client);
	return st;
}

/*
 * Builds the answer of EXEC, and runs the commands that were not in the transaction. After a park it resumes at
 * m->next.
 */
static Status
run_others(RespClient *k, struct RespMulti *m)
{
	Buf *out = &k->client.out;
	Slice *args = m->args.items;
	size_t n, from = 0, out_start = out->len;
	const Queued *q = queue_of(m, &n);
	uint64_t began_ns = clock_mono_ns();

	KV_TRY(buf_append_slice(out, slice_buf(&m->answer)));
	for (size_t i = 0; i < n; from = q[i].answered ? q[i].answer : from, args += q[i++].n) {
		size_t before = out->len;
		Status st;

		if (i < m->next)
			continue;
		attempt_keep();
		if (work_client_has_gone(began_ns, clock_mono_ns()) && work_connection_has_ended())
			return status_fail(ST_CLOSED, "the connection has ended during a long EXEC");
		if (q[i].answered)
			st = buf_append(out, m->results.data + from, q[i].answer - from);
		else if (i > m->next && k->client.pooled && clock_mono_ns() > began_ns + CLIENT_BUDGET_NS)
			st = client_yield(&k->client);
		else
			st = client_check_result(&k->client, run_other(k, &(RespRequest){ q[i].command, q[i].n, args }));
		if (status_is_interruption(st)) {
			m->next = i;
			k->answered = out_start;
			KV_TRY(buf_set(&m->answer, slice_of(out->data + out_start, before - out_start)));
			return st;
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
	KV_TRY(buf_set(&x->m->answer, slice_of(out->data + x->out_start, x->begin - x->out_start)));
	out->len = x->out_start;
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

/* Returns true if the watched keys have moved to another shard, where their versions mean nothing. */
static bool
has_moved(Exec *x, RouteDestination destination)
{
	x->refused = x->m->watches.n > 0 && (x->m->watched_shard != ROUTE_LEADER || destination > ROUTE_LEADER) &&
				 !route_is_asking(&x->k->router) &&
				 x->m->watched_shard != (destination > ROUTE_LEADER ? destination : ROUTE_HERE);
	if (x->refused)
		x->k->client.out.len = x->out_start;
	return x->refused;
}

static Status
run_here(void *arg)
{
	Exec *x = arg;

	if (has_moved(x, ROUTE_HERE))
		return resp_null_array(x->k);
	KV_TRY(check_keys_again(x->k));
	if (!has_others(x->m) && !goes_to_all_shards(x->m)) /* Nothing is left to do after the commit. */
		return resp_txn(x->k, run_queue, arg, x->out_start, 1);
	if (x->k->client.pooled && goes_to_all_shards(x->m))
		return client_require_backend(&x->k->client);
	KV_TRY(op_txn(&x->k->client, RESP_DEADLINE_MS, run_queue, arg, NULL));
	return x->m->changed ? ST_OK : resp_tell_other_shards(x->k);
}

/* Encodes the requests for the leader: KVD WATCHED, MULTI, the commands and EXEC. *requests is their number. */
static Status
put_block(const struct RespMulti *m, Buf *out, int *requests)
{
	const Slice multi = slice_str("MULTI"), exec = slice_str("EXEC"), *args = m->args.items;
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

/* Takes the elements of the leader's answer to EXEC. A SELECT among the commands takes effect here, too. */
static Status
take_answers(const Exec *x, Slice answers)
{
	const Slice *args = x->m->args.items;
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

/* Begins the answer again. An attempt on this node may have removed its header, or selected another database. */
static Status
begin_answer(const Exec *x)
{
	x->k->database = x->database;
	x->k->client.out.len = x->out_start;
	return resp_array(x->k, ARRAY_COUNT(x->m->queue));
}

/* Has the node at `destination` run the transaction, and appends its answer (RouteThere). */
static Status
exec_there(void *arg, RouteDestination destination, bool *elected)
{
	Exec *x = arg;
	RespClient *k = x->k;
	Buf block = { 0 };
	Slice answer, elements;
	int requests;
	int64_t n;
	Status st;

	if (op_writes_wait(&k->client)) /* The destination has changed since cmd_exec() chose it. */
		return k->called ? status_fail(ST_BUSY, "the leader has just changed: nothing was done")
						 : client_yield(&k->client);
	if (has_moved(x, destination))
		return resp_null_array(k);
	KV_TRY(check_keys_again(k));
	KV_TRY(begin_answer(x));
	st = put_block(x->m, &block, &requests);
	if (st == ST_OK)
		st = resp_ask_at(k, destination, slice_buf(&block), requests, &answer, elected);
	buf_free(&block);
	if (st == ST_TIMEOUT) {
		k->client.out.len = x->out_start;
		x->refused = true;
		return resp_refuse_at(k, destination, st);
	}
	if (st != ST_OK || *elected)
		return st;
	elements = answer;
	if (answer.data[0] == '*' && resp_take_number(&elements, &n) && n >= 0)
		return take_answers(x, elements);
	k->client.out.len = x->out_start;
	x->refused = true;
	return buf_append_slice(&k->client.out, answer);
}

/* Runs the transaction on this node (RouteHere), or follows the keys that a script finds to their shard. */
static Status
exec_here(void *arg)
{
	Exec *x = arg;
	RespClient *k = x->k;
	bool elected;
	Status st;

	k->script_shard = 0;
	st = run_here(x);
	if (st == ST_OK || k->script_shard == 0 || status_is_interruption(st))
		return st;
	attempt_discard();
	return exec_there(x, k->script_shard, &elected);
}

static Status
run_exec(RespClient *k, struct RespMulti *m)
{
	Buf *out = &k->client.out;
	size_t out_start = out->len, n;
	Exec x = {
		.k = k, .m = m, .database = k->database, .lacks_database = k->lacks_database, .out_start = out_start
	};
	Status st;

	if (m->committed)
		return run_others(k, m);
	if (m->changed)
		return resp_null_array(k);
	(void) queue_of(m, &n);
	KV_TRY(resp_array(k, n));
	x.begin = out->len;
	st = resp_anchor_is_visible(&m->anchor) ? ST_OK : check_keys_again(k);
	if (st == ST_OK)
		st = multi_at_leader(k, exec_here, exec_there, &x);
	if (x.refused)
		return ST_OK;
	if (st == ST_OK)
		return !m->changed && has_others(m) ? begin_others(&x) : ST_OK;
	k->database = x.database;
	k->lacks_database = x.lacks_database;
	out->len = out_start;
	m->changed = false;
	return st == ST_CLOSED && !k->client.closing ? st : resp_refuse(k, st);
}

static bool
is_split(const RespClient *k, SplitQueue *queue)
{
	const struct RespMulti *m = k->multi;

	queue->request = queue_of(m, &queue->n);
	queue->args = m->args.items;
	return !m->aborted && !m->changed && !m->executes && m->watches.n == 0 && resp_splits_multi(k, queue);
}

static bool
is_idempotent(const struct RespMulti *m)
{
	size_t n;
	const Queued *queue = queue_of(m, &n);
	Slice *args = m->args.items;

	for (size_t i = 0; i < n; args += queue[i++].n)
		if (!resp_rerun_is_idempotent_in_multi(
				&(RespRequest){ .command = queue[i].command, .arg = args, .n = queue[i].n }))
			return false;
	return true;
}

static Status
cmd_exec(RespClient *k, const RespRequest *r)
{
	SplitQueue queue;
	Status st;

	if (!resp_queueing(k))
		return resp_error(k, "ERR EXEC without MULTI");
	if (is_split(k, &queue))
		return resp_split_multi(k, r, &queue);
	if (has_others(k->multi) || goes_to_all_shards(k->multi) ||
		route_destination(&k->router, &(RouteRequest){ .key = resp_anchor_key(&k->multi->anchor),
													   .database = k->multi->anchor.database,
													   .needs_leader = true }) != ROUTE_HERE)
		KV_TRY(resp_commit(k));
	k->multi->open = false;
	k->multi->executes = true;
	if (is_idempotent(k->multi))
		resp_rerun_set_limit_for_idempotent(k);
	st = k->multi->aborted ? resp_error(k, "EXECABORT Transaction discarded because of previous errors.")
						   : client_check_result(&k->client, run_exec(k, k->multi));
	if (status_is_interruption(st))
		k->multi->open = true;
	else
		resp_multi_end(k);
	return st;
}

const RespCommand resp_multi_commands[] = {
	{ "discard", cmd_discard, 1, RESP_ALONE | RESP_FOLLOWS | RESP_FAST | RESP_AT_ONCE, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_BATCH, "transactions", "",
	  "Forgets the commands since MULTI, and what is watched." },
	{ "exec", cmd_exec, 1, RESP_ALONE | RESP_FOLLOWS | RESP_AT_ONCE | RESP_EXECUTES, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_BATCH, "transactions", "", "Runs the commands since MULTI atomically." },
	{ "kvd|once", cmd_kvd_once, 3, RESP_ATOMIC, ACCESS_KEYS, RESP_NO_KEYS, PROTO_BATCH, "transactions",
	  "ticket", "Lets kvctl repeat a transaction whose answer was lost." },
	{ "multi", cmd_multi, 1, RESP_ALONE | RESP_FOLLOWS | RESP_FAST | RESP_AT_ONCE | RESP_QUEUES, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_BATCH, "transactions", "",
	  "Begins a transaction: the commands that follow wait for EXEC." },
	{ 0 },
};
