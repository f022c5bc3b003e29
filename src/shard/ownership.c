/*
 * ownership.c - a shard's table of the key ranges that it owns, and the steps of a move that change the table.
 *
 * At most one shard may serve a key, so requests are checked against this table. It changes by *steps*, log records
 * that split, merge and hand over ranges. A step that does not fit the table has no effect, so it may come late or
 * twice, and all replicas agree. shard/ownership.h has the state diagram.
 *
 * A key's version must keep rising when the key moves to a shard with a shorter log. So the table also has *bases*:
 * offsets that are added to log positions to give the versions that clients see.
 */
#include "shard/ownership.h"

#include "bug.h"
#include "common/kv_assert.h"

static bool
cut_eq(const Cut *a, const Cut *b)
{
	return slice_eq(cut_slice(a), cut_slice(b));
}

void
ownership_init(Ownership *o, uint16_t self, Placement placement, bool all)
{
	o->self = self;
	o->placement = placement;
	o->n = 1;
	o->bases = 0;
	o->gones = 0;
	o->range[0] = (OwnedRange){ .state = all ? RANGE_OWNED : RANGE_NONE, .attempt = ATTEMPT_OVER };
}

/* ---- versions */

uint64_t
version_of_position(const VersionBase *base, uint32_t n, uint64_t position)
{
	for (uint32_t i = n; i > 0; i--)
		if (base[i - 1].from <= position)
			return position + base[i - 1].add;
	return position;
}

/* The versions between the last one of a base and the first one of the next base belong to no position. */
uint64_t
position_of_version(const VersionBase *base, uint32_t n, uint64_t version)
{
	/* The last position of the base that the loop examines. */
	uint64_t before = UINT64_MAX;

	for (uint32_t i = n; i > 0; i--) {
		uint64_t from = base[i - 1].from, add = base[i - 1].add;

		if (version >= from + add)
			return version - add < before ? version - add : before;
		before = from - 1;
	}
	return version < before ? version : before;
}

uint64_t
ownership_version(const Ownership *o, uint64_t position)
{
	return version_of_position(o->base, o->bases, position);
}

bool
ownership_version_low(const Ownership *o, const MoveStep *s, uint64_t position)
{
	return (s->kind == STEP_WIPE || s->kind == STEP_COPY || s->kind == STEP_OWN) &&
		   ownership_version(o, position) <= s->version && !SHARD_BUG(RISE);
}

/*
 * Makes the versions from this log position on higher than `version`. It leaves a margin of 2^32, so a source that
 * continues to write needs another raise only after that many bytes of log.
 */
static void
raise_base(Ownership *o, uint64_t version, uint64_t position)
{
	const uint64_t room = 1ull << 32;

	if (ownership_version(o, position) > version)
		return;
	o->base[o->bases++] = (VersionBase){ position, version + room - position };
}

/* ---- ranges */

uint32_t
ownership_count_own(const Ownership *o)
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < o->n; i++)
		n += o->range[i].state == RANGE_OWNED || o->range[i].state == RANGE_LEAVING;
	return n;
}

bool
ownership_has_salvaged(const Ownership *o)
{
	for (uint32_t i = 0; i < o->n; i++)
		if (range_is_salvaged(o, &o->range[i]))
			return true;
	return false;
}

uint32_t
ownership_at(const Ownership *o, const Cut *c)
{
	return ownership_find(o, slice_of(NULL, 0), cut_slice(c));
}

const OwnedRange *
ownership_piece(const Ownership *o, const Cut *start, Cut *end)
{
	uint32_t i = ownership_at(o, start);

	if (i + 1 < o->n)
		cut_lower_end(end, cut_slice(&o->range[i + 1].start));
	return &o->range[i];
}

