/*
 * follow_target.c - kvctl export --follow: the marker in Redis, and whether another client writes there.
 *
 * The command keeps a Redis up to date in *rounds*, each of which writes kvd's latest changes (follow.h). The *marker*
 * is a key there that says which state of kvd it has.
 *
 * If programs have gone back to Redis and kvd then returns, a late round would overwrite their data. So the marker has
 * the number of writes that Redis has counted, including the round that stores it. If Redis reports another number,
 * another client has written, and kvctl stops. A restart of Redis sets its count to 0, and changes its run_id. After a
 * failover, the new master has another run_id and a count of its own. Then only a comparison of the data can tell
 * (follow_compare.c).
 */
#include <ctype.h>
#include <inttypes.h>

#include "common/json.h"
#include "common/kv_assert.h"
#include "common/slice_take.h"
#include "follow.h"
#include "port/clock.h"

#define SCAN_COUNT "1000"
#define KEEP_ALIVE_MS 1000
#define COMMAND_NAME_MAX 64

typedef struct WriteCommand {
	/* The name of the command, in lower case. */
	Slice key;
	/* How often Redis had run the command at the last check. */
	uint64_t calls;
} WriteCommand;

static void
set_id(char out[MARKER_ID_BYTES], Slice id)
{
	(void) snprintf(out, MARKER_ID_BYTES, "%.*s", (int) min_u64(id.len, MARKER_ID_BYTES),
					id.len > 0 ? (const char *) id.data : "");
}

static int
database_of_redis(const Follow *f, int database)
{
	return f->export->address.database >= 0 ? f->export->address.database : database;
}

Status
target_select(Follow *f, int database)
{
	int there = database_of_redis(f, database);
	RedisValue v;
	Status st;

	if (there == f->asked_database)
		return ST_OK;
	KV_TRY(source_say(&f->asked, "SELECT %d", there));
	st = server_expect(&f->asked, &v, NULL);
	if (st != ST_OK)
		return status_prefix(st, "database %d", there);
	f->asked_database = there;
	return ST_OK;
}

Status
target_try_database(Follow *f, int database)
{
	if ((f->tried >> database & 1) == 0)
		KV_TRY(target_select(f, database));
	f->tried |= 1U << database;
	return ST_OK;
}

/* ---- writes and evictions */

