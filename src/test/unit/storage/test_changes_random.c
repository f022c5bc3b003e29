/*
 * test_changes_random.c - the keys as of S, plus the changes in [S, T), are the keys as of T.
 *
 * A real engine takes random records: conditions that fail, stamps that come again, range deletions, deadlines, leases.
 * A plain scan after each record says what the keys are. Feeds with random ranges, options and page sizes keep a copy
 * each, resume at random, and compare it with those scans. A run is a function of its seed.
 */
#include "../../lib/seed.h"
#include "changes_test.h"
#include "common/hash.h"
#include "storage/lease.h"
#include "storage/session.h"

#define KEYS 24 /* one letter each, from 'A' */
#define RECORDS 400
#define FOLLOWERS 6
#define RANGES 3
#define RUNS 3
#define LEASE 77

/* version 0: the key is absent. */
typedef struct KeyState {
	uint64_t version, deadline, value_hash, attributes_hash;
} KeyState;

typedef struct State {
	Lsn at;
	KeyState key[KEYS];
} State;

typedef struct Follower {
	Feed *feed;
	FeedOptions options;
	FeedRange range[RANGES];
	uint8_t bounds[RANGES][2];
	int ranges;
	State copy, resumable; /* `at` is the cursor */
	uint64_t revision, digest, resumable_digest;
	bool fragment;
} Follower;

static Prng rng;
static State after[RECORDS + 1]; /* after[i]: the keys after i records */
static int records;
static uint64_t session, serial;
static uint64_t kinds_seen[EVENT_MESSAGE], fragments_seen, releases_seen;

static uint64_t
below(uint64_t n)
{
	return prng_below(&rng, n);
}

static KeyState
key_state(const Entry *e)
{
	uint64_t attributes[] = { entry_revision(e), entry_created(e), entry_counter(e), entry_lease(e) };

	return (KeyState){ e->version, e->expire_ms, hash64(e->value.data, e->value.len, 1),
					   hash64(attributes, sizeof attributes, 1) };
}

/* ---- writing */

static void
scan_state(State *out)
{
	static const uint8_t user = KEYSPACE_USER;
	Snapshot s;
	Scan *sc;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	*out = (State){ .at = s.at };
	MUST(kvstore_scan_open(&s, slice_of(&user, 1), range_user_end(), false, false, false, &sc));
	while ((st = kvstore_scan_next(sc, &e)) == ST_OK)
		out->key[e.key.data[1] - 'A'] = key_state(&e);
	CHECK(st == ST_NOT_FOUND);
	kvstore_scan_close(sc);
	kvstore_end_read();
}

static void
draw_deadline(Op *op)
{
	if (below(2) == 0)
		return;
	op->flags |= OP_TTL;
	op->ttl_ms = 10 * (1 + below(12)); /* many are equal */
	if (below(4) == 0) {
		op->flags |= OP_AT;
		op->ttl_ms += kvstore_applied_time() - 30; /* some are over */
	}
}

