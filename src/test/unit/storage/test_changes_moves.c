/*
 * test_changes_moves.c - a feed while a range leaves its shard or arrives (rules F5 to F7), ranges that are added
 * to a running feed, and the end of a lease.
 *
 * There is one engine. The test plays the other shard: it logs the steps of the move with that shard's numbers.
 */
#include "changes_test.h"
#include "storage/lease.h"
#include "storage/shard_copy.h"

#define OTHER 2
#define MOVE 7
#define LEFT 5000 /* the version at which the range leaves the other shard; this one's are higher */

static Ownership table;
static Buf seen; /* the events so far, as text */
static FeedPage page;

static Cut
cut(char c)
{
	return (Cut){ .len = 1, .bytes = { (uint8_t) c } };
}

/* The keys from "m" on move. */
static MoveStep
step_of(StepKind kind, uint64_t attempt)
{
	return (MoveStep){ .kind = kind, .other = OTHER, .move = MOVE, .attempt = attempt, .start = cut('m') };
}

static Lsn
log_step(MoveStep s)
{
	uint64_t at;

	MUST(kvstore_shard_step(wal_generation(), &s, 1000, &at));
	return at;
}

static void
start_shard(bool has_all)
{
	Cut m = cut('m'), end = { 0 };

	start_with_history();
	ownership_init(&table, 1, PLACEMENT_ORDERED, true);
	if (!has_all)
		CHECK(ownership_assign(&table, &m, &end, false, OTHER));
	MUST(kvstore_shard_found(wal_generation(), &table, 1000));
}

/* deadline 0: none. */
static Op
put_of(uint8_t key[2], char name, uint64_t deadline)
{
	key[0] = KEYSPACE_USER;
	key[1] = (uint8_t) name;
	return (Op){ .kind = OP_PUT,
				 .key = slice_of(key, 2),
				 .flags = deadline != 0 ? OP_TTL | OP_AT : 0,
				 .ttl_ms = deadline };
}

static void
put(char name, uint64_t deadline)
{
	uint8_t key[2];
	Op op = put_of(key, name, deadline);

	write_op(&op);
}

static void
copy(uint64_t attempt, char name, uint64_t deadline)
{
	uint8_t key[2];
	Op op = put_of(key, name, deadline);
	MoveStep s = step_of(STEP_COPY, attempt);
	CopyProgress progress = { 0 };
	Buf ops = { 0 };
	uint64_t at;

	op.flags |= OP_GROUPED;
	MUST(op_encode(&ops, &op));
	copy_begin(&progress, MOVE, 8);
	MUST(kvstore_shard_copy(wal_generation(), &s, &progress,
							&(CopyPage){ .count = 1, .ops = slice_buf(&ops) }, 1000, NULL, &at));
	copy_free(&progress);
	buf_free(&ops);
}

static Lsn
own(uint64_t attempt, uint64_t time)
{
	MoveStep s = step_of(STEP_OWN, attempt);

	s.version = LEFT;
	s.time = time;
	return log_step(s);
}

static Lsn
give_away(void)
{
	MoveStep gone = step_of(STEP_GONE, 9);

	(void) log_step(step_of(STEP_OUT, 9));
	gone.position = log_step(step_of(STEP_FREEZE, 9));
	return log_step(gone);
}

/* All keys, with a cursor for those before "m" and one for the others. */
static Feed *
open_feed(FeedShards shards, unsigned flags, uint64_t low, uint64_t high)
{
	CursorPiece pieces[] = { { .version = low }, { .start = cut('m'), .version = high } };
	FeedOptions o = { .flags = flags, .page_bytes = 1000, .deadline_bytes = 1000, .shards = shards };
	Feed *f;

	o.cursor = shards != FEED_PIECES ? low : 0;
	o.pieces = pieces;
	o.npieces = shards == FEED_PIECES ? 2 : 0;
	MUST(changes_open(&o, &f));
	MUST(changes_add(f, &(FeedRange){ .unbounded = true }, NULL, NULL));
	return f;
}

static Status
note(void *arg, const Event *e)
{
	(void) arg;
	return buf_printf(&seen, "%c%.*s", e->reason == REASON_LEASE_ENDED ? '!' : " +-x"[e->kind & 3],
					  (int) e->key.len, (const char *) e->key.data);
}

static Status
read_all(Feed *f)
{
	buf_clear(&seen);
	do
		KV_TRY(changes_read(f, kvstore_applied(), NULL, note, NULL, &page));
	while (page.more);
	return ST_OK;
}

/* +a is a put, -a a deletion, xa an expiry, !a the end of its lease. */
static bool
delivers(Feed *f, const char *events)
{
	MUST(read_all(f));
	if (!slice_eq(slice_buf(&seen), slice_str(events)))
		fprintf(stderr, "events: %.*s\n", (int) seen.len, (const char *) seen.data);
	return slice_eq(slice_buf(&seen), slice_str(events));
}

