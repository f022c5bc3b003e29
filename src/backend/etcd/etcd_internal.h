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

/* As call_fail(). */
KV_CHECK Status etcd_fail(Call *call, EtcdError error);
/* CallService.explain() */
CallCode etcd_explain(Status st, const char **text);

/* ---- reply.c */

/* Check the client's login, and decode the request of a unary call into the struct of its method's request type. */
KV_CHECK Status etcd_request(Call *call, void *out);
/* Begin a reply with its header. */
KV_CHECK Status reply_begin(Call *call, uint64_t revision, PbWriter *w);
KV_CHECK Status reply_end(Call *call, const PbWriter *w);
/* A reply that has only its header. */
KV_CHECK Status reply_header(Call *call, uint64_t revision);
/* A KeyValue. A collection has an empty value. */
void put_key_value(PbWriter *w, uint32_t field, const Entry *e, bool with_value);

/* ---- keys.c */

/* What `key` and `range_end` of a request name: one key, [key, end), or all keys from `key` on. */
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
/* REQUIRES more than one key. */
KeyRange keys_range(Keys k);
/* DENIED, LOGIN_NEEDED. wanted: Right bits. action: for the audit log, which gets a refusal. */
KV_CHECK Status keys_check_rights(Client *c, Keys k, unsigned wanted, const char *action);
/* REQUIRES a read. As op_get_any(), or without the value as op_peek_internal(). */
KV_CHECK Status keys_get(Client *c, Slice key, bool with_value, Entry *out);
/* REQUIRES a read, which may be renewed. Visit all entries, or those until the visitor stops. */
KV_CHECK Status keys_walk(Client *c, Keys k, bool with_values, ScanVisit visit, void *arg);
/* The same for a range, from behind a place (op_sort_key()); empty: from its start. *after is also its scratch. */
KV_CHECK Status keys_walk_after(Client *c, Keys k, bool with_values, ScanVisit visit, void *arg, Buf *after);
/*
 * REQUIRES a read of now. Replace it with one as of this revision. OUT_OF_RANGE: the revision is in the future.
 * SNAPSHOT_GONE.
 */
KV_CHECK Status keys_begin_past(Client *c, uint64_t revision);

/* ---- the steps, by file. A type is the state of the call. */

/* range.c */
KV_CHECK Status step_range(Call *call);
void end_range(Call *call);
typedef struct CompactState {
	bool written; /* or may be */
	Status outcome;
} CompactState;
KV_CHECK Status step_compact(Call *call);
void end_compact(Call *call);

/* txn.c: Put, DeleteRange and Txn */
KV_CHECK Status step_txn(Call *call);
void end_txn(Call *call);

/* watch.c */
KV_CHECK Status step_watch(Call *call);
void end_watch(Call *call);

/* lease.c */
typedef struct LeaseState {
	bool changed; /* the grant is under way, or the revocation is done */
} LeaseState;
KV_CHECK Status step_grant(Call *call);
KV_CHECK Status step_revoke(Call *call);
KV_CHECK Status step_keep_alive(Call *call);
KV_CHECK Status step_time_to_live(Call *call);
KV_CHECK Status step_leases(Call *call);

/* cluster.c */
KV_CHECK Status step_members(Call *call);
KV_CHECK Status step_status(Call *call);
KV_CHECK Status step_alarm(Call *call);
KV_CHECK Status step_defragment(Call *call);
typedef struct MoveState {
	ReplRequest transfer;
	uint64_t ticket; /* of replstate_post(); 0: none is under way */
	uint64_t until_ns;
} MoveState;
KV_CHECK Status step_move_leader(Call *call);
void end_move_leader(Call *call);
KV_CHECK Status step_health(Call *call);

/* snapshot.c */
typedef struct SnapshotState {
	struct SnapshotWriter *writer;
	uint64_t revision;
	uint64_t until_ns; /* the call ends unless a message is made before */
	Buf blob;
} SnapshotState;
KV_CHECK Status step_snapshot(Call *call);
void end_snapshot(Call *call);

/* user_list.c: UserList and RoleList */
KV_CHECK Status step_list_users(Call *call);

/* auth.c */
KV_CHECK Status step_authenticate(Call *call);
KV_CHECK Status step_auth_status(Call *call);
/* CallService.login() */
KV_CHECK Status etcd_login(Call *call, Slice token);

#endif
