/*
 * damage.c - writes that need a damaged block. They must never leave a log that cannot be applied.
 *
 * A condition, an increment or a kept TTL reads the old entry only when its record is applied. There are three
 * defences:
 *
 * 1. A node that knows of damage makes those reads before the record enters the log, and refuses it. A client's backend
 *    has read the keys of its conditions just before, so the first such write finds the damage in time, too.
 * 2. A single node that meets damage in its log *omits* the group of operations, and logs what that was. Its writer is
 *    told that the outcome is unknown, because an archive of the log would apply the group to a sound backup.
 * 3. A member must not omit what the others apply. It is *stuck* at that record until it is repaired
 *    (consensus_worker/self_repair.c), or starts again and can read the block.
 *
 * Writers run the first defence, and the holder of APPLY the others.
 */
#include <stdio.h>

#include "common/elog.h"
#include "common/escape.h"
#include "ipc/epoch.h"
#include "ipc/nodestate.h"
#include "kvstore_internal.h"
#include "lease/lease_internal.h"
#include "storage/damage.h"
#include "storage/session.h"

/* How many operations of an omitted group the log names, and how many bytes of each key. */
#define NAMED_OPS_MAX 100
#define NAMED_KEY_MAX 200

void
kvstore_bear_damage(void)
{
	atomic_store(&kvs->damage.is_borne, true);
}

bool
kvstore_knows_damage(void)
{
	return nodestate() != NULL && atomic_load_explicit(&nodestate()->damaged, memory_order_relaxed) != 0;
}

bool
kvstore_is_stuck(void)
{
	return atomic_load_explicit(&kvs->damage.is_stuck, memory_order_relaxed);
}

/* ---- before the log */

static Status
try_reads(const Op *op, Lsn at)
{
	uint64_t expire_ms;
	StampVerdict known;
	Status st;

	if (op->kind == OP_STAMP)
		return session_judge(op, at, kvstore_applied_time(), &known, &expire_ms);
	if (op->lease != 0 && (st = lease_check_alive(op->lease, at, kvstore_applied_time())) != ST_LEASE_GONE)
		KV_TRY(st);
	return op_reads(op) ? apply_try_read(op, at) : ST_OK;
}

Status
damage_check_record(Slice body)
{
	Reader r = reader_of(body.data, body.len);
	bool pin = !epoch_pinned();
	Status st = ST_OK;
	Op op;

	while (st != ST_CORRUPT && reader_left(&r) > 0) {
		KV_TRY(op_decode(&r, &op));
		if (pin)
			epoch_enter();
		st = try_reads(&op, kvstore_applied());
		if (pin)
			epoch_leave();
	}
	return st == ST_CORRUPT ? status_prefix(st, "nothing was written") : ST_OK;
}

/* ---- in the log */

static const char *
what_it_does(const Op *op)
{
	switch (op->kind) {
	case OP_PUT:
		return "a write of";
	case OP_DELETE:
	case OP_RELEASE:
		return "the deletion of";
	case OP_DELETE_RANGE:
		return "the deletion of a range from";
	case OP_INCR:
		return "an increment of";
	case OP_TOUCH:
		return "a new TTL for";
	case OP_LEASE:
		return "a change of the lease with";
	case OP_MESSAGE:
		return "a message for";
	case OP_SHARD:
		return "a step of a move, with";
	default:
		return NULL;
	}
}

static void
log_omitted(const Op *op, Lsn version)
{
	uint8_t space = op->key.data[0];
	Slice name = slice_after(op->key, 1);
	char whose[32] = "an internal key";
	Buf key = { 0 };

	if (space >= KEYSPACE_USER && space <= KEYSPACE_LAST)
		snprintf(whose, sizeof whose, "database %d", space - KEYSPACE_USER);
	if (escape_text(&key, slice_of(name.data, name.len < NAMED_KEY_MAX ? name.len : NAMED_KEY_MAX)) != ST_OK)
		buf_clear(&key);
	elog(LOG_LEVEL_ERROR, "not applied: %s the key \"%.*s\" (%s), at log position %llu", what_it_does(op),
		 (int) key.len, key.len > 0 ? (const char *) key.data : "", whose, (unsigned long long) version);
	buf_free(&key);
}

bool
damage_is_omitted(Status st)
{
	return st == ST_CORRUPT && atomic_load(&kvs->damage.is_borne) && wal_alone();
}

Status
damage_omit_group(Reader *r, Lsn version, Lsn record_end, uint32_t *n)
{
	uint32_t named = 0;
	Op op;

	elog(LOG_LEVEL_ERROR,
		 "a write in the log cannot be applied, and is left out: %s. The other keys stay readable: save them "
		 "with "
		 "kvctl dump, or restore a backup",
		 status_detail());
	*n = 0;
	do {
		KV_TRY(op_decode(r, &op));
		if (what_it_does(&op) != NULL && op.key.len > 0 && named++ < NAMED_OPS_MAX)
			log_omitted(&op, version + *n);
		++*n;
	} while (op_group_goes_on(r));
	if (named > NAMED_OPS_MAX)
		elog(LOG_LEVEL_ERROR, "not applied: %u more operations of that write", named - NAMED_OPS_MAX);
	if (atomic_load(&kvs->damage.omitted_until) == 0)
		atomic_store(&kvs->damage.omitted_from, version);
	atomic_store(&kvs->damage.omitted_until, record_end);
	atomic_store(&nodestate()->damaged, 1);
	return ST_OK;
}

Status
damage_doubt_record(const RecordId *r)
{
	/* A start of 0 stands for a wait for the log's end, and not for a record. */
	if (r->start == 0 || r->end <= atomic_load(&kvs->damage.omitted_from))
		return ST_OK;
	return status_fail(ST_OUTCOME_UNKNOWN,
					   "a write has met a damaged block, and was left out: the server's log names its keys");
}

bool
damage_makes_stuck(Status st, Lsn record)
{
	if (st != ST_CORRUPT || !atomic_load(&kvs->damage.is_borne) || wal_alone() ||
		atomic_load(&nodestate()->damaged) == 0)
		return false;
	elog(LOG_LEVEL_ERROR, "this node applies no log from position %llu on until it is repaired: %s",
		 (unsigned long long) record, status_detail());
	atomic_store(&kvs->damage.is_stuck, true);
	return true;
}
