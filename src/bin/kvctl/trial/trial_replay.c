/*
 * trial_replay.c - kvctl trial: sends the recorded requests to the scratch kvd, in pipelines.
 *
 * A trial finds what would break if kvd replaced a Redis (trial.h). A command's name does not tell whether kvd takes
 * its options and sizes. So the requests that MONITOR has shown are run on a temporary (*scratch*) server, and its
 * errors are reported.
 *
 * A script cannot be run, because its text was mostly loaded before the recording. So its commands are sent one by one,
 * as are those of a transaction. A blocking command is sent in a MULTI, where it does not block.
 */
#include "trial.h"

#define LARGE_ELEMENTS 10000

typedef enum Asked { ASKED_REQUEST, ASKED_IN_MULTI, ASKED_SIZE, ASKED_SELECT } Asked;

/* A request to the scratch kvd whose answer has not been read. */
typedef struct Pending {
	Asked asked;
	/* The recorded line that has led to this request, and its client. */
	Slice line, client;
} Pending;

typedef struct TrialReplay {
	Trial *trial;
	Source *kvd;
	int database;
	ARRAY_OF(Pending) pending;
	/* The texts of the scripts that have been loaded into the scratch kvd. */
	KeyTable scripts;
	TrialRequest answered;
	Refusals refusals;
} TrialReplay;

/* ---- answers */

Status
trial_take_again(Trial *t, Slice *lines, TrialRequest *r)
{
	KV_TRY(trial_take_request(lines, r));
	KV_TRY(trial_count_command(t, r));
	r->command->watched--;
	return ST_OK;
}

static void
report_large_copy(TrialReplay *p)
{
	char name[TRIAL_NAME_MAX], host[TRIAL_CLIENT_MAX];

	trial_command_text(p->answered.command->key, name);
	trial_host_of(p->answered.client, host);
	trial_add(p->trial, SEVERITY_WARNING, "requests", host,
			  "Try how long it takes. A program can switch between two names instead.",
			  "%s moves more than 10,000 elements or keys. kvd copies each of them, so that takes longer",
			  name);
}

/*
 * Reads the three answers to a command in a MULTI, and sets *v to the command's own. They are OK, QUEUED and an array,
 * unless the command is refused at once, when the second is its error.
 */
static Status
take_answer_in_multi(Source *kvd, RedisValue *v, Buf *error)
{
	Slice elements;

	KV_TRY(source_expect(kvd, v, NULL));
	KV_TRY(source_answer(kvd, v, NULL));
	if (v->kind == REDIS_ERROR)
		KV_TRY(buf_set(error, v->text));
	KV_TRY(source_answer(kvd, v, &elements));
	if (error->len > 0)
		v->text = slice_buf(error);
	return v->kind == REDIS_ARRAY && v->count > 0 ? redis_take(&elements, v) : ST_OK;
}

static Status
take_answer(TrialReplay *p, Pending q, Buf *error)
{
	RedisValue v;

	if (q.asked == ASKED_SELECT)
		return source_expect(p->kvd, &v, NULL);
	buf_clear(error);
	KV_TRY(q.asked == ASKED_IN_MULTI ? take_answer_in_multi(p->kvd, &v, error)
									 : source_answer(p->kvd, &v, NULL));
	if (q.asked == ASKED_SIZE ? v.kind != REDIS_INTEGER || v.integer <= LARGE_ELEMENTS
							  : v.kind != REDIS_ERROR)
		return ST_OK;
	p->answered.client = q.client;
	KV_TRY(trial_take_again(p->trial, &q.line, &p->answered));
	if (q.asked != ASKED_SIZE)
		return refusals_record(p->trial, &p->refusals, &p->answered, v.text);
	report_large_copy(p);
	return ST_OK;
}

static Status
take_answers(TrialReplay *p)
{
	const Pending *q = p->pending.items;
	Buf error = { 0 };
	Status st = ST_OK;

	for (size_t i = 0; st == ST_OK && i < ARRAY_COUNT(p->pending); i++)
		st = take_answer(p, q[i], &error);
	buf_clear(&p->pending.buf);
	buf_free(&error);
	return st;
}

/* ---- questions */

static Status
ask(TrialReplay *p, Pending q, Asked asked, const Slice *word, size_t n)
{
	size_t bytes = 0;

	for (size_t i = 0; i < n; i++)
		bytes += word[i].len + INTEGER_TEXT_MAX;
	if (p->kvd->out.len + bytes > PIPELINE_BYTES)
		KV_TRY(take_answers(p));
	q.asked = asked;
	if (asked == ASKED_IN_MULTI)
		KV_TRY(source_say(p->kvd, "MULTI"));
	KV_TRY(redis_put_command(&p->kvd->out, word, n));
	if (asked == ASKED_IN_MULTI)
		KV_TRY(source_say(p->kvd, "EXEC"));
	return buf_append(&p->pending.buf, &q, sizeof q);
}

static Status
select_database(TrialReplay *p, Pending q, int database)
{
	char digits[INTEGER_TEXT_MAX];

	if (database == p->database)
		return ST_OK;
	p->database = database;
	return ask(p, q, ASKED_SELECT,
			   (Slice[]){ slice_str("SELECT"), slice_of(digits, integer_format(database, digits)) }, 2);
}

