/*
 * dump.c - a range of the server, at one snapshot, to a file that load reads.
 *
 * What the file cannot hold stops the dump, unless an option has accepted that loss: keys of other databases, keys on
 * leases, and in other formats than JSON collections and TTLs. A named file appears when it is complete (outfile.c).
 */
#include <inttypes.h>
#include <strings.h>
#include <unistd.h>

#include "kv_raw.h"
#include "kvctl.h"
#include "keys/redis_batch.h"
#include "backup/revert_steps.h"

#define PAGE_BYTES (1u << 20)
#define WRITE_BYTES (256u << 10)

typedef struct Dump {
	Form form;
	char delimiter;
	FILE *file;
	bool tty, strings_only, skips_leased;
	Buf text;
	uint64_t records, bytes;
	Progress progress;
	Ctl *ctl;
	RevertSteps past; /* with --at */
	bool keeps;       /* the server keeps that moment as long as the dump runs */
} Dump;

/* If the moment is gone, the scan says so. */
static void
keep_moment(Dump *d)
{
	char text[STATUS_DETAIL_MAX + 64];
	Status st = d->keeps ? revert_keep(&d->past) : ST_OK;

	if (st == ST_OK)
		return;
	d->keeps = false;
	snprintf(text, sizeof text, "history may end before the dump does: %s", status_detail());
	if (st != ST_SNAPSHOT_GONE && st != ST_DENIED && d->records > 0)
		ctl_warn(d->ctl, text);
}

static Status
write_text(Dump *d)
{
	if (d->tty)
		KV_TRY(terminal_escape(&d->text, d->form == FORM_JSON));
	if (d->text.len > 0 && fwrite(d->text.data, 1, d->text.len, d->file) != d->text.len)
		return status_fail_errno(ST_USAGE, "cannot write the file");
	d->bytes += d->text.len;
	buf_clear(&d->text);
	progress_update(&d->progress, d->records, d->bytes);
	keep_moment(d);
	return ST_OK;
}

/* A table begins with a byte-order mark, or spreadsheets take its letters for others. */
static Status
write_head(Dump *d)
{
	return d->form == FORM_CSV ? buf_printf(&d->text, TEXT_MARK "key%cvalue\n", d->delimiter) : ST_OK;
}

static Status
write_record(Dump *d, const Record *r)
{
	if (d->form != FORM_JSON && r->expires_ms > 0 && !d->strings_only)
		return name_key(slice_kv(r->key), status_fail(ST_USAGE, "it has a TTL, which only JSON can hold: use --json, "
			"or --strings-only to leave TTLs out"));
	if (d->form == FORM_CSV)
		return csv_write(&d->text, r, d->delimiter);
	return d->form == FORM_JSON ? json_write(&d->text, r) : tsv_write(&d->text, r);
}

/* from NULL: it is the first record of the collection. */
static Status
begin_piece(Dump *d, const Record *r, int type, const uint64_t *from)
{
	KV_TRY(buf_printf(&d->text, "{\"key\":"));
	KV_TRY(escape_json(&d->text, slice_kv(r->key)));
	KV_TRY(buf_printf(&d->text, ",\"type\":\"%s\"", kv_type_name(type)));
	if (r->expires_ms > 0)
		KV_TRY(buf_printf(&d->text, ",\"expires_ms\":%" PRIu64, r->expires_ms));
	if (from != NULL)
		KV_TRY(buf_printf(&d->text, ",\"from\":%" PRIu64, *from));
	return buf_printf(&d->text, ",\"elements\":[");
}

/* One record, or several if it is large. Each has the deadline, so that load stores none of an expired key. */
static Status
write_elements(Dump *d, const Record *r, kv_elements *elements)
{
	int type = kv_elements_about(elements)->type;
	size_t begin = d->text.len;
	uint64_t written = 0;
	Item next;
	Status st;

	KV_TRY(begin_piece(d, r, type, NULL));
	for (bool first = true; (st = (Status) kv_raw_next_item(elements, &next)) == ST_OK; first = false) {
		if (ctl_interrupted)
			return status_fail(ST_CLOSED, "interrupted");
		if (!first && d->text.len - begin >= WRITE_BYTES) {
			KV_TRY(buf_printf(&d->text, "],\"more\":true}\n"));
			d->records++;
			KV_TRY(write_text(d));
			KV_TRY(begin_piece(d, r, type, &written));
			begin = 0;
			first = true;
		}
		KV_TRY(buf_append(&d->text, ",", !first));
		KV_TRY(item_put_json(&d->text, &next));
		written += item_is_element(&next);
	}
	return st == ST_NOT_FOUND ? buf_printf(&d->text, "]}\n") : st;
}

