/*
 * trial_commands.c - kvctl trial: which commands Redis has run since its start, and which of them kvd lacks.
 *
 * A trial finds what would break if kvd replaced a Redis (trial.h). A short recording misses rare commands, so this
 * file compares Redis' command statistics with the answer of a temporary kvd to COMMAND. A *habit* is a command, such
 * as BGSAVE, that hints at a backup job or a replica that would stop working.
 */
#include <ctype.h>
#include <inttypes.h>

#include "common/redis_advice.h"
#include "common/slice_take.h"
#include "trial.h"

#define MISSING_FIX "Change the program that sends it. doc/reference/redis.md lists the commands."

/* The members of an entry in the answer to COMMAND. */
enum { NAME, FLAGS = 2, FIRST_KEY, CATEGORIES = 6, SUBCOMMANDS = 9, MEMBERS };

/* Commands that only operators and replicas send. If kvd lacks one, or a subcommand of one, no program misses it. */
static const char *const of_operators[] = { "acl",     "bgrewriteaof", "client|import-source",
											"cluster", "commandlog",   "config",
											"debug",   "failover",     "hotkeys",
											"latency", "lolwut",       "memory",
											"module",  "pfdebug",      "pfselftest",
											"psync",   "replconf",     "replicaof",
											"slaveof", "sync",         "trimslots" };
/* Exceptions from of_operators: the clients of Redis Cluster send these subcommands. */
static const char *const of_programs[] = { "cluster|getkeysinslot", "cluster|replicas", "cluster|slaves" };

/*
 * A command that shows what an operator relies on, with what will break in a cluster and under kvd-redis-server. A text
 * is NULL where nothing breaks.
 */
typedef struct Habit {
	const char *command;
	const char *in_cluster, *under_launcher, *fix;
} Habit;

#define NO_DUMP "a cluster writes no dump.rdb, so a backup that copies it will get old data"
#define NO_STREAM "kvd feeds no replicas, so a replica or a tool that sends it will stop"

/* These are reported only as advice, which changes no exit code: a single call may just have made the trial's dump. */
static const Habit habits[] = {
	{ "sync", "backups by redis-cli --rdb will stop", NULL, TRIAL_BACKUP_FIX },
	{ "bgrewriteaof", "backups of the append-only files will stop", NULL, TRIAL_BACKUP_FIX },
	{ "bgsave", NO_DUMP, NULL, TRIAL_BACKUP_FIX },
	{ "save", NO_DUMP, NULL, TRIAL_BACKUP_FIX },
	{ "psync", NO_STREAM, NO_STREAM, TRIAL_REPLICA_FIX },
	{ "replconf", NULL, NULL, "" },
	{ "config|rewrite", NULL, "kvd-redis-server refuses it", ADVICE_CONFIG_REWRITE },
};

static bool
is_among(Slice name, const char *const *names, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (slice_eq(name, slice_str(names[i])))
			return true;
	return false;
}

static bool
is_of_operators(Slice name)
{
	const size_t n = sizeof of_operators / sizeof *of_operators;
	Slice subcommand = name, command = slice_take_until(&subcommand, '|');

	return !is_among(name, of_programs, sizeof of_programs / sizeof *of_programs) &&
		   (is_among(name, of_operators, n) || is_among(command, of_operators, n) ||
			word_is(subcommand, "help"));
}

void
trial_command_text(Slice name, char out[TRIAL_NAME_MAX])
{
	size_t len = min_u64(name.len, TRIAL_NAME_MAX - 1);

	for (size_t i = 0; i < len; i++)
		out[i] = (char) (name.data[i] == '|' ? ' ' : toupper(name.data[i]));
	out[len] = '\0';
}

/* Appends a word in lower case to the `at` bytes of `name`, as far as it fits. Returns the whole. */
static Slice
add_to_name(uint8_t name[TRIAL_NAME_MAX], size_t at, Slice word)
{
	if (at > 0 && at < TRIAL_NAME_MAX)
		name[at++] = '|';
	for (size_t i = 0; i < word.len && at < TRIAL_NAME_MAX; i++)
		name[at++] = (uint8_t) tolower(word.data[i]);
	return slice_of(name, at);
}

/* ---- kvd's commands */

static bool
has_word(const kv_answer *list, const char *word)
{
	for (size_t i = 0; i < list->count; i++)
		if (slice_eq(slice_kv(list->elements[i].text), slice_str(word)))
			return true;
	return false;
}

