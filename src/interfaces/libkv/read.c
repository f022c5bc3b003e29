/*
 * read.c - get, mget, count, estimate.
 *
 * Runs in the client's threads.
 */
#include <stdlib.h>

#include "kv_raw.h"
#include "libkv_internal.h"
#include "route.h"

#include "common/kv_assert.h"

#define READ_LOCAL_TOLD 2 /* freshness: local, and the answer tells its age */

static int
timeout_of(const ReadOptions *o)
{
	return o != NULL ? o->timeout_ms : 0;
}

/* With an age: what the node has, and how old it is (freshness 2 of the protocol). */
static Status
get(kv_client *c, kv_bytes key, const ReadOptions *o, kv_value *out, kv_age *age)
{
	Call call = { .command = PROTO_GET, .deadline_at = 4, .timeout_ms = timeout_of(o) };
	Reader r;
	uint64_t version, ttl;
	Status st;

	KV_TRY(encode_check_key(key));
	KV_TRY(encode_read_prefix(c, &c->out, o));
	if (age != NULL)
		c->out.data[PROTO_HEADER_SIZE] = READ_LOCAL_TOLD;
	KV_TRY(buf_append(&c->out, key.data, key.len));
	st = call_run(c, &call);
	if (age != NULL && st == ST_NOT_FOUND)
		*age = (kv_age){ .position = call.detail, .lag_ms = KV_LAG_UNKNOWN };
	KV_TRY(st);
	r = reader_of(call.answer.data, call.answer.len);
	if (age != NULL) {
		age->position = read_u64(&r);
		age->lag_ms = read_u32(&r);
		(void) read_u32(&r);
	}
	version = read_u64(&r);
	ttl = read_u64(&r);
	if (!reader_ok(&r))
		return call_short_answer(c, PROTO_GET);
	KV_TRY(value_set(out, slice_of(r.p, reader_left(&r))));
	out->version = version;
	out->ttl_ms = ttl;
	return ST_OK;
}

int
kv_get(kv_client *c, kv_bytes key, const kv_read_options *o, kv_value *out)
{
	KV_TRY(call_begin(c));
	return call_end(c, get(c, key, o, out, NULL));
}

int
kv_get_local(kv_client *c, kv_bytes key, const kv_read_options *o, kv_value *out, kv_age *age)
{
	kv_age ignored;

	KV_TRY(call_begin(c));
	return call_end(c, get(c, key, o, out, age != NULL ? age : &ignored));
}

/* Values of all answers, one behind the other; items hold offsets into it until the end. */
typedef struct Gathered {
	Buf bytes;
	size_t *offset;
} Gathered;

/* Append the request for the keys from `from` on, as many as fit; *asked tells. */
static Status
encode_mget(kv_client *c, const kv_bytes *keys, size_t from, size_t n, const ReadOptions *o, size_t *asked)
{
	size_t count_at;

	KV_TRY(encode_read_prefix(c, &c->out, o));
	count_at = c->out.len;
	KV_TRY(encode_u64(&c->out, 0));
	for (*asked = 0; from + *asked < n && *asked < KV_BATCH_OPS_MAX; ++*asked) {
		kv_bytes key = keys[from + *asked];

		KV_TRY(encode_check_key(key));
		if (c->out.len - PROTO_HEADER_SIZE + 4 + key.len > KV_FRAME_MAX)
			break;
		KV_TRY(encode_u32(&c->out, (uint32_t) key.len));
		KV_TRY(buf_append(&c->out, key.data, key.len));
	}
	put_u32(c->out.data + count_at, (uint32_t) *asked);
	return ST_OK;
}

static Status
decode_mget(kv_client *c, Slice answer, size_t asked, kv_item *items, Gathered *g, size_t *offset, uint64_t *snapshot,
            size_t *got)
{
	Reader r = reader_of(answer.data, answer.len);

	*snapshot = read_u64(&r);
	*got = read_u32(&r);
	(void) read_u32(&r);
	if (!reader_ok(&r) || *got == 0 || *got > asked)
		return call_short_answer(c, PROTO_MGET);
	for (size_t i = 0; i < *got; i++) {
		uint32_t len;
		Slice value;

		items[i].found = read_u8(&r);
		(void) read_bytes(&r, 3);
		len = read_u32(&r);
		items[i].version = read_u64(&r);
		items[i].ttl_ms = read_u64(&r);
		value = read_bytes(&r, len);
		if (!reader_ok(&r))
			return call_short_answer(c, PROTO_MGET);
		offset[i] = g->bytes.len;
		items[i].value.len = value.len;
		KV_TRY(buf_append_slice(&g->bytes, value));
	}
	return ST_OK;
}

