/*
 * check.c - one round of comparing contents: messages, judgement, who may be repaired (rule C7). Pure.
 *
 * Run by the consensus worker of the leader. What counts as right is what a majority of all voters has,
 * answered or not: two of three that agree outvote the third, one of three that answered proves nothing.
 * Learners are compared but do not vote.
 */
#include <stdio.h>
#include <string.h>

#include "common/coding.h"
#include "replication/check.h"

/* ---- messages */
#define FAILED 1u /* RaftMsg.flags of a report */
#define DAMAGED 2u

_Static_assert(HASH_BOUND_MAX == RAFT_TAIL_MAX * sizeof(RaftTerm),
			   "a bound travels in the place of the terms");

static void
put_bound(const HashBound *b, RaftMsg *m)
{
	m->clock_ms = b->len;
	m->nterms = (b->len + 15) / 16;
	for (size_t i = 0; i < m->nterms; i++)
		m->terms[i] = (RaftTerm){ get_u64(b->key + 16 * i), get_u64(b->key + 16 * i + 8) };
}

static bool
get_bound(const RaftMsg *m, HashBound *b)
{
	if (m->nterms > RAFT_TAIL_MAX || m->clock_ms > m->nterms * sizeof(RaftTerm))
		return false;
	b->len = (uint32_t) m->clock_ms;
	for (size_t i = 0; i < m->nterms; i++) {
		put_u64(b->key + 16 * i, m->terms[i].term);
		put_u64(b->key + 16 * i + 8, m->terms[i].start);
	}
	return true;
}

void
check_order_put(const CheckOrder *o, RaftMsg *m)
{
	m->kind = CHECK_MSG_ORDER;
	m->term = o->term;
	m->flags = o->agreed;
	m->pos = o->lsn;
	m->pos_term = o->bytes;
	m->end = o->from.hash;
	m->commit = o->from.entries;
	put_bound(&o->from.at, m);
}

bool
check_order_get(const RaftMsg *m, CheckOrder *out)
{
	*out = (CheckOrder){ .lsn = m->pos,
						 .term = m->term,
						 .from = { .hash = m->end, .entries = m->commit },
						 .bytes = m->pos_term,
						 .agreed = m->flags };
	return m->kind == CHECK_MSG_ORDER && m->flags <= MEMBERSHIP_NODES_MAX && get_bound(m, &out->from.at);
}

void
check_report_put(const CheckReport *r, RaftMsg *m)
{
	m->kind = CHECK_MSG_REPORT;
	m->flags = (r->failed ? FAILED : 0) | (r->damaged ? DAMAGED : 0);
	m->pos = r->lsn;
	m->end = r->hash;
	m->commit = r->entries;
	m->pos_term = r->term;
	put_bound(&r->next, m);
}

bool
check_report_get(const RaftMsg *m, CheckReport *out)
{
	if (m->kind != CHECK_MSG_REPORT)
		return false;
	*out = (CheckReport){ .lsn = m->pos,
						  .failed = (m->flags & FAILED) != 0,
						  .damaged = (m->flags & DAMAGED) != 0,
						  .hash = m->end,
						  .entries = m->commit,
						  .term = m->pos_term };
	return get_bound(m, &out->next);
}

void
check_repair_put(uint64_t lsn, RaftMsg *m)
{
	m->kind = CHECK_MSG_REPAIR;
	m->pos = lsn;
}

bool
check_repair_get(const RaftMsg *m, uint64_t *lsn)
{
	*lsn = m->pos;
	return m->kind == CHECK_MSG_REPAIR;
}

_Static_assert(MEMBERSHIP_NODES_MAX <= RAFT_TAIL_MAX,
			   "the nodes that differ travel in the place of the terms");

void
check_verdict_put(const CheckVerdict *v, RaftMsg *m)
{
	m->kind = CHECK_MSG_VERDICT;
	m->flags = v->outcome;
	m->pos = v->lsn;
	m->end = v->hash;
	m->commit = v->entries;
	m->pos_term = (uint64_t) v->asked;
	m->clock_ms = (uint64_t) v->agree;
	m->nterms = (uint32_t) v->ndiffer;
	for (int i = 0; i < v->ndiffer; i++)
		m->terms[i] = (RaftTerm){ v->differ[i], 0 };
}

bool
check_verdict_get(const RaftMsg *m, CheckVerdict *out)
{
	if (m->kind != CHECK_MSG_VERDICT || m->flags < CHECK_AGREE || m->flags > CHECK_NO_MAJORITY ||
		m->nterms > MEMBERSHIP_NODES_MAX || m->pos_term > MEMBERSHIP_NODES_MAX || m->clock_ms > m->pos_term)
		return false;
	*out = (CheckVerdict){ .outcome = (CheckOutcome) m->flags,
						   .lsn = m->pos,
						   .hash = m->end,
						   .entries = m->commit,
						   .asked = (int) m->pos_term,
						   .agree = (int) m->clock_ms,
						   .ndiffer = (int) m->nterms };
	for (int i = 0; i < out->ndiffer; i++)
		out->differ[i] = m->terms[i].term;
	return true;
}

