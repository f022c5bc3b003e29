/*
 * watch.c - the call Watch: requests that create and cancel watchers, and progress (watch.h).
 *
 * A client of etcd's API has many *watchers* on one stream, each for the changes of a key or a range. They share
 * readers of the log, *passes*, so that the log is not read once for each (watch_pass.c).
 *
 * Progress is a promise that all events up to a revision were sent, and it is never below an event that was sent. So
 * the stream picks the current revision, has all passes read up to there and no further, and only then tells it.
 */
#include "watch.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend/audit.h"
#include "backend/counters.h"
#include "common/process_local.h"
#include "port/clock.h"

#define NOTIFY_NS UINT64_C(5000000000)
#define REASON_MAX (STATUS_DETAIL_MAX + 64)

typedef struct WatcherEntry {
	/* The bytes of the watcher's id. */
	Slice key;
	Watcher *watcher;
} WatcherEntry;

/* The number of watchers in all streams of the connection. */
static CLIENT_STATE uint32_t watchers_open;
/* The bytes of the keys of all the connection's watchers. */
static CLIENT_STATE size_t watchers_bytes;

static Slice
id_key(const int64_t *id)
{
	return slice_of(id, sizeof *id);
}

static Watcher *
watcher_at(const WatchState *s, size_t i)
{
	return ((WatcherEntry *) key_table_at(&s->watchers, i))->watcher;
}

static void
forget_watcher(WatchState *s, Watcher *w)
{
	WatcherEntry *entry = key_table_find(&s->watchers, id_key(&w->id));

	if (entry != NULL)
		key_table_remove(&s->watchers, entry);
	pass_leave(w);
	s->notified -= w->progress_notify;
	watchers_open--;
	watchers_bytes -= w->keys.key.len + w->keys.end.len;
	count_etcd_watches(-1);
	free(w);
}

/* ---- replies without events */

typedef struct Notice {
	int64_t id;
	uint64_t revision, compact_revision;
	bool created, canceled;
	const char *reason;
} Notice;

static Status
send_notice(Call *call, Notice n)
{
	PbWriter w;

	/* As in etcd, 1 is the revision of an empty store. No write has it. */
	KV_TRY(reply_begin(call, n.revision > 0 ? n.revision : 1, &w));
	pb_put_number(&w, WATCH_ID, (uint64_t) n.id);
	pb_put_number(&w, WATCH_CREATED, n.created);
	pb_put_number(&w, WATCH_CANCELED, n.canceled);
	pb_put_number(&w, WATCH_COMPACT_REVISION, n.compact_revision);
	pb_put_bytes(&w, WATCH_CANCEL_REASON, slice_str(n.reason != NULL ? n.reason : ""));
	return reply_end(call, &w);
}

/* Write the reason for cancelling a watcher, in the words that etcd's clients look for. */
static void
describe_failure(Status st, char reason[REASON_MAX])
{
	const char *text;
	CallCode code = etcd_explain(st, &text);

	audit_error(st);
	if (st == ST_DENIED || st == ST_LOGIN_NEEDED)
		snprintf(reason, REASON_MAX, "rpc error: code = %s desc = %s",
				 code == CALL_PERMISSION_DENIED ? "PermissionDenied" : "InvalidArgument", text);
	else
		snprintf(reason, REASON_MAX, "kvd: %s", status_detail());
}

static Status
refuse_watcher(Call *call, const char *reason)
{
	return send_notice(call, (Notice){ .id = NO_WATCH_ID,
									   .revision = history_now().revision,
									   .created = true,
									   .canceled = true,
									   .reason = reason });
}

/* Remove a watcher, and tell the client. `why` is the failure, or OK if the client has asked for the cancellation. */
static Status
cancel_watcher(Call *call, WatchState *s, Watcher *w, Status why)
{
	Notice n = { .id = w->id, .revision = pass_delivered(w), .canceled = true };
	uint64_t current = history_now().revision;
	char reason[REASON_MAX];

	if (n.revision > current)
		n.revision = current;
	if (why == ST_SNAPSHOT_GONE) {
		n.compact_revision = watch_floor();
	} else if (why != ST_OK) {
		describe_failure(why, reason);
		n.reason = reason;
	}
	forget_watcher(s, w);
	return send_notice(call, n);
}

