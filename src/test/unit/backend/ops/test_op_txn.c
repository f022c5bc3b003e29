/*
 * test_op_txn.c - transactions on the real engine: what they see, what they write, and that nothing comes between.
 *
 * Another client that comes between is a write from inside of a body: always at the same place. Real processes beside
 * each other come at the end.
 */
#include "../../storage/engine_test.h"

#include "../../../../backend/backend_internal.h"
#include "backend/backend.h"
#include "backend/txn.h"
#include "storage/level.h"
#include "txn_incr.h"

static Client client;
static int runs; /* of the body */

static Slice
key(const char *name)
{
	static uint8_t keys[8][64];
	static int next;
	uint8_t *k = keys[next++ % 8];
	Slice s = slice_str(name);

	k[0] = KEYSPACE_USER;
	memcpy(k + 1, s.data, s.len);
	return slice_of(k, s.len + 1);
}

/* What another client does. */
static void
other_put(const char *name, const char *value)
{
	Op op = { .kind = OP_PUT, .key = key(name), .value = slice_str(value) };

	write_op(&op);
}

static void
other_delete(const char *name)
{
	Op op = { .kind = OP_DELETE, .key = key(name) };

	write_op(&op);
}

/* What is there: the value, or "-". */
static const char *
now(const char *name)
{
	static char text[64];
	Snapshot s;
	Entry e = { 0 };
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, key(name), &e);
	if (st == ST_OK)
		snprintf(text, sizeof text, "%.*s", (int) e.value.len, (const char *) e.value.data);
	kvstore_end_read();
	CHECK(st == ST_OK || st == ST_NOT_FOUND);
	return st == ST_OK ? text : "-";
}

#define IS(name, value) CHECK(strcmp(now(name), value) == 0)

/* The same, as a transaction sees it. */
static const char *
seen(Txn *t, const char *name)
{
	static char text[64];
	Entry e = { 0 };
	Status st = txn_get(t, key(name), &e);

	CHECK(st == ST_OK || st == ST_NOT_FOUND);
	if (st == ST_OK)
		snprintf(text, sizeof text, "%.*s", (int) e.value.len, (const char *) e.value.data);
	return st == ST_OK ? text : "-";
}

#define SEES(t, name, value) CHECK(strcmp(seen(t, name), value) == 0)

static void
start_node(void)
{
	start_engine();
	kvstore_set_level(LEVEL_NEWEST);
	replstate_shmem_init(shared_new(replstate_shmem_size(SLOTS)), SLOTS);
	replstate_set_heard(UINT64_MAX, 0);
	backend_shmem_init(shared_new(backend_shmem_size(SLOTS)), SLOTS);
}

static Status
run(TxnBody body)
{
	uint64_t version = 0;
	Status st;

	runs = 0;
	st = op_txn(&client, 10000, body, &version, &version);
	CHECK(!client.read.is_open && client.run.ops == 0);
	return st;
}

/* ---- own writes ------------------------------------------------------------ */

static Status
see_own_writes(Txn *t, void *arg)
{
	Entry e;
	bool there;
	int64_t n;

	(void) arg;
	SEES(t, "a", "1");
	MUST(txn_put(t, key("a"), slice_str("22"), 0));
	SEES(t, "a", "22");
	MUST(txn_get(t, key("a"), &e));
	MUST(txn_put(t, key("a"), slice_of(e.value.data + 1, 1), 0)); /* out of itself */
	SEES(t, "a", "2");
	MUST(txn_delete(t, key("a")));
	SEES(t, "a", "-");
	MUST(txn_exists(t, key("a"), &there));
	CHECK(!there);
	CHECK(txn_touch(t, key("a"), 0) == ST_NOT_FOUND);
	MUST(txn_incr(t, key("n"), 5, &n));
	MUST(txn_incr(t, key("n"), -7, &n));
	CHECK(n == -2);
	CHECK(txn_incr(t, key("b"), 1, &n) == ST_NOT_INTEGER);
	MUST(txn_put(t, key("n2"), slice_str("9223372036854775807"), 0));
	CHECK(txn_incr(t, key("n2"), 1, &n) == ST_OUT_OF_RANGE);
	SEES(t, "n", "-2");
	return ST_OK;
}

