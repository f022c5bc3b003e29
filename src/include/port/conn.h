/*
 * conn.h - a connection: a stream of bytes to and from another process. The server and the client library send and
 * receive their protocols through it, so that a connection can be encrypted without its users knowing.
 *
 * What the functions do stands in a table, ConnKind: one for plain TCP (conn_tcp), one for TLS (port/tls.h), and one
 * for TLS that ends in another process (port/tunnel.h).
 *
 * For users of a connection:
 *  1. The socket decides whether a call waits (O_NONBLOCK), and for how long (net_set_timeouts()).
 *  2. Wait with conn_wait(), or with net_poll() and NetPoll.conn, never for the socket alone: bytes may be inside the
 *     connection already, and receiving may have to wait until the socket can be written to.
 *  3. After CONN_AGAIN the next send begins with the same bytes. There may be more of them, at another place in memory.
 *  4. The first calls may have a handshake to do. They return CONN_AGAIN until it is done.
 */
#ifndef PORT_CONN_H
#define PORT_CONN_H

#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "common/status.h"

/* What conn_recv() and conn_send() return instead of a number of bytes. */
enum {
	CONN_END = 0,     /* receiving: the other side has sent everything */
	CONN_AGAIN = -1,  /* not now; where the socket waits: its timeout has passed */
	CONN_SIGNAL = -2, /* a signal ended the wait */
	CONN_BROKEN = -3  /* conn_failed() tells why */
};

/* What is waited for. */
enum { CONN_READ = 1, CONN_WRITE = 2 };

typedef struct ConnKind ConnKind;

typedef struct Conn {
	const ConnKind *kind;
	int fd; /* -1: not connected */
	/* What the socket must be ready for, CONN_READ or CONN_WRITE, before a call that returned CONN_AGAIN can go on. */
	uint8_t recv_needs, send_needs;
	int error;       /* errno of CONN_BROKEN */
	const char *why; /* the same in words, if errno does not say it; NULL */
	void *own;       /* the kind's */
} Conn;

/*
 * A kind of connection. Its recv, send and sendv return what recv(2) and send(2) do on a stream, or -1 with errno, and
 * raise no SIGPIPE. With EAGAIN they set recv_needs or send_needs; `why`, if errno alone does not say what broke.
 * Whoever makes progress sets both needs: the other call may have waited for the same handshake. After that, receiving
 * must go on while the socket has no room for sending: the other side may make none before its own bytes are taken.
 */
struct ConnKind {
	ssize_t (*recv)(Conn *c, void *out, size_t len); /* this and send: NULL for conn_tcp */
	ssize_t (*send)(Conn *c, const void *data, size_t len);
	ssize_t (*sendv)(Conn *c, const struct iovec *iov, int n);
	bool (*pending)(const Conn *c); /* NULL: never */
	/* This and seal: NULL for conn_tcp; another kind needs both. */
	size_t (*sealed_most)(const Conn *c, size_t len);
	size_t (*seal)(Conn *c, const void *data, size_t len, uint8_t *out);
	bool (*stale)(Conn *c);
	void (*goodbye)(Conn *c); /* say that nothing more is sent, if that goes at once; NULL: the system does */
	void (*close)(Conn *c);   /* say goodbye if that goes at once, free `own`; the socket is closed then */
};

extern const ConnKind conn_tcp;
/* clang-format off */
#define CONN_NONE { .kind = &conn_tcp, .fd = -1, .recv_needs = CONN_READ, .send_needs = CONN_WRITE }
/* clang-format on */

/* Take over a connected socket, or one that is being connected. */
void conn_open(Conn *c, int fd);
/* Nothing happens when it is closed already. */
void conn_close(Conn *c);

/*
 * Nothing more is sent. What still comes is dropped for a moment, so that what was sent last is not lost with it
 * (net_finish()). conn_close() has to follow.
 */
void conn_finish(Conn *c);

