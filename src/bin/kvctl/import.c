/*
 * import.c - kvctl import: the command, and the keys of an RDB file, of PSYNC, or of SCAN and DUMP.
 */
#include "import.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/limits.h"
#include "port/clock.h"
#include "rdb/rdb.h"

#define DATABASES 16
#define READ_BYTES 65536
#define STRING_MAX ((size_t) 1 << 30) /* Redis has no larger block of elements */
#define EOF_MARK_BYTES 40
#define SCAN_KEYS 100

enum { FOLLOW, DATABASE, INTO, SOURCE_CA, FINISH };

/* ---- keys */

Status
import_database(const Import *m, int database, int *here)
{
	*here = m->only < 0 ? database : database == m->only ? m->into : -1;
	if (*here < (m->sharded ? 1 : DATABASES))
		return ST_OK;
	return status_fail(
		ST_USAGE, "it is in database %d, and kvd has %s; import one database with --database N --into M",
		*here, m->sharded ? "only database 0 where there are shards" : "the databases 0 to 15");
}

static Status
check_size(const Item *item)
{
	size_t bytes = item->member.len + item->value.len;

	if (bytes <= KV_VALUE_MAX)
		return ST_OK;
	return status_fail(ST_VALUE_TOO_LARGE, "its value or an element has %zu bytes, and kvd takes at most %d",
					   bytes, KV_VALUE_MAX);
}

static Status
read_record(RdbReader *r, RdbRecord *record)
{
	Status st = rdb_read_record(r, record);

	return st == ST_OK || r->version == 0 ? st : status_prefix(st, "at byte %" PRIu64, r->offset);
}

typedef struct ImportedKey {
	Import *import;
	Expiry expiry;
	bool refused; /* the failure is kvd's, and names its key */
} ImportedKey;

static Status
store_item(void *arg, const Item *item)
{
	ImportedKey *k = arg;
	Filling *f = &k->import->filling;
	Status st;

	if (ctl_interrupted)
		return status_fail(ST_CLOSED, "interrupted");
	if (f->database < 0)
		return ST_OK;
	KV_TRY(check_size(item));
	st = f->type == KV_TYPE_STRING ? batch_put_string(f->batch, f->database, f->key, item->member, k->expiry)
								   : filling_add(f, item);
	k->refused = st != ST_OK;
	progress_update(&k->import->progress, k->import->keys, k->import->bytes);
	return st;
}

/* Read the value of a key, and store it. */
static Status
store_key(Import *m, RdbReader *r, const RdbRecord *record)
{
	ImportedKey k = { m, { .absolute = true }, false };
	Filling *f = &m->filling;
	CollectionType type = TYPE_NONE;
	Status st;

	*f = (Filling){ .batch = &m->batch, .key = record->name, .items = f->items };
	st = import_database(m, record->database, &f->database);
	if (st == ST_OK)
		st = rdb_type_of(record->encoding, &type);
	f->type = (int) type;
	if (record->expire_ms >= 0)
		k.expiry.ms = m->follows ? deadline_deferred(record->expire_ms)
								 : (uint64_t) record->expire_ms + (record->expire_ms == 0);
	if (st == ST_OK)
		st = rdb_read_value(r, record->encoding, store_item, &k);
	if (st != ST_OK)
		return k.refused ? st : name_key(record->name, st);
	m->keys += f->database >= 0;
	return type != TYPE_NONE && f->database >= 0 ? filling_end(f, k.expiry) : ST_OK;
}

static Status
store_library(Import *m, Slice text)
{
	const Slice word[] = { slice_str("FUNCTION"), slice_str("LOAD"), slice_str("REPLACE"), text };

	return batch_write(&m->batch, 0, word, 4, true);
}

static Status
store_records(Import *m, RdbReader *r)
{
	RdbRecord record;

	for (;;) {
		KV_TRY(read_record(r, &record));
		if (record.kind == RDB_END)
			return batch_send(&m->batch);
		KV_TRY(record.kind == RDB_KEY ? store_key(m, r, &record) : store_library(m, record.name));
	}
}

/* ---- a file */

typedef struct FileSource {
	Import *import;
	int fd;
	uint8_t bytes[READ_BYTES];
} FileSource;

