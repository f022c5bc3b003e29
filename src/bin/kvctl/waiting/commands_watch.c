/*
 * commands_watch.c - kvctl watch: prints the changes of a key or a range, and can run a command for each.
 *
 * A script that reacts to changes must not miss one when it is restarted. So --cursor-file saves the *cursor*, the
 * position in the server's stream of changes, and the next run resumes there if the server still has that history.
 *
 * Invariant: the cursor is saved only after the output of all earlier events is flushed, and their commands have
 * succeeded. So a restart may repeat events, but skips none.
 */
#include <stdlib.h>
#include <unistd.h>

#include "commands_watch.h"
#include "port/clock.h"
#include "port/fs.h"

/* The longest single wait, so that a signal that comes just before it is noticed after this time. */
#define WAIT_MS 500
/* How often the cursor is saved while changes come without a pause, and no command is run for them. */
#define SAVE_EVERY_NS 100000000
#define CURSOR_FILE_MAX (16 << 20)

enum { PREFIX, RANGE, FROM, INITIAL, PREV, KEYS, EXPAND, COUNT, CURSOR_FILE };

typedef struct Watching {
	Ctl *ctl;
	kv_watch_options options;
	kv_watch *watch;
	/* The command that is run for each event, or NULL. */
	char **command;
	bool prints;
	uint64_t events_left;
	/* The path of the cursor file, or NULL without --cursor-file. */
	const char *path;
	/* The cursor that the cursor file contains, or NULL if there is no such file yet. */
	char *saved;
	uint64_t saved_ns;
	/* True if the user was told that the server is unreachable, and the watch has not advanced since. */
	bool unreachable;
	uint8_t cluster_id[16];
} Watching;

/* ---- arguments */

static int
parse_keys(Ctl *ctl, const Args *a, int words, kv_watch_options *o)
{
	if (a->option[PREFIX] != NULL && a->option[RANGE] != NULL)
		return ctl_usage(ctl, "give either --prefix or --range");
	if (a->n < words)
		return ctl_usage(ctl, words == 2
								  ? "--range needs START and END"
								  : "name a key, a prefix or a range; --prefix '' --yes watches all keys");
	if (a->before_dashes > words)
		return ctl_usage(ctl, "too many arguments; write -- before a command");
	if (words == 1 && a->positional[0].len == 0)
		return ctl_usage(ctl, "the key is empty; --prefix '' --yes watches all keys");
	if (words == 1)
		o->key = a->positional[0];
	else if (words == 2)
		o->range = range_from(NULL, &a->positional[0], a->positional[1].len > 0 ? &a->positional[1] : NULL);
	else
		o->range = range_from(a->option[PREFIX], NULL, NULL);
	return EXIT_DONE;
}

static int
parse_arguments(Watching *w, const Args *a)
{
	static const unsigned flags[] = { [INITIAL] = KV_WATCH_INITIAL,
									  [PREV] = KV_WATCH_PREVIOUS,
									  [KEYS] = KV_WATCH_KEYS_ONLY,
									  [EXPAND] = KV_WATCH_EXPAND };
	int words = a->option[RANGE] != NULL ? 2 : a->option[PREFIX] == NULL;
	int code = parse_keys(w->ctl, a, words, &w->options);

	for (int i = 0; a->option[RANGE] != NULL && i < 2 && code == EXIT_DONE; i++)
		code = arg_bound(w->ctl, i == 0 ? "START" : "END", a->positional[i]);
	if (code != EXIT_DONE)
		return code;
	output_keep_whole(&w->ctl->out);
	if (a->option[COUNT] != NULL && u64_parse(a->option[COUNT]->data, &w->events_left) != ST_OK)
		return ctl_usage(w->ctl, "--count: %s", status_detail());
	for (int i = INITIAL; i <= EXPAND; i++)
		w->options.flags |= a->option[i] != NULL ? flags[i] : 0;
	w->options.cursor = a->option[FROM] != NULL ? a->option[FROM]->data : NULL;
	if (w->options.cursor != NULL && strcmp(w->options.cursor, "0") == 0)
		/* For libkv, the cursor 0 means now, so the beginning of history is 1. */
		w->options.cursor = "1";
	/* A short --timeout also makes the watch leave a silent node sooner. */
	if (w->ctl->timeout_ms < CTL_TIMEOUT_MS)
		w->options.progress_ms = (int) w->ctl->timeout_ms;
	w->path = a->option[CURSOR_FILE] != NULL ? a->option[CURSOR_FILE]->data : NULL;
	w->prints = a->n == words || !w->ctl->quiet;
	if (a->n == words)
		return EXIT_DONE;
	w->command = (char **) calloc((size_t) (a->n - words) + 1, sizeof *w->command);
	if (w->command == NULL)
		return ctl_fail(w->ctl, status_fail(ST_USAGE, "out of memory for the command"));
	for (int i = words; i < a->n; i++)
		memcpy((void *) &w->command[i - words], (const void *) &a->positional[i].data, sizeof(char *));
	return EXIT_DONE;
}

