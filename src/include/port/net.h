/*
 * net.h - TCP sockets. Addresses are "host" and a port; IPv4 and IPv6.
 */
#ifndef PORT_NET_H
#define PORT_NET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/bytes.h"
#include "common/status.h"

/*
 * Listening non-blocking sockets for every address `host` resolves to ("*" = all). At most `max`
 * are opened; *n tells how many. port 0 lets the system choose; *bound_port tells which.
 */
KV_CHECK Status net_listen(const char *host, uint16_t port, int backlog, int *fds, int max, int *n,
	uint16_t *bound_port);
/*
 * The same in addition to fds[0 .. *n), which listen on this port already: an address that one of them has is passed
 * over. A failure leaves them as they are.
 */
KV_CHECK Status net_listen_more(const char *host, uint16_t port, int backlog, int *fds, int max, int *n,
	uint16_t *bound_port);
/*
 * Has this machine one of the host's addresses? False while its network is not up, or a name service that it needs for
 * the answer cannot be reached.
 */
bool net_is_here(const char *host);
/*
 * Does this list name only loopback addresses, which no other machine can reach? Commas or spaces separate them. Each
 * may have a port, and a name in front, as in the settings: n1@127.0.0.1:7401 or a=[::1]:7400. No name is looked up.
 */
bool net_is_loopback(Slice addresses);
/*
 * Next connection (blocking, TCP_NODELAY, keepalive, CLOEXEC); *fd = -1 when none is waiting. BUSY: out of
 * descriptors. CLOSED: after net_stop_listening().
 */
KV_CHECK Status net_accept(int listen_fd, int *fd);
/* Make the system refuse connections, although other processes have the socket, too. False: only Linux can do so. */
bool net_stop_listening(int listen_fd);
/*
 * Connected blocking socket with TCP_NODELAY. Fails within timeout_ms (CANNOT_CONNECT or TIMEOUT); a process of its own
 * looks a name up meanwhile. All addresses of a name are tried, each with a fair part of the time.
 */
KV_CHECK Status net_connect(const char *host, uint16_t port, int timeout_ms, int *fd);
/*
 * For tests: KVD_TEST_PEERS="ADDRESS=INSTEAD ..." puts a proxy between this node and those at ADDRESS. Which one to
 * dial; net_connect() asks by itself.
 */
const char *net_detour(const char *address, char *instead, size_t size);
/*
 * The same for clients: non-blocking, beginning with number `first` of the name's addresses (modulo how many it has),
 * and without another process: how long a name is looked up is not counted.
 */
KV_CHECK Status net_connect_from(const char *host, uint16_t port, unsigned first, int timeout_ms, int *fd);
/* "127.0.0.1:54321" of the other end, for logs. */
void net_peer_name(int fd, char *out, size_t size);
/* The same for this end of the connection. */
void net_local_name(int fd, char *out, size_t size);
/*
 * Where the other end is: 4 or 6 with as many bytes as such an address has, 0: not known. loopback: it is 127.0.0.1,
 * ::1 or the address that was connected to.
 */
uint8_t net_peer_address(int fd, uint8_t out[16], bool *loopback);
/* The port of this end; 0: not known. */
uint16_t net_local_port(int fd);
/* SO_RCVTIMEO / SO_SNDTIMEO; 0 = none. */
void net_set_timeouts(int fd, int recv_ms, int send_ms);
/* Shall calls on this socket wait? It must not raise signals meanwhile. */
void net_set_waiting(int fd, bool waits);
/* As much as goes without blocking; 0 when the socket is full, -1 when the connection is broken. */
int net_send_some(int fd, const void *data, size_t len);
/* What has come, without waiting. -1: nothing yet; 0: the other end sends no more; -2: it is broken. */
int net_receive_some(int fd, void *out, size_t len);
/* What has come, without waiting, and without taking it. -1: nothing yet; 0: the connection has ended or is broken. */
int net_peek(int fd, void *out, size_t len);
/*
 * Nothing more is sent. What still comes is dropped for a moment: a socket that is closed with unread bytes resets the
 * connection, and what was sent last may be lost with it.
 */
void net_finish(int fd);
/* Closing the socket will reset the connection: what has not arrived by then is never sent again. */
void net_reset_on_close(int fd);
/* Has the other end reset the connection? What came before may still be readable. A signal handler may call this. */
bool net_was_reset(int fd);
/*
 * Probe the other end after so many seconds of silence, and end the connection after as many again without an answer.
 * 0: no probes. Where the system cannot set the times, its own hold.
 */
void net_set_keepalive(int fd, int idle_s);
/* End the connection for every process that has it. */
void net_shutdown(int fd);
void net_close(int fd);

