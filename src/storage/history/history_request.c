/*
 * history_request.c - finds the beginning of a request in the log (storage/history_request.h). Runs in a backend.
 *
 * kvctl restore --before undoes a mistaken request, of which the user knows only the version that it gave to one key.
 * This file reads the log record with that version, and goes back to the request's first operation.
 */
#include "storage/history_request.h"

#include "common/big_endian.h"
#include "common/kv_assert.h"
#include "history_internal.h"
#include "ipc/procslot.h"
#include "storage/chain.h"
#include "storage/kvstore.h"
#include "storage/message.h"

#define LINK_PREFIX "\0hs"
#define LINK_PREFIX_SIZE (sizeof LINK_PREFIX - 1)
#define LINK_KEY_SIZE (LINK_PREFIX_SIZE + sizeof(Lsn))
/*
 * The key that links the steps of a deletion lives this much longer than history_retention, because history can outlast
 * that setting.
 */
#define LINK_EXTRA_MS UINT64_C(86400000)

static Slice
link_key(Lsn step, uint8_t room[LINK_KEY_SIZE])
{
	memcpy(room, LINK_PREFIX, LINK_PREFIX_SIZE);
	put_big(room + LINK_PREFIX_SIZE, step, sizeof step);
	return slice_of(room, LINK_KEY_SIZE);
}

Status
history_link_step(Lsn step, Lsn first)
{
	uint8_t key[LINK_KEY_SIZE], value[sizeof first];
	Op op = { .kind = OP_PUT, .flags = OP_TTL, .key = link_key(step, key), .ttl_ms = LINK_EXTRA_MS };
	Lsn end;

	if (!history_begun() || kvstore_no_space() || config.history_retention == 0)
		return ST_OK;
	if (config.history_retention != CONFIG_WORD)
		op.ttl_ms += (uint64_t) config.history_retention;
	put_u64(value, first);
	op.value = slice_of(value, sizeof value);
	KV_TRY(kvstore_insert_op(wal_generation(), &op, &end));
	procslot_wake(PROC_WALWRITER);
	if (!wal_alone())
		procslot_wake(PROC_CONSENSUS);
	return ST_OK;
}

/* If the write at *start is a later step of a deletion, *start becomes the first step. */
static Status
follow_link(Snapshot *s, Lsn *start)
{
	uint8_t key[LINK_KEY_SIZE];
	Entry e;
	Status st = kvstore_get(s, link_key(*start, key), &e);

	if (st == ST_OK && e.value.len == sizeof *start)
		*start = get_u64(e.value.data);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static bool
is_key_of_del(const Op *op)
{
	return op->kind == OP_DELETE && op->condition == COND_PRESENT && (op->flags & OP_GROUPED) == 0;
}

/* *start is a revision in this record. If that write is a key of a DEL, *start becomes the DEL's first key. */
static Status
find_first_key(const WalRecord *record, Lsn *start)
{
	Reader ops = reader_of(record->body.data, record->body.len);
	Lsn first = record->header.lsn;
	bool is_in_del = false;
	Op op = { 0 };

	for (Lsn at = record->header.lsn; at <= *start; at++) {
		KV_TRY(op_decode(&ops, &op));
		if (!is_in_del || !is_key_of_del(&op) || op.cause != CAUSE_DEL)
			first = at;
		is_in_del = is_key_of_del(&op);
	}
	*start = first;
	return op.kind == OP_STAMP ? ST_NOT_FOUND : ST_OK; /* An OP_STAMP precedes its write. */
}

/*
 * Moves *start, the last revision up to `version`, back to the first key of its DEL if it belongs to one. Returns
 * NOT_FOUND if no write of that record has the version.
 */
static Status
look_into_record(const Snapshot *s, Lsn version, Lsn *start)
{
	HistoryWalk walk = { .until = s->at };
	HistoryPosition position;
	WalRecord record;
	Status st;

	KV_TRY(history_locate(s, *start, &position));
	walk.at = position.record;
	walk.time = position.record_time;
	st = history_walk_next(&walk, &record);
	if (st == ST_OK)
		st =
			version < record.header.lsn + record.header.count ? find_first_key(&record, start) : ST_NOT_FOUND;
	history_walk_end(&walk);
	return st;
}

/*
 * Finds the position at which the request that wrote `version` began. Returns NOT_FOUND if no write has this version.
 */
static Status
find_start(Snapshot *s, Lsn floor, Lsn version, Lsn *start)
{
	HistoryPosition position;
	ChainSpan chain;

	if (version < floor)
		return history_too_old();
	KV_TRY(history_locate(s, version + 1, &position));
	*start = position.revision;
	if (*start == 0)
		return ST_NOT_FOUND;
	if (*start < floor)
		return history_too_old();
	KV_TRY(chain_around(version + 1, &chain));
	if (chain.start == 0)
		KV_TRY(look_into_record(s, version, start));
	KV_TRY(follow_link(s, start));
	return *start < floor ? history_too_old() : ST_OK;
}

Status
history_before_request(Lsn version, Lsn *before)
{
	Lsn floor = HISTORY_FROM_FLOOR, start = 0;
	Snapshot s;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	KV_TRY(history_begin_read(&s, &floor));
	st = find_start(&s, floor, version, &start);
	history_end_read();
	*before = st == ST_OK ? start - 1 : version;
	return st == ST_NOT_FOUND ? ST_OK : st;
}