/*
 * Asks for the size of the request's key, and then sends the request. It asks once for each type of collection, and the
 * wrong types answer WRONGTYPE.
 */
static Status
ask_for_elements(TrialReplay *p, Pending q, const TrialRequest *r)
{
	static const char *const counters[] = { "LLEN", "HLEN", "SCARD", "ZCARD", "XLEN" };

	for (size_t i = 0; i < sizeof counters / sizeof *counters; i++)
		KV_TRY(ask(p, q, ASKED_SIZE, (Slice[]){ slice_str(counters[i]), r->word[1] }, 2));
	return ask(p, q, ASKED_REQUEST, r->word, r->n);
}

static Status
swap_databases(TrialReplay *p, Pending q, const TrialRequest *r)
{
	uint64_t database;

	for (size_t i = 1; i < r->n; i++)
		if (integer_parse_u64(r->word[i], &database) && database < DATABASES) {
			KV_TRY(select_database(p, q, (int) database));
			KV_TRY(ask(p, q, ASKED_SIZE, (Slice[]){ slice_str("DBSIZE") }, 1));
		}
	return ask(p, q, ASKED_REQUEST, r->word, r->n);
}

static Status
load_script(TrialReplay *p, Pending q, const TrialRequest *r)
{
	if (key_table_find(&p->scripts, r->word[1]) != NULL)
		return ST_OK;
	if (key_table_entry(&p->scripts, r->word[1]) == NULL)
		return ST_OUT_OF_MEMORY;
	return ask(p, q, ASKED_REQUEST, (Slice[]){ slice_str("SCRIPT"), slice_str("LOAD"), r->word[1] }, 3);
}

static Status
send_whole(TrialReplay *p, Pending q, const TrialRequest *r)
{
	return ask(p, q, r->command->blocks ? ASKED_IN_MULTI : ASKED_REQUEST, r->word, r->n);
}

/* Commands that are replayed in a special way, whatever TrialCommand.is_replayed says. Each has an argument. */
static const struct {
	const char *name;
	Status (*send)(TrialReplay *p, Pending q, const TrialRequest *r);
} special[] = {
	{ "rename", ask_for_elements }, { "renamenx", ask_for_elements }, { "copy", ask_for_elements },
	{ "move", ask_for_elements },   { "swapdb", swap_databases },     { "eval", load_script },
	{ "eval_ro", load_script },     { "script|load", send_whole },    { "function|load", send_whole },
};

bool
trial_is_too_large(const Trial *t, const TrialRequest *r)
{
	kv_info info;

	kv_get_info(t->scratch.client, &info);
	for (size_t i = 0; i < r->n; i++)
		if (r->word[i].len > info.value_max)
			return true;
	return import_check_request(r->word, r->n) != ST_OK;
}

static Status
replay_request(TrialReplay *p, Slice line, const TrialRequest *r)
{
	const Pending q = { .line = line, .client = r->client };

	p->trial->high_databases |= r->database >= DATABASES;
	if (!r->command->in_kvd)
		return ST_OK;
	if (trial_is_too_large(p->trial, r))
		return refusals_record(p->trial, &p->refusals, r,
							   slice_str("the request is too large (doc/limits.md)"));
	KV_TRY(select_database(p, q, r->database % DATABASES));
	for (size_t i = 0; r->n > 1 && i < sizeof special / sizeof *special; i++)
		if (slice_eq(r->command->key, slice_str(special[i].name)))
			return special[i].send(p, q, r);
	return r->command->is_replayed ? send_whole(p, q, r) : ST_OK;
}

static Status
replay_all(TrialReplay *p, TrialRequest *r, Writers *writers)
{
	Trial *t = p->trial;
	Slice rest = slice_buf(&t->recording);
	Progress progress;

	KV_TRY(source_connect(p->kvd));
	progress_start(&progress, t->shows_progress, rest.len, "replayed");
	progress.unit = "request";
	while (rest.len > 0 && !ctl_interrupted) {
		Slice line = rest;

		KV_TRY(trial_take_request(&rest, r));
		KV_TRY(trial_count_command(t, r));
		KV_TRY(writers_record(writers, r));
		KV_TRY(replay_request(p, line, r));
		progress_update(&progress, ++t->requests_checked, t->recording.len - rest.len);
	}
	KV_TRY(take_answers(p));
	KV_TRY(trial_check_atomic(t, &p->refusals));
	progress_end(&progress, t->requests_checked, t->recording.len - rest.len);
	return writers_report(t, writers);
}

Status
trial_replay(Trial *t)
{
	TrialReplay p = { .trial = t, .kvd = &t->scratch.redis, .scripts.entry_size = sizeof(Slice) };
	TrialRequest r = { 0 };
	Writers writers;
	Status st;

	refusals_begin(&p.refusals);
	writers_begin(&writers);
	st = replay_all(&p, &r, &writers);
	refusals_end(t, &p.refusals);
	key_table_free(&writers.connections);
	key_table_free(&p.scripts);
	trial_request_free(&r);
	trial_request_free(&p.answered);
	buf_free(&p.pending.buf);
	return st;
}
