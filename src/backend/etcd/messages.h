/*
 * messages.h - the messages of etcd's v3 API: a struct for each request, and the field numbers of the responses.
 *
 * kvd has no generated protobuf code. The numbers here are those of etcd's .proto files, and must not change.
 *
 * messages.c has their tables. pb_decode() fills the structs, and the calls write responses with a PbWriter.
 */
#ifndef BACKEND_ETCD_MESSAGES_H
#define BACKEND_ETCD_MESSAGES_H

#include "backend/etcd_export.h"

/* ---- in many messages */

/* The field number of the header, with which each response begins. */
enum { RESPONSE_HEADER = 1 };
enum { HEADER_CLUSTER_ID = 1, HEADER_MEMBER_ID, HEADER_REVISION, HEADER_RAFT_TERM };
enum { KV_KEY = 1, KV_CREATE_REVISION, KV_MOD_REVISION, KV_VERSION, KV_VALUE, KV_LEASE };

extern const PbMessage pb_empty, pb_header_only, pb_key_value;

/* ---- KV */

enum { SORT_NONE, SORT_ASCEND, SORT_DESCEND };
enum { SORT_BY_KEY, SORT_BY_VERSION, SORT_BY_CREATE, SORT_BY_MOD, SORT_BY_VALUE };

typedef struct RangeRequest {
	Slice key, range_end;
	int64_t limit, revision, sort_order, sort_target;
	bool serializable, keys_only, count_only;
	int64_t min_mod_revision, max_mod_revision, min_create_revision, max_create_revision;
} RangeRequest;
enum { RANGE_KVS = 2, RANGE_MORE, RANGE_COUNT };

typedef struct PutRequest {
	Slice key, value;
	int64_t lease;
	bool prev_kv, ignore_value, ignore_lease;
} PutRequest;
enum { PUT_PREV_KV = 2 };

typedef struct DeleteRequest {
	Slice key, range_end;
	bool prev_kv;
} DeleteRequest;
enum { DELETE_DELETED = 2, DELETE_PREV_KVS };

enum { COMPARE_EQUAL, COMPARE_GREATER, COMPARE_LESS, COMPARE_NOT_EQUAL };
enum { TARGET_VERSION, TARGET_CREATE, TARGET_MOD, TARGET_VALUE, TARGET_LEASE };
/* In a Compare message, the operand for a target has the field number COMPARE_FIRST_OPERAND + target. */
enum { COMPARE_FIRST_OPERAND = 4 };

typedef struct Compare {
	/* The field number of the operand that the request has given. */
	uint32_t operand;
	int64_t result, target;
	Slice key, range_end;
	int64_t number;
	Slice value;
} Compare;

/* The field numbers of RequestOp and of ResponseOp. */
typedef enum RequestKind {
	REQUEST_NONE,
	REQUEST_RANGE,
	REQUEST_PUT,
	REQUEST_DELETE,
	REQUEST_TXN
} RequestKind;

/* A decoded RequestOp or WatchRequest, which holds one of several messages. `kind` is that message's field number. */
typedef struct Choice {
	uint32_t kind;
	Slice message;
} Choice;

typedef struct TxnRequest {
	PbList compare, success, failure;
} TxnRequest;
enum { TXN_SUCCEEDED = 2, TXN_RESPONSES };

typedef struct CompactRequest {
	int64_t revision;
	bool physical;
} CompactRequest;

extern const PbMessage pb_range_request, pb_range_response, pb_put_request, pb_put_response,
	pb_delete_request, pb_delete_response, pb_compare, pb_request_op, pb_txn_request, pb_txn_response,
	pb_compact_request;

/* ---- Watch */

enum { WATCH_CREATE = 1, WATCH_CANCEL, WATCH_PROGRESS };
enum { FILTER_NOPUT, FILTER_NODELETE };

typedef struct WatchCreate {
	Slice key, range_end;
	int64_t start_revision, watch_id;
	bool progress_notify, prev_kv, fragment;
	PbList filters;
} WatchCreate;

