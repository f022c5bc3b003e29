/*
 * test_attributes.c - attributes of entries: who sets them, who keeps them, and that they survive the way to disk.
 */
#include "lease_test.h"

#include "../../../lib/seed.h"
#include "backend/string_range.h"
#include "port/fs.h"
#include "storage/sstable.h"

#define LARGE 100000 /* a value that goes into a value file */

static Op
counted_op(int letter, const char *value)
{
	Op op = put_op(letter, value);

	op.flags = OP_COUNTED;
	return op;
}

static Op
touch_op(int letter, uint64_t expire_ms)
{
	return (Op){ .kind = OP_TOUCH,
				 .key = key(letter),
				 .flags = expire_ms != 0 ? OP_TTL | OP_AT : 0,
				 .ttl_ms = expire_ms };
}

static void
counted_puts_count(void)
{
	Op two[] = { counted_op('a', "1"), counted_op('b', "1") };
	uint64_t revision, plain;
	Entry e;

	start_lease_node();
	revision = write_group(two, 2).version;
	e = entry_at(key('b'));
	CHECK(e.version == revision + 1 && entry_revision(&e) == revision && has_attributes('b', revision, 1, 0));
	must_write(two[1]);
	CHECK(has_attributes('b', revision, 2, 0));

	plain = must_write(put_op('b', "plain"));
	e = entry_at(key('b'));
	CHECK(!e.has_attributes && entry_created(&e) == plain && entry_counter(&e) == 1);
	must_write(two[1]);
	CHECK(has_attributes('b', plain, 2, 0));

	must_write((Op){ .kind = OP_DELETE, .key = key('b') });
	revision = must_write(two[1]);
	CHECK(has_attributes('b', revision, 1, 0));

	must_write(touch_op('b', kvstore_applied_time() + TTL_MS));
	pass_time(TTL_MS);
	revision = must_write(two[1]);
	CHECK(has_attributes('b', revision, 1, 0));
}

static Status
check_in_txn(Txn *t, void *arg)
{
	WriteOutcome out = { 0 };

	KV_TRY(txn_do(t, arg, &out));
	return out.status;
}

/* By the log, and by a transaction. */
static bool
is_created_at(int letter, uint64_t revision)
{
	uint8_t expected[8] = { 0 };
	Op op = {
		.kind = OP_CHECK, .condition = COND_CREATED, .key = key(letter), .expected = slice_of(expected, 8)
	};
	Status st;

	put_u64(expected, revision);
	st = write_group(&op, 1).status;
	CHECK(st == ST_OK || st == ST_CONDITION_FAILED);
	CHECK(op_txn(&client, WAIT_MS, check_in_txn, &op, NULL) == st);
	return st == ST_OK;
}

static void
the_condition_created(void)
{
	uint64_t first, second;

	start_lease_node();
	CHECK(!is_created_at('a', 0));
	first = must_write(counted_op('a', "1"));
	second = must_write(counted_op('a', "2"));
	CHECK(is_created_at('a', first) && !is_created_at('a', second));
	second = must_write(put_op('a', "3"));
	CHECK(!is_created_at('a', first) && is_created_at('a', second));
}

/* The same writes must keep attributes on each way into the log. */
static void
keeps_attributes(void (*write)(Op op))
{
	uint64_t lease = grant(0), created = must_write(leased_op('a', "1", lease));
	Op keep = put_op('a', "7");

	keep.flags = OP_KEEP_TTL;
	write(incr_op('a'));
	CHECK(is_stored('a', "2") && has_attributes('a', created, 2, lease));
	write(keep);
	CHECK(is_stored('a', "7") && has_attributes('a', created, 3, lease));
	write(touch_op('a', 0));
	CHECK(has_attributes('a', created, 4, lease));
	write(touch_op('a', FAR_MS));
	CHECK(has_attributes('a', created, 5, 0) && stored('a').expire_ms == FAR_MS);
	write(incr_op('a'));
	CHECK(is_stored('a', "8") && has_attributes('a', created, 6, 0) && stored('a').expire_ms == FAR_MS);
	write(leased_op('a', "9", lease));
	CHECK(has_attributes('a', created, 7, lease) && stored('a').expire_ms == 0);
	write(counted_op('a', "10"));
	CHECK(has_attributes('a', created, 8, 0));
	write(put_op('a', "1"));
	write(incr_op('a'));
	CHECK(!entry_at(key('a')).has_attributes);
}

static void
write_by_apply(Op op)
{
	must_write(op);
}

static void
write_by_txn(Op op)
{
	MUST(op_txn(&client, WAIT_MS, check_in_txn, &op, NULL));
}

static void
write_by_busy_node(Op op)
{
	WriteOptions o = { .ack = ACK_QUORUM, .timeout_ms = WAIT_MS };

	buf_clear(&client.out);
	MUST(op_write_begin(&client, &o));
	MUST(op_write_add(&client, &op));
	MUST(op_write_end(&client, &o, 0));
	MUST(op_write_commit(&client, true));
	commit_tail();
	(void) delegate_send(kvstore_applied(), wal_commit(), wal_generation(), 1000);
}

static void
apply_keeps_attributes(void)
{
	start_lease_node();
	keeps_attributes(write_by_apply);
}

static void
transactions_keep_attributes(void)
{
	start_lease_node();
	keeps_attributes(write_by_txn);
}

static void
busy_nodes_keep_attributes(void)
{
	start_lease_node();
	make_node_busy();
	keeps_attributes(write_by_busy_node);
}