static bool
moved_piece_is(PieceState state, uint64_t version)
{
	const FeedPiece *p = &page.pieces[page.npieces - 1];

	return p->state == state && p->version == version && (state == PIECE_HERE || p->shard == OTHER);
}

static void
source_hands_on(void)
{
	uint64_t number, time;
	Lsn from, gone;
	Feed *f;

	start_shard(true);
	from = kvstore_applied();
	time = kvstore_applied_time();
	put('n', time + 10);
	put('p', time + 30);
	pass_time(20);
	gone = give_away();
	pass_time(20); /* the deadline of p is the target's to report */
	CHECK(shard_table(&number)->gones == 1 && shard_table(&number)->range[1].gone_version == gone + 1 &&
		  shard_table(&number)->range[1].gone_time == time + 20);
	(void) log_step(step_of(STEP_DROP, 9));
	put('a', 0);
	f = open_feed(FEED_PIECES, 0, from, from);
	CHECK(delivers(f, "+n+pxn+a") && moved_piece_is(PIECE_HANDED_ON, gone + 1));
	CHECK(page.pieces[0].version == kvstore_applied() && changes_due(f) == 0);
	changes_close(f);
	f = open_feed(FEED_WHOLE, 0, from, 0);
	CHECK(read_all(f) == ST_CROSS_SHARD && slice_eq(slice_buf(&seen), slice_str("+n+pxn")));
	changes_close(f);

	/* The GONE is below the floor. */
	MUST(history_compact(wal_generation(), kvstore_applied(), 1000));
	f = open_feed(FEED_PIECES, 0, kvstore_applied(), gone + 1);
	CHECK(delivers(f, "") && moved_piece_is(PIECE_HANDED_ON, gone + 1));
	changes_close(f);
	f = open_feed(FEED_PIECES, 0, kvstore_applied(), gone);
	CHECK(read_all(f) == ST_SNAPSHOT_GONE);
	changes_close(f);
}

static void
target_waits_for_the_piece(void)
{
	uint64_t attempt;
	Lsn from, at;
	Feed *f, *early;

	start_shard(false);
	from = kvstore_applied();
	attempt = log_step(step_of(STEP_COMING, 0));
	copy(attempt, 'n', 0);
	put('a', 0);
	f = open_feed(FEED_PIECES, 0, from, LEFT - 1);
	early = open_feed(FEED_PIECES, 0, from, LEFT);
	CHECK(delivers(f, "+a") && moved_piece_is(PIECE_COMING, LEFT - 1));
	CHECK(delivers(early, "+a") && moved_piece_is(PIECE_COMING, LEFT));
	at = own(attempt, kvstore_applied_time());
	put('b', 0);
	put('o', 0);
	CHECK(delivers(f, "") && moved_piece_is(PIECE_EARLIER, LEFT - 1) && page.pieces[0].version == at);
	CHECK(delivers(early, "+b+o") && moved_piece_is(PIECE_HERE, kvstore_applied()));
	changes_close(f);
	changes_close(early);
	f = open_feed(FEED_PIECES, FEED_INITIAL, at, LEFT);
	CHECK(delivers(f, "+a+n+b+o"));
	changes_close(f);
}

/* This shard's clock is ahead by 100 ms, or behind by as much. The source has reported the deadline of n. */
static void
arrive_with_deadlines(int ahead_ms, bool history_passes)
{
	uint64_t attempt, left;
	Lsn from;
	Feed *f;

	start_shard(false);
	from = kvstore_applied();
	left = kvstore_applied_time() - (uint64_t) (int64_t) ahead_ms;
	attempt = log_step(step_of(STEP_COMING, 0));
	copy(attempt, 'n', left);
	copy(attempt, 'o', left + 50);
	copy(attempt, 'p', left + 500);
	if (history_passes) {
		from = kvstore_applied();
		MUST(history_compact(wal_generation(), from, 1000));
	}
	write_tables();
	(void) own(attempt, left);
	f = open_feed(FEED_PIECES, 0, from, LEFT);
	if (history_passes) {
		CHECK(read_all(f) == ST_SNAPSHOT_GONE);
	} else {
		CHECK(delivers(f, ahead_ms > 0 ? "xo" : "") && changes_due(f) == left + (ahead_ms > 0 ? 500 : 50));
		pass_time(1000);
		CHECK(delivers(f, ahead_ms > 0 ? "xp" : "xoxp"));
	}
	changes_close(f);
}

static void
target_is_ahead(void)
{
	arrive_with_deadlines(100, false);
}

static void
target_is_behind(void)
{
	arrive_with_deadlines(-100, false);
}

