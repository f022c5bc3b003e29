/*
 * test_leases.c - leases in the log: apply decides when one is over, and its keys go together.
 */
#include "lease_test.h"

#define MANY 20000 /* more keys than one record ends */

static Status
put_on(int letter, uint64_t lease)
{
	Op op = leased_op(letter, "v", lease);

	return write_group(&op, 1).status;
}

/* The version of the key's newest entry, also of a tombstone. */
static uint64_t
newest_version(Slice k)
{
	Snapshot s;
	Entry e;

	kvstore_begin_read(&s, 0);
	MUST(superversion_peek(read_superversion(), k, s.at, &e));
	kvstore_end_read();
	return e.version;
}

static void
a_lease_lives_while_it_is_renewed(void)
{
	LeaseEnded ended;
	uint64_t lease;

	start_lease_node();
	CHECK(!reaper_is_needed() && put_on('a', 77) == ST_LEASE_GONE && renew(77) == ST_LEASE_GONE);
	lease = grant(0);
	CHECK(reaper_is_needed() && put_on('a', lease) == ST_OK && put_on('b', lease) == ST_OK);
	for (int i = 0; i < 3; i++) {
		pass_time(TTL_MS / 2);
		CHECK(reap(lease).version == 0 && renew(lease) == ST_OK && time_left(lease) == TTL_MS);
	}
	pass_time(TTL_MS - 1);
	CHECK(time_left(lease) == 1 && reap(lease).version == 0);
	pass_time(1);
	CHECK(time_left(lease) == 0 && renew(lease) == ST_LEASE_GONE && put_on('c', lease) == ST_LEASE_GONE);
	CHECK(is_stored('a', "v") && figure("leases.open") == 1);
	ended = reap(lease);
	CHECK(ended.expired == 1 && is_stored('a', "-") && is_stored('b', "-") && is_stored('c', "-"));
	CHECK(newest_version(key('a')) == ended.version && newest_version(key('b')) == ended.version + 2);
	CHECK(index_keys() == 0 && figure("leases.open") == 0);
}

/* A flush writes the key and its index key into two tables, each of which has it as its newest entry. */
static void
a_put_on_a_lease_is_flushed_at_once(void)
{
	start_lease_node();
	MUST(put_on('a', grant(5)));
	flush_and_compact();
	pass_time(TTL_MS);
	CHECK(reap(5).expired == 1 && is_stored('a', "-") && index_keys() == 0);
}

static void
keys_that_left_a_lease_stay(void)
{
	uint64_t lease, other, version;
	uint8_t id[8];

	start_lease_node();
	lease = grant(0);
	other = grant(0);
	for (int letter = 'a'; letter <= 'd'; letter++)
		MUST(put_on(letter, lease));
	must_write(put_op('a', "plain"));
	MUST(put_on('b', other));
	must_write((Op){ .kind = OP_TOUCH, .key = key('c'), .flags = OP_TTL | OP_AT, .ttl_ms = FAR_MS });

	/* Apply looks, too: the key may leave after the reaper has listed it. */
	put_u64(id, lease);
	for (int letter = 'a'; letter <= 'c'; letter++)
		insert_op((Op){ .kind = OP_RELEASE, .key = key(letter), .value = slice_of(id, 8) });
	MUST(op_lease_revoke(lease, WAIT_MS, &version));
	CHECK(is_stored('a', "plain") && is_stored('b', "v") && is_stored('c', "v") && is_stored('d', "-"));
	CHECK(index_keys() == 1 && op_lease_revoke(lease, WAIT_MS, &version) == ST_LEASE_GONE);
}

static void
the_sweep_removes_stale_index_keys(void)
{
	LeaseWalk w = { 0 };
	uint64_t lease;

	start_lease_node();
	lease = grant(0);
	for (int letter = 'a'; letter <= 'c'; letter++)
		MUST(put_on(letter, lease));
	must_write(put_op('a', "plain"));
	must_write(put_op('b', "plain"));
	insert_op(leased_op('b', "back", lease)); /* the sweep does not see it */
	MUST(lease_walk_index(&w));
	while (!w.done)
		MUST(lease_sweep(wal_generation(), &w, WAIT_MS));
	lease_walk_free(&w);
	CHECK(index_keys() == 2);
	pass_time(TTL_MS);
	reap(lease);
	CHECK(is_stored('a', "plain") && is_stored('b', "-") && is_stored('c', "-"));
}

