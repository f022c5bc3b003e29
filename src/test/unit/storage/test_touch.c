/*
 * test_touch.c - operations that change no value: checks, and new deadlines for what is there.
 */
#include "engine_test.h"

#define BIG (6 * MB)

static Slice
key_of(const char *name, char *buf)
{
	buf[0] = KEYSPACE_USER;
	return slice_of(buf, 1 + (size_t) snprintf(buf + 1, 62, "%s", name));
}

/* Encode it and add it to the group, or begin one. */
static void
add(Buf *body, Op op, const char *name)
{
	char key[64];

	op.key = key_of(name, key);
	if (body->len > 0)
		op.flags |= OP_GROUPED;
	MUST(op_encode(body, &op));
}

/* One record; gives the version of its first operation. */
static uint64_t
commit(Buf *body, uint32_t n)
{
	uint64_t version;

	MUST(kvstore_write(wal_generation(), body, n, ACK_QUORUM, 1000, false, &version));
	buf_free(body);
	return version;
}

static uint64_t
write_one(Op op, const char *name)
{
	Buf body = { 0 };

	add(&body, op, name);
	return commit(&body, 1);
}

/* What is there now; the value is compared, the rest given back. */
static Entry
expect(const char *name, Slice value)
{
	char key[64];
	Snapshot s;
	Entry e;

	kvstore_begin_read(&s, 0);
	MUST(kvstore_get(&s, key_of(name, key), &e));
	CHECK(slice_eq(e.value, value));
	kvstore_end_read();
	return e;
}

static bool
absent(const char *name)
{
	char key[64];
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, key_of(name, key), &e);
	kvstore_end_read();
	CHECK(st == ST_OK || st == ST_NOT_FOUND);
	return st == ST_NOT_FOUND;
}

static void
touches(void)
{
	uint64_t version, now;
	Entry e;

	start_engine();
	now = kvstore_applied_time();
	write_one((Op){ .kind = OP_PUT, .value = slice_str("v") }, "a");
	version = write_one((Op){ .kind = OP_TOUCH, .flags = OP_TTL | OP_AT, .ttl_ms = now + 500000 }, "a");
	e = expect("a", slice_str("v"));
	CHECK(e.version == version && e.expire_ms == now + 500000);
	write_one((Op){ .kind = OP_TOUCH, .flags = OP_TTL, .ttl_ms = 1000 }, "a");
	e = expect("a", slice_str("v"));
	CHECK(e.expire_ms == kvstore_applied_time() + 1000);
	write_one((Op){ .kind = OP_TOUCH }, "a");
	CHECK(expect("a", slice_str("v")).expire_ms == 0);

	/* A deadline that is over deletes, whether a value comes with it or not. */
	write_one((Op){ .kind = OP_TOUCH, .flags = OP_TTL | OP_AT, .ttl_ms = now }, "a");
	CHECK(absent("a"));
	write_one((Op){ .kind = OP_PUT, .value = slice_str("w") }, "a");
	write_one((Op){ .kind = OP_PUT, .value = slice_str("x"), .flags = OP_TTL | OP_AT }, "a");
	CHECK(absent("a"));

	/* Nothing is made of nothing. */
	write_one((Op){ .kind = OP_TOUCH }, "a");
	CHECK(absent("a"));
}

static void
checks(void)
{
	Buf body = { 0 };

	start_engine();
	write_one((Op){ .kind = OP_PUT, .value = slice_str("v") }, "there");
	add(&body, (Op){ .kind = OP_CHECK, .condition = COND_ABSENT }, "there");
	add(&body, (Op){ .kind = OP_PUT, .value = slice_str("1") }, "b");
	commit(&body, 2);
	CHECK(absent("b"));
	add(&body, (Op){ .kind = OP_PUT, .value = slice_str("1") }, "b");
	add(&body, (Op){ .kind = OP_CHECK, .condition = COND_ABSENT }, "not there");
	add(&body, (Op){ .kind = OP_CHECK, .condition = COND_PRESENT }, "there");
	commit(&body, 3);
	expect("b", slice_str("1"));
	CHECK(absent("not there"));
}

static Slice
big(char c)
{
	static uint8_t value[BIG];

	memset(value, c, sizeof value);
	return slice_of(value, sizeof value);
}