static void
add_op(Buf *body, bool grouped)
{
	static const OpKind kinds[] = { OP_PUT,    OP_PUT,  OP_PUT,   OP_PUT,   OP_PUT,          OP_DELETE,
									OP_DELETE, OP_INCR, OP_TOUCH, OP_CHECK, OP_DELETE_RANGE, OP_RELEASE };
	static char value[3000];
	uint8_t key[] = { KEYSPACE_USER, (uint8_t) ('A' + below(KEYS)) }, step[8] = { 1 }, lease[8] = { LEASE };
	uint8_t end[] = { KEYSPACE_USER, (uint8_t) (key[1] + 1 + below(8)) };
	Op op = { .kind = kinds[below(sizeof kinds / sizeof *kinds)], .key = slice_of(key, 2) };
	size_t digits = (size_t) snprintf(value, sizeof value, "%d", 1 + (int) below(1000000));

	if (op.kind == OP_PUT) /* a large one goes to a value file */
		op.value = slice_of(value, below(8) == 0 ? sizeof value : digits);
	if (op.kind == OP_INCR)
		op.value = slice_of(step, sizeof step);
	if (op.kind == OP_DELETE_RANGE)
		op.value = below(8) == 0 ? range_user_end() : slice_of(end, 2);
	if (op.kind == OP_PUT || op.kind == OP_INCR || op.kind == OP_TOUCH)
		draw_deadline(&op);
	if (op.kind == OP_PUT && op.flags == 0 && below(4) == 0)
		op.flags = OP_KEEP_TTL;
	if (op.kind == OP_PUT && op.flags == 0 && below(2) == 0)
		op_set_lease(&op, LEASE + (below(8) == 0)); /* the other lease does not exist */
	else if (op.kind == OP_PUT && below(4) == 0)
		op.flags |= OP_COUNTED;
	if (op.kind == OP_RELEASE)
		op.value = slice_of(lease, sizeof lease);
	if (op.kind == OP_CHECK || (op.kind != OP_DELETE_RANGE && op.kind != OP_RELEASE && below(8) == 0))
		op.condition = below(2) == 0 ? COND_ABSENT : COND_PRESENT;
	op.flags |= grouped ? OP_GROUPED : 0;
	CHECK(op_is_sound(&op));
	MUST(op_encode(body, &op));
}

/* Some records move log time and write, so expiry and a write make one change. */
static void
write_record(void)
{
	uint64_t time = kvstore_applied_time() + (below(3) == 0 ? 10 * below(4) : 0);
	uint32_t count = 0;
	Buf body = { 0 };
	Slice part;
	Lsn start, end;

	for (uint64_t writes = below(4); writes > 0; writes--) {
		bool has_session = below(3) == 0;

		serial += has_session && below(4) != 0; /* else it is a repeat */
		if (has_session)
			MUST(session_encode_stamp(&body, session, serial, slice_of(NULL, 0)));
		count += has_session;
		for (uint64_t i = 0, n = below(3) == 0 ? 1 + below(6) : 1; i < n; i++, count++)
			add_op(&body, has_session || i > 0);
	}
	part = slice_buf(&body);
	MUST(wal_insert(wal_generation(), count > 0 ? WAL_WRITE : WAL_TIME, count, time, &part, count > 0, &start,
					&end));
	CHECK(commit_work(end));
	buf_free(&body);
	scan_state(&after[++records]);
}

static void
open_session_and_lease(void)
{
	Buf body = { 0 };
	uint64_t version;

	MUST(session_encode_open(&body, DAY_MS));
	MUST(lease_encode_change(&body, &(LeaseChange){ .action = LEASE_GRANT, .id = LEASE, .ttl_ms = DAY_MS },
							 0));
	MUST(kvstore_write(wal_generation(), &body, 2, ACK_QUORUM, 1000, false, &version));
	buf_free(&body);
	session = kvstore_session_id(version);
	serial = 1;
}

/* ---- following */

static bool
is_watched(const Follower *f, int key)
{
	for (int i = 0; i < f->ranges; i++) {
		const uint8_t *bound = f->bounds[i];
		int end = f->range[i].single ? bound[0] + 1 : f->range[i].unbounded ? 256 : bound[1];

		if ('A' + key >= bound[0] && 'A' + key < end)
			return true;
	}
	return false;
}

static KeyState
state_of(const Follower *f, const Entry *e)
{
	bool keys_only = (f->options.flags & FEED_KEYS_ONLY) != 0;

	CHECK(!keys_only || e->value.len == 0);
	return key_state(e);
}

static bool
is_same(const Follower *f, KeyState a, KeyState b)
{
	return a.version == b.version && a.deadline == b.deadline && a.attributes_hash == b.attributes_hash &&
		   (a.value_hash == b.value_hash || (f->options.flags & FEED_KEYS_ONLY) != 0);
}

static void
take_range(Follower *f, const Event *e)
{
	int end = e->end.len > 0 ? e->end.data[0] - 'A' : KEYS;

	CHECK((f->options.flags & FEED_EXPAND) == 0 && e->key.len == 1);
	for (int k = e->key.data[0] - 'A'; k < end && k < KEYS; k++) {
		CHECK(is_watched(f, k));
		f->copy.key[k] = (KeyState){ 0 };
	}
}

