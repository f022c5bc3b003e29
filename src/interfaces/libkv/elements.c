/*
 * elements.c - the elements of a collection, page by page at one snapshot.
 *
 * A hash, list, set, sorted set or stream may be too large for one answer. All pages name the snapshot of the first,
 * so the program sees one state of it while others write.
 *
 * The key may move to another shard between two pages, and the snapshot's number would mean another state there. So
 * each request after the first also names the key's version, and fails if that does not match.
 *
 * Runs in the client's threads.
 */
#include <stdlib.h>

#include "common/item.h"
#include "common/proto_lease.h"
#include "kv_raw.h"
#include "libkv_internal.h"

/*
 * The page size that elements_open_many() asks for, and the total after which it keeps no more pages. A page has at
 * least one element, so it may be far larger than requested.
 */
#define MANY_PAGE_BYTES (32u << 10)
#define MANY_BYTES_MAX (16u << 20)

struct kv_elements {
	kv_client *client;
	int database;
	Buf key, page;
	ARRAY_OF(kv_bytes) fields;
	ReadOptions read;
	uint64_t snapshot, next;
	kv_collection about;
	/* The items of the current page that have not been read yet. */
	Reader items;
	kv_element element;
	bool has_deadlines;
};

/* Append the request for the next page. With page_bytes 0, the server chooses the page's size. */
static Status
encode_request(const kv_elements *e, uint32_t page_bytes, Buf *out)
{
	size_t prefix = out->len;

	KV_TRY(database_check_same(e->client, e->database));
	KV_TRY(encode_read_prefix(e->client, out, &e->read));
	out->data[prefix + 1] |= PROTO_READ_ATTRIBUTES;
	KV_TRY(encode_u64(out, e->snapshot));
	KV_TRY(encode_u64(out, e->about.version));
	KV_TRY(encode_u64(out, e->next));
	/* A limit of 0 means no limit. */
	KV_TRY(encode_u32(out, 0));
	KV_TRY(encode_u32(out, page_bytes));
	return buf_append_slice(out, slice_buf(&e->key));
}

/* Make an answer the iterator's current page. Returns PROTOCOL if it is too short, or makes no progress. */
static Status
take_page(kv_elements *e, Slice answer)
{
	uint64_t from = e->next;
	Reader r;

	if (answer.len < PROTO_ELEMENTS_HEAD)
		return ST_PROTOCOL;
	KV_TRY(buf_set(&e->page, answer));
	r = reader_of(e->page.data, e->page.len);
	e->snapshot = read_u64(&r);
	e->about.version = read_u64(&r);
	e->about.ttl_ms = read_u64(&r);
	e->about.count = read_u64(&r);
	e->next = read_u64(&r);
	(void) read_u32(&r);
	e->about.type = read_u8(&r);
	e->has_deadlines = read_u8(&r) != 0;
	(void) read_u16(&r);
	e->items = r;
	if (e->next == 0 || (e->next > from && reader_left(&r) > 0))
		return ST_OK;
	e->next = 0;
	return ST_PROTOCOL;
}

static Status
fetch(kv_client *c, kv_elements *e)
{
	Call call = { .command = PROTO_ELEMENTS, .deadline_at = 4, .timeout_ms = e->read.timeout_ms };
	Status st;

	KV_TRY(encode_request(e, 0, &c->out));
	KV_TRY(call_run(c, &call));
	st = take_page(e, call.answer);
	return st == ST_PROTOCOL ? call_short_answer(c, PROTO_ELEMENTS) : st;
}

static Status
next_page(kv_elements *e)
{
	KV_TRY(call_begin(e->client));
	return call_end(e->client, fetch(e->client, e));
}

/*
 * Read the first page, and check that the key has `version` unless that is 0. The request names no version, so that the
 * server leaves out expired fields.
 */
static Status
first_page(kv_elements *e, uint64_t version)
{
	Status st = next_page(e);

	if (version == 0 ||
		(st == ST_OK ? e->about.version == version : st != ST_NOT_FOUND && st != ST_WRONG_TYPE))
		return st;
	/* Ask again, so that the server's refusal says what became of that version. */
	e->about.version = version;
	e->next = 0;
	return next_page(e);
}

/* Allocate an iterator. The caller has to free *out, also after a failure. */
static Status
make(kv_client *c, kv_bytes key, const ReadOptions *o, uint64_t snapshot, kv_elements **out)
{
	*out = calloc(1, sizeof **out);
	if (*out == NULL) {
		(void) status_fail(ST_OUT_OF_MEMORY, "out of memory for an iterator");
		return ST_OUT_OF_MEMORY;
	}
	**out = (kv_elements){ .client = c, .database = c->database, .read = *o, .snapshot = snapshot };
	KV_TRY(encode_check_key(key));
	return buf_append(&(*out)->key, key.data, key.len);
}

