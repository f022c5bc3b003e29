/*
 * limit_admit.c - admission control: a write waits until its size limits have room, or is refused. Backends on the
 * leader.
 *
 * A size limit bounds the bytes under a key prefix: a cache evicts keys, and a quota refuses writes. A background
 * process, the *reaper*, measures the size by a scan, and evicts. A *share* is this shard's part of a limit.
 *
 * Finding the exact growth of each write would cost reads. So far from a limit, all bytes of the log record count as
 * new. Near it, the writer looks up what the record replaces. Before a full quota refuses a write, the writer waits
 * until the size includes the earlier writes, so a deletion makes room at once. During a long scan, that size is an
 * estimate.
 */
#include "common/integer.h"
#include "common/process_local.h"
#include "ipc/procslot.h"
#include "limit_internal.h"
#include "port/clock.h"
#include "storage/op_effect.h"

/* While its size is unknown or estimated, a limit accepts 1/UNMEASURED_PART of its share more. See room_of(). */
#define UNMEASURED_PART 32
/* Near a limit, a record that is larger than 1/LARGE_PART of the limit is divided, or has room made for it first. */
#define LARGE_PART 32
/* Near a limit, writers may be at most this many bytes ahead of what the reaper has read from the log. */
#define BACKLOG_BYTES (UINT64_C(2) << 20)
/* The longest time that a quota's writers wait for a scan, where must_measure() asks for one. */
#define WALK_PATIENCE_MS 2000
#define TIGHT_BYTES (UINT64_C(4) << 20)
#define NAP_US 200
#define NAP_MAX_US 10000

/* What a record does to one limit. */
typedef struct Demand {
	const Submission *record;
	const SizeLimits *table;
	const SizeLimit *limit;
	uint64_t bytes; /* The most that the record can add to the limit's size. */
	Growth growth;
	bool has_growth;          /* True if this try has computed `growth`. */
	uint64_t admitted_before; /* LimitCounters.admitted when the writer first asked. */
} Demand;

typedef struct Room {
	bool known, evicts;
	bool estimated; /* True if the size is only an estimate (rule Z8). */
	/* True if the size is known and the reaper has seen this share. Only then may a write be refused (rule Z3). */
	bool current;
	uint64_t share, used, settled, admitted;
	uint64_t ceiling, with_allowance;
} Room;

/* A key of a cache that the record writes. */
typedef struct KeyUse {
	uint64_t hash;
	uint8_t slot;
} KeyUse;

/*
 * The KeyUse array of the record in size_limits_admit(). The uses count once the record is admitted, however often it
 * has tried.
 */
static PROCESS_LOCAL ARRAY_OF(KeyUse) uses;

/*
 * Returns true if writers have to wait until the reaper has published a size, which may be an estimate. A quota cannot
 * take back what it has accepted. So its writers wait for the scan if that is short, if the quota is new, or if a move
 * may have filled it. Hash slots bring their share along, so they do not fill a quota that was half empty.
 */
static bool
must_measure(const SizeLimit *l, const LimitScope *scope, uint32_t generation)
{
	LimitCounters *f = limit_counters(l);
	uint64_t walk_ms = atomic_load(&f->walk_ms), ranges = atomic_load(&f->ranges);

	if (l->kind == LIMIT_CACHE || (walk_ms != 0 && walk_ms + WALK_PATIENCE_MS < clock_mono_ms()))
		return false;
	if (scope->share < TIGHT_BYTES)
		return true;
	if (atomic_load(&f->generation) != generation || ranges == scope->ranges)
		return false;
	return ranges == 0 || !shard_is_hashed() || atomic_load(&f->used) >= atomic_load(&f->share) / 2;
}

/*
 * Returns the current size and ceiling of a limit. While a limit can neither refuse nor evict, its ceiling rises with
 * the progress of the scan. So fast writers slow down, instead of stopping until the scan ends.
 */
