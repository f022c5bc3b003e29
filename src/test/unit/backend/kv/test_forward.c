/*
 * test_forward.c - a follower passes requests on: answers in order, nothing twice, deadlines, a leader that
 * is lost in every way. The leader is a child of the test that does what its script says.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "../../../../backend/kv/kv_client.h"
#include "../../../../storage/kvstore_internal.h"
#include "../../../../storage/wal/wal_internal.h"
#include "../../../lib/fake_conn.h"
#include "../../../lib/shared.h"
#include "backend/backend.h"
#include "common/config.h"
#include "common/outcome.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"
#include "replication/replstate.h"

#define SLOTS (PROC_AUX_COUNT + 8)
#define LEADERS 2

static int listener[LEADERS];
static char address[LEADERS][64];
static KvClient s;

static void
publish(int leader)
{
	ReplView v = {
		.self = 9, .leader = leader < 0 ? 0 : (uint64_t) leader + 1, .n = LEADERS, .election_ms = 100
	};

	for (int i = 0; i < LEADERS; i++) {
		v.peer[i].id = (uint64_t) i + 1;
		snprintf(v.peer[i].client_address, sizeof v.peer[i].client_address, "%s", address[i]);
	}
	replstate_publish(&v);
}

static int
setup(void **state)
{
	(void) state;
	procslot_shmem_init(shared_new(procslot_shmem_size(SLOTS)), SLOTS);
	replstate_shmem_init(shared_new(replstate_shmem_size(SLOTS)), SLOTS);
	nodestate_shmem_init(shared_new(nodestate_shmem_size()));
	wal_sh = shared_new(sizeof *wal_sh);
	kvs = shared_new(sizeof *kvs + SLOTS * 8);
	backend_shmem_init(shared_new(backend_shmem_size(SLOTS)), SLOTS);
	config_init();
	config.follower_requests = 1;
	atomic_store(&wal_sh->reserve, wal_word(8, 8192)); /* even: closed */
	procslot_attach(PROC_AUX_COUNT, PROC_BACKEND);
	for (int i = 0; i < LEADERS; i++) {
		uint16_t port;
		int n;

		assert_int_equal(net_listen("127.0.0.1", 0, 8, &listener[i], 1, &n, &port), ST_OK);
		snprintf(address[i], sizeof address[i], "127.0.0.1:%u", port);
	}
	publish(0);
	s = (KvClient){ .client = { .protocol = &kv_protocol },
					.hello_done = true,
					.router = { .kind = &kv_route_kind, .client = &s.client } };
	return 0;
}

static int
teardown(void **state)
{
	(void) state;
	route_end(&s.router);
	buf_free(&s.client.out);
	for (int i = 0; i < LEADERS; i++)
		net_close(listener[i]);
	my_slot = NULL;
	my_slot_no = -1;
	shared_free_all();
	return 0;
}

/* Answers are looked at when all are there. */
Status __wrap_client_send(Client *c);

Status
__wrap_client_send(Client *c)
{
	assert_ptr_equal(c, &s.client);
	return ST_OK;
}

/* ---- the leader ----------------------------------------------------------- */

/*
 * One letter for each request: o answers OK with version 1000 + its number, n NOT_LEADER, b an answer of 1
 * MiB,
 * - none, x closes the connection, N: the view names leader 1 now, and NOT_LEADER, c the code in `scripted`, e
 * NOT_LEADER and the follower is elected, E it is elected and the connection closes. At the end of the script it waits.
 */
static Status scripted;

static void
read_whole(int fd, void *to, size_t n)
{
	if (n > 0 && recv(fd, to, n, MSG_WAITALL) != (ssize_t) n)
		_exit(2);
	fake_conn_change(to, n);
}

