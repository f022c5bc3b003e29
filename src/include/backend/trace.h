/*
 * trace.h - the id by which a slow request is found in the slow logs of all nodes that have worked on it.
 *
 * A forwarded request may lose its time at any node on its way, and each node has its own slow log. So the first node
 * makes an id, which further nodes and retries keep, and kvctl slow --trace matches the entries by it.
 *
 * A *relay* is a connection over which this node forwards the requests of one client. Sending a new id there costs an
 * extra request. So such a client keeps its id until an entry of the slow log has used it, or for half a second.
 */
#ifndef BACKEND_TRACE_H
#define BACKEND_TRACE_H

#include "common/bytes.h"

/* The size of a trace as nodes send it: the id (u64), and the receiver's hop (u8). */
#define TRACE_BYTES 9
#define TRACE_TEXT 17
#define TRACE_NODE_TEXT 64

typedef struct Trace {
	/* The request's trace id, which is 0 until an id is needed. */
	uint64_t id;
	uint64_t made_ns;
	/* The number of nodes that have had the request before this one. */
	uint8_t hop;
	/* True if the id has been used, so that the next request needs another one. */
	bool is_used;
	/* The address of the node that was asked last, or "". */
	char to[TRACE_NODE_TEXT];
} Trace;

/* Call this before a batch of requests. It drops an id that has been used, unless another node has sent that id. */
static inline void
trace_begin(Trace *t)
{
	if (t->is_used && t->hop == 0)
		t->id = 0;
	t->is_used = false;
	t->to[0] = '\0';
}

/* Reserves the id for the current batch alone, and makes one if there is none. */
void trace_use(Trace *t);
/* Records that the request waits for the node at this address. */
void trace_record_node(Trace *t, const char *address);
/* Like trace_record_node(), and also encodes the trace for that node in `out`. */
void trace_forward(Trace *t, const char *address, uint8_t out[TRACE_BYTES]);
/* Takes the trace that another node has sent. If `told` is too short, this node counts as the request's first. */
void trace_take(Trace *t, Slice told);
const char *trace_text(uint64_t id, char out[TRACE_TEXT]);

#endif
