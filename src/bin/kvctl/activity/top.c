/*
 * top.c - the command top: the busiest connections and the hottest keys of one node, drawn again and again.
 *
 * kvctl top shows an operator who causes the load right now. The server only has running totals for each connection, so
 * kvctl fetches that list for each frame, and computes rates from the difference to the previous one. That is why the
 * first frame comes after a short wait. The hot keys are the server's own estimate, from a sample.
 */
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <termios.h>
#include <unistd.h>

#include "commands_clients.h"
#include "common/slice_take.h"
#include "port/clock.h"

#define INTERVAL_MS 1000
#define INTERVAL_LEAST_MS 100
#define INTERVAL_MOST_MS 3600000
#define FIRST_WAIT_MS 500
#define HOT_KEYS_SHOWN 10
#define USUAL_WINDOW_LINES 24
/* The number of lines in a frame that show neither a connection nor a key. */
#define OTHER_LINES 7
#define CELL_BYTES_MAX 40

/* ---- lists */

typedef struct Row {
	const kv_answer *connection;
	uint64_t id, idle_ms;
	/* True if the connection has a request under way that is not waiting for a change. */
	bool works;
	/* The connection's requests, received bytes and sent bytes per second. */
	double requests, in, out;
} Row;

typedef ARRAY_OF(Row) RowArray;

typedef struct Look {
	kv_answer *connections;
	uint64_t at_ms;
	RowArray rows; /* A row for each connection, sorted by id. */
} Look;

static Row *
rows_of(const RowArray *rows, size_t *n)
{
	*n = ARRAY_COUNT(*rows);
	return rows->items;
}

static int
by_id(const void *a, const void *b)
{
	const Row *x = a, *y = b;

	return (x->id > y->id) - (x->id < y->id);
}

/* Orders rows by their rate of requests. A connection that is stuck in a long request has no rate, but comes first. */
static int
busiest_first(const void *a, const void *b)
{
	const Row *x = a, *y = b;
	bool x_stuck = x->works && x->requests == 0, y_stuck = y->works && y->requests == 0;

	if (x_stuck != y_stuck)
		return x_stuck ? -1 : 1;
	if (x->requests != y->requests)
		return x->requests > y->requests ? -1 : 1;
	return x->idle_ms != y->idle_ms ? (x->idle_ms < y->idle_ms ? -1 : 1) : by_id(a, b);
}

static void
look_free(Look *l)
{
	kv_answer_free(l->connections);
	buf_free(&l->rows.buf);
	l->connections = NULL;
}

/* Returns how much the counter `name` has grown per second within `ms`. `before` is NULL for a new connection. */
static double
rate(const Row *now, const Row *before, const char *name, uint64_t ms)
{
	uint64_t to = member_number(now->connection, name);
	uint64_t from = before != NULL ? member_number(before->connection, name) : 0;

	return to > from && ms > 0 ? (double) (to - from) * 1000 / (double) ms : 0;
}

static Row
row_of(const kv_answer *connection, const Look *before, uint64_t ms)
{
	Slice wait = member_text(connection, "waits_for");
	Row r = { .connection = connection,
			  .id = member_number(connection, "id"),
			  .idle_ms = member_number(connection, "idle_ms"),
			  .works = !slice_eq(wait, slice_str("request")) && !slice_eq(wait, slice_str("change")) };
	size_t n;
	const Row *all = rows_of(&before->rows, &n), *old = n > 0 ? bsearch(&r, all, n, sizeof r, by_id) : NULL;

	r.requests = rate(&r, old, "requests", ms);
	r.in = rate(&r, old, "bytes_in", ms);
	r.out = rate(&r, old, "bytes_out", ms);
	return r;
}

/*
 * Fetches the connections again, and replaces *look by them, with the rates since the old list. Returns an exit code.
 */
static int
look_again(Ctl *ctl, Look *look)
{
	Look now = { 0 };
	Status st = ST_OK;
	int code = ask_connections(ctl, &now.connections);

	if (now.connections == NULL)
		return code;
	now.at_ms = clock_mono_ms();
	for (size_t i = 0; i < now.connections->count && st == ST_OK; i++) {
		Row r = row_of(&now.connections->elements[i], look, now.at_ms - look->at_ms);

		st = buf_append(&now.rows.buf, &r, sizeof r);
	}
	if (now.rows.buf.len > 0)
		qsort(now.rows.buf.data, ARRAY_COUNT(now.rows), sizeof(Row), by_id);
	look_free(look);
	*look = now;
	return st == ST_OK ? EXIT_DONE : ctl_fail(ctl, st);
}