/* ---- connections that nobody waits for */
typedef struct NetAddress {
	uint8_t bytes[32]; /* a socket address of this system */
	uint32_t len;
} NetAddress;
/* Is it a number? At once. */
bool net_number(const char *host, uint16_t port, NetAddress *out);
/*
 * A number at once; a name (*named) as fast as the name service answers. At least one address and at most max, each
 * once. NOT_FOUND: the name service says that there is no such name. CANNOT_CONNECT: any other failure.
 */
KV_CHECK Status net_resolve(const char *host, uint16_t port, NetAddress *out, int max, int *n, bool *named);
/*
 * Have the handler called when the socket gets bytes or room, or ends; NULL: no more. A process uses one handler for
 * all its sockets. False: this system cannot do that.
 */
bool net_signal_ready(int fd, void (*handler)(int signo));
/* A name looked up by a process of its own, while this one goes on. All zero: none. */
#define NET_LOOKUP_ADDRESSES 4 /* of one name: both families, and another one */
typedef struct NetLookup {
	pid_t pid;
	int fd;         /* readable when the answer is there */
	bool under_way;
	bool is_unknown; /* the last one has ended, and the name service has said that there is no such name */
} NetLookup;
/* Takes the place of one that is under way. BUSY, IO_ERROR: no process or pipe. */
KV_CHECK Status net_lookup_begin(NetLookup *l, const char *host, uint16_t port);
/* The addresses, once. BUSY: not yet. NOT_FOUND: none is under way. CANNOT_CONNECT: there is none, and why. */
KV_CHECK Status net_lookup_end(NetLookup *l, NetAddress *out, int max, int *n);
void net_lookup_drop(NetLookup *l);
/* Non-blocking, CLOEXEC. Once it is writable or broken, net_connect_end() tells what became of it. CANNOT_CONNECT. */
KV_CHECK Status net_connect_begin(const NetAddress *to, int *fd);
KV_CHECK Status net_connect_end(int fd);
/*
 * For a connection between nodes: non-blocking, no delay, keepalive of seconds; at most so many bytes wait
 * in the system (0: its choice); bytes that nobody acknowledges for stall_ms end it where the system can
 * (0: its choice).
 */
void net_tune(int fd, int send_buffer, int stall_ms);
#define NET_POLL_MAX 160 /* descriptors */
#define NET_POLL_NS_MAX UINT64_C(60000000000) /* longer waits end early */
typedef struct NetPoll {
	int fd;               /* -1: passed over */
	const struct Conn *conn; /* the connection that fd belongs to (port/conn.h); NULL: the descriptor alone counts */
	bool read, write;     /* what is waited for */
	bool readable, writable, broken;
} NetPoll;
/* Until one of them can be read or written or is broken, or until_ns (monotonic), or a signal comes. */
void net_poll(NetPoll *list, int n, uint64_t until_ns);

/* ---- several processes that accept connections from the same listening sockets */
#define NET_LISTENERS_MAX 64
typedef struct NetAcceptor {
	int listeners[NET_LISTENERS_MAX];
	int n;
	int waiter; /* of this process, -1: none yet */
	int also;   /* a wait also ends when this descriptor is readable; -1: there is none */
	bool also_is_ready; /* after the last wait */
	int registered;     /* descriptors of `waiter` */
} NetAcceptor;
void net_acceptor_init(NetAcceptor *a, const int *listeners, int n);
/*
 * The next connection that no other process takes, as net_accept() gives it. *fd = -1: none came within timeout_ms
 * (*silent), another process was faster, or a signal came. BUSY: out of descriptors or memory.
 */
KV_CHECK Status net_acceptor_next(NetAcceptor *a, int timeout_ms, int *fd, bool *silent);
/* This process will not ask for the next connection soon. */
void net_acceptor_leave(NetAcceptor *a);

/* Wait until this new connection has bytes or ends, or another one comes, at most timeout_ms. */
void net_acceptor_await_bytes(const NetAcceptor *a, int fd, int timeout_ms);

/* ---- handing sockets to another process */
/* A local datagram pair, non-blocking and CLOEXEC. */
KV_CHECK Status net_socket_pair(int pair[2]);
/* -1s are ignored; sets them. */
void net_close_pair(int pair[2]);
/* Send a message with copies of the descriptors that are not -1. False when the pair is full or broken. */
#define NET_PASS_FDS 2
bool net_pass(int pair_end, const int fds[NET_PASS_FDS], const void *data, size_t len);
/* The next message, and its length; 0: there is none. The caller owns the descriptors; -1: it did not arrive. */
size_t net_take(int pair_end, int fds[NET_PASS_FDS], void *data, size_t size);
/* Send a copy of `fd` with a number. False when the pair is full or broken. */
bool net_pass_fd(int pair_end, int fd, uint64_t number);
/* The next one; false when there is none. The caller owns *fd. */
bool net_take_fd(int pair_end, int *fd, uint64_t *number);

#endif
