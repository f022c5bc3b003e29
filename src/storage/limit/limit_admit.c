/*
 * limit_admit.c - a client's record waits until its size limits have room, or is refused. Backends on the leader.
 *
 * Far from a limit, the bytes of the record are enough to tell. Near it, the writer looks up what the record replaces.
 * It is refused only by a size that includes all earlier writes, so a deletion makes room at once.
 */
#include "ipc/procslot.h"
#include "limit_internal.h"
#include "port/clock.h"
#include "storage/message.h"
#include "storage/op_effect.h"
#include "types/collection.h"

/* A cache may be above its limit by this part, while the reaper evicts. */
#define SLACK_PART 16
/* Writes that seem to add nothing, or that remove something, may take a limit so far above its size (rule Z6). */
#define LENIENT_PART 8
/* Near a limit, a record that is larger than this part of it is divided, or has room made first. */
#define LARGE_PART 32
/* Writers may be so far ahead of the reaper. */
#define BACKLOG_BYTES (UINT64_C(2) << 20)
/* Removing elements may grow a collection by so much, until the sweeper comes. */
#define REMOVAL_BYTES 1024
/* After a walk has taken so long, a quota whose size is not known takes as much as a cache would. */
#define WALK_PATIENCE_MS 2000
#define TIGHT_BYTES (UINT64_C(4) << 20)
#define NAP_US 200
#define NAP_MAX_US 10000
#define RENEW_OPS 1024

/* What a record does to one limit. */
typedef struct Demand {
	const Submission *record;
	const SizeLimits *table;
	const SizeLimit *limit;
	uint64_t bytes;  /* it adds at most so many */
	int64_t growth;  /* it adds so many to what is applied */
	uint64_t gross;  /* ... and so many if nothing that it removes makes room */
	bool alone;      /* it is one group, and changes one key or collection */
	bool removes;    /* a collection loses elements */
	bool consumes;   /* a stream gets no entry, so its groups are at work */
	bool adjusts;    /* fields that a hash has get a TTL, or count on */
	uint64_t ticket; /* `admitted` when the writer came */
} Demand;

typedef struct Room {
	bool known, evicts;
	uint64_t share, used, settled, admitted;
	uint64_t base; /* the share, or the lowest size if the limit has always been above that */
	uint64_t ceiling, lenient;
} Room;

static Room
room_of(const SizeLimit *l, uint32_t generation)
{
	LimitFigures *f = limit_figures(l);
	Room r = { .known = atomic_load(&f->stamp) == limit_stamp(generation) };
	uint64_t walk_ms = atomic_load(&f->walk_ms), lowest = atomic_load(&f->lowest);

	r.settled = atomic_load(&f->settled);
	r.share = r.known ? atomic_load(&f->share) : l->bytes;
	r.used = r.known ? atomic_load(&f->used) : l->bytes;
	r.evicts = l->kind == LIMIT_CACHE && !(r.known && atomic_load(&f->stuck));
	r.admitted = atomic_load(&f->admitted);
	r.ceiling = r.share;
	r.base = r.known && lowest > r.share ? lowest : r.share;
	r.lenient = r.base + r.share / LENIENT_PART;
	if (r.known ? r.evicts : walk_ms != 0 && walk_ms + WALK_PATIENCE_MS < clock_mono_ms())
		r.ceiling += r.share / SLACK_PART;
	return r;
}

/* Slots have come or gone, and the reaper has not measured since. Its figures then refuse nothing (rule Z3). */
static bool
is_outdated(const SizeLimit *l, const Room *r)
{
	uint64_t number;

	return !r->known || limit_share_of(l, shard_table(&number)) != r->share;
}

/* The log will refuse the record, and its writer will judge it anew. Its keys may have left this shard. */
static bool
is_fenced_out(const Submission *s)
{
	return s->fence.word != NULL && atomic_load(s->fence.word) != s->fence.value;
}

/* If all that was admitted is new. */
static uint64_t
size_at_most(const Room *r)
{
	return r->used + (r->admitted - r->settled);
}

