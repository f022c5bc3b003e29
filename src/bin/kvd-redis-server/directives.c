/*
 * directives.c - the table of Redis' and Valkey's directives. A test compares the manual page with it.
 *
 * A name that is not in the table is refused, because it might restrict access.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "common/integer.h"
#include "common/sha256.h"
#include "launcher.h"

#define USERS_HELP "Use requirepass, and add other users with kvctl user add (doc/users.md)."

typedef enum Class { TRANSLATED, NOT_NEEDED, REFUSED } Class;

typedef struct Directive Directive;
struct Directive {
	const char *names; /* separated by spaces */
	Class class;
	bool is_list; /* it takes several values, which are joined by spaces */
	/* Checks v->text, and converts it. NULL: any text is right. */
	Status (*parse)(const Directive *d, Value *v);
	Value *value;
	const char *initial;
	const char *choices; /* separated by spaces */
	int64_t least, most; /* of a number; most 0: no bound */
	/* A setting that CONFIG SET can change, too. It gets the text; with a unit, the number up to `cap`. */
	const char *setting, *unit;
	int64_t cap;
	const char *harmless; /* the value with which a refused directive is not needed */
	const char *help;
};

Options options = { .not_needed = "" };

/* The place of a word among others, in any letter case; -1: it is not there. */
static int
place_in(const char *list, const char *word)
{
	for (int i = 0; *list != '\0'; i++) {
		size_t len = strcspn(list, " ");

		if (len == strlen(word) && strncasecmp(list, word, len) == 0)
			return i;
		list += len + (list[len] == ' ');
	}
	return -1;
}

/* ---- values */

static Status
parse_choice(const Directive *d, Value *v)
{
	v->number = place_in(d->choices, v->text);
	return v->number >= 0 ? ST_OK : status_fail(ST_USAGE, "the value has to be one of: %s", d->choices);
}

static Status
parse_number(const Directive *d, Value *v)
{
	if (integer_parse(slice_str(v->text), &v->number) && v->number >= d->least &&
		(d->most == 0 || v->number <= d->most))
		return ST_OK;
	return status_fail(ST_USAGE, "the value has to be a whole number from %" PRId64 " %s", d->least,
					   d->most != 0 ? text_of("to %" PRId64, d->most) : "on");
}

static Status
parse_size(const Directive *d, Value *v)
{
	static const uint64_t factors[] = { 1, 1000, 1 << 10, 1000000, 1 << 20, 1000000000, 1 << 30 };
	size_t digits = strspn(v->text, "0123456789");
	int unit = v->text[digits] == '\0' ? 0 : place_in("b k kb m mb g gb", v->text + digits);
	uint64_t n = 0;

	(void) d;
	if (unit < 0 || (digits > 0 && !integer_parse_u64(slice_of(v->text, digits), &n)) ||
		n > INT64_MAX / factors[unit])
		return status_fail(ST_USAGE,
						   "the value has to be a whole number, which k, kb, m, mb, g or gb may follow");
	v->number = (int64_t) (n * factors[unit]);
	return ST_OK;
}

/* A number, size or percentage that kvd does not use. */
static Status
parse_amount(const Directive *d, Value *v)
{
	const char *digits = v->text + (v->text[0] == '-');

	v->text = text_of("%.*s", (int) strcspn(digits, "%"), digits);
	return parse_size(d, v);
}

static Status
parse_mode(const Directive *d, Value *v)
{
	(void) d;
	v->number = strtol(v->text, NULL, 8);
	if (v->text[strspn(v->text, "01234567")] != '\0' || v->number > 0777)
		return status_fail(ST_USAGE, "the value has to be an octal mode such as 770");
	return ST_OK;
}

static Status
parse_file_name(const Directive *d, Value *v)
{
	(void) d;
	return strpbrk(v->text, "/\\\n") == NULL
			   ? ST_OK
			   : status_fail(ST_USAGE, "the value has to be a name without a path");
}

static Status
parse_save(const Directive *d, Value *v)
{
	Words w = { 0 };

	(void) d;
	KV_TRY(conf_split(v->text, &w));
	if (w.n == 1 && w.word[0][0] == '\0')
		return ST_OK;
	if (w.n % 2 != 0 || v->text[strspn(v->text, "0123456789 ")] != '\0')
		return status_fail(ST_USAGE, "the value has to be pairs of seconds and changes, or \"\"");
	return ST_OK;
}

