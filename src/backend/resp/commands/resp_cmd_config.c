/*
 * resp_cmd_config.c - CONFIG GET and SET, with the names of Redis' parameters.
 *
 * Libraries and tools read and set Redis' parameters, but kvd has settings of its own, which kvctl changes. So a table
 * maps each name to a fixed answer, a computed one, or the setting that means the same. Some of those settings can be
 * changed here, for the whole cluster. Setting a parameter to the value that it has already succeeds, too.
 *
 * The *launcher*, kvd-redis-server, starts kvd from a redis.conf. If there is one, it is in charge of that file's other
 * directives: it publishes their values for CONFIG GET, and CONFIG SET is passed on to it.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backend/audit.h"
#include "backend/users.h"
#include "common/address_secret.h"
#include "common/config.h"
#include "common/config_units.h"
#include "common/duration.h"
#include "common/integer.h"
#include "ipc/nodestate.h"
#include "port/child.h"
#include "resp_answer.h"
#include "resp_cmd_setting.h"
#include "resp_commands.h"
#include "resp_permissions.h"
#include "launcher/resp_encodings.h"
#include "pubsub/resp_keyspace.h"
#include "launcher/resp_launcher.h"
#include "syntax/resp_match.h"
#include "stats/resp_stats.h"
#include "syntax/resp_word.h"
#include "storage/size_limit.h"
#include "storage/wal_defer.h"

#define VALUE_MAX 4096
#define MAKE_A_CACHE "; to evict keys, make a prefix or a database a cache with kvctl limit set"

/* A parameter of Redis. Its value is `text`, or what a function gives, or a setting of kvd in units of `unit`. */
typedef struct Parameter {
	const char *name;
	const char *text;
	const char *(*tell)(char room[VALUE_MAX]);
	const char *(*tell_client)(const RespClient *k);
	const int64_t *number;
	int64_t unit;
	/* The setting of kvd that CONFIG SET changes, or NULL if the parameter cannot be changed in that way. */
	const char *setting;
	/* Advice that is appended to the refusal of CONFIG SET, or NULL. */
	const char *instead;
	/* True if any value is accepted and ignored with the setting redis_only. */
	bool is_not_needed;
	/* Every user may read the parameter, because libraries ask for it at their start, and it reveals nothing. */
	bool is_public;
} Parameter;

static const char *
tell_bind(char room[VALUE_MAX])
{
	snprintf(room, VALUE_MAX, "%s", config.listen_addresses);
	for (char *comma = room; (comma = strchr(comma, ',')) != NULL;)
		*comma = ' ';
	return room;
}

static const char *
tell_cluster(char room[VALUE_MAX])
{
	snprintf(room, VALUE_MAX, "%s", resp_has_slots() ? "yes" : "no");
	return room;
}

/*
 * Returns the value of Redis' parameter `dir`. That is the working directory, since all processes of a node work in the
 * data directory.
 */
static const char *
tell_dir(char room[VALUE_MAX])
{
	return child_enter_dir(".", room, VALUE_MAX) == ST_OK ? room : ".";
}

static const char *
tell_port(char room[VALUE_MAX])
{
	snprintf(room, VALUE_MAX, "%u", nodestate()->port);
	return room;
}

static const char *
tell_socket(char room[VALUE_MAX])
{
	snprintf(room, VALUE_MAX, "%s", config.redis_only ? config.unix_socket_redis : config.unix_socket);
	return room;
}

/*
 * Returns the value of Redis' parameter maxmemory: the size of the cache of database 0, or 0. A data directory of
 * kvd-redis-server has a cache of the same size in each database.
 */
static const char *
tell_maxmemory(char room[VALUE_MAX])
{
	const SizeLimit *l =
		config.redis_only ? size_limits_find(size_limits(), KEYSPACE_USER, slice_str("")) : NULL;

	snprintf(room, VALUE_MAX, "%llu",
			 l != NULL && l->kind == LIMIT_CACHE ? (unsigned long long) l->bytes : 0);
	return room;
}

static const char *
tell_read_only(const RespClient *k)
{
	return route_forwards(&k->router, false) ? "no" : "yes";
}

