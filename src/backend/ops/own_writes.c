/*
 * own_writes.c - remembers the newest log records that a client has written (backend/own_writes.h). Runs in a
 * backend.
 *
 * A client may ask not to be notified of its own changes, as with Redis' CLIENT TRACKING NOLOOP. Notifications are made
 * from the log, which does not say which connection wrote a record. So such a client keeps the positions of its last
 * records in a ring. After a change of leader (a new *generation*), other records may take those positions, so the ring
 * is emptied.
 */
#include "backend/own_writes.h"

#include <stdlib.h>

#include "backend/client.h"
#include "storage/shard_head.h"

typedef struct HandedWrite {
	Lsn position;
	uint32_t generation, ops;
} HandedWrite;

struct RecentWrites {
	uint32_t generation;
	/* How many records the client has written in this generation. The newest of them are in the ring. */
	uint64_t count;
	struct {
		Lsn position;
		uint32_t ops;
	} ring[OWN_WRITES_MAX];
};

void
own_writes_remember(uint32_t generation, Lsn position, uint32_t ops)
{
	struct RecentWrites *recent = my_client->own.recent;

	if (recent == NULL && my_client->own.keeps_recent)
		recent = my_client->own.recent = calloc(1, sizeof *recent);
	if (recent == NULL)
		return;
	if (generation != recent->generation)
		recent->count = 0;
	recent->generation = generation;
	recent->ring[recent->count % OWN_WRITES_MAX].position = position;
	recent->ring[recent->count++ % OWN_WRITES_MAX].ops = ops;
}

void
own_writes_list(OwnWrites *out)
{
	const struct RecentWrites *recent = my_client->own.recent;
	/* The applied position has to be read before the generation (rule G3). */
	Lsn applied = kvstore_applied();

	out->n = 0;
	if (recent == NULL || wal_generation() != recent->generation)
		return;
	for (uint64_t i = 0; i < recent->count && i < OWN_WRITES_MAX; i++) {
		if (recent->ring[i].position >= applied)
			continue;
		out->record[out->n].version = shard_version(recent->ring[i].position);
		out->record[out->n++].ops = recent->ring[i].ops;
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

Status
own_writes_hand_over(Buf *out)
{
	struct RecentWrites *recent = my_client->own.recent;

	if (recent == NULL)
		return ST_OK;
	for (uint64_t i = recent->count > OWN_WRITES_MAX ? recent->count - OWN_WRITES_MAX : 0; i < recent->count;
		 i++) {
		const HandedWrite w = { recent->ring[i % OWN_WRITES_MAX].position, recent->generation,
								recent->ring[i % OWN_WRITES_MAX].ops };

		KV_TRY(buf_append(out, &w, sizeof w));
	}
	recent->count = 0;
	return ST_OK;
}

void
own_writes_take_over(Slice encoded)
{
	HandedWrite w;

	for (size_t at = 0; at + sizeof w <= encoded.len; at += sizeof w) {
		memcpy(&w, encoded.data + at, sizeof w);
		own_writes_remember(w.generation, w.position, w.ops);
	}
}
