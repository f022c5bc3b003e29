/*
 * trial_scripts.c - kvctl trial: scripts that run for longer than kvd allows.
 *
 * Redis ends no script, but kvd does at script_timeout. A trial runs no Lua code (trial.h), so it asks Redis how long
 * scripts have taken there. The slow log has single runs. If the trial may not read it, the averages in the command
 * statistics remain.
 */
#include "trial.h"

/* The default of kvd's script_timeout. */
#define SCRIPT_TIMEOUT_US 5000000

static bool
runs_script(Slice command)
{
	static const char *const names[] = { "EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO", "FCALL", "FCALL_RO" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (word_is(command, names[i]))
			return true;
	return false;
}

void
trial_record_duration(Trial *t, Slice command, uint64_t us)
{
	if (runs_script(command))
		t->longest_script_us = max_u64(t->longest_script_us, us);
}

/*
 * Records the duration in one entry of SLOWLOG, which begins with its id, its time, its microseconds and the request.
 */
static Status
record_slow_entry(Trial *t, Slice entry)
{
	enum { ENTRY, ID, TIME, DURATION, WORDS, COMMAND, VALUES };
	RedisValue v[VALUES];

	for (int i = 0; i < VALUES; i++)
		if (redis_take(&entry, &v[i]) != ST_OK)
			return status_fail(ST_PROTOCOL, "the answer of %s to SLOWLOG is malformed", t->address.shown);
	if (v[DURATION].integer > 0)
		trial_record_duration(t, v[COMMAND].text, (uint64_t) v[DURATION].integer);
	return ST_OK;
}

/*
 * Reads Redis' slow log for long scripts. If Redis refuses that, no finding is made: a long script is only advice, and
 * the average times still show some.
 */
Status
trial_read_slow_log(Trial *t)
{
	Slice entries = { 0 }, entry;
	RedisValue v;

	KV_TRY(source_say(&t->source, "SLOWLOG GET 1024"));
	KV_TRY(source_answer(&t->source, &v, &entries));
	while (v.kind == REDIS_ARRAY && entries.len > 0) {
		KV_TRY(redis_take_whole(&entries, &entry));
		KV_TRY(record_slow_entry(t, entry));
	}
	return ST_OK;
}

/*
 * Reports a script that has run for longer than kvd allows by default. That is only advice, because kvd gives more time
 * to a script that works through many keys.
 */
void
trial_report_scripts(Trial *t)
{
	if (t->longest_script_us >= SCRIPT_TIMEOUT_US)
		trial_add(t, SEVERITY_ADVICE, "scripts", NULL,
				  t->for_launcher ? "Raise lua-time-limit (doc/scripts.md). SLOWLOG GET shows the script."
								  : "Raise script_timeout (doc/scripts.md). SLOWLOG GET shows the script.",
				  "a script has run for %.1f s. By default kvd ends a script after 5 s, at script_timeout, "
				  "unless it works through many keys",
				  (double) t->longest_script_us / 1e6);
}