/* A record touches no more than the largest one brings. */
static void
large_values(void)
{
	static const char *const names[] = { "a", "b", "c" };
	Buf body = { 0 };

	start_engine();
	for (int i = 0; i < 3; i++)
		write_one((Op){ .kind = OP_PUT, .value = big((char) ('0' + i)) }, names[i]);
	ask_for_flush();
	run_compactor();
	for (int i = 0; i < 3; i++)
		add(&body, (Op){ .kind = OP_TOUCH, .flags = OP_TTL, .ttl_ms = 100000 }, names[i]);
	commit(&body, 3);
	CHECK(expect("a", big('0')).expire_ms == 0); /* one group: all or none */
	for (int round = 0; round < 8; round++) {
		for (int i = 0; i < 2; i++)
			add(&body, (Op){ .kind = OP_TOUCH, .flags = OP_TTL, .ttl_ms = 100000 }, names[i]);
		commit(&body, 2);
		CHECK(expect("b", big('1')).expire_ms != 0);
		run_compactor();
	}
	CHECK(expect("a", big('0')).expire_ms != 0 && expect("c", big('2')).expire_ms == 0);
}

/* ---- values that stay where they are */

#define LARGE (256 * 1024)
#define TOUCHES 1000 /* of LARGE: several memtables, were they copied */

static Slice
large(char c)
{
	return slice_of(big(c).data, LARGE);
}

static void
touch_often(const char *name, int n)
{
	uint64_t freezes = atomic_load(&kvs->freezes);

	for (int i = 0; i < n; i++) {
		write_one((Op){ .kind = OP_TOUCH, .flags = OP_TTL, .ttl_ms = 1000000 }, name);
		CHECK(atomic_load(&kvs->freezes) == freezes);
	}
}

static void
expect_in_scan(Snapshot *s, Slice key, char c, bool reverse, bool keys_only)
{
	Scan *sc;
	Entry e;

	MUST(kvstore_scan_open(s, key, slice_of(NULL, 0), true, reverse, true, &sc));
	if (keys_only)
		kvstore_scan_keys_only(sc);
	do
		MUST(kvstore_scan_next(sc, &e));
	while (!slice_eq(e.key, key));
	CHECK(e.kind == ENTRY_PUT && e.expire_ms != 0 && e.value.len == LARGE);
	CHECK(keys_only || slice_eq(e.value, large(c)));
	kvstore_scan_close(sc);
}

/* By each way of reading, the key has the value large(c) and a deadline. */
static void
expect_everywhere(const char *name, char c)
{
	char buf[64];
	Slice keys[2] = { key_of(name, buf), key_of(name, buf) };
	Status st[2];
	Entry e[2];
	Snapshot s;

	CHECK(expect(name, large(c)).expire_ms != 0);
	kvstore_begin_read(&s, 0);
	CHECK(kvstore_get_many(&s, keys, 2, e, st) == 2);
	for (int i = 0; i < 2; i++)
		CHECK(st[i] == ST_OK && e[i].expire_ms != 0 && slice_eq(e[i].value, large(c)));
	for (int how = 0; how < 4; how++)
		expect_in_scan(&s, keys[0], c, how & 1, how & 2);
	kvstore_end_read();
}

static void
flush_all(void)
{
	ask_for_flush();
	run_compactor();
}

/* The value is in the same memtable, in frozen ones, and in a value file. All versions are kept for snapshots. */
static void
values_stay(void)
{
	start_engine();
	write_one((Op){ .kind = OP_PUT, .value = large('a') }, "a");
	write_one((Op){ .kind = OP_PUT, .value = large('b') }, "b");
	touch_often("a", TOUCHES);
	expect_everywhere("a", 'a');
	ask_for_flush();
	touch_often("a", TOUCHES);
	expect_everywhere("a", 'a');
	CHECK(figure("memtable.frozen") == 1);
	run_compactor();
	expect_everywhere("a", 'a');
	for (int round = 0; round < 6; round++) { /* tables are merged, too */
		touch_often("a", 10);
		touch_often("b", 10);
		expect_everywhere("b", 'b');
		flush_all();
		expect_everywhere("a", 'a');
		expect_everywhere("b", 'b');
	}
	CHECK(figure("compaction.count") > 0);
	CHECK(figure("flush.bytes") < 3 * LARGE);
	CHECK(figure("values.bytes") < 3 * LARGE);
}

/* A merge puts small value files together. */
static void
value_is_moved_once(void)
{
	start_engine();
	write_one((Op){ .kind = OP_PUT, .value = large('a') }, "a");
	for (int round = 0; round < 20 && figure("values.relocated_bytes") == 0; round++) {
		touch_often("a", 10);
		flush_all();
	}
	CHECK(figure("values.relocated_bytes") == LARGE);
	expect_everywhere("a", 'a');
}

static Status
no_value_file(int fd, void *buf, size_t len, uint64_t off, size_t *got)
{
	CHECK(len < LARGE);
	return fs_posix.pread(fd, buf, len, off, got);
}

static void
values_are_not_read(void)
{
	FsOps ops = fs_posix;

	start_engine();
	write_one((Op){ .kind = OP_PUT, .value = large('a') }, "a");
	flush_all();
	ops.pread = no_value_file;
	fs = &ops;
	touch_often("a", 2);
	flush_all();
	write_one((Op){ .kind = OP_PUT, .condition = COND_ABSENT, .value = slice_str("not this") }, "a");
	fs = &fs_posix;
	expect_everywhere("a", 'a');
}

