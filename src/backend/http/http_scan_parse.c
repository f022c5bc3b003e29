/*
 * http_scan_parse.c - parses the options of /v1/scan, which reads or deletes a range of keys, and encodes its cursors.
 *
 * A scan over HTTP may take several requests. A *cursor* encodes the remaining range, the options and the snapshot, so
 * the client only has to send it back (http_scan.h).
 *
 * A cursor is valid only as long as its snapshot is kept (setting snapshot_retention), so its format may change with
 * any release. It is not signed, because a client that forges one gets only what it could have asked for anyway.
 */
#include "common/coding.h"
#include "common/escape.h"
#include "common/integer.h"
#include "http_scan.h"

/*
 * The bytes of a cursor's fixed part: version (1), flags (1), limit (4), snapshot (8), preview (4), length of start
 * (4).
 */
#define CURSOR_HEAD 22
#define CURSOR_VERSION 1
/* The cursor version for hashed keys. It has the length of a sort key, and that sort key, before the start key. */
#define CURSOR_WITH_SORT_KEY 2
#define CURSOR_REVERSE 1
#define CURSOR_KEYS 2
#define CURSOR_AFTER 4
#define CURSOR_UNBOUNDED 8
#define CURSOR_READABLE 16
/* With this flag, the cursor has the option `at` in place of the snapshot. */
#define CURSOR_AT 32
#define CURSOR_AT_TIME 64
#define CURSOR_TYPED 128
/* The most bytes of a cursor's text. It leaves room for the rest of the request that sends the cursor back. */
#define CURSOR_MAX (HTTP_HEAD_MAX / 4 * 3)

/* ---- options */

Status
http_scan_take_prefix(void *q, Slice value)
{
	return http_take_word(&((HttpScan *) q)->prefix, value, "prefix");
}

Status
http_scan_take_start(void *q, Slice value)
{
	return http_take_word(&((HttpScan *) q)->first, value, "start");
}

Status
http_scan_take_end(void *q, Slice value)
{
	return http_take_word(&((HttpScan *) q)->last, value, "end");
}

static Status
take_cursor(void *q, Slice value)
{
	return http_take_word(&((HttpScan *) q)->cursor, value, "cursor");
}

static Status
take_number(uint32_t *to, Slice value, const char *name)
{
	uint64_t n;

	if (!integer_parse_u64(value, &n) || n == 0 || n > UINT32_MAX)
		return status_fail(ST_BAD_REQUEST, "%s must be a number from 1 to %u", name, UINT32_MAX);
	*to = (uint32_t) n;
	return ST_OK;
}

static Status
take_limit(void *q, Slice value)
{
	return take_number(&((HttpScan *) q)->limit, value, "limit");
}

static Status
take_preview(void *q, Slice value)
{
	return take_number(&((HttpScan *) q)->preview, value, "preview");
}

static Status
take_reverse(void *q, Slice value)
{
	return http_flag(value, "reverse", &((HttpScan *) q)->reverse);
}

static Status
take_typed(void *q, Slice value)
{
	return http_flag(value, "typed", &((HttpScan *) q)->typed);
}

Status
http_scan_take_keys(void *q, Slice value)
{
	return http_flag(value, "keys", &((HttpScan *) q)->keys_only);
}

Status
http_scan_take_readable(void *q, Slice value)
{
	return http_flag(value, "readable", &((HttpScan *) q)->readable);
}

static const HttpOption options[] = {
	{ "prefix", HTTP_READS | HTTP_DELETES, http_scan_take_prefix },
	{ "start", HTTP_READS | HTTP_DELETES, http_scan_take_start },
	{ "end", HTTP_READS | HTTP_DELETES, http_scan_take_end },
	{ "at", HTTP_READS, http_take_at },
	{ "limit", HTTP_READS, take_limit },
	{ "reverse", HTTP_READS, take_reverse },
	{ "keys", HTTP_READS, http_scan_take_keys },
	{ "readable", HTTP_READS, http_scan_take_readable },
	{ "preview", HTTP_READS, take_preview },
	{ "typed", HTTP_READS, take_typed },
	{ "cursor", HTTP_READS, take_cursor },
};

