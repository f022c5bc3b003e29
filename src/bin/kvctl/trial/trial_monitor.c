/*
 * trial_monitor.c - kvctl trial: records the lines of MONITOR, and parses them.
 *
 * A trial replays real requests on a temporary kvd, to find what would break there (trial.h). Redis' command MONITOR
 * supplies them.
 *
 * The recording only copies bytes, so that Redis has to buffer none. A line is
 *     +1339518083.107412 [0 127.0.0.1:60866] "set" "a\x00" "b"
 * and has "lua" instead of an address for the commands of a script.
 */
#include "common/slice_take.h"
#include "port/clock.h"
#include "trial.h"

#define REQUESTS_MAX 100000
#define BYTES_MAX ((size_t) 256 << 20)
#define REST_MS 60000
#define WAIT_MS 100

/* ---- recording */

static volatile sig_atomic_t ends_early;

static void
end_early(int number)
{
	(void) number;
	ends_early = 1;
}

typedef struct Recorded {
	uint64_t count;
	/* The offset in the recording at which the last complete line ends. */
	size_t end;
	/* True if the next line is not one of MONITOR, but the answer to kvctl's own request. */
	bool has_answer;
} Recorded;

/* Counts the complete lines of MONITOR in *l. `from` is the offset at which the new bytes of the recording begin. */
static void
count_lines(const Buf *recording, size_t from, Recorded *l)
{
	const uint8_t *newline;

	while (l->count < REQUESTS_MAX && from < recording->len &&
		   (newline = memchr(recording->data + from, '\n', recording->len - from)) != NULL) {
		l->has_answer = recording->data[l->end] != '+';
		if (l->has_answer)
			return;
		l->end = from = (size_t) (newline - recording->data) + 1;
		l->count++;
	}
}

static bool
is_full(const Trial *t, const Recorded *l)
{
	return l->count == REQUESTS_MAX || t->recording.len == BYTES_MAX;
}

static Status
receive_until(Trial *t, uint64_t until_ms, Recorded *l, Progress *progress)
{
	for (Status st = ST_OK;;) {
		Slice more = source_unread(&t->source);
		size_t from = t->recording.len;
		uint64_t now_ms = clock_mono_ms();

		if (st != ST_OK && st != ST_TIMEOUT)
			return st;
		t->source.at += more.len;
		KV_TRY(buf_append(&t->recording, more.data, min_u64(more.len, BYTES_MAX - from)));
		count_lines(&t->recording, from, l);
		progress_update(progress, l->count, l->end);
		if (now_ms >= until_ms || is_full(t, l) || l->has_answer || ends_early || ctl_interrupted)
			return ctl_interrupted ? ST_CLOSED : ST_OK;
		st = source_receive(&t->source, (int) min_u64(until_ms - now_ms, WAIT_MS));
	}
}

/*
 * Receives the lines that Redis has not sent yet. A busy Redis is as silent as an idle one, so this sends a request,
 * whose answer comes after all earlier lines.
 */
static Status
receive_rest(Trial *t, Recorded *l, Progress *progress)
{
	ends_early = 0;
	KV_TRY(source_say(&t->source, "INFO none"));
	KV_TRY(source_send(&t->source));
	KV_TRY(receive_until(t, clock_mono_ms() + REST_MS, l, progress));
	return l->has_answer || is_full(t, l)
			   ? ST_OK
			   : status_fail(ST_CLOSED, "Redis was too busy to send its last lines");
}

static Status
receive_lines(Trial *t, uint64_t duration_ms)
{
	const uint64_t began_ms = clock_mono_ms();
	Recorded l = { 0 };
	Progress progress;
	Status st;

	progress_start(&progress, t->shows_progress, 0, "watching, until Ctrl-C at the latest");
	progress.unit = "request";
	st = receive_until(t, began_ms + duration_ms, &l, &progress);
	if (st == ST_OK && !is_full(t, &l))
		st = receive_rest(t, &l, &progress);
	if (is_full(t, &l))
		trial_add(t, SEVERITY_ADVICE, "requests", NULL,
				  "Repeat the trial at other times, to see rarer requests.",
				  "the watch ended after %.1f s, because the trial takes at most 100,000 requests or 256 MB",
				  (double) (clock_mono_ms() - began_ms) / 1000);
	t->recording.len = l.end;
	progress.verb = "watched";
	progress_end(&progress, l.count, l.end);
	return st;
}

