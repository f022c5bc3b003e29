/*
 * test_words.c - lines into words, arguments by the table, options, numbers and times.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/duration.h"
#include "kvctl.h"

static void
test_split(void **state)
{
	static const struct { const char *line; int n; const char *words[4]; size_t last_len; } cases[] = {
		{ "", 0, { NULL }, 0 }, { "  # only a comment", 0, { NULL }, 0 }, { "put a b", 3, { "put", "a", "b" }, 1 },
		{ "a  \t b\r", 2, { "a", "b" }, 1 }, { "put 'a b' \"c\\td\"", 3, { "put", "a b", "c\td" }, 3 },
		{ "x '' \"\"", 3, { "x", "", "" }, 0 }, { "a\"b c\"d'e f'", 1, { "ab cde f" }, 8 },
		{ "'\\n'", 1, { "\\n" }, 2 }, { "\"\\\"\"", 1, { "\"" }, 1 }, { "a#b #c", 1, { "a#b" }, 3 },
		{ "\"\\x00\\x01\"", 1, { "" }, 2 },
	};
	static const char *const bad[] = { "'a", "\"a", "a \"b", "\"a\\\"", "\"\\q\"" };
	Words w;

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		assert_int_equal(words_split(&w, cases[i].line, strlen(cases[i].line)), ST_OK);
		assert_int_equal(w.n, cases[i].n);
		for (size_t k = 0; k < w.n; k++)
			assert_string_equal((const char *) w.word[k].data, cases[i].words[k]);
		if (w.n > 0)
			assert_int_equal(w.word[w.n - 1].len, cases[i].last_len);
		words_free(&w);
	}
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
		if (words_split(&w, bad[i], strlen(bad[i])) != ST_USAGE)
			fail_msg("accepted %s", bad[i]);
		words_free(&w);
	}
}

/* Words stay where they are while the line's memory grows. */
static void
test_split_many(void **state)
{
	char *line = malloc(100000 * 2 + 1);
	Words w;

	(void) state;
	assert_non_null(line);
	for (int i = 0; i < 100000; i++)
		memcpy(line + (size_t) i * 2, "x ", 3);
	assert_int_equal(words_split(&w, line, 200000), ST_OK);
	assert_int_equal(w.n, 100000);
	for (size_t i = 0; i < w.n; i++)
		assert_string_equal((const char *) w.word[i].data, "x");
	words_free(&w);
	free(line);
}

static void
test_numbers(void **state)
{
	static const char *const bad_times[] = { "", "x", "5s ", "-1s", "5y", "s", "1e99d" };
	static const char *const bad_u64[] = { "", "-1", "1x", " 1", "18446744073709551616" };
	uint64_t ms, u;
	int64_t i;
	char text[40];

	(void) state;
	assert_true(duration_parse(slice_str("250ms"), 0, &ms) == ST_OK && ms == 250);
	assert_true(duration_parse(slice_str("1.5s"), 0, &ms) == ST_OK && ms == 1500);
	assert_true(duration_parse(slice_str("7d"), 0, &ms) == ST_OK && ms == 7 * 86400000);
	assert_true(duration_parse(slice_str("0"), 0, &ms) == ST_OK && ms == 0);
	assert_true(duration_parse(slice_str("5"), 0, &ms) == ST_OK && ms == 5);
	assert_true(duration_parse(slice_str("9007199254740992"), 0, &ms) == ST_OK && ms == UINT64_C(9007199254740992));
	assert_int_equal(duration_parse(slice_str("9007199254740994"), 0, &ms), ST_VALUE_TOO_LARGE);
	for (size_t k = 0; k < sizeof bad_times / sizeof bad_times[0]; k++)
		if (duration_parse(slice_str(bad_times[k]), 0, &ms) == ST_OK)
			fail_msg("accepted %s", bad_times[k]);
	assert_true(u64_parse("18446744073709551615", &u) == ST_OK && u == UINT64_MAX);
	for (size_t k = 0; k < sizeof bad_u64 / sizeof bad_u64[0]; k++)
		if (u64_parse(bad_u64[k], &u) == ST_OK)
			fail_msg("accepted %s", bad_u64[k]);
	assert_true(i64_parse("-9223372036854775808", &i) == ST_OK && i == INT64_MIN);
	assert_true(i64_parse("+5", &i) == ST_OK && i == 5);
	assert_int_equal(i64_parse("9223372036854775808", &i), ST_USAGE);
	assert_int_equal(i64_parse("-", &i), ST_USAGE);
	duration_text(UINT64_C(3725) * 1000000000, text, sizeof text);
	assert_string_equal(text, "1:02:05");
	size_text(1536, text, sizeof text);
	assert_string_equal(text, "1.5 kB");
}

static kv_bytes words[16];

