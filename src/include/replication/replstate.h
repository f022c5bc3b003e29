/*
 * replstate.h - what the consensus worker tells the other processes, and what they ask of it. Shared memory.
 *
 * Three parts: a view (for people and redirects), the gate of freshness (may a read be answered here and
 * now?), and a mailbox for requests that only the consensus worker can do. Stale views are harmless.
 */
#ifndef REPLICATION_REPLSTATE_H
#define REPLICATION_REPLSTATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/bytes.h"
#include "replication/membership.h"
#include "storage/wal.h"

/* Postmaster, before fork. slots: procslot_count(). */
size_t replstate_shmem_size(int slots);
void replstate_shmem_init(void *mem, int slots);

/*
 * ---- the view: writer consensus worker; readers anybody, without a lock. Two copies under a sequence
 * number: a writer that stands still in the middle holds nobody up.
 */
typedef enum ReplPeerState { REPL_SELF, REPL_DOWN, REPL_PROBE, REPL_STREAM, REPL_CATCHUP, REPL_INSTALL } ReplPeerState;

/* What is wrong with a node (rule C8). A higher number makes a worse leader. Between nodes: never renumber. */
enum {
	AILS_DAMAGED = 1,
	AILS_FULL = 2,
	AILS_BEHIND = 4,
	AILS_NO_SECOND_COPY = 8, /* the leader's tables fit only in place of its own (rule C18) */
	AILS_NO_COPY = 16,       /* they do not fit even then */
	AILS_NEEDS_ORDER = 32    /* with AILS_NO_SECOND_COPY: it is a spare copy, so only an operator can discard it */
};
typedef uint8_t Ailments;
/* The worst of them, in words that follow the node's name. "": there is none. */
const char *ailment_text(Ailments a);

/* How far a node is with copying tables or log, by its own report. */
typedef struct ReplCopy {
	uint64_t done, total; /* bytes; total 0: it copies nothing */
	uint64_t left_ms;     /* 0: not known; UINT64_MAX: it does not gain on the writes */
} ReplCopy;

/* From where on this node keeps log for a member, by each reason. 0: it keeps none for that reason. */
typedef struct ReplKept {
	Lsn as_absent, for_copy, as_follower;
} ReplKept;

typedef struct ReplPeer {
	uint64_t id;
	char name[MEMBERSHIP_NAME_MAX + 1];
	char peer_address[MEMBERSHIP_ADDRESS_MAX + 1];
	char client_address[MEMBERSHIP_ADDRESS_MAX + 1];
	char direct_address[MEMBERSHIP_ADDRESS_MAX + 1]; /* peers_direct_address() */
	uint16_t own_port[MEMBER_OWN_PORTS]; /* there: for clients of one protocol alone; 0 none, or not known */
	uint8_t closed;          /* what clients can't speak at client_address: bits of the setting protocols */
	bool voter, standby;
	Ailments ailments;
	uint8_t priority;        /* its leader_priority */
	ReplCopy copy;
	NodeRelease release;     /* all zero: not connected */
	ReplPeerState state;     /* as this node sees it; positions only where this node leads */
	Lsn sent, acked;
	ReplKept kept;
	uint64_t heard_ms;       /* monotonic ms of its newest message; 0 never */
	uint64_t lag_ms;         /* age of the oldest byte it has not acknowledged; 0 none */
	char trouble[192];       /* where it was looked for, and why there is no connection */
} ReplPeer;

typedef enum ReplAlarm { REPL_NO_ALARM, REPL_ALARM_DIFFERS } ReplAlarm; /* rule C7 */