static Status
delete_and_write_again(Txn *t, void *arg)
{
	(void) arg;
	MUST(txn_put(t, key("c"), slice_str("gone"), 0));
	MUST(txn_delete_range(t, key("a"), key("x")));
	SEES(t, "b", "-");
	SEES(t, "c", "-");
	MUST(txn_put(t, key("d"), slice_str("new"), 0));
	SEES(t, "d", "new");
	SEES(t, "z", "last");
	return ST_OK;
}

static void
own_writes(void)
{
	start_node();
	other_put("a", "1");
	other_put("b", "x");
	other_put("d", "old");
	other_put("z", "last");
	MUST(run(see_own_writes));
	IS("a", "-");
	IS("n", "-2");
	MUST(run(delete_and_write_again));
	IS("b", "-");
	IS("c", "-");
	IS("d", "new");
	IS("z", "last");
}

/* ---- ranges ---------------------------------------------------------------- */

static Status
record_entry(Client *c, void *arg, const Entry *e, bool *stop)
{
	Buf *seen_so_far = arg;

	(void) c;
	*stop = e->key.data[1] == 'z';
	return *stop ? ST_OK
				 : buf_printf(seen_so_far, "%.*s=%.*s ", (int) e->key.len - 1, (const char *) e->key.data + 1,
							  (int) e->value.len, (const char *) e->value.data);
}

/* [start, end) as the transaction sees it. */
static void
expect_range(const char *start, const char *end, bool reverse, const char *wanted)
{
	KeyRange range = { .start = slice_str(start), .end = slice_str(end) };
	Buf b = { 0 };
	ScanEnd ended;
	uint64_t n = 0, words = 0;
	ScanEnd counted;

	MUST(op_scan(&client, &range, reverse, false, record_entry, &b, &ended));
	if (!slice_eq(slice_buf(&b), slice_str(wanted)))
		fprintf(stderr, "seen: %.*s\n", (int) b.len, (const char *) b.data);
	CHECK(ended == SCAN_DONE && slice_eq(slice_buf(&b), slice_str(wanted)));
	MUST(op_count(&client, &range, 1000, &n, &counted));
	for (const char *p = wanted; *p != '\0'; p++)
		words += *p == ' ';
	CHECK(n == words && counted == SCAN_DONE);
	buf_free(&b);
}

static Status
walk_over_own_writes(Txn *t, void *arg)
{
	KeyRange all = { .unbounded = true };
	uint64_t n;
	ScanEnd end;

	(void) arg;
	expect_range("a", "z", false, "b=1 d=1 f=1 ");
	MUST(txn_put(t, key("a"), slice_str("new"), 0));
	MUST(txn_put(t, key("d"), slice_str("2"), 0));
	MUST(txn_put(t, key("e"), slice_str("new"), 0));
	MUST(txn_put(t, key("y"), slice_str("new"), 0));
	MUST(txn_delete(t, key("b")));
	MUST(txn_delete(t, key("nothing")));
	MUST(txn_touch(t, key("f"), txn_now(t) + 100000));
	expect_range("a", "z", false, "a=new d=2 e=new f=1 y=new ");
	expect_range("a", "z", true, "y=new f=1 e=new d=2 a=new ");
	expect_range("b", "e", false, "d=2 ");
	expect_range("g", "h", false, "");
	MUST(op_count(&client, &all, 3, &n, &end));
	CHECK(n == 3 && end == SCAN_PAUSED && slice_eq(slice_buf(&client.key), slice_str("e")));
	MUST(txn_delete_range(t, key("a"), key("f")));
	MUST(txn_put(t, key("c"), slice_str("3"), 0));
	expect_range("a", "z", false, "c=3 f=1 y=new ");
	return ST_OK;
}

static void
ranges(void)
{
	start_node();
	other_put("b", "1");
	other_put("d", "1");
	other_put("f", "1");
	MUST(run(walk_over_own_writes));
	IS("c", "3");
	IS("d", "-");
}

/* ---- deadlines ------------------------------------------------------------- */

