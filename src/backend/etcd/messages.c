/*
 * messages.c - the tables of etcd's messages (messages.h). Names and numbers are those of its .proto files.
 *
 * etcd's API comes as protobuf over gRPC, and as JSON through the gateway. kvd has no generated code for either. One
 * table for each message lists its fields, and drives both the decoder and the conversion from and to JSON.
 */
#include "messages.h"

/* A field that is only converted, and one that is also decoded into a member of the struct S. */
#define FIELD(no, kind, text) .number = (no), .type = PB_##kind, .name = (text)
#define MEMBER(no, kind, S, member) FIELD(no, kind, #member), .offset = offsetof(S, member)
#define RENAMED(no, kind, text, S, member) FIELD(no, kind, text), .offset = offsetof(S, member)
#define CHOICE(no, text, inner)                                                                              \
	RENAMED(no, MESSAGE, text, Choice, message), .label = PB_ONEOF, .message = &(inner)
#define LIST .label = PB_REPEATED
#define HEADER FIELD(RESPONSE_HEADER, MESSAGE, "header"), .message = &pb_header
#define TABLE(fields, size) { (fields), sizeof(fields) / sizeof *(fields), (size) }

/* ---- in many messages */

const PbMessage pb_empty = { NULL, 0, 0 };

static const PbField header[] = {
	{ FIELD(HEADER_CLUSTER_ID, UINT64, "cluster_id") },
	{ FIELD(HEADER_MEMBER_ID, UINT64, "member_id") },
	{ FIELD(HEADER_REVISION, INT64, "revision") },
	{ FIELD(HEADER_RAFT_TERM, UINT64, "raft_term") },
};
static const PbMessage pb_header = TABLE(header, 0);

static const PbField header_only[] = { { HEADER } };
const PbMessage pb_header_only = TABLE(header_only, 0);

static const PbField key_value[] = {
	{ MEMBER(KV_KEY, BYTES, KeyValue, key) },
	{ MEMBER(KV_CREATE_REVISION, INT64, KeyValue, create_revision) },
	{ MEMBER(KV_MOD_REVISION, INT64, KeyValue, mod_revision) },
	{ MEMBER(KV_VERSION, INT64, KeyValue, version) },
	{ MEMBER(KV_VALUE, BYTES, KeyValue, value) },
	{ MEMBER(KV_LEASE, INT64, KeyValue, lease) },
};
const PbMessage pb_key_value = TABLE(key_value, sizeof(KeyValue));

/* ---- KV */

static const char *const sort_orders[] = { "NONE", "ASCEND", "DESCEND", NULL };
static const char *const sort_targets[] = { "KEY", "VERSION", "CREATE", "MOD", "VALUE", NULL };

static const PbField range_request[] = {
	{ MEMBER(1, BYTES, RangeRequest, key) },
	{ MEMBER(2, BYTES, RangeRequest, range_end) },
	{ MEMBER(3, INT64, RangeRequest, limit) },
	{ MEMBER(4, INT64, RangeRequest, revision) },
	{ MEMBER(5, ENUM, RangeRequest, sort_order), .names = sort_orders },
	{ MEMBER(6, ENUM, RangeRequest, sort_target), .names = sort_targets },
	{ MEMBER(7, BOOL, RangeRequest, serializable) },
	{ MEMBER(8, BOOL, RangeRequest, keys_only) },
	{ MEMBER(9, BOOL, RangeRequest, count_only) },
	{ MEMBER(10, INT64, RangeRequest, min_mod_revision) },
	{ MEMBER(11, INT64, RangeRequest, max_mod_revision) },
	{ MEMBER(12, INT64, RangeRequest, min_create_revision) },
	{ MEMBER(13, INT64, RangeRequest, max_create_revision) },
};
const PbMessage pb_range_request = TABLE(range_request, sizeof(RangeRequest));

static const PbField range_response[] = {
	{ HEADER },
	{ FIELD(RANGE_KVS, MESSAGE, "kvs"), LIST, .message = &pb_key_value },
	{ FIELD(RANGE_MORE, BOOL, "more") },
	{ FIELD(RANGE_COUNT, INT64, "count") },
};
const PbMessage pb_range_response = TABLE(range_response, 0);

