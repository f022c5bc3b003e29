/*
 * test_shard_copy.c - the data of a range that moves: what a source gives of it, and what a target makes of that.
 *
 * The range is all keys from g to p. At the source it belongs to shard 1, at the target it comes from there.
 */
#include "../../lib/cut.h"
#include "engine_test.h"
#include "storage/history.h"
#include "storage/level.h"
#include "storage/range.h"
#include "storage/shard_copy.h"
#include "storage/part_keys.h"
#include "../../../storage/move/shard_internal.h"

#define MOVE 7
#define FAR_MS 86400000 /* of a deadline that no test sees */

static MoveStep
step_of(StepKind kind, uint64_t attempt, uint64_t position)
{
	return (MoveStep){ .kind = kind,
					   .other = kind == STEP_COMING ? 1 : 2,
					   .move = MOVE,
					   .attempt = attempt,
					   .position = position,
					   .start = cut("g"),
					   .end = cut("p") };
}

static uint64_t
step(StepKind kind, uint64_t attempt, uint64_t position)
{
	MoveStep s = step_of(kind, attempt, position);
	uint64_t at;

	MUST(kvstore_shard_step(wal_generation(), &s, 1000, &at));
	return at;
}

static const OwnedRange *
moving(void)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	return &o->range[ownership_find(o, slice_of(NULL, 0), slice_str("g"))];
}

/* A shard that has everything, or nothing. */
static void
start_shard(uint16_t id, bool all)
{
	static Ownership o;
	Lsn end;

	start_engine();
	kvstore_set_level(LEVEL_NEWEST);
	MUST(history_insert_beginning(wal_generation(), &end));
	ownership_init(&o, id, PLACEMENT_ORDERED, all);
	MUST(kvstore_shard_found(wal_generation(), &o, 1000));
}

static Slice
user_key(const char *key)
{
	static char room[8][64];
	static int next;
	char *k = room[next++ % 8];

	snprintf(k, sizeof room[0], "\1%s", key);
	return slice_str(k);
}

static void
put(const char *key, const char *value)
{
	write_op(&(Op){ .kind = OP_PUT, .key = user_key(key), .value = slice_str(value) });
}

static void
put_ttl(const char *key, uint64_t ttl_ms)
{
	write_op(&(Op){ .kind = OP_PUT,
					.key = user_key(key),
					.value = slice_str("brief"),
					.flags = OP_TTL,
					.ttl_ms = ttl_ms });
}

static void
del(const char *key)
{
	write_op(&(Op){ .kind = OP_DELETE, .key = user_key(key) });
}

static void
del_range(const char *start, const char *end)
{
	write_op(&(Op){ .kind = OP_DELETE_RANGE, .key = user_key(start), .value = user_key(end) });
}

static void
pass_time(uint64_t ms)
{
	MUST(kvstore_advance_time(kvstore_applied_time() + ms));
}

/* Nothing older than now is preserved for anybody; then everything is compacted. */
static void
compact_all(void)
{
	uint32_t ms;

	for (int i = 0; i < 2; i++)
		MUST(kvstore_walwriter_step(&ms));
	ask_for_flush();
	run_compactor();
	atomic_fetch_add(&kvs->compact_wanted, 1);
	run_compactor();
}

/* ---- the source */

static CopyAsk
ask_of(uint64_t attempt, uint64_t since, uint64_t ranges)
{
	return (CopyAsk){ .move = MOVE,
					  .attempt = attempt,
					  .since = since,
					  .ranges = ranges,
					  .most = 1 << 20,
					  .wait_ms = 1000,
					  .start = cut("g"),
					  .end = cut("p") };
}

