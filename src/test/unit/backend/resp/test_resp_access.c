/*
 * test_resp_access.c - every command of every protocol has a row in the one table of what commands ask for.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../../../backend/resp/resp_commands.h"
#include "backend/permissions.h"
#include "common/proto.h"

static void
binary_commands_have_a_row(void **state)
{
	(void) state;
	for (int c = 1; c < PROTO_COMMANDS; c++)
		if (proto_command_name(c)[0] != '?' && access_of_kv(c, -1) == ACCESS_UNKNOWN)
			fail_msg("%s has no row in access_table.c", proto_command_name(c));
	assert_int_equal(access_of_kv(PROTO_COMMANDS, -1), ACCESS_UNKNOWN);
	assert_int_equal(access_of_kv(PROTO_CONFIG, PROTO_CONFIG_LIST), ACCESS_MONITOR);
	assert_int_equal(access_of_kv(PROTO_CONFIG, PROTO_CONFIG_SET), ACCESS_ADMIN);
}

static void
redis_commands_have_a_row(void **state)
{
	(void) state;
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c)) {
		Access a = c->access;

		if (a == ACCESS_UNKNOWN)
			fail_msg("%s names no permission", c->name);
		/* Keys are checked one by one. Stored scripts are no keys of a client, and have their own permissions. */
		if (resp_touches_keys(c) &&
			(strcmp(c->group, "scripting") == 0 ? a == ACCESS_FREE : a != ACCESS_KEYS))
			fail_msg("%s is about keys", c->name);
		if ((c->flags & RESP_ADMIN) != 0 && a == ACCESS_FREE)
			fail_msg("%s is not for everybody", c->name);
		if ((c->flags & RESP_BEFORE_LOGIN) != 0 && a != ACCESS_FREE)
			fail_msg("%s needs a permission, and so a login", c->name);
	}
}

static void
what_has_no_row_is_for_administrators(void **state)
{
	(void) state;
	my_client->permissions = (Permissions){ .fresh = access_epoch(), .all = PERM_READ_WRITE };
	my_client->permissions.cluster = PERM_MONITOR | PERM_BACKUP;
	assert_int_equal(permissions_command(ACCESS_UNKNOWN, "new"), ST_DENIED);
	my_client->permissions.cluster |= PERM_ADMIN;
	assert_int_equal(permissions_command(ACCESS_UNKNOWN, "new"), ST_OK);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(binary_commands_have_a_row),
		cmocka_unit_test(redis_commands_have_a_row),
		cmocka_unit_test(what_has_no_row_is_for_administrators),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
