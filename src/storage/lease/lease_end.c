/*
 * lease_end.c - deleting the keys of leases that are over, and index keys that are stale.
 *
 * When a client's lease expires or is revoked, its keys must be deleted. An *index key* records each key that was put
 * on the lease (storage/lease.h). It is *stale* if the key has left the lease since, and a periodic *sweep* deletes
 * those.
 *
 * The leader ends a lease with one atomic *group* of logged operations. For each key, that has a RELEASE, which deletes
 * the key if it is still on the lease, and the deletion of the index key. Last comes the deletion of the lease, on the
 * condition that its version is unchanged. So the group does nothing if the lease was granted again meanwhile, or got
 * keys from another shard (rule E2). A lease that is too large for one record takes several groups, of which the
 * earlier ones only check the version. The background process for clean-up runs this, and so does a backend that
 * revokes a lease.
 */
#include "common/process_local.h"
#include "kvstore_internal.h"
#include "lease_internal.h"
#include "port/clock.h"
#include "storage/access.h"
#include "storage/shard.h"
#include "storage/databases.h"

/* The limits of one record that ends leases. */
#define RECORD_KEYS 16384
#define RECORD_KEY_BYTES 8000000
#define RECORD_LEASES 1024
/* One step of the sweep deletes at most SWEEP_KEYS index keys, of about SWEEP_BYTES in all. */
#define SWEEP_KEYS 1024
#define SWEEP_BYTES 1048576
/* The read is renewed after this many leases. */
#define RENEW_LEASES 64

#define KEY_OVERHEAD (2 * OP_HEADER_SIZE + 8 + LEASE_KEY_SIZE)
#define LEASE_OVERHEAD (OP_HEADER_SIZE + LEASE_KEY_SIZE + LEASE_VALUE_MAX)
_Static_assert(2 * RECORD_KEY_BYTES + RECORD_KEYS * KEY_OVERHEAD + RECORD_LEASES * LEASE_OVERHEAD <=
				   KV_RECORD_MAX - WAL_HEADER_SIZE - 8,
			   "the largest record fits");

/* How much the record that is being built contains so far. */
typedef struct Filled {
	size_t body, key_bytes;
	uint32_t ops, keys, leases;
} Filled;

typedef struct Record {
	Snapshot snapshot;
	Buf body;
	/* The record's contents now, and before the lease that is being added. */
	Filled has, before;
	bool full;
	bool stays; /* True if that lease has keys that cannot be deleted now. */
	bool leaving;
	uint32_t expired;
	const uint64_t *ids; /* The ids of that lease and of those after it. */
	size_t ids_left;
} Record;

/* ---- the record */

static Status
add_op(Record *r, Op *op)
{
	op->flags = r->has.ops > r->before.ops ? OP_GROUPED : 0;
	r->has.ops++;
	return op_encode(&r->body, op);
}

/* Adds an operation on the condition that its key still has the entry with this log position. */
static Status
add_if_unchanged(Record *r, OpKind kind, Slice key, Lsn position)
{
	uint8_t version[8] = { 0 };
	Op op = { .kind = kind, .condition = COND_VERSION, .key = key, .expected = slice_of(version, 8) };

	put_u64(version, shard_version(position));
	return add_op(r, &op);
}

static Status
add_release(Record *r, Slice index_key, Slice key)
{
	uint8_t id[8];

	put_u64(id, lease_id_of(index_key));
	KV_TRY(add_op(r, &(Op){ .kind = OP_RELEASE, .key = key, .value = slice_of(id, 8) }));
	return add_op(r, &(Op){ .kind = OP_DELETE, .key = index_key });
}

/*
 * Sets *state to that of the shard's range in which an indexed key lies. It is also RANGE_NONE if the key is no longer
 * on the lease.
 */
static Status
state_of_key(Record *r, Slice index_key, Slice key, RangeState *state)
{
	const Ownership *o;
	Entry e;
	Status st = lease_indexed_entry(&r->snapshot, index_key, &e);

	*state = RANGE_NONE;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	KV_TRY(shard_table_at(&r->snapshot, &o));
	*state = RANGE_OWNED;
	if (o != NULL && is_database_space(key.data[0]))
		*state = range_of_key(o, key)->state;
	return ST_OK;
}

/*
 * Adds the deletion of one key of a lease, and of its index key. Only keys of ranges that this shard owns are deleted
 * (rule E3).
 */
