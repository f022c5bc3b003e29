/*
 * double_text.h - a double as text, in the forms of Redis' answers. Pure.
 *
 * Clients get the scores of sorted sets as text, and releases of Redis print them differently: 0.1 is
 * "0.10000000000000001" in 7.0. kvd can answer as either, so the caller chooses the form.
 */
#ifndef COMMON_DOUBLE_TEXT_H
#define COMMON_DOUBLE_TEXT_H

#include "common/bytes.h"

#define DOUBLE_TEXT_MAX 40

typedef enum DoubleDigits {
	/* Print 17 significant digits, as Redis 7.0 does. */
	DIGITS_ALL,
	/* Print the fewest digits that parse to the same number, as Redis 7.2 and later do. */
	DIGITS_FEWEST
} DoubleDigits;

/* Formats `d` as Redis does. The result points into `room`, and a zero byte follows it. */
Slice double_text(double d, DoubleDigits digits, char room[DOUBLE_TEXT_MAX]);
/*
 * Formats a finite `d` as Redis does in a JSON document: with the fewest digits, and always with a point or an
 * exponent, as in 100.0 and 1e16. The result points into `room`.
 */
Slice double_json_text(double d, char room[DOUBLE_TEXT_MAX]);

#endif
