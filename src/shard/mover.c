/*
 * mover.c - the state machine that moves a range of keys between shards while clients use it.
 *
 * At most one shard may serve the range at any time, whatever crashes. So each step is a record in the log of the
 * target ("here") or of the source ("there"), in this order (shard/ownership.h):
 *
 *   COMING here, OUT there       the range is ours to copy; an older attempt is over on both sides
 *   WIPE here                    delete what an older attempt has copied, unless that copy can be resumed
 *   copy, then rounds of changes the source serves all the while
 *   FREEZE there                 writes wait; the last round
 *   GONE there                   the point of no return
 *   OWN here                     the target serves
 *   DROP there                   the source deletes its copy; later and by itself if the target has replicas
 *
 * A *salvage* fetches a lost range from a former owner's leftover copy (shard/salvage.h). That no longer changes, so it
 * needs no rounds and no freeze.
 *
 * A key's version must keep rising across the move. Versions are log positions plus a *base*. If a record here gets too
 * low a version, it has no effect. NEWBASE and BASE then raise the base, and the record is logged again.
 */
#include "shard/mover.h"

#include "bug.h"

enum {
	COMING,
	OUT,
	WIPE,
	COPY,
	ROUND,
	KEEP,
	FREEZE,
	LAST_ROUND,
	GONE,
	OWN,
	DROP,
	END,
	FORGET,
	NEWBASE,
	BASE,
	OVER
};

static const struct {
	MoverWants wants;
	StepKind step;
} phases[] = {
	[COMING] = { MOVER_LOG, STEP_COMING },  [OUT] = { MOVER_ASK, STEP_OUT },
	[WIPE] = { MOVER_LOG, STEP_WIPE },      [COPY] = { MOVER_COPY, STEP_COPY },
	[ROUND] = { MOVER_CHANGES, STEP_COPY }, [KEEP] = { MOVER_ASK, STEP_KEEP },
	[FREEZE] = { MOVER_ASK, STEP_FREEZE },  [LAST_ROUND] = { MOVER_CHANGES, STEP_COPY },
	[GONE] = { MOVER_ASK, STEP_GONE },      [OWN] = { MOVER_LOG, STEP_OWN },
	[DROP] = { MOVER_ASK, STEP_DROP },      [END] = { MOVER_ASK, STEP_END },
	[FORGET] = { MOVER_LOG, STEP_FORGET },  [NEWBASE] = { MOVER_LOG, STEP_NEWBASE },
	[BASE] = { MOVER_LOG, STEP_BASE },
};

static void
enter(Mover *m, int phase)
{
	m->phase = phase;
	m->wants = phases[phase].wants;
	m->step.kind = phases[phase].step;
	m->step.attempt = m->attempt;
	m->step.version = m->version;
	m->step.time = m->time;
	m->step.position = phase == GONE ? m->freeze : phase == KEEP ? m->progress.since : 0;
	m->step.other = phase != COMING ? m->target : m->salvages ? 0 : m->source;
}

static void
leave(Mover *m, MoverWants how)
{
	m->phase = OVER;
	m->wants = how;
}

void
mover_begin(Mover *m, uint64_t move, uint16_t source, uint16_t target, const Cut *start, const Cut *end,
			bool cancel)
{
	*m = (Mover){ .source = source, .target = target, .cancel = cancel };
	m->step = (MoveStep){ .move = move, .start = *start, .end = *end };
	enter(m, COMING);
}

void
mover_begin_salvage(Mover *m, uint64_t move, uint16_t keeper, uint16_t target, const Cut *start,
					const Cut *end)
{
	*m = (Mover){ .source = keeper, .target = target, .salvages = true };
	m->step = (MoveStep){ .move = move, .start = *start, .end = *end };
	enter(m, COMING);
}

/*
 * Returns true if the source's view shows that this attempt may continue to copy. Otherwise it enters the phase that
 * follows, and returns false.
 */
