/*
 * resp_xxh3.c - XXH3 (Yann Collet; doc/xxhash_spec.md of the xxHash project). Pure.
 *
 * DIGEST, and the conditions IFDEQ and IFDNE, identify a value by this hash. Clients compute it themselves, so the
 * constants and steps have to be exactly those of the specification. Only the variant of 64 bits with seed 0 is here.
 * The *secret* is the specification's public table of bytes.
 */
#include "resp_xxh3.h"

#include "common/coding.h"

#define P32_1 UINT64_C(0x9E3779B1)
#define P32_2 UINT64_C(0x85EBCA77)
#define P32_3 UINT64_C(0xC2B2AE3D)
#define P64_1 UINT64_C(0x9E3779B185EBCA87)
#define P64_2 UINT64_C(0xC2B2AE3D27D4EB4F)
#define P64_3 UINT64_C(0x165667B19E3779F9)
#define P64_4 UINT64_C(0x85EBCA77C2B2AE63)
#define P64_5 UINT64_C(0x27D4EB2F165667C5)
#define MIX_1 UINT64_C(0x165667919E3779F9)
#define MIX_2 UINT64_C(0x9FB21C651E98DF25)

#define LANES ((size_t) 8)
/* The size of a stripe, in bytes. */
#define STRIPE ((size_t) 64)
#define STRIPES_IN_BLOCK 16

static const uint8_t secret[] = {
	0xb8, 0xfe, 0x6c, 0x39, 0x23, 0xa4, 0x4b, 0xbe, 0x7c, 0x01, 0x81, 0x2c, 0xf7, 0x21, 0xad, 0x1c,
	0xde, 0xd4, 0x6d, 0xe9, 0x83, 0x90, 0x97, 0xdb, 0x72, 0x40, 0xa4, 0xa4, 0xb7, 0xb3, 0x67, 0x1f,
	0xcb, 0x79, 0xe6, 0x4e, 0xcc, 0xc0, 0xe5, 0x78, 0x82, 0x5a, 0xd0, 0x7d, 0xcc, 0xff, 0x72, 0x21,
	0xb8, 0x08, 0x46, 0x74, 0xf7, 0x43, 0x24, 0x8e, 0xe0, 0x35, 0x90, 0xe6, 0x81, 0x3a, 0x26, 0x4c,
	0x3c, 0x28, 0x52, 0xbb, 0x91, 0xc3, 0x00, 0xcb, 0x88, 0xd0, 0x65, 0x8b, 0x1b, 0x53, 0x2e, 0xa3,
	0x71, 0x64, 0x48, 0x97, 0xa2, 0x0d, 0xf9, 0x4e, 0x38, 0x19, 0xef, 0x46, 0xa9, 0xde, 0xac, 0xd8,
	0xa8, 0xfa, 0x76, 0x3f, 0xe3, 0x9c, 0x34, 0x3f, 0xf9, 0xdc, 0xbb, 0xc7, 0xc7, 0x0b, 0x4f, 0x1d,
	0x8a, 0x51, 0xe0, 0x4b, 0xcd, 0xb4, 0x59, 0x31, 0xc8, 0x9f, 0x7e, 0xc9, 0xd9, 0x78, 0x73, 0x64,
	0xea, 0xc5, 0xac, 0x83, 0x34, 0xd3, 0xeb, 0xc3, 0xc5, 0x81, 0xa0, 0xff, 0xfa, 0x13, 0x63, 0xeb,
	0x17, 0x0d, 0xdd, 0x51, 0xb7, 0xf0, 0xda, 0x49, 0xd3, 0x16, 0x55, 0x26, 0x29, 0xd4, 0x68, 0x9e,
	0x2b, 0x16, 0xbe, 0x58, 0x7d, 0x47, 0xa1, 0xfc, 0x8f, 0xf8, 0xb8, 0xd1, 0x7a, 0xd0, 0x31, 0xce,
	0x45, 0xcb, 0x3a, 0x8f, 0x95, 0x16, 0x04, 0x28, 0xaf, 0xd7, 0xfb, 0xca, 0xbb, 0x4b, 0x40, 0x7e,
};

static uint64_t
rotated(uint64_t x, int n)
{
	return x << n | x >> (64 - n);
}

/* Returns the exclusive or of the two halves of the 128-bit product. */
static uint64_t
folded_product(uint64_t a, uint64_t b)
{
	uint64_t a_low = (uint32_t) a, a_high = a >> 32, b_low = (uint32_t) b, b_high = b >> 32;
	uint64_t middle = (a_low * b_low >> 32) + (uint32_t) (a_high * b_low) + a_low * b_high;

	return a * b ^ ((a_high * b_low >> 32) + (middle >> 32) + a_high * b_high);
}

