/*
 * load.c - records of a file to the server: many in a batch, several batches under way.
 *
 * The handle has the option retry: when the connection breaks, libkv connects again and sends what was not answered,
 * each batch being done once. A load that failed all the same can be repeated, as a whole or behind the records that
 * are stored for certain (--skip): a put that is done twice leaves what one leaves.
 *
 * A file is read twice. The first pass only checks, so a file that is wrong or incomplete changes nothing. A pipe gets
 * no such pass, unless it has an answer of /v1/scan: only the last line of that says whether it is whole.
 *
 * Collections are written by Redis commands (redis_batch.h). From the first one on, all records go that way, so that
 * they keep their order. So do all records for another database than 0.
 *
 * Invariant: `flight` lists the batches that were sent and not answered, oldest first; what was answered is counted
 * in `stored`, and in `whole` as long as nothing before it has failed. So whatever happens, "stored" is true for
 * certain, and the file's first skip + whole records are stored.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/proto.h"
#include "kvctl.h"
#include "port/clock.h"
#include "keys/redis_batch.h"

#define BATCH_BYTES (256u << 10)   /* enough that a request costs little, small enough to go on while others wait */
#define BATCH_RECORDS 4096
#define FLIGHT 8                   /* batches under way: covers the time of a sync */
#define FLIGHT_MAX 1000            /* if there are several shards: a batch is one record then, each goes its own way */
/*
 * How long a load waits for an answer, or for a server to come back, unless --timeout says: a restart or a failover is
 * over by then, and nobody sits before it.
 */
#define PATIENCE_MS 60000

#define BAD_MAX (STATUS_DETAIL_MAX + 128)
#define ENCODING_HINT \
	"--encoding NAME reads another encoding, such as windows-1252 or utf-16le, and --encoding bytes any bytes. " \
	"Unpack a compressed file, save a workbook as CSV, and give an RDB file to kvctl import"

typedef struct Sent {
	uint64_t records;
	unsigned long first_line;
} Sent;

typedef struct Load {
	Ctl *ctl;
	kv_client *client;
	const char *name;
	kv_write_options options;      /* ack, default TTL */
	int database;
	size_t value_max;              /* of the server; 0 if it has not answered yet */
	Records records;
	const char *encoding;          /* of --encoding, or NULL */
	int copy;                      /* a temporary file with the text of a pipe, or -1 */
	kv_batch *batch;
	unsigned long batch_line;      /* of the first record in it */
	uint32_t batch_records;        /* most in a batch */
	Sent flight[FLIGHT_MAX];
	int flight_max;
	int sent, oldest;
	RedisBatch calls;              /* its client is NULL until the first collection */
	Sent called;                   /* the records in it */
	bool unfinished;               /* the last record has "more" */
	uint64_t skip, skipped;        /* records to be left out from the start, and how many were */
	uint64_t stored, whole, unknown;
	uint64_t expired;              /* records that were left out, because their time was over */
	uint64_t expired_fields;       /* of the present hash's first records, which were left out */
	bool key_expired;              /* the present key had expired at its first record */
	int code;                      /* the first failure of a batch */
	char text[STATUS_DETAIL_MAX + 128];
	Progress progress;
} Load;

static void
note_failure(Load *l, int code, unsigned long line)
{
	if (l->code != KV_OK)
		return;
	l->code = code;
	snprintf(l->text, sizeof l->text, "%s: the batch that begins in line %lu: %s", l->name, line, kv_error());
}

/* in_doubt: some of the records may be stored although it has failed. */
static void
count_outcome(Load *l, const Sent *s, int code, bool in_doubt)
{
	if (code == KV_OK) {
		l->stored += s->records;
		l->whole += l->code == KV_OK ? s->records : 0;
	} else {
		note_failure(l, code, s->first_line);
		if (in_doubt)
			l->unknown += s->records;
	}
	progress_update(&l->progress, l->stored, lines_bytes(&l->records.lines));
}

/* The answer to the oldest batch. */
static void
take_reply(Load *l)
{
	kv_reply r;
	int code = kv_get_reply(l->client, &r);

	if (code == KV_OK)
		code = r.code;
	count_outcome(l, &l->flight[l->oldest], code, !kv_not_applied(code));
	l->oldest = (l->oldest + 1) % FLIGHT_MAX;
	l->sent--;
}

