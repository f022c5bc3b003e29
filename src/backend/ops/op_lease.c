/*
 * op_lease.c - the operations on leases, for the binary protocol, HTTP and etcd's API (backend/lease.h).
 *
 * A *lease* deletes the keys that are attached to it unless its client renews it in time. Grants, renewals and
 * revocations go through the log, and are decided when it is applied. So a deposed leader cannot renew or end a lease.
 *
 * An operation carries the client's user into the log, where it is compared with the lease's owner when it is applied.
 * The outcome is read at the operation's own version, so that later writes do not change it (rule A8).
 */
#include "backend/lease.h"

#include "common/kv_assert.h"
#include "lease_access.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "port/proc.h"
#include "storage/history.h"
#include "storage/kvstore.h"
#include "storage/shard.h"

/* How often a grant is tried when its id belongs to an expired lease, or by chance to another one. */
#define GRANT_TRIES 3

static Status
fail_lease_gone(uint64_t id)
{
	return status_fail(ST_LEASE_GONE, "lease %016llx has ended, or never was", (unsigned long long) id);
}

static bool
sees_all_users(void)
{
	return lease_client_is_admin() || permissions_command(ACCESS_MONITOR, "lease") == ST_OK;
}

Status
lease_check_put(const Op *op)
{
	if ((op->flags & OP_COUNTED) == 0 || op->kind != OP_PUT || op->lease == 0)
		return status_fail(ST_BAD_REQUEST, "only a put can name a lease, and no lease has the id 0");
	if ((op->flags & (OP_TTL | OP_KEEP_TTL)) != 0)
		return status_fail(ST_BAD_REQUEST, "a key can have a lease or a TTL, not both");
	if (op->key.len > LEASE_KEY_MAX + op_key_before())
		return status_fail(ST_KEY_TOO_LARGE, "a key on a lease has at most %d bytes, this one %zu",
						   LEASE_KEY_MAX, op->key.len - op_key_before());
	return ST_OK;
}

uint64_t
op_lease_gones(void)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	return o != NULL ? o->gones : 0;
}

/* ---- writing */

/* Checks that this node leads, has applied the earlier log, and may write leases. */
static Status
check_may_write_leases(uint32_t generation, int timeout_ms)
{
	KV_TRY(write_admit(generation, timeout_ms));
	KV_TRY(shard_founded());
	return history_require();
}

/* Reads what became of the change of a lease at `version` into *out. REQUIRES an open read. */
static Status
read_outcome(const Snapshot *now, LeaseAction action, Lsn version, LeaseRenewal *out)
{
	Snapshot then = { .at = version + 1, .log_time = now->log_time };
	Lease lease;
	Status st = lease_get(&then, out->id, &lease);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	out->status = ST_LEASE_GONE;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : status_prefix(ST_OUTCOME_UNKNOWN, "cannot read the outcome");
	out->ttl_ms = lease.ttl_ms;
	if (lease.version == version) {
		out->status = ST_OK;
		st = action == LEASE_REVOKE ? lease_audit_revocation(&then, out->id) : ST_OK;
	} else if (action == LEASE_GRANT || !lease_client_is_admin()) {
		uint64_t left_ms = 1;

		/*
		 * The client may have been allowed to use a lease without an owner. If that one has expired, it is gone, not
		 * denied.
		 */
		if (lease.user[0] == '\0')
			st = lease_left(&then, &lease, &left_ms);
		if (left_ms > 0 && strcmp(identity()->user, lease.user) != 0)
			out->status = ST_DENIED;
	}
	return st == ST_OK ? ST_OK : status_prefix(ST_OUTCOME_UNKNOWN, "cannot read the outcome");
}

static Status
write_and_read(uint32_t generation, const Buf *body, LeaseAction action, LeaseRenewal *leases, uint32_t n,
			   int timeout_ms)
{
	uint64_t version;
	Snapshot s;
	Status st;

	kvstore_hold();
	st = kvstore_write_urgent(generation, body, n, timeout_ms, &version);
	if (st != ST_OK) {
		kvstore_release();
		return st == ST_NOT_LEADER ? replstate_not_leader() : st;
	}
	kvstore_begin_own_read(&s);
	for (uint32_t i = 0; i < n && st == ST_OK; i++)
		st = read_outcome(&s, action, version + i, &leases[i]);
	kvstore_end_read();
	return st;
}

Status
op_lease_add_change(Client *c, LeaseAction action, uint64_t id, uint64_t ttl_ms)
{
	LeaseChange change = { .action = action, .id = id, .ttl_ms = ttl_ms };
	Reader reader;
	Op op;

	KV_TRY(lease_name_client(&change));
	buf_clear(&c->key);
	KV_TRY(lease_encode_change(&c->key, &change, 0));
	reader = reader_of(c->key.data, c->key.len);
	if (op_decode(&reader, &op) != ST_OK)
		return status_fail(ST_BAD_REQUEST, "the id or the TTL of a lease is impossible");
	return op_write_add(c, &op);
}

Status
op_lease_outcome(Client *c, LeaseAction action, uint64_t version, LeaseRenewal *out)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	return read_outcome(&c->snapshot, action, version, out);
}

