/*
 * consensus_internal.h - what the files of the consensus worker share. Private to the room.
 *
 * The consensus worker is the process that runs Raft for this node. The Raft code does no I/O, so that it can be
 * simulated. These files give it events, and carry out its decisions. A *turn* is one iteration of the worker's loop.
 * The *gate* admits clients' writes to the log, once a leader has logged its first record, the TERM record.
 *
 * Reading order: consensus.c (start, the turn, stop), raft_host.c (events to raft), actions.c (what raft says is
 * done), then the rest as README.md lists it.
 */
#ifndef REPLICATION_CONSENSUS_INTERNAL_H
#define REPLICATION_CONSENSUS_INTERNAL_H

#include "replication/fetch.h"
#include "replication/joiners.h"
#include "replication/membership.h"
#include "replication/peers.h"
#include "replication/raft.h"
#include "replication/replstate.h"
#include "storage/control.h"

/* Everything is the consensus worker's own memory. */
typedef struct Consensus {
	Raft raft;
	const Control *control;
	MembershipAt current, previous; /* as raft.config and raft.previous, with names and addresses */
	Membership proposed;            /* of the change under way; n 0: none */
	bool gate_open;
	bool alone_without_end; /* wal_alone() */
	bool term_wanted;       /* elected; the TERM record could not be put yet */
	bool truncating;
	bool fetch_ordered; /* raft has ordered a fetch and was not told that it ended */
	bool repairing;     /* tables of the leader are to take the place of ours (compare.c) */
	uint64_t last_time; /* newest log time seen in the log */
	uint64_t durable_told, end_told;
	uint64_t elections, terms_led;
	uint64_t progress_us; /* when the leader's own disk last got further, or had nothing to do */
	Lsn progress_at;
	uint64_t sent_after_ns; /* of the messages of this turn */
} Consensus;

extern Consensus cons;

uint64_t now_us(void);

/* ---- raft_host.c: raft hears and is obeyed */
/*
 * Give raft the event, then do what it says. `bytes` stand at e->append->head.pos (EV_APPEND); incoming: the
 * configuration in them, or NULL.
 */
void consensus_event(RaftEvent *e, Slice bytes, const MembershipAt *incoming);
/* The same for events without bytes. */
void consensus_tell(RaftEventKind kind, uint64_t id, uint64_t pos, uint64_t end);
/* Write the leader's TERM record if that is still to be done. False: not possible yet, see the status detail. */
bool consensus_retry_term(void);
/* Ask raft for a change; a refusal's text is the status detail. */
KV_CHECK Status consensus_propose(const Membership *m);
/* to 0: ailments_successor(). */
KV_CHECK Status consensus_transfer(uint64_t to);
/* What raft would say, without doing it. */
RaftProposal consensus_would(RaftEventKind kind, const RaftConfig *config, uint64_t id);

/* ---- actions.c: what raft says is done */
void actions_carry_out(const RaftEvent *e, const RaftOut *o, Slice bytes);
/* What came of it and raft has to hear before any other event; false: nothing more. `config`: of CONFIG_APPENDED. */
bool actions_result(RaftEvent *e, MembershipAt *config);
/* Write the TERM record; false: not possible yet. Gives a result. */
bool actions_begin_term(void);
/* raft.vote to both copies of the vote file. */
void consensus_persist_vote(void);

/* ---- configuration.c */
RaftConfig raft_config_of(const MembershipAt *m);
/* Names and addresses of raft's configuration: from the change under way, else from the current members. */
Membership configuration_members(const RaftConfig *c);
/* Raft's configuration may have changed: use it. incoming: the one that the event brought, or NULL. */
void configuration_follow(const MembershipAt *incoming);
/*
 * Tell the others which feature level the cluster has: that of the newest configuration that is committed, so that it
 * never falls. Whenever commit or the configuration has moved.
 */
void configuration_publish_level(void);
/* Write the file of members, if a full disk has prevented that. */
void configuration_tick(void);

