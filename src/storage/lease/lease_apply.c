/*
 * lease_apply.c - what an operation does to a lease.
 *
 * A client's *lease* has a TTL, and its keys are deleted unless it is renewed in time (storage/lease.h). Grants,
 * renewals and revocations are decided when the log is applied, so all replicas agree, and a deposed leader decides
 * nothing. A lease is *arriving* while a move brings its keys from another shard. It gets its whole TTL afterwards.
 *
 * Run by the process that applies the log, under the lock APPLY. Everything here depends on the log and the state alone
 * (rules A4 and E1).
 */
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "ipc/lwlock.h"
#include "kvstore_internal.h"
#include "lease_internal.h"
#include "storage/history.h"
#include "storage/shard.h"

/* The deadline of a lease that a move has brought. It has passed, but differs from LEASE_REVOKED. */
#define NOT_STARTED 1

/* Reads a lease as of the position `below`. *found is false if the lease has ended, or never existed. */
static Status
find_lease(uint64_t id, Lsn below, Lease *out, bool *found)
{
	const Superversion *sv = atomic_load_explicit(&kvs->current, memory_order_acquire);
	uint8_t key[LEASE_KEY_SIZE];
	Entry e;
	Status st;

	apply_count_read();
	st = superversion_get(sv, lease_key(id, key), below, &e);
	*found = st == ST_OK && e.kind == ENTRY_PUT;
	if (*found)
		return lease_decode(&e, out);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static bool
is_arriving(const Lease *lease)
{
	return lease->move != 0 && lease->deadline != LEASE_REVOKED;
}

bool
lease_is_coming(const Lease *lease, const Ownership *o)
{
	for (uint32_t i = 0; o != NULL && lease->move != 0 && i < o->n; i++)
		if (o->range[i].state == RANGE_COMING && o->range[i].move == lease->move)
			return true;
	return false;
}

bool
lease_has_arrived(const Lease *lease, const Ownership *o)
{
	return is_arriving(lease) && !lease_is_coming(lease, o);
}

/* Works like lease_has_arrived(), with the newest table of ranges. */
static bool
has_arrived(const Lease *lease)
{
	uint64_t number;

	return is_arriving(lease) && lease_has_arrived(lease, shard_table(&number));
}

Status
lease_check_alive(uint64_t id, Lsn below, uint64_t now_ms)
{
	Lease lease;
	bool found;

	KV_TRY(find_lease(id, below, &lease, &found));
	return found && (lease.deadline > now_ms - history_steps() || has_arrived(&lease)) ? ST_OK
																					   : ST_LEASE_GONE;
}

static void
begin_lease(Lease *lease, const LeaseChange *c)
{
	*lease = (Lease){ .id = c->id, .ttl_ms = c->ttl_ms, .deadline = NOT_STARTED };
	memcpy(lease->user, c->user.data, c->user.len);
}

static void
give_whole_ttl(Lease *lease, uint64_t steady)
{
	lease->deadline = steady + lease->ttl_ms;
}

/*
 * Marks a lease as arriving with a move. Keys of an earlier move may be here already, and must not end before they had
 * their TTL (rule E4).
 */
static void
bring(Lease *lease, const LeaseChange *c, uint64_t steady)
{
	if (lease->ttl_ms < c->ttl_ms)
		lease->ttl_ms = c->ttl_ms;
	if (is_arriving(lease) && lease->move != c->move)
		give_whole_ttl(lease, steady);
	if (lease->deadline == LEASE_REVOKED)
		lease->deadline = NOT_STARTED;
	lease->move = c->move;
}

/* Applies a change to an existing lease. Returns false if the operation fails. */
static bool
change_lease(Lease *lease, const LeaseChange *c, uint64_t steady)
{
	bool own = slice_eq(slice_str(lease->user), c->user);
	bool renewable = (own || c->any_user) && (lease->deadline > steady || is_arriving(lease));

	switch (c->action) {
	case LEASE_GRANT:
		give_whole_ttl(lease, steady);
		return renewable && own && lease->ttl_ms == c->ttl_ms;
	case LEASE_RENEW:
		give_whole_ttl(lease, steady);
		return renewable;
	case LEASE_REVOKE:
		lease->deadline = LEASE_REVOKED;
		return renewable;
	case LEASE_BRING:
		bring(lease, c, steady);
		return true;
	case LEASE_SETTLE:
		if (lease->move != c->move || !has_arrived(lease))
			return false;
		give_whole_ttl(lease, steady);
		lease->move = 0;
		return true;
	}
	return false;
}

/* Sets *after to the lease as the change leaves it. Returns CONDITION_FAILED if the change has no effect. */
static Status
evaluate_change(const LeaseChange *c, Lsn below, uint64_t now_ms, Lease *after)
{
	uint64_t steady = now_ms - history_steps();
	bool found;

	KV_TRY(find_lease(c->id, below, after, &found));
	if (!found && c->action != LEASE_GRANT && c->action != LEASE_BRING)
		return ST_CONDITION_FAILED;
	if (!found)
		begin_lease(after, c);
	if (found || c->action == LEASE_BRING)
		return change_lease(after, c, steady) ? ST_OK : ST_CONDITION_FAILED;
	give_whole_ttl(after, steady);
	return ST_OK;
}

Status
lease_evaluate_op(const Op *op, Lsn below, uint64_t now_ms)
{
	LeaseChange c = lease_change_of(op);
	Lease after;

	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	return evaluate_change(&c, below, now_ms, &after);
}

Status
lease_apply(const Op *op, Lsn below, uint64_t version, uint64_t now_ms)
{
	LeaseChange c = lease_change_of(op);
	Entry e = { .key = op->key, .version = version, .kind = ENTRY_PUT };
	uint8_t value[LEASE_VALUE_MAX];
	Lease after;

	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	KV_TRY(evaluate_change(&c, below, now_ms, &after));
	e.value = lease_encode(&after, value);
	apply_entry(&e);
	if (c.action != LEASE_RENEW)
		atomic_fetch_add(&kvs->lease_changes, 1);
	return ST_OK;
}

void
lease_add_index(const Op *op, uint64_t version)
{
	static PROCESS_LOCAL uint8_t key[LEASE_KEY_SIZE + LEASE_INTERNAL_KEY_MAX];
	Entry e = { .key = lease_index_key(op->lease, op->key, key), .version = version, .kind = ENTRY_PUT };

	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	apply_entry(&e);
}
