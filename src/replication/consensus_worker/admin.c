/*
 * admin.c - what people ask of the cluster (kvctl cluster ...): checked, done step by step, answered.
 *
 * Consensus worker only. One request at a time waits in the mailbox (replication/replstate.h); it is looked
 * at every turn until it can be answered. A change of the members is answered when it is committed, so that
 * who reads "done" can rely on it. Safety is raft's: it refuses what is not safe, here the reason is put
 * into words.
 */
#include <stdio.h>
#include <string.h>

#include "consensus_internal.h"
#include "storage/shard_head.h"

#define TEXT_MAX 400
#define AFTER_REPAIR ". Then run kvctl cluster check, because only a new comparison ends an alarm"
#define GIVE_UP_US UINT64_C(60000000) /* the client has left long ago */
#define PATIENCE_US UINT64_C(5000000) /* for the end of another change */

typedef enum Stage {
	STAGE_NEW,
	STAGE_WAITING,
	STAGE_IDENTIFY,
	STAGE_COMMITTING,
	STAGE_TRANSFERRING,
	STAGE_REPLACING
} Stage;

static struct {
	Stage stage;
	ReplRequest request;
	uint64_t since_us;
	Lsn config_start; /* COMMITTING: of the configuration before the change */
	uint64_t term;
	uint64_t successor; /* TRANSFERRING: the node that is to lead */
	Member newcomer;
	char done[TEXT_MAX]; /* what to say when it is committed */
	bool removed;        /* REPLACING: the lost node is out, the new one not yet in */
} now;

/* A refusal says that nothing was changed, which is not so between the two halves of a replacement. */
static void
finish(Status st, const char *text)
{
	char half[TEXT_MAX];

	snprintf(half, sizeof half, "%s was removed, but the new node was not added: %.200s", now.request.name,
			 text);
	if (now.removed && st != ST_OK)
		replstate_answer(ST_OUTCOME_UNKNOWN, half);
	else
		replstate_answer(st, text);
	now.stage = STAGE_NEW;
}

static void
refuse(const char *text)
{
	finish(ST_BAD_REQUEST, text);
}

static const Member *
named(const char *name)
{
	return membership_named(&cons.current.members, name);
}

static bool
may_wait(RaftProposal p)
{
	return p == RAFT_NOT_YET && now_us() - now.since_us < PATIENCE_US;
}

/* Refuse in words, with raft's reason. The leader also makes changes by itself, so a request first waits for those. */
static void
refuse_proposal(const char *what, RaftProposal p)
{
	char text[TEXT_MAX];

	snprintf(text, sizeof text, "%s refused: %s", what, raft_proposal_text(p));
	if (p == RAFT_NOT_LEADER)
		finish(ST_NOT_LEADER, "");
	else if (may_wait(p))
		now.stage = STAGE_WAITING;
	else
		refuse(text);
}

/* Propose m, or only say what would come of it. */
static void
change(const Membership *m, const char *what, const char *would, const char *done)
{
	MembershipAt next = { .members = *m };
	RaftConfig c = raft_config_of(&next);
	RaftProposal p = consensus_would(RAFT_EV_PROPOSE, &c, 0);

	if (p == RAFT_NOT_YET && now.removed)
		return; /* a learner is being promoted, say: the next turn tries again */
	if (p != RAFT_ACCEPTED) {
		refuse_proposal(what, p);
		return;
	}
	if (now.request.dry_run) {
		finish(ST_OK, would);
		return;
	}
	now.config_start = cons.current.start;
	now.term = cons.raft.vote.term;
	snprintf(now.done, sizeof now.done, "%s", done);
	now.stage = STAGE_COMMITTING;
	if (consensus_propose(m) != ST_OK)
		refuse(status_detail());
}

static void
without(Membership *m, const char *name)
{
	int kept = 0;

	for (int i = 0; i < m->n; i++)
		if (strcmp(m->node[i].name, name) != 0)
			m->node[kept++] = m->node[i];
	m->n = kept;
}

