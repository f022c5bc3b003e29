/*
 * op_joining.c - records which keys a transaction or a batch uses together (backend/joining.h). Runs in a backend.
 *
 * An atomic operation needs all its keys in one shard, so shard boundaries should not separate them later. To *join*
 * keys is to record that. Bulk loads in the binary protocol are left out, because they batch unrelated keys for
 * speed.
 */
#include "backend/joining.h"

#include "backend/permissions.h"
#include "backend/txn_growth.h"
#include "ops_internal.h"
#include "storage/joined.h"
#include "txn_view.h"

/* A batch without conditions counts as part of a bulk load if it has this many operations, or this many bytes. */
#define BULK_OPS 100
#define BULK_BYTES 131072
/* Recording millions of keys takes seconds. So the read is renewed after this many, to stay within stuck_timeout. */
#define KEYS_PER_RENEWAL 4096

/*
 * Records that a key is used together with *first. A request may name a key whose permissions are never checked, so
 * keys for which the user has no grant are ignored: a user has no say in where the keys of others are kept.
 */
static void
record_key(Cut *first, uint8_t space, Slice key, bool simple)
{
	if (!shard_is_hashed() && permissions_grant_any(key))
		joined_record(first, space, key, simple, my_client->permissions.account);
}

void
txn_join_nothing(Txn *t)
{
	t->joins_nothing = true;
}

void
txn_join_command(Txn *t, bool simple)
{
	t->joins_other |= !simple;
	t->joins_simple = !t->joins_other;
}

void
txn_join_named(Txn *t, uint8_t space, Slice key)
{
	if (key.len > 0)
		record_key(&t->first_joined, space, key, t->joins_simple);
}

void
txn_join_used(Txn *t)
{
	if (t->joins_nothing || t->is_read || t->any_slot || (t->keys.n < 2 && t->first_joined.len == 0))
		return;
	for (size_t i = 0; i < t->keys.n; i++) {
		Slice key = txn_key_at(t, i)->key;

		record_key(&t->first_joined, key.data[0], op_sort_key(key), t->joins_simple);
		if ((i + 1) % KEYS_PER_RENEWAL == 0)
			txn_stay_alive(t);
	}
}

void
op_join_pair(uint8_t space, Slice one, Slice other)
{
	Cut first = { 0 };

	/* The empty key is absent on every shard, so it ties nothing together. */
	if (one.len == 0 || other.len == 0)
		return;
	record_key(&first, space, one, false);
	record_key(&first, space, other, false);
}

static void
join_write(const Client *c, bool is_mset)
{
	const WriteRequest *w = ARRAY_END(c->run.requests);
	Reader r;
	Cut first;
	Op op;

	if (w->count < 2 || w->elsewhere || shard_is_hashed())
		return;
	r = reader_of(c->run.body.data + w->body_at, c->run.body.len - w->body_at);
	if (!is_mset && !w->conditional &&
		joined_session_loads(w->session, w->count >= BULK_OPS || reader_left(&r) >= BULK_BYTES))
		return;
	first.len = 0;
	while (reader_left(&r) > 0 && op_decode(&r, &op) == ST_OK)
		record_key(&first, op.key.data[0], op_sort_key(op.key), is_mset && !w->conditional);
}

void
op_join_batch(const Client *c)
{
	join_write(c, false);
}

void
op_join_mset(const Client *c)
{
	join_write(c, true);
}