static const PbField put_request[] = {
	{ MEMBER(1, BYTES, PutRequest, key) },         { MEMBER(2, BYTES, PutRequest, value) },
	{ MEMBER(3, INT64, PutRequest, lease) },       { MEMBER(4, BOOL, PutRequest, prev_kv) },
	{ MEMBER(5, BOOL, PutRequest, ignore_value) }, { MEMBER(6, BOOL, PutRequest, ignore_lease) },
};
const PbMessage pb_put_request = TABLE(put_request, sizeof(PutRequest));

static const PbField put_response[] = {
	{ HEADER },
	{ FIELD(PUT_PREV_KV, MESSAGE, "prev_kv"), .message = &pb_key_value },
};
const PbMessage pb_put_response = TABLE(put_response, 0);

static const PbField delete_request[] = {
	{ MEMBER(1, BYTES, DeleteRequest, key) },
	{ MEMBER(2, BYTES, DeleteRequest, range_end) },
	{ MEMBER(3, BOOL, DeleteRequest, prev_kv) },
};
const PbMessage pb_delete_request = TABLE(delete_request, sizeof(DeleteRequest));

static const PbField delete_response[] = {
	{ HEADER },
	{ FIELD(DELETE_DELETED, INT64, "deleted") },
	{ FIELD(DELETE_PREV_KVS, MESSAGE, "prev_kvs"), LIST, .message = &pb_key_value },
};
const PbMessage pb_delete_response = TABLE(delete_response, 0);

static const char *const compare_results[] = { "EQUAL", "GREATER", "LESS", "NOT_EQUAL", NULL };
static const char *const compare_targets[] = { "VERSION", "CREATE", "MOD", "VALUE", "LEASE", NULL };

static const PbField compare[] = {
	{ MEMBER(1, ENUM, Compare, result), .names = compare_results },
	{ MEMBER(2, ENUM, Compare, target), .names = compare_targets },
	{ MEMBER(3, BYTES, Compare, key) },
	{ RENAMED(4, INT64, "version", Compare, number), .label = PB_ONEOF },
	{ RENAMED(5, INT64, "create_revision", Compare, number), .label = PB_ONEOF },
	{ RENAMED(6, INT64, "mod_revision", Compare, number), .label = PB_ONEOF },
	{ MEMBER(7, BYTES, Compare, value), .label = PB_ONEOF },
	{ RENAMED(8, INT64, "lease", Compare, number), .label = PB_ONEOF },
	{ MEMBER(64, BYTES, Compare, range_end) },
};
const PbMessage pb_compare = TABLE(compare, sizeof(Compare));

static const PbField request_op[] = {
	{ CHOICE(REQUEST_RANGE, "request_range", pb_range_request) },
	{ CHOICE(REQUEST_PUT, "request_put", pb_put_request) },
	{ CHOICE(REQUEST_DELETE, "request_delete_range", pb_delete_request) },
	{ CHOICE(REQUEST_TXN, "request_txn", pb_txn_request) },
};
const PbMessage pb_request_op = TABLE(request_op, sizeof(Choice));

static const PbField response_op[] = {
	{ CHOICE(REQUEST_RANGE, "response_range", pb_range_response) },
	{ CHOICE(REQUEST_PUT, "response_put", pb_put_response) },
	{ CHOICE(REQUEST_DELETE, "response_delete_range", pb_delete_response) },
	{ CHOICE(REQUEST_TXN, "response_txn", pb_txn_response) },
};
static const PbMessage pb_response_op = TABLE(response_op, sizeof(Choice));

static const PbField txn_request[] = {
	{ MEMBER(1, MESSAGE, TxnRequest, compare), LIST, .message = &pb_compare },
	{ MEMBER(2, MESSAGE, TxnRequest, success), LIST, .message = &pb_request_op },
	{ MEMBER(3, MESSAGE, TxnRequest, failure), LIST, .message = &pb_request_op },
};
const PbMessage pb_txn_request = TABLE(txn_request, sizeof(TxnRequest));

static const PbField txn_response[] = {
	{ HEADER },
	{ FIELD(TXN_SUCCEEDED, BOOL, "succeeded") },
	{ FIELD(TXN_RESPONSES, MESSAGE, "responses"), LIST, .message = &pb_response_op },
};
const PbMessage pb_txn_response = TABLE(txn_response, 0);

static const PbField compact_request[] = {
	{ MEMBER(1, INT64, CompactRequest, revision) },
	{ MEMBER(2, BOOL, CompactRequest, physical) },
};
const PbMessage pb_compact_request = TABLE(compact_request, sizeof(CompactRequest));

