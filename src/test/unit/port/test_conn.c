/* test_conn.c - connections: the plain kind, and what users can rely on whatever the kind is. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "../../lib/fake_conn.h"
#include "../../lib/place.h"
#include "common/config.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/secret.h"
#include "port/tls.h"

#ifdef WITH_OPENSSL
#include <openssl/ssl.h>
#endif

#define MINUTE_NS UINT64_C(60000000000)

static Conn a, b;      /* the two ends */
static bool encrypted; /* as between nodes, which needs no certificates */

/* Neither end waits for the other: they take turns until both are done. */
static void
shake_hands(void)
{
	Status one = ST_TIMEOUT, other = ST_TIMEOUT;

	assert_int_equal(tls_connect(&a, tls_node_client(), "localhost"), ST_OK);
	assert_int_equal(tls_accept(&b, tls_node_server(), slice_of(NULL, 0)), ST_OK);
	while (one == ST_TIMEOUT || other == ST_TIMEOUT) {
		one = tls_handshake(&a, 0);
		other = tls_handshake(&b, 0);
	}
	assert_int_equal(one, ST_OK);
	assert_int_equal(other, ST_OK);
}

static void
make_pair(bool waits)
{
	int fd[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fd), 0);
	for (int i = 0; i < 2; i++)
		assert_int_equal(fcntl(fd[i], F_SETFL, waits && !encrypted ? 0 : O_NONBLOCK), 0);
	conn_open(&a, fd[0]);
	conn_open(&b, fd[1]);
	if (encrypted)
		shake_hands();
	for (int i = 0; i < 2; i++)
		assert_int_equal(fcntl(fd[i], F_SETFL, waits ? 0 : O_NONBLOCK), 0);
}

static int
close_pair(void **state)
{
	(void) state;
	conn_close(&a);
	conn_close(&b);
	conn_close(&b); /* again: nothing happens */
	assert_int_equal(b.fd, -1);
	return 0;
}

static uint8_t
byte_at(size_t i)
{
	return (uint8_t) (i * 7 + i / 251);
}

/* Move `total` bytes from a to b; they wait as their users do. */
static void
stream(size_t total, bool gather)
{
	uint8_t out[5000], in[3000];
	size_t sent = 0, got = 0;

	while (got < total) {
		NetPoll p[2] = { { .fd = a.fd, .conn = &a, .write = sent < total },
						 { .fd = b.fd, .conn = &b, .read = true } };
		uint64_t begun_ns = clock_mono_ns();

		net_poll(p, 2, begun_ns + MINUTE_NS);
		assert_true(clock_mono_ns() - begun_ns < MINUTE_NS);
		if (p[0].writable) {
			size_t len = total - sent < sizeof out ? total - sent : sizeof out;
			struct iovec iov[2] = { { out, len / 3 }, { out + len / 3, len - len / 3 } };
			ssize_t n;

			for (size_t i = 0; i < len; i++)
				out[i] = byte_at(sent + i);
			n = gather ? conn_sendv(&a, iov, 2) : conn_send(&a, out, len);
			assert_true(n > 0 || n == CONN_AGAIN);
			sent += n > 0 ? (size_t) n : 0;
		}
		if (p[1].readable) {
			ssize_t n = conn_recv(&b, in, sizeof in);

			assert_true(n > 0 || n == CONN_AGAIN);
			for (ssize_t i = 0; i < n; i++)
				assert_int_equal(in[i], byte_at(got++));
		}
	}
	assert_int_equal(sent, total);
}

static void
test_stream(void **state)
{
	(void) state;
	make_pair(false);
	stream(500000, false);
	stream(500000, true);
	assert_false(conn_pending(&b));
	assert_false(conn_stale(&b));
	assert_int_equal(conn_is_plain(&a), !fake_conn_on && !encrypted);
}