typedef struct ReplView {
	uint64_t term, self, leader;      /* ids; leader 0: not known */
	uint32_t role;                    /* NodeRole of ipc/nodestate.h */
	bool voter, recovering, fetching, transferring;
	Lsn commit, end, durable;
	uint64_t elections, terms_led;    /* begun and won by this node since its start */
	uint64_t leader_changes;          /* leaders that it has had since then, each term's counted */
	uint64_t leaderless_ms;           /* how long it has missed one, in all */
	uint64_t leader_heard_ms;         /* monotonic: when it last had one and kept up with it, or else when it started */
	uint32_t election_ms;
	uint32_t level;                   /* the cluster's (storage/level.h); 0 not known yet */
	int n;
	ReplPeer peer[MEMBERSHIP_NODES_MAX]; /* members, self among them */
	/* contents, the newest comparison */
	Lsn hash_lsn;
	uint64_t hash_ms;                 /* wall clock when it ended; 0 never */
	uint64_t hash;                    /* of this node */
	int hash_agree, hash_asked;       /* on the leader: replicas that said the same, and that were asked */
	Lsn verdict_lsn;                  /* on the leader, of the newest comparison that has ended; 0: none */
	bool verdict_equal;
	uint64_t compared_ranges;         /* by this node as the leader, since its start */
	char verdict_text[160];
	ReplAlarm alarm;
	char alarm_text[160];             /* which node differs since when */
} ReplView;

void replstate_publish(const ReplView *v);
/* Only the first out->n entries of out->peer are filled in. */
void replstate_view(ReplView *out);
/* Client address of the leader, "" if there is none or it is not known. */
void replstate_leader_address(char out[MEMBERSHIP_ADDRESS_MAX + 1]);
/* Of a view: the member with this id, NULL if there is none. */
const ReplPeer *replview_peer(const ReplView *v, uint64_t id);
/* Are the clients of this node told of the member? They would get distant and stale answers from a standby. */
static inline bool
replview_is_listed(const ReplView *v, const ReplPeer *p)
{
	return !p->standby || p->id == v->self;
}
/* Does this node lack what was committed several election timeouts ago, although it has a leader? */
bool replview_is_behind(const ReplView *v);
/* Is there no connection to this member, or does this node lead and get no answers from it? */
bool replview_is_down(const ReplView *v, const ReplPeer *p);

/* ---- freshness (rules R2, R4, R5, G5) */
/*
 * Consensus worker. majority_ns: when the newest message left that a majority has answered, on the monotonic clock; 0
 * none, UINT64_MAX for the only voter. What is applied must reach `from` (UINT64_MAX: nothing is served), which is
 * raised before another member hears of a commit.
 */
void replstate_set_heard(uint64_t majority_ns, Lsn from);
/*
 * Backend, with the gate's generation as read after the request came: may a linearizable read be answered
 * from what is applied now? Unless this node is the only voter, it joins the next ReadIndex round.
 * Then it waits until all that any node may have told a client is applied. NOT_LEADER with the leader's client
 * address as text, TIMEOUT.
 */
KV_CHECK Status replstate_read_barrier(int timeout_ms);
/* The same for the only voter: yes, at once. False: nothing has happened, replstate_read_barrier() knows more. */
bool replstate_reads_at_once(uint32_t generation);
/* For a backend that must not sleep. True: this is the only voter, and reads may begin once *index is applied. */
bool replstate_reads_alone(uint32_t generation, Lsn *index);
/*
 * True: this node has other voters, and believes that it leads. If that is right, which only a round or a commit can
 * show, a read is linearizable once *index is applied.
 */
bool replstate_reads_unconfirmed(uint32_t generation, Lsn *index);
/* Join the next round. Its end wakes wait_sleep(). Returns the ticket. */
uint64_t replstate_read_ask(void);
/* *index 0: the round has not ended. Else reads may begin once that position is applied. NOT_LEADER. */
KV_CHECK Status replstate_read_poll(uint64_t ticket, uint32_t generation, Lsn *index);
/*
 * Backend, before a write: may this node be the leader? False when the gate is closed, or no majority
 * was heard for longer than an election timeout (rule G5). Two loads for a node alone.
 */