uint32_t
ownership_find(const Ownership *o, Slice prefix, Slice key)
{
	uint32_t low = 0, high = o->n;

	/* The loop keeps range[low].start <= the sort key < range[high].start. */
	while (high - low > 1) {
		uint32_t middle = low + (high - low) / 2;

		if (shard_sort_key_is_from(cut_slice(&o->range[middle].start), prefix, key))
			low = middle;
		else
			high = middle;
	}
	return low;
}

/*
 * Splits the table so that a range begins at the cut, and returns that range's index. REQUIRES room for one more range.
 */
static uint32_t
split(Ownership *o, const Cut *c)
{
	uint32_t i = ownership_at(o, c);

	KV_DEBUG_ASSERT(o->n < OWNERSHIP_RANGES_MAX || cut_eq(&o->range[i].start, c));
	if (cut_eq(&o->range[i].start, c))
		return i;
	memmove(&o->range[i + 1], &o->range[i], (o->n - i) * sizeof *o->range);
	o->n++;
	o->range[i + 1].start = *c;
	return i + 1;
}

/*
 * May these two adjacent ranges be merged? A range that is part of a move never is. That includes one that is GONE but
 * not dropped, because its mover may ask again, and has to hear the number of its own move.
 */
static bool
joins(const OwnedRange *a, const OwnedRange *b)
{
	return a->state == b->state && a->other == b->other && a->attempt == ATTEMPT_OVER &&
		   b->attempt == ATTEMPT_OVER && (a->state != RANGE_GONE || (a->dropped && b->dropped));
}

/*
 * Merges adjacent ranges where possible. The higher move number stays, so late steps of an older move have no effect.
 */
static void
join(Ownership *o)
{
	uint32_t n = 1;

	for (uint32_t i = 1; i < o->n; i++) {
		OwnedRange *last = &o->range[n - 1];

		if (!joins(last, &o->range[i])) {
			o->range[n++] = o->range[i];
			continue;
		}
		if (o->range[i].move > last->move)
			last->move = o->range[i].move;
		if (o->range[i].gone_version != last->gone_version)
			/* Both ranges are dropped, so no mover asks for these values. */
			last->gone_version = last->gone_time = 0;
	}
	o->n = n;
}

/* Would the cut split a range of the table? An empty cut, which means no bound, never does. */
static bool
is_new(const Ownership *o, const Cut *c)
{
	return c->len > 0 && !cut_eq(&o->range[ownership_at(o, c)].start, c);
}

/*
 * Splits the table so that [start, end) consists of the whole entries *first to *last. Returns false if the range is
 * empty or the table is full. Existing bounds need no room, so a move that has begun can always end.
 */
static bool
isolate(Ownership *o, const Cut *start, const Cut *end, uint32_t *first, uint32_t *last)
{
	if (o->n + is_new(o, start) + is_new(o, end) > OWNERSHIP_RANGES_MAX ||
		(end->len > 0 && slice_cmp(cut_slice(start), cut_slice(end)) >= 0))
		return false;
	*first = split(o, start);
	*last = end->len > 0 ? split(o, end) - 1 : o->n - 1;
	return true;
}

bool
ownership_assign(Ownership *o, const Cut *start, const Cut *end, bool owned, uint16_t other)
{
	uint32_t first, last;

	if (!isolate(o, start, end, &first, &last))
		return false;
	for (uint32_t i = first; i <= last; i++) {
		o->range[i].state = owned ? RANGE_OWNED : other != 0 ? RANGE_GONE : RANGE_NONE;
		o->range[i].other = owned ? 0 : other;
		o->range[i].dropped = !owned && other != 0;
	}
	join(o);
	return true;
}

OwnershipVerdict
ownership_verdict(const Ownership *o, uint32_t first, uint32_t last, bool write, uint32_t *wrong)
{
	OwnershipVerdict v = OWNERSHIP_HERE;

	for (uint32_t i = first; i <= last; i++) {
		if (o->range[i].state != RANGE_OWNED && o->range[i].state != RANGE_LEAVING) {
			*wrong = i;
			return OWNERSHIP_ELSEWHERE;
		}
		if (write && o->range[i].state == RANGE_LEAVING)
			v = OWNERSHIP_WAIT;
	}
	return v;
}

