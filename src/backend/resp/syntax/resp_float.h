/*
 * resp_float.h - numbers with a fraction, as INCRBYFLOAT reads and writes them. Pure.
 *
 * The result is stored as a string, which clients read. So the precision (long double) and the form of the text are
 * those of Redis.
 */
#ifndef BACKEND_RESP_FLOAT_H
#define BACKEND_RESP_FLOAT_H

#include <stdbool.h>

#include "common/bytes.h"

/* Room for the longest text: all digits of the largest long double and 17 decimals. */
#define RESP_FLOAT_TEXT 5120

/* Any form that strtold() takes, without blanks around it. False: it is none, too large, or not a number. */
bool resp_float(Slice s, long double *n);
/* 17 decimals without zeros at the end, no exponent, never "-0". n: finite. Returns the length. */
size_t resp_float_text(long double n, char text[RESP_FLOAT_TEXT]);

#endif
