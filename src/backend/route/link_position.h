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

/*
 * Makes the client's batch of requests wait for the next question about the leader's position. The client is woken when
 * that wait ends. If no question can be asked now, the batch becomes CONFIRM_FORWARDS at once.
 */
void position_ask(Client *c);
/* Records that this process has served a read, so that it will report the keys that were used to the leader. */
void position_record_read(void);

/* ---- for the links */

/* Is a question or a report of used keys due to be sent to the leader? */
bool position_wants_link(uint64_t now_ns);
/* Sends the pending question and reports on this link, which is ready. Call it before queued requests are sent. */
void position_send(NodeLink *l, uint64_t now_ns);
/* Has the batches that have not asked yet forwarded instead, because no link to the leader will be ready soon. */
void position_lacks_link(void);
void position_take_answer(NodeLink *l, const Frame *f);
void position_forget_link(const NodeLink *l);
/* Gives up the questions that have waited for too long. Returns when to call it again, or WAIT_FOREVER. */
uint64_t position_tend(uint64_t now_ns);

#endif
