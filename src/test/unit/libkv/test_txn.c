/*
 * test_txn.c - transactions of the client: what they remember, what goes over the wire, and that they come once.
 */
#include "fake_server.h"

/* Behind prefix, stamp and count. */
#define OPS_AT (PROTO_WRITE_PREFIX + PROTO_STAMP + 8)

static _Atomic int batches;
static uint64_t serials[2];

/* The operation at *at of the last request: "kind condition key" as text; *at moves on. */
static const char *
op_text(const Fake *f, size_t *at)
{
	static char text[64];
	const uint8_t *p = f->last.data + *at;
	size_t head = PROTO_OP_HEADER + ((p[2] & 1) != 0 ? 8 : 0), key = get_u32(p + 4);

	snprintf(text, sizeof text, "%d %d %.*s", p[0], p[1], (int) key, (const char *) p + head);
	*at += head + key + get_u32(p + 8) + get_u32(p + 12);
	return text;
}

/* A client of such a server, with a transaction. options: of its URI. */
static kv_txn *
begin(Fake *f, FakeFn serve, const char *options, kv_client **c)
{
	kv_txn *t;

	fake_start(f, serve);
	assert_int_equal(kv_connect(c, fake_uri(f, NULL, options), NULL), KV_OK);
	assert_int_equal(kv_txn_begin(*c, &t), KV_OK);
	return t;
}

static void
end(Fake *f, kv_client *c, kv_txn *t, kv_value *v)
{
	kv_txn_free(t);
	kv_value_free(v);
	kv_close(c);
	fake_stop(f);
}

static void
a_commit_is_one_batch(void **state)
{
	kv_write_options ttl = { .ttl_ms = 1000 };
	kv_value v = { 0 };
	uint64_t version = 0;
	size_t at = OPS_AT;
	kv_client *c;
	kv_txn *t;
	Fake f;

	(void) state;
	t = begin(&f, fake_polite, "?timeout=20s&ack=none", &c);
	assert_int_equal(kv_txn_get(t, kv_str("k03"), &v), KV_OK);
	assert_string_equal((char *) v.data, "v03");
	assert_int_equal(get_u64(f.last.data + PROTO_READ_PREFIX), 0);
	assert_int_equal(kv_txn_get(t, kv_str("x"), &v), KV_NOT_FOUND);
	assert_int_equal(get_u64(f.last.data + PROTO_READ_PREFIX), 4711); /* the snapshot of the first read */
	assert_int_equal(kv_txn_get(t, kv_str("k04"), &v), KV_OK);
	assert_int_equal(kv_txn_put(t, kv_str("k04"), kv_str("new"), &ttl), KV_OK);
	assert_int_equal(kv_txn_get(t, kv_str("k04"), &v), KV_OK);
	assert_string_equal((char *) v.data, "new");
	assert_true(v.version == 0 && v.ttl_ms == 1000);
	assert_int_equal(kv_txn_delete(t, kv_str("k05")), KV_OK);
	assert_int_equal(kv_txn_get(t, kv_str("k05"), &v), KV_NOT_FOUND);
	assert_int_equal(kv_txn_get(t, kv_str("y"), &v), KV_NOT_FOUND);
	assert_int_equal(kv_txn_delete(t, kv_str("y")), KV_OK); /* there is nothing to delete */
	assert_int_equal(kv_txn_get(t, kv_str(""), &v), KV_USAGE);
	assert_int_equal(f.requests, 4);
	assert_int_equal(kv_txn_commit(t, &version), KV_OK);
	assert_int_equal(version, 100);
	assert_int_equal(f.requests, 5);
	assert_int_equal(f.last.data[0], 0);                   /* quorum, whatever the handle says */
	assert_int_equal(f.last.data[1], PROTO_WRITE_STAMPED); /* without the option retry, too */
	assert_int_equal(get_u32(f.last.data + OPS_AT - 8), 5);
	assert_string_equal(op_text(&f, &at), "1 3 k04");
	assert_string_equal(op_text(&f, &at), "2 0 k05");
	assert_string_equal(op_text(&f, &at), "8 3 k03");
	assert_string_equal(op_text(&f, &at), "8 1 x");
	assert_string_equal(op_text(&f, &at), "8 1 y");
	assert_int_equal(at, f.last.len);
	/* The next one knows nothing of it. Who only reads sends no batch. */
	assert_int_equal(kv_txn_get(t, kv_str("k04"), &v), KV_OK);
	assert_string_equal((char *) v.data, "v04");
	assert_int_equal(kv_txn_commit(t, &version), KV_OK);
	assert_int_equal(version, 0);
	assert_int_equal(f.requests, 6);
	assert_int_equal(kv_put(c, kv_str("a"), kv_str("b"), NULL, NULL), KV_OK);
	assert_true(f.last.data[0] == 2 && f.last.data[1] == 0); /* the options of the handle are as they were */
	kv_txn_free(NULL);
	end(&f, c, t, &v);
}

