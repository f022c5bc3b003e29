/*
 * serve.c - what a shard's leader does with a message. It ends without an answer if the leader is deposed.
 */
#include "moves.h"

static Box *
box_of(const Message *m)
{
	return m->box != NULL && m->box->request == m->request && !m->box->full ? m->box : NULL;
}

static void
answer_write(const Message *m, Fate fate, int position)
{
	Box *box = box_of(m);

	if (box == NULL)
		return;
	box->full = true;
	box->fate = fate;
	box->range = *shard_owned(m->s, shard_at(m->s));
	box->version = fate == FATE_REFUSED ? 0 : shard_version(m->s, position, NEVER / 2);
}

/* What the record at m->position has come to. */
static void
tell_outcome(const Message *m)
{
	const Shard *s = m->s;
	Fate fate = s->fate[m->position - s->start];
	int position = m->position;

	if (m->early != 0 && m->early != shard_version(s, m->position, NEVER / 2))
		broken("a version was told that the write does not have");
	if (m->stamp.serial > 0) {
		fate = s->slot[m->stamp.client][m->stamp.serial].fate;
		position = s->slot[m->stamp.client][m->stamp.serial].position;
	}
	answer_write(m, fate, position);
}

static int
insert_write(const Message *m, WriteKind kind)
{
	Record r = { .kind = RECORD_WRITE, .write = m->write, .stamp = m->stamp, .raw = m->raw };

	r.write.kind = kind;
	return shard_insert(m->s, &r);
}

/* Judge it by the table of now. */
static void
look(Message *m)
{
	const Shard *s = m->s;
	uint64_t add = s->table.bases > 0 ? s->table.base[s->table.bases - 1].add : 0;

	m->range = *shard_owned(s, shard_at(s));
	m->raw = m->write.want - add;
	m->verdict = shard_verdict(s, &m->range, m->write.keys);
	m->end = shard_end(s);
}

static bool
table_is_same(const Message *m)
{
	const OwnedRange *now = shard_owned(m->s, shard_at(m->s));

	return now->state == m->range.state && now->move == m->range.move && now->attempt == m->range.attempt &&
		   now->freeze == m->range.freeze && now->rising == m->range.rising;
}

#define DEPOSED(m) ((m)->s->generation != (m)->generation)

/* Inserting is one compare-and-swap on the log's end; the table is looked at in between. */
Run
serve_write(Message *m)
{
	CO_BEGIN(m);
	m->generation = m->s->generation;
	for (m->position = 0; m->position == 0;) {
		CO_UNTIL(m, DEPOSED(m) || shard_at(m->s) >= m->s->ready || HOST_BUG(GATE));
		if (DEPOSED(m))
			return RUN_DONE;
		look(m);
		if (m->verdict == OWNERSHIP_ELSEWHERE) {
			if (m->stamp.serial == 0 || HOST_BUG(REFUSED)) {
				answer_write(m, FATE_REFUSED, 0);
				return RUN_DONE;
			}
			m->position = insert_write(m, WRITE_REFUSED);
			break;
		}
		CO_YIELD(m);
		if (m->verdict != OWNERSHIP_HERE || DEPOSED(m) || !table_is_same(m))
			continue;
		for (m->naps = chance() < 0.1 ? 30 : 1; m->naps > 0; m->naps--) /* stopped in between, now and then */
			CO_YIELD(m);
		if (!DEPOSED(m) && shard_end(m->s) == m->end)
			m->position = insert_write(m, m->write.kind);
	}
	m->early = 0;
	if (m->stamp.serial == 0 && m->write.kind != WRITE_CAS && (!m->range.rising || HOST_BUG(EARLY)))
		m->early = shard_version(m->s, m->position, shard_at(m->s));
	CO_UNTIL(m, DEPOSED(m) || shard_at(m->s) > m->position);
	if (!DEPOSED(m))
		tell_outcome(m);
	CO_END(m);
}

static void
answer_read(const Message *m)
{
	const Shard *s = m->s;
	int at = m->snapshot != 0 && m->snapshot < shard_at(s) ? m->snapshot : shard_at(s);
	const Version *v = shard_get(s, m->key, at);
	bool dead = v == NULL || v->value == 0 || (v->until > 0 && v->until <= s->times[shard_at(s) - s->start]);
	Box *box = box_of(m);

	if (box == NULL)
		return;
	box->full = true;
	box->range = m->range;
	box->fate = shard_verdict(s, &m->range, 1 << m->key) == OWNERSHIP_ELSEWHERE ? FATE_REFUSED : FATE_HELD;
	box->value = dead ? 0 : v->value;
	box->version = dead ? 0 : shard_version(s, v->position, NEVER / 2);
	box->snapshot = at;
	box->told = W.n_truth[1];
	box->told_by = s->me;
}

Run
serve_read(Message *m)
{
	CO_BEGIN(m);
	m->generation = m->s->generation;
	CO_UNTIL(m, DEPOSED(m) || shard_at(m->s) >= m->s->ready);
	if (DEPOSED(m))
		return RUN_DONE;
	m->range = *shard_owned(m->s, m->snapshot != 0 && !HOST_BUG(SNAP) ? m->snapshot : shard_at(m->s));
	if (HOST_BUG(READ))
		CO_UNTIL(m, DEPOSED(m) || chance() < 0.3);
	if (!DEPOSED(m))
		answer_read(m);
	CO_END(m);
}

static int
furthest(const Shard *s)
{
	int most = s->applied[0];

	for (int i = 1; i < 3; i++)
		most = s->applied[i] > most ? s->applied[i] : most;
	return most;
}

/* How the range is at this moment, whatever came behind the step. */
static void
look_at_range(Message *m)
{
	const Shard *s = m->s;
	int at = HOST_BUG(LEADER) ? furthest(s) : shard_at(s);
	const OwnedRange *r = shard_owned(s, at);

	m->view = (MoverView){ .state = r->state,
						   .move = r->move,
						   .attempt = r->attempt,
						   .freeze = r->freeze,
						   .keep = r->keep,
						   .version = shard_version(s, at, NEVER / 2),
						   .time = (uint64_t) s->times[at - s->start] };
}

Run
serve_step(Message *m)
{
	bool freezes = m->step.kind == STEP_FREEZE;
	Box *box;

	CO_BEGIN(m);
	m->generation = m->s->generation;
	CO_UNTIL(m, DEPOSED(m) || shard_at(m->s) >= m->s->ready);
	if (DEPOSED(m))
		return RUN_DONE;
	m->position = shard_insert_step(m->s, &m->step);
	CO_UNTIL(m, DEPOSED(m) || (HOST_BUG(LEADER) ? furthest(m->s) : shard_at(m->s)) > m->position);
	if (DEPOSED(m))
		return RUN_DONE;
	look_at_range(m);
	CO_YIELD(m);
	if (DEPOSED(m))
		return RUN_DONE;
	m->fence = shard_end(m->s);
	if (freezes && !HOST_BUG(FENCE)) {
		Record fence = { .kind = RECORD_FENCE };

		m->fence = shard_insert(m->s, &fence) + 1;
		CO_UNTIL(m, DEPOSED(m) || shard_at(m->s) >= m->fence);
	}
	box = DEPOSED(m) ? NULL : box_of(m);
	if (box != NULL) {
		box->full = true;
		box->view = m->view;
		box->view.fence = REAL(m->fence);
	}
	CO_END(m);
}
