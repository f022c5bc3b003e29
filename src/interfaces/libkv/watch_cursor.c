/*
 * watch_cursor.c - the cursor of a watch: a version for each piece of the watched range, and the shard to ask for it.
 *
 * A *watch* delivers the changes of some keys, and must resume at its *cursor* without losing or repeating one. Each
 * shard counts versions by itself, so one number is not enough: the range is divided into *pieces*, whose bounds are
 * keys or hash slots. A piece is *new* until it has a version, and its initial keys are delivered if the program wants
 * them.
 *
 * Pure functions. They follow the client's rules in doc/dev/protocol-watch.md, "Several shards". A piece may have
 * moved: a shard that is asked for a version that is not its own names the next shard to ask.
 *
 * As text, a cursor is the first piece's version, then ",START:VERSION" for each other piece, with START in hex.
 * Pieces that different shards have served are not merged, so a single (*bare*) version belongs to one shard.
 *
 * Invariant: no version falls.
 */
#include <inttypes.h>

#include "common/escape.h"
#include "watch.h"

static Slice
start_of(const Piece *p)
{
	return slice_of(p->start, p->start_len);
}

void
cursor_free(Cursor *c)
{
	buf_free(&c->pieces.buf);
	buf_free(&c->low);
	buf_free(&c->high);
}

const Piece *
cursor_first_new(const Cursor *c)
{
	size_t n;
	const Piece *p = cursor_pieces(c, &n);

	for (size_t i = 0; i < n; i++)
		if (piece_is_new(&p[i]))
			return &p[i];
	return NULL;
}

/* ---- text and requests */

static bool
parse_version(const char **text, uint64_t *version)
{
	const char *first = *text;

	for (*version = 0; **text >= '0' && **text <= '9'; ++*text) {
		uint64_t digit = (uint64_t) (**text - '0');

		if (*version > (UINT64_MAX - digit) / 10)
			return false;
		*version = *version * 10 + digit;
	}
	return *text != first;
}

/*
 * Parse ",START:VERSION" into *p, which holds the previous piece on entry. Returns false if it is malformed or out of
 * order.
 */
static bool
parse_next_piece(const char **text, Piece *p)
{
	Piece before = *p;
	const char *s = *text;

	if (*s++ != ',' || before.version == 0)
		return false;
	for (p->start_len = 0; p->start_len < WATCH_SORT_KEY_MAX && hex_digit(s[0]) >= 0 && hex_digit(s[1]) >= 0;
		 s += 2)
		p->start[p->start_len++] = (uint8_t) (hex_digit(s[0]) * 16 + hex_digit(s[1]));
	if (*s != ':' || slice_cmp(start_of(&before), start_of(p)) >= 0)
		return false;
	*text = s + 1;
	return parse_version(text, &p->version) && p->version != 0;
}

Status
cursor_parse(Cursor *c, const char *text, bool initial)
{
	const char *rest = text != NULL && text[0] != '\0' ? text : "0";
	Piece p = { .owes_initial = initial };

	*c = (Cursor){ 0 };
	for (bool ok = parse_version(&rest, &p.version); ok; ok = parse_next_piece(&rest, &p)) {
		KV_TRY(buf_append(&c->pieces.buf, &p, sizeof p));
		c->bare = p.start_len == 0 ? p.version : 0;
		if (*rest == '\0')
			return ST_OK;
	}
	return status_fail(ST_USAGE,
					   "\"%.80s\" is not a cursor: give a version, or the cursor of an earlier watch", text);
}

static Status
format_piece(Buf *out, const Piece *p)
{
	KV_TRY(buf_append(out, ",", 1));
	for (size_t i = 0; i < p->start_len; i++)
		KV_TRY(buf_printf(out, "%02x", p->start[i]));
	return buf_printf(out, ":%" PRIu64, p->version);
}

/*
 * Does the cursor's text need a separate entry for `p`, after the piece `before`? Pieces that have no shard yet stay
 * separate, as they were in the parsed text.
 */
