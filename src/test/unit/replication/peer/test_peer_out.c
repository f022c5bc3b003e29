/*
 * test_peer_out.c - where a member is looked for after it was heard.
 */
#include "peer_test.h"

#include <unistd.h>

#include "common/elog.h"
#include "port/net.h"

static int held[2];

/* This is n0. Nobody listens where n1 should be. */
static int
setup(void **state)
{
	Control c = control_of(0);
	Membership m;

	(void) state;
	(void) seed; /* nothing is drawn here */
	for (int i = 0; i < 2; i++)
		held[i] = hold_port(&port_of[i]);
	m = members(2);
	config.peer_port = port_of[0];
	snprintf(config.node_name, sizeof config.node_name, "n0");
	assert_int_equal(peers_open(&c), ST_OK);
	peers_set_members(&m, 1);
	return 0;
}

static int
teardown(void **state)
{
	(void) state;
	peers_close();
	for (int i = 0; i < 2; i++)
		net_close(held[i]);
	return 0;
}

/* Nothing is dialled here: it is a machine that does not exist. */
static void
who_calls_itself_this_machine_is_where_it_connects_from(void **state)
{
	PeerHello h = hello_of(1);
	Member at;

	(void) state;
	snprintf(h.peer_address, sizeof h.peer_address, "127.0.0.1:8400");
	peer_out_heard(&h, "10.0.0.7:51234");
	assert_string_equal(peer_out_whereabouts(peer_out_find(id_of(1))), "10.0.0.7:8400");
	snprintf(h.peer_address, sizeof h.peer_address, "db1:8400");
	peer_out_heard(&h, "10.0.0.7:51234");
	assert_string_equal(peer_out_whereabouts(peer_out_find(id_of(1))), "db1:8400");
	assert_false(peers_reached(id_of(1), &at));
	h = hello_of(3); /* of a newer configuration than ours */
	snprintf(h.peer_address, sizeof h.peer_address, "127.0.0.1:8400");
	peer_out_to_non_member(&h, "10.0.0.7:51234");
	assert_string_equal(peer_out_find(id_of(3))->locations.by[LOCATION_RECORDED].address, "10.0.0.7:8400");
}

/* As a container that is started again. The machine that is gone does not even refuse, and the name stands for it. */
static void
who_connects_from_elsewhere_is_not_awaited_where_it_was(void **state)
{
	PeerHello h = hello_of(1);
	PeerOut *o;
	uint16_t port;
	int silent, n;
	uint64_t until = clock_mono_ns() + UINT64_C(20000000000);

	(void) state;
	assert_int_equal(net_listen("127.0.0.1", 0, 1, &silent, 1, &n, &port), ST_OK);
	o = peer_out_find(id_of(1));
	snprintf(h.peer_address, sizeof h.peer_address, "10.0.0.7:%u", port);
	o->locations.by[LOCATION_RECORDED].address[0] = '\0';
	o->locations.now = LOCATION_SEEN;
	peer_out_heard(&h, "127.0.0.1:51234");
	while (o->state != OUT_GREETING) {
		assert_true(clock_mono_ns() < until);
		peers_wait(clock_mono_ns() + 20000000);
	}
	peer_out_heard(&h, "127.0.0.1:51235");
	assert_int_equal(o->state, OUT_GREETING);
	peer_out_heard(&h, "127.0.0.8:51234");
	assert_int_equal(o->state, OUT_IDLE);
	snprintf(h.peer_address, sizeof h.peer_address, "127.0.0.8:%u", port);
	assert_string_equal(o->locations.by[LOCATION_SEEN].address, h.peer_address);
	close(silent);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(who_calls_itself_this_machine_is_where_it_connects_from, setup,
										teardown),
		cmocka_unit_test_setup_teardown(who_connects_from_elsewhere_is_not_awaited_where_it_was, setup,
										teardown),
	};

	elog_setup(2, LOG_LEVEL_FATAL, false);
	config_init();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
