/* test_secret.c - the file with the cluster's secrets: what is taken and refused; whose proofs are believed. */
#define _GNU_SOURCE
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "../../lib/place.h"
#include "common/config.h"
#include "port/secret.h"

#define ONE "00112233445566778899aabbccddeeff00112233445566778899AABBCCDDEEFF"
#define TWO "2222222222222222222222222222222222222222222222222222222222222222"

static const SecretClaim claim = { "a purpose", { { (const uint8_t *) "said", 4 }, { NULL, 0 } } };

static int
setup(void **state)
{
	(void) state;
	config_init();
	(void) place_enter();
	return 0;
}

static int
teardown(void **state)
{
	(void) state;
	return place_leave_full();
}

static Status
load(const char *text, mode_t mode)
{
	FILE *f = fopen("secret", "w");

	assert_true(f != NULL && fputs(text, f) >= 0 && fclose(f) == 0);
	assert_int_equal(chmod("secret", mode), 0);
	snprintf(config.peer_secret_file, sizeof config.peer_secret_file, "secret");
	return secret_load();
}

static void
lines_are_told_apart(void **state)
{
	uint8_t one[SECRET_PROOF], two[SECRET_PROOF];
	SecretClaim other = claim;

	(void) state;
	assert_int_equal(secret_load(), ST_OK);
	assert_false(secret_known());
	assert_false(secret_required());
	assert_int_equal(secret_of_proof(&claim, memset(one, 0, sizeof one)), SECRET_NONE);
	assert_int_equal(load(ONE "\r\n\n  \n" TWO, 0400), ST_OK);
	assert_true(secret_known());
	assert_true(secret_required());
	secret_prove(0, &claim, one);
	secret_prove(1, &claim, two);
	assert_int_equal(secret_of_proof(&claim, one), 0);
	assert_int_equal(secret_of_proof(&claim, two), 1);
	assert_false(secret_proves(0, &claim, two));
	assert_false(secret_proves(2, &claim, two));
	other.purpose = "another purpose";
	assert_int_equal(secret_of_proof(&other, one), SECRET_NONE);
	other = (SecretClaim){ "a purpose", { { (const uint8_t *) "sai", 3 }, { NULL, 0 } } };
	assert_int_equal(secret_of_proof(&other, one), SECRET_NONE);
	/* In another order, then without the first. */
	assert_int_equal(load(TWO "\n" ONE "\n", 0600), ST_OK);
	assert_int_equal(secret_of_proof(&claim, one), 1);
	assert_int_equal(load(TWO "\n", 0600), ST_OK);
	assert_int_equal(secret_of_proof(&claim, one), SECRET_NONE);
	assert_int_equal(secret_of_proof(&claim, two), 0);
}

/* Nothing that is wrong with the file takes away what is known, and no complaint tells what is in it. */
static void
what_is_wrong_changes_nothing(void **state)
{
	static const struct {
		const char *text;
		mode_t mode;
	} wrong[] = { { ONE "\n", 0640 },    { ONE "\n", 0604 },      { "", 0600 },
				  { "\n\n", 0600 },      { ONE "0\n", 0600 },     { "-" ONE, 0600 },
				  { ONE " " TWO, 0600 }, { TWO "\nxyz\n", 0600 }, { "g" TWO, 0600 } };
	uint8_t proof[SECRET_PROOF];

	(void) state;
	assert_int_equal(load(TWO, 0600), ST_OK);
	secret_prove(0, &claim, proof);
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
		assert_int_equal(load(wrong[i].text, wrong[i].mode), ST_BAD_SETTING);
		assert_null(strstr(status_detail(), "0011"));
		assert_null(strstr(status_detail(), "2222"));
		assert_int_equal(secret_of_proof(&claim, proof), 0);
	}
	snprintf(config.peer_secret_file, sizeof config.peer_secret_file, "missing");
	assert_int_equal(secret_load(), ST_BAD_SETTING);
	snprintf(config.peer_secret_file, sizeof config.peer_secret_file, ".");
	assert_int_equal(secret_load(), ST_BAD_SETTING);
	config.peer_secret_file[0] = '\0';
	assert_int_equal(config_assign("peer_auth", "require", &config), ST_OK);
	assert_int_equal(secret_load(), ST_BAD_SETTING);
	assert_int_equal(secret_of_proof(&claim, proof), 0);
	assert_int_equal(config_assign("peer_auth", "auto", &config), ST_OK);
	assert_int_equal(secret_load(), ST_OK);
	assert_false(secret_known());
	assert_int_equal(secret_of_proof(&claim, proof), SECRET_NONE);
}

static void
a_secret_that_is_made_can_be_used(void **state)
{
	struct stat st;

	(void) state;
	assert_int_equal(secret_make_file("new"), ST_OK);
	assert_int_equal(stat("new", &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600);
	snprintf(config.peer_secret_file, sizeof config.peer_secret_file, "new");
	assert_int_equal(secret_load(), ST_OK);
	assert_true(secret_known());
	assert_int_equal(config_assign("peer_auth", "prefer", &config), ST_OK);
	assert_false(secret_required());
	assert_int_equal(secret_make_file("new"), ST_USAGE);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(lines_are_told_apart, setup, teardown),
		cmocka_unit_test_setup_teardown(what_is_wrong_changes_nothing, setup, teardown),
		cmocka_unit_test_setup_teardown(a_secret_that_is_made_can_be_used, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
