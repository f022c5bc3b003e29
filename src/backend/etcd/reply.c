/*
 * reply.c - what all calls do with their messages: decode the request, and write headers and keys.
 *
 * Each response of etcd's API begins with the same header: cluster, member, revision and Raft term. Many also contain
 * keys as etcd's KeyValue. So the methods share this code, which writes protobuf straight into the reply buffer of the
 * request (the *call*, backend/call.h).
 */
#include "etcd_internal.h"

/* The approximate bytes that the numbers and tags of a KeyValue message take. */
#define KEY_VALUE_OVERHEAD 20

Status
etcd_request(Call *call, void *out)
{
	KV_TRY(permissions_login_valid());
	return pb_decode(call->method->request_type, call->request, out);
}

Status
reply_begin(Call *call, uint64_t revision, PbWriter *w)
{
	size_t begun;

	*w = (PbWriter){ 0 };
	KV_TRY(call_reply_begin(call, &w->out));
	begun = pb_begin(w, RESPONSE_HEADER, 0);
	pb_put_number(w, HEADER_CLUSTER_ID, get_u64(kvstore_control()->cluster_id));
	pb_put_number(w, HEADER_MEMBER_ID, call->member);
	pb_put_number(w, HEADER_REVISION, revision);
	pb_put_number(w, HEADER_RAFT_TERM, wal_term());
	pb_end(w, begun);
	return w->status;
}

Status
reply_end(Call *call, const PbWriter *w)
{
	KV_TRY(w->status);
	return call_reply_end(call);
}

Status
reply_header(Call *call, uint64_t revision)
{
	PbWriter w;

	KV_TRY(reply_begin(call, revision, &w));
	return reply_end(call, &w);
}

void
put_key_value(PbWriter *w, uint32_t field, const Entry *e, bool with_value)
{
	Slice value = with_value && !e->typed ? e->value : slice_of(NULL, 0);
	size_t begun = pb_begin(w, field, KEY_VALUE_OVERHEAD + e->key.len + value.len);

	pb_put_bytes(w, KV_KEY, op_key_given(e->key));
	pb_put_number(w, KV_CREATE_REVISION, entry_created(e));
	pb_put_number(w, KV_MOD_REVISION, entry_revision(e));
	pb_put_number(w, KV_VERSION, entry_counter(e));
	pb_put_bytes(w, KV_VALUE, value);
	pb_put_number(w, KV_LEASE, entry_lease(e));
	pb_end(w, begun);
}
