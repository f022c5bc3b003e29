/*
 * resp_bits.c - counting, finding, combining and changing bits.
 *
 * This is the arithmetic of BITCOUNT, BITPOS, BITOP and BITFIELD, on plain bytes and without keys or clients. Results
 * have to equal those of Redis, so bit 0 is the highest of the first byte, and a string continues with zeros
 * (resp_bits.h).
 */
#include "common/coding.h"
#include "resp_bits.h"

bool
resp_range(int64_t *from, int64_t *to, uint64_t len)
{
	int64_t n = (int64_t) len;

	*from = *from < 0 ? *from + n : *from;
	*to = *to < 0 ? *to + n : *to;
	*from = *from < 0 ? 0 : *from;
	/* As in Redis, an end before the string's start means its first position, such as -100 in five bytes. */
	*to = *to < 0 ? 0 : *to;
	*to = *to >= n ? n - 1 : *to;
	return *from <= *to;
}

bool
bits_get(Slice s, uint64_t at)
{
	return at / 8 < s.len && (s.data[at / 8] >> (7 - at % 8) & 1) != 0;
}

/* Returns byte i of s, with the bits outside the range from `from` to `to` cleared. */
static uint8_t
masked(Slice s, uint64_t i, uint64_t from, uint64_t to)
{
	uint8_t byte = s.data[i];

	if (i == from / 8)
		byte &= (uint8_t) (0xff >> from % 8);
	if (i == to / 8)
		byte &= (uint8_t) (0xff << (7 - to % 8));
	return byte;
}

static inline __attribute__((always_inline)) uint64_t
count_ones(Slice s, uint64_t from, uint64_t to)
{
	uint64_t i = from / 8 + 1, last = to / 8, count;

	count = (uint64_t) __builtin_popcount(masked(s, from / 8, from, to));
	for (; i + 8 <= last; i += 8)
		count += (uint64_t) __builtin_popcountll(get_u64(s.data + i));
	for (; i <= last; i++)
		count += (uint64_t) __builtin_popcount(masked(s, i, from, to));
	return count;
}

#ifdef __x86_64__
static __attribute__((target("popcnt"))) uint64_t
count_by_instruction(Slice s, uint64_t from, uint64_t to)
{
	return count_ones(s, from, to);
}
#endif

uint64_t
bits_count(Slice s, uint64_t from, uint64_t to)
{
#ifdef __x86_64__
	if (__builtin_cpu_supports("popcnt"))
		return count_by_instruction(s, from, to);
#endif
	return count_ones(s, from, to);
}

int64_t
bits_find(Slice s, bool bit, uint64_t from, uint64_t to)
{
	uint8_t nothing = bit ? 0 : 0xff;

	while (from <= to) {
		while (from % 64 == 0 && from + 64 <= to && get_u64(s.data + from / 8) == (bit ? 0 : UINT64_MAX))
			from += 64;
		if (from % 8 == 0 && s.data[from / 8] == nothing)
			from += 8;
		else if (bits_get(s, from) == bit)
			return (int64_t) from;
		else
			from++;
	}
	return -1;
}

void
bits_combine(BitsOp op, uint8_t *into, size_t len, Slice s)
{
	size_t n = s.len < len ? s.len : len, i = 0;

	for (; i + 8 <= n; i += 8) {
		uint64_t a = get_u64(into + i), b = get_u64(s.data + i);

		put_u64(into + i, op == BITS_AND ? a & b : op == BITS_OR ? a | b : op == BITS_XOR ? a ^ b : ~b);
	}
	for (; i < n; i++)
		into[i] = op == BITS_AND   ? into[i] & s.data[i]
				  : op == BITS_OR  ? into[i] | s.data[i]
				  : op == BITS_XOR ? into[i] ^ s.data[i]
								   : (uint8_t) ~s.data[i];
	if (op == BITS_AND && len > n)
		memset(into + n, 0, len - n);
}

/* ---- fields --------------------------------------------------------------- */

/* Returns the number that the low f.bits bits of v stand for in this field, with sign extension if it is signed. */
static int64_t
as_field(BitField f, uint64_t v)
{
	int unused = 64 - f.bits;

	v <<= unused;
	if (!f.is_signed || v >> 63 == 0)
		return (int64_t) (v >> unused);
	return (int64_t) ~(~v >> unused);
}

int64_t
field_get(Slice s, BitField f)
{
	uint64_t v = 0;

	for (int i = 0; i < f.bits; i++)
		v = v << 1 | bits_get(s, f.at + (uint64_t) i);
	return as_field(f, v);
}

void
field_set(uint8_t *data, BitField f, int64_t n)
{
	for (int i = 0; i < f.bits; i++) {
		uint64_t at = f.at + (uint64_t) i;
		uint8_t mask = (uint8_t) (0x80 >> at % 8);

		if (((uint64_t) n >> (f.bits - 1 - i) & 1) != 0)
			data[at / 8] |= mask;
		else
			data[at / 8] &= (uint8_t) ~mask;
	}
}

bool
field_step(BitField f, int64_t n, int64_t step, FieldOverflow overflow, int64_t *result)
{
	int64_t max = (int64_t) (UINT64_MAX >> (64 - f.bits) >> f.is_signed), min = f.is_signed ? -max - 1 : 0;
	bool above = n > max || (step > 0 && (uint64_t) step > (uint64_t) max - (uint64_t) n);
	bool below = !above && (n < min || (step < 0 && 0 - (uint64_t) step > (uint64_t) n - (uint64_t) min));

	/*
	 * An unsigned field treats a negative number as a very large one. Redis does so, too, for a signed field if the
	 * distance to its largest number does not fit into 64 bits.
	 */
	if (n < min && (!f.is_signed || n < max - INT64_MAX)) {
		above = true;
		below = false;
	}
	*result = as_field(f, (uint64_t) n + (uint64_t) step);
	if (!above && !below)
		return true;
	if (overflow == FIELD_SATURATE)
		*result = above ? max : min;
	return overflow != FIELD_FAIL;
}
