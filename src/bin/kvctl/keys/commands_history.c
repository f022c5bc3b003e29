/*
 * commands_history.c - kvctl history: lists the past versions of a key.
 *
 * The server keeps overwritten and deleted values for a while, and kvctl get --at reads them. To help a user find the
 * version or time for that, this command lists the puts, deletions and expiries of one key, page by page. With
 * --compact, it instead lets the server discard the history of all keys before a version.
 */
#include <inttypes.h>

#include "common/timepoint.h"
#include "kv_raw.h"
#include "kvctl.h"

enum { LIMIT, SIZES, LOCAL, COMPACT, REVISIONS, DATABASE };

/* Formats a time. A table shows local time, which --at accepts. Other formats have milliseconds since 1970. */
static Cell
time_cell(const Ctl *ctl, uint64_t ms, char text[TIMEPOINT_TEXT])
{
	if (ms == 0)
		return (Cell){ .kind = CELL_NONE };
	if (ctl->out.now != FORMAT_TABLE)
		return CELL_OF_U64(ms);
	timepoint_text_exact(ms, text);
	return CELL_OF_STR(text);
}

static void
event_row(Ctl *ctl, kv_bytes key, const kv_history_page *page, size_t i, bool values)
{
	const kv_history_event *e = &page->events[i];
	static const char *const names[] = { [KV_HISTORY_PUT] = "put",
										 [KV_HISTORY_DELETE] = "delete",
										 [KV_HISTORY_EXPIRE] = "expire" };
	char time[TIMEPOINT_TEXT], expires[TIMEPOINT_TEXT], summary[SUMMARY_TEXT];
	bool known = e->kind >= KV_HISTORY_PUT && e->kind <= KV_HISTORY_EXPIRE;
	Cell cells[6] = { CELL_OF_U64(e->version), time_cell(ctl, e->time_ms, time),
					  CELL_OF_STR(known ? names[e->kind] : "?") };

	if (e->kind == KV_HISTORY_PUT) {
		cells[3] = time_cell(ctl, e->expires_ms, expires);
		cells[4] = values ? CELL_OF_BYTES(e->value) : CELL_OF_U64(e->size);
	}
	if (e->type != KV_TYPE_STRING)
		cells[4] = summary_cell(ctl, key, e->type, e->count, summary);
	cells[5] = CELL_OF_U64(kv_history_revision(page, i));
	summary_row(ctl, cells, e->type, e->count);
}

/*
 * Prints up to `limit` rows from this page and the following ones, and frees the page. Sets *deletion to the version of
 * the newest deletion that was shown.
 */
static int
show_pages(Ctl *ctl, kv_bytes key, kv_history_options *o, kv_history_page *page, uint64_t limit,
		   uint64_t *deletion)
{
	int code = KV_OK;

	while (code == KV_OK) {
		for (size_t i = 0; i < page->n && ctl->out.rows < limit; i++) {
			event_row(ctl, key, page, i, !o->no_values);
			if (*deletion == 0 && page->events[i].kind == KV_HISTORY_DELETE)
				*deletion = page->events[i].version;
		}
		o->below = page->next;
		kv_history_free(page);
		if (o->below == 0 || ctl->out.rows >= limit || ctl_interrupted || output_lost(&ctl->out))
			break;
		code = kv_history(ctl->client, key, o, page);
	}
	return code;
}

/*
 * Returns true if the column of revisions is printed. It is optional in TSV and CSV, where programs rely on five
 * columns.
 */
static bool
shows_revisions(const Output *o, const Args *a)
{
	return a->option[REVISIONS] != NULL || o->format == FORMAT_TABLE || o->format == FORMAT_JSON ||
		   (o->format == FORMAT_AUTO && o->tty);
}

/* Says how to undo a deletion. The advice goes to stderr, and only with a table, so programs see no further line. */
static void
advise_undo(Ctl *ctl, kv_bytes key, uint64_t deletion)
{
	int shard = kv_raw_shard_of(ctl->client, key);

	if (!output_is_table(&ctl->out) || ctl->quiet)
		return;
	/* end_result() reports a failure. */
	(void) fflush(ctl->out.file);
	(void) fprintf(stderr,
				   "To bring back all that is gone since just before the deletion (--prefix narrows it):\n");
	terminal_printf(stderr, "  %srestore --before %" PRIu64 " --missing%s",
					ctl_is_interactive(ctl) ? "" : "kvctl ", deletion, address_options(ctl));
	if (shard != 0)
		(void) fprintf(stderr, " --shard %d", shard);
	(void) fputc('\n', stderr);
}

static int
list_history(Ctl *ctl, const Args *a)
{
	kv_history_options o = { .no_values = a->option[SIZES] != NULL };
	const char *const columns[] = { "version", "time", "event", "expires", o.no_values ? "size" : "value",
									"revision" };
	uint64_t limit = UINT64_MAX, deletion = 0;
	kv_history_page page;
	int code = EXIT_DONE;

	o.read.read = a->option[LOCAL] != NULL ? KV_READ_LOCAL : KV_READ_DEFAULT;
	if (a->option[LIMIT] != NULL && u64_parse(a->option[LIMIT]->data, &limit) != ST_OK)
		return ctl_usage(ctl, "--limit: %s", status_detail());
	o.limit = limit < UINT32_MAX ? (uint32_t) limit : 0;
	if (ctl_client(ctl, &code) == NULL)
		return code;
	code = kv_history(ctl->client, a->positional[0], &o, &page);
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	output_begin(&ctl->out, shows_revisions(&ctl->out, a) ? 6 : 5, columns);
	code = show_pages(ctl, a->positional[0], &o, &page, limit, &deletion);
	output_end(&ctl->out, true);
	if (deletion != 0)
		advise_undo(ctl, a->positional[0], deletion);
	if (code == KV_OK && ctl->out.rows == 0 && limit > 0)
		code = status_fail(ST_NOT_FOUND, "the key does not exist, and history has nothing of it");
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

static int
compact_history(Ctl *ctl, const char *version)
{
	uint64_t revision = 0, floor;
	char shown[64];
	int code = EXIT_DONE;

	if (strcmp(version, "now") != 0 && (u64_parse(version, &revision) != ST_OK || revision == 0))
		return ctl_usage(ctl, "--compact takes a version, or now");
	if (ctl_client(ctl, &code) == NULL)
		return code;
	code = kv_history_compact(ctl->client, revision, &floor);
	if (code != KV_OK)
		return code == KV_SNAPSHOT_GONE ? ctl_fail_hint(ctl, code, "") : ctl_fail(ctl, code);
	snprintf(shown, sizeof shown, "OK (history begins at version %" PRIu64 ")", floor);
	output_fact(&ctl->out, "floor", CELL_OF_U64(floor), shown);
	return EXIT_DONE;
}

int
run_history(Ctl *ctl, const Args *a)
{
	if (a->option[COMPACT] == NULL)
		return a->n == 1 ? list_history(ctl, a) : ctl_usage(ctl, "the key is missing");
	if (a->n > 0 || a->option[LIMIT] != NULL || a->option[SIZES] != NULL || a->option[LOCAL] != NULL ||
		a->option[DATABASE] != NULL)
		return ctl_usage(ctl, "--compact applies to all keys, and takes no key and no other option");
	return compact_history(ctl, a->option[COMPACT]->data);
}
