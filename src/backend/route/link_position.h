/*
 * link_position.h - what a follower exchanges with its leader in order to serve reads itself.
 *
 * It asks for the leader's log position, which it has to apply before a linearizable read. And it reports the keys that
 * were read, so that the leader does not evict them as unused. Both travel on the *link* (link.h), the connection to
 * the leader that the clients of one process share. One request for the position, a *question*, serves all clients that
 * were waiting when it left.
 */
#ifndef BACKEND_ROUTE_LINK_POSITION_H
#define BACKEND_ROUTE_LINK_POSITION_H

#include "link.h"

/* The client's batch joins the next question, or becomes CONFIRM_FORWARDS. Its next stage wakes the client. */
void position_ask(Client *c);
/* This process has served a read, so it has to see that the uses are reported. */
void position_note_read(void);

/* ---- for the links */

/* Is there something to send to the leader? */
bool position_wants_link(uint64_t now_ns);
/* Send it on this ready link, before the requests that wait. */
void position_send(NodeLink *l, uint64_t now_ns);
/* No link will come soon. */
void position_lacks_link(void);
void position_take_answer(NodeLink *l, const Frame *f);
void position_forget_link(const NodeLink *l);
/* Gives up the questions that have waited for too long. Returns when to call it again, or WAIT_FOREVER. */
uint64_t position_tend(uint64_t now_ns);

#endif