static Status
set_deadlines(Txn *t, void *arg)
{
	uint64_t at = txn_now(t) + 100000;
	Entry e;

	(void) arg;
	MUST(txn_touch(t, key("stays"), at));
	MUST(txn_get(t, key("stays"), &e));
	CHECK(e.expire_ms == at && slice_eq(e.value, slice_str("value")));
	MUST(txn_touch(t, key("over"), txn_now(t)));
	SEES(t, "over", "-");
	MUST(txn_put(t, key("own"), slice_str("1"), at));
	MUST(txn_incr(t, key("own"), 1, &(int64_t){ 0 }));
	MUST(txn_touch(t, key("eternal"), 0));
	*(uint64_t *) arg = at;
	return ST_OK;
}

static uint64_t
deadline_of(const char *name)
{
	Snapshot s;
	Entry e = { 0 };

	kvstore_begin_read(&s, 0);
	MUST(kvstore_get(&s, key(name), &e));
	kvstore_end_read();
	return e.expire_ms;
}

static void
deadlines(void)
{
	Op op = { .kind = OP_PUT, .flags = OP_TTL, .ttl_ms = 100000, .value = slice_str("v") };
	uint64_t at = 0;

	start_node();
	op.key = key("eternal");
	write_op(&op);
	other_put("stays", "value");
	other_put("over", "value");
	MUST(op_txn(&client, 10000, set_deadlines, &at, NULL));
	CHECK(at != 0 && deadline_of("stays") == at && deadline_of("own") == at && deadline_of("eternal") == 0);
	IS("stays", "value");
	IS("over", "-");
	IS("own", "2");
}

/* ---- others come between --------------------------------------------------- */

/* Reads `x`, writes `y`; the first time somebody changes x behind the reading. */
static Status
copy_x_to_y(Txn *t, void *arg)
{
	char text[64];

	(void) arg;
	snprintf(text, sizeof text, "%s", seen(t, "x"));
	MUST(buf_append(&client.out, text, strlen(text)));
	if (runs++ == 0)
		other_put("x", "2");
	return txn_put(t, key("y"), slice_str(text), 0);
}

static Status
fill_gap(Txn *t, void *arg)
{
	(void) arg;
	if (runs++ == 0 && strcmp(seen(t, "gap"), "-") == 0)
		other_put("gap", "theirs");
	return txn_put(t, key("y"), slice_str(seen(t, "gap")), 0);
}

/* That there is a value stays true, whatever the value. */
static Status
ask_for_presence(Txn *t, void *arg)
{
	bool there;

	(void) arg;
	MUST(txn_exists(t, key("x"), &there));
	CHECK(there);
	runs++;
	other_put("x", "3");
	return txn_put(t, key("y"), slice_str(there ? "there" : "gone"), 0);
}

static Status
lose_presence(Txn *t, void *arg)
{
	bool there;

	(void) arg;
	MUST(txn_exists(t, key("x"), &there));
	if (runs++ == 0)
		other_delete("x");
	return txn_put(t, key("y"), slice_str(there ? "there" : "gone"), 0);
}

/* One moment is enough for whoever only reads. */
static Status
only_read(Txn *t, void *arg)
{
	(void) arg;
	SEES(t, "x", "1");
	if (runs++ == 0) {
		other_put("x", "2");
		other_put("y", "2");
	}
	SEES(t, "y", "1");
	return ST_OK;
}

static void
others_between(void)
{
	start_node();
	other_put("x", "1");
	MUST(buf_append(&client.out, "before ", 7));
	MUST(run(copy_x_to_y));
	CHECK(runs == 2);
	IS("y", "2");
	CHECK(slice_eq(slice_buf(&client.out), slice_str("before 2")));
	MUST(run(fill_gap));
	CHECK(runs == 2);
	IS("y", "theirs");
	MUST(run(ask_for_presence));
	CHECK(runs == 3); /* then a condition in the log decides */
	IS("y", "there");
	MUST(run(lose_presence));
	CHECK(runs == 2);
	IS("y", "gone");
	other_put("x", "1");
	other_put("y", "1");
	MUST(run(only_read));
	CHECK(runs == 1);
	IS("y", "2");
}

/* ---- sums that only the log knows ------------------------------------------- */

static Status
put_text(const char *text)
{
	return buf_append(&client.out, text, strlen(text));
}

