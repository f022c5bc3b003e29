/*
 * items.c - a whole collection as a series of items. Pure.
 *
 * Commands such as DUMP and RESTORE transfer hashes, lists, sets, sorted sets and streams, and should not depend on how
 * these are stored. An *item* is one element, or a stream's counters, group, consumer or pending entry (common/item.h).
 * A walk can begin at any item, so a large collection can be read in pages.
 */
#include "types/items.h"

#include "types/fields.h"
#include "types/stream.h"

#define STEP_ELEMENTS 256

static const ItemKind element_kinds[] = { [TYPE_HASH] = ITEM_FIELD,   [TYPE_LIST] = ITEM_MEMBER,
										  [TYPE_SET] = ITEM_MEMBER,   [TYPE_ZSET] = ITEM_SCORED,
										  [TYPE_STREAM] = ITEM_ENTRY, [TYPE_JSON] = ITEM_MEMBER };

/* ---- reading */

typedef struct Walk {
	Collection *collection;
	/* The kind of item that the collection's elements become. */
	ItemKind kind;
	/* How many of the items that follow the elements are still to be left out. */
	uint64_t skip;
	ItemVisit visit;
	void *arg;
} Walk;

static Status
visit_element(void *arg, const Element *e)
{
	const Walk *w = arg;
	Item item = { .kind = w->kind, .member = e->member, .value = e->value, .score = e->score };

	if (w->kind == ITEM_ENTRY) {
		item.id = stream_id_of(e->member.data);
		item.member = slice_of(NULL, 0);
	}
	if (fields_have_deadlines(w->collection))
		KV_TRY(fields_deadline(w->collection, e->member, &item.time_ms));
	if (item.time_ms != 0) {
		item.kind = ITEM_TIMED_FIELD;
		item.time_ms = fields_shifted(item.time_ms, -w->collection->clock_offset);
	}
	return w->visit(w->arg, &item);
}

static Status
visit_unless_skipped(Walk *w, const Item *item)
{
	if (w->skip == 0)
		return w->visit(w->arg, item);
	w->skip--;
	return ST_OK;
}

static Status
visit_consumer(Stream *s, const StreamGroup *g, uint64_t index, Walk *w)
{
	Item item = { .kind = ITEM_CONSUMER, .group = g->name };
	StreamConsumer consumer;
	uint64_t n, first;

	KV_TRY(stream_consumer_at(s, g, index, &consumer));
	item.member = consumer.name;
	item.time_ms = consumer.seen_ms;
	KV_TRY(visit_unless_skipped(w, &item));
	KV_TRY(stream_pending_count(s, g, consumer.number, &n));
	first = w->skip < n ? w->skip : n;
	w->skip -= first;
	item.kind = ITEM_PENDING;
	for (uint64_t i = first; i < n; i++) {
		StreamPending p;

		KV_TRY(stream_pending_at(s, g, consumer.number, i, &p));
		item.id = p.id;
		item.time_ms = p.delivered_ms;
		item.count = p.deliveries;
		KV_TRY(w->visit(w->arg, &item));
	}
	return ST_OK;
}

static Status
visit_groups(Stream *s, Walk *w)
{
	Item item = { .kind = ITEM_COUNTERS,
				  .id = s->counters.last_id,
				  .deleted_id = s->counters.max_deleted_id,
				  .count = s->counters.entries_added };
	uint64_t groups, consumers;

	KV_TRY(visit_unless_skipped(w, &item));
	KV_TRY(stream_group_count(s, &groups));
	for (uint64_t i = 0; i < groups; i++) {
		StreamGroup g;

		KV_TRY(stream_group_at(s, i, &g));
		item = (Item){
			.kind = ITEM_GROUP, .group = g.name, .id = g.last_id, .count = (uint64_t) g.entries_read
		};
		KV_TRY(visit_unless_skipped(w, &item));
		KV_TRY(stream_consumer_count(s, &g, &consumers));
		for (uint64_t k = 0; k < consumers; k++)
			KV_TRY(visit_consumer(s, &g, k, w));
	}
	return ST_OK;
}

