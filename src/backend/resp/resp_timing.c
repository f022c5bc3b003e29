/*
 * resp_timing.c - times and describes Redis commands for the slow log, MONITOR and the statistics. Runs in a backend.
 *
 * Other users may read the slow log. So a request's description (a RequestSummary) has the command, its first key and a
 * script's digest, but no values. Only MONITOR also gets the arguments.
 */
#include "resp_timing.h"

#include "resp_answer.h"
#include "resp_collection.h"
#include "resp_multi.h"
#include "scripts/resp_script.h"

static bool
begins_with(const RespCommand *c, const char *prefix)
{
	return strncmp(c->name, prefix, strlen(prefix)) == 0;
}

/* Begins the summary of a request. A name such as "client|list" becomes "CLIENT LIST". */
static void
describe_command(const RespClient *k, const char *name, RequestSummary *summary)
{
	summary_begin(summary, k->called ? k->timing.host : SLOW_REDIS, name);
	for (char *p = summary->command; *p != '\0'; p++)
		*p = (char) (*p == '|' ? ' ' : *p >= 'a' && *p <= 'z' ? *p - 'a' + 'A' : *p);
	summary->is_redis = true;
	summary->database = (uint8_t) k->database;
}

/*
 * Puts the digest or name of the request's script into the summary. A script's text may contain values, so only its
 * digest is kept.
 */
static void
describe_script(const RespRequest *r, RequestSummary *summary)
{
	Slice name = r->arg[1];
	size_t len = 0;

	if (begins_with(r->command, "eval") && !begins_with(r->command, "evalsha")) {
		ScriptDigest digest = script_digest(name);

		script_digest_text(&digest, summary->script);
		return;
	}
	for (; len < name.len && len < sizeof summary->script - 1; len++)
		summary->script[len] = (char) (name.data[len] > ' ' && name.data[len] <= '~' ? name.data[len] : '?');
	summary->script[len] = '\0';
}

static void
describe_request(const RespClient *k, const RespRequest *r, RequestSummary *summary)
{
	const RespCommand *c = r->command;
	const RequestSummary *queued = &k->timing.queued;
	RespKeys keys = resp_keys(r);
	bool script = c->keys.find == resp_script_keys;

	describe_command(k, c->name, summary);
	summary->waits = (c->flags & (RESP_BLOCKS | RESP_BEFORE_LOGIN | RESP_TIMEOUT_LAST)) != 0;
	if (keys.span > 0)
		summary_set_key(summary, *keys.first);
	if (script)
		describe_script(r, summary);
	summary->unnamed =
		(uint32_t) (r->n - 1 - (strchr(c->name, '|') != NULL) - (summary->key_len > 0) - script);
	if (resp_command_is(c, "exec")) {
		summary_set_key(summary, slice_of(queued->key, queued->key_len));
		if (queued->key_len > 0)
			summary->database = queued->database;
		memcpy(summary->script, queued->script, sizeof summary->script);
	}
}

/*
 * Describes the request that has just run. Returns false if none has run since the last lap, or if it will run again.
 */
static bool
describe_last(const RespClient *k, RequestSummary *summary)
{
	RespRequest r = { .command = k->timing.command };

	if (r.command == NULL || client_check_uninterrupted(&k->client) != ST_OK)
		return false;
	r.arg = resp_args(&k->parser, &r.n);
	describe_request(k, &r, summary);
	return true;
}

/*
 * Ends the lap of `requests` requests that were served together, and adds the time of RespTiming.weight calls to the
 * statistics of their command.
 */
static void
end_timing(RespClient *k, const RequestSummary *summary, uint32_t requests)
{
	RespTiming *t = &k->timing;
	SlowShares shares = slow_end_lap(&t->batch, summary, requests);
	uint32_t calls = shares.slow ? requests : t->weight;

	if (requests > 0 && summary != NULL && t->row != 0)
		resp_stats_time(t->row, shares.own * calls / requests, calls);
	if (requests > 0 && t->batch.waiting > 0)
		resp_stats_time(t->waiting_row, shares.earlier * calls / requests, 0);
	t->weight = 0;
}

