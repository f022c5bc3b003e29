/*
 * resp_cmd_xinfo.c - XINFO: describes a stream, its groups and their consumers.
 *
 * Clients parse these answers, so they have Redis' fields. Some describe Redis' radix tree, which kvd does not have,
 * and are estimated. The others are read from the stored stream (types/stream.h). A *pending* entry has been delivered
 * to a consumer, but is not acknowledged yet.
 */
#include "resp_stream.h"

enum { KEY = 2, GROUP = 3, OPTIONS = 3 }; /* The indexes of XINFO's arguments. */

/* XINFO STREAM FULL lists this many entries, and as many pending entries, unless COUNT says otherwise. */
#define FULL_COUNT 10

static Status
named_id(RespClient *k, const char *name, StreamId id)
{
	KV_TRY(resp_text(k, name));
	return resp_stream_id(k, id);
}

/* Append the header of a map of n pairs, and its first pair, "name". */
static Status
begin_named(RespClient *k, size_t n, Slice name)
{
	KV_TRY(resp_map(k, n));
	KV_TRY(resp_text(k, "name"));
	return resp_element(k, name);
}

static Status
check_exists(const RespStream *x)
{
	return x->c->exists ? ST_OK : resp_mistake("no such key");
}

/* Append the three pairs that tell how far a group has read: last-delivered-id, entries-read and lag. */
static Status
put_progress(RespStream *x, const StreamGroup *g)
{
	RespClient *k = x->k;
	StreamId first_id;
	int64_t lag;

	KV_TRY(stream_first_id(&x->s, &first_id));
	KV_TRY(named_id(k, "last-delivered-id", g->last_id));
	KV_TRY(resp_text(k, "entries-read"));
	KV_TRY(g->entries_read != STREAM_READ_UNKNOWN ? resp_int(k, g->entries_read) : resp_null(k));
	KV_TRY(resp_text(k, "lag"));
	return stream_group_lag(&x->s, first_id, g, &lag) ? resp_int(k, lag) : resp_null(k);
}

/* Returns the wall time in ms at which the consumer last got an entry, or -1 if it never has. */
static int64_t
active_time(const StreamConsumer *c)
{
	return c->inactive_ms <= c->seen_ms ? (int64_t) (c->seen_ms - c->inactive_ms) : -1;
}

/* ---- XINFO CONSUMERS, GROUPS */

static Status
put_consumer(RespStream *x, const StreamGroup *g, uint64_t index)
{
	StreamConsumer c;
	uint64_t pending;
	int64_t idle_ms;

	KV_TRY(stream_consumer_at(&x->s, g, index, &c));
	KV_TRY(stream_pending_count(&x->s, g, c.number, &pending));
	/* The clock moves during a read, so both times come from one reading. */
	idle_ms = resp_idle_ms(x->k, c.seen_ms);
	KV_TRY(begin_named(x->k, resp_as_7_0() ? 3 : 4, c.name));
	KV_TRY(resp_named_int(x->k, "pending", pending));
	KV_TRY(resp_named_int(x->k, "idle", (uint64_t) idle_ms));
	if (resp_as_7_0())
		return ST_OK;
	KV_TRY(resp_text(x->k, "inactive"));
	return resp_int(x->k, active_time(&c) < 0 ? -1 : idle_ms + (int64_t) c.inactive_ms);
}

static Status
run_consumers(RespStream *x, void *unused)
{
	StreamGroup g;
	uint64_t n;
	bool found;

	(void) unused;
	KV_TRY(check_exists(x));
	KV_TRY(resp_find_group(x, x->r->arg[GROUP], NO_GROUP_FOR_KEY, &g, &found));
	if (!found)
		return ST_OK;
	KV_TRY(stream_consumer_count(&x->s, &g, &n));
	KV_TRY(resp_array(x->k, n));
	for (uint64_t i = 0; i < n; i++)
		KV_TRY(put_consumer(x, &g, i));
	return ST_OK;
}

