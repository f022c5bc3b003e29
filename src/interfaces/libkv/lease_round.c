/*
 * lease_round.c - one request to each shard that knows a lease.
 *
 * A *lease* expires with its keys unless it is renewed. A renewal has to reach every shard that has such keys, but
 * should not ask all shards each time. One pass over the shards is a *round*.
 *
 * Runs in the client's threads. A lease exists at each shard by itself, and a key that moves takes it along. So:
 *  1. A round asks the shards that are known to have the lease. Each answer says how many ranges its shard has given
 *     away.
 *  2. If such a number has changed, the round asks all shards, and keeps those that know the lease.
 *  3. If that finds anything new, the next round asks all shards again. A key may have moved on in between, and a lease
 *     has its whole TTL when a move ends.
 * A round counts when all shards that it asked have answered.
 */
#include <stdio.h>

#include "lease.h"
#include "port/clock.h"
#include "route.h"

/* A renewal checks the keys of its locks for at most TTL / CHECK_PART, so that the next renewal is in time. */
#define CHECK_PART 6

Status
lease_call(kv_client *via, uint16_t shard, const ProtoLease *q, uint64_t deadline_ns, LeaseAnswer *out)
{
	Call call = { .command = PROTO_LEASE,
				  .repeatable = true,
				  .shard = shard,
				  .deadline_at = 4,
				  .timeout_ms = deadline_left_ms(deadline_ns) + 1 };

	KV_TRY(call_again(via));
	KV_TRY(proto_lease_encode(&via->out, q));
	KV_TRY(call_run(via, &call));
	out->leases = reader_of(call.answer.data, call.answer.len);
	out->shard.moves = read_u64(&out->leases);
	out->shard.id = read_u16(&out->leases);
	out->more = (read_u16(&out->leases) & 1) != 0;
	out->count = read_u32(&out->leases);
	return reader_ok(&out->leases) ? ST_OK : call_short_answer(via, PROTO_LEASE);
}

Status
lease_next(kv_client *via, LeaseAnswer *a, kv_lease_info *out, Status *status)
{
	Slice user;

	*out = (kv_lease_info){ .id = read_u64(&a->leases), .shard = a->shard.id };
	out->ttl_ms = read_u64(&a->leases);
	out->left_ms = read_u64(&a->leases);
	*status = (Status) read_u16(&a->leases);
	user = read_bytes(&a->leases, read_u16(&a->leases));
	out->user = (kv_bytes){ user.data, user.len };
	return reader_ok(&a->leases) ? ST_OK : call_short_answer(via, PROTO_LEASE);
}

Status
lease_all_shards(kv_client *via, uint64_t deadline_ns, Uint16Array *out)
{
	static const uint16_t only = 0;
	const ShardInfo *all;
	size_t n;

	KV_TRY(route_ready(via, deadline_ns));
	if (via->router == NULL)
		return buf_append(&out->buf, &only, sizeof only);
	KV_TRY(route_learn_from_coordinator(via, deadline_ns));
	all = shard_map_shards(&via->router->map, &n);
	for (size_t i = 0; i < n; i++)
		KV_TRY(buf_append(&out->buf, &all[i].id, sizeof all[i].id));
	return ST_OK;
}

/* Send a grant or a renewal to one shard, and turn the status of the lease in its answer into the result. */
static Status
prolong(kv_client *via, uint16_t shard, const ProtoLease *q, uint64_t deadline_ns, LeaseAnswer *a,
		kv_lease_info *lease)
{
	Status status;

	KV_TRY(lease_call(via, shard, q, deadline_ns, a));
	KV_TRY(lease_next(via, a, lease, &status));
	if (status == ST_OK)
		return ST_OK;
	if (status == ST_LEASE_GONE)
		return lease_gone(q->id);
	return status_fail(status, "lease " LEASE_ID_FORMAT " was not renewed: %s", q->id,
					   status == ST_DENIED ? "it belongs to another user" : status_text(status));
}

Status
lease_grant_at(kv_client *c, uint16_t shard, const ProtoLease *q, uint64_t deadline_ns)
{
	kv_lease_info lease = { 0 };
	LeaseAnswer a = { 0 };

	KV_TRY(prolong(c, shard, q, deadline_ns, &a, &lease));
	return lease_record_shard(c, q->id, a.shard, lease.ttl_ms, true);
}

/* ---- rounds */

typedef struct Round {
	kv_client *owner, *via;
	ProtoLease request;
	uint64_t deadline_ns;
	LeaseShardArray known; /* The shards that were known to have the lease when the round began. */
	/* At least one shard had the lease. */
	bool found;
	/* A shard that was known to have the lease no longer has it. */
	bool lost;
	/* Keys may have moved between shards, so all shards have to be asked. */
	bool moved;
	/* LeaseState.changes from just before all shards were asked, or 0 if they were not. */
	uint64_t searched;
	/* The first failure of a shard, other than LEASE_GONE. `why` has its text. */
	Status failure;
	char why[STATUS_DETAIL_MAX];
} Round;

static const LeaseShard *
known_shards(const Round *r, size_t *n)
{
	*n = ARRAY_COUNT(r->known);
	return r->known.items;
}

static const LeaseShard *
find_known(const Round *r, uint16_t shard)
{
	size_t n;
	const LeaseShard *known = known_shards(r, &n);

	for (size_t i = 0; i < n; i++)
		if (known[i].id == shard)
			return &known[i];
	return NULL;
}

