/*
 * hot_keys.c - the sample of accesses to keys (backend/hot_keys.h).
 *
 * Operators want to know which keys are used most, and a counter for every key would be too large. So sampled accesses
 * are counted in a set-associative table of fixed size, in shared memory.
 *
 * A key has a set of WAYS entries, by its hash. If it is in none of them, it replaces the coldest. So rare keys replace
 * each other, and hot ones stay. Any backend writes any field, without a lock. A race loses a count at most, and a
 * reader leaves out a key whose bytes do not match their checksum.
 */
#include "backend/hot_keys.h"

#include <limits.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "backend/key.h"
#include "backend/permissions.h"
#include "common/coding.h"
#include "common/hash.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "port/clock.h"
#include "storage/kvstore.h"

#define WAYS 4
#define SETS (HOT_KEYS_MAX / WAYS)
/* Accesses are counted by period. The present period and the five before it are "the last minute". */
#define PERIOD_SECONDS 10
#define PERIODS 6
/* A client takes about this many samples a second, until the gap between them has reached HOT_KEYS_GAP. */
#define SAMPLES_PER_SECOND 32
/* A tally is one word, with a count in this many lower bits, and the count's period above them. */
#define COUNT_BITS 36
/* A follower reports a key after this many reads, and at most once in REPORT_NS. So rare keys cause no traffic. */
#define REPORT_READS 16
#define REPORT_NS SECOND_NS
#define REPORT_HEAD 17

typedef struct SampledKey {
	uint64_t hash;
	uint32_t whole_len;
	uint8_t keyspace;
	Slice kept;
} SampledKey;

typedef struct HotEntry {
	/* The hash of the internal key, or 0 if the entry is free. */
	_Atomic uint64_t hash;
	/* A count of all accesses to the key, which is halved with each period. */
	_Atomic uint64_t heat;
	/* The key's reads ([0]) and writes ([1]) in each period. */
	_Atomic uint64_t tally[2][PERIODS];
	/* Reads served as a follower, and not yet reported to the leader. */
	_Atomic uint64_t unreported;
} HotEntry;

typedef struct HotName {
	/* The value of name_checksum() for this name, by which a reader detects a torn one. */
	uint64_t checksum;
	uint32_t whole_len;
	uint8_t keyspace;
	uint8_t bytes[HOT_KEY_BYTES];
} HotName;

typedef struct HotTable {
	_Alignas(64) HotEntry entry[HOT_KEYS_MAX];
	HotName name[HOT_KEYS_MAX];
	/* When reports to the leader are due, or 0 if none waits. */
	_Atomic uint64_t report_ns;
} HotTable;

/* The table in shared memory, or NULL in programs that only test operations. */
static HotTable *table;

size_t
hot_keys_shmem_size(void)
{
	return sizeof *table;
}

void
hot_keys_shmem_init(void *mem)
{
	table = memset(mem, 0, sizeof *table);
}

/* ---- tallies */

static uint64_t
period_at(uint64_t now_ns)
{
	/* PERIODS is added so that period 0 is long ago. */
	return now_ns / (PERIOD_SECONDS * SECOND_NS) + PERIODS;
}

static uint64_t
count_of(uint64_t tally)
{
	return tally & ((UINT64_C(1) << COUNT_BITS) - 1);
}

/* Returns how many periods old a tally is. Another process may be in the next period already, which counts as age 0. */
static uint64_t
age_of(uint64_t tally, uint64_t period)
{
	return period > tally >> COUNT_BITS ? period - (tally >> COUNT_BITS) : 0;
}

static uint64_t
heat_of(const HotEntry *e, uint64_t period)
{
	uint64_t heat = atomic_load_explicit(&e->heat, memory_order_relaxed), age = age_of(heat, period);

	return age < PERIODS ? count_of(heat) >> age : 0;
}

static uint64_t
last_minute(const HotEntry *e, bool written, uint64_t period)
{
	uint64_t sum = 0;

	for (int i = 0; i < PERIODS; i++) {
		uint64_t tally = atomic_load_explicit(&e->tally[written][i], memory_order_relaxed);

		sum += age_of(tally, period) < PERIODS ? count_of(tally) : 0;
	}
	return sum;
}

/* ---- the table */

static uint64_t
hash_of(Slice key)
{
	return hash64(key.data, key.len, 0) | 1;
}

static HotEntry *
set_of(uint64_t hash)
{
	return &table->entry[(hash >> 32) % SETS * WAYS];
}

static HotEntry *
find_entry(uint64_t hash)
{
	HotEntry *set = set_of(hash);

	for (int i = 0; i < WAYS; i++)
		if (atomic_load_explicit(&set[i].hash, memory_order_relaxed) == hash)
			return &set[i];
	return NULL;
}

static size_t
kept_len(size_t whole_len)
{
	return whole_len < HOT_KEY_BYTES ? whole_len : HOT_KEY_BYTES;
}

static uint64_t
name_checksum(const SampledKey *k)
{
	return hash64(k->kept.data, k->kept.len, k->hash ^ ((uint64_t) k->whole_len << 8 | k->keyspace));
}

