/*
 * key_use.c - since when the table of uses has all accesses (backend/key_use.h). Any backend writes any field.
 */
#include "backend/key_use.h"

#include "backend/rights.h"
#include "common/hash.h"
#include "common/process_local.h"
#include "port/clock.h"
#include "storage/wal.h"
#include "storage/use_table.h"

/* Times are seconds of clock_mono_ns(). */
typedef struct Noting {
	_Alignas(64) _Atomic bool is_noted;
	_Alignas(64) _Atomic bool was_asked;
	_Atomic uint32_t unasked; /* accesses that were noted before that */
	_Atomic uint64_t era;     /* present_era() as last seen; 0: accesses are missing */
	_Atomic uint32_t since;   /* all accesses from then on are in the table */
} Noting;

static Noting *table;
static _Atomic bool never; /* for programs that only test operations */
_Atomic bool *key_use_is_noted = &never;
static PROCESS_LOCAL bool ignoring;

size_t
key_use_shmem_size(void)
{
	return sizeof *table + use_table_shmem_size();
}

Status
key_use_shmem_init(void *mem)
{
	table = memset(mem, 0, sizeof *table);
	key_use_is_noted = &table->is_noted;
	atomic_store(key_use_is_noted, true);
	return use_table_shmem_init(table + 1);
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

void
key_use_note(Slice key)
{
	uint32_t now = now_in_era();

	if (!ignoring && key.len > 0 && !is_twin_space(key.data[0]))
		use_table_touch(key, now);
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
	uint32_t now, idle, since;

	atomic_store(&table->was_asked, true);
	if (!atomic_load(key_use_is_noted)) {
		atomic_store(&table->era, 0);
		atomic_store(key_use_is_noted, true);
	}
	now = now_in_era();
	idle = use_table_idle(key, now);
	since = atomic_load(&table->since);
	if (now <= since)
		return 0;
	return idle < now - since ? idle : now - since;
}