/* ---- add and replace: ask the node who it is first */

static void
start_identify(void)
{
	const ReplRequest *r = &now.request;
	char text[TEXT_MAX];
	const Member *known = r->name[0] != '\0' ? named(r->name) : NULL;

	if (r->action != REPL_REPLACE && known != NULL) {
		snprintf(text, sizeof text,
				 "%s is a member already. If it lost its disk: kvctl cluster replace %s HOST:PORT", r->name,
				 r->name);
		refuse(text);
	} else if (r->action == REPL_REPLACE && known == NULL) {
		snprintf(text, sizeof text, "no member has the name \"%s\"", r->name);
		refuse(text);
	} else if (r->action == REPL_REPLACE && known->incarnation == cons.raft.self) {
		refuse("the leader cannot replace itself: run kvctl cluster transfer first");
	} else if (r->action != REPL_REPLACE && cons.current.members.n == MEMBERSHIP_NODES_MAX) {
		snprintf(text, sizeof text, "a cluster has at most %d members", MEMBERSHIP_NODES_MAX);
		refuse(text);
	} else {
		now.stage = STAGE_IDENTIFY;
	}
}

static void
add_newcomer(void)
{
	Membership m = cons.current.members;
	char would[TEXT_MAX], done[TEXT_MAX];

	if (named(now.newcomer.name) != NULL) {
		snprintf(would, sizeof would, "the new node has the name of a member, %s: give it another node_name",
				 now.newcomer.name);
		refuse(would);
		return;
	}
	if (m.node[0].peer_address[0] == '\0') {
		refuse("the leader has no peer_port: set one and restart it, then add other nodes");
		return;
	}
	m.node[m.n++] = now.newcomer;
	snprintf(would, sizeof would,
			 "would add %s at %s as a learner; it would become a voter when it has caught up",
			 now.newcomer.name, now.newcomer.peer_address);
	snprintf(done, sizeof done,
			 "added %s at %s as a learner; it becomes a voter by itself when it has caught up",
			 now.newcomer.name, now.newcomer.peer_address);
	if (now.newcomer.standby) {
		snprintf(would, sizeof would, "would add %s at %s as a standby", now.newcomer.name,
				 now.newcomer.peer_address);
		snprintf(done, sizeof done, "added %s at %s as a standby; it copies the data, and does not vote",
				 now.newcomer.name, now.newcomer.peer_address);
	}
	change(&m, "adding a node", would, done);
}

static void
remove_old(void)
{
	Membership m = cons.current.members;
	char would[TEXT_MAX];

	without(&m, now.request.name);
	snprintf(would, sizeof would, "would remove %s, then add the node at %s as a learner", now.request.name,
			 now.request.address);
	change(&m, "replacing a node", would, "");
	if (now.stage == STAGE_COMMITTING)
		now.stage = STAGE_REPLACING;
}

static void
identify(void)
{
	const Member *old = named(now.request.name);
	uint64_t incarnation;
	uint32_t level;
	char name[MEMBERSHIP_NAME_MAX + 1], client[MEMBERSHIP_ADDRESS_MAX + 1], text[TEXT_MAX];
	Status st = peers_identify(now.request.address, &incarnation, &level, name, client);

	if (st == ST_BUSY)
		return;
	if (st != ST_OK) {
		snprintf(text, sizeof text, "no node can be added: %.240s",
				 status_detail()); /* it begins with the address */
		refuse(text);
		return;
	}
	if (level < cons.current.members.level) {
		snprintf(
			text, sizeof text,
			"the node at %s runs an older release of kvd, which does not know all that this cluster uses: "
			"start it with the release of the others",
			now.request.address);
		refuse(text);
		return;
	}
	now.newcomer =
		(Member){ .incarnation = incarnation,
				  .standby = now.request.action == REPL_ADD_STANDBY || (old != NULL && old->standby) };
	memcpy(now.newcomer.name, name, sizeof name);
	memcpy(now.newcomer.client_address, client, sizeof client);
	snprintf(now.newcomer.peer_address, sizeof now.newcomer.peer_address, "%s", now.request.address);
	if (now.request.name[0] != '\0' && strcmp(name, now.request.name) != 0) {
		snprintf(text, sizeof text, "the node at %s calls itself %s, not %s (its setting node_name)",
				 now.request.address, name, now.request.name);
		refuse(text);
	} else if (now.request.action == REPL_REPLACE) {
		remove_old();
	} else {
		add_newcomer();
	}
}

