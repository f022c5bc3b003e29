/*
 * resp_float.c - text of long doubles.
 *
 * INCRBYFLOAT stores its result as a string, which clients read. So it has to accept and print numbers as Redis does:
 * with 17 decimals, without zeros at the end, and without an exponent (resp_float.h).
 */
#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/kv_assert.h"
#include "resp_float.h"

bool
resp_float(Slice s, long double *n)
{
	char text[RESP_FLOAT_TEXT], *end;

	if (s.len == 0 || s.len >= sizeof text || isspace(s.data[0]))
		return false;
	memcpy(text, s.data, s.len);
	text[s.len] = '\0';
	errno = 0;
	*n = strtold(text, &end);
	if (end != text + s.len || isnan(*n))
		return false;
	/* ERANGE alone is no reason to refuse a tiny number. Only one that has become 0 or infinite is refused. */
	return errno != ERANGE || (!isinf(*n) && fpclassify(*n) != FP_ZERO);
}

size_t
resp_float_text(long double n, char text[RESP_FLOAT_TEXT])
{
	int len = snprintf(text, RESP_FLOAT_TEXT, "%.17Lf", n);

	KV_ASSERT(len > 0 && len < RESP_FLOAT_TEXT);
	while (text[len - 1] == '0')
		len--;
	if (text[len - 1] == '.')
		len--;
	if (len == 2 && text[0] == '-' && text[1] == '0')
		text[0] = text[--len];
	return (size_t) len;
}
