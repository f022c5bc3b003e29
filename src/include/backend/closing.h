/*
 * closing.h - what it means if a client of Redis or HTTP ends its input before it has its answers.
 *
 * A library closes its connection when a request has timed out, and may then write newer values elsewhere (rule G8).
 * Other clients send and close because they are done, or close only their sending side. The socket shows all of them
 * alike, so the kind of client has to decide.
 */
#ifndef BACKEND_CLOSING_H
#define BACKEND_CLOSING_H

#include "backend/pool.h"

/* Returns what the end of my_client's input means. It is CLOSES_EITHER_WAY while the protocol is not known. */
Closing closing_of_client(void);
/* Returns true if my_client, whose input has ended and was still open at open_ns, has timed out on its request. */
bool closing_is_timeout(uint64_t open_ns);

#endif