/* Bytes that poll() does not know of are found by both ways to wait, at once. */
static void
test_inside(void **state)
{
	uint8_t byte;
	NetPoll p;

	(void) state;
	fake_conn_on = true;
	make_pair(false);
	stream(10, false);
	while (conn_send(&a, "many bytes that travel together", 31) < 2)
		;
	while (!conn_pending(&b))
		(void) conn_recv(&b, &byte, 1);
	assert_true(conn_stale(&b));
	p = (NetPoll){ .fd = b.fd, .read = true };
	net_poll(&p, 1, 0);
	assert_false(p.readable); /* the socket has nothing */
	p = (NetPoll){ .fd = b.fd, .conn = &b, .read = true };
	net_poll(&p, 1, clock_mono_ns() + 1000 * MINUTE_NS);
	assert_true(p.readable);
	assert_int_equal(conn_wait(&b, CONN_READ, clock_mono_ns() + 1000 * MINUTE_NS), CONN_READ);
	assert_int_equal(conn_wait(&b, CONN_READ | CONN_WRITE, UINT64_MAX), CONN_READ | CONN_WRITE);
	fake_conn_on = false;
}

/* Sending can have to wait for the other side, and receiving for room in the socket. */
static void
test_needs(void **state)
{
	char c;

	(void) state;
	fake_conn_on = true;
	make_pair(false);
	assert_int_equal(conn_send(&a, "x", 1), CONN_AGAIN); /* the other side has not greeted */
	assert_int_equal(conn_wait(&a, CONN_WRITE, clock_mono_ns() + 1000000), 0);
	assert_int_equal(conn_recv(&b, &c, 1), CONN_AGAIN);
	assert_int_equal(conn_wait(&a, CONN_WRITE, UINT64_MAX), CONN_WRITE);
	b.recv_needs = CONN_WRITE;
	assert_int_equal(conn_wait(&b, CONN_READ, UINT64_MAX), CONN_READ);
	fake_conn_on = false;
}

static void *
far_end(void *arg)
{
	uint8_t buffer[1000];
	ssize_t n;

	while ((n = conn_recv(&b, buffer, sizeof buffer)) > 0)
		if (!conn_send_now(&b, buffer, (size_t) n))
			return arg;
	return n == CONN_END ? NULL : arg;
}

/* On sockets that wait, as a backend has them. */
static void
test_waiting(void **state)
{
	pthread_t thread;
	void *failed;
	uint8_t back[3000];

	(void) state;
	make_pair(true);
	assert_int_equal(pthread_create(&thread, NULL, far_end, &b), 0);
	for (size_t round = 0; round < 50; round++) {
		uint8_t out[3000];

		for (size_t i = 0; i < sizeof out; i++)
			out[i] = byte_at(round + i);
		assert_true(conn_send_now(&a, out, sizeof out));
		for (size_t got = 0; got < sizeof back;) {
			ssize_t n = conn_recv(&a, back + got, sizeof back - got);

			assert_true(n > 0);
			got += (size_t) n;
		}
		assert_memory_equal(out, back, sizeof out);
	}
	assert_int_equal(shutdown(a.fd, SHUT_WR), 0);
	assert_int_equal(pthread_join(thread, &failed), 0);
	assert_null(failed);
}

static void
on_alarm(int signo)
{
	(void) signo;
}

static void
test_timeout_and_signal(void **state)
{
	struct sigaction action = { .sa_handler = on_alarm };
	struct itimerval soon = { .it_value = { 0, 20000 }, .it_interval = { 0, 20000 } }, off = { 0 };
	char c;

	(void) state;
	make_pair(true);
	net_set_timeouts(a.fd, 10, 10);
	assert_int_equal(conn_recv(&a, &c, 1), CONN_AGAIN);
	net_set_timeouts(a.fd, 0, 0);
	assert_int_equal(sigaction(SIGALRM, &action, NULL), 0);
	assert_int_equal(setitimer(ITIMER_REAL, &soon, NULL), 0);
	assert_int_equal(conn_recv(&a, &c, 1), CONN_SIGNAL);
	assert_int_equal(conn_wait(&a, CONN_READ, clock_mono_ns() + 1000 * MINUTE_NS), 0);
	assert_int_equal(setitimer(ITIMER_REAL, &off, NULL), 0);
}