Status
items_each(Collection *c, uint64_t first, ItemVisit visit, void *arg)
{
	Walk w = { c, element_kinds[c->type], first > c->count ? first - c->count : 0, visit, arg };
	Stream s;
	Status st;

	for (; first < c->count; first += STEP_ELEMENTS) {
		KV_TRY(collection_each(c, first, STEP_ELEMENTS, visit_element, &w));
		parts_forget(c->parts);
	}
	if (c->type != TYPE_STREAM)
		return ST_OK;
	st = stream_open(&s, c);
	if (st == ST_OK)
		st = visit_groups(&s, &w);
	stream_close(&s);
	return st;
}

/* ---- adding */

static Status
add_element(Collection *c, const Item *item)
{
	Element e = { .member = item->member, .value = item->value, .score = item->score };
	uint8_t id[STREAM_ID_SIZE];
	uint64_t before = fields_tally(c);

	if (item->kind == ITEM_ENTRY)
		e.member = stream_id_bytes(item->id, id);
	KV_TRY(collection_add(c, &e));
	if (fields_tally(c) == before)
		return status_fail(ST_BAD_REQUEST, "a member or a field comes twice");
	return item->kind == ITEM_TIMED_FIELD
			   ? fields_set_deadline(c, item->member, fields_shifted(item->time_ms, c->clock_offset))
			   : ST_OK;
}

static Status
set_counters(Stream *s, const Item *item)
{
	StreamCounters given = { item->id, item->deleted_id, item->count };

	if (stream_id_cmp(given.last_id, s->counters.last_id) < 0 || given.entries_added < s->collection->count ||
		given.entries_added > INT64_MAX)
		return status_fail(ST_BAD_REQUEST, "the counters of a stream do not fit its entries");
	s->counters = given;
	return ST_OK;
}

static Status
add_to_group(Stream *s, const StreamGroup *g, const Item *item)
{
	StreamConsumer consumer = { .name = item->member, .seen_ms = item->time_ms };
	StreamPending p;
	Status st;

	if (item->kind == ITEM_CONSUMER)
		return stream_consumer_put(s, g, &consumer);
	KV_TRY(stream_consumer_find(s, g, item->member, &consumer));
	st = stream_pending_find(s, g, item->id, &p);
	if (st != ST_NOT_FOUND)
		return st == ST_OK ? status_fail(ST_BAD_REQUEST, "a pending entry comes twice") : st;
	p = (StreamPending){ item->id, consumer.number, item->time_ms, item->count };
	return stream_pending_put(s, g, &p);
}

static Status
add_to_stream(Stream *s, const Item *item)
{
	StreamGroup g = { .name = item->group,
					  .last_id = item->id,
					  .entries_read =
						  item->count <= INT64_MAX ? (int64_t) item->count : STREAM_READ_UNKNOWN };
	Status st;

	if (item->kind == ITEM_COUNTERS)
		return set_counters(s, item);
	if (item->kind == ITEM_GROUP)
		return stream_group_put(s, &g);
	st = stream_group_find(s, item->group, &g);
	if (st == ST_OK)
		st = add_to_group(s, &g, item);
	return st != ST_NOT_FOUND ? st
							  : status_fail(ST_BAD_REQUEST, "an item comes before its group or its consumer");
}

Status
items_add(void *collection, const Item *item)
{
	Collection *c = collection;
	Stream s;
	Status st;

	if (item_is_element(item) ? (item_is_field(item) ? ITEM_FIELD : item->kind) != element_kinds[c->type]
							  : c->type != TYPE_STREAM)
		return status_fail(ST_BAD_REQUEST, "an element does not fit the type %s", type_name(c->type));
	parts_forget(c->parts);
	if (item_is_element(item))
		return add_element(c, item);
	st = stream_open(&s, c);
	if (st == ST_OK)
		st = add_to_stream(&s, item);
	if (st == ST_OK)
		st = stream_store(&s);
	stream_close(&s);
	return st;
}
