/*
 * sha256_block.h - one block of SHA-256: the state after it. Private to sha256.c.
 *
 * SHA-256 mixes each 64 bytes of input into a state of eight words, which takes nearly all of its time. So this step
 * has a portable version, and a faster one for processors with SHA instructions.
 */
#ifndef COMMON_SHA256_BLOCK_H
#define COMMON_SHA256_BLOCK_H

#include <stdbool.h>
#include <stdint.h>

/* Returns whether this processor has the SHA instructions. Only the first call is expensive. */
bool sha256_has_instructions(void);
/* Mixes one block into `state`, in portable C. `constants` are the 64 round constants of SHA-256. */
void sha256_block_plain(uint32_t state[8], const uint8_t block[64], const uint32_t constants[64]);
/*
 * Mixes one block into `state` with the SHA instructions. REQUIRES sha256_has_instructions(). It wipes nothing, because
 * it works in registers.
 */
void sha256_block_fast(uint32_t state[8], const uint8_t block[64], const uint32_t constants[64]);

#endif
