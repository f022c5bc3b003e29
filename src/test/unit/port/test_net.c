/* test_net.c - listening, connecting and accepting on the loopback, and how each fails. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../../lib/own_names.h"
#include "port/clock.h"
#include "port/net.h"

/* ---- errors of accept() and bind() of our own (linked with --wrap) */

int __real_accept4(int fd, struct sockaddr *a, socklen_t *len, int flags);
int __wrap_accept4(int fd, struct sockaddr *a, socklen_t *len, int flags);

int __real_bind(int fd, const struct sockaddr *a, socklen_t len);
int __wrap_bind(int fd, const struct sockaddr *a, socklen_t len);

static int accept_error, bind_error; /* the next call fails with it; 0: it does what it does */

int
__wrap_bind(int fd, const struct sockaddr *a, socklen_t len)
{
	if (bind_error == 0)
		return __real_bind(fd, a, len);
	errno = bind_error;
	bind_error = 0;
	return -1;
}

int
__wrap_accept4(int fd, struct sockaddr *a, socklen_t *len, int flags)
{
	if (accept_error == 0)
		return __real_accept4(fd, a, len, flags);
	errno = accept_error;
	accept_error = 0;
	return -1;
}

static int
listen_any(uint16_t *port)
{
	int fd, n;

	assert_int_equal(net_listen("127.0.0.1", 0, 8, &fd, 1, &n, port), ST_OK);
	assert_int_equal(n, 1);
	assert_true(*port != 0);
	return fd;
}

static void
await_readable(int fd)
{
	struct pollfd p = { .fd = fd, .events = POLLIN };

	assert_int_equal(poll(&p, 1, 10000), 1);
}

static int
accept_one(int listen_fd)
{
	int fd;

	await_readable(listen_fd);
	assert_int_equal(net_accept(listen_fd, &fd), ST_OK);
	assert_true(fd >= 0);
	return fd;
}

static int
int_option(int fd, int level, int option)
{
	int value = -1;
	socklen_t len = sizeof value;

	assert_int_equal(getsockopt(fd, level, option, &value, &len), 0);
	return value;
}

static void
bytes_go_both_ways(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port);
	int client, server;
	char buf[8];

	(void) state;
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &client), ST_OK);
	server = accept_one(listen_fd);
	assert_int_equal(write(client, "ping", 4), 4);
	assert_int_equal(read(server, buf, 4), 4);
	assert_int_equal(write(server, "pong", 4), 4);
	assert_int_equal(read(client, buf, 4), 4);
	assert_memory_equal(buf, "pong", 4);
	close(client);
	close(server);
	close(listen_fd);
}

static void
sockets_are_set_up(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port);
	int client, server;

	(void) state;
	assert_int_equal(net_connect("localhost", port, 5000, &client), ST_OK);
	server = accept_one(listen_fd);
	assert_true((fcntl(listen_fd, F_GETFL) & O_NONBLOCK) != 0);
	assert_true((fcntl(client, F_GETFL) & O_NONBLOCK) == 0);
	assert_true((fcntl(server, F_GETFL) & O_NONBLOCK) == 0);
	assert_true((fcntl(listen_fd, F_GETFD) & FD_CLOEXEC) != 0);
	assert_true((fcntl(client, F_GETFD) & FD_CLOEXEC) != 0);
	assert_true((fcntl(server, F_GETFD) & FD_CLOEXEC) != 0);
	assert_true(int_option(client, IPPROTO_TCP, TCP_NODELAY) != 0);
	assert_true(int_option(server, IPPROTO_TCP, TCP_NODELAY) != 0);
	assert_true(int_option(server, SOL_SOCKET, SO_KEEPALIVE) != 0);
	close(client);
	close(server);
	close(listen_fd);
}

static void
nobody_waits(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port);
	int fd = 0;

	(void) state;
	assert_int_equal(net_accept(listen_fd, &fd), ST_OK);
	assert_int_equal(fd, -1);
	close(listen_fd);
	assert_int_equal(net_accept(listen_fd, &fd), ST_IO_ERROR);
	assert_int_equal(fd, -1);
}

