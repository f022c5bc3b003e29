/*
 * resp_repeat_words.h - finds and replaces the errors after which Redis libraries repeat requests by themselves.
 *
 * Answers leave in parts of any size, and a value may look like an error. So a scan follows the whole stream of a
 * connection's answers. These are pure functions.
 */
#ifndef BACKEND_RESP_REPEAT_WORDS_H
#define BACKEND_RESP_REPEAT_WORDS_H

#include "common/bytes.h"

/* Where a scan stands in a stream of answers. It begins as all zeros. */
typedef struct RespAnswerScan {
	/* How many bytes of a string are still to come, with its CR LF. */
	size_t string_left;
	/* The number in the present line so far, if that line announces a string. */
	size_t length;
	enum { SCAN_BETWEEN_LINES, SCAN_IN_LINE, SCAN_IN_LENGTH } place;
} RespAnswerScan;

/* Advances the scan over the next answers, and returns true if they contain such an error. */
bool resp_repeat_words_find(RespAnswerScan *scan, Slice answers);
/* Replaces the first word of each such error by "ERR not done:". `scan` stands at the beginning of the answers. */
KV_CHECK Status resp_repeat_words_replace(RespAnswerScan scan, Buf *answers);

#endif