static const Parameter parameters[] = {
	{ .name = "aclfile", .text = "" },
	{ .name = "activedefrag", .text = "no" },
	{ .name = "appendfsync", .text = "always", .is_not_needed = true, .is_public = true },
	{ .name = "appendonly", .text = "yes", .is_not_needed = true, .is_public = true },
	{ .name = "availability-zone",
	  .text = config.availability_zone,
	  .instead = "; use kvctl config set availability_zone" },
	{ .name = "bind", .tell = tell_bind },
	{ .name = "cluster-enabled", .tell = tell_cluster, .is_public = true },
	{ .name = "cluster-require-full-coverage", .text = "no", .is_public = true },
	{ .name = "databases", .text = "16", .is_public = true },
	{ .name = "dir", .tell = tell_dir },
	{ .name = "enable-debug-command", .text = "no" },
	{ .name = "enable-module-command", .text = "no" },
	{ .name = "latency-monitor-threshold",
	  .number = &config.latency_event_time,
	  .unit = 1,
	  .setting = "latency_event_time" },
	{ .name = "logfile", .text = config.log_file },
	{ .name = "maxclients", .number = &config.max_connections, .unit = 1 },
	{ .name = "maxmemory", .tell = tell_maxmemory, .instead = MAKE_A_CACHE, .is_public = true },
	{ .name = "maxmemory-clients", .text = "0", .is_public = true },
	{ .name = "maxmemory-policy",
	  .tell_client = resp_eviction_policy,
	  .instead = MAKE_A_CACHE,
	  .is_public = true },
	{ .name = "notify-keyspace-events",
	  .number = &config.notify_keyspace_events,
	  .setting = "notify_keyspace_events",
	  .is_public = true },
	{ .name = "port", .tell = tell_port },
	{ .name = "proto-max-bulk-len",
	  .number = &config.max_value_size,
	  .unit = 1,
	  .setting = "max_value_size",
	  .is_public = true },
	{ .name = "replica-read-only", .tell_client = tell_read_only, .is_public = true },
	{ .name = "requirepass", .text = "", .instead = "; use kvctl user and kvctl auth" },
	{ .name = "save", .text = "", .is_not_needed = true, .is_public = true },
	{ .name = "slave-read-only", .tell_client = tell_read_only, .is_public = true },
	{ .name = "slowlog-log-slower-than",
	  .number = &config.slow_request_us,
	  .unit = 1,
	  .setting = "slow_request_us" },
	{ .name = "slowlog-max-len", .number = &config.slow_log_length, .unit = 1, .setting = "slow_log_length" },
	{ .name = "tcp-keepalive", .number = &config.tcp_keepalive, .unit = 1000, .setting = "tcp_keepalive" },
	{ .name = "timeout",
	  .number = &config.idle_timeout,
	  .unit = 1000,
	  .setting = "idle_timeout",
	  .is_public = true },
	{ .name = "unixsocket", .tell = tell_socket },
};
#define PARAMETERS (sizeof parameters / sizeof *parameters)

/* Returns true for notify-keyspace-events, whose value is letters, whereas that of kvd's setting is words. */
static bool
is_about_notifications(const Parameter *p)
{
	return p->number == &config.notify_keyspace_events;
}

static const char *
value_of(const RespClient *k, const Parameter *p, char room[VALUE_MAX])
{
	if (p->tell_client != NULL)
		return p->tell_client(k);
	if (p->text != NULL)
		return p->text;
	if (p->tell != NULL)
		return p->tell(room);
	if (is_about_notifications(p))
		resp_keyspace_letters(*p->number, room);
	else
		snprintf(room, VALUE_MAX, "%" PRId64, *p->number / p->unit + (*p->number % p->unit > 0));
	return room;
}

/*
 * Returns the name of the i-th parameter, or NULL after the last one. Those in `parameters` come before those of
 * encodings.
 */
static const char *
name_at(size_t i)
{
	return i < PARAMETERS ? parameters[i].name : resp_encoding_name(i - PARAMETERS);
}

/* Returns the index of a parameter for name_at(). For an unknown name, that is the index after the last one. */
static size_t
place_of(Slice name)
{
	size_t i = 0;

	while (name_at(i) != NULL && !resp_is_word(name, name_at(i)))
		i++;
	return i;
}

/*
 * Returns true if kvd-redis-server, and not this server, is in charge of the parameter. It also publishes the first
 * values of the encodings, but the server changes those.
 */
