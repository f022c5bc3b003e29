/*
 * write_warm_up.c - reads the keys of a record's conditions into the cache before the record enters the log.
 *
 * Records are applied one at a time, so a condition that waited for the disk there would delay all writers. The
 * client's backend takes that wait beforehand.
 *
 * The same pass finds hashes whose fields expire. Clients see a hash without live fields as absent, but a condition
 * would find it present. So either the deletion of the hash goes into the log first, or the record is applied before
 * the last field's deadline (rule K10).
 */
#include "common/item.h"
#include "op_wait.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "storage/prefetch.h"
#include "storage/range_check.h"
#include "storage/session.h"
#include "storage/part_keys.h"

#define WARM_UP_RENEW 256

typedef struct Hashes {
	/* The keys of the hashes that have expired, encoded by item_put_string(). */
	Buf expired;
	/* Holds the earliest deadline of a hash that will expire soon. It has no ranges. */
	RangeCheck *live;
} Hashes;

static Status
check_hash_deadline(Snapshot *snapshot, Slice key, Entry *head, Hashes *hashes)
{
	uint64_t now = kvstore_clock(), deadline;

	head->key = key;
	KV_TRY(hash_deadline(snapshot, head, now + INSERTION_MS_MAX, &deadline));
	if (deadline <= now)
		return item_put_string(&hashes->expired, key);
	if (deadline <= now + INSERTION_MS_MAX)
		range_check_deadline(hashes->live, &(Entry){ .expire_ms = deadline });
	return ST_OK;
}

/*
 * Reads what applying this operation will read, and sets *value to the size of the key's value. Returns IO_ERROR if the
 * disk cannot be read, and NEEDS_BACKEND if a pooled client would have to wait for it. A damaged block marks the node,
 * so that kvstore_submit() refuses the record.
 */
static Status
warm_up_op(Snapshot *snapshot, const Op *op, size_t *value, Hashes *hashes)
{
	uint8_t key[SESSION_KEY_SIZE];
	Entry e;
	Status st;

	*value = 0;
	if (op->kind != OP_STAMP && !op_is_conditional(op) && (op->flags & (OP_COUNTED | OP_KEEP_TTL)) == 0)
		return ST_OK;
	snapshot->joins_chunks = op_needs_value(op);
	st = (op->kind == OP_STAMP || op_needs_value(op) ? kvstore_get : kvstore_peek)(snapshot, op->key, &e);
	if (st == ST_OK)
		*value = e.value.len;
	if (st == ST_OK && e.typed)
		return check_hash_deadline(snapshot, op->key, &e, hashes);
	if (op->kind == OP_STAMP && st != ST_IO_ERROR && st != ST_NEEDS_BACKEND)
		st = kvstore_get(snapshot, session_key(session_of_slot(op->key), key), &e);
	return st == ST_IO_ERROR || st == ST_NEEDS_BACKEND ? st : ST_OK;
}

static void
prefetch_rest(const Reader *ops, const Snapshot *snapshot)
{
	Prefetch p = { 0 };

	if (!prefetch_is_due())
		return;
	(void) prefetch_add_ops(&p, slice_of(ops->p, reader_left(ops)));
	kvstore_prefetch(&p, snapshot->at);
}

/*
 * Reads ahead for all operations, and deletes the expired hashes among their keys. `w` is their first request, whose
 * touched bytes are added up, or NULL if those are known already.
 */
static Status
warm_up(Slice ops, WriteRequest *w, const Submission *record, RangeCheck *live)
{
	Reader reader = reader_of(ops.data, ops.len);
	/* `largest` is the largest value that the run has put so far. A later OP_TOUCH may meet that one. */
	size_t value, largest = 0;
	Hashes hashes = { .live = live };
	Status st = ST_OK;
	Snapshot snapshot;
	Op op;

	kvstore_begin_read(&snapshot, 0);
	range_check_begin(live, &snapshot);
	for (uint32_t n = 1; reader_left(&reader) > 0 && op_decode(&reader, &op) == ST_OK; n++) {
		if (w != NULL && n > w->first + w->count)
			w++;
		op_avoid_disk(my_client, true);
		st = client_check_result(my_client, warm_up_op(&snapshot, &op, &value, &hashes));
		if (st != ST_OK)
			break;
		prefetch_rest(&reader, &snapshot);
		if (w != NULL && op.kind == OP_TOUCH) {
			w->touches = true;
			w->touched += value > largest ? value : largest;
		} else if (op.value.len > largest && op.kind == OP_PUT)
			largest = op.value.len;
		if (n % WARM_UP_RENEW != 0)
			continue;
		/* Begin a new read, so that no snapshot stays pinned for as long as a slow disk takes for all keys. */
		kvstore_end_read();
		kvstore_begin_read(&snapshot, 0);
	}
	kvstore_end_read();
	/* Apply would meet the same error, and stop the node. */
	if (st == ST_IO_ERROR)
		return status_prefix(st, "nothing was written");
	if (st == ST_OK && hashes.expired.len > 0)
		st = field_expiry_delete_hashes(slice_buf(&hashes.expired), record);
	buf_free(&hashes.expired);
	return st;
}

Status
write_warm_up(WriteRun *run, const Submission *record, bool *hash_expires)
{
	RangeCheck live;

	KV_TRY(warm_up(slice_buf(&run->body), run->requests.items, record, &live));
	/* The owner of the range check repeats the write after a conflict. */
	if (run->check != NULL)
		range_check_deadline(run->check, &(Entry){ .expire_ms = live.deadline_ms });
	if (hash_expires != NULL)
		*hash_expires = run->check == NULL && live.deadline_ms != 0;
	return ST_OK;
}

/* Makes one try to insert the record. Returns CONDITION_FAILED if log time may have reached a hash's deadline first. */
static Status
try_before_expiry(ClientWrite *w, RecordId *out)
{
	RangeCheck live;
	Status st;

	w->record.no_sleep = my_client->pooled;
	st = warm_up(w->record.body, NULL, &w->record, &live);
	w->record.no_sleep = false;
	KV_TRY(st == ST_BUSY && my_client->pooled ? client_require_backend(my_client) : st);
	w->record.ranges = live.deadline_ms != 0 ? &live : NULL;
	st = write_submit(w, out);
	w->record.ranges = NULL;
	return st;
}

Status
write_before_expiry(ClientWrite *w, RecordId *out)
{
	uint64_t deadline_ns = clock_mono_ns() + (uint64_t) w->record.timeout_ms * MS_NS;

	for (int tries = 0; tries < 2 || clock_mono_ns() < deadline_ns; tries++) {
		RecordId tail = { .term = wal_term(), .generation = w->record.generation };
		Status st = try_before_expiry(w, out);

		if (st != ST_CONDITION_FAILED)
			return st;
		kvstore_release();
		if (w->divisible && tries > 0)
			return st;
		if (my_client->pooled && tries > 0)
			return client_require_backend(my_client);
		tail.end = wal_inserted();
		/* A step of a move is a conflict until it is applied, so wait for the log. The next try reports any failure. */
		if (tries > 0)
			(void) !kvstore_await(&tail, ACK_QUORUM, deadline_ns);
	}
	return status_fail(ST_TIMEOUT, "hashes that this write names kept expiring until its time was over: "
								   "nothing was done, name fewer keys in one request");
}
