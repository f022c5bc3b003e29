/*
 * deferred.c - a log that defers its syncs (rule L12): which acknowledged operations a power failure may take.
 *
 * A kill may take none, so the journal counts them as always. A power failure lowers that count to `nsafe`. It follows
 * from the promises and the clock alone, and never from what the engine believes to be synced, except where the server
 * tells a client so. That the rest is a prefix is the journal's check.
 */
#include "model.h"
#include "storage/wal_defer.h"

#define SECOND_NS UINT64_C(1000000000)

void
deferred_begin(void)
{
	if (world->may_defer)
		wal_defer_follow(&world->defers);
}

void
deferred_all_safe(void)
{
	world->nsafe = world->nacked;
}

void
deferred_check_age(uint64_t began_ns)
{
	if (!world->defers)
		deferred_all_safe();
	while (world->nsafe < world->nacked && world->op[world->nsafe].acked_ns + SECOND_NS <= began_ns)
		world->nsafe++;
}

void
deferred_check_nap(uint32_t ms)
{
	for (int i = world->nsafe; world->may_defer && i < world->nacked; i++)
		if (world->op[i].version >= wal_synced())
			CHECK(world->mono_ns + ms * UINT64_C(1000000) <= world->op[i].acked_ns + SECOND_NS);
}

/* As WAITAOF does. */
static void
ask_wal_writer(void)
{
	Lsn position = wal_durable();
	uint32_t ms;

	wal_request_sync(position);
	if (!worked(kvstore_walwriter_step(&ms), "the WAL writer"))
		return;
	CHECK(wal_synced() >= position);
	deferred_all_safe();
}

/* As CONFIG SET appendfsync always does. A write may come between its two halves. */
static void
stop_deferring(Prng *g)
{
	world->defers = false;
	if (prng_below(g, 2) == 0)
		step_write(g);
	wal_defer_settle();
	deferred_all_safe();
}

void
deferred_step(Prng *g)
{
	uint64_t choice;

	if (!world->may_defer)
		return;
	choice = prng_below(g, 100);
	if (choice == 0) {
		wal_sync_below(wal_durable());
		deferred_all_safe();
	} else if (choice == 1) {
		ask_wal_writer();
	} else if (choice == 2) {
		stop_deferring(g);
	} else if (choice < 20) {
		world->defers = true;
	}
}

void
power_fails(unsigned kept)
{
	disk_power_loss(kept);
	if (world->may_defer)
		world->nacked = world->nsafe;
}
