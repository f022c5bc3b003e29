/*
 * resp_bits.h - strings as rows of bits, as the bit commands see them. Pure.
 *
 * BITCOUNT, BITPOS, BITOP and BITFIELD fetch the bytes, and leave the arithmetic to these functions. Results have to
 * equal those of Redis. So bit 0 is the highest of the first byte, and zeros follow the end of a string.
 */
#ifndef BACKEND_RESP_BITS_H
#define BACKEND_RESP_BITS_H

#include <stdbool.h>

#include "common/bytes.h"

/*
 * Places from `from` to `to`, both included, of `len` ones; negative ones count from the end (-1: the last). They are
 * moved into what is there. False: nothing is between them.
 */
bool resp_range(int64_t *from, int64_t *to, uint64_t len);

bool bits_get(Slice s, uint64_t at);
/* Number of ones in the bits from .. to, which are in s. */
uint64_t bits_count(Slice s, uint64_t from, uint64_t to);
/* The first such bit in from .. to, which are in s; -1: there is none. */
int64_t bits_find(Slice s, bool bit, uint64_t from, uint64_t to);

typedef enum BitsOp { BITS_AND, BITS_OR, BITS_XOR, BITS_NOT } BitsOp;
/*
 * into = into OP s, or NOT s, where bytes that s has not are zeros. `into` is as long as the longest source; the first
 * source was copied to it.
 */
void bits_combine(BitsOp op, uint8_t *into, size_t len, Slice s);

/* ---- numbers of 1 to 64 bits anywhere in a string, the highest bit first */
typedef enum FieldOverflow { FIELD_WRAP, FIELD_SATURATE, FIELD_FAIL } FieldOverflow;

typedef struct BitField {
	uint64_t at; /* its first bit */
	int bits;    /* signed: 1 .. 64; unsigned: 1 .. 63 */
	bool is_signed;
} BitField;

int64_t field_get(Slice s, BitField f);
/* f is in data. Of n as many bits as it has. */
void field_set(uint8_t *data, BitField f, int64_t n);
/*
 * What the field holds after a step from n, or, with step 0, after n is written into it. False: it does not fit, and
 * overflow is FIELD_FAIL.
 */
bool field_step(BitField f, int64_t n, int64_t step, FieldOverflow overflow, int64_t *result);

#endif