/* Returns true for a command that Redis lists as a write, although a call of it may only read. */
static bool
is_doubtful(Slice command)
{
	static const char *const names[] = { "sort", "georadius", "georadiusbymember", "bitfield", "getex" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (slice_eq(command, slice_str(names[i])))
			return true;
	return false;
}

static void
describe_rise(WriteCommand *c, uint64_t calls, Counts *out)
{
	size_t at = strlen(out->risen);

	if (calls > c->calls)
		(void) snprintf(out->risen + at, sizeof out->risen - at, "%s%.*s +%" PRIu64, at > 0 ? ", " : "",
						(int) c->key.len, (const char *) c->key.data, calls - c->calls);
	for (char *p = out->risen + at; *p != '\0'; p++)
		*p = (char) toupper((unsigned char) *p);
	c->calls = calls;
}

/* Returns the name in lower case. valkey-json has capitals. */
static Slice
lower_name(Slice name, char room[COMMAND_NAME_MAX])
{
	size_t len = min_u64(name.len, COMMAND_NAME_MAX);

	for (size_t i = 0; i < len; i++)
		room[i] = (char) tolower(name.data[i]);
	return slice_of(room, len);
}

/* Adds up the calls of write commands in INFO commandstats, whose lines are "cmdstat_NAME:calls=N,...". */
static void
sum_calls(Follow *f, Slice stats, Counts *out)
{
	out->writes = 0;
	while (stats.len > 0) {
		Slice line = slice_take_until(&stats, '\n'), kind = slice_take_until(&line, '_');
		char room[COMMAND_NAME_MAX];
		WriteCommand *c = key_table_find(&f->write_commands, lower_name(slice_take_until(&line, ':'), room));
		uint64_t calls;

		if (c == NULL || !slice_eq(kind, slice_str("cmdstat")) ||
			!slice_eq(slice_take_until(&line, '='), slice_str("calls")) ||
			!integer_parse_u64(slice_take_until(&line, ','), &calls))
			continue;
		if (is_doubtful(c->key)) {
			out->doubtful += calls;
		} else {
			out->writes += calls;
			describe_rise(c, calls, out);
		}
	}
}

static Status
read_counts(Follow *f, Counts *out)
{
	RedisValue v;

	KV_TRY(source_say(&f->asked, "INFO server"));
	KV_TRY(source_say(&f->asked, "INFO stats"));
	KV_TRY(source_say(&f->asked, "INFO commandstats"));
	KV_TRY(source_say(&f->asked, "INFO persistence"));
	KV_TRY(source_say(&f->asked, "INFO replication"));
	KV_TRY(source_say(&f->asked, "INFO clients"));
	*out = (Counts){ .writes = UNCOUNTED };
	KV_TRY(server_expect(&f->asked, &v, NULL));
	set_id(out->run_id, info_text(v.text, "run_id:"));
	KV_TRY(server_expect(&f->asked, &v, NULL));
	out->evicted = info_number(v.text, "evicted_keys:");
	KV_TRY(source_answer(&f->asked, &v, NULL));
	/* The preceding INFO commands have left a line in the statistics, unless Redis hides them. */
	if (f->write_commands.n > 0 && info_text(v.text, "cmdstat_").len > 0)
		sum_calls(f, v.text, out);
	KV_TRY(server_expect(&f->asked, &v, NULL));
	out->has_log = info_number(v.text, "aof_enabled:") > 0;
	out->unsaved = info_number(v.text, "rdb_changes_since_last_save:");
	out->saves = info_number(v.text, "rdb_saves:") + info_number(v.text, "rdb_last_save_time:");
	KV_TRY(server_expect(&f->asked, &v, NULL));
	/* The field is -1 for a Redis that has never been a replica. */
	out->was_replica = info_number(v.text, "second_repl_offset:") > 0;
	clients_record_imports(v.text, out);
	KV_TRY(server_expect(&f->asked, &v, NULL));
	out->blocked = info_number(v.text, "blocked_clients:");
	return ST_OK;
}

static Status
compare_counts(const Counts *found, uint64_t writes, uint64_t evicted)
{
	if (found->writes != UNCOUNTED && writes != UNCOUNTED && found->writes != writes)
		return status_fail(ST_FOREIGN,
						   found->writes > writes
							   ? "somebody else has written to Redis"
							   : "Redis' statistics were reset, so somebody else may have written there");
	if (found->evicted > evicted)
		return status_fail(ST_NO_SPACE,
						   "Redis is full, and has evicted %" PRIu64 " of its keys: raise its maxmemory",
						   found->evicted - evicted);
	return ST_OK;
}

static uint64_t
expected_writes(const Follow *f, uint64_t own)
{
	return f->writes_before == UNCOUNTED ? UNCOUNTED : f->writes_before + own;
}

/*
 * Returns true if Redis' count of unsaved changes proves that nothing was written since the last check. It can prove
 * that only if kvctl has not written, and Redis has not saved.
 */
static bool
is_unchanged(const Follow *f, const Counts *found, uint64_t own)
{
	return !f->export->target_is_kvd && own == f->counted_own && found->saves == f->counts.saves &&
		   found->unsaved == f->counts.unsaved;
}

static void
warn_of_writer(Follow *f, const Counts *found, uint64_t foreign)
{
	char text[STATUS_DETAIL_MAX];

	(void) snprintf(text, sizeof text,
					"Redis has counted %" PRIu64 " write%s of others among these: %s. Stop that "
					"client before you begin again. A health check has to send PING instead",
					foreign, foreign == 1 ? "" : "s", found->risen);
	ctl_warn(f->ctl, text);
}

Status
target_check(Follow *f, uint64_t own)
{
	Counts found;

	KV_DEBUG_ASSERT(!f->export->out_of_step);
	KV_TRY(read_counts(f, &found));
	/* A proxy may have kept the connection while Redis was replaced. */
	if (strcmp(found.run_id, f->run_id) != 0)
		return status_fail(ST_CLOSED, "another Redis answers at %s now", f->export->address.shown);
	f->must_compare |= found.doubtful != f->counts.doubtful && !is_unchanged(f, &found, own);
	if (found.writes != UNCOUNTED && found.writes > expected_writes(f, own))
		warn_of_writer(f, &found, found.writes - expected_writes(f, own));
	f->counts = found;
	f->counted_own = own;
	KV_TRY(compare_counts(&found, expected_writes(f, own), f->export->evicted));
	return clients_check(f);
}

static Status
add_write_command(Follow *f, Slice name)
{
	char room[COMMAND_NAME_MAX];

	return key_table_entry(&f->write_commands, lower_name(name, room)) != NULL ? ST_OK : ST_OUT_OF_MEMORY;
}

static Status
learn_write_commands(Follow *f)
{
	RedisValue list, name;
	Slice names;
	Status st;

	KV_TRY(source_say(&f->asked, "ACL CAT write"));
	st = server_expect(&f->asked, &list, &names);
	if (st != ST_OK)
		return st == ST_BAD_REQUEST ? ST_OK : st;
	for (size_t i = 0; i < list.count; i++) {
		KV_TRY(redis_take(&names, &name));
		KV_TRY(add_write_command(f, name.text));
	}
	/* Before Redis 8, the categories leave out the commands of modules. */
	for (names = slice_str(JSON_WRITES); names.len > 0;)
		KV_TRY(add_write_command(f, slice_take_until(&names, ' ')));
	return ST_OK;
}

/* ---- the connections */

static Status
check_policy(Follow *f)
{
	RedisValue v;
	Slice policy;

	KV_TRY(source_say(&f->asked, "INFO memory"));
	KV_TRY(server_expect(&f->asked, &v, NULL));
	policy = info_text(v.text, "maxmemory_policy:");
	if (info_number(v.text, "maxmemory:") == 0 || !slice_has_prefix(policy, slice_str("allkeys")))
		return ST_OK;
	return status_fail(ST_BAD_REQUEST,
					   "Redis has to keep all keys, but its maxmemory-policy is %.*s: set that to noeviction",
					   (int) policy.len, (const char *) policy.data);
}

/* Reads Redis' counters, and keeps them as the baseline for all later checks on this connection. */
static Status
read_baseline_counts(Follow *f, Counts *found)
{
	KV_TRY(read_counts(f, found));
	memcpy(f->run_id, found->run_id, sizeof f->run_id);
	f->writes_before = found->writes;
	f->counts = *found;
	f->counted_own = 0;
	f->export->evicted = found->evicted;
	if (found->writes == UNCOUNTED && !f->told_uncounted)
		ctl_warn(f->ctl,
				 "Redis refuses ACL CAT or INFO commandstats, so kvctl cannot notice writes of others: end "
				 "kvctl before any program uses Redis");
	f->told_uncounted |= found->writes == UNCOUNTED;
	/* The run_id of a kvd begins with half of its cluster's id. */
	if (f->export->target_is_kvd && strncmp(found->run_id, f->cluster_id, strlen(f->cluster_id) / 2) == 0)
		return status_fail(ST_USAGE, "the target is the kvd that kvctl reads: name another server");
	return ST_OK;
}

Status
target_connect(Follow *f)
{
	target_close(f);
	KV_TRY(export_to_server.open(f->export, NULL));
	KV_TRY(server_connect(&f->asked));
	KV_TRY(check_policy(f));
	return learn_write_commands(f);
}

Status
target_connect_again(Follow *f)
{
	KV_ASSERT(f->export->writes == 0);
	KV_TRY(target_connect(f));
	return target_check(f, 0);
}

/*
 * Sends an empty line to keep a connection alive, ahead of any unsent commands. Redis does not answer such a line, not
 * even in a transaction.
 */
static Status
send_empty_line(Source *s)
{
	const Buf unsent = s->out;
	Status st;

	s->out = (Buf){ 0 };
	st = buf_append(&s->out, "\r\n", 2);
	if (st == ST_OK)
		st = source_send(s);
	buf_free(&s->out);
	s->out = unsent;
	return st;
}

Status
target_keep_alive(Follow *f)
{
	if (clock_mono_ms() - f->alive_ms < KEEP_ALIVE_MS)
		return ST_OK;
	f->alive_ms = clock_mono_ms();
	KV_TRY(send_empty_line(&f->asked));
	return send_empty_line(&f->export->server);
}

void
target_close(Follow *f)
{
	server_forget(f->export);
	source_close(&f->asked);
	key_table_free(&f->write_commands);
	f->write_commands.entry_size = sizeof(WriteCommand);
	f->asked_database = 0;
	f->tried = 0;
}

/* ---- the marker */

static Status
put_text(Buf *out, const char *name, Slice text)
{
	KV_TRY(buf_printf(out, ",\"%s\":", name));
	return escape_json(out, text);
}

static Status
format_marker(const Follow *f, const Marker *m, Slice libraries, Buf *out)
{
	KV_TRY(buf_printf(out, "{\"whole\":%s,\"time_ms\":%" PRIu64 ",\"cursor\":%" PRIu64,
					  m->is_whole ? "true" : "false", m->time_ms, m->cursor));
	KV_TRY(put_text(out, "cluster_id", slice_str(m->cluster_id)));
	KV_TRY(put_text(out, "options", slice_buf(&f->options)));
	KV_TRY(put_text(out, "libraries", libraries));
	KV_TRY(put_text(out, "run_id", slice_str(m->run_id)));
	if (m->writes != UNCOUNTED)
		KV_TRY(buf_printf(out, ",\"writes\":%" PRIu64, m->writes));
	if (m->doubtful != UNCOUNTED)
		KV_TRY(buf_printf(out, ",\"doubtful\":%" PRIu64, m->doubtful));
	KV_TRY(buf_printf(out, ",\"last_revision\":%" PRIu64 ",\"last_time_ms\":%" PRIu64, m->last.revision,
					  m->last.time_ms));
	KV_TRY(buf_printf(out, ",\"longest_round_ms\":%" PRIu64, f->longest_round_ms));
	return buf_printf(out, ",\"evicted\":%" PRIu64 "}", m->evicted);
}

Status
target_write_marker(Follow *f, Marker *m, Slice libraries)
{
	Export *e = f->export;

	KV_TRY(export_to_server.database(e, follow_first_database(e)));
	memcpy(m->cluster_id, f->cluster_id, sizeof m->cluster_id);
	memcpy(m->run_id, f->run_id, sizeof m->run_id);
	m->writes = expected_writes(f, e->writes + 1);
	m->evicted = e->evicted;
	m->doubtful = f->must_compare ? UNCOUNTED : f->counts.doubtful;
	buf_clear(&f->storing);
	KV_TRY(format_marker(f, m, libraries, &f->storing));
	return server_write(e, slice_str(EXPORT_MARKER),
						(const Slice[]){ slice_str("SET"), slice_str(EXPORT_MARKER), slice_buf(&f->storing) },
						3);
}

/*
 * Stores Follow.marker over a new connection. A full Redis refuses SET, and then the marker is deleted instead, which
 * also keeps a later export from continuing.
 */
static Status
store_invalid_marker(Follow *f)
{
	const Slice word[] = { slice_str("UNLINK"), slice_str(EXPORT_MARKER) };
	Export *e = f->export;

	server_forget(e);
	KV_TRY(server_connect(&e->server));
	KV_TRY(target_write_marker(f, &f->marker, slice_buf(&f->loaded)));
	if (server_settle(e) == ST_OK)
		return ST_OK;
	KV_TRY(server_write(e, word[1], word, 2));
	return server_settle(e);
}

void
target_invalidate_marker(Follow *f)
{
	char why[STATUS_DETAIL_MAX];

	(void) snprintf(why, sizeof why, "%s", status_detail());
	f->marker.is_whole = false;
	if (store_invalid_marker(f) != ST_OK) {
		(void) !status_prefix(ST_CLOSED,
							  "the key " EXPORT_MARKER " does not say that Redis lacks data: delete it");
		ctl_warn(f->ctl, status_detail());
	}
	(void) status_fail(ST_OK, "%s", why);
}

/* A marker that is being parsed from its JSON text. */
typedef struct Parsed {
	Marker marker;
	Buf libraries, name, value;
	uint64_t longest_round_ms;
	bool has_own_options;
} Parsed;

static Status
parse_member(const Follow *f, Json *j, Slice name, Parsed *p)
{
	Marker *m = &p->marker;
	const struct {
		const char *name;
		uint64_t *value;
	} numbers[] = { { "cursor", &m->cursor },
					{ "time_ms", &m->time_ms },
					{ "writes", &m->writes },
					{ "doubtful", &m->doubtful },
					{ "last_revision", &m->last.revision },
					{ "last_time_ms", &m->last.time_ms },
					{ "longest_round_ms", &p->longest_round_ms },
					{ "evicted", &m->evicted } };
	Slice text;

	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
		if (slice_eq(name, slice_str(numbers[i].name)))
			return json_u64(j, numbers[i].value);
	KV_TRY(json_text(j, &p->value, &text));
	if (slice_eq(name, slice_str("whole")))
		m->is_whole = slice_eq(text, slice_str("true"));
	else if (slice_eq(name, slice_str("cluster_id")))
		set_id(m->cluster_id, text);
	else if (slice_eq(name, slice_str("run_id")))
		set_id(m->run_id, text);
	else if (slice_eq(name, slice_str("options")))
		p->has_own_options = slice_eq(text, slice_buf(&f->options));
	else if (slice_eq(name, slice_str("libraries")))
		return buf_set(&p->libraries, text);
	return ST_OK;
}

static bool
parse_marker(const Follow *f, Slice text, Parsed *p)
{
	Json j = json_of(text);
	bool begun = false, found;
	Slice name;

	p->marker.writes = p->marker.doubtful = UNCOUNTED;
	while (json_member(&j, &begun, &p->name, &name, &found) == ST_OK) {
		if (!found)
			return json_end(&j) == ST_OK && p->marker.cursor != 0;
		if (parse_member(f, &j, name, p) != ST_OK)
			break;
	}
	return false;
}

/*
 * Returns true if this process can finish the incomplete round that the marker *m describes. It must have sent that
 * round itself, and Redis must not have restarted since.
 */
static bool
can_be_completed(const Follow *f, const Marker *m, const Counts *found)
{
	return f->base != 0 && m->cursor == f->marker.cursor && strcmp(found->run_id, m->run_id) == 0;
}

/* Reads the marker key from Redis into *v. If it is missing or not a string, v->text is empty. */
static Status
get_marker(Follow *f, RedisValue *v)
{
	Status st;

	KV_TRY(target_select(f, follow_first_database(f->export)));
	KV_TRY(source_say(&f->asked, "GET " EXPORT_MARKER));
	st = server_expect(&f->asked, v, NULL);
	if (st != ST_OK && (st != ST_BAD_REQUEST || !slice_has_prefix(v->text, slice_str("WRONGTYPE"))))
		return st;
	if (v->kind != REDIS_STRING)
		v->text = slice_str("");
	return ST_OK;
}

Status
target_check_marker(Follow *f)
{
	RedisValue v;

	f->alive_ms = clock_mono_ms();
	KV_TRY(get_marker(f, &v));
	if (slice_eq(v.text, slice_buf(&f->stored)))
		return ST_OK;
	f->has_begun = false;
	return status_fail(ST_FOREIGN,
					   "somebody else has %s the key " EXPORT_MARKER " in Redis, such as another export",
					   v.kind == REDIS_NULL ? "deleted" : "written");
}

void
target_record_proof(Follow *f)
{
	memcpy(f->marker.run_id, f->run_id, sizeof f->run_id);
	f->marker.writes = expected_writes(f, f->export->writes);
	f->marker.doubtful = f->counts.doubtful;
	f->marker.evicted = f->export->evicted;
}

/*
 * Copies the counts of the last successful comparison into *m. Redis' `timeout` may close the idle connection during
 * each comparison, so its result has to outlast a connection.
 */
static void
recall_proof(const Follow *f, Marker *m)
{
	memcpy(m->run_id, f->marker.run_id, sizeof m->run_id);
	m->writes = f->marker.writes;
	m->doubtful = f->marker.doubtful;
	m->evicted = f->marker.evicted;
}

static Status
read_marker(Follow *f, Parsed *p)
{
	Marker *m = &p->marker;
	bool is_marker, is_known, restarted;
	Counts found;
	RedisValue v;

	KV_TRY(get_marker(f, &v));
	is_known = f->has_begun && slice_eq(v.text, slice_buf(&f->stored));
	KV_TRY(buf_set(&f->storing, v.text));
	is_marker = v.kind == REDIS_STRING && parse_marker(f, v.text, p);
	KV_TRY(read_baseline_counts(f, &found));
	KV_TRY(buf_set(&f->stored,
				   /* Update `stored` only now, so that it stays the text of Follow.marker. */
				   slice_buf(&f->storing)));
	/* Clear this, so that no message speaks of a state that Redis has lost. */
	f->has_begun = false;
	if (v.kind == REDIS_NULL)
		return status_fail(ST_NOT_FOUND, "Redis no longer has the key " EXPORT_MARKER);
	if (!is_marker)
		return status_fail(ST_FOREIGN, "Redis has a key " EXPORT_MARKER " that kvctl has not written");
	if (strcmp(m->cluster_id, f->cluster_id) != 0)
		return status_fail(ST_FOREIGN,
						   "Redis has the data of another cluster, or kvd was restored from a backup");
	if (!p->has_own_options)
		return status_fail(ST_FOREIGN, "Redis has the data of an export with another prefix or database");
	if (!m->is_whole && !can_be_completed(f, m, &found))
		return status_fail(ST_FOREIGN,
						   "Redis has only a part of the data, because an export has stopped halfway");
	if (is_known)
		recall_proof(f, m);
	f->marker = *m;
	f->longest_round_ms = max_u64(f->longest_round_ms, p->longest_round_ms);
	f->has_begun = true;
	restarted = strcmp(found.run_id, m->run_id) != 0;
	f->must_compare |= restarted || found.doubtful != m->doubtful;
	if (restarted && found.was_replica)
		return ST_OK;
	return compare_counts(&found, restarted ? 0 : m->writes, restarted ? 0 : m->evicted);
}

Status
target_read_marker(Follow *f)
{
	Parsed p = { 0 };
	Status st = read_marker(f, &p);

	if (st == ST_OK) {
		f->libraries_differ = true;
		st = buf_set(&f->loaded, slice_buf(&p.libraries));
	}
	buf_free(&p.libraries);
	buf_free(&p.name);
	buf_free(&p.value);
	return st;
}

/* ---- Redis' keys */

Status
target_count_keys(Follow *f, uint64_t keys[DATABASES], uint64_t *clients)
{
	const Export *e = f->export;
	RedisValue v;

	KV_TRY(source_say(&f->asked, "INFO clients"));
	KV_TRY(source_say(&f->asked, "INFO keyspace"));
	KV_TRY(server_expect(&f->asked, &v, NULL));
	*clients = info_number(v.text, "connected_clients:");
	/* Do not count kvctl's own two connections. */
	*clients -= min_u64(*clients, 2);
	KV_TRY(server_expect(&f->asked, &v, NULL));
	for (int database = follow_first_database(e); database <= follow_last_database(e); database++) {
		char name[32];
		Slice line;
		size_t digits = 0;

		(void) snprintf(name, sizeof name, "db%d:keys=", database_of_redis(f, database));
		line = info_text(v.text, name);
		while (digits < line.len && line.data[digits] != ',')
			digits++;
		if (line.len > 0 && !integer_parse_u64(slice_of(line.data, digits), &keys[database]))
			return status_fail(ST_PROTOCOL, "Redis' INFO does not tell its numbers of keys");
	}
	return ST_OK;
}

static Status
make_pattern(const kv_bytes *prefix, Buf *out)
{
	for (size_t i = 0; prefix != NULL && i < prefix->len; i++)
		KV_TRY(buf_append(out, (const char[]){ '\\', ((const char *) prefix->data)[i] }, 2));
	return buf_append(out, "*", 1);
}

/* Reads one page of SCAN, and advances the cursor. The keys are copied, because a visitor may use the connection. */
static Status
scan_page(Follow *f, Slice pattern, Buf *cursor, Buf *keys)
{
	const Slice word[] = { slice_str("SCAN"), slice_buf(cursor),  slice_str("MATCH"),
						   pattern,           slice_str("COUNT"), slice_str(SCAN_COUNT) };
	RedisValue v;
	Slice rest;

	KV_TRY(redis_put_command(&f->asked.out, word, 6));
	KV_TRY(server_expect(&f->asked, &v, &rest));
	if (v.count != 2 || redis_take(&rest, &v) != ST_OK || v.kind != REDIS_STRING)
		return status_fail(ST_PROTOCOL, "Redis' answer to SCAN has no cursor");
	KV_TRY(buf_set(cursor, v.text));
	KV_TRY(redis_take(&rest, &v));
	return buf_set(keys, rest);
}

static Status
visit_page(Follow *f, int database, Slice keys, TargetKeyVisit visit, void *arg)
{
	bool has_marker = database == follow_first_database(f->export);
	RedisValue key;

	while (keys.len > 0) {
		KV_TRY(redis_take(&keys, &key));
		if (key.text.len > 0 && !(has_marker && slice_eq(key.text, slice_str(EXPORT_MARKER))))
			KV_TRY(visit(f, key.text, arg));
	}
	return visit(f, slice_of(NULL, 0), arg);
}

Status
target_each_key(Follow *f, int database, TargetKeyVisit visit, void *arg)
{
	Buf pattern = { 0 }, cursor = { 0 }, keys = { 0 };
	Status st = target_select(f, database);

	if (st == ST_OK)
		st = make_pattern(f->export->prefix, &pattern);
	if (st == ST_OK)
		st = buf_set(&cursor, slice_str("0"));
	while (st == ST_OK) {
		st = scan_page(f, slice_buf(&pattern), &cursor, &keys);
		if (st == ST_OK)
			st = visit_page(f, database, slice_buf(&keys), visit, arg);
		if (slice_eq(slice_buf(&cursor), slice_str("0")))
			break;
	}
	buf_free(&pattern);
	buf_free(&cursor);
	buf_free(&keys);
	return st;
}