/* ---- a frame, as lines of text without control characters */

static const struct {
	const char *title;
	bool right;
} columns[] = { { "ID", true },     { "USER", false },    { "ADDRESS", false }, { "PROTO", false },
				{ "REQ/S", true },  { "IN/S", true },     { "OUT/S", true },    { "IDLE", true },
				{ "WAITS", false }, { "COMMAND", false }, { "LIBRARY", false }, { "NAME", false } };
#define COLUMNS (sizeof columns / sizeof *columns)

typedef struct Cells {
	char text[COLUMNS][CELL_BYTES_MAX];
} Cells;

/* Returns the number of bytes in the first `most` characters of UTF-8 text. */
static size_t
bytes_of_characters(Slice text, size_t most)
{
	size_t at = 0;

	for (; at < text.len && most > 0; most--)
		for (at++; at < text.len && (text.data[at] & 0xc0) == 0x80; at++)
			continue;
	return at;
}

static Status
set_text(char *cell, Slice text)
{
	Buf escaped = { 0 };
	Status st = escape_text(&escaped, text.len > 0 ? text : slice_str("-"));
	size_t len = escaped.len < CELL_BYTES_MAX ? escaped.len : CELL_BYTES_MAX - 1;

	while (len > 0 && len < escaped.len && (escaped.data[len] & 0xc0) == 0x80)
		len--;
	snprintf(cell, CELL_BYTES_MAX, "%.*s", (int) len, len > 0 ? (const char *) escaped.data : "");
	buf_free(&escaped);
	return st;
}

/* Formats a number of bytes briefly, such as 512, 1.5k or 20M. */
static void
set_bytes(char *cell, double bytes)
{
	static const char *const units[] = { "", "k", "M", "G" };
	size_t i = 0;

	for (; bytes >= 1000 && i + 1 < sizeof units / sizeof *units; i++)
		bytes /= 1024;
	snprintf(cell, CELL_BYTES_MAX, "%.*f%s", i > 0 && bytes < 10, bytes, units[i]);
}

static Status
make_cells(const Row *r, Cells *out)
{
	static const char *const texts[COLUMNS] = { [1] = "user",      [2] = "address", [3] = "protocol",
												[8] = "waits_for", [9] = "command", [10] = "library",
												[11] = "name" };

	for (size_t i = 0; i < COLUMNS; i++)
		if (texts[i] != NULL)
			KV_TRY(set_text(out->text[i], member_text(r->connection, texts[i])));
	snprintf(out->text[0], CELL_BYTES_MAX, "%" PRIu64, r->id);
	snprintf(out->text[4], CELL_BYTES_MAX, "%.0f", r->requests);
	set_bytes(out->text[5], r->in);
	set_bytes(out->text[6], r->out);
	short_time_text(r->idle_ms, out->text[7]);
	return ST_OK;
}

static Status
put_cells(Buf *frame, const Cells *c, const int *width)
{
	for (size_t i = 0; i + 1 < COLUMNS; i++)
		KV_TRY(buf_printf(frame, "%*s ", columns[i].right ? width[i] : -width[i], c->text[i]));
	return buf_printf(frame, "%s\n", c->text[COLUMNS - 1]);
}

static Status
put_connections(Buf *frame, const Row *rows, size_t n)
{
	int width[COLUMNS];
	Cells head, c;

	for (size_t i = 0; i < COLUMNS; i++)
		width[i] = snprintf(head.text[i], CELL_BYTES_MAX, "%s", columns[i].title);
	for (size_t row = 0; row < n; row++) {
		KV_TRY(make_cells(&rows[row], &c));
		for (size_t i = 0; i < COLUMNS; i++)
			if ((int) strlen(c.text[i]) > width[i])
				width[i] = (int) strlen(c.text[i]);
	}
	KV_TRY(put_cells(frame, &head, width));
	for (size_t row = 0; row < n; row++) {
		KV_TRY(make_cells(&rows[row], &c));
		KV_TRY(put_cells(frame, &c, width));
	}
	return ST_OK;
}

