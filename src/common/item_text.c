/*
 * item_text.c - the items of a collection as JSON. Pure.
 *
 * Dumps and the HTTP API show a hash, list, set, sorted set or stream as a series of *items*, such as a field with its
 * value (common/item.h). A dump must load unchanged, so binary data becomes base64, and a score gets enough digits to
 * give the same number again.
 */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/escape.h"
#include "common/integer.h"
#include "common/item.h"

#define SCORE_DIGITS_MAX 17
#define SCORE_TEXT_MAX 252 /* The longest text of a score that is accepted, as in an RDB file. */

/* ---- writing */

Slice
stream_id_text(StreamId id, char room[ITEM_TEXT_MAX])
{
	size_t len = integer_format_u64(id.ms, room);

	room[len++] = '-';
	len += integer_format_u64(id.seq, room + len);
	room[len] = '\0';
	return slice_of(room, len);
}

Slice
item_score_text(double score, char room[ITEM_TEXT_MAX])
{
	for (int digits = SCORE_DIGITS_MAX - 2; digits <= SCORE_DIGITS_MAX; digits++) {
		(void) snprintf(room, ITEM_TEXT_MAX, "%.*g", digits, score);
		if (strtod(room, NULL) == score)
			break;
	}
	return slice_str(room);
}

Status
item_put_pairs(Buf *out, Slice pairs)
{
	Reader r = reader_of(pairs.data, pairs.len);
	uint64_t n = 2 * read_varint(&r);

	KV_TRY(buf_append(out, "[", 1));
	for (uint64_t i = 0; i < n && reader_ok(&r); i++) {
		KV_TRY(buf_append(out, ",", i > 0));
		KV_TRY(escape_json(out, item_take_string(&r)));
	}
	return buf_append(out, "]", 1);
}

static Status
put_part(Buf *out, const Item *item, ItemPart part)
{
	char room[ITEM_TEXT_MAX];

	switch (part) {
	case PART_OF_MEMBER:
		return escape_json(out, item->member);
	case PART_OF_VALUE:
		return escape_json(out, item->value);
	case PART_OF_GROUP:
		return escape_json(out, item->group);
	case PART_OF_PAIRS:
		return item_put_pairs(out, item->value);
	/* JSON has no infinite numbers, so those are written as strings. */
	case PART_OF_SCORE:
		return isinf(item->score) ? escape_json(out, item_score_text(item->score, room))
								  : buf_append_slice(out, item_score_text(item->score, room));
	case PART_OF_ID:
		return escape_json(out, stream_id_text(item->id, room));
	case PART_OF_DELETED_ID:
		return escape_json(out, stream_id_text(item->deleted_id, room));
	case PART_OF_TIME:
		return buf_printf(out, "%" PRIu64, item->time_ms);
	default:
		return item->count == ITEM_UNKNOWN ? buf_append(out, "null", 4)
										   : buf_printf(out, "%" PRIu64, item->count);
	}
}

Status
item_put_json(Buf *out, const Item *item)
{
	const ItemColumn *first = item_columns[item->kind];

	if (item->kind == ITEM_MEMBER)
		return escape_json(out, item->member);
	for (const ItemColumn *c = first; c->name != NULL; c++) {
		KV_TRY(buf_printf(out, "%c\"%s\":", c == first ? '{' : ',', c->name));
		KV_TRY(put_part(out, item, c->part));
	}
	return buf_append(out, "}", 1);
}

/* ---- reading */

/* Reads bytes that are written as a string, as a number (which gives its text), or as {"base64":"..."}. */
static Status
take_bytes(Json *j, Buf *memory, Slice *out)
{
	char first = json_peek(j);

	if (first == '-' || (first >= '0' && first <= '9'))
		return json_text(j, memory, out);
	if (first != '"' && first != '{' && first != '\0')
		return status_fail(
			ST_USAGE, "expected a string, a number or {\"base64\":\"...\"}; put other JSON into a string");
	if (!json_take(j, '{'))
		return json_string(j, memory, out);
	KV_TRY(json_string(j, memory, out));
	if (!slice_eq(*out, slice_str("base64")))
		return status_fail(ST_USAGE, "bytes are a string, or an object with the one member \"base64\"");
	KV_TRY(json_want(j, ':'));
	KV_TRY(json_base64(j, memory, out));
	return json_want(j, '}');
}

static Status
take_count(Json *j, uint64_t *out)
{
	bool negative;

	KV_TRY(json_whole(j, &negative, out));
	return negative ? status_fail(ST_USAGE, "a count or a time cannot be negative") : ST_OK;
}

static Status
take_id(Json *j, Buf *memory, StreamId *id)
{
	const uint8_t *dash;
	Slice s;

	KV_TRY(json_string(j, memory, &s));
	dash = s.len > 0 ? memchr(s.data, '-', s.len) : NULL;
	if (dash != NULL && integer_parse_u64(slice_of(s.data, (size_t) (dash - s.data)), &id->ms) &&
		integer_parse_u64(slice_of(dash + 1, (size_t) (s.data + s.len - dash) - 1), &id->seq))
		return ST_OK;
	return status_fail(ST_USAGE, "an id is written as \"1700000000000-0\"");
}