/* All from one shard; 0: there is no map. */
static Status
mget_here(kv_client *c, uint16_t shard, const kv_bytes *keys, size_t n, const ReadOptions *o, kv_item *items,
	size_t *offset, Gathered *g)
{
	ReadOptions options = walk_read(c, o);
	size_t done = 0;

	while (done < n) {
		Call call = { .command = PROTO_MGET, .deadline_at = 4, .timeout_ms = timeout_of(o), .shard = shard };
		size_t asked, got;
		uint64_t snapshot;

		KV_TRY(call_again(c));
		KV_TRY(encode_mget(c, keys, done, n, &options, &asked));
		KV_TRY(call_run(c, &call));
		KV_TRY(decode_mget(c, call.answer, asked, items + done, g, offset + done, &snapshot, &got));
		done += got;
		/* A snapshot reads versions below it: the rest may not be older than that. */
		if (snapshot > 0 && options.at_least < snapshot - 1 && past_flags(o) == 0)
			options.at_least = snapshot - 1;
	}
	return ST_OK;
}

/* What is asked of one shard, and where it belongs. */
typedef struct Portion {
	kv_bytes *keys;
	kv_item *items;
	size_t *offset, *place;
	size_t n;
} Portion;

static Status
mget_portion(kv_client *c, uint16_t shard, const Portion *p, const ReadOptions *o, kv_item *items, Gathered *g)
{
	KV_TRY(mget_here(c, shard, p->keys, p->n, o, p->items, p->offset, g));
	for (size_t i = 0; i < p->n; i++) {
		items[p->place[i]] = p->items[i];
		g->offset[p->place[i]] = p->offset[i];
	}
	return ST_OK;
}

/* Shard by shard. REQUIRES a map. */
static Status
mget_portions(kv_client *c, const kv_bytes *keys, size_t n, const ReadOptions *o, kv_item *items, Gathered *g,
	Portion *p, uint16_t *owner)
{
	for (size_t i = 0; i < n; i++) {
		KV_TRY(encode_check_key(keys[i]));
		owner[i] = route_owner_in(c->router, c->database, slice_of(keys[i].data, keys[i].len)).shard;
	}
	for (size_t from = 0; from < n; from++) {
		uint16_t shard = owner[from];

		p->n = 0;
		for (size_t i = from; shard != 0 && i < n; i++) {
			if (owner[i] != shard)
				continue;
			p->place[p->n] = i;
			p->keys[p->n++] = keys[i];
			owner[i] = 0;
		}
		if (p->n > 0 && p->n < n && past_flags(o) == PROTO_READ_AT_REVISION)
			return past_needs_one_shard();
		if (p->n > 0)
			KV_TRY(mget_portion(c, shard, p, o, items, g));
	}
	return ST_OK;
}

static Status
mget_split(kv_client *c, const kv_bytes *keys, size_t n, const ReadOptions *o, kv_item *items, Gathered *g)
{
	Portion p = { .keys = calloc(n + 1, sizeof *p.keys), .items = calloc(n + 1, sizeof *p.items),
		.offset = calloc(n + 1, sizeof *p.offset), .place = calloc(n + 1, sizeof *p.place) };
	uint16_t *owner = calloc(n + 1, sizeof *owner);
	Status st = ST_OK;

	if (p.keys == NULL || p.items == NULL || p.offset == NULL || p.place == NULL || owner == NULL)
		st = status_fail(ST_OUT_OF_MEMORY, "out of memory for %zu keys", n);
	if (st == ST_OK)
		st = mget_portions(c, keys, n, o, items, g, &p, owner);
	free(p.keys);
	free(p.items);
	free(p.offset);
	free(p.place);
	free(owner);
	return st;
}

static Status
mget(kv_client *c, const kv_bytes *keys, size_t n, const ReadOptions *o, kv_items *out, Gathered *g)
{
	RouteWalk w = { 0 }; /* only to look for shards that have moved */
	bool again = n > 0;

	while (again) {
		g->bytes.len = 0;
		KV_TRY(route_ready(c, deadline_in(c->options.timeout_ms)));
		KV_TRY(walk_answered(c, &w, c->router != NULL ? mget_split(c, keys, n, o, out->items, g)
			: mget_here(c, 0, keys, n, o, out->items, g->offset, g), &again));
	}
	for (size_t i = 0; i < n; i++) {
		out->items[i].key = keys[i];
		out->items[i].value.data = g->bytes.data != NULL ? g->bytes.data + g->offset[i] : NULL;
	}
	return ST_OK;
}

