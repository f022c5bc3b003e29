/*
 * apply.c - stores the password and the caches, through the private socket of a running server.
 *
 * A mark, a file in the data directory, says that the launcher may have set one of them. Only then does a start without
 * the directive undo it, so that what an operator has set with kvctl stays.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/integer.h"
#include "common/redis_wire.h"
#include "common/scram.h"
#include "kv_raw.h"
#include "launcher.h"
#include "port/fs.h"
#include "port/net_unix.h"
#include "port/proc.h"

#define PASSWORD_MARK "redis-server.requirepass"
#define CACHES_MARK "redis-server.maxmemory"
#define CACHE_LEAST 65536
#define CACHE_MOST (UINT64_C(1) << 56)
#define TIMEOUT_MS 120000

static bool
wants_password(void)
{
	return options.password.text[0] != '\0';
}

static bool
wants_caches(void)
{
	return options.maxmemory.number > 0 && options.policy.number;
}

bool
apply_is_needed(const char *store)
{
	return wants_password() || wants_caches() || fs_is_file(text_of("%s/" PASSWORD_MARK, store)) ||
		   fs_is_file(text_of("%s/" CACHES_MARK, store));
}

void
apply_explain_maxmemory(void)
{
	if (wants_caches())
		log_line(
			"maxmemory: each database is a cache of %s on the disk, and evicts the keys that are used least",
			options.maxmemory.text);
	else if (options.maxmemory.number > 0)
		log_line(
			"maxmemory has no effect with the policy %s: the data is on the disk, and kvd evicts nothing",
			options.policy.text);
}

static Status
change_user(kv_client *c, int action, const char *change)
{
	const kv_bytes changes[] = { kv_str(change), kv_str("admin=yes") };
	size_t n = action == KV_USER_DELETE ? 0 : action == KV_USER_MODE ? 1 : 2;
	kv_value answer = { 0 };
	int code = kv_user(c, action, action == KV_USER_MODE ? NULL : "default", changes, n, TIMEOUT_MS, &answer);

	kv_value_free(&answer);
	return (Status) code;
}

/* Does the server's answer about the user, or about the mode, contain this text? */
static bool
shows(kv_client *c, int action, const char *text)
{
	kv_value answer = { 0 };
	int code = kv_user(c, action, action == KV_USER_MODE ? NULL : "default", NULL, 0, TIMEOUT_MS, &answer);
	bool is_shown = code == KV_OK && strstr(answer.data, text) != NULL;

	kv_value_free(&answer);
	return is_shown;
}

/* The server gets only this, so the password may have any length and characters. */
typedef struct Verifier {
	uint8_t salt[SCRAM_SALT];
	ScramKeys keys;
} Verifier;

static void
derive_keys(Verifier *v)
{
	uint8_t salted[SHA256_SIZE];

	scram_salt(slice_str(options.password.text), slice_of(v->salt, SCRAM_SALT), SCRAM_ROUNDS_TYPED, salted);
	scram_keys(salted, &v->keys);
}

/* The mark has the last verifier that was stored. A password that kvctl has set since has another salt. */
static bool
has_password(kv_client *c, const char *mark)
{
	Verifier v;
	bool is_same = false;
	char *stored;
	size_t len;

	if (fs_read_file(mark, sizeof v, &stored, &len) != ST_OK)
		return false;
	if (len == sizeof v) {
		memcpy(&v, stored, len);
		derive_keys(&v);
		is_same = secret_equal(&v, stored, len);
	}
	free(stored);
	return is_same && shows(c, KV_USER_SHOW, hex_of(v.salt, sizeof v.salt));
}

/* An unchanged password writes nothing, so that the server also starts on a full disk. */
static Status
set_password(kv_client *c, const char *mark)
{
	if (!has_password(c, mark)) {
		const char *change;
		Verifier v;
		Status st;

		KV_TRY(proc_random(v.salt, sizeof v.salt));
		derive_keys(&v);
		change = text_of("password=%d,%s", SCRAM_ROUNDS_TYPED, hex_of(&v, sizeof v));
		st = change_user(c, KV_USER_CHANGE, change);
		KV_TRY(st == ST_NOT_FOUND ? change_user(c, KV_USER_ADD, change) : st);
		KV_TRY(fs_replace_file(mark, &v, sizeof v));
	}
	return shows(c, KV_USER_MODE, "required") ? ST_OK : change_user(c, KV_USER_MODE, "mode=required");
}

static Status
update_password(kv_client *c, const char *mark)
{
	Status st;

	if (wants_password())
		return set_password(c, mark);
	log_line("requirepass was removed, so nobody has to log in any more");
	KV_TRY(change_user(c, KV_USER_MODE, "mode=open"));
	st = change_user(c, KV_USER_DELETE, "");
	return st == ST_NOT_FOUND ? ST_OK : st;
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

static Status
update_caches(kv_client *c, const char *mark)
{
	uint64_t bytes = min_u64(max_u64((uint64_t) options.maxmemory.number, CACHE_LEAST), CACHE_MOST);

	(void) mark;
	for (int database = 0; database < DATABASES; database++) {
		const Slice words[] = { slice_str("KVD"),
								slice_str(wants_caches() ? "LIMIT" : "UNLIMIT"),
								slice_str(text_of("%d", database)),
								slice_str(""),
								slice_str("CACHE"),
								slice_str(text_of("%" PRIu64, bytes)) };

		KV_TRY(call(c, words, wants_caches() ? 6 : 4));
	}
	return ST_OK;
}

static Status
update_marked(kv_client *c, const char *mark, bool is_wanted, Status (*update)(kv_client *, const char *))
{
	if (!fs_is_file(mark)) {
		if (!is_wanted)
			return ST_OK;
		KV_TRY(fs_replace_file(mark, "", 0));
	}
	KV_TRY(update(c, mark));
	return is_wanted ? ST_OK : fs_unlink(mark);
}

/* In a folder that cannot contain a socket, line 6 of postmaster.pid says where it is. */
static const char *
socket_path(const char *store)
{
	const char *path = text_of("./%s/" PRIVATE_SOCKET, store);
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

static Status
open_client(const char *store, kv_client **c)
{
	const char *uri = "kv://";
	char *key;
	size_t len;
	int code;

	for (const char *p = socket_path(store); *p != '\0'; p++)
		uri = text_of("%s%%%02X", uri, (unsigned char) *p);
	KV_TRY((Status) kv_open(c, text_of("%s/?sslmode=disable", uri), PROGRAM));
	kv_set_timeout(*c, TIMEOUT_MS);
	KV_TRY(fs_read_file(text_of("%s/admin.key", store), PATH_BYTES, &key, &len));
	key[strcspn(key, "\n")] = '\0';
	code = kv_set_login(*c, "#local", key);
	free(key);
	return (Status) code;
}

Status
apply_options(const char *store)
{
	kv_client *c = NULL;
	Status st = open_client(store, &c);

	if (st == ST_OK)
		st = update_marked(c, text_of("%s/" PASSWORD_MARK, store), wants_password(), update_password);
	if (st == ST_OK)
		st = update_marked(c, text_of("%s/" CACHES_MARK, store), wants_caches(), update_caches);
	kv_close(c);
	return st == ST_OK ? st : status_prefix(st, "cannot apply requirepass and maxmemory");
}
