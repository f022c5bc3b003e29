/*
 * resp_hll.c - the registers of a HyperLogLog in their two forms, and the estimate. Pure.
 *
 * A HyperLogLog estimates the number of distinct elements in a fixed space. An element's hash chooses a *register*,
 * which keeps the longest run of zero bits seen. The *dense* form has all registers, and the *sparse* one is run-length
 * encoded. Clients can read and store the string, so its bytes have to be those of Redis (resp_hll.h).
 *
 * The estimator is the improved one of O. Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017.
 */
#include "resp_hll.h"

#include <math.h>

#include "common/coding.h"

#define INDEX_BITS 14
#define RANK_BITS (64 - INDEX_BITS)
#define REGISTER_BITS 6
#define REGISTER_MAX 63

#define FORM_AT 4
#define ESTIMATE_AT 8
#define HEADER_SIZE HLL_HEADER_SIZE
#define DENSE_SIZE (HEADER_SIZE + HLL_REGISTERS * REGISTER_BITS / 8)
#define ESTIMATE_INVALID (UINT64_C(1) << 63)

enum { FORM_DENSE, FORM_SPARSE };

#define RUN_OF_VALUES 0x80
#define RUN_OF_MANY_ZEROS 0x40
#define FEW_ZEROS_MAX 64
#define RUN_VALUE_MAX 32
#define RUN_VALUES_MAX 4
/* The most bytes that replace a run when one of its registers is raised: many zeros, one value, and many zeros. */
#define SPLIT_BYTES_MAX 5
#define JOIN_STEPS 5

/* ---- the hash: MurmurHash64A by Austin Appleby, with the seed that Redis uses */

static uint64_t
hash_of(Slice s)
{
	const uint64_t factor = UINT64_C(0xc6a4a7935bd1e995);
	uint64_t h = UINT64_C(0xadc83b19) ^ (s.len * factor);
	size_t at = 0;

	for (; at + 8 <= s.len; at += 8) {
		uint64_t word = get_u64(s.data + at) * factor;

		h = (h ^ ((word ^ word >> 47) * factor)) * factor;
	}
	if (at < s.len) {
		uint8_t rest[8] = { 0 };

		memcpy(rest, s.data + at, s.len - at);
		h = (h ^ get_u64(rest)) * factor;
	}
	h = (h ^ h >> 47) * factor;
	return h ^ h >> 47;
}

/* ---- dense registers */

static uint8_t
dense_get(const uint8_t *bytes, size_t index)
{
	size_t at = HEADER_SIZE + index * REGISTER_BITS / 8, shift = index * REGISTER_BITS % 8;
	unsigned both = shift + REGISTER_BITS > 8 ? get_u16(bytes + at) : bytes[at];

	return (uint8_t) (both >> shift & REGISTER_MAX);
}

static void
dense_raise(Hll *h, size_t index, uint8_t value)
{
	size_t at = HEADER_SIZE + index * REGISTER_BITS / 8, shift = index * REGISTER_BITS % 8;
	uint8_t old = dense_get(h->bytes.data, index);
	unsigned flipped = (unsigned) (old ^ value) << shift;

	if (old >= value)
		return;
	h->bytes.data[at] ^= (uint8_t) flipped;
	if (flipped > UINT8_MAX)
		h->bytes.data[at + 1] ^= (uint8_t) (flipped >> 8);
	h->changed = true;
}

/* ---- sparse registers */

typedef struct Run {
	uint8_t value;
	size_t registers;
	/* The bytes that encode the run. It is 0 if the string ends before or within the run. */
	size_t bytes;
} Run;

static Run
run_at(Slice s, size_t at)
{
	uint8_t first;

	if (at >= s.len)
		return (Run){ 0 };
	first = s.data[at];
	if ((first & RUN_OF_VALUES) != 0)
		return (Run){ (uint8_t) ((first >> 2 & 0x1f) + 1), (size_t) (first & 3) + 1, 1 };
	if ((first & RUN_OF_MANY_ZEROS) == 0)
		return (Run){ 0, (size_t) first + 1, 1 };
	if (at + 1 == s.len)
		return (Run){ 0 };
	return (Run){ 0, ((size_t) (first & 0x3f) << 8 | s.data[at + 1]) + 1, 2 };
}

/* Encode a run of equal registers at `p`, and return its bytes. A run of no registers takes none. */
static size_t
put_run(uint8_t *p, uint8_t value, size_t registers)
{
	if (registers == 0)
		return 0;
	if (value > 0) {
		p[0] = (uint8_t) (RUN_OF_VALUES | (size_t) (value - 1) << 2 | (registers - 1));
		return 1;
	}
	if (registers <= FEW_ZEROS_MAX) {
		p[0] = (uint8_t) (registers - 1);
		return 1;
	}
	p[0] = (uint8_t) (RUN_OF_MANY_ZEROS | (registers - 1) >> 8);
	p[1] = (uint8_t) (registers - 1);
	return 2;
}

