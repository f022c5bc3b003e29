/*
 * watch_streams.c - the streams of a watch: which shards are asked, and the wait for their next page.
 *
 * A *watch* delivers the changes of some keys, which arrive in *pages*. The keys may lie in several shards, and move
 * between them. So a watch has one connection, a *stream*, for each shard, and remembers for each *piece* of its range
 * the version at which to resume (watch_cursor.c). The *seed* is its handle for the program's own hosts.
 *
 * Runs in the thread that has the watch, between two pages.
 *
 * A piece is *new* while it has no version yet, or its initial keys are not delivered. Any shard that owns it would
 * serve it, so two could do so, before and after a move. Hence the invariant: while any piece is new, only the shard
 * of the first new piece has a request.
 */
#include "port/clock.h"
#include "port/net.h"
#include "route.h"
#include "watch.h"

#define SILENT_INTERVALS 3
#define WAIT_MAX_MS 30000
/* The time limit for reading the shard map again. It is short, because all streams wait meanwhile. */
#define MAP_WAIT_MS 1000
/* The pause between two readings of the shard map. */
#define MAP_PAUSE_MS 1000
/* A shorter pause between readings of the map, while a piece still lacks its version or its initial keys. */
#define MAP_PAUSE_NEW_MS 50

static Stream *
streams_of(const kv_watch *w, size_t *n)
{
	*n = ARRAY_COUNT(w->streams);
	return w->streams.items;
}

/* Find or create the stream for a shard. Creating one invalidates the pointers to the other streams. */
static Status
stream_for(kv_watch *w, uint16_t shard, Stream **out)
{
	size_t n;
	Stream *s = streams_of(w, &n);

	for (size_t i = 0; i < n; i++) {
		*out = &s[i];
		if (s[i].shard == shard)
			return ST_OK;
	}
	if (n == NET_POLL_MAX) {
		(void) status_fail(ST_OUT_OF_RANGE, "a watch can span at most %d shards: watch fewer keys",
						   NET_POLL_MAX - 1);
		return ST_OUT_OF_RANGE;
	}
	KV_TRY(buf_append(&w->streams.buf, &(Stream){ .shard = shard, .client = shard == 0 ? w->seed : NULL },
					  sizeof *s));
	*out = &streams_of(w, &n)[n - 1];
	return ST_OK;
}

/* ---- the map */

static void
read_map_later(kv_watch *w)
{
	if (w->map_ns == 0 && w->seed->router != NULL)
		w->map_ns = deadline_in(cursor_first_new(&w->cursor) != NULL ? MAP_PAUSE_NEW_MS : MAP_PAUSE_MS);
}

/*
 * Read the shard map again, and reassign the cursor's pieces. If the hosts give no map, the old one is used, and the
 * nodes of another shard are asked the next time.
 */
static Status
read_map_again(kv_watch *w)
{
	kv_client *seed = w->seed;
	int wait_ms = seed->options.timeout_ms < MAP_WAIT_MS ? seed->options.timeout_ms : MAP_WAIT_MS;
	size_t n;

	w->map_ns = 0;
	if (route_learn(seed, deadline_in(wait_ms)) != ST_OK) {
		const ShardInfo *shards = shard_map_shards(&seed->router->map, &n);

		KV_TRY(watch_set_hosts(seed, &shards[w->map_tries++ % n]));
	}
	io_close(seed);
	return cursor_assign(&w->cursor, &seed->router->map);
}

/* Read the shard map and assign the cursor's pieces, after the server has turned out to be one of several shards. */
static Status
begin_with_map(kv_watch *w)
{
	KV_TRY(route_learn(w->seed, deadline_in(w->seed->options.timeout_ms)));
	io_close(w->seed);
	KV_TRY(cursor_set_bounds(&w->cursor, w->seed->router->map.placement, &w->keys));
	return cursor_assign(&w->cursor, &w->seed->router->map);
}

/* ---- requests */

static Status
encode_range(const kv_watch *w, uint32_t database, Buf *b)
{
	bool has_end = !w->single && !w->keys.unbounded;
	uint32_t flags = w->single ? PROTO_WATCH_SINGLE : has_end ? 0 : PROTO_RANGE_UNBOUNDED;

	KV_TRY(encode_u32(b, flags | database << PROTO_WATCH_DATABASE_SHIFT));
	KV_TRY(encode_u32(b, (uint32_t) w->keys.start.len));
	KV_TRY(encode_u32(b, has_end ? (uint32_t) w->keys.end.len : 0));
	KV_TRY(encode_u64(b, 0));
	KV_TRY(buf_append_slice(b, slice_buf(&w->keys.start)));
	return has_end ? buf_append_slice(b, slice_buf(&w->keys.end)) : ST_OK;
}

