/*
 * conn.h - a connection: a stream of bytes to and from another process. The server and the client library send and
 * receive their protocols through it, so that a connection can be encrypted without its users knowing.
 *
 * Each kind of connection has a table of functions, ConnKind: one for plain TCP (conn_tcp), one for TLS (port/tls.h),
 * and one for TLS that ends in another process (port/tunnel.h).
 *
 * For users of a connection:
 *  1. The socket decides whether a call waits (O_NONBLOCK), and for how long (net_set_timeouts()).
 *  2. Wait with conn_wait(), or with net_poll() and NetPoll.conn, never for the socket alone: bytes may be inside the
 *     connection already, and receiving may have to wait until the socket can be written to.
 *  3. After CONN_AGAIN the next send begins with the same bytes. There may be more of them, at another address.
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

/* The codes that conn_recv() and conn_send() return instead of a number of bytes. */
enum {
	/* The other side has closed its sending direction, and all its bytes were received. */
	CONN_END = 0,
	/* The call would block. On a blocking socket, this means that its timeout has passed. */
	CONN_AGAIN = -1,
	/* A signal has interrupted the wait. */
	CONN_SIGNAL = -2,
	/* The connection has failed, and conn_failed() reports why. */
	CONN_BROKEN = -3
};

/* The bits for the directions that a caller can wait for on a connection. */
enum { CONN_READ = 1, CONN_WRITE = 2 };

typedef struct ConnKind ConnKind;

typedef struct Conn {
	const ConnKind *kind;
	/* The socket, or -1 if the connection is closed. */
	int fd;
	/*
	 * What the socket must be ready for, CONN_READ or CONN_WRITE, before a receive or a send that returned CONN_AGAIN
	 * can continue.
	 */
	uint8_t recv_needs, send_needs;
	/* The errno of the failure, after a call has returned CONN_BROKEN. */
	int error;
	/* A description of the failure if errno does not explain it, and otherwise NULL. */
	const char *why;
	/* The private state of this kind of connection, such as that of TLS. */
	void *own;
} Conn;

/*
 * The functions of one kind of connection. recv, send and sendv return what recv(2) and send(2) do on a stream, or -1
 * with errno, and raise no SIGPIPE. With EAGAIN they set Conn.recv_needs or send_needs. They set Conn.why if errno
 * alone does not explain a failure.
 *
 * A call that completes a handshake resets both needs, because the other direction may have waited for it, too. After
 * that, receiving must work while the socket has no room for sending, because the peer may not read until its own bytes
 * are taken.
 */
struct ConnKind {
	/* `recv` and `send` are NULL in conn_tcp, for which conn_recv() and conn_send() make the system call directly. */
	ssize_t (*recv)(Conn *c, void *out, size_t len);
	ssize_t (*send)(Conn *c, const void *data, size_t len);
	ssize_t (*sendv)(Conn *c, const struct iovec *iov, int n);
	/* Returns whether received bytes are buffered inside the connection. It is NULL for a kind that buffers none. */
	bool (*pending)(const Conn *c);
	/* These two implement conn_sealed_most() and conn_seal(). They are NULL in conn_tcp. */
	size_t (*sealed_most)(const Conn *c, size_t len);
	size_t (*seal)(Conn *c, const void *data, size_t len, uint8_t *out);
	bool (*stale)(Conn *c);
	/*
	 * Tells the peer that nothing more will be sent, if that needs no wait. It is NULL if shutting the socket down is
	 * enough.
	 */
	void (*goodbye)(Conn *c);
	/* Does what `goodbye` does, and frees Conn.own. The caller then closes the socket. */
	void (*close)(Conn *c);
};

extern const ConnKind conn_tcp;
/* clang-format off */
#define CONN_NONE { .kind = &conn_tcp, .fd = -1, .recv_needs = CONN_READ, .send_needs = CONN_WRITE }
/* clang-format on */