static Status
put_summary(Buf *frame, const Row *rows, size_t n)
{
	char in[SHORT_TEXT_BYTES], out[SHORT_TEXT_BYTES];
	Row sum = { 0 };

	for (size_t i = 0; i < n; i++) {
		sum.requests += rows[i].requests;
		sum.in += rows[i].in;
		sum.out += rows[i].out;
	}
	size_text(sum.in, in, sizeof in);
	size_text(sum.out, out, sizeof out);
	return buf_printf(frame, "%zu connection%s: %.0f requests/s, %s/s in, %s/s out\n\n", n, n == 1 ? "" : "s",
					  sum.requests, in, out);
}

static Status
put_hot_keys(Buf *frame, const kv_answer *keys)
{
	KV_TRY(buf_printf(frame, "\nHottest keys of the last minute, estimated from a sample\n"));
	if (keys->count == 0)
		return buf_printf(frame, "(none) In a cluster, ask the leader: it counts what followers forward.\n");
	KV_TRY(buf_printf(frame, "%10s %10s %2s %s\n", "READS", "WRITES", "DB", "KEY"));
	for (const kv_answer *k = keys->elements; k < keys->elements + keys->count; k++) {
		KV_TRY(buf_printf(frame, "%10" PRIu64 " %10" PRIu64 " %2" PRIu64 " ", member_number(k, "reads"),
						  member_number(k, "writes"), member_number(k, "db")));
		KV_TRY(escape_text(frame, member_text(k, "key")));
		KV_TRY(buf_append(frame, "\n", 1));
	}
	return ST_OK;
}

/*
 * Writes the text of one frame that fits into `lines` lines, or has all connections if that is 0. `sorted` is scratch
 * space.
 */
static Status
make_frame(Buf *frame, const Look *look, const kv_answer *keys, size_t lines, RowArray *sorted)
{
	size_t n, shown;
	Row *rows;

	KV_TRY(buf_set(&sorted->buf, slice_buf(&look->rows.buf)));
	rows = rows_of(sorted, &n);
	if (n > 0)
		qsort(rows, n, sizeof *rows, busiest_first);
	shown = lines > OTHER_LINES + keys->count ? lines - OTHER_LINES - keys->count : 1;
	shown = lines == 0 || n < shown ? n : shown;
	KV_TRY(put_summary(frame, rows, n));
	KV_TRY(put_connections(frame, rows, shown));
	if (shown < n)
		KV_TRY(buf_printf(frame, "and %zu more; kvctl clients lists all\n", n - shown));
	return put_hot_keys(frame, keys);
}

/* ---- the terminal */

static volatile sig_atomic_t ended;

static void
on_signal(int signo)
{
	(void) signo;
	ended = 1;
}

static const int signals[] = { SIGINT, SIGTERM, SIGHUP, SIGQUIT };
#define SIGNALS (sizeof signals / sizeof *signals)

/* The terminal's modes and the signal handlers that are restored when top ends. */
typedef struct Screen {
	bool reads_keys;
	struct termios modes;
	struct sigaction actions[SIGNALS];
} Screen;

static void
screen_enter(Screen *s)
{
	struct sigaction action = { .sa_handler = on_signal };
	struct termios keys;

	ended = 0;
	sigemptyset(&action.sa_mask);
	for (size_t i = 0; i < SIGNALS; i++)
		sigaction(signals[i], &action, &s->actions[i]);
	input_drop_waiting("top would take it for its keys");
	s->reads_keys = tcgetattr(STDIN_FILENO, &s->modes) == 0;
	if (!s->reads_keys)
		return;
	keys = s->modes;
	keys.c_lflag &= ~(tcflag_t) (ICANON | ECHO);
	keys.c_cc[VMIN] = 1;
	keys.c_cc[VTIME] = 0;
	keys.c_cc[VSUSP] = _POSIX_VDISABLE; /* Disable Ctrl-Z, because the shell would inherit these modes. */
	s->reads_keys = tcsetattr(STDIN_FILENO, TCSANOW, &keys) == 0;
}

static void
screen_leave(const Screen *s)
{
	if (s->reads_keys)
		(void) tcsetattr(STDIN_FILENO, TCSANOW, &s->modes);
	for (size_t i = 0; i < SIGNALS; i++)
		sigaction(signals[i], &s->actions[i], NULL);
}

