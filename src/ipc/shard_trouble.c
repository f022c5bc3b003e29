/*
 * shard_trouble.c - lasting errors of the background work among shards, in shared memory (ipc/shard_trouble.h).
 *
 * The *mapper* process updates the shard map, and the mover fetches ranges from other shards. They have no client to
 * report to, so they leave one message for each kind of trouble here, for kvctl doctor and the status. Each message
 * has two buffers and a counter of changes, so neither its one writer nor a reader needs a lock.
 */
#include "ipc/shard_trouble.h"

#include <stdatomic.h>

#include "common/shard_map.h"
#include "port/clock.h"

/*
 * A message with two buffers. Its writer fills the one that is not shown, and then switches. So a reader never waits.
 */
typedef struct Texts {
	_Atomic uint32_t changes; /* The lowest bit says which text is shown. */
	_Atomic char text[2][FINDING_TEXT];
} Texts;

typedef struct Shared {
	Texts of[SHARD_TROUBLES];
	_Atomic uint64_t stray_ns;
	_Atomic uint64_t reported[SHARD_ID_MAX / 64 + 1]; /* A bit for each shard that has reported. */
} Shared;

static Shared *sh;

size_t
shard_trouble_shmem_size(void)
{
	return sizeof(Shared);
}

void
shard_trouble_shmem_init(void *mem)
{
	sh = memset(mem, 0, sizeof *sh);
}

void
shard_trouble_set(ShardTrouble kind, const char *text)
{
	Texts *t = &sh->of[kind];
	uint32_t next = atomic_load(&t->changes) + 1;
	size_t i = 0;

	for (; i < FINDING_TEXT - 1 && text[i] != '\0'; i++)
		atomic_store(&t->text[next % 2][i], text[i]);
	atomic_store(&t->text[next % 2][i], '\0');
	atomic_store(&t->changes, next);
}

bool
shard_trouble_get(ShardTrouble kind, char text[FINDING_TEXT])
{
	Texts *t = &sh->of[kind];
	uint32_t seen;

	do {
		size_t i = 0;

		seen = atomic_load(&t->changes);
		while (i < FINDING_TEXT - 1 && (text[i] = atomic_load(&t->text[seen % 2][i])) != '\0')
			i++;
		text[i] = '\0';
	} while (atomic_load(&t->changes) != seen);
	return text[0] != '\0';
}

void
shard_trouble_record_report(uint16_t shard)
{
	if (shard <= SHARD_ID_MAX)
		atomic_fetch_or(&sh->reported[shard / 64], UINT64_C(1) << shard % 64);
}

bool
shard_trouble_take_report(uint16_t shard)
{
	uint64_t bit = UINT64_C(1) << shard % 64;

	return (atomic_fetch_and(&sh->reported[shard / 64], ~bit) & bit) != 0;
}

void
shard_trouble_record_stray(void)
{
	atomic_store(&sh->stray_ns, clock_mono_ns());
}

uint64_t
shard_trouble_stray_ns(void)
{
	return sh != NULL ? atomic_load(&sh->stray_ns) : 0; /* Programs without a postmaster write, too. */
}