static void
take_key(Follower *f, const Event *e)
{
	int k = e->key.data[0] - 'A';
	KeyState *now = &f->copy.key[k];

	CHECK(e->key.len == 1 && is_watched(f, k));
	CHECK(e->kind == EVENT_PUT || now->version != 0);
	CHECK(e->kind != EVENT_EXPIRE || (e->entry.expire_ms == now->deadline && now->deadline <= e->time));
	CHECK((e->previous != NULL) == ((f->options.flags & FEED_PREVIOUS) != 0 && now->version != 0));
	CHECK(e->previous == NULL || is_same(f, state_of(f, e->previous), *now));
	/* A put whose deadline has passed already expires in its own change. */
	CHECK(e->entry.version > now->version ||
		  (e->kind == EVENT_EXPIRE && e->revision == f->revision && e->entry.version == now->version));
	/* A RELEASE sees the key as it was before its group, which may have written the key since. */
	CHECK(e->reason == REASON_DELETED || e->previous == NULL || entry_lease(e->previous) == LEASE ||
		  e->previous->version >= e->revision);
	*now = e->kind == EVENT_PUT ? state_of(f, &e->entry) : (KeyState){ 0 };
}

static Status
take_event(void *arg, const Event *e)
{
	Follower *f = arg;
	uint64_t numbers[] = { e->kind, e->revision, e->time, e->entry.version, e->entry.expire_ms };

	if (e->first && e->revision != f->revision) { /* the change before it is whole */
		CHECK(e->revision > f->revision);
		if (f->revision >= f->resumable.at && f->revision != 0) {
			f->resumable = f->copy;
			f->resumable.at = f->revision + 1;
			f->resumable_digest = f->digest;
		}
	} else {
		CHECK(e->revision == f->revision && (!e->first || f->fragment));
	}
	CHECK(e->revision >= f->copy.at || (f->options.flags & FEED_INITIAL) != 0);
	f->revision = e->revision;
	f->digest = hash64(e->key.data, e->key.len, hash64(numbers, sizeof numbers, f->digest));
	kinds_seen[e->kind]++;
	releases_seen += e->reason == REASON_LEASE_ENDED;
	if (e->kind == EVENT_RANGE)
		take_range(f, e);
	else
		take_key(f, e);
	return ST_OK;
}

/* Pages may be as small as one event, and the heap as small as two deadlines. */
static void
resume(Follower *f)
{
	if (f->feed != NULL)
		changes_close(f->feed);
	f->copy = f->resumable;
	f->digest = f->resumable_digest;
	f->revision = 0;
	f->fragment = false;
	f->options.cursor = f->copy.at;
	f->options.page_bytes = below(2) == 0 ? 1 + below(400) : 100000;
	f->options.deadline_bytes = below(2) == 0 ? 100 + below(300) : 100000;
	MUST(changes_open(&f->options, &f->feed));
	for (int i = 0; i < f->ranges; i++)
		MUST(changes_add(f->feed, &f->range[i], NULL, NULL));
}

static void
draw_follower(Follower *f, const State *from)
{
	*f = (Follower){ .ranges = 1 + (int) below(RANGES), .resumable = *from };
	f->options.flags =
		(unsigned) below(8) | (below(3) == 0 ? FEED_INITIAL : 0); /* previous, keys only, expand */
	for (int i = 0; i < f->ranges; i++) {
		f->bounds[i][0] = (uint8_t) ('A' + below(KEYS));
		f->bounds[i][1] = (uint8_t) (f->bounds[i][0] + 1 + below(12));
		f->range[i] = (FeedRange){ .start = slice_of(f->bounds[i], 1),
								   .end = slice_of(f->bounds[i] + 1, 1),
								   .single = below(3) == 0 };
		f->range[i].unbounded = !f->range[i].single && below(4) == 0;
	}
	if ((f->options.flags & FEED_INITIAL) != 0)
		f->resumable = (State){ .at = from->at };
}