static void
add_text(char *text, size_t size, const Op *op)
{
	size_t len = strlen(text);
	int key = (int) op->key.len - 1, value = (int) op->value.len;
	const char *k = (const char *) op->key.data + 1, *v = (const char *) op->value.data;

	CHECK((op->flags & OP_GROUPED) != 0);
	if (len > 0)
		text[len++] = ' ';
	if (op->kind == OP_DELETE_RANGE)
		snprintf(text + len, size - len, "%.*s..%.*s", key, k, value - 1, v + 1);
	else if (op->kind == OP_DELETE)
		snprintf(text + len, size - len, "-%.*s", key, k);
	else
		snprintf(text + len, size - len, "%.*s=%.*s%s", key, k, value < 8 ? value : 8, v,
				 (op->flags & OP_AT) != 0 ? "!" : "");
}

/* What a page brings: key=value, with a ! if there is a deadline; -deleted; start..end of range deletions. */
static const char *
page(const CopyAsk *ask, CopyPage *out)
{
	static char text[4096];
	static Buf bytes;
	Reader r;
	Op op;

	text[0] = '\0';
	buf_clear(&bytes);
	MUST(shard_read_page(ask, &bytes));
	MUST(copy_page_decode(out, slice_buf(&bytes)));
	r = reader_of(out->ops.data, out->ops.len);
	for (uint32_t i = 0; i < out->count; i++) {
		MUST(op_decode(&r, &op));
		add_text(text, sizeof text, &op);
	}
	CHECK(reader_left(&r) == 0);
	return text;
}

/* Both by what the log names and by walking. */
static void
expect_page(const CopyAsk *ask, const char *want)
{
	uint64_t recent = shard_recent_log;

	for (int way = 0; way < 2; way++) {
		CopyPage p;
		const char *got;

		shard_recent_log = way == 0 ? recent : 0;
		got = page(ask, &p);
		if (strcmp(got, want) != 0) {
			fprintf(stderr, "a page brings (way %d) \"%s\", wanted: \"%s\"\n", way, got, want);
			abort();
		}
		CHECK(!p.more && p.at == kvstore_applied() && p.ranges == p.at);
	}
	shard_recent_log = recent;
}

static void
what_is_there_then_what_changes(void)
{
	CopyAsk all, changes;
	uint64_t keep, since;

	start_shard(1, true);
	put("f", "no");
	put("g", "1");
	put("h", "1");
	put("h", "2");
	put("i", "1");
	put_ttl("j", FAR_MS);
	put_ttl("k", 1000);
	put("l", "1");
	put("p", "no");
	del("i");
	pass_time(2000);
	ask_for_flush();
	run_compactor();
	keep = step(STEP_OUT, 5, 0);
	CHECK(moving()->keep == keep);
	all = ask_of(5, 0, keep);
	expect_page(&all, "g=1 h=2 j=brief! l=1");

	since = kvstore_applied();
	changes = ask_of(5, since, since);
	expect_page(&changes, "");
	put("a", "no");
	put("h", "3");
	del("l");
	put_ttl("m", 1000);
	put_ttl("n", FAR_MS);
	del_range("a", "h");
	del_range("k", "z");
	put("n", "after");
	pass_time(2000);
	expect_page(&changes, "g..h k..p h=3 n=after");
	changes.ranges = kvstore_applied(); /* the target has them */
	expect_page(&changes, "h=3 n=after");
	put_ttl("m", 1000);
	del("o");
	pass_time(2000);
	expect_page(&changes, "h=3 -m n=after -o");
}

/* Page by page; a value that is larger than a page comes alone. */
static void
pages_are_bounded(void)
{
	static uint8_t large[3 << 20];
	CopyProgress p = { 0 };
	CopyAsk ask;
	CopyPage got;
	uint64_t keep;
	int pages = 0;

	memset(large, 'x', sizeof large);
	start_shard(1, true);
	put("h", "1");
	write_op(&(Op){ .kind = OP_PUT, .key = user_key("i"), .value = slice_of(large, sizeof large) });
	put("j", "1");
	ask_for_flush();
	run_compactor(); /* it is in a file of its own now */
	keep = step(STEP_OUT, 5, 0);
	copy_begin(&p, MOVE, keep);
	copy_pass(&p, 0);
	ask = ask_of(5, 0, 0);
	for (; copy_goes_on(&p); pages++) {
		static const char *const want[] = { "h=1", "i=xxxxxxxx", "j=1" };

		copy_ask(&p, &ask);
		CHECK(pages < 3 && strcmp(page(&ask, &got), want[pages]) == 0);
		CHECK(got.more == (pages < 2));
		MUST(copy_got(&p, &got));
	}
	CHECK(pages == 3 && p.copied && p.since >= keep);
	copy_free(&p);
}

