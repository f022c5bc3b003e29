/* test_user.c - users as they are stored; networks. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "common/user.h"

static void
a_user_comes_back(void **state)
{
	User u = { .flags = USER_TLS_ONLY, .rounds = 4096, .passwords = 2, .until_ms = 1767225600000 }, back;
	Buf out = { 0 };

	(void) state;
	memset(u.salt, 7, sizeof u.salt);
	memset(u.keys, 9, sizeof u.keys);
	assert_int_equal(user_network_parse(slice_str("10.1.2.3/8"), &u.network[u.networks++]), ST_OK);
	assert_int_equal(user_grant(&u, (UserGrant){ GRANT_PREFIX, PERM_READ, slice_of("a\0b", 3) }), ST_OK);
	assert_int_equal(user_grant(&u, (UserGrant){ GRANT_GROUP, 0, slice_str("staff") }), ST_OK);
	assert_int_equal(user_grant(&u, (UserGrant){ GRANT_CLUSTER, PERM_MONITOR, slice_of(NULL, 0) }), ST_OK);
	assert_int_equal(user_encode(&u, &out), ST_OK);
	assert_int_equal(user_decode(slice_buf(&out), &back), ST_OK);
	assert_int_equal(back.flags, u.flags);
	assert_int_equal(back.passwords, 2);
	assert_int_equal(back.until_ms, u.until_ms);
	assert_memory_equal(back.keys, u.keys, sizeof u.keys);
	assert_memory_equal(&back.network[0], &u.network[0], sizeof u.network[0]);
	assert_int_equal(back.grants, 3);
	assert_true(slice_eq(back.grant[0].text, slice_of("a\0b", 3)));
	assert_int_equal(user_cluster_permissions(&back), PERM_MONITOR);
	for (size_t n = 0; n < out.len; n++) /* whatever is missing */
		assert_int_equal(user_decode(slice_of(out.data, n), &back), ST_CORRUPT);
	assert_int_equal(out.data[0], 1); /* Release 0.7 can read this user. */
	out.data[0] = 3;
	assert_int_equal(user_decode(slice_buf(&out), &back), ST_CORRUPT);
	assert_int_equal(user_grant(&u, (UserGrant){ GRANT_CHANNEL, PERM_READ, slice_str("news") }), ST_OK);
	buf_clear(&out);
	assert_int_equal(user_encode(&u, &out), ST_OK);
	assert_int_equal(out.data[0], 2);
	assert_int_equal(user_decode(slice_buf(&out), &back), ST_OK);
	assert_int_equal(back.grant[3].kind, GRANT_CHANNEL);
	buf_free(&out);
}

static void
grants_are_one_for_each_thing(void **state)
{
	User u = { 0 };

	(void) state;
	assert_int_equal(user_grant(&u, (UserGrant){ GRANT_PREFIX, PERM_READ, slice_str("a") }), ST_OK);
	assert_int_equal(user_grant(&u, (UserGrant){ GRANT_PREFIX, PERM_WRITE, slice_str("a") }), ST_OK);
	assert_int_equal(u.grants, 1);
	assert_int_equal(u.grant[0].permissions, PERM_WRITE);
	assert_false(user_revoke(&u, GRANT_GROUP, slice_str("a")));
	assert_true(user_revoke(&u, GRANT_PREFIX, slice_str("a")));
	assert_int_equal(u.grants, 0);
	for (int i = 0; i < USER_GRANTS_MAX; i++)
		u.grant[u.grants++] = (UserGrant){ GRANT_GROUP, 0, slice_of("0123456789", 10) };
	assert_int_equal(user_grant(&u, (UserGrant){ GRANT_PREFIX, PERM_READ, slice_str("a") }),
					 ST_BATCH_TOO_LARGE);
}

static void
networks_are_found(void **state)
{
	static const struct {
		const char *network;
		uint8_t family;
		uint8_t address[16];
		bool in;
	} cases[] = {
		{ "10.0.0.0/8", 4, { 10, 200, 3, 4 }, true },
		{ "10.0.0.0/8", 4, { 11, 0, 0, 1 }, false },
		{ "192.168.1.7", 4, { 192, 168, 1, 7 }, true },
		{ "192.168.1.7", 4, { 192, 168, 1, 6 }, false },
		{ "192.168.0.0/23", 4, { 192, 168, 1, 6 }, true },
		{ "192.168.0.0/23", 4, { 192, 168, 2, 6 }, false },
		{ "0.0.0.0/0", 4, { 1, 2, 3, 4 }, true },
		{ "0.0.0.0/0", 6, { 1, 2, 3, 4 }, false },
		{ "fd00::/8", 6, { 0xfd, 1 }, true },
		{ "fd00::/8", 6, { 0xfc, 1 }, false },
	};
	static const char *const bad[] = { "",       "10",          "10.0.0.0/33", "10.0.0.0/",
									   "::/129", "10.0.0.0/-1", "host",        "10.0.0.0/8/8" };
	UserNetwork n;

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_int_equal(user_network_parse(slice_str(cases[i].network), &n), ST_OK);
		assert_int_equal(user_network_has(&n, cases[i].family, cases[i].address), cases[i].in);
	}
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		assert_int_equal(user_network_parse(slice_str(bad[i]), &n), ST_BAD_REQUEST);
}

static void
names_are_simple(void **state)
{
	static const char *const good[] = { "a", "app.one@example.org", "A-b_9" };
	static const char *const bad[] = { "", "#local", "a b", "a=b", "a,b", "\xc3\xa4" };

	(void) state;
	for (size_t i = 0; i < sizeof good / sizeof *good; i++)
		assert_true(user_name_ok(slice_str(good[i])));
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		assert_false(user_name_ok(slice_str(bad[i])));
	assert_false(user_name_ok(slice_of("a\0", 2)));
	assert_false(user_name_ok(slice_str("0123456789012345678901234567890123456789012345678901234567890123")));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_user_comes_back),
		cmocka_unit_test(grants_are_one_for_each_thing),
		cmocka_unit_test(networks_are_found),
		cmocka_unit_test(names_are_simple),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