static Status
read_file(void *arg, Slice *bytes)
{
	FileSource *f = arg;
	ssize_t n;

	do
		n = read(f->fd, f->bytes, sizeof f->bytes);
	while (n < 0 && errno == EINTR && !ctl_interrupted);
	if (n < 0)
		return status_fail_errno(ST_USAGE, "cannot read it");
	*bytes = slice_of(f->bytes, (size_t) n);
	f->import->bytes += (size_t) n;
	return ST_OK;
}

/* A file is read twice. The first pass stores nothing, so a file that kvd cannot take leaves it unchanged. */
static Status
check_item(void *arg, const Item *item)
{
	const Import *m = arg;

	if (ctl_interrupted)
		return status_fail(ST_CLOSED, "interrupted");
	return m->filling.database >= 0 ? check_size(item) : ST_OK;
}

static Status
check_records(Import *m, RdbReader *r)
{
	RdbRecord record;

	for (;;) {
		Status st = read_record(r, &record);

		if (st != ST_OK || record.kind == RDB_END)
			return st;
		if (record.kind != RDB_KEY)
			continue;
		st = import_database(m, record.database, &m->filling.database);
		if (st == ST_OK)
			st = rdb_read_value(r, record.encoding, check_item, m);
		if (st != ST_OK)
			return name_key(record.name, st);
		progress_update(&m->progress, ++m->keys, m->bytes);
	}
}

static Status
pass_over_file(FileSource *f, uint64_t size, const char *verb, Status (*pass)(Import *m, RdbReader *r))
{
	Import *m = f->import;
	RdbReader r = { .source = read_file, .arg = f, .string_max = STRING_MAX };
	Status st;

	progress_start(&m->progress, m->progress.shown, size, verb);
	m->progress.unit = "key";
	st = pass(m, &r);
	rdb_reader_free(&r);
	return st;
}

static Status
import_file(Import *m, const char *path)
{
	FileSource f = { .import = m };
	bool standard = strcmp(path, "-") == 0;
	struct stat info;
	uint64_t size = 0;
	Status st = ST_OK;

	f.fd = standard ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	if (f.fd < 0)
		return status_fail_errno(ST_USAGE, "%scannot open \"%s\"",
								 strchr(path, ':') != NULL ? "a server is named as redis://HOST:PORT; " : "",
								 path);
	if (!standard && fstat(f.fd, &info) == 0 && S_ISREG(info.st_mode)) {
		size = (uint64_t) info.st_size;
		st = pass_over_file(&f, size, "checked", check_records);
		m->keys = m->bytes = 0;
		if (st == ST_OK && lseek(f.fd, 0, SEEK_SET) != 0)
			st = status_fail_errno(ST_USAGE, "cannot read it again");
	}
	if (st == ST_OK)
		st = pass_over_file(&f, size, "imported", store_records);
	if (!standard)
		close(f.fd);
	return st == ST_OK ? ST_OK : status_prefix(st, "%s", standard ? "stdin" : path);
}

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

