/*
 * test_delegate.c - replies left to the WAL writer: order of the hand-over, slow clients, slots that change hands.
 *
 * The test is the WAL writer; backends are children. A client is one end of a socket pair.
 */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../lib/shared.h"
#include "ipc/delegate.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"

#define SLOTS (PROC_AUX_COUNT + 4)
#define FIRST PROC_AUX_COUNT
#define GENERATION 1
#define PATIENT_MS 60000

static void *mem; /* of delegate.c */
static int client[2]; /* of the backends in FIRST and FIRST + 1, and their sides: */
static Conn server[2];

static int
setup(void **state)
{
	(void) state;
	procslot_shmem_init(shared_new(procslot_shmem_size(SLOTS)), SLOTS);
	mem = shared_new(delegate_shmem_size(SLOTS));
	assert_int_equal(delegate_shmem_init(mem, SLOTS), ST_OK);
	procslot_attach(PROC_WALWRITER, PROC_WALWRITER);
	delegate_collect(); /* nothing: a new WAL writer begins its count with the new memory's */
	for (int i = 0; i < 2; i++) {
		int pair[2];

		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
		net_set_timeouts(pair[0], 5000, 5000); /* a missing answer fails the test */
		client[i] = pair[0];
		conn_open(&server[i], pair[1]);
	}
	return 0;
}

static int
teardown(void **state)
{
	(void) state;
	for (int i = 0; i < SLOTS; i++)
		delegate_forget(i); /* sockets are this process's, the memory goes */
	for (int i = 0; i < 2; i++) {
		close(client[i]);
		conn_close(&server[i]);
	}
	procslot_detach();
	shared_free_all();
	return 0;
}

/* A backend in slot FIRST + i: waits until it is registered, leaves `reply` for `want`, then waits for its death. */
static pid_t
backend(int i, const char *reply, uint64_t want)
{
	pid_t pid = fork();

	if (pid != 0)
		return pid;
	alarm(300); /* should the test be gone */
	my_slot = NULL;
	procslot_attach(FIRST + i, PROC_BACKEND);
	while (!delegate_ready(&server[i]))
		procslot_sleep(procslot_prepare_sleep(), 500);
	memcpy(delegate_buffer(), reply, strlen(reply));
	delegate_offer(strlen(reply), want, GENERATION);
	delegate_wait();
	for (;;)
		procslot_sleep(procslot_prepare_sleep(), 1000000);
}

static void
end_backend(pid_t pid)
{
	kill(pid, SIGKILL);
	assert_int_equal(waitpid(pid, NULL, 0), pid);
}

/* Until a position is pending that is not held up. */
static uint64_t
await_offer(uint64_t not)
{
	uint64_t oldest;
	bool slow;

	do {
		delegate_collect();
		procslot_sleep(procslot_prepare_sleep(), 500);
		oldest = delegate_oldest(&slow);
	} while (oldest == 0 || oldest == not);
	return oldest;
}

static void
assert_received(int fd, const char *text)
{
	char got[64] = "";

	assert_int_equal(recv(fd, got, sizeof got, 0), (int) strlen(text));
	assert_memory_equal(got, text, strlen(text));
}

static void
assert_silent(int fd)
{
	char got[64];

	assert_int_equal(recv(fd, got, sizeof got, MSG_DONTWAIT), -1);
}

static void
a_reply_is_sent_when_its_position_is_applied(void **state)
{
	pid_t pid = backend(0, "answer", 160);
	bool slow;

	(void) state;
	assert_int_equal(await_offer(0), 160);
	delegate_send(159, 160, GENERATION, PATIENT_MS);
	assert_silent(client[0]);
	assert_int_equal(delegate_oldest(&slow), 160);
	delegate_send(160, 160, GENERATION + 2, PATIENT_MS); /* agreed: what the gate does since is no matter */
	assert_received(client[0], "answer");
	assert_int_equal(delegate_oldest(&slow), 0);
	assert_false(slow);
	end_backend(pid);
}

static void
another_generation_ends_the_connection(void **state)
{
	pid_t pid = backend(0, "answer", 160);
	char byte;
	bool slow;

	(void) state;
	await_offer(0);
	delegate_send(80, 80, GENERATION, PATIENT_MS);
	assert_silent(client[0]);
	delegate_send(80, 80, GENERATION + 1, PATIENT_MS);
	assert_int_equal(recv(client[0], &byte, 1, 0), 0); /* the outcome is unknown, and no answer says otherwise */
	assert_int_equal(delegate_oldest(&slow), 0);
	end_backend(pid);
}

