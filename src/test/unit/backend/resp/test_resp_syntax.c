/*
 * test_resp_syntax.c - arguments of commands taken apart; and those of all commands are sound.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/resp_commands.h"
#include "../../../../backend/resp/commands/resp_syntax.h"

/* All parts: "name" or "TOKEN=name", in () with | or blanks between several, then ? and * as flags. */
static void
show(Slice text, bool alternatives, char *said, size_t size)
{
	SyntaxPart p;
	size_t n = strlen(said);
	bool first = true;

	while (syntax_next(&text, alternatives, &p)) {
		assert_true(p.kind == SYNTAX_ONE_OF || p.kind == SYNTAX_BLOCK || p.name.len + p.token.len > 0);
		n += (size_t) snprintf(said + n, size - n, "%s%.*s%s%.*s",
							   first          ? ""
							   : alternatives ? "|"
											  : " ",
							   (int) p.token.len, (const char *) p.token.data,
							   p.token.len > 0 && p.name.len > 0 ? "=" : "", (int) p.name.len,
							   (const char *) p.name.data);
		if (p.kind == SYNTAX_ONE_OF || p.kind == SYNTAX_BLOCK) {
			(void) snprintf(said + n, size - n, "(");
			show(p.text, p.kind == SYNTAX_ONE_OF, said, size);
			n = strlen(said);
			n += (size_t) snprintf(said + n, size - n, ")");
		}
		n += (size_t) snprintf(said + n, size - n, "%s%s", p.optional ? "?" : "", p.repeated ? "*" : "");
		first = false;
	}
}

static void
parts(void **state)
{
	static const char *const cases[][2] = {
		{ "", "" },
		{ "key", "key" },
		{ "key value [NX|XX] [GET] [EX seconds|PX milliseconds|KEEPTTL]",
		  "key value (NX|XX)? GET? (EX=seconds|PX=milliseconds|KEEPTTL)?" },
		{ "key [key ...]", "key*" },
		{ "key value [key value ...]", "(key value)*" },
		{ "AND|OR destkey key [key ...]", "(AND|OR) destkey key*" },
		{ "[MATCH pattern] [COUNT count]", "MATCH=pattern? COUNT=count?" },
		{ "key [start [end [BYTE|BIT]]]", "key (start (end (BYTE|BIT)?)?)?" },
		{ "[id ...]", "id?*" },
	};

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		char said[256] = "";

		show(slice_str(cases[i][0]), false, said, sizeof said);
		assert_string_equal(said, cases[i][1]);
	}
}

/* The table is what dispatch, COMMAND and redis-cli go by. */
static void
table(void **state)
{
	(void) state;
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c)) {
		char said[1024] = "";
		int kinds = ((c->flags & RESP_READ) != 0) + ((c->flags & RESP_WRITE) != 0) +
					((c->flags & RESP_ALONE) != 0) + ((c->flags & RESP_ATOMIC) != 0);

		assert_ptr_equal(resp_find(slice_str(c->name)), c);
		assert_int_equal(kinds, 1);
		assert_true(c->run != NULL && c->arity != 0 && c->summary[strlen(c->summary) - 1] == '.');
		assert_true((c->keys.first == 0) == (c->keys.step == 0));
		show(slice_str(c->syntax), false, said, sizeof said);
	}
	assert_null(resp_find(slice_str("nosuch")));
	assert_null(resp_find(slice_str("")));
	assert_non_null(resp_find(slice_str("GeT")));
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(parts), cmocka_unit_test(table) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
