/*
 * raft.h - Raft over the positions of one byte stream: a pure function of (state, event).
 *
 * No clock, file, socket, shared memory or allocation in here: time comes with each event, everything else that has
 * to happen is said in RaftOut. The same objects run in the server (replication/consensus.h) and in the simulator.
 *
 * A position (uint64_t) is a byte offset in the log; all positions here are record boundaries unless said otherwise,
 * and exclusive ends. Terms change only at TERM records (rule L1), so a log is described by its end and its
 * term history: (term, position of its TERM record). Two logs that have a record of the same term at the same
 * position are equal up to there. Sources: Ongaro & Ousterhout 2014 ("paper"), Ongaro's thesis 2014 ("thesis").
 *
 * Not thread-safe; one owner. All functions are total: an event that makes no sense any more (late, duplicate, from
 * a stranger) changes nothing.
 */
#ifndef REPLICATION_RAFT_H
#define REPLICATION_RAFT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/prng.h"

#define RAFT_NODES_MAX 16   /* = MEMBERSHIP_NODES_MAX */
#define RAFT_TERMS_MAX 512  /* terms remembered; a log that forks below the oldest needs a snapshot */
#define RAFT_TAIL_MAX 16    /* terms in one message */
#define RAFT_APPEND_TERMS 8 /* TERM records in one append; the host cuts appends that hold more */
#define RAFT_OUT_MESSAGES (3 * RAFT_NODES_MAX)

typedef struct RaftTerm {
	uint64_t term, start; /* position of its TERM record */
} RaftTerm;

typedef struct RaftMember {
	uint64_t id;  /* incarnation of the node; never 0 */
	bool voter;   /* else a learner: gets the log, does not count */
	bool standby; /* a learner that only a proposal makes a voter */
} RaftMember;

typedef struct RaftConfig {
	uint64_t start, end; /* of the CONFIG record that says so; 0, 0: from before the log */
	int n;
	RaftMember member[RAFT_NODES_MAX];
} RaftConfig;

/* Times: microseconds of a monotonic clock of this node. election_us comes from the configuration. */
typedef struct RaftTiming {
	uint64_t election_us;  /* smallest election timeout; drawn from [1, 2) of it */
	uint64_t promise_us;   /* at most election_us: no vote for this long after a leader of 0.7 that is gone, because
	                          its read lease rests on that (R6). The pace of a quick election follows from it. */
	uint64_t heartbeat_us; /* at most election_us / 4 */
	uint64_t commit_delay_us; /* what no commit waits for is sent at most this late: a new commit position, bytes for
	                             a spare follower, a follower's word that bytes have come. Also how long a round for
	                             reads waits for the quickest voters before it asks the others */
	uint64_t window;       /* bytes sent to a follower and not yet acknowledged; at least the largest record */
	uint64_t spare_delay_us; /* the delay for a spare follower that says RAFT_NO_READERS; 0: commit_delay_us */
} RaftTiming;

/* ---- messages ------------------------------------------------------------ */

typedef enum RaftKind {
	RAFT_PREVOTE = 1,      /* pos: end of my log, pos_term: its last term; term: the one I would take */
	RAFT_PREVOTE_REPLY,    /* flags: GRANTED; term: the asked one if granted, else mine */
	RAFT_VOTE,             /* as PREVOTE, term is mine now; flags: TRANSFER */
	RAFT_VOTE_REPLY,       /* flags: GRANTED */
	RAFT_APPEND,           /* pos, pos_term: a record of pos_term ends at pos (pos 0: nothing is claimed, only
	                          contact and commit); then the bytes up to `end`; commit; stamp_us */
	RAFT_APPEND_REPLY,     /* stamp_us as received; pos: acknowledged, durable and matched (flags RECOVERING: it
	                          does not count); end: of my log. With flags REFUSED: pos is the refused position, terms:
	                          my history below min(pos, end), newest first */
	RAFT_TIMEOUT_NOW,      /* campaign at once (thesis 3.10); stamp_us: not if a later one was seen */
	RAFT_CATCH_UP,         /* what follows your log is not in my ring: fetch it yourself. pos: where our logs part
	                          (0 with SNAPSHOT), pos_term: my term after pos, commit; flags: SNAPSHOT when
	                          the log at pos is gone and tables have to be fetched; stamp_us */
	RAFT_KINDS,
	RAFT_HOST_KINDS = 32   /* numbers from here on are the host's: raft_step() never sees them */
} RaftKind;

