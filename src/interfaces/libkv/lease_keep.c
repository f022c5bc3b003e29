/*
 * lease_keep.c - a thread that renews one lease, on a connection of its own.
 *
 * The server deletes the keys of a lease, and so releases its locks, unless it is renewed in time. The program or its
 * handle may be busy for longer. So this *keeper* renews it through a second handle with the same options, and calls
 * the program back if the lease is lost.
 *
 * The thread blocks all signals. It ends when the lease is lost or keeper_stop() asks it to.
 */
#include <stdlib.h>

#include "common/kv_assert.h"
#include "lease.h"
#include "port/clock.h"
#include "port/thread.h"

#define RETRY_NS (50 * NS_PER_MS)
/* The longest single sleep. The clock of a sleep stands still while the machine is suspended. */
#define SLEEP_MAX_NS (1000 * NS_PER_MS)

struct Keeper {
	kv_client *owner, *second_handle;
	uint64_t lease;
	kv_lease_lost lost;
	void *arg;
	pthread_t thread;
	bool started;
	/* This condition variable is used with the owner's lease_lock, which also protects `stops`. */
	pthread_cond_t wake;
	bool stops;
};

/* Sleep until until_ns, or for less. Returns false if the thread has been asked to stop. */
static bool
sleep_until(Keeper *k, uint64_t until_ns)
{
	uint64_t now = clock_mono_ns(), ns = until_ns > now ? until_ns - now : 0;
	bool goes_on;

	pthread_mutex_lock(&k->owner->lease_lock);
	if (!k->stops)
		thread_sleep(&k->wake, &k->owner->lease_lock, ns < SLEEP_MAX_NS ? ns : SLEEP_MAX_NS);
	goes_on = !k->stops;
	pthread_mutex_unlock(&k->owner->lease_lock);
	return goes_on;
}

static Status
renew(Keeper *k, uint64_t lost_ns)
{
	uint64_t deadline_ns;

	KV_TRY(call_begin(k->second_handle));
	if (pthread_mutex_trylock(&k->owner->lock) == 0) {
		connect_copy_options(k->second_handle, k->owner);
		pthread_mutex_unlock(&k->owner->lock);
	}
	deadline_ns = deadline_in(k->second_handle->options.timeout_ms);
	return (Status) call_end(k->second_handle, lease_renew(k->owner, k->second_handle, k->lease,
														   deadline_ns < lost_ns ? deadline_ns : lost_ns));
}

static void *
keep(void *arg)
{
	Keeper *k = arg;
	Status last = ST_OK;

	for (uint64_t next_ns = 0; sleep_until(k, next_ns);) {
		LeaseState state = lease_state(k->owner, k->lease);

		if (clock_mono_ns() >= lease_lost_ns(&state)) {
			lease_record_gone(k->owner, k->lease);
			if (state.gone && last != ST_LEASE_GONE)
				(void) lease_gone(k->lease);
			else if (last == ST_OK)
				(void) status_fail(ST_LEASE_GONE, "lease " LEASE_ID_FORMAT " was not renewed in time",
								   k->lease);
			else if (last != ST_LEASE_GONE)
				(void) status_prefix(last, "lease " LEASE_ID_FORMAT " could not be renewed in time",
									 k->lease);
			if (k->lost != NULL)
				k->lost(k->lease, k->arg);
			break;
		}
		next_ns = lease_due_ns(&state);
		if (clock_mono_ns() < next_ns)
			continue;
		last = renew(k, lease_lost_ns(&state));
		next_ns = last == ST_OK || last == ST_LEASE_GONE ? 0 : clock_mono_ns() + RETRY_NS;
	}
	return NULL;
}

void
keeper_stop(Keeper *k)
{
	pthread_mutex_lock(&k->owner->lease_lock);
	k->stops = true;
	pthread_cond_signal(&k->wake);
	pthread_mutex_unlock(&k->owner->lease_lock);
	if (k->started)
		pthread_join(k->thread, NULL);
	kv_close(k->second_handle);
	pthread_cond_destroy(&k->wake);
	free(k);
}

/* The condition is not destroyed, because that would wait for the parent's thread, which sleeps on it. */
void
keeper_free_inherited(Keeper *k)
{
	kv_close(k->second_handle);
	free(k);
}

static Status
start_thread(Keeper *k)
{
	k->started = thread_start(&k->thread, keep, k);
	return k->started ? ST_OK : status_fail(ST_OUT_OF_MEMORY, "cannot start a thread to renew the lease");
}

/*
 * Start the thread that renews a lease. REQUIRES the handle's lock, which keeps kv_lease_revoke() away from a Keeper
 * that is not complete.
 */
static Status
start_keeper(kv_client *c, uint64_t lease, kv_lease_lost lost, void *arg)
{
	LeaseState state = lease_state(c, lease);
	Keeper *k;
	Status st;

	KV_DEBUG_ASSERT(handle_is_locked(c));
	if (state.keeper != NULL)
		return status_fail(ST_USAGE, "kv_lease_keep() was called for this lease before");
	if (clock_mono_ns() >= lease_due_ns(&state) || state.gone)
		KV_TRY(lease_renew(c, c, lease, deadline_in(c->options.timeout_ms)));
	k = calloc(1, sizeof *k);
	if (k == NULL || !thread_condition_make(&k->wake)) {
		free(k);
		return status_fail(ST_OUT_OF_MEMORY, "out of memory to renew the lease");
	}
	k->owner = c;
	k->lease = lease;
	k->lost = lost;
	k->arg = arg;
	st = connect_open_copy(c, &k->second_handle);
	if (st == ST_OK)
		st = lease_swap_keeper(c, lease, NULL, k) ? start_thread(k) : lease_gone(lease);
	if (st != ST_OK) {
		(void) lease_swap_keeper(c, lease, k, NULL);
		keeper_stop(k);
	}
	return st;
}

int
kv_lease_keep(kv_client *c, uint64_t lease, kv_lease_lost lost, void *arg)
{
	KV_TRY(call_begin(c));
	return call_end(c, start_keeper(c, lease, lost, arg));
}