/* ---- Watch */

static const char *const filter_types[] = { "NOPUT", "NODELETE", NULL };
static const char *const event_types[] = { "PUT", "DELETE", NULL };

static const PbField watch_create[] = {
	{ MEMBER(1, BYTES, WatchCreate, key) },
	{ MEMBER(2, BYTES, WatchCreate, range_end) },
	{ MEMBER(3, INT64, WatchCreate, start_revision) },
	{ MEMBER(4, BOOL, WatchCreate, progress_notify) },
	{ MEMBER(5, ENUM, WatchCreate, filters), LIST, .names = filter_types },
	{ MEMBER(6, BOOL, WatchCreate, prev_kv) },
	{ MEMBER(7, INT64, WatchCreate, watch_id) },
	{ MEMBER(8, BOOL, WatchCreate, fragment) },
};
const PbMessage pb_watch_create = TABLE(watch_create, sizeof(WatchCreate));

static const PbField watch_cancel[] = { { RENAMED(1, INT64, "watch_id", IdRequest, id) } };
const PbMessage pb_watch_cancel = TABLE(watch_cancel, sizeof(IdRequest));

static const PbField watch_request[] = {
	{ CHOICE(WATCH_CREATE, "create_request", pb_watch_create) },
	{ CHOICE(WATCH_CANCEL, "cancel_request", pb_watch_cancel) },
	{ CHOICE(WATCH_PROGRESS, "progress_request", pb_empty) },
};
const PbMessage pb_watch_request = TABLE(watch_request, sizeof(Choice));

static const PbField event[] = {
	{ FIELD(EVENT_TYPE, ENUM, "type"), .names = event_types },
	{ FIELD(EVENT_KV, MESSAGE, "kv"), .message = &pb_key_value },
	{ FIELD(EVENT_PREV_KV, MESSAGE, "prev_kv"), .message = &pb_key_value },
};
static const PbMessage pb_event = TABLE(event, 0);

static const PbField watch_response[] = {
	{ HEADER },
	{ FIELD(WATCH_ID, INT64, "watch_id") },
	{ FIELD(WATCH_CREATED, BOOL, "created") },
	{ FIELD(WATCH_CANCELED, BOOL, "canceled") },
	{ FIELD(WATCH_COMPACT_REVISION, INT64, "compact_revision") },
	{ FIELD(WATCH_CANCEL_REASON, STRING, "cancel_reason") },
	{ FIELD(WATCH_FRAGMENT, BOOL, "fragment") },
	{ FIELD(WATCH_EVENTS, MESSAGE, "events"), LIST, .message = &pb_event },
};
const PbMessage pb_watch_response = TABLE(watch_response, 0);

/* ---- Lease */

static const PbField grant_request[] = {
	{ RENAMED(1, INT64, "TTL", IdRequest, ttl) },
	{ RENAMED(2, INT64, "ID", IdRequest, id) },
};
const PbMessage pb_grant_request = TABLE(grant_request, sizeof(IdRequest));

static const PbField lease_id[] = { { RENAMED(LEASE_STATUS_ID, INT64, "ID", IdRequest, id) } };
const PbMessage pb_lease_id = TABLE(lease_id, sizeof(IdRequest));

static const PbField time_to_live_request[] = {
	{ RENAMED(1, INT64, "ID", IdRequest, id) },
	{ MEMBER(2, BOOL, IdRequest, keys) },
};
const PbMessage pb_time_to_live_request = TABLE(time_to_live_request, sizeof(IdRequest));

/* The reply of LeaseTimeToLive. LeaseGrant and LeaseKeepAlive answer with its first three fields. */
static const PbField lease_response[] = {
	{ HEADER },
	{ FIELD(LEASE_ID, INT64, "ID") },
	{ FIELD(LEASE_TTL, INT64, "TTL") },
	{ FIELD(LEASE_GRANTED_TTL, INT64, "grantedTTL") },
	{ FIELD(LEASE_KEYS, BYTES, "keys"), LIST },
};
const PbMessage pb_lease_response = TABLE(lease_response, 0);

static const PbField leases_response[] = {
	{ HEADER },
	{ FIELD(LEASES_LEASES, MESSAGE, "leases"), LIST, .message = &pb_lease_id },
};
const PbMessage pb_leases_response = TABLE(leases_response, 0);

/* ---- Cluster, Maintenance, Auth, Health */