#define RAFT_GRANTED 1u    /* flags */
#define RAFT_TRANSFER 2u
#define RAFT_REFUSED 4u
#define RAFT_RECOVERING 8u
#define RAFT_SNAPSHOT 16u
#define RAFT_OWN_TERM 32u  /* APPEND: the leader has committed in its own term: commit is the newest there can be */
#define RAFT_QUEUED 64u    /* the host's own: the receiver's answers come late, so its link has a queue */
#define RAFT_SHORT_LEASE 128u /* APPEND, CATCH_UP: always set, or a follower of 0.7 would wait for election_us */
#define RAFT_NO_READERS 256u  /* APPEND_REPLY: nobody waits for the log here */
#define RAFT_URGENT 512u      /* the host's own, on APPEND: the receiver is to act as if it had readers */
#define RAFT_NO_LEASE 1024u   /* APPEND, CATCH_UP: the leader needs no promise (R6). Only a leader of 0.7 lacks it */
#define RAFT_TO_STANDBY 2048u /* APPEND, CATCH_UP: to a standby, whose own log may not say so yet (C18) */

typedef struct RaftMsg {
	uint8_t kind;          /* RaftKind */
	uint32_t flags;
	uint64_t from, to;     /* ids */
	uint64_t term;
	uint64_t pos, pos_term;
	uint64_t end;
	uint64_t commit;
	uint64_t stamp_us;     /* leader's clock when it sent; opaque to others, echoed */
	uint64_t clock_ms;     /* the sender's wall clock; only the host writes and reads it (rule T2) */
	uint32_t nterms;
	RaftTerm terms[RAFT_TAIL_MAX]; /* of APPEND_REPLY; in other kinds the host may send a term and its log time */
} RaftMsg;

/* ---- events -------------------------------------------------------------- */

typedef enum RaftEventKind {
	RAFT_EV_TICK,          /* time has passed; at the latest at raft_deadline_us() */
	RAFT_EV_MESSAGE,       /* any message but an APPEND with bytes */
	RAFT_EV_APPEND,        /* an APPEND and its bytes: whole records, checked, terms chained (L1). The host has room
	                          for them: what raft accepts, it puts into the log before the next event */
	RAFT_EV_TERM_BEGUN,    /* answer to out.begin_term, before any other event: its TERM record is at [pos, end) */
	RAFT_EV_APPENDED,      /* leader: the log has grown to `end` by records of the own term. Also right after a step
	                          that gave out close_gate, in whatever role by now: what came in before the gate closed */
	RAFT_EV_CONFIG_APPENDED, /* leader: answer to out.append_config, before any other event: `config`, start, end */
	RAFT_EV_CONFIG_FAILED, /* leader: it could not be appended (no space): forget it */
	RAFT_EV_DURABLE,       /* local durable position is `end` (may also have fallen: truncation) */
	RAFT_EV_TRUNCATED,     /* answer to out.truncate */
	RAFT_EV_FETCHED,       /* follower: what was fetched from the leader's committed log is in ours: append.pos ..
	                          append.end, terms, config; head.commit as the leader told it. None comes after
	                          out.stop_fetch or another fetch */
	RAFT_EV_FETCH_ENDED,   /* follower: the fetch is over, done or failed; the next CATCH_UP may start another */
	RAFT_EV_PEER_UP,       /* id: a new connection to it (its log may be shorter than it was, L5). What was sent over
	                          earlier ones is not delivered any more */
	RAFT_EV_PEER_DOWN,     /* id */
	RAFT_EV_PEER_GONE,     /* id: its process seems to have ended. If that is wrong, it may cost an election */
	RAFT_EV_PROPOSE,       /* leader: make `config` the configuration; answer in out.proposal */
	RAFT_EV_TRANSFER,      /* leader: hand over to id (0: whoever is furthest; self: to nobody, step down, G6);
	                          answer in out.proposal */
	RAFT_EV_READ,          /* leader: confirm leadership for reads that arrived until now */
	RAFT_EV_HURRY,         /* leader: reads wait at id, so it gets the log and the commit position without delay */
	RAFT_EV_NO_READERS,    /* follower: nobody waits for the log at this node, so it may come later */
	RAFT_EV_READERS,       /* follower: that is over */
	RAFT_EV_LOG_START      /* leader: positions from `pos` on can be streamed (ring), from `end` on fetched (files).
	                          pos <= commit: only committed log can be fetched, the rest must be streamable */
} RaftEventKind;

