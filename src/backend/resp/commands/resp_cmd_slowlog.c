/*
 * resp_cmd_slowlog.c - SLOWLOG and LATENCY: what was slow on this node, for the clients of all protocols.
 *
 * The entries come from one log in shared memory (backend/slow_log.h), and this file gives them the form that tools for
 * Redis expect. They concern other users' requests, so they have no values, and a key may be hidden from the reader.
 * SLOWLOG DETAILS adds the fields for which Redis' form has no room.
 */
#include <stdio.h>

#include "backend/slow_log.h"
#include "backend/users.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "stats/resp_stats.h"
#include "syntax/resp_word.h"

#define DEFAULT_ENTRIES 10
#define DETAILS 22

/* ---- SLOWLOG */

/* A gateway does not know which keys a user may read, so it shows a user only the keys of that user's own requests. */
static bool
is_key_visible(const SlowEntry *e)
{
	if (users_are_remote() && identity()->login != LOGIN_NONE && strcmp(e->user, identity()->user) != 0)
		return e->summary.key_len == 0;
	return summary_key_is_visible(&e->summary);
}

static Status
put_key(RespClient *k, const SlowEntry *e)
{
	const RequestSummary *n = &e->summary;
	char text[SLOW_KEY_BYTES + 40];
	int more;

	if (!is_key_visible(e))
		return resp_text(k, "(hidden)");
	if (n->key_len <= SLOW_KEY_BYTES)
		return resp_bulk(k, summary_shown_key(n));
	memcpy(text, n->key, SLOW_KEY_BYTES);
	more = snprintf(text + SLOW_KEY_BYTES, sizeof text - SLOW_KEY_BYTES, "... (%u more bytes)",
					(unsigned) (n->key_len - SLOW_KEY_BYTES));
	return resp_bulk(k, slice_of(text, SLOW_KEY_BYTES + (size_t) more));
}

/*
 * Appends what stands where Redis has the arguments: the command, its script, its first key, and how many arguments are
 * left out.
 */
static Status
put_words(RespClient *k, const SlowEntry *e)
{
	const RequestSummary *n = &e->summary;
	char text[2 * SLOW_TEXT], *sub;

	summary_redis_name(n, text);
	sub = n->is_redis ? strchr(text, ' ') : NULL;
	KV_TRY(resp_array(k, (size_t) 1 + (sub != NULL) + (n->script[0] != '\0') + (n->key_len > 0) +
							 (n->unnamed > 0)));
	KV_TRY(resp_bulk(k, slice_of(text, sub != NULL ? (size_t) (sub - text) : strlen(text))));
	if (sub != NULL)
		KV_TRY(resp_text(k, sub + 1));
	if (n->script[0] != '\0')
		KV_TRY(resp_text(k, n->script));
	if (n->key_len > 0)
		KV_TRY(put_key(k, e));
	snprintf(text, sizeof text, "... (%u more arguments)", (unsigned) n->unnamed);
	return n->unnamed > 0 ? resp_text(k, text) : ST_OK;
}

static Status
put_as_redis(RespClient *k, const SlowEntry *e)
{
	KV_TRY(resp_array(k, 6));
	KV_TRY(resp_int(k, (int64_t) e->id));
	KV_TRY(resp_int(k, (int64_t) (e->time_ms / 1000)));
	KV_TRY(resp_int(k, (int64_t) e->total_us));
	KV_TRY(put_words(k, e));
	KV_TRY(resp_text(k, e->address));
	return resp_text(k, e->client);
}

static Status
put_bytes(RespClient *k, const char *name, Slice bytes)
{
	KV_TRY(resp_text(k, name));
	return bytes.len > 0 ? resp_bulk(k, bytes) : resp_null(k);
}

/* Appends an entry of SLOWLOG DETAILS, whose fields have the names of GET /v1/slow. */
static Status
put_details(RespClient *k, const SlowEntry *e)
{
	bool visible = is_key_visible(e);
	char name[32];

	KV_TRY(resp_map(k, DETAILS));
	KV_TRY(resp_named_int(k, "id", e->id));
	KV_TRY(resp_named_int(k, "time_ms", e->time_ms));
	KV_TRY(resp_named_int(k, "total_us", e->total_us));
	for (int i = 0; i < SPENT_ON_PURPOSE; i++) {
		snprintf(name, sizeof name, "%s_us", spent_name((SpentKind) i));
		KV_TRY(resp_named_int(k, name, e->us[i]));
	}
	KV_TRY(resp_named_int(k, "requests", e->requests));
	KV_TRY(put_bytes(k, "protocol", slice_str(slow_protocol_name(e->summary.protocol))));
	KV_TRY(put_bytes(k, "user", slice_str(e->user)));
	KV_TRY(put_bytes(k, "address", slice_str(e->address)));
	KV_TRY(put_bytes(k, "client", slice_str(e->client)));
	KV_TRY(put_bytes(k, "command", slice_str(e->summary.command)));
	KV_TRY(put_bytes(k, "script", slice_str(e->summary.script)));
	KV_TRY(resp_named_int(k, "database", e->summary.database));
	KV_TRY(put_bytes(k, "key", visible ? summary_shown_key(&e->summary) : slice_of(NULL, 0)));
	KV_TRY(resp_named_int(k, "key_cut", visible && e->summary.key_len > SLOW_KEY_BYTES));
	KV_TRY(resp_named_int(k, "key_hidden", !visible));
	KV_TRY(put_bytes(k, "trace", slice_str(trace_text(e->trace, name))));
	KV_TRY(resp_named_int(k, "hop", e->hop));
	return put_bytes(k, "next_node", slice_str(e->next_node));
}