static void
one_of_several_gets_the_connection(void **state)
{
	uint16_t port;
	int fds[NET_LISTENERS_MAX], n, client, fd;
	NetAcceptor a, b;
	bool silent;

	(void) state;
	assert_int_equal(net_listen("localhost", 0, 8, fds, NET_LISTENERS_MAX, &n, &port), ST_OK);
	net_acceptor_init(&a, fds, n);
	net_acceptor_init(&b, fds, n);
	assert_int_equal(net_acceptor_next(&a, 1, &fd, &silent), ST_OK);
	assert_true(fd == -1 && silent);
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &client), ST_OK);
	assert_int_equal(net_acceptor_next(&a, 10000, &fd, &silent), ST_OK);
	assert_true(fd >= 0 && !silent);
	close(fd);
	assert_int_equal(net_acceptor_next(&b, 1, &fd, &silent), ST_OK);
	assert_true(fd == -1 && silent);
	close(client);
	for (int i = 0; i < n; i++)
		close(fds[i]);
}

static void
a_taken_port_is_refused(void **state)
{
	uint16_t port, bound;
	int listen_fd = listen_any(&port);
	char want[160];
	int client, fd, n;

	(void) state;
	assert_int_equal(net_listen("127.0.0.1", port, 8, &fd, 1, &n, &bound), ST_CANNOT_CONNECT);
	assert_int_equal(n, 0);
	snprintf(want, sizeof want,
			 "cannot listen on 127.0.0.1 port %u: Address already in use; "
			 "end the program that listens there, or choose another port",
			 port);
	assert_string_equal(status_detail(), want);
	/* And is free again at once, though a connection that this side closed first still lingers there. */
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &client), ST_OK);
	close(accept_one(listen_fd));
	close(listen_fd);
	close(client);
	assert_int_equal(net_listen("127.0.0.1", port, 8, &fd, 1, &n, &bound), ST_OK);
	assert_int_equal(bound, port);
	close(fd);
}

static void
all_addresses_share_one_port(void **state)
{
	int fds[8], client, n;
	uint16_t port = 0;

	(void) state;
	/* Bound to every address, but only reached through the loopback. */
	assert_int_equal(net_listen("*", 0, 8, fds, 8, &n, &port), ST_OK);
	assert_true(n >= 1);
	assert_true(port != 0);
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &client), ST_OK);
	close(client);
	for (int i = 0; i < n; i++)
		close(fds[i]);
	assert_int_equal(net_listen("*", 0, 8, fds, 1, &n, &port), ST_OK);
	assert_int_equal(n, 1);
	close(fds[0]);
}

static void
connecting_fails_with_a_reason(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port);
	char want[64];
	int fd = 0;

	(void) state;
	close(listen_fd);
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &fd), ST_CANNOT_CONNECT);
	assert_int_equal(fd, -1);
	snprintf(want, sizeof want, "cannot connect to 127.0.0.1 port %u: Connection refused", port);
	assert_string_equal(status_detail(), want);
	assert_int_equal(net_connect("no such host", 1, 60000, &fd), ST_CANNOT_CONNECT);
	assert_non_null(strstr(status_detail(), "cannot resolve \"no such host\": "));
	assert_int_equal(net_listen("no such host", 1, 1, &fd, 1, &(int){ 0 }, &port), ST_CANNOT_CONNECT);
}

static void
a_full_backlog_times_out(void **state)
{
	enum { TRIES = 64 };
	uint16_t port;
	int listen_fd, n, fds[TRIES], made = 0;
	Status s = ST_OK;
	uint64_t start = clock_mono_ns();

	(void) state;
	/* Nobody accepts: once the queue is full the next connection hangs, until its deadline. */
	assert_int_equal(net_listen("127.0.0.1", 0, 1, &listen_fd, 1, &n, &port), ST_OK);
	while (s == ST_OK && made < TRIES)
		s = net_connect("127.0.0.1", port, 200, &fds[made++]);
	assert_int_equal(s, ST_TIMEOUT);
	assert_non_null(strstr(status_detail(), "within 200 ms"));
	assert_int_equal(fds[--made], -1);
	assert_true(clock_mono_ns() - start >= 200 * 1000000);
	while (made > 0)
		close(fds[--made]);
	close(listen_fd);
}

