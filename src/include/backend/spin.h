/*
 * spin.h - busy-polls a connection for a moment before the process goes to sleep for its next request.
 *
 * A client that sends one request after the other sends the next some ten microseconds after the answer. Sleeping and
 * being woken takes longer than that, most of all in a virtual machine. Polling gives such a client a third more GETs a
 * second. But if requests do not come that soon, as with many clients, it only wastes CPU time. So each connection
 * learns whether polling pays.
 *
 * Even a quick client is late now and then: in a virtual machine one time in ten to a hundred. So each successful poll
 * (*try*) earns a credit of time, and each failed one spends some. Polling pauses only when the credit is used up.
 */
#ifndef BACKEND_SPIN_H
#define BACKEND_SPIN_H

#include <stdint.h>
#include <stdbool.h>

/* What one connection has learned about polling. It is all zero for a new connection. */
typedef struct Spin {
	/* The number of requests for which the process sleeps at once, before it tries polling again. */
	uint32_t left;
	/* The value that `left` gets after a failed poll that the credit does not cover. It grows with each such poll. */
	uint32_t pause;
	uint32_t credit_ns;
} Spin;

/*
 * Polls the socket until it has something to read, for about 100 us at most. Returns at once if polling does not pay.
 */
void spin_wait(Spin *a, int fd);
/* spin_wait_for() is like spin_wait(), but polls by calling `has_come`. It returns true if something has arrived. */
typedef bool (*SpinProbe)(int fd);
bool spin_wait_for(Spin *a, SpinProbe has_come, int fd);
/* Accounts for one poll, as spin_wait() does. lost_ns is the time of a failed poll, or 0 if a request arrived. */
void spin_learn(Spin *a, uint64_t lost_ns);

#endif
