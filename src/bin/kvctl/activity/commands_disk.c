/*
 * commands_disk.c - the command disk: what fills a node's disk, who keeps log, and what gives way next.
 *
 * The words and the sums come from common/disk_report.h. People get sentences and two tables, and programs get rows.
 */
#include "commands_disk.h"

#include <stdlib.h>

#include "cluster/member_view.h"
#include "commands_clients.h"
#include "common/disk_report.h"

/* Options in the order of the command's table. */
enum { ALL };

typedef struct Tour {
	Ctl *ctl;
	int nodes_shown;
	/* The exit code of the first failure. */
	int code;
} Tour;

static Status
read_figures(kv_client *node, DiskFigures *f)
{
	kv_value text = { 0 };
	kv_info info;

	KV_TRY((Status) kv_stats(node, DISK_FIGURES, &text));
	for (char *line = text.data, *space; line != nullptr && (space = strchr(line, ' ')) != nullptr;) {
		char *end;

		*space = '\0';
		disk_take_figure(f, line, strtoull(space + 1, &end, 10));
		line = end + (*end == '\n');
	}
	kv_value_free(&text);
	if (f->claims > 0)
		return ST_OK;
	kv_get_info(node, &info);
	return status_fail(ST_BAD_REQUEST, "the server runs kvd %s, which is older than this command: upgrade it",
					   info.server_version);
}

/* ---- for people */

static void
say(const Output *out, const char *sentence)
{
	fold_line(out->file, sentence, strlen(sentence), out->window);
}

static void
show_part(Output *out, const char *text, uint64_t bytes, uint64_t volume)
{
	char size[SHORT_TEXT_BYTES], share[SHORT_TEXT_BYTES];

	size_text((double) bytes, size, sizeof size);
	(void) snprintf(share, sizeof share, "%.0f %%", volume > 0 ? 100 * (double) bytes / (double) volume : 0);
	output_row(out, (Cell[]){ CELL_OF_STR(text), CELL_OF_STR(size), CELL_OF_STR(share) });
}

static void
show_keepers(Output *out, const DiskReport *r)
{
	output_begin(out, 5, (const char *[]){ "kept", "for", "size", "setting", "gives way" });
	for (const DiskRow *k = r->keeper; k < r->keeper + r->keepers; k++) {
		char size[SHORT_TEXT_BYTES];

		size_text((double) k->bytes, size, sizeof size);
		output_row(out, (Cell[]){ CELL_OF_STR(k->text), CELL_OF_STR(k->member), CELL_OF_STR(size),
								  CELL_OF_STR(k->setting), CELL_OF_STR(k->gives_way) });
	}
	output_end(out, false);
	say(out, "These sizes overlap, because several may keep the same log.\n");
}

static void
show_for_people(Output *out, const DiskReport *r)
{
	say(out, r->meaning);
	say(out, "");
	output_begin(out, 3, (const char *[]){ "part", "size", "share" });
	for (const DiskRow *p = r->part; p < r->part + DISK_PARTS; p++)
		show_part(out, p->text, p->bytes, r->volume);
	show_part(out, "the whole volume", r->volume, r->volume);
	output_end(out, false);
	say(out, "");
	if (r->keepers > 0)
		show_keepers(out, r);
	say(out, r->next);
	say(out, r->writers);
}

/* ---- for programs */

static Cell
text_cell(const char *text)
{
	return text != nullptr && text[0] != '\0' ? CELL_OF_STR(text) : (Cell){ .kind = CELL_NONE };
}

static void
put_row(Output *out, const char *node, const char *kind, const DiskRow *row)
{
	output_row(out, (Cell[]){ text_cell(node), CELL_OF_STR(kind), CELL_OF_STR(row->name),
							  CELL_OF_U64(row->bytes), text_cell(row->member), text_cell(row->gives_way) });
}

static void
put_rows(Output *out, const char *node, const DiskFigures *f, const DiskReport *r)
{
	put_row(out, node, "volume", &(DiskRow){ .name = r->level, .bytes = r->volume });
	for (const DiskRow *p = r->part; p < r->part + DISK_PARTS; p++)
		put_row(out, node, "part", p);
	for (const DiskRow *k = r->keeper; k < r->keeper + r->keepers; k++)
		put_row(out, node, "kept", k);
	if (f->number[DISK_RATE] != 0)
		put_row(out, node, "writers", &(DiskRow){ .name = "rate_limit", .bytes = f->number[DISK_RATE] });
}

/* A MemberVisit. `name` is empty if only one node is shown. */
static void
show_node(void *arg, const char *name, kv_client *node, Status st)
{
	Tour *t = arg;
	Output *out = &t->ctl->out;
	DiskFigures figures = { 0 };
	DiskReport report;

	if (st == ST_OK)
		st = read_figures(node, &figures);
	if (st != ST_OK) {
		int code =
			name[0] != '\0' ? ctl_fail_hint(t->ctl, status_prefix(st, "%s", name), "") : ctl_fail(t->ctl, st);

		t->code = t->code == EXIT_DONE ? code : t->code;
		return;
	}
	disk_report(&figures, &report);
	if (output_is_table(out)) {
		if (t->nodes_shown > 0)
			terminal_printf(out->file, "\n");
		if (name[0] != '\0')
			terminal_printf(out->file, "--- %s\n", name);
		show_for_people(out, &report);
	} else {
		if (t->nodes_shown == 0)
			output_begin(out, 6, (const char *[]){ "node", "kind", "name", "bytes", "member", "gives_way" });
		put_rows(out, name, &figures, &report);
	}
	t->nodes_shown++;
}

int
run_disk(Ctl *ctl, const Args *a)
{
	Tour t = { .ctl = ctl };

	if (ctl_client(ctl, &t.code) == nullptr)
		return t.code;
	if (a->option[ALL] != nullptr)
		member_visit_all(ctl, show_node, &t);
	else
		show_node(&t, "", ctl->client, ST_OK);
	if (t.nodes_shown > 0 && output_is_table(&ctl->out))
		say(&ctl->out, "kvctl usage lists the largest prefixes and keys.");
	else if (t.nodes_shown > 0)
		output_end(&ctl->out, false);
	return ctl_interrupted ? ctl_fail(ctl, status_fail(ST_CLOSED, "cancelled")) : t.code;
}
