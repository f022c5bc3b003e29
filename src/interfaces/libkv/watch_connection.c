/*
 * watch_connection.c - the connection on which one shard sends the pages of a watch, and what its failures mean.
 *
 * A *watch* delivers the changes of some keys, and has to outlast restarts and failovers. So its connection to a
 * shard, a *stream*, reconnects and resumes at the *cursor*, the position after the last delivered change.
 *
 * Runs in the thread that has the watch. No other thread knows these handles, so their locks are not taken. Only
 * stream_connect() waits.
 *
 * A failure is one of three kinds:
 *  1. It is temporary. The stream tries the hosts in turn, without an end.
 *  2. This host cannot serve the cursor, but another one might. The watch ends when all hosts have said so, or when the
 *     others stay away for the handle's timeout.
 *  3. All hosts would say the same. The watch ends.
 */
#include <stdio.h>

#include "port/clock.h"
#include "route.h"
#include "watch.h"

#define PAUSE_FIRST_MS 5
#define PAUSE_MAX_MS 500

_Static_assert(KV_HOSTS_MAX <= 32, "Stream.refused_hosts has a bit for each host");

Status
watch_set_hosts(kv_client *c, const ShardInfo *shard)
{
	if (hosts_parse((const char *) shard->addresses.data, shard->addresses.len, KV_DEFAULT_PORT,
					&c->options) != ST_OK)
		return status_prefix(ST_PROTOCOL, "addresses of shard %u", shard->id);
	c->host %= c->options.host_count;
	return ST_OK;
}

Status
stream_locate(Stream *s, const kv_client *seed)
{
	const ShardInfo *info = shard_map_shard(&seed->router->map, s->shard);

	if (info == NULL)
		return status_fail(ST_CANNOT_CONNECT, "shard %u is not in the map of shards", s->shard);
	if (s->client != NULL)
		return watch_set_hosts(s->client, info);
	KV_TRY(route_open(seed, info->addresses, &s->client));
	s->client->member = true;
	s->client->options.timeout_ms = seed->options.timeout_ms;
	login_copy(&s->client->options.login, &seed->options.login);
	return ST_OK;
}

static bool
after_one_round(void *arg)
{
	(void) arg;
	return true;
}

Status
stream_connect(Stream *s)
{
	static const uint8_t no_cluster[sizeof s->cluster_id];
	kv_client *c = s->client;

	c->give_up = after_one_round;
	KV_TRY(connect_ensure(c, deadline_in(c->options.timeout_ms)));
	if (memcmp(c->info.cluster_id, no_cluster, sizeof no_cluster) == 0)
		return status_fail(ST_STARTING, "%s:%u does not belong to a cluster yet", c->at.name, c->at.port);
	if (s->knows_cluster && memcmp(c->info.cluster_id, s->cluster_id, sizeof s->cluster_id) != 0)
		return status_fail(ST_FOREIGN, "%s:%u belongs to another cluster than the one that was watched",
						   c->at.name, c->at.port);
	memcpy(s->cluster_id, c->info.cluster_id, sizeof s->cluster_id);
	s->knows_cluster = true;
	return ST_OK;
}

Status
stream_request(Stream *s, Slice payload)
{
	kv_client *c = s->client;
	size_t at;

	if (io_unsent(c) == 0) {
		c->out_sent = 0;
		buf_clear(&c->out);
	}
	KV_TRY(proto_begin(&c->out, &at));
	KV_TRY(buf_append_slice(&c->out, payload));
	s->request = call_next_id(c);
	proto_finish(&c->out, at, s->request, PROTO_WATCH, 0);
	s->requests++;
	io_send_some(c);
	s->heard_ns = clock_mono_ns();
	return ST_OK;
}

void
stream_forget_request(Stream *s)
{
	s->request = 0;
	s->unfinished = s->initial = false;
	buf_free(&s->fragments);
}

void
stream_disconnect(Stream *s)
{
	stream_forget_request(s);
	if (s->client == NULL)
		return;
	io_close(s->client);
	s->client->out_sent = 0;
	buf_clear(&s->client->out);
}

