/*
 * lease.c - the calls for leases, and puts of keys on them.
 *
 * A *lease* expires unless its client renews it in time, and the server then deletes its keys. So the keys of a
 * program that has died vanish. Each shard keeps a lease by itself, so a grant goes to all shards, or to that of one
 * key (lease.h).
 *
 * Runs in the client's threads.
 */
#include "lease.h"

#include <stdlib.h>

#include "port/clock.h"
#include "port/proc.h"

/*
 * Grant a lease at the shard of `key`, or at all shards if `key` is empty. The library chooses the id, so that it can
 * repeat the request and use the same id at other shards.
 */
static Status
grant(kv_client *c, Slice key, uint64_t ttl_ms, uint64_t *lease)
{
	uint64_t sent_ns = clock_mono_ns(), deadline_ns = deadline_in(c->options.timeout_ms);
	ProtoLease q = { .action = PROTO_LEASE_GRANT, .ttl_ms = ttl_ms, .key = key };
	Uint16Array shards = { 0 };
	Status st;

	KV_TRY(proc_random(&q.id, sizeof q.id));
	q.id = q.id >> 1 | 1;
	st = key.len > 0 ? lease_grant_at(c, 0, &q, deadline_ns) : lease_all_shards(c, deadline_ns, &shards);
	for (size_t i = 0; st == ST_OK && i < ARRAY_COUNT(shards); i++)
		st = lease_grant_at(c, (shards.items)[i], &q, deadline_ns);
	buf_free(&shards.buf);
	KV_TRY(st);
	lease_record_round(c, q.id, sent_ns, 0);
	*lease = q.id;
	return ST_OK;
}

int
kv_lease_grant(kv_client *c, uint64_t ttl_ms, uint64_t *lease)
{
	KV_TRY(call_begin(c));
	return call_end(c, grant(c, slice_of(NULL, 0), ttl_ms, lease));
}

int
kv_lease_grant_for(kv_client *c, kv_bytes key, uint64_t ttl_ms, uint64_t *lease)
{
	KV_TRY(encode_check_key(key));
	KV_TRY(call_begin(c));
	return call_end(c, grant(c, slice_of(key.data, key.len), ttl_ms, lease));
}

int
kv_lease_renew(kv_client *c, uint64_t lease)
{
	KV_TRY(call_begin(c));
	return call_end(c, lease_renew(c, c, lease, deadline_in(c->options.timeout_ms)));
}

int
kv_lease_left(kv_client *c, uint64_t lease, uint64_t *left_ms)
{
	LeaseState state = lease_state(c, lease);
	uint64_t now = clock_mono_ns(), lost_ns = lease_lost_ns(&state);

	*left_ms = now < lost_ns ? (lost_ns - now) / NS_PER_MS : 0;
	if (state.sent_ns == 0)
		return status_fail(ST_LEASE_GONE,
						   "this handle knows no live lease " LEASE_ID_FORMAT "; renew it first", lease);
	return now < lost_ns ? ST_OK : lease_gone(lease);
}

int
kv_lease_revoke(kv_client *c, uint64_t lease)
{
	Keeper *keeper;

	KV_TRY(call_begin(c));
	keeper = lease_state(c, lease).keeper;
	if (keeper != NULL) {
		keeper_stop(keeper);
		(void) lease_swap_keeper(c, lease, keeper, NULL);
	}
	return call_end(c, lease_revoke(c, lease, deadline_in(c->options.timeout_ms)));
}

static Status
list_shard(kv_client *c, uint16_t shard, kv_lease_visit visit, void *arg)
{
	ProtoLease q = { .action = PROTO_LEASE_LIST };
	LeaseAnswer a = { .more = true };

	while (a.more) {
		uint64_t after = q.id;

		KV_TRY(lease_call(c, shard, &q, deadline_in(c->options.timeout_ms), &a));
		for (uint32_t i = 0; i < a.count; i++) {
			kv_lease_info lease;
			Status status;

			KV_TRY(lease_next(c, &a, &lease, &status));
			KV_TRY((Status) visit(&lease, arg));
			q.id = lease.id;
		}
		if (a.more && q.id <= after)
			return status_fail(ST_PROTOCOL, "the server's list of leases makes no progress");
	}
	return ST_OK;
}

int
kv_lease_list(kv_client *c, kv_lease_visit visit, void *arg)
{
	Uint16Array shards = { 0 };
	Status st;

	KV_TRY(call_begin(c));
	st = lease_all_shards(c, deadline_in(c->options.timeout_ms), &shards);
	for (size_t i = 0; st == ST_OK && i < ARRAY_COUNT(shards); i++)
		st = list_shard(c, (shards.items)[i], visit, arg);
	buf_free(&shards.buf);
	return call_end(c, st);
}

static Status
put_once(kv_client *c, kv_bytes key, kv_bytes value, uint64_t lease, const WriteOptions *o, uint64_t *version)
{
	Call call = {
		.command = PROTO_PUT, .write = true, .deadline_at = 4, .timeout_ms = o != NULL ? o->timeout_ms : 0
	};
	Status st;

	KV_TRY(call_again(c));
	KV_TRY(encode_write_prefix(c, &c->out, o, true));
	KV_TRY(encode_leased_put(&c->out, key, value, lease, o));
	st = call_run(c, &call);
	if (st == ST_OK && call.answer.len < 8)
		return call_short_write_answer(c, PROTO_PUT);
	if (version != NULL)
		*version = st == ST_OK ? get_u64(call.answer.data) : call.detail;
	return st;
}

int
kv_put_leased(kv_client *c, kv_bytes key, kv_bytes value, uint64_t lease, const kv_write_options *o,
			  uint64_t *version)
{
	Status st;

	KV_TRY(call_begin(c));
	st = put_once(c, key, value, lease, o, version);
	if (st == ST_LEASE_GONE && (st = lease_extend(c, lease, slice_of(key.data, key.len))) == ST_OK)
		st = put_once(c, key, value, lease, o, version);
	return call_end(c, st);
}

void
leases_free(kv_client *c)
{
	lease_table_free(c, keeper_stop);
	while (c->places != NULL)
		queue_entry_free(c->places);
	for (LockWaiter *w = c->waiters, *next; w != NULL; w = next) {
		next = w->next;
		kv_close(w->twin);
		free(w);
	}
}
