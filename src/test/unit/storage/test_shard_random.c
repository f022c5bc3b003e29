/*
 * test_shard_random.c - a range is copied from one engine to another while it is written to at random: both have the
 * same in the end.
 *
 * Each engine has a process and a directory of its own. The target asks for pages as a mover does; between two of them
 * the source writes, deletes, flushes and compacts. A run is a function of its seed.
 */
#include "../../lib/seed.h"
#include "engine_test.h"
#include "storage/history.h"
#include "storage/level.h"
#include "storage/range.h"
#include "storage/shard_copy.h"
#include "../../../storage/move/shard_internal.h"

#define MOVE 7
#define ATTEMPT 5 /* the source believes anything */
#define KEYS 60   /* one letter each; those from START up to END move */
#define START 'G'
#define END 'f'
#define ROUNDS 6
#define RUNS 5
#define PAGE 300 /* bytes */

static Prng rng;
static int ask_pipe[2], page_pipe[2];

static Cut
cut(char c)
{
	return (Cut){ .len = 1, .bytes = { (uint8_t) c } };
}

static void
start_shard(const char *where, uint16_t id, bool all)
{
	static Ownership o;
	Lsn end;

	CHECK(mkdir(where, 0700) == 0 && chdir(where) == 0);
	start_engine();
	kvstore_set_level(LEVEL_NEWEST);
	MUST(history_insert_beginning(wal_generation(), &end));
	ownership_init(&o, id, PLACEMENT_ORDERED, all);
	MUST(kvstore_shard_found(wal_generation(), &o, 1000));
}

static MoveStep
step_of(StepKind kind, uint64_t attempt)
{
	return (MoveStep){
		.kind = kind, .other = 3, .move = MOVE, .attempt = attempt, .start = cut(START), .end = cut(END)
	};
}

static uint64_t
step(StepKind kind, uint64_t attempt, uint64_t position)
{
	MoveStep s = step_of(kind, attempt);
	uint64_t at;

	s.position = position;
	MUST(kvstore_shard_step(wal_generation(), &s, 1000, &at));
	return at;
}

/* ---- messages: a length, the bytes */

static void
transfer(int fd, uint8_t *p, size_t len, bool out)
{
	while (len > 0) {
		ssize_t n = out ? write(fd, p, len) : read(fd, p, len);

		CHECK(n > 0);
		p += n;
		len -= (size_t) n;
	}
}

static void
send_bytes(int fd, Buf *b)
{
	uint8_t len[8];

	put_u64(len, b->len);
	transfer(fd, len, sizeof len, true);
	transfer(fd, b->data, b->len, true);
}

static void
receive(int fd, Buf *b)
{
	uint8_t len[8];

	transfer(fd, len, sizeof len, false);
	buf_clear(b);
	MUST(buf_reserve(b, (size_t) get_u64(len)));
	b->len = (size_t) get_u64(len);
	transfer(fd, b->data, b->len, false);
}

/* All live entries of the range, as bytes. */
static void
contents(Buf *out)
{
	uint8_t start[] = { KEYSPACE_USER, START }, end[] = { KEYSPACE_USER, END };
	Snapshot s;
	Scan *sc;
	Entry e;
	Status st;

	buf_clear(out);
	kvstore_begin_read(&s, 0);
	MUST(kvstore_scan_open(&s, slice_of(start, 2), slice_of(end, 2), false, false, false, &sc));
	while ((st = kvstore_scan_next(sc, &e)) == ST_OK)
		MUST(buf_printf(out, "%c=%zu:%.*s,%llu ", e.key.data[1], e.value.len,
						e.value.len < 9 ? (int) e.value.len : 9, (const char *) e.value.data,
						(unsigned long long) e.expire_ms));
	CHECK(st == ST_NOT_FOUND);
	kvstore_scan_close(sc);
	kvstore_end_read();
}

/* ---- the source */

static void
write_some(void)
{
	static char value[3000];
	uint8_t key[] = { KEYSPACE_USER, (uint8_t) ('A' + prng_below(&rng, KEYS)) }, end[2] = { KEYSPACE_USER };
	Op op = { .kind = OP_PUT, .key = slice_of(key, 2) };
	static uint64_t serial;

	memset(value, 'x', sizeof value);
	switch (prng_below(&rng, 10)) {
	case 0:
	case 1:
	case 2:
		op.kind = OP_DELETE;
		break;
	case 3:
		end[1] = (uint8_t) (key[1] + 1 + prng_below(&rng, 6));
		op.kind = OP_DELETE_RANGE;
		op.value = slice_of(end, 2);
		break;
	case 4:
	case 5:
		op.flags = OP_TTL;
		op.ttl_ms = 1 + prng_below(&rng, 100000);
		/* fall through */
	default:
		op.value = slice_of(value, 8 + (prng_below(&rng, 5) == 0 ? prng_below(&rng, 2900) : 0));
		put_u64((uint8_t *) value, ++serial * UINT64_C(0x0101010101) | UINT64_C(0x4040404040404040));
		break;
	}
	write_op(&op);
}

static void
disturb(bool calm)
{
	uint32_t ms;

	for (uint64_t n = calm ? 0 : prng_below(&rng, 12); n > 0; n--)
		write_some();
	if (prng_below(&rng, 4) == 0)
		MUST(kvstore_advance_time(kvstore_applied_time() + prng_below(&rng, 60000)));
	for (int i = 0; i < 2; i++)
		MUST(kvstore_walwriter_step(&ms));
	if (prng_below(&rng, 3) == 0)
		ask_for_flush();
	if (prng_below(&rng, 4) == 0)
		atomic_fetch_add(&kvs->compact_wanted, 1);
	run_compactor();
}