/* What the target has no entries of, it needs no range deletions for: a long first pass does not fill its list. */
static void
range_deletions_of_what_is_there(void)
{
	CopyAsk ask = ask_of(5, 0, 0);

	start_shard(1, true);
	put("h", "1");
	put("k", "1");
	put("m", "1");
	ask.ranges = step(STEP_OUT, 5, 0);
	del_range("a", "gz"); /* nothing of the range is there yet, but it begins below it */
	del_range("i", "l");
	del_range("n", "o");
	expect_page(&ask, "h=1 m=1");
	ask.last = slice_str("j");
	expect_page(&ask, "g..gz i..j m=1");
	ask.since = ask.ranges;
	expect_page(&ask, "g..gz i..l n..o");
}

/* A copy leaves some of the list to clients. */
static void
range_deletions_of_clients(void)
{
	char from[16], to[16];
	uint32_t n;

	start_shard(1, true);
	for (n = 0; kvstore_shard_admits(); n++) {
		snprintf(from, sizeof from, "m%05u", n);
		snprintf(to, sizeof to, "m%05u", n + 1);
		put(from, "v");
		del_range(from, to);
	}
	CHECK(n > 0 && n < kvstore_ranges_max());
	MUST(kvstore_admit_ranges(kvstore_ranges_max() / 4, 0));
}

/* More than one record takes: they come first, without entries. */
static void
many_range_deletions(void)
{
	CopyProgress p = { 0 };
	CopyAsk ask = ask_of(5, 0, 0);
	CopyPage got;
	uint32_t ranges = 0;
	int pages = 0;

	start_shard(1, true);
	put("h", "1");
	copy_begin(&p, MOVE, step(STEP_OUT, 5, 0));
	copy_pass(&p, 0);
	copy_ask(&p, &ask);
	CHECK(strcmp(page(&ask, &got), "h=1") == 0);
	MUST(copy_got(&p, &got));
	for (int i = 0; i < 150; i++) {
		char from[16], to[16];

		snprintf(from, sizeof from, "m%03d", i);
		snprintf(to, sizeof to, "m%03d", i + 1);
		del_range(from, to);
	}
	put("m000", "new");
	copy_pass(&p, kvstore_applied());
	for (; copy_goes_on(&p); pages++) {
		const char *text;

		copy_ask(&p, &ask);
		text = page(&ask, &got);
		CHECK((strstr(text, "m000=new") != NULL) == !got.more);
		ranges += got.more ? got.count : got.count - 1;
		MUST(copy_got(&p, &got));
	}
	CHECK(pages == 3 && ranges == 150);
	copy_free(&p);
}

static void
only_by_the_attempt_that_copies(void)
{
	Buf out = { 0 };
	CopyAsk ask = ask_of(5, 0, 0);
	uint64_t keep;

	start_shard(1, true);
	CHECK(shard_read_page(&ask, &out) == ST_TIMEOUT); /* as on a node that is behind */
	keep = step(STEP_OUT, 5, 0);
	CHECK(shard_read_page(&ask, &out) == ST_CONDITION_FAILED); /* range deletions before are not kept */
	ask = ask_of(5, 0, keep);
	MUST(shard_read_page(&ask, &out));
	ask.attempt = 4;
	CHECK(shard_read_page(&ask, &out) == ST_CONDITION_FAILED);
	ask.attempt = 6;
	CHECK(shard_read_page(&ask, &out) == ST_TIMEOUT);
	ask = ask_of(5, keep - 1, keep);
	CHECK(shard_read_page(&ask, &out) == ST_CONDITION_FAILED);
	ask = ask_of(5, 0, keep);
	ask.end = cut("o");
	CHECK(shard_read_page(&ask, &out) == ST_CONDITION_FAILED);
	ask.end = cut("p");
	ask.least = kvstore_applied() + 8;
	ask.wait_ms = 10;
	CHECK(shard_read_page(&ask, &out) == ST_TIMEOUT);
	ask.least = 0;
	step(STEP_GONE, 5, step(STEP_FREEZE, 5, 0));
	CHECK(shard_read_page(&ask, &out) == ST_CONDITION_FAILED);
	buf_free(&out);
}

