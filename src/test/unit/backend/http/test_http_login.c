/*
 * test_http_login.c - passwords and tokens travel encrypted, or stay on the machine.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/http/http_client.h"
#include "backend/login.h"

#define CREDENTIALS "YXBwOnBhc3N3b3Jk" /* app:password */
#define BASIC "Basic " CREDENTIALS
#define BEARER "Bearer kvd_x"

static bool asked;    /* does the cluster ask for logins? */
static int looked_at; /* passwords and tokens */

Status __wrap_login_basic(Slice value);
Status __wrap_login_token(Slice token);
void __wrap_login_keep(Slice credentials);
bool __wrap_users_ask_login(const Identity *who);

Status
__wrap_login_basic(Slice value)
{
	assert_true(slice_eq(value, slice_str(CREDENTIALS)));
	looked_at++;
	return ST_OK;
}

Status
__wrap_login_token(Slice token)
{
	assert_true(slice_eq(token, slice_str("kvd_x")));
	looked_at++;
	return ST_OK;
}

void
__wrap_login_keep(Slice credentials)
{
	(void) credentials;
}

bool
__wrap_users_ask_login(const Identity *who)
{
	(void) who;
	return asked;
}

static Status
log_in(const char *authorization, bool local, bool tls)
{
	HttpHead h = { .authorization = slice_str(authorization) };

	identity_become(&(Identity){ 0 });
	identity_speak(&(Identity){ .loopback = local, .tls = tls });
	looked_at = 0;
	return http_log_in(&h, local || tls);
}

static void
plain_text_from_elsewhere_is_refused(void **state)
{
	static const char *const both[] = { BASIC, BEARER };

	(void) state;
	asked = true;
	for (int i = 0; i < 2; i++) {
		assert_int_equal(log_in(both[i], true, false), ST_OK);
		assert_int_equal(looked_at, 1);
		assert_int_equal(log_in(both[i], false, true), ST_OK);
		assert_int_equal(looked_at, 1);
		assert_int_equal(log_in(both[i], false, false), ST_LOGIN_FAILED);
		assert_int_equal(looked_at, i); /* the token might be that of a monitor */
		assert_non_null(strstr(status_detail(), "https://"));
		assert_non_null(strstr(status_detail(), "on the machine of the node"));
	}
}

static void
an_open_cluster_does_not_care(void **state)
{
	(void) state;
	asked = false;
	assert_int_equal(log_in(BEARER, false, false), ST_OK);
	assert_int_equal(looked_at, 0);
	assert_string_equal(identity()->user, "");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(plain_text_from_elsewhere_is_refused),
		cmocka_unit_test(an_open_cluster_does_not_care),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