/* Listens at 127.0.0.2 and does not accept: once its queue is full, it swallows what comes. */
typedef struct Swallower {
	int listen_fd, fds[64], n;
} Swallower;

static void
swallow(Swallower *s, uint16_t port)
{
	uint16_t bound;
	Status st = ST_OK;
	int n;

	*s = (Swallower){ .n = 0 };
	assert_int_equal(net_listen("127.0.0.2", port, 1, &s->listen_fd, 1, &n, &bound), ST_OK);
	while (st == ST_OK && s->n < 64)
		st = net_connect("127.0.0.2", port, 100, &s->fds[s->n++]);
	assert_int_equal(st, ST_TIMEOUT);
	s->n--;
}

static void
end_swallowing(Swallower *s)
{
	while (s->n > 0)
		close(s->fds[--s->n]);
	close(s->listen_fd);
}

/* With one that swallows packets before it, and one where nobody listens, a living address is found in time. */
static void
one_address_of_a_name_does_not_take_the_time_of_the_others(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port), client;
	char name[64], want[64];
	uint64_t start;
	Swallower s;

	(void) state;
	swallow(&s, port);
	own_name_means((const char *[]){ "127.0.0.2", "127.0.0.2", "127.0.0.3", "127.0.0.1", NULL });
	start = clock_mono_ns();
	assert_int_equal(net_connect(OWN_NAME, port, 3000, &client), ST_OK);
	/* A third of the time, as the repeated address counts once. */
	assert_in_range(clock_mono_ns() - start, UINT64_C(900000000), UINT64_C(2900000000));
	net_peer_name(client, name, sizeof name);
	snprintf(want, sizeof want, "127.0.0.1:%u", port);
	assert_string_equal(name, want);
	close(client);
	/* Whoever begins at the living one does not wait. */
	start = clock_mono_ns();
	assert_int_equal(net_connect_from(OWN_NAME, port, 2 + 3 * 7, 60000, &client), ST_OK);
	assert_true(clock_mono_ns() - start < UINT64_C(15000000000));
	close(client);
	/* Nobody at all: the time is kept. */
	own_name_means((const char *[]){ "127.0.0.2", "127.0.0.2", "127.0.0.3", NULL });
	start = clock_mono_ns();
	assert_int_equal(net_connect_from(OWN_NAME, port, 1, 200, &client), ST_TIMEOUT);
	assert_non_null(strstr(status_detail(), "within 200 ms"));
	assert_true(clock_mono_ns() - start >= 200 * 1000000);
	end_swallowing(&s);
	close(listen_fd);
}

/* /etc/hosts repeats a line; listen_addresses names an address and a name of it. */
static void
an_address_given_twice_is_listened_on_once(void **state)
{
	int fds[4], n, client;
	uint16_t port = 0, again;

	(void) state;
	own_name_means((const char *[]){ "127.0.0.1", "127.0.0.1", "127.0.0.2", "127.0.0.1", NULL });
	assert_int_equal(net_listen(OWN_NAME, 0, 8, fds, 4, &n, &port), ST_OK);
	assert_int_equal(n, 2);
	assert_int_equal(net_listen_more("127.0.0.1", port, 8, fds, 4, &n, &again), ST_OK);
	assert_int_equal(n, 2);
	assert_int_equal(again, port);
	assert_int_equal(net_listen_more("127.0.0.3", port, 8, fds, 4, &n, &again), ST_OK);
	assert_int_equal(n, 3);
	for (int i = 0; i < n; i++) {
		assert_int_equal(net_connect((const char *[]){ "127.0.0.1", "127.0.0.2", "127.0.0.3" }[i], port, 5000, &client),
			ST_OK);
		close(accept_one(fds[i]));
		close(client);
	}
	bind_error = EADDRNOTAVAIL; /* one that this machine has not is an error, whatever else works */
	assert_int_equal(net_listen_more("127.0.0.4", port, 8, fds, 4, &n, &again), ST_CANNOT_CONNECT);
	assert_int_equal(n, 3);
	while (n > 0)
		close(fds[--n]);
	/* All addresses, and one of them. */
	assert_int_equal(net_listen("0.0.0.0", 0, 8, fds, 4, &n, &port), ST_OK);
	assert_int_equal(net_listen_more("127.0.0.1", port, 8, fds, 4, &n, &again), ST_OK);
	assert_int_equal(n, 1);
	close(fds[0]);
}

