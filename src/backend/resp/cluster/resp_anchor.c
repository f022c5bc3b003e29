/*
 * resp_anchor.c - checks that the keys of a transaction or a script are in one shard (resp_anchor.h). A backend.
 *
 * A MULTI or a Lua script is atomic only within one shard. Its first key, the *anchor*, chooses that shard, and a key
 * elsewhere is refused with CROSS_SHARD. A *hidden* key, for which the client has no permission, is not compared,
 * because the answer would reveal the bounds of shards among other users' keys (backend/seen_bounds.h).
 */
#include "resp_anchor.h"

#include "backend/joining.h"
#include "backend/seen_bounds.h"
#include "backend/shards.h"
#include "common/kv_assert.h"
#include "resp_databases.h"
#include "resp_kind.h"
#include "resp_multi.h"
#include "shard/joins.h"

static uint16_t
shard_of(Slice key, int database)
{
	return database == 0 || shards_grew_from_plain() ? shards_owner(key, database)->id : shards_self();
}

Slice
resp_routing_key(RespKeys keys)
{
	KV_DEBUG_ASSERT(keys.span > 0);
	return seen_first_key(keys.first, keys.span, keys.step);
}

uint16_t
resp_anchor_shard(const RespAnchor *a)
{
	KV_DEBUG_ASSERT(resp_anchor_is_set(a));
	return shard_of(slice_buf(&a->key), a->database);
}

bool
resp_anchor_is_visible(const RespAnchor *a)
{
	return resp_anchor_is_set(a) && !seen_key_is_hidden(slice_buf(&a->key));
}

/* Redis Cluster refuses two slots of one shard only at EXEC, as the transaction itself does here. */
Status
resp_anchor_add_key(const RespClient *k, RespAnchor *a, Slice key, int database)
{
	if (shards_self() == 0 || shards_apart() || (key.len == 0 && !shards_database_is_whole(database)))
		return ST_OK;
	if (!resp_anchor_is_visible(a)) {
		a->database = database;
		return buf_set(&a->key, key);
	}
	if (seen_key_is_hidden(key))
		return ST_OK;
	if (database != a->database)
		return shard_of(key, database) == resp_anchor_shard(a)
				   ? ST_OK
				   : op_record_apart(status_fail(ST_CROSS_SHARD,
												 "these keys of the databases %d and %d are in different "
												 "shards, so nothing was done",
												 a->database, database),
									 cut_in(a->database, slice_buf(&a->key)), cut_in(database, key));
	if (shard_is_hashed() && database == 0 && resp_is_for_plain(k) && !a->any_slot
			? shard_slot(key) != shard_slot(slice_buf(&a->key))
			: shard_of(key, database) != resp_anchor_shard(a))
		return op_refuse_apart(slice_buf(&a->key), key, database);
	return ST_OK;
}

/*
 * Finds the prefix of the request's pattern if that determines a shard, and otherwise leaves *prefix empty. A client of
 * Redis Cluster asks each shard itself.
 */
static Status
routing_prefix(const RespClient *k, const RespRequest *r, Buf *prefix)
{
	uint16_t slot;

	KV_TRY(resp_pattern_prefix(r, prefix));
	if (shard_is_hashed() &&
		(!resp_is_for_plain(k) || !shard_range_slot(slice_buf(prefix), slice_buf(prefix), false, &slot)))
		buf_clear(prefix);
	return ST_OK;
}

Status
resp_anchor_add(const RespClient *k, RespAnchor *a, const RespRequest *r, int database)
{
	RespKeys keys = resp_keys(r);
	Buf prefix = { 0 };
	Status st = ST_OK;

	for (size_t i = 0; i < keys.span; i += keys.step)
		KV_TRY(resp_anchor_add_key(k, a, keys.first[i], database));
	if ((r->command->flags & (RESP_ALL_DATABASES | RESP_SPANS)) == RESP_ALL_DATABASES)
		return resp_anchor_add_key(k, a, slice_str(""), resp_swapped_database(r));
	if (keys.span > 0 || (r->command->flags & RESP_SPANS) == 0)
		return ST_OK;
	if ((r->command->flags & RESP_PATTERN) != 0)
		st = routing_prefix(k, r, &prefix);
	if (st == ST_OK)
		st = resp_anchor_add_key(k, a, slice_buf(&prefix), database);
	buf_free(&prefix);
	return st;
}

static bool
is_one_of_several(const RespClient *k)
{
	return k->txn != NULL && (k->in_script || resp_multi_executes(k));
}

Status
resp_refuse_whole(const RespClient *k, const char *why)
{
	Status st = status_fail(ST_BAD_REQUEST, "%s", why);

	return is_one_of_several(k) ? txn_break(k->txn, st) : st;
}

static Status
keep_with_pattern(const RespClient *k, const RespRequest *r)
{
	Buf prefix = { 0 };
	Status st = resp_pattern_prefix(r, &prefix);

	/* The prefix is recorded together with itself plus JOIN_PATTERN_END, which tells it from a key (shard/joins.h). */
	if (st == ST_OK && prefix.len > 0 && (st = buf_append(&prefix, JOIN_PATTERN_END, 1)) == ST_OK) {
		txn_join_named(k->txn, resp_space(k->database), slice_of(prefix.data, prefix.len - 1));
		op_join_pair(resp_space(k->database), slice_of(prefix.data, prefix.len - 1), slice_buf(&prefix));
	}
	buf_free(&prefix);
	return st;
}

/* A transaction already knows the key of a command that has only one. Scripts and batches report their own keys. */
Status
resp_keep_together(const RespClient *k, const RespRequest *r)
{
	int64_t flags = r->command->flags;
	RespKeys keys;

	if (k->txn != NULL)
		txn_join_command(k->txn, !k->in_script && resp_is_simple(r) && !resp_multi_executes_watched(k));
	if ((flags & RESP_PATTERN) != 0)
		return is_one_of_several(k) ? keep_with_pattern(k, r) : ST_OK;
	if (r->command->keys.find != NULL && strcmp(r->command->group, "scripting") == 0)
		return ST_OK;
	keys = resp_keys(r);
	if (keys.span < 2 && (flags & RESP_PUBSUB) == 0)
		return ST_OK;
	if (is_one_of_several(k))
		for (size_t i = 0; i < keys.span; i += keys.step)
			txn_join_named(k->txn, resp_space(k->database), keys.first[i]);
	else if ((flags & (RESP_SPANS | RESP_WRITE)) == 0)
		for (size_t i = keys.step; i < keys.span; i += keys.step)
			op_join_pair(resp_space(k->database), keys.first->len > 0 ? *keys.first : resp_routing_key(keys),
						 keys.first[i]);
	return ST_OK;
}
