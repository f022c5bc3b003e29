/*
 * lease_access.h - who may renew or revoke a lease, and what the audit log is told of that.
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
