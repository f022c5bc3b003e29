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

/*
 * Parses a number in any form that strtold() takes, without blanks around it. Returns false if the text is malformed,
 * out of range, or NaN.
 */
bool resp_float(Slice s, long double *n);
/*
 * Formats a finite number with at most 17 decimals, without trailing zeros or an exponent, and never as "-0". Returns
 * the length.
 */
size_t resp_float_text(long double n, char text[RESP_FLOAT_TEXT]);

#endif
