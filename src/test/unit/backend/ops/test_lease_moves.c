/*
 * test_lease_moves.c - leases while a range moves (rules E3 and E4).
 *
 * The range is all keys from g to p. One shard plays both sides: it gives the range away, and takes its pages back.
 */
#include "lease_test.h"

#include "../../../lib/cut.h"
#include "ipc/nodestate.h"
#include "replication/claim.h"
#include "storage/lease_anchor.h"
#include "storage/shard.h"
#include "storage/shard_copy.h"
#include "storage/part_keys.h"

#define LEASE 5
#define ATTEMPT 9

static MoveStep
step_of(StepKind kind, uint64_t move, uint64_t attempt)
{
	return (MoveStep){
		.kind = kind, .other = 2, .move = move, .attempt = attempt, .start = cut("g"), .end = cut("p")
	};
}

static uint64_t
take_step(MoveStep s)
{
	uint64_t at;

	MUST(kvstore_shard_step(wal_generation(), &s, WAIT_MS, &at));
	return at;
}

/* Key a stays, h is in the range. Both are on the lease. Returns their `created`. */
static uint64_t
start_shard(void)
{
	static Ownership o;
	Op both[] = { leased_op('a', "stays", LEASE), leased_op('h', "moves", LEASE) };
	uint64_t created;

	start_lease_node();
	nodestate_shmem_init(shared_new(nodestate_shmem_size()));
	atomic_store(&nodestate()->claim, CLAIM_HOLDS);
	ownership_init(&o, 1, PLACEMENT_ORDERED, true);
	MUST(kvstore_shard_found(wal_generation(), &o, WAIT_MS));
	grant(LEASE);
	created = write_group(both, 2).version;
	must_write(both[1]);
	take_step(step_of(STEP_OUT, 1, ATTEMPT));
	return created;
}

static void
give_away(void)
{
	MoveStep gone = step_of(STEP_GONE, 1, ATTEMPT);

	gone.position = take_step(step_of(STEP_FREEZE, 1, ATTEMPT));
	take_step(gone);
	take_step(step_of(STEP_DROP, 1, ATTEMPT));
	CHECK(is_stored('h', "-") && op_lease_gones() == 1);
}

static void
read_page(Buf *ops, uint32_t *count)
{
	CopyAsk ask = { .move = 1, .attempt = ATTEMPT, .most = 1 << 20, .start = cut("g"), .end = cut("p") };
	Buf bytes = { 0 };
	CopyPage page;

	ask.ranges = kvstore_applied();
	MUST(shard_read_page(&ask, &bytes));
	MUST(copy_page_decode(&page, slice_buf(&bytes)));
	MUST(buf_set(ops, page.ops));
	*count = page.count;
	buf_free(&bytes);
}

/* The page's operations as the source of this move would send them. */
static void
renumber(Slice ops, uint64_t move, Buf *out)
{
	Reader r = reader_of(ops.data, ops.len);

	while (reader_left(&r) > 0) {
		LeaseChange change;
		Op op;

		MUST(op_decode(&r, &op));
		if (op.kind != OP_LEASE) {
			MUST(op_encode(out, &op));
			continue;
		}
		change = lease_change_of(&op);
		change.move = move;
		MUST(lease_encode_change(out, &change, OP_GROUPED));
	}
}

static Status
copy_page(const MoveStep *of, Slice ops, uint32_t count)
{
	CopyPage page = { .count = count, .ops = ops };
	MoveStep s = *of;
	uint64_t at;

	return kvstore_shard_copy(wal_generation(), &s, &(CopyProgress){ .move = s.move }, &page, WAIT_MS, NULL,
							  &at);
}

/* Give the range away and copy it back. ended: the lease ends here in between. Returns the step OWN. */
static MoveStep
go_and_come(bool ended)
{
	Buf sent = { 0 }, ops = { 0 };
	uint64_t version;
	uint32_t count;
	MoveStep own;

	read_page(&sent, &count);
	give_away();
	if (ended) {
		MUST(op_lease_revoke(LEASE, WAIT_MS, &version));
		CHECK(index_keys() == 0 && figure("leases.open") == 0);
	}
	own = step_of(STEP_OWN, 2, take_step(step_of(STEP_COMING, 2, 0)));
	CHECK(copy_page(&own, slice_buf(&sent), count) == ST_BAD_REQUEST); /* it names another move */
	renumber(slice_buf(&sent), 2, &ops);
	MUST(copy_page(&own, slice_buf(&ops), count));
	buf_free(&sent);
	buf_free(&ops);
	return own;
}