/* accept(2): errors of one connection, after which the next one is taken. */
static void
what_the_network_says_of_one_connection_is_no_error(void **state)
{
	static const int passing[] = { ENETDOWN, EPROTO, ENOPROTOOPT, EHOSTDOWN, ENONET, EHOSTUNREACH, EOPNOTSUPP,
		ENETUNREACH, EPERM, ECONNABORTED, EINTR, EAGAIN, ENOSR, ESOCKTNOSUPPORT, EPROTONOSUPPORT, ETIMEDOUT };
	static const int busy[] = { EMFILE, ENFILE, ENOBUFS, ENOMEM };
	uint16_t port;
	int listen_fd = listen_any(&port), fd;

	(void) state;
	for (size_t i = 0; i < sizeof passing / sizeof passing[0]; i++) {
		accept_error = passing[i];
		assert_int_equal(net_accept(listen_fd, &fd), ST_OK);
		assert_int_equal(fd, -1);
	}
	for (size_t i = 0; i < sizeof busy / sizeof busy[0]; i++) {
		accept_error = busy[i];
		assert_int_equal(net_accept(listen_fd, &fd), ST_BUSY);
	}
	accept_error = EBADF;
	assert_int_equal(net_accept(listen_fd, &fd), ST_IO_ERROR);
	close(listen_fd);
}

static void
peers_have_names(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port);
	char name[64], want[64];
	int client, server;

	(void) state;
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &client), ST_OK);
	server = accept_one(listen_fd);
	net_peer_name(client, name, sizeof name);
	snprintf(want, sizeof want, "127.0.0.1:%u", port);
	assert_string_equal(name, want);
	net_peer_name(listen_fd, name, sizeof name);
	assert_string_equal(name, "unknown");
	net_peer_name(client, name, 6);
	assert_string_equal(name, "127.0");
	close(client);
	close(server);
	close(listen_fd);
}

static void
ipv6_names_have_brackets(void **state)
{
	uint16_t port;
	char name[64], want[64];
	int listen_fd, client, n;

	(void) state;
	if (net_listen("::1", 0, 8, &listen_fd, 1, &n, &port) != ST_OK)
		skip(); /* a machine without IPv6 */
	assert_int_equal(net_connect("::1", port, 5000, &client), ST_OK);
	net_peer_name(client, name, sizeof name);
	snprintf(want, sizeof want, "[::1]:%u", port);
	assert_string_equal(name, want);
	close(client);
	close(listen_fd);
}

static void
reading_times_out(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port);
	int client;
	char byte;
	uint64_t start = clock_mono_ns();

	(void) state;
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &client), ST_OK);
	net_set_timeouts(client, 1500, 2500);
	net_set_timeouts(client, 30, 0);
	assert_int_equal(read(client, &byte, 1), -1);
	assert_true(errno == EAGAIN || errno == EWOULDBLOCK);
	assert_true(clock_mono_ns() - start >= 25 * 1000000);
	close(client);
	close(listen_fd);
}

static void
no_descriptors_is_busy(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port);
	struct rlimit old, none;
	int client, fd;
	Status s;

	(void) state;
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &client), ST_OK);
	await_readable(listen_fd);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &old), 0);
	none = old;
	none.rlim_cur = 0;
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
	s = net_accept(listen_fd, &fd);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &old), 0);
	assert_int_equal(s, ST_BUSY);
	assert_int_equal(fd, -1);
	close(accept_one(listen_fd)); /* the client still waits */
	close(client);
	close(listen_fd);
}

static void
names_and_numbers_are_told_apart(void **state)
{
	NetAddress a[2];
	bool named;
	int n;

	(void) state;
	assert_int_equal(net_resolve("127.0.0.1", 1, a, 2, &n, &named), ST_OK);
	assert_true(n == 1 && !named);
	assert_int_equal(net_resolve("::1", 1, a, 2, &n, &named), ST_OK);
	assert_true(n == 1 && !named);
	assert_int_equal(net_resolve("localhost", 1, a, 2, &n, &named), ST_OK);
	assert_true(n >= 1 && n <= 2 && named);
	assert_int_equal(net_resolve("no host!", 1, a, 2, &n, &named), ST_NOT_FOUND);
}