typedef struct RaftAppend {
	RaftMsg head;          /* kind APPEND; pos .. end are the bytes of this event */
	uint32_t nterms;
	RaftTerm terms[RAFT_APPEND_TERMS]; /* TERM records in [pos, end), oldest first */
	bool has_config;       /* at most one CONFIG record in an event; it is `config` (start, end set) */
	RaftConfig config;
} RaftAppend;

typedef struct RaftEvent {
	RaftEventKind kind;
	uint64_t now_us;
	uint64_t id;
	uint64_t pos, end;
	const RaftMsg *msg;          /* MESSAGE */
	const RaftAppend *append;    /* APPEND, FETCHED */
	const RaftConfig *config;    /* CONFIG_APPENDED, PROPOSE */
} RaftEvent;

/* ---- what has to be done, in this order ------------------------------------ */

typedef enum RaftProposal {
	RAFT_NO_ANSWER,
	RAFT_ACCEPTED,
	RAFT_NOT_LEADER,
	RAFT_NOT_YET,          /* nothing committed in the own term yet, or another change or transfer is under way */
	RAFT_TOO_MUCH,         /* more than one member differs, or a new voter was no learner */
	RAFT_NOT_CAUGHT_UP,    /* learner to be promoted is behind */
	RAFT_NO_QUORUM,        /* without it the voters that answer would be no majority */
	RAFT_UNKNOWN_NODE
} RaftProposal;

typedef struct RaftOut {
	bool close_gate;       /* 1. nothing may be inserted or read any more */
	bool persist;          /* 2. raft->vote on disk, synced, before anything below */
	bool accept;           /* 3. put the event's bytes [accept_from, accept_to) at the log's end */
	uint64_t accept_from, accept_to;
	bool truncate;         /* 4. cut the log at truncate_to (asynchronous; TRUNCATED when done). Appends are refused
	                             until then */
	uint64_t truncate_to;
	bool fetch;            /* 5. fetch committed log from fetch_from (or a snapshot) from node fetch_id; replaces an
	                             earlier fetch. stop_fetch: none is wanted any more */
	bool fetch_snapshot, stop_fetch;
	uint64_t fetch_id, fetch_from, fetch_until;
	bool begin_term;       /* 6. elected: put the TERM record of raft->vote.term at the end, TERM_BEGUN */
	bool append_config;    /* 7. insert a CONFIG record of `config`, CONFIG_APPENDED */
	RaftConfig config;
	bool open_gate;        /* 8. after TERM_BEGUN, or when a transfer was given up */
	bool commit_moved;     /* 9. publish raft->commit */
	bool heard_moved;      /* 10. publish raft_heard_us(). After every step, publish raft_quorum() here (R2) */
	bool reads_moved;      /* 11. ReadIndex: reads that arrived before reads_until_us are confirmed at reads_index */
	uint64_t reads_until_us, reads_index;
	int nmessages;         /* 12. */
	RaftMsg message[RAFT_OUT_MESSAGES];
	RaftProposal proposal; /* answer to PROPOSE, TRANSFER */
	const char *note;      /* for the log, static; NULL nothing */
} RaftOut;

/* ---- state --------------------------------------------------------------- */

typedef enum RaftRole { RAFT_FOLLOWER, RAFT_PRECANDIDATE, RAFT_CANDIDATE, RAFT_LEADER } RaftRole;

typedef enum RaftPeerMode {
	RAFT_PROBE,     /* its log is not known: an empty APPEND asks */
	RAFT_STREAM,    /* gets what follows `next` */
	RAFT_CATCHUP,   /* fetches by itself; acknowledgements tell when it is back */
	RAFT_INSTALL    /* the same, with tables */
} RaftPeerMode;