/* Send the batch that is being filled. False: it failed. */
static bool
send_batch(Load *l)
{
	int code;

	if (kv_batch_count(l->batch) == 0)
		return true;
	if (l->sent == l->flight_max)
		take_reply(l);
	while (l->code == KV_OK && (code = kv_append_batch(l->client, l->batch, &l->options)) != KV_OK) {
		if (code == KV_BUSY && l->sent > 0)
			take_reply(l);
		else
			note_failure(l, code, l->batch_line);
	}
	if (l->code != KV_OK)
		return false;
	l->flight[(l->oldest + l->sent++) % FLIGHT_MAX] = (Sent){ kv_batch_count(l->batch), l->batch_line };
	kv_batch_clear(l->batch);
	if (l->batch_records == 1) /* sent when many have gathered, or an answer is wanted */
		return true;
	code = kv_flush(l->client);
	if (code != KV_OK && code != KV_BUSY)
		note_failure(l, code, l->batch_line);
	return l->code == KV_OK;
}

static void
finish_batches(Load *l)
{
	if (l->code == KV_OK)
		(void) send_batch(l);
	while (l->sent > 0)
		take_reply(l);
}

/* st: what has become of the calls so far. If it is OK, the rest is sent. */
static Status
finish_calls(Load *l, Status st)
{
	count_outcome(l, &l->called, st == ST_OK ? batch_send(&l->calls) : st, true);
	l->called.records = 0;
	return l->code == KV_OK ? ST_OK : ST_CLOSED;
}

static Status
call_collection(Load *l, const Record *r, Expiry expiry)
{
	Filling f = { .batch = &l->calls, .key = slice_kv(r->key), .type = r->type,
		.begun = r->continued && (l->expired_fields == 0 || r->from != l->expired_fields),
		.sent = r->from - l->expired_fields, .database = l->database, .more = r->more };
	Reader items = reader_of(r->items.len > 0 ? r->items.data : (const uint8_t *) "", r->items.len);
	Status st = ST_OK;
	Item item;

	while (st == ST_OK && reader_left(&items) > 0 && (st = item_decode(&items, &item)) == ST_OK)
		st = filling_add(&f, &item);
	if (st == ST_OK)
		st = filling_end(&f, r->more ? (Expiry){ 0 } : expiry);
	buf_free(&f.items);
	return st;
}

/* How many fields the record has, if all of them have expired; otherwise 0. */
static uint64_t
count_if_all_expired(const Record *r)
{
	uint64_t now = clock_wall_ms(), n = 0;
	Item item;

	if (r->type != KV_TYPE_HASH || r->items.len == 0)
		return 0;
	for (Reader items = reader_of(r->items.data, r->items.len); reader_left(&items) > 0; n++)
		if (item_decode(&items, &item) != ST_OK || item.kind != ITEM_TIMED_FIELD || item.time_ms > now)
			return 0;
	return n;
}

/* A hash replaces its key only with its first record that has a live field. */
static bool
skip_expired_fields(Load *l, const Record *r)
{
	uint64_t n = r->from == l->expired_fields ? count_if_all_expired(r) : 0;

	l->expired_fields += n;
	l->expired += n > 0;
	return n > 0;
}

static bool
is_empty_collection(const Record *r)
{
	return r->type != KV_TYPE_STRING && r->type != KV_TYPE_STREAM && r->items.len == 0 && !r->continued && !r->more;
}

/* As add_record(), by a Redis command. */
static Status
call_record(Load *l, const Record *r, Expiry expiry)
{
	Status st;

	if (!r->continued)
		l->expired_fields = 0;
	l->calls.client = l->client;
	if (is_empty_collection(r)) /* it would only delete the key */
		return ST_OK;
	if (skip_expired_fields(l, r))
		return ST_OK;
	finish_batches(l);
	if (l->code != KV_OK)
		return ST_CLOSED;
	if (batch_is_full(&l->calls, r->key.len + r->value.len + r->items.len))
		KV_TRY(finish_calls(l, ST_OK));
	if (l->called.records++ == 0)
		l->called.first_line = l->records.lines.number;
	st = r->type != KV_TYPE_STRING ? call_collection(l, r, expiry)
		: batch_put_string(&l->calls, l->database, slice_kv(r->key), slice_kv(r->value), expiry);
	return st == ST_OK ? ST_OK : finish_calls(l, st);
}

