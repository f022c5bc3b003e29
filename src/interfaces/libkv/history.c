/*
 * history.c - reads of the past, the events of a key, and COMPACT.
 *
 * The server keeps old versions for a while, until they age out or COMPACT discards them. A program names the past by
 * a time, or by a *revision*, the version of a write. Each shard counts revisions by itself, so a read over several
 * shards needs a time.
 *
 * Runs in the client's threads. A read of the past is an ordinary read whose options carry the revision or time
 * (past_flags()).
 */
#include <stdlib.h>

#include "kv_raw.h"
#include "libkv_internal.h"
#include "route.h"

/* ---- reads at a revision or a time */

Status
past_options(const ReadOptions *o, kv_at at, ReadOptions *out)
{
	*out = o != NULL ? *o : (ReadOptions){ 0 };
	if (at.revision != 0 && at.time_ms != 0)
		return status_fail(ST_USAGE, "a read is at a revision or at a time, not at both");
	if (at.revision == 0 && at.time_ms == 0)
		return ST_OK;
	out->read |= (at.revision != 0 ? PROTO_READ_AT_REVISION : PROTO_READ_AT_TIME) << PAST_SHIFT;
	out->at_least = at.revision | at.time_ms;
	return ST_OK;
}

Status
past_needs_one_shard(void)
{
	return status_fail(ST_CROSS_SHARD, "a revision belongs to one shard, and these keys are on several: read "
									   "them at a time instead");
}

Status
past_check_part(const RouteWalk *w, const ReadOptions *o)
{
	Slice bound = slice_buf(&w->bound);
	bool more;

	if (past_flags(o) != PROTO_READ_AT_REVISION || w->shard == 0)
		return ST_OK;
	if (w->hashed)
		more = w->first != w->low || w->last != w->high;
	else if (w->reverse)
		more = w->cut && slice_cmp(slice_buf(&w->range.start), bound) < 0;
	else
		more = w->cut && (w->range.unbounded || slice_cmp(bound, slice_buf(&w->range.end)) < 0);
	return more ? past_needs_one_shard() : ST_OK;
}

int
kv_get_at(kv_client *c, kv_bytes key, kv_at at, const kv_read_options *o, kv_value *out)
{
	ReadOptions read;

	KV_TRY(past_options(o, at, &read));
	return kv_get(c, key, &read, out);
}

int
kv_mget_at(kv_client *c, const kv_bytes *keys, size_t n, kv_at at, const kv_read_options *o, kv_items *out)
{
	ReadOptions read;

	*out = (kv_items){ 0 };
	KV_TRY(past_options(o, at, &read));
	return kv_mget(c, keys, n, &read, out);
}

int
kv_count_at(kv_client *c, const kv_range *r, kv_at at, const kv_read_options *o, uint64_t *count)
{
	ReadOptions read;

	KV_TRY(past_options(o, at, &read));
	return kv_count(c, r, &read, count);
}

int
kv_scan_at(kv_client *c, kv_at at, const kv_scan_options *o, kv_iter **out)
{
	kv_scan_options scan = o != NULL ? *o : (kv_scan_options){ 0 };

	*out = NULL;
	KV_TRY(past_options(o != NULL ? &o->read : NULL, at, &scan.read));
	return kv_scan(c, &scan, out);
}

int
kv_raw_scan_attributes_at(kv_client *c, kv_at at, const kv_scan_options *o, kv_iter **out)
{
	kv_scan_options scan = *o;

	*out = NULL;
	KV_TRY(past_options(&o->read, at, &scan.read));
	return kv_scan_attributes(c, &scan, out);
}

/* ---- the events of a key */

/* The values of a page of events point into a copy of the answer. */
/*
 * Returns the array with each event's version minus its revision. It is stored after the events, because programs have
 * the size of an event compiled in.
 */
static uint32_t *
distances_of(const kv_history_page *page)
{
	return (uint32_t *) (void *) (page->events + page->n + 1);
}

uint64_t
kv_history_revision(const kv_history_page *page, size_t i)
{
	return page->events[i].version - distances_of(page)[i];
}

