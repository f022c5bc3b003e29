/*
 * resp_cmd_database.c - whole databases: FLUSHDB, FLUSHALL.
 *
 * A database is a range of the ordered keys, so one range tombstone can empty it. But those slow down later reads, so a
 * database with few keys is usually emptied key by key. The keys by which clients hold or await kvd's own distributed
 * locks (in database 0, with a lease) stay, or a lock would get a second holder. Large collections keep their elements
 * in separate entries, their *parts*. Parts that a flush leaves behind are deleted in the background, by the *sweeper*.
 */
#include "backend/deletion.h"
#include "backend/flush.h"
#include "backend/shards.h"
#include "cluster/resp_databases.h"
#include "cluster/resp_shards.h"
#include "cluster/resp_part.h"
#include "common/kv_assert.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_collection.h"
#include "syntax/resp_word.h"
#include "storage/range.h"
#include "storage/part_keys.h"

/*
 * A database of at most FEW keys is emptied key by key. A range deletion slows reads a little until it is compacted
 * away, and only a limited number are kept, while test suites flush a few keys many times a minute.
 */
#define FEW 1000
#define FEW_BYTES (KV_VALUE_MAX / 2 / RESP_DATABASES)

static Status
flush_range(RespClient *k, int database)
{
	return flush_by_ranges(&k->client, resp_space(database));
}

/*
 * Flushes a database, and removes the parts of its collections by a second range deletion, which saves the sweeper that
 * work. MULTI must not do so: a record deletes its ranges first, and that would include what has been staged for it.
 */
static Status
flush_with_parts(RespClient *k, int database)
{
	uint8_t space = resp_space(database), first[PARTS_BOUND_ROOM(1)], last[PARTS_BOUND_ROOM(1)];

	KV_TRY(flush_range(k, database));
	if (!parts_keyspace_is_used() || shard_number() != 0)
		return ST_OK;
	return txn_delete_range(txn_with_cause(k->txn, CAUSE_SILENT), parts_bound_in(slice_of(&space, 1), first),
							parts_bound_in(range_space_end(space), last));
}

typedef struct Few {
	/* The keys, each after its length as a u32. */
	Buf keys;
	uint32_t n;
} Few;

/* A ScanVisit that collects the keys to delete, and stops when there are too many. */
static Status
collect_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Few *few = arg;
	uint8_t len[4];

	(void) c;
	*stop = ++few->n > FEW || few->keys.len > FEW_BYTES;
	if (flush_spares(e))
		return ST_OK;
	put_u32(len, (uint32_t) e->key.len);
	KV_TRY(buf_append(&few->keys, len, sizeof len));
	return buf_append_slice(&few->keys, e->key);
}

/*
 * Empties a small database key by key, and calls `many` for a larger one. The scan shows the transaction's own writes,
 * so it ends before the first deletion.
 */
static Status
flush_one(RespClient *k, int database, Status (*many)(RespClient *k, int database))
{
	KeyRange range = resp_all_of(database);
	Few few = { 0 };
	ScanEnd end;
	Status st = op_scan(&k->client, &range, false, true, collect_key, &few, &end);
	Reader r = reader_of(few.keys.data, few.keys.len);

	if (st == ST_OK && (end != SCAN_DONE || few.n > FEW))
		st = many(k, database);
	else
		while (st == ST_OK && reader_left(&r) > 0)
			st = txn_delete(txn_with_cause(k->txn, CAUSE_SILENT), read_bytes(&r, read_u32(&r)));
	buf_free(&few.keys);
	return st;
}

static Status
flush_few(RespClient *k, int database)
{
	return flush_one(k, database, flush_with_parts);
}

/*
 * Empties a database inside MULTI or a script. A range deletion needs no scan, so it is preferred unless further range
 * deletions would soon cut history short. Where keys are hashed there is no choice, because a scan there stays in one
 * slot.
 */
static Status
flush_in_transaction(RespClient *k, int database)
{
	if (shard_is_hashed() || flush_may_use_ranges())
		return flush_range(k, database);
	return flush_one(k, database, flush_range);
}

static bool
is_flushall(const RespRequest *r)
{
	return (r->command->flags & RESP_ALL_DATABASES) != 0;
}

static Status
record_flush(RespClient *k, const RespRequest *r)
{
	return txn_record_deletion(
		k->txn,
		(BulkDeletion){ .kind = is_flushall(r) ? DELETES_ALL : DELETES_DATABASE, .database = k->database });
}

/* Carries out FLUSHDB or FLUSHALL, and calls `one` to empty each database. REQUIRES a transaction. */
static Status
run_flush(RespClient *k, const RespRequest *r, Status (*one)(RespClient *k, int database))
{
	bool all = is_flushall(r);
	size_t out_start = k->client.out.len;
	uint8_t first = resp_space(all ? 0 : k->database);
	Status st = permissions_flush();

	KV_DEBUG_ASSERT(k->txn != NULL);
	if (st == ST_OK)
		st = all && (k->database != 0 || shards_cut_databases()) && !k->is_part && resp_has_other_shards()
				 ? resp_check_all_databases(k)
				 : resp_check_all_here(k);
	if (st == ST_BAD_REQUEST)
		return resp_refuse(k, st);
	KV_TRY(st);
	/* Refuse if the shard lacks a range, because a later salvage would bring keys back. */
	KV_TRY(shard_check_whole());
	if (permissions_on_all(PERM_WRITE))
		KV_TRY(deletion_prepare(slice_of(&first, 1),
								range_space_end(all ? resp_space(RESP_DATABASES - 1) : first)));
	for (int i = 0; i < RESP_DATABASES; i++)
		if (all || i == k->database)
			KV_TRY(one(k, i));
	KV_TRY(record_flush(k, r));
	KV_TRY(resp_ok(k));
	return resp_part_add_coverage(k, r, out_start);
}