static Status
put_group(RespStream *x, uint64_t index)
{
	uint64_t consumers, pending;
	StreamGroup g;

	KV_TRY(stream_group_at(&x->s, index, &g));
	KV_TRY(stream_consumer_count(&x->s, &g, &consumers));
	KV_TRY(stream_pending_count(&x->s, &g, STREAM_ANY_CONSUMER, &pending));
	KV_TRY(begin_named(x->k, 6, g.name));
	KV_TRY(resp_named_int(x->k, "consumers", consumers));
	KV_TRY(resp_named_int(x->k, "pending", pending));
	return put_progress(x, &g);
}

static Status
run_groups(RespStream *x, void *unused)
{
	uint64_t n;

	(void) unused;
	KV_TRY(check_exists(x));
	KV_TRY(stream_group_count(&x->s, &n));
	KV_TRY(resp_array(x->k, n));
	for (uint64_t i = 0; i < n; i++)
		KV_TRY(put_group(x, i));
	return ST_OK;
}

/* ---- XINFO STREAM */

static Status
put_pending(RespStream *x, const StreamGroup *g, uint64_t consumer, uint64_t index)
{
	bool names_owner = consumer == STREAM_ANY_CONSUMER;
	StreamPending p;
	Slice owner;

	KV_TRY(stream_pending_at(&x->s, g, consumer, index, &p));
	KV_TRY(resp_array(x->k, 3 + (size_t) names_owner));
	KV_TRY(resp_stream_id(x->k, p.id));
	if (names_owner) {
		KV_TRY(stream_consumer_name(&x->s, g, p.consumer, &owner));
		KV_TRY(resp_element(x->k, owner));
	}
	KV_TRY(resp_int(x->k, (int64_t) p.delivered_ms));
	return resp_int(x->k, (int64_t) p.deliveries);
}

/* Append two pairs: the number of a consumer's or a group's pending entries, and the first `limit` of them. */
static Status
put_all_pending(RespStream *x, const StreamGroup *g, uint64_t consumer, uint64_t limit)
{
	uint64_t n;

	KV_TRY(stream_pending_count(&x->s, g, consumer, &n));
	KV_TRY(resp_named_int(x->k, "pel-count", n));
	n = n < limit ? n : limit;
	KV_TRY(resp_text(x->k, "pending"));
	KV_TRY(resp_array(x->k, n));
	for (uint64_t i = 0; i < n; i++)
		KV_TRY(put_pending(x, g, consumer, i));
	return ST_OK;
}

static Status
put_full_consumer(RespStream *x, const StreamGroup *g, uint64_t index, uint64_t limit)
{
	StreamConsumer c;

	KV_TRY(stream_consumer_at(&x->s, g, index, &c));
	KV_TRY(begin_named(x->k, resp_as_7_0() ? 4 : 5, c.name));
	KV_TRY(resp_named_int(x->k, "seen-time", c.seen_ms));
	if (!resp_as_7_0()) {
		KV_TRY(resp_text(x->k, "active-time"));
		KV_TRY(resp_int(x->k, active_time(&c)));
	}
	return put_all_pending(x, g, c.number, limit);
}

static Status
put_full_group(RespStream *x, uint64_t index, uint64_t limit)
{
	StreamGroup g;
	uint64_t n;

	KV_TRY(stream_group_at(&x->s, index, &g));
	KV_TRY(stream_consumer_count(&x->s, &g, &n));
	KV_TRY(begin_named(x->k, 7, g.name));
	KV_TRY(put_progress(x, &g));
	KV_TRY(put_all_pending(x, &g, STREAM_ANY_CONSUMER, limit));
	KV_TRY(resp_text(x->k, "consumers"));
	KV_TRY(resp_array(x->k, n));
	for (uint64_t i = 0; i < n; i++)
		KV_TRY(put_full_consumer(x, &g, i, limit));
	return ST_OK;
}

static Status
put_contents(RespStream *x, uint64_t groups, uint64_t limit)
{
	KV_TRY(resp_text(x->k, "entries"));
	KV_TRY(resp_stream_entries(x, 0, x->c->count < limit ? x->c->count : limit, false));
	KV_TRY(resp_text(x->k, "groups"));
	KV_TRY(resp_array(x->k, groups));
	for (uint64_t i = 0; i < groups; i++)
		KV_TRY(put_full_group(x, i, limit));
	return ST_OK;
}