static Room
room_of(const SizeLimit *l, uint32_t generation)
{
	LimitCounters *f = limit_counters(l);
	LimitScope scope = limit_scope_now(l, generation);
	bool waits = atomic_load(&f->scope_id) != scope.scope_id && must_measure(l, &scope, generation);
	Room r = { .known = atomic_load(&f->scope_id) == scope.scope_id,
			   .share = scope.share,
			   .ceiling = scope.share };
	uint64_t lowest, walked = min_u64(atomic_load(&f->walked), r.share);

	r.estimated = atomic_load(&f->source) != SIZE_MEASURED;
	r.settled = atomic_load(&f->settled);
	r.current = r.known && atomic_load(&f->share) == r.share;
	lowest = r.current ? atomic_load(&f->lowest) : 0;
	r.used = r.known ? atomic_load(&f->used) : r.share;
	r.evicts = l->kind == LIMIT_CACHE && !(r.known && atomic_load(&f->stuck));
	r.admitted = atomic_load(&f->admitted);
	r.with_allowance = (lowest > r.share ? lowest : r.share) + r.share / ALLOWANCE_PART;
	if (r.known ? r.evicts && r.estimated && atomic_load(&f->before_keys) : !waits)
		r.ceiling += (r.share + walked) / UNMEASURED_PART;
	else if (r.known && r.evicts)
		r.ceiling += r.share / ALLOWANCE_PART;
	else if (r.known && r.estimated && r.share >= TIGHT_BYTES)
		r.ceiling += r.share / UNMEASURED_PART;
	return r;
}

/*
 * Returns true if the log will refuse the record, so that its writer checks it again. Its keys may have left this
 * shard.
 */
static bool
is_fenced_out(const Submission *s)
{
	return s->fence.word != NULL && atomic_load(s->fence.word) != s->fence.value;
}

/* Returns the limit's size under the assumption that all admitted bytes are new data. */
static uint64_t
size_at_most(const Room *r)
{
	return r->used + (r->admitted - r->settled);
}

/* ---- what a record adds */

static Status
record_use(const SizeLimit *l, const Op *op)
{
	KeyUse use = { .slot = l->slot };

	if (l->kind != LIMIT_CACHE || op->kind == OP_DELETE || is_parts_keyspace(op->key.data[0]))
		return ST_OK;
	use.hash = use_hash(op->key);
	use_prefetch(use.hash);
	return buf_append(&uses.buf, &use, sizeof use);
}

static void
count_uses(void)
{
	const KeyUse *use = uses.items;

	for (size_t i = 0; i < ARRAY_COUNT(uses); i++)
		use_count(use[i].hash, use[i].slot);
}

/*
 * Adds the most that a record can add to each limit to bytes[], by the limit's slot. Sets a bit in *met for each limit
 * that the record may change.
 */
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

		if (limit_is_guard(&op, OP_PUT))
			break;
		if (op.kind == OP_DELETE_RANGE)
			*met = UINT64_MAX;
		else if (op.kind != OP_CHECK)
			st = limit_of_key(t, op.key, &scratch, &head, &l);
		if (st != ST_OK || l == NULL)
			continue;
		*met |= UINT64_C(1) << (l->slot);
		st = limit_add_at_most(&op, &bytes[l->slot]);
		if (st == ST_OK)
			st = record_use(l, &op);
	}
	buf_free(&scratch);
	return st;
}

/* ---- the decision */

static Status
refuse(const Demand *d, const Room *r)
{
	const SizeLimit *l = d->limit;
	char name[SIZE_LIMIT_NAME_MAX], keys[256] = "all databases";
	const char *prefix = strchr(size_limit_name(l, name), ':') + 1;
	const char *why = l->kind == LIMIT_QUOTA ? "is full"
					  : r->evicts            ? "is smaller than this write"
											 : "is full of keys on leases";

	if (!size_limit_spans_databases(l))
		snprintf(keys, sizeof keys, "the prefix \"%.200s\" in database %d", prefix, l->space - KEYSPACE_USER);
	atomic_fetch_add(&limit_counters(l)->refused, 1);
	return status_fail(ST_NO_SPACE,
					   "the %s for %s %s: it has %llu of %llu bytes%s, and the write "
					   "adds %lld. Delete keys, or raise the limit with kvctl limit set%s",
					   l->kind == LIMIT_QUOTA ? "quota" : "cache", keys, why, (unsigned long long) r->used,
					   (unsigned long long) r->share, r->share != l->bytes ? " on this shard" : "",
					   (long long) d->growth.net,
					   r->estimated
						   ? ". This size is an estimate while kvd scans the keys, so a later try may succeed"
						   : "");
}

/*
 * Returns true if `bytes` fit below the ceiling. Smaller writes must leave the room that is being made for a large one.
 */
