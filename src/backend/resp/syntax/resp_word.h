/*
 * resp_word.h - names of commands and options, which are of any case.
 *
 * Redis takes "nx" as well as "NX". An argument is a run of arbitrary bytes without a final zero, so strcasecmp()
 * cannot compare it.
 */
#ifndef BACKEND_RESP_WORD_H
#define BACKEND_RESP_WORD_H

#include <stdbool.h>

#include "common/bytes.h"

/* Returns true if s equals `word`, which is in lower case, ignoring the case of the letters A to Z. */
static inline bool
resp_is_word(Slice s, const char *word)
{
	if (s.len != strlen(word))
		return false;
	for (size_t i = 0; i < s.len; i++)
		if ((s.data[i] >= 'A' && s.data[i] <= 'Z' ? s.data[i] | 0x20 : s.data[i]) != (uint8_t) word[i])
			return false;
	return true;
}

#endif
