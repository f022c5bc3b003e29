/*
 * errors.c - etcd's codes and texts. Its clients recognize an error by the whole text.
 *
 * kvd has other errors, in other words. So the tables here map a failure to the gRPC code and the exact words that
 * etcd would send. kvd's own message travels separately, in the trailer kvd-detail.
 */
#include "backend/park.h"
#include "common/config.h"
#include "etcd_internal.h"

typedef struct Explanation {
	CallCode code;
	const char *text;
} Explanation;

static const Explanation errors[] = {
	[ETCD_EMPTY_KEY] = { CALL_INVALID_ARGUMENT, "etcdserver: key is not provided" },
	[ETCD_KEY_NOT_FOUND] = { CALL_INVALID_ARGUMENT, "etcdserver: key not found" },
	[ETCD_VALUE_PROVIDED] = { CALL_INVALID_ARGUMENT, "etcdserver: value is provided" },
	[ETCD_LEASE_PROVIDED] = { CALL_INVALID_ARGUMENT, "etcdserver: lease is provided" },
	[ETCD_DUPLICATE_KEY] = { CALL_INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request" },
	[ETCD_TOO_MANY_OPS] = { CALL_INVALID_ARGUMENT, "etcdserver: too many operations in txn request" },
	[ETCD_INVALID_SORT] = { CALL_INVALID_ARGUMENT, "etcdserver: invalid sort option" },
	[ETCD_FUTURE_REVISION] = { CALL_OUT_OF_RANGE,
							   "etcdserver: mvcc: required revision is a future revision" },
	[ETCD_ANSWER_TOO_LARGE] = { CALL_RESOURCE_EXHAUSTED, "kvd: the answer would be larger than 1 GiB or "
														 "command_memory: ask for fewer keys, with limit" },
	[ETCD_COLLECTION] = { CALL_FAILED_PRECONDITION,
						  "kvd: the key holds a collection, which has no value in etcd's API" },
	[ETCD_LEASE_EXISTS] = { CALL_FAILED_PRECONDITION, "etcdserver: lease already exists" },
	[ETCD_TTL_TOO_LARGE] = { CALL_OUT_OF_RANGE, "etcdserver: too large lease TTL" },
	[ETCD_INVALID_TOKEN] = { CALL_UNAUTHENTICATED, "etcdserver: invalid auth token" },
	[ETCD_AUTH_NOT_ENABLED] = { CALL_FAILED_PRECONDITION, "etcdserver: authentication is not enabled" },
	[ETCD_BAD_TRANSFEREE] = { CALL_FAILED_PRECONDITION, "etcdserver: bad leader transferee" },
	[ETCD_NOT_ELECTED] = { CALL_UNKNOWN, "election: not leader" },
	[ETCD_NOBODY_ELECTED] = { CALL_UNKNOWN, "election: no leader" },
	[ETCD_LEADER_MISSING] = { CALL_UNKNOWN, "\"leader\" field must be provided" },
};

/* The code and text for each Status. Where the text is NULL, the client gets kvd's own message. */
static const Explanation statuses[] = {
	[ST_BAD_REQUEST] = { CALL_INVALID_ARGUMENT, NULL },
	[ST_KEY_TOO_LARGE] = { CALL_INVALID_ARGUMENT, "etcdserver: request is too large" },
	[ST_VALUE_TOO_LARGE] = { CALL_INVALID_ARGUMENT, "etcdserver: request is too large" },
	[ST_BATCH_TOO_LARGE] = { CALL_INVALID_ARGUMENT, "etcdserver: too many operations in txn request" },
	[ST_OUT_OF_RANGE] = { CALL_OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision" },
	[ST_SNAPSHOT_GONE] = { CALL_OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted" },
	[ST_LEASE_GONE] = { CALL_NOT_FOUND, "etcdserver: requested lease not found" },
	[ST_NO_SPACE] = { CALL_RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded" },
	[ST_BUSY] = { CALL_RESOURCE_EXHAUSTED, "etcdserver: too many requests" },
	[ST_OUT_OF_MEMORY] = { CALL_RESOURCE_EXHAUSTED, "etcdserver: too many requests" },
	[ST_TOO_MANY_CONNECTIONS] = { CALL_RESOURCE_EXHAUSTED, "etcdserver: too many requests" },
	[ST_NOT_LEADER] = { CALL_UNAVAILABLE, "etcdserver: no leader" },
	[ST_TIMEOUT] = { CALL_UNAVAILABLE, "etcdserver: request timed out" },
	[ST_OUTCOME_UNKNOWN] = { CALL_UNAVAILABLE, "etcdserver: request timed out" },
	[ST_SHUTTING_DOWN] = { CALL_UNAVAILABLE, "etcdserver: server stopped" },
	[ST_STARTING] = { CALL_UNAVAILABLE, NULL },
	[ST_LOGIN_NEEDED] = { CALL_INVALID_ARGUMENT, "etcdserver: user name is empty" },
	[ST_LOGIN_FAILED] = { CALL_INVALID_ARGUMENT,
						  "etcdserver: authentication failed, invalid user ID or password" },
	[ST_DENIED] = { CALL_PERMISSION_DENIED, "etcdserver: permission denied" },
	[ST_TLS_NEEDED] = { CALL_PERMISSION_DENIED, NULL },
	[ST_WRONG_SHARD] = { CALL_FAILED_PRECONDITION, NULL },
	[ST_CROSS_SHARD] = { CALL_FAILED_PRECONDITION, NULL },
	[ST_WRONG_TYPE] = { CALL_FAILED_PRECONDITION, NULL },
	[ST_CORRUPT] = { CALL_DATA_LOSS, NULL },
};

Status
etcd_fail(Call *call, EtcdError error)
{
	return call_fail(call, errors[error].code, errors[error].text);
}

CallCode
etcd_explain(Status st, const char **text)
{
	bool known;

	st = status_for_client(st);
	known = (size_t) st < sizeof statuses / sizeof *statuses && statuses[st].code != CALL_OK;
	if (st == ST_LOGIN_NEEDED && identity()->login == LOGIN_NONE && config.tls != TLS_CERTIFICATE)
		(void) status_fail(st,
						   "log in first, as with \"etcdctl --user NAME\". A certificate logs in only if its "
						   "common name is a user that was added with \"kvctl user add NAME --certificate\"");
	*text = known ? statuses[st].text : NULL;
	return known ? statuses[st].code : CALL_INTERNAL;
}