static bool
fits(const Demand *d, const Room *r, uint64_t bytes)
{
	uint64_t wanted = r->evicts ? atomic_load(&limit_counters(d->limit)->wanted) : 0;

	return size_at_most(r) + bytes + (bytes < wanted ? wanted : 0) <= r->ceiling;
}

/*
 * Returns true if the record may use the margin above a full limit. What a record removes may be gone already, or stay
 * because a condition fails. So it surely makes room only within its own key. Between keys it needs that margin, and it
 * makes no room for other requests of the record (rule Z6).
 */
static bool
may_use_allowance(const Demand *d)
{
	WhenFull rule = d->record->when_full;

	return d->growth.net <= 0 || rule == FULL_ALLOWS || (rule == FULL_UPDATES && !d->growth.creates);
}

/*
 * Returns true if the record may replace writes that are not counted yet, so that its growth may be too high to evict
 * by. A writer that keeps no LimitRetry between its tries cannot wait for those writes.
 */
static bool
may_replace_unapplied(const Demand *d, const Room *r)
{
	return r->settled < d->admitted_before && d->growth.net <= (int64_t) r->share &&
		   (d->record->limit_retry != NULL || !d->record->no_sleep);
}

/* Decides on a record that may not fit, by its real growth. Returns BUSY if the caller has to ask again. */
static Status
check_growth(Demand *d, const Room *r, bool divisible)
{
	LimitCounters *f = limit_counters(d->limit);
	uint64_t growth, ceiling = r->ceiling;

	if (!d->has_growth)
		KV_TRY(limit_find_growth(d->table, d->limit, d->record->body, divisible, &d->growth));
	d->has_growth = true;
	growth = d->growth.net > 0 ? (uint64_t) d->growth.net : 0;
	if (d->growth.gross == 0 || (growth == 0 && d->growth.alone) || fits(d, r, growth) ||
		is_fenced_out(d->record))
		return ST_OK;
	if (!divisible && may_use_allowance(d)) {
		ceiling = r->with_allowance;
		if (size_at_most(r) + growth <= ceiling)
			return ST_OK;
	}
	atomic_store(&f->needed_ms, clock_mono_ms());
	if (!r->current || may_replace_unapplied(d, r))
		return ST_BUSY;
	if (r->evicts && growth > r->share)
		return refuse(d, r);
	if (r->evicts && growth > r->share / LARGE_PART && growth >= atomic_load(&f->wanted)) {
		atomic_store(&f->wanted_ms, clock_mono_ms());
		atomic_store(&f->wanted, growth);
	}
	if (r->evicts || r->settled < d->admitted_before || r->used + growth <= ceiling)
		return ST_BUSY;
	return r->estimated && !atomic_load(&f->long_walk) ? ST_BUSY : refuse(d, r);
}

