/*
 * linked.h - a linked client runs a frame, in a pool backend or in a borrowed one.
 */
#ifndef BACKEND_LINKED_H
#define BACKEND_LINKED_H

#include "backend/link_frames.h"

/* Give my_client the frame's context and requests. REQUIRES that it has the sender's identity. */
KV_CHECK Status linked_begin(const RequestFrame *q, bool from_node);
/* Move the client's answers so far into frames. */
KV_CHECK Status linked_put_piece(Client *c, uint64_t id, Buf *frames);
/* The same after its last run, which has returned `st`. */
KV_CHECK Status linked_put_end(Client *c, Status st, uint64_t id, Buf *frames);

/* borrowed.c: serve the link of a pool backend until that closes it. It closes the socket. */
void borrowed_serve(int fd);

#endif