/* What nobody wants to know is not read; what is asked for later is. */
static void
numbers_are_read_when_they_are_wanted(void **state)
{
	size_t at = OPS_AT;
	kv_value v = { 0 };
	kv_client *c;
	kv_txn *t;
	Fake f;

	(void) state;
	t = begin(&f, fake_polite, "?timeout=20s", &c);
	assert_int_equal(kv_txn_incr(t, kv_str("n"), 5, NULL), KV_OK);
	assert_int_equal(kv_txn_incr(t, kv_str("m"), -7, NULL), KV_OK);
	assert_int_equal(f.requests, 0);
	assert_int_equal(kv_txn_get(t, kv_str("m"), &v), KV_OK);
	assert_string_equal((char *) v.data, "-7");
	assert_int_equal(kv_txn_incr(t, kv_str("m"), 1, NULL), KV_OK);
	assert_int_equal(kv_txn_get(t, kv_str("m"), &v), KV_OK);
	assert_string_equal((char *) v.data, "-6");
	assert_int_equal(kv_txn_incr(t, kv_str("k01"), 1, NULL), KV_OK);
	assert_int_equal(kv_txn_get(t, kv_str("k01"), &v), KV_NOT_INTEGER);
	assert_int_equal(kv_txn_commit(t, NULL), KV_OK);
	assert_int_equal(get_u32(f.last.data + OPS_AT - 8), 3);
	assert_string_equal(op_text(&f, &at), "3 0 n");
	assert_string_equal(op_text(&f, &at), "1 1 m");
	assert_string_equal(op_text(&f, &at), "8 3 k01");
	end(&f, c, t, &v);
}

/* No key may be read. */
static void
serve_denied(Fake *f, int fd, int n)
{
	ProtoHeader h;
	bool ok = fake_hello(f, fd);

	(void) n;
	while (ok && fake_request(f, fd, &h))
		ok = h.type == PROTO_SCAN ? fake_error(fd, &h, ST_DENIED, 0, "no right to read")
								  : fake_answer(f, fd, &h);
}

/* An error when a key is read says neither that it is absent, nor that nothing is added to it. */
static void
what_cannot_be_read_is_not_forgotten(void **state)
{
	size_t at = OPS_AT;
	kv_value v = { 0 };
	kv_client *c;
	kv_txn *t;
	Fake f;

	(void) state;
	t = begin(&f, serve_denied, "?timeout=20s", &c);
	kv_set_allowed(c, 1); /* of ranges */
	assert_int_equal(kv_txn_incr(t, kv_str("n"), 5, NULL), KV_OK);
	assert_int_equal(kv_txn_get(t, kv_str("n"), &v), KV_DENIED);
	assert_int_equal(get_u32(f.last.data + PROTO_READ_PREFIX + 16) & PROTO_RANGE_ALLOWED, 0);
	assert_int_equal(kv_txn_commit(t, NULL), KV_OK);
	assert_int_equal(get_u32(f.last.data + OPS_AT - 8), 1);
	assert_string_equal(op_text(&f, &at), "3 0 n");
	end(&f, c, t, &v);
}

/* The first batches fail: somebody was faster. */
static void
serve_late(Fake *f, int fd, int n)
{
	ProtoHeader h;
	bool ok = fake_hello(f, fd);

	(void) n;
	while (ok && fake_request(f, fd, &h))
		ok = h.type == PROTO_BATCH && batches++ < 2
				 ? fake_error(fd, &h, ST_CONDITION_FAILED, 0, "the condition did not hold")
				 : fake_answer(f, fd, &h);
}

static int
copy(kv_txn *t, void *arg)
{
	kv_value v = { 0 };
	int code = kv_txn_get(t, kv_str("k01"), &v);

	++*(int *) arg;
	if (code == KV_OK)
		code = kv_txn_put(t, kv_str("copy"), (kv_bytes){ v.data, v.len }, NULL);
	kv_value_free(&v);
	return code;
}

static int
change_of_mind(kv_txn *t, void *arg)
{
	(void) copy(t, arg);
	return KV_NOT_FOUND;
}

static void
it_runs_again_while_others_are_faster(void **state)
{
	uint64_t version = 0;
	int runs = 0;
	kv_client *c;
	Fake f;

	(void) state;
	batches = 0;
	fake_start(&f, serve_late);
	assert_int_equal(kv_connect(&c, fake_uri(&f, NULL, "?timeout=20s"), NULL), KV_OK);
	assert_int_equal(kv_txn_run(c, copy, &runs, &version), KV_OK);
	assert_true(runs == 3 && batches == 3 && version == 100);
	runs = 0;
	assert_int_equal(kv_txn_run(c, change_of_mind, &runs, NULL), KV_NOT_FOUND);
	assert_true(runs == 1 && batches == 3);
	batches = -1000000;
	kv_set_timeout(c, 50);
	assert_int_equal(kv_txn_run(c, copy, &runs, NULL), KV_CONDITION_FAILED);
	assert_non_null(strstr(kv_error(), "another client changed"));
	kv_close(c);
	fake_stop(&f);
}

/* The first connection takes the batch and breaks. */
static void
serve_broken(Fake *f, int fd, int n)
{
	ProtoHeader h;
	bool ok = fake_hello(f, fd);

	while (ok && fake_request(f, fd, &h)) {
		if (h.type == PROTO_BATCH) {
			serials[n > 0] = get_u64(f->last.data + PROTO_WRITE_PREFIX + 8);
			if (batches++ == 0)
				return;
		}
		ok = fake_answer(f, fd, &h);
	}
}

static void
a_commit_in_doubt_is_sent_again(void **state)
{
	int runs = 0;
	kv_client *c;
	Fake f;

	(void) state;
	batches = 0;
	fake_start(&f, serve_broken);
	assert_int_equal(kv_connect(&c, fake_uri(&f, NULL, "?timeout=20s"), NULL), KV_OK);
	assert_int_equal(kv_txn_run(c, copy, &runs, NULL), KV_OK);
	assert_true(runs == 1 && batches == 2 && serials[0] != 0 && serials[0] == serials[1]);
	kv_close(c);
	fake_stop(&f);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_commit_is_one_batch),
		cmocka_unit_test(numbers_are_read_when_they_are_wanted),
		cmocka_unit_test(what_cannot_be_read_is_not_forgotten),
		cmocka_unit_test(it_runs_again_while_others_are_faster),
		cmocka_unit_test(a_commit_in_doubt_is_sent_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
