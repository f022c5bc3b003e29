/*
 * big_endian.h - numbers with their highest byte first, as HTTP/2, gRPC, RDB files and MessagePack have them.
 *
 * kvd's own formats are mostly little-endian. These functions serve foreign formats, and numbers inside keys, which
 * have to sort as bytes. They work byte by byte, and so depend on neither alignment nor the machine's byte order.
 */
#ifndef COMMON_BIG_ENDIAN_H
#define COMMON_BIG_ENDIAN_H

#include <stddef.h>
#include <stdint.h>

static inline void
put_big_u32(uint8_t *p, uint32_t v)
{
	p[0] = (uint8_t) (v >> 24);
	p[1] = (uint8_t) (v >> 16);
	p[2] = (uint8_t) (v >> 8);
	p[3] = (uint8_t) v;
}

static inline uint32_t
get_big_u32(const uint8_t *p)
{
	return (uint32_t) p[0] << 24 | (uint32_t) p[1] << 16 | (uint32_t) p[2] << 8 | p[3];
}

/* Stores `v` as a big-endian number of 0 to 8 bytes. Higher bytes of `v` are dropped. */
static inline void
put_big(uint8_t *p, uint64_t v, size_t bytes)
{
	for (size_t i = bytes; i > 0; i--, v >>= 8)
		p[i - 1] = (uint8_t) v;
}

static inline uint64_t
get_big(const uint8_t *p, size_t bytes)
{
	uint64_t v = 0;

	for (size_t i = 0; i < bytes; i++)
		v = v << 8 | p[i];
	return v;
}

#endif