/* Carries out a flush that is the only command of its transaction. */
static Status
flush_alone(RespClient *k, const RespRequest *r)
{
	txn_allow_any_slot(k->txn);
	return run_flush(k, r, flush_few);
}

/* The progress of a flush outside of MULTI and scripts, which may take several transactions. */
typedef struct Steps {
	RespClient *k;
	const RespRequest *r;
	/* The value of shard_number() before the first step. */
	uint64_t table;
	/* The number of hash slots that have been emptied, and the number that the next step empties. */
	uint32_t done, slots;
	bool has_written;
} Steps;

/*
 * Empties the next slots. The first step that writes logs how to undo all steps. The last step empties the other
 * databases, and answers.
 */
static Status
take_step(const Steps *s)
{
	RespClient *k = s->k;
	size_t out_start = k->client.out.len;

	if (shard_number() != s->table)
		return status_fail(ST_BUSY, "slots are moving");
	txn_allow_any_slot(k->txn);
	KV_TRY(flush_slots(&k->client, s->done, s->done + s->slots));
	if (!s->has_written)
		KV_TRY(record_flush(k, s->r));
	if (s->done + s->slots < SHARD_SLOTS)
		return ST_OK;
	for (int i = 1; i < RESP_DATABASES && is_flushall(s->r); i++)
		KV_TRY(flush_few(k, i));
	KV_TRY(resp_ok(k));
	return resp_part_add_coverage(k, s->r, out_start);
}

/* The TxnBody for the whole flush, or for one of its steps. */
static Status
run_step(Txn *t, void *steps)
{
	const Steps *s = steps;
	Status st;

	/* An earlier attempt of this transaction may have left a refusal. */
	route_forget_refusal(&s->k->router);
	if (s->slots == SHARD_SLOTS)
		return resp_call_in(t, s->r, flush_alone);
	s->k->txn = t;
	st = take_step(s);
	s->k->txn = NULL;
	return st;
}

/*
 * Flushes the hash slots in several transactions, and halves a step that is too large. Each slot is emptied once and
 * atomically, as if it were in a shard of its own.
 */
static Status
flush_in_steps(Steps *s)
{
	uint64_t first_step = 0;

	s->slots = SHARD_SLOTS / 2;
	while (s->done < SHARD_SLOTS) {
		uint64_t version = 0;
		Status st = op_txn(&s->k->client, RESP_DEADLINE_MS, run_step, s, &version);

		if (st == ST_OK) {
			deletion_record_step(&first_step, version);
			s->has_written |= version != 0;
			s->done += s->slots;
			/* The next step is the second half of the smallest range that was halved and is unfinished. */
			s->slots = s->done & -s->done;
		} else if (st == ST_BATCH_TOO_LARGE && s->slots > 1) {
			s->slots /= 2;
		} else {
			return !s->has_written
					   ? st
					   : status_prefix(
							 ST_OUTCOME_UNKNOWN,
							 "the flush has emptied only some slots, so repeat it. Its next step has failed");
		}
	}
	return ST_OK;
}

/* Flushes in one transaction, or in several if too many hashed keys lie between the keys of locks, which stay. */
static Status
flush_outside_transaction(RespClient *k, const RespRequest *r)
{
	Steps s = { k, r, shard_number(), .slots = SHARD_SLOTS };
	Status st;

	KV_TRY(resp_submit(k));
	st = resp_txn(k, run_step, &s, k->client.out.len, 1);
	if (st == ST_BATCH_TOO_LARGE && shard_is_hashed() && (is_flushall(r) || k->database == 0) &&
		permissions_on_all(PERM_WRITE)) {
		KV_TRY(resp_commit(k));
		st = k->client.pooled ? client_require_backend(&k->client) : flush_in_steps(&s);
	}
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

static bool
flush_options(const RespRequest *r)
{
	return r->n == 1 || (r->n == 2 && (resp_is_word(r->arg[1], "async") || resp_is_word(r->arg[1], "sync")));
}

static Status
cmd_flush(RespClient *k, const RespRequest *r)
{
	if (!flush_options(r))
		return resp_error(k, "ERR syntax error");
	return k->txn == NULL ? flush_outside_transaction(k, r) : run_flush(k, r, flush_in_transaction);
}

const RespCommand resp_database_commands[] = {
	{ "flushall", cmd_flush, -1, RESP_WRITE | RESP_ALL_KEYS | RESP_BORROWS | RESP_SPANS | RESP_ALL_DATABASES,
	  ACCESS_KEYS, RESP_NO_KEYS, PROTO_DELETE_RANGE, "generic", "[ASYNC|SYNC]",
	  "Deletes all keys of all databases." },
	{ "flushdb", cmd_flush, -1, RESP_WRITE | RESP_ALL_KEYS | RESP_BORROWS | RESP_SPANS, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_DELETE_RANGE, "generic", "[ASYNC|SYNC]", "Deletes all keys of the database." },
	{ 0 },
};