/* Makes the same change to each of `n` leases, in one record. REQUIRES that no id is 0. */
static Status
change_all(uint32_t generation, LeaseChange change, LeaseRenewal *leases, uint32_t n, int timeout_ms)
{
	Buf body = { 0 };
	Status st = check_may_write_leases(generation, timeout_ms);

	for (uint32_t i = 0; i < n && st == ST_OK; i++) {
		KV_DEBUG_ASSERT(leases[i].id != 0);
		change.id = leases[i].id;
		st = lease_name_client(&change);
		if (st == ST_OK)
			st = lease_encode_change(&body, &change, 0);
	}
	if (st == ST_OK)
		st = write_and_read(generation, &body, change.action, leases, n, timeout_ms);
	buf_free(&body);
	return st;
}

Status
op_lease_draw_id(uint64_t *id)
{
	KV_TRY(proc_random(id, sizeof *id));
	*id = *id >> 1 != 0 ? *id >> 1 : 1;
	return ST_OK;
}

Status
op_lease_grant(uint64_t id, uint64_t ttl_ms, int timeout_ms, LeaseInfo *out)
{
	LeaseChange change = { .action = LEASE_GRANT, .ttl_ms = ttl_ms };
	LeaseRenewal lease = { .id = id, .status = ST_LEASE_GONE };
	uint32_t generation = wal_generation();
	LeaseEnded ended;

	if (ttl_ms < LEASE_TTL_MIN_MS || ttl_ms > LEASE_TTL_MAX_MS)
		return status_fail(ST_BAD_REQUEST, "the TTL of a lease must be %d to %llu ms", LEASE_TTL_MIN_MS,
						   (unsigned long long) LEASE_TTL_MAX_MS);
	for (int i = 0; i < GRANT_TRIES && lease.status != ST_OK; i++) {
		if (id == 0)
			KV_TRY(op_lease_draw_id(&lease.id));
		/* The lease that has this id may have expired, so remove it before the next try. */
		else if (i > 0)
			KV_TRY(lease_end(generation, &id, 1, timeout_ms, &ended));
		KV_TRY(change_all(generation, change, &lease, 1, timeout_ms));
	}
	if (lease.status != ST_OK)
		return status_fail(ST_CONDITION_FAILED, "another lease has the id %016llx: choose another id",
						   (unsigned long long) lease.id);
	*out = (LeaseInfo){ .id = lease.id, .ttl_ms = ttl_ms, .left_ms = ttl_ms };
	memcpy(out->user, identity()->user, sizeof out->user);
	return ST_OK;
}

Status
op_lease_renew(LeaseRenewal *leases, uint32_t n, int timeout_ms, uint64_t *gones)
{
	if (n == 0 || n > LEASE_RENEW_MAX)
		return status_fail(ST_BAD_REQUEST, "one request renews 1 to %d leases, this one %u", LEASE_RENEW_MAX,
						   n);
	for (uint32_t i = 0; i < n; i++)
		if (leases[i].id == 0)
			return status_fail(ST_BAD_REQUEST, "no lease has the id 0");
	KV_TRY(change_all(wal_generation(), (LeaseChange){ .action = LEASE_RENEW }, leases, n, timeout_ms));
	*gones = op_lease_gones();
	return ST_OK;
}

/* Delete the keys of a revoked lease. Like any write, it waits for a range that is leaving. */
static Status
end_revoked(uint32_t generation, uint64_t id, int timeout_ms, uint64_t *version)
{
	uint64_t deadline_ns = clock_mono_ns() + (uint64_t) timeout_ms * 1000000;

	for (;;) {
		uint64_t table = shard_number();
		LeaseEnded ended;

		KV_TRY(lease_end(generation, &id, 1, timeout_ms, &ended));
		/* If lease_end() has written no record, the reaper has deleted the keys first. */
		*version = shard_version(ended.version != 0 ? ended.version : kvstore_applied() - 1);
		if (!ended.leaving)
			return ST_OK;
		KV_TRY(shard_wait(generation, table, deadline_ns));
	}
}

Status
op_lease_refusal(const LeaseRenewal *lease)
{
	if (lease->status == ST_DENIED)
		return status_fail(ST_DENIED, "lease %016llx belongs to another user",
						   (unsigned long long) lease->id);
	return lease->status == ST_OK ? ST_OK : fail_lease_gone(lease->id);
}

Status
op_lease_revoke(uint64_t id, int timeout_ms, uint64_t *version)
{
	uint32_t generation = wal_generation();
	LeaseRenewal lease = { .id = id, .status = ST_LEASE_GONE };

	if (id != 0)
		KV_TRY(change_all(generation, (LeaseChange){ .action = LEASE_REVOKE }, &lease, 1, timeout_ms));
	KV_TRY(op_lease_refusal(&lease));
	if (end_revoked(generation, id, timeout_ms, version) != ST_OK)
		return status_prefix(ST_OUTCOME_UNKNOWN, "the lease is revoked, but its keys may not be deleted yet");
	return ST_OK;
}

