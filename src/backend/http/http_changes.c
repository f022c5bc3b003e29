/*
 * http_changes.c - the changes of a watch as lines of JSON, or as Server-Sent Events. Pure.
 *
 * GET /v1/watch streams the changes of keys to a client. A *change* is one atomic write, with an *event* for each key.
 * A message has a cursor, "next", from which the client can resume after it has lost its connection.
 *
 * The log is read in *pages* of bounded size, so a large change may take several messages. Only the last of them has
 * "next". So a client that resumes does not miss the rest of a change.
 */
#include <inttypes.h>

#include "common/json.h"
#include "http_watch.h"
#include "ipc/logclock.h"

static Status
put_text(Buf *out, const char *text)
{
	return buf_append_slice(out, slice_str(text));
}

static Status
put_member(Buf *out, const char *name, Slice bytes)
{
	KV_TRY(put_text(out, ","));
	return json_put_bytes(out, name, bytes);
}

/* ---- events */

/* Append the JSON members of a live entry, without a comma before them. */
static Status
put_entry(const ChangeWriter *w, const Entry *e)
{
	KV_TRY(buf_printf(w->out, "\"version\":\"%" PRIu64 "\"", e->version));
	if (e->typed)
		KV_TRY(http_put_summary(w->out, e));
	else if (!w->keys_only)
		KV_TRY(put_member(w->out, "value", e->value));
	if (e->expire_ms != 0)
		KV_TRY(buf_printf(w->out, ",\"expires_ms\":%" PRIu64, logclock_to_wall(e->expire_ms)));
	return entry_lease(e) != 0 ? buf_printf(w->out, ",\"lease\":\"%016" PRIx64 "\"", entry_lease(e)) : ST_OK;
}

/* Append the JSON members of any event but a put, without a comma before them. */
static Status
put_removal(Buf *out, const Event *e)
{
	KV_TRY(buf_printf(out, "\"version\":\"%" PRIu64 "\"", e->entry.version));
	if (e->kind == EVENT_EXPIRE)
		return buf_printf(out, ",\"expires_ms\":%" PRIu64, logclock_to_wall(e->entry.expire_ms));
	return e->kind == EVENT_DELETE && e->reason == REASON_LEASE_ENDED ? put_text(out, ",\"reason\":\"lease\"")
																	  : ST_OK;
}

static Status
put_event(const ChangeWriter *w, const Event *e)
{
	static const char *const types[] = { [EVENT_PUT] = "put",
										 [EVENT_DELETE] = "delete",
										 [EVENT_EXPIRE] = "expire",
										 [EVENT_RANGE] = "range",
										 [EVENT_MESSAGE] = "message" };

	KV_TRY(buf_printf(w->out, "%s{\"type\":\"%s\"", w->events > 0 ? "," : "", types[e->kind]));
	KV_TRY(put_member(w->out, e->kind == EVENT_RANGE ? "start" : "key", e->key));
	if (e->kind == EVENT_RANGE && e->end.len > 0)
		KV_TRY(put_member(w->out, "end", e->end));
	KV_TRY(put_text(w->out, ","));
	KV_TRY(e->kind == EVENT_PUT ? put_entry(w, &e->entry) : put_removal(w->out, e));
	if (e->previous == NULL)
		return put_text(w->out, "}");
	KV_TRY(put_text(w->out, ",\"prev\":{"));
	KV_TRY(put_entry(w, e->previous));
	return put_text(w->out, "}}");
}

/* ---- messages */

static Status
open_message(ChangeWriter *w)
{
	w->open = true;
	w->events = 0;
	KV_TRY(put_text(w->out, w->event_stream ? "data: {" : "{"));
	if (w->unfinished)
		KV_TRY(buf_printf(w->out, "\"revision\":\"%" PRIu64 "\",\"time_ms\":%" PRIu64 ",", w->revision,
						  w->time));
	return put_text(w->out, "\"events\":[");
}

/* End the current message, or write an empty one. `next` is the cursor, or 0 if the client cannot resume here. */
static Status
close_message(ChangeWriter *w, uint64_t next, bool initial)
{
	if (!w->open)
		KV_TRY(open_message(w));
	w->open = false;
	KV_TRY(put_text(w->out, initial ? "],\"initial\":true" : "]"));
	if (next == 0)
		return put_text(w->out, w->event_stream ? "}\n\n" : "}\n");
	w->unfinished = false;
	KV_TRY(buf_printf(w->out, ",\"next\":\"%" PRIu64 "\"}\n", next));
	return w->event_stream ? buf_printf(w->out, "id: %" PRIu64 "\n\n", next) : ST_OK;
}

Status
http_put_event(void *writer, const Event *e)
{
	ChangeWriter *w = writer;

	if (w->unfinished && e->revision != w->revision)
		KV_TRY(close_message(w, w->revision + 1, false));
	w->unfinished = true;
	w->revision = e->revision;
	w->time = logclock_to_wall(e->time);
	if (!w->open)
		KV_TRY(open_message(w));
	KV_TRY(put_event(w, e));
	w->events++;
	return ST_OK;
}

Status
http_end_page(ChangeWriter *w, const FeedPage *page, bool progress)
{
	bool ends_initial = page->initial && !page->fragment;
	bool whole = !page->fragment && (!w->owes_initial || ends_initial);

	w->owes_initial = w->owes_initial && !ends_initial;
	if (w->open || progress || ends_initial || (whole && w->unfinished))
		return close_message(w, whole ? page->cursor : 0, page->initial);
	return ST_OK;
}
