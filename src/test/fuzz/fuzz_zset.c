/*
 * fuzz_zset.c - a sorted set with damaged bytes in its head and in the pages of its tree.
 *
 * The input is the number of members, then edits for memory_parts_damage(). A sorted set that still passes its check
 * has to pass it after changes, too.
 */
#include "fuzz.h"
#include "memory_parts.h"
#include "types/zset.h"

#define MEMBERS_MAX 24
#define LONG_MEMBER 70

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
	return zset_walk(c, 0, c->count, true, touch, NULL);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	MemoryParts m;
	Collection *c = memory_parts_init(&m, TYPE_ZSET, 1);
	uint64_t parts;
	bool is_sound;
	Status st;

	type_limits.inline_elements = 6;
	type_limits.page_bytes = 32;
	type_limits.page_items = 4;
	for (int i = 0; size > 0 && i < data[0] % MEMBERS_MAX; i++)
		FUZZ_MUST(add_member(c, i, 0));
	for (size_t at = 1; at + 3 <= size; at += 3)
		memory_parts_damage(&m, data + at);
	is_sound = collection_verify(c, &parts) == ST_OK;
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

		add(seed, 1);
		add(seed, sizeof seed);
	}
}
