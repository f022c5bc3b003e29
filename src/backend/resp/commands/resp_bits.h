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
 * Clips the positions from *from to *to, both included, to a length of `len`. Negative positions count from the end,
 * where -1 is the last. Returns false if the range is empty.
 */
bool resp_range(int64_t *from, int64_t *to, uint64_t len);

bool bits_get(Slice s, uint64_t at);
/* Returns the number of set bits from `from` to `to`, both included, which must lie within s. */
uint64_t bits_count(Slice s, uint64_t from, uint64_t to);
/* Returns the position of the first bit that equals `bit` from `from` to `to`, which must lie within s, or -1. */
int64_t bits_find(Slice s, bool bit, uint64_t from, uint64_t to);

typedef enum BitsOp { BITS_AND, BITS_OR, BITS_XOR, BITS_NOT } BitsOp;
/*
 * Computes into = into OP s, or into = NOT s, where s is padded with zeros. `into` has `len` bytes, as many as the
 * longest source, and begins as a copy of the first source.
 */
void bits_combine(BitsOp op, uint8_t *into, size_t len, Slice s);

/* ---- numbers of 1 to 64 bits anywhere in a string, the highest bit first */
typedef enum FieldOverflow { FIELD_WRAP, FIELD_SATURATE, FIELD_FAIL } FieldOverflow;

typedef struct BitField {
	/* The position of the field's first bit. */
	uint64_t at;
	/* The width: 1 to 64 bits if it is signed, and 1 to 63 otherwise. */
	int bits;
	bool is_signed;
} BitField;

int64_t field_get(Slice s, BitField f);
/* Writes the low f.bits bits of n into the field, which must lie within `data`. */
void field_set(uint8_t *data, BitField f, int64_t n);
/*
 * Computes the field's value after adding `step` to n, or with step 0 after writing n. Returns false if the result does
 * not fit and `overflow` is FIELD_FAIL.
 */
bool field_step(BitField f, int64_t n, int64_t step, FieldOverflow overflow, int64_t *result);

#endif
