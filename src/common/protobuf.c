/*
 * protobuf.c - the wire format of Protocol Buffers (common/protobuf.h). Pure; any process.
 *
 * The clients of etcd's API send their messages in this format. One decoder serves all messages, led by a table of
 * each message's fields, so kvd needs no generated code. The input is a client's, so each length is checked.
 */
#include "common/protobuf.h"
#include "common/kv_assert.h"

enum { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };

#define FIELD_NUMBER_MAX 0x1fffffff

/* One field as it is on the wire. */
typedef struct Item {
	uint32_t field;
	unsigned wire;
	uint64_t number;
	Slice bytes;
} Item;

/* ---- reading */

/* Takes the next field off the front of *rest. Returns false if it is malformed. REQUIRES that *rest is not empty. */
static inline bool
take_item(Slice *rest, Item *item)
{
	const uint8_t *p = rest->data, *end = p + rest->len;
	uint64_t tag, skip = 0;

	KV_DEBUG_ASSERT(rest->len > 0);
	p = get_varint(p, end, &tag);
	if (p == NULL || tag >> 3 == 0 || tag >> 3 > FIELD_NUMBER_MAX)
		return false;
	*item = (Item){ .field = (uint32_t) (tag >> 3), .wire = tag & 7 };
	if (item->wire == WIRE_VARINT)
		p = get_varint(p, end, &item->number);
	else if (item->wire == WIRE_BYTES)
		p = get_varint(p, end, &skip);
	else if (item->wire == WIRE_FIXED64 || item->wire == WIRE_FIXED32)
		skip = item->wire == WIRE_FIXED64 ? 8 : 4;
	else
		return false;
	if (p == NULL || skip > (uint64_t) (end - p))
		return false;
	item->bytes = slice_of(p, skip);
	*rest = slice_of(p + skip, (size_t) (end - p) - skip);
	return true;
}

static Status
malformed(Slice bytes, Slice rest)
{
	return status_fail(ST_BAD_REQUEST, "a protobuf message is malformed at byte %zu", bytes.len - rest.len);
}

static bool
take_packed(Slice *packed, uint64_t *number)
{
	const uint8_t *next = get_varint(packed->data, packed->data + packed->len, number);

	if (next == NULL)
		return false;
	*packed = slice_of(next, packed->len - (size_t) (next - packed->data));
	return true;
}

static Status
check_type(const PbField *f, const Item *item)
{
	bool numeric = f->type < PB_BYTES, fits = item->wire == (numeric ? WIRE_VARINT : WIRE_BYTES);
	uint64_t number;

	if (numeric && f->label == PB_REPEATED && item->wire == WIRE_BYTES) {
		fits = true;
		for (Slice packed = item->bytes; fits && packed.len > 0;)
			fits = take_packed(&packed, &number);
	}
	return fits ? ST_OK : status_fail(ST_BAD_REQUEST, "the protobuf field %s has the wrong type", f->name);
}

static inline const PbField *
find_field(const PbMessage *m, uint32_t number)
{
	if (number <= m->nfields && m->fields[number - 1].number == number)
		return &m->fields[number - 1];
	for (size_t i = 0; i < m->nfields; i++)
		if (m->fields[i].number == number)
			return &m->fields[i];
	return NULL;
}

/* Counts an element of a repeated field. `from` is the encoded message from this element on. */
static void
count_element(PbList *list, const PbField *f, Slice from)
{
	if (list->number == 0)
		*list = (PbList){ .rest = from, .number = f->number };
	list->count++;
}

static void
store(const PbField *f, const Item *item, Slice from, void *out)
{
	void *member = (char *) out + f->offset;

	if (f->label == PB_ONEOF)
		*(uint32_t *) out = f->number;
	if (f->label == PB_REPEATED)
		count_element(member, f, from);
	else if (f->type == PB_BOOL)
		*(bool *) member = item->number != 0;
	else if (f->type < PB_BYTES)
		*(uint64_t *) member = item->number;
	else
		*(Slice *) member = item->bytes;
}

Status
pb_decode(const PbMessage *m, Slice bytes, void *out)
{
	memset(out, 0, m->size);
	for (Slice rest = bytes; rest.len > 0;) {
		Slice from = rest;
		const PbField *f;
		Item item;

		if (!take_item(&rest, &item))
			return malformed(bytes, rest);
		f = find_field(m, item.field);
		if (f == NULL)
			continue;
		KV_TRY(check_type(f, &item));
		store(f, &item, from, out);
	}
	return ST_OK;
}

