/* test_peer_locations.c - where another node may be: who says so, and which address is tried next. */
#include "peer_test.h"

static void
connections_say_where_a_node_is(void **state)
{
	char out[MEMBERSHIP_ADDRESS_MAX + 1];

	(void) state;
	/* A node that listens everywhere and says "this machine" is where its connection comes from. */
	location_seen("127.0.0.1:8400", "10.0.0.7:51234", out);
	assert_string_equal(out, "10.0.0.7:8400");
	location_seen("db:8400", "[fd00::7]:51234", out);
	assert_string_equal(out, "[fd00::7]:8400");
	location_seen("db:8400", "unknown", out);
	assert_string_equal(out, "");
	assert_true(address_is_loopback("127.0.0.1:8400") && address_is_loopback("[::1]:1") &&
				!address_is_loopback("10.0.0.7:8400"));
}

static void
each_address_is_tried_once_in_turn(void **state)
{
	PeerLocations p = { .now = 0 };

	(void) state;
	assert_false(locations_any(&p) || locations_next(&p));
	assert_true(locations_set(&p, LOCATION_SAID, "h:1"));
	assert_false(locations_set(&p, LOCATION_RECORDED, "h:1"));
	assert_false(locations_next(&p));
	assert_true(locations_set(&p, LOCATION_LISTED, "h:2"));
	assert_true(locations_next(&p) && p.now == LOCATION_LISTED);
	assert_true(locations_next(&p) && p.now == LOCATION_RECORDED);
	assert_false(locations_set(&p, LOCATION_LISTED, ""));
	assert_false(locations_next(&p));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(connections_say_where_a_node_is),
		cmocka_unit_test(each_address_is_tried_once_in_turn),
	};

	seed = seed_or(1);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
