/*
 * apply.c - applies the users, maxmemory and CONFIG SET to a running kvd, through its private socket.
 *
 * Some lines of redis.conf are stored data in kvd, not settings, so kvd-redis-server can apply them only as a client
 * of the running server. maxmemory with an allkeys policy makes all databases together one *cache*, which evicts keys
 * above that size.
 *
 * Stored caches would outlive the removal of that line, but those that an operator has made with kvctl must stay. So a
 * small file, a *marker* (markers.c), records that maxmemory was applied. Only if it exists does a start without
 * maxmemory remove the caches.
 */
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/integer.h"
#include "common/redis_wire.h"
#include "kv_raw.h"
#include "launcher.h"
#include "port/fs.h"
#include "port/net_unix.h"

/* A cache may need this multiple of its limit on disk: its keys, evicted keys that wait for compaction, and a dump. */
#define CACHE_TIMES_ON_DISK 4

#define MARKER_CACHES "maxmemory"
#define CACHE_LEAST 65536
#define CACHE_MOST (UINT64_C(1) << 56)
#define TIMEOUT_MS 120000
/* The last feature level that has no cache of all databases. */
#define LEVEL_OF_0_7 8
/* This stands for all databases together, where the number of one is expected. */
#define ALL_DATABASES DATABASES

static bool
wants_caches(void)
{
	return options.maxmemory.number > 0 && options.policy.number;
}

bool
apply_is_needed(const char *store)
{
	return accounts_need_applying(store) || wants_caches() || marker_exists(store, MARKER_CACHES);
}

void
apply_explain_maxmemory(void)
{
	uint64_t volume;

	if (wants_caches() && fs_volume_size(".", &volume) == ST_OK && volume > 0 &&
		volume / CACHE_TIMES_ON_DISK <= (uint64_t) options.maxmemory.number)
		log_line(
			"warning: maxmemory is large for a volume of %" PRIu64
			" MB, so writes may be refused before anything is evicted. Lower it to an eighth of the volume",
			volume / MB);
	if (wants_caches())
		log_line("maxmemory: the databases are a cache of %s on the disk, which evicts the keys that are "
				 "used least",
				 options.maxmemory.text);
	else if (options.maxmemory.number > 0)
		log_line(
			"maxmemory has no effect with the policy %s: the data is on the disk, and kvd evicts nothing",
			options.policy.text);
}

static Status
call(kv_client *c, const Slice *words, size_t n)
{
	Buf request = { 0 };
	kv_value answer = { 0 };
	RedisValue v;
	Slice in;
	Status st = redis_put_command(&request, words, n);

	if (st == ST_OK)
		st = (Status) kv_raw_commands(c, (kv_bytes){ request.data, request.len }, &(kv_call_options){ 0 },
									  &answer);
	in = slice_of(answer.data, answer.len);
	if (st == ST_OK)
		st = redis_take(&in, &v);
	if (st == ST_OK && v.kind == REDIS_ERROR)
		st = redis_failure(v.text);
	kv_value_free(&answer);
	buf_free(&request);
	return st;
}

/*
 * Sets a bit in *databases for each database that has a limit of this kind on all its keys, also for ALL_DATABASES.
 * Each row of KVD LIMITS is a map that begins with prefix, db and kind.
 */
static Status
find_limits(kv_client *c, const char *kind, uint32_t *databases)
{
	enum { PREFIX = 1, DATABASE = 3, KIND = 5 };
	kv_answer *limits;

	KV_TRY((Status) kv_call(c, (kv_bytes[]){ kv_str("KVD"), kv_str("LIMITS") }, 2, NULL, &limits));
	*databases = 0;
	for (size_t i = 0; i < limits->count; i++) {
		const kv_answer *row = limits->elements[i].elements;

		if (limits->elements[i].count > KIND && row[PREFIX].text.len == 0 &&
			slice_eq(slice_of(row[KIND].text.data, row[KIND].text.len), slice_str(kind)))
			*databases |= 1U << (row[DATABASE].integer < 0 ? ALL_DATABASES : row[DATABASE].integer);
	}
	kv_answer_free(limits);
	return ST_OK;
}

static const char *
name_of(int database)
{
	return database == ALL_DATABASES ? "all" : text_of("%d", database);
}

/* Makes the database a cache of maxmemory bytes, or removes its limit. */
static Status
set_cache(kv_client *c, int database, bool is_wanted)
{
	uint64_t bytes = min_u64(max_u64((uint64_t) options.maxmemory.number, CACHE_LEAST), CACHE_MOST);
	const Slice words[] = { slice_str("KVD"),
							slice_str(is_wanted ? "LIMIT" : "UNLIMIT"),
							slice_str(name_of(database)),
							slice_str(""),
							slice_str("CACHE"),
							slice_str(text_of("%" PRIu64, bytes)) };

	return call(c, words, is_wanted ? 6 : 4);
}