static uint64_t
tombstones(void)
{
	EntrySum sum;
	Snapshot s;
	uint32_t cuts;

	kvstore_begin_read(&s, 0);
	MUST(kvstore_estimate(user_key("a"), user_key("z"), false, &sum, &cuts));
	kvstore_end_read();
	return sum.tombstones;
}

/* Deletions, what has expired, and range deletions stay until the range is no longer copied; others go. */
static void
deletions_are_kept(void)
{
	CopyAsk ask;
	uint64_t keep;

	start_shard(1, true);
	put("a", "1");
	put("h", "1");
	put("i", "1");
	put("k", "1");
	keep = step(STEP_OUT, 5, 0);
	del("a");
	del("h");
	put_ttl("i", 1000);
	pass_time(2000);
	del_range("k", "l");
	compact_all();
	compact_all(); /* what expired before the last flush */
	CHECK(tombstones() == 2);
	ask = ask_of(5, keep, keep);
	expect_page(&ask, "k..l -h -i");
	step(STEP_KEEP, 5, kvstore_applied());
	compact_all();
	CHECK(tombstones() == 0);
	CHECK(shard_kept().from > keep);
}

/* ---- the target */

static Buf ops;
static uint32_t n_ops;

static void
begin_page(void)
{
	buf_clear(&ops);
	n_ops = 0;
}

static void
add(Op op)
{
	op.flags |= OP_GROUPED;
	MUST(op_encode(&ops, &op));
	n_ops++;
}

/* Put the page into the log; did it count? */
static bool
copy(uint64_t attempt, uint64_t source_version, uint64_t since)
{
	MoveStep s = step_of(STEP_COPY, attempt, 0);
	CopyPage p = { .version = source_version, .count = n_ops, .ops = slice_buf(&ops) };
	CopyProgress then = { .move = MOVE, .since = since, .ranges = since, .copied = true };
	uint64_t at, number;

	MUST(kvstore_shard_copy(wal_generation(), &s, &then, &p, 1000, NULL, &at));
	return moving()->state == RANGE_COMING && moving()->attempt == attempt &&
		   !ownership_version_low(shard_table(&number), &s, at);
}

static bool
has(const char *key, const char *value)
{
	Snapshot s;
	Entry e;
	Status st;
	bool same;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, user_key(key), &e);
	same = st == ST_OK && slice_eq(e.value, slice_str(value));
	kvstore_end_read();
	CHECK(st == ST_OK || st == ST_NOT_FOUND);
	return same;
}

static uint64_t
since_here(void)
{
	CopyProgress p = { 0 };
	uint64_t since;

	MUST(kvstore_shard_progress(MOVE, &p));
	since = p.move == MOVE ? p.since : 0;
	CHECK(p.move == MOVE || p.move == 0);
	copy_free(&p);
	return since;
}