static uint64_t
avalanche(uint64_t h)
{
	h = (h ^ h >> 37) * MIX_1;
	return h ^ h >> 32;
}

static uint64_t
avalanche_of_xxh64(uint64_t h)
{
	h = (h ^ h >> 33) * P64_2;
	h = (h ^ h >> 29) * P64_3;
	return h ^ h >> 32;
}

static uint64_t
secret_pair(size_t at)
{
	return get_u64(secret + at) ^ get_u64(secret + at + 8);
}

static uint64_t
hash_up_to_16(const uint8_t *p, size_t len)
{
	uint64_t h, low, high;

	if (len == 0)
		return avalanche_of_xxh64(secret_pair(56));
	if (len <= 3) {
		h = p[len - 1] | len << 8 | (uint64_t) p[0] << 16 | (uint64_t) p[len / 2] << 24;
		return avalanche_of_xxh64(h ^ get_u32(secret) ^ get_u32(secret + 4));
	}
	if (len <= 8) {
		h = (get_u32(p + len - 4) | (uint64_t) get_u32(p) << 32) ^ secret_pair(8);
		h = (h ^ rotated(h, 49) ^ rotated(h, 24)) * MIX_2;
		h = (h ^ ((h >> 35) + len)) * MIX_2;
		return h ^ h >> 28;
	}
	low = get_u64(p) ^ secret_pair(24);
	high = get_u64(p + len - 8) ^ secret_pair(40);
	return avalanche(len + __builtin_bswap64(low) + high + folded_product(low, high));
}

static uint64_t
mix_16(const uint8_t *p, size_t secret_at)
{
	return folded_product(get_u64(p) ^ get_u64(secret + secret_at),
						  get_u64(p + 8) ^ get_u64(secret + secret_at + 8));
}

static uint64_t
hash_up_to_128(const uint8_t *p, size_t len)
{
	uint64_t h = len * P64_1;

	for (size_t i = 0; 32 * i < len; i++)
		h += mix_16(p + 16 * i, 32 * i) + mix_16(p + len - 16 * (i + 1), 32 * i + 16);
	return avalanche(h);
}

static uint64_t
hash_up_to_240(const uint8_t *p, size_t len)
{
	uint64_t h = len * P64_1;

	for (size_t i = 0; i < 8; i++)
		h += mix_16(p + 16 * i, 16 * i);
	h = avalanche(h);
	for (size_t i = 8; i < len / 16; i++)
		h += mix_16(p + 16 * i, 16 * (i - 8) + 3);
	return avalanche(h + mix_16(p + len - 16, 119));
}

static void
add_stripe(uint64_t *lane, const uint8_t *p, size_t secret_at)
{
	for (size_t i = 0; i < LANES; i++) {
		uint64_t word = get_u64(p + 8 * i), keyed = word ^ get_u64(secret + secret_at + 8 * i);

		lane[i ^ 1] += word;
		lane[i] += (uint32_t) keyed * (keyed >> 32);
	}
}

static void
scramble(uint64_t *lane)
{
	for (size_t i = 0; i < LANES; i++)
		lane[i] = (lane[i] ^ lane[i] >> 47 ^ get_u64(secret + sizeof secret - STRIPE + 8 * i)) * P32_1;
}

static uint64_t
hash_long(const uint8_t *p, size_t len)
{
	uint64_t lane[LANES] = { P32_3, P64_1, P64_2, P64_3, P64_4, P32_2, P64_5, P32_1 }, h = len * P64_1;

	for (size_t i = 0; i < (len - 1) / STRIPE; i++) {
		add_stripe(lane, p + i * STRIPE, 8 * (i % STRIPES_IN_BLOCK));
		if ((i + 1) % STRIPES_IN_BLOCK == 0)
			scramble(lane);
	}
	add_stripe(lane, p + len - STRIPE, sizeof secret - STRIPE - 7);
	for (size_t i = 0; i < LANES; i += 2)
		h += folded_product(lane[i] ^ get_u64(secret + 11 + 8 * i),
							lane[i + 1] ^ get_u64(secret + 19 + 8 * i));
	return avalanche(h);
}

uint64_t
resp_xxh3(Slice s)
{
	if (s.len <= 16)
		return hash_up_to_16(s.data, s.len);
	if (s.len <= 128)
		return hash_up_to_128(s.data, s.len);
	return s.len <= 240 ? hash_up_to_240(s.data, s.len) : hash_long(s.data, s.len);
}