static const PbField member[] = {
	{ FIELD(MEMBER_ID, UINT64, "ID") },
	{ FIELD(MEMBER_NAME, STRING, "name") },
	{ FIELD(MEMBER_PEER_URLS, STRING, "peerURLs"), LIST },
	{ FIELD(MEMBER_CLIENT_URLS, STRING, "clientURLs"), LIST },
	{ FIELD(MEMBER_IS_LEARNER, BOOL, "isLearner") },
};
static const PbMessage pb_member = TABLE(member, 0);

static const PbField members_response[] = {
	{ HEADER },
	{ FIELD(MEMBERS_MEMBERS, MESSAGE, "members"), LIST, .message = &pb_member },
};
const PbMessage pb_members_response = TABLE(members_response, 0);

static const PbField status_response[] = {
	{ HEADER },
	{ FIELD(STATUS_VERSION, STRING, "version") },
	{ FIELD(STATUS_DB_SIZE, INT64, "dbSize") },
	{ FIELD(STATUS_LEADER, UINT64, "leader") },
	{ FIELD(STATUS_RAFT_INDEX, UINT64, "raftIndex") },
	{ FIELD(STATUS_RAFT_TERM, UINT64, "raftTerm") },
	{ FIELD(STATUS_RAFT_APPLIED_INDEX, UINT64, "raftAppliedIndex") },
	{ FIELD(STATUS_ERRORS, STRING, "errors"), LIST },
	{ FIELD(STATUS_DB_SIZE_IN_USE, INT64, "dbSizeInUse") },
	{ FIELD(STATUS_IS_LEARNER, BOOL, "isLearner") },
	{ FIELD(STATUS_STORAGE_VERSION, STRING, "storageVersion") },
	{ FIELD(STATUS_DB_SIZE_QUOTA, INT64, "dbSizeQuota") },
};
const PbMessage pb_status_response = TABLE(status_response, 0);

static const char *const alarm_actions[] = { "GET", "ACTIVATE", "DEACTIVATE", NULL };
static const char *const alarm_types[] = { "NONE", "NOSPACE", "CORRUPT", NULL };

static const PbField alarm_request[] = {
	{ MEMBER(1, ENUM, AlarmRequest, action), .names = alarm_actions },
	{ RENAMED(2, UINT64, "memberID", AlarmRequest, member_id) },
	{ MEMBER(3, ENUM, AlarmRequest, alarm), .names = alarm_types },
};
const PbMessage pb_alarm_request = TABLE(alarm_request, sizeof(AlarmRequest));

static const PbField alarm_member[] = {
	{ FIELD(ALARM_MEMBER_ID, UINT64, "memberID") },
	{ FIELD(ALARM_TYPE, ENUM, "alarm"), .names = alarm_types },
};
static const PbMessage pb_alarm_member = TABLE(alarm_member, 0);

static const PbField alarm_response[] = {
	{ HEADER },
	{ FIELD(ALARMS_ALARMS, MESSAGE, "alarms"), LIST, .message = &pb_alarm_member },
};
const PbMessage pb_alarm_response = TABLE(alarm_response, 0);

static const PbField move_leader_request[] = { { RENAMED(1, UINT64, "targetID", IdRequest, id) } };
const PbMessage pb_move_leader_request = TABLE(move_leader_request, sizeof(IdRequest));

static const PbField authenticate_request[] = {
	{ MEMBER(1, STRING, AuthenticateRequest, name) },
	{ MEMBER(2, STRING, AuthenticateRequest, password) },
};
const PbMessage pb_authenticate_request = TABLE(authenticate_request, sizeof(AuthenticateRequest));

static const PbField authenticate_response[] = {
	{ HEADER },
	{ FIELD(AUTHENTICATE_TOKEN, STRING, "token") },
};
const PbMessage pb_authenticate_response = TABLE(authenticate_response, 0);

static const PbField auth_status_response[] = {
	{ HEADER },
	{ FIELD(AUTH_STATUS_ENABLED, BOOL, "enabled") },
};
const PbMessage pb_auth_status_response = TABLE(auth_status_response, 0);

static const PbField users_response[] = { { HEADER }, { FIELD(NAMES_NAMES, STRING, "users"), LIST } };
const PbMessage pb_users_response = TABLE(users_response, 0);

static const PbField roles_response[] = { { HEADER }, { FIELD(NAMES_NAMES, STRING, "roles"), LIST } };
const PbMessage pb_roles_response = TABLE(roles_response, 0);