/* ---- the cursor file */

/*
 * Reads the cursor file. A saved cursor replaces --from and --initial, so one command line starts a watch and resumes
 * it.
 */
static Status
load_cursor(Watching *w)
{
	size_t len;
	Status st = w->path != NULL ? fs_read_file(w->path, CURSOR_FILE_MAX, &w->saved, &len) : ST_NOT_FOUND;

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : ST_USAGE;
	w->saved[strcspn(w->saved, "\r\n")] = '\0';
	if (w->saved[0] != '\0') {
		w->options.cursor = w->saved;
		w->options.flags &= ~(unsigned) KV_WATCH_INITIAL;
	}
	return ST_OK;
}

static Status
save_cursor(Watching *w)
{
	const char *cursor = kv_watch_cursor(w->watch);
	OutFile file;

	if (cursor == NULL)
		return ST_USAGE;
	if (cursor[0] == '\0' || (w->saved != NULL && strcmp(cursor, w->saved) == 0))
		return ST_OK;
	KV_TRY(outfile_open(&file, w->path));
	/* outfile_close() reports a failure. */
	(void) fprintf(file.file, "%s\n", cursor);
	KV_TRY(outfile_close(&file, true));
	free(w->saved);
	w->saved = strdup(cursor);
	/* The cursor may have pointed to the old text. */
	w->options.cursor = NULL;
	return ST_OK;
}

/* Flushes the output, then saves the cursor. command_run() reports output that is lost. */
static int
record_progress(Watching *w)
{
	if (fflush(w->ctl->out.file) != 0 || output_lost(&w->ctl->out))
		return EXIT_USAGE;
	w->saved_ns = clock_mono_ns();
	return w->path == NULL || save_cursor(w) == ST_OK ? EXIT_DONE : ctl_fail(w->ctl, KV_USAGE);
}

/* ---- events */

static const char *
event_name(const kv_event *e)
{
	static const char *const names[] = { [KV_EVENT_PUT] = "put",
										 [KV_EVENT_DELETE] = "delete",
										 [KV_EVENT_EXPIRE] = "expire",
										 [KV_EVENT_DELETE_RANGE] = "range" };

	return e->kind > 0 && (size_t) e->kind < sizeof names / sizeof *names ? names[e->kind] : NULL;
}

static void
print_heading(Watching *w)
{
	static const char *const columns[] = { "version", "event", "key", "value", "previous" };
	const kv_watch_options *o = &w->options;
	size_t widths[] = { 10, 6, o->key.len > 0 ? 0 : 16, (o->flags & KV_WATCH_PREVIOUS) != 0 ? 16 : 0, 0 };

	output_begin(&w->ctl->out, (o->flags & KV_WATCH_PREVIOUS) != 0 ? 5 : 4, columns);
	output_stream(&w->ctl->out, widths);
}