static void
answer(int fd, const ProtoHeader *h, char letter, int number)
{
	static uint8_t big[1048576];
	Buf b = { 0 };
	size_t at;

	if (letter == 'n' || letter == 'N' || letter == 'e' || (letter == 'c' && scripted != ST_OK)) {
		Status code = letter == 'c' ? scripted : ST_NOT_LEADER;

		if (proto_error(&b, h->id, h->type | PROTO_ANSWER, code, 0, "") != ST_OK)
			_exit(3);
	} else {
		put_u64(big, 1000 + (uint64_t) number);
		if (proto_begin(&b, &at) != ST_OK || buf_append(&b, big, letter == 'b' ? sizeof big : 8) != ST_OK)
			_exit(3);
		proto_finish(&b, at, h->id, h->type | PROTO_ANSWER, ST_OK);
	}
	fake_conn_change(b.data, b.len);
	for (size_t done = 0; done < b.len;) {
		ssize_t n = send(fd, b.data + done, b.len - done, MSG_NOSIGNAL);

		if (n <= 0 && h->type == PROTO_HELLO)
			break; /* it came too late */
		if (n <= 0)
			_exit(4);
		done += (size_t) n;
	}
	buf_free(&b);
}

static pid_t
leader(int which, const char *script)
{
	static uint8_t payload[2 * 1048576];
	bool asked = false; /* anything but hello, on this connection */
	pid_t pid = fork();
	int fd = -1;

	if (pid != 0)
		return pid;
	alarm(120);
	for (int number = -1; number < 0 || script[number] != '\0';) {
		uint8_t head[PROTO_HEADER_SIZE];
		ProtoHeader h;

		while (fd < 0) {
			if (net_accept(listener[which], &fd) != ST_OK || fd < 0) {
				child_poll(NULL, NULL, 0, 1);
			} else if (!fake_conn_greet(fd)) {
				net_close(fd);
				fd = -1;
			}
		}
		/* The follower waits a second for the answer to its hello, then it connects anew. */
		if (!asked && recv(fd, head, 1, MSG_PEEK) <= 0) {
			net_close(fd);
			fd = -1;
			continue;
		}
		read_whole(fd, head, sizeof head);
		proto_get_header(head, &h);
		read_whole(fd, payload, h.length);
		if (h.type == PROTO_HELLO) {
			if ((payload[6] & PROTO_HELLO_FORWARDED) == 0)
				_exit(5);
			number = number < 0 ? 0 : number;
			answer(fd, &h, 'o', 0);
			continue;
		}
		if (h.type == PROTO_AUTH) { /* the follower reads the leader's clock, or tells it a cutoff */
			answer(fd, &h, 'o', 0);
			continue;
		}
		asked = true;
		if (script[number] == 'N')
			publish(1);
		if (script[number] == 'e' || script[number] == 'E')
			atomic_store(&wal_sh->reserve, wal_word(11, 8192));
		if (script[number] == 'x' || script[number] == 'E') {
			(void) shutdown(fd, SHUT_WR); /* closing would take back what was answered before */
			fd = -1;
			asked = false;
		} else if (script[number] != '-') {
			answer(fd, &h, script[number], number);
		}
		number++;
	}
	if (fd >= 0 && recv(fd, payload, 1, 0) > 0)
		_exit(6); /* more than the script has */
	_exit(0);
}

static void
leader_ends(pid_t pid, int code)
{
	int status;

	route_end(&s.router);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), code);
}

/* ---- requests and answers ------------------------------------------------- */

static bool
goes_to_leader(const Request *r)
{
	RouteDestination place;

	return !routing_stays(&s, r, &place) && place == ROUTE_LEADER;
}

/* w write, s stamped write, r read, with a deadline and an id. */
static void
add(char kind, uint32_t id, uint32_t ms)
{
	uint8_t frame[PROTO_HEADER_SIZE + 64] = { 0 };
	Request r = { .payload = frame + PROTO_HEADER_SIZE };
	RouteRequest q;

	put_u32(r.payload + 4, ms);
	r.payload[1] = kind == 's';
	proto_put_header(frame, 64, id, kind == 'r' ? PROTO_GET : PROTO_PUT, 0);
	proto_get_header(frame, &r.header);
	assert_true(goes_to_leader(&r));
	q = routing_request(&r);
	assert_int_equal(route_add(&s.router, ROUTE_LEADER, &q), ST_OK);
}

