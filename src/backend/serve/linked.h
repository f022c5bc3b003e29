/*
 * linked.h - runs requests for a client whose socket is in another process.
 *
 * A *pool backend* is a process that serves many clients, and must not block. It sends the requests that it cannot run
 * itself as a message, a *frame*, to another node's pool backend or to a local worker (a borrowed backend). There a
 * stand-in, the *linked* client, takes the frame as its input, with the real connection's state (its *context*). So the
 * protocols run the requests as they run any others.
 */
#ifndef BACKEND_LINKED_H
#define BACKEND_LINKED_H

#include "backend/link_frames.h"

/* Give my_client the frame's context and requests. REQUIRES that it has the sender's identity. */
KV_CHECK Status linked_begin(const RequestFrame *q, bool from_node);
/* Move the client's answers so far into frames. */
KV_CHECK Status linked_put_piece(Client *c, uint64_t id, Buf *frames);
/* Moves the client's last answers into frames, with how its requests have ended. `st` is the result of its last run. */
KV_CHECK Status linked_put_end(Client *c, Status st, uint64_t id, Buf *frames);

/* Serves the link of a pool backend as a borrowed backend, until the link ends, and closes the socket (borrowed.c). */
void borrowed_serve(int fd);

#endif