typedef struct RaftPeer {
	uint64_t id;
	bool up;
	RaftPeerMode mode;
	uint64_t acked;        /* acknowledged in this leadership; counts toward commit (0 while it is recovering) */
	uint64_t seen;         /* acknowledged, also by one that is recovering: for flow control and views */
	uint64_t next;         /* STREAM: first byte not sent yet; any byte position */
	uint64_t probe;        /* PROBE: position asked about; STREAM: where it began; CATCHUP: where our logs part */
	uint64_t refused;      /* where it differed when it was asked last; 0 nowhere */
	uint64_t echo_us;      /* newest own stamp it has answered */
	uint64_t delay_us;     /* how long that answer took; UINT64_MAX: it has let a round for reads wait since */
	uint64_t heard_us;     /* when the newest message came */
	uint64_t sent_us;      /* when an APPEND was last made */
	uint64_t told_commit;
	uint64_t end;          /* of its log, as it said last */
	uint64_t answer_us;    /* when its newest answer came that counts (CheckQuorum) */
	uint64_t bytes_us;     /* STREAM: when bytes were last sent */
	uint64_t up_us;        /* PEER_UP: positions in answers to what was sent before are of an older log */
	uint64_t since_us;     /* in this mode since: refusals of what was sent before are old news */
	uint64_t tell_us;      /* the new commit position is told at the latest then; 0 nothing to tell */
	bool spare;            /* STREAM: enough others had acknowledged what it acknowledged last */
	uint64_t gather_us;    /* STREAM, spare: new bytes are held back until then; 0 not */
	bool no_readers;       /* its newest answer said RAFT_NO_READERS */
	uint64_t hurried_to;   /* somebody waits until it has the log up to here */
	bool poke;             /* gets an APPEND or CATCH_UP at the end of this step */
	uint64_t round_end, round_us; /* learner: thesis 4.2.1 */
	bool caught_up;
	bool granted, answered; /* candidate: its vote */
} RaftPeer;

typedef struct RaftVote {
	uint64_t term, voted_for;
	bool recovering;       /* L5 */
} RaftVote;

typedef struct Raft {
	/* -- read by the host */
	uint64_t self;
	RaftVote vote;         /* persist before anything that depends on it */
	RaftRole role;
	uint64_t leader;       /* 0 not known */
	uint64_t commit;
	RaftConfig config;     /* newest in the log (C2) */
	bool transferring;
	bool leader_gone;      /* R6: the leader of contact_us seems to have ended since */
	bool no_readers;       /* RAFT_EV_NO_READERS */
	bool needs_tables;     /* as in RaftStart */
	/* -- private */
	RaftTiming timing;
	Prng prng;
	RaftConfig previous;   /* in force if `config` is truncated */
	uint64_t end, durable; /* of the own log */
	uint64_t matched;      /* L2: equal to the leader's log in this term */
	uint32_t nterms;       /* oldest first */
	RaftTerm terms[RAFT_TERMS_MAX];
	uint64_t forgotten;    /* positions below: term not known; 0: the log's first record is known */
	bool truncating;
	uint64_t truncate_to;
	uint64_t term_end;     /* leader: end of the own TERM record; commit below it counts for nothing */
	uint64_t contact_us;   /* of a leader, or the start (R1) */
	bool leader_has_lease; /* R6: the leader of contact_us runs release 0.7, and reads under a lease */
	bool is_called_standby; /* C18: the leader's newest message had RAFT_TO_STANDBY */
	uint64_t deadline_us;  /* follower: campaign; candidate: again */
	uint64_t quorum_us;    /* leader: checks that a majority answers (CheckQuorum) */
	uint64_t transfer_to, transfer_until_us;
	uint64_t timeout_us;   /* stamp of the newest TIMEOUT_NOW of this term; 0 none */
	uint64_t read_us;      /* leader: newest read waiting; 0 none */
	uint64_t read_round_us; /* stamp of the round sent for reads that is not confirmed yet; 0 none */
	uint64_t ask_all_us;   /* when that round goes to the voters that it has left out; 0 it has left out none */
	uint64_t stamp_us;     /* follower: newest stamp of the leader */
	uint64_t told_ack;     /* follower: newest position acknowledged to the leader */
	uint64_t replied_us;   /* follower: when it last answered the leader */
	uint64_t retry_us;     /* leader: no promotion by itself before */
	uint64_t recover_to;   /* L5: commit of a leader that has committed in its own term; 0 not heard yet */
	uint64_t stream_start, log_start;
	bool fetching, fetch_snapshot;
	uint64_t fetch_id;
	bool config_pending;   /* leader: append_config was given out */
	bool force;            /* campaign of TIMEOUT_NOW */
	int npeers;
	RaftPeer peer[RAFT_NODES_MAX]; /* members but self, in the order of `config` */
} Raft;

