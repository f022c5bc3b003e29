/*
 * test_txn_ahead.c - transactions that run ahead of the commit: rules X1 to X6, one case after the other.
 */
#include "ahead_test.h"

#include "../../../../storage/tail/tail_index.h"
#include "shard/ownership.h"
#include "storage/session.h"
#include "txn_incr.h"
#include "../../../../storage/move/shard_internal.h"

static int runs;                /* of the body */
static void (*meanwhile)(void); /* happens once, after the body has read */

static void
wait_until(uint64_t log_time_ms)
{
	while (logclock_now() < log_time_ms)
		procslot_sleep(procslot_prepare_sleep(), 1000);
}

static void
let_it_happen(void)
{
	void (*what)(void) = meanwhile;

	meanwhile = NULL;
	if (what != NULL)
		what();
}

/* Answers with the value of `a`. */
static Status
read_a(Txn *t, Found *f)
{
	Entry e = { 0 };
	Status st = txn_get(t, key('a'), &e);

	runs++;
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	*f = found_of(st, &e);
	let_it_happen();
	return buf_printf(&client.out, "%s;", f->text);
}

static Status
only_read_a(Txn *t, void *arg)
{
	Found f;

	(void) arg;
	return read_a(t, &f);
}

static Status
append_to_a(Txn *t, void *arg)
{
	char text[40];
	Found f;

	(void) arg;
	KV_TRY(read_a(t, &f));
	snprintf(text, sizeof text, "%sx", f.text);
	return txn_put(t, key('a'), slice_str(text), 0);
}

static Status
run(TxnBody body)
{
	runs = 0;
	buf_clear(&client.out);
	return op_txn(&client, 10000, body, NULL, NULL);
}

static void
run_held(TxnBody body)
{
	MUST(op_txn_held(&client, 10000, body, NULL, client.out.len, 0));
}

static bool
has_answered(const char *text)
{
	return slice_eq(slice_buf(&client.out), slice_str(text));
}

static void
writers_of_one_key_share_a_sync(void)
{
	Op touch = { .kind = OP_TOUCH, .key = key('a'), .flags = OP_TTL | OP_AT, .ttl_ms = FAR_MS };
	Op refused = put_op('a', "no");
	uint64_t syncs;

	start_node();
	syncs = figure("log.flushes");
	refused.condition = COND_ABSENT;
	insert_op(put_op('a', "5"));
	insert_op(incr_op('a'));
	insert_op(refused);
	insert_op(touch);
	for (int i = 0; i < 3; i++)
		run_held(append_to_a);
	CHECK(runs == 3 && has_answered("") && is_stored('a', "-")); /* rule X4 */
	MUST(op_write_commit(&client, false));
	CHECK(has_answered("6;6x;6xx;") && is_stored('a', "6xxx"));
	CHECK(figure("log.flushes") == syncs + 1);
}

static Status
count_with_deadline(Txn *t, void *arg)
{
	int64_t n;

	(void) arg;
	CHECK(!txn_add(t, key('n'), 1));
	KV_TRY(txn_incr(t, key('n'), 1, &n));
	return txn_touch(t, key('a'), FAR_MS + (uint64_t) n);
}

static void
increments_and_deadlines_stay_readable(void)
{
	start_node();
	insert_op(put_op('a', "v"));
	for (int i = 0; i < 3; i++)
		run_held(count_with_deadline);
	CHECK(is_stored('n', "-"));
	MUST(op_write_commit(&client, false));
	CHECK(is_stored('n', "3") && is_stored('a', "v") && stored('a').expire_ms == FAR_MS + 3);
}

/* ---- X1 */

static void
put_a(void)
{
	insert_op(put_op('a', "other"));
}

static void
put_b(void)
{
	insert_op(put_op('b', "other"));
}

static void
x1_a_write_in_between_is_seen(void)
{
	start_node();
	meanwhile = put_a;
	MUST(run(append_to_a));
	CHECK(runs == 2 && has_answered("other;") && is_stored('a', "otherx"));
	meanwhile = put_b;
	MUST(run(append_to_a));
	CHECK(runs == 1 && figure("write.conditions_failed") == 0);
}

static bool overtaken; /* once, between the check and the insertion */

Status __real_wal_insert_at(uint32_t generation, Lsn at, const WalPrepared *record, uint64_t log_time,
							Lsn *start, Lsn *end);