/* Makes `c` a plain connection that owns `fd`, a socket that is connected or being connected. */
void conn_open(Conn *c, int fd);
/* Closes the connection and its socket. It does nothing if the connection is closed already. */
void conn_close(Conn *c);

/*
 * Stops sending, and discards incoming bytes for a moment, so that closing the socket does not lose the bytes that were
 * sent last (net_finish()). conn_close() has to follow.
 */
void conn_finish(Conn *c);

/* Shuts the connection down in both directions at once, also for other processes that have a copy of the socket. */
void conn_shutdown(Conn *c);

/* Returns whether the connection is a plain socket, without TLS or a tunnel. */
static inline bool
conn_is_plain(const Conn *c)
{
	return c->kind == &conn_tcp;
}

/*
 * These two let another process send `data` on a copy of the socket. conn_sealed_most() returns the room that `out`
 * needs, or SIZE_MAX if that is not possible now. conn_seal() writes the bytes for the socket, encrypted if necessary,
 * to `out`. It returns their number, or 0 if the connection is broken. This process may receive, but must not send
 * until all of them have left.
 */
size_t conn_sealed_most(const Conn *c, size_t len);
size_t conn_seal(Conn *c, const void *data, size_t len, uint8_t *out);

/*
 * These are helpers of conn_recv() and conn_send(). The first two serve connections other than plain TCP. conn_code()
 * turns the result of a system call and errno into a byte count or a CONN_ code.
 */
ssize_t conn_recv_other(Conn *c, void *out, size_t len);
ssize_t conn_send_other(Conn *c, const void *data, size_t len);
ssize_t conn_code(Conn *c, ssize_t n);

/*
 * Receives at most `len` bytes (len > 0), and returns their number or a code such as CONN_AGAIN. It waits only while
 * nothing has arrived. Plain TCP bypasses the function table here and in conn_send(), because that would add more than
 * 1 % to the 1600 instructions of a GET.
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

/*
 * Sends some of `data`, and returns how many bytes were taken, at least one, or else a code such as CONN_AGAIN. The
 * bytes after that count have not reached the other side.
 */
static inline ssize_t
conn_send(Conn *c, const void *data, size_t len)
{
	ssize_t n;

	if (!__builtin_expect(conn_is_plain(c), 1))
		return conn_send_other(c, data, len);
	n = send(c->fd, data, len, MSG_NOSIGNAL);
	return __builtin_expect(n > 0, 1) ? n : conn_code(c, n);
}

/* Works like conn_send() for the bytes of `n` buffers. */
ssize_t conn_sendv(Conn *c, const struct iovec *iov, int n);

/* Returns whether the connection has buffered input, which poll() on its socket would not report. */
static inline bool
conn_pending(const Conn *c)
{
	return c->kind->pending != NULL && c->kind->pending(c);
}

/*
 * Sends all of `data` without polling. Returns false if the socket does not take it all, and the connection is then
 * unusable.
 */
bool conn_send_now(Conn *c, const void *data, size_t len);
/* Returns whether the peer of an idle connection has closed it, or has sent bytes that were not requested. */
bool conn_stale(Conn *c);
/*
 * Waits until a direction in `want` (CONN_READ | CONN_WRITE) may be ready, and returns those directions. A call may
 * still return CONN_AGAIN. Returns 0 after a signal or at the monotonic time until_ns, and -1 with errno if it cannot
 * wait.
 */
int conn_wait(const Conn *c, int want, uint64_t until_ns);
/*
 * Shuts down receiving, so that conn_recv() returns CONN_END after the bytes that have arrived. A signal handler may
 * call this.
 */
void conn_stop_reading(Conn *c);
/* Works like status_fail(), and appends ": " and the reason why the connection broke. Call it after CONN_BROKEN. */
Status conn_failed(const Conn *c, Status code, const char *fmt, ...) KV_PRINTF(3, 4);

/*
 * conn_needs() returns what the socket must be ready for so that a direction in `want` can continue. conn_can() returns
 * which of them can continue when the socket is `ready`.
 */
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