static Status
put_entries(RespClient *k, const RespRequest *r, Status (*put)(RespClient *, const SlowEntry *))
{
	int64_t most = DEFAULT_ENTRIES;
	SlowEntryArray entries = { 0 };
	Status st;

	if (r->n > 3)
		return resp_error(k,
						  "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try SLOWLOG HELP.",
						  RESP_SHOWN(r->arg[1]));
	if (r->n == 3 && (!integer_parse(r->arg[2], &most) || most < -1))
		return resp_error(k, "ERR count should be greater than or equal to -1");
	permissions_refresh();
	st = slow_log_read(most < 0 || most > SLOW_LOG_MAX ? SLOW_LOG_MAX : (size_t) most, &entries);
	if (st == ST_OK)
		st = resp_array(k, ARRAY_COUNT(entries));
	for (size_t i = 0; i < ARRAY_COUNT(entries) && st == ST_OK; i++)
		st = put(k, &entries.items[i]);
	buf_free(&entries.buf);
	return st;
}

static Status
cmd_slowlog_get(RespClient *k, const RespRequest *r)
{
	return put_entries(k, r, put_as_redis);
}

static Status
cmd_slowlog_details(RespClient *k, const RespRequest *r)
{
	return put_entries(k, r, put_details);
}

static Status
cmd_slowlog_len(RespClient *k, const RespRequest *r)
{
	SlowEntryArray entries = { 0 };
	Status st = slow_log_read(SLOW_LOG_MAX, &entries);

	(void) r;
	if (st == ST_OK)
		st = resp_int(k, (int64_t) ARRAY_COUNT(entries));
	buf_free(&entries.buf);
	return st;
}

static Status
cmd_slowlog_reset(RespClient *k, const RespRequest *r)
{
	(void) r;
	slow_log_reset();
	return resp_ok(k);
}

/* ---- LATENCY */

/*
 * Returns true if the name, or its parent command, is among the arguments after the subcommand, or if there are none.
 */
static bool
is_asked_for(const RespRequest *r, const char *name)
{
	Slice parent = slice_of(name, strcspn(name, "|"));
	char word[SLOW_TEXT];

	snprintf(word, sizeof word, "%.*s", (int) parent.len, name);
	for (int i = 2; i < r->n; i++)
		if (resp_is_word(r->arg[i], name) || resp_is_word(r->arg[i], word))
			return true;
	return r->n == 2;
}

static Status
cmd_latency_latest(RespClient *k, const RespRequest *r)
{
	size_t out_start = k->client.out.len, n = 0;
	LatencyHistory h;

	(void) r;
	for (int event = LATENCY_EVENTS - 1; event >= 0; event--) {
		latency_event_read(event, &h);
		if (h.n == 0)
			continue;
		n++;
		KV_TRY(resp_array(k, 4));
		KV_TRY(resp_text(k, latency_event_name(event)));
		KV_TRY(resp_int(k, h.sample[h.n - 1].second));
		KV_TRY(resp_int(k, h.sample[h.n - 1].ms));
		KV_TRY(resp_int(k, h.max_ms));
	}
	return resp_begin_before(k, out_start, resp_array, n);
}

static Status
cmd_latency_history(RespClient *k, const RespRequest *r)
{
	LatencyHistory h = { 0 };

	for (int event = 0; event < LATENCY_EVENTS; event++)
		if (is_asked_for(r, latency_event_name(event)))
			latency_event_read(event, &h);
	KV_TRY(resp_array(k, h.n));
	for (size_t i = 0; i < h.n; i++) {
		KV_TRY(resp_array(k, 2));
		KV_TRY(resp_int(k, h.sample[i].second));
		KV_TRY(resp_int(k, h.sample[i].ms));
	}
	return ST_OK;
}

static Status
cmd_latency_reset(RespClient *k, const RespRequest *r)
{
	int n = 0;

	for (int event = 0; event < LATENCY_EVENTS; event++)
		n += is_asked_for(r, latency_event_name(event)) && latency_event_reset(event);
	return resp_int(k, n);
}

static const char *const advice[LATENCY_EVENTS] = {
	[SPENT_CPU] = "Requests compute for long, or get no processor. Look for a slow script or a large key.",
	[SPENT_DISK] =
		"Reads miss the cache, or compaction is behind. Raise the setting memory, or use a faster disk.",
	[SPENT_SYNC] = "Writes wait for the log. A disk is slow, or the network between the nodes.",
	[SPENT_CONFLICTS] = "Many clients change the same keys. \"kvctl top\" shows the hottest.",
	[SPENT_OTHER] = "Requests wait, mostly for another node. Ask the leader, too.",
	[LATENCY_EVENT_COMMAND] = "These are whole requests. \"kvctl slow\" and SLOWLOG GET name them.",
};

