/*
 * sha1.c - SHA-1, as section 6.1 of FIPS 180-4 defines it. Pure.
 *
 * Redis clients name a Lua script by its SHA-1, as in EVALSHA, so kvd has to compute the same hash. It has code of its
 * own because it can be built without OpenSSL. SHA-1 is broken, so protect nothing with it.
 */
#include "common/sha1.h"

enum { BLOCK = 64, LENGTH_SIZE = 8, ROUNDS = 80, WORDS = 5 };

static uint32_t
rotate(uint32_t x, int n)
{
	return x << n | x >> (32 - n);
}

/* Returns the logical function of a SHA-1 round plus the round's constant. */
static uint32_t
mix(size_t round, uint32_t b, uint32_t c, uint32_t d)
{
	if (round < 20)
		return ((b & c) ^ (~b & d)) + 0x5a827999U;
	if (round < 40)
		return (b ^ c ^ d) + 0x6ed9eba1U;
	if (round < 60)
		return ((b & c) ^ (b & d) ^ (c & d)) + 0x8f1bbcdcU;
	return (b ^ c ^ d) + 0xca62c1d6U;
}

static void
add_block(uint32_t state[WORDS], const uint8_t *block)
{
	uint32_t w[ROUNDS], v[WORDS];

	for (size_t i = 0; i < 16; i++, block += 4)
		w[i] = (uint32_t) block[0] << 24 | (uint32_t) block[1] << 16 | (uint32_t) block[2] << 8 | block[3];
	for (size_t i = 16; i < ROUNDS; i++)
		w[i] = rotate(w[i - 3] ^ w[i - 8] ^ w[i - 14] ^ w[i - 16], 1);
	memcpy(v, state, sizeof v);
	for (size_t i = 0; i < ROUNDS; i++) {
		uint32_t next = rotate(v[0], 5) + mix(i, v[1], v[2], v[3]) + v[4] + w[i];

		v[4] = v[3];
		v[3] = v[2];
		v[2] = rotate(v[1], 30);
		v[1] = v[0];
		v[0] = next;
	}
	for (size_t i = 0; i < WORDS; i++)
		state[i] += v[i];
}

void
sha1(Slice data, uint8_t out[SHA1_SIZE])
{
	uint32_t state[WORDS] = { 0x67452301U, 0xefcdab89U, 0x98badcfeU, 0x10325476U, 0xc3d2e1f0U };
	uint8_t tail[2 * BLOCK] = { 0 };
	size_t rest = data.len % BLOCK, whole = data.len - rest;
	size_t padded = rest < BLOCK - LENGTH_SIZE ? BLOCK : sizeof tail;

	for (size_t at = 0; at < whole; at += BLOCK)
		add_block(state, data.data + at);
	if (rest > 0)
		memcpy(tail, data.data + whole, rest);
	tail[rest] = 0x80;
	for (size_t i = 0; i < LENGTH_SIZE; i++)
		tail[padded - 1 - i] = (uint8_t) ((uint64_t) data.len * 8 >> 8 * i);
	for (size_t at = 0; at < padded; at += BLOCK)
		add_block(state, tail + at);
	for (size_t i = 0; i < SHA1_SIZE; i++)
		out[i] = (uint8_t) (state[i / 4] >> (24 - 8 * (i % 4)));
}
