/*
 * resp_hll.h - HyperLogLogs as Redis stores them in strings, with the same bytes and the same estimates. Pure.
 *
 * A HyperLogLog estimates the number of distinct elements in a fixed space, for PFADD and PFCOUNT. An element's hash
 * chooses a *register*, which keeps the longest run of zero bits seen. The string can be copied between Redis and kvd
 * with GET and SET, so the format has to be the same:
 *
 *   offset size
 *        0    4  "HYLL"
 *        4    1  0 dense, 1 sparse
 *        8    8  an estimate, which is valid unless its highest bit is set
 *       16    .  dense: 16,384 registers of 6 bits, from the lowest bit on
 *                sparse: runs of equal registers. 00nnnnnn and 01nnnnnn nnnnnnnn are n + 1 zeros, 1vvvvvnn is n + 1
 *                times v + 1
 *
 * A client can store any bytes there. So the functions that decode registers return false if the runs are damaged.
 */
#ifndef BACKEND_RESP_HLL_H
#define BACKEND_RESP_HLL_H

#include "common/bytes.h"

#define HLL_REGISTERS 16384

typedef struct HllRegisters {
	uint8_t value[HLL_REGISTERS];
} HllRegisters;

/* A HyperLogLog that is being changed. The caller has to free `bytes`. */
typedef struct Hll {
	Buf bytes;
	/* The sparse form is converted to the dense one when it would grow beyond this many bytes. */
	size_t sparse_max;
	/* At least one register has been raised. */
	bool changed;
} Hll;

/*
 * Does the string have a HyperLogLog's header, and a length that fits it? The other functions that read a string
 * REQUIRE that.
 */
bool hll_is_one(Slice s);
bool hll_is_dense(Slice s);
/* Raises each of the registers to at least its value in the HyperLogLog `s`. Returns false if `s` is damaged. */
KV_CHECK bool hll_merge_into(HllRegisters *registers, Slice s);
uint64_t hll_estimate(const HllRegisters *registers);
/* Sets *estimate to the one cached in the header if that is valid, or computes it. Returns false if `s` is damaged. */
KV_CHECK bool hll_count(Slice s, uint64_t *estimate);

/*
 * Starts a change on a copy of `s`, or on an empty HyperLogLog if `s` has no bytes. The cached estimate is marked as
 * invalid. It can fail with OUT_OF_MEMORY.
 */
KV_CHECK Status hll_begin(Hll *h, Slice s, size_t sparse_max);
KV_CHECK bool hll_add(Hll *h, Slice element);
KV_CHECK bool hll_add_registers(Hll *h, const HllRegisters *registers);
KV_CHECK bool hll_make_dense(Hll *h);

/* ---- changing a dense HyperLogLog in place */

#define HLL_HEADER_SIZE 16

/* An element's register begins `shift` bits into the byte `at`, and may continue in the next one. */
typedef struct HllRegister {
	size_t at;
	unsigned shift, rank;
} HllRegister;

/*
 * Is this a dense HyperLogLog whose cached estimate is already invalid? Then a new element changes only its register.
 */
bool hll_is_patchable(Slice header, size_t length);
HllRegister hll_register_of(Slice element);
/* Raises an element's register in a copy of the two bytes at reg->at. Returns false if it was high enough already. */
bool hll_raise_at(const HllRegister *reg, uint8_t bytes[2]);

#endif