static Status
decode_events(kv_client *c, Slice answer, bool values, kv_history_page *out)
{
	Reader r = reader_of(answer.data, answer.len);

	out->floor = read_u64(&r);
	out->next = read_u64(&r);
	out->n = read_u32(&r);
	if (!reader_ok(&r) || out->n > answer.len / PROTO_HISTORY_EVENT)
		return call_short_answer(c, PROTO_HISTORY);
	out->events = calloc(out->n + 1, sizeof *out->events + sizeof(uint32_t));
	out->memory = malloc(answer.len);
	if (out->events == NULL || out->memory == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for %zu events", out->n);
	r = reader_of(memcpy(out->memory, answer.data, answer.len), answer.len);
	(void) read_bytes(&r, PROTO_HISTORY_HEAD);
	for (kv_history_event *e = out->events; e < out->events + out->n; e++) {
		e->kind = read_u8(&r);
		e->type = read_u8(&r);
		distances_of(out)[e - out->events] = read_u16(&r);
		if (e->type == KV_TYPE_STRING)
			e->size = read_u32(&r);
		else
			e->count = read_u32(&r);
		e->version = read_u64(&r);
		e->time_ms = read_u64(&r);
		e->expires_ms = read_u64(&r);
		if (values)
			e->value = (kv_bytes){ read_bytes(&r, e->size).data, e->size };
	}
	/* The distances come again as 32 bits, because a large write needs more than 16. */
	for (size_t i = 0; i < out->n && reader_left(&r) > 0; i++)
		distances_of(out)[i] = read_u32(&r);
	return reader_ok(&r) ? ST_OK : call_short_answer(c, PROTO_HISTORY);
}

static Status
ask_history(kv_client *c, kv_bytes key, const kv_history_options *o, kv_history_page *out)
{
	Call call = { .command = PROTO_HISTORY, .deadline_at = 4, .timeout_ms = o->read.timeout_ms };

	KV_TRY(encode_check_key(key));
	KV_TRY(encode_read_prefix(c, &c->out, &o->read));
	KV_TRY(encode_u64(&c->out, o->below));
	KV_TRY(encode_u32(&c->out, o->limit));
	KV_TRY(encode_u32(&c->out, o->no_values ? PROTO_HISTORY_NO_VALUES : 0));
	KV_TRY(buf_append(&c->out, key.data, key.len));
	KV_TRY(call_run(c, &call));
	return decode_events(c, call.answer, !o->no_values, out);
}

int
kv_history(kv_client *c, kv_bytes key, const kv_history_options *o, kv_history_page *out)
{
	Status st;

	*out = (kv_history_page){ 0 };
	KV_TRY(call_begin(c));
	st = ask_history(c, key, o != NULL ? o : &(kv_history_options){ 0 }, out);
	if (st != ST_OK)
		kv_history_free(out);
	return call_end(c, st);
}

void
kv_history_free(kv_history_page *page)
{
	free(page->events);
	free(page->memory);
	*page = (kv_history_page){ 0 };
}

/* ---- COMPACT */

static Status
compact_shard(kv_client *c, uint16_t shard, uint64_t revision, uint64_t *floor)
{
	Call call = { .command = PROTO_COMPACT, .write = true, .deadline_at = 4, .shard = shard };

	KV_TRY(call_again(c));
	KV_TRY(encode_u64(&c->out, 0));
	KV_TRY(encode_u64(&c->out, revision));
	KV_TRY(call_run(c, &call));
	if (call.answer.len < 8)
		return call_short_write_answer(c, PROTO_COMPACT);
	c->may_have_written = true;
	if (get_u64(call.answer.data) > *floor)
		*floor = get_u64(call.answer.data);
	return ST_OK;
}

/* Returns the next higher shard id in the map, or 0. Callers iterate by id, because a call may replace the map. */
static uint16_t
shard_after(const kv_client *c, uint16_t id)
{
	size_t n;
	const ShardInfo *shards = shard_map_shards(&c->router->map, &n);
	uint16_t next = 0;

	for (size_t i = 0; i < n; i++)
		if (shards[i].id > id && (next == 0 || shards[i].id < next))
			next = shards[i].id;
	return next;
}

static Status
compact(kv_client *c, uint64_t revision, uint64_t *floor)
{
	if (revision == 0)
		KV_TRY(route_ready(c, deadline_in(c->options.timeout_ms)));
	if (revision != 0 || c->router == NULL)
		return compact_shard(c, 0, revision, floor);
	for (uint16_t id = shard_after(c, 0); id != 0; id = shard_after(c, id))
		KV_TRY(compact_shard(c, id, 0, floor));
	return ST_OK;
}

int
kv_history_compact(kv_client *c, uint64_t revision, uint64_t *floor)
{
	uint64_t highest = 0;
	Status st;

	KV_TRY(call_begin(c));
	st = compact(c, revision, &highest);
	if (st == ST_OK && floor != NULL)
		*floor = highest;
	return call_end(c, st);
}
