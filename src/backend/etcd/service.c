/*
 * service.c - the table of etcd's methods (backend/etcd.h).
 *
 * A row has the method's gRPC path, its path in the JSON gateway, its message types, and the *step* function that runs
 * it (backend/call.h). So both ways of calling it share one implementation. Methods that kvd lacks have rows, too, so
 * that the error can say what to use instead.
 */
#include "election.h"
#include "txn.h"
#include "watch.h"

/* The step of a method that kvd does not have. Its reply_type holds the text of the error, which says what to use. */
static Status
step_refuse(Call *call)
{
	return call_fail(call, CALL_UNIMPLEMENTED, call->method->reply_type);
}

#define METHOD(service, name, http, request, reply, function)                                                \
	.path = "/" service "/" name, .http_path = (http), .request_type = &(request), .reply_type = &(reply),   \
	.step = (function)
#define STATE(type, function) .state_size = sizeof(type), .end = (function)
#define REFUSED(service, name, http, advice)                                                                 \
	.path = "/" service "/" name, .http_path = (http), .request_type = &pb_empty, .step = step_refuse,       \
	.any_shards = true, .reply_type = "kvd does not have etcd's " name ": " advice

#define KV "etcdserverpb.KV"
#define LEASE "etcdserverpb.Lease"
#define CLUSTER "etcdserverpb.Cluster"
#define MAINTENANCE "etcdserverpb.Maintenance"
#define AUTH "etcdserverpb.Auth"
#define LOCK "v3lockpb.Lock"
#define ELECTION "v3electionpb.Election"

#define USE(command) "use \"kvctl " command "\""
#define GROUPS "a role is a group in kvd; "

