/*
 * op_write_seen.c - commits a client's own transaction only if the ranges that it has scanned are unchanged.
 *
 * A client may read at a snapshot, and later send its writes as one batch. Conditions on single keys cannot notice a
 * key that was added to a range meanwhile (a phantom). So the client also states its snapshot, and how many keys it saw
 * in each range.
 *
 * The server scans the ranges again. If no key is newer than the snapshot, none was added or changed. If their number
 * is the same too, none was deleted. This needs only the present data, so it also works after a compaction, a failover
 * or a move to another shard. txn_ranges.h guards the time from this scan until the write is in the log.
 */
#include "backend/deletion.h"
#include "backend/joining.h"
#include "backend/work.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "txn_ranges.h"

/*
 * After this many attempts that met a conflict or had to advance log time, the ranges count as changed. Attempts under
 * a range lock are not counted.
 */
#define RUNS_MAX 12

typedef struct SeenWrite {
	Client *client;
	const WriteOptions *options;
	Slice ops;
	const SeenRange *ranges;
	size_t n;
	RangeRuns runs;
	/* One of the ranges is no longer as the client saw it. */
	bool changed;
	/* When the scans began. work_next_walk() sets and uses it. */
	uint64_t since_ns;
} SeenWrite;

typedef struct Recount {
	const SeenRange *seen;
	uint64_t keys;
} Recount;

/* A ScanVisit that counts keys, and stops at the first one that the client cannot have seen. */
static Status
count_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Recount *r = arg;

	(void) c;
	*stop = e->version >= r->seen->snapshot || ++r->keys > r->seen->keys;
	return ST_OK;
}

static Status
recount_range(SeenWrite *w, const SeenRange *seen)
{
	Client *c = w->client;
	Recount r = { .seen = seen };
	KeyRange range = {
		.start = seen->start, .end = seen->end, .unbounded = seen->end.len == 0, .space = seen->space
	};
	ScanEnd end = SCAN_PAUSED;
	Buf from = { 0 };
	Status st = ST_OK;

	while (st == ST_OK && end == SCAN_PAUSED) {
		st = clock_mono_ns() < w->runs.deadline_ns
				 ? work_next_walk(c, &w->since_ns)
				 : status_fail(ST_TIMEOUT,
							   "checking the ranges takes longer than the request may: nothing was done");
		if (st == ST_OK)
			st = op_scan(c, &range, false, true, count_key, &r, &end);
		if (st == ST_OK && end == SCAN_PAUSED)
			st = buf_set(&from, slice_buf(&c->key));
		range.from = slice_buf(&from);
		range.after_from = range.skips_audit = true;
	}
	buf_free(&from);
	w->changed = end != SCAN_DONE || r.keys != seen->keys;
	return st;
}

/* Scans all ranges again, and sets w->changed. Sets *again if log time had to advance first. */
static Status
recount_all(SeenWrite *w, RangeCheck *check, bool *again)
{
	Client *c = w->client;
	Status st = ST_OK;

	op_end_read(c);
	KV_TRY(op_begin_read(c, &(ReadOptions){ .timeout_ms = w->options->timeout_ms }));
	ranges_begin(c, &w->runs, check);
	w->changed = false;
	for (size_t i = 0; i < w->n && st == ST_OK && !w->changed; i++)
		st = recount_range(w, &w->ranges[i]);
	ranges_end_walks(c, &w->runs);
	/* A range that has moved to another shard counts as changed. */
	if (st == ST_WRONG_SHARD) {
		w->changed = true;
		st = ST_OK;
	}
	*again = st == ST_OK && !w->changed && c->snapshot.time_behind;
	if (*again)
		/* Rule T3: a key counts as expired only once log time has passed its deadline. */
		st = op_advance_time(c);
	w->runs.time_advanced |= *again;
	op_end_read(c);
	return st;
}

/*
 * Adds the client's operations to its run. If the ranges have changed, they get a condition that never holds, and are
 * logged all the same. So the repeat of a session's write gets its first answer, although that write itself has changed
 * the ranges.
 */
static Status
add_group(const SeenWrite *w)
{
	static const uint8_t key[] = { KEYSPACE_SYSTEM }, no_version[8];
	Reader reader = reader_of(w->ops.data, w->ops.len);
	Op op;

	KV_TRY(op_write_begin(w->client, w->options));
	while (reader_left(&reader) > 0) {
		KV_TRY(op_decode(&reader, &op));
		KV_TRY(op_write_add(w->client, &op));
	}
	op = (Op){ .kind = OP_CHECK,
			   .condition = COND_VERSION,
			   .key = slice_of(key, sizeof key),
			   .expected = slice_of(no_version, sizeof no_version) };
	if (w->changed)
		KV_TRY(op_write_add(w->client, &op));
	op_join_batch(w->client);
	return op_write_end(w->client, w->options, 0);
}

/* Makes one attempt. Sets *again if nothing was written, and it is not known yet whether the ranges have changed. */
static Status
run_once(SeenWrite *w, bool last, WriteOutcome *out, bool *again)
{
	RangeCheck check = { 0 };
	Status st = ST_OK;

	*again = false;
	if (last)
		w->changed = true;
	else
		st = recount_all(w, &check, again);
	if (st == ST_OK && !*again)
		st = add_group(w);
	if (st == ST_OK && !*again)
		st = w->changed ? op_write_one(w->client, out, NULL, NULL)
						: ranges_write(w->client, &check, out, NULL, NULL);
	if (st == ST_OK && check.conflict != CONFLICT_NONE) {
		ranges_after_conflict(&w->runs, &check);
		*again = true;
	}
	range_check_free(&check);
	return st;
}

void
op_write_seen(Client *c, const WriteOptions *o, Slice ops, const SeenRange *ranges, size_t n,
			  WriteOutcome *out)
{
	SeenWrite w = { .client = c, .options = o, .ops = ops, .ranges = ranges, .n = n };
	Lsn since = kvstore_applied();
	bool again = true;
	Status st = ST_OK;

	KV_ASSERT(!op_writes_wait(c) && o->ack == ACK_QUORUM);
	w.runs.deadline_ns = clock_mono_ns() + UINT64_C(1000000) * (uint64_t) o->timeout_ms;
	for (int runs = 0; again && st == ST_OK; runs += !ranges_are_locked(&w.runs))
		st = run_once(&w, runs == RUNS_MAX, out, &again);
	ranges_end(&w.runs);
	if (st != ST_OK)
		*out = (WriteOutcome){ .status = st };
	deletion_log_ops(ops, out->status, out->version, since);
}