static void
an_id_can_be_granted_again(void)
{
	LeaseInfo info;

	start_lease_node();
	MUST(put_on('a', grant(5)));
	grant(5);
	CHECK(is_stored('a', "v") && op_lease_grant(5, TTL_MS + 1, WAIT_MS, &info) == ST_CONDITION_FAILED);
	pass_time(TTL_MS);
	grant(5);
	CHECK(is_stored('a', "-") && time_left(5) == TTL_MS);
	CHECK(op_lease_grant(6, LEASE_TTL_MIN_MS - 1, WAIT_MS, &info) == ST_BAD_REQUEST);
}

static void
insert_change(LeaseChange change)
{
	Buf body = { 0 };

	MUST(lease_encode_change(&body, &change, 0));
	insert_body(&body, 1);
}

/* Rule E2: a reaper that has stalled between its read and its write. */
static void
a_late_end_spares_a_new_lease(void)
{
	uint8_t name[LEASE_KEY_SIZE];

	start_lease_node();
	MUST(put_on('a', grant(5)));
	pass_time(TTL_MS);
	insert_op((Op){ .kind = OP_DELETE, .key = lease_key(5, name) });
	insert_change((LeaseChange){ .action = LEASE_GRANT, .id = 5, .ttl_ms = TTL_MS });
	insert_op(leased_op('a', "new", 5));
	reap(5);
	CHECK(is_stored('a', "new") && time_left(5) == TTL_MS && index_keys() == 1);
}

static void
only_its_user_changes_a_lease(void)
{
	LeaseChange anna = { .action = LEASE_GRANT, .id = 5, .ttl_ms = TTL_MS, .user = slice_str("anna") };
	LeaseChange bert = anna;

	start_lease_node();
	insert_change(anna);
	commit_tail();
	pass_time(TTL_MS / 2);
	bert.user = slice_str("bert");
	insert_change(bert);
	bert.ttl_ms = 0;
	for (bert.action = LEASE_RENEW; bert.action <= LEASE_REVOKE; bert.action++)
		insert_change(bert);
	commit_tail();
	CHECK(time_left(5) == TTL_MS / 2);
	bert.action = LEASE_RENEW;
	bert.any_user = true;
	insert_change(bert);
	commit_tail();
	CHECK(time_left(5) == TTL_MS);
}

/* A new leader whose clock says this. */
static void
elect(uint64_t wall_ms)
{
	Lsn start, end;
	int stuck;

	CHECK(wal_close_gate(WAIT_MS, &stuck));
	logclock_begin_term(kvstore_applied_time(), wall_ms);
	MUST(wal_begin_term(wal_term() + 1, logclock_now(), &start, &end));
	wal_open_gate();
	commit_tail();
}

static void
leases_age_only_under_a_leader(void)
{
	uint64_t lease, left;

	start_lease_node();
	lease = grant(0);
	MUST(put_on('a', lease));
	for (uint64_t i = 1; i <= 3; i++) {
		pass_time(TTL_MS / 4);
		elect(kvstore_applied_time() + UINT64_C(100) * TTL_MS); /* an outage, or a clock that jumps */
		left = time_left(lease);
		CHECK(left <= TTL_MS - i * (TTL_MS / 4) && left > TTL_MS - i * (TTL_MS / 4) - WAIT_MS);
		CHECK(reap(lease).version == 0 && put_on('b', lease) == ST_OK);
	}
	pass_time(TTL_MS / 4);
	CHECK(reap(lease).expired == 1 && is_stored('a', "-"));
}