/* ---- requests */

/* Create a watcher, and add it to the stream's table. Returns NULL if there is no memory. */
static Watcher *
make_watcher(WatchState *s, const WatchCreate *q)
{
	Watcher *w = calloc(1, sizeof *w + q->key.len + q->range_end.len + 1);
	PbList filters = q->filters;
	WatcherEntry *entry;
	uint64_t filter;

	if (w == NULL)
		return NULL;
	*w = (Watcher){ .id = q->watch_id, .prev_kv = q->prev_kv, .fragment = q->fragment, .quiet = true };
	memcpy(w->bytes, q->key.data, q->key.len);
	if (q->range_end.len > 0)
		memcpy(w->bytes + q->key.len, q->range_end.data, q->range_end.len);
	w->keys = (Keys){ slice_of(w->bytes, q->key.len), slice_of(w->bytes + q->key.len, q->range_end.len) };
	while (pb_next_number(&filters, &filter)) {
		w->no_put |= filter == FILTER_NOPUT;
		w->no_delete |= filter == FILTER_NODELETE;
	}
	while (q->watch_id == 0 && key_table_find(&s->watchers, id_key(&s->next_id)) != NULL)
		s->next_id++;
	if (q->watch_id == 0)
		w->id = s->next_id;
	entry = key_table_entry(&s->watchers, id_key(&w->id));
	if (entry == NULL) {
		free(w);
		return NULL;
	}
	entry->watcher = w;
	w->progress_notify = q->progress_notify;
	if (w->progress_notify && s->notified++ == 0)
		s->notify_ns = clock_mono_ns() + NOTIFY_NS;
	watchers_open++;
	watchers_bytes += w->keys.key.len + w->keys.end.len;
	count_etcd_watches(1);
	return w;
}

/* Returns the text with which a request to create a watcher is refused, or NULL if it is allowed. */
static const char *
reason_against(const WatchState *s, const WatchCreate *q)
{
	if (q->start_revision < 0)
		return "etcdserver: mvcc: required revision has been compacted";
	if (keys_are_none((Keys){ q->key, q->range_end }))
		return "mvcc: watcher range is empty";
	if (q->watch_id != 0 && key_table_find(&s->watchers, id_key(&q->watch_id)) != NULL)
		return "mvcc: duplicate watch ID provided on the WatchStream";
	if (watchers_bytes + q->key.len + q->range_end.len > WATCHERS_BYTES_MAX)
		return "kvd: the keys of a connection's watches take at most 16 MiB: watch prefixes, or use more "
			   "connections";
	return watchers_open == WATCHERS_MAX ? "kvd: a connection has at most 65536 watches" : NULL;
}

/*
 * Create a watcher, and reply. Some clients resume after the revision of any message, so the revision in the reply is
 * before the watcher's start.
 */
