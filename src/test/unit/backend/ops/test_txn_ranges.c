/*
 * test_txn_ranges.c - transactions that walk ranges: rules X7 and X8, with the other write placed exactly.
 */
#include "ahead_test.h"

#include "../../../../backend/ops/txn_ranges.h"
#include "../../../../backend/ops/contention_lock.h"
#include "port/clock.h"
#include "shard/ownership.h"

static int runs;                /* of the body */
static void (*meanwhile)(void); /* happens after the body has walked, ... */
static int times;               /* ... in so many runs */
static uint64_t limit;          /* the walk stops at so many keys; 0: it does not */
static bool reverse;

static Status
count_one(Client *c, void *arg, const Entry *e, bool *stop)
{
	(void) c;
	(void) e;
	*stop = ++*(uint64_t *) arg == limit;
	return ST_OK;
}

/* Stores in `z` how many keys it has seen of [c, m). */
static Status
count_into_z(Txn *t, void *arg)
{
	KeyRange range = { .start = slice_str("c"), .end = slice_str("m") };
	uint64_t n = 0;
	char text[24];
	ScanEnd end;

	(void) arg;
	KV_TRY(op_scan(&client, &range, reverse, true, count_one, &n, &end));
	if (runs++ < times)
		meanwhile();
	snprintf(text, sizeof text, "%llu", (unsigned long long) n);
	return txn_put(t, key('z'), slice_str(text), 0);
}

/* Returns how often the body ran. */
static int
run_with(void (*what)(void), int how_often)
{
	runs = 0;
	meanwhile = what;
	times = how_often;
	MUST(op_txn(&client, 60000, count_into_z, NULL, NULL));
	return runs;
}

static Op other; /* what another client writes */

static void
write_other(void)
{
	insert_op(other);
}

static int
runs_with(Op op)
{
	other = op;
	return run_with(write_other, 1);
}

static Op
range_deletion(int first, int end)
{
	return (Op){ .kind = OP_DELETE_RANGE, .key = key(first), .value = key(end) };
}

static void
start_with_keys(void)
{
	start_node();
	insert_op(put_op('e', "1"));
	insert_op(put_op('h', "1"));
	commit_tail();
}

static void
x7_a_write_into_the_range_is_a_conflict(void)
{
	start_with_keys();
	CHECK(runs_with(put_op('c', "1")) == 2 && is_stored('z', "3"));
	CHECK(runs_with(put_op('l', "1")) == 2 && is_stored('z', "4"));
	CHECK(runs_with((Op){ .kind = OP_DELETE, .key = key('e') }) == 2 && is_stored('z', "3"));
	CHECK(runs_with(range_deletion('a', 'd')) == 2 && is_stored('z', "2"));
	CHECK(runs_with(range_deletion('a', 'y')) == 2 && is_stored('z', "0"));
}

static void
x7_a_write_elsewhere_is_none(void)
{
	start_with_keys();
	CHECK(runs_with(put_op('b', "1")) == 1);
	CHECK(runs_with(put_op('m', "1")) == 1);
	CHECK(runs_with(range_deletion('a', 'c')) == 1);
	CHECK(runs_with(range_deletion('m', 'y')) == 1);
	CHECK(runs_with((Op){ .kind = OP_CHECK, .condition = COND_PRESENT, .key = key('e') }) == 1);
	CHECK(is_stored('z', "2"));
}

static void
x7_a_write_in_the_tail_before_the_walk_is_seen(void)
{
	start_with_keys();
	insert_op(put_op('f', "1"));
	CHECK(run_with(NULL, 0) == 2 && is_stored('z', "3"));
}

static void
x7_only_what_was_walked_counts(void)
{
	start_with_keys();
	limit = 1;
	CHECK(runs_with(put_op('f', "1")) == 1);
	CHECK(runs_with(put_op('e', "2")) == 2);
	CHECK(runs_with(put_op('d', "1")) == 2);
	reverse = true;
	CHECK(runs_with(put_op('g', "1")) == 1);
	CHECK(runs_with(put_op('h', "2")) == 2);
	CHECK(runs_with(put_op('i', "1")) == 2);
}

/* ---- log that has left the ring */

static void
fill_the_ring(void)
{
	static const uint8_t large[1 << 20];
	Lsn from = wal_inserted();

	while (wal_ring_floor() <= from) {
		insert_op((Op){ .kind = OP_CHECK,
						.condition = COND_VALUE,
						.key = key('a'),
						.expected = slice_of(large, sizeof large) });
		commit_tail();
	}
}

/* The body's read stays open, so another process has to apply. */
static void
write_other_long_ago(void)
{
	write_other();
	fill_the_ring();
}

static void
in_another_process(void)
{
	static int slot = PROC_AUX_COUNT;
	int status;
	pid_t pid = fork_into(++slot, write_other_long_ago);

	CHECK(waitpid(pid, &status, 0) == pid && status == 0);
}