/* Replace old_len bytes at the offset `at`. The buffer need not grow, because hll_begin() has reserved room. */
static void
replace_bytes(Buf *b, size_t at, size_t old_len, Slice with)
{
	memmove(b->data + at + with.len, b->data + at + old_len, b->len - at - old_len);
	memcpy(b->data + at, with.data, with.len);
	b->len = b->len - old_len + with.len;
}

/* Joins equal neighbours after a change. The bytes equal Redis' only if this looks exactly as far as Redis does. */
static void
join_runs(Buf *b, size_t at)
{
	for (int step = 0; step < JOIN_STEPS; step++) {
		Run run = run_at(slice_buf(b), at), next = run_at(slice_buf(b), at + run.bytes);
		uint8_t joined = 0;

		if (run.value > 0 && run.value == next.value && run.registers + next.registers <= RUN_VALUES_MAX)
			replace_bytes(b, at, 2,
						  slice_of(&joined, put_run(&joined, run.value, run.registers + next.registers)));
		else
			at += run.bytes;
	}
}

typedef enum Raised { RAISED, RAISED_NEEDS_DENSE, RAISED_DAMAGED } Raised;

static Raised
sparse_raise(Hll *h, size_t index, uint8_t value)
{
	size_t at = HEADER_SIZE, before = HEADER_SIZE, first = 0, len;
	uint8_t split[SPLIT_BYTES_MAX];
	Run run;

	if (value > RUN_VALUE_MAX)
		return RAISED_NEEDS_DENSE;
	while ((run = run_at(slice_buf(&h->bytes), at)).bytes > 0 && first + run.registers <= index) {
		before = at;
		at += run.bytes;
		first += run.registers;
	}
	if (run.bytes == 0)
		return RAISED_DAMAGED;
	if (run.value >= value)
		return RAISED;
	len = put_run(split, run.value, index - first);
	len += put_run(split + len, value, 1);
	len += put_run(split + len, run.value, first + run.registers - index - 1);
	if (len > run.bytes && h->bytes.len + len - run.bytes > h->sparse_max)
		return RAISED_NEEDS_DENSE;
	replace_bytes(&h->bytes, at, run.bytes, slice_of(split, len));
	join_runs(&h->bytes, before);
	h->changed = true;
	return RAISED;
}

/* ---- reading */

bool
hll_is_one(Slice s)
{
	if (s.len < HEADER_SIZE || !slice_has_prefix(s, slice_str("HYLL")))
		return false;
	return s.data[FORM_AT] == FORM_SPARSE || (s.data[FORM_AT] == FORM_DENSE && s.len == DENSE_SIZE);
}

bool
hll_is_dense(Slice s)
{
	return s.data[FORM_AT] == FORM_DENSE;
}

static void
raise_to(uint8_t *reg, uint8_t value)
{
	if (*reg < value)
		*reg = value;
}

bool
hll_merge_into(HllRegisters *registers, Slice s)
{
	size_t index = 0;

	if (hll_is_dense(s)) {
		for (; index < HLL_REGISTERS; index++)
			raise_to(&registers->value[index], dense_get(s.data, index));
		return true;
	}
	for (size_t at = HEADER_SIZE; at < s.len;) {
		Run run = run_at(s, at);

		if (run.bytes == 0 || run.registers > HLL_REGISTERS - index)
			return false;
		for (size_t i = 0; run.value > 0 && i < run.registers; i++)
			raise_to(&registers->value[index + i], run.value);
		index += run.registers;
		at += run.bytes;
	}
	return index == HLL_REGISTERS;
}

/* Returns the estimator's correction for registers that are 0. `share` is their fraction of all, and is below 1. */
static double
sigma(double share)
{
	double sum = share, weight = 1, before;

	do {
		before = sum;
		share *= share;
		sum += share * weight;
		weight *= 2;
	} while (sum > before);
	return sum;
}

/* Returns the estimator's correction for registers that are full. `share` is the fraction of those that are not. */
static double
tau(double share)
{
	double sum = 1 - share, weight = 1, before;

	if (share <= 0 || share >= 1)
		return 0;
	do {
		before = sum;
		share = sqrt(share);
		weight /= 2;
		sum -= (1 - share) * (1 - share) * weight;
	} while (sum < before);
	return sum / 3;
}

