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

/* A HyperLogLog that is being changed. Free `bytes`. */
typedef struct Hll {
	Buf bytes;
	size_t sparse_max; /* it becomes dense when it would grow beyond so many bytes */
	bool changed;      /* a register has grown */
} Hll;

/* Does the string have the header, and the length that goes with it? All other functions REQUIRE that. */
bool hll_is_one(Slice s);
bool hll_is_dense(Slice s);
/* Raises each of the registers to that of `s`. */
KV_CHECK bool hll_merge_into(HllRegisters *registers, Slice s);
uint64_t hll_estimate(const HllRegisters *registers);
/* The estimate in the header if it is valid, else that of the registers. */
KV_CHECK bool hll_count(Slice s, uint64_t *estimate);

/* Copies `s`, or begins an empty one if `s` has no bytes. Its estimate is marked as invalid. OUT_OF_MEMORY. */
KV_CHECK Status hll_begin(Hll *h, Slice s, size_t sparse_max);
KV_CHECK bool hll_add(Hll *h, Slice element);
KV_CHECK bool hll_add_registers(Hll *h, const HllRegisters *registers);
KV_CHECK bool hll_make_dense(Hll *h);

/* ---- a dense one that is changed in place */

#define HLL_HEADER_SIZE 16

/* An element's register begins `shift` bits into the byte `at`, and may continue in the next one. */
typedef struct HllRegister {
	size_t at;
	unsigned shift, rank;
} HllRegister;

/* Is it dense, with an estimate that is marked as invalid already? Then a new element changes only its register. */
bool hll_is_patchable(Slice header, size_t length);
HllRegister hll_register_of(Slice element);
/* Adds the element to a copy of these two bytes. False: they stay as they are. */
bool hll_raise_at(const HllRegister *place, uint8_t bytes[2]);

#endif
