/*
 * rdb_compact.c - writes lists and small collections in blocks, as Redis does. Pure.
 *
 * A dump in Redis' format (RDB) should not be much larger than Redis' own, but short elements compress only together.
 * So they are packed into a *block*, one string that is compressed as a whole: a listpack, or for old releases of
 * Redis a ziplist. A small hash, set or sorted set is first written element by element, and its block replaces that if
 * it is shorter.
 *
 * The format puts the number of a list's blocks before them, so the output is held in memory until the list ends.
 * Beyond LIST_HELD_BYTES the blocks are only counted, and the caller has to give the elements a second time.
 */
#include <stdio.h>
#include <stdlib.h>

#include "rdb_internal.h"

/* The limits of the compact encodings, which are Redis' defaults. */
#define ELEMENTS_MOST 512
#define ELEMENT_BYTES 64
#define LIST_BLOCK_BYTES 8192

#define LIST_HELD_BYTES ((size_t) 4 << 20)
#define CONTAINER_PACKED 2
#define SCORE_TEXT 32

typedef struct HeldElement {
	double score;
	int64_t number;
	uint8_t member_len, value_len;
	uint8_t member[ELEMENT_BYTES], value[ELEMENT_BYTES];
} HeldElement;

static Status
begin_block(RdbWriter *w)
{
	return packed_begin(&w->compact.block, w->format == RDB_FOR_REDIS_5 ? PACKED_ZIPLIST : PACKED_LISTPACK);
}

/* ---- lists */

static Status
end_list_block(RdbWriter *w)
{
	RdbCompact *c = &w->compact;

	c->blocks++;
	if (c->step != COMPACT_COUNTING) {
		KV_TRY(packed_end(&c->block));
		if (!c->block.is_ziplist)
			KV_TRY(rdb_put_length(&w->out, CONTAINER_PACKED));
		KV_TRY(rdb_write_string(w, slice_buf(&c->block.bytes)));
	}
	if (c->step == COMPACT_HELD && w->out.len - c->value_at > LIST_HELD_BYTES)
		c->step = COMPACT_COUNTING;
	return begin_block(w);
}

static Status
add_to_list(RdbWriter *w, Slice element)
{
	RdbCompact *c = &w->compact;

	if (listpack_is_ambiguous(element))
		c->step = COMPACT_UNFIT;
	if (c->step == COMPACT_UNFIT)
		return ST_OK;
	if (c->block.count > 0 && c->block.bytes.len + element.len > LIST_BLOCK_BYTES)
		KV_TRY(end_list_block(w));
	return packed_add(&c->block, element);
}

static Status
end_list(RdbWriter *w)
{
	RdbCompact *c = &w->compact;

	KV_TRY(end_list_block(w));
	if (c->step == COMPACT_COUNTED) {
		c->step = COMPACT_NONE;
		return c->blocks == c->counted ? ST_OK
									   : status_fail(ST_INTERNAL, "a list has changed while it was written");
	}
	w->needs_items_again = c->step == COMPACT_COUNTING;
	c->step = w->needs_items_again ? COMPACT_COUNTED : COMPACT_NONE;
	c->counted = c->blocks;
	c->blocks = 0;
	KV_TRY(buf_set(&c->held.buf,
				   slice_of(w->out.data + c->items_at, w->needs_items_again ? 0 : w->out.len - c->items_at)));
	w->out.data[c->encoding_at] = c->block.is_ziplist ? RDB_LIST_ZIPLISTS : RDB_LIST_LISTPACKS;
	w->out.len = c->value_at;
	KV_TRY(rdb_put_length(&w->out, c->counted));
	return buf_append_slice(&w->out, slice_buf(&c->held.buf));
}

/* ---- small hashes, sets and sorted sets */

static Status
hold_element(RdbCompact *c, const Item *item)
{
	Slice value = c->type == TYPE_HASH ? item->value : slice_str("");
	HeldElement e = { .score = item->score,
					  .member_len = (uint8_t) item->member.len,
					  .value_len = (uint8_t) value.len };

	if (item->member.len > ELEMENT_BYTES || value.len > ELEMENT_BYTES) {
		c->step = COMPACT_NONE;
		return ST_OK;
	}
	if (item->member.len > 0)
		memcpy(e.member, item->member.data, item->member.len);
	if (value.len > 0)
		memcpy(e.value, value.data, value.len);
	c->has_only_integers = c->has_only_integers && integer_parse(item->member, &e.number);
	return buf_append(&c->held.buf, &e, sizeof e);
}

static int
by_number(const void *a, const void *b)
{
	const HeldElement *x = a, *y = b;

	return (x->number > y->number) - (x->number < y->number);
}

