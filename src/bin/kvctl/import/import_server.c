/*
 * import_server.c - kvctl import: the keys of a running Redis, by PSYNC or by SCAN and DUMP.
 *
 * kvctl first asks as a replica does, with PSYNC, because that gives a consistent snapshot and the writes after it. If
 * Redis refuses, kvctl reads each key with SCAN and DUMP. That may miss concurrent writes, so it warns, and --follow
 * fails.
 */
#include <inttypes.h>

#include "import.h"
#include "port/clock.h"

#define SCAN_KEYS 100
/* Valkey sends its own format only to a replica that names such a version. Redis' format lacks some of its values. */
#define VALKEY_VERSION "9.0.0"

/* ---- PSYNC */

static Status
read_connection(void *arg, Slice *bytes)
{
	Import *m = arg;

	if (source_unread(&m->source).len == 0)
		KV_TRY(source_await(&m->source));
	*bytes = source_unread(&m->source);
	m->source.at += bytes->len;
	m->bytes += bytes->len;
	return ST_OK;
}

/* Reads the line before a snapshot: "$" and its size, or "$EOF:" and a marker that is repeated after the snapshot. */
static Status
take_rdb_line(Source *s, uint64_t *size, bool *marked)
{
	const uint8_t *end = NULL;
	Slice line;

	for (;;) {
		/* Redis sends newlines while it is still writing the snapshot. */
		while (s->at < s->in.len && s->in.data[s->at] == '\n')
			s->at++;
		line = source_unread(s);
		end = line.len > 0 ? memchr(line.data, '\n', line.len) : NULL;
		if (end != NULL)
			break;
		KV_TRY(source_await(s));
	}
	line.len = (size_t) (end - line.data);
	s->at += line.len + 1;
	*size = 0;
	*marked = slice_has_prefix(line, slice_str("$EOF:"));
	if (*marked || (line.len > 2 && line.data[0] == '$' &&
					integer_parse_u64(slice_of(line.data + 1, line.len - 2), size)))
		return ST_OK;
	return status_fail(ST_PROTOCOL, "Redis sends no snapshot: %.*s", (int) (line.len < 200 ? line.len : 200),
					   (const char *) line.data);
}

/* Imports the snapshot that follows Redis' answer to PSYNC. `answer` is "FULLRESYNC ID OFFSET". */
static Status
import_snapshot(Import *m, Slice answer)
{
	RdbReader r = { .source = read_connection, .arg = m, .string_max = IMPORT_STRING_MAX };
	const uint8_t *id = answer.data + strlen("FULLRESYNC "), *end = answer.data + answer.len;
	const uint8_t *space = memchr(id, ' ', (size_t) (end - id));
	bool marked;
	Status st;

	if (space == NULL || space - id > REPLICATION_ID_MAX ||
		!integer_parse_u64(slice_of(space + 1, (size_t) (end - space) - 1), &m->offset))
		return status_fail(ST_PROTOCOL, "Redis' answer to PSYNC is malformed");
	memcpy(m->replication_id, id, (size_t) (space - id));
	KV_TRY(take_rdb_line(&m->source, &m->progress.total, &marked));
	st = import_records(m, &r);
	/* Give the unused bytes back, because the commands after the snapshot may have begun. */
	m->source.at -= r.bytes.len;
	m->selected = r.selected;
	rdb_reader_free(&r);
	while (st == ST_OK && marked && source_unread(&m->source).len < EOF_MARKER_BYTES)
		st = source_await(&m->source);
	if (st == ST_OK && marked)
		m->source.at += EOF_MARKER_BYTES;
	return st;
}

/* ---- SCAN and DUMP */

/*
 * Imports one page of keys with DUMP. `keys` has the elements of an answer to SCAN, and must not point into the
 * connection's buffer. ask_deadline is the command that reads a key's expiry: PEXPIRETIME or PTTL.
 */
