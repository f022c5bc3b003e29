/*
 * reaper.c - the reaper's loop: it ends the leases that are over, on the leader.
 *
 * A client's *lease* is *over* when it was not renewed within its TTL. Reads of keys never look at leases, so its keys
 * have to be deleted through the log. The *reaper* is the background process that does so.
 *
 * It keeps nothing that the store does not have, so it may be killed at any time. Twice a second it walks over all
 * leases, and lists those that may be over before the next walk. A lease that is granted or renewed after a walk lasts
 * at least LEASE_TTL_MIN_MS, so the next walk finds it in time, and apply never has to wake the reaper. A walk is left
 * out while no deadline is near and no lease has been granted.
 *
 * A lease stays if its record, its index or one of its keys is in a damaged block. The others end as usual.
 */
#include <stdlib.h>

#include "common/hash.h"
#include "common/process_local.h"
#include "ipc/logclock.h"
#include "ipc/lwlock.h"
#include "ipc/scaled_bound.h"
#include "kvstore_internal.h"
#include "lease_internal.h"
#include "port/clock.h"
#include "storage/history.h"
#include "storage/joined.h"
#include "storage/size_limit.h"
#include "storage/lease_count.h"

#define WALK_MS (LEASE_TTL_MIN_MS / 2)
/* With very many leases, the scans take at most 1/WALK_SHARE of the time, and leases may end late. */
#define WALK_SHARE 4
#define WRITE_TIMEOUT_MS 5000
/*
 * The bounds of the interval at which an idle leader logs the time, because an election loses the time since the last
 * record. The interval is shorter near the end of a lease.
 */
#define TICK_MIN_MS WALK_MS
#define TICK_MAX_MS 4000
#define SWEEP_FIRST_MS (60 * 1000)
#define SWEEP_MS (30 * 60 * 1000)
/* The most leases that are given to lease_end() at once. */
#define END_MAX 4096
#define ACCOUNTS (sizeof kvs->leases_of / sizeof *kvs->leases_of)

typedef struct Due {
	uint64_t deadline, id;
} Due;

/* The reaper's state. Times that end in _ms are monotonic. The others are steady time, by which leases age. */
typedef struct Reaper {
	uint32_t generation; /* The wal_generation() in which this node leads, or 0. */
	uint64_t changes;    /* The value of lease_changes before the last scan. */
	uint64_t walk_ms;    /* No scan begins before this time. */
	uint64_t horizon;    /* The last scan has listed the leases up to this deadline. */
	/* The earliest deadline that the last scan saw, or UINT64_MAX if there are no leases. */
	uint64_t earliest;
	ARRAY_OF(Due) due; /* The listed leases, by ascending deadline. */
	size_t next;       /* The index of the first listed lease that is not done. */
	uint64_t sweep_ms; /* When the next sweep of stale index keys begins. */
	LeaseWalk sweep;
	/* Each account's leases_of before the scan, less the leases that the scan has found. */
	uint32_t surplus[ACCOUNTS];
} Reaper;

static PROCESS_LOCAL Reaper reaper;

bool
reaper_is_needed(void)
{
	if (joined_is_due(JOINED_SAVE_MS))
		return true;
	return atomic_load(&kvs->lease_changes) != 0 || atomic_load(&kvs->parts_keyspace_used) ||
		   size_limits_exist();
}

/*
 * Returns the steady time by the leader's clock. It only says when to check leases, because the log decides which have
 * expired.
 */
static uint64_t
steady_now(void)
{
	uint64_t clock = logclock_now(), applied = kvstore_applied_time();

	return (clock > applied ? clock : applied) - history_steps();
}

/* ---- the leases of each user */

static size_t
account_of(const char *user)
{
	return (size_t) (hash64(user, strlen(user), 0) % ACCOUNTS);
}

/* A refusal asks for a scan, because the count may include grants that have failed or leases that have ended. */
bool
lease_count_grant(const char *user, uint32_t most)
{
	_Atomic uint32_t *count = &kvs->leases_of[account_of(user)];
	bool fits = atomic_load(count) < most;

	if (fits)
		atomic_fetch_add(count, 1);
	else
		atomic_fetch_add(&kvs->lease_changes, 1);
	return fits;
}

/* ---- the walk */

/* Lists a lease if it may expire soon. An arriving lease is always listed, because its move may end at any time. */
static Status
list_if_due_soon(void *arg, const Entry *e, bool *stop)
{
	Reaper *r = arg;
	Lease lease;
	Due due;

	*stop = false;
	KV_TRY(lease_decode(e, &lease));
	r->surplus[account_of(lease.user)]--;
	due = (Due){ lease.move != 0 ? 0 : lease.deadline, lease.id };
	if (lease.deadline < r->earliest)
		r->earliest = lease.deadline;
	return due.deadline <= r->horizon ? buf_append(&r->due.buf, &due, sizeof due) : ST_OK;
}

static int
by_deadline(const void *a, const void *b)
{
	const Due *x = a, *y = b;

	return (x->deadline > y->deadline) - (x->deadline < y->deadline);
}