/* ---- the others */

static void
start_remove(void)
{
	Membership m = cons.current.members;
	const Member *gone = named(now.request.name);
	char would[TEXT_MAX], done[TEXT_MAX];

	if (gone == NULL) {
		snprintf(would, sizeof would, "no member has the name \"%s\"", now.request.name);
		refuse(would);
		return;
	}
	if (gone->incarnation == cons.raft.self) {
		refuse("the leader cannot remove itself: run kvctl cluster transfer first");
		return;
	}
	without(&m, now.request.name);
	snprintf(would, sizeof would, "would remove %s; %d voters stay", now.request.name, membership_voters(&m));
	snprintf(done, sizeof done, "removed %s; %d voters stay. Stop it and delete its directory",
			 now.request.name, membership_voters(&m));
	change(&m, "removing a node", would, done);
}

/* The member of the request becomes a voter, or a standby. */
static void
set_votes(Membership *m, bool votes)
{
	for (int i = 0; i < m->n; i++)
		if (strcmp(m->node[i].name, now.request.name) == 0) {
			m->node[i].voter = votes;
			m->node[i].standby = !votes;
		}
}

static void
start_demote(void)
{
	Membership m = cons.current.members;
	const Member *member = named(now.request.name);
	char text[TEXT_MAX], done[TEXT_MAX];

	if (member == NULL || member->standby) {
		snprintf(text, sizeof text,
				 member == NULL ? "no member has the name \"%s\"" : "%s is a standby already",
				 now.request.name);
		refuse(text);
		return;
	}
	if (member->incarnation == cons.raft.self) {
		refuse("the leader cannot become a standby: run kvctl cluster transfer first");
		return;
	}
	set_votes(&m, false);
	snprintf(text, sizeof text, "would make %s a standby; %d voters stay", now.request.name,
			 membership_voters(&m));
	snprintf(done, sizeof done, "%s is a standby; %d voters stay", now.request.name, membership_voters(&m));
	change(&m, "making a standby", text, done);
}

static void
start_promote(void)
{
	Membership m = cons.current.members;
	const Member *learner = named(now.request.name);
	char text[TEXT_MAX], done[TEXT_MAX];

	if (learner == NULL || learner->voter) {
		snprintf(text, sizeof text,
				 learner == NULL ? "no member has the name \"%s\"" : "%s is a voter already",
				 now.request.name);
		refuse(text);
		return;
	}
	set_votes(&m, true);
	snprintf(text, sizeof text, "would make %s a voter", now.request.name);
	snprintf(done, sizeof done, "%s is a voter", now.request.name);
	change(&m, "promoting a node", text, done);
}

static void
start_upgrade(void)
{
	Membership m = cons.current.members;
	unsigned was = m.level;
	char would[TEXT_MAX], done[TEXT_MAX];

	if (upgrade_level_confirmed(&m.level) != ST_OK) {
		refuse(status_detail());
	} else if (m.level == was) {
		snprintf(done, sizeof done, "the feature level is %u already, the newest that the leader knows", was);
		finish(ST_OK, done);
	} else {
		snprintf(
			would, sizeof would,
			"would raise the feature level from %u to %u. The older release could then neither open the data "
			"nor make backups",
			was, (unsigned) m.level);
		snprintf(
			done, sizeof done,
			"raised the feature level from %u to %u. Backups and archives need the new kvctl from now on, "
			"also in cron jobs and services%s",
			was, (unsigned) m.level, shard_number() != 0 ? ". Repeat this at each other shard" : "");
		change(&m, "raising the feature level", would, done);
	}
}

