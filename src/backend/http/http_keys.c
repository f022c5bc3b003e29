/*
 * http_keys.c - GET /v1/keys: a list of the keys that the client may read, page by page through all shards. A backend.
 *
 * No node has all keys, and ranges may move between shards while a client pages through them. So the cursor names a
 * position among the keys, and no shard. It consists of a *span*, a range of keys that the client's permissions let it
 * read, and a sort key in that span: a key, preceded by its hash slot if keys are hashed (backend/key.h).
 *
 * A page ends at the latest where the span or this shard's range does. A request for a sort key of another shard is
 * refused with WRONG_SHARD, and so gets routed to the shard that has the sort key by then. The pages share no snapshot,
 * but no key is listed twice, and none is missed because it has moved.
 */
#include "backend/shards.h"
#include "backend/work.h"
#include "common/coding.h"
#include "common/escape.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "http_scan.h"
#include "storage/kvstore.h"

/* The number of keys in a page, unless the option `limit` is given. */
#define PAGE_KEYS 100
#define PAGE_KEYS_MAX 1000
#define PREVIEW_BYTES 100
/* A page does not end at a sort key of more bytes than this, because the cursor has to fit into a request. */
#define CURSOR_SORT_KEY_MAX 2048

typedef struct Listing {
	HttpTerms terms;
	Slice given_prefix, given_cursor;
	uint32_t limit, listed;
	bool skip;
	Buf prefix, prefix_end;
	/* The keys with the prefix have no upper bound, so prefix_end is unused. */
	bool all_after;
	/*
	 * The position of the listing follows. [start, end) is the current span, a range of keys that the client may read.
	 */
	Buf start, end;
	/* The current span has no upper bound. */
	bool unbounded;
	/* The sort key at which the listing continues in the span. It is empty if all of the span is left. */
	Buf sort_key;
	/* No span is left, so the listing is complete. */
	bool over;
} Listing;

/* ---- the request */

static Status
take_prefix(void *q, Slice value)
{
	((Listing *) q)->given_prefix = value;
	return ST_OK;
}

static Status
take_cursor(void *q, Slice value)
{
	((Listing *) q)->given_cursor = value;
	return ST_OK;
}

static Status
take_limit(void *q, Slice value)
{
	uint64_t n;

	if (!integer_parse_u64(value, &n) || n == 0 || n > PAGE_KEYS_MAX)
		return status_fail(ST_BAD_REQUEST, "limit must be a number from 1 to %d", PAGE_KEYS_MAX);
	((Listing *) q)->limit = (uint32_t) n;
	return ST_OK;
}

static Status
take_skip(void *q, Slice value)
{
	return http_flag(value, "skip", &((Listing *) q)->skip);
}

static const HttpOption options[] = {
	{ "prefix", HTTP_READS, take_prefix }, { "db", HTTP_READS, http_take_db },
	{ "cursor", HTTP_READS, take_cursor }, { "limit", HTTP_READS, take_limit },
	{ "skip", HTTP_READS, take_skip },
};

/*
 * Restore the position from a cursor whose base64 is already decoded. It has a length (4 bytes), that many bytes of the
 * span's start after the prefix, and then the sort key.
 */
static Status
decode_cursor(Listing *l, Slice bytes)
{
	Reader r = reader_of(bytes.data, bytes.len);
	Slice start = read_bytes(&r, read_u32(&r));

	if (!reader_ok(&r))
		return status_fail(ST_BAD_REQUEST, "this is not a cursor: send the value of \"next\" unchanged");
	KV_TRY(buf_append_slice(&l->start, start));
	return buf_set(&l->sort_key, slice_of(r.p, reader_left(&r)));
}

static Status
parse_cursor(Listing *l)
{
	Buf text = { 0 }, bytes = { 0 };
	Status st = http_decode(l->given_cursor, false, &text);

	if (st == ST_OK && base64_decode(&bytes, (const char *) text.data, text.len) != ST_OK)
		buf_clear(&bytes);
	if (st == ST_OK)
		st = decode_cursor(l, slice_buf(&bytes));
	buf_free(&text);
	buf_free(&bytes);
	return st;
}

static Status
parse_listing(const HttpHead *h, Listing *l)
{
	KV_TRY(http_options(h, options, sizeof options / sizeof *options, l));
	KV_TRY(http_decode_query(l->given_prefix, &l->prefix));
	if (l->prefix.len > 0)
		KV_TRY(op_check_key(slice_buf(&l->prefix)));
	KV_TRY(slice_prefix_end(slice_buf(&l->prefix), &l->prefix_end, &l->all_after));
	KV_TRY(buf_set(&l->start, slice_buf(&l->prefix)));
	return l->given_cursor.data != NULL ? parse_cursor(l) : ST_OK;
}

