/*
 * resp_cmd_database.c - whole databases: FLUSHDB, FLUSHALL.
 */
#include "backend/deletion.h"
#include "backend/flush.h"
#include "cluster/resp_databases.h"
#include "cluster/resp_shards.h"
#include "cluster/resp_part.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_word.h"
#include "storage/range.h"
#include "storage/twin.h"

/*
 * So many keys are deleted one by one. A deletion of a range costs reads a little until it is worked off, and only so
 * many are kept: tests of clients flush some keys many times a minute.
 */
#define FEW 1000
#define FEW_BYTES (KV_VALUE_MAX / 2 / RESP_DATABASES)

static Status
flush_range(RespClient *k, int database)
{
	return flush_by_ranges(&k->client, resp_space(database));
}

/*
 * A second range deletion removes the parts of the database, which saves the sweeper that work. MULTI must not do so:
 * a record deletes its ranges first, and that would include what has been staged for it.
 */
static Status
flush_with_parts(RespClient *k, int database)
{
	uint8_t space = resp_space(database), first[TWIN_BOUND_ROOM(1)], last[TWIN_BOUND_ROOM(1)];

	KV_TRY(flush_range(k, database));
	if (!twin_is_used() || shard_number() != 0)
		return ST_OK;
	return txn_delete_range(txn_with_cause(k->txn, CAUSE_SILENT), twin_bound_in(slice_of(&space, 1), first),
							twin_bound_in(range_space_end(space), last));
}

typedef struct Few {
	Buf keys; /* each after its length */
	uint32_t n;
} Few;

/* ScanVisit */
static Status
note_key(Client *c, void *arg, const Entry *e, bool *stop)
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
 * The walk shows the transaction's own writes, so it ends before the first deletion. many: deletes a larger database.
 */
static Status
flush_one(RespClient *k, int database, Status (*many)(RespClient *k, int database))
{
	KeyRange range = resp_all_of(database);
	Few few = { 0 };
	ScanEnd end;
	Status st = op_scan(&k->client, &range, false, true, note_key, &few, &end);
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
 * A range deletion needs no walk over the keys, so MULTI and scripts prefer it until history would soon yield. Where
 * keys are hashed they have no choice, because their walks stay in one slot.
 */
static Status
flush_in_transaction(RespClient *k, int database)
{
	if (shard_is_hashed() ||
		kvstore_admit_ranges(kvstore_ranges_max() / 8 * 5, kvstore_range_bytes_max() / 8 * 5) == ST_OK)
		return flush_range(k, database);
	return flush_one(k, database, flush_range);
}

/* REQUIRES a transaction. one: how one database is emptied. */
static Status
flush(RespClient *k, const RespRequest *r, Status (*one)(RespClient *k, int database))
{
	bool all = (r->command->flags & RESP_ALL_DATABASES) != 0;
	size_t mark = k->client.out.len;
	uint8_t first = resp_space(all ? 0 : k->database);
	Status st = rights_flush();

	if (st == ST_OK)
		st = all && k->database != 0 && !k->is_part && resp_has_other_shards()
				 ? resp_check_whole_databases(k, 0, k->database)
				 : resp_check_all_here(k);
	if (st == ST_BAD_REQUEST)
		return resp_refuse(k, st);
	KV_TRY(st);
	if (rights_on_all(RIGHT_WRITE))
		deletion_prepare(slice_of(&first, 1), range_space_end(all ? resp_space(RESP_DATABASES - 1) : first));
	for (int i = 0; i < RESP_DATABASES; i++)
		if (all || i == k->database)
			KV_TRY(one(k, i));
	KV_TRY(txn_note_deletion(
		k->txn, (BulkDeletion){ .kind = all ? DELETES_ALL : DELETES_DATABASE, .database = k->database }));
	KV_TRY(resp_ok(k));
	return resp_part_add_coverage(k, r, mark);
}

/* RESP_ATOMIC */
static Status
flush_alone(RespClient *k, const RespRequest *r)
{
	txn_allow_any_slot(k->txn);
	return flush(k, r, flush_few);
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
	return k->txn == NULL ? resp_atomic(k, r, flush_alone) : flush(k, r, flush_in_transaction);
}

const RespCommand resp_database_commands[] = {
	{ "flushall", cmd_flush, -1, RESP_WRITE | RESP_ALL_KEYS | RESP_BORROWS | RESP_SPANS | RESP_ALL_DATABASES,
	  ACCESS_KEYS, RESP_NO_KEYS, PROTO_DELETE_RANGE, "generic", "[ASYNC|SYNC]",
	  "Deletes all keys of all databases." },
	{ "flushdb", cmd_flush, -1, RESP_WRITE | RESP_ALL_KEYS | RESP_BORROWS | RESP_SPANS, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_DELETE_RANGE, "generic", "[ASYNC|SYNC]", "Deletes all keys of the database." },
	{ 0 },
};