static Status
named_entry(RespStream *x, const char *name, uint64_t rank)
{
	StreamEntry e;

	KV_TRY(resp_text(x->k, name));
	if (x->c->count == 0)
		return resp_null(x->k);
	KV_TRY(stream_at(&x->s, rank, &e));
	return resp_stream_entry(x->k, &e);
}

/*
 * Append the seven pairs that begin XINFO STREAM. kvd has no radix tree, so its sizes are those that Redis would have
 * for small entries.
 */
static Status
put_counters(RespStream *x)
{
	int64_t per_node = resp_encoding_limits().stream_node_max_entries;
	uint64_t count = x->c->count,
			 nodes = count == 0 ? 0 : 1 + (per_node > 0 ? (count - 1) / (uint64_t) per_node : 0);
	RespClient *k = x->k;
	StreamId first_id;

	KV_TRY(stream_first_id(&x->s, &first_id));
	KV_TRY(resp_named_int(k, "length", count));
	KV_TRY(resp_named_int(k, "radix-tree-keys", nodes));
	KV_TRY(resp_named_int(k, "radix-tree-nodes", nodes + 1));
	KV_TRY(named_id(k, "last-generated-id", x->s.counters.last_id));
	KV_TRY(named_id(k, "max-deleted-entry-id", x->s.counters.max_deleted_id));
	KV_TRY(resp_named_int(k, "entries-added", x->s.counters.entries_added));
	return named_id(k, "recorded-first-entry-id", first_id);
}

/* Parse the option FULL [COUNT n]. *limit is the number of entries to list, or 0 without FULL. */
static Status
parse_full(const RespRequest *r, uint64_t *limit)
{
	int64_t count = FULL_COUNT;
	int n = r->n - OPTIONS;

	*limit = 0;
	if (n == 0)
		return ST_OK;
	if (!resp_is_word(r->arg[OPTIONS], "full") ||
		(n != 1 && (n != 3 || !resp_is_word(r->arg[OPTIONS + 1], "count"))))
		return resp_wrong_subcommand(r, "XINFO");
	if (n == 3)
		KV_TRY(resp_integer(r->arg[OPTIONS + 2], NULL, &count));
	*limit = count < 0 ? FULL_COUNT : count == 0 ? UINT64_MAX : (uint64_t) count;
	return ST_OK;
}

static Status
run_stream(RespStream *x, void *unused)
{
	uint64_t limit, groups;

	(void) unused;
	KV_TRY(check_exists(x));
	KV_TRY(parse_full(x->r, &limit));
	KV_TRY(stream_group_count(&x->s, &groups));
	KV_TRY(resp_map(x->k, limit > 0 ? 9 : 10));
	KV_TRY(put_counters(x));
	if (limit > 0)
		return put_contents(x, groups, limit);
	KV_TRY(resp_named_int(x->k, "groups", groups));
	KV_TRY(named_entry(x, "first-entry", 0));
	return named_entry(x, "last-entry", x->c->count - 1);
}

static Status
cmd_consumers(RespClient *k, const RespRequest *r)
{
	return resp_stream_run(k, r, r->arg[KEY], run_consumers, NULL);
}

static Status
cmd_groups(RespClient *k, const RespRequest *r)
{
	return resp_stream_run(k, r, r->arg[KEY], run_groups, NULL);
}

static Status
cmd_stream(RespClient *k, const RespRequest *r)
{
	return resp_stream_run(k, r, r->arg[KEY], run_stream, NULL);
}

const RespCommand resp_xinfo_commands[] = {
	{ "xinfo", resp_cmd_nothing_to_do, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS, PROTO_GET,
	  "stream", "", "Commands that describe streams." },
	{ "xinfo|consumers", cmd_consumers, 4, RESP_READ, ACCESS_KEYS, RESP_KEY(KEY), PROTO_GET, "stream",
	  "key group", "Describes the consumers of a group." },
	{ "xinfo|groups", cmd_groups, 3, RESP_READ, ACCESS_KEYS, RESP_KEY(KEY), PROTO_GET, "stream", "key",
	  "Describes the groups of a stream." },
	{ "xinfo|stream", cmd_stream, -3, RESP_READ, ACCESS_KEYS, RESP_KEY(KEY), PROTO_GET, "stream",
	  "key [FULL [COUNT count]]", "Describes a stream." },
	{ 0 },
};