static Status
put_diagnosis(Buf *b)
{
	LatencyHistory h;

	for (int event = LATENCY_EVENTS - 1; event >= 0; event--) {
		uint64_t sum = 0;

		latency_event_read(event, &h);
		for (size_t i = 0; i < h.n; i++)
			sum += h.sample[i].ms;
		if (h.n > 0)
			KV_TRY(buf_printf(b, "%s: %zu latency spike%s (average %llu ms, worst %u ms).\n  %s\n",
							  latency_event_name(event), h.n, h.n == 1 ? "" : "s",
							  (unsigned long long) (sum / h.n), (unsigned) h.max_ms, advice[event]));
	}
	if (config.latency_event_time == 0)
		return buf_printf(b,
						  "Latency events are switched off. Use CONFIG SET latency-monitor-threshold 10.\n");
	if (b->len > 0)
		return ST_OK;
	return buf_printf(
		b, "No request has taken %lld ms or more since this node started, or since LATENCY RESET.\n",
		(long long) config.latency_event_time);
}

static Status
cmd_latency_doctor(RespClient *k, const RespRequest *r)
{
	Buf text = { 0 };
	Status st = put_diagnosis(&text);

	(void) r;
	if (st == ST_OK)
		st = resp_verbatim(k, slice_buf(&text));
	buf_free(&text);
	return st;
}

static Status
put_histogram(RespClient *k, const RespCommandStats *s)
{
	size_t used = 0;
	uint64_t below = 0;

	for (size_t i = 0; i < RESP_STATS_BUCKETS; i++)
		used += s->bucket[i] > 0;
	KV_TRY(resp_text(k, s->name));
	KV_TRY(resp_map(k, 2));
	KV_TRY(resp_named_int(k, "calls", s->timed));
	KV_TRY(resp_text(k, "histogram_usec"));
	KV_TRY(resp_map(k, used));
	for (size_t i = 0; i < RESP_STATS_BUCKETS; i++) {
		if (s->bucket[i] == 0)
			continue;
		below += s->bucket[i];
		KV_TRY(resp_int(k, INT64_C(1) << i));
		KV_TRY(resp_int(k, (int64_t) below));
	}
	return ST_OK;
}

static Status
cmd_latency_histogram(RespClient *k, const RespRequest *r)
{
	size_t out_start = k->client.out.len, n = 0;
	RespCommandStats s;

	for (uint32_t row = 0; resp_stats_next(&row, &s);) {
		if (s.timed == 0 || !is_asked_for(r, s.name))
			continue;
		KV_TRY(put_histogram(k, &s));
		n++;
	}
	return resp_begin_before(k, out_start, resp_map, n);
}

#define TELLS                                                                                                \
	RESP_GATEWAY_AMENDS | RESP_ALONE | RESP_ADMIN, ACCESS_MONITOR, RESP_NO_KEYS, PROTO_STATS, "server"
#define TELLS_SCRIPTS RESP_IN_SCRIPT | TELLS

const RespCommand resp_slowlog_commands[] = {
	{ "latency", cmd_latency_latest, -2, RESP_PARENT | TELLS, "", "Commands about latency." },
	{ "latency|doctor", cmd_latency_doctor, 2, TELLS, "", "Says in words where time was lost." },
	{ "latency|histogram", cmd_latency_histogram, -2, TELLS, "[command ...]",
	  "Returns how the times of commands are distributed." },
	{ "latency|history", cmd_latency_history, 3, TELLS, "event", "Returns the last spikes of an event." },
	{ "latency|latest", cmd_latency_latest, 2, TELLS, "",
	  "Returns the last and the worst spike of each event." },
	{ "latency|reset", cmd_latency_reset, -2, RESP_GATEWAY_AMENDS | RESP_ALONE | RESP_ADMIN, ACCESS_ADMIN,
	  RESP_NO_KEYS, PROTO_STATS, "server", "[event ...]", "Forgets the spikes of events." },
	{ "slowlog", cmd_slowlog_get, -2, RESP_PARENT | TELLS, "", "Commands about slow requests." },
	{ "slowlog|details", cmd_slowlog_details, -2, TELLS, "[count]",
	  "Returns the newest slow requests with their users, and where their time went." },
	{ "slowlog|get", cmd_slowlog_get, -2, TELLS_SCRIPTS, "[count]", "Returns the newest slow requests." },
	{ "slowlog|len", cmd_slowlog_len, 2, TELLS_SCRIPTS, "", "Returns how many slow requests are kept." },
	{ "slowlog|reset", cmd_slowlog_reset, 2, RESP_GATEWAY_AMENDS | RESP_ALONE | RESP_IN_SCRIPT | RESP_ADMIN,
	  ACCESS_ADMIN, RESP_NO_KEYS, PROTO_STATS, "server", "", "Forgets the slow requests." },
	{ 0 },
};
