/*
 * resp_cmd_swapdb.c - SWAPDB: each key of two databases goes to the other one, in one transaction.
 *
 * The database is the first byte of each stored key, its *keyspace*, so there is no pointer to exchange. The command
 * lists the keys of both databases, and writes each again. The keys of kvd's own locks stay where they are, or a lock
 * could get a second holder (backend/flush.h). The scanned ranges are checked as in any transaction (backend/txn.h), so
 * a key that another client adds meanwhile makes the command run again.
 */
#include "backend/collection.h"
#include "backend/deletion.h"
#include "backend/flush.h"
#include "backend/work.h"
#include "cluster/resp_databases.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_multi.h"

/*
 * The keys of a database in their order. Each is stored as its length (uint32_t), a byte for its keyspace, and the key.
 */
typedef struct Names {
	Buf bytes;
	/* The offset in `bytes` of the next key to take. */
	size_t at;
	uint32_t n;
	/* The key after which the scan has paused. */
	Buf last;
} Names;

/* A ScanVisit that adds a key to Names, unless it is the key of a lock. */
static Status
add_name(Client *c, void *arg, const Entry *e, bool *stop)
{
	Names *names = arg;
	uint32_t len = (uint32_t) e->key.len;

	if (++names->n > KV_BATCH_OPS_MAX / 2 && !txn_may_be_large(c->txn))
		return status_fail(ST_BATCH_TOO_LARGE, "databases of more than %d keys cannot be exchanged",
						   KV_BATCH_OPS_MAX / 2);
	*stop = false;
	if (flush_spares(e))
		return ST_OK;
	KV_TRY(buf_append(&names->bytes, &len, sizeof len));
	return buf_append_slice(&names->bytes, e->key);
}

static Status
collect_names(RespClient *k, int database, Names *names)
{
	KeyRange range = resp_all_of(database);
	ScanEnd end;

	for (;;) {
		KV_TRY(op_scan(&k->client, &range, false, true, add_name, names, &end));
		KV_TRY(work_hold(WORK_RESULT, names->bytes.len));
		if (end != SCAN_PAUSED)
			return ST_OK;
		KV_TRY(buf_set(&names->last, slice_buf(&k->client.key)));
		range.from = slice_buf(&names->last);
		range.after_from = true;
		KV_TRY(work_go_on(&k->client, WORK_STEP));
	}
}

/* Returns the next key without the byte of its keyspace, which stands before it. The result is empty at the end. */
static Slice
next_name(const Names *names)
{
	uint32_t len;

	if (names->at == names->bytes.len)
		return slice_of(NULL, 0);
	memcpy(&len, names->bytes.data + names->at, sizeof len);
	return slice_of(names->bytes.data + names->at + sizeof len + 1, len - 1);
}

static void
skip_name(Names *names, Slice name)
{
	names->at += sizeof(uint32_t) + 1 + name.len;
}

/* Makes the key in `database` a copy of the entry e if `there` is set, and otherwise deletes it. */
static Status
put_or_delete(RespClient *k, Slice key, int database, bool there, const Entry *e)
{
	Slice internal = resp_internal_in(key, database);

	if (there)
		return op_put_copy(k->txn, e, internal, CAUSE_SILENT);
	return txn_delete(txn_with_cause(k->txn, CAUSE_SILENT), internal);
}

static Status
swap_key(RespClient *k, Slice key, int a, int b)
{
	Entry in_a = { 0 }, in_b = { 0 };
	Buf value = { 0 };
	Status st = txn_get_any(k->txn, resp_internal_in(key, a), &in_a), found_a = st, found_b;
	bool a_is_lock = st == ST_OK && flush_spares(&in_a);

	if (st == ST_OK)
		/* The value is copied, because it has to outlast the next lookup. */
		st = buf_set(&value, in_a.value);
	in_a.value = slice_buf(&value);
	if (st == ST_OK || st == ST_NOT_FOUND)
		st = txn_get_any(k->txn, resp_internal_in(key, b), &in_b);
	found_b = st;
	/* A lock's key stays where it is, and so does the key of the same name in the other database. */
	if (st == ST_OK && (a_is_lock || flush_spares(&in_b))) {
		buf_free(&value);
		return ST_OK;
	}
	if (st == ST_OK || st == ST_NOT_FOUND)
		st = put_or_delete(k, key, a, found_b == ST_OK, &in_b);
	if (st == ST_OK)
		st = put_or_delete(k, key, b, found_a == ST_OK, &in_a);
	buf_free(&value);
	return st;
}

static Status
exchange_all(RespClient *k, Names *in_a, Names *in_b, int a, int b)
{
	for (;;) {
		Slice x = next_name(in_a), y = next_name(in_b);
		int order = x.len == 0 ? 1 : y.len == 0 ? -1 : slice_cmp(x, y);

		if (x.len == 0 && y.len == 0)
			return ST_OK;
		KV_TRY(swap_key(k, op_key_at_sort_key(order <= 0 ? x : y), a, b));
		if (order <= 0)
			skip_name(in_a, x);
		if (order >= 0)
			skip_name(in_b, y);
	}
}

static Status
cmd_swapdb(RespClient *k, const RespRequest *r)
{
	Names in_a = { 0 }, in_b = { 0 };
	int64_t a, b;
	Status st;

	if (!op_has_databases())
		return resp_error(k, "ERR SWAPDB is not allowed in cluster mode");
	if (!integer_parse(r->arg[1], &a))
		return resp_error(k, "ERR invalid first DB index");
	if (!integer_parse(r->arg[2], &b))
		return resp_error(k, "ERR invalid second DB index");
	if (a < 0 || a >= RESP_DATABASES || b < 0 || b >= RESP_DATABASES)
		return resp_error(k, "ERR DB index is out of range");
	if (resp_multi_executes(k) && txn_writes(k->txn) > 0)
		return resp_error(k, "ERR SWAPDB cannot follow another write of its transaction");
	KV_TRY(permissions_flush());
	if (a == b)
		return resp_ok(k);
	KV_TRY(resp_check_whole_databases(k, (int) a, (int) b));
	txn_allow_any_slot(k->txn);
	st = collect_names(k, (int) a, &in_a);
	if (st == ST_OK)
		st = collect_names(k, (int) b, &in_b);
	if (st == ST_OK)
		st = exchange_all(k, &in_a, &in_b, (int) a, (int) b);
	if (st == ST_OK)
		st = txn_record_deletion(
			k->txn, (BulkDeletion){ .kind = DELETES_BY_SWAP, .database = (int) a, .other = (int) b });
	buf_free(&in_a.bytes);
	buf_free(&in_b.bytes);
	buf_free(&in_a.last);
	buf_free(&in_b.last);
	return st == ST_OK ? resp_ok(k) : st;
}

const RespCommand resp_swapdb_commands[] = {
	{ "swapdb", cmd_swapdb, 3, RESP_ATOMIC | RESP_NO_MULTI | RESP_BORROWS | RESP_ALL_DATABASES, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_PUT, "generic", "index1 index2", "Exchanges the keys of two databases." },
	{ 0 },
};
