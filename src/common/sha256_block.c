/*
 * sha256_block.c - one block of SHA-256: in plain C, and some five times as fast by the instructions that x86
 * processors have for it.
 *
 * Deriving a key from a password hashes thousands of blocks, so their speed decides what a login costs. Not every
 * processor has the instructions, so that is checked at run time.
 *
 * The instructions keep the eight words of the state in two registers, ABEF and CDGH from the highest word down, and
 * do two rounds each. Four registers hold the sixteen newest words of the message schedule.
 */
#include "sha256_block.h"

#include <stdatomic.h>

#include "common/big_endian.h"
#include "common/kv_assert.h"
#include "common/sha256.h"

#define ROUNDS 64

/* ---- plain C; numbers are big-endian here */

static uint32_t
rotate(uint32_t x, unsigned by)
{
	return x >> by | x << (32 - by);
}

/* Computes the message schedule of SHA-256 for one block. */
static void
spread(const uint8_t *block, uint32_t w[ROUNDS])
{
	for (int i = 0; i < 16; i++)
		w[i] = get_big_u32(block + 4 * i);
	for (int i = 16; i < ROUNDS; i++) {
		uint32_t a = w[i - 15], b = w[i - 2];

		w[i] = w[i - 16] + (rotate(a, 7) ^ rotate(a, 18) ^ a >> 3) + w[i - 7] +
			   (rotate(b, 17) ^ rotate(b, 19) ^ b >> 10);
	}
}

void
sha256_block_plain(uint32_t state[8], const uint8_t block[64], const uint32_t constants[64])
{
	uint32_t w[ROUNDS];
	uint32_t a = state[0], b = state[1], c = state[2], d = state[3];
	uint32_t e = state[4], f = state[5], g = state[6], h = state[7];

	spread(block, w);
	for (int i = 0; i < ROUNDS; i++) {
		uint32_t one =
			h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + constants[i] + w[i];
		uint32_t two = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));

		h = g;
		g = f;
		f = e;
		e = d + one;
		d = c;
		c = b;
		b = a;
		a = one + two;
	}
	state[0] += a;
	state[1] += b;
	state[2] += c;
	state[3] += d;
	state[4] += e;
	state[5] += f;
	state[6] += g;
	state[7] += h;
	secret_wipe(w, sizeof w);
}

/* ---- x86 */

#if defined(__x86_64__)
#include <cpuid.h>
#include <immintrin.h>

#define LEAF1_SSSE3 (1U << 9)
#define LEAF1_SSE41 (1U << 19)
#define LEAF7_SHA (1U << 29)
#define FAST __attribute__((target("sha,sse4.1,ssse3")))

static bool
look(void)
{
	unsigned a, b, c, d;

	if (__get_cpuid(1, &a, &b, &c, &d) == 0 || (c & LEAF1_SSSE3) == 0 || (c & LEAF1_SSE41) == 0)
		return false;
	return __get_cpuid_count(7, 0, &a, &b, &c, &d) != 0 && (b & LEAF7_SHA) != 0;
}

bool
sha256_has_instructions(void)
{
	/* This is 0 until checked, 1 for no, and 2 for yes. Threads that check at the same time store the same value. */
	static _Atomic int known;

	if (known == 0)
		known = look() ? 2 : 1;
	return known == 2;
}

/* The next four words of the schedule, from the sixteen before: w[0] are the oldest. */
FAST static __m128i
next_words(const __m128i w[4])
{
	__m128i sum = _mm_add_epi32(_mm_sha256msg1_epu32(w[0], w[1]), _mm_alignr_epi8(w[3], w[2], 4));

	return _mm_sha256msg2_epu32(sum, w[3]);
}

FAST void
sha256_block_fast(uint32_t state[8], const uint8_t block[64], const uint32_t constants[64])
{
	const __m128i big_endian = _mm_set_epi64x(0x0c0d0e0f08090a0b, 0x0405060700010203);
	__m128i *s = (__m128i *) (void *) state;
	__m128i low = _mm_shuffle_epi32(_mm_loadu_si128(s), 0xb1);
	__m128i high = _mm_shuffle_epi32(_mm_loadu_si128(s + 1), 0x1b);
	__m128i abef = _mm_alignr_epi8(low, high, 8), cdgh = _mm_blend_epi16(high, low, 0xf0);
	const __m128i abef_before = abef, cdgh_before = cdgh;
	__m128i w[4];

	KV_DEBUG_ASSERT(sha256_has_instructions());
	for (int i = 0; i < 4; i++)
		w[i] = _mm_shuffle_epi8(_mm_loadu_si128((const __m128i *) (const void *) block + i), big_endian);
	for (int i = 0; i < 16; i++) {
		__m128i k = _mm_loadu_si128((const __m128i *) (const void *) constants + i);
		__m128i words = _mm_add_epi32(w[0], k), next = next_words(w);

		cdgh = _mm_sha256rnds2_epu32(cdgh, abef, words);
		abef = _mm_sha256rnds2_epu32(abef, cdgh, _mm_shuffle_epi32(words, 0x0e));
		w[0] = w[1];
		w[1] = w[2];
		w[2] = w[3];
		w[3] = next;
	}
	abef = _mm_shuffle_epi32(_mm_add_epi32(abef, abef_before), 0x1b);
	cdgh = _mm_shuffle_epi32(_mm_add_epi32(cdgh, cdgh_before), 0xb1);
	_mm_storeu_si128(s, _mm_blend_epi16(abef, cdgh, 0xf0));
	_mm_storeu_si128(s + 1, _mm_alignr_epi8(cdgh, abef, 8));
}

#else

bool
sha256_has_instructions(void)
{
	return false;
}

void
sha256_block_fast(uint32_t state[8], const uint8_t block[64], const uint32_t constants[64])
{
	(void) state;
	(void) block;
	(void) constants;
}

#endif
