/*
 * fuzz_watch.c - the payload of WATCH, and the ranges and pieces that it gives to a feed.
 */
#include "../../backend/kv/watch_request.h"
#include "common/proto.h"
#include "fuzz.h"

static Status
touch_range(void *arg, const FeedRange *r, Slice first, Slice last)
{
	(void) arg;
	fuzz_touch(r->start);
	fuzz_touch(r->end);
	FUZZ_CHECK(slice_cmp(first, last) < 0);
	return ST_OK;
}

static void
add_and_remove(const WatchRequest *q)
{
	const FeedRange *ranges = q->ranges.items;
	FeedOptions o = { .flags = q->options.flags, .cursor = 1, .pieces = q->options.pieces };
	size_t added = 0;
	Feed *f;

	o.npieces = q->options.npieces;
	/* A feed without pieces announces its position in the store's shared memory, and there is no store here. */
	if (o.npieces == 0 || changes_open(&o, &f) != ST_OK)
		return;
	while (added < ARRAY_COUNT(q->ranges) && changes_add(f, &ranges[added], touch_range, NULL) == ST_OK)
		added++;
	for (size_t i = 0; i < added; i++)
		FUZZ_MUST(changes_remove(f, &ranges[i], touch_range, NULL));
	FUZZ_CHECK(changes_ranges(f) == 0);
	changes_close(f);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	WatchRequest q;

	if (watch_request_decode(slice_of(data, size), &q) == ST_OK)
		add_and_remove(&q);
	watch_request_free(&q);
	return 0;
}

static void
put_range(Buf *b, uint32_t flags, const char *start, const char *end)
{
	uint8_t head[PROTO_WATCH_RANGE] = { 0 };

	put_u32(head, flags);
	put_u32(head + 4, (uint32_t) strlen(start));
	put_u32(head + 8, (uint32_t) strlen(end));
	FUZZ_MUST(buf_append(b, head, sizeof head));
	FUZZ_MUST(buf_printf(b, "%s%s", start, end));
}

void
fuzz_seeds(FuzzAdd add)
{
	static const uint8_t pieces[] = { 9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 1, 1, 'm' };
	uint8_t head[PROTO_WATCH_HEAD] = { PROTO_WATCH_PIECES, [24] = 4, [28] = 2 };
	Buf b = { 0 };

	FUZZ_MUST(buf_append(&b, head, sizeof head));
	put_range(&b, 0, "a", "b");
	put_range(&b, 0, "a", "b");
	put_range(&b, PROTO_WATCH_SINGLE, "key", "");
	put_range(&b, PROTO_RANGE_UNBOUNDED, "x", "");
	FUZZ_MUST(buf_append(&b, pieces, sizeof pieces));
	add(b.data, b.len);
	buf_free(&b);
}
