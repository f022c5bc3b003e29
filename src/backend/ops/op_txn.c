/*
 * op_txn.c - transactions: run a body at a snapshot, write what it wrote if what it read is still so, or run it again.
 *
 * All of a transaction lives as long as op_txn() runs: nothing is left for the next client. The conditions in the log
 * decide, in the order of the log, so that leadership may move at any moment.
 */
#include "ops_internal.h"
#include "common/kv_assert.h"
#include "port/clock.h"
#include "storage/level.h"
#include "txn_turn.h"
#include "txn_view.h"

/* A body that meets others' changes each time gives up after so many runs. */
#define TXN_RUNS_MAX 10

/* ---- the record: ranges, then keys that are written, then those that are only checked */

/* The operation for a key: its write, or a check; on condition of what was seen. version: room for it. */
static Op
op_of(const Txn *t, const TxnKey *k, uint8_t version[8])
{
	static const OpKind kinds[] = {
		[WRITE_PUT] = OP_PUT, [WRITE_DELETE] = OP_DELETE, [WRITE_TOUCH] = OP_TOUCH, [WRITE_ADD] = OP_INCR
	};
	Op op = { .kind = OP_CHECK, .key = k->key };

	if (k->need != NEED_NOTHING)
		op.condition = k->seen == 0 ? COND_ABSENT : k->need == NEED_PRESENCE ? COND_PRESENT : COND_VERSION;
	put_u64(version, k->seen);
	if (op.condition == COND_VERSION)
		op.expected = slice_of(version, 8);
	if (!txn_is_written(k))
		return op;
	op.kind = kinds[k->write];
	op.value = k->write == WRITE_PUT   ? slice_of(k->value, k->len)
			   : k->write == WRITE_ADD ? slice_of(k->step, sizeof k->step)
									   : slice_of(NULL, 0);
	if (k->write != WRITE_DELETE && k->expire_ms != 0) {
		/* A member that does not know points in time gets what is left, to a few ms. */
		bool at = kvstore_level_allows(LEVEL_CHECKS);

		op.flags = at ? OP_TTL | OP_AT : OP_TTL;
		op.ttl_ms = at ? k->expire_ms : op_ttl_left(t->client, k->expire_ms);
	}
	return op;
}

static Status
add_ranges(const Txn *t)
{
	const TxnRange *r = (const TxnRange *) (const void *) t->ranges.data;
	size_t n = t->ranges.len / sizeof *r;

	for (size_t i = 0; i < n; i++) {
		Op op = { .kind = OP_DELETE_RANGE, .key = r[i].start, .value = r[i].end };

		KV_TRY(op_write_add(t->client, &op));
	}
	return ST_OK;
}

/* Those that are written, or the others that matter. */
static Status
add_keys(const Txn *t, bool written)
{
	uint8_t version[8];

	for (size_t i = 0; i < t->keys.n; i++) {
		const TxnKey *k = txn_key_at(t, i);
		Op op = op_of(t, k, version);

		if (txn_is_written(k) != written || (!written && k->need == NEED_NOTHING))
			continue;
		KV_TRY(op_write_add(t->client, &op));
	}
	return ST_OK;
}

/* Give each operation its place. *writes: does it change anything? Returns how many they are. */
static uint32_t
number_ops(const Txn *t, bool *writes)
{
	uint32_t n = (uint32_t) (t->ranges.len / sizeof(TxnRange));

	for (size_t i = 0; i < t->keys.n; i++)
		if (txn_is_written(txn_key_at(t, i)))
			txn_key_at(t, i)->place = n++;
	*writes = n > 0;
	for (size_t i = 0; i < t->keys.n; i++) {
		TxnKey *k = txn_key_at(t, i);

		if (!txn_is_written(k) && k->need != NEED_NOTHING)
			k->place = n++;
	}
	return n;
}

uint32_t
txn_place(Txn *t, Slice key)
{
	const TxnKey *k = key_table_entry(&t->keys, key);
	bool writes;

	if (!t->numbered)
		(void) number_ops(t, &writes);
	t->numbered = true;
	return k != NULL ? k->place : 0;
}

/* The record is applied: what came out for the keys whose sums are wanted. Their entries hold the very text. */
static Status
read_sums(void *arg, uint64_t version)
{
	Txn *t = arg;
	const TxnSum *sum = (const TxnSum *) (const void *) t->sums.data;

	for (size_t i = t->sums.len / sizeof *sum; i > 0; i--, sum++) {
		TxnKey *k = txn_key_at(t, sum->key);
		Entry e;

		KV_TRY(kvstore_outcome(k->key, version + k->place, &e));
		k->value = arena_alloc(&t->memory, e.value.len);
		if (k->value == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "no memory for a number");
		memcpy(k->value, e.value.data, e.value.len);
		k->len = e.value.len;
	}
	return ST_OK;
}

/* Put them where they belong. */
static Status
tell_sums(const Txn *t)
{
	const TxnSum *sum = (const TxnSum *) (const void *) t->sums.data;
	Buf *out = &t->client->out, rest = { 0 };
	size_t n = t->sums.len / sizeof *sum, from = n > 0 ? sum->at : 0;
	Status st = n > 0 ? buf_append(&rest, out->data + from, out->len - from) : ST_OK;

	if (n > 0)
		out->len = from;
	for (size_t i = 0; i < n && st == ST_OK; i++) {
		const TxnKey *k = txn_key_at(t, sum[i].key);
		size_t to = i + 1 < n ? sum[i + 1].at : from + rest.len;

		st = buf_append(out, k->value, k->len);
		if (st == ST_OK)
			st = buf_append(out, rest.data + (sum[i].at - from), to - sum[i].at);
	}
	buf_free(&rest);
	return st;
}