Status
pb_field_value(const PbMessage *m, size_t i, Slice bytes, PbValue *out)
{
	const PbField *wanted = &m->fields[i];

	*out = (PbValue){ 0 };
	for (Slice rest = bytes; rest.len > 0;) {
		Slice from = rest;
		const PbField *f;
		Item item;

		if (!take_item(&rest, &item))
			return malformed(bytes, rest);
		f = find_field(m, item.field);
		if (f != wanted) {
			if (f != NULL && f->label == PB_ONEOF && wanted->label == PB_ONEOF)
				*out = (PbValue){ 0 };
			continue;
		}
		KV_TRY(check_type(f, &item));
		count_element(&out->list, f, from);
		out->present = true;
		out->number = item.number;
		out->bytes = item.bytes;
	}
	return ST_OK;
}

static bool
next_item(PbList *list, Item *item)
{
	while (list->rest.len > 0 && take_item(&list->rest, item))
		if (item->field == list->number)
			return true;
	return false;
}

bool
pb_next(PbList *list, Slice *element)
{
	Item item;

	if (!next_item(list, &item))
		return false;
	*element = item.bytes;
	return true;
}

bool
pb_next_number(PbList *list, uint64_t *element)
{
	Item item;

	while (list->packed.len == 0) {
		if (!next_item(list, &item))
			return false;
		if (item.wire == WIRE_VARINT) {
			*element = item.number;
			return true;
		}
		list->packed = item.bytes;
	}
	return take_packed(&list->packed, element);
}

/* ---- writing */

/* Reserves `bytes` at the end of the output, and returns their address, or NULL if the writer has failed. */
static inline uint8_t *
make_room(PbWriter *w, size_t bytes)
{
	if (w->status == ST_OK && w->out->cap - w->out->len < bytes)
		w->status = buf_reserve(w->out, bytes);
	return w->status == ST_OK ? w->out->data + w->out->len : NULL;
}

/* Appends a field's tag, then `number` as a varint, and then `bytes`. */
static inline void
put_item(PbWriter *w, uint32_t field, unsigned wire, uint64_t number, Slice bytes)
{
	uint8_t *p = make_room(w, 2 * CODING_VARINT64_MAX + bytes.len);

	if (p == NULL)
		return;
	p = put_varint(put_varint(p, (uint64_t) field << 3 | wire), number);
	if (bytes.len > 0)
		memcpy(p, bytes.data, bytes.len);
	w->out->len = (size_t) (p - w->out->data) + bytes.len;
}

void
pb_put_any_number(PbWriter *w, uint32_t field, uint64_t value)
{
	put_item(w, field, WIRE_VARINT, value, slice_of(NULL, 0));
}

void
pb_put_any_bytes(PbWriter *w, uint32_t field, Slice value)
{
	put_item(w, field, WIRE_BYTES, value.len, value);
}

void
pb_put_number(PbWriter *w, uint32_t field, uint64_t value)
{
	if (value != 0)
		pb_put_any_number(w, field, value);
}

void
pb_put_bytes(PbWriter *w, uint32_t field, Slice value)
{
	if (value.len > 0)
		pb_put_any_bytes(w, field, value);
}

void
pb_put_encoded(PbWriter *w, Slice fields)
{
	if (w->status == ST_OK)
		w->status = buf_append_slice(w->out, fields);
}

/* The expected size is written as the length for now, so pb_end() sees how many bytes were left for the real length. */
size_t
pb_begin(PbWriter *w, uint32_t field, size_t expected)
{
	put_item(w, field, WIRE_BYTES, expected, slice_of(NULL, 0));
	return w->out->len - varint_len(expected);
}

void
pb_end(PbWriter *w, size_t begun)
{
	size_t had = 1, length, needs;
	uint8_t *at;

	if (make_room(w, CODING_VARINT64_MAX) == NULL)
		return;
	at = w->out->data + begun;
	while (at[had - 1] >= 0x80)
		had++;
	length = w->out->len - begun - had;
	needs = varint_len(length);
	if (needs != had)
		memmove(at + needs, at + had, length);
	(void) put_varint(at, length);
	w->out->len = begun + needs + length;
}