/* ---- gate.c: may clients write? */
void gate_open(void);
void gate_close(void);
/* Tell readers how long raft's lease lasts. */
void gate_publish_lease(void);
/* Is this node the only voter, so that its own disk commits? REQUIRES a closed gate. */
void gate_set_alone(bool alone);
/* The same while clients write: closes the gate for a moment. */
void gate_change_alone(bool alone);
/* Alone again, once everything is committed that was inserted while others counted. */
void gate_tick(void);

/* ---- clocks.c: log time and the nodes' wall clocks */
/* Note the clocks in a message of Raft. Returns when it was sent, by the own monotonic clock in ns. */
uint64_t clocks_hear(const RaftMsg *m);
/* Put the clocks into a message that is about to be sent. */
void clocks_tell(RaftMsg *m);
/* A connection to or from this node has begun or ended, so nothing waits in it. */
void clocks_new_link(uint64_t id);
/* Start the log clock of a new term. last_ms is the newest time in the log. */
void clocks_begin_term(uint64_t last_ms);
/* Every LOGCLOCK_TICK_MS: steer the log clock, and check the own wall clock. */
void clocks_tick(void);
/* Writes a text for people if that member's clock is known to be wrong. */
void clocks_describe(uint64_t id, char *out, size_t size);
/* Every iteration: the leader logs its clock offset if the log has another one. */
void clocks_log_offset(void);

/* ---- history_begin.c */
/* Log the beginning of history, if that is due. Costs a few loads otherwise. */
void history_begin_tick(void);

/* ---- read_rounds.c */
/* Do readers wait for a round that raft has to begin (RAFT_EV_READ)? Refuses them if this node does not lead. */
bool read_rounds_begin(void);
/* Followers whose readers wait get the log and the commit position in this turn. */
void read_rounds_hurry_followers(void);
/* A majority confirmed that this node led at until_us; reads may be answered when `index` is applied. */
void read_rounds_confirm(uint64_t until_us, uint64_t index);

/* ---- assemble.c */
/* A piece of a leader's stream. */
void assemble_piece(const PeerEvent *e);
/* An APPEND without bytes: what came before it comes first, else it claims what raft has not got. */
void assemble_empty(const RaftMsg *m);
/* What it began ended: forget the rest of a record. */
void assemble_lost(uint64_t id);
/* Give raft what is whole and has room in the ring. Called every turn. */
void assemble_feed(void);

/* ---- moves.c: addresses of members that change */
/* This node by its settings, as a voter. BAD_SETTING. */
KV_CHECK Status moves_self(Member *m);
/* After peers_set_members(). */
void moves_start(void);
void moves_tick(uint64_t us);
/* Leader: have addresses and the feature level recorded that differ from the configuration. */
void moves_record(uint64_t us);

/* ---- upgrade.c: when the feature level rises (rule C10) */
/* The level that the cluster is to have without a confirmation. It never falls. */
uint32_t upgrade_level_due(void);
/* The level that a confirmation gives; the cluster's if it has the newest. BAD_REQUEST names a member in the way. */
KV_CHECK Status upgrade_level_confirmed(uint32_t *level);
/* At the start: log it if this node keeps the level from rising. */
void upgrade_say_held(void);

/* ---- admin.c */
void admin_tick(void);

/* ---- compare.c: the replicas' contents (rule C7) */
void compare_tick(uint64_t us);
void compare_message(const RaftMsg *m);
/* Leader: have the contents compared as of *lsn or later. compare_show() tells the verdict. NOT_LEADER, BUSY. */
KV_CHECK Status compare_begin(Lsn *lsn);
/* Leader: tell the node of this name to install our tables. BAD_REQUEST with the reason. */
KV_CHECK Status compare_repair(const char *name, bool dry_run);
/* Leader: may it be repaired itself, once the node `successor` leads? BAD_REQUEST with the reason. */
KV_CHECK Status compare_may_repair_self(uint64_t *successor);
/* Follower: install the leader's tables. */
void compare_begin_repair(void);
/* Has the newest verdict that this node gave found other contents there than at a majority? */
bool compare_suspects(uint64_t id);
void compare_show(ReplView *v);