static void
print_event(Watching *w, const kv_event *e)
{
	bool values = (w->options.flags & KV_WATCH_KEYS_ONLY) == 0;
	char now[SUMMARY_TEXT], before[SUMMARY_TEXT];
	Cell cells[5] = { CELL_OF_U64(e->version), CELL_OF_STR(event_name(e)), CELL_OF_BYTES(e->key) };

	if (e->kind == KV_EVENT_PUT && values)
		cells[3] = e->type == KV_TYPE_STRING ? CELL_OF_BYTES(e->value)
											 : summary_cell(w->ctl, e->key, e->type, e->count, now);
	else if (e->kind == KV_EVENT_DELETE_RANGE && e->end.len > 0)
		cells[3] = CELL_OF_BYTES(e->end);
	if (e->previous_version != 0 && values)
		cells[4] = e->previous_type == KV_TYPE_STRING
					   ? CELL_OF_BYTES(e->previous_value)
					   : summary_cell(w->ctl, e->key, e->previous_type, e->previous_count, before);
	/* In JSON, a previous collection is null, which looks like a key that was absent. */
	if (e->previous_version != 0 && values && e->previous_type != KV_TYPE_STRING &&
		w->ctl->out.now == FORMAT_JSON)
		warn_of_elements(w->ctl, e->key, e->previous_type);
	summary_row(w->ctl, cells, e->type, e->count);
}

/*
 * Runs the command for a document that was stored. Its event has no text, so that is read from the history. If the
 * version is too old for that, the present text takes its place. If the key has no document by then, a later event says
 * so, and this one is left out.
 */
static Status
run_for_document(Watching *w, const kv_event *e)
{
	kv_event with_text = *e;
	const kv_element *text;
	kv_elements *document;
	int code = kv_elements_open(w->ctl->client, e->key, (kv_at){ .revision = e->version }, NULL, &document);

	if (code == KV_SNAPSHOT_GONE)
		code = kv_elements_open(w->ctl->client, e->key, (kv_at){ 0 }, NULL, &document);
	if (code == KV_OK)
		code = kv_elements_about(document)->type == KV_TYPE_JSON ? kv_elements_next(document, &text)
																 : KV_WRONG_TYPE;
	if (code == KV_OK) {
		with_text.value = text->member;
		code = (int) watch_command_run(w->command, event_name(e), &with_text);
	}
	kv_elements_free(document);
	return code == KV_NOT_FOUND || code == KV_WRONG_TYPE ? ST_OK : (Status) code;
}

static Status
run_for_event(Watching *w, const kv_event *e)
{
	bool lacks_value =
		e->kind == KV_EVENT_PUT && e->type != KV_TYPE_STRING && (w->options.flags & KV_WATCH_KEYS_ONLY) == 0;

	if (lacks_value && e->type == KV_TYPE_JSON)
		return run_for_document(w, e);
	if (lacks_value)
		warn_of_elements(w->ctl, e->key, e->type);
	return watch_command_run(w->command, event_name(e), e);
}

/*
 * Prints the events of one change, and runs the command for each. Any result but EXIT_DONE means that the change was
 * not handled completely, so its cursor must not be saved.
 */
static int
handle_change(Watching *w, const kv_change *change)
{
	for (size_t i = 0; i < change->count; i++) {
		const kv_event *e = change->events[i];

		if (event_name(e) == NULL)
			continue;
		w->events_left -= w->events_left > 0;
		if (w->prints)
			print_event(w, e);
		if (ctl_interrupted || (w->command != NULL && fflush(w->ctl->out.file) != 0))
			return EXIT_USAGE;
		if (w->command != NULL && run_for_event(w, e) != ST_OK)
			return ctl_interrupted ? EXIT_USAGE : ctl_fail(w->ctl, KV_USAGE);
	}
	return w->command != NULL || clock_mono_ns() - w->saved_ns > SAVE_EVERY_NS ? record_progress(w)
																			   : EXIT_DONE;
}

/* ---- the watch */

static int
fail_watch(const Watching *w, int code)
{
	if (code != KV_SNAPSHOT_GONE)
		return ctl_fail(w->ctl, code);
	return ctl_fail_hint(w->ctl, code,
						 w->saved != NULL
							 ? "changes were missed: remove the cursor file and start with --initial"
							 : "start with --initial instead, which prints all keys first");
}