/* ---- reading */

/* Fills *out with the lease's state. Returns LEASE_GONE if it has expired. */
static Status
describe_lease(Client *c, const Lease *lease, LeaseInfo *out)
{
	out->id = lease->id;
	out->ttl_ms = lease->ttl_ms;
	memcpy(out->user, lease->user, sizeof out->user);
	KV_TRY(lease_left(&c->snapshot, lease, &out->left_ms));
	return out->left_ms > 0 ? ST_OK : fail_lease_gone(lease->id);
}

Status
op_lease_get(Client *c, uint64_t id, LeaseInfo *out)
{
	Lease lease;
	Status st;

	KV_TRY(shard_founded());
	st = lease_get(&c->snapshot, id, &lease);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? fail_lease_gone(id) : st;
	if (strcmp(lease.user, identity()->user) != 0 && !sees_all_users())
		memset(lease.user, 0, sizeof lease.user);
	return describe_lease(c, &lease, out);
}

Status
op_lease_own_at(Client *c, uint64_t id, uint64_t time_ms, LeaseInfo *out)
{
	Snapshot then = c->snapshot;
	Lease lease;
	Status st = lease_get(&then, id, &lease);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? fail_lease_gone(id) : st;
	if (strcmp(lease.user, identity()->user) != 0 && !lease_client_is_admin())
		return op_lease_refusal(&(LeaseRenewal){ .id = id, .status = ST_DENIED });
	*out = (LeaseInfo){ .id = id, .ttl_ms = lease.ttl_ms };
	then.now = time_ms;
	KV_TRY(lease_left(&then, &lease, &out->left_ms));
	return out->left_ms > 0 ? ST_OK : fail_lease_gone(id);
}

typedef struct Listing {
	Client *client;
	ScanVisit visit_key;
	LeaseVisit visit_lease;
	void *arg;
	bool all_users;
	bool stopped;
	Buf unused;
} Listing;

static Status
list_key(void *arg, const Entry *index, bool *stop)
{
	Listing *l = arg;
	bool here;
	Entry e;
	Status st = lease_indexed_entry(&l->client->snapshot, index->key, &e);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	e.key = slice_of(index->key.data + LEASE_KEY_SIZE, index->key.len - LEASE_KEY_SIZE);
	e.value.data = NULL;
	e.version = shard_version(e.version);
	KV_TRY(shard_pass(l->client, e.key, false, &l->unused, &here));
	if (!here || permissions_key(e.key, PERM_READ) != ST_OK)
		return ST_OK;
	if (audit_keys_on())
		audit_key_read(e.key, ST_OK);
	KV_TRY(l->visit_key(l->client, l->arg, &e, stop));
	l->stopped = *stop;
	return ST_OK;
}

static Status
list_lease(void *arg, const Entry *e, bool *stop)
{
	Listing *l = arg;
	LeaseInfo info;
	Lease lease;
	Status st;

	KV_TRY(lease_decode(e, &lease));
	if (!l->all_users && strcmp(lease.user, identity()->user) != 0)
		return ST_OK;
	st = describe_lease(l->client, &lease, &info);
	if (st != ST_OK)
		return st == ST_LEASE_GONE ? ST_OK : st;
	KV_TRY(l->visit_lease(l->client, l->arg, &info, stop));
	l->stopped = *stop;
	return ST_OK;
}

static Status
list_some(Listing *l, LeaseWalk *w, LeaseWalkVisit visit, ScanEnd *end)
{
	KV_TRY(shard_founded());
	KV_TRY(lease_walk_on(w, &l->client->snapshot, visit, l));
	*end = l->stopped ? SCAN_STOPPED : SCAN_PAUSED;
	if (w->done)
		*end = SCAN_DONE;
	return ST_OK;
}

Status
op_lease_keys(Client *c, uint64_t id, Slice after, ScanVisit visit, void *arg, ScanEnd *end)
{
	Listing l = { .client = c, .visit_key = visit, .arg = arg };
	LeaseWalk w = { 0 };
	Status st = lease_walk_keys(&w, id, after);

	if (st == ST_OK)
		st = list_some(&l, &w, list_key, end);
	/* w.next is the last key with a zero byte appended, so that byte is removed. */
	if (st == ST_OK && *end == SCAN_PAUSED)
		st = buf_set(&c->key, slice_of(w.next.data + LEASE_KEY_SIZE, w.next.len - LEASE_KEY_SIZE - 1));
	lease_walk_free(&w);
	buf_free(&l.unused);
	return st;
}

Status
op_lease_list(Client *c, uint64_t *after, LeaseVisit visit, void *arg, ScanEnd *end)
{
	Listing l = { .client = c, .visit_lease = visit, .arg = arg };
	LeaseWalk w = { 0 };
	Status st = lease_walk_leases(&w, *after);

	l.all_users = sees_all_users();
	if (st == ST_OK)
		st = list_some(&l, &w, list_lease, end);
	if (st == ST_OK && *end != SCAN_DONE)
		*after = lease_id_of(slice_buf(&w.next)) - l.stopped;
	lease_walk_free(&w);
	return st;
}
