/*
 * shard.c - one shard: a log, what its records do, and what three nodes have applied of it.
 */
#include "moves.h"

static int
slot_of(const Shard *s, int position)
{
	return position - s->start;
}

int
shard_insert(Shard *s, const Record *r)
{
	if (s->len == LOG_MAX - 1) {
		broken("a log has become too long for the simulator");
		return shard_end(s) - 1;
	}
	s->log[s->len] = *r;
	s->log[s->len++].stamp_time = W.now / 8 + s->skew + 1000;
	return shard_end(s) - 1;
}

int
shard_insert_step(Shard *s, const MoveStep *step)
{
	Record r = { .kind = RECORD_STEP, .step = *step };

	return shard_insert(s, &r);
}

const OwnedRange *
shard_owned(const Shard *s, int at)
{
	int i = s->n_owned - 1;

	while (i > 0 && s->owned[i].position >= at)
		i--;
	return &s->owned[i].range;
}

const Version *
shard_get(const Shard *s, int key, int at)
{
	for (int i = s->n_versions[key]; i > 0; i--) {
		const Version *v = &s->versions[key][i - 1];

		if (v->position >= at)
			continue;
		for (int k = 0; k < s->n_gone; k++)
			if (v->position < s->gone[k].position && s->gone[k].position < at && (s->gone[k].keys & 1 << key))
				return NULL;
		return v;
	}
	return NULL;
}

uint64_t
shard_version(const Shard *s, int position, int at)
{
	for (uint32_t i = s->table.bases; i > 0; i--) {
		const VersionBase *b = &s->table.base[i - 1];

		if (b->from <= REAL(position) && b->from < REAL(at))
			return REAL(position) + b->add;
	}
	return REAL(position);
}

OwnershipVerdict
shard_verdict(const Shard *s, const OwnedRange *r, int keys)
{
	RangeState other = s->me == 1 ? RANGE_OWNED : RANGE_NONE;
	bool wait = false;

	if (HOST_BUG(WHOLE)) /* by the last one alone */
		keys = keys & 4 ? 4 : keys & 2 ? 2 : 1;
	for (int k = 0; k < KEYS; k++) {
		RangeState state = k == 2 ? other : r->state;

		if (!(keys & 1 << k))
			continue;
		if (state != RANGE_OWNED && state != RANGE_LEAVING)
			return OWNERSHIP_ELSEWHERE;
		wait |= state == RANGE_LEAVING;
	}
	return wait ? OWNERSHIP_WAIT : OWNERSHIP_HERE;
}

void
shard_begin(Shard *s, int me, int start, int skew)
{
	Cut t = { 1, "t" }, u = { 1, "u" };

	*s = (Shard){ .me = me, .start = start, .skew = skew, .commit = start, .ready = start, .learned = start };
	for (int i = 0; i < 3; i++)
		s->applied[i] = start;
	ownership_init(&s->table, (uint16_t) (me + 1), PLACEMENT_ORDERED, me == 0);
	if (!ownership_assign(&s->table, &t, &u, me == 1, me == 1 ? 0 : 2))
		broken("the founding does not fit");
	s->owned[s->n_owned++] =
		(Owned){ start - 1, s->table.range[ownership_find(&s->table, slice_of(NULL, 0), slice_str("a"))] };
}

/* ---- applying: from log and state alone */

static void
delete_keys(Shard *s, int position, int keys)
{
	if (s->n_gone == VERSIONS_MAX)
		broken("too many range deletions for the simulator");
	else
		s->gone[s->n_gone++] = (RangeGone){ position, keys };
}

static void
put(Shard *s, int key, Version v)
{
	if (s->n_versions[key] == VERSIONS_MAX)
		broken("too many versions for the simulator");
	else
		s->versions[key][s->n_versions[key]++] = v;
}

static bool
cas_holds(const Shard *s, int position, int time, const Record *r)
{
	int key = r->write.keys & 1 ? 0 : r->write.keys & 2 ? 1 : 2;
	const Version *v = shard_get(s, key, position);
	bool lives = v != NULL && v->value != 0 && !(v->until > 0 && v->until <= time);
	bool ok = lives && shard_version(s, v->position, NEVER / 2) == r->write.want;

	if (HOST_BUG(OUTWARD) && ok != (lives && REAL(v->position) == r->raw))
		broken("a compare by version went wrong");
	return ok;
}

