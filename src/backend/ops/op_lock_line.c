/*
 * op_lock_line.c - reads the queues of clients' locks. Runs in a backend.
 *
 * A client's distributed lock is the keys with one prefix that are on *leases*, which delete them if their clients die.
 * They form a queue (a LockLine), in which the first key holds the lock (backend/lock.h). To be fair, a queue is in the
 * order in which the keys were created, not in that of their names. So all of it is read and then sorted.
 */
#include <stdlib.h>

#include "backend/lock.h"
#include "common/lock_key.h"

void
lock_line_free(LockLine *line)
{
	buf_free(&line->positions.buf);
	arena_free(&line->memory);
	*line = (LockLine){ 0 };
}

/* A ScanVisit that adds a key to the lock's queue. A key without a lease does not count. */
static Status
add_position(Client *c, void *arg, const Entry *e, bool *stop)
{
	LockLine *line = arg;
	Slice key = op_key_given(e->key);
	size_t preview = e->value.len < LOCK_PREVIEW ? e->value.len : LOCK_PREVIEW;
	LockPosition sort_key = { .lease = entry_lease(e), .token = entry_created(e) };
	uint8_t *copy;

	(void) c;
	*stop = false;
	if (sort_key.lease == 0)
		return ST_OK;
	copy = arena_alloc(&line->memory, key.len + preview);
	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the waiters of a lock");
	sort_key.key = slice_of(memcpy(copy, key.data, key.len), key.len);
	if (e->value.data != NULL)
		sort_key.preview = slice_of(memcpy(copy + key.len, e->value.data, preview), preview);
	return buf_append(&line->positions.buf, &sort_key, sizeof sort_key);
}

/* Orders waiters by their tokens. Keys that one batch has created have the same token, and are ordered by name. */
static int
compare_positions(const void *left, const void *right)
{
	const LockPosition *a = left, *b = right;

	if (a->token != b->token)
		return a->token < b->token ? -1 : 1;
	return slice_cmp(a->key, b->key);
}

static void
sort_line(LockLine *line)
{
	if (line->positions.buf.len > 0)
		qsort(line->positions.buf.data, ARRAY_COUNT(line->positions), sizeof(LockPosition),
			  compare_positions);
}

/* Walk the keys that begin with range.start at one snapshot, however many deleted keys are among them. */
static Status
walk_prefix(Client *c, KeyRange range, ScanVisit visit, void *arg, ScanEnd *end)
{
	Buf bound = { 0 }, from = { 0 };
	Status st = slice_prefix_end(range.start, &bound, &range.unbounded);

	range.end = slice_buf(&bound);
	/* A scan can skip forbidden keys only where keys are not hashed, so that is asked for only if it is needed. */
	range.allowed = range.allowed && permissions_range(&range, PERM_READ) != ST_OK;
	while (st == ST_OK && (st = op_scan(c, &range, false, true, visit, arg, end)) == ST_OK &&
		   *end == SCAN_PAUSED) {
		st = buf_set(&from, slice_buf(&c->key));
		range.from = slice_buf(&from);
		range.after_from = range.skips_audit = true;
		op_renew_read(c);
	}
	buf_free(&bound);
	buf_free(&from);
	return st;
}

Status
op_lock_line(Client *c, Slice prefix, LockLine *line)
{
	ScanEnd end;

	lock_line_free(line);
	KV_TRY(walk_prefix(c, (KeyRange){ .start = prefix }, add_position, line, &end));
	sort_line(line);
	return ST_OK;
}

Status
op_lock_holder(Client *c, Slice prefix, LockLine *line, Entry *e)
{
	const LockPosition *first;
	size_t n;

	KV_TRY(op_lock_line(c, prefix, line));
	first = lock_positions(line, &n);
	return n > 0 ? op_get(c, first->key, e) : status_fail(ST_NOT_FOUND, "nobody holds this lock");
}

/* ---- all locks. The keys of one lock are neighbours, also where keys are hashed */

typedef struct Listing {
	LockVisit visit;
	void *arg;
	/* The name of the lock whose queue is being read. */
	Buf name;
	LockLine line;
} Listing;

static Status
finish_line(Listing *l, bool *stop)
{
	Status st = ST_OK;

	sort_line(&l->line);
	if (l->line.positions.buf.len > 0)
		st = l->visit(l->arg, slice_buf(&l->name), &l->line, stop);
	lock_line_free(&l->line);
	return st;
}

/* A ScanVisit that collects the keys of one lock, and reports the lock when the next one begins. */
static Status
list_entry(Client *c, void *arg, const Entry *e, bool *stop)
{
	Listing *l = arg;
	Slice name;

	*stop = false;
	if (entry_lease(e) == 0 || !lock_key_name(op_key_given(e->key), &name))
		return ST_OK;
	if (!slice_eq(name, slice_buf(&l->name))) {
		KV_TRY(finish_line(l, stop));
		KV_TRY(buf_set(&l->name, name));
	}
	return *stop ? ST_OK : add_position(c, &l->line, e, stop);
}

/* Sets *sort_key to the first sort key after the keys of a lock. It lives in `memory`. */
static Status
sort_key_after(Slice name, Buf *memory, Slice *sort_key)
{
	LockKey key;

	KV_TRY(lock_key_make(&key, name, 0, 0));
	key.text[key.prefix_len - 1]++;
	KV_TRY(op_key_copy(lock_key_prefix(&key), memory, sort_key));
	*sort_key = op_sort_key(*sort_key);
	return ST_OK;
}

Status
op_lock_list(Client *c, Slice beginning, Slice after, LockVisit visit, void *arg, bool *more)
{
	KeyRange range = { .allowed = true, .own = true };
	Listing l = { .visit = visit, .arg = arg };
	Buf start = { 0 }, from = { 0 };
	ScanEnd end = SCAN_DONE;
	bool stop = false;
	Status st;

	if (beginning.len > LOCK_NAME_MAX)
		return status_fail(ST_BAD_REQUEST, "the name of a lock has at most %d bytes", LOCK_NAME_MAX);
	st = buf_set(&start, slice_str(LOCK_KEY_START));
	if (st == ST_OK)
		st = buf_append_slice(&start, beginning);
	if (st == ST_OK && after.len > 0)
		st = sort_key_after(after, &from, &range.from);
	range.start = slice_buf(&start);
	if (st == ST_OK)
		st = walk_prefix(c, range, list_entry, &l, &end);
	if (st == ST_OK)
		st = finish_line(&l, &stop);
	*more = end != SCAN_DONE;
	lock_line_free(&l.line);
	buf_free(&l.name);
	buf_free(&start);
	buf_free(&from);
	return st;
}