/* Sets the cache of all databases, or sets *is_held if the feature level does not allow it. */
static Status
set_cache_of_all(kv_client *c, bool *is_held)
{
	Status st = set_cache(c, ALL_DATABASES, true);
	const char *cause = text_of("%s", status_detail());
	uint64_t level;

	if (st == ST_OK)
		return st;
	KV_TRY(dump_job_read_metric(c, "replication.level", &level));
	*is_held = level <= LEVEL_OF_0_7;
	if (!*is_held)
		return status_fail(st, "%s", cause);
	log_line("the feature level is held at %" PRIu64
			 ", so each database is a cache of maxmemory, as in release "
			 "0.7. For one cache of all databases, run kvctl cluster upgrade, and restart",
			 level);
	return ST_OK;
}

/*
 * Makes all databases one cache of maxmemory bytes, or removes it. Caches of single databases are removed, because they
 * would count apart. A quota stays, because the operator has said that its keys must not be evicted.
 */
static Status
update_caches(const char *store, kv_client *c)
{
	uint32_t quotas, caches;
	bool is_held = false;

	if (!wants_caches() && !marker_exists(store, MARKER_CACHES))
		return ST_OK;
	KV_TRY(find_limits(c, "quota", &quotas));
	KV_TRY(find_limits(c, "cache", &caches));
	KV_TRY(marker_write(store, MARKER_CACHES, ""));
	KV_TRY(wants_caches() ? set_cache_of_all(c, &is_held) : set_cache(c, ALL_DATABASES, false));
	for (int database = 0; database < DATABASES; database++) {
		if ((quotas >> database & 1) != 0)
			log_line("maxmemory does not apply to database %d, which keeps its quota", database);
		else if (is_held || (caches >> database & 1) != 0)
			KV_TRY(set_cache(c, database, is_held));
	}
	return wants_caches() ? ST_OK : marker_remove(store, MARKER_CACHES);
}

/*
 * Returns the path of the private socket. If the data directory cannot contain a socket, line 6 of postmaster.pid has
 * the path.
 */
static const char *
socket_path(const char *store)
{
	const char *path = text_of("%s%s/" PRIVATE_SOCKET, store[0] == '/' ? "" : "./", store);
	char *text, line[256];
	size_t len;

	if (net_unix_is_socket(path) ||
		fs_read_file(text_of("%s/postmaster.pid", store), (size_t) 2 * PATH_BYTES, &text, &len) != ST_OK)
		return path;
	if (sscanf(text, "%*s %*s %*s %*[^\n] %*s %255[^\n]", line) == 1 && line[0] == '/')
		path = text_of("%s", line);
	free(text);
	return path;
}

Status
apply_connect(const char *store, kv_client **c)
{
	const char *uri = "kv://";
	char *key;
	size_t len;
	int code;

	for (const char *p = socket_path(store); *p != '\0'; p++)
		uri = isalnum((unsigned char) *p) ? text_of("%s%c", uri, *p)
										  : text_of("%s%%%02X", uri, (unsigned char) *p);
	KV_TRY((Status) kv_open(c, text_of("%s/?sslmode=disable&admin=yes", uri), PROGRAM));
	kv_set_timeout(*c, TIMEOUT_MS);
	/* If this variable is set, this process writes a dump. */
	if (getenv(LAUNCHER_KEY_VARIABLE) != NULL)
		return (Status) kv_set_login(*c, "#local", launcher->dump_key);
	KV_TRY(fs_read_file(text_of("%s/admin.key", store), PATH_BYTES, &key, &len));
	key[strcspn(key, "\n")] = '\0';
	code = kv_set_login(*c, "#local", key);
	free(key);
	return (Status) code;
}

/*
 * Warns of caches and users that no directive asks for. A restored backup has no marker files, so it is unknown whether
 * earlier directives or an operator made them.
 */