bool replstate_may_lead(void);
/* NOT_LEADER with the leader's client address as text, "" if it is not known or this node's own. */
Status replstate_not_leader(void);
/*
 * Consensus worker of a follower, for each message of the leader: what it said is committed, and a moment before
 * which it was not sent. From it follows how far behind this node's contents are.
 */
void replstate_leader_said(Lsn commit, uint64_t sent_after_ns);
/*
 * This node has applied everything that was committed this many ms ago, as far as it knows: 0 at the only voter,
 * on a follower since a message of its leader, on one that leads or led since it heard a majority. UINT32_MAX: never.
 */
uint32_t replstate_lag_ms(void);
/* Consensus worker: are there readers that came since the last round began? Takes their ticket. */
bool replstate_reads_wanted(uint64_t *ticket);
/* Readers up to this ticket may read once `index` is applied; wakes them. index 0: not the leader any more. */
void replstate_reads_confirmed(uint64_t ticket, Lsn index);
/* Backend of the leader: reads at this follower wait for what is committed. */
void replstate_hurry(uint64_t node);
/* Backend of the leader, before and after a write: for a second no follower is to be late, as if all had readers. */
void replstate_urge(void);
bool replstate_is_urgent(void);
/* Consensus worker: takes the bits of those followers. Two that share a bit are both hurried. */
uint64_t replstate_take_hurried(void);

/* Any process: how many other members have the log up to `at` on disk? 0 unless this node leads. REQUIRES at > 0. */
int replstate_copies(Lsn at);
/* Do n of them have it? If not, this process is woken when that may have changed, and has to ask again. */
bool replstate_await_copies(Lsn at, int n);
/* Consensus worker: the positions of the other members, and then zeros. */
void replstate_publish_copies(const Lsn descending[MEMBERSHIP_NODES_MAX]);
#define REPL_HURRY_BIT(node) (UINT64_C(1) << (node) % 64)
/* Since the start: linearizable reads of the only voter and by asking the others, rounds that answered the latter. */
typedef struct ReplReads {
	uint64_t alone, by_round, rounds;
} ReplReads;
void replstate_reads(ReplReads *out);

/* ---- requests to the consensus worker, one at a time */
typedef enum ReplAction {
	REPL_ADD = 1,    /* address: host:port of a blank node */
	REPL_REMOVE,     /* name */
	REPL_PROMOTE,    /* name */
	REPL_TRANSFER,   /* name, "" whoever is furthest */
	REPL_REPLACE,    /* name; address of the blank node that takes its place */
	REPL_CHECK,      /* begin to compare contents; the text is the position as of which, verdict_lsn of the view */
	REPL_REPAIR,     /* name: re-install it from the majority */
	REPL_UPGRADE,    /* raise the feature level, although a node holds it */
	REPL_ADD_STANDBY, /* as REPL_ADD */
	REPL_DEMOTE      /* name: it becomes a standby */
} ReplAction;

typedef struct ReplRequest {
	ReplAction action;
	bool dry_run;    /* say what would be done, or why not */
	char name[MEMBERSHIP_NAME_MAX + 1];
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
} ReplRequest;

/*
 * Backend: ask and wait. The answer's text, a sentence, is appended to *text, also of a refusal. NOT_LEADER
 * (text: the leader's address), BAD_REQUEST (refused, with the reason), TIMEOUT (it may still be done),
 * BUSY (another is under way).
 */
KV_CHECK Status replstate_request(const ReplRequest *r, int timeout_ms, Buf *text);
/* The same without a sleep. Collect each ticket once: before its answer, that gives it up with TIMEOUT. */
KV_CHECK Status replstate_post(const ReplRequest *r, uint64_t *ticket);
bool replstate_is_answered(uint64_t ticket);
KV_CHECK Status replstate_collect(uint64_t ticket, Buf *text);
/* Consensus worker: the request that waits for an answer; false none. The same until it is answered. */
bool replstate_pending(ReplRequest *out);
void replstate_answer(Status st, const char *text);

#endif