static int
open_watch(Watching *w, kv_client *client)
{
	kv_info info;
	int code = kv_reconnect(client);

	kv_get_info(client, &info);
	memcpy(w->cluster_id, info.cluster_id, sizeof w->cluster_id);
	if (code == KV_OK)
		code = kv_watch_open(client, &w->options, &w->watch);
	if (w->options.key.len == 0 && try_allowed(w->ctl, client, &code))
		code = kv_watch_open(client, &w->options, &w->watch);
	return code;
}

/* Reopens the watch at its cursor after the server of -D has restarted. The handle has the new admin key already. */
static int
reopen_watch(Watching *w)
{
	kv_watch *old = w->watch;
	const char *cursor = kv_watch_cursor(old);
	kv_watch_options o = w->options;
	kv_info info;
	int code = cursor != NULL ? kv_reconnect(w->ctl->client) : KV_OUT_OF_MEMORY;

	if (code != KV_OK)
		return code;
	kv_get_info(w->ctl->client, &info);
	if (memcmp(info.cluster_id, w->cluster_id, sizeof w->cluster_id) != 0)
		return status_fail(ST_FOREIGN, "%s now holds another cluster", w->ctl->dir);
	if (cursor[0] != '\0') {
		o.cursor = cursor;
		o.flags &= ~(unsigned) KV_WATCH_INITIAL;
	}
	code = kv_watch_open(w->ctl->client, &o, &w->watch);
	if (code == KV_OK)
		kv_watch_close(old);
	else
		w->watch = old;
	return code;
}

/* Handles a result of kv_watch_next() other than a change. Returns EXIT_DONE if the watch continues. */
static int
handle_pause(Watching *w, int code)
{
	char text[STATUS_DETAIL_MAX + 32];

	if (code == KV_LOGIN_FAILED && ctl_renew_key(w->ctl))
		code = reopen_watch(w);
	if (code == KV_CANNOT_CONNECT && !w->unreachable) {
		(void) snprintf(text, sizeof text, "%s; still trying", kv_error());
		ctl_warn(w->ctl, text);
		w->unreachable = true;
	}
	if (code == KV_OK || code == KV_TIMEOUT || code == KV_CANNOT_CONNECT)
		return record_progress(w);
	(void) snprintf(text, sizeof text, "%s", kv_error());
	(void) record_progress(w); /* This reports its own failure. That of the watch matters more. */
	return fail_watch(w, status_fail((Status) code, "%s", text));
}

static int
follow(Watching *w)
{
	int code = record_progress(w);
	bool pending = false; /* True while output or the cursor remains to be flushed. */

	while (code == EXIT_DONE && w->events_left > 0 && !ctl_interrupted) {
		const kv_change *change;
		int next = kv_watch_next(w->watch, pending ? 0 : WAIT_MS, &change);

		pending = next == KV_OK;
		w->unreachable &= !pending;
		code = pending ? handle_change(w, change) : handle_pause(w, next);
	}
	if (code == EXIT_DONE)
		return record_progress(w);
	return ctl_interrupted ? EXIT_DONE : code;
}

static int
watch_until_end(Watching *w)
{
	int code;
	kv_client *client = ctl_client(w->ctl, &code);

	if (client == NULL)
		return code;
	code = open_watch(w, client);
	kv_set_allowed(client, 0);
	if (code != KV_OK)
		return fail_watch(w, code);
	/* Close the client's idle connection, which would occupy a process of the server. */
	if (!w->ctl->shell)
		kv_cancel(client);
	if (w->prints)
		print_heading(w);
	watch_signals_catch();
	code = follow(w);
	if (ctl_interrupted && w->ctl->out.tty && (w->ctl->shell || w->ctl->out.cut))
		/* Begin a new line after the terminal's ^C. */
		(void) fputc('\n', w->ctl->out.file);
	if (w->prints)
		output_end(&w->ctl->out, false);
	watch_signals_release(w->ctl);
	return code;
}

int
run_watch(Ctl *ctl, const Args *a)
{
	Watching w = { .ctl = ctl, .events_left = UINT64_MAX };
	int code = parse_arguments(&w, a);

	if (code == EXIT_DONE)
		code = load_cursor(&w) == ST_OK ? watch_until_end(&w) : ctl_fail(ctl, KV_USAGE);
	kv_watch_close(w.watch);
	free(w.saved);
	free((void *) w.command);
	return code;
}
