/*
 * watch.c - the calls of a watch. They turn the pages of its streams into whole changes.
 *
 * A *watch* gives a program each change of some keys once, also across lost connections. Each shard sends *pages* on a
 * connection, its *stream*, and a large change comes in fragments over several pages. The *cursor* is the position
 * from which the watch resumes.
 *
 * Runs in the thread that has the watch.
 *
 * Invariants:
 *  1. The cursor covers exactly the changes that were returned. So any stream may be dropped at the end of a page, with
 *     all that it has received, and asked again.
 *  2. While a page is being delivered, nothing is received, sent or closed. Its events point into the stream's buffer.
 */
#include <stdio.h>
#include <stdlib.h>

#include "kv_raw.h"
#include "port/clock.h"
#include "route.h"
#include "watch.h"

#define CHANGE_BYTES_MAX (1u << 30)
#define FLAGS_KNOWN                                                                                          \
	(KV_WATCH_INITIAL | KV_WATCH_PREVIOUS | KV_WATCH_KEYS_ONLY | KV_WATCH_EXPAND | KV_WATCH_NO_EXPIRY)

/* ---- pages and their changes */

static Status
finish_page(kv_watch *w, bool *advanced)
{
	Stream *s = w->current;
	Status st;

	w->current = NULL;
	*advanced = w->delivered != 0;
	st = cursor_finish_page(&w->cursor, s->shard, &w->page, advanced);
	if (*advanced)
		stream_advanced(s);
	return st == ST_OK ? streams_plan(w) : streams_fail(w, s, st);
}

static Status
add_fragment(Stream *s, const PageChange *part)
{
	if (part->items.len > CHANGE_BYTES_MAX - s->fragments.len)
		return status_fail(
			ST_OUT_OF_MEMORY,
			"one change has more than 1 GiB: watch fewer keys, or only keys without their values");
	s->unfinished = true;
	s->revision = part->revision;
	s->time_ms = part->time_ms;
	return buf_append_slice(&s->fragments, part->items);
}

/* Take the fragments that a stream has collected, which now form a whole change. It points into w->joined. */
static PageChange
take_fragments(kv_watch *w, Stream *s)
{
	buf_free(&w->joined);
	w->joined = s->fragments;
	s->fragments = (Buf){ 0 };
	s->unfinished = s->initial = false;
	return (PageChange){ s->revision, s->time_ms, slice_buf(&w->joined) };
}

static Status
set_change(kv_watch *w, const PageChange *whole, bool initial)
{
	w->change = (kv_change){ .revision = whole->revision, .time_ms = whole->time_ms, .initial = initial };
	return page_decode_events(whole->items, &w->events, &w->change);
}

static Status
read_initial_page(kv_watch *w, bool *have)
{
	PageChange part = { .revision = w->page.cursor - 1, .time_ms = w->page.time_ms };
	bool advanced;

	w->current->initial = true;
	KV_TRY(add_fragment(w->current, &part));
	while (w->page.changes_left > 0) {
		part = page_take_change(&w->page);
		KV_TRY(add_fragment(w->current, &part));
	}
	if ((w->page.flags & PROTO_PAGE_FRAGMENT) != 0)
		return finish_page(w, &advanced);
	part = take_fragments(w, w->current);
	KV_TRY(finish_page(w, &advanced));
	/* If the page has not advanced, this shard had none of the keys. */
	*have = advanced;
	return set_change(w, &part, true);
}

/* Take the next complete change of the current page, and set *have. If *have is false, the page is used up. */
static Status
take_whole_change(kv_watch *w, PageChange *whole, bool *have)
{
	Stream *s = w->current;
	bool continues = (w->page.flags & PROTO_PAGE_FRAGMENT) != 0;

	*have = true;
	while (w->page.changes_left > 0) {
		Page before = w->page;

		*whole = page_take_change(&w->page);
		if (s->unfinished && whole->revision != s->revision) {
			w->page = before;
			break;
		}
		if (!s->unfinished && (w->page.changes_left > 0 || !continues))
			return ST_OK;
		KV_TRY(add_fragment(s, whole));
	}
	*have = s->unfinished && (w->page.changes_left > 0 || !continues);
	if (*have)
		*whole = take_fragments(w, s);
	return ST_OK;
}