static int
split(const char *line)
{
	static Words w;

	words_free(&w);
	assert_int_equal(words_split(&w, line, strlen(line)), ST_OK);
	memcpy(words, w.word, w.n * sizeof words[0]);
	return (int) w.n;
}

static bool
parse(Ctl *ctl, const char *line, Args *a)
{
	int n = split(line);

	/* Each line stands for a run of its own, and the words of the last one are freed. */
	memset(ctl->given, 0, sizeof ctl->given);
	ctl->command = words[0].data;
	return args_parse(ctl, command_find(words[0].data), words + 1, n - 1, a);
}

static void
test_args(void **state)
{
	static const char *const bad[] = { "put", "put a b c", "put a --ttl", "put a b --nope", "scan --keys=1",
		"put a -q=1" };
	Ctl ctl = { .out.file = stdout, .shell = true };
	Args a;

	(void) state;
	assert_true(parse(&ctl, "put --ttl 5s k --if-version=7 v --keep-ttl", &a));
	assert_int_equal(a.n, 2);
	assert_string_equal((const char *) a.positional[0].data, "k");
	assert_string_equal((const char *) a.positional[1].data, "v");
	assert_string_equal((const char *) a.option[0]->data, "5s");
	assert_string_equal((const char *) a.option[3]->data, "7");
	assert_null(a.option[1]);
	assert_non_null(a.option[8]);
	assert_true(parse(&ctl, "put a -- --ttl", &a));
	assert_int_equal(a.n, 2);
	assert_string_equal((const char *) a.positional[1].data, "--ttl");
	assert_true(parse(&ctl, "incr a -5", &a));
	assert_string_equal((const char *) a.positional[1].data, "-5");
	assert_true(parse(&ctl, "scan --prefix=", &a));
	assert_int_equal(a.option[0]->len, 0);
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		if (parse(&ctl, bad[i], &a))
			fail_msg("accepted %s", bad[i]);
	/* Options of the program stand behind a command too, but not in the shell. */
	ctl.shell = false;
	assert_true(parse(&ctl, "get a -p 5 b --format json -hx", &a));
	assert_int_equal(a.n, 2);
	assert_string_equal(ctl.port, "5");
	assert_string_equal(ctl.host, "x");
	assert_int_equal(ctl.out.format, FORMAT_JSON);
	assert_false(parse(&ctl, "get a --format yaml", &a));
	assert_false(parse(&ctl, "get a --timeout 5x", &a));
	split("x");
}

/* Every command: a page, and options within the bound. */
static void
test_table(void **state)
{
	(void) state;
	for (int i = 0; i < command_count; i++) {
		const Command *c = &command_table[i];

		assert_ptr_equal(command_find(c->name), c);
		assert_non_null(c->run);
		if (c->goes_to == 0 || c->writes == 0 || c->in_transaction == 0 || c->completes == TAB_UNSAID)
			fail_msg("the row of %s lacks its FACTS", c->name);
		assert_true(c->completes != TAB_ACTIONS || c->actions != NULL);
		assert_true(c->writes == ONLY_READS || c->in_transaction != TXN_READS_STORED);
		for (const CommandAction *a = c->actions; a != NULL && a->names != NULL; a++)
			assert_true(!a->writes || c->writes != ONLY_READS);
		assert_true(c->summary[0] != '\0' && (c->max < 0 || c->min <= c->max));
	}
}

static void
test_exit_codes(void **state)
{
	(void) state;
	assert_int_equal(exit_code_of(KV_OK), 0);
	assert_int_equal(exit_code_of(KV_NOT_FOUND), 1);
	assert_int_equal(exit_code_of(KV_CONDITION_FAILED), 1);
	assert_int_equal(exit_code_of(KV_USAGE), 2);
	assert_int_equal(exit_code_of(KV_CANNOT_CONNECT), 3);
	assert_int_equal(exit_code_of(KV_TIMEOUT), 4);
	assert_int_equal(exit_code_of(KV_NO_SPACE), 4);
	assert_int_equal(exit_code_of(77), 4);
	assert_int_equal(exit_code_of(KV_OUTCOME_UNKNOWN), 5);
}

static void
test_pidfile(void **state)
{
	static const char *const bad[] = { "", "x\n", "1\n2\n", "1\n2\n3\n", "1\n2\n3\n/d\n", "0\n2\n3\n/d\nready\n",
		"1\n70000\n3\n/d\nready\n" };
	PidFile p;

	(void) state;
	assert_int_equal(pidfile_parse("123\n7400\n1700000000\n/data\nready\n127.0.0.1,::1\n", &p), ST_OK);
	assert_true(p.pid == 123 && p.port == 7400 && p.start_s == 1700000000);
	assert_string_equal(p.dir, "/data");
	assert_string_equal(p.state, "ready");
	assert_string_equal(p.listen, "127.0.0.1");
	assert_int_equal(pidfile_parse("1\n2\n1700000000123\n/data\nstarting\n", &p), ST_OK);
	assert_int_equal(p.start_s, 1700000000);
	assert_int_equal(pidfile_parse("1\n2\n3\n/d\nready\n*", &p), ST_OK);
	assert_string_equal(p.listen, "127.0.0.1");
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		if (pidfile_parse(bad[i], &p) == ST_OK)
			fail_msg("accepted case %zu", i);
}