Status
elements_open(kv_client *c, kv_bytes key, const ReadOptions *o, uint64_t snapshot, uint64_t version,
			  kv_elements **out)
{
	kv_elements *e;
	Status st = make(c, key, o, snapshot, &e);

	*out = NULL;
	if (st == ST_OK)
		st = first_page(e, version);
	if (st == ST_OK)
		*out = e;
	else
		kv_elements_free(e);
	return st;
}

int
kv_elements_open(kv_client *c, kv_bytes key, kv_at at, const kv_read_options *o, kv_elements **out)
{
	ReadOptions read;

	*out = NULL;
	KV_TRY(past_options(o, at, &read));
	return elements_open(c, key, &read, 0, 0, out);
}

static Status
ask_first_page(kv_client *c, kv_bytes key, const ReadOptions *o, uint64_t snapshot, Buf *request,
			   kv_elements **out)
{
	buf_clear(request);
	KV_TRY(make(c, key, o, snapshot, out));
	KV_TRY(encode_request(*out, MANY_PAGE_BYTES, request));
	return pipeline_append(c, PROTO_ELEMENTS, slice_buf(request), false, false);
}

void
elements_open_many(kv_client *c, const kv_bytes *keys, size_t n, const ReadOptions *o, uint64_t snapshot,
				   kv_elements **out)
{
	size_t asked = 0, bytes = 0;
	Buf request = { 0 };

	for (size_t i = 0; i < n; i++)
		out[i] = NULL;
	while (asked < n && ask_first_page(c, keys[asked], o, snapshot, &request, &out[asked]) == ST_OK)
		asked++;
	buf_free(&request);
	for (size_t i = 0; i < n; i++) {
		kv_reply reply;

		if (i < asked && kv_get_reply(c, &reply) == KV_OK && reply.code == KV_OK && bytes < MANY_BYTES_MAX &&
			take_page(out[i], slice_of(reply.value.data, reply.value.len)) == ST_OK) {
			bytes += reply.value.len;
			continue;
		}
		kv_elements_free(out[i]);
		out[i] = NULL;
	}
}

void
kv_raw_elements_open_many(kv_client *c, const kv_bytes *keys, size_t n, kv_at at, const kv_read_options *o,
						  kv_elements **out)
{
	ReadOptions read;

	for (size_t i = 0; i < n; i++)
		out[i] = NULL;
	if (past_options(o, at, &read) == ST_OK)
		elements_open_many(c, keys, n, &read, 0, out);
}

bool
elements_are_at_hand(const kv_elements *e)
{
	return e->next == 0;
}

const kv_collection *
kv_elements_about(const kv_elements *e)
{
	return &e->about;
}

int
kv_raw_has_deadlines(const kv_elements *e)
{
	return e->has_deadlines;
}

int
kv_raw_next_item(kv_elements *e, struct Item *item)
{
	if (reader_left(&e->items) == 0 && e->next != 0)
		KV_TRY(next_page(e));
	if (reader_left(&e->items) == 0)
		return status_fail(ST_NOT_FOUND, "no more elements");
	return item_decode(&e->items, item) == ST_OK ? KV_OK
												 : (int) status_prefix(ST_PROTOCOL, "from the server");
}

static Status
take_fields(kv_elements *e, Slice pairs)
{
	Reader r = reader_of(pairs.data, pairs.len);

	e->element.field_count = 2 * (size_t) read_varint(&r);
	buf_clear(&e->fields.buf);
	for (size_t i = 0; i < e->element.field_count; i++) {
		Slice s = item_take_string(&r);

		KV_TRY(buf_append(&e->fields.buf, &(kv_bytes){ s.data, s.len }, sizeof(kv_bytes)));
	}
	e->element.fields = e->fields.items;
	return ST_OK;
}

int
kv_elements_next(kv_elements *e, const kv_element **out)
{
	Item item = { 0 };

	*out = &e->element;
	KV_TRY(kv_raw_next_item(e, &item));
	/* The counters and groups of a stream follow its last element. */
	if (!item_is_element(&item))
		return status_fail(ST_NOT_FOUND, "no more elements");
	e->element = (kv_element){ .member = { item.member.data, item.member.len },
							   .score = item.score,
							   .id_ms = item.id.ms,
							   .id_seq = item.id.seq };
	if (item.kind == ITEM_ENTRY)
		return take_fields(e, item.value);
	e->element.value = (kv_bytes){ item.value.data, item.value.len };
	return KV_OK;
}

void
kv_elements_free(kv_elements *e)
{
	if (e == NULL)
		return;
	buf_free(&e->key);
	buf_free(&e->page);
	buf_free(&e->fields.buf);
	free(e);
}