/* What KVD_TEST_LOOKUP says from now on; NULL: look-ups are as usual. */
static void
delay_lookups(const char *text)
{
	static char path[64];
	FILE *f;

	if (path[0] == '\0') {
		snprintf(path, sizeof path, "/tmp/kvd_lookup.%ld", (long) getpid());
		assert_int_equal(setenv("KVD_TEST_LOOKUP", path, 1), 0);
	}
	if (text == NULL) {
		unlink(path);
		return;
	}
	f = fopen(path, "w");
	assert_non_null(f);
	fputs(text, f);
	fclose(f);
}

static Status
end_of_lookup(NetLookup *l, NetAddress *out, int max, int *n)
{
	uint64_t until = clock_mono_ns() + UINT64_C(20000000000);
	NetPoll p = { .fd = l->fd, .read = true };
	Status st;

	while ((st = net_lookup_end(l, out, max, n)) == ST_BUSY) {
		assert_true(clock_mono_ns() < until);
		net_poll(&p, 1, until);
	}
	return st;
}

static void
a_name_is_looked_up_while_we_go_on(void **state)
{
	NetAddress a[NET_LOOKUP_ADDRESSES], want;
	NetLookup l = { 0 };
	uint16_t port;
	int listen_fd = listen_any(&port), client, server, n = 0;
	uint64_t start;
	char byte;

	(void) state;
	assert_int_equal(net_lookup_end(&l, a, 1, &n), ST_NOT_FOUND);
	own_name_means((const char *[]){ "127.0.0.2", "127.0.0.2", "127.0.0.1", NULL });
	assert_int_equal(net_lookup_begin(&l, OWN_NAME, port), ST_OK);
	assert_int_equal(end_of_lookup(&l, a, NET_LOOKUP_ADDRESSES, &n), ST_OK);
	assert_int_equal(n, 2);
	assert_true(net_number("127.0.0.1", port, &want));
	assert_memory_equal(&a[1], &want, sizeof want);
	assert_false(net_number(OWN_NAME, port, &want));
	assert_int_equal(net_lookup_end(&l, a, 1, &n), ST_NOT_FOUND); /* once */

	assert_int_equal(net_connect("127.0.0.1", port, 5000, &client), ST_OK);
	server = accept_one(listen_fd);
	delay_lookups("3600000");
	start = clock_mono_ns();
	assert_int_equal(net_lookup_begin(&l, OWN_NAME, port), ST_OK);
	assert_int_equal(net_lookup_end(&l, a, 1, &n), ST_BUSY);
	/* What we close is closed, though the other process was made with it: the end of a connection is seen. */
	close(server);
	net_set_timeouts(client, 20000, 0);
	assert_int_equal(read(client, &byte, 1), 0);
	net_lookup_drop(&l);
	assert_true(l.pid == 0 && !l.under_way);
	assert_true(clock_mono_ns() - start < UINT64_C(15000000000));
	close(client);

	delay_lookups("1 fail");
	assert_int_equal(net_lookup_begin(&l, OWN_NAME, port), ST_OK);
	assert_int_equal(end_of_lookup(&l, a, 1, &n), ST_CANNOT_CONNECT);
	assert_non_null(strstr(status_detail(), "cannot resolve \"" OWN_NAME "\""));
	delay_lookups(NULL);
	net_lookup_drop(&l);
	close(listen_fd);
}

/* A name server that does not answer takes no more than the time for the connection. */
static void
a_connection_does_not_wait_for_a_name_server(void **state)
{
	uint16_t port;
	int listen_fd = listen_any(&port), fd;

	(void) state;
	own_name_means((const char *[]){ "127.0.0.1", NULL });
	delay_lookups("3600000");
	assert_int_equal(net_connect(OWN_NAME, port, 200, &fd), ST_TIMEOUT);
	assert_non_null(strstr(status_detail(), "no name server answered in time"));
	assert_int_equal(fd, -1);
	assert_int_equal(net_connect("127.0.0.1", port, 5000, &fd), ST_OK); /* a number asks nobody */
	close(fd);
	delay_lookups(NULL);
	assert_int_equal(net_connect(OWN_NAME, port, 5000, &fd), ST_OK);
	close(fd);
	close(listen_fd);
}

