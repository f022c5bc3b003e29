/*
 * lease_access.h - who may renew or revoke a lease, and what the audit log is told of that.
 *
 * Revoking a lease deletes the keys that are attached to it, so it must not bypass the permissions or the audit of
 * those keys. When the log is applied, only the user's name is compared with that of the lease's owner. So the leader
 * checks the permissions here, before it logs the change.
 */
#ifndef BACKEND_LEASE_ACCESS_H
#define BACKEND_LEASE_ACCESS_H

#include "backend/lease.h"

bool lease_client_is_admin(void);
/*
 * Sets the user under whose name a change of a lease is logged. Returns DENIED if the change is a revocation that would
 * delete a key that the client may not write, and NO_SPACE if it is a grant for a confined user who has too many
 * leases. REQUIRES that no read is open.
 */
KV_CHECK Status lease_name_client(LeaseChange *change);
/* Writes the deletion of a revoked lease's audited keys to the audit log. REQUIRES a read that sees the revocation. */
KV_CHECK Status lease_audit_revocation(Snapshot *s, uint64_t id);

#endif
