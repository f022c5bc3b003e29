/*
 * copy.c - tracks the copy of a range to another shard, and encodes its requests, pages and progress.
 *
 * Clients keep writing during the copy. So the first *pass* brings all keys, and each later one what has changed
 * meanwhile (shard/copy.h). The target shard requests one *page* at a time, and logs its progress with the data, so
 * that it can resume after a crash. `last` is the last key copied, and `since`, `ranges` and `least` are positions in
 * the source's log. *Parts* are the separately stored contents of collections. The formats are:
 *
 *   ask       u64 move, attempt, since, ranges, least, u32 most (top bit: in parts), wait_ms, cut start, cut end, last
 *   page      u64 at, ranges, version, u32 flags (1 more, 2 in parts), u32 operations, u32 length of last, rest, last,
 *             operations
 *   progress  u64 since, ranges, begun, u8 flags (1 copied, 2 in parts, 64 chunks), last
 *
 * The database of `last` is in bits 27 to 30 of `most`, and in bits 2 to 5 of the flags. The low bits of wait_ms tell
 * which newer formats the target takes, since the oldest targets send 1000. Bit 0 is for large strings in separate
 * entries (*chunks*), and bit 1 for the newer (*lazy*) format of sorted sets. A *cut* is a bound of the range.
 */
#include "shard/copy.h"

#include "common/kv_assert.h"
#include "common/limits.h"
#include "cut_bytes.h"

#define ASK_HEAD 48
#define PROGRESS_HEAD 25
#define PAGE_MORE 1
#define PROGRESS_COPIED 1
#define PROGRESS_CHUNKS 64
#define ASK_CHUNKS 1u
#define ASK_LAZY_ZSETS 2u
#define IN_PARTS 2
#define ASK_IN_PARTS 0x80000000u
#define DATABASE_MAX 15u
#define DATABASE_SHIFT 2
#define DATABASE_BITS (DATABASE_MAX << DATABASE_SHIFT)
#define ASK_DATABASE_SHIFT 27
#define ASK_MOST ((1u << ASK_DATABASE_SHIFT) - 1)

/* ---- passes */

void
copy_begin(CopyProgress *p, uint64_t move, uint64_t keep)
{
	buf_clear(&p->last);
	*p = (CopyProgress){ .move = move, .since = keep, .ranges = keep, .chunks = true, .last = p->last };
}

/* A running first pass continues even if it misses changes below `least`, because the next pass brings them. */
void
copy_pass(CopyProgress *p, uint64_t least)
{
	if (p->begun != 0 && (p->begun >= least || !p->copied))
		return;
	buf_clear(&p->last);
	p->in_parts = false;
	p->database = 0;
	p->begun = 0;
	p->least = least;
	p->fresh = true;
}

/*
 * The source must have applied at least the range deletions that are here, so that a page is never older than the
 * earlier ones.
 */
void
copy_ask(const CopyProgress *p, CopyAsk *ask)
{
	KV_DEBUG_ASSERT(copy_goes_on(p));
	ask->since = p->copied ? p->since : 0;
	ask->ranges = p->ranges;
	ask->least = p->least > p->ranges ? p->least : p->ranges;
	ask->last = slice_buf(&p->last);
	ask->in_parts = p->in_parts;
	ask->database = p->database;
	ask->chunks = p->chunks;
}

Status
copy_got(CopyProgress *p, const CopyPage *page)
{
	/* The pass's later pages may be older than this one if it has no entries yet. */
	if (p->fresh) {
		p->begun = page->ranges;
		p->fresh = false;
	}
	p->ranges = page->ranges;
	if (!page->more || page->last.len > 0) {
		p->in_parts = page->more && page->in_parts;
		p->database = page->more ? page->database : 0;
	}
	if (page->more)
		return page->last.len > 0 ? buf_set(&p->last, page->last) : ST_OK;
	buf_clear(&p->last);
	p->since = p->begun;
	p->begun = 0;
	p->copied = true;
	return ST_OK;
}

void
copy_free(CopyProgress *p)
{
	buf_free(&p->last);
}

/* ---- encoding and decoding */

Status
copy_ask_encode(const CopyAsk *a, Buf *out)
{
	uint8_t head[ASK_HEAD];

	put_u64(head, a->move);
	put_u64(head + 8, a->attempt);
	put_u64(head + 16, a->since);
	put_u64(head + 24, a->ranges);
	put_u64(head + 32, a->least);
	put_u32(head + 40, (a->most < ASK_MOST ? a->most : ASK_MOST) |
						   (uint32_t) a->database << ASK_DATABASE_SHIFT | (a->in_parts ? ASK_IN_PARTS : 0));
	put_u32(head + 44, (a->wait_ms & ~(ASK_CHUNKS | ASK_LAZY_ZSETS)) | (a->chunks ? ASK_CHUNKS : 0) |
						   (a->lazy_zsets ? ASK_LAZY_ZSETS : 0));
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(cut_encode(&a->start, out));
	KV_TRY(cut_encode(&a->end, out));
	return buf_append_slice(out, a->last);
}

