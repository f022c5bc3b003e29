/*
 * doctor_report.c - the findings of kvctl doctor, the gravest first. Programs get a row for each finding and node.
 * People get a finding once, with all nodes that have it.
 *
 * A *finding* is a fault that a check has found, with its fix. Many nodes often have the same one, so findings are
 * collected first and grouped at the end. They also decide the exit code. kvctl trial prints its report here, too.
 */
#include "doctor.h"

typedef struct ReportEntry {
	char where[DOCTOR_NAME];
	DoctorFinding is;
} ReportEntry;

/* Returns the finding with index i, or NULL after the last one. */
static const ReportEntry *
entry_at(const Doctor *d, size_t i)
{
	const ReportEntry *all = d->findings.items;

	return i < ARRAY_COUNT(d->findings) ? &all[i] : NULL;
}

static bool
are_alike(const ReportEntry *a, const ReportEntry *b)
{
	return strcmp(a->is.check, b->is.check) == 0 && strcmp(a->is.text, b->is.text) == 0;
}

void
doctor_add(Doctor *d, const char *where, const DoctorFinding *f)
{
	ReportEntry added = { .is = *f };
	const ReportEntry *e;

	for (int i = 0; i < d->args->listed; i++)
		if (strcmp(d->args->list[i], f->check) == 0)
			return;
	for (size_t i = 0; (e = entry_at(d, i)) != NULL; i++)
		if (are_alike(e, &added) && strcmp(e->where, where) == 0)
			return;
	snprintf(added.where, sizeof added.where, "%s", where);
	d->out_of_memory |= buf_append(&d->findings.buf, &added, sizeof added) != ST_OK;
}

static bool
repeats_earlier(const Doctor *d, const ReportEntry *e, bool with_fix)
{
	for (const ReportEntry *earlier = entry_at(d, 0); earlier != NULL && earlier < e; earlier++)
		if (are_alike(earlier, e) && (!with_fix || strcmp(earlier->is.fix, e->is.fix) == 0))
			return true;
	return false;
}

/* Prints a fix as a command line. If that is too wide for the window, its # comment gets a line of its own. */
static void
print_fix(const Output *o, const char *fix)
{
	const char *comment = strstr(fix, "  # ");

	if (comment != NULL && o->window != 0 && strlen(fix) + 4 > o->window) {
		terminal_printf(o->file, "  $ %.*s\n", (int) (comment - fix), fix);
		terminal_printf(o->file, "  %s\n", comment);
	} else {
		terminal_printf(o->file, "  $ %s\n", fix);
	}
}

/*
 * Prints an indented, wrapped paragraph. Each gets its own Fold, which would otherwise join a long line with the next
 * one.
 */
static void
print_paragraph(const Output *o, const char *text)
{
	Fold fold;

	terminal_printf(fold_begin(&fold, o->file), "  %s\n", text);
	fold_end(&fold);
}

static void
print_group(const Doctor *d, const ReportEntry *first)
{
	const Output *o = &d->ctl->out;
	const ReportEntry *e;

	fprintf(o->file, "%s: %s", severity_name(first->is.severity), first->is.check);
	for (size_t i = 0; (e = entry_at(d, i)) != NULL; i++)
		if (are_alike(first, e))
			terminal_printf(o->file, "%s%s", e == first ? " (" : ", ", e->where);
	fputs(")\n", o->file);
	print_paragraph(o, first->is.text);
	if (d->has_prose_fixes && first->is.fix[0] != '\0')
		print_paragraph(o, first->is.fix);
	for (size_t i = 0; !d->has_prose_fixes && (e = entry_at(d, i)) != NULL; i++)
		if (are_alike(first, e) && !repeats_earlier(d, e, true))
			print_fix(o, address_aimed(d->ctl, e->is.fix));
	fputc('\n', o->file);
}

/* Prints the findings of one severity, and returns how many it has printed. */
static int
print_findings(const Doctor *d, Severity severity)
{
	Output *o = &d->ctl->out;
	const ReportEntry *e;
	int n = 0;

	for (size_t i = 0; (e = entry_at(d, i)) != NULL; i++) {
		if (e->is.severity != severity || (output_is_table(o) && repeats_earlier(d, e, false)))
			continue;
		n++;
		if (output_is_table(o))
			print_group(d, e);
		else
			output_row(o, (Cell[]){ CELL_OF_STR(severity_name(severity)), CELL_OF_STR(e->is.check),
									CELL_OF_STR(e->where), CELL_OF_STR(e->is.text), CELL_OF_STR(e->is.fix) });
	}
	return n;
}

static const char *
plural(int n)
{
	return n == 1 ? "" : "s";
}

/*
 * Returns true if there is a problem or a warning. While a shard is down, the servers' own findings do not count: they
 * only repeat that, and scripts expect the exit code for an incomplete check.
 */
static bool
has_found_fault(const Doctor *d)
{
	const ReportEntry *e;

	for (size_t i = 0; (e = entry_at(d, i)) != NULL; i++)
		if ((e->is.severity == SEVERITY_PROBLEM || e->is.severity == SEVERITY_WARNING) &&
			!(e->is.is_told && d->misses_shard))
			return true;
	return false;
}

int
doctor_print(const Doctor *d, const char *checked, const char *rest)
{
	static const char *const columns[] = { "severity", "check", "where", "text", "fix" };
	Output *o = &d->ctl->out;
	int problems, warnings, unchecked;
	Fold fold;

	if (!output_is_table(o))
		output_begin(o, (int) (sizeof columns / sizeof *columns), columns);
	problems = print_findings(d, SEVERITY_PROBLEM);
	warnings = print_findings(d, SEVERITY_WARNING);
	unchecked = print_findings(d, SEVERITY_UNCHECKED);
	(void) print_findings(d, SEVERITY_ADVICE);
	if (output_is_table(o)) {
		fprintf(fold_begin(&fold, o->file), "%s checked: %d problem%s, %d warning%s, %d unchecked.\n%s\n",
				checked, problems, plural(problems), warnings, plural(warnings), unchecked, rest);
		fold_end(&fold);
	} else {
		output_end(o, false);
	}
	if (has_found_fault(d))
		return EXIT_ABSENT;
	return unchecked > 0 ? EXIT_REFUSED : EXIT_DONE;
}

int
doctor_report(const Doctor *d)
{
	char nodes[32];
	int code;

	(void) snprintf(nodes, sizeof nodes, "%d node%s", d->node_count, plural(d->node_count));
	code = doctor_print(d, nodes,
						"Check the rest of production.md yourself: alerts, restores and your programs.");
	return code == EXIT_DONE && d->node_count == 0 ? EXIT_REFUSED : code;
}