bool
item_score_parse(Slice text, double *score)
{
	char digits[SCORE_TEXT_MAX + 1], *end;

	if (text.len == 0 || text.len > SCORE_TEXT_MAX)
		return false;
	memcpy(digits, text.data, text.len);
	digits[text.len] = '\0';
	*score = strtod(digits, &end);
	return end == digits + text.len && !isnan(*score);
}

static Status
take_score(Json *j, Buf *memory, double *score)
{
	Slice s;

	KV_TRY(json_text(j, memory, &s));
	if (!item_score_parse(s, score))
		return status_fail(ST_USAGE, "a score is a number, \"inf\" or \"-inf\"");
	return ST_OK;
}

/*
 * Reads the array of a stream entry's fields and values. Their count comes first in the result but is known last, so
 * room is left for it.
 */
static Status
take_pairs(Json *j, ItemMemory *m, Slice *pairs)
{
	bool begun = false, found;
	uint64_t n = 0;
	size_t at;
	Slice s = { 0 };

	buf_clear(&m->value);
	KV_TRY(buf_reserve(&m->value, CODING_VARINT64_MAX));
	m->value.len = CODING_VARINT64_MAX;
	for (;; n++) {
		KV_TRY(json_more(j, '[', &begun, &found));
		if (!found)
			break;
		KV_TRY(take_bytes(j, &m->text, &s));
		KV_TRY(item_put_string(&m->value, s));
	}
	if (n == 0 || n % 2 != 0)
		return status_fail(ST_USAGE, "\"fields\" has at least one field, and each is followed by its value");
	at = CODING_VARINT64_MAX - varint_len(n / 2);
	(void) put_varint(m->value.data + at, n / 2);
	*pairs = slice_of(m->value.data + at, m->value.len - at);
	return ST_OK;
}

static Status
take_part(Json *j, ItemMemory *m, Item *item, ItemPart part)
{
	switch (part) {
	case PART_OF_MEMBER:
		return take_bytes(j, &m->member, &item->member);
	case PART_OF_VALUE:
		return take_bytes(j, &m->value, &item->value);
	case PART_OF_GROUP:
		return take_bytes(j, &m->group, &item->group);
	case PART_OF_PAIRS:
		return take_pairs(j, m, &item->value);
	case PART_OF_SCORE:
		return take_score(j, &m->text, &item->score);
	case PART_OF_ID:
		return take_id(j, &m->text, &item->id);
	case PART_OF_DELETED_ID:
		return take_id(j, &m->text, &item->deleted_id);
	case PART_OF_TIME:
		return take_count(j, &item->time_ms);
	default:
		item->count = ITEM_UNKNOWN;
		return json_take_word(j, "null") ? ST_OK : take_count(j, &item->count);
	}
}

/*
 * Returns the field of Item that a JSON name stands for, which is the same in all kinds of items. It sets the bit of
 * that name's column in seen[kind] for each kind that has it.
 */
static ItemPart
field_of_name(Slice name, unsigned seen[ITEM_KINDS])
{
	ItemPart part = PART_OF_NONE;

	for (int kind = ITEM_FIELD; kind < ITEM_KINDS; kind++)
		for (int i = 0; item_columns[kind][i].name != NULL; i++)
			if (slice_eq(name, slice_str(item_columns[kind][i].name))) {
				seen[kind] |= 1U << i;
				part = item_columns[kind][i].part;
			}
	return part;
}

Status
item_take_json(Json *j, bool bare, ItemMemory *memory, Item *item)
{
	unsigned seen[ITEM_KINDS] = { 0 }, members = 0;
	bool begun = false, found;
	Slice name;

	*item = (Item){ .kind = ITEM_MEMBER };
	if (bare)
		return take_bytes(j, &memory->member, &item->member);
	for (; members <= ITEM_PARTS_MAX; members++) {
		ItemPart part;

		KV_TRY(json_member(j, &begun, &memory->name, &name, &found));
		if (!found)
			break;
		part = field_of_name(name, seen);
		if (part == PART_OF_NONE)
			return status_fail(ST_USAGE, "no element has a member \"%.*s\"",
							   name.len < 40 ? (int) name.len : 40, (const char *) name.data);
		KV_TRY(take_part(j, memory, item, part));
	}
	for (int kind = ITEM_FIELD; kind < ITEM_KINDS && members <= ITEM_PARTS_MAX; kind++)
		if (seen[kind] == (1U << members) - 1 && item_columns[kind][members].name == NULL) {
			item->kind = (ItemKind) kind;
			return ST_OK;
		}
	return status_fail(ST_USAGE, "an element lacks a member, or has members that do not belong together");
}

Status
item_take_field_json(Json *j, bool *begun, ItemMemory *memory, Item *item, bool *found)
{
	*item = (Item){ .kind = ITEM_FIELD };
	KV_TRY(json_member(j, begun, &memory->member, &item->member, found));
	return *found ? take_bytes(j, &memory->value, &item->value) : ST_OK;
}

void
item_memory_free(ItemMemory *memory)
{
	buf_free(&memory->name);
	buf_free(&memory->text);
	buf_free(&memory->member);
	buf_free(&memory->value);
	buf_free(&memory->group);
}