static int
by_score(const void *a, const void *b)
{
	const HeldElement *x = a, *y = b;

	if (x->score != y->score)
		return x->score < y->score ? -1 : 1;
	return slice_cmp(slice_of(x->member, x->member_len), slice_of(y->member, y->member_len));
}

static Status
make_intset(HeldElement *e, size_t n, Buf *out)
{
	uint8_t bytes[8];
	uint32_t width = 8;

	qsort(e, n, sizeof *e, by_number);
	if (e[0].number >= INT32_MIN && e[n - 1].number <= INT32_MAX)
		width = e[0].number >= INT16_MIN && e[n - 1].number <= INT16_MAX ? 2 : 4;
	put_u32(bytes, width);
	put_u32(bytes + 4, (uint32_t) n);
	KV_TRY(buf_set(out, slice_of(bytes, sizeof bytes)));
	for (size_t i = 0; i < n; i++) {
		put_u64(bytes, (uint64_t) e[i].number);
		KV_TRY(buf_append(out, bytes, width));
	}
	return ST_OK;
}

static Slice
score_text(double score, char text[SCORE_TEXT])
{
	(void) snprintf(text, SCORE_TEXT, "%.15g", score);
	if (strtod(text, NULL) != score)
		(void) snprintf(text, SCORE_TEXT, "%.17g", score);
	return slice_str(text);
}

static Status
make_block(RdbCompact *c, HeldElement *e, size_t n)
{
	char text[SCORE_TEXT];

	if (c->type == TYPE_ZSET)
		qsort(e, n, sizeof *e, by_score);
	for (size_t i = 0; i < n; i++) {
		KV_TRY(packed_add(&c->block, slice_of(e[i].member, e[i].member_len)));
		if (c->type != TYPE_SET)
			KV_TRY(packed_add(&c->block, c->type == TYPE_HASH ? slice_of(e[i].value, e[i].value_len)
															  : score_text(e[i].score, text)));
	}
	return packed_end(&c->block);
}

static uint8_t
encoding_of_block(const RdbCompact *c)
{
	if (c->type == TYPE_SET)
		return c->has_only_integers ? RDB_SET_INTSET : RDB_SET_LISTPACK;
	if (c->type == TYPE_HASH)
		return c->block.is_ziplist ? RDB_HASH_ZIPLIST : RDB_HASH_LISTPACK;
	return c->block.is_ziplist ? RDB_ZSET_ZIPLIST : RDB_ZSET_LISTPACK;
}

static Status
end_small(RdbWriter *w)
{
	RdbCompact *c = &w->compact;
	HeldElement *e = c->held.items;
	size_t n = ARRAY_COUNT(c->held), plain_end = w->out.len, len;

	c->step = COMPACT_NONE;
	if (n == 0 || (encoding_of_block(c) == RDB_SET_LISTPACK && !w->has_set_listpacks))
		return ST_OK;
	KV_TRY(c->has_only_integers ? make_intset(e, n, &c->block.bytes) : make_block(c, e, n));
	KV_TRY(rdb_write_string(w, slice_buf(&c->block.bytes)));
	len = w->out.len - plain_end;
	w->out.len = min_u64(plain_end, c->value_at + len);
	if (w->out.len < plain_end) {
		memmove(w->out.data + c->value_at, w->out.data + plain_end, len);
		w->out.data[c->encoding_at] = encoding_of_block(c);
	}
	return ST_OK;
}

/* ---- any of them */

Status
compact_begin(RdbWriter *w, CollectionType type)
{
	RdbCompact *c = &w->compact;

	if (type == TYPE_STREAM || w->has_deadlines || w->count == 0 ||
		(type != TYPE_LIST && w->count > ELEMENTS_MOST))
		return ST_OK;
	c->step = COMPACT_HELD;
	c->type = type;
	c->items_at = w->out.len;
	c->blocks = 0;
	c->has_only_integers = type == TYPE_SET;
	buf_clear(&c->held.buf);
	return begin_block(w);
}

Status
compact_item(RdbWriter *w, const Item *item, bool *is_taken)
{
	*is_taken = w->compact.type == TYPE_LIST;
	return *is_taken ? add_to_list(w, item->member) : hold_element(&w->compact, item);
}

Status
compact_end(RdbWriter *w)
{
	RdbCompact *c = &w->compact;

	if (c->step != COMPACT_UNFIT)
		return c->type == TYPE_LIST ? end_list(w) : end_small(w);
	c->step = COMPACT_NONE;
	w->out.len = c->items_at;
	w->needs_items_again = true;
	return ST_OK;
}