static Status
add_key(void *arg, const Entry *index, bool *stop)
{
	Record *r = arg;
	Slice key = slice_of(index->key.data + LEASE_KEY_SIZE, index->key.len - LEASE_KEY_SIZE);
	RangeState state;

	lease_prefetch(r->snapshot, index->key, r->ids, r->ids_left);
	KV_TRY(state_of_key(r, index->key, key, &state));
	if (state == RANGE_COMING || state == RANGE_LEAVING) {
		r->stays = true;
		r->leaving |= state == RANGE_LEAVING;
		return ST_OK;
	}
	*stop = r->full = r->has.keys == RECORD_KEYS || r->has.key_bytes + key.len > RECORD_KEY_BYTES;
	if (r->full)
		return ST_OK;
	r->has.keys++;
	r->has.key_bytes += key.len;
	return state == RANGE_OWNED ? add_release(r, index->key, key)
								: add_if_unchanged(r, OP_DELETE, index->key, index->version);
}

static Status
add_keys(Record *r, uint64_t id)
{
	LeaseWalk w = { 0 };
	Status st = lease_walk_keys(&w, id, slice_of(NULL, 0));

	while (st == ST_OK && !w.done && !r->full) {
		st = lease_walk_on(&w, &r->snapshot, add_key, r);
		if (!w.done)
			kvstore_renew_read(&r->snapshot);
	}
	lease_walk_free(&w);
	return st;
}

/* Adds the group of operations that ends a lease. A group that may fit into a record of its own is not split. */
static Status
add_end(Record *r, const Lease *lease, bool coming)
{
	uint8_t key[LEASE_KEY_SIZE];
	bool ends;

	r->stays = coming;
	KV_TRY(add_keys(r, lease->id));
	if (r->full && r->before.ops > 0) {
		r->has = r->before;
		r->body.len = r->before.body;
		return ST_OK;
	}
	ends = !r->stays && !r->full;
	if (!ends && r->has.ops == r->before.ops)
		return ST_OK;
	r->expired += ends && lease->deadline != LEASE_REVOKED;
	return add_if_unchanged(r, ends ? OP_DELETE : OP_CHECK, lease_key(lease->id, key), lease->version);
}

/* Adds the operations that this lease needs, if any: its end, or a LEASE_SETTLE after its move. */
static Status
add_lease(Record *r, uint64_t id)
{
	const Ownership *o;
	uint64_t left;
	Lease lease;
	Status st = lease_get(&r->snapshot, id, &lease);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	r->has.body = r->body.len;
	r->before = r->has;
	KV_TRY(lease_left(&r->snapshot, &lease, &left));
	KV_TRY(shard_table_at(&r->snapshot, &o));
	if (lease_has_arrived(&lease, o)) {
		r->has.ops++;
		st = lease_encode_change(&r->body, &(LeaseChange){ LEASE_SETTLE, id, .move = lease.move }, 0);
	} else if (left == 0)
		st = add_end(r, &lease, lease_is_coming(&lease, o));
	r->has.leases += r->has.ops > r->before.ops;
	r->full |= r->has.leases == RECORD_LEASES;
	return st;
}

/*
 * Fills the record with the operations for these leases. Sets *done to the number of leading leases that need nothing.
 */
static Status
add_leases(Record *r, const uint64_t *ids, size_t n, size_t *done)
{
	Status st = ST_OK;

	*done = 0;
	kvstore_begin_read(&r->snapshot, KVSTORE_ASK_CLOCK);
	for (size_t i = 0; i < n && !r->full && st == ST_OK; i++) {
		r->ids = ids + i;
		r->ids_left = n - i;
		st = add_lease(r, ids[i]);
		if (r->has.ops == 0 && !r->snapshot.time_behind)
			*done = i + 1;
		if (i % RENEW_LEASES == RENEW_LEASES - 1)
			kvstore_renew_read(&r->snapshot);
	}
	kvstore_end_read();
	return st;
}

/*
 * Writes the record. The log refuses it if the access epoch is no longer `checked_epoch`, because the shard's ranges
 * may have changed.
 */
static Status
write_record(uint32_t generation, const Record *r, uint64_t checked_epoch, int timeout_ms, LeaseEnded *out)
{
	const Submission s = { slice_buf(&r->body), r->has.ops,
						   generation,          { access_epoch_word, checked_epoch },
						   SUBMIT_URGENT,       .timeout_ms = timeout_ms };
	uint64_t version;
	Status st = kvstore_commit(&s, &version);

	if (st != ST_OK)
		return st == ST_WRONG_SHARD ? ST_OK : st;
	out->version = version;
	out->expired += r->expired;
	return ST_OK;
}

/*
 * Writes one record for these leases, or the TIME record that has to come first. The caller checks the leases again
 * afterwards.
 */
