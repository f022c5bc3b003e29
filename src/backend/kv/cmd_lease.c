/*
 * cmd_lease.c - LEASE: the actions of backend/lease.h.
 *
 * A *lease* deletes the keys that are attached to it unless its client renews it in time. The binary protocol, HTTP and
 * etcd's API share the operations that grant, renew, revoke, show and list leases, so this file has only their form in
 * the binary protocol. One request may renew many leases, so each lease in an answer has its own status.
 */
#include <stdlib.h>

#include "backend/lease_page.h"
#include "backend/shards.h"
#include "common/proto_lease.h"
#include "kv_client.h"

/* The fixed part of the answer: u64 moves, u16 shard, u8 more, a zero byte, u32 count of leases. */
#define ANSWER_HEAD 16
/* The fixed part of each lease in the answer: id, TTL, time left, status, and the length of the user's name. */
#define LEASE_HEAD 28

/* The answer that is being made, at the end of Client.out. */
typedef struct LeaseAnswer {
	const ProtoLease *request;
	int timeout_ms;
	/* The offset in Client.out at which the answer's payload begins. */
	size_t from;
	uint32_t count;
	bool more;
} LeaseAnswer;

static Status
put_lease(Client *c, LeaseAnswer *a, const LeaseInfo *lease, Status status)
{
	uint8_t head[LEASE_HEAD];

	put_u64(head, lease->id);
	put_u64(head + 8, lease->ttl_ms);
	put_u64(head + 16, lease->left_ms);
	put_u16(head + 24, (uint16_t) status);
	put_u16(head + 26, (uint16_t) strlen(lease->user));
	a->count++;
	KV_TRY(buf_append(&c->out, head, sizeof head));
	return buf_append_slice(&c->out, slice_str(lease->user));
}

static Status
grant_lease(Client *c, LeaseAnswer *a)
{
	LeaseInfo lease;

	KV_TRY(op_lease_grant(a->request->id, a->request->ttl_ms, a->timeout_ms, &lease));
	return put_lease(c, a, &lease, ST_OK);
}

static Status
renew_leases(Client *c, LeaseAnswer *a)
{
	const ProtoLease *q = a->request;
	size_t n = 1 + q->rest.len / 8;
	LeaseRenewal *all;
	uint64_t moves;
	Status st;

	if (n > LEASE_RENEW_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "one request renews at most %d leases, this one %zu",
						   LEASE_RENEW_MAX, n);
	all = calloc(n, sizeof *all);
	if (all == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to renew %zu leases", n);
	for (size_t i = 0; i < n; i++)
		all[i].id = i == 0 ? q->id : get_u64(q->rest.data + 8 * (i - 1));
	st = op_lease_renew(all, (uint32_t) n, a->timeout_ms, &moves);
	for (size_t i = 0; i < n && st == ST_OK; i++) {
		uint64_t ttl_ms = all[i].status == ST_OK ? all[i].ttl_ms : 0;

		st = put_lease(c, a, &(LeaseInfo){ .id = all[i].id, .ttl_ms = ttl_ms, .left_ms = ttl_ms },
					   all[i].status);
	}
	free(all);
	return st;
}

static bool
is_full(const Client *c, const LeaseAnswer *a)
{
	return c->out.len - a->from >= PROTO_PAGE_DEFAULT;
}

/* A ScanVisit that appends one key of a lease to the answer, or stops the scan if the page is full. */
static Status
put_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Slice key = op_key_given(e->key);
	uint8_t length[4];

	*stop = is_full(c, arg);
	if (*stop)
		return ST_OK;
	put_u32(length, (uint32_t) key.len);
	KV_TRY(buf_append(&c->out, length, sizeof length));
	return buf_append_slice(&c->out, key);
}

/* An OpRead that appends the requested lease, and a page of its keys. */
static Status
show_lease(Client *c, void *arg)
{
	LeaseAnswer *a = arg;
	LeaseInfo lease;

	a->count = 0;
	KV_TRY(op_lease_get(c, a->request->id, &lease));
	KV_TRY(put_lease(c, a, &lease, ST_OK));
	return op_lease_page_of_keys(c, lease.id, a->request->rest, put_key, a, &a->more);
}

/* A LeaseVisit that appends one lease to the answer, or stops the walk if the page is full. */
static Status
put_listed(Client *c, void *arg, const LeaseInfo *lease, bool *stop)
{
	*stop = is_full(c, arg);
	return *stop ? ST_OK : put_lease(c, arg, lease, ST_OK);
}

/* An OpRead that appends a page of the list of leases. */
static Status
list_leases(Client *c, void *arg)
{
	LeaseAnswer *a = arg;

	a->count = 0;
	return op_lease_page(c, a->request->id, put_listed, a, &a->more);
}

static Status
run_action(Client *c, LeaseAnswer *a)
{
	const ProtoLease *q = a->request;
	uint64_t version;

	if (q->key.len > 0)
		KV_TRY(op_check_keys(&q->key, 1, 1, 0));
	switch (q->action) {
	case PROTO_LEASE_GRANT:
		return grant_lease(c, a);
	case PROTO_LEASE_RENEW:
		return renew_leases(c, a);
	case PROTO_LEASE_REVOKE:
		return op_lease_revoke(q->id, a->timeout_ms, &version);
	default:
		/* These actions need no permission, but the client's user must still exist. */
		KV_TRY(permissions_login_valid());
		return op_read_with(c, &(ReadOptions){ .timeout_ms = a->timeout_ms },
							q->action == PROTO_LEASE_SHOW ? show_lease : list_leases, a);
	}
}

Status
cmd_lease(Client *c, const Request *r)
{
	static const uint8_t head[ANSWER_HEAD];
	ProtoLease q;
	LeaseAnswer a = { .request = &q };
	size_t at;
	Status st = proto_lease_decode(slice_of(r->payload, r->header.length), &q);

	/* A request that was to be forwarded comes here without the dispatcher's check, if this node leads by then. */
	if (st == ST_OK)
		st = permissions_command(access_of_kv(PROTO_LEASE, (int) q.action), "lease");
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	a.timeout_ms = deadline_of(q.deadline_ms);
	KV_TRY(answer_begin(c, &at));
	a.from = c->out.len;
	KV_TRY(buf_append(&c->out, head, sizeof head));
	st = run_action(c, &a);
	put_u64(c->out.data + a.from, op_lease_gones());
	put_u16(c->out.data + a.from + 8, shards_self());
	c->out.data[a.from + 10] = a.more;
	put_u32(c->out.data + a.from + 12, a.count);
	return answer_done(c, r, at, st);
}
