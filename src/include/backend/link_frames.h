/*
 * link_frames.h - the messages by which a pool backend has another process run its clients' requests. Pure.
 *
 * A *pool backend* serves many clients in one event loop. It passes a request on if another node has to run it, or to a
 * local worker process (a *borrowed backend*) if it would block. Its clients share the connections for that, the
 * *links*, instead of needing one each. So each message, a *frame*, has an id that matches answers to requests, and a
 * request carries its client's identity and connection state. doc/dev/protocol-nodes.md has the format.
 */
#ifndef BACKEND_LINK_FRAMES_H
#define BACKEND_LINK_FRAMES_H

#include "backend/activity.h"
#include "backend/follower_state.h"
#include "backend/outcome_log.h"
#include "backend/trace.h"
#include "common/bytes.h"

/*
 * The sender's greeting and the receiver's answer, which precede TLS. A node without links takes the greeting for a
 * Redis command, and answers with an error.
 */
#define LINK_GREETING "*2\r\n$3\r\nKVD\r\n$4\r\nLINK\r\n"
#define LINK_WELCOME "+LINK\r\n"

/* A frame holds all of a MULTI with its watched keys. Answers come in smaller pieces. */
#define LINK_FRAME_MAX (4 * (size_t) KV_RECORD_MAX)
#define LINK_PIECE_BYTES ((size_t) 262144)
/* The most bytes of one client's answers that may be in transit before the client has taken them. */
#define LINK_WINDOW_BYTES (4 * LINK_PIECE_BYTES)
/* Frames above this size count as large, and must not delay the small ones. */
#define LINK_SMALL_BYTES ((size_t) 32768)
/* Signs of life and of progress are asked for, or given, at this interval. */
#define LINK_SIGN_NS UINT64_C(250000000)
/* The lower 32 bits of a frame's id are an index below this. The same index with other upper bits is a new client. */
#define LINK_INDEXES (UINT32_C(1) << 22)

/* Nodes send these numbers: never renumber. */
typedef enum FrameKind {
	FRAME_AUTH = 1,    /* a step of AUTH, mechanism 4, and its answer */
	FRAME_HELLO = 2,   /* the id is the shard that is wanted, or 0. The answer is FRAME_CLOCK */
	FRAME_CLOCK = 3,   /* asks for the other end's clock, which is the id of the answer, in ms */
	FRAME_DECLINE = 4, /* the answer to a FRAME_AUTH or FRAME_HELLO that is refused */
	FRAME_REQUEST = 5,
	FRAME_ANSWER = 6,
	FRAME_TAKEN = 7,   /* the client has taken the pieces so far, so more may come */
	FRAME_CANCEL = 8,  /* the client no longer waits for the answers */
	FRAME_GOODBYE = 9, /* requests without an answer were not begun, and none will be */
	FRAME_READS = 10,  /* the client still reads earlier pieces */
	FRAME_TRACE = 14,  /* the trace id (backend/trace.h) of the next FRAME_REQUEST */
	/* The client sends no more, and may have left. An older node ignores this, and finishes the requests. */
	FRAME_INPUT_ENDED = 19,
	/* The next four kinds need a receiver with LINK_HAS_POSITIONS. */
	FRAME_POSITION = 11, /* a follower's question, with its number as the id, and the leader's answer */
	FRAME_USES = 12,     /* a follower's report of the keys that it has read (storage/use_report.h) */
	FRAME_HOT_KEY = 15,  /* a follower's report of a hot key (backend/hot_keys.h) */
	/* The id is the log position at which the writes of later answers end. The follower asks for these frames once. */
	FRAME_WRITTEN = 13,
	/* The next three kinds need a receiver with LINK_HAS_OUTCOME_RECORDS, which logs outcome records. */
	FRAME_SINCE = 16,      /* the id is outcome_log_since(). The sender asks for this once */
	FRAME_IDENTIFIED = 17, /* a FRAME_REQUEST with a request id */
	FRAME_RECALL = 18,     /* repeats a FRAME_IDENTIFIED, and asks for the outcome of that earlier frame */

	/* The next two kinds are for gateways (backend/gateway_frames.h). */
	FRAME_GATEWAY = 20, /* takes the place of FRAME_HELLO. The answer is FRAME_STATUS, and then FRAME_CLOCK */
	FRAME_STATUS = 21   /* asks for the node's status, and tells it */
} FrameKind;

/* What the receiving end can do: bits in the first byte of its FRAME_CLOCK, which may be empty. */
#define LINK_HAS_POSITIONS 1
#define LINK_HAS_OUTCOME_RECORDS 2 /* outcome_log_since() follows that byte, as u64 */