static Status
write_collection(Dump *d, kv_iter *it, const kv_item *item, const Record *r)
{
	kv_elements *elements = NULL;
	Status st = d->form == FORM_JSON ? (Status) kv_raw_iter_elements(it, item, &elements)
		: status_fail(ST_USAGE, "it is a %s, which only JSON can hold: use --json, or --strings-only to leave it out",
			kv_type_name(kv_iter_collection(it)->type));

	if (st == ST_NOT_FOUND)
		return ST_OK;
	if (st == ST_OK)
		st = write_elements(d, r, elements);
	d->records += st == ST_OK;
	kv_elements_free(elements);
	return st == ST_OK ? ST_OK : name_key(slice_kv(item->key), st);
}

/* The sum of a clock and a TTL may lie a moment after the latest deadline that a key can have. */
static uint64_t
deadline_of(const kv_iter *it, const kv_item *item)
{
	uint64_t ms = kv_raw_deadline(it, item);

	return ms < INT64_MAX ? ms : INT64_MAX;
}

/* All items. The code of libkv, or KV_USAGE for a failure to write. */
static int
dump(Dump *d, kv_iter *it)
{
	kv_item item;
	int code = write_head(d);

	while (code == KV_OK && !ctl_interrupted && (code = kv_iter_next(it, &item)) == KV_OK) {
		Record r = { .key = item.key, .value = item.value, .expires_ms = deadline_of(it, &item) };
		bool string = kv_iter_collection(it)->type == KV_TYPE_STRING;
		bool leased = kv_iter_attributes(it)->lease != 0;

		if (leased && !d->skips_leased)
			return name_key(slice_kv(item.key), status_fail(ST_USAGE, "it is on a lease, which no file can hold: "
				"use --skip-leased to leave such keys out"));
		if (leased || (!string && d->strings_only))
			continue;
		KV_TRY(string ? write_record(d, &r) : write_collection(d, it, &item, &r));
		d->records += string;
		if (d->text.len >= WRITE_BYTES)
			KV_TRY(write_text(d));
	}
	if (ctl_interrupted)
		return status_fail(ST_CLOSED, "interrupted");
	return code == KV_NOT_FOUND ? (int) write_text(d) : code;
}

/* Options in the order of the command's table. */
enum { PREFIX, START, END, JSON, TSV, LOCAL, CSV, DELIMITER, STRINGS_ONLY, AT, DATABASE, SKIP_LEASED };

/* The form by option, --format or name, in this order. */
static Status
choose_form(Dump *d, Format format, const char *path, const Args *a)
{
	const char *delimiter = a->option[DELIMITER] != NULL ? a->option[DELIMITER]->data : ",";
	bool tab = strcmp(delimiter, "\\t") == 0;

	(void) form_of_name(path, &d->form);
	if (format == FORMAT_JSON || format == FORMAT_CSV)
		d->form = format == FORMAT_JSON ? FORM_JSON : FORM_CSV;
	if (a->option[JSON] != NULL || a->option[TSV] != NULL || a->option[CSV] != NULL)
		d->form = a->option[JSON] != NULL ? FORM_JSON : a->option[TSV] != NULL ? FORM_TSV : FORM_CSV;
	if (a->option[DELIMITER] != NULL && d->form != FORM_CSV)
		return status_fail(ST_USAGE, "--delimiter works with CSV only");
	d->delimiter = tab ? '\t' : delimiter[0];
	if ((!tab && strlen(delimiter) != 1) || strchr(",;\t", d->delimiter) == NULL)
		return status_fail(ST_USAGE, "--delimiter has to be , or ; or \\t");
	return ST_OK;
}

/* "dump json" and "dump app:" write all keys to a file of that name. A file that exists shows that it is meant. */
static int
confirm_name(Ctl *ctl, const char *path)
{
	static const char *const words[] = { "json", "csv", "tsv", "help" };

	if (path[0] == '\0')
		return ctl_usage(ctl, "the name of the file is empty");
	if (access(path, F_OK) == 0)
		return EXIT_DONE;
	for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
		if (strcmp(path, words[i]) == 0)
			return confirm_doubt(ctl, "this writes a file named \"%s\"; did you mean --%s?", path, path);
	if (strchr(":*", path[strlen(path) - 1]) != NULL)
		return confirm_doubt(ctl, "this writes a file named \"%s\"; to choose keys, use --prefix", path);
	return EXIT_DONE;
}

/* Redis' DUMP reads one key. With a range, the user means kvctl's dump, and may lack the permission for that key. */
static int
confirm_no_key(Ctl *ctl, const char *path, const kv_range *range, int database)
{
	uint64_t ttl_ms;
	int code;

	if (range->prefix.data != NULL || range->start.data != NULL || range->end.data != NULL || access(path, F_OK) == 0)
		return EXIT_DONE;
	kv_raw_set_database(ctl->client, database);
	code = kv_ttl(ctl->client, kv_str(path), &ttl_ms);
	kv_raw_set_database(ctl->client, 0);
	if (code != KV_OK) /* the dump reports a failure of the server */
		return EXIT_DONE;
	return confirm_doubt(ctl, "\"%s\" is a key, but this writes all keys to a file of that name; "
		"to read the key, use get or redis dump", path);
}

