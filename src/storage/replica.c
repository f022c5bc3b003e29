/*
 * replica.c - what a cluster asks of the engine: its configuration, log kept for others, contents compared.
 *
 * Consensus worker and those who serve followers. The replicas' contents are compared as of a HASH record (rule C7):
 * apply.c notes it, the snapshot floor does not pass it and compaction drops nothing that expired later, until
 * kvstore_hash_done() or the next HASH record.
 */
#include "common/coding.h"
#include "common/hash.h"
#include "ipc/logclock.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "storage/hash_range.h"

/* A read is ended after so many entries, or bytes of them: pins are short. */
#define HASH_ENTRIES 4096
#define HASH_BYTES (4 * 1048576)
#define HASH_ENTRY_BYTES 16 /* what an entry counts for in a range, besides its key and value */

/* ---- configuration */

Status
kvstore_config(Buf *body, Lsn *start, Lsn *end)
{
	Slice key = slice_of(CONFIG_KEY, sizeof CONFIG_KEY - 1);
	Snapshot s;
	Entry e;
	Status st;

	buf_clear(body);
	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, key, &e);
	if (st == ST_OK && e.value.len < CONFIG_HEADER_SIZE)
		st = status_fail(ST_CORRUPT, "the configuration kept in the tables is cut short");
	if (st == ST_OK) {
		*start = get_u64(e.value.data);
		*end = get_u64(e.value.data + 8);
		st = buf_append(body, e.value.data + CONFIG_HEADER_SIZE, e.value.len - CONFIG_HEADER_SIZE);
	}
	kvstore_end_read();
	return st;
}

/* ---- log kept for others */

bool
kvstore_hold_log(Lsn from)
{
	atomic_store(&kvs->hold[my_slot_no], from);
	return from >= atomic_load(&kvs->log_floor) && from >= wal_files_floor();
}

bool
kvstore_lend_log(Lsn from)
{
	atomic_store(&kvs->hold[my_slot_no], from | HOLD_LENT);
	return from >= atomic_load(&kvs->log_floor) && from >= wal_files_floor();
}

void
kvstore_release_log(void)
{
	atomic_store(&kvs->hold[my_slot_no], 0);
}

/* ---- contents compared */

bool
kvstore_hash_wanted(Lsn *lsn, uint64_t *log_time)
{
	*lsn = atomic_load(&kvs->hash_lsn);
	*log_time = atomic_load(&kvs->hash_time);
	return *lsn != 0 && atomic_load(&kvs->hash_lsn) == *lsn;
}

void
kvstore_hash_claim(void)
{
	atomic_store(&kvs->hashing[my_slot_no], 1);
	atomic_store(&kvs->hash_claimed, 1);
}

void
kvstore_hash_done(Lsn lsn)
{
	atomic_compare_exchange_strong(&kvs->hash_lsn, &lsn, 0);
	atomic_store(&kvs->hashing[my_slot_no], 0);
}

Status
kvstore_hash_all(uint64_t *hash, uint64_t *entries)
{
	Lsn at = kvstore_applied();
	Status st;

	atomic_store(&kvs->hash_lsn, at);
	st = kvstore_content_hash(at, kvstore_applied_time(), NULL, NULL, hash, entries);
	atomic_store(&kvs->hash_lsn, 0);
	return st;
}

/* A claim stands from before the record is inserted: a record that is met here first belongs to one that stands. */
void
replica_drop_unclaimed_hash(void)
{
	Lsn lsn = atomic_load(&kvs->hash_lsn);

	if (lsn == 0 || atomic_load(&kvs->hash_claimed) == 0)
		return;
	for (int i = 0; i < kvs->nslots; i++)
		if (atomic_load(&kvs->hashing[i]) != 0)
			return;
	atomic_compare_exchange_strong(&kvs->hash_lsn, &lsn, 0);
}

/* A record without a body, for which nobody waits. */
static Status
insert_empty(uint32_t generation, WalKind kind, uint64_t log_time, Lsn *lsn)
{
	Lsn end;

	KV_TRY(wal_insert(generation, kind, 0, log_time, NULL, 0, lsn, &end));
	if (wal_alone())
		commit_poke_walwriter();
	else
		procslot_wake(PROC_CONSENSUS);
	return ST_OK;
}

Status
kvstore_insert_hash(uint32_t generation, Lsn *lsn)
{
	return insert_empty(generation, WAL_HASH, logclock_now(), lsn);
}

Status
kvstore_insert_time(uint32_t generation, uint64_t now_ms)
{
	Lsn lsn;

	KV_TRY(insert_empty(generation, WAL_TIME, now_ms, &lsn));
	procslot_wake(PROC_WALWRITER);
	return ST_OK;
}