static Status
write_all(Txn *t, uint32_t n, int timeout_ms, WriteOutcome *out)
{
	WriteOptions o = { .ack = ACK_QUORUM, .timeout_ms = timeout_ms };
	Client *c = t->client;

	if (n > KV_BATCH_OPS_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a transaction that writes has at most %d keys, this one %u",
						   KV_BATCH_OPS_MAX, n);
	KV_TRY(op_write_begin(c, &o));
	KV_TRY(add_ranges(t));
	KV_TRY(add_keys(t, true));
	KV_TRY(add_keys(t, false));
	KV_TRY(op_write_end(c, &o, 0));
	return op_write_one(c, out, t->sums.len > 0 ? read_sums : NULL, t);
}

/* ---- running ----------------------------------------------------------------- */

typedef struct Run {
	TxnBody body;
	void *arg;
	int timeout_ms;
	uint32_t turn;   /* that it has, TURN_NONE: none (txn_turn.h) */
	uint32_t wanted; /* it has to run again, with this one */
	bool exact;      /* it has to know what its increments make (txn_add()) */
	uint64_t version;
} Run;

/* The turn of a key that somebody else is about to write: this run would be late. */
static uint32_t
turn_of_others(const Txn *t)
{
	for (size_t i = 0; i < t->keys.n; i++) {
		const TxnKey *k = txn_key_at(t, i);

		if (k->need != NEED_NOTHING && turn_is_taken(turn_of(k->key)))
			return turn_of(k->key);
	}
	return TURN_NONE;
}

/* The turn of the key whose operation failed. */
static uint32_t
turn_of_place(const Txn *t, uint32_t place)
{
	for (size_t i = 0; i < t->keys.n; i++)
		if (txn_key_at(t, i)->place == place)
			return turn_of(txn_key_at(t, i)->key);
	return TURN_NONE;
}

/* The body has run. *again: others have changed what it read, or are about to; nothing has happened. */
static Status
finish(Txn *t, Run *r, bool *again)
{
	WriteOutcome out = { 0 };
	bool writes;
	uint32_t n = number_ops(t, &writes);

	r->version = 0;
	if (!writes)
		return ST_OK;
	if (r->turn == TURN_NONE && (r->wanted = turn_of_others(t)) != TURN_NONE) {
		*again = true;
		return ST_OK;
	}
	KV_TRY(write_all(t, n, r->timeout_ms, &out));
	r->version = out.version;
	if (out.status == ST_OK)
		return tell_sums(t) == ST_OK ? ST_OK
									 : status_prefix(ST_OUTCOME_UNKNOWN, "it is done, but not answered");
	r->exact = out.status == ST_NOT_INTEGER ||
			   out.status == ST_OUT_OF_RANGE; /* one command has that error, not all */
	*again =
		r->exact || out.status == ST_CONDITION_FAILED || out.status == ST_NOT_FOUND || out.status == ST_BUSY;
	if (*again && !r->exact)
		r->wanted = turn_of_place(t, out.failed);
	return *again ? ST_OK : out.status;
}

/* One run, from a new snapshot to the log. */
static Status
run_once(Client *c, Run *r, bool *again)
{
	ReadOptions read = { .timeout_ms = r->timeout_ms };
	Txn t = { .client = c, .keys.entry_size = sizeof(TxnKey), .exact = r->exact };
	Status st = op_begin_read(c, &read);

	r->wanted = TURN_NONE;
	*again = false;
	c->txn = &t;
	if (st == ST_OK)
		st = r->body(&t, r->arg);
	c->txn = NULL;
	if (st == ST_OK && t.broken != ST_OK)
		st = status_fail(t.broken, "%s", t.why);
	if (t.spoilt) {
		r->exact = *again = true;
		st = ST_OK;
	}
	if (c->reading && c->snapshot.time_behind) { /* rule T3: what is over has to be over in the log, too */
		st = op_advance_time(c);
		*again = st == ST_OK;
	}
	op_end_read(c);
	if (st == ST_OK && !*again)
		st = finish(&t, r, again);
	arena_free(&t.memory);
	key_table_free(&t.keys);
	buf_free(&t.ranges);
	buf_free(&t.sums);
	return st;
}

/* Before the next run: take the turn that it wants. Who has it and was late all the same insists. */
static void
take_turn(Run *r, uint64_t deadline_ns)
{
	if (r->wanted == TURN_NONE)
		return;
	if (r->wanted == r->turn) {
		turn_insist(r->turn);
		return;
	}
	if (r->turn != TURN_NONE)
		turn_release(r->turn);
	r->turn = turn_take(r->wanted, deadline_ns) ? r->wanted : TURN_NONE;
}

Status
op_txn(Client *c, int timeout_ms, TxnBody body, void *arg, uint64_t *version)
{
	Run r = { .body = body, .arg = arg, .timeout_ms = timeout_ms, .turn = TURN_NONE };
	uint64_t deadline_ns = clock_mono_ns() + (uint64_t) timeout_ms * 1000000;
	size_t mark = c->out.len;
	bool again = true;
	Status st = ST_OK;

	KV_ASSERT(c->run.ops == 0);
	for (int runs = 0; again && st == ST_OK && runs < TXN_RUNS_MAX; runs++) {
		c->out.len = mark;
		count_transaction(runs > 0);
		if (runs > 0)
			take_turn(&r, deadline_ns);
		st = run_once(c, &r, &again);
	}
	if (r.turn != TURN_NONE)
		turn_release(r.turn);
	if (st != ST_OK || again)
		c->out.len = mark;
	if (st == ST_OK && again)
		return status_fail(
			ST_BUSY,
			"other clients changed what this transaction read, %d times: nothing was done, try again",
			TXN_RUNS_MAX);
	if (version != NULL)
		*version = r.version;
	return st;
}
