/*
 * tls_conn.c - TLS as a kind of connection: bytes in and out. The handshake is in tls_handshake.c.
 *
 * OpenSSL never sees the socket. It reads received bytes from the buffer `in`, and writes encrypted ones to `out`;
 * this file does the system calls. There are three reasons. A server that stops shuts down the reading side of its
 * sockets, which OpenSSL would take for a fatal error, so the answers that are still due would be lost. Several TLS
 * records can leave in one send(). And data is encrypted once, however often a full socket makes the caller repeat it.
 *
 * Invariants:
 *  1. While `in` holds anything, OpenSSL has no part of a record: the next one begins at in_at. (It takes all that is
 *     there before it asks for more.)
 *  2. The first `owed` bytes of the next send are encrypted already. They count as sent when `out` is empty.
 */
#include "port/tls.h"

#ifdef WITH_OPENSSL

#include <errno.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/integer.h"
#include "common/kv_assert.h"
#include "port/clock.h"
#include "port/net.h"
#include "tls_internal.h"

#define IN_BYTES                                                                                             \
	65536 /* The most bytes of one recv(). Pages of the buffer that are never used cost nothing. */
/* The most bytes that are encrypted at once, so that they are still in the CPU's cache when they are sent. */
#define CHUNK_BYTES 65536
#define KEEP_BYTES 131072 /* A buffer that has grown beyond this size is freed when it is empty. */
#define RECORD_HEAD 5
#define RECORD_BYTES 16384 /* The most bytes of data in one TLS record. */
#define RECORD_MORE 64     /* The most bytes that a TLS record adds to its data. */

/* ---- OpenSSL's side of the buffers */

static int
take_received(BIO *bio, char *to, int len)
{
	Tls *t = BIO_get_data(bio);
	size_t n = t->in.len - t->in_at;

	BIO_clear_retry_flags(bio);
	if (n == 0) {
		BIO_set_retry_read(bio);
		return -1;
	}
	n = n < (size_t) len ? n : (size_t) len;
	memcpy(to, t->in.data + t->in_at, n);
	t->in_at += n;
	return (int) n;
}

static int
put_to_send(BIO *bio, const char *from, int len)
{
	Tls *t = BIO_get_data(bio);

	BIO_clear_retry_flags(bio);
	return buf_append(&t->out, from, (size_t) len) == ST_OK ? len : -1;
}

static long
control(BIO *bio, int command, long number, void *p)
{
	(void) bio;
	(void) number;
	(void) p;
	/* No other BIO command applies here. */
	return command == BIO_CTRL_FLUSH;
}

static int
begin(BIO *bio)
{
	BIO_set_init(bio, 1);
	return 1;
}

/*
 * Returns the BIO method that connects OpenSSL to Tls.in and Tls.out. It is made once, and a thread that loses the race
 * frees its own.
 */
static BIO_METHOD *
buffers(void)
{
	static _Atomic(BIO_METHOD *) made;
	BIO_METHOD *m = made, *before = NULL;

	if (m != NULL)
		return m;
	m = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "kvd connection");
	if (m == NULL)
		return NULL;
	BIO_meth_set_read(m, take_received);
	BIO_meth_set_write(m, put_to_send);
	BIO_meth_set_ctrl(m, control);
	BIO_meth_set_create(m, begin);
	if (atomic_compare_exchange_strong(&made, &before, m))
		return m;
	BIO_meth_free(m);
	return before;
}

/* ---- creation and freeing */

void
tls_free(Tls *t)
{
	SSL_free(t->ssl);
	buf_free(&t->in);
	buf_free(&t->out);
	free(t);
}

Tls *
tls_new(const TlsContext *context, Slice came)
{
	Tls *t = calloc(1, sizeof *t);
	BIO *bio;

	if (t == NULL)
		return NULL;
	t->patient = true;
	t->failure_hint = context->failure_hint;
	t->prove = context->prove;
	t->ssl = SSL_new(context->ctx);
	bio = t->ssl != NULL && buffers() != NULL ? BIO_new(buffers()) : NULL;
	if (bio == NULL || buf_append_slice(&t->in, came) != ST_OK) {
		BIO_free(bio);
		tls_free(t);
		return NULL;
	}
	BIO_set_data(bio, t);
	SSL_set_bio(t->ssl, bio, bio);
	SSL_set_app_data(t->ssl, t);
	return t;
}