/* The other side leaves: what it sent counts, then comes the end; sending fails with a text and without a signal. */
static void
test_end(void **state)
{
	char c;
	ssize_t n;

	(void) state;
	make_pair(false);
	assert_false(conn_stale(&a));
	assert_true(conn_send_now(&b, "x", 1));
	assert_true(conn_stale(&a));
	conn_close(&b);
	assert_int_equal(conn_wait(&a, CONN_READ, UINT64_MAX), CONN_READ);
	assert_int_equal(conn_recv(&a, &c, 1), 1);
	assert_int_equal(conn_recv(&a, &c, 1), CONN_END);
	assert_true(conn_stale(&a));
	while ((n = conn_send(&a, "x", 1)) > 0)
		;
	assert_int_equal(n, CONN_BROKEN);
	assert_int_equal(conn_sendv(&a, &(struct iovec){ &c, 1 }, 1), CONN_BROKEN);
	assert_false(conn_send_now(&a, "x", 1));
	errno = 0;
	assert_int_equal(conn_failed(&a, ST_CLOSED, "cannot send %s", "it"), ST_CLOSED);
	assert_string_equal(status_detail(), "cannot send it: Broken pipe");
	a.why = "the certificate has expired";
	assert_int_equal(conn_failed(&a, ST_CLOSED, "cannot send"), ST_CLOSED);
	assert_string_equal(status_detail(), "cannot send: the certificate has expired");
}

/* What has come is still received, and answers can be sent. */
static void
test_stop_reading(void **state)
{
	char c;

	(void) state;
	make_pair(true);
	assert_true(conn_send_now(&b, "x", 1));
	conn_stop_reading(&a);
	assert_int_equal(conn_recv(&a, &c, 1), 1);
	assert_int_equal(conn_recv(&a, &c, 1), CONN_END);
	assert_true(conn_send_now(&a, "y", 1));
	assert_int_equal(conn_recv(&b, &c, 1), 1);
	assert_int_equal(c, 'y');
}

static void
test_full(void **state)
{
	static char much[1 << 20];

	(void) state;
	make_pair(false);
	assert_false(conn_send_now(&a, much, sizeof much));
	assert_int_equal(conn_send(&a, much, sizeof much), CONN_AGAIN);
	assert_int_equal(conn_wait(&a, CONN_WRITE, clock_mono_ns() + 1000000), 0);
}

static void
know_a_secret(void)
{
	(void) place_enter();
	assert_int_equal(secret_make_file("secret"), ST_OK);
	assert_int_equal(config_assign("peer_secret_file", "secret", &config), ST_OK);
	assert_int_equal(secret_load(), ST_OK);
	assert_int_equal(place_leave_full(), 0);
}

/* As much as goes, then all of it is read, and again: what a full socket has refused comes once. */
static void
test_turns(void **state)
{
	static uint8_t much[3 << 20], in[70000];
	size_t sent = 0, got = 0;
	unsigned full = 0;

	(void) state;
	make_pair(false);
	for (size_t i = 0; i < sizeof much; i++)
		much[i] = byte_at(i);
	while (got < sizeof much) {
		ssize_t n = 1;

		while (sent < sizeof much && (n = conn_send(&a, much + sent, sizeof much - sent)) > 0)
			sent += (size_t) n;
		assert_true(n > 0 || n == CONN_AGAIN);
		full += n == CONN_AGAIN;
		while ((n = conn_recv(&b, in, sizeof in)) > 0) {
			assert_memory_equal(in, much + got, (size_t) n);
			got += (size_t) n;
		}
		assert_int_equal(n, CONN_AGAIN);
	}
	assert_true(full > 0);
}

/* Short pieces share one TLS record, and pieces of any sizes arrive in their order. */
static void
test_pieces(void **state)
{
	static const size_t sizes[][3] = {
		{ 40, 900, 40 }, { 40, 16344, 1 }, { 16385, 0, 5 }, { 40, 70000, 40 }
	};
	static uint8_t out[80000], in[sizeof out];

	(void) state;
	make_pair(false);
	for (size_t i = 0; i < sizeof out; i++)
		out[i] = byte_at(i);
	for (size_t k = 0; k < sizeof sizes / sizeof *sizes; k++) {
		const size_t *len = sizes[k];
		struct iovec iov[] = { { out, len[0] }, { out + len[0], len[1] }, { out + len[0] + len[1], len[2] } };
		ssize_t sent = conn_sendv(&a, iov, 3), got = 0;

		assert_in_range(sent, 1, len[0] + len[1] + len[2]);
		/* A record of TLS 1.3 adds 22 bytes. */
		if (k == 0)
			assert_int_equal(recv(b.fd, in, sizeof in, MSG_PEEK), sent + (encrypted ? 22 : 0));
		for (ssize_t n; (n = conn_recv(&b, in + got, sizeof in - (size_t) got)) > 0;)
			got += n;
		assert_int_equal(got, sent);
		assert_memory_equal(in, out, (size_t) sent);
	}
}