static bool
is_written_apart(const Cursor *c, const Piece *before, const Piece *p)
{
	if (p->version != before->version)
		return true;
	return p->version != c->bare && (p->shard != before->shard || p->shard == 0);
}

Status
cursor_format(const Cursor *c, Buf *out)
{
	size_t n;
	const Piece *p = cursor_pieces(c, &n);

	buf_clear(out);
	if (cursor_first_new(c) == NULL) {
		KV_TRY(buf_printf(out, "%" PRIu64, p[0].version));
		for (size_t i = 1; i < n; i++)
			if (is_written_apart(c, &p[i - 1], &p[i]))
				KV_TRY(format_piece(out, &p[i]));
	}
	return buf_append(out, "", 1);
}

Status
cursor_encode(const Cursor *c, Buf *out, uint32_t *count, uint64_t *version)
{
	size_t n, before = out->len;
	const Piece *p = cursor_pieces(c, &n);

	*count = 0;
	*version = 0;
	for (size_t i = 0; i < n; i++) {
		uint8_t head[2] = { p[i].owes_initial ? 0 : PROTO_WATCH_NO_INITIAL, p[i].start_len };

		if (i > 0 && p[i].version == p[i - 1].version && p[i].owes_initial == p[i - 1].owes_initial)
			continue;
		KV_TRY(encode_u64(out, p[i].version));
		KV_TRY(buf_append(out, head, sizeof head));
		KV_TRY(buf_append_slice(out, start_of(&p[i])));
		++*count;
	}
	if (*count == 1) {
		*count = 0;
		*version = p[0].version;
		out->len = before;
	}
	if (*count > PROTO_WATCH_PIECES_MAX)
		return status_fail(
			ST_OUT_OF_RANGE,
			"the watched keys lie in %u ranges of shards, and a watch can have %d: watch fewer keys", *count,
			PROTO_WATCH_PIECES_MAX);
	return ST_OK;
}

/* ---- cutting and joining */

static bool
is_beyond(const Cursor *c, Slice sort_key)
{
	return c->high.len > 0 && slice_cmp(sort_key, slice_buf(&c->high)) >= 0;
}

/*
 * Set *at to the index of the first piece from the sort key `sort_key` on. If that key is inside a piece, the piece is
 * split.
 */
