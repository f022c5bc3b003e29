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

/* Between nodes: never renumber. */
typedef enum ForwardKind {
	FORWARD_CALL = 1,
	FORWARD_CANCEL = 2,
	FORWARD_POSITION = 3,
	FORWARD_CUTOFF = 4
} ForwardKind;

typedef struct ForwardRequest {
	uint32_t id;
	ForwardKind kind;
	/* Only for FORWARD_CALL. */
	bool gateway;
	uint32_t timeout_ms; /* 0: none */
	/* FORWARD_CUTOFF has the cutoff here (ipc/cutoff.h), and its answer the clock in `applied`. */
	uint64_t member;
	Slice trace; /* backend/trace.h; empty: there is none */
	Slice path, token;
	Slice message; /* with its prefix */
} ForwardRequest;

typedef struct ForwardAnswer {
	uint32_t id;
	bool refused; /* nothing was done, because that node does not lead */
	uint8_t code;
	uint64_t applied, revision; /* the leader's */
	Slice text, detail;
	Slice message; /* with its prefix, or nothing */
} ForwardAnswer;

KV_CHECK Status forward_put_request(Buf *out, const ForwardRequest *q);
KV_CHECK Status forward_put_answer(Buf *out, const ForwardAnswer *a);
/* Of the frame at the front of `in`, with at most `max` bytes of message. *len 0: it is not whole yet. PROTOCOL. */
KV_CHECK Status forward_get_request(Slice in, size_t max, ForwardRequest *q, size_t *len);
KV_CHECK Status forward_get_answer(Slice in, size_t max, ForwardAnswer *a, size_t *len);

#endif
