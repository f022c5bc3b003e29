/*
 * resp_repeat_words.c - scans answers for the errors that make libraries repeat requests (resp_repeat_words.h).
 */
#include "resp_repeat_words.h"

#include "common/integer.h"

#define NOT_DONE "-ERR not done: "

/*
 * go-redis repeats a pipeline whose first answer begins with any of these. Ruby's redis-client does so if the first
 * error is MASTERDOWN or READONLY, and redis-py if any answer is LOADING or exactly the last of these. Only the first
 * word is replaced, so the rest still names the cause.
 */
static const char *const words[] = { "-TRYAGAIN ", "-CLUSTERDOWN ", "-MASTERDOWN ",
									 "-LOADING ",  "-READONLY ",    "-ERR max number of clients reached" };

static size_t
repeat_word_length(Slice error)
{
	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (slice_has_prefix(error, slice_str(words[i])))
			return strcspn(words[i], " ") + 1;
	return 0;
}

static void
take_byte(RespAnswerScan *scan, uint8_t byte)
{
	if (scan->place == SCAN_BETWEEN_LINES) {
		scan->place = byte == '$' || byte == '=' ? SCAN_IN_LENGTH : SCAN_IN_LINE;
		scan->length = 0;
	} else if (byte == '\n') {
		scan->string_left = scan->place == SCAN_IN_LENGTH ? scan->length + 2 : 0;
		scan->place = SCAN_BETWEEN_LINES;
	} else if (byte >= '0' && byte <= '9') {
		scan->length = scan->length * 10 + (size_t) (byte - '0');
	} else if (byte != '\r') {
		/* The length -1 is a null, and no string follows it. */
		scan->place = SCAN_IN_LINE;
	}
}

/* Returns the offset after the whole strings that begin at `at`. Most bytes of large answers are passed here. */
static size_t
after_strings(Slice answers, size_t at)
{
	while (at < answers.len && answers.data[at] == '$') {
		size_t i = at + 1, length = 0;

		while (i < answers.len && answers.data[i] >= '0' && answers.data[i] <= '9')
			length = length * 10 + (size_t) (answers.data[i++] - '0');
		if (answers.len - i < 4 || length > answers.len - i - 4 || answers.data[i] != '\r' ||
			answers.data[i + 1] != '\n')
			break;
		at = i + length + 4;
	}
	return at;
}

/* Advances *at and the scan past the next repeat word, and returns the word's length. Returns 0 at the end. */
static size_t
pass_next_word(RespAnswerScan *scan, Slice answers, size_t *at)
{
	RespAnswerScan now = *scan;
	size_t i = *at, word = 0;

	while (i < answers.len && word == 0) {
		size_t skipped = min_u64(now.string_left, answers.len - i);

		now.string_left -= skipped;
		i += skipped;
		if (now.place == SCAN_BETWEEN_LINES)
			i = after_strings(answers, i);
		if (i == answers.len)
			break;
		if (now.place == SCAN_BETWEEN_LINES && answers.data[i] == '-')
			word = repeat_word_length(slice_after(answers, i));
		take_byte(&now, answers.data[i]);
		i += word > 0 ? word : 1;
	}
	*scan = now;
	*at = i;
	return word;
}

bool
resp_repeat_words_find(RespAnswerScan *scan, Slice answers)
{
	bool found = false;

	for (size_t at = 0; at < answers.len;)
		found |= pass_next_word(scan, answers, &at) > 0;
	return found;
}

Status
resp_repeat_words_replace(RespAnswerScan scan, Buf *answers)
{
	Buf amended = { 0 };
	Status st = ST_OK;

	for (size_t at = 0; st == ST_OK && at < answers->len;) {
		size_t from = at, word = pass_next_word(&scan, slice_buf(answers), &at);

		st = buf_append(&amended, answers->data + from, at - word - from);
		if (st == ST_OK && word > 0)
			st = buf_append_slice(&amended, slice_str(NOT_DONE));
	}
	if (st == ST_OK)
		st = buf_set(answers, slice_buf(&amended));
	buf_free(&amended);
	return st;
}