/* ---- steps */

/* Is the step's move, with this attempt, newer than the move and attempt that the range has? */
static bool
is_newer(const MoveStep *s, uint64_t attempt, const OwnedRange *r)
{
	return s->move > r->move || (s->move == r->move && attempt > r->attempt);
}

/* Does the step belong to exactly the move and attempt that the range has? */
static bool
is_this(const MoveStep *s, const OwnedRange *r)
{
	return s->move == r->move && s->attempt == r->attempt;
}

/* May the step be applied to the range r, which lies entirely within the step's bounds? */
static bool
holds(const MoveStep *s, const OwnedRange *r)
{
	bool coming = r->state == RANGE_COMING && r->move == s->move;

	switch (s->kind) {
	case STEP_COMING:
		return coming || ((r->state == RANGE_NONE || r->state == RANGE_GONE) && r->move < s->move);
	case STEP_OUT:
		return range_is_here(r) && is_newer(s, s->attempt, r);
	case STEP_NEWBASE:
	case STEP_BASE:
		return s->attempt == ATTEMPT_OVER || (coming && (r->attempt == s->attempt || SHARD_BUG(GUARD)));
	case STEP_WIPE:
	case STEP_COPY:
		return coming && (r->attempt == s->attempt || SHARD_BUG(GUARD));
	case STEP_KEEP:
		return r->state == RANGE_OWNED && is_this(s, r) && s->position > r->keep;
	case STEP_PASSED:
		return r->state == RANGE_OWNED && is_this(s, r) && s->position > r->ranges;
	case STEP_FREEZE:
	case STEP_PACE:
		return r->state == RANGE_OWNED && is_this(s, r);
	case STEP_BACK:
		return r->state == RANGE_LEAVING && (r->freeze == s->position || SHARD_BUG(NAMED));
	case STEP_GONE:
		return r->state == RANGE_LEAVING && ((is_this(s, r) && r->freeze == s->position) || SHARD_BUG(NAMED));
	case STEP_OWN:
		return coming || SHARD_BUG(TAKE);
	case STEP_FORGET:
		return coming;
	case STEP_DROP:
		return (r->state == RANGE_GONE && r->move == s->move && !r->dropped) || SHARD_BUG(DROP);
	case STEP_END:
		return range_is_here(r) && is_newer(s, ATTEMPT_OVER, r);
	case STEP_LOSE:
		return r->state == RANGE_GONE && r->move == s->move && (r->dropped || SHARD_BUG(REMEMBER));
	}
	return false;
}

/* Returns r in the given state, with the step's move marked as over at this shard. */
static OwnedRange
over(const MoveStep *s, const OwnedRange *r, RangeState state, uint16_t other)
{
	return (OwnedRange){
		.start = r->start, .state = state, .other = other, .move = s->move, .attempt = ATTEMPT_OVER
	};
}