static Status
put_cursor(const Listing *l, Buf *out)
{
	size_t n = l->start.len - l->prefix.len;
	Buf all = { 0 };
	uint8_t len[4];
	Status st;

	put_u32(len, (uint32_t) n);
	st = buf_append(&all, len, sizeof len);
	if (st == ST_OK && n > 0)
		st = buf_append(&all, l->start.data + l->prefix.len, n);
	if (st == ST_OK)
		st = buf_append_slice(&all, slice_buf(&l->sort_key));
	if (st == ST_OK)
		st = base64_encode(out, slice_buf(&all));
	buf_free(&all);
	return st;
}

/* ---- the position */

/* Find the next range of keys that the client may read, from l->start on. Sets l->over if there is none. */
static Status
find_span(Listing *l)
{
	Buf asked = { 0 };
	bool found = true;
	Status st;

	if (permissions_on_all(PERM_READ)) {
		l->unbounded = l->all_after;
		return buf_set(&l->end, slice_buf(&l->prefix_end));
	}
	st = buf_set(&asked, slice_buf(&l->start));
	if (st == ST_OK)
		st = permissions_next_span(&l->start, slice_buf(&l->prefix_end), l->all_after, &l->end, &l->unbounded,
								   &found);
	if (shard_is_hashed() && !slice_eq(slice_buf(&asked), slice_buf(&l->start)))
		/* The permissions have changed, and this is another span. */
		buf_clear(&l->sort_key);
	buf_free(&asked);
	l->over = !found;
	return st;
}

static Status
end_span(Listing *l)
{
	l->over =
		l->unbounded || (!l->all_after && slice_cmp(slice_buf(&l->end), slice_buf(&l->prefix_end)) >= 0);
	buf_clear(&l->sort_key);
	if (l->over)
		return ST_OK;
	KV_TRY(buf_set(&l->start, slice_buf(&l->end)));
	return find_span(l);
}

/* If keys are hashed, returns true if all keys of the listing's span have one hash slot, and sets *slot to it. */
static bool
has_one_slot(const Listing *l, uint16_t *slot)
{
	return shard_range_slot(slice_buf(&l->start), slice_buf(&l->end), l->unbounded, slot);
}

/* Advance l->sort_key to the first sort key that a key of the span can have, unless it is already beyond that. */
static Status
enter_span(Listing *l)
{
	uint8_t bytes[SHARD_SORT_KEY_PREFIX] = { 0 };
	Slice first = slice_buf(&l->start);
	uint16_t slot;

	if (shard_is_hashed()) {
		if (has_one_slot(l, &slot)) {
			bytes[0] = (uint8_t) (slot >> 8);
			bytes[1] = (uint8_t) slot;
		}
		first = slice_of(bytes, sizeof bytes);
	}
	if (slice_cmp(slice_buf(&l->sort_key), first) < 0)
		KV_TRY(buf_set(&l->sort_key, first));
	if (shard_is_hashed() &&
		(l->sort_key.len < SHARD_SORT_KEY_PREFIX || l->sort_key.data[0] >= SHARD_SLOTS >> 8))
		return status_fail(ST_BAD_REQUEST, "this cursor names no slot: send the value of \"next\" unchanged");
	return ST_OK;
}

/* Does the span continue at `border`, the sort key where another shard's range begins? An empty border means none. */
static bool
span_crosses(const Listing *l, Slice border)
{
	uint16_t slot;

	if (border.len == 0)
		return false;
	if (shard_is_hashed())
		return !has_one_slot(l, &slot);
	return l->unbounded || slice_cmp(border, slice_buf(&l->end)) < 0;
}

static Status
move_to_border(Listing *l, Slice border)
{
	return span_crosses(l, border) ? buf_set(&l->sort_key, border) : end_span(l);
}

/* Move the position past the adjacent ranges of the shard that owns it, according to the shard map. */
static Status
skip_shard(Listing *l)
{
	size_t n, at, next;
	const ShardMap *map = shards_map_of(l->terms.space - KEYSPACE_USER);
	const ShardRange *range = shard_map_ranges(map, &n);

	if (n == 0)
		return end_span(l);
	at = shard_map_find(map, slice_of(NULL, 0), slice_buf(&l->sort_key));
	for (next = at + 1; next < n && range[next].shard == range[at].shard;)
		next++;
	return move_to_border(l, next < n ? range[next].start : slice_of(NULL, 0));
}

/* ---- a page */

/*
 * Set *border to the internal key at which this shard's range around the position ends. Returns WRONG_SHARD if another
 * shard owns the position. REQUIRES an open read.
 */
static Status
find_border(Client *c, const Listing *l, Buf *border)
{
	const uint8_t space = l->terms.space;
	Buf at = { 0 }, first = { 0 };
	bool found = true;
	Status st = buf_set(&at, slice_of(&space, 1));

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (st == ST_OK)
		st = buf_append_slice(&at, slice_buf(&l->sort_key));
	if (st == ST_OK && shard_number() != 0 && !shards_apart())
		st = op_shard_read(c, slice_buf(&at), slice_of(NULL, 0));
	for (uint32_t i = 0; st == ST_OK && found && slice_cmp(slice_buf(border), slice_buf(&at)) <= 0;)
		st = op_next_own(c, space, &i, &first, border, &found);
	if (st == ST_OK && !found)
		/* An empty sort key means no border. */
		st = buf_set(border, slice_of(&space, 1));
	buf_free(&at);
	buf_free(&first);
	return st;
}