/* ---- what went wrong */

void
tls_record_failure(SSL *ssl, const char *fmt, ...)
{
	Tls *t = SSL_get_app_data(ssl);
	va_list args;

	if (t == NULL || t->why[0] != '\0')
		/* The first reason is kept. */
		return;
	va_start(args, fmt);
	vsnprintf(t->why, sizeof t->why, fmt, args);
	va_end(args);
}

/* Returns a clause that explains an error of OpenSSL to an operator, or "" if OpenSSL's own text has to suffice. */
static const char *
meaning(const Tls *t, unsigned long error)
{
	static const struct {
		int reason;
		const char *at_server, *at_client;
	} meanings[] = {
		{ SSL_R_UNSUPPORTED_PROTOCOL,
		  ": the client speaks an older version of TLS than tls_min_version allows",
		  ": the server does not speak TLS 1.3" },
		{ SSL_R_TLSV1_ALERT_PROTOCOL_VERSION, "", ": the server does not speak TLS 1.3" },
		{ SSL_R_TLSV1_ALERT_UNKNOWN_CA,
		  ": the client does not trust the CA of tls_cert_file, or that file lacks its chain",
		  ": the server's tls_ca_file does not have the CA of this client's certificate" },
	};

	for (size_t i = 0; i < sizeof meanings / sizeof *meanings; i++)
		if (ERR_GET_LIB(error) == ERR_LIB_SSL && ERR_GET_REASON(error) == meanings[i].reason)
			return t->client ? meanings[i].at_client : meanings[i].at_server;
	return "";
}

ssize_t
tls_broken(Conn *c)
{
	Tls *t = c->own;
	const char *reason = ERR_reason_error_string(ERR_peek_error());

	if (!t->ready && t->failure_hint != NULL)
		tls_record_failure(t->ssl, "%s", t->failure_hint);
	tls_record_failure(t->ssl, "TLS: %s%s", reason != NULL ? reason : "the connection cannot go on",
					   meaning(t, ERR_peek_error()));
	ERR_clear_error();
	c->why = t->why;
	errno = EPROTO;
	return -1;
}

/* ---- the socket */

static void
give_back(Buf *b, size_t *at)
{
	*at = 0;
	if (b->cap > KEEP_BYTES)
		buf_free(b);
	else
		buf_clear(b);
}

ssize_t
tls_flush(Conn *c, int how)
{
	Tls *t = c->own;

	while (t->out_at < t->out.len) {
		ssize_t n = send(c->fd, t->out.data + t->out_at, t->out.len - t->out_at, how);

		if (n < 0)
			return -1;
		t->out_at += (size_t) n;
	}
	if (t->out.len > 0)
		give_back(&t->out, &t->out_at);
	return 1;
}

ssize_t
tls_fill(Conn *c)
{
	Tls *t = c->own;
	ssize_t n;

	KV_DEBUG_ASSERT(t->in_at == t->in.len);
	buf_clear(&t->in);
	t->in_at = 0;
	if (t->in.cap < IN_BYTES && buf_reserve(&t->in, IN_BYTES) != ST_OK) {
		errno = ENOMEM;
		return -1;
	}
	n = recv(c->fd, t->in.data, IN_BYTES, tls_flags(t) & ~MSG_NOSIGNAL);
	if (n > 0)
		t->in.len = (size_t) n;
	return n;
}

ssize_t
tls_waits(Conn *c, int needs, bool receiving)
{
	if (errno == EAGAIN || errno == EWOULDBLOCK)
		*(receiving ? &c->recv_needs : &c->send_needs) = (uint8_t) needs;
	return -1;
}

/* ---- data */

/*
 * Clears OpenSSL's error queue, whose old entries would be taken for the next call's. It checks first, because clearing
 * takes time.
 */
static inline void
forget_errors(void)
{
	if (ERR_peek_error() != 0)
		ERR_clear_error();
}

/*
 * Returns whether there is input, or its end, that the caller has not been given yet. It may be less than a whole
 * record.
 */