/* Applies a step to the range r. REQUIRES holds(). */
static void
carry_out(const MoveStep *s, uint64_t position, OwnedRange *r)
{
	bool known = r->move == s->move;

	KV_DEBUG_ASSERT(holds(s, r));
	switch (s->kind) {
	case STEP_COMING:
		*r = (OwnedRange){
			.start = r->start, .state = RANGE_COMING, .other = s->other, .move = s->move, .attempt = position
		};
		break;
	case STEP_OUT:
		*r = (OwnedRange){ .start = r->start,
						   .state = RANGE_OWNED,
						   .other = s->other,
						   .move = s->move,
						   .attempt = s->attempt,
						   .keep = known && r->keep > 0 ? r->keep : position,
						   .ranges = known && r->keep > 0 ? r->ranges : position };
		break;
	case STEP_NEWBASE:
	case STEP_BASE:
		r->rising = s->kind == STEP_NEWBASE;
		break;
	case STEP_KEEP:
		r->keep = s->position;
		r->ranges = r->ranges > r->keep ? r->ranges : r->keep;
		break;
	case STEP_PASSED:
		r->ranges = s->position;
		break;
	case STEP_FREEZE:
		r->state = RANGE_LEAVING;
		r->freeze = position;
		break;
	case STEP_BACK:
		r->state = RANGE_OWNED;
		r->freeze = 0;
		break;
	case STEP_GONE:
		*r = over(s, r, RANGE_GONE, r->other);
		break;
	case STEP_OWN:
	case STEP_END:
		*r = over(s, r, RANGE_OWNED, 0);
		break;
	case STEP_FORGET:
	case STEP_LOSE:
		*r = over(s, r, RANGE_NONE, 0);
		break;
	case STEP_DROP:
		r->dropped = true;
		break;
	case STEP_WIPE:
	case STEP_COPY:
	case STEP_PACE:
		break;
	}
}

/*
 * Asserts the table's invariants after a step. was_here and `move` describe the step's first key before the step. The
 * invariants follow from holds() and carry_out() for any step, so no log record can violate them.
 */
static void
assert_after_step(const Ownership *o, const MoveStep *s, bool held, bool was_here, uint64_t move)
{
	bool overwrites =
		s->kind == STEP_WIPE || s->kind == STEP_COPY || s->kind == STEP_DROP || s->kind == STEP_FORGET;

	/* The caller is about to delete or replace the entries of this range. */
	KV_ASSERT(!(held && overwrites && was_here) || SHARD_BUG(DROP));
	KV_DEBUG_ASSERT(range_is_here(&o->range[ownership_at(o, &s->start)]) == was_here ||
					(held && (s->kind == STEP_GONE || s->kind == STEP_OWN)));
	KV_DEBUG_ASSERT(o->range[ownership_at(o, &s->start)].move >= move || SHARD_BUG(TAKE));
	KV_DEBUG_ASSERT(o->n > 0 && o->n <= OWNERSHIP_RANGES_MAX && o->range[0].start.len == 0);
	for (const OwnedRange *r = o->range + 1; r < o->range + o->n; r++)
		KV_DEBUG_ASSERT(slice_cmp(cut_slice(&r[-1].start), cut_slice(&r->start)) < 0 && !joins(r - 1, r));
}

/*
 * Only COMING may cover several entries of the table, which then become one. At a source, equal neighbours are merged,
 * so a range that spans entries was planned from an outdated map, and the step has no effect.
 */
bool
ownership_step(Ownership *o, const MoveStep *s, uint64_t position)
{
	uint32_t first, last;
	uint64_t move;
	bool good, was_here;

	if (ownership_version_low(o, s, position) || !isolate(o, &s->start, &s->end, &first, &last))
		return false;
	was_here = range_is_here(&o->range[first]);
	move = o->range[first].move;
	good =
		(first == last || s->kind == STEP_COMING) && (s->kind != STEP_BASE || o->bases < OWNERSHIP_BASES_MAX);
	for (uint32_t i = first; good && i <= last; i++)
		good = holds(s, &o->range[i]);
	if (good) {
		carry_out(s, position, &o->range[first]);
		memmove(&o->range[first + 1], &o->range[last + 1], (o->n - last - 1) * sizeof *o->range);
		o->n -= last - first;
		if (s->kind == STEP_BASE)
			raise_base(o, s->version, position);
	}
	/* This also undoes the splits for a step that had no effect. */
	join(o);
	assert_after_step(o, s, good, was_here, move);
	return good;
}

void
ownership_record_gone(Ownership *o, const MoveStep *s, uint64_t position, uint64_t time)
{
	OwnedRange *r = &o->range[ownership_at(o, &s->start)];

	r->gone_version = ownership_version(o, position) + 1;
	r->gone_time = time;
	o->gones++;
}
