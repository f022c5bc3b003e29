/*
 * resp_collection.c - collections as Redis commands see them, and the errors of the commands that use them.
 *
 * A command on a hash, list, set, sorted set or stream can fail at any step, with half of its answer written. So that
 * it can simply return the Status, resp_call() closes its collections and replaces that answer with the error. If the
 * command has already changed something, its whole transaction fails (resp_collection.h).
 */
#include "resp_collection.h"

#include "backend/joining.h"
#include "backend/shards.h"
#include "backend/work.h"
#include "commands/resp_key_specs.h"
#include "resp_answer.h"
#include "resp_forecast.h"
#include "resp_multi.h"
#include "resp_roster.h"
#include "resp_select.h"
#include "resp_timing.h"

/* Each element takes at least this many bytes in an answer. */
#define ELEMENT_BYTES_MIN 6
/* The work that an element counts for, in addition to its bytes (backend/work.h). */
#define ELEMENT_COST 64

_Static_assert(RESP_WHEN_FULL(RESP_UPDATES) == FULL_UPDATES && RESP_WHEN_FULL(RESP_MOVES) == FULL_ALLOWS &&
				   RESP_WHEN_FULL(RESP_REMOVES) == FULL_IGNORES,
			   "the flags are the rules");

/*
 * Replaces a failed command's partial answer by its error. If the command has changed something in a transaction, the
 * whole transaction fails instead.
 */
static Status
answer_failure(RespClient *k, Status st, size_t out_start, size_t opened, size_t writes)
{
	char why[STATUS_DETAIL_MAX];
	bool broken;

	memcpy(why, status_detail(), strlen(status_detail()) + 1);
	if (k->txn != NULL && (op_collections_changed(opened) || txn_writes(k->txn) != writes))
		(void) txn_break(k->txn, st);
	/* Closing fails only if the transaction is broken already. */
	(void) !op_collections_close(opened);
	broken = k->txn != NULL && txn_failure(k->txn) != ST_OK;
	(void) status_fail(st, "%s", why);
	if (broken)
		return st;
	k->client.out.len = out_start;
	return resp_refuse(k, st);
}

/*
 * Runs the command. As in Redis, inspecting a key does not count as a use of it, and TOUCH counts in spite of CLIENT
 * NO-TOUCH.
 */
static Status
run_and_record_use(RespClient *k, const RespRequest *r, RespHandler run)
{
	bool ignored = key_use_ignore((r->command->flags & RESP_INSPECTS) != 0 ||
								  (k->no_touch && !resp_command_is(r->command, "touch")));
	Status st = resp_run_forecast(k, r, run);

	key_use_ignore(ignored);
	return st;
}

/*
 * Checks a write command that has changed nothing. A shard that takes no writes (rule M19) also has to refuse a write
 * that finds nothing to change, and so never reaches the log.
 */
static Status
check_empty_write(Txn *t, const RespRequest *r)
{
	Status st;

	if (txn_writes(t) > 0 || (r->command->flags & (RESP_WRITE | RESP_ATOMIC)) == 0 ||
		(r->command->flags & RESP_PUBSUB) != 0)
		return ST_OK;
	st = shards_take_writes(0);
	return st == ST_OK || resp_keys(r).span == 0 ? ST_OK : txn_break(t, st);
}

Status
resp_call(RespClient *k, const RespRequest *r, RespHandler run)
{
	size_t out_start = k->client.out.len, opened = op_collections_open_count();
	size_t writes = k->txn != NULL ? txn_writes(k->txn) : 0;
	bool outer = k->uses_collections, uses;
	Status st;

	/* The forbidden SELECT was in the same transaction or script. */
	if (resp_select_forbids(k, r->command))
		return resp_select_refuse(k);
	k->uses_collections = false;
	if (k->txn == NULL)
		work_begin(0, RESP_DEADLINE_MS);
	st = run_and_record_use(k, r, run);
	if (k->txn == NULL)
		work_end();
	else
		txn_set_rule_when_full(k->txn, writes, (WhenFull) RESP_WHEN_FULL(r->command->flags));
	uses = k->uses_collections;
	k->uses_collections = outer;
	if (st == ST_OK && (k->client.out.len <= out_start || k->client.out.data[out_start] != '-'))
		st = resp_keep_together(k, r);
	if (st == ST_OK) {
		KV_TRY(uses ? op_collections_close(opened) : ST_OK);
		return k->txn != NULL && shard_number() != 0 ? check_empty_write(k->txn, r) : ST_OK;
	}
	if (uses || st == ST_WRONG_TYPE || st == ST_BAD_REQUEST || work_is_stopped())
		return answer_failure(k, st, out_start, opened, writes);
	return st;
}

Status
resp_call_in(Txn *t, const RespRequest *r, RespHandler run)
{
	RespClient *k = resp_client(txn_client(t));
	Status st;

	if ((r->command->flags & RESP_SPANS) != 0 && !k->in_script && !resp_multi_executes(k))
		txn_join_nothing(t);
	k->txn = t;
	st = resp_timing_call(k, r, run);
	k->txn = NULL;
	return st;
}

static Status
before_open(RespClient *k, Slice key)
{
	k->uses_collections = true;
	return resp_before_look_up(k, key);
}

Status
resp_open(RespClient *k, Slice key, CollectionType type, Collection **c)
{
	KV_TRY(before_open(k, key));
	KV_TRY(op_collection_open(&k->client, resp_internal(k, key), type, c));
	resp_roster_count_lookup((*c)->exists);
	return ST_OK;
}

Status
resp_open_to_write(RespClient *k, Slice key, CollectionType type, Collection **c)
{
	KV_TRY(before_open(k, key));
	KV_TRY(permissions_key(resp_internal(k, key), PERM_READ_WRITE));
	/* Opening a key for writing counts neither as a hit nor as a miss. */
	return op_collection_open(&k->client, resp_internal(k, key), type, c);
}

Status
resp_replace(RespClient *k, Slice key, CollectionType type, Collection **c)
{
	KV_TRY(before_open(k, key));
	/* The permission to write is needed even if the result is empty. */
	KV_TRY(permissions_key(resp_internal(k, key), PERM_READ_WRITE));
	return op_collection_replace(&k->client, resp_internal(k, key), type, c);
}

Status
resp_check_elements(RespClient *k, const Slice *arg, int n)
{
	k->uses_collections = true;
	for (int i = 0; i < n; i++)
		KV_TRY(resp_check_value(arg[i]));
	return ST_OK;
}

static Status
check_answer(RespClient *k, uint64_t more)
{
	k->uses_collections = true;
	if (k->client.out.len + more <= TXN_ANSWERS_MAX)
		return ST_OK;
	return status_fail(
		ST_BATCH_TOO_LARGE,
		"the answer would take more than %zu MB: ask for a range, or use HSCAN, SSCAN or ZSCAN",
		TXN_ANSWERS_MAX >> 20);
}

Status
resp_element(RespClient *k, Slice s)
{
	KV_TRY(check_answer(k, s.len));
	work_add(ELEMENT_COST + s.len);
	return resp_bulk(k, s);
}

Status
resp_expect_elements(RespClient *k, uint64_t n)
{
	return check_answer(k, (n < TXN_ANSWERS_MAX ? n : TXN_ANSWERS_MAX) * ELEMENT_BYTES_MIN);
}
