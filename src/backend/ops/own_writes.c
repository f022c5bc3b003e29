/*
 * own_writes.c - the newest log records that the client of this backend has written. A backend.
 */
#include "backend/own_writes.h"

#include "common/process_local.h"
#include "storage/kvstore.h"
#include "storage/shard_head.h"

static CLIENT_STATE struct {
	uint32_t generation;
	uint64_t count; /* of all records in this generation; the newest ones are in the ring */
} noted;

static struct {
	Lsn position;
	uint32_t ops;
} ring[OWN_WRITES_MAX];

void
own_writes_note(uint32_t generation, Lsn position, uint32_t ops)
{
	if (generation != noted.generation)
		noted.count = 0;
	noted.generation = generation;
	ring[noted.count % OWN_WRITES_MAX].position = position;
	ring[noted.count++ % OWN_WRITES_MAX].ops = ops;
}

void
own_writes_list(OwnWrites *out)
{
	Lsn applied = kvstore_applied(); /* before the generation: rule G3 */

	out->n = 0;
	if (wal_generation() != noted.generation)
		return;
	for (uint64_t i = 0; i < noted.count && i < OWN_WRITES_MAX; i++) {
		if (ring[i].position >= applied)
			continue;
		out->record[out->n].version = shard_version(ring[i].position);
		out->record[out->n++].ops = ring[i].ops;
	}
}

bool
own_writes_have(const OwnWrites *w, uint64_t version)
{
	for (uint32_t i = 0; i < w->n; i++)
		if (version - w->record[i].version < w->record[i].ops)
			return true;
	return false;
}

void
own_writes_forget(void)
{
	noted.count = 0;
}