/* The line before the RDB: "$" and its size, or "$EOF:" and a mark that follows it, too. */
static Status
take_rdb_line(Source *s, uint64_t *size, bool *marked)
{
	const uint8_t *end = NULL;
	Slice line;

	for (;;) {
		while (s->at < s->in.len && s->in.data[s->at] == '\n') /* Redis is still writing it */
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

/* `answer` is "FULLRESYNC ID OFFSET". */
static Status
import_snapshot(Import *m, Slice answer)
{
	RdbReader r = { .source = read_connection, .arg = m, .string_max = STRING_MAX };
	const uint8_t *id = answer.data + strlen("FULLRESYNC "), *end = answer.data + answer.len;
	const uint8_t *space = memchr(id, ' ', (size_t) (end - id));
	bool marked;
	Status st;

	if (space == NULL || space - id > REPLICATION_ID_MAX ||
		!integer_parse_u64(slice_of(space + 1, (size_t) (end - space) - 1), &m->offset))
		return status_fail(ST_PROTOCOL, "Redis' answer to PSYNC is malformed");
	memcpy(m->replication_id, id, (size_t) (space - id));
	KV_TRY(take_rdb_line(&m->source, &m->progress.total, &marked));
	st = store_records(m, &r);
	m->source.at -= r.bytes.len; /* the commands may have begun */
	rdb_reader_free(&r);
	while (st == ST_OK && marked && source_unread(&m->source).len < EOF_MARK_BYTES)
		st = source_await(&m->source);
	if (st == ST_OK && marked)
		m->source.at += EOF_MARK_BYTES;
	return st;
}

/* ---- SCAN and DUMP */

static Status
store_payload(Import *m, Slice payload, RdbRecord *record)
{
	RdbReader r = { .string_max = STRING_MAX };
	Status st = rdb_open_payload(payload, &r.bytes);

	m->bytes += payload.len;
	if (st == ST_OK)
		st = rdb_read_byte(&r, &record->encoding);
	st = st == ST_OK ? store_key(m, &r, record) : name_key(record->name, st);
	rdb_reader_free(&r);
	return st;
}

/* keys: the elements of an answer to SCAN, which are no longer in the connection's buffer. */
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
		if (v.kind == REDIS_STRING) /* else it is gone by now */
			KV_TRY(store_payload(m, v.text, &record));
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
	RdbReader r = { .string_max = STRING_MAX };
	RedisValue v;
	uint8_t opcode;
	Status st;

	KV_TRY(source_say(&m->source, "FUNCTION DUMP"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	if (v.kind == REDIS_ERROR && !slice_has_prefix(v.text, slice_str("ERR unknown command")))
		ctl_warn(m->ctl, "Redis refuses FUNCTION DUMP, so its libraries of functions are left out");
	if (v.kind == REDIS_ERROR)
		return ST_OK;
	for (st = rdb_open_payload(v.text, &r.bytes); st == ST_OK && r.bytes.len > 0;) {
		st = rdb_read_byte(&r, &opcode);
		if (st == ST_OK)
			st = rdb_read_string(&r, &r.key);
		if (st == ST_OK)
			st = store_library(m, slice_buf(&r.key));
	}
	rdb_reader_free(&r);
	return st;
}

/* Redis before 7.0 tells only what is left of a TTL. The first database that SELECT refuses ends the list. */
static Status
import_by_scan(Import *m)
{
	const char *ask_deadline;
	Buf page = { 0 };
	RedisValue v;
	Status st = ST_OK;

	KV_TRY(source_say(&m->source, "PEXPIRETIME kvctl"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	ask_deadline = v.kind == REDIS_INTEGER ? "PEXPIRETIME" : "PTTL";
	for (int database = m->only < 0 ? 0 : m->only; st == ST_OK && (m->only < 0 || database == m->only);
		 database++) {
		v.kind = REDIS_NULL;
		if (database > 0 && (st = source_say(&m->source, "SELECT %d", database)) == ST_OK)
			st = (m->only < 0 ? source_answer : source_expect)(&m->source, &v, NULL);
		if (st != ST_OK || v.kind == REDIS_ERROR)
			break;
		st = scan_database(m, database, ask_deadline, &page);
	}
	buf_free(&page);
	KV_TRY(st);
	KV_TRY(dump_libraries(m));
	return batch_send(&m->batch);
}

/* ---- the command */

static Status
import_server(Import *m)
{
	char text[STATUS_DETAIL_MAX];
	RedisValue v;

	progress_start(&m->progress, m->progress.shown, 0, "imported");
	m->progress.unit = "key";
	KV_TRY(source_connect(&m->source));
	KV_TRY(source_say(&m->source, "PING"));
	KV_TRY(source_answer(&m->source, &v, NULL));
	if (v.kind == REDIS_ERROR && slice_has_prefix(v.text, slice_str("NOAUTH")))
		return status_fail(ST_LOGIN_NEEDED,
						   "Redis wants a password: put it into the URL, or into REDISCLI_AUTH");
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
			: "import uses SCAN and DUMP. That is no snapshot: writes during the import may be missing");
	if (m->follows)
		return status_fail(ST_DENIED, "%s", text);
	ctl_warn(m->ctl, text);
	return import_by_scan(m);
}

static int
fail(const Import *m, Status st, const char *hint)
{
	/* What is wrong with the source is bad input, not a failure of kvd. */
	return ctl_fail_hint(m->ctl, st == ST_CORRUPT || st == ST_BAD_VERSION ? KV_USAGE : (int) st, hint);
}

static int
finish(Import *m, bool alone)
{
	uint64_t keys;
	Status st = deadlines_restore(m, &keys);

	if (st != ST_OK)
		return fail(m, st, "some keys do not expire yet: run kvctl import --finish");
	if (!m->ctl->quiet && (alone || m->progress.shown)) {
		char shown[64];

		(void) snprintf(shown, sizeof shown, "OK (%" PRIu64 " keys have their deadlines again)", keys);
		output_fact(&m->ctl->out, "keys", CELL_OF_U64(keys), shown);
	}
	return EXIT_DONE;
}

static int
import(Import *m, const char *from)
{
	static const char deferred[] =
		"no imported key expires yet. Empty kvd and import again, or keep what it has "
		"with: kvctl import --finish";
	Status st = source_is_url(from) ? import_server(m) : import_file(m, from);

	if (st == ST_OK || m->keys > 0)
		progress_end(&m->progress, m->keys, m->bytes);
	else if (m->progress.shown)
		(void) fputs("\r\033[K", stderr);
	if (st != ST_OK)
		return fail(m, st,
					m->keys == 0 ? ""
					: m->follows ? deferred
								 : "some keys are stored; a new import replaces them");
	if (!m->ctl->quiet && !m->progress.shown)
		output_fact(&m->ctl->out, "keys", CELL_OF_U64(m->keys), NULL);
	if (!m->follows)
		return EXIT_DONE;
	(void) fflush(m->ctl->out.file);
	st = import_follow(m);
	source_close(&m->source);
	return st == ST_OK ? finish(m, false) : fail(m, st, deferred);
}

static int
parse_arguments(Import *m, const Args *a)
{
	Ctl *ctl = m->ctl;
	bool url = a->n > 0 && source_is_url(a->positional[0].data);

	m->follows = a->option[FOLLOW] != NULL;
	if ((a->n > 0) == (a->option[FINISH] != NULL))
		return ctl_usage(ctl, a->n > 0 ? "--finish takes no source" : "name an RDB file, or redis://HOST");
	if (!url && (m->follows || a->option[SOURCE_CA] != NULL))
		return ctl_usage(ctl, "--follow and --source-ca need a running Redis: redis://HOST");
	if (url && source_address_parse(a->positional[0].data, &m->address) != ST_OK)
		return ctl_usage(ctl, "%s", status_detail());
	if (a->option[SOURCE_CA] != NULL && !m->address.tls)
		return ctl_usage(ctl, "--source-ca is for TLS: write rediss://HOST");
	if (!url && a->n > 0 && ctl->shell && strcmp(a->positional[0].data, "-") == 0)
		return ctl_usage(ctl, "name a file, because kvctl reads the commands from standard input");
	m->address.ca = a->option[SOURCE_CA] != NULL ? a->option[SOURCE_CA]->data : NULL;
	m->only = url ? m->address.database : -1;
	if (!database_option(ctl, a->option[DATABASE], &m->only))
		return EXIT_USAGE;
	m->into = m->only;
	if (a->option[INTO] != NULL && m->only < 0)
		return ctl_usage(ctl, "--into needs --database");
	return database_option(ctl, a->option[INTO], &m->into) ? EXIT_DONE : EXIT_USAGE;
}

int
run_import(Ctl *ctl, const Args *a)
{
	Import m = { .ctl = ctl, .progress.shown = isatty(STDERR_FILENO) && !ctl->quiet };
	int code = parse_arguments(&m, a);

	m.source = (Source){ .address = &m.address, .conn = CONN_NONE };
	if (code == EXIT_DONE)
		m.batch.client = ctl_client(ctl, &code);
	if (m.batch.client != NULL) {
		be_patient(ctl);
		m.sharded = has_shards(ctl->client);
		code = a->n > 0 ? import(&m, a->positional[0].data) : finish(&m, true);
	}
	source_close(&m.source);
	batch_free(&m.batch);
	buf_free(&m.filling.items);
	buf_free(&m.address.user);
	buf_free(&m.address.password);
	return code;
}