static Status
parse_events(const Directive *d, Value *v)
{
	static const char letters[] = "KEg$lshzxetdnmA";
	static const char *const classes[] = { "keyspace", "keyevent", "generic", "string",  "list",
										   "set",      "hash",     "zset",    "expired", "evicted",
										   "stream",   "module",   "new",     "keymiss" };
	const char *given = strchr(v->text, 'A') != NULL ? text_of("%sg$lshzxetd", v->text) : v->text;

	(void) d;
	if (given[strspn(given, letters)] != '\0')
		return status_fail(ST_USAGE, "the value may have only the letters %s", letters);
	v->text = "";
	for (size_t i = 0; i < sizeof classes / sizeof *classes; i++)
		if (strchr(given, letters[i]) != NULL)
			v->text = text_of("%s%s%s", v->text, v->text[0] != '\0' ? "," : "", classes[i]);
	return ST_OK;
}

static Status
parse_tls_versions(const Directive *d, Value *v)
{
	bool has_older = v->text[0] == '\0' || place_in(v->text, "TLSv1.2") >= 0;

	(void) d;
	if (!has_older && place_in(v->text, "TLSv1.3") < 0)
		return status_fail(ST_USAGE, "kvd needs TLSv1.2 or TLSv1.3");
	v->text = has_older ? "1.2" : "1.3";
	return ST_OK;
}

static Status
parse_log_level(const Directive *d, Value *v)
{
	static const char *const levels[] = { "debug", "info", "log", "warning", "error" };

	KV_TRY(parse_choice(d, v));
	v->text = levels[v->number];
	return ST_OK;
}

static Status
parse_policy(const Directive *d, Value *v)
{
	KV_TRY(parse_choice(d, v));
	v->number = strncasecmp(v->text, "allkeys-", strlen("allkeys-")) == 0;
	return ST_OK;
}

/* Accepts only the line of CONFIG REWRITE that restricts nothing, and keeps its "nopass" or "#HASH". */
static Status
parse_user(const Directive *d, Value *v)
{
	const char *rules = "";
	Words w = { 0 };

	(void) d;
	KV_TRY(conf_split(v->text, &w));
	v->text = NULL;
	for (int i = 0; i < w.n; i++) {
		if (i > 0 && v->text == NULL && (w.word[i][0] == '#' || strcmp(w.word[i], "nopass") == 0))
			v->text = w.word[i];
		else if (i == 0 || place_in("sanitize-payload alldbs", w.word[i]) < 0)
			rules = text_of("%s %s", rules, w.word[i]);
	}
	if (v->text == NULL || strcmp(rules, " default on ~* &* +@all") != 0)
		return status_fail(ST_USAGE, "not supported. " USERS_HELP);
	return ST_OK;
}

/* At once, as Redis does: later relative paths start there. */
static Status
enter_dir(const Directive *d, Value *v)
{
	(void) d;
	return chdir(v->text) == 0 ? ST_OK : status_fail_errno(ST_USAGE, "cannot enter \"%s\"", v->text);
}

static Status
include(const Directive *d, Value *v)
{
	(void) d;
	return conf_include(v->text);
}

/* ---- the table */

#define INTO(field, text) TRANSLATED, .value = &options.field, .initial = (text)
#define CHOICE(list) .parse = parse_choice, .choices = (list)
#define YES_NO CHOICE("no yes")
#define NUMBER(from, to) .parse = parse_number, .least = (from), .most = (to)
#define SETTING(name, suffix, largest) .setting = (name), .unit = (suffix), .cap = (largest)