static bool
is_launchers(const LauncherPairs *directives, Slice name)
{
	size_t at = place_of(name);

	if (name_at(at) == NULL)
		return launcher != NULL;
	return at < PARAMETERS && launcher_pairs_find(directives, name) != NULL;
}

/*
 * Returns true if CONFIG GET asks for the parameter `own`. *name is the name for the answer: as the client wrote it, or
 * `own` if a pattern has matched.
 */
static bool
asked_for(const char *own, const RespRequest *r, Slice *name)
{
	for (int i = 2; i < r->n; i++) {
		bool word = resp_is_word(r->arg[i], own);

		*name = word ? r->arg[i] : slice_str(own);
		if (word || resp_match(r->arg[i], *name))
			return true;
	}
	return false;
}

static Status
put_pair(RespClient *k, Slice name, const char *value, size_t *n)
{
	++*n;
	KV_TRY(resp_bulk(k, name));
	return resp_text(k, value);
}

static bool
is_public(Slice name)
{
	size_t at = place_of(name);

	return at < PARAMETERS && parameters[at].is_public;
}

/* Returns true if the request matches a parameter that is not public. `directives` are those of kvd-redis-server. */
static bool
asks_for_private(const RespRequest *r, const LauncherPairs *directives)
{
	const char *own, *value;
	Slice name;

	for (size_t i = 0; name_at(i) != NULL; i++)
		if (asked_for(name_at(i), r, &name) && !is_public(name))
			return true;
	for (size_t at = 0; launcher_pairs_next(directives, &at, &own, &value);)
		if (asked_for(own, r, &name) && !is_public(name))
			return true;
	return false;
}

Status
resp_check_config_get(const RespRequest *r)
{
	LauncherPairs directives;

	launcher_directives(&directives);
	return asks_for_private(r, &directives) ? permissions_command(ACCESS_MONITOR, r->command->name) : ST_OK;
}

static Status
cmd_config_get(RespClient *k, const RespRequest *r)
{
	Status st = resp_check_config_get(r);
	size_t out_start = k->client.out.len, n = 0;
	const char *own, *value;
	LauncherPairs directives;
	char room[VALUE_MAX];
	Slice name;

	if (st != ST_OK)
		return resp_refuse(k, st);
	launcher_directives(&directives);
	for (size_t i = 0; name_at(i) != NULL; i++) {
		if (!asked_for(name_at(i), r, &name) || is_launchers(&directives, name))
			continue;
		value =
			i < PARAMETERS ? value_of(k, &parameters[i], room) : resp_encoding_value(i - PARAMETERS, room);
		KV_TRY(put_pair(k, name, value, &n));
	}
	for (size_t at = 0; launcher_pairs_next(&directives, &at, &own, &value);)
		if (asked_for(own, r, &name) && is_launchers(&directives, name))
			KV_TRY(put_pair(k, name, value, &n));
	return resp_begin_before(k, out_start, resp_map, n);
}

/* Parses a parameter's value into *n, in the unit of kvd's setting. A bare number has the unit that it has in Redis. */
static Status
read_number(const Parameter *p, Slice value, int64_t *n)
{
	unsigned rules = DURATION_WHOLE_MS | (p->unit == 1000 ? DURATION_BARE_SECONDS : 0);
	bool in_us = p->number == &config.slow_request_us;
	ConfigItem setting;
	uint64_t ms;

	config_item(config_find(p->setting), &setting);
	if (strcmp(setting.unit, "B") == 0)
		return resp_parameter_bytes(value, n);
	if (strcmp(setting.unit, "ms") != 0 && (!in_us || integer_parse(value, n)))
		return integer_parse(value, n) && *n >= 0
				   ? ST_OK
				   : status_fail(ST_BAD_REQUEST, "argument must be a number that is not negative");
	if (duration_parse(value, rules, &ms) != ST_OK)
		return ST_BAD_REQUEST;
	*n = in_us ? (int64_t) min_u64(ms, INT64_MAX / 1000) * 1000 : (int64_t) ms;
	return ST_OK;
}

/*
 * Accepts the policy noeviction, which job queues set at their start, unless the whole database is a cache. It is the
 * policy of all keys outside of caches.
 */