static void
hand_over(uint64_t to, const char *would)
{
	RaftProposal p = consensus_would(RAFT_EV_TRANSFER, NULL, to);

	if (p != RAFT_ACCEPTED) {
		refuse_proposal("handing over", p);
	} else if (now.request.dry_run) {
		finish(ST_OK, would);
	} else {
		now.stage = STAGE_TRANSFERRING;
		now.successor = to;
		if (consensus_transfer(to) != ST_OK)
			refuse(status_detail());
	}
}

static void
start_transfer(void)
{
	const Member *to = now.request.name[0] != '\0' ? named(now.request.name) : NULL;
	uint64_t id = to != NULL ? to->incarnation : 0;
	char text[TEXT_MAX];

	if (now.request.name[0] != '\0' && to == NULL) {
		snprintf(text, sizeof text, "no member has the name \"%s\"", now.request.name);
		refuse(text);
		return;
	}
	if (id == cons.raft.self) {
		finish(ST_OK, "it leads already");
		return;
	}
	if (to != NULL && to->standby) {
		snprintf(text, sizeof text, "a standby cannot lead: run kvctl cluster promote %s first", to->name);
		refuse(text);
		return;
	}
	if (id == 0)
		id = health_successor();
	if (health_problems_of(id) <= health_problems_of(cons.raft.self)) {
		hand_over(id, "would hand leadership over");
		return;
	}
	snprintf(text, sizeof text, "handing over refused: %s %s, so it would hand leadership back",
			 membership_find(&cons.current.members, id)->name, ailment_text(health_problems_of(id)));
	refuse(text);
}

/* Comparing may take minutes, in which the cluster may be changed: the client waits for the view to tell the result. */
static void
start_compare(void)
{
	char text[TEXT_MAX];
	Lsn lsn;

	if (now.request.dry_run)
		finish(ST_OK, "would compare the contents of all members");
	else if (compare_begin(&lsn) != ST_OK)
		refuse(status_detail());
	else {
		snprintf(text, sizeof text, "%llu", (unsigned long long) lsn);
		finish(ST_OK, text);
	}
}

static void
repair(void)
{
	char text[TEXT_MAX];
	Status st = compare_repair(now.request.name, now.request.dry_run);

	snprintf(text, sizeof text,
			 now.request.dry_run
				 ? "would tell %s to install the leader's tables"
				 : "told %s to install the leader's tables; it restarts when it has them" AFTER_REPAIR,
			 now.request.name);
	if (st == ST_OK)
		finish(ST_OK, text);
	else
		refuse(status_detail());
}

static bool
needs_order(const Member *m)
{
	return m != NULL && (health_problems_of(m->incarnation) & AILS_NEEDS_ORDER) != 0;
}

/* Tells a spare copy that has no room for the leader's tables to discard its data (rule C18). */
static void
order_discard(const Member *m)
{
	char text[TEXT_MAX];

	if (!now.request.dry_run)
		peers_send(&(RaftMsg){
			.kind = DISCARD_MSG, .from = cons.raft.self, .to = m->incarnation, .term = cons.raft.vote.term });
	snprintf(
		text, sizeof text,
		"%s %s to discard its data and copy the leader's. Until that copy is complete, it cannot take over",
		now.request.dry_run ? "would tell" : "told", m->name);
	finish(ST_OK, text);
}

/* A node installs its leader's tables, so another one has to lead first. */
static void
repair_self(void)
{
	uint64_t successor;

	if (compare_may_repair_self(&successor) == ST_OK)
		hand_over(successor, "would hand leadership over, and then install the new leader's tables");
	else
		refuse(status_detail());
}

