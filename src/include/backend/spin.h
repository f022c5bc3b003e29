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

/* Of a connection; all 0 for a new one. */
typedef struct Spin {
	uint32_t left;  /* so many requests are waited for asleep before it is tried again */
	uint32_t pause; /* how many it is after a try in vain that the credit does not cover */
	uint32_t credit_ns;
} Spin;

/* Return when there is something to read, or after some 100 us, or at once where that is not worth it. */
void spin_wait(Spin *a, int fd);
/* The same with another way to look. True: something has come. */
typedef bool (*SpinProbe)(int fd);
bool spin_wait_for(Spin *a, SpinProbe has_come, int fd);
/* Count one try, as spin_wait() does. lost_ns: how long it took in vain; 0 if a request came. */
void spin_learn(Spin *a, uint64_t lost_ns);

#endif
