/*
 * cmd_watch.c - WATCH: pages of changes (doc/dev/protocol-watch.md).
 *
 * With this command of the binary protocol, a client follows the changes of its keys without polling. They are read
 * from the log in bounded *pages* (backend/watch.h). A *piece* is a range of keys with its own position in the cursor.
 *
 * The next page is read when the last one has left, so the socket is the flow control. A page is one frame, unless it
 * would exceed frame_max. That happens if one change carries both a very large value and the key's previous value.
 */
#include "backend/elements.h"
#include "backend/sleep.h"
#include "ipc/logclock.h"
#include "kv_client.h"
#include "port/clock.h"
#include "watch_request.h"

_Static_assert((int) EVENT_PUT == PROTO_ITEM_PUT && (int) EVENT_DELETE == PROTO_ITEM_DELETE &&
				   (int) EVENT_EXPIRE == PROTO_ITEM_EXPIRE && (int) EVENT_RANGE == PROTO_ITEM_RANGE &&
				   (int) PIECE_HANDED_ON == PROTO_PIECE_HANDED_ON && (int) PIECE_COMING == PROTO_PIECE_COMING,
			   "these numbers travel as they are");

/* An idle watcher frees its output buffer if that is larger than this. */
#define OUT_KEPT 65536

/* The answer that is being made. Offsets are in Client.out. */
typedef struct Answer {
	Client *client;
	const Request *request;
	/* Where the open frame and its open change begin. `change` is 0 if the frame has no open change. */
	size_t frame, change;
	uint32_t changes;
	/* The last page that was sent, without its pieces. Before the first page, this has the request's cursor. */
	FeedPage sent;
} Answer;

static Status
begin_frame(Answer *a)
{
	static const uint8_t head[PROTO_WATCH_PAGE];

	a->change = 0;
	a->changes = 0;
	KV_TRY(proto_begin(&a->client->out, &a->frame));
	return buf_append(&a->client->out, head, sizeof head);
}

static void
end_frame(Answer *a, const FeedPage *page, bool last)
{
	Buf *out = &a->client->out;
	uint8_t *head = out->data + a->frame + PROTO_HEADER_SIZE;

	put_u64(head, page->cursor);
	put_u64(head + 8, logclock_to_wall(page->time));
	put_u32(head + 16, replstate_lag_ms());
	head[20] =
		(uint8_t) ((page->fragment ? PROTO_PAGE_FRAGMENT : 0) | (page->initial ? PROTO_PAGE_INITIAL : 0) |
				   (page->more ? PROTO_PAGE_MORE : 0) | (page->sharded ? PROTO_PAGE_PIECES : 0));
	put_u32(head + 24, a->changes);
	put_u32(head + 28, page->npieces);
	if (last)
		answer_end(a->client, a->request, a->frame);
	else
		proto_finish_more(out, a->frame, a->request->header.id, PROTO_WATCH | PROTO_ANSWER);
}

static bool
fits_in_frame(const Answer *a, size_t bytes)
{
	return a->client->out.len - a->frame - PROTO_HEADER_SIZE + bytes <= KV_FRAME_MAX;
}

/*
 * Ends the frame as a fragment that does not move the cursor, and begins the next. A page that is too large for a frame
 * has only one event, or parts of one range.
 */
static Status
split_frame(Answer *a)
{
	FeedPage same = a->sent;

	same.fragment = same.more = true;
	end_frame(a, &same, false);
	return begin_frame(a);
}

static Status
begin_change(Answer *a, const Event *e)
{
	uint8_t head[PROTO_WATCH_CHANGE] = { 0 };

	put_u64(head, e->revision);
	put_u64(head + 8, logclock_to_wall(e->time));
	a->change = a->client->out.len;
	a->changes++;
	return buf_append(&a->client->out, head, sizeof head);
}

/* Appends the event as an item of the frame, or with `previous` the entry that its key had before. */
static Status
put_item(Answer *a, const Event *e, bool previous)
{
	const Entry *entry = previous ? e->previous : &e->entry;
	Slice key = previous ? slice_of(NULL, 0) : e->key, value = e->kind == EVENT_RANGE ? e->end : entry->value;
	uint8_t head[PROTO_WATCH_ITEM + PROTO_WATCH_ATTRIBUTES] = { previous ? PROTO_ITEM_PREVIOUS
																		 : (uint8_t) e->kind };
	size_t head_bytes = entry->has_attributes ? sizeof head : PROTO_WATCH_ITEM;
	Buf *out = &a->client->out;
	Summary summary;

	KV_ASSERT(e->space >= KEYSPACE_USER && e->space <= KEYSPACE_LAST);
	KV_TRY(entry_summary(entry, &summary));
	if (entry->typed)
		value = slice_of(NULL, 0);
	if (!fits_in_frame(a, PROTO_WATCH_CHANGE + head_bytes + key.len + value.len))
		KV_TRY(split_frame(a));
	if (a->change == 0)
		KV_TRY(begin_change(a, e));
	put_u32(out->data + a->change + 16, get_u32(out->data + a->change + 16) + 1);
	head[1] = previous ? 0 : (uint8_t) e->reason;
	head[2] = (uint8_t) ((!previous && e->previous != NULL ? PROTO_ITEM_HAS_PREVIOUS : 0) |
						 (entry->has_attributes ? PROTO_ITEM_HAS_ATTRIBUTES : 0) |
						 (e->space - KEYSPACE_USER) << PROTO_ITEM_DATABASE_SHIFT);
	head[3] = (uint8_t) summary.type;
	put_u32(head + 4, (uint32_t) key.len);
	put_u32(head + 8, (uint32_t) value.len);
	put_u32(head + 12, summary_count32(&summary));
	put_u64(head + 16, entry->version);
	put_u64(head + 24, logclock_to_wall(entry->expire_ms));
	if (entry->has_attributes)
		put_attributes(head + PROTO_WATCH_ITEM, entry);
	KV_TRY(buf_append(out, head, head_bytes));
	KV_TRY(buf_append_slice(out, key));
	return buf_append_slice(out, value);
}