/* ---- the range */

static Status
set_key(Buf *to, Slice key)
{
	KV_TRY(buf_set(to, slice_of("\0\0", OP_KEY_ROOM)));
	return buf_append_slice(to, key);
}

static Status
decode_key(Slice from, Buf *to)
{
	KV_TRY(set_key(to, slice_of(NULL, 0)));
	KV_TRY(http_decode_query(from, to));
	if (to->len - OP_KEY_ROOM > KV_KEY_MAX)
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %d bytes, this one %zu", KV_KEY_MAX,
						   to->len - OP_KEY_ROOM);
	return ST_OK;
}

Status
http_scan_range(HttpScan *q)
{
	Buf end = { 0 };
	Status st;

	if (q->prefix.data != NULL && (q->first.data != NULL || q->last.data != NULL))
		return status_fail(ST_BAD_REQUEST, "use prefix, or start and end, not both");
	KV_TRY(decode_key(q->prefix.data != NULL ? q->prefix : q->first, &q->start));
	q->unbounded = q->last.len == 0;
	KV_TRY(decode_key(q->last, &q->end));
	if (q->prefix.data == NULL)
		return ST_OK;
	st = slice_prefix_end(http_scan_key(&q->start), &end, &q->unbounded);
	if (st == ST_OK)
		st = set_key(&q->end, slice_buf(&end));
	buf_free(&end);
	return st;
}

/* ---- cursors */

Status
http_scan_move(HttpScan *q, Slice key, bool with_it)
{
	if (shard_is_hashed())
		return buf_set(&q->behind, key);
	if (!q->reverse) {
		q->after_start = !with_it;
		return set_key(&q->start, key);
	}
	q->unbounded = false;
	KV_TRY(set_key(&q->end, key));
	/* Appending a zero byte gives the next possible key. */
	return with_it ? buf_append(&q->end, "", 1) : ST_OK;
}

bool
http_scan_cursor_fits(const HttpScan *q, Slice key)
{
	size_t bounds = shard_is_hashed() ? 4 + q->start.len + q->end.len
					: q->reverse      ? q->start.len
									  : q->end.len;

	return (CURSOR_HEAD + key.len + 1 + bounds) / 3 * 4 + 4 <= CURSOR_MAX;
}

Status
http_scan_cursor(const HttpScan *q, Lsn snapshot, Buf *out)
{
	uint8_t head[CURSOR_HEAD] = { CURSOR_VERSION };
	Slice start = http_scan_key(&q->start);
	Buf all = { 0 };
	uint8_t len[4];
	Status st;

	head[1] = (uint8_t) ((q->reverse ? CURSOR_REVERSE : 0) | (q->keys_only ? CURSOR_KEYS : 0) |
						 (q->after_start ? CURSOR_AFTER : 0) | (q->unbounded ? CURSOR_UNBOUNDED : 0) |
						 (q->readable ? CURSOR_READABLE : 0) | (q->typed ? CURSOR_TYPED : 0));
	if (q->terms.read.at != 0) {
		head[1] |= q->terms.read.at_time ? CURSOR_AT | CURSOR_AT_TIME : CURSOR_AT;
		snapshot = q->terms.read.at;
	}
	put_u32(head + 2, q->limit);
	put_u64(head + 6, snapshot);
	put_u32(head + 14, q->preview);
	put_u32(head + 18, (uint32_t) start.len);
	put_u32(len, (uint32_t) q->behind.len);
	if (q->behind.len > 0)
		head[0] = CURSOR_WITH_SORT_KEY;
	st = buf_append(&all, head, sizeof head);
	if (st == ST_OK && q->behind.len > 0)
		st = buf_append(&all, len, sizeof len);
	if (st == ST_OK)
		st = buf_append_slice(&all, slice_buf(&q->behind));
	if (st == ST_OK)
		st = buf_append_slice(&all, start);
	if (st == ST_OK)
		st = buf_append_slice(&all, http_scan_key(&q->end));
	if (st == ST_OK)
		st = base64_encode(out, slice_buf(&all));
	buf_free(&all);
	return st;
}