Status __wrap_wal_insert_at(uint32_t generation, Lsn at, const WalPrepared *record, uint64_t log_time,
							Lsn *start, Lsn *end);

Status
__wrap_wal_insert_at(uint32_t generation, Lsn at, const WalPrepared *record, uint64_t log_time, Lsn *start,
					 Lsn *end)
{
	if (overtaken) {
		overtaken = false;
		put_a();
	}
	return __real_wal_insert_at(generation, at, record, log_time, start, end);
}

static void
x1_a_record_goes_only_where_the_check_ended(void)
{
	start_node();
	overtaken = true;
	MUST(run(append_to_a));
	CHECK(runs == 2 && has_answered("other;") && is_stored('a', "otherx"));
}

#define STEPS 4000

static Status
count(Txn *t, void *arg)
{
	int64_t n;

	(void) arg;
	return txn_incr(t, key('n'), 1, &n);
}

static void
count_by_transactions(void)
{
	for (int done = 0; done < STEPS;) {
		Status st = op_txn_held(&client, 60000, count, NULL, 0, 0);

		CHECK(st == ST_OK || st == ST_BUSY);
		done += st == ST_OK;
		if (done % 100 == 0) {
			MUST(op_write_commit(&client, false));
			buf_clear(&client.out);
			answers = 0;
		}
	}
}

static void
count_in_the_log(void)
{
	for (int i = 1; i <= STEPS; i++) {
		insert_op(incr_op('n'));
		if (i % 100 == 0)
			commit_tail();
	}
}

static void
x1_processes_lose_no_increment(void)
{
	pid_t pid[3];

	start_node();
	for (int i = 0; i < 3; i++)
		pid[i] = fork_into(PROC_AUX_COUNT + 1 + i, i < 2 ? count_by_transactions : count_in_the_log);
	for (int i = 0; i < 3; i++)
		CHECK(end_of(pid[i]) == 0);
	CHECK(is_stored('n', "12000"));
}

/* ---- X2 */

static Status
copy_deadline(Txn *t, void *arg)
{
	Found f;

	(void) arg;
	KV_TRY(read_a(t, &f));
	return txn_put(t, key('b'), slice_str("v"), f.expire_ms);
}

static void
x2_only_apply_knows_some_results(void)
{
	Op group[2] = { put_op('a', "never"), put_op('b', "never") }, timed = put_op('a', "timed");
	Buf body = { 0 };

	start_node();
	group[1].flags = OP_GROUPED;
	group[1].condition = COND_PRESENT;
	insert_ops(group, 2);
	MUST(run(append_to_a));
	CHECK(is_stored('a', "-x"));

	group[0].flags = OP_GROUPED;
	MUST(session_encode_stamp(&body, session_never_opened(0), 1, slice_of(NULL, 0)));
	MUST(op_encode(&body, &group[0]));
	insert_body(&body, 2);
	MUST(run(append_to_a));
	CHECK(is_stored('a', "-xx"));

	timed.flags = OP_TTL;
	timed.ttl_ms = 1000000;
	wait_until(logclock_now() + 2); /* so that its record has a later time than what is applied */
	insert_op(timed);
	MUST(run(copy_deadline));
	CHECK(stored('a').expire_ms != 0 && stored('b').expire_ms == stored('a').expire_ms);
}

static Status
read_b_then_append(Txn *t, void *arg)
{
	bool there;

	KV_TRY(txn_exists(t, key('b'), &there));
	KV_TRY(buf_printf(&client.out, "%d,", there));
	return append_to_a(t, arg);
}

/* The client's own records count although the view cannot show the tail. */
static void
x2_the_own_writes_are_never_left_out(void)
{
	Op timed = put_op('a', "timed");

	start_node();
	timed.flags = OP_TTL;
	timed.ttl_ms = 1000000;
	run_held(append_to_a);
	insert_op(timed);
	run_held(only_read_a);
	MUST(op_write_commit(&client, false));
	CHECK(has_answered("-;timed;"));
	put_b();
	insert_op(timed);
	MUST(run(read_b_then_append));
	CHECK(has_answered("1,timed;"));
}

/* ---- X3 */

static void
delete_all(void)
{
	insert_op((Op){ .kind = OP_DELETE_RANGE, .key = key('a'), .value = key('z') });
}