uint64_t
hll_estimate(const HllRegisters *registers)
{
	const double all = HLL_REGISTERS, alpha = 0.721347520444481703680; /* 1 / (2 ln 2) */
	int with_value[REGISTER_MAX + 1] = { 0 };
	double sum, estimate;

	for (size_t i = 0; i < HLL_REGISTERS; i++)
		with_value[registers->value[i]]++;
	if (with_value[0] == HLL_REGISTERS)
		return 0;
	sum = all * tau((all - with_value[RANK_BITS + 1]) / all);
	for (int value = RANK_BITS; value > 0; value--)
		sum = (sum + with_value[value]) / 2;
	sum += all * sigma(with_value[0] / all);
	estimate = sum > 0 ? round(alpha * all * all / sum) : INFINITY;
	return estimate < (double) INT64_MAX ? (uint64_t) estimate : INT64_MAX;
}

bool
hll_count(Slice s, uint64_t *estimate)
{
	HllRegisters registers;

	*estimate = get_u64(s.data + ESTIMATE_AT);
	if ((*estimate & ESTIMATE_INVALID) == 0)
		return true;
	memset(&registers, 0, sizeof registers);
	if (!hll_merge_into(&registers, s))
		return false;
	*estimate = hll_estimate(&registers);
	return true;
}

/* ---- changing */

Status
hll_begin(Hll *h, Slice s, size_t sparse_max)
{
	static const uint8_t empty[] = { 'H', 'Y', 'L', 'L', FORM_SPARSE, [HEADER_SIZE] = 0x7f, 0xff };
	/* Runs are only split, and each has at least one register. So they grow by less than this. */
	const size_t growth = 2 * (size_t) HLL_REGISTERS + SPLIT_BYTES_MAX;

	*h = (Hll){ .sparse_max = sparse_max };
	KV_TRY(buf_reserve(&h->bytes, s.len + sizeof empty + growth));
	KV_TRY(buf_append_slice(&h->bytes, s.len > 0 ? s : slice_of(empty, sizeof empty)));
	put_u64(h->bytes.data + ESTIMATE_AT, get_u64(h->bytes.data + ESTIMATE_AT) | ESTIMATE_INVALID);
	return ST_OK;
}

bool
hll_make_dense(Hll *h)
{
	HllRegisters registers = { { 0 } };
	bool changed = h->changed;

	if (hll_is_dense(slice_buf(&h->bytes)))
		return true;
	if (!hll_merge_into(&registers, slice_buf(&h->bytes)))
		return false;
	h->bytes.len = DENSE_SIZE;
	h->bytes.data[FORM_AT] = FORM_DENSE;
	memset(h->bytes.data + HEADER_SIZE, 0, DENSE_SIZE - HEADER_SIZE);
	for (size_t i = 0; i < HLL_REGISTERS; i++)
		dense_raise(h, i, registers.value[i]);
	h->changed = changed;
	return true;
}

static bool
raise_register(Hll *h, size_t index, uint8_t value)
{
	if (!hll_is_dense(slice_buf(&h->bytes))) {
		Raised raised = sparse_raise(h, index, value);

		if (raised != RAISED_NEEDS_DENSE)
			return raised == RAISED;
		if (!hll_make_dense(h))
			return false;
	}
	dense_raise(h, index, value);
	return true;
}

static uint8_t
rank_of(uint64_t hash)
{
	uint8_t rank = 1;

	for (uint64_t bits = hash >> INDEX_BITS; rank <= RANK_BITS && (bits & 1) == 0; bits >>= 1)
		rank++;
	return rank;
}

bool
hll_add(Hll *h, Slice element)
{
	uint64_t hash = hash_of(element);

	return raise_register(h, hash % HLL_REGISTERS, rank_of(hash));
}

bool
hll_is_patchable(Slice header, size_t length)
{
	return length == DENSE_SIZE && header.len == HEADER_SIZE && memcmp(header.data, "HYLL", 4) == 0 &&
		   header.data[FORM_AT] == FORM_DENSE && (get_u64(header.data + ESTIMATE_AT) & ESTIMATE_INVALID) != 0;
}

HllRegister
hll_register_of(Slice element)
{
	uint64_t hash = hash_of(element);
	size_t bit = hash % HLL_REGISTERS * REGISTER_BITS;

	return (HllRegister){ .at = HEADER_SIZE + bit / 8, .shift = bit % 8, .rank = rank_of(hash) };
}

bool
hll_raise_at(const HllRegister *reg, uint8_t bytes[2])
{
	unsigned both = get_u16(bytes), old = both >> reg->shift & REGISTER_MAX;

	if (old >= reg->rank)
		return false;
	put_u16(bytes, (uint16_t) (both ^ (old ^ reg->rank) << reg->shift));
	return true;
}

bool
hll_add_registers(Hll *h, const HllRegisters *registers)
{
	for (size_t i = 0; i < HLL_REGISTERS; i++)
		if (registers->value[i] > 0 && !raise_register(h, i, registers->value[i]))
			return false;
	return true;
}
