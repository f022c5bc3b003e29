/*
 * lease.c - the calls of the service Lease. etcd's leases are kvd's (backend/lease.h), with TTLs in seconds.
 *
 * A lease deletes its keys unless the client renews it in time. etcd's clients rely on details in which kvd's own
 * operations differ, so this file adapts them. For example, the grant of an id that is in use fails, and the renewal
 * of a lease that is gone answers with the TTL 0 instead of an error.
 */
#include <stdlib.h>

#include "backend/lease_page.h"
#include "backend/work.h"
#include "etcd_internal.h"

#define TTL_MIN 2
#define MS_PER_SECOND 1000

static Status
reply_lease(Call *call, uint64_t id, int64_t ttl, PbWriter *w)
{
	KV_TRY(reply_begin(call, history_now().revision, w));
	pb_put_number(w, LEASE_ID, id);
	pb_put_number(w, LEASE_TTL, (uint64_t) ttl);
	return ST_OK;
}

static Status
answer_with_lease(Call *call, uint64_t id, int64_t ttl)
{
	PbWriter w;

	KV_TRY(reply_lease(call, id, ttl, &w));
	return reply_end(call, &w);
}

/* Fail the call if a live lease has this id. kvd's own grant would renew that lease, but etcd's refuses. */
static Status
check_unused(Call *call, uint64_t id)
{
	LeaseInfo lease;
	Status st = op_lease_get(call->client, id, &lease);

	if (st == ST_OK)
		return etcd_fail(call, ETCD_LEASE_EXISTS);
	return st == ST_LEASE_GONE ? ST_OK : st;
}

/*
 * After a grant, fail the call if the lease existed just before it. Another grant of the id then came first, and this
 * one has only renewed the lease.
 */
static Status
check_first(Call *call, uint64_t id)
{
	Snapshot before = { .at = call->written, .log_time = call->client->snapshot.log_time };
	Lease lease;
	Status st = lease_get(&before, id, &lease);

	if (st == ST_OK)
		return etcd_fail(call, ETCD_LEASE_EXISTS);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Delete the keys of a lease that has ended, suspending the call for each record. Returns OK once nothing is left. */
static Status
end_lease(Call *call, uint64_t id)
{
	Buf body = { 0 };
	uint32_t count;
	Status st;

	op_end_read(call->client);
	st = lease_end_record(id, &body, &count);
	if (st == ST_OK && count > 0)
		st = call_write_record(call, slice_buf(&body), count);
	buf_free(&body);
	return st;
}

static Status
finish_grant(Call *call, const IdRequest *q)
{
	if (call->lease.status != ST_OK)
		return etcd_fail(call, ETCD_LEASE_EXISTS);
	if (q->id != 0)
		KV_TRY(check_first(call, call->lease.id));
	return answer_with_lease(call, call->lease.id, q->ttl);
}

Status
step_grant(Call *call)
{
	LeaseState *s = call->state;
	IdRequest q;
	uint64_t id;

	KV_TRY(etcd_request(call, &q));
	KV_TRY(permissions_command(ACCESS_WRITER, "LeaseGrant"));
	if (q.ttl > (int64_t) (LEASE_TTL_MAX_MS / MS_PER_SECOND))
		return etcd_fail(call, ETCD_TTL_TOO_LARGE);
	if (q.ttl < TTL_MIN)
		q.ttl = TTL_MIN;
	if (s->changed && call->written != 0)
		return finish_grant(call, &q);
	s->changed = false;
	id = (uint64_t) q.id;
	if (id != 0) {
		KV_TRY(call_read(call, CALL_READ_LEADER));
		KV_TRY(check_unused(call, id));
		/* A lease that has expired may still have the id, so end it first. */
		KV_TRY(end_lease(call, id));
	} else {
		KV_TRY(op_lease_draw_id(&id));
	}
	s->changed = true;
	return call_change_lease(call, LEASE_GRANT, id, (uint64_t) q.ttl * MS_PER_SECOND);
}

/*
 * Runs LeaseRevoke. If the client gives up between the revocation and the deletion of the keys, the reaper deletes
 * them.
 */
Status
step_revoke(Call *call)
{
	LeaseState *s = call->state;
	IdRequest q;

	KV_TRY(etcd_request(call, &q));
	if (!s->changed && call->written == 0) {
		KV_TRY(permissions_command(ACCESS_WRITER, "LeaseRevoke"));
		if (q.id == 0)
			return status_fail(ST_LEASE_GONE, "no lease has the id 0");
		return call_change_lease(call, LEASE_REVOKE, (uint64_t) q.id, 0);
	}
	KV_TRY(op_lease_refusal(&call->lease));
	s->changed = true;
	KV_TRY(end_lease(call, (uint64_t) q.id));
	return reply_header(call, history_now().revision);
}

/* Runs LeaseKeepAlive. A lease that is gone has the TTL 0, and is no error. */
Status
step_keep_alive(Call *call)
{
	IdRequest q;

	KV_TRY(etcd_request(call, &q));
	KV_TRY(permissions_command(ACCESS_WRITER, "LeaseKeepAlive"));
	if (q.id == 0)
		return answer_with_lease(call, 0, 0);
	if (call->written == 0)
		return call_change_lease(call, LEASE_RENEW, (uint64_t) q.id, 0);
	if (call->lease.status == ST_DENIED)
		return op_lease_refusal(&call->lease);
	return answer_with_lease(call, (uint64_t) q.id,
							 call->lease.status == ST_OK ? (int64_t) (call->lease.ttl_ms / MS_PER_SECOND)
														 : 0);
}

static Status
put_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	PbWriter *w = arg;

	(void) c;
	/* Stop when the reply is too large, because it is refused then anyway. */
	*stop = w->out->len > CALL_REPLY_MAX;
	if (e->key.data[0] == KEYSPACE_USER)
		pb_put_any_bytes(w, LEASE_KEYS, op_key_given(e->key));
	return w->status;
}

