/*
 * configuration.c - raft's configuration is numbers; here each number gets its name and addresses.
 *
 * A *configuration* is the list of the cluster's members. The Raft code does no I/O and knows them only by id, but
 * connections and operators need addresses and names. This file converts between the two forms, and saves a copy of the
 * list in a file. A configuration is undone if its log record is truncated, so the previous one is kept, too.
 *
 * Consensus worker only. cons.current and cons.previous follow raft.config and raft.previous.
 */
#include <stdio.h>

#include "common/elog.h"
#include "common/kv_assert.h"
#include "consensus_internal.h"
#include "port/clock.h"
#include "storage/level.h"

#define SAVE_AGAIN_MS 1000

/* When to try again to write the file of members, or 0 if it is written. */
static uint64_t save_again_ms;

RaftConfig
raft_config_of(const MembershipAt *m)
{
	RaftConfig c = { .start = m->start, .end = m->end, .n = m->members.n };

	for (int i = 0; i < c.n; i++)
		c.member[i] = (RaftMember){ m->members.node[i].incarnation, m->members.node[i].voter,
									m->members.node[i].standby };
	return c;
}

Membership
configuration_members(const RaftConfig *c)
{
	Membership m = { .election_ms = cons.current.members.election_ms,
					 .level = cons.current.members.level,
					 .n = c->n };

	if (cons.proposed.n > 0 && cons.proposed.level > m.level)
		m.level = cons.proposed.level;
	for (int i = 0; i < c->n; i++) {
		const Member *known = membership_find(&cons.proposed, c->member[i].id);

		if (known == NULL)
			known = membership_find(&cons.current.members, c->member[i].id);
		/* A proposal comes from consensus_propose(), which names its members, or from Raft, which adds none. */
		KV_ASSERT(known != NULL);
		m.node[i] = *known;
		m.node[i].voter = c->member[i].voter;
		m.node[i].standby = c->member[i].standby;
	}
	return m;
}

/* Logs the members, as in "n1, n2, n3 (learner)". */
static void
log_members(void)
{
	const Membership *m = &cons.current.members;
	char text[MEMBERSHIP_NODES_MAX * (MEMBERSHIP_NAME_MAX + 12)] = "";
	size_t len = 0;

	for (int i = 0; i < m->n && len < sizeof text; i++)
		len += (size_t) snprintf(text + len, sizeof text - len, "%s%s%s", i > 0 ? ", " : "", m->node[i].name,
								 m->node[i].voter     ? ""
								 : m->node[i].standby ? " (standby)"
													  : " (learner)");
	elog(LOG_LEVEL_LOG, "members: %s", text);
}

/*
 * Writes the file of members. It is only a copy, because the log and the tables decide which nodes are members (rule
 * C2). So it can wait for disk space.
 */
static void
save_members(void)
{
	Status st = membership_file_write(&cons.current.members, cons.current.start);

	if (st != ST_OK && st != ST_NO_SPACE)
		elog_stop(st, "cannot write " MEMBERSHIP_FILE ": %s", status_detail());
	if (st != ST_OK && save_again_ms == 0)
		elog(LOG_LEVEL_WARNING, MEMBERSHIP_FILE " will be written when there is space: %s", status_detail());
	save_again_ms = st == ST_OK ? 0 : clock_mono_ms() + SAVE_AGAIN_MS;
}

/* Is the file of members older than the configuration? The node may have stopped before it could write the file. */
static bool
file_is_outdated(void)
{
	Membership m;
	Lsn at;

	return membership_file_read(&m, &at) == ST_OK && at != 0 && at < cons.current.start;
}

void
configuration_tick(void)
{
	static bool checked;

	if (save_again_ms != 0 ? clock_mono_ms() >= save_again_ms : !checked && file_is_outdated())
		save_members();
	checked = true;
}

static void
use_members(void)
{
	log_members();
	peers_set_members(&cons.current.members, cons.current.start);
	save_members();
}

void
configuration_follow(const MembershipAt *incoming)
{
	if (cons.raft.config.start == cons.current.start)
		return;
	if (incoming != NULL && incoming->start == cons.raft.config.start) {
		cons.previous = cons.current;
		cons.current = *incoming;
	} else {
		KV_ASSERT(cons.previous.members.n > 0 && cons.previous.start == cons.raft.config.start);
		/* The record of the current configuration was truncated (rule C2). */
		cons.current = cons.previous;
		cons.previous = (MembershipAt){ 0 };
	}
	use_members();
	configuration_publish_level();
}

void
configuration_publish_level(void)
{
	const MembershipAt *m = cons.raft.commit >= cons.current.end ? &cons.current : &cons.previous;

	if (m->members.n > 0)
		kvstore_set_level(m->members.level);
}