static void
a_lease_gets_its_whole_ttl_when_the_move_ends(void)
{
	uint64_t created = start_shard();
	MoveStep own = go_and_come(true);

	CHECK(has_attributes('h', created, 2, LEASE));
	pass_time(3 * (uint64_t) TTL_MS);
	CHECK(reap(LEASE).version == 0 && is_stored('h', "moves"));
	take_step(own);
	CHECK(time_left(LEASE) == TTL_MS);
	must_write(leased_op('i', "new", LEASE));
	reap(LEASE);
	pass_time(TTL_MS - 1);
	CHECK(reap(LEASE).version == 0 && time_left(LEASE) == 1);
	pass_time(1);
	CHECK(reap(LEASE).expired == 1 && is_stored('h', "-") && is_stored('i', "-") && index_keys() == 0);
}

/* A client hears of the GONE before the target has logged OWN. */
static void
an_arriving_lease_can_be_renewed(void)
{
	start_shard();
	(void) go_and_come(true);
	CHECK(time_left(LEASE) == 0 && renew(LEASE) == ST_OK && time_left(LEASE) > 0);
}

/* A move may take hours: the keys that are here already do not wait for it. */
static void
owned_keys_end_while_others_are_coming(void)
{
	MoveStep own;

	start_shard();
	own = go_and_come(false);
	pass_time(TTL_MS);
	CHECK(reap(LEASE).expired == 0 && is_stored('a', "-") && is_stored('h', "moves") && index_keys() == 1);
	take_step(own);
	reap(LEASE);
	CHECK(is_stored('h', "moves") && time_left(LEASE) == TTL_MS);
}

static void
a_revoked_lease_does_not_arrive(void)
{
	uint64_t version;
	MoveStep own;

	start_shard();
	own = go_and_come(false);
	MUST(op_lease_revoke(LEASE, WAIT_MS, &version));
	CHECK(is_stored('a', "-") && is_stored('h', "moves") && renew(LEASE) == ST_LEASE_GONE);
	take_step(own);
	reap(LEASE);
	CHECK(is_stored('h', "-") && figure("leases.open") == 0);
}

static void
a_cancelled_move_leaves_nothing(void)
{
	MoveStep forget;

	start_shard();
	forget = go_and_come(true);
	forget.kind = STEP_FORGET;
	take_step(forget);
	reap(LEASE);
	pass_time(TTL_MS);
	reap(LEASE);
	CHECK(index_keys() == 0 && figure("leases.open") == 0);
}

/* The reaper has not settled the lease when the next move brings more of its keys. */
static void
the_next_move_ends_no_keys_of_the_last(void)
{
	MoveStep next = { .kind = STEP_COMING, .other = 2, .move = 4, .start = cut("x") };
	MoveStep away = { .kind = STEP_OUT, .other = 2, .move = 3, .attempt = ATTEMPT, .start = cut("x") };
	LeaseChange bring = { .action = LEASE_BRING, .id = LEASE, .ttl_ms = TTL_MS, .move = 4 };
	Buf ops = { 0 };

	start_shard();
	take_step(go_and_come(true));
	take_step(away);
	away.kind = STEP_FREEZE;
	away.position = take_step(away);
	away.kind = STEP_GONE;
	take_step(away);
	next.attempt = take_step(next);
	MUST(lease_encode_change(&ops, &bring, OP_GROUPED));
	MUST(copy_page(&next, slice_buf(&ops), 1));
	buf_free(&ops);
	CHECK(reap(LEASE).version == 0 && is_stored('h', "moves"));
}

/* After FREEZE nothing may change in the range: the target would not get it. */
static void
keys_that_are_leaving_wait(void)
{
	MoveStep back = step_of(STEP_BACK, 1, ATTEMPT);

	start_shard();
	back.position = take_step(step_of(STEP_FREEZE, 1, ATTEMPT));
	pass_time(TTL_MS);
	CHECK(reap(LEASE).leaving && is_stored('a', "-") && is_stored('h', "moves"));
	take_step(back);
	CHECK(reap(LEASE).expired == 1 && is_stored('h', "-"));
}