/*
 * Restore the rest of a scan from a cursor. Returns BAD_REQUEST if the cursor is malformed, or does not fit the range
 * and direction that the request names.
 */
static Status
decode_cursor(HttpScan *q, Slice bytes)
{
	HttpScan asked = *q;
	Reader r = reader_of(bytes.data, bytes.len);
	uint8_t version = read_u8(&r), flags = read_u8(&r);
	uint32_t limit = read_u32(&r);
	Lsn snapshot = read_u64(&r);
	uint32_t preview = read_u32(&r), start_len = read_u32(&r);
	Slice behind = version == CURSOR_WITH_SORT_KEY ? read_bytes(&r, read_u32(&r)) : slice_of(NULL, 0);
	Slice start = read_bytes(&r, start_len), end = slice_of(r.p, reader_left(&r));

	if (!reader_ok(&r) || version != (shard_is_hashed() ? CURSOR_WITH_SORT_KEY : CURSOR_VERSION) ||
		behind.len > INTERNAL_KEY_MAX || start.len > KV_KEY_MAX || end.len > KV_KEY_MAX + 1 || snapshot == 0)
		return status_fail(ST_BAD_REQUEST, "this is not a cursor: send the value of \"next\" unchanged");
	q->reverse = (flags & CURSOR_REVERSE) != 0;
	q->keys_only |= (flags & CURSOR_KEYS) != 0;
	q->readable |= (flags & CURSOR_READABLE) != 0;
	q->typed |= (flags & CURSOR_TYPED) != 0;
	q->after_start = (flags & CURSOR_AFTER) != 0;
	q->unbounded = (flags & CURSOR_UNBOUNDED) != 0;
	q->limit = q->limit != 0 ? q->limit : limit;
	q->preview = q->preview != 0 ? q->preview : preview;
	q->terms.read.snapshot = snapshot;
	q->terms.read.at = (flags & CURSOR_AT) != 0 ? snapshot : 0;
	q->terms.read.at_time = (flags & CURSOR_AT_TIME) != 0;
	/* A local read is enough, because a snapshot is the same on all nodes. */
	q->terms.read.freshness = READ_LOCAL;
	if ((asked.reverse && !q->reverse) || slice_cmp(start, http_scan_key(&asked.start)) < 0 ||
		(!asked.unbounded && (q->unbounded || slice_cmp(end, http_scan_key(&asked.end)) > 0)))
		return status_fail(ST_BAD_REQUEST, "the cursor belongs to another range: send it without a range");
	KV_TRY(buf_set(&q->behind, behind));
	KV_TRY(set_key(&q->start, start));
	return set_key(&q->end, end);
}

static Status
take_up_cursor(HttpScan *q)
{
	Buf text = { 0 }, bytes = { 0 };
	/* A + is not decoded as a space, because base64 has no spaces. */
	Status st = http_decode(q->cursor, false, &text);

	if (st == ST_OK && base64_decode(&bytes, (const char *) text.data, text.len) != ST_OK)
		buf_clear(&bytes);
	if (st == ST_OK)
		st = decode_cursor(q, slice_buf(&bytes));
	buf_free(&text);
	buf_free(&bytes);
	return st;
}

Status
http_scan_parse(const HttpHead *h, HttpScan *q)
{
	*q = (HttpScan){ 0 };
	KV_TRY(http_options(h, options, sizeof options / sizeof *options, q));
	KV_TRY(http_scan_range(q));
	return q->cursor.data != NULL ? take_up_cursor(q) : ST_OK;
}

void
http_scan_free(HttpScan *q)
{
	buf_free(&q->start);
	buf_free(&q->end);
	buf_free(&q->behind);
}
