/*
 * test_grpc_fields.c - the fields of a request, and the blocks of answers as a decoder reads them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "../../../../backend/grpc/grpc_fields.h"
#include "backend/hpack.h"

static GrpcRequest *
request_with(const char *name, const char *value)
{
	static GrpcRequest q;

	grpc_request_clear(&q);
	grpc_request_add(&q, slice_str(name), slice_str(value));
	return &q;
}

static void
timeouts(void **state)
{
	static const char *const wrong[] = { "", "S", "5", "5s", "-5S", "123456789n", "1 S" };

	(void) state;
	assert_int_equal(request_with("grpc-timeout", "7u")->timeout_ns, 7000);
	assert_int_equal(request_with("grpc-timeout", "00000002M")->timeout_ns, UINT64_C(120000000000));
	assert_int_equal(request_with("grpc-timeout", "0S")->timeout_ns, 1); /* 0 would mean none */
	assert_in_range(request_with("grpc-timeout", "99999999H")->timeout_ns, UINT64_C(1) << 59,
					UINT64_C(1) << 62);
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
		assert_true(request_with("grpc-timeout", wrong[i])->malformed);
}

static void
types_and_tokens(void **state)
{
	GrpcRequest *q;

	(void) state;
	assert_true(request_with("content-type", "application/grpc+proto")->grpc);
	assert_false(request_with("content-type", "application/grpc-web")->grpc);
	q = request_with("authorization", "Bearer abc");
	assert_true(slice_eq(slice_of(q->token, q->token_len), slice_str("abc")));
	grpc_request_add(q, slice_str("token"), slice_str("own"));
	grpc_request_add(q, slice_str("authorization"), slice_str("of a proxy"));
	assert_true(slice_eq(slice_of(q->token, q->token_len), slice_str("own")));
}

static void
note(void *arg, Slice name, Slice value)
{
	assert_int_equal(buf_printf(arg, "%.*s=%.*s;", (int) name.len, (const char *) name.data, (int) value.len,
								(const char *) value.data),
					 ST_OK);
}

static void
expect(Slice block, const char *fields)
{
	static Hpack decoder;
	Buf seen = { 0 };

	hpack_init(&decoder);
	assert_int_equal(hpack_decode(&decoder, block, note, &seen), ST_OK);
	assert_true(slice_eq(slice_buf(&seen), slice_str(fields)));
	hpack_free(&decoder);
	buf_free(&seen);
}

static void
answers(void **state)
{
	Buf block = { 0 };

	(void) state;
	expect(grpc_answer_block(), ":status=200;content-type=application/grpc;");
	expect(grpc_success_block(), "grpc-status=0;");
	expect(grpc_unsupported_block(), ":status=415;");
	assert_int_equal(grpc_put_status(&block, 14, " 100% \xc3\xa4\n ", ""), ST_OK);
	expect(slice_buf(&block), "grpc-status=14;grpc-message=%20100%25 %C3%A4%0A%20;");
	buf_free(&block);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(timeouts),
		cmocka_unit_test(types_and_tokens),
		cmocka_unit_test(answers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