static Status
add_kvd_command(Trial *t, const kv_answer *entry)
{
	const kv_answer *m = entry->elements;
	TrialCommand *c;
	bool uses_keys;

	if (entry->count < MEMBERS)
		return status_fail(ST_PROTOCOL,
						   "kvd's answer to COMMAND is too short; install the kvd of this kvctl");
	c = key_table_entry(&t->commands, slice_kv(m[NAME].text));
	if (c == NULL)
		return ST_OUT_OF_MEMORY;
	c->in_kvd = true;
	c->has_subcommands = m[SUBCOMMANDS].count > 0;
	c->writes = has_word(&m[FLAGS], "write");
	c->blocks = has_word(&m[FLAGS], "blocking");
	c->is_refused_in_multi = has_word(&m[FLAGS], "no_multi");
	uses_keys = has_word(&m[CATEGORIES], "@read") || has_word(&m[CATEGORIES], "@write");
	/* The dangerous commands without a key are about whole databases, such as FLUSHALL and KEYS. */
	if (uses_keys)
		c->is_replayed = m[FIRST_KEY].integer > 0 || !has_word(&m[CATEGORIES], "@dangerous");
	else
		c->is_replayed = has_word(&m[CATEGORIES], "@pubsub") && !has_word(&m[FLAGS], "noscript");
	c->is_replayed &= !has_word(&m[CATEGORIES], "@scripting");
	return ST_OK;
}

Status
trial_read_kvd_commands(Trial *t)
{
	kv_answer *all;
	Status st = ST_OK;

	KV_TRY((Status) kv_call(t->scratch.client, (kv_bytes[]){ kv_str("COMMAND") }, 1, NULL, &all));
	for (size_t i = 0; st == ST_OK && i < all->count; i++) {
		const kv_answer *entry = &all->elements[i];

		st = add_kvd_command(t, entry);
		for (size_t k = 0; st == ST_OK && k < entry->elements[SUBCOMMANDS].count; k++)
			st = add_kvd_command(t, &entry->elements[SUBCOMMANDS].elements[k]);
	}
	kv_answer_free(all);
	return st;
}

/* ---- Redis' commands */

/*
 * Parses a command's statistics, "calls=21,usec=175,...". It also records the average time of the calls since the last
 * reading.
 */
static Status
take_counts(Trial *t, TrialCommand *c, Slice line)
{
	uint64_t calls_before = c->calls, us_before = c->us;

	(void) slice_take_until(&line, '=');
	if (!integer_parse_u64(slice_take_until(&line, ','), &c->calls))
		return status_fail(ST_PROTOCOL, "the answer of %s to INFO is malformed", t->address.shown);
	(void) slice_take_until(&line, '=');
	if (integer_parse_u64(slice_take_until(&line, ','), &c->us) && c->calls > calls_before &&
		c->us > us_before)
		trial_record_duration(t, c->key, (c->us - us_before) / (c->calls - calls_before));
	return ST_OK;
}

/* Reads Redis' command statistics, whose lines look like "cmdstat_get:calls=21,usec=175,...". */
Status
trial_read_statistics(Trial *t, bool is_first)
{
	const Slice start = slice_str("cmdstat_");
	RedisValue v;

	KV_TRY(trial_ask(t, "INFO commandstats", "commands", "which commands Redis has run", &v, NULL));
	while (v.kind != REDIS_ERROR && v.text.len > 0) {
		Slice line = slice_take_until(&v.text, '\n'), name = slice_take_until(&line, ':');
		uint8_t lower[TRIAL_NAME_MAX];
		TrialCommand *c;

		if (!slice_has_prefix(name, start))
			continue;
		c = key_table_entry(&t->commands, add_to_name(lower, 0, slice_after(name, start.len)));
		if (c == NULL)
			return ST_OUT_OF_MEMORY;
		t->has_statistics = c->in_statistics = true;
		if (!is_first && !c->in_kvd && is_of_operators(c->key))
			continue;
		KV_TRY(take_counts(t, c, line));
	}
	if (v.kind != REDIS_ERROR && !t->has_statistics)
		trial_add(t, SEVERITY_UNCHECKED, "commands", NULL, "If this is a proxy, name the server itself.",
				  "which commands Redis has run: its INFO has no section commandstats");
	return ST_OK;
}

Status
trial_count_command(Trial *t, TrialRequest *r)
{
	uint8_t lower[TRIAL_NAME_MAX];
	Slice name = add_to_name(lower, 0, r->word[0]);

	r->command = r->n > 1 ? key_table_find(&t->commands, add_to_name(lower, name.len, r->word[1])) : NULL;
	if (r->command == NULL)
		r->command = key_table_entry(&t->commands, name);
	if (r->command == NULL)
		return ST_OUT_OF_MEMORY;
	r->command->watched++;
	trial_host_of(r->client, r->command->client);
	return ST_OK;
}

/* ---- findings */

/* Writes Redis' uptime as a phrase such as " in 12 days", or "" if Redis does not tell it. */
static Status
ask_for_uptime(Trial *t, char *out, size_t size)
{
	static const struct {
		uint64_t seconds;
		const char *name;
	} units[] = { { 86400, "days" }, { 3600, "hours" }, { 60, "minutes" }, { 1, "seconds" } };
	uint64_t seconds = 0;
	RedisValue v;

	out[0] = '\0';
	if (t->is_unreachable)
		return ST_OK;
	KV_TRY(trial_connect(t));
	KV_TRY(source_say(&t->source, "INFO server"));
	KV_TRY(source_answer(&t->source, &v, NULL));
	if (integer_parse_u64(trial_info_field(v.text, "uptime_in_seconds:"), &seconds))
		for (size_t i = 0; out[0] == '\0' && i < sizeof units / sizeof *units; i++)
			if (seconds >= 2 * units[i].seconds)
				(void) snprintf(out, size, " in %" PRIu64 " %s", seconds / units[i].seconds, units[i].name);
	return ST_OK;
}