static void
x7_the_store_tells_what_has_left_the_ring(void)
{
	start_with_keys();
	other = put_op('b', "1");
	CHECK(run_with(in_another_process, 1) == 1);
	other = (Op){ .kind = OP_DELETE, .key = key('e') };
	CHECK(run_with(in_another_process, 1) == 2 && is_stored('z', "1"));
	other = range_deletion('g', 'y');
	CHECK(run_with(in_another_process, 1) == 2 && is_stored('z', "0"));
}

/* ---- the turn */

static int locks_seen;

static bool
has_lock(void)
{
	return range_lock_extend(0) != 0;
}

static void
write_until_the_lock_is_taken(void)
{
	if (!has_lock() || ++locks_seen < 30)
		insert_op(put_op('f', "1"));
}

/* Writers that were already past the turn do not use up the twelve runs. */
static void
after_two_conflicts_it_takes_the_range_lock(void)
{
	start_with_keys();
	runs = 0;
	meanwhile = write_until_the_lock_is_taken;
	times = 100;
	if (op_txn(&client, 60000, count_into_z, NULL, NULL) == ST_OK)
		CHECK(runs == 32 && is_stored('z', "3"));
	else /* this machine is so slow that both turns have ended */
		CHECK(locks_seen > 0 && runs > 12);
	CHECK(!has_lock());
}

static void
an_attempt_of_an_hour_gets_a_lock_of_ten_seconds(void)
{
	const uint64_t second = 1000000000, now = clock_mono_ns();
	RangeRuns slow = { .deadline_ns = now + 3600 * second, .began_ns = now - 3600 * second, .conflicts = 1 };
	RangeCheck check = { .conflict = CONFLICT_WRITE };

	start_with_keys();
	MUST(range_check_add(&check, key('c'), key('m'), false));
	ranges_after_conflict(&slow, &check);
	CHECK(slow.lock_until_ns >= now + 10 * second && slow.lock_until_ns <= clock_mono_ns() + 10 * second);
	ranges_end(&slow);
	range_check_free(&check);
}

/* ---- X8 */

static uint64_t deadline_ms;

static void
pass_the_deadline(void)
{
	while (logclock_now() <= deadline_ms)
		procslot_sleep(procslot_prepare_sleep(), 1000);
}

static void
pass_the_deadline_in_the_log(void)
{
	pass_the_deadline();
	insert_op(put_op('b', "1"));
}

static void
put_expiring_key(void)
{
	Op op = put_op('f', "1");

	op.flags = OP_TTL | OP_AT;
	op.ttl_ms = deadline_ms = logclock_now() + 300;
	insert_op(op);
	commit_tail();
}

static void
x8_an_expiry_is_a_conflict(void)
{
	start_with_keys();
	put_expiring_key();
	CHECK(run_with(pass_the_deadline_in_the_log, 1) <= 2 && is_stored('z', "2"));
}

static void
x8_the_own_record_makes_nothing_expire(void)
{
	start_with_keys();
	put_expiring_key();
	if (run_with(pass_the_deadline, 1) == 1)
		CHECK(is_stored('z', "3") && is_stored('f', "1") && kvstore_applied_time() < deadline_ms);
	else /* it had expired before the first walk */
		CHECK(is_stored('z', "2"));
}

static Status
count_a_little_later(Txn *t, void *arg)
{
	deadline_ms = logclock_now() + 2;
	pass_the_deadline();
	return count_into_z(t, arg);
}

/* A key expires in each millisecond, so the clock is past a deadline in each run. */
static void
x8_the_log_time_is_advanced_once(void)
{
	uint64_t now;
	Buf body = { 0 };

	start_node();
	now = logclock_now();
	for (uint32_t i = 0; i < 5000; i++) {
		uint8_t name[] = { KEYSPACE_USER, 'f', (uint8_t) (i >> 8), (uint8_t) i };
		Op op = {
			.kind = OP_PUT, .key = slice_of(name, sizeof name), .flags = OP_TTL | OP_AT, .ttl_ms = now + i
		};

		MUST(op_encode(&body, &op));
	}
	insert_body(&body, 5000);
	commit_tail();
	MUST(op_txn(&client, 60000, count_a_little_later, NULL, NULL));
	CHECK(runs <= 2);
}

#define CASES(X)                                                                                             \
	X(x7_a_write_into_the_range_is_a_conflict)                                                               \
	X(x7_a_write_elsewhere_is_none)                                                                          \
	X(x7_a_write_in_the_tail_before_the_walk_is_seen)                                                        \
	X(x7_only_what_was_walked_counts)                                                                        \
	X(x7_the_store_tells_what_has_left_the_ring)                                                             \
	X(an_attempt_of_an_hour_gets_a_lock_of_ten_seconds)                                                      \
	X(after_two_conflicts_it_takes_the_range_lock)                                                           \
	X(x8_the_log_time_is_advanced_once)                                                                      \
	X(x8_an_expiry_is_a_conflict)                                                                            \
	X(x8_the_own_record_makes_nothing_expire)
RUN_CASES(CASES)