/* From now on b uses another key, and asks the same of a: which then has something to send that nobody gave it. */
static void
ask_for_new_keys(void)
{
#ifdef WITH_OPENSSL
	if (encrypted)
		assert_int_equal(SSL_key_update(*(SSL **) b.own, SSL_KEY_UPDATE_REQUESTED), 1);
#endif
}

/* Another process sends what this one gives it. Meanwhile this one may receive, and sends nothing by itself. */
static void
test_sealed(void **state)
{
	uint8_t sealed[512], in[16];
	size_t most, n, got = 0;

	(void) state;
	make_pair(false);
	for (int i = 0; i < 3; i++, got = 0) {
		most = conn_sealed_most(&a, 5);
		assert_true(most <= sizeof sealed);
		n = conn_seal(&a, "first", 5, sealed);
		assert_true(n >= 5 && n <= most);
		ask_for_new_keys();
		assert_int_equal(conn_send(&b, "x", 1), 1);
		assert_int_equal(conn_recv(&a, in, sizeof in), 1);
		assert_int_equal(conn_recv(&b, in, sizeof in), CONN_AGAIN);
		assert_int_equal(send(a.fd, sealed, n, 0), n);
		if (i < 2) /* the last time what is due goes with what is sealed next */
			assert_int_equal(conn_send(&a, "second", 6), 6);
		while (got < (i < 2 ? 11U : 5U)) {
			ssize_t more = conn_recv(&b, in + got, sizeof in - got);

			assert_true(more > 0);
			got += (size_t) more;
		}
		assert_memory_equal(in, "firstsecond", got);
	}
	n = conn_seal(&a, "third", 5, sealed);
	assert_int_equal(send(a.fd, sealed, n, 0), n);
	assert_int_equal(conn_recv(&b, in, sizeof in), 5);
	assert_memory_equal(in, "third", 5);
}

/* Records without data cannot keep a server from its other clients. */
static void
test_many_new_keys(void **state)
{
	(void) state;
	make_pair(false);
#ifdef WITH_OPENSSL
	if (encrypted) {
		uint8_t byte = 0;
		int breaks = 0;

		for (int i = 0; i < 3000; i++) {
			assert_int_equal(SSL_key_update(*(SSL **) a.own, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
			assert_int_equal(SSL_do_handshake(*(SSL **) a.own), 1);
		}
		for (bool sent = false; byte != 'x';) {
			ssize_t n;

			sent = sent || conn_send(&a, "x", 1) == 1;
			n = conn_recv(&b, &byte, 1);
			assert_true(n == 1 || n == CONN_SIGNAL || (n == CONN_AGAIN && !sent));
			breaks += n != 1;
		}
		assert_true(breaks > 0);
	}
#endif
}

int
main(void)
{
	const struct CMUnitTest both[] = {
		cmocka_unit_test_teardown(test_stream, close_pair),
		cmocka_unit_test_teardown(test_waiting, close_pair),
	};
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_teardown(test_timeout_and_signal, close_pair),
		cmocka_unit_test_teardown(test_end, close_pair),
		cmocka_unit_test_teardown(test_stop_reading, close_pair),
		cmocka_unit_test_teardown(test_full, close_pair),
		cmocka_unit_test_teardown(test_turns, close_pair),
		cmocka_unit_test_teardown(test_pieces, close_pair),
		cmocka_unit_test_teardown(test_sealed, close_pair),
		cmocka_unit_test_teardown(test_many_new_keys, close_pair),
	};
	const struct CMUnitTest fake[] = {
		cmocka_unit_test_teardown(test_inside, close_pair),
		cmocka_unit_test_teardown(test_needs, close_pair),
	};
	int failed = 0;

	config_init();
	for (int i = 0; i < 1 + tls_built(); i++, encrypted = tls_built()) {
		if (i > 0)
			know_a_secret();
		failed += cmocka_run_group_tests(both, NULL, NULL) + cmocka_run_group_tests(tests, NULL, NULL);
	}
	encrypted = false;
	failed += cmocka_run_group_tests(fake, NULL, NULL);
	fake_conn_on = true;
	failed += cmocka_run_group_tests_name("both, on the fake kind", both, NULL, NULL);
	if (fake_conn_handshakes == 0 || fake_conn_again == 0 || fake_conn_inside == 0)
		failed++;
	return failed;
}