/*
 * Reports a watched command that Redis' statistics do not list. Its name is not shown: MONITOR shows the name that
 * rename-command has given, and that name serves as a password.
 */
static void
report_unlisted(Trial *t, const TrialCommand *c)
{
	if (!t->has_statistics)
		trial_add(t, SEVERITY_PROBLEM, "commands", c->client,
				  "Run the trial again, when Redis answers its INFO.",
				  "kvd lacks a command that was watched. Its name is not shown, because it may be a secret");
	else if (t->for_launcher)
		trial_add(t, SEVERITY_UNCHECKED, "commands", c->client,
				  "kvd-redis-server applies rename-command. Try these requests yourself.",
				  "requests with a renamed command");
	else
		trial_add(t, SEVERITY_PROBLEM, "commands", c->client,
				  "Send its original name, and restrict it by permissions (doc/users.md).",
				  "a client sends a command that Redis has renamed");
}

static void
report_missing(Trial *t, const TrialCommand *c, const char *uptime)
{
	char name[TRIAL_NAME_MAX], calls[COUNT_TEXT];

	trial_command_text(c->key, name);
	count_text(c->calls, calls, sizeof calls);
	trial_add(t, SEVERITY_PROBLEM, "commands", NULL, MISSING_FIX,
			  "kvd has no command %s. Redis has run it %s time%s%s%s%s", name, calls,
			  c->calls == 1 ? "" : "s", uptime, c->watched > 0 ? ", lately for " : "", c->client);
}

/* Reports that the parameters of CONFIG SET are unchecked, because MONITOR leaves out administrative commands. */
static void
report_config_set(Trial *t, const char *uptime)
{
	const TrialCommand *c = key_table_find(&t->commands, slice_str("config|set"));
	const char *counted = "it";
	char calls[COUNT_TEXT];

	/* Redis 6 counts no subcommands. */
	if (c == NULL || c->calls == 0) {
		c = key_table_find(&t->commands, slice_str("config"));
		counted = "CONFIG with any subcommand";
	}
	if (c == NULL || c->calls == 0)
		return;
	count_text(c->calls, calls, sizeof calls);
	trial_add(t, SEVERITY_UNCHECKED, "commands", NULL,
			  t->for_launcher
				  ? "If a program sends it, compare its parameters with doc/reference/redis-server.md."
				  : "If a program sends it, compare its parameters with doc/reference/server.md. kvd "
					"refuses most of them, such as appendonly.",
			  "the parameters of CONFIG SET, which MONITOR does not show. Redis has run %s %s time%s%s",
			  counted, calls, c->calls == 1 ? "" : "s", uptime);
}

/* Reports the command if it is in `habits`. Returns true if nothing more is to be said about it. */
static bool
report_habit(Trial *t, const TrialCommand *c, const char *name)
{
	for (const Habit *h = habits; h < habits + sizeof habits / sizeof *habits; h++) {
		const char *text = t->for_launcher ? h->under_launcher : h->in_cluster;

		if (!slice_eq(c->key, slice_str(h->command)))
			continue;
		if (text != NULL)
			trial_add(t, SEVERITY_ADVICE, "commands", NULL, h->fix, "Redis has run %s: %s", name, text);
		return text != NULL || t->for_launcher;
	}
	return false;
}

Status
trial_report_commands(Trial *t)
{
	char uptime[48], name[TRIAL_NAME_MAX], others[DOCTOR_TEXT / 2] = "";

	KV_TRY(ask_for_uptime(t, uptime, sizeof uptime));
	report_config_set(t, uptime);
	for (size_t i = 0; i < t->commands.n; i++) {
		const TrialCommand *c = key_table_at(&t->commands, i);
		size_t len = strlen(others);

		t->commands_checked += c->calls + c->watched > 0;
		trial_command_text(c->key, name);
		if (c->calls + c->watched == 0 || report_habit(t, c, name) || c->in_kvd)
			continue;
		if (is_of_operators(c->key))
			(void) snprintf(others + len, sizeof others - len, "%s%s", len > 0 ? ", " : "", name);
		else if (c->in_statistics)
			report_missing(t, c, uptime);
		else
			report_unlisted(t, c);
	}
	if (others[0] != '\0')
		trial_add(t, SEVERITY_ADVICE, "commands", NULL, "",
				  "kvd lacks these commands, which come from replicas, Sentinel and operators: %s", others);
	return ST_OK;
}