/* The same at once, also for other processes that have a copy of the socket: nobody sends or receives any more. */
void conn_shutdown(Conn *c);

/* Is nothing but the socket behind the connection? */
static inline bool
conn_is_plain(const Conn *c)
{
	return c->kind == &conn_tcp;
}

/*
 * For another process that sends on a copy of the socket: the bytes to put there so that the other side gets `data`.
 * This process sends nothing until they have left, all of them; it may receive. conn_seal() returns how many there are,
 * at most conn_sealed_most(), for which there is room in `out`; 0: the connection is broken. conn_sealed_most():
 * SIZE_MAX when it cannot be done now.
 */
size_t conn_sealed_most(const Conn *c, size_t len);
size_t conn_seal(Conn *c, const void *data, size_t len, uint8_t *out);

/* Of the two functions below: what kinds other than plain TCP do, and the code that a result of a system call means. */
ssize_t conn_recv_other(Conn *c, void *out, size_t len);
ssize_t conn_send_other(Conn *c, const void *data, size_t len);
ssize_t conn_code(Conn *c, ssize_t n);

/*
 * What is there, at most `len` bytes (> 0); waits only while there is nothing. Plain TCP goes past the table here and
 * in conn_send(): a GET takes some 1600 instructions, and the way through the table would add more than 1 %.
 */
static inline ssize_t
conn_recv(Conn *c, void *out, size_t len)
{
	ssize_t n;

	if (!__builtin_expect(conn_is_plain(c), 1))
		return conn_recv_other(c, out, len);
	n = recv(c->fd, out, len, 0);
	return __builtin_expect(n > 0, 1) ? n : conn_code(c, n);
}

/* How much of it was taken: at least one byte, or one of the codes above. The rest cannot reach the other side. */
static inline ssize_t
conn_send(Conn *c, const void *data, size_t len)
{
	ssize_t n;

	if (!__builtin_expect(conn_is_plain(c), 1))
		return conn_send_other(c, data, len);
	n = send(c->fd, data, len, MSG_NOSIGNAL);
	return __builtin_expect(n > 0, 1) ? n : conn_code(c, n);
}

/* The same for bytes in several places. */
ssize_t conn_sendv(Conn *c, const struct iovec *iov, int n);

/* Are there bytes inside that poll() does not know of? */
static inline bool
conn_pending(const Conn *c)
{
	return c->kind->pending != NULL && c->kind->pending(c);
}

/* All of it without waiting. False: it did not go at once; then the connection is of no more use. */
bool conn_send_now(Conn *c, const void *data, size_t len);
/* On a connection that rests: has the other side ended it, or sent something that nobody asked for? */
bool conn_stale(Conn *c);
/*
 * Wait until a call for one of `want` (CONN_READ | CONN_WRITE) is worth a try, and tell which: it may still return
 * CONN_AGAIN. 0: until_ns (monotonic) has passed, or a signal came. -1: cannot wait, see errno.
 */
int conn_wait(const Conn *c, int want, uint64_t until_ns);
/* No more is received: conn_recv() returns CONN_END after what has come. For signal handlers, too. */
void conn_stop_reading(Conn *c);
/* After CONN_BROKEN: status_fail() with ": " and the reason. */
Status conn_failed(const Conn *c, Status code, const char *fmt, ...) KV_PRINTF(3, 4);

/* What the socket must be ready for so that one of `want` can go on; and which of them can, when it is `ready`. */
static inline int
conn_needs(const Conn *c, int want)
{
	return ((want & CONN_READ) != 0 ? c->recv_needs : 0) | ((want & CONN_WRITE) != 0 ? c->send_needs : 0);
}

static inline int
conn_can(const Conn *c, int want, int ready)
{
	return want &
		   (((c->recv_needs & ready) != 0 ? CONN_READ : 0) | ((c->send_needs & ready) != 0 ? CONN_WRITE : 0));
}

#endif