/* The operation on `a` is the first that the index forgets. */
static void
put_a_and_fill_the_index(void)
{
	Buf body = { 0 };
	uint8_t bytes[5];

	put_a();
	for (uint32_t i = 0; i < TAIL_NODES; i++)
		MUST(op_encode(&body, &(Op){ .kind = OP_DELETE, .key = number_key(i, bytes) }));
	insert_body(&body, TAIL_NODES);
}

/* Another transaction has the index skip it. */
static void
put_a_and_move_on(void)
{
	static uint8_t large[100000];

	put_a();
	insert_op((Op){ .kind = OP_PUT, .key = key('l'), .value = slice_of(large, sizeof large) });
	commit_tail();
	put_b();
	(void) tail_index_extend(wal_generation(), kvstore_applied());
}

static void
x3_what_the_index_cannot_tell_is_not_missed(void)
{
	static const struct {
		void (*event)(void);
		const char *result;
	} cases[] = { { delete_all, "-x" },
				  { put_a_and_fill_the_index, "otherx" },
				  { put_a_and_move_on, "otherx" } };

	start_node();
	for (size_t i = 0; i < 2 * sizeof cases / sizeof *cases; i++) {
		insert_op(put_op('a', "old"));
		if (i % 2 == 0)
			cases[i / 2].event();
		else
			meanwhile = cases[i / 2].event;
		MUST(run(append_to_a));
		CHECK(is_stored('a', cases[i / 2].result));
	}
}

static bool
tail_is_read_after(StepKind kind)
{
	Buf value = { 0 }, body = { 0 };
	Snapshot s;
	Ahead view;

	MUST(move_step_encode(&(MoveStep){ .kind = kind }, &value));
	MUST(shard_op_encode(&value, &body));
	insert_body(&body, 1);
	buf_free(&value);
	kvstore_begin_read(&s, 0);
	ahead_begin(&view, &s, wal_generation());
	kvstore_end_read();
	return view.sees_tail;
}

static void
x3_a_step_of_a_move_hides_the_tail(void)
{
	start_node();
	CHECK(tail_is_read_after(STEP_COPY));
	CHECK(!tail_is_read_after(STEP_OWN));
}

static Status
read_a_and_count(Txn *t, void *arg)
{
	KeyRange all = { .unbounded = true };
	uint64_t n;
	ScanEnd end;

	KV_TRY(only_read_a(t, arg));
	KV_TRY(op_count(&client, &all, 100, &n, &end));
	return buf_printf(&client.out, "%d", (int) n);
}

static void
x3_a_walk_agrees_with_the_reads(void)
{
	start_node();
	put_a();
	MUST(run(read_a_and_count));
	CHECK(has_answered("-;0"));
}

/* ---- X4 */

static Status
read_a_and_refuse(Txn *t, void *arg)
{
	KV_TRY(only_read_a(t, arg));
	return status_fail(ST_NOT_INTEGER, "its own text");
}

static Status
read_applied_a(Txn *t, void *arg)
{
	KV_TRY(txn_leave_tail(t));
	return only_read_a(t, arg);
}

static void
x4_an_answer_waits_for_what_it_read(void)
{
	start_node();
	put_a();
	MUST(run(read_applied_a));
	CHECK(has_answered("-;") && is_stored('a', "-"));
	MUST(run(only_read_a));
	CHECK(has_answered("other;") && is_stored('a', "other"));

	insert_op(put_op('a', "text"));
	CHECK(run(read_a_and_refuse) == ST_NOT_INTEGER && strcmp(status_detail(), "its own text") == 0);
	CHECK(is_stored('a', "text"));

	insert_op(put_op('a', "lost"));
	meanwhile = lose_tail;
	MUST(run(only_read_a));
	CHECK(runs == 2 && has_answered("text;"));
}

static Status
failing_sync(int fd)
{
	(void) fd;
	return status_fail(ST_IO_ERROR, "the test makes this sync fail");
}

/* Ends normally only if it has an answer. */
static void
read_a_on_a_failing_disk(void)
{
	static FsOps failing;

	failing = fs_posix;
	failing.datasync = failing_sync;
	fs = &failing;
	MUST(run(only_read_a));
}

static void
x4_a_failed_sync_leaves_no_answer(void)
{
	start_node();
	put_a();
	CHECK(end_of(fork_into(PROC_AUX_COUNT + 1, read_a_on_a_failing_disk)) != 0);
	CHECK(is_stored('a', "-"));
}

