/*
 * json_word.h - looks at eight bytes of a JSON string at once. Most of a document's text is in strings.
 */
#ifndef COMMON_JSON_WORD_H
#define COMMON_JSON_WORD_H

#include "common/coding.h"

#define EACH_BYTE(value) (UINT64_C(0x0101010101010101) * (value))

/*
 * Returns 0 if `word`, which is from get_u64(), has no quote, backslash or control character. Otherwise the lowest bit
 * of the result lies in the first such byte.
 */
static inline uint64_t
json_mark_escapes(uint64_t word)
{
	uint64_t quotes = word ^ EACH_BYTE('"'), backslashes = word ^ EACH_BYTE('\\');

	return ((word - EACH_BYTE(' ')) | (quotes - EACH_BYTE(1)) | (backslashes - EACH_BYTE(1))) & ~word &
		   EACH_BYTE(0x80);
}

#endif