/* Returns the part of the listing's span from its current position up to `border`. */
static KeyRange
range_to(const Listing *l, Slice border)
{
	KeyRange range = { .start = slice_buf(&l->start), .end = slice_buf(&l->end), .unbounded = l->unbounded };
	bool crosses = span_crosses(l, border);

	range.heads = true;
	range.space = l->terms.space;
	if (!shard_is_hashed()) {
		range.start = slice_buf(&l->sort_key);
		range.end = crosses ? border : range.end;
		range.unbounded &= !crosses;
		return range;
	}
	range.from = slice_buf(&l->sort_key);
	range.some_slots = true;
	range.first_slot = http_slot_at(range.from);
	range.last_slot = (uint16_t) ((crosses ? http_slot_at(border) : SHARD_SLOTS) - 1);
	return range;
}

/* A ScanVisit that lists one key. If the page is full, it stops, and saves the sort key for the next page in c->key. */
static Status
add_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	const HttpScan shown = { .preview = PREVIEW_BYTES };
	Listing *l = arg;

	*stop = l->listed >= l->limit && e->key.len <= CURSOR_SORT_KEY_MAX;
	if (*stop)
		return buf_set(&c->key, op_sort_key(e->key));
	l->listed++;
	return http_scan_put_entry(&http_client(c)->body, e, op_key_given(e->key), &shown);
}

static Status
read_to(Client *c, Listing *l, Slice border)
{
	uint64_t since_ns = 0;
	ScanEnd end;

	do {
		KeyRange range = range_to(l, border);

		KV_TRY(op_scan(c, &range, false, true, add_key, l, &end));
		if (end == SCAN_DONE)
			return move_to_border(l, border);
		KV_TRY(buf_set(&l->sort_key, slice_buf(&c->key)));
		if (end == SCAN_PAUSED)
			/* Appending a zero byte gives the next possible sort key. */
			KV_TRY(buf_append(&l->sort_key, "", 1));
		KV_TRY(work_next_walk(c, &since_ns));
	} while (end == SCAN_PAUSED && l->sort_key.len > CURSOR_SORT_KEY_MAX);
	return ST_OK;
}

/* Append the keys of a page to the body, and move the position. The caller has to end the read that this opens. */
static Status
read_page(Client *c, Listing *l)
{
	Buf border = { 0 };
	Status st;

	if (!l->skip)
		KV_TRY(op_begin_read(c, &l->terms.read));
	KV_TRY(find_span(l));
	if (l->over)
		return ST_OK;
	KV_TRY(enter_span(l));
	if (!shard_is_hashed() && !l->unbounded && slice_cmp(slice_buf(&l->sort_key), slice_buf(&l->end)) >= 0)
		/* The sort key is beyond the span only if the permissions have changed. */
		return end_span(l);
	if (l->skip)
		return skip_shard(l);
	st = find_border(c, l, &border);
	if (st == ST_OK)
		st = read_to(c, l, op_sort_key(slice_buf(&border)));
	buf_free(&border);
	return st;
}

static Status
put_last_line(const Listing *l, Buf *out)
{
	if (l->over)
		return buf_printf(out, "{\"end\":true}\n");
	KV_TRY(buf_printf(out, "{\"next\":\""));
	KV_TRY(put_cursor(l, out));
	return buf_printf(out, "\"}\n");
}

/* Build the body of the answer in k->body. The caller has to end the read that this opens. */
static Status
list_keys(HttpClient *k, const HttpHead *h)
{
	Listing l = { .limit = PAGE_KEYS };
	Status st = parse_listing(h, &l);

	buf_clear(&k->body);
	if (st == ST_OK)
		st = permissions_login_valid();
	if (st == ST_OK)
		st = read_page(&k->client, &l);
	if (st == ST_OK)
		st = put_last_line(&l, &k->body);
	buf_free(&l.prefix);
	buf_free(&l.prefix_end);
	buf_free(&l.start);
	buf_free(&l.end);
	buf_free(&l.sort_key);
	return st;
}

Status
http_keys(HttpClient *k, const HttpHead *h)
{
	HttpAnswer a = { .code = 200, .type = "application/x-ndjson", .fields = "" };
	Client *c = &k->client;
	Status again, st;

	http_count(k, PROTO_SCAN);
	st = list_keys(k, h);
	if (op_read_again(c, c->out.len, &again))
		st = again == ST_OK ? list_keys(k, h) : again;
	op_end_read(c);
	if (st != ST_OK)
		return http_refuse(k, h, st, 0);
	a.body = slice_buf(&k->body);
	return http_answer(&c->out, h, c->closing, &a);
}
