/*
 * op_warning.c - collects the problems and warnings of this node, for the pages /v1/status and /v1/shards.
 *
 * The server and "kvctl doctor" should warn of the same things, so they share the rules in common/checklist.h. This
 * file gives those rules their input: the node's metrics, its settings, and the state of each member of the cluster. A
 * *finding* is one problem or warning.
 */
#include <stdio.h>

#include "admin_internal.h"
#include "backend/findings.h"
#include "port/clock.h"
#include "replication/mapper.h"

#define AILMENT_TEXT 128

static Status
take_metric(void *checklist, const char *name, uint64_t value)
{
	checklist_take_metric(checklist, name, value);
	return ST_OK;
}

static void
take_finding(void *arg, const ChecklistFinding *f)
{
	NodeFindings *all = arg;

	if (all->n == FINDINGS_MAX)
		return;
	if (f->severity == SEVERITY_PROBLEM && all->first_problem == NULL)
		all->first_problem = all->item[all->n].text;
	all->item[all->n++] = *f;
}

static const char *
alarm_of(const ReplView *v)
{
	bool too_few_answers = v->leader == v->self && v->verdict_lsn != 0 && !v->verdict_equal;

	return v->alarm != REPL_NO_ALARM ? v->alarm_text : too_few_answers ? v->verdict_text : "";
}

/*
 * Describes a member for the checklist. This node's own `trouble` is left out: that is about its clock, which has a
 * rule of its own.
 */
static ChecklistMember
member_of(const OpMember *m, char ailment[AILMENT_TEXT])
{
	const ReplPeer *p = m->peer;
	const char *trouble = m->self ? "" : p->trouble;

	snprintf(ailment, AILMENT_TEXT, "it %s", ailment_text(p->ailments));
	return (ChecklistMember){ .name = p->name,
							  .peer_address = p->peer_address,
							  .trouble = p->ailments != 0 ? ailment : trouble,
							  .voter = p->voter,
							  .standby = p->standby,
							  .lag_ms = m->lag_known ? m->lag_ms : 0,
							  .down = strcmp(m->state, "down") == 0 };
}

Status
op_findings(NodeFindings *out)
{
	Checklist c = { .address = "HOST", .settings = &config, .report = take_finding, .arg = out };
	char ailments[CHECKLIST_MEMBERS_MAX][AILMENT_TEXT];
	OpMember members[CHECKLIST_MEMBERS_MAX];
	ReplView v;

	out->n = 0;
	out->first_problem = NULL;
	KV_TRY(op_stats(take_metric, &c));
	replstate_view(&v);
	for (int i = 0; i < v.n && i < CHECKLIST_MEMBERS_MAX; i++) {
		op_member(&v, i, &members[i]);
		c.member[c.members++] = member_of(&members[i], ailments[i]);
		if (members[i].self && members[i].client_address[0] != '\0')
			c.address = members[i].client_address;
	}
	c.alarm = alarm_of(&v);
	c.now_ms = clock_wall_ms();
	/* The findings about the shard map come first, because a loss makes the best headline. */
	KV_TRY(map_findings(take_finding, out));
	checklist_run(&c);
	return ST_OK;
}
