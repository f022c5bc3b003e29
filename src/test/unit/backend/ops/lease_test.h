/*
 * lease_test.h - what the tests of attributes and leases share: a node with history, whose time the test moves.
 */
#ifndef LEASE_TEST_H
#define LEASE_TEST_H

#include "ahead_test.h"
#include "backend/lease.h"
#include "storage/history.h"

#define TTL_MS 600000 /* no test takes so long */
#define WAIT_MS 60000

static inline void
start_lease_node(void)
{
	Lsn end;

	start_node();
	MUST(history_insert_beginning(wal_generation(), &end));
	commit_tail();
}

static inline void
pass_time(uint64_t ms)
{
	MUST(kvstore_advance_time(kvstore_applied_time() + ms));
}

static inline void
flush_and_compact(void)
{
	ask_for_flush();
	run_compactor();
	atomic_fetch_add(&kvs->compact_wanted, 1);
	run_compactor();
}

/* One request of the client. */
static inline WriteOutcome
write_group(const Op *ops, int n)
{
	WriteOptions o = { .ack = ACK_QUORUM, .timeout_ms = WAIT_MS };
	WriteOutcome out;

	MUST(op_write_begin(&client, &o));
	for (int i = 0; i < n; i++) {
		Op op = ops[i];

		MUST(op_write_add(&client, &op));
	}
	MUST(op_write_end(&client, &o, 0));
	MUST(op_write_one(&client, &out, NULL, NULL));
	return out;
}

/* Returns its version. */
static inline uint64_t
must_write(Op op)
{
	WriteOutcome out = write_group(&op, 1);

	MUST(out.status);
	return out.version;
}

static inline Op
leased_op(int letter, const char *value, uint64_t lease)
{
	Op op = put_op(letter, value);

	op_set_lease(&op, lease);
	return op;
}

/* Without its slices. Version 0: it is absent. */
static inline Entry
entry_at(Slice k)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, k, &e);
	kvstore_end_read();
	CHECK(st == ST_OK || st == ST_NOT_FOUND);
	return st == ST_OK ? e : (Entry) { 0 };
}

static inline bool
has_attributes(int letter, uint64_t created, uint64_t counter, uint64_t lease)
{
	Entry e = entry_at(key(letter));

	return e.has_attributes && entry_created(&e) == created && entry_counter(&e) == counter &&
		   entry_lease(&e) == lease;
}

static inline uint64_t
grant(uint64_t id)
{
	LeaseInfo info;

	MUST(op_lease_grant(id, TTL_MS, WAIT_MS, &info));
	return info.id;
}

static inline Status
renew(uint64_t id)
{
	LeaseRenewal r = { .id = id };
	uint64_t gones;

	MUST(op_lease_renew(&r, 1, WAIT_MS, &gones));
	return r.status;
}

/* 0: it is over. */
static inline uint64_t
time_left(uint64_t id)
{
	LeaseInfo info;
	Status st;

	MUST(op_begin_read(&client, &(ReadOptions) { .timeout_ms = WAIT_MS }));
	st = op_lease_get(&client, id, &info);
	op_end_read(&client);
	CHECK(st == ST_OK || st == ST_LEASE_GONE);
	return st == ST_OK ? info.left_ms : 0;
}

/* What the reaper does with a lease that it has listed. */
static inline LeaseEnded
reap(uint64_t id)
{
	LeaseEnded ended;

	MUST(lease_end(wal_generation(), &id, 1, WAIT_MS, &ended));
	return ended;
}

static inline Status
count_entry(void *arg, const Entry *e, bool *stop)
{
	(void) e;
	*stop = false;
	++*(size_t *) arg;
	return ST_OK;
}

static inline size_t
index_keys(void)
{
	LeaseWalk w = { 0 };
	size_t n = 0;

	MUST(lease_walk_index(&w));
	while (!w.done) {
		Snapshot s;

		kvstore_begin_read(&s, 0);
		MUST(lease_walk_on(&w, &s, count_entry, &n));
		kvstore_end_read();
	}
	lease_walk_free(&w);
	return n;
}

#endif
