/*
 * net_state.h - whether the other end of a socket is still there, without reading from it.
 *
 * The server should not continue to block or work for a client that has left, but the client's next requests must stay
 * in the socket. A client that has only closed its sending side may still want its answers, so that is a state of its
 * own.
 */
#ifndef PORT_NET_STATE_H
#define PORT_NET_STATE_H

#include <stdint.h>

typedef enum NetState {
	NET_OPEN,
	/* The other end sends no more. It may have closed the connection, or may still read. */
	NET_INPUT_ENDED,
	/* The connection was reset, or shut down in both directions. */
	NET_ENDED
} NetState;

/*
 * Returns the state of a socket without waiting. Only Linux detects the end of the input while unread bytes precede it.
 */
NetState net_state(int fd);
/* Returns how long ago bytes last arrived at a TCP socket, whether or not they were read. Only Linux knows, else 0. */
uint64_t net_input_age_ms(int fd);

#endif