static void
pages_count_for_the_newest_attempt(void)
{
	uint64_t a, b;

	start_shard(2, false);
	a = step(STEP_COMING, 0, 0);
	CHECK(moving()->state == RANGE_COMING && moving()->attempt == a && since_here() == 0);
	begin_page();
	add((Op){ .kind = OP_PUT, .key = user_key("h"), .value = slice_str("1") });
	add((Op){ .kind = OP_PUT, .key = user_key("i"), .value = slice_str("1") });
	CHECK(copy(a, 1, 100) && has("h", "1") && since_here() == 100);
	b = step(STEP_COMING, 0, 0);
	CHECK(b > a && since_here() == 100);
	begin_page();
	add((Op){ .kind = OP_DELETE_RANGE, .key = user_key("g"), .value = user_key("i") });
	add((Op){ .kind = OP_DELETE, .key = user_key("i") });
	add((Op){ .kind = OP_PUT, .key = user_key("g"), .value = slice_str("2") });
	CHECK(!copy(a, 1, 200) && has("h", "1") && has("i", "1") && since_here() == 100);
	CHECK(!copy(b, UINT64_C(1) << 40, 200) && has("h", "1") &&
		  since_here() == 100); /* its version would fall */
	CHECK(copy(b, 1, 200) && !has("h", "1") && !has("i", "1") && has("g", "2") && since_here() == 200);
	step(STEP_WIPE, a, 0);
	CHECK(has("g", "2"));
	step(STEP_WIPE, b, 0);
	CHECK(!has("g", "2") && since_here() == 0 && moving()->state == RANGE_COMING);
	CHECK(copy(b, 1, 300) && has("g", "2"));
	step(STEP_FORGET, 0, 0);
	CHECK(!has("g", "2") && since_here() == 0 && moving()->state == RANGE_NONE);
	CHECK(!copy(b, 1, 400) && !has("g", "2") && since_here() == 0);
}

static void
what_is_not_of_the_range_is_refused(void)
{
	MoveStep s;
	CopyProgress then = { .move = MOVE };
	CopyPage p = { .count = 1 };
	const Op bad[] = { { .kind = OP_PUT, .key = user_key("f") },
					   { .kind = OP_PUT, .key = user_key("p") },
					   { .kind = OP_INCR, .key = user_key("h"), .value = slice_of("12345678", 8) },
					   { .kind = OP_DELETE, .key = user_key("h"), .condition = COND_PRESENT },
					   { .kind = OP_DELETE_RANGE, .key = user_key("h"), .value = user_key("q") },
					   { .kind = OP_DELETE_RANGE, .key = user_key("a"), .value = user_key("h") } };
	uint64_t at;

	start_shard(2, false);
	s = step_of(STEP_COPY, step(STEP_COMING, 0, 0), 0);
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
		begin_page();
		add(bad[i]);
		p.ops = slice_buf(&ops);
		CHECK(kvstore_shard_copy(wal_generation(), &s, &then, &p, 1000, NULL, &at) == ST_BAD_REQUEST);
	}
	p.ops = slice_of("no operation", 12);
	CHECK(kvstore_shard_copy(wal_generation(), &s, &then, &p, 1000, NULL, &at) == ST_BAD_REQUEST);
	begin_page();
	p.ops = slice_buf(&ops);
	CHECK(kvstore_shard_copy(wal_generation(), &s, &then, &p, 1000, NULL, &at) ==
		  ST_BAD_REQUEST); /* it says one */
}

/* The source's clock may be ahead: what has expired there must not come back. */
static void
time_comes_along(void)
{
	MoveStep own;
	uint64_t a, at, now;

	start_shard(2, false);
	a = step(STEP_COMING, 0, 0);
	now = kvstore_applied_time();
	begin_page();
	add((Op){ .kind = OP_PUT, .key = user_key("h"), .flags = OP_TTL | OP_AT, .ttl_ms = now + 5000 });
	add((Op){ .kind = OP_PUT, .key = user_key("i"), .flags = OP_TTL | OP_AT, .ttl_ms = now + FAR_MS });
	CHECK(copy(a, 1, 100) && has("h", ""));
	own = step_of(STEP_OWN, a, 0);
	own.time = now + 5000;
	MUST(kvstore_shard_step(wal_generation(), &own, 1000, &at));
	CHECK(moving()->state == RANGE_OWNED && kvstore_applied_time() >= now + 5000 && since_here() == 0);
	CHECK(!has("h", "") && has("i", ""));
	own.time = now + FAR_MS; /* late */
	MUST(kvstore_shard_step(wal_generation(), &own, 1000, &at));
	CHECK(kvstore_applied_time() < now + FAR_MS);
}