/* A record into the batch. Not OK: it is wrong, or ST_CLOSED: sending failed and note_failure() knows. */
static Status
add_record(Load *l, const Record *r)
{
	kv_write_options o = { .ttl_ms = r->ttl_ms > 0 ? r->ttl_ms : l->options.ttl_ms };
	uint64_t now = r->expires_ms > 0 ? clock_wall_ms() : 0;
	Status st;

	if (!r->continued)
		l->key_expired = r->expires_ms > 0 && r->expires_ms <= now;
	if (l->key_expired) {
		l->expired += !r->continued;
		return ST_OK;
	}
	/* A collection that expires between its records is finished, because only its last record sets the deadline. */
	if (r->expires_ms > 0)
		o.ttl_ms = r->expires_ms > now ? r->expires_ms - now : 1;
	/* Only the Redis protocol takes a TTL above PROTO_TTL_MAX. */
	if (r->type != KV_TYPE_STRING || l->calls.client != NULL || l->database != 0 ||
		(o.ttl_ms > PROTO_TTL_MAX && o.ttl_ms <= INT64_MAX))
		return call_record(l, r, r->expires_ms > 0 ? (Expiry){ r->expires_ms, true } : (Expiry){ .ms = o.ttl_ms });
	st = (Status) kv_batch_put(l->batch, r->key, r->value, &o);
	if (st == ST_BATCH_TOO_LARGE && kv_batch_count(l->batch) > 0) {
		if (!send_batch(l))
			return ST_CLOSED;
		st = (Status) kv_batch_put(l->batch, r->key, r->value, &o);
	}
	KV_TRY(st);
	if (kv_batch_count(l->batch) == 1)
		l->batch_line = l->records.lines.number;
	if ((kv_batch_bytes(l->batch) >= BATCH_BYTES || kv_batch_count(l->batch) >= l->batch_records) && !send_batch(l))
		return ST_CLOSED;
	return ST_OK;
}

/* Why it ended before the file did, what is stored, and how to go on. */
static int
load_failed(Load *l, const char *bad)
{
	const char *why = bad[0] != '\0' ? bad : l->code != KV_OK ? l->text : "interrupted";
	int code = l->code != KV_OK ? l->code : bad[0] != '\0' ? KV_USAGE : KV_CLOSED;
	char perhaps[64] = "", hint[128];

	if (l->unknown > 0)
		snprintf(perhaps, sizeof perhaps, ", %" PRIu64 " more may be", l->unknown);
	(void) status_fail((Status) code, "%s; %" PRIu64 " record%s stored for certain%s", why, l->stored,
		l->stored == 1 ? " is" : "s are", perhaps);
	if (l->code == KV_OK && l->stored == 0)
		(void) status_fail((Status) code, "%s; nothing was stored", why);
	snprintf(hint, sizeof hint, "to continue, load the file again, all of it or with --skip %" PRIu64,
		l->skipped + l->whole);
	if (l->records.lines.not_text[0] != '\0')
		return ctl_fail_hint(l->ctl, code, ENCODING_HINT);
	return ctl_fail_hint(l->ctl, code, bad[0] == '\0' || l->skipped + l->whole > 0 ? hint : "");
}

/* Writes the last failure to `bad`, after the name of the file and any line. */
static void
locate_failure(const Load *l, char bad[BAD_MAX])
{
	if (l->records.lines.number > 0)
		snprintf(bad, BAD_MAX, "%s:%lu: %s", l->name, l->records.lines.number, status_detail());
	else
		snprintf(bad, BAD_MAX, "%s: %s", l->name, status_detail());
}

/* Returns USAGE if the file has ended before its data did. */
static Status
check_end(const Load *l)
{
	if (l->unfinished)
		return status_fail(ST_USAGE, "the last record has \"more\": the file ends inside a collection");
	if (l->records.json.scan == SCAN_NEXT && !l->ctl->agrees)
		return status_fail(ST_USAGE, "this answer of /v1/scan is one page, and more keys follow: scan without limit=, "
			"or add --yes to load a part");
	if (l->records.json.scan == SCAN_RECORD && !l->ctl->agrees)
		return status_fail(ST_USAGE, "this answer of /v1/scan lacks its last line {\"end\":true}, so it may be "
			"incomplete: scan again, or add --yes to load a part");
	return ST_OK;
}