static void
fill(int fd)
{
	char junk[4096] = { 0 };

	while (send(fd, junk, sizeof junk, MSG_DONTWAIT | MSG_NOSIGNAL) > 0)
		;
	while (send(fd, junk, 1, MSG_DONTWAIT | MSG_NOSIGNAL) > 0)
		;
}

static void
nobody_waits_behind_a_client_that_does_not_read(void **state)
{
	pid_t deaf, other;
	char byte;
	bool slow;

	(void) state;
	fill(server[0].fd);
	deaf = backend(0, "answer", 80);
	await_offer(0);
	delegate_send(80, 80, GENERATION, PATIENT_MS);
	assert_int_equal(delegate_oldest(&slow), 0);
	assert_true(slow);
	other = backend(1, "other", 160);
	assert_int_equal(await_offer(0), 160); /* what has to be flushed next, not what has met a full socket */
	delegate_send(160, 160, GENERATION, PATIENT_MS);
	assert_received(client[1], "other");
	/* Patience ends: the connection is shut down, the box is free again. */
	delegate_send(160, 160, GENERATION, 0);
	assert_int_equal(delegate_oldest(&slow), 0);
	assert_false(slow);
	while (recv(client[0], &byte, 1, 0) > 0)
		;
	end_backend(deaf);
	end_backend(other);
}

static void
a_late_reader_gets_the_rest(void **state)
{
	char junk[65536];
	ssize_t n;
	bool slow;
	pid_t pid;

	(void) state;
	fill(server[0].fd);
	pid = backend(0, "answer", 80);
	await_offer(0);
	delegate_send(80, 80, GENERATION, PATIENT_MS);
	while ((n = recv(client[0], junk, sizeof junk, MSG_DONTWAIT)) > 0)
		;
	delegate_send(80, 80, GENERATION, PATIENT_MS);
	assert_received(client[0], "answer");
	assert_int_equal(delegate_oldest(&slow), 0);
	assert_false(slow);
	end_backend(pid);
}

static void
forget(int slot)
{
	delegate_forget(slot);
}

static void
reap(int slot)
{
	procslot_mark_dead(slot);
	assert_int_equal(procslot_reap(forget), 1);
}

static void
a_slot_begins_anew(void **state)
{
	pid_t pid = backend(0, "answer", 160);
	char byte;
	bool slow;

	(void) state;
	await_offer(0);
	end_backend(pid); /* with its reply pending */
	reap(FIRST);
	assert_int_equal(delegate_oldest(&slow), 0);
	assert_int_equal(recv(client[0], &byte, 1, 0), 0);
	/* The next owner of the slot has another client. */
	conn_close(&server[0]);
	conn_open(&server[0], dup(server[1].fd));
	pid = backend(0, "next", 240);
	assert_int_equal(await_offer(0), 240);
	delegate_send(240, 240, GENERATION, PATIENT_MS);
	assert_received(client[1], "next");
	end_backend(pid);
}

/* It handed its socket over and died before it counted the offer: the WAL writer was not told to look. */
static void
an_offer_of_the_dead_is_not_the_next_owners(void **state)
{
	struct {
		int slots, pair[2];
	} head; /* the beginning of the shared part; checked by what follows */
	pid_t pid, other;
	bool slow;

	(void) state;
	memcpy(&head, mem, sizeof head);
	assert_int_equal(head.slots, SLOTS);
	assert_true(net_pass_fd(head.pair[0], server[0].fd, (uint64_t) 1 << 32 | FIRST)); /* its first connection */
	reap(FIRST);
	/* Somebody else's offer makes the WAL writer look: the dead one's socket must be gone by then. */
	other = backend(1, "other", 160);
	await_offer(0);
	delegate_send(160, 160, GENERATION, PATIENT_MS);
	assert_received(client[1], "other");
	conn_close(&server[0]);
	conn_open(&server[0], dup(server[1].fd));
	pid = backend(0, "next", 240);
	await_offer(0);
	delegate_send(240, 240, GENERATION, PATIENT_MS);
	assert_received(client[1], "next");
	assert_int_equal(delegate_oldest(&slow), 0);
	end_backend(pid);
	end_backend(other);
}

