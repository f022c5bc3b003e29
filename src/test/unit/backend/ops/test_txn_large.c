/*
 * test_txn_large.c - transactions of several records: what conflicts with them (rule V5), and what they may outlast.
 *
 * The bounds are scaled down. The other client writes from inside of the body, so no turn keeps it away.
 */
#include "ahead_test.h"

#include "../../../../backend/ops/contention_lock.h"
#include "../../../../backend/ops/txn_view.h"
#include "backend/joining.h"
#include "backend/txn_growth.h"
#include "ipc/scaled_bound.h"
#include "port/clock.h"

#define CHAIN_KEYS 300
#define TIMEOUT_MS 60000
#define LOOK_US 1000

static int runs; /* of the body */

static void
start_with_low_bounds(void)
{
	scaled_bound_shift = 8;
	start_node();
}

static Status
put_many(Txn *t, uint32_t n)
{
	uint8_t name[5];

	for (uint32_t i = 0; i < n; i++)
		KV_TRY(txn_put(t, number_key(i, name), slice_str("v"), 0));
	return ST_OK;
}

/* ---- conflicts */

static Status
pass_by(Client *c, void *arg, const Entry *e, bool *stop)
{
	(void) c;
	(void) arg;
	(void) e;
	*stop = false;
	return ST_OK;
}

/* It walks [c, m), reads `p`, finds `s` absent, and only writes `w`. */
static Status
read_in_each_way(Txn *t, void *other)
{
	KeyRange range = { .start = slice_str("c"), .end = slice_str("m") };
	ScanEnd end;
	bool there;

	KV_TRY(op_scan(&client, &range, false, true, pass_by, NULL, &end));
	KV_TRY(txn_exists(t, key('p'), &there));
	KV_TRY(txn_exists(t, key('s'), &there));
	KV_TRY(txn_put(t, key('w'), slice_str("own"), 0));
	KV_TRY(put_many(t, CHAIN_KEYS));
	if (runs++ == 0)
		insert_ops(other, 1);
	return ST_OK;
}

static int
runs_with(Op other)
{
	uint64_t chains = kvs->chain.completed;

	insert_op(put_op('e', "1"));
	insert_op(put_op('p', "1"));
	commit_tail();
	runs = 0;
	MUST(op_txn(&client, TIMEOUT_MS, read_in_each_way, &other, NULL));
	CHECK(kvs->chain.completed == chains + 1 && is_stored('w', "own"));
	run_compactor(); /* each chain freezes a memtable */
	return runs;
}

static int
runs_with_deletion(int first, int end)
{
	return runs_with((Op){ .kind = OP_DELETE_RANGE, .key = key(first), .value = key(end) });
}

static void
v5_each_write_of_a_read_key_is_a_conflict(void)
{
	start_with_low_bounds();
	CHECK(runs_with(put_op('s', "1")) == 2);
	CHECK(runs_with((Op){ .kind = OP_DELETE, .key = key('p') }) == 2);
	CHECK(runs_with_deletion('o', 'q') == 2);
	CHECK(runs_with_deletion('p', 'q') == 2);
}

static void
v5_a_write_into_a_walked_range_is_a_conflict(void)
{
	start_with_low_bounds();
	CHECK(runs_with(put_op('c', "1")) == 2);
	CHECK(runs_with_deletion('a', 'f') == 2);
}

static void
v5_a_write_elsewhere_is_none(void)
{
	start_with_low_bounds();
	CHECK(runs_with(put_op('m', "1")) == 1);
	CHECK(runs_with(put_op('w', "1")) == 1);
	CHECK(runs_with_deletion('m', 'p') == 1);
	CHECK(runs_with((Op){ .kind = OP_CHECK, .condition = COND_PRESENT, .key = key('p') }) == 1);
}

/* ---- time limits */

enum { LOCK_IS_HELD = 1, LOCK_IS_WANTED };
static _Atomic int *step;

static void
await_step(int wanted)
{
	for (uint64_t began_ms = clock_mono_ms(); *step != wanted; clock_nap_us(LOOK_US))
		CHECK(clock_mono_ms() < began_ms + TIMEOUT_MS);
}

static void
hold_lock_until_wanted(void)
{
	const CheckedRange range = range_names(key('a'), key('z'));

	CHECK(range_lock_acquire(&range, 1, NULL, TIMEOUT_MS * MS_NS, UINT64_MAX) != 0);
	*step = LOCK_IS_HELD;
	await_step(LOCK_IS_WANTED);
	range_lock_release();
}

/* The usual deadline is made to end as the wait begins. A short timeout would also hit the disk of a busy machine. */
static Status
grow_at_the_deadline(Txn *t, void *arg)
{
	bool there;
	Status st;

	(void) arg;
	KV_TRY(txn_exists(t, key('p'), &there));
	KV_TRY(txn_put(t, key('p'), slice_str("own"), 0));
	st = txn_expect_growth(t);
	if (runs++ == 0) {
		CHECK(st == ST_RUN_AGAIN);
		t->large.runs->ranges->deadline_ns = clock_mono_ns();
		*step = LOCK_IS_WANTED;
	}
	return st == ST_OK ? put_many(t, CHAIN_KEYS) : st;
}

static void
it_waits_for_another_one_beyond_its_deadline(void)
{
	pid_t owner;

	start_with_low_bounds();
	step = shared_new(sizeof *step);
	owner = fork_into(my_slot_no + 1, hold_lock_until_wanted);
	await_step(LOCK_IS_HELD);
	MUST(op_txn(&client, TIMEOUT_MS, grow_at_the_deadline, NULL, NULL));
	CHECK(runs == 2 && is_stored('p', "own"));
	CHECK(end_of(owner) == 0);
}

/* The postmaster ends a process whose `pin_stay` is the same for stuck_timeout. */
static Status
count_pins_of_joining(Txn *t, void *arg)
{
	uint64_t before;

	(void) arg;
	KV_TRY(put_many(t, 10000));
	before = my_slot->pin_stay;
	txn_join_used(t);
	CHECK(my_slot->pin_stay >= before + 2);
	return ST_OK;
}

static void
a6_joining_many_keys_renews_the_pin(void)
{
	start_node();
	MUST(op_txn(&client, TIMEOUT_MS, count_pins_of_joining, NULL, NULL));
}

#define CASES(X)                                                                                             \
	X(v5_each_write_of_a_read_key_is_a_conflict)                                                             \
	X(v5_a_write_into_a_walked_range_is_a_conflict)                                                          \
	X(v5_a_write_elsewhere_is_none)                                                                          \
	X(it_waits_for_another_one_beyond_its_deadline)                                                          \
	X(a6_joining_many_keys_renews_the_pin)

RUN_CASES(CASES)