Status
copy_ask_decode(CopyAsk *a, Slice bytes)
{
	Reader r = reader_of(bytes.data, bytes.len);
	const uint8_t *head = reader_take(&r, ASK_HEAD);

	if (head == NULL)
		return status_fail(ST_CORRUPT, "a page of a range is asked for with %d bytes or more", ASK_HEAD + 2);
	*a = (CopyAsk){ .move = get_u64(head),
					.attempt = get_u64(head + 8),
					.since = get_u64(head + 16),
					.ranges = get_u64(head + 24),
					.least = get_u64(head + 32),
					.most = get_u32(head + 40) & ASK_MOST,
					.database = get_u32(head + 40) >> ASK_DATABASE_SHIFT & DATABASE_MAX,
					.in_parts = (get_u32(head + 40) & ASK_IN_PARTS) != 0,
					.chunks = (get_u32(head + 44) & ASK_CHUNKS) != 0,
					.lazy_zsets = (get_u32(head + 44) & ASK_LAZY_ZSETS) != 0,
					.wait_ms = get_u32(head + 44) };
	cut_decode(&r, &a->start);
	cut_decode(&r, &a->end);
	a->last = read_bytes(&r, reader_left(&r));
	if (!reader_ok(&r) || a->last.len > SHARD_SORT_KEY_PREFIX + KV_KEY_MAX)
		return status_fail(ST_CORRUPT, "the bounds of the range are invalid");
	return ST_OK;
}

void
copy_page_head(const CopyPage *p, uint8_t head[COPY_PAGE_HEAD])
{
	put_u64(head, p->at);
	put_u64(head + 8, p->ranges);
	put_u64(head + 16, p->version);
	put_u32(head + 24, (uint32_t) p->database << DATABASE_SHIFT | (p->more ? PAGE_MORE : 0) |
						   (p->in_parts ? IN_PARTS : 0));
	put_u32(head + 28, p->count);
	put_u32(head + 32, (uint32_t) p->last.len);
	put_u32(head + 36, p->rest_us);
}

Status
copy_page_decode(CopyPage *p, Slice bytes)
{
	Reader r = reader_of(bytes.data, bytes.len);
	const uint8_t *head = reader_take(&r, COPY_PAGE_HEAD);

	if (head == NULL)
		return status_fail(ST_CORRUPT, "a page of a range is cut short");
	*p = (CopyPage){ .at = get_u64(head),
					 .ranges = get_u64(head + 8),
					 .version = get_u64(head + 16),
					 .more = (get_u32(head + 24) & PAGE_MORE) != 0,
					 .in_parts = (get_u32(head + 24) & IN_PARTS) != 0,
					 .database = head[24] >> DATABASE_SHIFT & DATABASE_MAX,
					 .count = get_u32(head + 28),
					 .rest_us = get_u32(head + 36) };
	p->last = read_bytes(&r, get_u32(head + 32));
	p->ops = read_bytes(&r, reader_left(&r));
	if (!reader_ok(&r) || get_u32(head + 24) > (PAGE_MORE | IN_PARTS | DATABASE_BITS))
		return status_fail(ST_CORRUPT, "a page of a range is invalid");
	return ST_OK;
}

Status
copy_progress_encode(const CopyProgress *p, Buf *out)
{
	uint8_t head[PROGRESS_HEAD];

	put_u64(head, p->since);
	put_u64(head + 8, p->ranges);
	put_u64(head + 16, p->begun);
	head[24] = (uint8_t) (p->database << DATABASE_SHIFT | (p->copied ? PROGRESS_COPIED : 0) |
						  (p->chunks ? PROGRESS_CHUNKS : 0) | (p->in_parts ? IN_PARTS : 0));
	KV_TRY(buf_append(out, head, sizeof head));
	return buf_append_slice(out, slice_buf(&p->last));
}

Status
copy_progress_decode(CopyProgress *p, Slice bytes)
{
	const uint8_t *head = bytes.data;

	if (bytes.len < PROGRESS_HEAD ||
		head[24] > (PROGRESS_COPIED | PROGRESS_CHUNKS | IN_PARTS | DATABASE_BITS))
		return status_fail(ST_CORRUPT, "the progress of a copy is invalid");
	p->since = get_u64(head);
	p->ranges = get_u64(head + 8);
	p->begun = get_u64(head + 16);
	p->copied = (head[24] & PROGRESS_COPIED) != 0;
	p->in_parts = (head[24] & IN_PARTS) != 0;
	p->database = head[24] >> DATABASE_SHIFT & DATABASE_MAX;
	p->chunks = (head[24] & PROGRESS_CHUNKS) != 0;
	p->least = 0;
	p->fresh = false;
	return buf_set(&p->last, slice_of(head + PROGRESS_HEAD, bytes.len - PROGRESS_HEAD));
}
