/*
 * closing.h - what it means if a client of Redis or HTTP ends its input before it has its answers.
 *
 * A library closes its connection when a request has timed out, and may then write newer values elsewhere (rule G8).
 * Other clients send and close because they are done, or close only their sending side. The socket shows all of them
 * alike, and so does a proxy. So during a failover each client that expects answers counts as having given up.
 */
#ifndef BACKEND_CLOSING_H
#define BACKEND_CLOSING_H

#include <stdint.h>

/* Returns true if my_client has shown that its close gives nothing up (PoolKind.closes_when_done()). */
bool closing_means_done(void);
/* Returns true if my_client, whose input has ended and was still open at open_ns, has timed out on its request. */
bool closing_is_timeout(uint64_t open_ns);

#endif
