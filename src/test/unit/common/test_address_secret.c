/* test_address_secret.c - what is hidden of an address, and what stays readable. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "common/address_secret.h"

static void
secrets_are_hidden(void **state)
{
	static const char *const cases[][2] = {
		{ "kv://app:SESAME@h:1,g:2/?ack=local", "kv://app:***@h:1,g:2/?ack=local" },
		{ "no \"redis://:SES/A?M@E@h\": why", "no \"redis://:***@h\": why" },
		{ "rediss://SESAME@h", "rediss://***@h" },
		{ "https://u:SES AME@h and kv://u:1234@g", "https://u:***@h and kv://u:***@g" },
		{ "redis://app:SESA", "redis://app:***" },
		{ "redis:/app:SESAME@h", "redis:/app:***@h" },
		{ "redis//:SESAME@h", "redis//:***@h" },
		{ "app:SESAME@h", "app:***@h" },
		{ "app:SESAME@[::1]:6379", "app:***@[::1]:6379" },
		{ "rclone:drive:of/ada@example.com", "rclone:drive:of/ada@example.com" },
		{ "app:SESAME@h:6379", "app:***@h:6379" },
		{ "\"redis://h/?db=1&password=SESAME&x=1\"", "\"redis://h/?db=1&password=***&x=1\"" },
		{ "rclone::crypt,remote=store,pasword=SESAME:kvd", "rclone::crypt,remote=***,pasword=***:kvd" },
		{ "rclone:s3,flag,a='SES'':,AME':b/c: why", "rclone:s3,flag,a=***:b/c: why" },
		{ "rclone:s3,a='SESAME:b", "rclone:s3,a=***" },
		{ "rclone:s3,url=http://h:1,pass=SE:SA,ME:b", "rclone:s3,url=***,pass=***:b" },
		{ "rclone:s3, pass=SES AME:b", "rclone:s3, pass=***:b" },
		{ ":s3,secret_access_key=SES/AME:b", ":s3,secret_access_key=***:b" },
	};
	char text[100];

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_string_equal(address_shown(cases[i][0], text, sizeof text), cases[i][1]);
		assert_string_equal(address_hide(text), cases[i][1]);
		for (size_t size = 1; size <= strlen(cases[i][0]); size++)
			assert_true(strlen(address_shown(cases[i][0], text, size)) < size);
	}
}

static void
other_text_stays(void **state)
{
	static const char *const texts[] = {
		"kv://app@h:1,g:2/?sslkey=file",
		"write kv://host:port,host:port/?option=value, or redis://USER:PASSWORD@HOST:PORT/DATABASE",
		"http://[::1]:7400/a:b; add n2@h:8400",
		"redis://h:6379: refused by n2@h",
		"n1@h:8400,n2@[::1]:8400,n3@g:8400",
		"user:ada@example.com",
		"rclone:s3:bucket/a,b=c",
		"a=h:1,g:1; auth=h:2",
	};

	(void) state;
	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
		if (address_has_secret(texts[i]))
			fail_msg("%s", texts[i]);
}

static void
arguments_keep_their_length(void **state)
{
	char text[] = "--uri=kv://app:SESAME@h";

	(void) state;
	address_blank(text);
	assert_string_equal(text, "--uri=kv://app:xxxxxx@h");
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(secrets_are_hidden),
										cmocka_unit_test(other_text_stays),
										cmocka_unit_test(arguments_keep_their_length) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