static void
start(void)
{
	if (cons.raft.role != RAFT_LEADER) {
		finish(ST_NOT_LEADER, "");
		return;
	}
	switch (now.request.action) {
	case REPL_ADD:
	case REPL_ADD_STANDBY:
	case REPL_REPLACE:
		start_identify();
		break;
	case REPL_REMOVE:
		start_remove();
		break;
	case REPL_PROMOTE:
		start_promote();
		break;
	case REPL_DEMOTE:
		start_demote();
		break;
	case REPL_UPGRADE:
		start_upgrade();
		break;
	case REPL_TRANSFER:
		start_transfer();
		break;
	case REPL_CHECK:
		start_compare();
		break;
	case REPL_REPAIR:
		if (named(now.request.name) == membership_find(&cons.current.members, cons.raft.self))
			repair_self();
		else if (needs_order(named(now.request.name)))
			order_discard(named(now.request.name));
		else
			repair();
		break;
	}
}

/* ---- going on */

static bool
changed_and_committed(void)
{
	return cons.current.start != now.config_start && cons.raft.commit >= cons.current.end;
}

static void
repair_under(const Member *leader)
{
	char text[TEXT_MAX];

	if (leader->incarnation != now.successor) {
		finish(ST_NOT_LEADER, ""); /* that one decides whether its tables are good */
		return;
	}
	compare_begin_repair();
	snprintf(text, sizeof text,
			 "%s leads now. %s installs its tables, and restarts when it has them" AFTER_REPAIR, leader->name,
			 now.request.name);
	finish(ST_OK, text);
}

static void
go_on(void)
{
	char text[TEXT_MAX];

	if (now.stage == STAGE_WAITING) {
		RaftConfig same = raft_config_of(&cons.current);

		if (!may_wait(consensus_would(RAFT_EV_PROPOSE, &same, 0)))
			start();
	} else if (now.stage == STAGE_IDENTIFY) {
		identify();
	} else if (now.stage == STAGE_TRANSFERRING) {
		const Member *leader = membership_find(&cons.current.members, cons.raft.leader);

		if (cons.raft.role != RAFT_LEADER && leader != NULL && now.request.action == REPL_REPAIR) {
			repair_under(leader);
		} else if (cons.raft.role != RAFT_LEADER && leader != NULL) {
			snprintf(text, sizeof text, "%s leads in term %llu%s", leader->name,
					 (unsigned long long) cons.raft.vote.term,
					 standing_of(cons.raft.leader)->priority < standing_of(cons.raft.self)->priority
						 ? ". It will hand the lead back, because its leader_priority is lower"
						 : "");
			/* The one that was asked for may have lost the election that it was told to begin. */
			if (now.request.name[0] != '\0' && strcmp(leader->name, now.request.name) != 0)
				refuse(text);
			else
				finish(ST_OK, text);
		} else if (cons.raft.role == RAFT_LEADER && !cons.raft.transferring) {
			refuse("the other node did not take over in time; this one still leads");
		}
	} else if (cons.raft.role != RAFT_LEADER || cons.raft.vote.term != now.term) {
		finish(ST_OUTCOME_UNKNOWN,
			   "another node became the leader meanwhile. See kvctl cluster whether the change was made");
	} else if (changed_and_committed()) {
		now.removed = now.stage == STAGE_REPLACING;
		if (now.removed)
			add_newcomer();
		else
			finish(ST_OK, now.done);
	}
}

static bool
is_same_request(const ReplRequest *a, const ReplRequest *b)
{
	return a->action == b->action && a->dry_run == b->dry_run && strcmp(a->name, b->name) == 0 &&
		   strcmp(a->address, b->address) == 0;
}

void
admin_tick(void)
{
	ReplRequest r;

	if (!replstate_pending(&r)) {
		now.stage = STAGE_NEW;
		return;
	}
	if (now.stage == STAGE_NEW || !is_same_request(&r, &now.request)) {
		now.request = r;
		now.since_us = now_us();
		now.stage = STAGE_NEW;
		now.removed = false;
		start();
	} else if (now_us() - now.since_us > GIVE_UP_US) {
		finish(ST_TIMEOUT, "no result in time. The change may still be made: see kvctl cluster");
	} else {
		go_on();
	}
}