static Status
encode_request(kv_watch *w)
{
	const Piece *first_new = cursor_first_new(&w->cursor);
	uint8_t head[PROTO_WATCH_HEAD] = { 0 };
	uint64_t version;
	uint32_t ranges = 0, pieces;

	KV_TRY(buf_set(&w->request, slice_of(head, sizeof head)));
	for (uint32_t database = 0; w->databases >> database != 0; database++) {
		if ((w->databases >> database & 1) == 0)
			continue;
		KV_TRY(encode_range(w, database, &w->request));
		ranges++;
	}
	KV_TRY(cursor_encode(&w->cursor, &w->request, &pieces, &version));
	put_u32(head, w->flags | (first_new != NULL && first_new->owes_initial ? PROTO_WATCH_INITIAL : 0));
	put_u32(head + 8, w->progress_ms);
	put_u32(head + 12, w->page_bytes);
	put_u64(head + 16, version);
	put_u32(head + 24, ranges);
	put_u32(head + 28, pieces);
	memcpy(w->request.data, head, sizeof head);
	return ST_OK;
}

static Status
start_stream(kv_watch *w, Stream *s)
{
	if (s->shard != 0)
		KV_TRY(stream_locate(s, w->seed));
	KV_TRY(stream_connect(s));
	if (s->shard == 0 && w->seed->mapped)
		return begin_with_map(w);
	KV_TRY(encode_request(w));
	return stream_request(s, slice_buf(&w->request));
}

Status
streams_fail(kv_watch *w, Stream *s, Status st)
{
	/* Read the map again soon, because the shard may have other nodes now, or have been removed. */
	read_map_later(w);
	return stream_failed(s, st);
}

static bool
has_piece(const kv_watch *w, const Stream *s)
{
	size_t n;
	const Piece *p = cursor_pieces(&w->cursor, &n);

	for (size_t i = 0; i < n; i++)
		if (p[i].shard == s->shard)
			return true;
	return false;
}

static bool
is_wanted(const kv_watch *w, const Stream *s)
{
	const Piece *first_new = cursor_first_new(&w->cursor);

	return first_new != NULL ? first_new->shard == s->shard : has_piece(w, s);
}

Status
streams_plan(kv_watch *w)
{
	size_t n;
	Piece *p = cursor_pieces(&w->cursor, &n);
	Stream *s;

	for (size_t i = 0; i < n; i++) {
		KV_TRY(stream_for(w, p[i].shard, &s));
		if (p[i].reassigned)
			stream_forget_request(s);
		p[i].reassigned = false;
		if (p[i].lost)
			read_map_later(w);
	}
	s = streams_of(w, &n);
	for (size_t i = 0; i < n; i++) {
		if (is_wanted(w, &s[i]))
			continue;
		s[i].down_ns = 0;
		s[i].refused_hosts = 0;
		if (has_piece(w, &s[i]))
			stream_forget_request(&s[i]);
		else
			stream_disconnect(&s[i]);
	}
	return ST_OK;
}

/* Sends the requests that are due. */
static Status
start_streams(kv_watch *w)
{
	bool had_map = w->seed->router != NULL;
	Stream *s;
	size_t n;

	if (w->map_ns != 0 && clock_mono_ns() >= w->map_ns)
		KV_TRY(read_map_again(w));
	KV_TRY(streams_plan(w));
	s = streams_of(w, &n);
	for (size_t i = 0; i < n; i++) {
		Status st;

		if (s[i].request != 0 || clock_mono_ns() < s[i].retry_ns || !is_wanted(w, &s[i]))
			continue;
		st = start_stream(w, &s[i]);
		if (st != ST_OK)
			KV_TRY(streams_fail(w, &s[i], st));
	}
	return had_map || w->seed->router == NULL ? ST_OK : streams_plan(w);
}

/* ---- waiting */

static uint64_t
silent_at(const kv_watch *w, const Stream *s)
{
	uint64_t usual = s->heard_ns + SILENT_INTERVALS * MS_NS * w->progress_ms;

	return s->spared_ns > usual ? s->spared_ns : usual;
}

/* Returns the monotonic time at which the watch has work even if nothing arrives, but at most until_ns. */
static uint64_t
next_due(const kv_watch *w, uint64_t until_ns)
{
	size_t n;
	const Stream *s = streams_of(w, &n);

	if (w->map_ns != 0 && w->map_ns < until_ns)
		until_ns = w->map_ns;
	for (size_t i = 0; i < n; i++) {
		uint64_t due = UINT64_MAX;

		if (s[i].request != 0)
			due = s[i].client->eof || conn_pending(&s[i].client->conn) ? 0 : silent_at(w, &s[i]);
		else if (is_wanted(w, &s[i]))
			due = s[i].retry_ns;
		until_ns = due < until_ns ? due : until_ns;
	}
	return until_ns;
}

/*
 * Receive on a polled stream, and fail it if it has been silent for too long. It counts as silent only if it has
 * nothing to read, because the program may have been away. If the check itself is late, the stream gets one more
 * interval, because the whole machine may have been paused together with its server.
 */