/* Tables, then log: a start, or another node that gets both, goes on where this one was. */
static void
copy_some(void)
{
	uint64_t a;

	start_shard(2, false);
	a = step(STEP_COMING, 0, 0);
	begin_page();
	add((Op){ .kind = OP_PUT, .key = user_key("h"), .value = slice_str("1") });
	CHECK(copy(a, 1, 100));
	ask_for_flush();
	run_compactor();
	begin_page();
	add((Op){ .kind = OP_DELETE_RANGE, .key = user_key("h"), .value = user_key("i") });
	add((Op){ .kind = OP_PUT, .key = user_key("i"), .value = slice_str("2") });
	CHECK(copy(a, 1, 200));
}

static void
a_start_goes_on(void)
{
	open_engine();
	CHECK(has("h", "1") && since_here() == 100);
	MUST(kvstore_recover(false));
	MUST(kvstore_replay(true));
	CHECK(!has("h", "1") && has("i", "2") && since_here() == 200 && moving()->state == RANGE_COMING);
}

#define IN_CHILD(name)                                                                                       \
	static void test_##name(void **state)                                                                    \
	{                                                                                                        \
		(void) state;                                                                                        \
		run_child(name);                                                                                     \
	}

/* ---- collections */

/* The element with this one-letter name, of generation 9. */
static Slice
part_key(const char *key, const char *name)
{
	static Buf prefix, room[4];
	static int next;
	Buf *out = &room[next++ % 4];

	MUST(part_key_prefix(user_key(key), 9, &prefix));
	MUST(part_key_make(slice_buf(&prefix), PART_ELEMENT, slice_str(name), out));
	return slice_buf(out);
}

static void
put_part(const char *key, const char *name)
{
	write_op(&(Op){ .kind = OP_PUT, .key = part_key(key, name), .value = slice_str("v") });
}

static bool
has_part(const char *key, const char *name)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, part_key(key, name), &e);
	kvstore_end_read();
	return st == ST_OK;
}

static void
add_part_text(Buf *text, const Op *op)
{
	static Buf head;
	const char *sign = op->kind == OP_DELETE ? "-" : op->kind == OP_DELETE_RANGE ? ".." : "";
	PartKey part;

	if (!part_key_parse(op->key, &part)) {
		MUST(buf_printf(text, "%c%s ", op->key.data[1], (op->flags & OP_TYPED) != 0 ? "*" : ""));
		return;
	}
	MUST(part_head_key(op->key, &head));
	MUST(buf_printf(text, "%s%c/%c ", sign, head.data[1], part.name.data[0]));
}

/* A whole pass, one entry in each page. Its progress and its requests go through their bytes. */
static void
expect_pass(CopyProgress *p, const char *want)
{
	Buf text = { 0 }, bytes = { 0 }, stored = { 0 }, asked = { 0 };

	for (copy_pass(p, kvstore_applied()); copy_goes_on(p);) {
		CopyAsk ask = ask_of(5, 0, 0);
		CopyPage got;
		Reader r;
		Op op;

		ask.most = 1;
		copy_ask(p, &ask);
		bytes.len = stored.len = asked.len = 0;
		MUST(copy_ask_encode(&ask, &asked));
		MUST(copy_ask_decode(&ask, slice_buf(&asked)));
		MUST(shard_read_page(&ask, &bytes));
		MUST(copy_page_decode(&got, slice_buf(&bytes)));
		for (r = reader_of(got.ops.data, got.ops.len); reader_left(&r) > 0; add_part_text(&text, &op))
			MUST(op_decode(&r, &op));
		MUST(copy_got(p, &got));
		MUST(copy_progress_encode(p, &stored));
		MUST(copy_progress_decode(p, slice_buf(&stored)));
	}
	if (!slice_eq(slice_buf(&text), slice_str(want))) {
		fprintf(stderr, "a pass brings \"%.*s\", wanted: \"%s\"\n", (int) text.len, (const char *) text.data,
				want);
		abort();
	}
}

