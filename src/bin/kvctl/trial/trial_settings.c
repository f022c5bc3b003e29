/*
 * trial_settings.c - kvctl trial: the settings of Redis that need a step of the operator, or that kvd cannot follow.
 *
 * A trial finds what would break if kvd replaced a Redis (trial.h). This file reads Redis' configuration with CONFIG
 * GET and INFO, such as its eviction policy, notifications and replicas, and reports each obstacle with a fix.
 *
 * The result depends on what the user will switch to (--for). kvd-redis-server translates most lines of redis.conf,
 * the *directives*, but does not start with those in the table below. A kvd cluster reads no redis.conf, so its
 * operator has to set up the equivalents.
 */
#include "common/redis_advice.h"
#include "common/redis_events.h"
#include "common/slice_take.h"
#include "trial.h"

#define SETTING_TEXT 64

/* A directive with which kvd-redis-server does not start, unless its value is empty or harmless. */
typedef struct Refused {
	const char *name, *harmless;
	/* True if the directive matters only when tls-port is set. */
	bool is_of_tls;
	const char *fix;
} Refused;

static const Refused refused[] = {
	{ "replicaof", "", false, ADVICE_REPLICAOF },
	{ "min-replicas-to-write", "0", false, ADVICE_MIN_REPLICAS },
	{ "preload-file", "", false, ADVICE_PRELOAD },
	{ "tls-auth-clients-user", "off", true, ADVICE_TLS_USER },
	{ "tls-ca-cert-dir", "", true, ADVICE_TLS_CA_DIR },
	{ "tls-key-file-pass", "", true, ADVICE_TLS_PASSPHRASE },
	{ "tls-ciphers", "", true, ADVICE_TLS_CIPHERS },
	{ "tls-ciphersuites", "", true, ADVICE_TLS_CIPHERS },
};

/* Reads a setting with CONFIG GET. `out` is empty if Redis lacks the setting, or refuses to tell it. */
static Status
ask_for_setting(Trial *t, const char *name, char out[SETTING_TEXT])
{
	char request[SETTING_TEXT];
	RedisValue key, v;
	Slice pair;

	(void) snprintf(request, sizeof request, "CONFIG GET %s", name);
	KV_TRY(trial_ask(t, request, "settings", "notifications and the other settings", &v, &pair));
	out[0] = '\0';
	if (redis_take(&pair, &key) == ST_OK && redis_take(&pair, &v) == ST_OK && v.text.len > 0)
		(void) snprintf(out, SETTING_TEXT, "%.*s", (int) v.text.len, (const char *) v.text.data);
	return ST_OK;
}

static bool
is_set(const char *value, const char *harmless)
{
	return value[0] != '\0' && strcmp(value, harmless) != 0;
}

static Status
check_directives(Trial *t)
{
	char tls_port[SETTING_TEXT], value[SETTING_TEXT];

	KV_TRY(ask_for_setting(t, "tls-port", tls_port));
	for (const Refused *r = refused; r < refused + sizeof refused / sizeof *refused; r++) {
		KV_TRY(ask_for_setting(t, r->name, value));
		if (is_set(value, r->harmless) && (!r->is_of_tls || is_set(tls_port, "0")))
			trial_add(t, SEVERITY_PROBLEM, "settings", NULL, r->fix,
					  "kvd-redis-server does not start with the directive %s", r->name);
	}
	KV_TRY(ask_for_setting(t, "locale-collate", value));
	if (is_set(value, "C") && is_set(value, "POSIX") && is_set(value, "C.UTF-8"))
		trial_add(t, SEVERITY_PROBLEM, "settings", NULL, ADVICE_COLLATE,
				  "kvd-redis-server does not start with the directive locale-collate");
	return ST_OK;
}

