/*
 * journal_report.c - kvctl journal: sentences for people, and rows for programs.
 *
 * The command writes keys while an operator causes failures, and then checks that none is lost (journal.h). A *pause*
 * is a time in which no write was acknowledged. Scripts get all events as one table, so they parse one format.
 *
 * A row is a pause, a missing key, a changed key, or the result. The columns that it does not use are empty.
 */
#include <stdarg.h>
#include <time.h>

#include "journal.h"
#include "port/clock.h"

/* The most lost keys that are listed in the output for people. */
#define LOSSES_SHOWN 10
#define TEXT 32

enum { EVENT, TIME_MS, PAUSE_MS, LEADER, KEY, ACKNOWLEDGED, LOST, FAILED, UNKNOWN, SLOWEST_MS, COLUMNS };

static void
time_text(uint64_t ms, const char *format, char out[TEXT])
{
	time_t seconds = (time_t) (ms / 1000);
	struct tm tm;

	if (localtime_r(&seconds, &tm) == NULL || strftime(out, TEXT, format, &tm) == 0)
		(void) snprintf(out, TEXT, "an unknown time");
}

void
journal_show_progress(const Journal *j, const char *fmt, ...)
{
	va_list args;

	if (!j->shows_progress)
		return;
	(void) fputc('\r', stderr);
	va_start(args, fmt);
	terminal_vprintf(stderr, fmt, args);
	va_end(args);
	(void) fputs("\033[K", stderr);
}

void
journal_clear_progress(const Journal *j)
{
	journal_show_progress(j, "%s", "");
}

void
journal_report_begin(const Journal *j)
{
	static const char *const columns[COLUMNS] = { "event",   "time_ms",      "pause_ms", "leader",
												  "key",     "acknowledged", "lost",     "failed",
												  "unknown", "slowest_ms" };

	if (!output_is_table(&j->ctl->out))
		output_begin(&j->ctl->out, COLUMNS, columns);
}

/*
 * If the output is for a program, prints the row and returns NULL. Otherwise returns the stream for the caller's
 * sentence.
 */
static FILE *
print_row(const Journal *j, const Cell row[COLUMNS])
{
	Output *o = &j->ctl->out;

	journal_clear_progress(j);
	if (output_is_table(o))
		return o->file;
	output_row(o, row);
	return NULL;
}

void
journal_report_pause(const Journal *j, uint64_t pause_ns, const char *leader)
{
	uint64_t start_ms = clock_wall_ms() - pause_ns / MS_NS;
	FILE *f = print_row(j, (Cell[COLUMNS]){ [EVENT] = CELL_OF_STR("pause"),
											[TIME_MS] = CELL_OF_U64(start_ms),
											[PAUSE_MS] = CELL_OF_U64(pause_ns / MS_NS),
											[LEADER] = CELL_OF_STR(leader) });
	char when[TEXT];

	time_text(start_ms, "%H:%M:%S", when);
	if (f != NULL)
		terminal_printf(f, "%s no answer for %.1f s%s%s\n", when, (double) pause_ns / (double) SECOND_NS,
						leader[0] != '\0' ? "; the leader is now " : "", leader);
	/* Kvctl reports a failure of this file at the command's end. */
	(void) fflush(j->ctl->out.file);
}

void
journal_report_loss(const Journal *j, const char *key, uint64_t written_ms, bool is_changed)
{
	const char *event = is_changed ? "changed" : "missing";
	FILE *f = print_row(j, (Cell[COLUMNS]){ [EVENT] = CELL_OF_STR(event),
											[TIME_MS] = CELL_OF_U64(written_ms),
											[KEY] = CELL_OF_STR(key) });
	char when[TEXT];

	time_text(written_ms, "%Y-%m-%d %H:%M:%S", when);
	if (f != NULL && j->lost <= LOSSES_SHOWN)
		terminal_printf(f, "%s: %s, written at %s\n", event, key, when);
}

static void
print_writing(const Journal *j, FILE *f)
{
	char pause[TEXT], count[TEXT];

	if (j->longest_pause_ns < SECOND_NS)
		(void) snprintf(pause, sizeof pause, "%.0f ms", (double) j->longest_pause_ns / (double) MS_NS);
	else
		(void) snprintf(pause, sizeof pause, "%.1f s", (double) j->longest_pause_ns / (double) SECOND_NS);
	(void) fprintf(f, " The longest pause was %s.", pause);
	count_text(j->failed, count, sizeof count);
	if (j->failed > 0)
		(void) fprintf(f, " %s other write%s failed.", count, j->failed == 1 ? "" : "s");
	count_text(j->unknown, count, sizeof count);
	if (j->unknown > 0)
		(void) fprintf(f, " %s had an unknown outcome.", count);
}

void
journal_report_result(const Journal *j, bool has_written)
{
	Cell row[COLUMNS] = { [EVENT] = CELL_OF_STR("result"),
						  [TIME_MS] = CELL_OF_U64(clock_wall_ms()),
						  [ACKNOWLEDGED] = CELL_OF_U64(j->acknowledged),
						  [LOST] = CELL_OF_U64(j->lost) };
	char all[TEXT], lost[TEXT];
	Fold fold;
	FILE *f;

	if (has_written) {
		row[PAUSE_MS] = CELL_OF_U64(j->longest_pause_ns / MS_NS);
		row[FAILED] = CELL_OF_U64(j->failed);
		row[UNKNOWN] = CELL_OF_U64(j->unknown);
		row[SLOWEST_MS] = CELL_OF_U64(j->slowest_ns / MS_NS);
	}
	f = print_row(j, row);
	if (f == NULL) {
		output_end(&j->ctl->out, false);
		return;
	}
	f = fold_begin(&fold, f);
	count_text(j->acknowledged, all, sizeof all);
	count_text(j->lost, lost, sizeof lost);
	(void) fprintf(f, "%s write%s acknowledged, and ", all, j->acknowledged == 1 ? " was" : "s were");
	if (j->lost == 0)
		(void) fputs("all are there.", f);
	else
		(void) fprintf(f, "%s %s LOST.", lost, j->lost == 1 ? "is" : "are");
	if (has_written)
		print_writing(j, f);
	(void) fputc('\n', f);
	fold_end(&fold);
}