static Status
dump_keys(Import *m, int database, Slice keys, const char *ask_deadline)
{
	Source *s = &m->source;
	RedisValue key, v;

	for (Slice rest = keys; redis_take(&rest, &key) == ST_OK;) {
		KV_TRY(redis_put_command(&s->out, (Slice[]){ slice_str(ask_deadline), key.text }, 2));
		KV_TRY(redis_put_command(&s->out, (Slice[]){ slice_str("DUMP"), key.text }, 2));
	}
	while (redis_take(&keys, &key) == ST_OK) {
		RdbRecord record = { .kind = RDB_KEY, .name = key.text, .database = database, .expire_ms = -1 };

		KV_TRY(source_expect(s, &v, NULL));
		if (v.integer >= 0)
			record.expire_ms =
				v.integer + (strcmp(ask_deadline, "PTTL") == 0 ? (int64_t) clock_wall_ms() : 0);
		KV_TRY(source_expect(s, &v, NULL));
		/* Any other answer means that the key is gone by now. */
		if (v.kind == REDIS_STRING)
			KV_TRY(import_payload(m, v.text, &record));
	}
	return ST_OK;
}

static Status
scan_database(Import *m, int database, const char *ask_deadline, Buf *page)
{
	uint64_t cursor = 0;

	do {
		Slice rest;
		RedisValue v;

		KV_TRY(source_say(&m->source, "SCAN %" PRIu64 " COUNT %d", cursor, SCAN_KEYS));
		KV_TRY(source_expect(&m->source, &v, &rest));
		if (redis_take(&rest, &v) != ST_OK || !integer_parse_u64(v.text, &cursor) ||
			redis_take(&rest, &v) != ST_OK)
			return status_fail(ST_PROTOCOL, "Redis' answer to SCAN is malformed");
		KV_TRY(buf_set(page, rest));
		KV_TRY(dump_keys(m, database, slice_buf(page), ask_deadline));
	} while (cursor != 0);
	return ST_OK;
}

