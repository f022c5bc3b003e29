/*
 * link.h - a *link* is a connection that carries the requests of many clients to one other process.
 *
 * A pool backend serves many clients, and a connection to the leader for each would cost too much. So they share
 * links to each destination (*place*): the leader, another shard, or a local worker process. Answers come in any
 * order.
 *
 * An *exchange* is one message (*frame*) with requests of one client, and its answers. It waits in the queue of its
 * place until that has a link.
 */
#ifndef BACKEND_ROUTE_LINK_H
#define BACKEND_ROUTE_LINK_H

#include "backend/events.h"
#include "backend/link_frames.h"
#include "backend/pool_shared.h"
#include "backend/route.h"
#include "common/link.h"
#include "dialer.h"
#include "port/node_proof.h"
#include "silence.h"

typedef enum ExchangeState {
	EXCHANGE_IDLE,
	EXCHANGE_QUEUED,
	EXCHANGE_SENT,
	/* It has ended. All requests before Exchange.done have their answers. */
	EXCHANGE_ANSWERED,
	EXCHANGE_CLOSES,     /* the client's connection has to be closed after them */
	EXCHANGE_REFUSED,    /* the others have done nothing */
	EXCHANGE_LOST,       /* the outcome of the others is unknown */
	EXCHANGE_RECALLED,   /* the same as EXCHANGE_REFUSED, but a recall has found that out */
	EXCHANGE_NO_LINK,    /* nothing was sent, because that node takes no link. A relay has to do it */
	EXCHANGE_NO_BACKEND, /* nothing was sent, because all backends are in use */
} ExchangeState;

typedef struct Exchange {
	/* route_pooled.c sets these. */
	Client *client;
	RouteDestination destination;
	bool borrows;      /* it goes to a borrowed backend, whatever the place */
	PoolReason reason; /* for that */
	bool once, slow;   /* as in RouteRequest, of any of the requests */
	/* The other node is told if the client's input ends: RouteRequest.may_outlive_client. */
	bool reports_input_end;
	bool is_heavy;   /* the same */
	bool keeps_link; /* the other node may keep state for the client, so its size chooses no other link */
	ReadGrant grant; /* for the reads among them, in a borrowed backend */
	int timeout_ms;
	uint64_t user; /* a hash of the name; 0: it has none */
	uint64_t began_ns, deadline_ns, cutoff_ns;
	Buf sender, context, requests;
	size_t kept; /* so many bytes of `answers` were seen, and wait for the rest of their answer */

	/* route_recall.c */
	IdentifiedTry noted;      /* of its last try. For a borrowed backend, that of the client's own frame */
	int recall_ms, unsent_ms; /* as in RouteRequest */
	uint64_t recall_at_ns;    /* the next recall leaves then; 0: that is not decided */
	uint64_t recall_until_ns; /* none leaves later */
	uint64_t term;            /* of this node, when the last try began */
	bool was_recalled;
	bool needs_outcome_log; /* as in RouteRequest */

	/* The link sets these. */
	uint64_t id;
	ExchangeState state;
	Link waits; /* in a queue, or in NodeLink.sent */
	struct NodeLink *link;
	uint64_t sent_ns;
	uint64_t alive_ns; /* when its first try began, or a node that worked on a try was last heard */
	uint64_t read_ns;  /* of its last FRAME_READS */
	uint64_t offset;   /* of its frame among all bytes of the link */
	Buf answers;       /* that the client has not taken. The last piece also replaces `context` */
	size_t whole;      /* so many bytes of them answer the requests before `done` */
	size_t done;
	bool cut;          /* the client has got a part of the answers after `done` */
	bool not_leader;   /* it was refused for this reason */
	bool moved;        /* the last answer was WRONG_SHARD */
	uint16_t moved_to; /* the shard that this answer has named, or 0 */
	bool has_reported_input_end;
	bool needs_time;                          /* with not_leader: ANSWER_NEEDS_TIME */
	bool lacks_outcomes;                      /* it was ANSWER_UNKNOWN */
	bool recalled_elsewhere;                  /* another node than `address` has answered the recall */
	char address[MEMBERSHIP_ADDRESS_MAX + 1]; /* of the node that has lost it */
} Exchange;

typedef enum LinkStage {
	LINK_LOOKS_UP,
	LINK_CONNECTS,
	LINK_GREETS,
	LINK_ASKS_WHO,
	LINK_PROVES,
	LINK_CONFIRMS,
	LINK_SAYS_HELLO, /* a link to a borrowed backend begins here */
	LINK_READY,
	LINK_DECLINED, /* the other node is there, but takes no link */
	LINK_BROKEN
} LinkStage;

