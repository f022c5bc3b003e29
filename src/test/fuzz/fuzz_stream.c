/*
 * fuzz_stream.c - a stream with damaged bytes in its head, and in the pages of its runs and its groups.
 *
 * The input is the number of entries, then edits for memory_parts_damage(). A list is the same sequence with less
 * around it. Whatever is damaged, each function ends with a status.
 */
#include "fuzz.h"
#include "memory_parts.h"
#include "types/stream.h"

#define ENTRIES_MAX 20
#define GROUPS_FROM 8 /* a shorter stream stays inline */

static Status
append(Stream *s, uint64_t ms)
{
	return stream_append(s, &(StreamEntry){ { ms, 0 }, slice_str("\1\1f\1v") });
}

static void
add_pending(Stream *s, uint64_t ms)
{
	StreamGroup g = { .name = slice_str(ms % 3 == 0 ? "a" : "b") };
	StreamConsumer c = { .name = slice_str(ms % 2 == 0 ? "a" : "b") };

	if (stream_group_find(s, g.name, &g) != ST_OK)
		FUZZ_MUST(stream_group_put(s, &g));
	if (stream_consumer_find(s, &g, c.name, &c) != ST_OK)
		FUZZ_MUST(stream_consumer_put(s, &g, &c));
	FUZZ_MUST(stream_pending_put(s, &g, &(StreamPending){ { ms, 0 }, c.number, ms, 1 }));
}

/* Every third entry is deleted, so there are many runs. */
static void
fill(Collection *c, uint64_t entries)
{
	Stream s;

	FUZZ_MUST(stream_open(&s, c));
	for (uint64_t ms = 1; ms <= entries; ms++) {
		FUZZ_MUST(append(&s, ms));
		if (ms % 3 == 0)
			FUZZ_MUST(stream_delete(&s, (StreamId){ ms - 1, 0 }));
		if (ms >= GROUPS_FROM)
			add_pending(&s, ms);
	}
	FUZZ_MUST(stream_store(&s));
	stream_close(&s);
}

static Status
change_groups(Stream *s)
{
	StreamConsumer c;
	StreamPending p;
	StreamGroup g;

	KV_TRY(stream_group_find(s, slice_str("b"), &g));
	KV_TRY(stream_consumer_find(s, &g, slice_str("a"), &c));
	KV_TRY(stream_pending_from(s, &g, STREAM_ANY_CONSUMER, (StreamId){ 11, 0 }, &p));
	p.consumer = c.number;
	KV_TRY(stream_pending_put(s, &g, &p));
	KV_TRY(stream_consumer_delete(s, &g, &c));
	return stream_group_delete(s, &g);
}

static Status
change(Stream *s, Collection *c)
{
	Status st;

	KV_TRY(stream_open(s, c));
	st = change_groups(s);
	if (st == ST_OK || st == ST_NOT_FOUND)
		st = stream_delete(s, (StreamId){ 10, 0 });
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (s->counters.last_id.ms <= ENTRIES_MAX)
		KV_TRY(append(s, ENTRIES_MAX + 1));
	KV_TRY(stream_trim(s, c->count / 2));
	return stream_store(s);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	MemoryParts m;
	Collection *c = memory_parts_init(&m, TYPE_STREAM, 1);
	uint64_t parts;
	bool is_sound;
	Stream s;
	Status st;

	type_limits.page_bytes = 64;
	type_limits.page_items = 4;
	fill(c, size > 0 ? data[0] % ENTRIES_MAX : 0);
	for (size_t at = 1; at + 3 <= size; at += 3)
		memory_parts_damage(&m, data + at);
	is_sound = collection_verify(c, &parts) == ST_OK;
	st = change(&s, c);
	stream_close(&s);
	FUZZ_CHECK(st == ST_OK || (st == ST_CORRUPT && !is_sound));
	FUZZ_CHECK(!is_sound || collection_verify(c, &parts) == ST_OK);
	memory_parts_free(&m);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	/* One bit of the head makes the lowest number of an entry 0, so that no entry can be added. */
	static const uint8_t no_free_number[] = { 15, 242, 40, 0x80 };

	add(no_free_number, sizeof no_free_number);
	for (uint8_t entries = 1; entries < ENTRIES_MAX; entries += 4) {
		const uint8_t seed[] = { entries, (uint8_t) (entries / 4), entries, 1 };

		add(seed, 1);
		add(seed, sizeof seed);
	}
}
