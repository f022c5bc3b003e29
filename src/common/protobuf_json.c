/*
 * protobuf_json.c - converts between a protobuf message and its JSON form (common/protobuf.h). Pure; any process.
 *
 * etcd's API can be called with JSON over HTTP as well as with gRPC. Converting to and from the binary form lets the
 * same code serve both. The table of a message's fields leads the conversion.
 */
#include <ctype.h>

#include "common/escape.h"
#include "common/json.h"
#include "common/kv_assert.h"
#include "common/protobuf.h"

static Status
too_deep(void)
{
	return status_fail(ST_BAD_REQUEST, "messages are nested more than %d deep", PB_DEPTH_MAX);
}

/* ---- from JSON */

typedef struct Parser {
	Json json;
	PbWriter writer;
	/* These two buffers are scratch space. */
	Buf memory, bytes;
} Parser;

/* Returns whether `given` is the field name `name`, as it is or in camelCase. */
static bool
is_named(const char *name, Slice given)
{
	size_t i = 0;

	if (slice_eq(given, slice_str(name)))
		return true;
	for (const char *p = name; *p != '\0'; p++, i++) {
		int wanted = *p == '_' ? toupper((unsigned char) *++p) : *p;

		if (i == given.len || given.data[i] != wanted)
			return false;
	}
	return i == given.len;
}

static Status
parse_number(Parser *p, const PbField *f, uint64_t *out)
{
	bool negative;

	KV_TRY(json_whole(&p->json, &negative, out));
	if (f->type == PB_UINT64 ? negative && *out != 0 : *out > (uint64_t) INT64_MAX + negative)
		return status_fail(ST_BAD_REQUEST, "the number is out of range");
	if (negative)
		*out = -*out;
	return ST_OK;
}

static Status
parse_enum(Parser *p, const PbField *f, uint64_t *out)
{
	Slice name;

	if (json_peek(&p->json) != '"')
		return parse_number(p, f, out);
	KV_TRY(json_string(&p->json, &p->memory, &name));
	for (*out = 0; f->names[*out] != NULL; ++*out)
		if (slice_eq(name, slice_str(f->names[*out])))
			return ST_OK;
	return status_fail(ST_BAD_REQUEST, "expected a name such as %s", f->names[0]);
}

static Status
parse_bool(Parser *p, uint64_t *out)
{
	*out = json_take_word(&p->json, "true");
	if (*out == 0 && !json_take_word(&p->json, "false"))
		return status_fail(ST_BAD_REQUEST, "expected true or false");
	return ST_OK;
}

/* Decodes base64 text into `out`. Protobuf's JSON allows both alphabets of base64, with or without padding. */
static Status
decode_base64(Buf *text, Buf *out)
{
	for (size_t i = 0; i < text->len; i++)
		if (text->data[i] == '-' || text->data[i] == '_')
			text->data[i] = text->data[i] == '-' ? '+' : '/';
	if (text->len % 4 >= 2 && text->data[text->len - 1] != '=')
		KV_TRY(buf_append(text, "==", 4 - text->len % 4));
	buf_clear(out);
	return base64_decode(out, (const char *) text->data, text->len);
}

static Status
parse_bytes(Parser *p, Slice *out)
{
	Buf text = { 0 };
	Status st = json_string(&p->json, &p->bytes, out);

	if (st == ST_OK)
		st = buf_set(&text, *out);
	if (st == ST_OK)
		st = decode_base64(&text, &p->bytes);
	buf_free(&text);
	*out = slice_buf(&p->bytes);
	return st;
}

static Status
parse_scalar(Parser *p, const PbField *f)
{
	uint64_t number;
	Slice bytes;

	if (f->type == PB_BYTES || f->type == PB_STRING) {
		KV_TRY(f->type == PB_BYTES ? parse_bytes(p, &bytes) : json_string(&p->json, &p->bytes, &bytes));
		pb_put_any_bytes(&p->writer, f->number, bytes);
		return ST_OK;
	}
	if (f->type == PB_BOOL)
		KV_TRY(parse_bool(p, &number));
	else
		KV_TRY((f->type == PB_ENUM ? parse_enum : parse_number)(p, f, &number));
	pb_put_any_number(&p->writer, f->number, number);
	return ST_OK;
}

static Status parse_message(Parser *p, const PbMessage *m, int depth);

static Status
parse_value(Parser *p, const PbField *f, int depth)
{
	size_t begun;
	Status st;

	if (f->type != PB_MESSAGE) {
		st = parse_scalar(p, f);
		return st == ST_OK ? st : status_prefix(st, "%s", f->name);
	}
	begun = pb_begin(&p->writer, f->number, 0);
	KV_TRY(parse_message(p, f->message, depth + 1));
	pb_end(&p->writer, begun);
	return ST_OK;
}

