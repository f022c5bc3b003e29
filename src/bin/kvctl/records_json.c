/*
 * records_json.c - records as JSON objects: {"key":K,"value":V,"ttl_ms":N}, one behind the other or in an array.
 * K and V are strings (their UTF-8 bytes) or {"base64":"..."}. A number as K, and any other JSON but null as V, is
 * stored as its text, without the blanks between. ttl_ms may be missing or null; version, which get and scan print, is
 * read over. Any other member is an error: it may be a misspelt one.
 *
 * A collection has "type" and "elements" in place of "value". A large one has several records: see doc/kvctl.md.
 *
 * dump writes a deadline, expires_ms, in place of ttl_ms, so that a later load revives no key.
 *
 * The lines of /v1/scan are records, too. They have key64 and value64, and a last line without a key.
 */
#include <inttypes.h>

#include "common/integer.h"
#include "common/json.h"
#include "kvctl.h"
#include "types/collection.h"
#include "types/json_value.h"

/* --- members --------------------------------------------------------------------------------- */

/* A value that is no string, as its text. */
static Status
text_of(Json *j, RecordBuf *memory, Buf *to, kv_bytes *out)
{
	if (json_take_word(j, "null"))
		return status_fail(ST_USAGE, "null is not a value: leave the record out, or write \"\" or \"null\"");
	buf_clear(to);
	KV_TRY(json_copy(j, &memory->name, to));
	*out = (kv_bytes){ to->data, to->len };
	return ST_OK;
}

static bool
is(Slice name, const char *what)
{
	return slice_eq(name, slice_str(what));
}

/* Does an object begin here that has "base64" in front? */
static bool
is_base64(Json j, Buf *memory)
{
	Slice name;

	return json_take(&j, '{') && json_peek(&j) == '"' && json_string(&j, memory, &name) == ST_OK && is(name, "base64");
}

/* A string, {"base64":"..."}, or other JSON: for a key a number only. */
static Status
bytes(Json *j, RecordBuf *all, Buf *memory, bool is_key, kv_bytes *out)
{
	char first = json_peek(j);
	Slice found;

	if (first != '\0' && first != '"' && !is_base64(*j, memory)) {
		if (is_key && first != '-' && !(first >= '0' && first <= '9'))
			return status_fail(ST_USAGE, "a key has to be a string, a number or {\"base64\":\"...\"}");
		return text_of(j, all, memory, out);
	}
	if (first != '{')
		KV_TRY(json_string(j, memory, &found));
	else {
		KV_TRY(json_want(j, '{'));
		KV_TRY(json_string(j, memory, &found));
		KV_TRY(json_want(j, ':'));
		KV_TRY(json_base64(j, memory, &found));
		KV_TRY(json_want(j, '}'));
	}
	*out = (kv_bytes){ found.data, found.len };
	return ST_OK;
}

/* A whole number, or null. */
static Status
number(Json *j, uint64_t *out)
{
	*out = 0;
	return json_take_word(j, "null") ? ST_OK : json_u64(j, out);
}

static Status
base64(Json *j, Buf *memory, kv_bytes *out)
{
	Slice found;

	KV_TRY(json_base64(j, memory, &found));
	*out = (kv_bytes){ found.data, found.len };
	return ST_OK;
}

static Status
collection_type(Json *j, Buf *memory, int *type)
{
	Slice name;

	KV_TRY(json_string(j, memory, &name));
	*type = (int) type_by_name(name);
	if (*type != KV_TYPE_STRING && is(name, kv_type_name(*type)))
		return ST_OK;
	return status_fail(ST_USAGE, "the type has to be hash, list, set, zset, stream or ReJSON-RL");
}

/* A document is its text in a string, as dump writes it, or else an object or an array as it is. */
static Status
take_element(Json *j, int type, ItemMemory *memory, Item *item)
{
	Status st;

	if (type != KV_TYPE_JSON)
		return item_take_json(j, type == KV_TYPE_LIST || type == KV_TYPE_SET, memory, item);
	*item = (Item){ .kind = ITEM_MEMBER };
	KV_TRY(json_text(j, &memory->member, &item->member));
	/* The server checks it, too, but only when earlier records are stored already. */
	buf_clear(&memory->value);
	st = json_normalize(item->member, NULL, &memory->value);
	return st == ST_BAD_REQUEST ? ST_USAGE : st;
}

/* They are read last, because their form depends on the type. */
static Status
elements(Json *j, RecordBuf *memory, Record *out)
{
	bool as_object = json_peek(j) == '{', begun = false, found;
	Item item;

	if (as_object ? out->type != KV_TYPE_HASH : json_peek(j) != '[')
		return status_fail(ST_USAGE, "\"elements\" has to be an array; for a hash it may be an object");
	buf_clear(&memory->value);
	for (;;) {
		KV_TRY(as_object ? item_take_field_json(j, &begun, &memory->item, &item, &found)
			: json_more(j, '[', &begun, &found));
		out->items = slice_buf(&memory->value);
		if (!found)
			return ST_OK;
		if (out->type == KV_TYPE_JSON && memory->value.len > 0)
			return status_fail(ST_USAGE, "a JSON document is one element: write \"elements\":[DOCUMENT]");
		if (!as_object)
			KV_TRY(take_element(j, out->type, &memory->item, &item));
		KV_TRY(item_encode(&memory->value, &item));
	}
}

