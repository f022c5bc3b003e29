/* test_fetch_client.c - requests to another node's client port: answers of every size, and how the connection ends. */
#include "../../libkv/fake_server.h"

#include "../../../../replication/catchup/fetch_internal.h"
#include "../../../lib/place.h"
#include "common/config.h"
#include "port/secret.h"

#define LARGE 3000000

static FetchClient client = { .conn = CONN_NONE };

static Status
open_to(const Fake *f, uint8_t cluster)
{
	Control self = { .node_incarnation = 1 };
	char address[32];

	memset(self.cluster_id, cluster, sizeof self.cluster_id);
	(void) snprintf(address, sizeof address, "127.0.0.1:%u", f->port);
	return fetch_client_open(&client, address, &self);
}

/* STATS comes back as it was sent. */
static void
test_calls(void **state)
{
	uint8_t *sent = malloc(LARGE);
	Slice answer;
	Fake f;

	(void) state;
	assert_non_null(sent);
	for (size_t i = 0; i < LARGE; i++)
		sent[i] = (uint8_t) (i * 7 + i / 251);
	fake_start(&f, fake_polite);
	assert_int_equal(open_to(&f, 0), ST_OK);
	for (size_t len = 1; len <= LARGE; len = len * 5 + 1) {
		assert_int_equal(fetch_client_call(&client, PROTO_STATS, slice_of(sent, len), &answer), ST_OK);
		assert_int_equal(answer.len, len);
		assert_memory_equal(answer.data, sent, len);
	}
	assert_int_equal(conn_is_plain(&client.conn), !fake_conn_on);
	fetch_client_close(&client);
	assert_int_equal(open_to(&f, 1), ST_FOREIGN);
	assert_false(fetch_client_is_open(&client));
	fake_stop(&f);
	free(sent);
}

static void
hang_up(Fake *f, int fd, int n)
{
	ProtoHeader h;

	(void) n;
	if (fake_hello(f, fd))
		(void) fake_request(f, fd, &h);
}

static void
test_lost(void **state)
{
	Slice answer;
	Fake f;

	(void) state;
	fake_start(&f, hang_up);
	assert_int_equal(open_to(&f, 0), ST_OK);
	assert_int_equal(fetch_client_call(&client, PROTO_PING, slice_of("x", 1), &answer), ST_CLOSED);
	assert_string_equal(status_detail(), "the connection to the other node was lost");
	assert_false(fetch_client_is_open(&client));
	fake_stop(&f);
}

static void
stay_silent(Fake *f, int fd, int n)
{
	ProtoHeader h;

	(void) n;
	if (fake_hello(f, fd))
		while (fake_request(f, fd, &h))
			continue;
}

static void
test_silence(void **state)
{
	Slice answer;
	Fake f;

	(void) state;
	fake_start(&f, stay_silent);
	assert_int_equal(open_to(&f, 0), ST_OK);
	client.answer_ms = 20;
	assert_int_equal(fetch_client_call(&client, PROTO_PING, slice_of("x", 1), &answer), ST_TIMEOUT);
	client.answer_ms = 0;
	assert_false(fetch_client_is_open(&client));
	fake_stop(&f);
}

/* Even a copy of a petabyte gives its source up after five minutes without a byte. */
static void
test_lost_source(void **state)
{
	FetchJob job = { .order = { .snapshot = true, .address = "127.0.0.1:1" } };

	(void) state;
	(void) place_enter();
	assert_int_equal(fetch_source_save(&job, UINT64_C(1) << 50), ST_OK);
	assert_int_equal(fetch_source_recall(&job), ST_OK);
	assert_false(fetch_source_is_lost(&job, ST_TIMEOUT, 0));
	job.failing_ms -= 100000;
	assert_false(fetch_source_is_lost(&job, ST_TIMEOUT, 0));
	job.failing_ms -= 200001;
	assert_true(fetch_source_is_lost(&job, ST_TIMEOUT, 0));
	assert_false(fetch_source_is_lost(&job, ST_TIMEOUT, 1));
	assert_false(fetch_source_is_lost(&job, status_fail(ST_CLOSED, "the connection was lost"), 1));
	assert_true(fetch_source_is_lost(&job, status_fail(ST_CLOSED, "it answered NO_SPACE: its disk"), 1));
	assert_int_equal(place_leave_full(), 0);
}

static int with_proof; /* bytes of it that liar() answers; -1: it does not know AUTH */

static void
liar(Fake *f, int fd, int n)
{
	static const uint8_t proof[SECRET_NONCE + SECRET_PROOF];
	ProtoHeader h;

	(void) n;
	if (!fake_hello(f, fd))
		return;
	while (fake_request(f, fd, &h))
		if (with_proof < 0 ? !fake_error(fd, &h, ST_UNKNOWN_COMMAND, 0, "what?")
						   : !fake_frame(fd, &h, ST_OK, proof, (size_t) with_proof))
			return;
}

/* What it gives would become data here: it has to show that it is one of the cluster's. */
static void
test_proof(void **state)
{
	Fake f;

	(void) state;
	(void) place_enter();
	assert_int_equal(secret_make_file("secret"), ST_OK);
	snprintf(config.peer_secret_file, sizeof config.peer_secret_file, "secret");
	assert_int_equal(config_assign("peer_tls", "off", &config), ST_OK); /* the other side cannot encrypt */
	assert_int_equal(secret_load(), ST_OK);
	fake_start(&f, liar);
	for (with_proof = -1; with_proof <= SECRET_NONCE + SECRET_PROOF; with_proof += 13) {
		assert_int_equal(open_to(&f, 0), ST_CLOSED);
		assert_non_null(strstr(status_detail(), "does not prove that it knows this cluster's secret"));
		assert_false(fetch_client_is_open(&client));
	}
	with_proof = -1;
	assert_int_equal(config_assign("peer_auth", "prefer", &config), ST_OK);
	assert_int_equal(open_to(&f, 0), ST_OK); /* one that has not been told the secret yet */
	fetch_client_close(&client);
	fake_stop(&f);
	config_init();
	assert_int_equal(secret_load(), ST_OK);
	assert_int_equal(place_leave_full(), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_calls), cmocka_unit_test(test_lost),
										cmocka_unit_test(test_silence), cmocka_unit_test(test_lost_source),
										cmocka_unit_test(test_proof) };
	int failed = cmocka_run_group_tests(tests, NULL, NULL);

	fake_conn_on = true;
	failed += cmocka_run_group_tests_name("on the fake kind", tests, NULL, NULL);
	return failed + (fake_conn_handshakes == 0 || fake_conn_again == 0 || fake_conn_inside == 0);
}