static const Directive directives[] = {
	{ "include", TRANSLATED, .parse = include, .help = "Reads a file, or all files that match a pattern." },
	{ "dir", TRANSLATED, .parse = enter_dir,
	  .help = "The folder of Redis' files, in which kvd makes its data directory." },
	{ "port", INTO(port, "6379"), NUMBER(0, 65535), .help = "The TCP port; 0 means none." },
	{ "bind", INTO(bind, "* -::*"), .is_list = true,
	  .help = "The addresses to listen on. One with a leading dash may be missing." },
	{ "protected-mode", INTO(protected_mode, "yes"), YES_NO,
	  .help = "Without a password, kvd listens only on the loopback addresses." },
	{ "requirepass", INTO(password, ""),
	  .help = "The password of the administrator named default; empty means none." },
	{ "user", INTO(default_user, NULL), .is_list = true, .parse = parse_user,
	  .help = "Only as CONFIG REWRITE writes it: default, with all rights and the password of requirepass." },
	{ "unixsocket", INTO(socket, ""), .help = "A socket for the Redis protocol." },
	{ "unixsocketperm", INTO(socket_mode, "0"), .parse = parse_mode, .help = "The mode of that socket." },
	{ "unixsocketgroup", INTO(socket_group, ""), .help = "The group of that socket." },
	{ "tls-port", INTO(tls_port, "0"), NUMBER(0, 65535), .help = "A port that accepts only TLS." },
	{ "tls-cert-file", INTO(tls_cert, ""), .help = "The server's certificate." },
	{ "tls-key-file", INTO(tls_key, ""), .help = "Its key, which only its owner may read." },
	{ "tls-ca-cert-file", INTO(tls_ca, ""), .help = "The CAs of the clients' certificates." },
	{ "tls-auth-clients", INTO(tls_auth_clients, "yes"), CHOICE("no yes optional"),
	  .help = "With yes, clients of tls-port need a certificate, in addition to any password." },
	{ "tls-protocols", INTO(tls_min_version, ""), .parse = parse_tls_versions,
	  .help = "Decides whether TLS 1.2 is accepted besides 1.3." },
	{ "maxmemory", INTO(maxmemory, "0"), .parse = parse_size,
	  .help = "With an allkeys policy, each database is a cache of this size on the disk." },
	{ "maxmemory-policy", INTO(policy, "noeviction"), .parse = parse_policy,
	  .choices = "noeviction allkeys-lru allkeys-lfu allkeys-lrm allkeys-random "
				 "volatile-lru volatile-lfu volatile-lrm volatile-random volatile-ttl",
	  .help = "With noeviction or a volatile policy, kvd evicts nothing." },
	{ "maxclients", INTO(maxclients, "10000"), NUMBER(1, 0), .help = "Sets max_connections, up to 65536." },
	{ "databases", INTO(databases, "16"), NUMBER(1, DATABASES),
	  .help = "There are always 16, and more are refused." },
	{ "notify-keyspace-events", INTO(events, ""), .parse = parse_events, .setting = "notify_keyspace_events",
	  .help = "Sets notify_keyspace_events." },
	{ "timeout", INTO(timeout, "0"), NUMBER(0, 0), SETTING("idle_timeout", "s", 86400),
	  .help = "Sets idle_timeout, up to a day." },
	{ "tcp-keepalive", INTO(keepalive, "300"), NUMBER(0, 0), SETTING("tcp_keepalive", "s", 32400),
	  .help = "Sets tcp_keepalive, up to 9 hours." },
	{ "slowlog-log-slower-than commandlog-execution-slower-than", INTO(slow_us, "10000"), NUMBER(-1, 0),
	  SETTING("slow_request_us", "", 86400000000), .help = "Sets slow_request_us." },
	{ "slowlog-max-len commandlog-slow-execution-max-len", INTO(slow_length, "128"), NUMBER(0, 0),
	  SETTING("slow_log_length", "", 1024), .help = "Sets slow_log_length, up to 1024." },
	{ "latency-monitor-threshold", INTO(latency, "0"), NUMBER(0, 0),
	  SETTING("latency_event_time", "ms", 86400000), .help = "Sets latency_event_time." },
	{ "proto-max-bulk-len", INTO(bulk_length, "512mb"), .parse = parse_size,
	  SETTING("max_value_size", "B", 16 * MB), .help = "Sets max_value_size, up to 16 MB." },
	{ "availability-zone", INTO(zone, ""), .setting = "availability_zone",
	  .help = "Sets availability_zone." },
	{ "daemonize", INTO(daemonize, "no"), YES_NO,
	  .help = "Continues in the background, once the server is ready." },
	{ "supervised", INTO(supervised, "no"), CHOICE("no auto systemd"),
	  .help = "Under systemd, any value but no overrides daemonize." },
	{ "pidfile", INTO(pidfile, ""), .help = "A file for the process id." },
	{ "logfile", INTO(logfile, ""),
	  .help = "The log; empty means standard output, or kvd-data.log in the background." },
	{ "loglevel", INTO(loglevel, "notice"), .parse = parse_log_level,
	  .choices = "debug verbose notice warning nothing", .help = "Sets log_level." },
	{ "appendonly", INTO(appendonly, "no"), YES_NO,
	  .help = "With yes, the first start imports the append-only files instead of the dump." },
	{ "dbfilename", INTO(dump_name, "dump.rdb"), .parse = parse_file_name, .help = "The name of the dump." },
	{ "appendfilename", INTO(append_name, "appendonly.aof"), .parse = parse_file_name,
	  .help = "The name of the append-only files." },
	{ "appenddirname", INTO(append_dir, "appendonlydir"), .parse = parse_file_name,
	  .help = "The name of their folder." },
	{ "kvd-skip-unsupported", INTO(skip_unsupported, "no"), YES_NO,
	  .help = "With yes, the import leaves out the keys that kvd cannot take. Redis has no such directive." },

	{ "save", NOT_NEEDED, .is_list = true, .parse = parse_save,
	  .help = "kvd always keeps its data, also with an empty value." },
	{ "appendfsync", NOT_NEEDED, CHOICE("always everysec no"), .help = "Each write waits for the disk." },
	{ "activedefrag activerehashing always-show-logo aof-disable-auto-gc aof-load-truncated "
	  "aof-rewrite-incremental-fsync aof-timestamp-enabled aof-use-rdb-preamble "
	  "cluster-allow-pubsubshard-when-down cluster-allow-reads-when-down cluster-allow-replica-migration "
	  "cluster-replica-no-failover cluster-require-full-coverage cluster-slave-no-failover "
	  "crash-log-enabled crash-memcheck-enabled disable-thp dual-channel-replication-enabled dynamic-hz "
	  "extended-redis-compatibility gopher-enabled hide-user-data-from-log import-mode "
	  "io-threads-do-reads jemalloc-bg-thread key-memory-histograms latency-tracking "
	  "lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del "
	  "lazyfree-lazy-user-flush lua-enable-deprecated-api lua-enable-insecure-api lua-replicate-commands "
	  "mptcp no-appendfsync-on-rewrite rdb-del-sync-files rdb-save-incremental-fsync rdbchecksum "
	  "rdbcompression repl-disable-tcp-nodelay repl-diskless-sync repl-mptcp replica-announced "
	  "replica-ignore-disk-write-errors replica-ignore-maxmemory replica-lazy-flush replica-read-only "
	  "replica-serve-stale-data set-proc-title slave-ignore-maxmemory slave-lazy-flush slave-read-only "
	  "slave-serve-stale-data stop-writes-on-bgsave-error syslog-enabled tls-cluster "
	  "tls-prefer-server-ciphers tls-replication tls-session-caching use-exit-on-panic "
	  "vset-force-single-threaded-execution",
	  NOT_NEEDED, YES_NO, .help = "Switches for parts of Redis that kvd lacks, or manages itself." },
	{ "acllog-max-len active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us "
	  "active-defrag-ignore-bytes active-defrag-max-scan-fields active-defrag-threshold-lower "
	  "active-defrag-threshold-upper active-expire-effort aof-load-corrupt-tail-max-size array-slice-size "
	  "array-sparse-kmax array-sparse-kmin auto-aof-rewrite-min-size auto-aof-rewrite-percentage "
	  "busy-reply-threshold client-query-buffer-limit cluster-announce-bus-port "
	  "cluster-announce-client-port cluster-announce-client-tls-port cluster-announce-port "
	  "cluster-announce-tls-port cluster-blacklist-ttl cluster-compatibility-sample-ratio "
	  "cluster-databases cluster-link-sendbuf-limit cluster-manual-failover-timeout "
	  "cluster-migration-barrier cluster-node-timeout cluster-port cluster-replica-validity-factor "
	  "cluster-slave-validity-factor cluster-slot-migration-handoff-max-lag-bytes "
	  "cluster-slot-migration-log-max-len cluster-slot-migration-write-pause-timeout "
	  "commandlog-large-reply-max-len commandlog-large-request-max-len commandlog-reply-larger-than "
	  "commandlog-request-larger-than events-per-io-thread hash-max-listpack-entries "
	  "hash-max-listpack-value hash-max-ziplist-entries hash-max-ziplist-value hll-sparse-max-bytes hz "
	  "io-threads key-load-delay lfu-decay-time lfu-log-factor list-compress-depth list-max-listpack-size "
	  "list-max-ziplist-entries list-max-ziplist-size list-max-ziplist-value lookahead lua-time-limit "
	  "max-new-connections-per-cycle max-new-tls-connections-per-cycle maxmemory-clients "
	  "maxmemory-eviction-tenacity maxmemory-samples min-replicas-max-lag min-slaves-max-lag "
	  "prefetch-batch-max-size rdb-key-save-delay rdma-completion-vector rdma-rx-size repl-backlog-size "
	  "repl-backlog-ttl repl-diskless-sync-delay repl-diskless-sync-max-replicas repl-ping-replica-period "
	  "repl-ping-slave-period repl-timeout replica-announce-port replica-full-sync-buffer-limit "
	  "replica-priority set-max-intset-entries set-max-listpack-entries set-max-listpack-value "
	  "shutdown-timeout slave-announce-port slave-priority slot-migration-max-failover-repl-bytes "
	  "slowlog-entry-max-argc slowlog-entry-max-string-len stream-idmp-duration stream-idmp-maxsize "
	  "stream-node-max-bytes stream-node-max-entries tcp-backlog tls-auto-reload-interval "
	  "tls-session-cache-size tls-session-cache-timeout tracking-table-max-keys watchdog-period "
	  "zset-max-listpack-entries zset-max-listpack-value zset-max-ziplist-entries zset-max-ziplist-value",
	  NOT_NEEDED, .parse = parse_amount, .help = "Sizes, counts and times of such parts." },
	{ "acl-pubsub-default aof-rewrite-cpulist aof_rewrite_cpulist bgsave-cpulist bgsave_cpulist "
	  "bind-source-addr bio-cpulist bio_cpulist client-output-buffer-limit cluster-announce-client-ipv4 "
	  "cluster-announce-client-ipv6 cluster-announce-hostname cluster-announce-human-nodename "
	  "cluster-announce-ip cluster-config-file cluster-config-save-behavior "
	  "cluster-preferred-endpoint-type cluster-slot-stats-enabled enable-debug-command "
	  "enable-module-command enable-protected-configs hash-seed ignore-warnings "
	  "latency-tracking-info-percentiles locale-collate log-format log-timestamp-format masterauth "
	  "masteruser oom-score-adj oom-score-adj-values primaryauth primaryuser proc-title-template "
	  "propagation-error-behavior rdb-version-check rdma-bind repl-diskless-load replica-announce-ip "
	  "sanitize-dump-payload server-cpulist server_cpulist shutdown-on-sigint shutdown-on-sigterm "
	  "slave-announce-ip syslog-facility syslog-ident tls-client-cert-file tls-client-key-file "
	  "tls-client-key-file-pass tls-dh-params-file",
	  NOT_NEEDED, .is_list = true, .help = "Their other settings, whose values are not checked." },

	{ "replicaof slaveof", REFUSED, .harmless = "no one",
	  .help = "For replicas, make a cluster (doc/cluster.md). To copy a running Redis, use kvctl import "
			  "--follow." },
	{ "min-replicas-to-write min-slaves-to-write", REFUSED, .harmless = "0",
	  .help = "Make a cluster, in which a majority has each write (doc/cluster.md)." },
	{ "sentinel", REFUSED, .help = "The nodes of a cluster answer as sentinels themselves (doc/redis.md)." },
	{ "cluster-enabled", REFUSED, .harmless = "no",
	  .help = "Set up shards with hashed keys (doc/shards.md)." },
	{ "loadmodule", REFUSED,
	  .help = "kvd has no modules. Remove the directive if no program uses this one." },
	{ "aclfile", REFUSED, .harmless = "", .help = USERS_HELP },
	{ "rename-command", REFUSED,
	  .help = "Give programs a user of their own, such as with kvctl user add --no-flush (doc/users.md)." },
	{ "tls-auth-clients-user", REFUSED, .harmless = "off",
	  .help = "Use kvctl user add --certificate (doc/users.md)." },
	{ "tls-ca-cert-dir", REFUSED, .harmless = "",
	  .help = "Put the certificates into one file, and name it with tls-ca-cert-file." },
	{ "tls-key-file-pass", REFUSED, .harmless = "",
	  .help = "Remove the passphrase from the key, with openssl pkey." },
	{ "tls-ciphers tls-ciphersuites", REFUSED, .harmless = "",
	  .help = "kvd chooses its ciphers itself. To allow only the newest, set tls-protocols TLSv1.3." },
	{ "rdma-port socket-mark-id", REFUSED, .harmless = "0",
	  .help = "kvd has only plain TCP and Unix sockets." },
	{ 0 },
};

