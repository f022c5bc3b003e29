/*
 * slow_request.c - makes the entries of the slow log, and charges each delay to the right request. Runs in a backend.
 *
 * A process has one stopwatch, and a *lap* is the time between two of its readings. But pipelined writes and
 * forwarded requests wait together, during a later request or after the last one. That wait has to be reported for
 * them, and not for the later request (backend/slow.h). A RequestSummary describes a request without its values.
 */
#include "backend/dump_login.h"
#include "backend/slow.h"

#include <stdio.h>

#include "backend/activity.h"
#include "backend/permissions.h"
#include "backend/slow_log.h"
#include "common/config.h"
#include "common/kv_assert.h"
#include "ipc/delegate.h"
#include "replication/replstate.h"
#include "storage/kvstore.h"

CLIENT_STATE bool slow_answers_left;

/* The requests whose answers were left to the WAL writer. */
static CLIENT_STATE struct {
	/* The real slow_limit, kept here until the protocol has described these requests. Otherwise this is NULL. */
	const _Atomic uint64_t *limit;
	/* The number of requests whose answers were left, or 0 while the protocol has not described them. */
	uint32_t requests;
	uint64_t since;
	Lap lap;
	RequestSummary summary;
	Identity who;
	Trace trace;
} left;

/* ---- summaries of requests */

static void
copy_text(char *to, size_t size, Slice from)
{
	size_t len = from.len < size ? from.len : size - 1;

	if (len > 0)
		memcpy(to, from.data, len);
	to[len] = '\0';
}

void
summary_begin(RequestSummary *n, SlowProtocol protocol, const char *command)
{
	n->protocol = protocol;
	n->is_redis = n->waits = false;
	n->database = 0;
	n->unnamed = n->key_len = 0;
	n->script[0] = '\0';
	copy_text(n->command, sizeof n->command, slice_str(command));
}

Slice
summary_shown_key(const RequestSummary *n)
{
	return slice_of(n->key, n->key_len < SLOW_KEY_BYTES ? n->key_len : SLOW_KEY_BYTES);
}

void
summary_set_key(RequestSummary *n, Slice key)
{
	n->key_len = (uint32_t) key.len;
	if (key.len > 0)
		memcpy(n->key, key.data, summary_shown_key(n).len);
}

bool
summary_key_is_visible(const RequestSummary *n)
{
	KV_DEBUG_ASSERT(permissions_were_refreshed());
	return n->key_len == 0 || permissions_name(summary_shown_key(n), PERM_READ, "this key") == ST_OK;
}

const char *
slow_protocol_name(SlowProtocol protocol)
{
	static const char *const names[] = {
		[SLOW_BINARY] = "kvd", [SLOW_HTTP] = "http", [SLOW_REDIS] = "redis", [SLOW_ETCD] = "etcd"
	};

	return names[protocol];
}

void
summary_redis_name(const RequestSummary *n, char out[2 * SLOW_TEXT])
{
	snprintf(out, (size_t) 2 * SLOW_TEXT, "%s%s%s", n->is_redis ? "" : slow_protocol_name(n->protocol),
			 n->is_redis ? "" : ":", n->command);
}

/* ---- senders */

void
slow_sender_address(const Identity *who, char out[SLOW_TEXT])
{
	if (who->login == LOGIN_NODE && who->family != 0 && who->user[0] != '\0') {
		UserNetwork from = { .family = who->family, .bits = who->family == 4 ? 32 : 128 };
		char host[USER_NETWORK_TEXT];

		memcpy(from.address, who->address, sizeof from.address);
		user_network_text(&from, host);
		snprintf(out, SLOW_TEXT, who->family == 4 ? "%.*s:0" : "[%.*s]:0", (int) strcspn(host, "/"), host);
	} else {
		copy_text(out, SLOW_TEXT, slice_str(my_client->activity->address));
	}
}

/* ---- entries */

static bool
is_for_log(uint64_t us)
{
	return config.slow_request_us >= 0 && us >= (uint64_t) config.slow_request_us;
}

static bool
is_for_events(uint64_t us)
{
	return config.latency_event_time > 0 && us >= (uint64_t) config.latency_event_time * 1000;
}

static void
add_trace(SlowEntry *e, Trace *t)
{
	const char *node = t->to;
	ReplView v;

	trace_use(t);
	e->trace = t->id;
	e->hop = t->hop;
	if (node[0] == '\0' || e->us[SPENT_OTHER] == 0)
		return;
	replstate_view(&v);
	for (const ReplPeer *p = v.peer; p < v.peer + v.n; p++)
		if (strcmp(p->client_address, t->to) == 0 || strcmp(p->direct_address, t->to) == 0)
			node = p->name;
	copy_text(e->next_node, sizeof e->next_node, slice_str(node));
}

/*
 * Returns true for a request of a dump, which is not logged, because the pages of one dump would push all entries out.
 */
static bool
is_of_dump(const RequestSummary *summary, const Identity *who)
{
	return summary->protocol == SLOW_BINARY && dump_login_is(who, summary->command);
}