Status
stream_take_page(Stream *s, Page *page, bool *have)
{
	kv_client *c = s->client;
	ProtoHeader h;
	Slice payload;

	do {
		KV_TRY(io_take_frame(c, &h, &payload, have));
		if (!*have)
			return c->eof ? status_fail(c->broken, "%s", c->broken_text) : ST_OK;
	} while (h.id != s->request && h.id != 0);
	if (h.status != ST_OK)
		return call_error(h.status, payload, NULL, NULL);
	if (h.id == 0 || h.type != (PROTO_WATCH | PROTO_ANSWER))
		return status_fail(ST_PROTOCOL, "%s:%u gave an answer that belongs to no request", c->at.name,
						   c->at.port);
	if ((h.flags & PROTO_FRAME_MORE) == 0)
		return status_fail(ST_CLOSED, "%s:%u has ended the watch", c->at.name, c->at.port);
	s->down_ns = 0;
	return page_parse(payload, page);
}

void
stream_advanced(Stream *s)
{
	s->pause_ms = 0;
	s->refused_hosts = 0;
}

static bool
passes(Status st)
{
	return st == ST_CLOSED || st == ST_CANNOT_CONNECT || st == ST_TIMEOUT || st == ST_NOT_LEADER ||
		   st == ST_STARTING || st == ST_SHUTTING_DOWN || st == ST_BUSY || st == ST_TOO_MANY_CONNECTIONS;
}

static bool
concerns_one_host(Status st)
{
	return st == ST_SNAPSHOT_GONE || st == ST_FOREIGN || st == ST_IO_ERROR || st == ST_CORRUPT ||
		   st == ST_INTERNAL;
}

static void
record_refusal(Stream *s, uint64_t now)
{
	if (s->refused_hosts == 0)
		s->refused_ns = now;
	s->refused_hosts |= 1U << s->client->host;
	s->refusal = s->failure;
	memcpy(s->refusal_text, s->failure_text, sizeof s->refusal_text);
}

static bool
all_have_refused(const Stream *s, uint64_t now)
{
	const Options *o = &s->client->options;

	return s->refused_hosts == UINT32_MAX >> (32 - o->host_count) ||
		   now - s->refused_ns >= (uint64_t) o->timeout_ms * 1000000;
}

Status
stream_failed(Stream *s, Status st)
{
	uint64_t now = clock_mono_ns();
	bool had_host = s->client != NULL && (s->client->fd >= 0 || s->client->eof);

	s->failure = st;
	(void) snprintf(s->failure_text, sizeof s->failure_text, "%s", status_detail());
	stream_disconnect(s);
	if (!passes(st) && (!concerns_one_host(st) || s->client == NULL))
		return st;
	if (!passes(st))
		record_refusal(s, now);
	if (s->refused_hosts != 0 && all_have_refused(s, now))
		return status_fail(s->refusal, "%s", s->refusal_text);
	if (had_host)
		connect_skip(s->client);
	if (had_host && st == ST_NOT_LEADER) {
		/* A node that is behind names its leader. That is the only way on if there is no other host. */
		if (s->client->options.host_count == 1 && strcmp(s->failure_text, status_text(st)) != 0)
			connect_follow(s->client, slice_str(s->failure_text));
		(void) snprintf(s->failure_text, sizeof s->failure_text, "%.200s:%u has no leader, or is behind it",
						s->client->at.name, s->client->at.port);
	}
	if (s->down_ns == 0)
		s->down_ns = now;
	s->pause_ms = s->pause_ms == 0 ? PAUSE_FIRST_MS : s->pause_ms * 2;
	if (s->pause_ms > PAUSE_MAX_MS)
		s->pause_ms = PAUSE_MAX_MS;
	s->retry_ns = deadline_in(s->pause_ms);
	return ST_OK;
}

void
stream_free(Stream *s)
{
	buf_free(&s->fragments);
	if (s->shard != 0)
		kv_close(s->client);
}