typedef struct HashWalk {
	Lsn lsn;
	uint64_t log_time;
	Buf next; /* where the next read begins: behind the last key */
	uint64_t hash, entries;
	uint64_t bytes, most; /* of the range */
	HashBound last;       /* how the last key begins, once the range has its bytes */
	bool at_bound;        /* the range has ended before `last` */
} HashWalk;

/* The entry's parts hashed one by one, so that no two lists of entries are the same bytes. */
static void
hash_entry(HashWalk *w, const Entry *e)
{
	uint8_t parts[40];

	put_u64(parts, w->hash);
	put_u64(parts + 8, hash64(e->key.data, e->key.len, 1));
	put_u64(parts + 16, hash64(e->value.data, e->value.len, 2));
	put_u64(parts + 24, e->expire_ms);
	put_u64(parts + 32, e->version);
	w->hash = hash64(parts, sizeof parts, e->typed ? 5 : 3);
	w->entries++;
	if (!e->has_attributes)
		return;
	put_u64(parts, w->hash);
	put_u64(parts + 8, e->attributes.distance);
	put_u64(parts + 16, e->attributes.created);
	put_u64(parts + 24, e->attributes.counter);
	put_u64(parts + 32, e->attributes.lease);
	w->hash = hash64(parts, sizeof parts, 4);
}

/* Count the entry. Returns whether it begins the next range instead. */
static bool
ends_range(HashWalk *w, const Entry *e)
{
	Slice head = slice_of(e->key.data, e->key.len < HASH_BOUND_MAX ? e->key.len : HASH_BOUND_MAX);

	w->bytes += e->key.len + e->value.len + HASH_ENTRY_BYTES;
	if (w->bytes < w->most)
		return false;
	w->at_bound = w->last.len != 0 && !slice_eq(head, slice_of(w->last.key, w->last.len));
	w->last.len = (uint32_t) head.len;
	memcpy(w->last.key, head.data, head.len);
	return w->at_bound;
}

/* Some entries within a read. NOT_FOUND: that was the last. */
static Status
hash_scan(HashWalk *w, Snapshot *s)
{
	size_t bytes = 0;
	Status st = ST_OK;
	Scan *sc;
	Entry e;

	KV_TRY(kvstore_scan_open(s, slice_buf(&w->next), slice_of(NULL, 0), true, false, false, &sc));
	for (int i = 0; i < HASH_ENTRIES && bytes < HASH_BYTES; i++) {
		st = kvstore_scan_next(sc, &e);
		if (st == ST_OK && ends_range(w, &e))
			st = ST_NOT_FOUND;
		if (st != ST_OK)
			break;
		hash_entry(w, &e);
		bytes += e.key.len + e.value.len;
		st = buf_set_next(&w->next, e.key);
		if (st != ST_OK)
			break;
	}
	if (st == ST_BUSY)
		st = buf_set_next(&w->next, kvstore_scan_last(sc));
	kvstore_scan_close(sc);
	return st;
}

/* One read's worth. */
static Status
hash_some(HashWalk *w)
{
	Snapshot s;
	Status st;

	KV_TRY(kvstore_begin_read_at(&s, 0, w->lsn));
	s.log_time = w->log_time; /* expired is what was then */
	st = hash_scan(w, &s);
	kvstore_end_read();
	/* While it is in force nothing drops what it needs. */
	if (atomic_load(&kvs->hash_lsn) != w->lsn)
		return status_fail(ST_SNAPSHOT_GONE, "this node no longer keeps the contents at position %llu",
						   (unsigned long long) w->lsn);
	return st;
}

Status
kvstore_hash_range(Lsn lsn, uint64_t log_time, uint64_t bytes, Status (*between)(void *arg), void *arg,
				   HashCursor *cursor)
{
	static const uint8_t first_key = KEYSPACE_SYSTEM;
	HashWalk w = { .lsn = lsn, .log_time = log_time, .hash = cursor->hash, .entries = cursor->entries, .most = bytes };
	Slice start = cursor->at.len > 0 ? slice_of(cursor->at.key, cursor->at.len) : slice_of(&first_key, 1);
	Status st = buf_set(&w.next, start);

	while (st == ST_OK) {
		st = hash_some(&w);
		if (st == ST_OK && between != NULL)
			st = between(arg);
	}
	*cursor = (HashCursor){ .hash = w.hash, .entries = w.entries };
	if (w.at_bound)
		cursor->at = w.last;
	buf_free(&w.next);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
kvstore_content_hash(Lsn lsn, uint64_t log_time, Status (*between)(void *arg), void *arg, uint64_t *hash,
					 uint64_t *entries)
{
	HashCursor cursor = { 0 };

	KV_TRY(kvstore_hash_range(lsn, log_time, HASH_ALL, between, arg, &cursor));
	*hash = cursor.hash;
	*entries = cursor.entries;
	if (nodestate() != NULL) /* all contents could be read */
		atomic_store(&nodestate()->damaged, 0);
	return ST_OK;
}