static Status
end_some(uint32_t generation, const uint64_t *ids, size_t n, int timeout_ms, size_t *done, LeaseEnded *out)
{
	uint64_t checked_epoch = access_epoch();
	Record r = { 0 };
	Status st = kvstore_wait_applied(atomic_load(&kvs->shard_changed), timeout_ms);

	if (st == ST_OK)
		st = add_leases(&r, ids, n, done);
	out->leaving |= r.leaving;
	if (st == ST_OK && r.has.ops > 0)
		st = write_record(generation, &r, checked_epoch, timeout_ms, out);
	else if (st == ST_OK && r.snapshot.time_behind)
		st = kvstore_advance_time(r.snapshot.now);
	buf_free(&r.body);
	return st;
}

Status
lease_end(uint32_t generation, const uint64_t *ids, size_t n, int timeout_ms, LeaseEnded *out)
{
	uint64_t deadline_ns = clock_mono_ns() + (uint64_t) timeout_ms * 1000000;

	*out = (LeaseEnded){ 0 };
	KV_TRY(kvstore_wait_gate(generation, timeout_ms));
	for (size_t at = 0, done = 0; at < n; at += done) {
		if (clock_mono_ns() > deadline_ns)
			return status_fail(ST_TIMEOUT, "not all keys of a lease were deleted within %d ms", timeout_ms);
		KV_TRY(end_some(generation, ids + at, n - at, timeout_ms, &done, out));
	}
	return ST_OK;
}

Status
lease_end_record(uint64_t id, Buf *body, uint32_t *count)
{
	Record r = { 0 };
	size_t done;
	Status st = add_leases(&r, &id, 1, &done);

	*body = r.body;
	*count = r.has.ops;
	return st;
}

/* ---- the sweep */

/*
 * Adds the deletion of an index key whose key has left the lease. Each deletion is a group by itself, because a put
 * that brings the key back to the lease writes the index key again.
 */
static Status
sweep_key(void *arg, const Entry *index, bool *stop)
{
	Record *r = arg;
	Entry e;
	Status st;

	*stop = r->has.ops == SWEEP_KEYS || r->body.len >= SWEEP_BYTES;
	if (*stop)
		return ST_OK;
	lease_prefetch(r->snapshot, index->key, NULL, 0);
	st = lease_indexed_entry(&r->snapshot, index->key, &e);
	r->before = r->has;
	return st == ST_NOT_FOUND ? add_if_unchanged(r, OP_DELETE, index->key, index->version) : st;
}

static Status
sweep_step(uint32_t generation, LeaseWalk *w, LeaseWalkVisit visit, int timeout_ms)
{
	Record r = { 0 };
	uint64_t version;
	Status st;

	kvstore_begin_read(&r.snapshot, 0);
	st = lease_walk_on(w, &r.snapshot, visit, &r);
	kvstore_end_read();
	if (st == ST_OK && r.has.ops > 0)
		st = kvstore_write(generation, &r.body, r.has.ops, ACK_QUORUM, timeout_ms, true, &version);
	buf_free(&r.body);
	return st;
}

Status
lease_sweep(uint32_t generation, LeaseWalk *w, int timeout_ms)
{
	return sweep_step(generation, w, sweep_key, timeout_ms);
}

/*
 * Adds the deletion of a key whose lease has ended. The missing index key shows that, because a new lease may have got
 * the same id.
 */
static Status
release_orphan(void *arg, const Entry *e, bool *stop)
{
	static PROCESS_LOCAL uint8_t room[LEASE_KEY_SIZE + LEASE_INTERNAL_KEY_MAX];
	Record *r = arg;
	Slice index_key;
	Entry index;
	Status st;

	*stop = r->has.ops >= SWEEP_KEYS || r->body.len >= SWEEP_BYTES;
	if (*stop || entry_lease(e) == 0)
		return ST_OK;
	index_key = lease_index_key(entry_lease(e), e->key, room);
	st = kvstore_peek(&r->snapshot, index_key, &index);
	r->before = r->has;
	return st == ST_NOT_FOUND
			   ? add_release(r, index_key, slice_of(room + LEASE_KEY_SIZE, index_key.len - LEASE_KEY_SIZE))
			   : st;
}

Status
lease_release_orphans(uint32_t generation, const Cut *start, const Cut *end, int timeout_ms)
{
	uint8_t room[1 + CUT_MAX];
	LeaseWalk w = { 0 };
	Status st = buf_set(&w.next, shard_cut_key(start, false, room));

	if (st == ST_OK)
		st = buf_set(&w.end, shard_cut_key(end, true, room));
	while (st == ST_OK && !w.done)
		st = sweep_step(generation, &w, release_orphan, timeout_ms);
	lease_walk_free(&w);
	return st;
}
