/*
 * test_write_submit.c - writes wait for a transaction that has the turn for their keys, whichever way they come.
 */
#include "ahead_test.h"

#include "../../../../backend/ops/contention_lock.h"

#define AN_HOUR_NS UINT64_C(3600000000000)
/* The owner keeps its turn for so long after the write has begun. A write that does not wait is over by then. */
#define OWNER_STAYS_NS UINT64_C(300000000)

typedef enum Stage { BEGUN, LOCK_TAKEN, WRITING, LOCK_ENDS } Stage;

static const WriteOptions options = { .ack = ACK_QUORUM, .timeout_ms = 60000 };
static _Atomic Stage *stage;

static void
nap(void)
{
	procslot_sleep(procslot_prepare_sleep(), 1000);
}

static void
await_stage(Stage wanted)
{
	while (atomic_load(stage) < wanted)
		nap();
}

/* As a transaction after its second conflict in [c, m]. */
static void
hold_the_lock(void)
{
	const CheckedRange range = { .first = key('c'), .last = key('m') };
	uint64_t until_ns;

	CHECK(range_lock_acquire(&range, 1, NULL, AN_HOUR_NS, UINT64_MAX) != 0);
	atomic_store(stage, LOCK_TAKEN);
	await_stage(WRITING);
	until_ns = clock_mono_ns() + OWNER_STAYS_NS;
	while (clock_mono_ns() < until_ns)
		nap();
	atomic_store(stage, LOCK_ENDS);
	range_lock_release();
}

static void
check_that_it_waits(void (*remove_key)(int letter))
{
	bool has_waited;
	pid_t owner;
	int status;

	start_node();
	insert_op(put_op('e', "1"));
	insert_op(put_op('x', "1"));
	commit_tail();
	stage = shared_new(sizeof *stage);
	owner = fork_into(PROC_AUX_COUNT + 1, hold_the_lock);
	await_stage(LOCK_TAKEN);
	remove_key('x'); /* outside the range: the owner does not go on before this is done */
	atomic_store(stage, WRITING);
	remove_key('e');
	has_waited = atomic_load(stage) == LOCK_ENDS;
	CHECK(waitpid(owner, &status, 0) == owner && status == 0);
	CHECK(has_waited);
	CHECK(is_stored('e', "-") && is_stored('x', "-"));
}

static void
by_a_step(int letter)
{
	const char start = (char) letter, end = (char) (letter + 1);
	const KeyRange range = { .start = slice_of(&start, 1), .end = slice_of(&end, 1) };
	DeletedRange d;

	MUST(op_delete_range(&client, &range, 0, &options, &d));
	CHECK(d.deleted == 1 && !d.more);
}

static void
by_a_run(int letter)
{
	Op op = { .kind = OP_DELETE, .key = key(letter) };

	MUST(op_write_begin(&client, &options));
	MUST(op_write_add(&client, &op));
	MUST(op_write_end(&client, &options, 0));
	MUST(op_write_commit(&client, false));
	CHECK(answer[answers - 1].status == ST_OK);
}

static void
a_step_of_delete_range_waits_for_the_contention_lock(void)
{
	check_that_it_waits(by_a_step);
}

static void
a_run_waits_for_the_contention_lock(void)
{
	check_that_it_waits(by_a_run);
}

#define CASES(X)                                                                                             \
	X(a_step_of_delete_range_waits_for_the_contention_lock)                                                  \
	X(a_run_waits_for_the_contention_lock)
RUN_CASES(CASES)
