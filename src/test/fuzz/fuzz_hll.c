/*
 * fuzz_hll.c - any string as a HyperLogLog. One whose runs add up keeps all its registers when elements are added, and
 * when it becomes dense.
 */
#include "../../backend/resp/collections/resp_hll.h"
#include "fuzz.h"

#define SPARSE_MAX 200

static bool
add_numbers(Hll *h, uint32_t first, uint32_t n)
{
	for (uint32_t i = first; i < first + n; i++)
		if (!hll_add(h, slice_of(&i, sizeof i)))
			return false;
	return true;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static HllRegisters registers[2];
	Slice input = slice_of(data, size);
	uint64_t estimate;
	Hll h[2];
	bool is_sound;

	if (!hll_is_one(input))
		return 0;
	memset(registers, 0, sizeof registers);
	is_sound = hll_merge_into(&registers[0], input);
	FUZZ_MUST(hll_begin(&h[0], input, SPARSE_MAX));
	FUZZ_MUST(hll_begin(&h[1], input, SPARSE_MAX));
	FUZZ_CHECK(add_numbers(&h[0], (uint32_t) size, 8) || !is_sound);
	if (is_sound) {
		FUZZ_CHECK(hll_make_dense(&h[1]) && add_numbers(&h[1], (uint32_t) size, 8));
		FUZZ_CHECK(h[0].changed == h[1].changed);
		memset(registers, 0, sizeof registers);
		for (int i = 0; i < 2; i++)
			FUZZ_CHECK(hll_merge_into(&registers[i], slice_buf(&h[i].bytes)));
		FUZZ_CHECK(memcmp(&registers[0], &registers[1], sizeof *registers) == 0);
		FUZZ_CHECK(hll_count(slice_buf(&h[0].bytes), &estimate) && estimate > 0 && estimate <= INT64_MAX);
	}
	buf_free(&h[0].bytes);
	buf_free(&h[1].bytes);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	Hll h;

	FUZZ_MUST(hll_begin(&h, slice_str(""), SPARSE_MAX));
	for (uint32_t n = 1; n <= 256; n *= 4) {
		FUZZ_CHECK(add_numbers(&h, 0, n));
		add(h.bytes.data, h.bytes.len);
	}
	buf_free(&h.bytes);
}