/* Put keys of this length on a lease, in one request. */
static Status
put_many(uint64_t lease, uint32_t from, uint32_t n, size_t len)
{
	static uint8_t name[LEASE_KEY_MAX + 2];
	WriteOptions o = { .ack = ACK_QUORUM, .timeout_ms = WAIT_MS };
	WriteOutcome out;

	MUST(op_write_begin(&client, &o));
	for (uint32_t i = from; i < from + n; i++) {
		Op op = { .kind = OP_PUT, .key = slice_of(number_key(i, name).data, len + 1) };

		op_set_lease(&op, lease);
		KV_TRY(op_write_add(&client, &op));
	}
	MUST(op_write_end(&client, &o, 0));
	MUST(op_write_one(&client, &out, NULL, NULL));
	return out.status;
}

static uint64_t
records_to_revoke(uint64_t lease)
{
	uint64_t before = atomic_load(&kvs->applied_records), version;

	MUST(op_lease_revoke(lease, WAIT_MS, &version));
	CHECK(index_keys() == 0 && figure("leases.open") == 0);
	return atomic_load(&kvs->applied_records) - before - 1;
}

static void
large_leases_end_in_bounded_writes(void)
{
	uint8_t name[5];

	start_lease_node();
	MUST(put_many(grant(1), 0, 16384, 4));
	CHECK(records_to_revoke(1) == 1);
	MUST(put_many(grant(2), 0, MANY, 4));
	CHECK(records_to_revoke(2) == 2);
	CHECK(entry_at(number_key(0, name)).version == 0 && entry_at(number_key(MANY - 1, name)).version == 0);
}

/* The index keys take as much of the memtable as the keys do. */
static void
long_keys_fit_the_memtable(void)
{
	start_lease_node();
	grant(1);
	CHECK(put_many(1, 0, 1, LEASE_KEY_MAX + 1) == ST_KEY_TOO_LARGE);
	CHECK(put_many(1, 0, 200, LEASE_KEY_MAX) == ST_BATCH_TOO_LARGE && index_keys() == 0);
	MUST(put_many(1, 0, 130, LEASE_KEY_MAX));
	ask_for_flush();
	CHECK(index_keys() == 130 && records_to_revoke(1) == 2);
}

static void
the_reaper_ends_many_leases_with_one_record(void)
{
	uint64_t nap_us, records;

	start_lease_node();
	for (int letter = 'a'; letter <= 'z'; letter++)
		MUST(put_on(letter, grant((uint64_t) letter)));
	pass_time(TTL_MS / 2);
	MUST(renew('k'));
	pass_time(TTL_MS / 2);
	records = atomic_load(&kvs->applied_records);
	MUST(reaper_step(&nap_us));
	CHECK(atomic_load(&kvs->applied_records) == records + 1);
	CHECK(figure("leases.expired") == 25 && figure("leases.open") == 1);
	CHECK(is_stored('a', "-") && is_stored('k', "v") && is_stored('z', "-"));
}

static void
a_full_disk_refuses_no_lease(void)
{
	uint64_t lease, version;

	start_lease_node();
	lease = grant(0);
	MUST(put_on('a', lease));
	space_publish(&(SpacePlan){ .level = SPACE_FULL });
	CHECK(put_on('b', lease) == ST_NO_SPACE && renew(lease) == ST_OK && grant(0) != 0);
	MUST(op_lease_revoke(lease, WAIT_MS, &version));
	CHECK(is_stored('a', "-"));
}

#define CASES(X)                                                                                             \
	X(a_lease_lives_while_it_is_renewed)                                                                     \
	X(a_put_on_a_lease_is_flushed_at_once)                                                                   \
	X(keys_that_left_a_lease_stay)                                                                           \
	X(the_sweep_removes_stale_index_keys)                                                                    \
	X(an_id_can_be_granted_again)                                                                            \
	X(a_late_end_spares_a_new_lease)                                                                         \
	X(only_its_user_changes_a_lease)                                                                         \
	X(leases_age_only_under_a_leader)                                                                        \
	X(large_leases_end_in_bounded_writes)                                                                    \
	X(long_keys_fit_the_memtable)                                                                            \
	X(the_reaper_ends_many_leases_with_one_record)                                                           \
	X(a_full_disk_refuses_no_lease)
RUN_CASES(CASES)