/* Returns USAGE if a record does not fit the one before, or could not be stored. */
static Status
check_record(Load *l, const Record *r)
{
	if (l->unfinished && !r->continued)
		return status_fail(ST_USAGE, "the record before has \"more\", but this one lacks \"from\"");
	l->unfinished = r->more;
	if (r->key.len > KV_KEY_MAX)
		return status_fail(ST_USAGE, "the key has %zu bytes; at most %d are allowed", r->key.len, (int) KV_KEY_MAX);
	if (l->value_max > 0 && r->value.len > l->value_max)
		return status_fail(ST_USAGE, "the value has %zu bytes; at most %zu are allowed", r->value.len, l->value_max);
	if (is_empty_collection(r) && !l->ctl->agrees)
		return status_fail(ST_USAGE, "a %s without elements cannot be stored: remove the record, or add --yes to "
			"leave it out", kv_type_name(r->type));
	return ST_OK;
}

/* One pass over the file. Unless it `stores`, it only checks. `bad` gets what is wrong with the file, or "". */
static void
read_records(Load *l, bool stores, char bad[BAD_MAX])
{
	Status st = ST_OK;
	bool found = true;

	l->skipped = 0;
	for (uint64_t n = 1; st == ST_OK && found && l->code == KV_OK && !ctl_interrupted; n++) {
		bool skip = l->skipped < l->skip;
		Record r;

		st = records_next(&l->records, skip, &r, &found);
		if (st == ST_OK && !skip)
			st = found ? check_record(l, &r) : check_end(l);
		if (st == ST_OK && found && !skip && stores)
			st = add_record(l, &r);
		if (!stores && n % BATCH_RECORDS == 0)
			progress_update(&l->progress, n, lines_bytes(&l->records.lines));
		l->skipped += skip && found && st == ST_OK;
	}
	bad[0] = '\0';
	if (st != ST_OK && l->code == KV_OK)
		locate_failure(l, bad);
}

/* Begins the file again, at `offset` of `fd`. */
static Status
restart(Records *r, int fd, off_t offset, const char *encoding)
{
	Records fresh = { .lines = { .fd = fd, .decoder.encoding = encoding }, .form = r->form,
		.form_is_sure = r->form_is_sure, .csv = r->csv };

	records_free(r);
	*r = fresh;
	return lseek(fd, offset, SEEK_SET) == offset ? ST_OK : status_fail_errno(ST_USAGE, "cannot read it again");
}

/* Returns true if the first line is a record of /v1/scan. The reader reports any failure when it gets there. */
static bool
begins_scan_answer(Records *r)
{
	const uint8_t *end = NULL;
	Slice text = slice_of(NULL, 0);
	Record first;

	while (end == NULL && !r->lines.eof && lines_ahead(&r->lines, text.len + 1, &text) == ST_OK)
		end = memchr(text.data, '\n', text.len);
	return r->lines.not_text[0] == '\0' && text.len > 0 &&
		json_parse((const char *) text.data, end != NULL ? (size_t) (end - text.data) : text.len, &r->memory,
			&first) == ST_OK && first.of_scan;
}

/* Copies a pipe with an answer of /v1/scan to a temporary file, and reads that instead. */
static Status
copy_scan_answer(Load *l)
{
	if (l->records.form != FORM_JSON || l->ctl->agrees || !begins_scan_answer(&l->records))
		return ST_OK;
	KV_TRY(temporary_file(&l->copy));
	KV_TRY(lines_copy(&l->records.lines, l->copy));
	l->encoding = TEXT_BYTES;
	return restart(&l->records, l->copy, 0, l->encoding);
}

/* The first pass, if the file allows two. `bad` gets what is wrong with the file, or "". */
static void
check_file(Load *l, char bad[BAD_MAX])
{
	Lines *lines = &l->records.lines;
	struct stat info;
	off_t start;

	bad[0] = '\0';
	if (fstat(lines->fd, &info) != 0 || !S_ISREG(info.st_mode)) {
		if (copy_scan_answer(l) != ST_OK)
			locate_failure(l, bad);
		if (bad[0] != '\0' || l->copy < 0)
			return;
	}
	start = lseek(lines->fd, 0, SEEK_CUR);
	read_records(l, false, bad);
	if (bad[0] == '\0' && restart(&l->records, lines->fd, start, l->encoding) != ST_OK)
		locate_failure(l, bad);
	l->skipped = 0;
}

