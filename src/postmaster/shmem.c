/*
 * shmem.c - the shared memory of a node: one mapping, cut up for the rooms.
 *
 * Postmaster only, before it forks the children that use it. Each room says how much it needs and initialises its
 * piece; after a crash all of it is made anew (nobody is attached then), so no room ever cleans up. Until then a piece
 * may hold anything: each room clears what has to be zero, and only that. So gigabytes of cache make no restart longer.
 */
#include <stdlib.h>

#include "backend/key_count.h"
#include "backend/last_hour.h"
#include "common/config.h"
#include "common/kv_assert.h"
#include "backend/backend.h"
#include "backend/conflict_queue.h"
#include "backend/login.h"
#include "backend/pool.h"
#include "backend/key_use.h"
#include "backend/audit_file.h"
#include "backend/refusals.h"
#include "backend/reported.h"
#include "backend/resp.h"
#include "ipc/delegate.h"
#include "ipc/epoch.h"
#include "ipc/fresh_memory.h"
#include "ipc/latency.h"
#include "ipc/logclock.h"
#include "ipc/lwlock.h"
#include "ipc/move_progress.h"
#include "ipc/shard_trouble.h"
#include "ipc/nodestate.h"
#include "ipc/peer_times.h"
#include "ipc/resources.h"
#include "ipc/scaled_bound.h"
#include "ipc/shortcut.h"
#include "ipc/stop_point.h"
#include "postmaster_internal.h"
#include "replication/check.h"
#include "replication/fetch.h"
#include "replication/replstate.h"
#include "storage/kvstore.h"
#include "storage/apart.h"
#include "storage/joined.h"

static void *mapping;
static size_t mapping_bytes;
static uint64_t limit; /* most it could have had */
static const Control *init_control;

int
shmem_first_reserved(void)
{
	return PROC_AUX_COUNT + (int) config.max_backends + pool_backends_most() + SLOTS_SPARE;
}

int
shmem_slots(void)
{
	int reserved = (int) config.reserved_connections;

	return shmem_first_reserved() + (reserved > 0 ? reserved + SLOTS_SPARE_RESERVED : 0);
}

static size_t
procslot_size(void)
{
	return procslot_shmem_size(shmem_slots());
}

static size_t
backend_size(void)
{
	return backend_shmem_size(shmem_slots());
}

static Status
procslot_make(void *mem)
{
	procslot_shmem_init(mem, shmem_slots());
	return ST_OK;
}

static Status
lwlock_make(void *mem)
{
	lwlock_shmem_init(mem);
	return ST_OK;
}

static Status
epoch_make(void *mem)
{
	epoch_shmem_init(mem);
	return ST_OK;
}

static Status
nodestate_make(void *mem)
{
	nodestate_shmem_init(mem);
	return ST_OK;
}

static Status
resources_make(void *mem)
{
	resources_shmem_init(mem);
	return ST_OK;
}

static Status
peer_times_make(void *mem)
{
	peer_times_shmem_init(mem);
	return ST_OK;
}

static Status
latency_make(void *mem)
{
	latency_shmem_init(mem);
	return ST_OK;
}

static Status
logclock_make(void *mem)
{
	logclock_shmem_init(mem);
	return ST_OK;
}

static size_t
delegate_size(void)
{
	return delegate_shmem_size(shmem_slots());
}

static Status
delegate_make(void *mem)
{
	return delegate_shmem_init(mem, shmem_slots());
}

static size_t
shortcut_size(void)
{
	return shortcut_shmem_size(shmem_slots());
}

static Status
shortcut_make(void *mem)
{
	scaled_bounds_from_environment();
	stop_point_dir = getenv("KVD_TEST_STOP_POINTS");
	return shortcut_shmem_init(mem, shmem_slots());
}

static Status
backend_make(void *mem)
{
	backend_shmem_init(mem, shmem_slots());
	return ST_OK;
}

static size_t
login_size(void)
{
	return login_shmem_size(shmem_slots());
}

static Status
login_make(void *mem)
{
	return login_shmem_init(mem, shmem_slots());
}

static size_t
replstate_size(void)
{
	return replstate_shmem_size(shmem_slots());
}

static Status
replstate_make(void *mem)
{
	replstate_shmem_init(mem, shmem_slots());
	return ST_OK;
}

static Status
fetch_make(void *mem)
{
	fetch_shmem_init(mem);
	return ST_OK;
}

static Status
check_make(void *mem)
{
	check_shmem_init(mem);
	return ST_OK;
}

static Status
apart_make(void *mem)
{
	apart_shmem_init(mem);
	return ST_OK;
}

static Status
joined_make(void *mem)
{
	joined_shmem_init(mem);
	return ST_OK;
}

static Status
move_progress_make(void *mem)
{
	move_progress_shmem_init(mem);
	return ST_OK;
}

static Status
shard_trouble_make(void *mem)
{
	shard_trouble_shmem_init(mem);
	return ST_OK;
}

static size_t
kvstore_size(void)
{
	return kvstore_shmem_size(shmem_slots());
}

