/*
 * lease_access.c - who may renew or revoke a lease (lease_access.h). Runs in a backend of the leader.
 *
 * Revoking a lease deletes the keys that are attached to it, which must not bypass the permissions on those keys. When
 * replicas apply the log, they only check that the user named in the record owns the lease. So the leader checks the
 * permissions here, before it logs the change. Administrators may renew and revoke any lease.
 *
 * The owner may have lost the permission for a key since it attached it, and then may not revoke the lease. So the keys
 * written before the last change of the owner's permissions are checked. A later key needs no check. Either the owner
 * wrote it with its present permissions, or another user attached it, and so accepted that it ends with the lease.
 *
 * A lease that was granted without a login has no owner. Any client that may write all its keys may renew or revoke it.
 */
#include "lease_access.h"

#include "common/kv_assert.h"
#include "ops_internal.h"
#include "storage/kvstore.h"
#include "storage/lease_count.h"

#define CONFINED_LEASES_MAX 1000

bool
lease_client_is_admin(void)
{
	return permissions_command(ACCESS_ADMIN, "lease") == ST_OK;
}

typedef struct KeyWalk {
	Snapshot *snapshot;
	Status (*visit)(Slice key);
	/* Keys with a higher version than this are left out. */
	uint64_t until;
} KeyWalk;

static Status
visit_if_on_lease(void *arg, const Entry *index, bool *stop)
{
	const KeyWalk *k = arg;
	Entry e;
	Status st = lease_indexed_entry(k->snapshot, index->key, &e);

	*stop = false;
	if (st != ST_OK || e.version > k->until)
		return st == ST_NOT_FOUND ? ST_OK : st;
	return k->visit(slice_of(index->key.data + LEASE_KEY_SIZE, index->key.len - LEASE_KEY_SIZE));
}

/* Visits the keys of a lease. With `renews`, k->snapshot is that of the open read, which is renewed between steps. */
static Status
walk_keys(KeyWalk *k, uint64_t id, bool renews)
{
	LeaseWalk w = { 0 };
	Status st = lease_walk_keys(&w, id, slice_of(NULL, 0));

	while (st == ST_OK && !w.done) {
		st = lease_walk_on(&w, k->snapshot, visit_if_on_lease, k);
		if (renews && !w.done)
			kvstore_renew_read(k->snapshot);
	}
	lease_walk_free(&w);
	return st;
}

static Status
check_writable(Slice key)
{
	return permissions_key(key, PERM_WRITE);
}

/*
 * Checks the client's permissions for the keys of a lease that it wants to change. If the lease has no owner and the
 * check passes, clears change->user: apply refuses a change in the name of a user who is not the owner.
 */
static Status
check_change(Snapshot *s, LeaseChange *change)
{
	Lease lease;
	Status st = lease_get(s, change->id, &lease);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (lease.user[0] != '\0' &&
		(change->action != LEASE_REVOKE || !slice_eq(change->user, slice_str(lease.user))))
		return ST_OK;
	if (!permissions_on_all(PERM_WRITE))
		st = walk_keys(&(KeyWalk){ s, check_writable,
								   lease.user[0] != '\0' ? my_client->permissions.since : UINT64_MAX },
					   change->id, true);
	if (st == ST_OK && lease.user[0] == '\0')
		change->user = slice_str("");
	if (st != ST_DENIED)
		return st;
	if (change->action != LEASE_REVOKE)
		return ST_OK;
	return status_fail(ST_DENIED,
					   "lease %016llx has a key that user %s may not write: let the lease expire, or ask an "
					   "administrator to revoke it",
					   (unsigned long long) change->id, identity()->user);
}

Status
lease_name_client(LeaseChange *change)
{
	Snapshot s;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	change->user = slice_str(identity()->user);
	change->any_user = change->action != LEASE_GRANT && lease_client_is_admin();
	if (change->action == LEASE_GRANT && my_client->permissions.confined &&
		!lease_count_grant(identity()->user, CONFINED_LEASES_MAX))
		return status_fail(ST_NO_SPACE, "user %s is confined, and has %d leases already: revoke some",
						   identity()->user, CONFINED_LEASES_MAX);
	if (change->action == LEASE_GRANT || change->any_user)
		return ST_OK;
	kvstore_begin_read(&s, 0);
	st = check_change(&s, change);
	kvstore_end_read();
	return st;
}

static Status
audit_deletion(Slice key)
{
	audit_op(&(Op){ .kind = OP_DELETE, .key = key }, ST_OK);
	return ST_OK;
}

Status
lease_audit_revocation(Snapshot *s, uint64_t id)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	return audit_keys_on() ? walk_keys(&(KeyWalk){ s, audit_deletion, UINT64_MAX }, id, false) : ST_OK;
}