/* Rule K6 */
static void
parts_follow_their_keys(void)
{
	CopyProgress p = { 0 };

	start_shard(1, true);
	write_op(&(Op){ .kind = OP_PUT, .flags = OP_TYPED, .key = user_key("g"), .value = slice_str("head") });
	put("i", "1");
	for (const char *key = "f\0g\0o\0p\0"; *key != '\0'; key += 2) {
		put_part(key, "1");
		put_part(key, "2");
	}
	copy_begin(&p, MOVE, step(STEP_OUT, 5, 0));
	expect_pass(&p, "g* i g/1 g/2 o/1 o/2 ");
	write_op(&(Op){ .kind = OP_DELETE, .key = part_key("g", "1") });
	write_op(&(Op){ .kind = OP_DELETE_RANGE, .key = part_key("o", "1"), .value = part_key("o", "9") });
	put_part("g", "3");
	put_part("p", "3");
	put("h", "1");
	compact_all();
	compact_all();
	shard_recent_log = 0;
	expect_pass(&p, "..o/1 h -g/1 g/3 ");
	put_part("g", "4");
	shard_recent_log = 1 << 20;
	expect_pass(&p, "g/4 ");
}

static void
sweep_once(void)
{
	uint64_t before = figure("collection.sweeps"), nap_us = 0;

	while (figure("collection.sweeps") == before) {
		MUST(sweeper_step(&nap_us));
		clock_nap_us(1000);
	}
}

/* Rules K2 and K6. The head of a part that has come may still be on its way. */
static void
parts_that_come_are_not_swept(void)
{
	static Ownership o;
	Cut start = cut("p"), end = { 0 };
	uint64_t attempt;

	start_engine();
	kvstore_set_level(LEVEL_NEWEST);
	ownership_init(&o, 2, PLACEMENT_ORDERED, false);
	CHECK(ownership_assign(&o, &start, &end, true, 0));
	MUST(kvstore_shard_found(wal_generation(), &o, 1000));
	attempt = step(STEP_COMING, 0, 0);
	put_part("h", "1");
	put_part("q", "1");
	sweep_once();
	CHECK(has_part("h", "1") && !has_part("q", "1"));
	put_part("p", "1");
	step(STEP_WIPE, attempt, 0);
	CHECK(!has_part("h", "1") && has_part("p", "1"));
}

IN_CHILD(parts_follow_their_keys)
IN_CHILD(parts_that_come_are_not_swept)
IN_CHILD(what_is_there_then_what_changes)
IN_CHILD(pages_are_bounded)
IN_CHILD(many_range_deletions)
IN_CHILD(range_deletions_of_what_is_there)
IN_CHILD(range_deletions_of_clients)
IN_CHILD(only_by_the_attempt_that_copies)
IN_CHILD(deletions_are_kept)
IN_CHILD(pages_count_for_the_newest_attempt)
IN_CHILD(what_is_not_of_the_range_is_refused)
IN_CHILD(time_comes_along)

static void
test_progress_is_there_after_a_start(void **state)
{
	(void) state;
	run_child(copy_some);
	run_child(a_start_goes_on);
}

#define CASE(f) cmocka_unit_test_setup_teardown(test_##f, engine_test_setup, engine_test_teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = { CASE(what_is_there_then_what_changes),
										CASE(pages_are_bounded),
										CASE(many_range_deletions),
										CASE(range_deletions_of_what_is_there),
										CASE(range_deletions_of_clients),
										CASE(only_by_the_attempt_that_copies),
										CASE(deletions_are_kept),
										CASE(pages_count_for_the_newest_attempt),
										CASE(what_is_not_of_the_range_is_refused),
										CASE(time_comes_along),
										CASE(parts_follow_their_keys),
										CASE(parts_that_come_are_not_swept),
										CASE(progress_is_there_after_a_start) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