static Status
check_no_eviction(const RespClient *k)
{
	const SizeLimit *all;

	(void) permissions_refresh();
	all = size_limits_find(size_limits(), resp_space(k->database), slice_str(""));
	if (all == NULL || all->kind != LIMIT_CACHE)
		return ST_OK;
	if (size_limit_spans_databases(all))
		return status_fail(ST_BAD_REQUEST,
						   "all databases are one cache; kvctl limit remove --database all changes that");
	return status_fail(ST_BAD_REQUEST,
					   "this whole database is a cache; kvctl limit remove --database %d changes that",
					   k->database);
}

static bool
has_value(const RespClient *k, const Parameter *p, Slice value)
{
	char room[VALUE_MAX];
	Slice present = slice_str(value_of(k, p, room));
	int64_t wanted, bytes;

	/* requirepass is shown as empty even if there is a password, so its shown value cannot be compared. */
	if (strcmp(p->name, "requirepass") == 0)
		return value.len == 0 && !k->client.read.is_open && users_mode() == USER_MODE_OPEN;
	if (p->tell == tell_maxmemory)
		return resp_parameter_bytes(value, &wanted) == ST_OK && integer_parse(present, &bytes) &&
			   wanted == bytes;
	return slice_eq(value, present);
}

/* `is_present` says that this node has the value already. The other nodes may still lack it. */
static Status
set_setting(RespClient *k, const char *name, const char *value, bool is_present, bool only_check)
{
	if (is_present && !op_cluster_has_settings())
		return ST_OK;
	if (only_check) {
		KV_TRY(config_check(name, value));
		return is_present ? ST_OK : op_config_check_command_line(name);
	}
	return op_cluster_has_settings() ? resp_set_for_cluster(k, name, value) : op_config_set(name, value);
}

/*
 * Sets a parameter, or with only_check only checks the value. Returns BAD_REQUEST with the reason if it is refused. The
 * present value is always accepted.
 */
static Status
set_parameter(RespClient *k, const Parameter *p, Slice value, bool only_check)
{
	char text[VALUE_MAX + 4], room[CONFIG_TEXT_MAX];
	int64_t n = 0;

	if (is_about_notifications(p)) {
		KV_TRY(resp_keyspace_words(value, &n, text));
		return set_setting(k, p->setting, text, n == *p->number, only_check);
	}
	if ((p->setting == NULL && has_value(k, p, value)) || (config.redis_only && p->is_not_needed))
		return ST_OK;
	if (p->tell_client == resp_eviction_policy && resp_is_word(value, "noeviction"))
		return check_no_eviction(k);
	if (p->setting == NULL)
		return status_fail(ST_BAD_REQUEST, "can't set immutable config%s",
						   p->instead != NULL ? p->instead : "");
	if (p->number == &config.slow_request_us && integer_parse(value, &n) && n < 0)
		n = -1;
	else
		KV_TRY(read_number(p, value, &n));
	snprintf(text, sizeof text, "%lld", (long long) n);
	return set_setting(k, p->setting, config_with_unit(p->setting, text, room), n == *p->number, only_check);
}

static Status
set_pair(RespClient *k, const RespRequest *r, int i, size_t at, bool only_check)
{
	for (int before = 2; before < i; before += 2)
		if (resp_is_word(r->arg[before], name_at(at)))
			return status_fail(ST_BAD_REQUEST, "duplicate parameter");
	return at < PARAMETERS ? set_parameter(k, &parameters[at], r->arg[i + 1], only_check)
						   : resp_encoding_set(at - PARAMETERS, r->arg[i + 1], only_check);
}

/*
 * Sets or checks those pairs of CONFIG SET for which this server is in charge. Sets *refused if it has answered an
 * error.
 */
