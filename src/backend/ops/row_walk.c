/*
 * row_walk.c - goes through the fields of a hash or a sorted set by their names (row_walk.h). Runs in a backend.
 *
 * Stored rows are copied in bunches, because a visit may read other parts, which ends what a scan has returned.
 * A transaction's own rows have no order. They replace the stored ones, and follow all of those.
 */
#include "row_walk.h"

#include "backend/work.h"
#include "common/integer.h"
#include "storage/scan_credit.h"
#include "txn_parts.h"

#define BUNCH_BYTES ((size_t) 64 << 10)
/* A walk may pass this many deleted fields and old versions, and CREDIT_OF_ROW more for each row that it visits. */
#define CREDIT_FIRST 4096
#define CREDIT_OF_ROW 32
/*
 * Each walk looks at all that a transaction has written. So it visits at least this part of as many rows, but not more
 * than a script can pass to a command.
 */
#define OWN_PART 8
#define OWN_ROWS_MAX 1024

typedef struct Progress {
	/* The prefix under which the store has the rows, and what the transaction has written over them, or nullptr. */
	Slice stored;
	const TxnGeneration *own;
	uint64_t left;
	int64_t credit;
	/* Each row of the bunch: the lengths of its name and its part, and then these. */
	Buf bunch;
	/* The name up to which the scan has come. */
	Buf reached;
} Progress;

static Status
open_scan(const RowWalk *w, Progress *p, Slice after, Scan **scan)
{
	Buf first = { 0 }, end = { 0 };
	Status st = part_key_make(p->stored, PART_FIELD, after, &first);

	if (st == ST_OK)
		st = buf_append(&first, "", 1);
	if (st == ST_OK)
		st = part_key_make(p->stored, PART_FIELD + 1, slice_of(nullptr, 0), &end);
	if (st == ST_OK)
		st = kvstore_scan_open(&w->client->snapshot, slice_buf(&first), slice_buf(&end), false, false, true,
							   scan);
	if (st == ST_OK)
		kvstore_scan_on_credit(*scan, &p->credit);
	buf_free(&first);
	buf_free(&end);
	return st;
}

static Status
copy_row(Progress *p, const Entry *e)
{
	Slice name = slice_after(e->key, p->stored.len + 1);
	uint8_t lengths[8];
	TxnPart own;

	p->credit += CREDIT_OF_ROW;
	if (p->own != nullptr && txn_find_part(p->own, slice_after(e->key, p->stored.len), &own)) {
		p->left -= !own.deleted;
		return ST_OK;
	}
	p->left--;
	put_u32(lengths, (uint32_t) name.len);
	put_u32(lengths + 4, (uint32_t) e->value.len);
	KV_TRY(buf_append(&p->bunch, lengths, sizeof lengths));
	KV_TRY(buf_append_slice(&p->bunch, name));
	return buf_append_slice(&p->bunch, e->value);
}

/* Copies the next bunch. Returns NOT_FOUND if it is the last, and BUSY if the credit is used up. */
static Status
copy_bunch(const RowWalk *w, Progress *p)
{
	Scan *scan = nullptr;
	Status st = ST_OK;
	Slice last;
	Entry e;

	buf_clear(&p->bunch);
	KV_TRY(open_scan(w, p, slice_buf(&p->reached), &scan));
	while (st == ST_OK && p->left > 0 && p->bunch.len < BUNCH_BYTES)
		if ((st = kvstore_scan_next(scan, &e)) == ST_OK)
			st = copy_row(p, &e);
	last = kvstore_scan_last(scan);
	if ((st == ST_OK || st == ST_BUSY) && last.len > p->stored.len + 1 &&
		buf_set(&p->reached, slice_after(last, p->stored.len + 1)) != ST_OK)
		st = ST_OUT_OF_MEMORY;
	kvstore_scan_close(scan);
	return st;
}

/* Returns OUT_OF_RANGE if a visit has, and p->reached is then the name of that row. */
static Status
visit_bunch(const RowWalk *w, Progress *p)
{
	for (Reader r = reader_of(p->bunch.data, p->bunch.len); reader_left(&r) > 0;) {
		uint32_t name_len = read_u32(&r), part_len = read_u32(&r);
		Slice name = read_bytes(&r, name_len);
		Status st = w->visit(w->arg, name, read_bytes(&r, part_len));

		if (st == ST_OUT_OF_RANGE)
			KV_TRY(buf_set(&p->reached, name));
		KV_TRY(st);
	}
	return work_go_on(w->client, WORK_LOOK_UP + p->bunch.len);
}

static Status
walk_stored(const RowWalk *w, Progress *p)
{
	Status st = p->stored.len > 0 ? ST_OK : ST_NOT_FOUND;

	while (st == ST_OK && p->left > 0) {
		st = copy_bunch(w, p);
		if (st != ST_OK && st != ST_NOT_FOUND && st != ST_BUSY)
			return st;
		KV_TRY(visit_bunch(w, p));
	}
	return st;
}

/* Visits the transaction's own rows after the name `after`, up to and with *last if that is given. */
static Status
walk_own(const RowWalk *w, const TxnGeneration *g, Slice after, const Buf *last)
{
	TxnPart part;

	for (PartCursor cursor = { 0 }; txn_next_part(g, &cursor, &part);) {
		Slice name = slice_after(part.key, 1);
		Status st;

		if (part.deleted || part.key.data[0] != PART_FIELD || slice_cmp(name, after) <= 0 ||
			(last != nullptr && slice_cmp(name, slice_buf(last)) > 0))
			continue;
		/* No name could continue a walk that ended here. */
		st = w->visit(w->arg, name, slice_of(part.value, part.len));
		KV_TRY(st == ST_OUT_OF_RANGE ? ST_OK : st);
	}
	return ST_OK;
}

static Status
walk(const RowWalk *w, Progress *p, Buf *after)
{
	Status st;

	KV_TRY(buf_set(&p->reached, slice_buf(after)));
	st = walk_stored(w, p);
	if (st != ST_OK && st != ST_NOT_FOUND && st != ST_BUSY && st != ST_OUT_OF_RANGE)
		return st;
	if (p->own != nullptr)
		KV_TRY(walk_own(w, p->own, slice_buf(after), st == ST_NOT_FOUND ? nullptr : &p->reached));
	KV_TRY(buf_set(after, slice_buf(&p->reached)));
	return st == ST_OUT_OF_RANGE ? ST_OK : st;
}

Status
row_walk(const RowWalk *w, Buf *after, uint64_t n)
{
	Progress p = { .stored = w->is_new ? slice_of(nullptr, 0) : w->prefix,
				   .left = n,
				   .credit = CREDIT_FIRST };
	Txn *t = w->client->txn;
	Status st;

	if (t != nullptr) {
		KV_TRY(txn_leave_tail(t));
		p.own = key_table_find(&t->generations, w->prefix);
	}
	if (p.own != nullptr) {
		p.stored = p.own->base;
		p.left = max_u64(n, min_u64(t->large.parts / OWN_PART, OWN_ROWS_MAX));
	}
	st = walk(w, &p, after);
	buf_free(&p.bunch);
	buf_free(&p.reached);
	return st;
}
