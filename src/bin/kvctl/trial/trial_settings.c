/*
 * trial_settings.c - kvctl trial: the settings of Redis that need a step of the operator, or that kvd cannot follow.
 *
 * kvd-redis-server translates most directives, and refuses a few. A cluster reads none of them.
 */
#include "common/redis_advice.h"
#include "common/slice_take.h"
#include "trial.h"

#define SETTING_TEXT 64

/* A directive with which kvd-redis-server does not start, unless its value is empty or harmless. */
typedef struct Refused {
	const char *name, *harmless;
	bool is_of_tls; /* it counts only with a tls-port */
	const char *fix;
} Refused;

static const Refused refused[] = {
	{ "replicaof", "", false, ADVICE_REPLICAOF },
	{ "min-replicas-to-write", "0", false, ADVICE_MIN_REPLICAS },
	{ "aclfile", "", false, ADVICE_ACLFILE },
	{ "tls-auth-clients-user", "off", true, ADVICE_TLS_USER },
	{ "tls-ca-cert-dir", "", true, ADVICE_TLS_CA_DIR },
	{ "tls-key-file-pass", "", true, ADVICE_TLS_PASSPHRASE },
	{ "tls-ciphers", "", true, ADVICE_TLS_CIPHERS },
	{ "tls-ciphersuites", "", true, ADVICE_TLS_CIPHERS },
};

/* The value is empty if Redis lacks the setting, or refuses to tell it. */
static Status
ask_for_setting(Trial *t, const char *name, char out[SETTING_TEXT])
{
	char request[SETTING_TEXT];
	RedisValue key, v;
	Slice pair;

	(void) snprintf(request, sizeof request, "CONFIG GET %s", name);
	KV_TRY(trial_ask(t, request, "settings", "eviction, notifications and the other settings", &v, &pair));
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
	return ST_OK;
}

static Status
check_eviction(Trial *t)
{
	char limit[SETTING_TEXT], policy[SETTING_TEXT], fix[256];
	bool evicts_any;

	KV_TRY(ask_for_setting(t, "maxmemory", limit));
	KV_TRY(ask_for_setting(t, "maxmemory-policy", policy));
	evicts_any = slice_has_prefix(slice_str(policy), slice_str("allkeys"));
	if (!is_set(limit, "0") || !is_set(policy, "noeviction") || (evicts_any && t->for_launcher))
		return ST_OK;
	(void) snprintf(fix, sizeof fix, "%sMake a cache (doc/caches.md): kvctl limit set %s --cache %s",
					evicts_any ? "" : ADVICE_POLICY " ", evicts_any ? "--database 0" : "PREFIX", limit);
	trial_add(t, SEVERITY_WARNING, "settings", NULL, fix,
			  "Redis evicts keys (%s), and kvd evicts only from caches", policy);
	return ST_OK;
}

static Status
check_notifications(Trial *t)
{
	char events[SETTING_TEXT], fix[256];

	KV_TRY(ask_for_setting(t, "notify-keyspace-events", events));
	(void) snprintf(fix, sizeof fix, "Turn them on: kvctl config set --all notify_keyspace_events '%s'",
					events);
	if (events[0] != '\0')
		trial_add(t, SEVERITY_WARNING, "settings", NULL, fix,
				  "Redis sends keyspace notifications, and a new kvd sends none");
	return ST_OK;
}

/* Redis 8 loads modules by default. Their commands and keys are findings of the other steps. */
static Status
check_modules(Trial *t)
{
	RedisValue v;

	KV_TRY(trial_ask(t, "MODULE LIST", "settings", "the modules", &v, NULL));
	if (v.count > 0)
		trial_add(t, SEVERITY_ADVICE, "settings", NULL,
				  t->for_launcher ? "If loadmodule names one: " ADVICE_MODULES
								  : "kvd has no modules. That matters only if a program uses one.",
				  "Redis has loaded %zu module%s", v.count, v.count == 1 ? "" : "s");
	return ST_OK;
}

/* A line of the section keyspace is "db3:keys=1,...". */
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
	while (v.text.len > 0) {
		Slice line = slice_take_until(&v.text, '\n'), name = slice_take_until(&line, ':');
		uint64_t database;

		if (slice_has_prefix(name, slice_str("db")) && integer_parse_u64(slice_after(name, 2), &database))
			t->high_databases |= database >= DATABASES;
	}
	return ST_OK;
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
	KV_TRY(check_eviction(t));
	KV_TRY(t->for_launcher ? check_directives(t) : check_notifications(t));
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