static Status
watch(Trial *t, uint64_t duration_ms)
{
	RedisValue v;
	Status st;

	KV_TRY(trial_ask(t, "MONITOR", "requests", "the requests", &v, NULL));
	if (v.kind == REDIS_ERROR)
		return ST_OK;
	st = receive_lines(t, duration_ms);
	source_close(&t->source);
	if (st == ST_CLOSED && !ctl_interrupted) {
		trial_add(
			t, SEVERITY_UNCHECKED, "requests", NULL,
			"Redis' log may say why: a restart, CLIENT KILL, or client-output-buffer-limit. Run the trial "
			"again.",
			"the requests of the rest of the watch, because MONITOR was lost: %s", status_detail());
		return ST_OK;
	}
	if (st == ST_OK && t->recording.len == 0)
		trial_add(t, SEVERITY_UNCHECKED, "requests", NULL, "Watch for longer, while your programs work.",
				  "the requests: none came while the trial watched");
	return st;
}

/* While this records, Ctrl-C ends only the recording and not the trial. */
Status
trial_record(Trial *t, uint64_t duration_ms)
{
	struct sigaction action = { .sa_handler = end_early }, before;
	Status st;

	KV_TRY(trial_connect(t));
	ends_early = 0;
	(void) sigaction(SIGINT, &action, &before);
	st = watch(t, duration_ms);
	(void) sigaction(SIGINT, &before, NULL);
	return st;
}

/* ---- parsing */

/* Consumes the first quoted word of *line, and appends its unescaped bytes to r->bytes and its length to r->words. */
static Status
take_word(Slice *line, TrialRequest *r)
{
	size_t end = 1, before = r->bytes.len;
	Slice word;

	while (end < line->len && line->data[end] != '"')
		end += line->data[end] == '\\' ? 2 : 1;
	if (line->data[0] != '"' || end >= line->len)
		return ST_PROTOCOL;
	KV_TRY(unescape(&r->bytes, (const char *) line->data + 1, end - 1));
	*line = slice_after(*line, min_u64(end + 2, line->len));
	word = slice_of(NULL, r->bytes.len - before);
	return buf_append(&r->words.buf, &word, sizeof word);
}

static Status
take_words(Slice line, TrialRequest *r)
{
	const uint8_t *next;
	Slice *word;

	buf_clear(&r->words.buf);
	buf_clear(&r->bytes);
	/* Allocate the buffer, so that empty words have a valid pointer. */
	KV_TRY(buf_reserve(&r->bytes, 1));
	while (line.len > 0)
		KV_TRY(take_word(&line, r));
	r->word = word = r->words.items;
	r->n = ARRAY_COUNT(r->words);
	next = r->bytes.data;
	for (size_t i = 0; i < r->n; next += word[i++].len)
		word[i].data = next;
	return r->n > 0 ? ST_OK : ST_PROTOCOL;
}

/* Consumes a time such as +1339518083.107412. The fraction always has six digits, so the point is just skipped. */
static bool
take_time(Slice *line, uint64_t *us)
{
	Slice text = slice_take_until(line, ' ');

	*us = 0;
	for (size_t i = 1; i < text.len; i++)
		if (text.data[i] != '.')
			*us = *us * 10 + (uint8_t) (text.data[i] - '0');
	return slice_has_prefix(text, slice_str("+"));
}

static Status
parse_line(Slice line, TrialRequest *r)
{
	const uint8_t *quote;
	uint64_t database;
	Slice client;

	if (!take_time(&line, &r->time_us) || !slice_has_prefix(line, slice_str("[")))
		return ST_PROTOCOL;
	line = slice_after(line, 1);
	if (!integer_parse_u64(slice_take_until(&line, ' '), &database) || database > INT32_MAX)
		return ST_PROTOCOL;
	quote = memchr(line.data, '"', line.len);
	if (quote == NULL || quote < line.data + strlen("] "))
		return ST_PROTOCOL;
	client = slice_of(line.data, (size_t) (quote - line.data) - strlen("] "));
	r->database = (int) database;
	r->of_script = slice_eq(client, slice_str("lua"));
	if (!r->of_script || r->client.len == 0)
		r->client = client;
	return take_words(slice_after(line, (size_t) (quote - line.data)), r);
}

Status
trial_take_request(Slice *lines, TrialRequest *r)
{
	Slice line = slice_take_until(lines, '\n');
	Status st = parse_line(slice_take_until(&line, '\r'), r);

	if (st == ST_OK || st == ST_OUT_OF_MEMORY)
		return st;
	return status_fail(ST_PROTOCOL, "a line of MONITOR is malformed; run the trial without --watch");
}

void
trial_request_free(TrialRequest *r)
{
	buf_free(&r->words.buf);
	buf_free(&r->bytes);
}
