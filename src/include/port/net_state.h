/*
 * net_state.h - whether the other end of a socket is still there, without reading from it.
 *
 * The server should not continue to block or work for a client that has left, but the client's next requests must stay
 * in the socket. A client that has only closed its sending side may still want its answers, so that is a state of its
 * own.
 */
#ifndef PORT_NET_STATE_H
#define PORT_NET_STATE_H

typedef enum NetState {
	NET_OPEN,
	NET_INPUT_ENDED, /* the other end sends no more. It may have closed, or may still read */
	NET_ENDED        /* the connection was reset, or shut down in both directions */
} NetState;

/* It does not wait. Only Linux sees the end of the input after bytes that have not been read. */
NetState net_state(int fd);

#endif