static Status
send_request(Round *r, uint16_t shard, uint64_t deadline_ns, LeaseAnswer *a)
{
	kv_lease_info lease = { 0 };

	if (r->request.action == PROTO_LEASE_REVOKE)
		return lease_call(r->via, shard, &r->request, deadline_ns, a);
	KV_TRY(prolong(r->via, shard, &r->request, deadline_ns, a, &lease));
	return lease_record_shard(r->owner, r->request.id, a->shard, lease.ttl_ms, false);
}

/*
 * Send the round's request to one shard. `left` shards remain, including this one, and each gets an equal share of the
 * time, so that a shard that is down leaves time for the others.
 */
static void
ask(Round *r, uint16_t shard, size_t left)
{
	const LeaseShard *known = find_known(r, shard);
	LeaseAnswer a = { 0 };
	Status st = send_request(r, shard, deadline_in(deadline_left_ms(r->deadline_ns) / (int) left), &a);

	r->found |= st == ST_OK;
	r->lost |= st == ST_LEASE_GONE && known != NULL;
	if (st == ST_OK) {
		r->moved |=
			a.shard.id != 0 && (known == NULL || known->id != a.shard.id || known->moves != a.shard.moves);
	} else if (st != ST_LEASE_GONE && r->failure == ST_OK) {
		r->failure = st;
		snprintf(r->why, sizeof r->why, "%s", status_detail());
	}
}

/* Ask the shards that are known to have the lease, and drop those that have left the map. */
static void
ask_known(Round *r)
{
	size_t n;
	const LeaseShard *known = known_shards(r, &n);

	for (size_t i = 0; i < n; i++) {
		const Router *router = r->via->router;

		if (router != NULL && shard_map_shard(&router->map, known[i].id) == NULL) {
			lease_drop_shard(r->owner, r->request.id, known[i].id);
			r->moved = true;
		} else {
			ask(r, known[i].id, n - i);
		}
	}
}

/* Ask every shard of the map, to find those to which keys of the lease have moved. */
static Status
ask_all(Round *r)
{
	Uint16Array shards = { 0 };
	Status st = ST_OK;

	r->searched = lease_state(r->owner, r->request.id).changes;
	/* The server has become a shard since this connection began. */
	if (r->moved && r->via->router == NULL)
		st = route_learn(r->via, r->deadline_ns);
	if (st == ST_OK)
		st = lease_all_shards(r->via, r->deadline_ns, &shards);
	for (size_t i = 0, n = ARRAY_COUNT(shards); st == ST_OK && i < n; i++)
		ask(r, (shards.items)[i], n - i);
	buf_free(&shards.buf);
	return st;
}

static Status
run_round(Round *r)
{
	LeaseState state;
	bool revokes = r->request.action == PROTO_LEASE_REVOKE;

	KV_TRY(route_ready(r->via, r->deadline_ns));
	KV_TRY(lease_shards(r->owner, r->request.id, &r->known));
	ask_known(r);
	state = lease_state(r->owner, r->request.id);
	if (r->known.buf.len == 0 || r->moved || state.changes != state.searched ||
		(revokes && r->lost && r->via->router != NULL))
		KV_TRY(ask_all(r));
	/* Only now has an answer shown that there are shards. */
	if (r->moved && r->via->router == NULL)
		KV_TRY(ask_all(r));
	if (r->lost && !revokes)
		return lease_gone(r->request.id);
	if (r->failure != ST_OK)
		return status_fail(r->failure, "%s", r->why);
	return r->found ? ST_OK : lease_gone(r->request.id);
}

Status
lease_renew(kv_client *owner, kv_client *via, uint64_t id, uint64_t deadline_ns)
{
	Round r = { .owner = owner,
				.via = via,
				.request = { .action = PROTO_LEASE_RENEW, .id = id },
				.deadline_ns = deadline_ns };
	uint64_t sent_ns = clock_mono_ns();
	Status st = lease_state(owner, id).gone ? lease_gone(id) : run_round(&r);

	buf_free(&r.known.buf);
	if (st == ST_OK) {
		uint64_t checked_ns = clock_mono_ns() + lease_state(owner, id).ttl_ms * NS_PER_MS / CHECK_PART;

		lease_record_round(owner, id, sent_ns, r.searched);
		st = queue_entries_check(owner, via, id, checked_ns < deadline_ns ? checked_ns : deadline_ns);
	}
	if (st == ST_LEASE_GONE) {
		lease_record_gone(owner, id);
		queue_entries_clean(owner, NULL, id, 0);
	} else if (st == ST_OK) {
		queue_entries_clean(owner, via, id, deadline_ns);
	}
	return st;
}

Status
lease_revoke(kv_client *c, uint64_t id, uint64_t deadline_ns)
{
	Round r = { .owner = c,
				.via = c,
				.request = { .action = PROTO_LEASE_REVOKE, .id = id },
				.deadline_ns = deadline_ns };
	Status st;

	lease_record_gone(c, id);
	queue_entries_clean(c, NULL, id, 0);
	st = run_round(&r);
	buf_free(&r.known.buf);
	return st;
}

Status
lease_extend(kv_client *c, uint64_t id, Slice key)
{
	uint64_t deadline_ns = deadline_in(c->options.timeout_ms);
	LeaseState state = lease_state(c, id);

	if (!state.granted || c->router == NULL)
		/* Return the bare code, so that the server's error text stays. */
		return ST_LEASE_GONE;
	KV_TRY(lease_renew(c, c, id, deadline_ns));
	return lease_grant_at(
		c, 0, &(ProtoLease){ .action = PROTO_LEASE_GRANT, .id = id, .ttl_ms = state.ttl_ms, .key = key },
		deadline_ns);
}
