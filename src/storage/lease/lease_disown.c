/*
 * lease_disown.c - the leases of a deleted user lose its name, so that a later user of that name does not inherit them.
 *
 * A *lease* keeps a client's keys alive while it is renewed. It stores the name of its owner, who may renew or revoke
 * it. This file replaces that name by one that no user can have. The leases live on until they expire.
 *
 * It runs on the leader. Each lease is rewritten on the condition that its version is unchanged, so a concurrent
 * renewal is not undone. Therefore the scan is repeated until it finds no lease with the name, or times out.
 */
#include <string.h>

#include "kvstore_internal.h"
#include "port/clock.h"

#define RECORD_LEASES 1024
#define DELETED_USER "#deleted" /* No user can have this name. */

typedef struct Disowning {
	Slice user;
	Buf body;
	uint32_t ops;
} Disowning;

static Status
add_if_owned(void *arg, const Entry *e, bool *stop)
{
	Disowning *d = arg;
	uint8_t version[8] = { 0 }, value[LEASE_VALUE_MAX];
	Op op = { .kind = OP_PUT, .condition = COND_VERSION, .key = e->key, .expected = slice_of(version, 8) };
	Lease lease;

	*stop = d->ops == RECORD_LEASES;
	KV_TRY(lease_decode(e, &lease));
	if (*stop || !slice_eq(slice_str(lease.user), d->user))
		return ST_OK;
	memcpy(lease.user, DELETED_USER, sizeof DELETED_USER);
	put_u64(version, shard_version(lease.version));
	op.value = lease_encode(&lease, value);
	d->ops++;
	return op_encode(&d->body, &op);
}

/* Scans all leases once, and takes the user's name off them. Sets *found if any had the name. */
static Status
disown_once(uint32_t generation, Disowning *d, int timeout_ms, bool *found)
{
	LeaseWalk w = { 0 };
	Status st = lease_walk_leases(&w, 0);

	*found = false;
	while (st == ST_OK && !w.done) {
		uint64_t version;
		Snapshot s;

		buf_clear(&d->body);
		d->ops = 0;
		kvstore_begin_read(&s, 0);
		st = lease_walk_on(&w, &s, add_if_owned, d);
		kvstore_end_read();
		*found |= d->ops > 0;
		if (st == ST_OK && d->ops > 0)
			st = kvstore_write_urgent(generation, &d->body, d->ops, timeout_ms, &version);
	}
	lease_walk_free(&w);
	return st;
}

Status
lease_disown(uint32_t generation, Slice user, int timeout_ms)
{
	uint64_t deadline_ns = clock_mono_ns() + (uint64_t) timeout_ms * 1000000;
	Disowning d = { .user = user };
	bool found = true;
	Status st = ST_OK;

	while (st == ST_OK && found && clock_mono_ns() < deadline_ns)
		st = disown_once(generation, &d, timeout_ms, &found);
	buf_free(&d.body);
	if (st == ST_OK && found)
		return status_fail(ST_TIMEOUT, "some leases still have the name of user %.*s after %d ms",
						   (int) user.len, (const char *) user.data, timeout_ms);
	return st;
}