/* One process, one client after the other. The offer of the first one is taken when the second is there already. */
static void
the_next_client_gets_its_own_answers(void **state)
{
	pid_t pid = fork();
	char byte;

	(void) state;
	if (pid == 0) {
		alarm(300);
		my_slot = NULL;
		procslot_attach(FIRST, PROC_BACKEND);
		(void) delegate_ready(&server[0]);
		assert_true(delegate_end_connection());
		assert_int_equal(send(server[1].fd, "now", 3, 0), 3);
		assert_int_equal(recv(server[1].fd, &byte, 1, 0), 1);
		while (!delegate_ready(&server[1]))
			procslot_sleep(procslot_prepare_sleep(), 500);
		memcpy(delegate_buffer(), "second", 6);
		delegate_offer(6, 160, GENERATION);
		assert_true(delegate_end_connection());
		assert_false(delegate_end_connection()); /* a client that wrote nothing */
		_exit(0);
	}
	assert_received(client[1], "now");
	delegate_collect();
	assert_int_equal(send(client[1], "!", 1, 0), 1);
	assert_int_equal(await_offer(0), 160);
	delegate_send(160, 160, GENERATION, PATIENT_MS);
	assert_received(client[1], "second");
	assert_silent(client[0]);
	assert_int_equal(waitpid(pid, NULL, 0), pid);
	delegate_collect();
	/* The WAL writer has let go of both: nobody but this test holds their other ends. */
	for (int i = 0; i < 2; i++) {
		conn_close(&server[i]);
		assert_int_equal(recv(client[i], &byte, 1, 0), 0);
	}
}

/*
 * A backend gives its connection to another process and exits. The WAL writer clears the slot before it has looked at
 * the offers again. It has not yet taken the first socket, and it has taken the second.
 */
static void
a_connection_that_moved_outlives_its_backend(void **state)
{
	(void) state;
	for (int i = 0; i < 2; i++) {
		pid_t pid = fork();
		char byte;

		if (pid == 0) {
			alarm(300);
			my_slot = NULL;
			procslot_attach(FIRST + i, PROC_BACKEND);
			(void) delegate_ready(&server[i]);
			assert_int_equal(send(server[i].fd, "offered", 7, 0), 7);
			assert_int_equal(recv(server[i].fd, &byte, 1, 0), 1);
			assert_true(delegate_end_connection());
			_exit(0);
		}
		assert_received(client[i], "offered");
		if (i == 1)
			delegate_collect();
		assert_int_equal(send(client[i], "!", 1, 0), 1);
		assert_int_equal(waitpid(pid, NULL, 0), pid);
		reap(FIRST + i);
		assert_silent(client[i]);
		assert_int_equal(send(server[i].fd, "open", 4, MSG_NOSIGNAL), 4);
		assert_received(client[i], "open");
		conn_close(&server[i]); /* the WAL writer has closed its descriptor, so this is the last one */
		assert_int_equal(recv(client[i], &byte, 1, 0), 0);
	}
}

static void
offer_and_wait(uint64_t want)
{
	memcpy(delegate_buffer(), "answer", 6);
	delegate_offer(6, want, GENERATION);
	delegate_wait();
}

static void
who_asks_is_told_when_a_reply_had_gone(void **state)
{
	pid_t pid = fork();
	int status;

	(void) state;
	if (pid == 0) {
		uint64_t before = clock_mono_ns(), sent;

		alarm(300);
		my_slot = NULL;
		procslot_attach(FIRST, PROC_BACKEND);
		while (!delegate_ready(&server[0]))
			procslot_sleep(procslot_prepare_sleep(), 500);
		delegate_ask_time();
		offer_and_wait(80);
		sent = delegate_sent_ns();
		if (sent < before || sent > clock_mono_ns())
			_exit(1);
		offer_and_wait(160);
		_exit(delegate_sent_ns() != 0 ? 2 : 0);
	}
	for (uint64_t want = 80; want <= 160; want += 80) {
		assert_int_equal(await_offer(want - 80), want);
		delegate_send(want, want, GENERATION, PATIENT_MS);
		assert_received(client[0], "answer");
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_reply_is_sent_when_its_position_is_applied),
		TEST(another_generation_ends_the_connection),
		TEST(nobody_waits_behind_a_client_that_does_not_read),
		TEST(a_late_reader_gets_the_rest),
		TEST(a_slot_begins_anew),
		TEST(an_offer_of_the_dead_is_not_the_next_owners),
		TEST(the_next_client_gets_its_own_answers),
		TEST(a_connection_that_moved_outlives_its_backend),
		TEST(who_asks_is_told_when_a_reply_had_gone),
		};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