static Status
walk(Reaper *r)
{
	uint64_t began_ms = clock_mono_ms(), rest_ms;
	LeaseWalk w = { 0 };
	Status st = lease_walk_leases(&w, 0);

	r->changes = atomic_load(&kvs->lease_changes);
	r->horizon = steady_now() + LEASE_TTL_MIN_MS;
	r->earliest = UINT64_MAX;
	r->next = 0;
	buf_clear(&r->due.buf);
	for (size_t i = 0; i < ACCOUNTS; i++)
		r->surplus[i] = atomic_load(&kvs->leases_of[i]);
	/* lease_changes rises before `applied` passes the change. So scan once more if a change is being applied. */
	if (lwlock_held(LWLOCK_APPLY, 0))
		r->changes = 0;
	while (st == ST_OK && !w.done) {
		Snapshot s;

		kvstore_begin_read(&s, 0);
		st = lease_walk_on_readable(&w, &s, list_if_due_soon, r);
		kvstore_end_read();
	}
	lease_walk_free(&w);
	for (size_t i = 0; st == ST_OK && i < ACCOUNTS; i++)
		if (r->surplus[i] != 0)
			atomic_fetch_sub(&kvs->leases_of[i], r->surplus[i]);
	if (r->due.buf.len > 0)
		qsort(r->due.buf.data, ARRAY_COUNT(r->due), sizeof(Due), by_deadline);
	rest_ms = (clock_mono_ms() - began_ms) * WALK_SHARE;
	r->walk_ms = began_ms + (rest_ms > WALK_MS ? rest_ms : WALK_MS);
	return st;
}

static bool
needs_walk(const Reaper *r)
{
	return clock_mono_ms() >= r->walk_ms &&
		   (r->due.buf.len > 0 || r->changes != atomic_load(&kvs->lease_changes) ||
			r->earliest <= steady_now() + LEASE_TTL_MIN_MS);
}

/* ---- writing */

/* Returns the next listed lease, or NULL if none is left. */
static const Due *
next_due(const Reaper *r)
{
	return r->next < ARRAY_COUNT(r->due) ? r->due.items + r->next : NULL;
}

/*
 * Ends these leases. Returns CORRUPT if some cannot be read, and all others are done. Halving the list finds the
 * damaged ones, and keeps the records few.
 */
static Status
end_readable(const Reaper *r, const uint64_t *ids, size_t n)
{
	LeaseEnded ended;
	Status st = lease_end(r->generation, ids, n, WRITE_TIMEOUT_MS, &ended), rest;

	atomic_fetch_add(&kvs->leases_expired, ended.expired);
	if (st != ST_CORRUPT || n == 1)
		return st;
	st = end_readable(r, ids, n / 2);
	if (st != ST_OK && st != ST_CORRUPT)
		return st;
	rest = end_readable(r, ids + n / 2, n - n / 2);
	return rest != ST_OK ? rest : st;
}

static Status
end_due(Reaper *r)
{
	static PROCESS_LOCAL uint64_t ids[END_MAX];
	uint64_t now = steady_now();
	size_t n = 0;

	for (; n < scaled_bound(END_MAX) && next_due(r) != NULL && next_due(r)->deadline <= now; r->next++)
		ids[n++] = next_due(r)->id;
	return n > 0 ? end_readable(r, ids, n) : ST_OK;
}

static Status
log_time_if_idle(const Reaper *r)
{
	uint64_t steady = steady_now(), now = logclock_now();
	uint64_t idle = r->earliest > steady ? (r->earliest - steady) / 2 : 0;

	idle = idle < TICK_MIN_MS ? TICK_MIN_MS : idle;
	idle = idle > TICK_MAX_MS ? TICK_MAX_MS : idle;
	return r->earliest != UINT64_MAX && now >= kvstore_applied_time() + idle ? kvstore_advance_time(now)
																			 : ST_OK;
}

/* Does one step of deleting stale index keys. Damage ends the sweep, because such keys only take space. */
static Status
sweep(Reaper *r)
{
	Status st;

	if (r->sweep.done && clock_mono_ms() >= r->sweep_ms) {
		r->sweep_ms = clock_mono_ms() + SWEEP_MS;
		KV_TRY(lease_walk_index(&r->sweep));
	}
	st = r->sweep.done ? ST_OK : lease_sweep(r->generation, &r->sweep, WRITE_TIMEOUT_MS);
	r->sweep.done |= st == ST_CORRUPT;
	return st;
}

/* ---- iterations */

static void
begin_leading(Reaper *r, uint32_t generation)
{
	r->generation = generation;
	r->changes = r->walk_ms = 0;
	r->sweep.done = true;
	r->sweep_ms = clock_mono_ms() + SWEEP_FIRST_MS;
}

static uint64_t
nap_ms(const Reaper *r)
{
	uint64_t now_ms = clock_mono_ms(), now = steady_now();
	uint64_t nap = r->walk_ms > now_ms && r->walk_ms - now_ms < WALK_MS ? r->walk_ms - now_ms : WALK_MS;
	const Due *due = next_due(r);

	if (needs_walk(r) || (due != NULL && due->deadline <= now))
		return 0;
	return due != NULL && due->deadline - now < nap ? due->deadline - now : nap;
}

static Status
run_iteration(Reaper *r)
{
	Status st;

	if (needs_walk(r))
		KV_TRY(walk(r));
	st = end_due(r);
	if (st != ST_OK && st != ST_CORRUPT)
		return st;
	KV_TRY(log_time_if_idle(r));
	KV_TRY(sweep(r));
	return st;
}

Status
reaper_step(uint64_t *nap_us)
{
	uint32_t generation = wal_generation();
	Reaper *r = &reaper;
	Status st;

	*nap_us = UINT64_C(1000) * WALK_MS / 2;
	if (!wal_generation_open(generation))
		return ST_OK;
	if (kvstore_applied() < wal_gate_from())
		return lease_bridge(generation);
	if (generation != r->generation)
		begin_leading(r, generation);
	st = run_iteration(r);
	if (st != ST_OK)
		r->changes = 0; /* The next scan finds what was left undone. */
	if (st == ST_OK || st == ST_CORRUPT)
		*nap_us = nap_ms(r) * 1000;
	return st == ST_NOT_LEADER || st == ST_TIMEOUT || st == ST_OUTCOME_UNKNOWN ? ST_OK : st;
}