/* ---- a round */
void
check_begin(CheckRound *r, uint64_t lsn, const Membership *m, uint64_t now_ms)
{
	memset(r, 0, sizeof *r);
	r->lsn = lsn;
	r->begun_ms = now_ms;
	r->members = *m;
}

void
check_continue(CheckRound *r, uint64_t lsn, const Membership *m, uint64_t now_ms)
{
	bool missed[MEMBERSHIP_NODES_MAX] = { false };
	uint64_t before = r->lsn;

	for (int i = 0; i < r->members.n && i < m->n; i++)
		missed[i] = !r->answered[i] && r->members.node[i].incarnation == m->node[i].incarnation;
	check_begin(r, lsn, m, now_ms);
	r->lsn_before = before;
	memcpy(r->excused, missed, sizeof missed);
}

void
check_report(CheckRound *r, uint64_t id, const CheckReport *report)
{
	for (int i = 0; i < r->members.n; i++) {
		if (r->members.node[i].incarnation != id || r->answered[i])
			continue;
		if (report->lsn == r->lsn_before)
			r->excused[i] = false;
		if (report->lsn != r->lsn)
			continue;
		r->answered[i] = true;
		r->report[i] = *report;
	}
}

void
check_reached(CheckRound *r, uint64_t id, bool reached, uint64_t now_ms)
{
	for (int i = 0; i < r->members.n; i++) {
		if (r->members.node[i].incarnation != id)
			continue;
		if (reached)
			r->gone_ms[i] = 0;
		else if (r->gone_ms[i] == 0)
			r->gone_ms[i] = now_ms;
	}
}

static bool
told(const CheckRound *r, int i)
{
	return r->answered[i] && !r->report[i].failed && !r->report[i].damaged;
}

static bool
same(const CheckReport *a, const CheckReport *b)
{
	return a->hash == b->hash && a->entries == b->entries && hash_bound_eq(&a->next, &b->next);
}

/* Voters that say what node i says. */
static int
votes(const CheckRound *r, int i)
{
	int n = 0;

	for (int k = 0; k < r->members.n; k++)
		n += r->members.node[k].voter && told(r, k) && same(&r->report[k], &r->report[i]);
	return n;
}

/* A node that says what a majority of the voters says; -1 there is none. */
static int
majority(const CheckRound *r)
{
	for (int i = 0; i < r->members.n; i++)
		if (told(r, i) && votes(r, i) > membership_voters(&r->members) / 2)
			return i;
	return -1;
}

/* Does the round go on? Who is gone is waited for only if the others cannot tell what is right. */
static bool
awaits(const CheckRound *r, uint64_t now_ms)
{
	int missing = 0, gone = 0;

	for (int i = 0; i < r->members.n; i++) {
		missing += !r->answered[i];
		gone += !r->answered[i] &&
				(r->excused[i] || (r->gone_ms[i] != 0 && now_ms - r->gone_ms[i] >= CHECK_GONE_MS));
	}
	return missing > 0 && now_ms - r->begun_ms < CHECK_ROUND_MS && (missing > gone || majority(r) < 0);
}

/* Do two nodes say different things, or is one damaged? */
static bool
disagree(const CheckRound *r)
{
	int first = -1;

	for (int i = 0; i < r->members.n; i++) {
		if (r->answered[i] && r->report[i].damaged)
			return true;
		if (!told(r, i))
			continue;
		if (first >= 0 && !same(&r->report[first], &r->report[i]))
			return true;
		first = i;
	}
	return false;
}

CheckVerdict
check_verdict(const CheckRound *r, uint64_t now_ms)
{
	CheckVerdict v = { .lsn = r->lsn, .asked = r->members.n };
	int right;

	if (r->lsn == 0)
		return v;
	for (int i = 0; i < r->members.n; i++)
		v.answered += r->answered[i];
	if (awaits(r, now_ms)) {
		v.outcome = CHECK_WAITING;
		return v;
	}
	right = majority(r);
	if (right < 0) {
		v.outcome = disagree(r) ? CHECK_NO_MAJORITY : CHECK_UNKNOWN;
		return v;
	}
	v.next = r->report[right].next;
	v.hash = r->report[right].hash;
	v.entries = r->report[right].entries;
	for (int i = 0; i < r->members.n; i++) {
		if (!r->answered[i] || r->report[i].failed)
			continue;
		if (told(r, i) && same(&r->report[i], &r->report[right]))
			v.agree++;
		else
			v.differ[v.ndiffer++] = r->members.node[i].incarnation;
	}
	v.outcome = v.ndiffer > 0 ? CHECK_DIFFERS : CHECK_AGREE;
	return v;
}