/* Tries once to reserve room for the record in one limit. Returns BUSY if the caller has to ask again. */
static Status
try_admit(Demand *d, bool divisible)
{
	LimitCounters *f = limit_counters(d->limit);
	uint64_t bytes = d->bytes > 0 ? d->bytes : 1, step;
	Room r;

	d->has_growth = false;
	do {
		r = room_of(d->limit, d->record->generation);
		if (d->bytes == 0 || d->record->when_full == FULL_IGNORES)
			continue;
		if (fits(d, &r, d->bytes)) {
			if (r.admitted > atomic_load(&f->followed) + BACKLOG_BYTES && !atomic_load(&f->far))
				return ST_BUSY;
		} else if (divisible && (d->bytes > r.share / LARGE_PART ||
								 (r.known && !r.evicts && r.settled >= d->admitted_before))) {
			return status_fail(ST_NO_SPACE, "these writes do not fit into a size limit together");
		} else {
			Status st = check_growth(d, &r, divisible);

			if (st != ST_OK)
				return st;
		}
	} while (!atomic_compare_exchange_weak(&f->admitted, &r.admitted, r.admitted + bytes));
	step = r.share / ALLOWANCE_PART < BACKLOG_BYTES ? r.share / ALLOWANCE_PART / 4 + 1 : BACKLOG_BYTES / 4;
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

/* Waits for room in one limit. Returns WRONG_SHARD, as the log's fence does, if the table of limits has changed. */
static Status
admit(Demand *d, bool divisible, uint64_t scope_id)
{
	const Submission *s = d->record;
	uint64_t deadline_ms = 0, nap_us = NAP_US, wanted;
	Status st;

	d->admitted_before = atomic_load(&limit_counters(d->limit)->admitted);
	if (s->limit_retry != NULL && s->limit_retry->scope_id == scope_id &&
		s->limit_retry->slot == d->limit->slot)
		d->admitted_before = s->limit_retry->admitted;
	while ((st = try_admit(d, divisible)) == ST_BUSY) {
		if (s->limit_retry != NULL)
			*s->limit_retry = (LimitRetry){ scope_id, d->admitted_before, d->limit->slot };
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
		if (size_limits() != d->table || limit_scope_id(s->generation) != scope_id)
			return ST_WRONG_SHARD;
	}
	/* An earlier try of this write may have asked for the room. Another writer that still waits asks again. */
	wanted = atomic_load(&limit_counters(d->limit)->wanted);
	if (wanted != 0 && wanted <= d->bytes)
		(void) atomic_compare_exchange_strong(&limit_counters(d->limit)->wanted, &wanted, 0);
	return st;
}

/*
 * Refuses a record of a staged build if the collection cannot fit, even in place of all that its limit has. Otherwise
 * the build would fill the log in vain.
 */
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

	if (op_decode(&reader, &op) != ST_OK || !limit_is_guard(&op, OP_PUT) ||
		op.value.len != sizeof d.growth.net)
		return ST_OK;
	st = limit_of_key(t, op.key, &scratch, &head, &d.limit);
	buf_free(&scratch);
	if (st != ST_OK || d.limit == NULL)
		return st;
	r = room_of(d.limit, s->generation);
	d.growth.net = (int64_t) get_u64(op.value.data);
	if ((uint64_t) d.growth.net <= r.with_allowance + size_at_most(&r) || is_fenced_out(s) || !r.current)
		return ST_OK;
	return refuse(&d, &r);
}

static Status
admit_by_table(const Submission *s, bool divisible, Admission *a)
{
	const SizeLimits *t = size_limits();
	uint64_t scope_id = limit_scope_id(s->generation);

	buf_clear(&uses.buf);
	a->met = 0;
	a->looks = atomic_load(&limit_shared->looks);
	memset(a->bytes, 0, sizeof a->bytes);
	KV_TRY(sum_record(t, s->body, a->bytes, &a->met));
	KV_TRY(a->met == 0 ? admit_staged(s, t) : ST_OK);
	for (int i = 0; i < t->n; i++)
		if ((a->met >> t->limit[i].slot & 1) != 0)
			KV_TRY(admit(&(Demand){ s, t, &t->limit[i], .bytes = a->bytes[t->limit[i].slot] }, divisible,
						 scope_id));
	count_uses();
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

/*
 * The reaper may have counted the record's bytes as settled before the record was in the log. They are then added
 * again.
 */
void
size_limits_inserted(const Admission *a)
{
	if (a->met == 0 || atomic_load(&limit_shared->looks) == a->looks)
		return;
	for (int slot = 0; slot < SIZE_LIMITS_MAX; slot++)
		if ((a->met >> slot & 1) != 0)
			atomic_fetch_add(&limit_shared->counters[slot].admitted, a->bytes[slot] > 0 ? a->bytes[slot] : 1);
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

/* A paused meter needs a scan to become exact. This function asks for one only if it can end before the timeout. */
void
size_limits_await(int timeout_ms)
{
	uint64_t deadline_ms = clock_mono_ms() + (uint64_t) timeout_ms, nap_us = NAP_US;

	for (int i = 0; i < size_limits()->n; i++) {
		const SizeLimit l = size_limits()->limit[i];
		LimitCounters *f = limit_counters(&l);
		uint64_t admitted_before = atomic_fetch_add(&f->admitted, 1) + 1;
		bool exact = atomic_load(&f->took_ms) < (uint64_t) timeout_ms;

		while (clock_mono_ms() < deadline_ms) {
			Room r = room_of(&l, wal_generation());

			if (r.known && !r.estimated && (exact ? r.settled : atomic_load(&f->followed)) >= admitted_before)
				break;
			if (exact)
				atomic_store(&f->needed_ms, clock_mono_ms());
			nap(&nap_us);
		}
	}
}