/* Reads maxmemory and maxmemory-policy. Hosted services deny CONFIG, but INFO has both too. */
static Status
ask_for_eviction(Trial *t, Slice info, char limit[SETTING_TEXT], char policy[SETTING_TEXT])
{
	Slice bytes = trial_info_field(info, "maxmemory:"), name = trial_info_field(info, "maxmemory_policy:");
	char told_limit[SETTING_TEXT], told_policy[SETTING_TEXT];

	(void) snprintf(limit, SETTING_TEXT, "%.*s", (int) bytes.len, (const char *) bytes.data);
	(void) snprintf(policy, SETTING_TEXT, "%.*s", (int) name.len, (const char *) name.data);
	KV_TRY(ask_for_setting(t, "maxmemory", told_limit));
	KV_TRY(ask_for_setting(t, "maxmemory-policy", told_policy));
	if (told_limit[0] != '\0' && told_policy[0] != '\0') {
		memcpy(limit, told_limit, SETTING_TEXT);
		memcpy(policy, told_policy, SETTING_TEXT);
	}
	return ST_OK;
}

static Status
check_eviction(Trial *t, Slice info)
{
	char limit[SETTING_TEXT], policy[SETTING_TEXT], fix[256];
	bool evicts_any;

	KV_TRY(ask_for_eviction(t, info, limit, policy));
	evicts_any = slice_has_prefix(slice_str(policy), slice_str("allkeys"));
	if (!is_set(limit, "0") || !is_set(policy, "noeviction") || (evicts_any && t->for_launcher))
		return ST_OK;
	(void) snprintf(fix, sizeof fix, "%s (doc/caches.md): kvctl %slimit set %s --cache %sB",
					evicts_any ? "Make a cache of each database in use" : ADVICE_POLICY " Make a cache",
					t->for_launcher ? "-D kvd-data " : "", evicts_any ? "--database 0" : "PREFIX", limit);
	trial_add(t, SEVERITY_WARNING, "settings", NULL, fix,
			  "Redis evicts keys (%s), and kvd evicts only from caches", policy);
	return ST_OK;
}

static Status
check_notifications(Trial *t)
{
	char events[SETTING_TEXT], words[REDIS_EVENTS_TEXT], fix[256];

	KV_TRY(ask_for_setting(t, "notify-keyspace-events", events));
	redis_events_words(events, words);
	(void) snprintf(fix, sizeof fix, "Turn them on: kvctl config set --all notify_keyspace_events '%s'",
					words);
	if (words[0] != '\0' && !t->for_launcher)
		trial_add(t, SEVERITY_WARNING, "settings", NULL, fix,
				  "Redis sends keyspace notifications, and a new kvd sends none");
	if (strpbrk(events, REDIS_EVENTS_UNSENT) != NULL)
		trial_add(t, t->for_launcher ? SEVERITY_PROBLEM : SEVERITY_WARNING, "settings", NULL,
				  "Make sure that no program waits for them, and remove those letters.",
				  "kvd sends no events for the letters m, o and c of notify-keyspace-events");
	return ST_OK;
}

/*
 * Reports replicas and append-only files. A replica's line in INFO is "slave0:ip=10.0.0.7,port=6379,...". One without a
 * port is a tool, such as this trial.
 */
static void
check_copies(Trial *t, Slice info)
{
	bool has_log = slice_eq(trial_info_field(info, "aof_enabled:"), slice_str("1"));
	int replicas = 0;

	while (info.len > 0) {
		Slice line = slice_take_until(&info, '\n');

		replicas += slice_has_prefix(slice_take_until(&line, ','), slice_str("slave")) &&
					slice_has_prefix(line, slice_str("port=")) &&
					!slice_has_prefix(line, slice_str("port=0,"));
	}
	if (replicas > 0)
		trial_add(
			t, SEVERITY_WARNING, "settings", NULL, TRIAL_REPLICA_FIX,
			"Redis has %d replica%s. kvd feeds none, so replication will stop, and they will serve old data",
			replicas, replicas == 1 ? "" : "s");
	if (has_log && t->for_launcher)
		trial_add(t, SEVERITY_ADVICE, "settings", NULL,
				  "Let a backup send BGREWRITEAOF first, and wait for its end.",
				  "kvd rewrites the append-only files instead of appending, so a copy lacks the last seconds "
				  "or minutes, and at most about an hour");
	else if (has_log)
		trial_add(t, SEVERITY_ADVICE, "settings", NULL, TRIAL_BACKUP_FIX,
				  "a cluster writes no append-only files, so a backup that copies them will get old data");
}

