/*
 * given_up.h - keeps a request from running after its client has given it up (rule G8).
 *
 * A library that times out closes its connection, repeats its request at another node, and writes newer values there.
 * If this node stood still or was cut off, the first copy is still in a socket or in the client's kernel, with the
 * close behind it. So after such an interruption, the next requests of a silent connection wait a moment for that
 * close. At any other time, a client may send and close without reading, and its requests run. But one that waits for
 * its answer and then closes has timed out, so its write is not forwarded late (route_pooled.c).
 */
#ifndef BACKEND_GIVEN_UP_H
#define BACKEND_GIVEN_UP_H

#include "backend/client.h"

/* The state of the check for one connection. It begins as all zeroes. */
typedef struct GivenUpCheck {
	/* The requests wait until this time for a sign that the client has gone. It is 0 while they do not wait. */
	uint64_t until_ns;
	/* When a check has last found that the client is still there. */
	uint64_t passed_ns;
	/* The number of the client's requests at the last check, and when it was last seen to grow or not to be parked. */
	uint64_t requests, advanced_ns;
} GivenUpCheck;

typedef enum Wanted {
	REQUESTS_WANTED,
	/* No request may run yet. Check again by GivenUpCheck.until_ns. */
	REQUESTS_HELD,
	/* The connection has to be closed without running its requests. */
	REQUESTS_GIVEN_UP
} Wanted;

/* Notes that this process has stood still until now_ns, which counts as an interruption for its connections. */
void given_up_note_standstill(uint64_t now_ns);
/* Notes that the input of my_client has just ended, and sets Client.has_timed_out. */
void given_up_note_input_end(uint64_t now_ns);
/*
 * Decides without waiting whether the requests of my_client may run. has_input says that bytes have arrived, for which
 * Activity.heard_ns must not have been set yet.
 */
Wanted given_up_check(GivenUpCheck *check, bool has_input, uint64_t now_ns);
/* The same for a client with a backend of its own, which has just received bytes. It sleeps, and may return CLOSED. */
KV_CHECK Status given_up_await_check(GivenUpCheck *check, uint64_t now_ns);

#endif
