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
	DIGITS_ALL,   /* 17 of them, as in Redis 7.0 */
	DIGITS_FEWEST /* that give the same number again, as from Redis 7.2 on */
} DoubleDigits;

/* The text is in `room`, and a zero follows it. */
Slice double_text(double d, DoubleDigits digits, char room[DOUBLE_TEXT_MAX]);

#endif
