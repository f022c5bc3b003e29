/*
 * test_protobuf.c - the bytes of Protocol Buffers, what is refused, and the spellings that their JSON may have.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/protobuf.h"

typedef struct Sample {
	uint32_t which;
	int64_t number, color, chosen;
	bool flag;
	Slice bytes, inner;
	PbList numbers;
} Sample;

static const PbMessage sample;
static const char *const colors[] = { "RED", "BLUE", NULL };
static const PbField fields[] = {
	{ "some_number", 1, PB_INT64, PB_SINGLE, offsetof(Sample, number), NULL, NULL },
	{ "bytes", 2, PB_BYTES, PB_SINGLE, offsetof(Sample, bytes), NULL, NULL },
	{ "color", 3, PB_ENUM, PB_SINGLE, offsetof(Sample, color), NULL, colors },
	{ "numbers", 4, PB_INT64, PB_REPEATED, offsetof(Sample, numbers), NULL, NULL },
	{ "chosen", 5, PB_INT64, PB_ONEOF, offsetof(Sample, chosen), NULL, NULL },
	{ "inner", 6, PB_MESSAGE, PB_ONEOF, offsetof(Sample, inner), &sample, NULL },
	{ "flag", 64, PB_BOOL, PB_SINGLE, offsetof(Sample, flag), NULL, NULL },
};
static const PbMessage sample = { fields, sizeof fields / sizeof *fields, sizeof(Sample) };

#define BYTES(text) slice_of(text, sizeof text - 1)

static void
fields_are_decoded_and_unknown_ones_skipped(void **state)
{
	Slice wire = BYTES(
		"\x08\x96\x01\x22\x02\x01\x02\x4d....\x12\x02hi\x20\x03\x51........\x28\x07\x32\x00\x80\x04\x01");
	uint64_t number;
	Sample s;

	(void) state;
	assert_int_equal(pb_decode(&sample, wire, &s), ST_OK);
	assert_int_equal(s.number, 150);
	assert_true(slice_eq(s.bytes, slice_str("hi")) && s.flag);
	assert_int_equal(s.which, 6);
	assert_non_null(s.inner.data);
	for (uint64_t i = 1; i <= 3; i++)
		assert_true(pb_next_number(&s.numbers, &number) && number == i);
	assert_false(pb_next_number(&s.numbers, &number));
}

static void
malformed_bytes_are_refused(void **state)
{
	const Slice bad[] = { BYTES("\x08"),         BYTES("\x12\x03hi"), BYTES("\x00\x00"), BYTES("\x0a\x00"),
						  BYTES("\x22\x01\x80"), BYTES("\x4b"),       BYTES("\x4d..."),  BYTES("\x10\x01") };
	Sample s;

	(void) state;
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		assert_int_equal(pb_decode(&sample, bad[i], &s), ST_BAD_REQUEST);
}

static void
a_wrong_guess_of_a_length_does_no_harm(void **state)
{
	static const uint8_t zeros[20000];
	static const size_t sizes[] = { 0, 1, 125, 126, 16380, 16381, sizeof zeros };
	Buf out = { 0 };

	(void) state;
	for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++)
		for (size_t k = 0; k < sizeof sizes / sizeof *sizes; k++) {
			PbWriter w = { &out, ST_OK };
			size_t begun;
			Sample s;

			buf_clear(&out);
			begun = pb_begin(&w, 6, sizes[k]);
			pb_put_bytes(&w, 2, slice_of(zeros, sizes[i]));
			pb_end(&w, begun);
			assert_int_equal(pb_decode(&sample, slice_buf(&out), &s), ST_OK);
			assert_int_equal(out.len, 1 + varint_len(s.inner.len) + s.inner.len);
			assert_int_equal(pb_decode(&sample, s.inner, &s), ST_OK);
			assert_int_equal(s.bytes.len, sizes[i]);
		}
	buf_free(&out);
}

static void
json_has_many_spellings_and_one_form(void **state)
{
	static const struct {
		const char *given, *wanted; /* NULL: it is refused */
	} cases[] = {
		{ "", "{}" },
		{ "{\"someNumber\":-9223372036854775808}", "{\"some_number\":\"-9223372036854775808\"}" },
		{ "{\"some_number\":\"0\",\"flag\":false,\"color\":\"RED\",\"numbers\":[],\"x\":[{}],\"bytes\":null}",
		  "{}" },
		{ "{\"chosen\":0,\"color\":1}", "{\"color\":\"BLUE\",\"chosen\":\"0\"}" },
		{ "{\"chosen\":1,\"inner\":{\"bytes\":\"AP8=\"}}", "{\"inner\":{\"bytes\":\"AP8=\"}}" },
		{ "{\"numbers\":[0,\"2\"],\"color\":7}", "{\"color\":7,\"numbers\":[\"0\",\"2\"]}" },
		{ "{\"some_number\":9223372036854775808}", NULL },
		{ "{\"color\":\"GREEN\"}", NULL },
		{ "{\"bytes\":\"*\"}", NULL },
		{ "{\"flag\":1}", NULL },
		{ "{\"inner\":{}", NULL },
		{ "[]", NULL },
	};

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		Slice text = slice_str(cases[i].given);
		Buf wire = { 0 }, json = { 0 };

		assert_int_equal(pb_from_json(&sample, &text, &wire),
						 cases[i].wanted != NULL ? ST_OK : ST_BAD_REQUEST);
		if (cases[i].wanted != NULL) {
			assert_int_equal(pb_to_json(&sample, slice_buf(&wire), &json), ST_OK);
			assert_int_equal(buf_append(&json, "", 1), ST_OK);
			assert_string_equal(json.data, cases[i].wanted);
		}
		buf_free(&wire);
		buf_free(&json);
	}
}

static void
depth_is_bounded(void **state)
{
	Buf json = { 0 }, wire = { 0 };
	Slice text;

	(void) state;
	for (int i = 0; i < 100000; i++)
		assert_int_equal(buf_append_slice(&json, slice_str("{\"inner\":")), ST_OK);
	text = slice_buf(&json);
	assert_int_equal(pb_from_json(&sample, &text, &wire), ST_BAD_REQUEST);
	assert_non_null(strstr(status_detail(), "nested"));
	buf_free(&json);
	buf_free(&wire);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(fields_are_decoded_and_unknown_ones_skipped),
		cmocka_unit_test(malformed_bytes_are_refused),
		cmocka_unit_test(a_wrong_guess_of_a_length_does_no_harm),
		cmocka_unit_test(json_has_many_spellings_and_one_form),
		cmocka_unit_test(depth_is_bounded),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