static Status
put_event(void *arg, const Event *e)
{
	Answer *a = arg;

	if (e->first)
		a->change = 0;
	KV_TRY(put_item(a, e, false));
	return e->previous != NULL ? put_item(a, e, true) : ST_OK;
}

static Status
put_pieces(Answer *a, const FeedPage *page)
{
	Buf *out = &a->client->out;

	a->sent.initial = page->initial;
	if (!fits_in_frame(a, (size_t) page->npieces * (PROTO_WATCH_PIECE + 2 * CUT_MAX)))
		KV_TRY(split_frame(a));
	for (const FeedPiece *p = page->pieces; p < page->pieces + page->npieces; p++) {
		uint8_t head[PROTO_WATCH_PIECE] = { [18] = (uint8_t) p->state, p->start.len, p->end.len };

		put_u64(head, p->version);
		put_u64(head + 8, p->move);
		put_u16(head + 16, p->shard);
		KV_TRY(buf_append(out, head, sizeof head));
		KV_TRY(buf_append(out, p->start.bytes, p->start.len));
		KV_TRY(buf_append(out, p->end.bytes, p->end.len));
	}
	return ST_OK;
}

/* Is it useless to wait here, because other shards have all pieces? */
static bool
sends_elsewhere(const FeedPage *page)
{
	for (uint32_t i = 0; i < page->npieces; i++)
		if (page->pieces[i].state == PIECE_HERE || page->pieces[i].state == PIECE_COMING)
			return false;
	return page->npieces > 0;
}

/* Appends the next page if it has news or is `due`. Sets *sent if it did, and *ended if that ends the answer. */
static Status
put_page(Answer *a, Watch *w, bool stream, bool due, bool *sent, bool *ended)
{
	FeedPage page;

	KV_TRY(begin_frame(a));
	KV_TRY(watch_read(a->client, w, put_event, a, &page));
	*sent = page.news || due || (!stream && sends_elsewhere(&page));
	*ended = *sent && !stream && !page.fragment;
	if (!*sent) {
		a->client->out.len = a->frame;
		return ST_OK;
	}
	if (page.npieces > 0)
		KV_TRY(put_pieces(a, &page));
	end_frame(a, &page, *ended);
	a->sent = page;
	a->sent.npieces = 0;
	a->sent.initial &= page.fragment;
	return ST_OK;
}

/* Ends the answer with an empty page, because the client has sent another request. */
static Status
put_last_page(Answer *a)
{
	KV_TRY(begin_frame(a));
	end_frame(a, &a->sent, true);
	return ST_OK;
}

/* Sends pages until the answer ends. After a failure, Client.out ends with a whole frame. */
static Status
send_pages(Answer *a, Watch *w, const WatchRequest *q)
{
	Client *c = a->client;
	uint64_t interval_ns = MS_NS * (q->stream ? q->progress_ms : (uint32_t) deadline_of(q->deadline_ms));
	uint64_t due_ns = q->stream ? 0 : clock_mono_ns() + interval_ns;

	for (;;) {
		uint64_t now = clock_mono_ns();
		size_t out_start = c->out.len;
		bool sent, ended;
		unsigned woken;
		Status st = put_page(a, w, q->stream, now >= due_ns, &sent, &ended);

		if (st != ST_OK)
			c->out.len = out_start;
		if (st != ST_OK || ended)
			return st;
		if (sent)
			due_ns = now + interval_ns;
		if (q->stream && c->in_at < c->in.len)
			return put_last_page(a);
		if (!a->sent.more && c->out.cap > OUT_KEPT) {
			KV_TRY(client_send(c));
			buf_free(&c->out);
		}
		KV_TRY(watch_wait(c, w, due_ns, q->stream, &woken));
		if ((woken & WOKEN_CLIENT) != 0)
			return put_last_page(a);
	}
}

static Status
open_watch(const WatchRequest *q, Watch **w)
{
	const FeedRange *ranges = q->ranges.items;
	WatchOptions options = q->options;

	options.flags |= FEED_HEADS;
	KV_TRY(watch_open(&options, w));
	for (size_t i = 0; i < ARRAY_COUNT(q->ranges); i++) {
		/* The pieces of a cursor are ranges of keys in database 0. */
		if (ranges[i].space != KEYSPACE_USER && shard_number() != 0)
			return status_fail(ST_BAD_REQUEST, "with shards, WATCH knows only database 0");
		KV_TRY(watch_add(*w, &ranges[i]));
	}
	return ST_OK;
}

Status
cmd_watch(Client *c, const Request *r)
{
	Answer a = { .client = c, .request = r };
	WatchRequest q;
	Watch *w = NULL;
	Status st = watch_request_decode(slice_of(r->payload, r->header.length), &q);

	if (st == ST_OK)
		st = open_watch(&q, &w);
	watch_request_free(&q);
	a.sent.cursor = q.options.cursor;
	a.sent.initial = (q.options.flags & FEED_INITIAL) != 0;
	a.sent.sharded = shard_number() != 0;
	if (st == ST_OK)
		st = send_pages(&a, w, &q);
	watch_close(w);
	if (st == ST_OK || st == ST_CLOSED)
		return st;
	c->closing |= st == ST_SHUTTING_DOWN;
	return answer_error(c, r, st, st == ST_SNAPSHOT_GONE ? watch_floor() : 0);
}
