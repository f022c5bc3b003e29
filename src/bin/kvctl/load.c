/*
 * load.c - records of a file to the server: many in a batch, several batches under way.
 *
 * The handle has the option retry: when the connection breaks, libkv connects again and sends what was not answered,
 * each batch being done once. A load that failed all the same can be repeated, as a whole or behind the records that
 * are stored for certain (--skip): a put that is done twice leaves what one leaves.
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
	Records records;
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
	uint64_t empty;                /* the same for collections without elements */
	uint64_t expired_fields;       /* of the present hash's first records, which were left out */
	unsigned long summary_line;    /* of the first value that was taken although is_summary(); 0: none */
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

/* As add_record(), by a Redis command. */
static Status
call_record(Load *l, const Record *r, Expiry expiry)
{
	Status st;

	if (l->unfinished && !r->continued)
		return status_fail(ST_USAGE, "the record before has \"more\", but this one lacks \"from\"");
	if (!l->unfinished)
		l->expired_fields = 0;
	l->unfinished = r->more;
	l->calls.client = l->client;
	if (r->type != KV_TYPE_STRING && r->type != KV_TYPE_STREAM && r->items.len == 0 && !r->continued && !r->more) {
		l->empty++; /* it would only delete the key */
		return ST_OK;
	}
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

/* tsv_doubt() has checked a line. A table with a byte-order mark may come from dump, which writes no summaries. */
static Status
check_summary(Load *l, const Record *r)
{
	const Records *file = &l->records;

	if (file->form == FORM_JSON || (file->form == FORM_TSV && !file->form_is_sure) || !is_summary(slice_kv(r->value)))
		return ST_OK;
	if (file->form == FORM_CSV && !file->lines.marked && file->csv.value == NULL)
		return status_fail(ST_USAGE, SUMMARY_DOUBT ": copy collections with dump --json, or name the column with "
			"--value to store this text");
	if (l->summary_line == 0)
		l->summary_line = file->lines.number;
	return ST_OK;
}

/* A record into the batch. Not OK: it is wrong, or ST_CLOSED: sending failed and note_failure() knows. */
static Status
add_record(Load *l, const Record *r)
{
	kv_write_options o = { .ttl_ms = r->ttl_ms > 0 ? r->ttl_ms : l->options.ttl_ms };
	Status st;

	KV_TRY(check_summary(l, r));
	if (r->expires_ms > 0) {
		uint64_t now = clock_wall_ms();

		if (r->expires_ms <= now) {
			l->expired++;
			return ST_OK;
		}
		o.ttl_ms = r->expires_ms - now;
	}
	/* Only the Redis protocol takes a TTL above PROTO_TTL_MAX. */
	if (r->type != KV_TYPE_STRING || l->calls.client != NULL || l->database != 0 ||
		(r->ttl_ms > PROTO_TTL_MAX && r->ttl_ms <= INT64_MAX))
		return call_record(l, r, (Expiry){ .ms = o.ttl_ms });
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
	snprintf(hint, sizeof hint, "to continue, load the file again, all of it or with --skip %" PRIu64,
		l->skipped + l->whole);
	return ctl_fail_hint(l->ctl, code, bad[0] == '\0' || l->skipped + l->whole > 0 ? hint : "");
}

/* What was guessed about a table: a person looks, and may have meant something else. */
static void
tell_guess(const Load *l)
{
	const CsvTable *t = &l->records.table;

	if ((!t->guessed && !t->perhaps_headed) || l->ctl->quiet || !isatty(STDERR_FILENO))
		return;
	if (t->perhaps_headed)
		fputs("the first row is stored as a record; if it names the columns, use --header\n", stderr);
	else if (t->headed)
		terminal_printf(stderr,
			"the key is column \"%.*s\", the value a JSON object of the others; --key and --value choose\n",
			(int) t->head.cell[t->key].len, (const char *) t->head.cell[t->key].data);
	else
		fputs("the key is column 1, the value a JSON object of the others; --key and --value choose\n", stderr);
}

/* CsvOptions.is_heading. A script gets a record, as the documents say, and a warning. */
static bool
ask_heading(void *arg, Slice first_cell)
{
	const Load *l = arg;
	Ctl *ctl = l->ctl;
	bool csv = l->records.form == FORM_CSV;
	char text[200];

	if (confirm_can_ask(ctl)) {
		snprintf(text, sizeof text, "The first row begins with \"%.*s\". Is it a heading, and not a record?",
			(int) first_cell.len, (const char *) first_cell.data);
		return input_yes(text);
	}
	snprintf(text, sizeof text, "the first row begins with \"%.*s\" and is stored as a record; use %s if it "
		"names the columns, %s if it does not", (int) first_cell.len, (const char *) first_cell.data,
		csv ? "--header" : "--csv", csv ? "--no-header" : "--tsv");
	ctl_warn(ctl, text);
	return false;
}

/* The whole file was read, but the server may lack keys that the user expects. */
static void
warn_of_missing(const Load *l)
{
	char text[160];

	if (l->summary_line > 0) {
		snprintf(text, sizeof text, "line %lu: " SUMMARY_DOUBT ", and is stored as text", l->summary_line);
		ctl_warn(l->ctl, text);
	}
	if (l->records.json.scan == SCAN_NEXT)
		ctl_warn(l->ctl, "this answer of /v1/scan is one page, and more keys follow; scan without limit=");
	if (l->records.json.scan == SCAN_RECORD)
		ctl_warn(l->ctl, "this answer of /v1/scan lacks its last line {\"end\":true}, so it may be incomplete");
	if (l->empty > 0) {
		snprintf(text, sizeof text, "%" PRIu64 " %s left out", l->empty,
			l->empty == 1 ? "collection has no elements and is" : "collections have no elements and are");
		ctl_warn(l->ctl, text);
	}
	if (l->expired > 0) {
		snprintf(text, sizeof text, "%" PRIu64 " record%s expired and %s left out", l->expired,
			l->expired == 1 ? " has" : "s have", l->expired == 1 ? "is" : "are");
		ctl_warn(l->ctl, text);
	}
}

/* Everything, then the verdict. */
static int
load(Load *l)
{
	char bad[STATUS_DETAIL_MAX + 128] = "";
	Status st = ST_OK;
	bool told = false;

	while (st == ST_OK && l->code == KV_OK && !ctl_interrupted) {
		bool skip = l->skipped < l->skip;
		bool found = false;
		Record r;

		st = records_next(&l->records, skip, &r, &found);
		if ((st == ST_OK && !found) || (ctl_interrupted && !told)) /* Ctrl-C at the question is no answer */
			break;
		if (st == ST_OK && !told)
			tell_guess(l);
		told = true;
		if (st == ST_OK && !skip)
			st = add_record(l, &r);
		l->skipped += skip;
	}
	if (st == ST_OK && l->unfinished && !ctl_interrupted)
		st = status_fail(ST_USAGE, "the last record has \"more\": the file ends inside a collection");
	if (st != ST_OK && l->code == KV_OK && l->records.lines.number > 0)
		snprintf(bad, sizeof bad, "%s:%lu: %s", l->name, l->records.lines.number, status_detail());
	else if (st != ST_OK && l->code == KV_OK) /* it is about the file */
		snprintf(bad, sizeof bad, "%s: %s", l->name, status_detail());
	finish_batches(l);
	if (l->code == KV_OK)
		(void) finish_calls(l, ST_OK);
	batch_free(&l->calls);
	progress_end(&l->progress, l->stored, lines_bytes(&l->records.lines));
	if (l->code != KV_OK || bad[0] != '\0' || ctl_interrupted)
		return load_failed(l, bad);
	if (l->skipped < l->skip)
		return ctl_usage(l->ctl, "--skip %" PRIu64 ": %s has %" PRIu64 " records", l->skip, l->name, l->skipped);
	warn_of_missing(l);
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
	l->batch = kv_batch_new();
	if (l->batch == NULL) {
		(void) status_fail(ST_OUT_OF_MEMORY, "out of memory");
		return ctl_fail(ctl, KV_OUT_OF_MEMORY);
	}
	progress_start(&l->progress, isatty(STDERR_FILENO) && !ctl->quiet, total, "loaded");
	code = load(l);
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
	if (delimiter != NULL && strcmp(delimiter, "\\t") == 0)
		delimiter = "\t";
	if (delimiter != NULL && (strlen(delimiter) != 1 || strchr("\"\r\n", delimiter[0]) != NULL))
		return status_fail(ST_USAGE, "--delimiter takes one character, such as ; or \\t");
	if (a->option[HEADER] != NULL && a->option[NO_HEADER] != NULL)
		return status_fail(ST_USAGE, "use --header or --no-header, not both");
	r->csv = (CsvOptions){ .delimiter = delimiter != NULL ? delimiter[0] : '\0', .key = text_of(a, KEY),
		.value = text_of(a, VALUE), .heading = (a->option[HEADER] != NULL) - (a->option[NO_HEADER] != NULL) };
	return a->option[ENCODING] != NULL ? encoding_parse(text_of(a, ENCODING), &r->lines.encoding) : ST_OK;
}

static Status
choose_options(Load *l, const Args *a)
{
	/* Here --ttl 0 means that there is none. */
	l->options.ttl_ms = a->number[TTL];
	if (a->option[SKIP] != NULL && u64_parse(text_of(a, SKIP), &l->skip) != ST_OK)
		return status_prefix(ST_USAGE, "--skip");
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
	Load l = { .ctl = ctl, .name = path != NULL ? path : "stdin", .records.lines.fd = STDIN_FILENO };
	int code;

	if (choose_options(&l, a) != ST_OK || choose_form(&l.records, ctl->out.format, path, a) != ST_OK)
		return ctl_usage(ctl, "%s", status_detail());
	l.database = ctl->shell_database;
	if (!database_option(ctl, a->option[DATABASE], &l.database))
		return EXIT_USAGE;
	l.records.csv.is_heading = ask_heading;
	l.records.csv.arg = &l;
	if (path == NULL && ctl->shell)
		return ctl_usage(ctl, "name a file, because kvctl reads the commands from standard input");
	if (path != NULL && open_file(path, &l.records.lines.fd) != ST_OK)
		return ctl_fail(ctl, ST_USAGE);
	code = load_fd(ctl, &l);
	if (path != NULL)
		close(l.records.lines.fd);
	records_free(&l.records);
	return code;
}
