/* test_client_io.c - a client's bytes in and out, whatever kind of connection it has. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "../../../backend/backend_internal.h"
#include "../../../storage/kvstore_internal.h"
#include "../../lib/fake_conn.h"
#include "../../lib/shared.h"
#include "backend/backend.h"
#include "common/config.h"
#include "ipc/delegate.h"
#include "ipc/procslot.h"
#include "port/net.h"

#define SLOTS (PROC_AUX_COUNT + 8)
#define LARGE (4 * 1048576)

static const Protocol protocol = { .idle_timeout = &config.idle_timeout };
static Client client;
static Conn far_end;

static uint8_t
byte_at(size_t i)
{
	return (uint8_t) (i * 7 + i / 251);
}

static int
setup(void **state)
{
	int fd[2];

	(void) state;
	procslot_shmem_init(shared_new(procslot_shmem_size(SLOTS)), SLOTS);
	kvs = shared_new(sizeof *kvs + SLOTS * 8);
	backend_shmem_init(shared_new(backend_shmem_size(SLOTS)), SLOTS);
	assert_int_equal(delegate_shmem_init(shared_new(delegate_shmem_size(SLOTS)), SLOTS), ST_OK);
	config_init();
	procslot_attach(PROC_AUX_COUNT, PROC_BACKEND);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fd), 0);
	net_set_timeouts(fd[1], 60000, 60000); /* a missing byte fails the test */
	client.protocol = &protocol;
	conn_open(&client.conn, fd[0]);
	conn_open(&far_end, fd[1]);
	return 0;
}

static int
teardown(void **state)
{
	(void) state;
	conn_close(&client.conn);
	conn_close(&far_end);
	buf_free(&client.in);
	buf_free(&client.out);
	client = (Client){ .conn = CONN_NONE };
	procslot_detach();
	shared_free_all();
	return 0;
}

/* The other side: NULL, or what went wrong. */
static void *
send_large(void *arg)
{
	uint8_t *p = malloc(LARGE);
	bool ok = p != NULL;

	for (size_t i = 0; ok && i < LARGE; i++)
		p[i] = byte_at(i);
	ok = ok && conn_send_now(&far_end, p, LARGE);
	free(p);
	return ok ? NULL : arg;
}

static void *
take_large(void *arg)
{
	uint8_t p[5000];

	for (size_t at = 0; at < LARGE;) {
		ssize_t n = conn_recv(&far_end, p, LARGE - at < sizeof p ? LARGE - at : sizeof p);

		if (n <= 0)
			return arg;
		for (ssize_t i = 0; i < n; i++)
			if (p[i] != byte_at(at++))
				return arg;
	}
	return NULL;
}

static void
end_of(pthread_t thread)
{
	void *failed;

	assert_int_equal(pthread_join(thread, &failed), 0);
	assert_null(failed);
}

static void
bytes_come_and_go(void **state)
{
	pthread_t thread;

	(void) state;
	assert_int_equal(pthread_create(&thread, NULL, send_large, &client), 0);
	while (client.in.len < LARGE)
		assert_int_equal(client_receive(&client), ST_OK);
	end_of(thread);
	assert_int_equal(client.in.len, LARGE);
	assert_int_equal(buf_append(&client.out, client.in.data, LARGE), ST_OK);
	assert_int_equal(pthread_create(&thread, NULL, take_large, &client), 0);
	assert_int_equal(client_send(&client), ST_OK);
	end_of(thread);
	assert_int_equal(client.out.len, 0);
	conn_stop_reading(&client.conn);
	assert_int_equal(client_receive(&client), ST_CLOSED);
	assert_string_equal(status_detail(), "client closed the connection");
}

/* A goodbye goes out behind answers that were not taken in time: what has been sent does not come again. */
static void
no_byte_comes_twice(void **state)
{
	pthread_t thread;

	(void) state;
	assert_int_equal(buf_reserve(&client.out, LARGE), ST_OK);
	for (size_t i = 0; i < LARGE; i++)
		client.out.data[i] = byte_at(i);
	client.out.len = LARGE - 3;
	net_set_timeouts(client.conn.fd, 20, CLIENT_SEND_MS);
	config.client_timeout = 20;
	assert_int_equal(client_send(&client), ST_CLOSED);
	assert_string_equal(status_detail(), "client does not read its answers");
	config.client_timeout = 60000;
	assert_true(client.out.len < LARGE - 3);
	assert_int_equal(
		buf_append(&client.out, (uint8_t[]){ byte_at(LARGE - 3), byte_at(LARGE - 2), byte_at(LARGE - 1) }, 3),
		ST_OK);
	assert_int_equal(pthread_create(&thread, NULL, take_large, &client), 0);
	assert_int_equal(client_send(&client), ST_OK);
	end_of(thread);
}

int
main(void)
{
	const struct CMUnitTest both[] = {
		cmocka_unit_test_setup_teardown(bytes_come_and_go, setup, teardown),
	};
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(no_byte_comes_twice, setup, teardown),
	};
	int failed = cmocka_run_group_tests(both, NULL, NULL) + cmocka_run_group_tests(tests, NULL, NULL);

	fake_conn_on = true;
	failed += cmocka_run_group_tests_name("on the fake kind", both, NULL, NULL);
	return failed + (fake_conn_handshakes == 0 || fake_conn_inside == 0);
}
