/*
 * passing.c - finds in backed-up log the times at which keys passed from one shard to another.
 *
 * A point-in-time restore replays each shard's log separately. When a range moves, the old shard logs a record GONE,
 * and the new one a record OWN, at nearly the same time but by different clocks. Restored to a time close to that, both
 * shards might have the keys, or neither. So a restore has to know these times, and avoid them. The hours of copying
 * before such a handover do no harm: restored shards carry on with the move.
 *
 * The file also finds the records that found a shard or store a shard map, which tell which shards a restore needs.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backup_internal.h"
#include "common/coding.h"
#include "shard/ownership.h"
#include "storage/op.h"

#define SECOND 1000u
/* An older kvctl put an empty file of this name into a backup that it made while keys moved between shards. */
#define APART "APART"

bool
passing_is(const WalRecord *r)
{
	Reader body = reader_of(r->body.data, r->body.len);
	MoveStep step;
	size_t used;
	Op op;

	return r->header.kind == WAL_WRITE && r->body.len >= OP_HEADER_SIZE &&
		   op_header_kind(r->body.data) == OP_SHARD && op_decode(&body, &op) == ST_OK &&
		   move_step_decode(&step, op.value, &used) == ST_OK &&
		   (step.kind == STEP_GONE || step.kind == STEP_OWN);
}

/* Returns the shard map that the record stores, or else a map without shards. The caller frees it. */
static ShardMap
map_of(const WalRecord *r)
{
	Reader body = reader_of(r->body.data, r->body.len);
	ShardMap map = { 0 };
	size_t used;
	Op op;

	if (r->header.kind == WAL_WRITE && r->body.len >= OP_HEADER_SIZE && op_decode(&body, &op) == ST_OK &&
		op.kind == OP_PUT && slice_eq(op.key, slice_of(MAP_KEY, sizeof MAP_KEY - 1)) &&
		shard_map_decode_front(&map, op.value, &used) != ST_OK)
		buf_clear(&map.shards.buf);
	return map;
}

bool
passing_adds_shard(const WalRecord *r, const BackupSet *set)
{
	ShardMap map = map_of(r);
	size_t shards, members, known = 0;
	const SetMember *m = set_members(set, &members);

	(void) shard_map_shards(&map, &shards);
	for (size_t i = 0; shards > 0 && i < members; i++)
		known += shard_map_shard(&map, m[i].shard) != NULL;
	shard_map_free(&map);
	return known < shards;
}

/*
 * Returns whether the record makes the server a shard. Such an operation has 0 in place of a StepKind
 * (doc/dev/formats-ops.md).
 */
static bool
is_founding(const WalRecord *r)
{
	Reader body = reader_of(r->body.data, r->body.len);
	Op op;

	return r->header.kind == WAL_WRITE && r->body.len >= OP_HEADER_SIZE &&
		   op_header_kind(r->body.data) == OP_SHARD && op_decode(&body, &op) == ST_OK && op.value.len > 0 &&
		   op.value.data[0] == 0;
}

Status
passing_add_events(const WalRecord *r, uint64_t ms, Buf *events)
{
	ShardMap map = map_of(r);
	LogEvent event = { .kind = LOG_EVENT_MAP, .ms = ms, .end = r->end, .version = map.version };
	size_t n;
	const ShardInfo *shard = shard_map_shards(&map, &n);
	Status st = ST_OK;

	for (size_t i = 0; st == ST_OK && i < n; i++) {
		event.shard = shard[i].id;
		st = buf_append(events, &event, sizeof event);
	}
	shard_map_free(&map);
	event.kind = is_founding(r) ? LOG_EVENT_FOUNDING : LOG_EVENT_HANDOVER;
	return event.kind == LOG_EVENT_FOUNDING || passing_is(r) ? buf_append(events, &event, sizeof event) : st;
}

/* ---- backups that were made meanwhile */

bool
passing_marked(const Repo *r, const char *id)
{
	char dir[FS_PATH_MAX], path[FS_PATH_MAX];
	uint64_t bytes;

	repo_backup_dir(r, id, dir);
	snprintf(path, sizeof path, "%.500s/" APART, dir);
	return r->store->size(path, &bytes) == ST_OK;
}

/* ---- the backups of the other shards, in the neighbouring folders */

/* Returns the latest time that the folder `root` can restore, or 0 if it has no readable backups. */
static uint64_t
end_of(const char *root)
{
	RepoWindowArray windows = { 0 };
	uint64_t end = 0;
	size_t n = 0;
	Repo r;

	if (repo_open(&r, root) == ST_OK && repo_windows(&r, &windows, &n) == ST_OK && n > 0)
		end = (windows.items)[n - 1].until_ms;
	buf_free(&windows.buf);
	return end;
}

uint64_t
passing_others_end(const Repo *r, uint64_t end_ms)
{
	char parent[FS_PATH_MAX], name[FS_PATH_MAX] = "", path[FS_PATH_MAX];

	repo_parent(r, parent);
	while (repo_next_part(parent, name, path)) {
		uint64_t end = end_of(path);

		if (end != 0 && end < end_ms)
			end_ms = end;
	}
	return end_ms;
}

/* ---- is a point in time far enough from all handovers? */

bool
passing_is_near(const uint64_t *at, size_t n, uint64_t from_ms, uint64_t until_ms, uint64_t *before,
				uint64_t *after)
{
	size_t first = n, last = 0;

	for (size_t i = 0; i < n; i++)
		if (at[i] + PASSING_MS >= from_ms && at[i] <= until_ms + PASSING_MS) {
			first = i < first ? i : first;
			last = i;
		}
	if (first == n)
		return false;
	/* Handovers may follow each other so closely that no restorable second lies between them. */
	while (first > 0 && at[first] - at[first - 1] <= PASSING_MS * 2 + SECOND)
		first--;
	while (last + 1 < n && at[last + 1] - at[last] <= PASSING_MS * 2 + SECOND)
		last++;
	*before = ((at[first] < from_ms ? at[first] : from_ms) - PASSING_MS - 1) / SECOND * SECOND;
	*after = (at[last] + PASSING_MS + SECOND) / SECOND * SECOND;
	return true;
}
