/*
 * sha256.c - SHA-256 and HMAC-SHA-256.
 *
 * Password logins and the authentication between nodes need them, also in a build without OpenSSL. So kvd has its own
 * code. It is not meant for bulk data: it hashes some 200 MB/s in plain C.
 *
 * Pure. The input is often a secret, so padded keys and finished hash states are wiped after use. hmac_again(), the
 * inner loop of PBKDF2, does not wipe its stack.
 */
#include "common/sha256.h"

#include "sha256_block.h"

#define ROUNDS 64
#define LENGTH_AT (SHA256_BLOCK - 8) /* The offset in the last block of the message's length in bits. */

/* The first 32 bits of the fractions of the cube roots of the first 64 primes. */
static const uint32_t round_constant[ROUNDS] = {
	0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
	0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
	0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
	0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
	0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
	0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
	0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
	0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
};

void
secret_wipe(void *p, size_t len)
{
	if (len > 0)
		memset(p, 0, len);
	/* The compiler has to assume that this reads the memory, so it keeps the memset(). */
	__asm__ __volatile__("" : : "r"(p) : "memory");
}

bool
secret_equal(const void *a, const void *b, size_t len)
{
	const volatile uint8_t *x = a, *y = b;
	unsigned differ = 0;

	for (size_t i = 0; i < len; i++)
		differ |= (unsigned) (x[i] ^ y[i]);
	return differ == 0;
}

/* ---- SHA-256; numbers are big-endian here */

static void
write_big(uint8_t *p, uint32_t x)
{
	for (int i = 0; i < 4; i++)
		p[i] = (uint8_t) (x >> (24 - 8 * i));
}

static void
take_block(uint32_t state[8], const uint8_t *block)
{
	if (sha256_has_instructions())
		sha256_block_fast(state, block, round_constant);
	else
		sha256_block_plain(state, block, round_constant);
}

void
sha256_begin(Sha256 *h)
{
	/* SHA-256 begins with the fractions of the square roots of the first eight primes. */
	*h = (Sha256){ .state = { 0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c,
							  0x1f83d9ab, 0x5be0cd19 } };
}

void
sha256_add(Sha256 *h, const void *data, size_t len)
{
	const uint8_t *p = data;

	while (len > 0) {
		size_t at = h->len % SHA256_BLOCK, n = SHA256_BLOCK - at < len ? SHA256_BLOCK - at : len;

		memcpy(h->block + at, p, n);
		h->len += n;
		p += n;
		len -= n;
		if (at + n == SHA256_BLOCK)
			take_block(h->state, h->block);
	}
}

void
sha256_end(Sha256 *h, uint8_t out[SHA256_SIZE])
{
	static const uint8_t padding[SHA256_BLOCK] = { 0x80 };
	uint64_t bits = h->len * 8;
	uint8_t length[8];
	size_t at = h->len % SHA256_BLOCK;

	write_big(length, (uint32_t) (bits >> 32));
	write_big(length + 4, (uint32_t) bits);
	sha256_add(h, padding, (at < LENGTH_AT ? LENGTH_AT : LENGTH_AT + SHA256_BLOCK) - at);
	sha256_add(h, length, sizeof length);
	for (int i = 0; i < 8; i++)
		write_big(out + 4 * i, h->state[i]);
	secret_wipe(h, sizeof *h);
}

/* ---- HMAC */

/* Begins a hash with one block: the key, with each byte XORed with `pad`. */
static void
begin_keyed(Sha256 *h, const uint8_t key[SHA256_BLOCK], uint8_t pad)
{
	uint8_t block[SHA256_BLOCK];

	for (int i = 0; i < SHA256_BLOCK; i++)
		block[i] = key[i] ^ pad;
	sha256_begin(h);
	sha256_add(h, block, sizeof block);
	secret_wipe(block, sizeof block);
}

void
hmac_key(HmacKey *k, Slice key)
{
	uint8_t padded[SHA256_BLOCK] = { 0 };
	Sha256 h;

	if (key.len > SHA256_BLOCK) {
		sha256_begin(&h);
		sha256_add(&h, key.data, key.len);
		sha256_end(&h, padded);
	} else if (key.len > 0) {
		memcpy(padded, key.data, key.len);
	}
	begin_keyed(&k->inner, padded, 0x36);
	begin_keyed(&k->outer, padded, 0x5c);
	secret_wipe(padded, sizeof padded);
}

void
hmac_with(const HmacKey *k, const Slice *pieces, int n, uint8_t out[SHA256_SIZE])
{
	uint8_t inner[SHA256_SIZE];
	Sha256 h = k->inner;

	for (int i = 0; i < n; i++)
		sha256_add(&h, pieces[i].data, pieces[i].len);
	sha256_end(&h, inner);
	h = k->outer;
	sha256_add(&h, inner, sizeof inner);
	sha256_end(&h, out);
	secret_wipe(inner, sizeof inner);
}

/*
 * Replaces `hash` by the SHA-256 of the key's pad block and `hash`. That takes one block: the hash, the padding, and
 * the length in bits.
 */
static void
hash_behind(const Sha256 *pad, uint8_t hash[SHA256_SIZE])
{
	uint8_t block[SHA256_BLOCK] = { 0 };
	uint32_t state[8];

	memcpy(block, hash, SHA256_SIZE);
	block[SHA256_SIZE] = 0x80;
	write_big(block + SHA256_BLOCK - 4, 8 * (SHA256_BLOCK + SHA256_SIZE));
	memcpy(state, pad->state, sizeof state);
	take_block(state, block);
	for (int i = 0; i < 8; i++)
		write_big(hash + 4 * i, state[i]);
}

void
hmac_again(const HmacKey *k, uint8_t hash[SHA256_SIZE])
{
	hash_behind(&k->inner, hash);
	hash_behind(&k->outer, hash);
}

void
hmac_sha256(Slice key, const Slice *pieces, int n, uint8_t out[SHA256_SIZE])
{
	HmacKey k;

	hmac_key(&k, key);
	hmac_with(&k, pieces, n, out);
	secret_wipe(&k, sizeof k);
}
