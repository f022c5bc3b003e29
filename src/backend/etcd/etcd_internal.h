/*
 * etcd_internal.h - private helpers and entry points of the methods of etcd's v3 API.
 *
 * etcd's clients rely on the exact form of errors, reply headers and key ranges, so all methods share the code for
 * these. A Call is one request or stream. A method is a *step* function, which the scheduler calls until the result is
 * there (backend/call.h). The steps are declared here for the table in service.c.
 */
#ifndef BACKEND_ETCD_INTERNAL_H
#define BACKEND_ETCD_INTERNAL_H

#include "backend/etcd.h"
#include "backend/history.h"
#include "messages.h"
#include "replication/replstate.h"

/* ---- errors.c */

/* Errors that no Status stands for. Clients compare their whole text. */
typedef enum EtcdError {
	ETCD_EMPTY_KEY,
	ETCD_KEY_NOT_FOUND,
	ETCD_VALUE_PROVIDED,
	ETCD_LEASE_PROVIDED,
	ETCD_DUPLICATE_KEY,
	ETCD_TOO_MANY_OPS,
	ETCD_INVALID_SORT,
	ETCD_FUTURE_REVISION,
	ETCD_ANSWER_TOO_LARGE,
	ETCD_COLLECTION,
	ETCD_LEASE_EXISTS,
	ETCD_TTL_TOO_LARGE,
	ETCD_INVALID_TOKEN,
	ETCD_AUTH_NOT_ENABLED,
	ETCD_BAD_TRANSFEREE,
	ETCD_NOT_ELECTED,
	ETCD_NOBODY_ELECTED,
	ETCD_LEADER_MISSING
} EtcdError;

/*
 * Ends the call with etcd's code and text for this error. Returns the failure of call_fail(), which the step passes on.
 */
KV_CHECK Status etcd_fail(Call *call, EtcdError error);
/* Returns the gRPC code for a status. *text is etcd's message for it, or NULL if kvd's own message is to be sent. */
CallCode etcd_explain(Status st, const char **text);

/* ---- reply.c */

/* Check the client's login, and decode the request of a unary call into the struct of its method's request type. */
KV_CHECK Status etcd_request(Call *call, void *out);
/* Begins a reply in *w, and writes its header with this revision. */
KV_CHECK Status reply_begin(Call *call, uint64_t revision, PbWriter *w);
KV_CHECK Status reply_end(Call *call, const PbWriter *w);
/* Send a reply that has only its header. */
KV_CHECK Status reply_header(Call *call, uint64_t revision);
/* Append an entry as a KeyValue message with this field number. A collection has an empty value. */
void put_key_value(PbWriter *w, uint32_t field, const Entry *e, bool with_value);

/* ---- keys.c */

/*
 * The keys that `key` and `range_end` of a request name: one key if `end` is empty, all keys from `key` on if it is a
 * zero byte, and otherwise [key, end).
 */
typedef struct Keys {
	Slice key, end;
} Keys;

static inline bool
keys_are_one(Keys k)
{
	return k.end.len == 0;
}

static inline bool
keys_are_unbounded(Keys k)
{
	return k.end.len == 1 && k.end.data[0] == 0;
}

bool keys_are_none(Keys k);
bool keys_contain(Keys k, Slice key);
/* Returns the keys as a range for op_scan(). If keys_are_one(k), the caller has to set the end. */
KeyRange keys_range(Keys k);
/*
 * Check that the client has the permissions `wanted` (bits of Right) for all of these keys. Returns DENIED or
 * LOGIN_NEEDED if not. If keys are audited, a refusal is logged under the name `action`.
 */
KV_CHECK Status keys_check_permissions(Client *c, Keys k, unsigned wanted, const char *action);
/*
 * Read a client's key of any type, and its value only if with_value is set. Returns NOT_FOUND if it does not exist.
 * REQUIRES an open read.
 */
KV_CHECK Status keys_get(Client *c, Slice key, bool with_value, Entry *out);
/* Visit the entries of these keys until the visitor stops. REQUIRES an open read, which may be renewed on the way. */
KV_CHECK Status keys_walk(Client *c, Keys k, bool with_values, ScanVisit visit, void *arg);
/*
 * Like keys_walk() for a range, but it begins after the sort key *after, or at the start if that is empty. *after is
 * overwritten on the way.
 */
KV_CHECK Status keys_walk_after(Client *c, Keys k, bool with_values, ScanVisit visit, void *arg, Buf *after);
/*
 * Begins a read as of this revision, in place of the open one, if any. Returns OUT_OF_RANGE if the revision is in the
 * future, and SNAPSHOT_GONE if it is no longer kept. It does not ask the leader, so a node that lags may take a
 * revision for a future one, unless the call has read the present before.
 */
KV_CHECK Status keys_begin_past(Client *c, uint64_t revision);

/* ---- the step functions of the methods, by file. Each struct is the state of one method's call */

/* Runs one step of the method Range (range.c). */
KV_CHECK Status step_range(Call *call);
void end_range(Call *call);
typedef struct CompactState {
	/* The compaction has been, or may have been, written to the log. */
	bool written;
	Status outcome;
} CompactState;
KV_CHECK Status step_compact(Call *call);
void end_compact(Call *call);

/* Runs one step of the methods Put, DeleteRange and Txn (txn.c). */
KV_CHECK Status step_txn(Call *call);
void end_txn(Call *call);

/* Runs one step of the method Watch (watch.c). */
KV_CHECK Status step_watch(Call *call);
void end_watch(Call *call);

/* The state of a call about leases (lease.c). */
typedef struct LeaseState {
	/* For LeaseGrant, the grant is under way. For LeaseRevoke, the revocation is done. */
	bool changed;
} LeaseState;
KV_CHECK Status step_grant(Call *call);
KV_CHECK Status step_revoke(Call *call);
KV_CHECK Status step_keep_alive(Call *call);
KV_CHECK Status step_time_to_live(Call *call);
KV_CHECK Status step_leases(Call *call);

/* These functions run the steps of the methods about the cluster and its members (cluster.c). */
KV_CHECK Status step_members(Call *call);
KV_CHECK Status step_status(Call *call);
KV_CHECK Status step_alarm(Call *call);
KV_CHECK Status step_defragment(Call *call);
typedef struct MoveState {
	ReplRequest transfer;
	/* The number of the transfer request from replstate_post(), or 0 if none is under way. */
	uint64_t transfer_id;
	uint64_t until_ns;
} MoveState;
KV_CHECK Status step_move_leader(Call *call);
void end_move_leader(Call *call);
KV_CHECK Status step_health(Call *call);

/* The state of a Snapshot call (snapshot.c). */
typedef struct SnapshotState {
	struct SnapshotWriter *writer;
	uint64_t revision;
	/* The call fails unless its next message is produced before this monotonic time. */
	uint64_t until_ns;
	Buf blob;
} SnapshotState;
KV_CHECK Status step_snapshot(Call *call);
void end_snapshot(Call *call);

/* Runs one step of the methods UserList and RoleList (user_list.c). */
KV_CHECK Status step_list_users(Call *call);

/* Runs one step of the method Authenticate (auth.c). */
KV_CHECK Status step_authenticate(Call *call);
KV_CHECK Status step_auth_status(Call *call);
/* Logs the call in with its token. This implements CallService.login() for etcd. */
KV_CHECK Status etcd_login(Call *call, Slice token);

#endif