/* Any operation, also with a type, attributes or a lease. */
static Op
draw_any_op(uint64_t seed, int letter, uint64_t lease, uint8_t version[8])
{
	uint32_t kind = draw(&seed, 5);
	Op op;

	put_u64(version, stored(letter).version);
	op = draw_op(&seed, letter, version);
	if (op.kind == OP_PUT && kind == 0 && op.flags == 0)
		op_set_lease(&op, lease);
	else if (op.kind == OP_PUT && kind < 3)
		op.flags |= kind == 1 ? OP_TYPED : OP_COUNTED;
	return op;
}

/* The key 'A' gets through apply what 'a' gets through txn_do(). */
static void
apply_and_transactions_leave_the_same_entry(void)
{
	uint64_t seed = seed_or(1) << 32, lease;

	CHECK(fflush(stdout) == 0);
	start_lease_node();
	lease = grant(0);
	for (uint64_t round = 0; round < 1500; round++) {
		uint8_t version[2][8];
		Op op = draw_any_op(seed + 100 * round, 'a', lease, version[0]);
		Op same = draw_any_op(seed + 100 * round, 'A', lease, version[1]);
		Found applied;
		Entry e;

		CHECK(op_txn(&client, WAIT_MS, check_in_txn, &op, NULL) == write_group(&same, 1).status);
		applied = stored('A');
		CHECK(is_stored('a', applied.text) && stored('a').expire_ms == applied.expire_ms);
		if (applied.version == 0)
			continue;
		e = entry_at(key('A'));
		CHECK(entry_at(key('a')).has_attributes == e.has_attributes);
		CHECK(!e.has_attributes ||
			  has_attributes('a', entry_at(key('a')).attributes.created, entry_counter(&e), entry_lease(&e)));
	}
}

static Status
append_and_look(Txn *t, void *arg)
{
	OpenString s;

	KV_TRY(op_string_open(txn_client(t), key('a'), &s));
	KV_TRY(op_string_patch(&s, CAUSE_APPEND, s.length + 1, &(StringPatch){ s.length, slice_str("0") }, 1));
	return txn_get(t, key('a'), arg);
}

static void
attributes_come_from_the_tail(void)
{
	uint64_t created, lease;
	Entry seen;

	start_lease_node();
	created = insert_op(counted_op('a', "1"));
	insert_op(incr_op('a'));
	MUST(op_txn(&client, WAIT_MS, append_and_look, &seen, NULL));
	CHECK(entry_created(&seen) == created && is_stored('a', "20") && has_attributes('a', created, 3, 0));

	/* Only apply knows whether the lease lives. */
	lease = grant(0);
	insert_op(leased_op('a', "5", lease + 1));
	MUST(op_txn(&client, WAIT_MS, append_and_look, &seen, NULL));
	CHECK(is_stored('a', "200") && has_attributes('a', created, 4, 0));
	insert_op(leased_op('a', "5", lease));
	MUST(op_txn(&client, WAIT_MS, append_and_look, &seen, NULL));
	CHECK(entry_lease(&seen) == lease && is_stored('a', "50") && has_attributes('a', created, 6, lease));
}

static uint64_t
content_hash(void)
{
	uint64_t hash, entries;

	MUST(kvstore_hash_all(&hash, &entries));
	return hash;
}

/* The highest format among the table files. */
static uint32_t
table_format(void)
{
	uint32_t highest = 0;

	for (uint64_t number = 0; number < 100; number++) {
		char path[FS_PATH_MAX];
		uint8_t format[4];
		FILE *f;

		table_path(number, path, sizeof path);
		f = fopen(path, "rb");
		if (f == NULL)
			continue;
		CHECK(fseek(f, -16, SEEK_END) == 0 && fread(format, 4, 1, f) == 1 && fclose(f) == 0);
		highest = get_u32(format) > highest ? get_u32(format) : highest;
	}
	return highest;
}

static void
attributes_reach_the_tables(void)
{
	static char large[LARGE + 1];
	uint64_t lease, created, hash;
	Op ops[3];

	start_lease_node();
	lease = grant(UINT64_MAX);
	must_write(put_op('p', "plain"));
	flush_and_compact();
	CHECK(table_format() == 2);

	memset(large, 'x', LARGE);
	ops[0] = counted_op('a', "small");
	ops[1] = leased_op('b', large, lease);
	ops[2] = counted_op('c', large);
	created = write_group(ops, 3).version;
	must_write(touch_op('c', FAR_MS)); /* it shares the value within the memtable */
	hash = content_hash();
	flush_and_compact();
	CHECK(table_format() == 3 && content_hash() == hash);
	CHECK(has_attributes('a', created, 1, 0) && has_attributes('b', created, 1, lease));
	CHECK(has_attributes('c', created, 2, 0) && stored('c').expire_ms == FAR_MS);
	CHECK(entry_at(key('b')).attributes.distance == 1 && !entry_at(key('p')).has_attributes);

	must_write(touch_op('b', 0)); /* its value stays in the value file */
	CHECK(has_attributes('b', created, 2, lease));
	flush_and_compact();
	CHECK(has_attributes('b', created, 2, lease) && entry_at(key('b')).value.len == LARGE);
}

#define CASES(X)                                                                                             \
	X(counted_puts_count)                                                                                    \
	X(the_condition_created)                                                                                 \
	X(apply_keeps_attributes)                                                                                \
	X(transactions_keep_attributes)                                                                          \
	X(busy_nodes_keep_attributes)                                                                            \
	X(apply_and_transactions_leave_the_same_entry)                                                           \
	X(attributes_come_from_the_tail)                                                                         \
	X(attributes_reach_the_tables)
RUN_CASES(CASES)