/* Everything, then the verdict. size: of the file, or 0 if it is not known. */
static int
load(Load *l, uint64_t size)
{
	bool shown = isatty(STDERR_FILENO) && !l->ctl->quiet;
	char bad[BAD_MAX], text[160];

	progress_start(&l->progress, shown, size, "checked");
	check_file(l, bad);
	progress_start(&l->progress, shown, size, "loaded");
	if (bad[0] == '\0')
		read_records(l, true, bad);
	finish_batches(l);
	if (l->code == KV_OK)
		(void) finish_calls(l, ST_OK);
	batch_free(&l->calls);
	progress_end(&l->progress, l->stored, lines_bytes(&l->records.lines));
	if (l->code != KV_OK || bad[0] != '\0' || ctl_interrupted)
		return load_failed(l, bad);
	if (l->skipped < l->skip)
		return ctl_usage(l->ctl, "--skip %" PRIu64 ": %s has %" PRIu64 " records", l->skip, l->name, l->skipped);
	/* The original lacks these keys by now, too. */
	snprintf(text, sizeof text, "%" PRIu64 " record%s expired and %s left out", l->expired,
		l->expired == 1 ? " has" : "s have", l->expired == 1 ? "is" : "are");
	if (l->expired > 0)
		ctl_warn(l->ctl, text);
	if (!l->ctl->quiet && !l->progress.shown)
		output_fact(&l->ctl->out, "records", CELL_OF_U64(l->stored), NULL);
	return EXIT_DONE;
}

bool
has_shards(kv_client *client)
{
	kv_shard_map map;
	bool several = kv_shards(client, 0, &map) == KV_OK && (map.shard_count > 1 || map.hashed);

	kv_shards_free(&map);
	return several;
}

bool
has_databases(kv_client *client)
{
	const kv_bytes ping = kv_str("PING");
	kv_answer *answer = NULL;
	bool refused = has_shards(client) &&
				   kv_call(client, &ping, 1, &(kv_call_options){ .database = 1 }, &answer) == KV_BAD_REQUEST &&
				   strstr(kv_error(), "no database") != NULL;

	kv_answer_free(answer);
	return !refused;
}

void
be_patient(Ctl *ctl)
{
	if (!ctl->shell && !ctl_has_time_limit(ctl))
		kv_set_timeout(ctl->client, PATIENCE_MS);
}

/* A batch has to be in one shard. With hashed keys it has to be in one slot, even if there is only one shard. */
static void
choose_batches(Load *l)
{
	bool several = has_shards(l->client);

	l->batch_records = several ? 1 : BATCH_RECORDS;
	l->flight_max = several ? FLIGHT_MAX : FLIGHT;
}

static int
load_fd(Ctl *ctl, Load *l)
{
	struct stat info;
	kv_info server;
	uint64_t total = 0;
	int code = EXIT_DONE;

	if (fstat(l->records.lines.fd, &info) == 0 && S_ISREG(info.st_mode))
		total = (uint64_t) info.st_size;
	l->client = ctl_client(ctl, &code);
	if (l->client == NULL)
		return code;
	be_patient(ctl);
	if (check_database(l->client, l->database) != ST_OK)
		return ctl_usage(ctl, "%s", status_detail());
	choose_batches(l);
	kv_get_info(l->client, &server);
	l->value_max = server.value_max;
	l->batch = kv_batch_new();
	if (l->batch == NULL) {
		(void) status_fail(ST_OUT_OF_MEMORY, "out of memory");
		return ctl_fail(ctl, KV_OUT_OF_MEMORY);
	}
	code = load(l, total);
	kv_batch_free(l->batch);
	return code;
}

/* Options in the order of the command's table. */
enum { JSON, TSV, CSV, TTL, ACK, SKIP, DELIMITER, KEY, VALUE, HEADER, NO_HEADER, ENCODING, DATABASE };

static const char *
text_of(const Args *a, int option)
{
	return a->option[option] != NULL ? a->option[option]->data : NULL;
}

