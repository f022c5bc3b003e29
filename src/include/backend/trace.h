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

/* Between nodes: u64 id, and u8 the receiver's hop. */
#define TRACE_BYTES 9
#define TRACE_TEXT 17
#define TRACE_NODE_TEXT 64

typedef struct Trace {
	uint64_t id; /* 0: none was needed yet */
	uint64_t made_ns;
	uint8_t hop;              /* so many nodes have had the request before this one */
	bool is_used;             /* the next request needs another id */
	char to[TRACE_NODE_TEXT]; /* the address of the node that was asked last; "": none was */
} Trace;

/* Before a batch of requests. An id that another node has told stays. */
static inline void
trace_begin(Trace *t)
{
	if (t->is_used && t->hop == 0)
		t->id = 0;
	t->is_used = false;
	t->to[0] = '\0';
}

/* The id is for the present batch alone. It is made if there is none. */
void trace_use(Trace *t);
/* The request waits for the node at this address. */
void trace_note_node(Trace *t, const char *address);
/* The same, and `out` becomes what that node has to be told. */
void trace_forward(Trace *t, const char *address, uint8_t out[TRACE_BYTES]);
/* Take what another node has told. With too few bytes, this node is the first. */
void trace_take(Trace *t, Slice told);
const char *trace_text(uint64_t id, char out[TRACE_TEXT]);

#endif
