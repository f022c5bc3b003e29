/*
 * key_use.c - a table of times by the hash of a key (backend/key_use.h). Any backend writes any field, without a lock.
 */
#include "backend/key_use.h"

#include "backend/rights.h"
#include "common/hash.h"
#include "common/process_local.h"
#include "port/clock.h"
#include "storage/wal.h"

#define SLOTS (1 << 18)

/* Times are seconds of clock_mono_ns(). */
typedef struct UseTable {
	_Alignas(64) _Atomic bool is_noted;
	_Alignas(64) _Atomic bool was_asked;
	_Atomic uint32_t unasked; /* accesses that were noted before that */
	_Atomic uint64_t era;     /* present_era() as last seen; 0: accesses are missing */
	_Atomic uint32_t since;   /* all accesses from then on are in the table */
	_Atomic uint32_t last[SLOTS];
} UseTable;

static UseTable *table;
static _Atomic bool never; /* for programs that only test operations */
_Atomic bool *key_use_is_noted = &never;
static PROCESS_LOCAL bool ignoring;

size_t
key_use_shmem_size(void)
{
	return sizeof *table;
}

/* The times of an earlier life of this memory are below `since`, so they stay. */
Status
key_use_shmem_init(void *mem)
{
	table = memset(mem, 0, offsetof(UseTable, last));
	key_use_is_noted = &table->is_noted;
	atomic_store(key_use_is_noted, true);
	return ST_OK;
}

/* It changes when this node gets keys that another node has served: as a new leader, or from another shard. */
static uint64_t
present_era(void)
{
	return hash_mix(shard_number() != 0 ? judged_number() : 0) << 32 | (uint64_t) wal_generation() << 1 | 1;
}

static uint32_t
now_in_era(void)
{
	uint32_t now = (uint32_t) (clock_mono_ns() / SECOND_NS);
	uint64_t era = present_era();

	if (atomic_load(&table->era) != era) {
		atomic_store(&table->since, now);
		atomic_store(&table->era, era);
	}
	return now;
}

static _Atomic uint32_t *
slot_of(Slice key)
{
	return &table->last[hash64(key.data, key.len, 0) % SLOTS];
}

void
key_use_note(Slice key)
{
	_Atomic uint32_t *last = slot_of(key);
	uint32_t now = now_in_era();

	if (!ignoring && key.len > 0 && !is_twin_space(key.data[0]) &&
		atomic_load_explicit(last, memory_order_relaxed) != now)
		atomic_store_explicit(last, now, memory_order_relaxed);
	if (!atomic_load(&table->was_asked) && atomic_fetch_add(&table->unasked, 1) >= KEY_USE_UNASKED)
		atomic_store(key_use_is_noted, false);
}

bool
key_use_ignore(bool ignore)
{
	bool before = ignoring;

	ignoring = ignore;
	return before;
}

uint32_t
key_use_idle_seconds(Slice key)
{
	uint32_t now, last, since;

	atomic_store(&table->was_asked, true);
	if (!atomic_load(key_use_is_noted)) {
		atomic_store(&table->era, 0);
		atomic_store(key_use_is_noted, true);
	}
	now = now_in_era();
	last = atomic_load(slot_of(key));
	since = atomic_load(&table->since);
	last = last > since ? last : since;
	return now > last ? now - last : 0;
}