typedef struct NodeLink {
	EventSource source;
	Link all; /* in the list of its owner */
	Conn conn;
	LinkStage stage;
	bool local;       /* it leads to a borrowed backend, and has one exchange at a time */
	bool half_closed; /* the input of its client has ended, so it is not used again */
	bool refused;     /* the other node has said that it does not lead */
	ByteQueue in, out;
	uint64_t bytes_sent;
	Link sent;                   /* exchanges, oldest first */
	uint64_t used_ns, heard_ns;  /* when it was made or last had an exchange; when a frame last came */
	uint64_t asked_ns;           /* since then a FRAME_CLOCK is due; 0: none is */
	uint64_t clock_ns, clock_ms; /* at this time, the other node's clock showed at least so much */
	uint64_t piece_ns;           /* when a piece of a long answer last came */
	bool answers_questions;      /* LINK_HAS_POSITIONS */
	Lsn written;                 /* of the last FRAME_WRITTEN; 0: none has come */
	bool has_outcome_log;        /* LINK_HAS_NOTES */
	Lsn since;                   /* as the other node has last told it */

	/* link_destinations.c */
	Silence silence;
	bool set_aside;     /* it was replaced for its silence, and may be used again if it is heard first */
	int turn;           /* of its place, when it was opened */
	uint64_t shared_ns; /* the last heard_ns that other processes were told of */

	/* link_dial.c */
	RouteDestination destination;
	char address[MEMBERSHIP_ADDRESS_MAX + 1];
	Dialer dialer;
	uint64_t step_ends_ns;
	NodeProofAsk proof;
} NodeLink;

static inline Exchange *
first_exchange(const Link *list)
{
	return link_is_alone(list) ? NULL : OWNER_OF(list->next, Exchange, waits);
}

/* ---- link.c */

void links_wake(Client *c);
/* NULL: there is no memory. */
Exchange *exchange_new(Client *c);
void exchange_free(Exchange *x);
/* Give it up. It becomes EXCHANGE_REFUSED if it was only queued, and EXCHANGE_LOST if it was sent. */
void exchange_cancel(Exchange *x);
/* Take it off its list, and wake its client. */
void exchange_end(Exchange *x, ExchangeState how);
/* The client has taken the pieces that have come. */
void exchange_want_more(Exchange *x);
/* Tells the other node, once for each try, that the client's input has ended. */
void exchange_report_input_end(Exchange *x);

/* It joins `list`. NULL: there is no memory. */
NodeLink *node_link_new(Link *list, uint64_t now_ns);
/* Take over a socket, and close the one before. -1: it has none. */
void node_link_use(NodeLink *l, int fd);
/* A failure breaks the link. */
void node_link_put(NodeLink *l, FrameKind kind, uint64_t id, Slice payload);
void node_link_carry(NodeLink *l, Exchange *x, uint64_t now_ns);
/* Since when the other node owes a sign of life; now_ns if it owes none. */
uint64_t node_link_silent_since(const NodeLink *l, uint64_t now_ns);
/* Does its borrowed backend have to wait until the client reads? */
bool node_link_is_ahead_of_client(const NodeLink *l);
void node_link_send(NodeLink *l);
/* It ends the link's exchanges. */
void node_link_free(NodeLink *l);

/* ---- route_recall.c */

/* The exchange is about to leave for another node, which has told this position. */
void recall_give_id(Exchange *x, Lsn since);
/* Could its outcome be found out if it were lost now? */
bool recall_is_possible(const Exchange *x);
/*
 * The router's exchange has ended, and its requests have time until deadline_ns. True: call recall_prepare() at
 * Exchange.recall_at_ns, and start it again. False: its state is final.
 */
bool recall_is_next(Router *r, uint64_t now_ns, uint64_t deadline_ns);
void recall_prepare(Exchange *x);
/* When the recalls of the exchange are given up. */
uint64_t recall_ends_at(const Exchange *x);
/* A recall has proved that a try has done nothing. Returns the tries with which the next one begins. */
RouteTries recall_count_try(const Router *r);
/* The text of the error if there is to be no next try after these, or NULL. */
const char *recall_reason_to_give_up(const Exchange *x, const RouteTries *tries);
/* route_check_expiry() for the write of a recall. */
KV_CHECK Status recall_check_expiry(const Router *r);

/* ---- route_pooled.c: one try of route_ask(). The answers are in Router.exchange. */

KV_CHECK Status pooled_exchange(Router *r, RouteDestination destination, const RouteRequest *q,
								ExchangeState *how);

/* ---- link_dial.c: the stages before LINK_READY */

void dial_begin(NodeLink *l, uint64_t now_ns);
/* Look at the name service and the time. */
void dial_tend(NodeLink *l, uint64_t now_ns);
void dial_connected(NodeLink *l);
void dial_take_welcome(NodeLink *l);
void dial_take_frame(NodeLink *l, const Frame *f);

/* ---- link_destinations.c and link_borrow.c. The functions that tend them are like links_tend(). */

KV_CHECK Status destinations_enqueue(Exchange *x);
/* From now on, a link to the leader is opened whenever position_wants_link(). */
KV_CHECK Status destinations_add_leader(void);
uint64_t destinations_tend(uint64_t now_ns);
void borrow_enqueue(Exchange *x);
uint64_t borrow_tend(uint64_t now_ns);

#endif
