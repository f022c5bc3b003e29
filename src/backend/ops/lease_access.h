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
 * REQUIRES no read. Set the user under whose name the change goes into the log. DENIED: it is a revocation, and would
 * delete a key that the client may not write.
 */
KV_CHECK Status lease_name_client(LeaseChange *change);
/* REQUIRES a read. The lease is revoked in this snapshot: note the deletion of its audited keys. */
KV_CHECK Status lease_audit_revocation(Snapshot *s, uint64_t id);

#endif