/* Others add to the same numbers: nobody is late. */
static Status
add_blindly(Txn *t, void *arg)
{
	(void) arg;
	MUST(txn_leave_tail(t)); /* else it would rather read them */
	MUST(put_text("["));
	CHECK(txn_add(t, key("n"), 5));
	MUST(put_text(","));
	CHECK(txn_add(t, key("new"), -7));
	MUST(put_text("]"));
	MUST(txn_touch(t, key("new"), txn_now(t) + 100000));
	if (runs++ == 0) {
		other_put("n", "1000");
		other_put("new", "1");
	}
	return ST_OK;
}

/* The first time a sum is asked for, the second time it is known at once. */
static Status
add_and_ask(Txn *t, void *arg)
{
	int64_t n = -1;

	(void) arg;
	MUST(txn_leave_tail(t));
	MUST(put_text("<"));
	if (runs++ == 0)
		CHECK(txn_add(t, key("n"), 1) && txn_incr(t, key("n"), 1, &n) == ST_RUN_AGAIN);
	else {
		CHECK(!txn_add(t, key("n"), 1));
		MUST(txn_incr(t, key("n"), 1, &n));
	}
	return put_text(n == 1006 ? "1006>" : ">");
}

/* One of them is no number: it is one command that fails, not the transaction. */
static Status
add_to_text(Txn *t, void *arg)
{
	int64_t n;

	(void) arg;
	MUST(txn_leave_tail(t));
	MUST(txn_put(t, key("y"), slice_str("done"), 0));
	if (txn_add(t, key("text"), 1))
		return runs++ == 0 ? ST_OK : ST_INTERNAL;
	CHECK(txn_incr(t, key("text"), 1, &n) == ST_NOT_INTEGER);
	return put_text("error");
}

static Status
add_and_delete(Txn *t, void *arg)
{
	int64_t n;

	(void) arg;
	runs++;
	MUST(txn_leave_tail(t));
	if (!txn_add(t, key("n"), 1))
		MUST(txn_incr(t, key("n"), 1, &n));
	return txn_delete_range(t, key("a"), key("o"));
}

static void
expect_out(const char *text)
{
	CHECK(slice_eq(slice_buf(&client.out), slice_str(text)));
	buf_clear(&client.out);
}

static void
sums(void)
{
	start_node();
	other_put("text", "abc");
	MUST(put_text("before"));
	MUST(run(add_blindly));
	CHECK(runs == 1);
	expect_out("before[1005,-6]");
	IS("n", "1005");
	CHECK(deadline_of("new") != 0 && deadline_of("n") == 0);
	MUST(run(add_and_ask));
	CHECK(runs == 2);
	expect_out("<1006>");
	IS("n", "1006");
	MUST(run(add_to_text));
	expect_out("error");
	IS("y", "done");
	MUST(run(add_and_delete));
	CHECK(runs == 2);
	IS("n", "-");
}

/* ---- the end of it --------------------------------------------------------- */

static Status
never_through(Txn *t, void *arg)
{
	char text[16];

	(void) arg;
	SEES(t, "x", runs == 0 ? "-" : seen(t, "x"));
	snprintf(text, sizeof text, "%d", runs++);
	other_put("x", text);
	return txn_put(t, key("y"), slice_str("never"), 0);
}

static Status
give_up(Txn *t, void *arg)
{
	(void) arg;
	MUST(txn_put(t, key("y"), slice_str("never"), 0));
	MUST(buf_append(&client.out, "half", 4));
	return status_fail(ST_BAD_REQUEST, "no more");
}

static Status
too_much(Txn *t, void *arg)
{
	static uint8_t value[KV_VALUE_MAX];

	(void) arg;
	txn_keep_in_one_record(t);
	for (char name[] = "a"; name[0] <= 'z'; name[0]++)
		KV_TRY(txn_put(t, key(name), slice_of(value, sizeof value), 0));
	return ST_OK;
}

static Status
too_many(Txn *t, void *arg)
{
	uint8_t buf[5];

	(void) arg;
	txn_keep_in_one_record(t);
	for (uint32_t i = 0; i <= KV_BATCH_OPS_MAX; i++)
		MUST(txn_put(t, number_key(i, buf), slice_str(""), 0));
	return ST_OK;
}