/* What the options and the name say about the file's form. */
static Status
choose_form(Records *r, Format format, const char *path, const Args *a)
{
	const char *delimiter = text_of(a, DELIMITER);
	bool table = delimiter != NULL || a->option[KEY] != NULL || a->option[VALUE] != NULL || a->option[HEADER] != NULL ||
		a->option[NO_HEADER] != NULL;
	Form named;

	r->form = table ? FORM_CSV : FORM_TSV;
	if (a->option[JSON] != NULL || a->option[TSV] != NULL || a->option[CSV] != NULL) {
		r->form = a->option[JSON] != NULL ? FORM_JSON : a->option[TSV] != NULL ? FORM_TSV : FORM_CSV;
		r->form_is_sure = true;
	} else if (format == FORMAT_JSON) /* the other formats are only of what is printed */
		r->form = FORM_JSON;
	else if (!table)
		(void) form_of_name(path, &r->form);
	if (table && r->form != FORM_CSV)
		return status_fail(ST_USAGE, "--delimiter, --key, --value, --header and --no-header work with CSV only");
	if (delimiter != NULL ? strcmp(delimiter, "\\t") == 0 : form_of_name(path, &named) && named == FORM_TSV)
		delimiter = "\t";
	if (delimiter != NULL && (strlen(delimiter) != 1 || strchr("\"\r\n", delimiter[0]) != NULL))
		return status_fail(ST_USAGE, "--delimiter takes one character, such as ; or \\t");
	if (a->option[HEADER] != NULL && a->option[NO_HEADER] != NULL)
		return status_fail(ST_USAGE, "use --header or --no-header, not both");
	r->csv = (CsvOptions){ .delimiter = delimiter != NULL ? delimiter[0] : '\0', .key = text_of(a, KEY),
		.value = text_of(a, VALUE), .heading = (a->option[HEADER] != NULL) - (a->option[NO_HEADER] != NULL) };
	r->lines.decoder.encoding = text_of(a, ENCODING);
	if (a->option[ENCODING] != NULL && a->option[ENCODING]->len == 0)
		return status_fail(ST_USAGE, "--encoding needs a name, such as windows-1252");
	return ST_OK;
}

static Status
choose_options(Load *l, const Args *a)
{
	/* Here --ttl 0 means that there is none. */
	l->options.ttl_ms = a->number[TTL];
	if (a->option[SKIP] != NULL && u64_parse(text_of(a, SKIP), &l->skip) != ST_OK)
		return status_prefix(ST_USAGE, "--skip");
	if (a->option[ACK] != NULL && l->database != 0)
		return status_fail(ST_USAGE, "--ack works in database 0 only: leave it out");
	return ack_parse(a->option[ACK], &l->options);
}

static Status
open_file(const char *path, int *fd)
{
	struct stat info;

	*fd = open(path, O_RDONLY | O_CLOEXEC);
	if (*fd >= 0 && fstat(*fd, &info) == 0 && S_ISDIR(info.st_mode)) {
		close(*fd);
		errno = EISDIR;
		*fd = -1;
	}
	return *fd >= 0 ? ST_OK : status_fail_errno(ST_USAGE, "cannot open \"%s\"", path);
}

int
run_load(Ctl *ctl, const Args *a)
{
	const char *path = a->n > 0 && strcmp(a->positional[0].data, "-") != 0 ? a->positional[0].data : NULL;
	Load l = { .ctl = ctl, .name = path != NULL ? path : "stdin", .copy = -1 };
	int fd = STDIN_FILENO, code;

	l.database = ctl->shell_database;
	if (!database_option(ctl, a->option[DATABASE], &l.database))
		return EXIT_USAGE;
	if (choose_options(&l, a) != ST_OK || choose_form(&l.records, ctl->out.format, path, a) != ST_OK)
		return ctl_usage(ctl, "%s", status_detail());
	l.encoding = text_of(a, ENCODING);
	if (path == NULL && ctl->shell)
		return ctl_usage(ctl, "name a file, because kvctl reads the commands from standard input");
	if (path != NULL && open_file(path, &fd) != ST_OK)
		return ctl_fail(ctl, ST_USAGE);
	l.records.lines.fd = fd;
	code = load_fd(ctl, &l);
	if (path != NULL)
		close(fd);
	if (l.copy >= 0)
		close(l.copy);
	records_free(&l.records);
	return code;
}