/* Returns whether there is more to read. */
static bool
read_page(Follower *f, Lsn until)
{
	FeedPage page;

	MUST(changes_read(f->feed, until, NULL, take_event, f, &page));
	CHECK(page.cursor >= f->copy.at && page.cursor <= until);
	CHECK(page.initial == ((f->options.flags & FEED_INITIAL) != 0));
	CHECK(page.initial || (page.fragment ? page.cursor <= f->revision : page.cursor > f->revision));
	f->copy.at = page.cursor;
	f->fragment = page.fragment;
	fragments_seen += page.fragment;
	if (!page.fragment) {
		f->options.flags &= ~(unsigned) FEED_INITIAL;
		f->resumable = f->copy;
		f->resumable_digest = f->digest;
	}
	return page.more;
}

static void
follow_to(Follower *f, const State *to, bool resumes)
{
	while (read_page(f, to->at))
		if (resumes && below(16) == 0)
			resume(f);
	CHECK(f->copy.at == to->at && !f->fragment);
	for (int k = 0; k < KEYS; k++)
		CHECK(!is_watched(f, k) || is_same(f, f->copy.key[k], to->key[k]));
}

/* Two readers of the same past get the same events, whatever their pages, heaps and resumptions are. */
static void
follow_past(void)
{
	int from = (int) below((uint64_t) records), to = from + (int) below((uint64_t) (records - from) + 1);
	Follower a, b;

	draw_follower(&a, &after[from]);
	b = a;
	resume(&a);
	resume(&b);
	for (int i = from; i <= to; i++)
		follow_to(&a, &after[i], true);
	follow_to(&b, &after[to], false);
	CHECK(a.digest == b.digest);
	changes_close(a.feed);
	changes_close(b.feed);
}

/* The floor moves, so compaction drops what is older. The records before it are forgotten. */
static void
compact_history(void)
{
	int first = (int) below((uint64_t) records / 2 + 1);
	Status st = history_compact(wal_generation(), after[first].at, 1000);
	Follower late;
	FeedPage page;

	CHECK(st == ST_OK || st == ST_SNAPSHOT_GONE);
	if (first > 0) {
		draw_follower(&late, &after[first - 1]);
		resume(&late);
		CHECK(changes_read(late.feed, kvstore_applied(), NULL, take_event, &late, &page) == ST_SNAPSHOT_GONE);
		changes_close(late.feed);
	}
	records -= first;
	memmove(after, after + first, ((size_t) records + 1) * sizeof *after);
}

static void
run(void)
{
	static Follower live[FOLLOWERS];

	start_with_history();
	config.l0_trigger = 2;
	open_session_and_lease();
	scan_state(&after[0]);
	for (int i = 0; i < FOLLOWERS; i++) {
		draw_follower(&live[i], &after[0]);
		resume(&live[i]);
	}
	for (int n = 0; n < RECORDS; n++) {
		write_record();
		for (int i = 0; i < FOLLOWERS; i++)
			follow_to(&live[i], &after[records], i % 2 == 0);
		if (below(8) == 0)
			follow_past();
		if (below(60) == 0)
			compact_history();
		if (below(30) == 0)
			write_tables();
	}
	for (int i = 0; i < FOLLOWERS; i++)
		changes_close(live[i].feed);
	if (seed_is_given())
		return; /* only the usual seeds are known to meet everything */
	for (int kind = EVENT_PUT; kind <= EVENT_RANGE; kind++)
		CHECK(kinds_seen[kind] > 0);
	CHECK(fragments_seen > 0 && releases_seen > 0 && figure("compaction.count") > 0);
}

static void
test_changes_add_up(void **state)
{
	uint64_t seed = seed_or(290001);

	(void) state;
	for (uint64_t i = 0; i < RUNS; i++) {
		enter_new_dir();
		prng_seed(&rng, seed + i);
		run_child(run);
		leave_dir();
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_changes_add_up) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