int
kv_mget(kv_client *c, const kv_bytes *keys, size_t n, const kv_read_options *o, kv_items *out)
{
	Gathered g = { 0 };
	Status st;

	*out = (kv_items){ 0 };
	KV_TRY(call_begin(c));
	out->items = calloc(n + 1, sizeof *out->items);
	g.offset = calloc(n + 1, sizeof *g.offset);
	if (out->items == NULL || g.offset == NULL)
		st = status_fail(ST_OUT_OF_MEMORY, "out of memory for %zu items", n);
	else
		st = mget(c, keys, n, o, out, &g);
	out->n = n;
	out->memory = g.bytes.data;
	free(g.offset);
	if (st != ST_OK)
		kv_items_free(out);
	return call_end(c, st);
}

static Status
mget_some(kv_client *c, const kv_bytes *keys, size_t n, const ReadOptions *o, kv_items *out, Gathered *g)
{
	Call call = { .command = PROTO_MGET, .deadline_at = 4, .timeout_ms = timeout_of(o) };
	uint64_t snapshot;
	size_t asked;

	if (out->items == NULL || g->offset == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for %zu items", n);
	KV_TRY(encode_mget(c, keys, 0, n, o, &asked));
	KV_TRY(call_run(c, &call));
	KV_TRY(decode_mget(c, call.answer, asked, out->items, g, g->offset, &snapshot, &out->n));
	for (size_t i = 0; i < out->n; i++) {
		out->items[i].key = keys[i];
		out->items[i].value.data = g->bytes.data != NULL ? g->bytes.data + g->offset[i] : NULL;
	}
	return ST_OK;
}

int
kv_raw_mget_some(kv_client *c, const kv_bytes *keys, size_t n, kv_at at, const kv_read_options *o, kv_items *out)
{
	Gathered g = { 0 };
	ReadOptions read;
	Status st;

	KV_DEBUG_ASSERT(n > 0);
	*out = (kv_items){ 0 };
	KV_TRY(past_options(o, at, &read));
	KV_TRY(call_begin(c));
	out->items = calloc(n, sizeof *out->items);
	g.offset = calloc(n, sizeof *g.offset);
	st = mget_some(c, keys, n, &read, out, &g);
	out->memory = g.bytes.data;
	free(g.offset);
	if (st != ST_OK)
		kv_items_free(out);
	return call_end(c, st);
}

void
kv_items_free(kv_items *items)
{
	free(items->items);
	free(items->memory);
	*items = (kv_items){ 0 };
}

/* What COUNT and ESTIMATE carry: no page size. most 0: no limit of their own. */
static Status
encode_count(kv_client *c, const RouteWalk *w, const ReadOptions *o, uint32_t most, uint32_t flags)
{
	ReadOptions read = walk_read(c, o);

	KV_TRY(encode_read_prefix(c, &c->out, &read));
	KV_TRY(encode_u64(&c->out, w->snapshot));
	KV_TRY(encode_u64(&c->out, most)); /* the low half; the page size follows */
	return walk_encode(&c->out, w, flags);
}

/* Ask the shard that has the next part. *again: it has moved, nothing came of it. */
static Status
ask_range(kv_client *c, RouteWalk *w, const ReadOptions *o, uint32_t most, Call *call, bool *again)
{
	KV_TRY(call_again(c));
	KV_TRY(route_ready(c, deadline_in(c->options.timeout_ms)));
	KV_TRY(walk_part(c, w));
	KV_TRY(past_check_part(w, o));
	call->shard = w->shard;
	KV_TRY(encode_count(c, w, o, most,
		c->options.allowed && call->command == PROTO_COUNT && !w->whole ? PROTO_RANGE_ALLOWED : 0));
	return walk_answered(c, w, call_run(c, call), again);
}

/* One step of COUNT; the walk moves on to behind the last key counted. *at (may be NULL): what it has read. */
static Status
count_step(kv_client *c, RouteWalk *w, const ReadOptions *o, uint32_t most, Moment *at, uint64_t *count)
{
	Call call = { .command = PROTO_COUNT, .deadline_at = 4, .timeout_ms = timeout_of(o) };
	bool again, more;
	Reader r;
	uint64_t n;

	KV_TRY(ask_range(c, w, o, most, &call, &again));
	if (again)
		return ST_OK;
	r = reader_of(call.answer.data, call.answer.len);
	w->snapshot = read_u64(&r);
	n = read_u64(&r);
	more = read_u8(&r) == 1;
	(void) read_bytes(&r, 7);
	if (!reader_ok(&r))
		return call_short_answer(c, PROTO_COUNT);
	*count += n;
	if (at != NULL) {
		*at = (Moment){ w->snapshot, w->shard };
		walk_at(w, at);
	}
	return more ? walk_on(w, slice_of(r.p, reader_left(&r)), true) : walk_next(w);
}

static Status
count_range(kv_client *c, const kv_range *r, const ReadOptions *o, Moment *at, uint64_t *count)
{
	RouteWalk w;
	uint64_t n = 0;
	Status st;

	KV_TRY(call_begin(c));
	st = walk_open(&w, r, false);
	w.whole = at != NULL;
	if (at != NULL)
		walk_at(&w, at);
	while (st == ST_OK && !w.over)
		st = c->cancelled ? status_fail(ST_CLOSED, "cancelled") : count_step(c, &w, o, 0, at, &n);
	walk_free(&w);
	if (st == ST_OK)
		*count = n;
	return call_end(c, st);
}

int
kv_count(kv_client *c, const kv_range *r, const kv_read_options *o, uint64_t *count)
{
	return count_range(c, r, o, NULL, count);
}

Status
count_at(kv_client *c, const kv_range *r, Moment *at, uint64_t *count)
{
	return count_range(c, r, &(ReadOptions){ .read = KV_READ_LINEARIZABLE }, at, count);
}

int
kv_raw_count_few(kv_client *c, const kv_range *r, const kv_read_options *o, int shard, uint64_t *count)
{
	uint64_t n = 0;
	RouteWalk w;
	Status st;

	KV_TRY(call_begin(c));
	st = route_ready(c, deadline_in(c->options.timeout_ms));
	if (st == ST_OK)
		st = walk_open(&w, r, false);
	if (st != ST_OK)
		return call_end(c, st);
	while (st == ST_OK && !w.over && n <= KV_RAW_FEW) {
		st = c->cancelled ? status_fail(ST_CLOSED, "cancelled") : walk_part(c, &w);
		if (st == ST_OK)
			st = shard == 0 || w.shard == shard ? count_step(c, &w, o, KV_RAW_FEW + 1, NULL, &n) : walk_next(&w);
	}
	walk_free(&w);
	if (st == ST_OK && (n <= KV_RAW_FEW || n > *count))
		*count = n;
	return call_end(c, st);
}

/* Add what one shard has. */
static Status
estimate_step(kv_client *c, RouteWalk *w, const ReadOptions *o, kv_size *sum)
{
	Call call = { .command = PROTO_ESTIMATE, .deadline_at = 4, .timeout_ms = timeout_of(o) };
	kv_size size = { 0 };
	bool again;
	Reader r;

	KV_TRY(ask_range(c, w, o, 0, &call, &again));
	if (again)
		return ST_OK;
	r = reader_of(call.answer.data, call.answer.len);
	size.keys = read_u64(&r);
	size.entries = read_u64(&r);
	size.tombstones = read_u64(&r);
	size.bytes = read_u64(&r);
	size.disk_bytes = read_u64(&r);
	size.cuts = read_u32(&r);
	if (!reader_ok(&r))
		return call_short_answer(c, PROTO_ESTIMATE);
	sum->keys += size.keys;
	sum->entries += size.entries;
	sum->tombstones += size.tombstones;
	sum->bytes += size.bytes;
	sum->disk_bytes += size.disk_bytes;
	sum->cuts += size.cuts;
	return walk_next(w);
}

int
kv_estimate(kv_client *c, const kv_range *r, const kv_read_options *o, kv_size *out)
{
	RouteWalk w;
	kv_size sum = { 0 };
	Status st;

	KV_TRY(call_begin(c));
	st = walk_open(&w, r, false);
	while (st == ST_OK && !w.over)
		st = c->cancelled ? status_fail(ST_CLOSED, "cancelled") : estimate_step(c, &w, o, &sum);
	walk_free(&w);
	if (st == ST_OK)
		*out = sum;
	return call_end(c, st);
}

int
kv_shard_size(kv_client *c, int shard, int timeout_ms, kv_size *out)
{
	const kv_read_options o = { .timeout_ms = timeout_ms };
	const kv_range all = { 0 };
	RouteWalk w;
	kv_size sum = { 0 };
	Status st;

	KV_TRY(call_begin(c));
	st = route_ready(c, deadline_in(timeout_ms > 0 ? timeout_ms : c->options.timeout_ms));
	if (st == ST_OK)
		st = walk_open(&w, &all, false);
	if (st != ST_OK)
		return call_end(c, st);
	while (st == ST_OK && !w.over) {
		st = c->cancelled ? status_fail(ST_CLOSED, "cancelled") : walk_part(c, &w);
		if (st == ST_OK)
			st = w.shard == shard ? estimate_step(c, &w, &o, &sum) : walk_next(&w);
	}
	walk_free(&w);
	if (st == ST_OK)
		*out = sum;
	return call_end(c, st);
}