/* ---- wanted_time.c: processes wait for a log time */
#define WANTED_TIME_MSG (RAFT_HOST_KINDS + 10) /* follower to leader: the earliest one in clock_ms; 0: none */
void wanted_time_message(const RaftMsg *m);
/* Returns when it needs the next turn; UINT64_MAX: at no particular time. */
uint64_t wanted_time_tick(uint64_t us);

/* ---- ailments.c: nodes that are behind, full or damaged (rule C8) */
#define AILMENTS_MSG (RAFT_HOST_KINDS + 16) /* to all members: the sender's Ailments in `flags` */
void ailments_tick(uint64_t us);
void ailments_message(const RaftMsg *m);
Ailments ailments_of(uint64_t id);
/* Does any member wait for the others to get further than it is, so that it may discard its data (rule C18)? */
bool ailments_member_waits(void);
/* Has this other member said lately that it is healthy? */
bool ailments_says_healthy(uint64_t id);
/* Send this node's report, which has its Standing, too: to one member, or to all if the Standing has changed. */
void ailments_tell(uint64_t id);
void ailments_tell_news(uint64_t us);
/* This node had a leader at `led_us`. When did it last keep up with it? Waiters end three election timeouts later. */
uint64_t ailments_in_step_us(uint64_t led_us);
/* Leader: the healthiest node that can take over now, then the preferred one, then the furthest. 0: none. */
uint64_t ailments_successor(void);
/* The same among the followers that answer now. False: they have been asked, so call this again after a turn. */
bool ailments_poll_successor(uint64_t us, uint64_t *successor);

/* ---- standing.c: how far a node's copy is, and how fit it is to lead */
typedef struct Standing {
	JoinPhase phase;
	uint8_t priority;
	uint8_t reaches; /* other voters that it is connected to */
	Lsn needs;       /* the log from here on */
	ReplCopy copy;
} Standing;
/* Look at this node. Returns whether the members should hear of it at once. */
bool standing_examine(uint64_t us);
/* The leader has told this node to catch up, and has committed so much. */
void standing_leader_said(Lsn commit);
void standing_put(RaftMsg *m);
void standing_message(const RaftMsg *m);
/* Its connection has ended. It may come back with an older release, so only its priority is remembered. */
void standing_lost(uint64_t id);
/* The newest report, however old; all zero if there is none. */
const Standing *standing_of(uint64_t id);

/* ---- no_space.c: a follower whose disk is too full to catch up (rule C18) */
/* Before each look at this node's ailments. Returns those that come from the size of the leader's tables. */
Ailments no_space_tick(uint64_t us);

/* ---- absent.c: the log that other members need (rule C19) */
void absent_tick(uint64_t us);

/* ---- preferred.c: leader_priority (rule C14) */
void preferred_tick(uint64_t us);
/* In each turn, since a lead may be short. */
void preferred_count_setbacks(uint64_t us);

/* ---- gone.c: the leader's process has ended (rule R6) */
#define GONE_MSG (RAFT_HOST_KINDS + 11) /* if the sender led in `term`, it has been started again since */
void gone_noticed(uint64_t id);
/* For each new connection to a member. */
void gone_tell(uint64_t id);
void gone_message(const RaftMsg *m);

/* ---- report.c */
/* A message came from this node. */
void report_heard(uint64_t id);
/* When the newest came; 0: none did. */
uint64_t report_heard_us(uint64_t id);
void report_tick(uint64_t us);

/* ---- fencing.c */
/* Before this node votes or serves: ask its standbys whether one was promoted. FOREIGN: this node is fenced. */
KV_CHECK Status fencing_start(void);
void fencing_tick(void);

#endif
