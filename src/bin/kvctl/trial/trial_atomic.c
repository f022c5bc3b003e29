/*
 * trial_atomic.c - kvctl trial: transactions that kvd refuses as a whole, although it takes each command.
 *
 * A trial records Redis' requests with MONITOR, and replays them one by one on a temporary (*scratch*) kvd, to find
 * what would break (trial.h). That cannot show that a transaction exceeds kvd's size limits, or has a command that kvd
 * forbids inside MULTI. So this file makes a second pass over the recording.
 *
 * MONITOR shows the commands of a transaction as adjacent lines, a *group*, when EXEC runs them. Only the line of
 * MULTI may come earlier. A large group is sent again as one MULTI, without the commands that scripts have run.
 */
#include "common/kv_assert.h"
#include "trial.h"

/* A transaction below both of these sizes is far from kvd's limits, so it is not replayed a second time. */
#define LARGE_BYTES ((size_t) 1 << 20)
#define LARGE_WORDS 10000

/* Adjacent lines of one transaction. */
typedef struct Group {
	Slice lines, client;
	bool has_refused_command;
	size_t words;
} Group;

typedef struct AtomicCheck {
	Trial *trial;
	Refusals *refusals;
	/* The addresses of the clients that are inside a MULTI. */
	KeyTable in_multi;
	Group group;
	/* The request of `group` that is being examined. */
	TrialRequest member;
	size_t unanswered;
	/* The first error that kvd has answered for `group`, or an empty string. */
	char error[STATUS_DETAIL_MAX];
} AtomicCheck;

static Status
take_answers(AtomicCheck *a)
{
	for (; a->unanswered > 0; a->unanswered--) {
		RedisValue v;

		KV_TRY(source_answer(&a->trial->scratch.redis, &v, NULL));
		if (v.kind == REDIS_ERROR && a->error[0] == '\0')
			error_without_values(v.text, &a->member, a->error);
	}
	return ST_OK;
}

/*
 * Queues AtomicCheck.member in the open MULTI. The commands of a script are left out, because kvd does not queue them.
 */
static Status
queue_member(AtomicCheck *a, int *database)
{
	const TrialRequest *r = &a->member;
	Source *kvd = &a->trial->scratch.redis;

	if (!r->command->is_replayed || r->command->is_refused_in_multi || r->of_script ||
		trial_is_too_large(a->trial, r))
		return ST_OK;
	if (*database != r->database) {
		*database = r->database;
		KV_TRY(source_say(kvd, "SELECT %d", r->database % DATABASES));
		a->unanswered++;
	}
	KV_TRY(redis_put_command(&kvd->out, r->word, r->n));
	a->unanswered++;
	return kvd->out.len > PIPELINE_BYTES ? take_answers(a) : ST_OK;
}

static Status
try_whole(AtomicCheck *a)
{
	char text[2 * STATUS_DETAIL_MAX];
	int database = -1;

	a->error[0] = '\0';
	a->unanswered = 1;
	KV_TRY(source_say(&a->trial->scratch.redis, "MULTI"));
	for (Slice rest = a->group.lines; rest.len > 0;) {
		KV_TRY(trial_take_again(a->trial, &rest, &a->member));
		KV_TRY(queue_member(a, &database));
	}
	KV_TRY(source_say(&a->trial->scratch.redis, "EXEC"));
	a->unanswered++;
	KV_TRY(take_answers(a));
	if (a->error[0] == '\0')
		return ST_OK;
	(void) snprintf(text, sizeof text, "kvd refuses a transaction of this size (doc/limits.md): %s",
					a->error);
	return refusals_count(a->refusals, &a->member, text);
}

static Status
count_refused_commands(AtomicCheck *a)
{
	char name[TRIAL_NAME_MAX], text[2 * TRIAL_NAME_MAX];

	for (Slice rest = a->group.lines; rest.len > 0;) {
		KV_TRY(trial_take_again(a->trial, &rest, &a->member));
		if (!a->member.command->is_refused_in_multi)
			continue;
		trial_command_text(a->member.command->key, name);
		(void) snprintf(text, sizeof text, "kvd refuses %s inside MULTI", name);
		KV_TRY(refusals_count(a->refusals, &a->member, text));
	}
	return ST_OK;
}

/*
 * Checks the collected lines of a transaction, and forgets them. has_run is false for a MULTI whose EXEC was not seen.
 * Such lines are not checked, because they may be of several clients of a Unix socket.
 */
static Status
end_group(AtomicCheck *a, bool has_run)
{
	const Group *g = &a->group;

	a->member.client = g->client;
	if (has_run && g->has_refused_command)
		KV_TRY(count_refused_commands(a));
	if (has_run && (g->lines.len >= LARGE_BYTES || g->words >= LARGE_WORDS))
		KV_TRY(try_whole(a));
	a->group = (Group){ 0 };
	return ST_OK;
}

static Status
examine_request(AtomicCheck *a, Slice line, const TrialRequest *r)
{
	Slice *in_multi = key_table_find(&a->in_multi, r->client);
	bool is_exec = word_is(r->word[0], "EXEC");
	Group *g = &a->group;

	if (!slice_eq(g->client, r->client))
		KV_TRY(end_group(a, false));
	if (word_is(r->word[0], "MULTI")) {
		KV_TRY(end_group(a, false));
		return key_table_entry(&a->in_multi, r->client) != NULL ? ST_OK : ST_OUT_OF_MEMORY;
	}
	if (in_multi != NULL && (is_exec || word_is(r->word[0], "DISCARD") || word_is(r->word[0], "RESET"))) {
		key_table_remove(&a->in_multi, in_multi);
		return end_group(a, is_exec);
	}
	if (in_multi == NULL)
		return ST_OK;
	if (g->lines.len == 0)
		*g = (Group){ .lines.data = line.data, .client = r->client };
	KV_ASSERT(g->lines.data + g->lines.len == line.data);
	g->lines.len += line.len;
	g->words += r->n;
	g->has_refused_command |= r->command->is_refused_in_multi;
	return ST_OK;
}

static Status
examine_requests(AtomicCheck *a, TrialRequest *r)
{
	Slice rest = slice_buf(&a->trial->recording);

	while (rest.len > 0 && !ctl_interrupted) {
		Slice line = rest;

		KV_TRY(trial_take_again(a->trial, &rest, r));
		line.len -= rest.len;
		KV_TRY(examine_request(a, line, r));
	}
	/* The recording may have ended within a large group, because of its size. */
	a->group.has_refused_command = false;
	return end_group(a, !ctl_interrupted);
}

Status
trial_check_atomic(Trial *t, Refusals *refusals)
{
	AtomicCheck a = { .trial = t, .refusals = refusals, .in_multi.entry_size = sizeof(Slice) };
	TrialRequest r = { 0 };
	Status st = examine_requests(&a, &r);

	trial_request_free(&r);
	trial_request_free(&a.member);
	key_table_free(&a.in_multi);
	return st;
}