/* put p C:\new and put p {"a":1}: what a person is asked about. */
static void
test_doubtful(void **state)
{
	static const struct {
		const char *line, *doubtful;
	} cases[] = {
		{ "put p C:\\new\\table x", "C:\\new\\table" }, { "put p 'C:\\new'", NULL },  { "put p \"C:\\new\"", NULL },
		{ "put p 'a b'\\x41", "'a b'\\x41" },          { "put p a\\\\new", "a\\\\new" },
		{ "put p #red", "#red" },                     { "put p a#b # c", NULL },    { "#put", NULL },
		{ "put p \"a\"b", "\"a\"b" },                 { "put p a=\"b\"", "a=\"b\"" },
		{ "put n 5; ", "5;" },                        { "put n '5;'", NULL },
		{ "put a;b 5", NULL },                        { "put ;", NULL },
		{ "put p {\"a\":1} y", "{\"a\":1}" },          { "put p '{\"a\":1}'", NULL },
		{ "scan --start=\"a b\"", NULL },             { "put \"a\"\"b\"", "\"a\"\"b\"" },
	};

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		Words w;
		Status st = words_split(&w, cases[i].line, strlen(cases[i].line));

		assert_int_equal(st, ST_OK);
		if (cases[i].doubtful == NULL) {
			assert_null(w.doubt);
		} else {
			assert_int_equal(w.doubtful.len, strlen(cases[i].doubtful));
			assert_memory_equal(w.doubtful.data, cases[i].doubtful, w.doubtful.len);
		}
		words_free(&w);
	}
}

/* Help in a narrow window: no word is cut, and text stays below text. */
static void
test_fold(void **state)
{
	static const struct {
		const char *line, *want;
	} cases[] = {
		{ "short", "short\n" },
		{ "", "\n" },
		{ "one two three four five six seven eight nine ten",
		  "one two three four five six seven eight\nnine ten\n" },
		{ "  --option X   what it does, in more words than fit into the line",
		  "  --option X   what it does, in more\n               words than fit into the\n               line\n" },
		{ "          a continuation that is too long, too",
		  "          a continuation that is too\n          long, too\n" },
		{ "0123456789012345678901234567890123456789012345", "0123456789012345678901234567890123456789012345\n" },
	};

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char *text = NULL;
		size_t len;
		FILE *f = open_memstream(&text, &len);

		assert_non_null(f);
		fold_line(f, cases[i].line, strlen(cases[i].line), 40);
		fclose(f);
		assert_string_equal(text, cases[i].want);
		free(text);
	}
#define FULL_LINE "  -x   0123456789 0123456789 0123456789 0123456789 0123456789 0123456789 0123456789 0123456789 012"
	char full[] = FULL_LINE "\n       goes on\n       not this\n  -y   " FULL_LINE "\n  -z   z\n";

	fold_join(full);
	assert_string_equal(full, FULL_LINE " goes on\n       not this\n  -y   " FULL_LINE "\n  -z   z\n");
}

static void
test_nearest(void **state)
{
	static const struct {
		const char *typed, *want;
	} cases[] = {
		{ "putt", "put" }, { "pu", "put" }, { "upt", "put" },      { "scna", "scan" }, { "sttaus", "status" },
		{ "ge", "get" },   { "x", NULL },   { "frobnicate", NULL }, { "", NULL },      { "no", NULL },
	};
	static const char *const names[] = { "put", "get", "scan", "status", "is" };

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		Nearest n = { 0 };

		for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
			nearest_consider(&n, cases[i].typed, names[k]);
		if (cases[i].want == NULL)
			assert_null(n.name);
		else
			assert_string_equal(n.name, cases[i].want);
	}
	assert_string_equal(command_synonym("set"), "put");
	assert_null(command_synonym("put"));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_split), cmocka_unit_test(test_split_many), cmocka_unit_test(test_numbers),
		cmocka_unit_test(test_args), cmocka_unit_test(test_table), cmocka_unit_test(test_exit_codes),
		cmocka_unit_test(test_pidfile), cmocka_unit_test(test_nearest), cmocka_unit_test(test_fold),
		cmocka_unit_test(test_doubtful),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