/*
 * Reports other modules than JSON only as advice, because Redis 8 loads some by default. Other steps find their
 * commands and keys.
 */
static Status
check_modules(Trial *t)
{
	Slice modules = { 0 }, module;
	size_t others = 0;
	RedisValue v;

	KV_TRY(trial_ask(t, "MODULE LIST", "settings", "the modules", &v, &modules));
	while (v.kind == REDIS_ARRAY && redis_take_whole(&modules, &module) == ST_OK)
		others += !word_is(source_field(module, "name"), "rejson") &&
				  !word_is(source_field(module, "name"), "json") &&
				  !word_is(source_field(module, "name"), "lua");
	if (others > 0)
		trial_add(t, SEVERITY_ADVICE, "settings", NULL,
				  t->for_launcher ? "If loadmodule names one: " ADVICE_MODULES
								  : "kvd has only JSON. That matters if a program uses another module.",
				  "Redis has loaded %zu module%s that kvd lacks", others, others == 1 ? "" : "s");
	return ST_OK;
}

/* Checks Redis' INFO for Redis Cluster, replication, eviction, and high databases in lines such as "db3:keys=1,...". */
static Status
check_info(Trial *t)
{
	RedisValue v;

	KV_TRY(trial_ask(t, "INFO", "settings", "the databases, and Redis Cluster", &v, NULL));
	if (slice_eq(trial_info_field(v.text, "cluster_enabled:"), slice_str("1")))
		trial_add(t, t->for_launcher ? SEVERITY_PROBLEM : SEVERITY_WARNING, "settings", NULL, ADVICE_CLUSTER,
				  "this is one node of a Redis Cluster, so the trial sees only its keys and requests");
	if (slice_eq(trial_info_field(v.text, "role:"), slice_str("slave")))
		trial_add(t, SEVERITY_UNCHECKED, "commands", NULL, "Run a trial of the master, too.",
				  "what clients send to the master: this server is a replica");
	check_copies(t, v.text);
	for (Slice rest = v.text; rest.len > 0;) {
		Slice line = slice_take_until(&rest, '\n'), name = slice_take_until(&line, ':');
		uint64_t database;

		if (slice_has_prefix(name, slice_str("db")) && integer_parse_u64(slice_after(name, 2), &database))
			t->high_databases |= database >= DATABASES;
	}
	return check_eviction(t, v.text);
}

Status
trial_check_settings(Trial *t)
{
	char appendfsync[SETTING_TEXT], databases[SETTING_TEXT];
	uint64_t n;

	KV_TRY(ask_for_setting(t, "appendfsync", appendfsync));
	t->always_syncs = strcmp(appendfsync, "always") == 0;
	KV_TRY(ask_for_setting(t, "databases", databases));
	t->many_databases = integer_parse_u64(slice_str(databases), &n) && n > DATABASES;
	KV_TRY(check_info(t));
	KV_TRY(check_notifications(t));
	/* CONFIG GET cannot tell Redis' default from a line of redis.conf. */
	if (t->for_launcher && !t->always_syncs)
		trial_add(t, SEVERITY_ADVICE, "settings", NULL,
				  "To keep Redis' speed, add appendfsync everysec to redis.conf.",
				  "each write waits for the disk, unless redis.conf has a line appendfsync or appendonly no");
	if (t->for_launcher)
		KV_TRY(check_directives(t));
	KV_TRY(trial_check_users(t));
	return check_modules(t);
}

void
trial_report_databases(Trial *t)
{
	if (t->high_databases)
		trial_add(t, SEVERITY_PROBLEM, "settings", NULL,
				  "Give its programs a lower number, and copy it with kvctl import --database N --into M.",
				  "a database above %d is in use, and kvd has only the databases 0 to %d", DATABASES - 1,
				  DATABASES - 1);
	else if (t->many_databases)
		trial_add(t, SEVERITY_WARNING, "settings", NULL, "Make sure that no program selects a higher one.",
				  "Redis has more databases than kvd, whose SELECT takes 0 to %d. The others are empty now",
				  DATABASES - 1);
}