/* Adds the lap to the slow log and to the latency events, if it is long enough. It ended `ago` ticks ago. */
static void
record_if_slow(const RequestSummary *summary, const Lap *lap, uint32_t requests, const Identity *who,
			   Trace *trace, uint64_t ago)
{
	uint64_t us = ticks_to_us(lap_total(lap));
	SlowEntry e;

	if ((!is_for_log(us) && !is_for_events(us)) || is_of_dump(summary, who))
		return;
	memset(&e, 0, sizeof e);
	e.time_ms = clock_wall_ms() - ticks_to_us(ago) / 1000;
	for (int i = 0; i < SPENT_ON_PURPOSE; i++) {
		e.us[i] = ticks_to_us(lap->ticks[i]);
		e.total_us += e.us[i];
	}
	latency_events_add(&e);
	if (!is_for_log(e.total_us))
		return;
	e.requests = requests;
	/* Copy the summary field by field, so that no stale byte gets into shared memory. */
	summary_begin(&e.summary, summary->protocol, summary->command);
	summary_set_key(&e.summary, slice_of(summary->key, summary->key_len));
	copy_text(e.summary.script, sizeof e.summary.script, slice_str(summary->script));
	e.summary.is_redis = summary->is_redis;
	e.summary.database = summary->database;
	e.summary.unnamed = summary->unnamed;
	copy_text(e.user, sizeof e.user, slice_str(who->user));
	copy_text(e.client, sizeof e.client, slice_str(my_client->activity->name));
	slow_sender_address(who, e.address);
	add_trace(&e, trace);
	slow_log_add(&e);
}

void
slow_record_lap(const RequestSummary *summary, const Lap *lap, const Identity *who, Trace *trace)
{
	record_if_slow(summary, lap, 1, who, trace, 0);
}

/* Take the waits that belong to earlier requests out of the lap. */
static Lap
take_earlier(Lap *lap, const RequestSummary *summary)
{
	Lap earlier = { 0 };

	if (summary == NULL) {
		earlier = *lap;
		*lap = (Lap){ 0 };
		return earlier;
	}
	earlier.ticks[SPENT_SYNC] = lap->ticks[SPENT_SYNC];
	earlier.ticks[SPENT_OTHER] = lap->ticks[SPENT_OTHER];
	lap->ticks[SPENT_SYNC] = lap->ticks[SPENT_OTHER] = 0;
	return earlier;
}

static void
keep_for_later(const RequestSummary *summary, const Lap *lap, uint32_t requests, const Identity *who,
			   const Trace *trace)
{
	left.trace = *trace;
	left.who = *who;
	left.summary = *summary;
	left.lap = *lap;
	left.requests = requests;
	left.since = ticks_now();
}

SlowShares
slow_end_lap(const SlowBatch *batch, const RequestSummary *summary, uint32_t requests)
{
	Lap lap = stopwatch_lap(), earlier = { 0 };
	bool leaves = left.limit != NULL;
	/* If every request gets an entry (slow_request_us = 0), those that waited have theirs already. */
	bool shared = batch->waiting > 0 && config.slow_request_us != 0;
	SlowShares shares;

	if (leaves)
		slow_limit = left.limit;
	left.limit = NULL;
	shares.slow = lap_total(&lap) + lap.ticks[SPENT_ON_PURPOSE] >= atomic_load(slow_limit);
	if (summary != NULL && summary->waits)
		lap_move(&lap, SPENT_OTHER, SPENT_ON_PURPOSE);
	if (shared)
		earlier = take_earlier(&lap, summary);
	if (shared && leaves)
		keep_for_later(&batch->first, &earlier, batch->waiting, identity(), &my_client->trace);
	else if (shared)
		record_if_slow(&batch->first, &earlier, batch->waiting, identity(), &my_client->trace, 0);
	if (summary != NULL && leaves && !shared)
		keep_for_later(summary, &lap, requests, identity(), &my_client->trace);
	else if (summary != NULL)
		record_if_slow(summary, &lap, requests, identity(), &my_client->trace, 0);
	shares.own = lap_total(&lap);
	shares.earlier = lap_total(&earlier);
	return shares;
}

/* ---- answers that the WAL writer sends */

void
slow_leave_answers(void)
{
	static const _Atomic uint64_t at_once;

	if (left.limit == NULL)
		left.limit = slow_limit;
	slow_limit = &at_once;
	slow_answers_left = true;
}

void
slow_answer_ahead(const RequestSummary *summary, const Lap *lap, const Identity *who, Trace *trace)
{
	keep_for_later(summary, lap, 1, who, trace);
}

bool
slow_expects_entry(void)
{
	/* An answer waits for two syncs: the one under way, and its own. */
	return is_for_log((uint64_t) kvstore_sync_ms() * 2000);
}

void
slow_answers_sent(void)
{
	uint64_t sent = slow_answers_left ? delegate_sent_ticks() : ticks_now();

	if (left.limit != NULL)
		slow_limit = left.limit;
	left.limit = NULL;
	slow_answers_left = false;
	if (left.requests == 0)
		return;
	left.lap.ticks[SPENT_SYNC] += ticks_between(left.since, sent);
	if (lap_total(&left.lap) >= atomic_load(slow_limit))
		record_if_slow(&left.summary, &left.lap, left.requests, &left.who, &left.trace,
					   ticks_between(sent > left.since ? sent : left.since, ticks_now()));
	left.requests = 0;
}
