/*
 * queue_test.h - what the tests of dead keys share: many numbered keys, and the cost of finding the first one.
 */
#ifndef QUEUE_TEST_H
#define QUEUE_TEST_H

#include "engine_test.h"

#define NO_KEY UINT32_MAX
#define RECORD_KEYS 1000

typedef struct ChildTest {
	void (*body)(void);
} ChildTest;

static inline void
run_child_test(void **state)
{
	run_child(((const ChildTest *) *state)->body);
}

#define IN_CHILD(name, body)                                                                                 \
	{                                                                                                        \
		name, run_child_test, engine_test_setup, engine_test_teardown, &(ChildTest)                          \
		{                                                                                                    \
			body                                                                                             \
		}                                                                                                    \
	}

/* One operation for each key of [from, to). A memtable that becomes full is flushed. ttl_ms 0: none. */
static inline void
write_values(OpKind kind, uint32_t from, uint32_t to, uint64_t ttl_ms, Slice value)
{
	Op op = { .kind = kind, .flags = ttl_ms != 0 ? OP_TTL : 0, .ttl_ms = ttl_ms, .value = value };
	uint64_t version;
	uint8_t key[5];

	while (from < to) {
		Buf body = { 0 };
		MemSlot frozen;
		uint32_t n = 0;

		for (; from < to && n < RECORD_KEYS; n++) {
			op.key = number_key(from++, key);
			MUST(op_encode(&body, &op));
		}
		MUST(kvstore_write(wal_generation(), &body, n, ACK_QUORUM, 1000, false, &version));
		buf_free(&body);
		if (superversion_oldest_frozen(&frozen))
			run_compactor();
	}
}

static inline void
write_keys(OpKind kind, uint32_t from, uint32_t to, uint64_t ttl_ms)
{
	write_values(kind, from, to, ttl_ms, kind == OP_PUT ? slice_str("sixteen bytes...") : slice_of(NULL, 0));
}

static inline uint32_t
key_number(Slice key)
{
	return (uint32_t) key.data[1] << 24 | (uint32_t) key.data[2] << 16 | (uint32_t) key.data[3] << 8 |
		   key.data[4];
}

/* The first live key in this snapshot, or the last one; page by page, as a client reads. */
static inline uint32_t
first_key(Lsn at, bool reverse)
{
	uint32_t from = 0, to = NO_KEY, found = NO_KEY;
	Status st;

	do {
		uint8_t start[5], end[5];
		Snapshot s;
		Scan *scan;
		Entry e;

		MUST(kvstore_begin_read_at(&s, 0, at));
		MUST(
			kvstore_scan_open(&s, number_key(from, start), number_key(to, end), false, reverse, true, &scan));
		scan_bound(scan, SCAN_KEYS_MAX, UINT32_MAX);
		st = kvstore_scan_next(scan, &e);
		if (st == ST_OK)
			found = key_number(e.key);
		else if (st == ST_BUSY)
			*(reverse ? &to : &from) = key_number(kvstore_scan_last(scan)) + !reverse;
		kvstore_scan_close(scan);
		kvstore_end_read();
	} while (st == ST_BUSY);
	CHECK(st == ST_OK || st == ST_NOT_FOUND);
	return found;
}

/* The dead keys that a scan steps over until it finds its first key, which has to be this one. */
static inline uint64_t
steps_to(uint32_t key, bool reverse)
{
	uint64_t before = figure("scan.dead_keys");

	CHECK(first_key(kvstore_applied(), reverse) == key);
	return figure("scan.dead_keys") - before;
}

/* A client's scan of some of the first `keys` keys gives the same entries as a scan that steps over all dead ones. */
static inline void
compare_scans(Snapshot *s, uint32_t keys, Prng *rng)
{
	uint8_t from[5], to[5];
	uint32_t first = prng_below(rng, 2) ? 0 : (uint32_t) prng_below(rng, keys);
	Slice start = number_key(first, from);
	Slice end = number_key(prng_below(rng, 2) ? keys : first + (uint32_t) prng_below(rng, keys), to);
	bool reverse = prng_below(rng, 2);
	uint64_t limit = prng_below(rng, 2) ? 1 : keys;
	Scan *scan[2];
	Entry e[2];
	Status st = ST_OK;

	for (int i = 0; i < 2; i++) {
		MUST(kvstore_scan_open(s, start, end, false, reverse, i == 0, &scan[i]));
		scan_bound(scan[i], SCAN_KEYS_MAX, UINT32_MAX);
	}
	while (limit-- > 0 && st == ST_OK) {
		st = kvstore_scan_next(scan[0], &e[0]);
		CHECK(kvstore_scan_next(scan[1], &e[1]) == st);
		CHECK(st == ST_NOT_FOUND || (st == ST_OK && slice_eq(e[0].key, e[1].key) &&
									 e[0].version == e[1].version && slice_eq(e[0].value, e[1].value)));
		if (st != ST_OK || prng_below(rng, 50) != 0)
			continue;
		/* What a seek passes over is not part of a run. */
		first = key_number(e[0].key);
		start = number_key(reverse ? first - first % 200 : first + 200, from);
		for (int i = 0; i < 2; i++)
			MUST(kvstore_scan_seek(scan[i], start));
	}
	for (int i = 0; i < 2; i++)
		kvstore_scan_close(scan[i]);
}

#endif