static Status
kvstore_make(void *mem)
{
	return kvstore_shmem_init(mem, init_control);
}

static size_t
roster_size(void)
{
	return resp_roster_shmem_size(shmem_slots());
}

static Status
roster_make(void *mem)
{
	resp_roster_shmem_init(mem, shmem_slots());
	return ST_OK;
}

static size_t
pubsub_size(void)
{
	return resp_pubsub_shmem_size(shmem_slots());
}

static Status
pubsub_make(void *mem)
{
	resp_pubsub_shmem_init(mem, shmem_slots());
	return ST_OK;
}

static size_t
pool_size(void)
{
	return pool_shmem_size(shmem_slots());
}

static Status
pool_init(void *mem)
{
	return pool_shmem_init(mem, shmem_slots());
}

/* Storage is last: it may take locks while it initialises, and pages.c prepares nothing behind its block cache. */
static const struct {
	size_t (*size)(void);
	Status (*make)(void *mem);
} pieces[] = {
	{ procslot_size, procslot_make },
	{ lwlock_shmem_size, lwlock_make },
	{ epoch_shmem_size, epoch_make },
	{ nodestate_shmem_size, nodestate_make },
	{ logclock_shmem_size, logclock_make },
	{ latency_shmem_size, latency_make },
	{ resources_shmem_size, resources_make },
	{ peer_times_shmem_size, peer_times_make },
	{ delegate_size, delegate_make },
	{ shortcut_size, shortcut_make },
	{ backend_size, backend_make },
	{ pool_size, pool_init },
	{ conflict_queue_shmem_size, conflict_queue_shmem_init },
	{ login_size, login_make },
	{ refusals_shmem_size, refusals_shmem_init },
	{ audit_file_shmem_size, audit_file_shmem_init },
	{ reported_shmem_size, reported_shmem_init },
	{ resp_shmem_size, resp_shmem_init },
	{ resp_digests_shmem_size, resp_digests_shmem_init },
	{ resp_pause_shmem_size, resp_pause_shmem_init },
	{ key_count_shmem_size, key_count_shmem_init },
	{ last_hour_shmem_size, last_hour_shmem_init },
	{ key_use_shmem_size, key_use_shmem_init },
	{ roster_size, roster_make },
	{ pubsub_size, pubsub_make },
	{ replstate_size, replstate_make },
	{ fetch_shmem_size, fetch_make },
	{ check_shmem_size, check_make },
	{ move_progress_shmem_size, move_progress_make },
	{ shard_trouble_shmem_size, shard_trouble_make },
	{ apart_shmem_size, apart_make },
	{ joined_shmem_size, joined_make },
	{ kvstore_size, kvstore_make },
};
#define PIECES (sizeof pieces / sizeof *pieces)
#define PIECE_ALIGN 4096 /* no two rooms share a page: cheap, and keeps their cache lines apart */

static size_t
piece_room(size_t i)
{
	return (pieces[i].size() + PIECE_ALIGN - 1) & ~(size_t) (PIECE_ALIGN - 1);
}

static Status
map_all(void)
{
	const char *what;
	Status st;

	for (size_t i = 0; i < PIECES; i++)
		mapping_bytes += piece_room(i);
	mapping_bytes = pages_round(mapping_bytes);
	limit = memory_limit(&what); /* before it is taken */
	KV_TRY(memory_check(mapping_bytes));
	memory_explain(mapping_bytes);
	st = pages_map(mapping_bytes, &mapping);
	return st == ST_OK || st == ST_BAD_SETTING ? st : memory_failed(st, mapping_bytes);
}

static Status
make_pieces(const Control *control)
{
	size_t at = 0;

	init_control = control;
	for (size_t i = 0; i < PIECES; i++) {
		KV_TRY(pieces[i].make((char *) mapping + at));
		at += piece_room(i);
	}
	fresh_memory_set(false);
	/* Sizes were asked for before the first piece was made, and are the same now. */
	KV_ASSERT(pages_round(at) == mapping_bytes);
	return ST_OK;
}

/* The system provides a page only when it is first written, and a gateway never writes most of them. */
Status
shmem_create_private(const Control *control)
{
	static char *block;

	for (size_t i = 0; i < PIECES; i++)
		mapping_bytes += piece_room(i);
	mapping_bytes = pages_round(mapping_bytes);
	block = calloc(1, mapping_bytes + PIECE_ALIGN);
	if (block == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "cannot reserve %zu MB of addresses", mapping_bytes >> 20);
	mapping = block + (PIECE_ALIGN - (uintptr_t) block % PIECE_ALIGN);
	fresh_memory_set(true);
	return make_pieces(control);
}

Status
shmem_create(const Control *control)
{
	fresh_memory_set(mapping == NULL);
	if (mapping == NULL) /* else it is used again: many times as fast as a new one, and cannot fail */
		KV_TRY(map_all());
	KV_TRY(make_pieces(control));
	nodestate()->memory_mapped = mapping_bytes;
	nodestate()->memory_limit = limit;
	pages_begin();
	memory_log(mapping_bytes, atomic_load(&nodestate()->memory_large));
	return ST_OK;
}