static Status
parse(const Directive *d, Value *v)
{
	if (d->parse != NULL)
		KV_TRY(d->parse(d, v));
	if (d->unit != NULL)
		v->text = text_of("%" PRId64 "%s", v->number < d->cap ? v->number : d->cap, d->unit);
	if (d->setting != NULL)
		KV_TRY(config_check(d->setting, v->text));
	if (d->value != NULL)
		*d->value = *v;
	return ST_OK;
}

Status
directives_set_defaults(void)
{
	const char *protects = getenv("KVD_REDIS_PROTECTED_MODE");

	for (const Directive *d = directives; d->names != NULL; d++)
		if (d->initial != NULL)
			KV_TRY(parse(d, &(Value){ .text = d->initial }));
	if (protects == NULL)
		return ST_OK;
	return directive_take(&(Words){ { "protected-mode", protects }, 2 }, "KVD_REDIS_PROTECTED_MODE");
}

static Status
take(const Directive *d, const Words *w, const char *origin)
{
	Value v = { .text = w->n > 1 ? w->word[1] : "", .origin = origin };

	for (int i = 2; i < w->n; i++)
		v.text = text_of("%s %s", v.text, w->word[i]);
	if (d->class == REFUSED && (d->harmless == NULL || strcasecmp(d->harmless, v.text) != 0))
		return status_fail(ST_USAGE, "not supported. %s", d->help);
	if (w->n == 1 && d->parse != parse_save)
		return status_fail(ST_USAGE, "the value is missing; write \"\" for an empty one");
	if (w->n > 2 && !d->is_list && d->class != REFUSED)
		return status_fail(
			ST_USAGE,
			"it takes one value, not %d. Quote a value with spaces, and give a comment its own line",
			w->n - 1);
	/* Programs that start a server take "error" in its log for a failure, as in stop-writes-on-bgsave-error. */
	if (d->class != TRANSLATED && strstr(w->word[0], "error") == NULL &&
		place_in(options.not_needed, w->word[0]) < 0)
		options.not_needed = text_of("%s %s", options.not_needed, w->word[0]);
	return parse(d, &v);
}