/* Wait for one descriptor, at most 10 s. */
static NetPoll
await(int fd, bool read, bool write)
{
	NetPoll p[2] = { { .fd = -1, .read = true }, { .fd = fd, .read = read, .write = write } };

	net_poll(p, 2, clock_mono_ns() + UINT64_C(10000000000));
	assert_false(p[0].readable);
	return p[1];
}

static int
send_buffer_of(int fd)
{
	int bytes = 0;

	assert_int_equal(getsockopt(fd, SOL_SOCKET, SO_SNDBUF, &bytes, &(socklen_t){ sizeof bytes }), 0);
	return bytes;
}

static bool
limits_unsent(int fd)
{
#ifdef TCP_NOTSENT_LOWAT
	return setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){ 65536 }, sizeof(int)) == 0;
#else
	(void) fd;
	return false;
#endif
}

static void
a_connection_nobody_waits_for(void **state)
{
	NetAddress a;
	bool named;
	int listening, n, out, in;
	uint16_t port;
	char text[8];
	uint64_t begun;
	NetPoll idle;

	(void) state;
	assert_int_equal(net_listen("127.0.0.1", 0, 4, &listening, 1, &n, &port), ST_OK);
	assert_int_equal(net_resolve("127.0.0.1", port, &a, 1, &n, &named), ST_OK);
	assert_int_equal(net_connect_begin(&a, &out), ST_OK);
	assert_true(await(out, false, true).writable);
	assert_int_equal(net_connect_end(out), ST_OK);
	n = send_buffer_of(out);
	net_tune(out, 65536, 3000);
	if (limits_unsent(out)) /* then the bytes in flight are the system's choice */
		assert_int_equal(send_buffer_of(out), n);
	await(listening, true, false);
	assert_int_equal(net_accept(listening, &in), ST_OK);
	assert_true(in >= 0);
	net_tune(in, 0, 3000);
	assert_int_equal(read(in, text, sizeof text), -1);
	assert_int_equal(errno, EAGAIN);
	idle = (NetPoll){ .fd = in, .read = true };
	begun = clock_mono_ns();
	net_poll(&idle, 1, begun + 20000000);
	assert_false(idle.readable);
	assert_true(clock_mono_ns() - begun >= 20000000);
	assert_int_equal(write(out, "abcd", 4), 4);
	assert_true(await(in, true, false).readable);
	assert_int_equal(read(in, text, sizeof text), 4);
	assert_memory_equal(text, "abcd", 4);
	net_close(out);
	await(in, true, false);
	assert_int_equal(read(in, text, sizeof text), 0);
	net_close(in);
	net_close(listening);
	/* Nobody listens any more. */
	if (net_connect_begin(&a, &out) == ST_OK) {
		await(out, false, true);
		assert_int_equal(net_connect_end(out), ST_CANNOT_CONNECT);
		net_close(out);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(names_and_numbers_are_told_apart),
		cmocka_unit_test(a_name_is_looked_up_while_we_go_on),
		cmocka_unit_test(a_connection_does_not_wait_for_a_name_server),
		cmocka_unit_test(a_connection_nobody_waits_for),
		cmocka_unit_test(bytes_go_both_ways),
		cmocka_unit_test(sockets_are_set_up),
		cmocka_unit_test(nobody_waits),
		cmocka_unit_test(one_of_several_gets_the_connection),
		cmocka_unit_test(a_taken_port_is_refused),
		cmocka_unit_test(all_addresses_share_one_port),
		cmocka_unit_test(connecting_fails_with_a_reason),
		cmocka_unit_test(a_full_backlog_times_out),
		cmocka_unit_test(one_address_of_a_name_does_not_take_the_time_of_the_others),
		cmocka_unit_test(an_address_given_twice_is_listened_on_once),
		cmocka_unit_test(what_the_network_says_of_one_connection_is_no_error),
		cmocka_unit_test(peers_have_names),
		cmocka_unit_test(ipv6_names_have_brackets),
		cmocka_unit_test(reading_times_out),
		cmocka_unit_test(no_descriptors_is_busy),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