/* *listed: where the elements begin. NOT_FOUND: it is no member of a collection's record. */
static Status
collection_member(Json *j, RecordBuf *memory, Slice name, Record *out, const char **listed)
{
	if (is(name, "type"))
		return collection_type(j, &memory->name, &out->type);
	if (is(name, "elements")) {
		*listed = j->p;
		buf_clear(&memory->item.text);
		return json_copy(j, &memory->name, &memory->item.text);
	}
	if (is(name, "from")) {
		out->continued = true;
		return json_u64(j, &out->from);
	}
	if (is(name, "more")) {
		out->more = json_take_word(j, "true");
		return out->more || json_take_word(j, "false") ? ST_OK : status_fail(ST_USAGE, "\"more\" is true or false");
	}
	if (is(name, "collection"))
		return status_fail(ST_USAGE, "this line names a collection, but lacks its elements; kvctl dump writes them");
	return ST_NOT_FOUND;
}

static Status
member(Json *j, RecordBuf *memory, Slice name, Record *out, bool *has_value)
{
	uint64_t ignored;
	Slice digits;

	if (is(name, "key"))
		return bytes(j, memory, &memory->key, true, &out->key);
	if (is(name, "value")) {
		*has_value = true;
		return bytes(j, memory, &memory->value, false, &out->value);
	}
	if (is(name, "ttl_ms"))
		return number(j, &out->ttl_ms);
	if (is(name, "key64"))
		return base64(j, &memory->key, &out->key);
	if (is(name, "value64")) {
		*has_value = true;
		return base64(j, &memory->value, &out->value);
	}
	if (is(name, "expires_ms"))
		return number(j, &out->expires_ms);
	if (is(name, "size"))
		return status_fail(ST_USAGE, "unknown member \"size\"; if this is from /v1/scan, leave out preview=, "
			"which cuts the values");
	if (is(name, "version") && json_peek(j) == '"') {
		out->of_scan = true;
		KV_TRY(json_string(j, &memory->name, &digits));
		return integer_parse_u64(digits, &ignored) ? ST_OK : status_fail(ST_USAGE, "the version is not a number");
	}
	if (is(name, "version"))
		return number(j, &ignored);
	return status_fail(ST_USAGE, "unknown member \"%.*s\"; a record is {\"key\":...,\"value\":...,\"ttl_ms\":...}",
		(int) (name.len < 32 ? name.len : 32), (const char *) name.data);
}

static Status
object(Json *j, RecordBuf *memory, Record *out)
{
	const char *start = j->p, *listed = NULL;
	bool has_value = false, begun = false, found;
	Slice name;
	Status st;

	*out = (Record){ 0 };
	for (;;) {
		KV_TRY(json_member(j, &begun, &memory->name, &name, &found));
		if (!found)
			break;
		st = collection_member(j, memory, name, out, &listed);
		KV_TRY(st == ST_NOT_FOUND ? member(j, memory, name, out, &has_value) : st);
	}
	if (json_peek(j) != '\0' || j->p < j->end)
		return status_fail(ST_USAGE, "there is text after the closing }; put the records of an array in [ ]");
	j->p = start; /* what is missing is nowhere */
	if (out->key.len == 0)
		return status_fail(ST_USAGE, "the key is missing or empty");
	if (listed != NULL ? has_value || out->type == KV_TYPE_STRING
		: out->type != KV_TYPE_STRING || out->continued || out->more)
		return status_fail(ST_USAGE, "a record has \"value\", or else \"type\" and \"elements\"");
	if (!has_value && listed == NULL)
		return status_fail(ST_USAGE, "the value is missing");
	if (out->ttl_ms > 0 && out->expires_ms > 0)
		return status_fail(ST_USAGE, "a record has ttl_ms or expires_ms, not both");
	if (listed == NULL)
		return ST_OK;
	j->p = listed;
	return elements(j, memory, out);
}

Status
json_parse(const char *text, size_t len, RecordBuf *memory, Record *out)
{
	Json j = { text, text + len };
	Status st = object(&j, memory, out);

	memory->wrong_at = (size_t) (j.p - text);
	return st;
}

/* --- records one behind the other, or in an array --------------------------------------------- */

/*
 * Pieces: a record with what follows it on its line (so that garbage there is seen before the record is stored), or one
 * of [ , ] around the records of an array.
 */