typedef struct Frame {
	uint8_t kind;
	uint64_t id;
	Slice payload;
	size_t size; /* the frame's size with its head, or 0 if it has not arrived completely */
} Frame;

/* Parses the frame at the front of `in`. Returns false if its payload is longer than `most` bytes. */
bool frame_take(Slice in, size_t most, Frame *out);
/*
 * Parses as much of the frame at the front of `in` as has come. `size` is the whole frame's. Returns false if not even
 * its head is there.
 */
bool frame_peek(Slice in, Frame *out);
/* Finds the sender of a request, of which only the beginning has to be there. Returns false if it is not. */
bool frame_peek_sender(const Frame *f, Slice *sender);
KV_CHECK Status frame_put(Buf *out, FrameKind kind, uint64_t id, Slice payload);

typedef struct RequestFrame {
	/* The time after which the requests must not be written, by the receiver's clock (rule G8), or 0 for no limit. */
	uint64_t cutoff_ms;
	uint64_t told_version;
	uint8_t protocol; /* the Protocol.setting of the requests' protocol */
	Slice sender;     /* who the client is: step 3 of AUTH between nodes, or a LocalSender */
	Slice context;    /* the connection's state, from PoolKind.put_context() */
	Slice requests;
	IdentifiedTry identified; /* the request id, if any, which decides the FrameKind */
} RequestFrame;

/*
 * Describes a client to a borrowed backend. All processes of a node are forks of one, so the struct is sent as it is.
 */
typedef struct LocalSender {
	Identity who;
	uint64_t number;
	int seat;
	bool from_node, own_port, shared_port, never_early;
	/* The backend may end with ANSWER_COMPLETE and leave the requests from AnswerFrame.done on undone. */
	bool takes_part;
	bool takes_back; /* becomes LinkedState.hands_back */
	char address[ACTIVITY_TEXT_BYTES];
	Stopwatch spent; /* the request's time so far, from request_time_hand_over() */
	ReadGrant grant;
	Trace trace;
} LocalSender;

/* Nodes send these numbers: never renumber. */
typedef enum AnswerEnd {
	ANSWER_CONTINUES = 0,
	ANSWER_COMPLETE = 1,
	ANSWER_NOT_LEADER = 2,  /* the requests from `done` on have done nothing */
	ANSWER_WRONG_SHARD = 3, /* the requests from `done` on have done nothing, because their keys have moved */
	ANSWER_CLOSES = 4,      /* the client's connection is closed after these bytes */
	ANSWER_FAILED = 5,      /* the outcome of the requests without an answer is unknown */
	ANSWER_RECALLED = 6,    /* the try has done the requests before `done`, and will never do the others */
	ANSWER_UNKNOWN = 7,     /* like ANSWER_RECALLED, but one answer says that its outcome is unknown */
	ANSWER_REDIRECTED = 8,  /* as ANSWER_WRONG_SHARD, and the request at `done` belongs to `shard` */
	ANSWER_NEEDS_TIME = 9,  /* the request at `done` is a large write, and has to come with a later cutoff */
	/* Only a gateway gets the next two. No request has done anything. */
	ANSWER_BUSY = 10,  /* the frame may come again in a moment */
	ANSWER_DENIED = 11 /* the requests get an error, whose text is in the place of the answers */
} AnswerEnd;

typedef struct AnswerFrame {
	AnswerEnd end;
	/*
	 * The number of request bytes that all pieces so far have answered. With ANSWER_CONTINUES it is 0 if that is
	 * unknown.
	 */
	uint32_t done;
	uint64_t told_version;
	Slice context; /* in the last piece, the connection's state after the requests */
	Slice answers;
	uint16_t shard;
} AnswerFrame;

typedef struct QuestionFrame {
	uint64_t node;
	Lsn commit; /* the commit position that the asking node knows */
} QuestionFrame;

KV_CHECK Status frame_put_question(Buf *out, uint64_t id, const QuestionFrame *q);
KV_CHECK Status frame_put_position(Buf *out, uint64_t id, const LeaderPosition *p);
KV_CHECK Status frame_put_request(Buf *out, uint64_t id, const RequestFrame *q);
/* Appends an answer to `out`. Long answers become several frames. */
KV_CHECK Status frame_put_answer(Buf *out, uint64_t id, const AnswerFrame *a);
/* These functions decode the payload of a frame. They return false if it is malformed. */
bool frame_read_request(const Frame *f, RequestFrame *out);
bool frame_read_answer(Slice payload, AnswerFrame *out);
bool frame_read_question(Slice payload, QuestionFrame *out);
bool frame_read_position(Slice payload, LeaderPosition *out);

#endif
