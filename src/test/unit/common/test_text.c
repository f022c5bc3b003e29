/*
 * test_text.c - the text of a file does not depend on how its bytes arrive.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/text.h"

#define BYTES_MAX 32
#define SLICE(literal) { (const uint8_t *) (literal), sizeof(literal) - 1 }

/* Decodes `bytes` as if each read had brought `step` more of them. */
static void
decode_in_steps(Slice bytes, size_t step, char *out)
{
	TextDecoder d = { 0 };
	Slice waiting = slice_of(bytes.data, 0);

	for (size_t arrived = 0; arrived < bytes.len;) {
		size_t more = step < bytes.len - arrived ? step : bytes.len - arrived, len;

		arrived += more;
		waiting.len += more;
		assert_int_equal(text_decode(&d, &waiting, arrived == bytes.len, out, &len), ST_OK);
		out += len;
	}
	*out = '\0';
	text_end(&d);
}

static void
marks_and_characters_may_be_cut_anywhere(void **)
{
	static const Slice files[] = {
		SLICE("\xc3\xa4\xf0\x9f\x98\x80" TEXT_MARK),
		SLICE(TEXT_MARK "\xc3\xa4\xf0\x9f\x98\x80" TEXT_MARK),
		SLICE("\xff\xfe\xe4\0\x3d\xd8\0\xde\xff\xfe"),
		SLICE("\xfe\xff\0\xe4\xd8\x3d\xde\0\xfe\xff"),
		SLICE("\xff\xfe\0\0\xe4\0\0\0\0\xf6\1\0\xff\xfe\0\0"),
		SLICE("\0\0\xfe\xff\0\0\0\xe4\0\1\xf6\0\0\0\xfe\xff"),
	};
	char text[2 * TEXT_ROOM(BYTES_MAX)];

	for (size_t i = 0; i < sizeof files / sizeof *files; i++)
		for (size_t step = 1; step <= files[i].len; step++) {
			decode_in_steps(files[i], step, text);
			assert_string_equal(text, "\xc3\xa4\xf0\x9f\x98\x80" TEXT_MARK);
		}
}

static void
bytes_that_do_not_fit_are_named_by_their_line(void **)
{
	static const Slice files[] = {
		SLICE("a\nb\n\xfc\n"), SLICE("a\r\nb\r\n\0"),       SLICE("a\rb\r\xc3"),
		SLICE("\n\n\xc0\x80"), SLICE("\n\n\xed\xa0\x80\n"), SLICE("\xff\xfe\n\0\n\0\0\xdc\n\0"),
	};
	char text[TEXT_ROOM(BYTES_MAX)];
	size_t len;

	for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
		assert_int_equal(text_decode_file(files[i], "f", text, &len), ST_USAGE);
		assert_memory_equal(status_detail(), "f:3: ", 5);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(marks_and_characters_may_be_cut_anywhere),
		cmocka_unit_test(bytes_that_do_not_fit_are_named_by_their_line),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