static Status
warn_of_unexplained(const char *store, kv_client *c)
{
	const char *users, *numbers = "";
	uint32_t caches;

	KV_TRY(find_limits(c, "cache", &caches));
	for (int database = 0; database <= ALL_DATABASES; database++)
		if ((caches >> database & 1) != 0)
			numbers = text_of("%s %s", numbers, name_of(database));
	if (caches != 0 && !wants_caches())
		log_line("warning: %s, and has caches that evict keys, although maxmemory asks for none. To end "
				 "that, run in "
				 "dir: for n in%s; do kvctl -D %s limit remove --database $n; done",
				 store_origin_text(), numbers, store);
	KV_TRY(accounts_list_others(store, c, &users));
	if (users[0] != '\0')
		log_line("warning: %s, and has users that no directive names. To remove them%s, run in dir: %sfor u "
				 "in%s; do "
				 "kvctl -D %s user del $u; done",
				 store_origin_text(), acl_is_open() ? " and the need to log in" : "",
				 acl_is_open() ? text_of("kvctl -D %s auth open; ", store) : "", users, store);
	return ST_OK;
}

/* Sets *has_data if the server has any key or function. A server without Lua refuses to list functions. */
static Status
find_data(kv_client *c, bool *has_data)
{
	kv_answer *answer;
	int code = kv_call(c, (kv_bytes[]){ kv_str("FUNCTION"), kv_str("LIST") }, 2, NULL, &answer);

	if (code != KV_OK && code != KV_BAD_REQUEST)
		return (Status) code;
	*has_data = code == KV_OK && answer->count > 0;
	kv_answer_free(answer);
	for (int database = 0; database < DATABASES && !*has_data; database++) {
		kv_item item;
		kv_iter *it;

		kv_raw_set_database(c, database);
		KV_TRY((Status) kv_scan(c, &(kv_scan_options){ .limit = 1, .keys_only = 1 }, &it));
		kv_iter_set_typed(it);
		code = kv_iter_next(it, &item);
		kv_iter_free(it);
		if (code != KV_OK && code != KV_NOT_FOUND)
			return (Status) code;
		*has_data = code == KV_OK;
	}
	return ST_OK;
}

Status
apply_ask_if_empty(const char *store, bool *is_empty)
{
	const char *users = "";
	bool has_data = true, has_revocation = false;
	kv_client *c = NULL;
	Status st = apply_connect(store, &c);

	if (st == ST_OK)
		st = accounts_list_others(store, c, &users);
	if (st == ST_OK)
		st = find_data(c, &has_data);
	if (st == ST_OK && !has_data)
		st = accounts_find_revocation(store, c, &has_revocation);
	kv_close(c);
	*is_empty = !has_data && !has_revocation && users[0] == '\0';
	return st == ST_OK ? st : status_prefix(st, "cannot find out whether %s has keys", store);
}

Status
apply_options(const char *store, bool lacks_markers)
{
	kv_client *c = NULL;
	Status st = apply_connect(store, &c);

	if (st == ST_OK)
		st = accounts_apply(store, c, ACCOUNTS_ALL);
	if (st == ST_OK)
		st = update_caches(store, c);
	if (st == ST_OK && lacks_markers)
		st = warn_of_unexplained(store, c);
	kv_close(c);
	return st == ST_OK ? st : status_prefix(st, "cannot apply the users and maxmemory");
}

Status
apply_only_accounts(const char *store)
{
	kv_client *c = NULL;
	Status st = apply_connect(store, &c);

	if (st == ST_OK)
		st = accounts_apply(store, c, ACCOUNTS_ALL);
	kv_close(c);
	return st == ST_OK ? st : status_prefix(st, "cannot apply the users");
}

/*
 * Applies the directives that differ from `before`. Each change allocates a new text, so comparing pointers is enough.
 */
static Status
send_changes(const char *store, kv_client *c, const Options *before)
{
	bool changes_protection = options.protected_mode.text != before->protected_mode.text;
	bool changes_password = options.password.text != before->password.text;

	if (changes_protection && !options.protected_mode.number && listeners_were_narrowed())
		return status_fail(ST_USAGE,
						   "kvd cannot listen on further addresses now; change the directive, and restart");
	KV_TRY(directives_send_settings(store, c, before));
	if (options.appendfsync.text != before->appendfsync.text ||
		options.appendonly.text != before->appendonly.text)
		syncing_apply();
	if (changes_protection || changes_password)
		KV_TRY(accounts_apply(store, c, changes_password ? ACCOUNTS_DEFAULT : ACCOUNTS_NONE));
	if (options.maxmemory.text == before->maxmemory.text && options.policy.text == before->policy.text)
		return ST_OK;
	KV_TRY(update_caches(store, c));
	apply_explain_maxmemory();
	return ST_OK;
}

Status
apply_changes(const char *store, const Options *before)
{
	kv_client *c = NULL;
	Status st = apply_connect(store, &c);

	if (st == ST_OK)
		st = send_changes(store, c, before);
	kv_close(c);
	return st;
}
