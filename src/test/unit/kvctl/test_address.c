/*
 * test_address.c - which server the options and the environment name.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvctl.h"

static void
check(const char *host, const char *port, const char *want)
{
	Ctl ctl = { .host = host, .port = port };
	char uri[300];

	assert_int_equal(address_of(&ctl, uri, sizeof uri), ST_OK);
	assert_string_equal(uri, want);
}

/* Each option replaces its own half of what the environment says. */
static void
test_halves(void **state)
{
	(void) state;
	unsetenv("KVD_HOST");
	unsetenv("KVD_PORT");
	check(NULL, NULL, "");
	check(NULL, "5", "kv://127.0.0.1:5/");
	check("h", NULL, "kv://h/");
	check("h", "5", "kv://h:5/");
	setenv("KVD_HOST", "db1", 1);
	setenv("KVD_PORT", "99", 1);
	check(NULL, NULL, "");
	check(NULL, "5", "kv://db1:5/");
	check("h", NULL, "kv://h:99/");
	check("h:7", NULL, "kv://h:7/");
	check("h", "5", "kv://h:5/");
	setenv("KVD_HOST", "db1:1,db2,::1", 1);
	check(NULL, "5", "kv://db1:5,db2:5,[::1]:5/");
	unsetenv("KVD_HOST");
	check(NULL, "5", "kv://127.0.0.1:5/");
	setenv("KVD_PORT", "tcp://10.0.0.1:7400", 1);
	check("h", NULL, "kv://h/");
	unsetenv("KVD_HOST");
	unsetenv("KVD_PORT");
}

static void
test_lists(void **state)
{
	Ctl ctl = { .host = "h:1", .port = "5" };
	char uri[20];

	(void) state;
	check("a,b", "5", "kv://a:5,b:5/");
	check("a:1,b", "5", "kv://a:1,b:5/");
	check("::1", NULL, "kv://[::1]/");
	check("[::1],[::2]:3", "5", "kv://[::1]:5,[::2]:3/");
	assert_int_equal(address_of(&ctl, uri, sizeof uri), ST_USAGE); /* the port twice */
	ctl = (Ctl){ .host = "a-name-that-is-too-long" };
	assert_int_equal(address_of(&ctl, uri, sizeof uri), ST_USAGE);
	ctl = (Ctl){ .host = "h", .uri = "kv://h/" };
	assert_int_equal(address_of(&ctl, uri, sizeof uri), ST_USAGE);
}

/* -D means this machine: KVD_HOST is not looked at. */
static void
test_directory(void **state)
{
	Ctl ctl = { .dir = ".", .port = "5" };
	char uri[50];

	(void) state;
	setenv("KVD_HOST", "db1", 1);
	assert_int_equal(address_of(&ctl, uri, sizeof uri), ST_OK);
	assert_string_equal(uri, "kv://127.0.0.1:5/");
	unsetenv("KVD_HOST");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_halves),
		cmocka_unit_test(test_lists),
		cmocka_unit_test(test_directory),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
