/*
 * forward_frames.h - forwarded calls and their answers as frames of the binary protocol (dev/protocol-nodes.md). Pure.
 *
 * A follower forwards many requests (*calls*) of etcd's API on one connection, and the leader answers in any order. So
 * each frame has an id. A follower may also cancel a call, ask for the log position that a read has to see, or set the
 * *cutoff*, the time after which the leader must not log its writes.
 */
#ifndef BACKEND_FORWARD_FRAMES_H
#define BACKEND_FORWARD_FRAMES_H

#include "common/bytes.h"

/* These numbers are sent between nodes, so they must never change. */
typedef enum ForwardKind {
	FORWARD_CALL = 1,
	FORWARD_CANCEL = 2,
	FORWARD_POSITION = 3,
	FORWARD_CUTOFF = 4
} ForwardKind;

typedef struct ForwardRequest {
	uint32_t id;
	ForwardKind kind;
	/* The following fields are for FORWARD_CALL, except where noted. */
	bool gateway;
	/* The time that is left until the client's deadline, or 0 if the call has none. */
	uint32_t timeout_ms;
	/*
	 * The call's Call.member. In a FORWARD_CUTOFF, this is instead the time on the leader's clock after which no write
	 * may be logged (ipc/cutoff.h). The answer to that frame has the leader's clock in `applied`.
	 */
	uint64_t member;
	/* The call's trace (backend/trace.h). It is empty if none is sent. */
	Slice trace;
	Slice path, token;
	/* The request, with gRPC's length prefix. */
	Slice message;
} ForwardRequest;

typedef struct ForwardAnswer {
	uint32_t id;
	/* The other node has done nothing, for example because it does not lead. The call may be sent again. */
	bool refused;
	uint8_t code;
	/* The leader's applied log position, and its revision there. */
	uint64_t applied, revision;
	Slice text, detail;
	/* The reply with gRPC's length prefix. It is empty if there is no reply. */
	Slice message;
} ForwardAnswer;

KV_CHECK Status forward_put_request(Buf *out, const ForwardRequest *q);
KV_CHECK Status forward_put_answer(Buf *out, const ForwardAnswer *a);
/*
 * These decode the frame at the front of `in`, and set *len to its size, or to 0 if it is not complete yet. They return
 * PROTOCOL if it is malformed, or too large for a message of `max` bytes.
 */
KV_CHECK Status forward_get_request(Slice in, size_t max, ForwardRequest *q, size_t *len);
KV_CHECK Status forward_get_answer(Slice in, size_t max, ForwardAnswer *a, size_t *len);

#endif