static void
write_name(const HotEntry *e, const SampledKey *k)
{
	HotName *name = &table->name[e - table->entry];

	name->keyspace = k->keyspace;
	name->whole_len = k->whole_len;
	memcpy(name->bytes, k->kept.data, k->kept.len);
	name->checksum = name_checksum(k);
}

/* Reads the entry's key into *k, with its bytes copied to `bytes`. Returns false if a writer has torn it. */
static bool
read_name(const HotEntry *e, uint64_t hash, uint8_t bytes[HOT_KEY_BYTES], SampledKey *k)
{
	const HotName *name = &table->name[e - table->entry];

	*k = (SampledKey){ .hash = hash, .whole_len = name->whole_len, .keyspace = name->keyspace };
	memcpy(bytes, name->bytes, kept_len(k->whole_len));
	k->kept = slice_of(bytes, kept_len(k->whole_len));
	return name->checksum == name_checksum(k) && atomic_load(&e->hash) == hash;
}

static HotEntry *
replace_coldest(uint64_t hash, uint64_t period)
{
	HotEntry *set = set_of(hash), *coldest = set;
	uint64_t least = heat_of(set, period);

	for (int i = 1; i < WAYS; i++) {
		uint64_t heat = heat_of(&set[i], period);

		if (heat < least) {
			least = heat;
			coldest = &set[i];
		}
	}
	atomic_store(&coldest->hash, hash);
	atomic_store_explicit(&coldest->unreported, 0, memory_order_relaxed);
	atomic_store_explicit(&coldest->heat, 0, memory_order_relaxed);
	for (int i = 0; i < PERIODS; i++) {
		atomic_store_explicit(&coldest->tally[0][i], 0, memory_order_relaxed);
		atomic_store_explicit(&coldest->tally[1][i], 0, memory_order_relaxed);
	}
	return coldest;
}

static HotEntry *
add_heat(HotEntry *found, uint64_t hash, uint64_t n, uint64_t period)
{
	HotEntry *e = found != NULL ? found : replace_coldest(hash, period);

	atomic_store_explicit(&e->heat, period << COUNT_BITS | (heat_of(e, period) + n), memory_order_relaxed);
	return e;
}

static void
add_to_tally(HotEntry *e, const SampledKey *k, bool written, uint64_t counted, uint64_t period)
{
	_Atomic uint64_t *tally = &e->tally[written][period % PERIODS];

	if (age_of(atomic_load(tally), period) == 0) {
		atomic_fetch_add(tally, counted);
	} else {
		atomic_store(tally, period << COUNT_BITS | counted);
		/* Write the name again in each period, so that a torn name does not stay torn. */
		write_name(e, k);
	}
}

/*
 * Adds a sampled access to the table of hot keys. A sample stands for n accesses, but the first sample of a key proves
 * only one. Otherwise rare keys would look hot.
 */
static void
add_sample(Slice key, bool written, uint64_t n, uint64_t now_ns)
{
	Slice given = op_key_given(key);
	const SampledKey k = { hash_of(key), (uint32_t) given.len, key.data[0],
						   slice_of(given.data, kept_len(given.len)) };
	HotEntry *e = find_entry(k.hash);
	uint64_t period = period_at(now_ns), counted = e != NULL && heat_of(e, period) > 0 ? n : 1;

	e = add_heat(e, k.hash, n, period);
	add_to_tally(e, &k, written, counted, period);
	if (follower_serves(&my_client->follower) &&
		atomic_fetch_add(&e->unreported, counted) + counted >= REPORT_READS &&
		atomic_load(&table->report_ns) == 0)
		atomic_store(&table->report_ns, now_ns + REPORT_NS);
}

/* ---- reports to the leader */

uint64_t
hot_report_due_ns(void)
{
	uint64_t due_ns = table != NULL ? atomic_load(&table->report_ns) : 0;

	return due_ns != 0 ? due_ns : UINT64_MAX;
}

void
hot_report_take(void (*put)(void *arg, Slice report), void *arg)
{
	uint64_t period = period_at(clock_mono_ns());

	atomic_store(&table->report_ns, 0);
	for (HotEntry *e = table->entry; e < table->entry + HOT_KEYS_MAX; e++) {
		uint8_t report[REPORT_HEAD + HOT_KEY_BYTES];
		SampledKey k;

		if (atomic_load(&e->unreported) < REPORT_READS ||
			!read_name(e, atomic_load(&e->hash), report + REPORT_HEAD, &k))
			continue;
		put_u64(report, k.hash);
		put_u32(report + 8,
				(uint32_t) min_u64(atomic_exchange(&e->unreported, 0), last_minute(e, false, period)));
		put_u32(report + 12, k.whole_len);
		report[16] = k.keyspace;
		put(arg, slice_of(report, REPORT_HEAD + k.kept.len));
	}
}