/* ---- X5 */

static uint64_t deadline_ms;

static void
let_a_expire(void)
{
	wait_until(deadline_ms + 1);
	MUST(kvstore_advance_time(logclock_now())); /* readers are told now that it is gone */
}

static void
x5_an_expired_key_does_not_come_back(void)
{
	Op op = put_op('a', "old");

	start_node();
	op.flags = OP_TTL | OP_AT;
	runs = 0;
	for (uint64_t ttl_ms = 20; runs < 2;
		 ttl_ms *= 2) { /* on a busy machine it may be gone before it is read */
		CHECK(ttl_ms < 20000);
		op.ttl_ms = deadline_ms = logclock_now() + ttl_ms;
		write_op(&op);
		meanwhile = let_a_expire;
		MUST(run(append_to_a));
		CHECK(is_stored('a', "-x"));
	}
}

static Status
renew_and_append(Txn *t, void *arg)
{
	let_it_happen();
	op_renew_read(&client);
	return append_to_a(t, arg);
}

/* The deadline is removed in the tail. It would have passed before the transaction reads the key. */
static void
x5_a_key_that_was_kept_does_not_expire(void)
{
	Op op = put_op('a', "old"), keep = { .kind = OP_TOUCH, .key = key('a') };
	bool in_time = false;

	start_node();
	op.flags = OP_TTL | OP_AT;
	for (uint64_t ttl_ms = 20; !in_time; ttl_ms *= 2) { /* on a busy machine it may be gone too early */
		CHECK(ttl_ms < 20000);
		op.ttl_ms = deadline_ms = logclock_now() + ttl_ms;
		write_op(&op);
		insert_op(keep);
		in_time = logclock_now() < deadline_ms;
		meanwhile = let_a_expire;
		MUST(run(renew_and_append));
	}
	CHECK(is_stored('a', "oldx"));
}

/* ---- X6 */

static Lsn lost_version;

static void
x6_the_index_forgets_a_lost_tail(void)
{
	start_node();
	put_b();
	put_b();
	insert_op(put_op('a', "lost"));
	run_held(append_to_a);
	run_held(append_to_a);
	lose_tail();
	for (int i = 0; i < 10; i++) /* the log grows over their positions */
		insert_op(put_op('c', "new"));
	run_held(append_to_a);
	MUST(op_write_commit(&client, false));
	CHECK(has_answered("!!-;") && answer[0].status == ST_OUTCOME_UNKNOWN && is_stored('a', "-x"));
	CHECK(figure("write.conditions_failed") == 0);
}

static void
write_a_at_the_lost_version(void)
{
	lose_tail();
	CHECK(insert_op(put_op('a', "new")) == lost_version);
}

static void
x6_a_version_of_a_lost_tail_proves_nothing(void)
{
	Lsn start, end;

	start_node();
	/* A record of the size of the TERM record that takes its place. */
	MUST(wal_insert(wal_generation(), WAL_TIME, 0, logclock_now(),
					&(Slice){ (const uint8_t *) "12345678", 8 }, 1, &start, &end));
	lost_version = insert_op(put_op('a', "old"));
	meanwhile = write_a_at_the_lost_version;
	MUST(run(append_to_a));
	CHECK(has_answered("new;") && is_stored('a', "newx"));
}

/* clang-format off */
#define CASES(X) \
	X(writers_of_one_key_share_a_sync) \
	X(increments_and_deadlines_stay_readable) \
	X(x1_a_write_in_between_is_seen) \
	X(x1_a_record_goes_only_where_the_check_ended) \
	X(x1_processes_lose_no_increment) \
	X(x2_only_apply_knows_some_results) \
	X(x2_the_own_writes_are_never_left_out) \
	X(x3_what_the_index_cannot_tell_is_not_missed) \
	X(x3_a_step_of_a_move_hides_the_tail) \
	X(x3_a_walk_agrees_with_the_reads) \
	X(x4_an_answer_waits_for_what_it_read) \
	X(x4_a_failed_sync_leaves_no_answer) \
	X(x5_an_expired_key_does_not_come_back) \
	X(x5_a_key_that_was_kept_does_not_expire) \
	X(x6_the_index_forgets_a_lost_tail) \
	X(x6_a_version_of_a_lost_tail_proves_nothing)

RUN_CASES(CASES)
/* clang-format on */