/* An empty ask: the end; the answer is what the source has, and its log time. */
static void
source(void)
{
	Buf ask = { 0 }, page = { 0 };
	uint8_t out[8];

	start_shard("source", 1, true);
	for (int i = 0; i < 200; i++)
		write_some();
	put_u64(out, step(STEP_OUT, ATTEMPT, 0));
	transfer(page_pipe[1], out, sizeof out, true);
	for (;;) {
		CopyAsk a;

		receive(ask_pipe[0], &ask);
		if (ask.len == 0)
			break;
		MUST(copy_ask_decode(&a, slice_buf(&ask)));
		disturb(a.most != PAGE); /* nobody writes in the last round */
		shard_recent_log = prng_below(&rng, 2) * (UINT64_C(4) << 20);
		buf_clear(&page);
		MUST(shard_read_page(&a, &page));
		send_bytes(page_pipe[1], &page);
		if (a.since != 0 && prng_below(&rng, 3) == 0)
			step(STEP_KEEP, ATTEMPT, a.since < a.ranges ? a.since : a.ranges);
	}
	MUST(kvstore_advance_time(kvstore_applied_time() + 10000)); /* later than at the target */
	put_u64(out, kvstore_applied_time());
	transfer(page_pipe[1], out, sizeof out, true);
	contents(&page);
	send_bytes(page_pipe[1], &page);
}

/* ---- the target */

static void
copy_page(CopyProgress *p, uint64_t attempt, uint32_t most, bool *more)
{
	Buf bytes = { 0 };
	CopyAsk ask = {
		.move = MOVE, .attempt = ATTEMPT, .most = most, .wait_ms = 1000, .start = cut(START), .end = cut(END)
	};
	MoveStep s = step_of(STEP_COPY, attempt);
	CopyPage page;
	uint64_t at;

	copy_ask(p, &ask);
	MUST(copy_ask_encode(&ask, &bytes));
	send_bytes(ask_pipe[1], &bytes);
	receive(page_pipe[0], &bytes);
	MUST(copy_page_decode(&page, slice_buf(&bytes)));
	MUST(copy_got(p, &page));
	page.version = 0; /* whose log is longer is not the matter here */
	MUST(kvstore_shard_copy(wal_generation(), &s, p, &page, 1000, NULL, &at));
	*more = copy_goes_on(p);
	buf_free(&bytes);
}

static void
target(void)
{
	Buf want = { 0 }, got = { 0 };
	CopyProgress p = { 0 };
	uint64_t attempt;
	uint8_t in[8];
	MoveStep own;

	start_shard("target", 2, false);
	attempt = step(STEP_COMING, 0, 0);
	transfer(page_pipe[0], in, sizeof in, false);
	copy_begin(&p, MOVE, get_u64(in));
	for (int round = 0; round < ROUNDS; round++) {
		bool more = true;

		copy_pass(&p, 0);
		while (more) {
			copy_page(&p, attempt, round + 1 < ROUNDS ? PAGE : PAGE + 1, &more);
			if (prng_below(&rng, 8) == 0) { /* another mover goes on with what is stored */
				attempt = step(STEP_COMING, 0, 0);
				MUST(kvstore_shard_progress(MOVE, &p));
				more = copy_goes_on(&p);
			}
			if (prng_below(&rng, 5) == 0)
				ask_for_flush();
			run_compactor();
		}
	}
	got.len = 0;
	send_bytes(ask_pipe[1], &got);
	transfer(page_pipe[0], in, sizeof in, false);
	own = step_of(STEP_OWN, attempt);
	own.time = get_u64(in);
	MUST(kvstore_shard_step(wal_generation(), &own, 1000, &attempt));
	receive(page_pipe[0], &want);
	contents(&got);
	if (!slice_eq(slice_buf(&want), slice_buf(&got))) {
		fprintf(stderr, "source: %.*s\ntarget: %.*s\n", (int) want.len, want.data, (int) got.len, got.data);
		abort();
	}
}

/* ---- runs */

static void
run(void)
{
	void (*const side[])(void) = { source, target };
	pid_t pid[2];

	CHECK(pipe(ask_pipe) == 0 && pipe(page_pipe) == 0);
	for (int i = 0; i < 2; i++) {
		pid[i] = fork();
		if (pid[i] != 0)
			continue;
		close(i == 0 ? ask_pipe[1] : ask_pipe[0]); /* so that neither waits for one that has failed */
		close(i == 0 ? page_pipe[0] : page_pipe[1]);
		side[i]();
		_exit(0);
	}
	for (int i = 0; i < 2; i++) {
		close(ask_pipe[i]);
		close(page_pipe[i]);
	}
	for (int i = 0; i < 2; i++)
		assert_int_equal(end_of(pid[i]), 0);
}

static void
test_both_have_the_same(void **state)
{
	uint64_t seed = seed_or(741971); /* of the first run. These have a deletion from below the range */

	(void) state;
	for (uint64_t i = 0; i < RUNS; i++) {
		enter_new_dir();
		prng_seed(&rng, seed + i);
		run();
		leave_dir();
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_both_have_the_same) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