/* An answer that has grown comes together. */
static Status
grow(Txn *t, void *arg)
{
	static uint8_t value[1048576];
	Entry e;

	(void) arg;
	for (size_t n = 1; n <= sizeof value; n += 4096) {
		MUST(txn_put(t, key("g"), slice_of(value, n), 0));
		MUST(txn_get(t, key("g"), &e));
		CHECK(e.value.len == n);
	}
	return ST_OK;
}

static void
refusals(void)
{
	int stuck;

	start_node();
	CHECK(run(never_through) == ST_BUSY);
	CHECK(runs >= 12 && client.out.len == 0); /* runs in a turn do not count, and this writer ignores turns */
	IS("y", "-");
	CHECK(run(give_up) == ST_BAD_REQUEST && strcmp(status_detail(), "no more") == 0);
	CHECK(client.out.len == 0);
	IS("y", "-");
	CHECK(run(too_much) == ST_BATCH_TOO_LARGE);
	CHECK(run(too_many) == ST_BATCH_TOO_LARGE);
	IS("a", "-");
	MUST(run(grow));
	CHECK(wal_close_gate(60000, &stuck));
	CHECK(run(only_read) == ST_NOT_LEADER && runs == 0);
}

/* ---- processes beside each other ------------------------------------------- */

#define ACCOUNTS 4
#define WORKERS 3
#define TRANSFERS 150

/*
 * Two may withdraw only while both together hold enough: each reads both and writes one. Without a check of what was
 * only read both go through, and the sum falls below zero.
 */
static Status
withdraw(Txn *t, void *arg)
{
	const char *mine = arg;
	int64_t both = strtoll(seen(t, "p"), NULL, 10), left;

	both += strtoll(seen(t, "q"), NULL, 10);
	return both >= 1 ? txn_incr(t, key(mine), -1, &left) : ST_OK;
}

static void
withdraw_all(const char *mine)
{
	client = (Client){ 0 };
	for (int i = 0; i < TRANSFERS; i++) {
		Status st = op_txn(&client, 10000, withdraw, (void *) (uintptr_t) mine, NULL);

		CHECK(st == ST_OK || st == ST_BUSY);
	}
}

static void
withdraw_p(void)
{
	withdraw_all("p");
}

static void
withdraw_q(void)
{
	withdraw_all("q");
}

static void
side_by_side(void)
{
	pid_t one, two;

	start_node();
	for (int round = 0; round < 5; round++) {
		other_put("p", "20");
		other_put("q", "20");
		one = fork_into(PROC_AUX_COUNT + 1, withdraw_p);
		two = fork_into(PROC_AUX_COUNT + 2, withdraw_q);
		CHECK(end_of(one) == 0 && end_of(two) == 0);
		procslot_mark_dead(PROC_AUX_COUNT + 1);
		procslot_mark_dead(PROC_AUX_COUNT + 2);
		procslot_reap(kvstore_slot_cleared);
		CHECK(strtol(now("p"), NULL, 10) + strtol(now("q"), NULL, 10) == 0);
	}
}

/* ---- */

static void
a_transaction_sees_its_own_writes(void **state)
{
	(void) state;
	run_child(own_writes);
}

static void
ranges_have_its_own_writes(void **state)
{
	(void) state;
	run_child(ranges);
}

static void
deadlines_are_times(void **state)
{
	(void) state;
	run_child(deadlines);
}

static void
nothing_comes_between(void **state)
{
	(void) state;
	run_child(others_between);
}

static void
what_cannot_be_done_leaves_nothing(void **state)
{
	(void) state;
	run_child(refusals);
}

static void
sums_of_the_log_need_no_second_run(void **state)
{
	(void) state;
	run_child(sums);
}

static void
what_was_only_read_is_checked(void **state)
{
	(void) state;
	run_child(side_by_side);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, engine_test_setup, engine_test_teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_transaction_sees_its_own_writes),
		TEST(ranges_have_its_own_writes),
		TEST(deadlines_are_times),
		TEST(nothing_comes_between),
		TEST(sums_of_the_log_need_no_second_run),
		TEST(what_cannot_be_done_leaves_nothing),
		TEST(what_was_only_read_is_checked),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