static void
target_may_have_dropped_them(void)
{
	arrive_with_deadlines(100, true);
}

static void
own_keys_follow_moves(void)
{
	uint64_t attempt;
	Feed *f;

	start_shard(false);
	f = open_feed(FEED_OWN, 0, 0, 0);
	attempt = log_step(step_of(STEP_COMING, 0));
	copy(attempt, 'n', kvstore_applied_time() + 10);
	copy(attempt, 'o', kvstore_applied_time() + 100);
	put('a', 0);
	pass_time(20);
	CHECK(delivers(f, "+a"));
	(void) own(attempt, kvstore_applied_time());
	put('p', 0);
	pass_time(100);
	CHECK(delivers(f, "+pxo"));
	changes_close(f);
}

static void
ranges_come_and_go(void)
{
	FeedRange b = { .start = slice_str("b"), .single = true },
			  c = { .start = slice_str("c"), .unbounded = true };
	Feed *f;

	start_with_history();
	put('b', kvstore_applied_time() + 10);
	MUST(changes_open(&(FeedOptions){ .page_bytes = 1000, .deadline_bytes = 1000 }, &f));
	CHECK(delivers(f, ""));
	put('c', kvstore_applied_time() + 20);
	b.from = c.from = kvstore_applied();
	MUST(changes_add(f, &b, NULL, NULL));
	MUST(changes_add(f, &c, NULL, NULL));
	MUST(changes_add(f, &c, NULL, NULL));
	put('d', 0);
	pass_time(30);
	CHECK(delivers(f, "+dxbxc"));
	MUST(changes_remove(f, &b, NULL, NULL));
	MUST(changes_remove(f, &c, NULL, NULL));
	put('b', 0);
	put('c', 0);
	CHECK(delivers(f, "+c") && changes_ranges(f) == 1);
	changes_close(f);
}

static bool
skip_all(uint64_t *position)
{
	*position = kvstore_applied();
	return false;
}

/* A deadline that is over would end each sleep at once. */
static void
added_key_expired_in_skipped_log(void)
{
	Feed *f;

	start_with_history();
	MUST(changes_open(&(FeedOptions){ .page_bytes = 1000, .deadline_bytes = 1000 }, &f));
	CHECK(delivers(f, ""));
	put('a', kvstore_applied_time() + 10);
	pass_time(20);
	MUST(changes_read(f, kvstore_applied(), skip_all, note, NULL, &page));
	MUST(changes_add(f, &(FeedRange){ .start = slice_str("a"), .single = true }, NULL, NULL));
	CHECK(delivers(f, "") && changes_due(f) == 0);
	changes_close(f);
}

static void
lease_ends(void)
{
	uint8_t key[2];
	Op op = put_of(key, 'a', 0);
	uint64_t id = 5, version;
	LeaseEnded ended;
	Buf body = { 0 };
	Feed *f;

	start_with_history();
	f = open_feed(FEED_WHOLE, 0, 0, 0);
	MUST(lease_encode_change(&body, &(LeaseChange){ .action = LEASE_GRANT, .id = id, .ttl_ms = 1000 }, 0));
	MUST(kvstore_write(wal_generation(), &body, 1, ACK_QUORUM, 1000, false, &version));
	buf_free(&body);
	op_set_lease(&op, id);
	write_op(&op);
	write_tables();
	key[1] = 'b';
	write_op(&op);
	put('b', 0); /* it leaves the lease */
	pass_time(1000);
	MUST(lease_end(wal_generation(), &id, 1, 1000, &ended));
	CHECK(delivers(f, "+a+b+b!a"));
	changes_close(f);
}

#define CASE(body)                                                                                           \
	static void test_##body(void **state)                                                                    \
	{                                                                                                        \
		(void) state;                                                                                        \
		run_child(body);                                                                                     \
	}
CASE(source_hands_on)
CASE(target_waits_for_the_piece)
CASE(target_is_ahead)
CASE(target_is_behind)
CASE(target_may_have_dropped_them)
CASE(own_keys_follow_moves)
CASE(ranges_come_and_go)
CASE(added_key_expired_in_skipped_log)
CASE(lease_ends)

#define IN_DIR(test) cmocka_unit_test_setup_teardown(test, engine_test_setup, engine_test_teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		IN_DIR(test_source_hands_on),
		IN_DIR(test_target_waits_for_the_piece),
		IN_DIR(test_target_is_ahead),
		IN_DIR(test_target_is_behind),
		IN_DIR(test_target_may_have_dropped_them),
		IN_DIR(test_own_keys_follow_moves),
		IN_DIR(test_ranges_come_and_go),
		IN_DIR(test_added_key_expired_in_skipped_log),
		IN_DIR(test_lease_ends),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
