/*
 * double_text.h - a double as text, in the forms of Redis' answers. Pure.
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