Status
hot_report_apply(Slice report)
{
	uint64_t period = period_at(clock_mono_ns()), reads;
	SampledKey k;

	if (report.len < REPORT_HEAD || report.len - REPORT_HEAD != kept_len(get_u32(report.data + 12)))
		return status_fail(ST_BAD_REQUEST, "a follower's report of a hot key is malformed");
	k = (SampledKey){ get_u64(report.data), get_u32(report.data + 12), report.data[16],
					  slice_after(report, REPORT_HEAD) };
	reads = get_u32(report.data + 8);
	if (table != NULL)
		add_to_tally(add_heat(find_entry(k.hash), k.hash, reads, period), &k, false, reads, period);
	return ST_OK;
}

/* ---- sampling */

/*
 * Returns how many accesses to skip before the next sample. The gap is random, because a fixed one would always meet
 * the same key of a client that repeats a pattern.
 */
static uint32_t
draw_skipped(uint64_t accesses, uint64_t now_ns)
{
	uint64_t second = now_ns / SECOND_NS, passed = second - my_client->hot_pace.second, mean;

	my_client->hot_pace.recent = (passed < 64 ? my_client->hot_pace.recent >> passed : 0) + accesses;
	my_client->hot_pace.second = second;
	mean = my_client->hot_pace.recent / SAMPLES_PER_SECOND;
	mean = mean < HOT_KEYS_GAP ? mean : HOT_KEYS_GAP;
	return (uint32_t) (hash_mix(now_ns + my_client->hot_pace.recent) % (2 * mean + 1));
}

/*
 * Samples one access, and draws the gap to the next. Empty keys, and those outside clients' databases, are not counted.
 */
static void
sample_access(Slice key, bool written)
{
	uint64_t now = clock_mono_ns(), accesses = (uint64_t) my_client->hot_pace.skipped + 1;

	if (table != NULL && key.len > op_key_before() && key.data[0] >= KEYSPACE_USER &&
		key.data[0] <= KEYSPACE_LAST)
		add_sample(key, written, accesses, now);
	my_client->hot_pace.skipped = draw_skipped(accesses, now);
	my_client->hot_pace.left += (int) my_client->hot_pace.skipped + 1;
}

void
hot_keys_sample(Slice key)
{
	sample_access(key, false);
}

void
hot_keys_sample_op(const Op *op)
{
	bool changes_key =
		op->kind == OP_PUT || op->kind == OP_DELETE || op->kind == OP_INCR || op->kind == OP_TOUCH;

	sample_access(changes_key ? op->key : slice_of(NULL, 0), true);
}

void
hot_keys_sample_many(const Slice *keys, int n)
{
	while (my_client->hot_pace.left < 0)
		sample_access(keys[n + my_client->hot_pace.left], false);
}

int
hot_keys_pause(void)
{
	int left = my_client->hot_pace.left;

	my_client->hot_pace.left = INT_MAX;
	return left;
}

void
hot_keys_resume(int left)
{
	my_client->hot_pace.left = left;
}

/* ---- readers */

uint64_t
hot_keys_accesses(Slice key)
{
	const HotEntry *e = find_entry(hash_of(key));
	uint64_t period = period_at(clock_mono_ns());

	return e != NULL ? last_minute(e, false, period) + last_minute(e, true, period) : 0;
}

/* Reads entry i of the table into *out. Returns false if it has no key that was used in the last minute. */
static bool
read_entry(size_t i, uint64_t period, HotKey *out)
{
	const HotEntry *e = &table->entry[i];
	uint64_t hash = atomic_load(&e->hash);
	SampledKey k;

	out->reads = last_minute(e, false, period);
	out->writes = last_minute(e, true, period);
	if (out->reads + out->writes == 0 || !read_name(e, hash, out->key, &k))
		return false;
	out->database = k.keyspace - KEYSPACE_USER;
	out->len = k.kept.len;
	return true;
}

static int
hottest_first(const void *a, const void *b)
{
	const HotKey *x = a, *y = b;

	if (x->reads + x->writes != y->reads + y->writes)
		return x->reads + x->writes > y->reads + y->writes ? -1 : 1;
	return slice_cmp(slice_of(x->key, x->len), slice_of(y->key, y->len));
}

Status
hot_keys_list(size_t most, HotKeyArray *out)
{
	uint64_t period = period_at(clock_mono_ns());
	HotKey hot;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	KV_TRY(permissions_login_valid());
	permissions_refresh();
	for (size_t i = 0; i < HOT_KEYS_MAX; i++) {
		if (!read_entry(i, period, &hot) ||
			permissions_name(slice_of(hot.key, hot.len), PERM_READ, "this key") != ST_OK)
			continue;
		KV_TRY(buf_append(&out->buf, &hot, sizeof hot));
	}
	hot_keys_keep_hottest(out, most);
	return ST_OK;
}

void
hot_keys_keep_hottest(HotKeyArray *keys, size_t most)
{
	size_t n = ARRAY_COUNT(*keys);

	if (n > 0)
		qsort(keys->buf.data, n, sizeof(HotKey), hottest_first);
	keys->buf.len = (n < most ? n : most) * sizeof(HotKey);
}