/* The tables have the value among their keys, or the setting changes before the flush. */
static void
threshold_changes(void)
{
	start_engine();
	config.blob_threshold = 0;
	write_one((Op){ .kind = OP_PUT, .value = large('a') }, "a");
	flush_all();
	config.blob_threshold = 1024;
	write_one((Op){ .kind = OP_PUT, .value = large('b') }, "b");
	touch_often("a", TOUCHES);
	touch_often("b", TOUCHES);
	expect_everywhere("a", 'a');
	config.blob_threshold = 0;
	flush_all();
	expect_everywhere("a", 'a');
	expect_everywhere("b", 'b');
	CHECK(figure("flush.bytes") < 6 * LARGE);
}

/* A touch sees the state before its group. */
static void
put_and_touch(void)
{
	Buf body = { 0 };

	start_engine();
	for (int in_tables = 0; in_tables < 2; in_tables++) {
		write_one((Op){ .kind = OP_PUT, .value = large('1') }, "a");
		if (in_tables)
			flush_all();
		add(&body, (Op){ .kind = OP_PUT, .value = large('2') }, "a");
		add(&body, (Op){ .kind = OP_TOUCH, .flags = OP_TTL, .ttl_ms = 1000000 }, "a");
		commit(&body, 2);
		expect_everywhere("a", '1');
		flush_all();
		expect_everywhere("a", '1');
	}
}

static void
child_values_stay(void **state)
{
	(void) state;
	run_child(values_stay);
}

static void
child_values_are_not_read(void **state)
{
	(void) state;
	run_child(values_are_not_read);
}

static void
child_value_is_moved_once(void **state)
{
	(void) state;
	run_child(value_is_moved_once);
}

static void
child_threshold_changes(void **state)
{
	(void) state;
	run_child(threshold_changes);
}

static void
child_put_and_touch(void **state)
{
	(void) state;
	run_child(put_and_touch);
}

static void
child_touches(void **state)
{
	(void) state;
	run_child(touches);
}

static void
child_checks(void **state)
{
	(void) state;
	run_child(checks);
}

static void
child_large_values(void **state)
{
	(void) state;
	run_child(large_values);
}

/* What nodes stop at is not sound. */
static void
sound(void **state)
{
	Slice key = slice_of("\1k", 2);
	uint8_t version[8] = { 1 };

	(void) state;
	assert_true(op_is_sound(&(Op){ .kind = OP_CHECK, .key = key, .condition = COND_ABSENT }));
	assert_false(op_is_sound(&(Op){ .kind = OP_CHECK, .key = key }));
	assert_false(op_is_sound(&(Op){ .kind = OP_CHECK, .key = key, .condition = COND_ABSENT, .value = key }));
	assert_true(op_is_sound(&(Op){ .kind = OP_TOUCH, .key = key, .flags = OP_TTL | OP_AT }));
	assert_true(op_is_sound(
		&(Op){ .kind = OP_TOUCH, .key = key, .condition = COND_VERSION, .expected = slice_of(version, 8) }));
	assert_false(op_is_sound(&(Op){ .kind = OP_TOUCH, .key = key, .flags = OP_KEEP_TTL }));
	assert_false(op_is_sound(&(Op){ .kind = OP_PUT, .key = key, .flags = OP_AT }));
	assert_false(op_is_sound(&(Op){ .kind = OP_PUT, .key = key, .flags = OP_AT | OP_TTL | OP_KEEP_TTL }));
	assert_false(op_is_sound(&(Op){ .kind = OP_DELETE, .key = key, .flags = OP_AT | OP_TTL }));
	assert_true(op_is_sound(&(Op){ .kind = OP_PUT, .key = slice_of("\20k", 2) }));
	assert_false(op_is_sound(&(Op){ .kind = OP_PUT, .key = slice_of("\21k", 2) }));
	assert_true(
		op_is_sound(&(Op){ .kind = OP_DELETE_RANGE, .key = slice_of("\2", 1), .value = slice_of("\3", 1) }));
	assert_false(
		op_is_sound(&(Op){ .kind = OP_DELETE_RANGE, .key = slice_of("\1", 1), .value = slice_of("\3", 1) }));
	assert_false(
		op_is_sound(&(Op){ .kind = OP_DELETE_RANGE, .key = slice_of("\0", 1), .value = slice_of("\1", 1) }));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(sound),
		cmocka_unit_test_setup_teardown(child_touches, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(child_checks, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(child_large_values, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(child_values_stay, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(child_values_are_not_read, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(child_value_is_moved_once, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(child_threshold_changes, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(child_put_and_touch, engine_test_setup, engine_test_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