static Status
put_keys(Client *c, uint64_t id, PbWriter *w, Buf *after)
{
	for (uint64_t since_ns = 0;;) {
		ScanEnd end;

		KV_TRY(op_lease_keys(c, id, slice_buf(after), put_key, w, &end));
		if (end != SCAN_PAUSED)
			return ST_OK;
		KV_TRY(buf_set(after, slice_buf(&c->key)));
		KV_TRY(work_next_walk(c, &since_ns));
	}
}

/* Runs LeaseTimeToLive. A lease that is gone has the TTL -1, and is no error. */
Status
step_time_to_live(Call *call)
{
	Buf after = { 0 };
	LeaseInfo lease;
	IdRequest q;
	PbWriter w;
	Status st;

	KV_TRY(etcd_request(call, &q));
	KV_TRY(call_read(call, CALL_READ_LEADER));
	st = op_lease_get(call->client, (uint64_t) q.id, &lease);
	if (st != ST_OK)
		return st == ST_LEASE_GONE ? answer_with_lease(call, (uint64_t) q.id, -1) : st;
	KV_TRY(reply_lease(call, lease.id, (int64_t) (lease.left_ms / MS_PER_SECOND), &w));
	pb_put_number(&w, LEASE_GRANTED_TTL, lease.ttl_ms / MS_PER_SECOND);
	if (q.keys)
		st = put_keys(call->client, lease.id, &w, &after);
	buf_free(&after);
	KV_TRY(st);
	return reply_end(call, &w);
}

typedef struct Listed {
	uint64_t left_ms, id;
} Listed;

typedef ARRAY_OF(Listed) ListedArray;

static Status
collect_lease(Client *c, void *arg, const LeaseInfo *lease, bool *stop)
{
	(void) c;
	*stop = false;
	return buf_append(arg, &(Listed){ lease->left_ms, lease->id }, sizeof(Listed));
}

static int
by_expiry(const void *left, const void *right)
{
	const Listed *a = left, *b = right;

	if (a->left_ms != b->left_ms)
		return a->left_ms < b->left_ms ? -1 : 1;
	return (a->id > b->id) - (a->id < b->id);
}

/* Append the ids of all leases in the order of their expiry, as etcd lists them. */
static Status
put_leases(Client *c, ListedArray *found, PbWriter *w)
{
	Listed *all;
	bool more;
	size_t n;

	KV_TRY(op_lease_page(c, 0, collect_lease, found, &more));
	all = found->items;
	n = ARRAY_COUNT(*found);
	if (n > 1)
		qsort(all, n, sizeof *all, by_expiry);
	for (size_t i = 0; i < n; i++) {
		size_t begun = pb_begin(w, LEASES_LEASES, 0);

		pb_put_number(w, LEASE_STATUS_ID, all[i].id);
		pb_end(w, begun);
	}
	return ST_OK;
}

Status
step_leases(Call *call)
{
	ListedArray found = { 0 };
	PbWriter w;
	Status st;

	KV_TRY(permissions_login_valid());
	KV_TRY(call_read(call, CALL_READ_LEADER));
	KV_TRY(reply_begin(call, op_read_revision(call->client), &w));
	st = put_leases(call->client, &found, &w);
	buf_free(&found.buf);
	KV_TRY(st);
	return reply_end(call, &w);
}