enum { WATCH_ID = 2, WATCH_CREATED, WATCH_CANCELED, WATCH_COMPACT_REVISION, WATCH_CANCEL_REASON };
enum { WATCH_FRAGMENT = 7, WATCH_EVENTS = 11 };
enum { EVENT_TYPE = 1, EVENT_KV, EVENT_PREV_KV };
enum { EVENT_TYPE_PUT, EVENT_TYPE_DELETE };

extern const PbMessage pb_watch_request, pb_watch_create, pb_watch_cancel, pb_watch_response;

/* ---- Lease */

/* A request about a lease. It also serves other requests that only name an id, such as MoveLeader. */
typedef struct IdRequest {
	int64_t id;
	/* For LeaseGrant, the TTL in seconds. */
	int64_t ttl;
	/* For LeaseTimeToLive, whether the lease's keys are wanted. */
	bool keys;
} IdRequest;
enum { LEASE_ID = 2, LEASE_TTL, LEASE_GRANTED_TTL, LEASE_KEYS };
enum { LEASES_LEASES = 2, LEASE_STATUS_ID = 1 };

extern const PbMessage pb_grant_request, pb_lease_id, pb_time_to_live_request, pb_lease_response,
	pb_leases_response;

/* ---- Cluster, Maintenance, Auth, Health */

enum { MEMBER_ID = 1, MEMBER_NAME, MEMBER_PEER_URLS, MEMBER_CLIENT_URLS, MEMBER_IS_LEARNER };
enum { MEMBERS_MEMBERS = 2 };

enum {
	STATUS_VERSION = 2,
	STATUS_DB_SIZE,
	STATUS_LEADER,
	STATUS_RAFT_INDEX,
	STATUS_RAFT_TERM,
	STATUS_RAFT_APPLIED_INDEX,
	STATUS_ERRORS,
	STATUS_DB_SIZE_IN_USE,
	STATUS_IS_LEARNER,
	STATUS_STORAGE_VERSION,
	STATUS_DB_SIZE_QUOTA
};

enum { ALARM_GET, ALARM_ACTIVATE, ALARM_DEACTIVATE };
enum { ALARM_NONE, ALARM_NOSPACE, ALARM_CORRUPT };

typedef struct AlarmRequest {
	int64_t action, alarm;
	uint64_t member_id;
} AlarmRequest;
enum { ALARMS_ALARMS = 2, ALARM_MEMBER_ID = 1, ALARM_TYPE = 2 };

typedef struct AuthenticateRequest {
	Slice name, password;
} AuthenticateRequest;
enum { AUTHENTICATE_TOKEN = 2 };
enum { AUTH_STATUS_ENABLED = 2 };
/* The field of the names in the replies of UserList and RoleList. */
enum { NAMES_NAMES = 2 };

enum { SNAPSHOT_REMAINING_BYTES = 2, SNAPSHOT_BLOB, SNAPSHOT_VERSION };
enum { HEALTH_STATUS = 1, HEALTH_SERVING = 1, HEALTH_NOT_SERVING = 2 };

extern const PbMessage pb_members_response, pb_status_response, pb_alarm_request, pb_alarm_response,
	pb_move_leader_request, pb_authenticate_request, pb_authenticate_response, pb_auth_status_response,
	pb_users_response, pb_roles_response, pb_snapshot_response, pb_health_response;

/* ---- Lock and Election */

/* Any request of the services Lock and Election, or a LeaderKey message. */
typedef struct LockRequest {
	Slice name, key, value;
	int64_t lease, rev;
	/* An encoded LeaderKey message. */
	Slice leader;
} LockRequest;
/* A field of kvd's own in Lock and Campaign: the id that a node has drawn for a contender without a lease. */
enum { CONTEST_OWN_LEASE = 1000 };
enum { LOCK_KEY = 2, CAMPAIGN_LEADER = 2, LEADER_KV = 2 };
enum { LEADER_KEY_NAME = 1, LEADER_KEY_KEY, LEADER_KEY_REV, LEADER_KEY_LEASE };

extern const PbMessage pb_lock_request, pb_own_lease, pb_lock_response, pb_unlock_request,
	pb_campaign_request, pb_campaign_response, pb_leader_key, pb_leader_request, pb_leader_response,
	pb_proclaim_request;

/* ---- the JSON that etcdctl prints. Both tables decode into an ExportLine */

extern const PbMessage pb_export_line, pb_export_header;

#endif