typedef struct RaftStart {
	uint64_t self, seed, now_us;
	RaftVote vote;
	RaftTiming timing;
	RaftConfig config, previous; /* previous.n 0: none */
	uint64_t end, durable, commit;
	const RaftTerm *terms; /* oldest first */
	uint32_t nterms;
	uint64_t first;        /* the log's first position there ever was: below it there is no term (0) */
	bool needs_tables;     /* C18: it has discarded its data, and takes no log until it starts with fetched tables */
} RaftStart;

/* The newest position that a member has reported as durable while it was healthy and in step. */
typedef struct RaftReport {
	uint64_t id, durable;
} RaftReport;

/*
 * What a process needs to confirm reads without the consensus worker (R2). It has no padding, so that it can be
 * compared and copied word by word.
 */
typedef struct RaftQuorum {
	uint64_t term;         /* this node has voted in no later term; 0: it may have forgotten a vote (L5) */
	uint64_t need;         /* so many of `voter` are a majority with this node; 0 unless it leads and has committed
	                          in `term` */
	uint64_t n, voter[RAFT_NODES_MAX]; /* the other voters */
} RaftQuorum;

/* ---- functions ----------------------------------------------------------- */

/*
 * If r->vote differs from s->vote afterwards (the log was of a newer term than the vote file), the host
 * persists it before the first event.
 */
void raft_init(Raft *r, const RaftStart *s);
/* Fills *out (all of it). */
void raft_step(Raft *r, const RaftEvent *e, RaftOut *out);
/* Before this time nothing happens by itself. */
uint64_t raft_deadline_us(const Raft *r);
/*
 * What to send to the peer next: STREAM, up, bytes left in its window. *head is the APPEND (end not set), bytes
 * [head->pos, *to) may follow it, as many as the host likes from the front; then raft_sent(). The host asks for
 * each peer whose connection takes bytes, after every step.
 */
bool raft_next_send(const Raft *r, uint64_t id, uint64_t now_us, RaftMsg *head, uint64_t *to);
void raft_sent(Raft *r, uint64_t id, uint64_t now_us, uint64_t to);
/* Leader: are bytes held back from this peer for spare_delay_us? */
bool raft_holds_back_long(const Raft *r, const RaftPeer *p);
/*
 * Leader that has committed in its term: the newest own stamp that a majority has answered. No later leader was elected
 * before that time. 0: none. UINT64_MAX: it is the only voter, so its reads need no round.
 */
uint64_t raft_heard_us(const Raft *r);
void raft_quorum(const Raft *r, RaftQuorum *out);
/* The `n` different nodes in `id` have shown q->term after a read arrived. Does that confirm the read? */
bool raft_quorum_confirms(const RaftQuorum *q, const uint64_t *id, int n);
/* What is applied from here on answers reads of this leadership (its TERM record's end); UINT64_MAX: no leader. */
uint64_t raft_serve_from(const Raft *r);
/* Smallest position that this follower may still need, also if it is away (0: not heard of yet); `end` if none. */
uint64_t raft_needed_by(const Raft *r, const RaftPeer *p);
/*
 * C18: may this follower discard its tables and its log? It has stopped reporting itself as healthy, and `reached` is
 * the furthest that its log had been by then. `ordered`: an operator has told it to.
 */
bool raft_may_discard(const Raft *r, uint64_t reached, const RaftReport *reports, int n, bool ordered);
/* C18: is this node a spare copy that only an operator's order can discard, however healthy the others are? */
bool raft_discard_needs_order(const Raft *r);
/* Term of the record that ends at pos / starts at pos; 0: none or not known. */
uint64_t raft_term_before(const Raft *r, uint64_t pos);
uint64_t raft_term_at(const Raft *r, uint64_t pos);
const RaftPeer *raft_peer(const Raft *r, uint64_t id);
bool raft_is_voter(const RaftConfig *c, uint64_t id);
int raft_voters(const RaftConfig *c);
const char *raft_role_name(RaftRole role);
const char *raft_proposal_text(RaftProposal p);

#endif