/* ---- what a record adds */

static uint64_t
size_after(const Op *op)
{
	if (op->kind == OP_INCR)
		return limit_size_of(op->key, INTEGER_TEXT_MAX);
	return op->kind == OP_PUT ? limit_size_of(op->key, op->value.len) : 0;
}

/* The guard of a staged build (backend/ops/txn_stage.c). Each staged record puts it, and the last record deletes it. */
static bool
is_guard(const Op *op, OpKind kind)
{
	TwinKey part;

	return op->kind == kind && is_twin_space(op->key.data[0]) && twin_parse(op->key, &part) &&
		   part.kind == PART_LEASE;
}

/* Within a read. The value of a guard says how much its build adds. */
static Status
add_staged(Snapshot *s, Slice guard, uint64_t *bytes)
{
	Entry e;
	Status st = kvstore_get(s, guard, &e);

	if (st == ST_OK && e.value.len == sizeof *bytes)
		*bytes += get_u64(e.value.data);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
read_staged(Slice guard, uint64_t *bytes)
{
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = add_staged(&s, guard, bytes);
	kvstore_end_read();
	return st;
}

/* bytes[] goes by the places of the limits. *met has a bit for each one that the record may change. */
static Status
sum_record(const SizeLimits *t, Slice body, uint64_t *bytes, uint64_t *met)
{
	Reader r = reader_of(body.data, body.len);
	Status st = ST_OK;
	Buf scratch = { 0 };
	Op op;

	while (st == ST_OK && reader_left(&r) > 0 && (st = op_decode(&r, &op)) == ST_OK) {
		const SizeLimit *l = NULL;
		Slice head;

		if (is_guard(&op, OP_PUT))
			break;
		if (op.kind == OP_DELETE_RANGE)
			*met = UINT64_MAX;
		else if (op.kind != OP_CHECK)
			st = limit_of_key(t, op.key, &scratch, &head, &l);
		if (st != ST_OK || l == NULL)
			continue;
		*met |= UINT64_C(1) << (l->place);
		bytes[l->place] += size_after(&op);
		if (is_guard(&op, OP_DELETE))
			st = read_staged(op.key, &bytes[l->place]);
	}
	buf_free(&scratch);
	return st;
}

typedef struct Written {
	Slice key; /* comes first: common/key_table.h */
	uint64_t size;
} Written;

static Status
compare_heads(Demand *d, const Op *op, Entry *old)
{
	Head before, after = { 0 };

	KV_TRY(kvstore_complete_head(old));
	if (head_decode(old->value, &before) != ST_OK ||
		(op->kind == OP_PUT && ((op->flags & OP_TYPED) == 0 || head_decode(op->value, &after) != ST_OK)))
		return ST_OK;
	d->removes |= after.count < before.count;
	d->consumes |= after.type == TYPE_STREAM && after.count == before.count;
	d->adjusts |= after.count == before.count && (op->cause == CAUSE_HEXPIRE || op->cause == CAUSE_HINCRBY ||
												  op->cause == CAUSE_HINCRBYFLOAT);
	return ST_OK;
}

/* A counter that exists may always count. */
static Status
add_growth(Demand *d, Snapshot *s, const Op *op, KeyTable *written)
{
	size_t known = written->n;
	Written *w = key_table_entry(written, op->key);
	Status st = ST_NOT_FOUND;
	Entry old;

	if (w == NULL)
		return ST_OUT_OF_MEMORY;
	if (is_guard(op, OP_DELETE)) {
		uint64_t staged = 0;

		st = add_staged(s, op->key, &staged);
		d->growth += (int64_t) staged;
		d->gross += staged;
		return st;
	}
	if (written->n > known)
		st = kvstore_peek(s, op->key, &old);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (st == ST_OK) {
		old.key = op->key;
		w->size = limit_size_of(op->key, old.value.len);
	}
	if (op->kind == OP_INCR && w->size > 0)
		return ST_OK;
	d->growth += (int64_t) size_after(op) - (int64_t) w->size;
	d->gross += size_after(op) > w->size ? size_after(op) - w->size : 0;
	w->size = size_after(op);
	return st == ST_OK && old.typed ? compare_heads(d, op, &old) : ST_OK;
}

static Status
find_growth(Demand *d)
{
	Reader r = reader_of(d->record->body.data, d->record->body.len);
	KeyTable written = { .entry_size = sizeof(Written) };
	Status st = ST_OK;
	Buf scratch = { 0 }, first = { 0 };
	Snapshot s;
	Op op;

	d->growth = 0;
	d->gross = 0;
	d->alone = true;
	d->removes = d->consumes = d->adjusts = false;
	kvstore_begin_read(&s, 0);
	s.log_time = kvstore_clock();
	for (uint32_t n = 1; st == ST_OK && reader_left(&r) > 0 && (st = op_decode(&r, &op)) == ST_OK; n++) {
		const SizeLimit *l = NULL;
		Slice head = op.key;

		if (op.kind == OP_PUT || op.kind == OP_DELETE || op.kind == OP_INCR)
			st = limit_of_key(d->table, op.key, &scratch, &head, &l);
		if (st == ST_OK && l == d->limit && first.len == 0)
			st = buf_set(&first, head);
		if (st == ST_OK && l == d->limit) {
			d->alone &= slice_eq(head, slice_buf(&first));
			st = add_growth(d, &s, &op, &written);
		}
		d->alone &= n == 1 || (op.flags & OP_GROUPED) != 0;
		if (n % RENEW_OPS == 0)
			kvstore_renew_read(&s);
	}
	kvstore_end_read();
	key_table_free(&written);
	buf_free(&first);
	buf_free(&scratch);
	return st;
}

/* ---- the decision */

static Status
refuse(const Demand *d, const Room *r)
{
	const SizeLimit *l = d->limit;
	char name[SIZE_LIMIT_NAME_MAX];
	const char *prefix = strchr(size_limit_name(l, name), ':') + 1;
	const char *why = l->kind == LIMIT_QUOTA ? "is full"
					  : r->evicts            ? "is smaller than this write"
											 : "is full of keys on leases";

	atomic_fetch_add(&limit_figures(l)->refused, 1);
	return status_fail(
		ST_NO_SPACE,
		"the %s for the prefix \"%.200s\" in database %d %s: it has %llu of %llu bytes%s, and the write "
		"adds %lld. Delete keys, or raise the limit with kvctl limit set",
		l->kind == LIMIT_QUOTA ? "quota" : "cache", prefix, l->space - KEYSPACE_USER, why,
		(unsigned long long) r->used, (unsigned long long) r->share,
		r->share != l->bytes ? " on this shard" : "", (long long) d->growth);
}

/* Smaller writes leave the room that is being made for a large one. */
static bool
fits(const Demand *d, const Room *r, uint64_t bytes)
{
	uint64_t wanted = r->evicts ? atomic_load(&limit_figures(d->limit)->wanted) : 0;

	return size_at_most(r) + bytes + (bytes < wanted ? wanted : 0) <= r->ceiling;
}

/*
 * What a record removes may be gone already, or stay because a condition fails. So it makes no room for other requests
 * of the record, and none at all once the limit has grown by such writes. BUSY: ask again.
 */
static Status
doubt_removals(Demand *d, const Room *r, bool divisible)
{
	bool doubts = divisible;

	if (!divisible && r->known && d->gross > 0 && size_at_most(r) > r->lenient) {
		if (r->settled < d->ticket && atomic_load(&limit_figures(d->limit)->walk_ms) == 0)
			return ST_BUSY;
		doubts = r->used > r->lenient && !(d->alone && d->growth <= 0);
	}
	if (doubts) {
		d->growth = (int64_t) d->gross;
		d->removes = d->consumes = d->adjusts = false;
	}
	return ST_OK;
}

/* For a record that may not fit. BUSY: ask again. */
static Status
judge_growth(Demand *d, const Room *r, bool divisible)
{
	LimitFigures *f = limit_figures(d->limit);
	uint64_t growth;

	KV_TRY(find_growth(d));
	KV_TRY(doubt_removals(d, r, divisible));
	if (d->growth <= (d->removes ? REMOVAL_BYTES : 0))
		return ST_OK;
	growth = (uint64_t) d->growth;
	if (fits(d, r, growth) || ((d->removes || d->consumes || (d->adjusts && d->alone)) &&
							   size_at_most(r) + growth <= r->base + r->share / SLACK_PART))
		return ST_OK;
	if (is_fenced_out(d->record))
		return ST_OK;
	if (is_outdated(d->limit, r))
		return ST_BUSY;
	if (r->evicts && growth > r->share)
		return refuse(d, r);
	if (r->evicts && growth > r->share / LARGE_PART && growth >= atomic_load(&f->wanted)) {
		atomic_store(&f->wanted_ms, clock_mono_ms());
		atomic_store(&f->wanted, growth);
	}
	return r->evicts || r->settled < d->ticket || r->used + growth <= r->ceiling ? ST_BUSY : refuse(d, r);
}

/* BUSY: ask again. */
static Status
try_admit(Demand *d, bool divisible)
{
	LimitFigures *f = limit_figures(d->limit);
	uint64_t bytes = d->bytes > 0 ? d->bytes : 1, step;
	Room r;

	do {
		r = room_of(d->limit, d->record->generation);
		if (d->bytes == 0)
			continue;
		if (fits(d, &r, d->bytes)) {
			if (r.admitted > atomic_load(&f->followed) + BACKLOG_BYTES)
				return ST_BUSY;
		} else if (divisible &&
				   (d->bytes > r.share / LARGE_PART || (r.known && !r.evicts && r.settled >= d->ticket))) {
			return status_fail(ST_NO_SPACE, "these writes do not fit into a size limit together");
		} else {
			Status st = judge_growth(d, &r, divisible);

			if (st != ST_OK)
				return st;
		}
	} while (!atomic_compare_exchange_weak(&f->admitted, &r.admitted, r.admitted + bytes));
	step = r.share / SLACK_PART < BACKLOG_BYTES ? r.share / SLACK_PART / 4 + 1 : BACKLOG_BYTES / 4;
	if ((r.admitted + bytes) / step != r.admitted / step)
		procslot_wake(PROC_REAPER);
	return ST_OK;
}

static void
nap(uint64_t *us)
{
	procslot_wake(PROC_REAPER);
	procslot_sleep(procslot_prepare_sleep(), *us);
	*us += *us < NAP_MAX_US ? *us / 4 : 0;
}

/* WRONG_SHARD, as from the fence: the table has changed. */
static Status
admit(Demand *d, bool divisible, uint64_t stamp)
{
	const Submission *s = d->record;
	uint64_t deadline_ms = 0, nap_us = NAP_US, wanted;
	Status st;

	d->ticket = atomic_load(&limit_figures(d->limit)->admitted);
	if (s->ticket != NULL && s->ticket->stamp == stamp && s->ticket->place == d->limit->place)
		d->ticket = s->ticket->admitted;
	while ((st = try_admit(d, divisible)) == ST_BUSY) {
		if (s->ticket != NULL)
			*s->ticket = (LimitTicket){ stamp, d->ticket, d->limit->place };
		if (s->no_sleep || s->keys != NULL) {
			procslot_wake(PROC_REAPER);
			return status_fail(ST_BUSY, "the write waits for room within a size limit");
		}
		if (deadline_ms == 0)
			deadline_ms = clock_mono_ms() + (uint64_t) s->timeout_ms;
		if (clock_mono_ms() > deadline_ms)
			return status_fail(ST_TIMEOUT,
							   "the write has waited too long for its size limit to be measured, or for "
							   "evictions: nothing was done");
		nap(&nap_us);
		if (wal_generation() != s->generation)
			return status_fail(ST_NOT_LEADER, "this node no longer leads");
		if (size_limits() != d->table || limit_stamp(s->generation) != stamp)
			return ST_WRONG_SHARD;
	}
	/* An earlier try of this write may have asked for the room. Another writer that still waits asks again. */
	wanted = atomic_load(&limit_figures(d->limit)->wanted);
	if (wanted != 0 && wanted <= d->bytes)
		(void) atomic_compare_exchange_strong(&limit_figures(d->limit)->wanted, &wanted, 0);
	return st;
}

/* A staged build ends at once if it cannot fit, even in place of all that its limit has. It would fill the log. */
static Status
admit_staged(const Submission *s, const SizeLimits *t)
{
	Reader reader = reader_of(s->body.data, s->body.len);
	Demand d = { s, t, .limit = NULL };
	Buf scratch = { 0 };
	Slice head;
	Status st;
	Room r;
	Op op;

	if (op_decode(&reader, &op) != ST_OK || !is_guard(&op, OP_PUT) || op.value.len != sizeof d.growth)
		return ST_OK;
	st = limit_of_key(t, op.key, &scratch, &head, &d.limit);
	buf_free(&scratch);
	if (st != ST_OK || d.limit == NULL)
		return st;
	r = room_of(d.limit, s->generation);
	d.growth = (int64_t) get_u64(op.value.data);
	if ((uint64_t) d.growth <= r.lenient + size_at_most(&r) || is_fenced_out(s) || is_outdated(d.limit, &r))
		return ST_OK;
	return refuse(&d, &r);
}

static Status
admit_by_table(const Submission *s, bool divisible, Admission *a)
{
	const SizeLimits *t = size_limits();
	uint64_t stamp = limit_stamp(s->generation);

	a->met = 0;
	a->looks = atomic_load(&limit_shared->looks);
	memset(a->bytes, 0, sizeof a->bytes);
	KV_TRY(sum_record(t, s->body, a->bytes, &a->met));
	KV_TRY(a->met == 0 ? admit_staged(s, t) : ST_OK);
	for (int i = 0; i < t->n; i++)
		if ((a->met >> t->limit[i].place & 1) != 0)
			KV_TRY(admit(&(Demand){ s, t, &t->limit[i], .bytes = a->bytes[t->limit[i].place] }, divisible,
						 stamp));
	return ST_OK;
}

Status
size_limits_admit(const Submission *s, bool divisible, Admission *out)
{
	Status st;

	out->met = 0;
	if (!size_limits_exist())
		return ST_OK;
	do
		st = admit_by_table(s, divisible, out);
	while (st == ST_WRONG_SHARD);
	return st;
}

/* The reaper may have settled the record's bytes before it was in the log. Then they are added once more. */
void
size_limits_inserted(const Admission *a)
{
	if (a->met == 0 || atomic_load(&limit_shared->looks) == a->looks)
		return;
	for (int place = 0; place < SIZE_LIMITS_MAX; place++)
		if ((a->met >> place & 1) != 0)
			atomic_fetch_add(&limit_shared->figures[place].admitted,
							 a->bytes[place] > 0 ? a->bytes[place] : 1);
}

bool
size_limits_are_tight(void)
{
	const SizeLimits *t = size_limits();

	for (int i = 0; i < t->n; i++) {
		Room r = room_of(&t->limit[i], wal_generation());

		if (r.share < TIGHT_BYTES || (!r.evicts && size_at_most(&r) + TIGHT_BYTES > r.share))
			return true;
	}
	return false;
}

void
size_limits_await(int timeout_ms)
{
	uint64_t deadline_ms = clock_mono_ms() + (uint64_t) timeout_ms, nap_us = NAP_US;

	for (int i = 0; i < size_limits()->n; i++) {
		const SizeLimit l = size_limits()->limit[i];
		uint64_t ticket = atomic_fetch_add(&limit_figures(&l)->admitted, 1) + 1;

		for (Room r = { 0 }; (!r.known || r.settled < ticket) && clock_mono_ms() < deadline_ms;) {
			nap(&nap_us);
			(void) size_limits();
			r = room_of(&l, wal_generation());
		}
	}
}