Status
directive_take(const Words *w, const char *place)
{
	/* In a mistake such as requirepass=x, the rest is a secret. */
	const char *origin = text_of("%s: %.*s", place, (int) strcspn(w->word[0], "=: "), w->word[0]);
	const Directive *d = directives;
	Status st;

	while (d->names != NULL && place_in(d->names, w->word[0]) < 0)
		d++;
	if (d->names == NULL)
		return status_fail(ST_BAD_SETTING,
						   "%s: unknown directive. Write a name, a space and the value; " PROGRAM
						   " --directives lists the names",
						   origin);
	st = take(d, w, origin);
	/* A failure in an included file has its origin already. */
	return st == ST_OK || (st == ST_BAD_SETTING && d->parse == include)
			   ? st
			   : status_prefix(ST_BAD_SETTING, "%s", origin);
}

Status
directives_check(void)
{
	const char *password = options.password.text, *rule = "nopass";
	const Value *user = &options.default_user;
	uint8_t hash[SHA256_SIZE];
	Sha256 h;

	if (password[0] != '\0') {
		sha256_begin(&h);
		sha256_add(&h, password, strlen(password));
		sha256_end(&h, hash);
		rule = text_of("#%s", hex_of(hash, sizeof hash));
	}
	if (user->origin == NULL || strcmp(user->text, rule) == 0)
		return ST_OK;
	return status_fail(
		ST_BAD_SETTING,
		"%s: it disagrees with requirepass. Set the password with requirepass, and remove this line",
		user->origin);
}

Status
directives_update_settings(Buf *auto_conf)
{
	Status st = ST_OK;

	for (const Directive *d = directives; st == ST_OK && d->names != NULL; d++) {
		Buf updated = { 0 };

		if (d->setting == NULL)
			continue;
		st = config_auto_text(slice_buf(auto_conf), d->setting,
							  d->value->origin != NULL ? d->value->text : NULL, &updated);
		buf_free(auto_conf);
		*auto_conf = updated;
	}
	return st;
}

void
directives_print(void)
{
	static const char *const classes[] = { "translated", "not needed", "refused" };

	for (const Directive *d = directives; d->names != NULL; d++)
		printf("%s\t%s\t%s%s\n", classes[d->class], d->names, d->help,
			   d->harmless != NULL ? text_of(" The value \"%s\" is accepted.", d->harmless) : "");
}
