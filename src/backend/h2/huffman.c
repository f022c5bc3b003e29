/*
 * huffman.c - the Huffman code of HPACK (RFC 7541, appendix B).
 *
 * HTTP/2 clients may compress header fields with this fixed code. The server never does, so it only decodes.
 *
 * The code is canonical: codes of one length are consecutive numbers, in the order of their symbols. So the lengths
 * describe it.
 */
#include "huffman.h"

#define SYMBOLS 257
#define END_OF_STRING 256
#define SHORTEST 5
#define LONGEST 30

/* clang-format off */
static const uint8_t length_of[SYMBOLS] = {
	13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
	28, 28, 28, 28, 28, 28, 28, 28,  6, 10, 10, 12, 13,  6,  8, 11, 10, 10,  8, 11,  8,  6,  6,  6,
	 5,  5,  5,  6,  6,  6,  6,  6,  6,  6,  7,  8, 15,  6, 12, 10, 13,  6,  7,  7,  7,  7,  7,  7,
	 7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  7,  8,  7,  8, 13, 19, 13, 14,  6,
	15,  5,  6,  5,  6,  5,  6,  6,  6,  5,  7,  7,  6,  6,  6,  5,  6,  7,  6,  5,  5,  6,  7,  7,
	 7,  7,  7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23,
	24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22, 23, 23, 21,
	23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
	26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24,
	21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23,
	26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26, 30
};
/* clang-format on */

/*
 * The decoding table, which is built at the first use. For each code length, it has the first code, the number of
 * codes, and the index of their first symbol.
 */
static struct {
	bool made;
	uint32_t first[LONGEST + 1];
	uint16_t count[LONGEST + 1], at[LONGEST + 1];
	uint16_t symbol[SYMBOLS];
} code;

static void
make_code(void)
{
	uint32_t next = 0;
	uint16_t n = 0;

	for (int len = SHORTEST; len <= LONGEST; len++) {
		code.first[len] = next;
		code.at[len] = n;
		for (uint16_t s = 0; s < SYMBOLS; s++)
			if (length_of[s] == len)
				code.symbol[n++] = s;
		code.count[len] = n - code.at[len];
		next = (next + code.count[len]) << 1;
	}
	code.made = true;
}

/*
 * Returns the symbol at the start of the lowest `have` bits, and sets *len to its length. Returns -1 if it is
 * incomplete.
 */
static int
next_symbol(uint64_t bits, int have, int *len)
{
	for (*len = SHORTEST; *len <= have && *len <= LONGEST; ++*len) {
		uint32_t rank = (uint32_t) (bits >> (have - *len)) - code.first[*len];

		if (rank < code.count[*len])
			return code.symbol[code.at[*len] + rank];
	}
	return -1;
}

bool
huffman_decode(Slice in, uint8_t *out, size_t *out_len)
{
	uint64_t bits = 0;
	int have = 0, len, symbol;
	size_t at = 0;

	if (!code.made)
		make_code();
	*out_len = 0;
	for (;;) {
		for (; have < LONGEST && at < in.len; have += 8)
			bits = bits << 8 | in.data[at++];
		symbol = next_symbol(bits, have, &len);
		if (symbol < 0 || symbol == END_OF_STRING)
			break;
		out[(*out_len)++] = (uint8_t) symbol;
		have -= len;
		bits &= (UINT64_C(1) << have) - 1;
	}
	/* The padding at the end must be less than a byte, and consist of ones. */
	return symbol < 0 && have < 8 && bits == (UINT64_C(1) << have) - 1;
}