void
check_add(CheckVerdict *all, const CheckVerdict *range)
{
	CheckVerdict before = *all;

	*all = *range;
	if (before.outcome != CHECK_NONE && before.agree < all->agree)
		all->agree = before.agree;
	for (int i = 0; i < before.ndiffer; i++)
		check_add_differing(all, before.differ[i]);
}

bool
check_differs(const CheckVerdict *v, uint64_t id)
{
	for (int i = 0; i < v->ndiffer; i++)
		if (v->differ[i] == id)
			return true;
	return false;
}

void
check_add_differing(CheckVerdict *v, uint64_t id)
{
	if (v->outcome == CHECK_NO_MAJORITY || check_differs(v, id) || v->ndiffer == MEMBERSHIP_NODES_MAX)
		return;
	v->differ[v->ndiffer++] = id;
	v->outcome = CHECK_DIFFERS;
}

/* ---- for people */
static void
names_of(const CheckVerdict *v, const CheckRound *r, char *out, size_t size)
{
	size_t n = 0;

	out[0] = '\0';
	for (int i = 0; i < v->ndiffer && n < size; i++) {
		const Member *m = membership_find(&r->members, v->differ[i]);

		n += (size_t) snprintf(out + n, size - n, "%s%s", i > 0 ? ", " : "", m != NULL ? m->name : "?");
	}
}

void
check_text(const CheckVerdict *v, const CheckRound *r, char *out, size_t size)
{
	unsigned long long lsn = v->lsn;
	char names[128];

	switch (v->outcome) {
	case CHECK_NONE:
		snprintf(out, size, "contents were not compared yet");
		break;
	case CHECK_WAITING:
		snprintf(out, size, "comparing contents as of %llu: %d of %d nodes have answered", lsn, v->answered,
				 v->asked);
		break;
	case CHECK_AGREE:
		snprintf(out, size, "as of %llu %d of %d nodes hold the same %llu entries, hash %016llx", lsn,
				 v->agree, v->asked, (unsigned long long) v->entries, (unsigned long long) v->hash);
		break;
	case CHECK_DIFFERS:
		names_of(v, r, names, sizeof names);
		snprintf(out, size, "%s differ%s from the other nodes as of %llu: kvctl cluster repair %s", names,
				 v->ndiffer == 1 ? "s" : "", lsn, v->ndiffer == 1 ? names : "NODE");
		break;
	case CHECK_NO_MAJORITY:
		snprintf(out, size,
				 "the nodes hold different contents as of %llu, and no majority agrees: restore a backup",
				 lsn);
		break;
	case CHECK_UNKNOWN:
		snprintf(out, size, "too few nodes could report their contents as of %llu (%d of %d answered)", lsn,
				 v->answered, v->asked);
		break;
	}
}

/* ---- repair */
static Status
refuse(const char *why, const char *name)
{
	return status_fail(ST_BAD_REQUEST, "%s cannot be repaired: %s", name, why);
}

Status
check_may_repair(const CheckVerdict *v, const Membership *now, uint64_t leader, const char *name,
				 uint64_t *id)
{
	const Member *m = membership_named(now, name);
	bool differs = false;
	int good = 0;

	if (m == NULL)
		return refuse("no member of the cluster has this name", name);
	*id = m->incarnation;
	if (v->outcome == CHECK_NO_MAJORITY)
		return refuse("no majority of the nodes agrees on what is right", name);
	for (int i = 0; i < v->ndiffer; i++)
		differs = differs || v->differ[i] == m->incarnation;
	if (v->outcome != CHECK_DIFFERS || !differs)
		return refuse(
			"the last comparison found no difference on it (to compare again: kvctl cluster check). "
			"If it does not start, give it an empty directory and run kvctl cluster replace",
			name);
	if (m->incarnation == leader)
		return refuse("it is the leader. Let another node lead first: kvctl cluster transfer", name);
	/*
	 * While it is being repaired it does not count: the others must be a majority, and not be suspects too.
	 */
	for (int i = 0; i < now->n; i++) {
		bool suspect = false;

		for (int k = 0; k < v->ndiffer; k++)
			suspect = suspect || v->differ[k] == now->node[i].incarnation;
		good += now->node[i].voter && !suspect;
	}
	if (good <= membership_voters(now) / 2)
		return refuse("without it and the others that differ, no majority would be left", name);
	for (int i = 0; i < v->ndiffer; i++)
		if (v->differ[i] == leader)
			return refuse("the leader differs, too. Let another node lead first: kvctl cluster transfer",
						  name);
	return ST_OK;
}