/* Puts the next change of the current page into w->change, or finishes the page. */
static Status
read_page(kv_watch *w, bool *have)
{
	PageChange whole;
	bool advanced;

	*have = false;
	if ((w->page.flags & PROTO_PAGE_INITIAL) != 0)
		return read_initial_page(w, have);
	if (w->current->initial && w->page.changes_left > 0)
		return status_fail(ST_PROTOCOL, "the server sent a change before the end of the initial keys");
	if (!w->current->initial)
		KV_TRY(take_whole_change(w, &whole, have));
	if (!*have)
		return finish_page(w, &advanced);
	w->delivered = whole.revision + 1;
	return set_change(w, &whole, false);
}

/*
 * Wait for the next change. *result is what kv_watch_next() returns if the watch can continue. A failure of this
 * function itself ends the watch.
 */
static Status
next_change(kv_watch *w, uint64_t deadline_ns, Status *result)
{
	bool polled = false, have = false;

	*result = ST_OK;
	while (!have) {
		uint64_t due;
		Stream *down;

		if (w->current != NULL) {
			KV_TRY(read_page(w, &have));
			continue;
		}
		down = streams_unserved(w, &due);
		if (down != NULL) {
			down->down_ns = clock_mono_ns();
			*result = status_fail(ST_CANNOT_CONNECT, "no node serves the watch: %s", down->failure_text);
			return ST_OK;
		}
		KV_TRY(streams_await_page(w, due < deadline_ns ? due : deadline_ns, &polled));
		if (w->current == NULL && (due >= deadline_ns || clock_mono_ns() < due)) {
			*result = status_fail(ST_TIMEOUT, "no change has come");
			return ST_OK;
		}
	}
	return ST_OK;
}

int
kv_watch_next(kv_watch *w, int timeout_ms, const kv_change **out)
{
	Status result = ST_OK;

	*out = NULL;
	if (handle_is_inherited(w->seed))
		return status_fail(ST_USAGE,
						   "this watch belongs to the process that has opened it: after fork(), open "
						   "a new one from kv_watch_cursor()");
	if (w->ended != ST_OK)
		return status_fail(w->ended, "%s", w->ended_text);
	buf_free(&w->joined);
	if (w->events.cap > KV_BUFFER_KEEP)
		buf_free(&w->events);
	w->ended = next_change(w, timeout_ms < 0 ? UINT64_MAX : deadline_in(timeout_ms), &result);
	streams_arm_group(w, w->ended != ST_OK || result != ST_TIMEOUT);
	if (w->ended != ST_OK) {
		(void) snprintf(w->ended_text, sizeof w->ended_text, "%s", status_detail());
		return w->ended;
	}
	if (result == ST_OK)
		*out = &w->change;
	return result;
}

/* ---- the other calls */

static Status
set_keys(kv_watch *w, const kv_watch_options *o)
{
	Slice key = slice_of(o->key.data, o->key.len);

	w->single = key.len > 0;
	if (!w->single) {
		KV_TRY(range_of(&o->range, &w->keys));
		return w->keys.empty ? status_fail(ST_USAGE, "no key can be in this range") : ST_OK;
	}
	KV_TRY(encode_check_key(o->key));
	KV_TRY(buf_set(&w->keys.start, key));
	return buf_set_next(&w->keys.end, key);
}

static Status
check_flags(unsigned flags)
{
	if ((flags & ~(unsigned) FLAGS_KNOWN) != 0)
		return status_fail(ST_USAGE, "this library does not know the flags %#x of a watch", flags);
	return ST_OK;
}

