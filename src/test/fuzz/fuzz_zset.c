/*
 * fuzz_zset.c - a sorted set with damaged bytes in its head and in the pages of its tree.
 *
 * The input is the number of members, then edits for memory_parts_damage(). From 128 on, that number asks for a lazy
 * set, with notes, edges and stale slots, and an edit may hit their count. A sorted set that still passes its check
 * has to pass it after changes, too.
 */
#include "fuzz.h"
#include "memory_parts.h"
#include "types/zset.h"

#define MEMBERS_MAX 24
#define LONG_MEMBER 70
#define LAZY 128
#define HEAD_EDIT 224 /* an edit whose first byte is at least this changes the encoded head */

/* Every fourth one is a digest. */
static ZsetEntry
entry_of(int i, uint8_t room[LONG_MEMBER])
{
	size_t len = i % 4 == 3 ? LONG_MEMBER : 2;

	memset(room, 'm', len);
	room[len - 1] = (uint8_t) i;
	return (ZsetEntry){ slice_of(room, len), i % 3 - 1 };
}

static Status
add_member(Collection *c, int i, double more)
{
	uint8_t room[LONG_MEMBER];
	ZsetEntry e = entry_of(i, room);

	return collection_add(c, &(Element){ .member = e.member, .score = e.score + more });
}

static Status
touch(void *arg, const Element *e)
{
	(void) arg;
	fuzz_touch(e->member);
	return ST_OK;
}

static Status
read_and_change(Collection *c)
{
	KV_TRY(add_member(c, MEMBERS_MAX + 3, 0));
	KV_TRY(add_member(c, 3, 1));
	KV_TRY(zset_remove_ranks(c, c->count / 4, c->count / 2));
	KV_TRY(zset_remove_ranks(c, 0, 1));
	return zset_walk(c, 0, c->count, true, touch, NULL);
}

static void
make_lazy(Collection *c)
{
	c->parts->may_save = SAVINGS_ALL;
	for (int i = MEMBERS_MAX; i < 2 * MEMBERS_MAX; i++)
		FUZZ_MUST(add_member(c, i, i % 2 != 0 ? i : 0));
	FUZZ_MUST(zset_remove_ranks(c, 0, 1));
	FUZZ_MUST(zset_remove_ranks(c, c->count / 2, 3));
}

/* Changes the number of stale slots. */
static Status
damage_head(Collection *c, const uint8_t edit[3])
{
	Buf bytes = { 0 };
	Status st;
	Head head;

	FUZZ_MUST(head_encode(c, &bytes));
	FUZZ_MUST(head_decode(slice_buf(&bytes), &head));
	bytes.data[bytes.len - head.body.len] ^= edit[2];
	st = collection_load(c, slice_buf(&bytes));
	buf_free(&bytes);
	return st;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	MemoryParts m;
	Collection *c = memory_parts_init(&m, TYPE_ZSET, 1);
	uint64_t parts;
	bool is_sound;
	Status st = ST_OK;

	type_limits.inline_elements = 6;
	type_limits.packed_elements = 0;
	type_limits.page_bytes = 32;
	type_limits.page_items = 4;
	for (int i = 0; size > 0 && i < data[0] % MEMBERS_MAX; i++)
		FUZZ_MUST(add_member(c, i, 0));
	if (size > 0 && data[0] >= LAZY)
		make_lazy(c);
	parts_forget(c->parts);
	for (size_t at = 1; st == ST_OK && at + 3 <= size; at += 3)
		if (c->parts->is_lazy && data[at] >= HEAD_EDIT)
			st = damage_head(c, data + at);
		else
			memory_parts_damage(&m, data + at);
	/* Too low a number of stale slots shows only in the number of parts. */
	is_sound = st == ST_OK && collection_verify(c, &parts) == ST_OK && (!c->is_slotless || parts == m.live);
	if (st == ST_OK)
		st = read_and_change(c);
	FUZZ_CHECK(st == ST_OK || (st == ST_CORRUPT && !is_sound));
	FUZZ_CHECK(!is_sound || (collection_verify(c, &parts) == ST_OK && parts == m.live));
	memory_parts_free(&m);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	for (uint8_t members = 2; members < MEMBERS_MAX; members += 3) {
		const uint8_t seed[] = { members, members, members, 1 };

		add((const uint8_t[]){ (uint8_t) (LAZY + members), members % 2 ? HEAD_EDIT : 0, members, 1 },
			sizeof seed);
		add(seed, 1);
		add(seed, sizeof seed);
	}
}