static void
add_all(const char *kinds, uint32_t ms)
{
	for (uint32_t i = 0; kinds[i] != '\0'; i++)
		add(kinds[i], i + 1, ms);
}

/* The answers in `out` have the ids 1, 2, ... and these codes. */
static void
expect(const int *codes, int n)
{
	size_t at = 0;

	for (int i = 0; i < n; i++) {
		ProtoHeader h;

		assert_true(s.client.out.len - at >= PROTO_HEADER_SIZE);
		proto_get_header(s.client.out.data + at, &h);
		assert_true(proto_crc_ok(s.client.out.data + at, &h));
		assert_int_equal(h.id, i + 1);
		assert_int_equal(h.status, codes[i]);
		at += PROTO_HEADER_SIZE + h.length;
	}
	assert_int_equal(at, s.client.out.len);
	buf_clear(&s.client.out);
}

#define EXPECT(...)                                                                                          \
	expect((const int[]){ __VA_ARGS__ }, (int) (sizeof((const int[]){ __VA_ARGS__ }) / sizeof(int)))

static void
what_is_for_the_leader_is_passed_on(void **state)
{
	uint8_t payload[16] = { 0 };
	Request r = { .payload = payload, .header = { .type = PROTO_GET, .length = 16 } };

	(void) state;
	assert_true(goes_to_leader(&r));
	payload[0] = READ_LOCAL;
	assert_false(goes_to_leader(&r));
	payload[0] = 0;
	s.router.from_node = true; /* no ball games */
	assert_false(goes_to_leader(&r));
	s.router.from_node = false;
	config.follower_requests = 0;
	assert_false(goes_to_leader(&r));
	config.follower_requests = 1;
	r.header.type = PROTO_CLUSTER;
	assert_false(goes_to_leader(&r));
	payload[0] = PROTO_CLUSTER_CHECK;
	assert_true(goes_to_leader(&r));
	r.header.type = PROTO_STATS;
	assert_false(goes_to_leader(&r));
	r.header.type = PROTO_PUT;
	assert_true(goes_to_leader(&r));
	atomic_store(&wal_sh->reserve, wal_word(9, 8192)); /* this node leads */
	assert_false(goes_to_leader(&r));
}

static void
answers_come_in_order(void **state)
{
	pid_t pid = leader(0, "ooobob");

	(void) state;
	add_all("wrw", 20000);
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OK, ST_OK, ST_OK);
	assert_int_equal(s.client.own.told_version, 1002); /* later reads here wait for it */
	add_all("rrr", 20000); /* on the same connection; answers larger than a socket holds */
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OK, ST_OK, ST_OK);
	assert_int_equal(route_finish(&s.router), ST_OK); /* nothing there */
	assert_int_equal(s.client.out.len, 0);
	leader_ends(pid, 0);
}

static void
a_lost_write_is_in_doubt_and_never_sent_again(void **state)
{
	pid_t pid = leader(0, "oxooo");

	(void) state;
	/* All have left: the second write is lost, and the plain one behind it; reads and stamped writes go again. */
	add_all("wwrws", 20000);
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OK, ST_OUTCOME_UNKNOWN, ST_OK, ST_OUTCOME_UNKNOWN, ST_OK);
	add_all("w", 20000);
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OK);
	leader_ends(pid, 0);
}

static void
a_new_leader_gets_what_the_old_one_refused(void **state)
{
	pid_t old = leader(0, "oNn"), new = leader(1, "oo");

	(void) state;
	add_all("www", 20000);
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OK, ST_OK, ST_OK);
	leader_ends(new, 0);
	leader_ends(old, 0);
}

