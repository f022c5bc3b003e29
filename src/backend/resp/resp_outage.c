/*
 * resp_outage.c - decides whether a refusal becomes a closed connection (resp_outage.h). A backend.
 */
#include "resp_outage.h"

#include "backend/activity.h"
#include "common/config.h"
#include "common/hash.h"
#include "replication/leaderless.h"

#define WORKER_WORDS 1024

enum { OUTAGE_AUTO, OUTAGE_ERROR, OUTAGE_CLOSE }; /* of the setting */

/* Shared memory: a bit for each hash of a user and an address. Any backend sets them, and nobody clears them. */
static _Atomic uint64_t *workers;

size_t
resp_outage_shmem_size(void)
{
	return WORKER_WORDS * sizeof *workers;
}

void
resp_outage_shmem_init(void *mem)
{
	workers = memset(mem, 0, resp_outage_shmem_size());
}

static _Atomic uint64_t *
word_of_client(uint64_t *bit)
{
	const Identity *who = identity();
	uint64_t hash = hash64(who->user, strlen(who->user), hash64(who->address, sizeof who->address, 0));

	*bit = UINT64_C(1) << hash % 64;
	return &workers[hash / 64 % WORKER_WORDS];
}

void
resp_outage_note_worker(void)
{
	uint64_t bit;
	_Atomic uint64_t *word = word_of_client(&bit);

	if ((atomic_load(word) & bit) == 0)
		atomic_fetch_or(word, bit);
}

/* A worker has further connections, and older libraries do not name themselves. */
static bool
expects_close(void)
{
	const _Atomic uint64_t *word;
	uint64_t bit;

	if (config.redis_outage != OUTAGE_AUTO)
		return config.redis_outage == OUTAGE_CLOSE;
	word = word_of_client(&bit);
	return my_client->activity->text[ACTIVITY_LIBRARY][0] != '\0' || (atomic_load(word) & bit) != 0;
}

/* A library may repeat the request of a closed connection. So after a mere failover, an unknown outcome is told. */
static bool
is_outage(const RespClient *k, Status st)
{
	if (st == ST_NOT_LEADER)
		return route_forwards(&k->router, false);
	return st == ST_SHUTTING_DOWN ||
		   ((st == ST_OUTCOME_UNKNOWN || st == ST_BUSY || st == ST_TIMEOUT) && leaderless_lacks_majority());
}

/* A blocking command reads the answers of its tries itself, and waits on. */
bool
resp_outage_closes(const RespClient *k, Status st)
{
	return !k->called && !k->client.linked && !k->router.from_node && k->txn == NULL && k->block == NULL &&
		   is_outage(k, st) && expects_close();
}
