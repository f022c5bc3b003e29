/*
 * commands_shard_spread.c - kvctl shard advise, spread, gather, refusals and move --prefix.
 *
 * These commands show and choose which key prefixes may be divided among shards. The coordinator shard makes all
 * decisions and writes the texts, so this file sends the requests and prints the answers.
 *
 * No transaction spans shards, so only keys that are not used together should be divided. To *spread* a prefix allows
 * that, and to *gather* it takes that back. A *refusal* is a request that failed because its keys were apart.
 */
#include "commands_shard_spread.h"

#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "terminal/answer_table.h"
#include "common/cut.h"

#define LOOK_NS 200000000L
/*
 * The most times that kvctl checks whether all shards have the new map. One with an old map still refuses keys that are
 * together.
 */
#define MAP_LOOKS 50

typedef struct Question {
	int action;
	const char *name, *more;
	char options[48];
	bool dry_run;
} Question;

static int
ask(Ctl *ctl, const Question *q, kv_value *text)
{
	return kv_shard_change(ctl->client, q->action, q->name, q->options, q->more, q->dry_run,
						   (int) ctl->timeout_ms, text);
}

/* Prints the lines that follow the first empty one as warnings, and cuts them off. */
static void
show_remarks(Ctl *ctl, char *text)
{
	char *remarks = table_behind(text), *rest = NULL;

	if (remarks == NULL)
		return;
	for (char *line = strtok_r(remarks, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
		ctl_warn(ctl, address_aimed(ctl, line));
}

/* ---- tables */

static Cell
cell_of(const Ctl *ctl, const char *column, const char *text, char *room, size_t size)
{
	static const char *const numbers[] = { "database", "bytes", "keys", "seconds_ago" };

	if (output_is_table(&ctl->out) && strcmp(column, "bytes") == 0) {
		size_text(strtod(text, NULL), room, size);
		return CELL_OF_STR(room);
	}
	if (output_is_table(&ctl->out) && strcmp(column, "prefix") == 0 && text[0] == '\0')
		return CELL_OF_STR("''");
	if (strcmp(column, "cure") == 0)
		return CELL_OF_STR(address_aimed(ctl, text));
	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
		if (strcmp(column, numbers[i]) == 0)
			return CELL_OF_U64(strtoull(text, NULL, 10));
	return CELL_OF_STR(text);
}

/* Prints the rows of a server's table that belong to `database`, or all rows if that is -1. */
static void
show_table(Ctl *ctl, char *text, int database)
{
	const char *column[ANSWER_FIELDS_MAX];
	Table t;

	table_open(&t, text);
	for (int i = 0; i < t.names; i++)
		column[i] = output_is_table(&ctl->out) && strcmp(t.name[i], "bytes") == 0 ? "size" : t.name[i];
	output_begin(&ctl->out, t.names, column);
	while (table_next(&t)) {
		Cell row[ANSWER_FIELDS_MAX];
		char size[32];

		for (int i = 0; i < t.names; i++)
			row[i] = cell_of(ctl, t.name[i], cell(&t, t.name[i]), size, sizeof size);
		if (database < 0 || strtol(cell(&t, "database"), NULL, 10) == database)
			output_row(&ctl->out, row);
	}
	output_end(&ctl->out, false);
}

/* ---- waiting */

static int
look_for_gathering(Ctl *ctl, bool *any)
{
	kv_value text = { 0 };
	int code = ask(ctl, &(Question){ .action = KV_SHARD_SHOW, .name = "rules", .dry_run = true }, &text);
	Table t;

	*any = false;
	if (code == KV_OK)
		for (table_open(&t, text.data); table_next(&t);)
			*any |= strcmp(cell(&t, "state"), "gathering") == 0;
	kv_value_free(&text);
	return code;
}

static int
await_moves(Ctl *ctl)
{
	char told[sizeof((MovesLeft){ 0 }.trouble)] = "";
	MovesLeft left = { 0 };
	uint64_t moves = 0;
	bool gathers = false;
	int code, looks = 0;
	Progress p;

	(void) fflush(ctl->out.file);
	progress_start(&p, isatty(STDERR_FILENO) && !ctl->quiet, 0, "moved");
	p.unit = "range";
	while ((code = look_for_gathering(ctl, &gathers)) == KV_OK &&
		   (code = shard_moves_left(ctl->client, &left)) == KV_OK && !left.paused && !ctl_interrupted &&
		   (gathers || left.moves > 0 || (!left.is_known && looks++ < MAP_LOOKS))) {
		moves = left.moves > moves ? left.moves : moves;
		p.total = left.bytes > p.total ? left.bytes : p.total;
		progress_update(&p, moves - left.moves, p.total - left.bytes);
		if (left.trouble[0] != '\0' && strcmp(left.trouble, told) != 0)
			ctl_warn(ctl, memcpy(told, left.trouble, sizeof told));
		(void) nanosleep(&(struct timespec){ .tv_nsec = LOOK_NS }, NULL);
	}
	progress_end(&p, moves > left.moves ? moves - left.moves : 0,
				 p.total > left.bytes ? p.total - left.bytes : 0);
	if (left.paused)
		ctl_warn(ctl, address_aimed(ctl, "moves are paused: kvctl shard resume continues them"));
	if (code == KV_OK && !ctl_interrupted)
		return EXIT_DONE;
	ctl_warn(ctl, address_aimed(ctl, "the moves continue: see kvctl shard moves"));
	return ctl_fail(ctl, code != KV_OK ? code : (int) status_fail(ST_CLOSED, "cancelled"));
}

/* ---- arguments */

static int
check_arguments(Ctl *ctl, int action, const Args *a, const kv_bytes *prefix)
{
	if (action == KV_SHARD_GATHER && (prefix != NULL) == (a->option[SHARD_REST] != NULL))
		return ctl_usage(ctl, "shard gather takes either a PREFIX or --rest");
	if (a->option[SHARD_BY] != NULL && a->option[SHARD_BY]->len != 1)
		return ctl_usage(ctl, "--by takes one character, such as :");
	for (int i = 0; i < SHARD_OPTIONS && action == KV_SHARD_SPREAD && prefix == NULL; i++)
		if (i != SHARD_DATABASE && a->option[i] != NULL)
			return ctl_usage(ctl, "name the PREFIX to spread; '' with --yes means all keys");
	if (prefix == NULL)
		return EXIT_DONE;
	if (strlen(prefix->data) != prefix->len)
		return ctl_usage(ctl, "the prefix of a rule cannot contain a zero byte");
	/* gather ends the rule that has exactly this prefix, so it cannot match more than was meant. */
	return action == KV_SHARD_GATHER ? EXIT_DONE : arg_prefix(ctl, "the prefix", *prefix);
}

static Question
make_question(int action, const Args *a, const kv_bytes *prefix, int database)
{
	Question q = { .action = action,
				   .name = prefix != NULL ? prefix->data : NULL,
				   .dry_run = a->option[SHARD_DRY_RUN] != NULL };
	int n = database >= 0 ? snprintf(q.options, sizeof q.options, "%d ", database) : 0;

	(void) snprintf(q.options + n, sizeof q.options - (size_t) n, "%s%s%s",
					a->option[SHARD_INDEPENDENT] != NULL ? "independent " : "",
					a->option[SHARD_FORCE] != NULL ? "force " : "",
					a->option[SHARD_REST] != NULL ? "rest" : "");
	if (action == KV_SHARD_PLACE)
		q.more = a->positional[1].data;
	else if (a->option[SHARD_BY] != NULL)
		q.more = a->option[SHARD_BY]->data;
	if (action == KV_SHARD_SHOW)
		q.name = strcmp(a->positional[0].data, "advise") == 0 ? "advice" : "refusals";
	if (action == KV_SHARD_SPREAD && prefix == NULL) {
		q.action = KV_SHARD_SHOW;
		q.name = "rules";
	}
	q.dry_run |= q.action == KV_SHARD_SHOW;
	return q;
}

static void
show_answer(Ctl *ctl, const Question *q, int database, char *text)
{
	show_remarks(ctl, text);
	if (q->action == KV_SHARD_SHOW) {
		show_table(ctl, text, database);
	} else if (strchr(text, '\t') != NULL) {
		shard_show_planned(ctl, text);
	} else {
		text[strcspn(text, "\n")] = '\0';
		output_fact(&ctl->out, q->dry_run ? "would" : "done", CELL_OF_STR(address_aimed(ctl, text)), NULL);
	}
}

int
run_shard_spread(Ctl *ctl, int action, const Args *a)
{
	const kv_bytes *prefix = (action == KV_SHARD_SPREAD || action == KV_SHARD_GATHER) && a->n > 1
								 ? &a->positional[1]
								 : a->option[SHARD_PREFIX];
	int code = check_arguments(ctl, action, a, prefix), database = -1;
	kv_value text = { 0 };
	Question q;

	if (code == EXIT_DONE && !database_option(ctl, a->option[SHARD_DATABASE], &database))
		return EXIT_USAGE;
	if (database >= CUT_DATABASES)
		return ctl_usage(ctl, "kvd has the databases 0 to %d", CUT_DATABASES - 1);
	if (code != EXIT_DONE || ctl_client(ctl, &code) == NULL)
		return code;
	q = make_question(action, a, prefix, database);
	code = ask(ctl, &q, &text);
	if (code == KV_OK)
		show_answer(ctl, &q, database, text.data);
	kv_value_free(&text);
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	return q.dry_run || action == KV_SHARD_SPREAD || a->option[SHARD_NO_WAIT] != NULL ? EXIT_DONE
																					  : await_moves(ctl);
}
