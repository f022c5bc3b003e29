/*
 * lease_repeat.c - a renewal that waits for the disk is logged again and again, until it is applied (rule E6).
 *
 * A client's *lease* expires unless it is renewed within its TTL, as measured by the time stamps in the log. The client
 * cannot renew again before it has its answer, and other writes advance that time meanwhile. So without the repeats,
 * one slow sync could expire a lease that was renewed in time.
 *
 * The leader's Raft process runs this, because it does not wait for the log's sync. It finds the renewals in the
 * *ring*, the newest log in memory. It reads only records that have stayed unapplied since its last call, so usually
 * none.
 */
#include "storage/lease_repeat.h"

#include "common/process_local.h"
#include "ipc/logclock.h"
#include "storage/chain.h"
#include "storage/kvstore.h"
#include "storage/lease_format.h"
#include "storage/op.h"

/* The most renewals that are repeated. More would fill the log's ring within seconds. */
#define WAITING_MAX 4096
#define CHANGE_MAX 256 /* This is room for the bytes of an OP_LEASE. */

typedef struct Waiting {
	Lsn end; /* The end of the renewal's log record. */
	uint64_t id;
	bool any_user;
	char user[SCRAM_USER_MAX + 1];
} Waiting;

typedef struct Repeater {
	uint64_t term;
	uint32_t generation;
	/* The end of the log at the last call. What is below it and not applied has waited since then. */
	Lsn inserted;
	Lsn read;                  /* The log's ring has been read up to here. */
	Lsn own;                   /* The start of the last record of repeats. */
	ARRAY_OF(Waiting) waiting; /* The waiting renewals, in the order of the log. */
} Repeater;

static PROCESS_LOCAL Repeater repeater;

static size_t
count_waiting(const Repeater *r)
{
	return ARRAY_COUNT(r->waiting);
}

static Waiting *
waiting_at(const Repeater *r, size_t i)
{
	return r->waiting.items + i;
}

/*
 * Remembers an OP_LEASE that renews or grants. A grant is repeated as a renewal, which cannot bring back a lease that
 * has ended.
 */
static Status
remember_change(Repeater *r, Slice bytes, Lsn end)
{
	Reader reader = reader_of(bytes.data, bytes.len);
	LeaseChange change;
	Waiting w;
	Op op;

	KV_TRY(op_decode(&reader, &op));
	change = lease_change_of(&op);
	if ((change.action != LEASE_RENEW && change.action != LEASE_GRANT) || count_waiting(r) == WAITING_MAX)
		return ST_OK;
	w = (Waiting){ .end = end, .id = change.id, .any_user = change.any_user };
	memcpy(w.user, change.user.data, change.user.len);
	return buf_append(&r->waiting.buf, &w, sizeof w);
}

/*
 * Collects the renewals of the record at r->read. Returns NOT_FOUND if the ring has overwritten it, which means that it
 * is applied.
 */
static Status
read_record(Repeater *r)
{
	Lsn at = r->read + WAL_HEADER_SIZE, end;
	WalHeader record;

	if (!wal_ring_fetch_header(r->generation, r->read, &record))
		return ST_NOT_FOUND;
	end = r->read + wal_record_size(record.length - WAL_HEADER_SIZE);
	for (uint32_t i = 0; i < record.count && record.kind == WAL_WRITE && r->read != r->own; i++) {
		uint8_t op[CHANGE_MAX];
		size_t size;

		if (!wal_ring_fetch(r->generation, at, op, OP_HEADER_SIZE))
			return ST_NOT_FOUND;
		size = OP_HEADER_SIZE + op_header_rest(op);
		if (op_header_kind(op) == OP_LEASE && size <= sizeof op) {
			if (!wal_ring_fetch(r->generation, at, op, size))
				return ST_NOT_FOUND;
			KV_TRY(remember_change(r, slice_of(op, size), end));
		}
		at += size;
	}
	r->read = end;
	return ST_OK;
}

static void
forget_applied(Repeater *r, Lsn applied)
{
	size_t done = 0, n = count_waiting(r);

	while (done < n && waiting_at(r, done)->end <= applied)
		done++;
	if (done == 0)
		return;
	r->waiting.buf.len = (n - done) * sizeof(Waiting);
	memmove(r->waiting.buf.data, waiting_at(r, done), r->waiting.buf.len);
}

static Status
insert_repeats(Repeater *r)
{
	Status st = ST_OK;
	Buf body = { 0 };
	Slice part;
	Lsn end;

	for (size_t i = 0; i < count_waiting(r) && st == ST_OK; i++) {
		const Waiting *w = waiting_at(r, i);
		const LeaseChange renewal = {
			.action = LEASE_RENEW, .id = w->id, .any_user = w->any_user, .user = slice_str(w->user)
		};

		st = lease_encode_change(&body, &renewal, 0);
	}
	part = slice_buf(&body);
	if (st == ST_OK)
		st = wal_insert(r->generation, WAL_WRITE, (uint32_t) count_waiting(r), logclock_now(), &part, 1,
						&r->own, &end);
	buf_free(&body);
	return st;
}

static Status
repeat(Repeater *r)
{
	Lsn applied = kvstore_taken();

	forget_applied(r, applied);
	if (r->read < applied)
		r->read = applied;
	while (r->read < r->inserted)
		KV_TRY(read_record(r));
	/* Only the last record of repeats is recognized as one, so the reading must have passed it before the next. */
	return count_waiting(r) > 0 && r->read > r->own ? insert_repeats(r) : ST_OK;
}

Status
lease_repeat_waiting(uint32_t generation)
{
	Repeater *r = &repeater;
	Status st;

	/* A handover that fails begins a new generation, but cuts nothing off. So the same renewals still wait. */
	if (wal_term() != r->term) {
		buf_free(&r->waiting.buf);
		*r = (Repeater){ .term = wal_term(), .read = wal_gate_from() };
	}
	r->generation = generation;
	st = repeat(r);
	r->inserted = wal_inserted();
	return st == ST_NOT_FOUND ? ST_OK : st;
}