static const PbField snapshot_response[] = {
	{ HEADER },
	{ FIELD(SNAPSHOT_REMAINING_BYTES, UINT64, "remaining_bytes") },
	{ FIELD(SNAPSHOT_BLOB, BYTES, "blob") },
	{ FIELD(SNAPSHOT_VERSION, STRING, "version") },
};
const PbMessage pb_snapshot_response = TABLE(snapshot_response, 0);

static const char *const serving_states[] = { "UNKNOWN", "SERVING", "NOT_SERVING", NULL };
static const PbField health_response[] = { { FIELD(HEALTH_STATUS, ENUM, "status"),
											 .names = serving_states } };
const PbMessage pb_health_response = TABLE(health_response, 0);

/* ---- Lock and Election */

static const PbField lock_request[] = {
	{ MEMBER(1, BYTES, LockRequest, name) },
	{ MEMBER(2, INT64, LockRequest, lease) },
};
const PbMessage pb_lock_request = TABLE(lock_request, sizeof(LockRequest));

static const PbField own_lease[] = { { MEMBER(CONTEST_OWN_LEASE, INT64, IdRequest, id) } };
const PbMessage pb_own_lease = TABLE(own_lease, sizeof(IdRequest));

static const PbField lock_response[] = { { HEADER }, { FIELD(LOCK_KEY, BYTES, "key") } };
const PbMessage pb_lock_response = TABLE(lock_response, 0);

static const PbField unlock_request[] = { { MEMBER(1, BYTES, LockRequest, key) } };
const PbMessage pb_unlock_request = TABLE(unlock_request, sizeof(LockRequest));

static const PbField campaign_request[] = {
	{ MEMBER(1, BYTES, LockRequest, name) },
	{ MEMBER(2, INT64, LockRequest, lease) },
	{ MEMBER(3, BYTES, LockRequest, value) },
};
const PbMessage pb_campaign_request = TABLE(campaign_request, sizeof(LockRequest));

static const PbField leader_key[] = {
	{ MEMBER(LEADER_KEY_NAME, BYTES, LockRequest, name) },
	{ MEMBER(LEADER_KEY_KEY, BYTES, LockRequest, key) },
	{ MEMBER(LEADER_KEY_REV, INT64, LockRequest, rev) },
	{ MEMBER(LEADER_KEY_LEASE, INT64, LockRequest, lease) },
};
const PbMessage pb_leader_key = TABLE(leader_key, sizeof(LockRequest));

static const PbField campaign_response[] = {
	{ HEADER },
	{ FIELD(CAMPAIGN_LEADER, MESSAGE, "leader"), .message = &pb_leader_key },
};
const PbMessage pb_campaign_response = TABLE(campaign_response, 0);

static const PbField leader_request[] = { { MEMBER(1, BYTES, LockRequest, name) } };
const PbMessage pb_leader_request = TABLE(leader_request, sizeof(LockRequest));

static const PbField leader_response[] = {
	{ HEADER },
	{ FIELD(LEADER_KV, MESSAGE, "kv"), .message = &pb_key_value },
};
const PbMessage pb_leader_response = TABLE(leader_response, 0);

/* The request of Proclaim. Resign has only its first field. */
static const PbField proclaim_request[] = {
	{ MEMBER(1, MESSAGE, LockRequest, leader), .message = &pb_leader_key },
	{ MEMBER(2, BYTES, LockRequest, value) },
};
const PbMessage pb_proclaim_request = TABLE(proclaim_request, sizeof(LockRequest));

/* ---- what etcdctl prints. It is only read as JSON, so the numbers are this table's own. */

static const PbField export_header[] = { { MEMBER(1, INT64, ExportLine, revision) } };
const PbMessage pb_export_header = TABLE(export_header, sizeof(ExportLine));

static const PbField export_line[] = {
	{ MEMBER(1, MESSAGE, ExportLine, header), .message = &pb_export_header },
	{ MEMBER(2, MESSAGE, ExportLine, kvs), LIST, .message = &pb_key_value },
	{ MEMBER(3, INT64, ExportLine, count) },
	{ RENAMED(4, INT64, "id", ExportLine, lease) },
	{ MEMBER(5, INT64, ExportLine, ttl) },
	{ RENAMED(6, INT64, "granted-ttl", ExportLine, granted_ttl) },
};
const PbMessage pb_export_line = TABLE(export_line, sizeof(ExportLine));
