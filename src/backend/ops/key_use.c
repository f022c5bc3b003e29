/*
 * key_use.c - records accesses to keys, and tells for how long a key has been idle (backend/key_use.h).
 *
 * OBJECT IDLETIME and the eviction from caches need that time. A read must not cost a log write, so accesses are only
 * noted in a table in this node's shared memory, which any backend writes. But a node that becomes the leader, or gets
 * keys from another shard, has not seen the earlier accesses, and busy keys would look idle there. So this file
 * remembers since when the table is complete, and reports no idle time that reaches back further.
 */
#include "backend/key_use.h"

#include "backend/permissions.h"
#include "common/hash.h"
#include "common/process_local.h"
#include "ipc/fresh_memory.h"
#include "port/clock.h"
#include "storage/use_report.h"
#include "storage/wal.h"
#include "storage/use_table.h"

/* Since when this node's table of key accesses is complete. Any backend writes it. Times are monotonic seconds. */
typedef struct UseTracking {
	/* The last value of present_era() that a backend has seen. */
	_Alignas(64) _Atomic uint64_t era;
	/* All accesses from this time on are in the table. */
	_Atomic uint32_t since;
} UseTracking;

/* Points into shared memory. It is NULL in programs that only test operations. */
static UseTracking *table;
static PROCESS_LOCAL bool ignoring;

size_t
key_use_shmem_size(void)
{
	return sizeof *table + use_table_shmem_size() + use_report_shmem_size();
}

Status
key_use_shmem_init(void *mem)
{
	table = fresh_memory_clear(mem, sizeof *table);
	use_report_shmem_init((uint8_t *) (table + 1) + use_table_shmem_size());
	return use_table_shmem_init(table + 1);
}

/*
 * Returns a number that changes when this node gets keys that another node has served: as a new leader, or from another
 * shard.
 */
static uint64_t
present_era(void)
{
	return hash_mix(shard_number() != 0 ? access_epoch() : 0) << 32 | (uint64_t) wal_generation() << 1 | 1;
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
key_use_record_many(const Slice *keys, int n)
{
	if (table != NULL && !ignoring)
		use_table_touch(keys, n, now_in_era(), follower_serves(&my_client->follower));
}

void
key_use_record(Slice key)
{
	if (key.len > 0 && !is_parts_keyspace(key.data[0]))
		key_use_record_many(&key, 1);
}

void
key_use_take_report(Slice uses)
{
	uint32_t now = now_in_era();

	if (!use_report_apply(uses, now))
		atomic_store(&table->since, now);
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
	uint32_t now = now_in_era(), idle = use_table_idle(key, now), since = atomic_load(&table->since);

	if (now <= since)
		return 0;
	return idle < now - since ? idle : now - since;
}