static Status
set_options(kv_watch *w, kv_client *c, const kv_watch_options *o)
{
	Status st;

	KV_TRY(check_flags(o->flags));
	KV_TRY(set_keys(w, o));
	KV_TRY(cursor_parse(&w->cursor, o->cursor, (o->flags & KV_WATCH_INITIAL) != 0));
	handle_lock(c);
	st = route_open(c, slice_str("localhost"), &w->seed);
	if (st == ST_OK) {
		w->seed->options = c->options;
		w->seed->host = c->host;
		w->seed->was_connected = c->was_connected;
	}
	pthread_mutex_unlock(&c->lock);
	KV_TRY(st);
	w->flags = PROTO_WATCH_STREAM | PROTO_WATCH_PIECES |
			   (w->seed->options.allowed ? PROTO_WATCH_ALLOWED : 0U) |
			   ((o->flags & KV_WATCH_PREVIOUS) != 0 ? PROTO_WATCH_PREVIOUS : 0U) |
			   ((o->flags & KV_WATCH_KEYS_ONLY) != 0 ? PROTO_WATCH_KEYS_ONLY : 0U) |
			   ((o->flags & KV_WATCH_EXPAND) != 0 ? PROTO_WATCH_EXPAND : 0U) |
			   ((o->flags & KV_WATCH_NO_EXPIRY) != 0 ? PROTO_WATCH_NO_EXPIRY : 0U);
	w->progress_ms = o->progress_ms > 0 ? (uint32_t) o->progress_ms : PROTO_WATCH_PROGRESS_MS;
	if (w->progress_ms < PROTO_WATCH_PROGRESS_MIN_MS)
		w->progress_ms = PROTO_WATCH_PROGRESS_MIN_MS;
	w->page_bytes = o->page_bytes;
	return ST_OK;
}

/*
 * Waits for the first page. A watch from now needs a version for each piece, too. It drops the changes that come
 * meanwhile, because their writes began before kv_watch_open() returns.
 */
static Status
begin(kv_watch *w)
{
	uint64_t deadline = deadline_in(w->seed->options.timeout_ms);
	const Piece *first_new = cursor_first_new(&w->cursor);
	bool from_now = first_new != NULL && !first_new->owes_initial;
	bool polled = false, have;

	KV_TRY(connect_ensure(w->seed, deadline));
	do {
		if (clock_mono_ns() >= deadline)
			return streams_why_unserved(w);
		KV_TRY(streams_await_page(w, deadline, &polled));
		while (from_now && w->current != NULL)
			KV_TRY(read_page(w, &have));
	} while (from_now ? cursor_first_new(&w->cursor) != NULL : w->current == NULL);
	return ST_OK;
}

int
kv_watch_open(kv_client *c, const kv_watch_options *o, kv_watch **out)
{
	return kv_raw_watch_open(c, o, (uint16_t) (1U << c->database), out);
}

int
kv_raw_watch_open(kv_client *c, const kv_watch_options *o, uint16_t databases, kv_watch **out)
{
	kv_watch *w = calloc(1, sizeof *w);
	Status st;

	*out = NULL;
	if (w == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a watch");
	w->group.fd = -1;
	w->databases = databases;
	st = set_options(w, c, o != NULL ? o : &(kv_watch_options){ 0 });
	if (st == ST_OK)
		st = begin(w);
	if (st == ST_OK)
		*out = w;
	else
		kv_watch_close(w);
	return st;
}

int
kv_watch_fd(kv_watch *w)
{
	if (w->group.fd < 0 && net_group_open(&w->group) == ST_OK)
		streams_arm_group(w, true);
	return w->group.fd;
}

const char *
kv_watch_cursor(kv_watch *w)
{
	if (w->current != NULL && w->delivered != 0 &&
		cursor_advance(&w->cursor, w->current->shard, &w->page, w->delivered) != ST_OK)
		return NULL;
	return cursor_format(&w->cursor, &w->cursor_text) == ST_OK ? (const char *) w->cursor_text.data : NULL;
}

void
kv_watch_close(kv_watch *w)
{
	if (w == NULL)
		return;
	streams_free(w);
	if (w->group.fd >= 0)
		net_group_close(&w->group);
	kv_close(w->seed);
	range_free(&w->keys);
	cursor_free(&w->cursor);
	buf_free(&w->events);
	buf_free(&w->joined);
	buf_free(&w->request);
	buf_free(&w->cursor_text);
	free(w);
}

uint64_t
kv_raw_watch_requests(const kv_watch *w)
{
	const Stream *streams = w->streams.items;
	uint64_t sum = 0;

	for (size_t i = 0; i < ARRAY_COUNT(w->streams); i++)
		sum += streams[i].requests;
	return sum;
}