static Status
cut(Cursor *c, Slice sort_key, size_t *at)
{
	size_t n, low = 0, high;
	Piece *p = cursor_pieces(c, &n);

	*at = is_beyond(c, sort_key) ? n : 0;
	if (*at == n || slice_cmp(sort_key, slice_buf(&c->low)) <= 0)
		return ST_OK;
	for (high = n; low < high;) {
		size_t middle = low + (high - low) / 2;

		if (slice_cmp(start_of(&p[middle]), sort_key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	*at = low;
	if (low < n && slice_eq(start_of(&p[low]), sort_key))
		return ST_OK;
	if (sort_key.len > WATCH_SORT_KEY_MAX)
		return status_fail(ST_PROTOCOL, "a range of a shard starts with more than %d bytes",
						   WATCH_SORT_KEY_MAX);
	KV_TRY(buf_reserve(&c->pieces.buf, sizeof *p));
	p = cursor_pieces(c, &n);
	memmove(&p[low], &p[low - 1], (n - low + 1) * sizeof *p);
	c->pieces.buf.len += sizeof *p;
	p[low].start_len = (uint8_t) sort_key.len;
	memcpy(p[low].start, sort_key.data, sort_key.len);
	return ST_OK;
}

/*
 * Split pieces so that [*first, *end) cover exactly the watched sort keys in [start, stop). An empty `stop` is
 * unbounded.
 */
static Status
cut_out(Cursor *c, Slice start, Slice stop, Piece **first, Piece **end)
{
	size_t n, from, to = SIZE_MAX;
	Piece *p;

	KV_TRY(cut(c, start, &from));
	if (stop.len > 0)
		KV_TRY(cut(c, stop, &to));
	p = cursor_pieces(c, &n);
	*first = p + from;
	*end = p + (to < n ? to : n);
	return ST_OK;
}

static bool
are_alike(const Piece *a, const Piece *b)
{
	return a->version == b->version && a->move == b->move && a->earlier == b->earlier &&
		   a->shard == b->shard && a->owes_initial == b->owes_initial && a->expected == b->expected &&
		   a->lost == b->lost && a->reassigned == b->reassigned;
}

static void
join_alike(Cursor *c)
{
	size_t n, kept = 1;
	Piece *p = cursor_pieces(c, &n);

	for (size_t i = 1; i < n; i++)
		if (!are_alike(&p[kept - 1], &p[i]))
			p[kept++] = p[i];
	c->pieces.buf.len = kept * sizeof *p;
}

static Status
set_slot(Buf *b, uint32_t slot)
{
	uint8_t sort_key[SHARD_SORT_KEY_PREFIX] = { (uint8_t) (slot >> 8), (uint8_t) slot };

	return buf_set(b, slice_of(sort_key, sizeof sort_key));
}

Status
cursor_set_bounds(Cursor *c, Placement placement, const Range *keys)
{
	Slice start = slice_buf(&keys->start), end = keys->unbounded ? slice_of(NULL, 0) : slice_buf(&keys->end);
	size_t n, kept = 1;
	Piece *p = cursor_pieces(c, &n);
	uint16_t slot;

	if (placement == PLACEMENT_ORDERED) {
		KV_TRY(buf_set(&c->low, start));
		KV_TRY(buf_set(&c->high, end));
	} else {
		bool one_slot = shard_range_slot(start, end, keys->unbounded, &slot);

		KV_TRY(set_slot(&c->low, one_slot ? slot : 0));
		KV_TRY(set_slot(&c->high, one_slot ? slot + 1U : SHARD_SLOTS));
	}
	/* The cursor may be that of a wider watch. */
	for (size_t i = 1; i < n && !is_beyond(c, start_of(&p[i])); i++) {
		if (slice_cmp(start_of(&p[i]), slice_buf(&c->low)) <= 0)
			p[0].version = p[i].version;
		else
			p[kept++] = p[i];
	}
	c->pieces.buf.len = kept * sizeof *p;
	return ST_OK;
}

/* ---- which shard is asked */

static void
assign(Piece *p, uint16_t shard, uint64_t move, bool expected)
{
	p->shard = shard;
	p->move = move;
	p->expected = expected;
	p->lost = false;
	p->reassigned = true;
}

Status
cursor_assign(Cursor *c, const ShardMap *map)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(map, &n);

	for (size_t i = 0; i < n; i++) {
		Piece *p, *end;

		KV_TRY(cut_out(c, r[i].start, i + 1 < n ? r[i + 1].start : slice_of(NULL, 0), &p, &end));
		for (; p < end; p++) {
			if (!p->lost && shard_map_shard(map, p->shard) != NULL)
				continue;
			if (r[i].shard != p->shard && r[i].move >= p->move)
				assign(p, r[i].shard, r[i].move, false);
			else if (p->lost && piece_is_new(p))
				/* Ask again, because the shard may have the piece by now. */
				assign(p, p->shard, p->move, false);
		}
	}
	join_alike(c);
	return ST_OK;
}

/* Update a piece from the state that its shard reports for it, which may assign it to another shard or mark it lost. */
static Status
follow_state(Piece *p, const PagePiece *said)
{
	bool names_other = said->shard != 0 && said->shard != p->shard;

	switch (said->state) {
	case PROTO_PIECE_HERE:
		p->expected = true;
		p->lost = false;
		p->earlier = 0;
		return ST_OK;
	case PROTO_PIECE_HANDED_ON:
		if (names_other)
			assign(p, said->shard, said->move, true);
		break;
	case PROTO_PIECE_EARLIER:
		if (!names_other || (p->earlier != 0 && said->move >= p->earlier))
			return status_fail(ST_SNAPSHOT_GONE,
							   "version %" PRIu64
							   " is too old: no shard has the changes of the keys from there on",
							   p->version);
		p->earlier = said->move;
		assign(p, said->shard, said->move, false);
		break;
	case PROTO_PIECE_ELSEWHERE:
		names_other &= said->move > p->move;
		if (names_other)
			assign(p, said->shard, said->move, false);
		break;
	case PROTO_PIECE_COMING:
		if (p->expected && !piece_is_new(p))
			return ST_OK;
		if (names_other)
			assign(p, said->shard, said->move, false);
		break;
	default:
		return status_fail(ST_PROTOCOL, "the server sent the unknown state %u of a piece", said->state);
	}
	p->lost = !names_other;
	return ST_OK;
}

/*
 * Raise a piece's version to what a page reports, but at most to `bound`. Returns true if the piece has advanced. It
 * then belongs to the page's shard, whichever shard was asked for it.
 */
static bool
raise_version(Piece *p, uint16_t shard, const Page *page, const PagePiece *said, uint64_t bound)
{
	uint64_t version = said->version < bound ? said->version : bound;
	bool initial_ends = (page->flags & (PROTO_PAGE_INITIAL | PROTO_PAGE_FRAGMENT)) == PROTO_PAGE_INITIAL &&
						said->state == PROTO_PIECE_HERE && version >= p->version;

	if (p->owes_initial ? !initial_ends : version <= p->version)
		return false;
	p->version = version;
	p->owes_initial = false;
	p->earlier = 0;
	p->shard = shard;
	return true;
}

/*
 * Advance the cursor by a page, up to the version `bound`. A page without pieces covers all keys. If `advanced` is
 * NULL, only versions change, and the reported states of the pieces are ignored.
 */
static Status
apply_page(Cursor *c, uint16_t shard, const Page *page, uint64_t bound, bool *advanced)
{
	bool has_pieces = (page->flags & PROTO_PAGE_PIECES) != 0;
	Reader r = reader_of(page->pieces.data, page->pieces.len);

	for (uint32_t i = 0; i < (has_pieces ? page->piece_count : 1); i++) {
		PagePiece said = has_pieces ? page_take_piece(&r) : (PagePiece){ .version = page->cursor };
		Piece *p, *end;

		KV_TRY(cut_out(c, said.start, said.end, &p, &end));
		for (; p < end; p++) {
			bool raised = raise_version(p, shard, page, &said, bound);

			if (advanced == NULL)
				continue;
			*advanced |= raised;
			if (p->shard == shard)
				KV_TRY(follow_state(p, &said));
		}
	}
	join_alike(c);
	return ST_OK;
}

Status
cursor_check_page(Cursor *c, uint16_t shard, const Page *page)
{
	Reader r = reader_of(page->pieces.data, page->pieces.len);

	for (uint32_t i = 0; c->bare != 0 && (page->flags & PROTO_PAGE_PIECES) != 0 && i < page->piece_count;
		 i++) {
		PagePiece said = page_take_piece(&r);
		Piece *p, *end;

		if (said.state != PROTO_PIECE_HERE && said.version <= c->bare)
			continue;
		KV_TRY(cut_out(c, said.start, said.end, &p, &end));
		for (; p < end; p++) {
			if (p->version != c->bare)
				continue;
			if (c->bare_shard != 0 && c->bare_shard != shard)
				return status_fail(ST_CROSS_SHARD,
								   "version %" PRIu64 " belongs to one shard, but the keys were on several: "
								   "use the cursor of an earlier watch, or begin with the initial keys",
								   c->bare);
			c->bare_shard = shard;
		}
	}
	return ST_OK;
}

Status
cursor_advance(Cursor *c, uint16_t shard, const Page *page, uint64_t bound)
{
	return apply_page(c, shard, page, bound, NULL);
}

Status
cursor_finish_page(Cursor *c, uint16_t shard, const Page *page, bool *advanced)
{
	return apply_page(c, shard, page, UINT64_MAX, advanced);
}