/* Converts the value of one JSON member into the field `f`. If `f` is NULL, the member is unknown, and is skipped. */
static Status
parse_member(Parser *p, const PbField *f, int depth)
{
	bool begun = false, found;

	if (json_take_word(&p->json, "null"))
		return ST_OK;
	if (f == NULL) {
		buf_clear(&p->bytes);
		return json_copy(&p->json, &p->memory, &p->bytes);
	}
	if (f->label != PB_REPEATED)
		return parse_value(p, f, depth);
	for (;;) {
		KV_TRY(json_more(&p->json, '[', &begun, &found));
		if (!found)
			return ST_OK;
		KV_TRY(parse_value(p, f, depth));
	}
}

static Status
parse_message(Parser *p, const PbMessage *m, int depth)
{
	bool begun = false, found;

	if (depth > PB_DEPTH_MAX)
		return too_deep();
	for (;;) {
		size_t i = 0;
		Slice name;

		KV_TRY(json_member(&p->json, &begun, &p->memory, &name, &found));
		if (!found)
			return ST_OK;
		while (i < m->nfields && !is_named(m->fields[i].name, name))
			i++;
		KV_TRY(parse_member(p, i < m->nfields ? &m->fields[i] : NULL, depth));
	}
}

Status
pb_from_json(const PbMessage *m, Slice *text, Buf *out)
{
	Parser p = { .json = json_of(text->len > 0 ? *text : slice_str("{}")), .writer = { out, ST_OK } };
	Status st = parse_message(&p, m, 0);

	(void) json_peek(&p.json);
	if (text->len > 0)
		*text = slice_of(p.json.p, (size_t) (p.json.end - p.json.p));
	buf_free(&p.memory);
	buf_free(&p.bytes);
	if (st == ST_USAGE)
		return ST_BAD_REQUEST;
	return st == ST_OK ? p.writer.status : st;
}

/* ---- to JSON */

static Status print_message(const PbMessage *m, Slice bytes, int depth, Buf *out);

static Status
print_enum(const PbField *f, uint64_t number, Buf *out)
{
	for (uint64_t i = 0; f->names[i] != NULL; i++)
		if (i == number)
			return buf_printf(out, "\"%s\"", f->names[i]);
	return buf_printf(out, "%lld", (long long) number);
}

static Status
print_value(const PbField *f, const PbValue *v, int depth, Buf *out)
{
	switch (f->type) {
	case PB_INT64:
		return buf_printf(out, "\"%lld\"", (long long) v->number);
	case PB_UINT64:
		return buf_printf(out, "\"%llu\"", (unsigned long long) v->number);
	case PB_BOOL:
		return buf_append_slice(out, slice_str(v->number != 0 ? "true" : "false"));
	case PB_ENUM:
		return print_enum(f, v->number, out);
	case PB_BYTES:
		KV_TRY(buf_append(out, "\"", 1));
		KV_TRY(base64_encode(out, v->bytes));
		return buf_append(out, "\"", 1);
	case PB_STRING:
		if (!utf8_valid(v->bytes))
			return status_fail(ST_BAD_REQUEST, "the protobuf field %s is not UTF-8", f->name);
		return escape_json(out, v->bytes);
	case PB_MESSAGE:
		return print_message(f->message, v->bytes, depth + 1, out);
	}
	return ST_INTERNAL;
}

static bool
next_element(const PbField *f, PbValue *v)
{
	return f->type < PB_BYTES ? pb_next_number(&v->list, &v->number) : pb_next(&v->list, &v->bytes);
}

/* Appends a repeated field as a JSON array. REQUIRES that `v` holds its first element. */
static Status
print_list(const PbField *f, PbValue *v, int depth, Buf *out)
{
	const char *before = "[";

	KV_DEBUG_ASSERT(v->present);
	do {
		KV_TRY(buf_append(out, before, 1));
		KV_TRY(print_value(f, v, depth, out));
		before = ",";
	} while (next_element(f, v));
	return buf_append(out, "]", 1);
}

static bool
is_shown(const PbField *f, PbValue *v)
{
	if (f->label == PB_REPEATED)
		return next_element(f, v);
	if (f->label == PB_ONEOF || f->type == PB_MESSAGE)
		return v->present;
	return v->number != 0 || v->bytes.len > 0;
}

static Status
print_message(const PbMessage *m, Slice bytes, int depth, Buf *out)
{
	const char *before = "";

	if (depth > PB_DEPTH_MAX)
		return too_deep();
	KV_TRY(buf_append(out, "{", 1));
	for (size_t i = 0; i < m->nfields; i++) {
		const PbField *f = &m->fields[i];
		PbValue v;

		KV_TRY(pb_field_value(m, i, bytes, &v));
		if (!is_shown(f, &v))
			continue;
		KV_TRY(buf_printf(out, "%s\"%s\":", before, f->name));
		KV_TRY(f->label == PB_REPEATED ? print_list(f, &v, depth, out) : print_value(f, &v, depth, out));
		before = ",";
	}
	return buf_append(out, "}", 1);
}

Status
pb_to_json(const PbMessage *m, Slice bytes, Buf *out)
{
	return print_message(m, bytes, 0, out);
}