static Status
create_watcher(Call *call, WatchState *s, Slice message)
{
	HistoryNow now = history_now();
	char reason[REASON_MAX];
	WatchCreate q;
	Watcher *w;
	Status st;

	KV_TRY(pb_decode(&pb_watch_create, message, &q));
	if (q.key.len == 0)
		q.key = slice_of("", 1);
	s->had_watchers = true;
	if (reason_against(s, &q) != NULL)
		return refuse_watcher(call, reason_against(s, &q));
	w = make_watcher(s, &q);
	if (w == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory opening a watch");
	w->live = now.applied;
	w->next = (uint64_t) q.start_revision;
	if (w->next == 0 || (w->next > now.revision && w->next < now.applied))
		w->next = now.applied;
	st = pass_join(s, w);
	if (st != ST_OK) {
		describe_failure(st, reason);
		forget_watcher(s, w);
		return refuse_watcher(call, reason);
	}
	st = call_mark_history(call);
	if (st != ST_OK) {
		forget_watcher(s, w);
		return st;
	}
	s->next_id += q.watch_id == 0;
	return send_notice(call, (Notice){ .id = w->id,
									   .revision = w->next > now.revision ? now.revision : w->next - 1,
									   .created = true });
}

static Status
handle_message(Call *call, WatchState *s, Slice message)
{
	const WatcherEntry *entry;
	Choice request;
	IdRequest q;

	KV_TRY(pb_decode(&pb_watch_request, message, &request));
	s->asked |= request.kind == WATCH_PROGRESS;
	if (request.kind == WATCH_CREATE)
		return create_watcher(call, s, request.message);
	if (request.kind != WATCH_CANCEL)
		return ST_OK;
	KV_TRY(pb_decode(&pb_watch_cancel, request.message, &q));
	entry = key_table_find(&s->watchers, id_key(&q.id));
	return entry != NULL ? cancel_watcher(call, s, entry->watcher, ST_OK) : ST_OK;
}

/* ---- progress */

/*
 * Returns the highest start of a watcher if that is beyond `applied`, and otherwise 0. Progress must not be reported
 * before it.
 */
static Lsn
future_start(const WatchState *s, Lsn applied)
{
	uint64_t highest = 0;

	for (size_t i = 0; i < s->watchers.n; i++)
		if (watcher_at(s, i)->next > highest)
			highest = watcher_at(s, i)->next;
	return highest > applied ? highest : 0;
}

static bool
any_behind(const WatchState *s)
{
	for (const Pass *p = s->passes; p != NULL; p = p->after)
		if (p->behind || p->sending != NULL)
			return true;
	return false;
}

/*
 * Choose the point for which progress is reported, if it was requested or is due. Periodic progress is put off while a
 * pass is behind, so that it does not hold up the other watchers.
 */
static void
choose_target(WatchState *s)
{
	HistoryNow now;

	if (s->target.applied != 0 || (!s->asked && s->notified == 0))
		return;
	now = history_now();
	s->awaited = s->asked ? future_start(s, now.applied) : 0;
	s->notifies = s->notified > 0 && clock_mono_ns() >= s->notify_ns && !any_behind(s);
	if (s->notifies || (s->asked && s->awaited == 0))
		s->target = now;
}

static Status
notify_quiet(Call *call, WatchState *s)
{
	s->notify_ns = clock_mono_ns() + NOTIFY_NS;
	for (size_t i = 0; i < s->watchers.n; i++) {
		Watcher *w = watcher_at(s, i);

		if (w->progress_notify && w->quiet && w->next <= s->target.applied)
			KV_TRY(send_notice(call, (Notice){ .id = w->id, .revision = s->target.revision }));
		w->quiet = true;
	}
	return ST_OK;
}

static Status
tell_progress(Call *call, WatchState *s)
{
	for (const Pass *p = s->passes; p != NULL; p = p->after)
		if (p->sent < s->target.applied)
			return ST_OK;
	if (s->notifies)
		KV_TRY(notify_quiet(call, s));
	if (s->asked && s->awaited == 0) {
		KV_TRY(send_notice(call, (Notice){ .id = NO_WATCH_ID, .revision = s->target.revision }));
		s->asked = false;
	}
	s->target.applied = 0;
	return ST_OK;
}

/* ---- the stream */

/*
 * Break up a pass that has failed. The cause may concern only some of its watchers, whose start was compacted or which
 * have lost a permission. Those are cancelled, and the others continue in another pass.
 */
static Status
dissolve_pass(Call *call, WatchState *s, Pass *p, Status why)
{
	ARRAY_OF(Watcher *) leaving = { 0 };
	Watcher **all;
	Status st = ST_OK;

	if (why != ST_SNAPSHOT_GONE && why != ST_DENIED && why != ST_LOGIN_NEEDED && why != ST_VALUE_TOO_LARGE)
		return why;
	for (Watcher *w = p->first; w != NULL && st == ST_OK; w = w->after)
		st = buf_append(&leaving.buf, &w, sizeof(Watcher *));
	while (st == ST_OK && p->first != NULL)
		pass_leave(p->first);
	all = leaving.items;
	for (size_t i = 0; i < ARRAY_COUNT(leaving) && st == ST_OK; i++) {
		bool ends = why == ST_VALUE_TOO_LARGE || (why == ST_SNAPSHOT_GONE && all[i]->next < watch_floor());
		Status joined = ends ? why : pass_join(s, all[i]);

		if (joined != ST_OK)
			st = cancel_watcher(call, s, all[i], joined);
	}
	buf_free(&leaving.buf);
	return st;
}

/*
 * Get the stream's next request if it may be handled now. Requests wait while progress is being prepared, so that it
 * covers a fixed set of watchers.
 */
static bool
takes_requests(Call *call, const WatchState *s, Slice *message)
{
	return s->target.applied == 0 && call_has_room(call) && call_peek(call, message);
}

static Status
handle_requests(Call *call, WatchState *s)
{
	Slice message;

	if (!takes_requests(call, s, &message))
		return ST_OK;
	/* On a follower, "now" includes the writes that it has answered. */
	KV_TRY(call_read(call, CALL_READ_LOCAL));
	op_end_read(call->client);
	while (takes_requests(call, s, &message)) {
		KV_TRY(handle_message(call, s, message));
		call_take(call);
		if (s->asked)
			choose_target(s);
		if (call_should_pause(call))
			break;
	}
	return ST_OK;
}

static Status
advance_passes(Call *call, WatchState *s)
{
	for (Pass *p = s->passes; p != NULL; p = p->after) {
		bool failed;
		Status st;

		if (p->first == NULL)
			continue;
		if (!call_has_room(call)) {
			p->behind = true;
			continue;
		}
		st = pass_advance(call, s, p, &failed);
		KV_TRY(failed ? dissolve_pass(call, s, p, st) : st);
	}
	return passes_tidy(s);
}

/*
 * Suspend the stream until it has more to do. `stopped` says that the passes have read only up to a progress target, so
 * the stream continues at once.
 */
static Status
wait_for_more(Call *call, WatchState *s, bool stopped)
{
	Slice message;

	if (!call_has_room(call)) {
		for (Pass *p = s->passes; p != NULL; p = p->after)
			watch_suspend(p->watch);
		return call_wait(call, WAIT_FOREVER, 0);
	}
	if (stopped || any_behind(s) || call_peek(call, &message))
		return call_wait(call, 0, 0);
	return call_wait(call, s->notified > 0 ? s->notify_ns : WAIT_FOREVER, s->asked ? s->awaited : 0);
}

/*
 * Should the stream end? A stream of the JSON gateway ends with its last watcher, because Patroni reads an answer to
 * its end before it asks again.
 */
static bool
is_over(Call *call, const WatchState *s)
{
	Slice message;

	if (s->watchers.n > 0 || s->asked || call_peek(call, &message))
		return false;
	return call_requests_ended(call) || (call->gateway && s->had_watchers);
}

Status
step_watch(Call *call)
{
	WatchState *s = call->state;
	bool stopped;

	s->watchers.entry_size = sizeof(WatcherEntry);
	op_end_read(call->client);
	KV_TRY(handle_requests(call, s));
	if (s->asked)
		KV_TRY(permissions_login_valid());
	choose_target(s);
	KV_TRY(advance_passes(call, s));
	stopped = s->target.applied != 0;
	if (stopped)
		KV_TRY(tell_progress(call, s));
	return is_over(call, s) ? ST_OK : wait_for_more(call, s, stopped);
}

void
end_watch(Call *call)
{
	WatchState *s = call->state;

	while (s->watchers.n > 0)
		forget_watcher(s, watcher_at(s, s->watchers.n - 1));
	/* A failure is ignored, because empty passes only have to be freed. */
	(void) !passes_tidy(s);
	key_table_free(&s->watchers);
}