static Status
dump_libraries(Import *m)
{
	RdbReader r = { .string_max = IMPORT_STRING_MAX };
	RedisValue v;
	uint8_t opcode;
	Status st = ST_OK;

	KV_TRY(source_say(&m->source, "FUNCTION DUMP"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	if (v.kind == REDIS_ERROR && !slice_has_prefix(v.text, slice_str("ERR unknown command")))
		return import_doubt(m, "Redis refuses FUNCTION DUMP, so any libraries of functions are left out");
	if (v.kind == REDIS_ERROR)
		return ST_OK;
	KV_TRY(rdb_open_any_payload(v.text, &r.bytes));
	import_warn_of_version(m, rdb_payload_version(r.bytes));
	while (st == ST_OK && r.bytes.len > 0) {
		st = rdb_read_byte(&r, &opcode);
		if (st == ST_OK && opcode != RDB_FUNCTION)
			st = status_fail(
				ST_BAD_VERSION,
				"FUNCTION DUMP has a record of kind %u, which kvd does not know; try a newer kvd", opcode);
		if (st == ST_OK)
			st = rdb_read_string(&r, &r.key);
		if (st == ST_OK)
			st = import_library(m, slice_buf(&r.key));
	}
	rdb_reader_free(&r);
	return st;
}

/*
 * Selects a database of Redis. Returns NOT_FOUND if Redis has no such database or denies it, which ends the list of
 * databases. An error such as BUSY or LOADING is returned as a failure.
 */
static Status
select_database(Import *m, int database, bool has_keys)
{
	bool denied;
	RedisValue v;
	Status st;

	KV_TRY(source_say(&m->source, "SELECT %d", database));
	st = source_expect(&m->source, &v, NULL);
	if (st != ST_BAD_REQUEST || m->only >= 0)
		return st;
	denied = slice_has_prefix(v.text, slice_str("NOPERM"));
	if (!denied && !slice_has_prefix(v.text, slice_str("ERR")))
		return st;
	if (denied || has_keys)
		KV_TRY(import_doubt(m, "Redis refuses SELECT %d, so the databases from %d on are left out", database,
							database));
	return ST_NOT_FOUND;
}

/* Appends an int for each line such as "db3:keys=1" of INFO. A server that refuses INFO lists none. */
static Status
list_databases(Import *m, IntArray *listed)
{
	const Slice start = slice_str("\ndb");
	RedisValue v;

	KV_TRY(source_say(&m->source, "INFO keyspace"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	/* TRYAGAIN comes from a kvd of which a shard is down. */
	if (v.kind == REDIS_ERROR && slice_has_prefix(v.text, slice_str("TRYAGAIN")))
		return status_fail(ST_TIMEOUT, "%.*s", (int) v.text.len, (const char *) v.text.data);
	for (size_t i = 0; i < v.text.len; i++) {
		Slice rest = slice_of(v.text.data + i, v.text.len - i);
		const uint8_t *colon = slice_has_prefix(rest, start) ? memchr(rest.data, ':', rest.len) : NULL;
		uint64_t n;

		if (colon != NULL &&
			integer_parse_u64(slice_of(rest.data + start.len, (size_t) (colon - rest.data) - start.len),
							  &n) &&
			n <= INT32_MAX)
			KV_TRY(buf_append(&listed->buf, &(int){ (int) n }, sizeof(int)));
	}
	return ST_OK;
}

/* Appends the databases above 0 that INFO has listed as having keys, as far as Redis lets kvctl select them. */
static Status
reach_listed(Import *m, const IntArray *listed, IntArray *reached)
{
	const int *database = listed->items;

	for (size_t i = 0; i < ARRAY_COUNT(*listed); i++) {
		Status st;

		if (database[i] == 0 || (m->only >= 0 && database[i] != m->only))
			continue;
		st = select_database(m, database[i], true);
		if (st != ST_OK)
			return st == ST_NOT_FOUND ? ST_OK : st;
		KV_TRY(buf_append(&reached->buf, &database[i], sizeof(int)));
	}
	return ST_OK;
}

/*
 * Appends the databases above 0 when INFO lists none, by trying each until SELECT fails. Some servers accept any
 * SELECT, so that is tested first.
 */
static Status
reach_unlisted(Import *m, IntArray *reached)
{
	RedisValue v;

	KV_TRY(source_say(&m->source, "SELECT %d", INT32_MAX));
	KV_TRY(source_answer(&m->source, &v, NULL));
	if (v.kind != REDIS_ERROR) {
		KV_TRY(import_doubt(m, "this server accepts any SELECT, and its INFO lists no databases, so all but "
							   "database 0 are left out"));
		return select_database(m, 0, true);
	}
	for (int database = m->only < 0 ? 1 : m->only; m->only < 0 || database == m->only; database++) {
		Status st = select_database(m, database, false);

		if (st != ST_OK)
			return st == ST_NOT_FOUND ? ST_OK : st;
		KV_TRY(buf_append(&reached->buf, &database, sizeof database));
	}
	return ST_OK;
}

/* Finds the databases above 0 that have to be scanned. Database 0 is selected afterwards. */
static Status
reach_databases(Import *m, IntArray *reached)
{
	IntArray listed = { 0 };
	Status st = list_databases(m, &listed);

	if (st == ST_OK && m->only != 0)
		st = listed.buf.len > 0 ? reach_listed(m, &listed, reached) : reach_unlisted(m, reached);
	buf_free(&listed.buf);
	return st == ST_OK && reached->buf.len > 0 ? select_database(m, 0, true) : st;
}

/*
 * Imports all chosen databases with SCAN and DUMP. What Redis may refuse comes first, so that no key is stored then.
 * Redis before 7.0 lacks PEXPIRETIME, and is asked with PTTL.
 */
static Status
import_by_scan(Import *m)
{
	const char *ask_deadline;
	Buf page = { 0 };
	IntArray reached = { 0 };
	RedisValue v;
	Status st;

	KV_TRY(source_say(&m->source, "PEXPIRETIME kvctl"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	ask_deadline = v.kind == REDIS_INTEGER ? "PEXPIRETIME" : "PTTL";
	st = reach_databases(m, &reached);
	if (st == ST_OK)
		st = dump_libraries(m);
	if (st == ST_OK && m->only <= 0)
		st = scan_database(m, 0, ask_deadline, &page);
	for (size_t i = 0; st == ST_OK && i < ARRAY_COUNT(reached); i++) {
		st = select_database(m, reached.items[i], true);
		if (st == ST_OK)
			st = scan_database(m, reached.items[i], ask_deadline, &page);
	}
	buf_free(&reached.buf);
	buf_free(&page);
	KV_TRY(st);
	return m->checks ? ST_OK : batch_send(&m->batch);
}

/* ---- either way */

/* Counts the lines of an answer to INFO that begin with `start`. */
static size_t
count_lines(Slice text, const char *start)
{
	size_t n = 0;

	for (size_t i = 0; i < text.len; i++)
		n += text.data[i] == '\n' &&
			 slice_has_prefix(slice_of(text.data + i + 1, text.len - i - 1), slice_str(start));
	return n;
}

/*
 * Checks whether Redis has data that this import does not reach: on other nodes of a cluster, or in other
 * databases than the one in the URL.
 */
static Status
doubt_other_data(Import *m, Slice info, bool names_database)
{
	char own[INTEGER_TEXT_MAX + 4];
	RedisValue v;

	if (count_lines(info, "cluster_enabled:1") > 0)
		KV_TRY(import_doubt(m, "this server is one node of a Redis Cluster and has only its own slots, so "
							   "each master has to be imported"));
	KV_TRY(source_say(&m->source, "INFO keyspace"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	(void) snprintf(own, sizeof own, "db%d:", m->only);
	if (names_database && (v.kind == REDIS_ERROR || count_lines(v.text, "db") > count_lines(v.text, own)))
		return import_doubt(
			m,
			"the URL ends with /%d, so the keys of other databases are left out: remove that to "
			"import all, or use --database %d",
			m->only, m->only);
	return ST_OK;
}

static Status
copy_server(Import *m, bool names_database)
{
	char text[STATUS_DETAIL_MAX];
	RedisValue v;

	progress_start(&m->progress, m->progress.shown, 0, "imported");
	m->progress.unit = "key";
	KV_TRY(sentinel_greet(m->ctl, &m->source, &v));
	if (v.kind == REDIS_ERROR && slice_has_prefix(v.text, slice_str("NOAUTH")))
		return status_fail(ST_LOGIN_NEEDED,
						   "Redis wants a password: put it into the URL, or into REDISCLI_AUTH");
	KV_TRY(doubt_other_data(m, v.text, names_database));
	KV_TRY(source_say(&m->source, "REPLCONF version " VALKEY_VERSION));
	KV_TRY(source_answer(&m->source, &v, NULL));
	KV_TRY(source_say(&m->source, "REPLCONF capa eof"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	KV_TRY(source_say(&m->source, "PSYNC ? -1"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	if (v.kind == REDIS_STRING && slice_has_prefix(v.text, slice_str("FULLRESYNC ")))
		return import_snapshot(m, v.text);
	(void) snprintf(
		text, sizeof text, "Redis refuses PSYNC (%.*s), so %s", (int) (v.text.len < 200 ? v.text.len : 200),
		(const char *) v.text.data,
		m->follows
			? "kvd cannot follow it: stop its writers, and import without --follow"
			: "it can only be read key by key, which misses writes during the import: stop its writers, and "
			  "add --scan");
	if (m->follows || !m->may_scan)
		return status_fail(m->follows ? ST_DENIED : ST_USAGE, "%s", text);
	return import_by_scan(m);
}

Status
import_server(Import *m, bool names_database)
{
	KV_TRY(copy_server(m, names_database));
	return import_verdict(m);
}