static void
order_comes_before_success(void **state)
{
	pid_t pid = leader(0, "noo");

	(void) state;
	/* The second was done: the first may not be done behind it. */
	add_all("ww", 20000);
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_NOT_LEADER, ST_OK);
	add_all("w", 20000);
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OK);
	leader_ends(pid, 0);
}

static void
deadlines_are_kept(void **state)
{
	uint64_t began = clock_mono_ns();
	pid_t pid;

	(void) state;
	publish(-1);
	add_all("wr", 50); /* nobody leads: certainly not done */
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_TIMEOUT, ST_TIMEOUT);
	publish(0);
	pid = leader(0, "o---");
	add_all("w", 20000); /* the connection stands */
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OK);
	add_all("wsr", 50); /* the leader says nothing: a stamp makes it no more certain */
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OUTCOME_UNKNOWN, ST_OUTCOME_UNKNOWN, ST_TIMEOUT);
	assert_true(clock_mono_ns() - began >= UINT64_C(100000000));
	leader_ends(pid, 0);
}

/*
 * The first copy is lost. Whatever the second is answered, only what the log has decided may be passed on; of a single
 * copy every answer is.
 */
static void
no_refusal_hides_a_lost_copy(void **state)
{
	static const Status codes[] = {
#define CODE(name, number, text) ST_##name,
		STATUS_LIST(CODE)
#undef CODE
	};

	(void) state;
	for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
		pid_t pid;

		if (codes[i] >= ST_CANNOT_CONNECT ||
			codes[i] == ST_NOT_LEADER) /* of clients; asked until the deadline */
			continue;
		scripted = codes[i];
		pid = leader(0, "xcc");
		add_all("s", 20000);
		assert_int_equal(route_finish(&s.router), ST_OK);
		EXPECT(outcome_of(scripted) == OUTCOME_REFUSED ? ST_OUTCOME_UNKNOWN : outcome_with_doubt(scripted));
		add_all("s", 20000);
		assert_int_equal(route_finish(&s.router), ST_OK);
		EXPECT(scripted);
		leader_ends(pid, 0);
	}
}

/* Nor may a refusal of this node, which was elected meanwhile (and dislikes what the test sends). */
static void
no_refusal_here_hides_one(void **state)
{
	pid_t pid = leader(0, "e");

	(void) state;
	add_all("s", 20000);
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_BAD_REQUEST); /* the leader had refused it: there is no other copy */
	leader_ends(pid, 0);
	atomic_store(&wal_sh->reserve, wal_word(10, 8192));
	pid = leader(0, "E");
	add_all("s", 20000);
	assert_int_equal(route_finish(&s.router), ST_OK);
	EXPECT(ST_OUTCOME_UNKNOWN);
	leader_ends(pid, 0);
}

int
main(void)
{
	const struct CMUnitTest both[] = {
		/* kinds of connection */
		cmocka_unit_test_setup_teardown(what_is_for_the_leader_is_passed_on, setup, teardown),
		cmocka_unit_test_setup_teardown(answers_come_in_order, setup, teardown),
		cmocka_unit_test_setup_teardown(a_lost_write_is_in_doubt_and_never_sent_again, setup, teardown),
		cmocka_unit_test_setup_teardown(a_new_leader_gets_what_the_old_one_refused, setup, teardown),
	};
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(order_comes_before_success, setup, teardown),
		cmocka_unit_test_setup_teardown(deadlines_are_kept, setup, teardown),
		cmocka_unit_test_setup_teardown(no_refusal_hides_a_lost_copy, setup, teardown),
		cmocka_unit_test_setup_teardown(no_refusal_here_hides_one, setup, teardown),
	};
	int failed = cmocka_run_group_tests(both, NULL, NULL) + cmocka_run_group_tests(tests, NULL, NULL);

	fake_conn_on = true;
	failed += cmocka_run_group_tests_name("on the fake kind", both, NULL, NULL);
	return failed + (fake_conn_handshakes == 0 || fake_conn_again == 0 || fake_conn_inside == 0);
}