/* However often the switch was too slow, it holds the keys for at most 1.6 s. */
static void
the_wait_for_a_switch_stops_growing(void)
{
	start_shard();
	pass_time(TTL_MS);
	for (int i = 0; i < 8; i++) {
		take_step(step_of(STEP_FREEZE, 1, ATTEMPT));
		CHECK(reap(LEASE).leaving);
		atomic_fetch_sub(&kvs->shard_frozen, UINT64_C(1600000000));
		MUST(kvstore_shard_unfreeze(wal_generation(), WAIT_MS));
	}
	CHECK(reap(LEASE).expired == 1 && is_stored('h', "-"));
}

#define ANCHORED_FIRST 10
#define ANCHORED_END 40

typedef struct Brought {
	int pages, puts, lease[ANCHORED_END];
} Brought;

static void
count_ops(Slice ops, Brought *b)
{
	Reader r = reader_of(ops.data, ops.len);
	Op op;

	while (reader_left(&r) > 0) {
		MUST(op_decode(&r, &op));
		b->puts += op.kind == OP_PUT;
		if (op.kind == OP_LEASE)
			b->lease[lease_change_of(&op).id]++;
	}
}

static Brought
read_pass(uint32_t page_bytes)
{
	CopyAsk ask = { .move = 1, .attempt = ATTEMPT, .most = page_bytes, .start = cut("g"), .end = cut("p") };
	CopyProgress progress = { 0 };
	Brought b = { 0 };

	copy_begin(&progress, 1, kvstore_applied());
	for (copy_pass(&progress, 0); copy_goes_on(&progress); b.pages++) {
		Buf bytes = { 0 };
		CopyPage page;

		CHECK(b.pages < 2 * ANCHORED_END);
		copy_ask(&progress, &ask);
		MUST(shard_read_page(&ask, &bytes));
		MUST(copy_page_decode(&page, slice_buf(&bytes)));
		MUST(copy_got(&progress, &page));
		count_ops(page.ops, &b);
		buf_free(&bytes);
	}
	copy_free(&progress);
	return b;
}

/* It is a part of the first key that the range can have. */
static void
write_part(const char *name)
{
	Buf prefix = { 0 }, part = { 0 }, body = { 0 };
	uint64_t version;

	MUST(part_key_prefix(key('g'), 1, &prefix));
	MUST(part_key_make(slice_buf(&prefix), (PartKind) 1, slice_str(name), &part));
	MUST(op_encode(&body, &(Op){ .kind = OP_PUT, .key = slice_buf(&part), .value = slice_str("v") }));
	MUST(kvstore_write(wal_generation(), &body, 1, ACK_QUORUM, WAIT_MS, false, &version));
	buf_free(&prefix);
	buf_free(&part);
	buf_free(&body);
}

/* The leases with odd ids are noted for the range. */
static void
leases_without_keys_fill_many_pages(void)
{
	start_shard();
	for (uint64_t id = ANCHORED_FIRST; id < ANCHORED_END; id++)
		MUST(lease_anchor_write(wal_generation(), slice_str(id % 2 ? "g" : "p"), grant(id), TTL_MS, WAIT_MS));
	CHECK(read_pass(1).pages > (ANCHORED_END - ANCHORED_FIRST) / 2);
	CHECK(read_pass(1).lease[ANCHORED_END - 1] == 1);
	write_part("a");
	write_part("b");
	for (uint32_t page_bytes = 1; page_bytes < 2000; page_bytes += 13) {
		Brought b = read_pass(page_bytes);

		CHECK(b.puts == 3);
		for (int id = ANCHORED_FIRST; id < ANCHORED_END; id++)
			CHECK(b.lease[id] == id % 2);
	}
}

#define CASES(X)                                                                                             \
	X(a_lease_gets_its_whole_ttl_when_the_move_ends)                                                         \
	X(an_arriving_lease_can_be_renewed)                                                                      \
	X(owned_keys_end_while_others_are_coming)                                                                \
	X(a_revoked_lease_does_not_arrive)                                                                       \
	X(a_cancelled_move_leaves_nothing)                                                                       \
	X(the_next_move_ends_no_keys_of_the_last)                                                                \
	X(the_wait_for_a_switch_stops_growing)                                                                   \
	X(leases_without_keys_fill_many_pages)                                                                   \
	X(keys_that_are_leaving_wait)
RUN_CASES(CASES)