/* Returns KV_OK if a database has a key in the range, and KV_NOT_FOUND if it has none that this user can see. */
static int
find_key(kv_client *client, int database, kv_at at, const kv_scan_options *range)
{
	kv_scan_options o = { .range = range->range, .read = range->read, .keys_only = 1, .limit = 1 };
	kv_iter *it = NULL;
	kv_item item;
	int code;

	kv_raw_set_database(client, database);
	code = kv_raw_scan_attributes_at(client, at, &o, &it);
	if (code == KV_OK)
		code = kv_iter_next(it, &item);
	kv_iter_free(it);
	kv_raw_set_database(client, 0);
	/* Some sets of shards have only database 0, and refuse a request for another. */
	return code == KV_DENIED || code == KV_BAD_REQUEST ? KV_NOT_FOUND : code;
}

/* Returns USAGE if another database than 0 has keys in the range, because a file holds one database. */
static int
check_other_databases(kv_client *client, kv_at at, const kv_scan_options *o)
{
	for (int database = 1; database < REVERT_DATABASES; database++) {
		int code = find_key(client, database, at, o);

		if (code == KV_OK)
			return status_fail(ST_USAGE, "database %d has keys, too, but a dump holds one database: choose it with "
				"--database 0 or another number, or copy all with kvctl export or kvctl backup", database);
		if (code != KV_NOT_FOUND)
			return code;
	}
	return KV_OK;
}

static int
scan_and_dump(Dump *d, kv_client *client, kv_at at, const kv_scan_options *o)
{
	kv_iter *it;
	int code;

	KV_TRY(revert_begin(&d->past, client, at, &o->range));
	d->keeps = (at.revision | at.time_ms) != 0 && o->read.read != KV_READ_LOCAL;
	keep_moment(d);
	KV_TRY(kv_raw_scan_attributes_at(client, at, o, &it));
	kv_iter_set_typed(it);
	code = dump(d, it);
	kv_iter_free(it);
	return code;
}

int
run_dump(Ctl *ctl, const Args *a)
{
	const char *path = a->n > 0 && strcmp(a->positional[0].data, "-") != 0 ? a->positional[0].data : NULL;
	kv_scan_options o = { .range = range_from(a->option[PREFIX], a->option[START], a->option[END]),
		.page_bytes = PAGE_BYTES,
		.read.read = a->option[LOCAL] != NULL ? KV_READ_LOCAL : KV_READ_DEFAULT };
	Dump d = { .file = ctl->out.file, .strings_only = a->option[STRINGS_ONLY] != NULL,
		.skips_leased = a->option[SKIP_LEASED] != NULL, .ctl = ctl };
	OutFile out = { 0 };
	kv_at at = a->at;
	int database = ctl->shell_database, code = EXIT_DONE;
	kv_client *client;

	if (!database_option(ctl, a->option[DATABASE], &database))
		return EXIT_USAGE;
	if (database >= REVERT_DATABASES)
		return ctl_usage(ctl, "there is no database %d", database);
	if (choose_form(&d, ctl->out.format, path, a) != ST_OK)
		return ctl_usage(ctl, "%s", status_detail());
	code = path != NULL ? confirm_name(ctl, path) : EXIT_DONE;
	if (code == EXIT_DONE && path != NULL)
		code = confirm_ending(ctl, path, false);
	if (code != EXIT_DONE)
		return code;
	client = ctl_client(ctl, &code);
	if (client == NULL)
		return code;
	code = path != NULL && o.read.read != KV_READ_LOCAL ? confirm_no_key(ctl, path, &o.range, database) : EXIT_DONE;
	if (code != EXIT_DONE)
		return code;
	code = database == 0 && a->option[DATABASE] == NULL ? check_other_databases(client, at, &o) : KV_OK;
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	if (path != NULL && outfile_open(&out, path) != ST_OK)
		return ctl_fail(ctl, ST_USAGE);
	if (path != NULL)
		d.file = out.file;
	d.tty = isatty(fileno(d.file));
	if (out.is_stdout)
		fflush(ctl->out.file);
	progress_start(&d.progress, isatty(STDERR_FILENO) && !ctl->quiet && (path != NULL || !ctl->out.tty), 0, "dumped");
	kv_raw_set_database(client, database);
	code = scan_and_dump(&d, client, at, &o);
	kv_raw_set_database(client, 0);
	revert_end(&d.past);
	if (path != NULL && outfile_close(&out, code == KV_OK) != ST_OK)
		code = KV_USAGE;
	buf_free(&d.text);
	if (code != KV_OK) {
		if (d.progress.shown)
			fputs("\r\033[K", stderr);
		(void) status_prefix((Status) code, "after %" PRIu64 " record%s", d.records, d.records == 1 ? "" : "s");
		return ctl_fail(ctl, code);
	}
	progress_end(&d.progress, d.records, d.bytes);
	if (path != NULL && !out.is_stdout && !d.progress.shown && !ctl->quiet)
		output_fact(&ctl->out, "records", CELL_OF_U64(d.records), NULL);
	return EXIT_DONE;
}