/* Waits for `ms` milliseconds. Returns false if the user ends top meanwhile, with q or a signal. */
static bool
wait_for(const Screen *s, uint64_t ms)
{
	for (uint64_t until = clock_mono_ms() + ms, now; !ended && (now = clock_mono_ms()) < until;) {
		struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };
		char key;

		if (poll(&input, s->reads_keys, (int) (until - now)) > 0 &&
			(read(STDIN_FILENO, &key, 1) != 1 || key == 'q' || key == 'Q'))
			return false;
	}
	return !ended;
}

/*
 * Draws a frame over the previous one. Lines are cut at the window's width, and wrapping is turned off because of wide
 * characters.
 */
static void
draw(const Output *o, Slice frame, size_t lines)
{
	fputs("\033[?7l\033[H", o->file);
	for (size_t n = 1; frame.len > 0 && n < lines; n++) {
		Slice line = slice_take_until(&frame, '\n');

		fputs("\033[K", o->file);
		fwrite(line.data, 1, o->window > 0 ? bytes_of_characters(line, o->window) : line.len, o->file);
		fputs("\n", o->file);
	}
	fputs("\033[J\033[?7h", o->file);
}

/* ---- the command */

static int
show_frame(Ctl *ctl, const Look *look, bool live)
{
	size_t lines = 0, most = HOT_KEYS_SHOWN;
	Buf frame = { 0 };
	RowArray sorted = { 0 };
	kv_answer *keys;
	Status st;
	int code;

	if (live) {
		window_size(&ctl->out);
		lines = ctl->out.window_lines > 0 ? ctl->out.window_lines : USUAL_WINDOW_LINES;
		most = lines > OTHER_LINES + 3 ? (lines - OTHER_LINES) / 3 : 1;
		most = most < HOT_KEYS_SHOWN ? most : HOT_KEYS_SHOWN;
	}
	code = ask_hot_keys(ctl, most, &keys);
	if (keys == NULL)
		return code;
	st = make_frame(&frame, look, keys, lines - (lines > 1), &sorted);
	if (st == ST_OK && live)
		draw(&ctl->out, slice_buf(&frame), lines);
	else if (st == ST_OK)
		fwrite(frame.data, 1, frame.len, ctl->out.file);
	fflush(ctl->out.file);
	buf_free(&frame);
	buf_free(&sorted.buf);
	kv_answer_free(keys);
	return st == ST_OK ? EXIT_DONE : ctl_fail(ctl, st);
}

static int
show_frames(Ctl *ctl, const Screen *screen, Look *look, uint64_t interval_ms, bool live)
{
	uint64_t ms = live && interval_ms > FIRST_WAIT_MS ? FIRST_WAIT_MS : interval_ms;
	int code = EXIT_DONE;

	for (; code == EXIT_DONE && !output_lost(&ctl->out) && wait_for(screen, ms); ms = interval_ms) {
		code = look_again(ctl, look);
		if (code == EXIT_DONE)
			code = show_frame(ctl, look, live);
		if (!live)
			break;
	}
	return code;
}

int
run_top(Ctl *ctl, const Args *a)
{
	const char *term = getenv("TERM");
	bool live = ctl->out.tty && a->option[1] == NULL && (term == NULL || strcmp(term, "dumb") != 0);
	uint64_t interval_ms = a->option[0] != NULL ? a->number[0] : INTERVAL_MS;
	Screen screen = { 0 };
	Look look = { 0 };
	int code;

	if (interval_ms < INTERVAL_LEAST_MS || interval_ms > INTERVAL_MOST_MS)
		return ctl_usage(ctl, "--interval must be from 100ms to 1h, such as 2s");
	if (ctl->out.format != FORMAT_AUTO && ctl->out.format != FORMAT_TABLE)
		return ctl_usage(ctl, "top is for people; clients and hotkeys have --format");
	ended = 0;
	code = look_again(ctl, &look);
	if (code == EXIT_DONE) {
		if (live)
			screen_enter(&screen);
		code = show_frames(ctl, &screen, &look, interval_ms, live);
		if (live)
			screen_leave(&screen);
	}
	look_free(&look);
	return code;
}