static bool
holds(const Tls *t)
{
	return t->in_at < t->in.len || SSL_pending(t->ssl) > 0 || t->ended;
}

/*
 * Decrypts up to `len` bytes of the complete records that have arrived. It takes several, so that requests which came
 * together stay together. Returns the number of bytes, or 0 if there are none yet. Returns -1 after a failure, or at
 * the peer's close_notify, which sets *end.
 */
static ssize_t
decrypt(Tls *t, uint8_t *out, size_t len, bool *end)
{
	size_t got = 0;

	while (got < len && holds(t)) {
		size_t n = 0;

		forget_errors();
		if (SSL_read_ex(t->ssl, out + got, len - got, &n) == 1) {
			got += n;
			continue;
		}
		t->ended |= SSL_get_error(t->ssl, 0) != SSL_ERROR_WANT_READ;
		if (got > 0 || !t->ended)
			/* If this was a failure, the next call meets it again. */
			break;
		*end = SSL_get_error(t->ssl, 0) == SSL_ERROR_ZERO_RETURN;
		return -1;
	}
	return (ssize_t) got;
}

static bool tls_pending(const Conn *c);

/*
 * Implements conn_recv() for TLS. An end of input without close_notify counts as a normal end, as with plain TCP,
 * because requests and answers carry their own length. A client can send records without data for ever, such as key
 * updates, so a server then returns EINTR.
 */
static ssize_t
tls_recv(Conn *c, void *out, size_t len)
{
	Tls *t = c->own;
	ssize_t n = t->ready ? 1 : tls_shake(c, true);
	bool end = false, had_record = tls_pending(c);
	size_t filled = 0;

	while (n == 1) {
		ssize_t got = decrypt(t, out, len, &end);

		/* This sends the answer to a key update. Bytes that do not leave now go with the next send. */
		if (t->out_at < t->out.len && t->owed == 0 && !t->sealed)
			(void) tls_flush(c, MSG_NOSIGNAL | MSG_DONTWAIT);
		if (got < 0)
			return end ? 0 : tls_broken(c);
		if (got > 0)
			return got;
		if (!t->client && (had_record || filled > RECORD_BYTES + RECORD_MORE)) {
			errno = EINTR;
			return -1;
		}
		n = tls_fill(c);
		if (n < 0)
			return tls_waits(c, CONN_READ, true);
		filled += (size_t) n;
		n = n > 0;
	}
	return n;
}

static bool
encrypt_piece(Tls *t, const void *data, size_t len)
{
	size_t n = 0;

	if (len == 0)
		return true;
	forget_errors();
	if (SSL_write_ex(t->ssl, data, len, &n) != 1)
		return false;
	t->owed += n;
	return true;
}

/*
 * Copies the first pieces to `record` as long as they fit whole, and returns their number. Each record costs both ends
 * more than copying that much, and a message between nodes is often a short head and a few log records.
 */
static int
join_pieces(const struct iovec *iov, int count, uint8_t record[RECORD_BYTES], size_t *len)
{
	int i = 0;

	for (*len = 0; i < count && iov[i].iov_len <= RECORD_BYTES - *len; *len += iov[i++].iov_len)
		if (iov[i].iov_len > 0)
			memcpy(record + *len, iov[i].iov_base, iov[i].iov_len);
	return i;
}

/*
 * Encrypts up to CHUNK_BYTES of the caller's data into t->out, and counts them in t->owed. Returns false if OpenSSL
 * fails.
 */
static bool
encrypt(Tls *t, const struct iovec *iov, int count)
{
	int i = 0;

	if (count > 1) {
		uint8_t record[RECORD_BYTES];
		size_t len;

		i = join_pieces(iov, count, record, &len);
		if (!encrypt_piece(t, record, len))
			return false;
	}
	for (; i < count && t->owed < CHUNK_BYTES; i++)
		if (!encrypt_piece(t, iov[i].iov_base, min_u64(iov[i].iov_len, CHUNK_BYTES - t->owed)))
			return false;
	return true;
}

