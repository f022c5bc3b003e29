/*
 * shard_stats.c - the metrics of STATS about shards and their moves. Runs in a backend, while no read is open.
 *
 * They let an operator follow the *moves*, which transfer ranges of keys between shards. They come from this shard's
 * own table of ranges, and from the map of all shards with its list of moves (a Coordinator). The map may have hundreds
 * of kilobytes, so one decoding serves all counts of shards and moves.
 */
#include "admin_internal.h"
#include "backend/shards.h"
#include "ipc/move_progress.h"
#include "replication/claim.h"
#include "replication/mapper.h"
#include "storage/shard.h"

/* ---- this shard's ranges, and the map of all shards */
/* Reads the number of shards and the version from the map, and counts its moves. Without a map it changes nothing. */
static Status
read_map(uint64_t *shards, uint64_t *version, uint64_t *running, uint64_t *waiting)
{
	uint64_t stored;
	Coordinator h = { 0 };
	size_t n;
	const CoordinatorMove *m;
	Status st = map_load(&h, &stored);

	m = coordinator_moves(&h, &n);
	for (size_t i = 0; i < n; i++)
		*(m[i].state == COORDINATOR_WAITS ? waiting : running) += 1;
	if (st == ST_OK) {
		*shards = ARRAY_COUNT(h.map.shards);
		*version = h.map.version;
	}
	coordinator_free(&h);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static uint64_t
count_kept(void)
{
	uint64_t number, kept = 0;
	const Ownership *o = shard_table(&number);

	for (uint32_t i = 0; o != NULL && i < o->n; i++)
		kept += range_is_kept(&o->range[i]);
	return kept;
}

/* A ChecklistReport that counts the findings that are problems. */
static void
count_problem(void *count, const ChecklistFinding *f)
{
	*(uint64_t *) count += f->severity == SEVERITY_PROBLEM;
}

Status
shard_metrics_emit(StatsEmit emit, void *arg)
{
	uint64_t number, shards = 1, version = 0, running = 0, waiting = 0, problems = 0;
	const Ownership *o = shard_table(&number);
	MoveProgress p;

	if (o != NULL)
		KV_TRY(read_map(&shards, &version, &running, &waiting));
	move_progress(&p);
	KV_TRY(emit(arg, "shard.count", shards));
	KV_TRY(emit(arg, "shard.id", o != NULL ? o->self : 0));
	KV_TRY(emit(arg, "shard.hashed", o != NULL && o->placement == PLACEMENT_HASHED));
	/* Without this, a node of 0.7 with redis_clients = auto would let FLUSHALL empty only its own shard. */
	KV_TRY(emit(arg, "shard.slots_unread", !shards_are_for_cluster_clients()));
	KV_TRY(emit(arg, CLAIM_CONFIRMED_METRIC, o != NULL && claim_is_confirmed() ? o->self : 0));
	KV_TRY(emit(arg, "shard.ranges", o != NULL ? ownership_count_own(o) : 1));
	KV_TRY(emit(arg, "shard.out_of_service",
				o != NULL && (shards_check_directory() != ST_OK || claim_serves() != ST_OK ||
							  claim_awaits_confirmation())));
	KV_TRY(emit(arg, "shard.refuses_writes",
				o != NULL && claim_refuses_writes(wal_generation()) && !claim_awaits_confirmation()));
	KV_TRY(map_findings(count_problem, &problems));
	KV_TRY(emit(arg, "shard.kept_ranges", count_kept()));
	KV_TRY(emit(arg, "shard.problems", problems));
	KV_TRY(emit(arg, "shard.map_version", version));
	KV_TRY(emit(arg, "shard.moves_running", running));
	KV_TRY(emit(arg, "shard.moves_waiting", waiting));
	KV_TRY(emit(arg, "shard.move_bytes", p.bytes));
	KV_TRY(emit(arg, "shard.move_rate", p.rate));
	return emit(arg, "shard.move_trouble", p.trouble != MOVE_NO_TROUBLE);
}