void
resp_timing_end_lap(RespClient *k)
{
	RequestSummary summary;

	end_timing(k, describe_last(k, &summary) ? &summary : NULL, 1);
}

void
resp_timing_count_waiting(RespClient *k)
{
	RespTiming *t = &k->timing;

	if (t->batch.waiting > 0) {
		t->batch.waiting += t->command != NULL;
	} else if (describe_last(k, &t->batch.first)) {
		t->batch.waiting = 1;
		t->waiting_row = t->row;
	}
}

uint32_t
resp_timing_row_of_get(void)
{
	static CLIENT_STATE uint32_t row;

	if (row == 0)
		row = resp_stats_row(resp_find(slice_str("get"))->name);
	return row;
}

void
resp_timing_gets(RespClient *k, Slice key, uint32_t n, uint32_t admitted)
{
	RespTiming *t = &k->timing;
	RequestSummary summary;

	t->row = resp_timing_row_of_get();
	t->weight = n - admitted + resp_stats_count(t->row, admitted);
	for (uint32_t i = 0; i < admitted; i++)
		count_command(PROTO_GET);
	if (t->weight != 0 || slow_is_due()) {
		describe_command(k, "get", &summary);
		summary_set_key(&summary, key);
		end_timing(k, &summary, n);
	}
	t->batch.waiting = 0;
}

void
resp_timing_queue(RespClient *k, const RespRequest *r)
{
	RespTiming *t = &k->timing;
	RespKeys keys = resp_keys(r);

	if (!t->queues) {
		t->queued.key_len = 0;
		t->queued.script[0] = '\0';
	}
	t->queues = !resp_command_is(r->command, "exec") && !resp_command_is(r->command, "discard");
	if (!t->queues)
		return;
	/* A queued command is not timed now, but when EXEC runs it. */
	t->row = t->weight = 0;
	if (t->queued.key_len == 0 && keys.span > 0) {
		summary_set_key(&t->queued, *keys.first);
		t->queued.database = (uint8_t) resp_database_after(k, r);
	}
	if (t->queued.script[0] == '\0' && r->command->keys.find == resp_script_keys)
		describe_script(r, &t->queued);
}

Status
resp_timing_call(RespClient *k, const RespRequest *r, RespHandler run)
{
	RespTiming *t = &k->timing;
	const Buf *out = &k->client.out;
	/* A blocking command runs with a copy of its arguments, but is still the client's own request. */
	bool inner = r->arg != k->parser.args.items &&
				 (r->command != t->command || (r->command->flags & RESP_BLOCKS) == 0);
	uint32_t outer = t->fails, row = inner ? resp_stats_row(r->command->name) : outer;
	uint64_t began = inner ? ticks_now() : 0;
	size_t out_start = out->len;
	Status st;

	t->fails = row;
	st = resp_call(k, r, run);
	/* A script writes its errors into the answer itself, so count them here. */
	if (st == ST_OK && out->len > out_start && out->data[out_start] == '-')
		resp_count_failure(k, false);
	if (inner) {
		resp_stats_time(row, ticks_between(began, ticks_now()), 1);
		t->fails = outer;
	}
	return st;
}

void
resp_timing_show(const RespClient *k, const RespRequest *r, bool from_script)
{
	const RespCommand *c = r->command;
	const Slice redacted[] = { r->arg[0], slice_str("(redacted)") };
	bool logs_in = (resp_command_is(c, "auth") || resp_command_is(c, "hello")) && r->n > 1;
	RespKeys keys = resp_keys(r);
	RequestSummary summary;

	/*
	 * As in Redis, these commands are not shown, because their arguments may contain passwords and the proofs of nodes.
	 */
	if ((c->flags & RESP_ADMIN) != 0 || begins_with(c, "kvd") || begins_with(c, "acl") ||
		begins_with(c, "sentinel"))
		return;
	describe_command(k, c->name, &summary);
	if (!resp_command_is(c, "discard"))
		summary.database = (uint8_t) resp_database_after(k, r);
	if (keys.span > 0)
		summary_set_key(&summary, *keys.first);
	monitor_show(&summary, logs_in ? redacted : r->arg, logs_in ? 2 : (size_t) r->n, from_script);
}