static Status
set_own_pairs(RespClient *k, const RespRequest *r, const LauncherPairs *directives, bool only_check,
			  bool *refused)
{
	*refused = true;
	for (int i = 2; i < r->n; i += 2) {
		size_t at = place_of(r->arg[i]);
		Status st;

		if (is_launchers(directives, r->arg[i]))
			continue;
		if (name_at(at) == NULL) {
			(void) address_hide_in_status(status_fail(ST_BAD_SETTING, "%.*s", RESP_SHOWN(r->arg[i])));
			return resp_error(k, "ERR Unknown option or number of arguments for CONFIG SET - '%s'",
							  status_detail());
		}
		st = address_hide_in_status(set_pair(k, r, i, at, only_check));
		if (st != ST_OK && !only_check && i > 2)
			st = status_prefix(ST_OUTCOME_UNKNOWN, "the parameters before %s are set", name_at(at));
		if (st == ST_OUTCOME_UNKNOWN || st == ST_NOT_LEADER)
			return resp_refuse(k, st);
		if (st != ST_OK)
			return resp_error(k, "ERR CONFIG SET failed (possibly related to argument '%s') - %s",
							  name_at(at), status_detail());
	}
	*refused = false;
	return ST_OK;
}

/*
 * Sends kvd-redis-server the pairs for which it is in charge. They go in one request, so that maxmemory is never
 * applied without its policy.
 */
static Status
set_launchers_pairs(const RespRequest *r, const LauncherPairs *directives, char answer[LAUNCHER_ANSWER_MAX])
{
	ARRAY_OF(Slice) words = { 0 };
	Status st = buf_append(&words.buf, (Slice[]){ slice_str("CONFIG") }, sizeof(Slice));

	for (int i = 2; i < r->n && st == ST_OK; i += 2)
		if (is_launchers(directives, r->arg[i]))
			st = buf_append(&words.buf, r->arg + i, 2 * sizeof(Slice));
	if (st == ST_OK && words.buf.len > sizeof(Slice))
		st = resp_launcher_ask(words.items, ARRAY_COUNT(words), answer);
	for (int i = 2; i < r->n; i += 2)
		if (is_launchers(directives, r->arg[i]))
			/* The audit line leaves out the value, which may be a password. */
			audit("config set", r->arg[i], st);
	buf_free(&words.buf);
	return st;
}

/* The first pass only checks, so that a wrong pair leaves all settings as they are. */
static Status
cmd_config_set(RespClient *k, const RespRequest *r)
{
	char answer[LAUNCHER_ANSWER_MAX] = "";
	LauncherPairs directives;
	bool refused;
	Status st;

	if (r->n % 2 != 0)
		return resp_error(k, "ERR syntax error");
	launcher_directives(&directives);
	KV_TRY(set_own_pairs(k, r, &directives, true, &refused));
	if (refused)
		return ST_OK;
	st = set_launchers_pairs(r, &directives, answer);
	if (st != ST_OK)
		return answer[0] != '\0' ? resp_error(k, "%s", answer) : resp_refuse(k, st);
	if (launcher != NULL && !wal_defers()) /* The setting appendfsync may just have become `always`. */
		wal_defer_settle();
	KV_TRY(set_own_pairs(k, r, &directives, false, &refused));
	return refused ? ST_OK : resp_ok(k);
}

static Status
cmd_config_resetstat(RespClient *k, const RespRequest *r)
{
	(void) r;
	resp_stats_reset();
	return resp_ok(k);
}

const RespCommand resp_config_commands[] = {
	{ "config", cmd_config_get, -2, RESP_ALONE | RESP_ADMIN | RESP_PARENT, ACCESS_MONITOR, RESP_NO_KEYS,
	  PROTO_CONFIG, "server", "", "Commands about settings." },
	{ "config|get", cmd_config_get, -3, RESP_ALONE | RESP_ADMIN, ACCESS_OWN, RESP_NO_KEYS, PROTO_CONFIG,
	  "server", "parameter [parameter ...]", "Returns settings under the names that Redis has." },
	{ "config|resetstat", cmd_config_resetstat, 2, RESP_GATEWAY_AMENDS | RESP_ALONE | RESP_ADMIN,
	  ACCESS_ADMIN, RESP_NO_KEYS, PROTO_CONFIG, "server", "",
	  "Resets the sections commandstats, latencystats and errorstats of INFO." },
	{ "config|set", cmd_config_set, -4, RESP_ALONE | RESP_ADMIN | RESP_BORROWS | RESP_AFTER_LOADING,
	  ACCESS_ADMIN, RESP_NO_KEYS, PROTO_CONFIG, "server", "parameter value [parameter value ...]",
	  "Changes settings under the names that Redis has." },
	{ 0 },
};