static const CallMethod methods[] = {
	{ METHOD(KV, "Range", "kv/range", pb_range_request, pb_range_response, step_range),
	  STATE(ListState, end_range), .repeatable = true },
	{ METHOD(KV, "Put", "kv/put", pb_put_request, pb_put_response, step_txn), STATE(TxnState, end_txn) },
	{ METHOD(KV, "Txn", "kv/txn", pb_txn_request, pb_txn_response, step_txn), STATE(TxnState, end_txn) },
	{ METHOD(KV, "DeleteRange", "kv/deleterange", pb_delete_request, pb_delete_response, step_txn),
	  STATE(TxnState, end_txn) },
	{ METHOD(KV, "Compact", "kv/compaction", pb_compact_request, pb_header_only, step_compact),
	  STATE(CompactState, end_compact) },

	{ METHOD("etcdserverpb.Watch", "Watch", "watch", pb_watch_request, pb_watch_response, step_watch),
	  STATE(WatchState, end_watch), .kind = CALL_STREAM },

	{ METHOD(LEASE, "LeaseGrant", "lease/grant", pb_grant_request, pb_lease_response, step_grant),
	  STATE(LeaseState, NULL) },
	{ METHOD(LEASE, "LeaseRevoke", "lease/revoke", pb_lease_id, pb_header_only, step_revoke),
	  STATE(LeaseState, NULL) },
	{ METHOD(LEASE, "LeaseKeepAlive", "lease/keepalive", pb_lease_id, pb_lease_response, step_keep_alive),
	  .kind = CALL_EACH, .repeatable = true },
	{ METHOD(LEASE, "LeaseTimeToLive", "lease/timetolive", pb_time_to_live_request, pb_lease_response,
			 step_time_to_live),
	  .repeatable = true },
	{ METHOD(LEASE, "LeaseLeases", "lease/leases", pb_empty, pb_leases_response, step_leases),
	  .repeatable = true },

	{ METHOD(LOCK, "Lock", "lock/lock", pb_lock_request, pb_lock_response, step_contest),
	  STATE(ContestState, end_contest), .repeatable = true, .waits = true },
	{ METHOD(LOCK, "Unlock", "lock/unlock", pb_unlock_request, pb_header_only, step_unlock) },
	{ METHOD(ELECTION, "Campaign", "election/campaign", pb_campaign_request, pb_campaign_response,
			 step_contest),
	  STATE(ContestState, end_contest), .repeatable = true, .waits = true },
	{ METHOD(ELECTION, "Proclaim", "election/proclaim", pb_proclaim_request, pb_header_only, step_proclaim) },
	{ METHOD(ELECTION, "Leader", "election/leader", pb_leader_request, pb_leader_response, step_leader),
	  STATE(ObserveState, end_observe), .repeatable = true },
	{ METHOD(ELECTION, "Observe", "election/observe", pb_leader_request, pb_leader_response, step_observe),
	  STATE(ObserveState, end_observe), .kind = CALL_REPLIES },
	{ METHOD(ELECTION, "Resign", "election/resign", pb_proclaim_request, pb_header_only, step_resign),
	  .repeatable = true },

	{ METHOD(CLUSTER, "MemberList", "cluster/member/list", pb_empty, pb_members_response, step_members),
	  .any_shards = true },
	{ METHOD(MAINTENANCE, "Status", "maintenance/status", pb_empty, pb_status_response, step_status) },
	{ METHOD(MAINTENANCE, "Alarm", "maintenance/alarm", pb_alarm_request, pb_alarm_response, step_alarm),
	  .repeatable = true },
	{ METHOD(MAINTENANCE, "Defragment", "maintenance/defragment", pb_empty, pb_header_only,
			 step_defragment) },
	{ METHOD(MAINTENANCE, "MoveLeader", "maintenance/transfer-leadership", pb_move_leader_request,
			 pb_header_only, step_move_leader),
	  STATE(MoveState, end_move_leader), .repeatable = true },
	{ METHOD(MAINTENANCE, "Snapshot", "maintenance/snapshot", pb_empty, pb_snapshot_response, step_snapshot),
	  STATE(SnapshotState, end_snapshot), .kind = CALL_REPLIES, .any_shards = true },
	{ METHOD(AUTH, "Authenticate", "auth/authenticate", pb_authenticate_request, pb_authenticate_response,
			 step_authenticate),
	  .any_shards = true },
	{ METHOD(AUTH, "AuthStatus", "auth/status", pb_empty, pb_auth_status_response, step_auth_status),
	  .any_shards = true },
	{ METHOD(AUTH, "UserList", "auth/user/list", pb_empty, pb_users_response, step_list_users),
	  .repeatable = true },
	{ METHOD(AUTH, "RoleList", "auth/role/list", pb_empty, pb_roles_response, step_list_users),
	  .repeatable = true },
	{ METHOD("grpc.health.v1.Health", "Check", NULL, pb_empty, pb_health_response, step_health),
	  .any_shards = true },

	{ REFUSED(KV, "RangeStream", NULL, "use Range with a limit") },
	{ REFUSED(CLUSTER, "MemberAdd", "cluster/member/add", USE("cluster add")) },
	{ REFUSED(CLUSTER, "MemberRemove", "cluster/member/remove", USE("cluster remove")) },
	{ REFUSED(CLUSTER, "MemberUpdate", "cluster/member/update",
			  "nodes find each other's new addresses; " USE("cluster") " to see them") },
	{ REFUSED(CLUSTER, "MemberPromote", "cluster/member/promote", USE("cluster promote")) },
	{ REFUSED(MAINTENANCE, "Hash", "maintenance/hash", USE("cluster check")) },
	{ REFUSED(MAINTENANCE, "HashKV", "maintenance/hashkv", USE("cluster check")) },
	{ REFUSED(MAINTENANCE, "Downgrade", "maintenance/downgrade",
			  USE("cluster") " to see the feature level") },
	{ REFUSED(AUTH, "AuthEnable", "auth/enable", USE("auth required")) },
	{ REFUSED(AUTH, "AuthDisable", "auth/disable", USE("auth open")) },
	{ REFUSED(AUTH, "UserAdd", "auth/user/add", USE("user add")) },
	{ REFUSED(AUTH, "UserGet", "auth/user/get", USE("user show")) },
	{ REFUSED(AUTH, "UserDelete", "auth/user/delete", USE("user del")) },
	{ REFUSED(AUTH, "UserChangePassword", "auth/user/changepw", USE("user passwd")) },
	{ REFUSED(AUTH, "UserGrantRole", "auth/user/grant", GROUPS USE("user grant NAME --group")) },
	{ REFUSED(AUTH, "UserRevokeRole", "auth/user/revoke", GROUPS USE("user revoke NAME --group")) },
	{ REFUSED(AUTH, "RoleAdd", "auth/role/add", GROUPS USE("user add NAME --no-password")) },
	{ REFUSED(AUTH, "RoleGet", "auth/role/get", GROUPS USE("user show")) },
	{ REFUSED(AUTH, "RoleDelete", "auth/role/delete", GROUPS USE("user del")) },
	{ REFUSED(AUTH, "RoleGrantPermission", "auth/role/grant", GROUPS USE("user grant")) },
	{ REFUSED(AUTH, "RoleRevokePermission", "auth/role/revoke", GROUPS USE("user revoke")) },
};
_Static_assert(sizeof methods / sizeof *methods <= CALL_METHODS_MAX, "the metrics have room for all");

static Status
request_from_json(const CallMethod *method, Slice *text, Buf *out)
{
	return pb_from_json(method->request_type, text, out);
}

static Status
reply_to_json(const CallMethod *method, Slice reply, Buf *out)
{
	return pb_to_json(method->reply_type, reply, out);
}

/* The deepest nesting of messages in which a request's key is looked for: a transaction, its operation, a put. */
#define KEY_DEPTH 3

static Slice
first_key(const PbMessage *m, Slice bytes, int depth)
{
	Slice key = { 0 };
	PbValue v;

	for (size_t i = 0; i < m->nfields && key.len == 0; i++) {
		const PbField *f = &m->fields[i];
		bool names = f->type == PB_BYTES && (strcmp(f->name, "key") == 0 || strcmp(f->name, "name") == 0);

		if ((!names && (f->type != PB_MESSAGE || f->message == NULL || depth == KEY_DEPTH)) ||
			pb_field_value(m, i, bytes, &v) != ST_OK || !v.present)
			continue;
		if (f->label == PB_REPEATED)
			(void) pb_next(&v.list, &v.bytes);
		key = names ? v.bytes : first_key(f->message, v.bytes, depth + 1);
	}
	return key;
}

static Slice
key_of(const CallMethod *method, Slice request)
{
	return first_key(method->request_type, request, 1);
}

const CallService etcd_service = { .methods = methods,
								   .count = sizeof methods / sizeof *methods,
								   .login = etcd_login,
								   .explain = etcd_explain,
								   .from_json = request_from_json,
								   .to_json = reply_to_json,
								   .key_of = key_of };