static bool
cut_piece(void *state, const char *p, size_t n, size_t *used)
{
	JsonFile *f = state;

	for (size_t i = 0; i < n; i++) {
		char c = p[i];
		bool blank = c == ' ' || c == '\t' || c == '\r' || c == '\n';

		if (f->in_string) {
			f->in_string = f->escaped || c != '"';
			f->escaped = !f->escaped && c == '\\';
			continue;
		}
		*used = i + 1;
		if (f->depth > 0) {
			f->in_string = c == '"';
			f->depth += (c == '{' || c == '[') - (c == '}' || c == ']');
			f->behind = f->depth == 0;
			if (f->behind && f->position != JSON_LINES && f->position != JSON_START)
				return true;
		} else if (f->behind || f->other) { /* up to the line's end */
			if (c == '\n')
				return true;
			if (f->behind && (c == '{' || c == '[')) {
				*used = i;
				return true;
			}
			f->other = f->other || !blank;
			f->behind = !f->other;
		} else if (c == '{')
			f->depth = 1;
		else if (c == '[' || c == ']' || c == ',')
			return true;
		else
			f->other = !blank;
	}
	return false;
}

/* Which place the file's next piece, beginning with c, leads to. */
static Status
move_on(JsonFile *f, char c)
{
	JsonPosition was = f->position;

	if (was == JSON_END)
		return status_fail(ST_USAGE, "there is text after the closing ]");
	if (c == '[' && was == JSON_START)
		f->position = JSON_OPEN;
	else if (c == ']' && was != JSON_START && was != JSON_LINES)
		f->position = JSON_END;
	else if (c == ',' && was == JSON_RECORD)
		f->position = JSON_OPEN;
	else if (c == '[' || c == ']' || c == ',')
		return status_fail(ST_USAGE, "found %c where a record is expected", c);
	else if (was == JSON_RECORD)
		return status_fail(ST_USAGE, "a comma is missing before this record");
	else
		f->position = was == JSON_OPEN ? JSON_RECORD : JSON_LINES;
	return ST_OK;
}

static Status
file_end(const JsonFile *f)
{
	if (f->position == JSON_OPEN || f->position == JSON_RECORD)
		return status_fail(ST_USAGE, "the array has no closing ]: is the file complete?");
	return ST_OK;
}

static void
count_lines(Lines *l, const char *text, size_t len)
{
	const char *newline;

	while ((newline = memchr(text, '\n', len)) != NULL) {
		l->number++;
		len -= (size_t) (newline + 1 - text);
		text = newline + 1;
	}
}

/* Is this the last line of an answer of /v1/scan? Then that is noted. */
static bool
take_scan_end(JsonFile *f, Slice text, Buf *memory)
{
	Json j = json_of(text);
	bool begun = false, found = false, next;
	Slice name, cursor;

	if (json_member(&j, &begun, memory, &name, &found) != ST_OK || !found)
		return false;
	next = is(name, "next");
	if (next ? json_string(&j, memory, &cursor) != ST_OK : !is(name, "end") || !json_take_word(&j, "true"))
		return false;
	if (!json_take(&j, '}') || json_end(&j) != ST_OK)
		return false;
	f->scan = next ? SCAN_NEXT : SCAN_END;
	return true;
}

Status
json_next(JsonFile *f, Lines *l, bool skip, RecordBuf *memory, Record *out, bool *found)
{
	for (;;) {
		const char *text;
		size_t len, blanks = 0;
		Status st;

		f->depth = 0;
		f->in_string = f->escaped = f->behind = f->other = false;
		st = lines_cut(l, cut_piece, f, &text, &len);
		if (st != ST_OK && f->depth > 0) { /* a record that never ends: why? */
			Slice rest = slice_of(l->buf.data + l->at, l->buf.len - l->at);

			if (json_parse((const char *) rest.data, rest.len, memory, out) != ST_OK)
				count_lines(l, (const char *) rest.data, memory->wrong_at);
		}
		KV_TRY(st);
		*found = text != NULL;
		if (text == NULL)
			return file_end(f);
		lines_count(l, text, len);
		while (blanks < len && strchr(" \t\r\n", text[blanks]) != NULL && text[blanks] != '\0')
			blanks++;
		if (blanks == len)
			continue;
		count_lines(l, text, blanks);
		KV_TRY(move_on(f, text[blanks]));
		if (strchr("[],", text[blanks]) != NULL && text[blanks] != '\0')
			continue;
		if (take_scan_end(f, slice_of(text + blanks, len - blanks), &memory->name))
			continue;
		*out = (Record){ 0 };
		st = skip ? ST_OK : json_parse(text + blanks, len - blanks, memory, out);
		if (st != ST_OK)
			count_lines(l, text + blanks, memory->wrong_at);
		else if (out->of_scan)
			f->scan = SCAN_RECORD;
		return st;
	}
}

Status
json_write(Buf *out, const Record *r)
{
	KV_TRY(buf_append(out, "{\"key\":", 7));
	KV_TRY(escape_json(out, slice_kv(r->key)));
	KV_TRY(buf_append(out, ",\"value\":", 9));
	KV_TRY(escape_json(out, slice_kv(r->value)));
	if (r->expires_ms > 0)
		KV_TRY(buf_printf(out, ",\"expires_ms\":%" PRIu64, r->expires_ms));
	return buf_append(out, "}\n", 2);
}