static bool
is_ours(Mover *m, const MoverView *v)
{
	if (v->state == RANGE_GONE && v->move == m->step.move) {
		m->version = v->version;
		m->time = v->time;
		enter(m, OWN);
		return false;
	}
	if (v->move > m->step.move || (v->move == m->step.move && v->attempt == ATTEMPT_OVER)) {
		/* The move was cancelled, or a later move has taken the range. */
		enter(m, FORGET);
		return false;
	}
	if (v->move != m->step.move || v->attempt != m->attempt) {
		leave(m, MOVER_LEFT);
		return false;
	}
	return true;
}

/*
 * Resumes the copy of an earlier attempt after the step OUT. If the source may have forgotten deletions since that
 * copy, it is wiped first.
 */
static void
begin_copy(Mover *m, const MoverView *v)
{
	m->version = v->version;
	if (m->progress.move == m->step.move && m->progress.since >= v->keep) {
		enter(m, COPY);
		return;
	}
	m->progress = (MoverProgress){ m->step.move, v->keep };
	enter(m, SHARD_BUG(ASK) ? COPY : WIPE);
}

static void
told_by_source(Mover *m, const MoverView *v)
{
	if (m->phase == DROP) {
		leave(m, MOVER_SETTLED);
		return;
	}
	if (!is_ours(m, v))
		return;
	switch (m->phase) {
	case OUT:
		if (m->cancel)
			enter(m, END);
		else
			begin_copy(m, v);
		break;
	case FREEZE:
		if (v->state == RANGE_LEAVING) {
			m->freeze = v->freeze;
			m->least = v->fence;
			enter(m, LAST_ROUND);
			break;
		}
		enter(m, ROUND);
		break;
	/* The step was KEEP, or a GONE that had no effect because the freeze had ended. */
	default:
		m->least = 0;
		enter(m, ROUND);
		break;
	}
}

/* Chooses the next phase after the first copy or a round of changes has arrived. */
static void
after_changes(Mover *m, const MoverTold *t)
{
	m->progress.since = t->since;
	m->version = t->version;
	if (m->phase == COPY)
		enter(m, m->salvages ? OWN : ROUND);
	else if (m->phase == LAST_ROUND)
		enter(m, GONE);
	else
		enter(m, t->settled_enough ? FREEZE : KEEP);
}

/* Chooses the next phase after a step was written to this shard's log. */
static void
after_log(Mover *m, const MoverTold *t)
{
	switch (m->phase) {
	case COMING:
		m->attempt = t->view.attempt;
		m->progress = m->salvages ? (MoverProgress){ m->step.move, 0 } : t->progress;
		if (t->view.state == RANGE_COMING && t->view.move == m->step.move) {
			enter(m, m->salvages || SHARD_BUG(ASK) ? WIPE : OUT);
			break;
		}
		m->moved = t->view.state != RANGE_NONE;
		/* The range has already arrived, or its move was already ended here. */
		enter(m, DROP);
		break;
	case WIPE:
		enter(m, SHARD_BUG(ASK) ? OUT : COPY);
		break;
	case NEWBASE:
		enter(m, BASE);
		break;
	case BASE:
		enter(m, m->again);
		break;
	case OWN:
		m->moved = true;
		enter(m, DROP);
		break;
	/* The phase is FORGET. */
	default:
		enter(m, DROP);
		break;
	}
}

void
mover_told(Mover *m, const MoverTold *t)
{
	if (m->wants == MOVER_ASK) {
		told_by_source(m, &t->view);
		return;
	}
	if (t->low) {
		m->again = m->phase;
		if (t->version > m->version)
			m->version = t->version;
		enter(m, NEWBASE);
		return;
	}
	if (!t->held && m->phase != COMING && m->phase != OWN && m->phase != FORGET && !SHARD_BUG(LOOK)) {
		/* A newer attempt has begun at this shard. */
		leave(m, MOVER_LEFT);
		return;
	}
	if (m->wants == MOVER_LOG)
		after_log(m, t);
	else
		after_changes(m, t);
}