static Status
serve_socket(kv_watch *w, Stream *s, const NetPoll *polled)
{
	kv_client *c = s->client;
	uint64_t now_ns, interval_ns = MS_NS * w->progress_ms;

	if (polled->readable || polled->writable || polled->broken) {
		Status st = io_step(c, 0);

		if (st != ST_OK && st != ST_TIMEOUT)
			return streams_fail(w, s, st);
		s->heard_ns = clock_mono_ns();
	}
	now_ns = clock_mono_ns();
	if (c->eof || now_ns < silent_at(w, s))
		return ST_OK;
	if (s->spared_ns < s->heard_ns && now_ns > silent_at(w, s) + interval_ns) {
		s->spared_ns = now_ns + interval_ns;
		return ST_OK;
	}
	return streams_fail(w, s,
						status_fail(ST_TIMEOUT, "%s:%u has sent nothing for %u ms", c->at.name, c->at.port,
									SILENT_INTERVALS * w->progress_ms));
}

/* Waits once, and receives what has come. */
static Status
receive(kv_watch *w, uint64_t deadline_ns, bool *interrupted)
{
	NetPoll list[NET_POLL_MAX];
	uint64_t longest = deadline_in(WAIT_MAX_MS),
			 until = next_due(w, deadline_ns < longest ? deadline_ns : longest);
	size_t n;
	Stream *s = streams_of(w, &n);

	for (size_t i = 0; i < n; i++) {
		kv_client *c = s[i].client;

		list[i] = s[i].request == 0 || c->eof
					  ? (NetPoll){ .fd = -1 }
					  : (NetPoll){ .fd = c->fd, .conn = &c->conn, .read = true, .write = io_unsent(c) > 0 };
	}
	net_poll(list, (int) n, until);
	*interrupted = clock_mono_ns() < until;
	for (size_t i = 0; i < n; i++) {
		if (list[i].fd < 0)
			continue;
		*interrupted &= !list[i].readable && !list[i].writable && !list[i].broken;
		KV_TRY(serve_socket(w, &s[i], &list[i]));
	}
	return ST_OK;
}

void
streams_arm_group(kv_watch *w, bool at_once)
{
	size_t n;
	const Stream *s = streams_of(w, &n);

	if (w->group.fd < 0 || (at_once && w->group_readable))
		return;
	w->group_readable = at_once;
	net_group_reset(&w->group, at_once ? 0 : next_due(w, deadline_in(WAIT_MAX_MS)));
	for (size_t i = 0; i < n && !at_once; i++) {
		const kv_client *c = s[i].client;

		if (s[i].request != 0 && !c->eof)
			net_group_add(&w->group, c->fd,
						  conn_needs(&c->conn, CONN_READ | (io_unsent(c) > 0 ? CONN_WRITE : 0)));
	}
}

/* Set w->current if a stream has a page. The streams are served in rotation. */
static Status
find_page(kv_watch *w)
{
	size_t n;
	Stream *streams = streams_of(w, &n);

	for (size_t i = 0; i < n && w->current == NULL; i++) {
		Stream *s = &streams[w->rotation++ % n];
		bool have = false;
		Status st = s->request != 0 ? stream_take_page(s, &w->page, &have) : ST_OK;

		if (st == ST_OK && have && s->shard == 0 && (w->page.flags & PROTO_PAGE_PIECES) != 0)
			st = status_fail(ST_CLOSED, "the server has become one of several shards");
		if (st != ST_OK)
			KV_TRY(streams_fail(w, s, st));
		else if (have)
			w->current = s;
	}
	w->delivered = 0;
	return w->current != NULL ? cursor_check_page(&w->cursor, w->current->shard, &w->page) : ST_OK;
}

Status
streams_await_page(kv_watch *w, uint64_t deadline_ns, bool *polled)
{
	bool interrupted = false;

	for (;;) {
		KV_TRY(find_page(w));
		if (w->current != NULL)
			return ST_OK;
		KV_TRY(start_streams(w));
		if (*polled && (interrupted || clock_mono_ns() >= deadline_ns))
			return ST_OK;
		KV_TRY(receive(w, deadline_ns, &interrupted));
		*polled = true;
	}
}

Stream *
streams_unserved(const kv_watch *w, uint64_t *due_ns)
{
	size_t n;
	Stream *s = streams_of(w, &n);

	*due_ns = deadline_in(w->seed->options.timeout_ms);
	for (size_t i = 0; i < n; i++) {
		uint64_t due = s[i].down_ns + MS_NS * (uint64_t) w->seed->options.timeout_ms;

		if (s[i].down_ns == 0)
			continue;
		if (clock_mono_ns() >= due)
			return &s[i];
		*due_ns = due < *due_ns ? due : *due_ns;
	}
	return NULL;
}

Status
streams_why_unserved(const kv_watch *w)
{
	size_t n;
	const Stream *s = streams_of(w, &n);

	for (size_t i = 0; i < n; i++) {
		if (s[i].refused_hosts != 0)
			return status_fail(s[i].refusal, "%s", s[i].refusal_text);
		if (s[i].down_ns != 0)
			return status_fail(s[i].failure, "%s", s[i].failure_text);
	}
	return status_fail(ST_TIMEOUT, "no node has begun the watch in time");
}

void
streams_free(kv_watch *w)
{
	size_t n;
	Stream *s = streams_of(w, &n);

	for (size_t i = 0; i < n; i++)
		stream_free(&s[i]);
	buf_free(&w->streams.buf);
}
