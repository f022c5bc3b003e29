/*
 * cmd_history.c - HISTORY and COMPACT (doc/watch.md, doc/dev/protocol.md).
 *
 * kvd keeps old versions for a while. HISTORY lists the changes (*events*) of one key, a page at a time, and COMPACT
 * gives up the versions below a revision. backend/history.h does the work, so this file has only their form in the
 * binary protocol.
 */
#include "backend/elements.h"
#include "backend/history.h"
#include "common/integer.h"
#include "ipc/logclock.h"
#include "kv_client.h"

/* The size of a COMPACT request: four zero bytes, the deadline and the revision. */
#define COMPACT_SIZE 16

typedef struct Listing {
	HistoryPage page;
	/* The distance of each event in 32 bits. They follow the events if one of them needs more than 16 bits. */
	uint8_t distances[HISTORY_PAGE_EVENTS][sizeof(uint32_t)];
	bool needs_distances;
} Listing;

static Status
put_event(Buf *out, const KeyEvent *event, void *arg)
{
	Listing *l = arg;
	const HistoryPage *page = &l->page;
	uint8_t item[PROTO_HISTORY_EVENT] = { (uint8_t) event->kind };
	Summary summary;

	KV_TRY(entry_summary(&event->entry, &summary));
	item[1] = (uint8_t) summary.type;
	put_u16(item + 2, (uint16_t) min_u64(event->distance, UINT16_MAX));
	put_u32(l->distances[page->events - 1], event->distance);
	l->needs_distances |= event->distance > UINT16_MAX;
	put_u32(item + 4, event->entry.typed ? summary_count32(&summary) : (uint32_t) event->entry.value.len);
	put_u64(item + 8, event->entry.version);
	put_u64(item + 16, logclock_to_wall(event->time));
	put_u64(item + 24, logclock_to_wall(event->entry.expire_ms));
	KV_TRY(buf_append(out, item, sizeof item));
	return page->values && !event->entry.typed ? buf_append_slice(out, event->entry.value) : ST_OK;
}

static Status
decode_history(const Request *r, ReadOptions *o, HistoryPage *page)
{
	Reader reader = reader_of(r->payload, r->header.length);
	uint32_t flags;

	KV_TRY(decode_read_prefix(r, o, &page->space));
	(void) reader_take(&reader, PROTO_READ_PREFIX);
	page->below = read_u64(&reader);
	page->limit = read_u32(&reader);
	flags = read_u32(&reader);
	if (!reader_ok(&reader) || (flags & ~(uint32_t) PROTO_HISTORY_NO_VALUES) != 0 || r->payload[1] != 0 ||
		o->freshness == READ_LOCAL_TOLD)
		return status_fail(ST_BAD_REQUEST, "HISTORY has a read prefix with freshness 0 or 1 and without "
										   "flags, a version, a limit, flags 0 or 1, and a key");
	page->key = slice_of(reader.p, reader_left(&reader));
	page->values = flags == 0;
	if (page->limit == 0 || page->limit > HISTORY_PAGE_EVENTS)
		page->limit = HISTORY_PAGE_EVENTS;
	return ST_OK;
}

Status
cmd_history(Client *c, const Request *r)
{
	uint8_t head[PROTO_HISTORY_HEAD] = { 0 };
	Listing l = { .page = { .out = &c->out, .heads = true, .put = put_event, .arg = &l } };
	ReadOptions o = { 0 };
	size_t at;
	Status st = decode_history(r, &o, &l.page);

	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	KV_TRY(answer_begin(c, &at));
	KV_TRY(buf_append(&c->out, head, sizeof head));
	st = op_history(c, &o, &l.page);
	if (st == ST_OK && l.needs_distances)
		st = buf_append(&c->out, l.distances, l.page.events * sizeof *l.distances);
	put_u64(head, l.page.floor);
	put_u64(head + 8, l.page.next);
	put_u32(head + 16, l.page.events);
	memcpy(c->out.data + at + PROTO_HEADER_SIZE, head, sizeof head);
	return answer_done(c, r, at, st);
}

Status
cmd_compact(Client *c, const Request *r)
{
	uint8_t answer[8];
	uint64_t floor = 0;
	Status st;

	if (r->header.length != COMPACT_SIZE || get_u32(r->payload) != 0)
		st = status_fail(ST_BAD_REQUEST, "COMPACT has four bytes 0, a deadline and a revision");
	else
		st = op_compact(get_u64(r->payload + 8), deadline_of(get_u32(r->payload + 4)), &floor);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	put_u64(answer, floor);
	return answer_bytes(c, r, answer, sizeof answer);
}