static void
apply_write(Shard *s, int position, int time, const Record *r)
{
	Fate fate = r->write.kind == WRITE_REFUSED ? FATE_REFUSED : FATE_HELD;
	int value = r->write.kind == WRITE_PUT || r->write.kind == WRITE_CAS ? r->write.id : 0;

	if (r->stamp.serial > 0 && s->slot[r->stamp.client][r->stamp.serial].fate != FATE_NONE)
		return;
	if (r->write.kind == WRITE_CAS && !cas_holds(s, position, time, r))
		fate = FATE_NOT;
	s->fate[slot_of(s, position)] = fate;
	if (r->stamp.serial > 0) {
		s->slot[r->stamp.client][r->stamp.serial].fate = fate;
		s->slot[r->stamp.client][r->stamp.serial].position = position;
	}
	if (fate != FATE_HELD)
		return;
	if (r->write.kind == WRITE_RANGE)
		delete_keys(s, position, r->write.keys);
	for (int k = 0; k < KEYS; k++)
		if ((r->write.keys & 1 << k) && r->write.kind != WRITE_RANGE)
			put(s, k, (Version){ position, value, value != 0 && r->write.ttl > 0 ? time + r->write.ttl : 0 });
}

static void
copy_in(Shard *s, int position, const Record *r)
{
	s->got = r->progress;
	if (r->ranges)
		delete_keys(s, position, MOVING);
	for (int i = 0; i < r->n; i++)
		put(s, r->entry[i].key, (Version){ position, r->entry[i].v.value, r->entry[i].v.until });
}

static bool
is_batch(StepKind k)
{
	return k == STEP_WIPE || k == STEP_COPY || k == STEP_NEWBASE || k == STEP_BASE;
}

/* Gives the log time behind the record. */
static int
apply_step(Shard *s, int position, int time, const Record *r)
{
	const OwnedRange *now = shard_owned(s, NEVER / 2);
	bool newest = now->state == RANGE_COMING && now->move == r->step.move && now->attempt == r->step.attempt;
	bool low = ownership_version_low(&s->table, &r->step, REAL(position));
	bool held = ownership_step(&s->table, &r->step, REAL(position));
	OwnedRange after = s->table.range[ownership_find(&s->table, slice_of(NULL, 0), slice_str("a"))];

	s->fate[slot_of(s, position)] = low && (newest || !is_batch(r->step.kind))    ? FATE_LOW
									: held && (newest || !is_batch(r->step.kind)) ? FATE_HELD
																				  : FATE_NOT;
	if (held && s->n_owned < OWNED_MAX)
		s->owned[s->n_owned++] = (Owned){ position, after };
	if (!held)
		return time;
	if (r->step.kind == STEP_WIPE || r->step.kind == STEP_COPY)
		copy_in(s, position, r);
	if (r->step.kind == STEP_DROP || r->step.kind == STEP_FORGET)
		delete_keys(s, position, MOVING);
	if (r->step.kind == STEP_OWN && (int) r->step.time > time && !HOST_BUG(TIME))
		return (int) r->step.time;
	return time;
}

void
shard_apply(Shard *s)
{
	int position = s->commit;
	const Record *r = &s->log[slot_of(s, position)];
	int time = s->times[slot_of(s, position)];

	if (r->stamp_time > time)
		time = r->stamp_time;
	if (r->kind == RECORD_WRITE)
		apply_write(s, position, time, r);
	else if (r->kind == RECORD_STEP)
		time = apply_step(s, position, time, r);
	s->times[slot_of(s, position) + 1] = time;
	s->commit++;
}

void
shard_elect(Shard *s)
{
	Record term = { .kind = RECORD_TERM };

	s->len = s->commit - s->start + below(shard_end(s) - s->commit + 1);
	s->lead = below(3);
	s->generation++;
	s->ready = shard_insert(s, &term) + 1;
	shard_learn(s);
}

/* What a leader has applied is the truth. */
void
shard_learn(Shard *s)
{
	for (; s->learned < shard_at(s); s->learned++) {
		const Record *r = &s->log[slot_of(s, s->learned)];
		int value = r->write.kind == WRITE_PUT || r->write.kind == WRITE_CAS ? r->write.id : 0;

		if (r->kind != RECORD_WRITE || s->fate[slot_of(s, s->learned)] != FATE_HELD)
			continue;
		for (int k = 0; k < KEYS; k++)
			if (r->write.keys & 1 << k)
				happened(k, &r->write, value,
						 value != 0 && r->write.ttl > 0 ? s->times[slot_of(s, s->learned) + 1] + r->write.ttl
														: 0);
	}
}