static ssize_t
tls_sendv(Conn *c, const struct iovec *iov, int count)
{
	Tls *t = c->own;
	ssize_t n = t->ready ? 1 : tls_shake(c, false);

	if (n != 1)
		return n;
	t->sealed = false;
	if (t->owed == 0 && !encrypt(t, iov, count))
		return tls_broken(c);
	if (tls_flush(c, tls_flags(t)) != 1)
		return tls_waits(c, CONN_WRITE, false);
	n = (ssize_t) t->owed;
	t->owed = 0;
	return n;
}

static ssize_t
tls_send(Conn *c, const void *data, size_t len)
{
	struct iovec iov = { (void *) (uintptr_t) data, len };

	return tls_sendv(c, &iov, 1);
}

static size_t
tls_sealed_most(const Conn *c, size_t len)
{
	const Tls *t = c->own;

	if (!t->ready || t->owed > 0)
		return SIZE_MAX;
	return t->out.len - t->out_at + len + (len / RECORD_BYTES + 1) * RECORD_MORE;
}

/*
 * Implements conn_seal(). The result begins with any unsent bytes, such as the answer to a key update, because TLS
 * records must stay in order.
 */
static size_t
tls_seal(Conn *c, const void *data, size_t len, uint8_t *out)
{
	Tls *t = c->own;
	size_t n = 0;

	forget_errors();
	if (SSL_write_ex(t->ssl, data, len, &n) != 1)
		return 0;
	n = t->out.len - t->out_at;
	memcpy(out, t->out.data + t->out_at, n);
	give_back(&t->out, &t->out_at);
	t->sealed = true;
	return n;
}

static bool
tls_pending(const Conn *c)
{
	const Tls *t = c->own;
	const uint8_t *record = t->in.data + t->in_at;
	size_t left = t->in.len - t->in_at;

	if (!t->ready)
		return false;
	return t->ended || SSL_pending(t->ssl) > 0 ||
		   (left >= RECORD_HEAD && left >= RECORD_HEAD + ((size_t) record[3] << 8 | record[4]));
}

/*
 * Implements conn_stale(). Records without data do not make a connection stale, because some servers send session
 * tickets late.
 */
static bool
tls_stale(Conn *c)
{
	Tls *t = c->own;
	bool was_patient = t->patient;
	ssize_t got = 1;

	if (!t->ready)
		return conn_tcp.stale(c);
	t->patient = false;
	while (got > 0) {
		uint8_t byte;
		size_t n;

		ERR_clear_error();
		if (SSL_peek_ex(t->ssl, &byte, 1, &n) == 1 || SSL_get_error(t->ssl, 0) != SSL_ERROR_WANT_READ)
			break;
		got = tls_fill(c);
	}
	t->patient = was_patient;
	return got >= 0 || (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR);
}

/* Sends close_notify if that is possible without waiting. OpenSSL sends it only once, however often this is called. */
static void
tls_goodbye(Conn *c)
{
	Tls *t = c->own;

	if (!t->ready || t->owed > 0)
		return;
	t->sealed = false;
	ERR_clear_error();
	(void) SSL_shutdown(t->ssl);
	/* If the goodbye cannot be sent at once, it is not needed. */
	(void) tls_flush(c, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static void
tls_close(Conn *c)
{
	Tls *t = c->own;

	tls_goodbye(c);
	ERR_clear_error();
	tls_free(t);
}

const ConnKind conn_tls = { .recv = tls_recv,
							.send = tls_send,
							.sendv = tls_sendv,
							.pending = tls_pending,
							.sealed_most = tls_sealed_most,
							.seal = tls_seal,
							.stale = tls_stale,
							.goodbye = tls_goodbye,
							.close = tls_close };

void
tls_omit_goodbye(Conn *c)
{
	if (c->kind == &conn_tls)
		SSL_set_quiet_shutdown(((Tls *) c->own)->ssl, 1);
}

void
tls_rest(Conn *c)
{
	Tls *t = c->own;

	if (c->kind != &conn_tls)
		return;
	if (t->in_at == t->in.len) {
		buf_free(&t->in);
		t->in_at = 0;
	}
	if (t->out.len == 0)
		buf_free(&t->out);
}

#else

void
tls_omit_goodbye(Conn *c)
{
	(void) c;
}

void
tls_rest(Conn *c)
{
	(void) c;
}

#endif
