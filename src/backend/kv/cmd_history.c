/*
 * cmd_history.c - HISTORY and COMPACT (doc/history.md, doc/dev/protocol.md).
 */
#include "backend/elements.h"
#include "backend/history.h"
#include "ipc/logclock.h"
#include "kv_client.h"

#define COMPACT_SIZE 16 /* zero, deadline, revision */

static Status
put_event(Buf *out, const KeyEvent *event, void *arg)
{
	const HistoryPage *page = arg;
	uint8_t item[PROTO_HISTORY_EVENT] = { (uint8_t) event->kind };
	Summary summary;

	KV_TRY(entry_summary(&event->entry, &summary));
	item[1] = (uint8_t) summary.type;
	put_u16(item + 2, event->distance);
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
	HistoryPage page = { .out = &c->out, .heads = true, .put = put_event, .arg = &page };
	ReadOptions o = { 0 };
	size_t at;
	Status st = decode_history(r, &o, &page);

	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	KV_TRY(answer_begin(c, &at));
	KV_TRY(buf_append(&c->out, head, sizeof head));
	st = op_history(c, &o, &page);
	put_u64(head, page.floor);
	put_u64(head + 8, page.next);
	put_u32(head + 16, page.events);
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
