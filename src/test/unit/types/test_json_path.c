/*
 * test_json_path.c - the normal form of JSON, paths, regular expressions and changes, as tables of examples.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "types/json_change.h"
#include "types/json_document.h"
#include "types/redis_size.h"
#include "types/regex.h"

#define COUNT(table) (sizeof(table) / sizeof *(table))

/* Compares a result with its expected text. An expected failure is a "!" and a part of its detail. */
static void
check(const char *what, Status st, const Buf *got, const char *expected)
{
	if (expected[0] == '!' ? st != ST_OK && strstr(status_detail(), expected + 1) != nullptr
						   : st == ST_OK && slice_eq(slice_buf(got), slice_str(expected)))
		return;
	fail_msg("%.200s gives %.*s (%s), not %s", what, got->len < 200 ? (int) got->len : 200,
			 got->len > 0 ? (const char *) got->data : "", st == ST_OK ? "OK" : status_detail(), expected);
}

/* Makes `text` of `before`, n times `open`, `middle`, and n times `close`. */
static const char *
nest(Buf *text, const char *before, int n, const char *open, const char *middle, const char *close)
{
	assert_int_equal(buf_set(text, slice_str(before)), ST_OK);
	for (int i = 0; i <= 2 * n; i++)
		assert_int_equal(buf_append_slice(text, slice_str(i < n ? open : i == n ? middle : close)), ST_OK);
	assert_int_equal(buf_append(text, "", 1), ST_OK);
	return (const char *) text->data;
}

static void
check_normal(const char *text, const char *expected)
{
	Buf out = {};

	check(text, json_normalize(slice_str(text), nullptr, &out), &out, expected);
	buf_free(&out);
}

static void
test_normal_form(void **)
{
	static const char *const rows[][2] = {
		{ " { \"a\" : [ 1 , true , null ] , \"b\" : { } } ", "{\"a\":[1,true,null],\"b\":{}}" },
		{ "[1e2,1.50,-0,0.0,1E-2,0.00001,0.000001]", "[100.0,1.5,-0.0,0.0,0.01,0.00001,1e-6]" },
		{ "[1e15,1e16,1.25e300,0.30000000000000004]",
		  "[1000000000000000.0,1e16,1.25e300,0.30000000000000004]" },
		{ "[-9223372036854775808,18446744073709551615]", "[-9223372036854775808,18446744073709551615]" },
		{ "[18446744073709551616,1e-999,0.10000000000000000001]", "[1.8446744073709552e19,0.0,0.1]" },
		{ "\"\\u00e9\\/\\u0000\\u001F\\b\\ud83d\\ude00\x7f\"", "\"é/\\u0000\\u001f\\b😀\x7f\"" },
		{ "{\"a\":1,\"b\":2,\"\\u0061\":{\"c\":1,\"c\":2},\"d\":4,\"b\":5}",
		  "{\"a\":{\"c\":2},\"b\":5,\"d\":4}" },
		{ "", "!empty" },
		{ "1e999", "!too large" },
		{ "[1,]", "!at byte 3" },
		{ "01", "!after the end" },
		{ "{} x", "!after the end" },
		{ "{a:1}", "!expected \"" },
		{ "\"\\ud800\"", "!surrogate" },
		{ "\"\xff\"", "!UTF-8" },
		{ "\"a\nb\"", "!control character" },
		{ "NaN", "!expected a JSON value" },
	};
	Buf text = {};

	for (size_t i = 0; i < COUNT(rows); i++)
		check_normal(rows[i][0], rows[i][1]);
	check_normal(nest(&text, "{\"z\":0,", 40, "\"a\":1,", "\"a\":2}", ""), "{\"z\":0,\"a\":2}");
	nest(&text, "", JSON_DEPTH_MAX, "[", "", "]");
	check_normal((const char *) text.data, (const char *) text.data);
	check_normal(nest(&text, "", JSON_DEPTH_MAX + 1, "[", "", "]"), "!128 deep");
	buf_free(&text);
}

static Status
list_match(void *out, Slice, Slice value)
{
	KV_TRY(buf_append(out, " ", ((Buf *) out)->len > 0));
	return buf_append_slice(out, value);
}

static void
check_path(const char *document, const char *text, const char *expected)
{
	JsonBudget budget = { .steps_max = 1 << 20 };
	JsonPath path = {};
	Buf out = {};
	Status st = json_path_parse(slice_str(text), &budget, &path);

	if (st == ST_OK)
		st = json_path_each(&path, slice_str(document), &budget, list_match, &out);
	check(text, st, &out, expected);
	json_path_free(&path);
	buf_free(&out);
}

static void
test_paths(void **)
{
	static const char document[] =
		"{\"é\":1,\"a b\":2,\"q\\\"]\":\"\\\\\",\"$x\":3,\"l\":[0,1,2,3,4],\"max\":2,\"r\":["
		"{\"n\":1,\"m\":1.0,\"o\":{\"a\":1,\"b\":2}},{\"n\":\"b\",\"m\":\"a\\n\"},"
		"{\"n\":9007199254740993,\"o\":{\"b\":2,\"a\":1}},{\"n\":null}]}";
	static const char *const rows[][2] = {
		{ "$.é", "1" },
		{ "$['a b']", "2" },
		{ "[\"q\\\"]\"]", "\"\\\\\"" },
		{ "$x", "3" },
		{ "$.l.[1]", "1" },
		{ "$.l[ 4 , 0 , 4 ]", "4 0 4" },
		{ "$.l[-9]", "0" },
		{ "$.l[99999999999999999999]", "" },
		{ "$.l[-2:]", "3 4" },
		{ "$.l[1:-1:2]", "1 3" },
		{ "$.l[3:1]", "" },
		{ "$.l['0']", "" },
		{ "$.r[0][0]", "" },
		{ "$..a", "1 1" },
		{ "$..[4]", "4" },
		{ "$.l[?@>$.max]", "3 4" },
		{ "$.l[?(@<=1 || @>=3 && @!=4)]", "0 1 3" },
		{ "$.l[?((@<=1 || @>=3) && @!=0)]", "1 3 4" },
		{ "$.r[?(@.n==@.m)].n", "1" },
		{ "$.r[?(@.m<@.n)].n", "\"b\"" },
		{ "$.r[?(@.m<'a!')].n", "\"b\"" },
		{ "$.r[?(@.n>9007199254740992)].n", "9007199254740993" },
		{ "$.r[?(@.n==null)]", "{\"n\":null}" },
		{ "$.r[?(@.m!=1)].n", "\"b\" 9007199254740993 null" },
		{ "$.r[?(@.o==$.r[0].o)].n", "1 9007199254740993" },
		{ "$.r[?(@.*)]", "{\"n\":null}" },
		{ "$.r[?(@.o[?(@==2)])].n", "1 9007199254740993" },
		{ "$.r[?(@.n=~@.n)].n", "\"b\"" },
		{ "$.max[?(@==2)]", "2" },
		{ "", "!empty" },
		{ "$.", "!a name is expected" },
		{ "$...a", "!expected a name" },
		{ "$.a b", "!expected . or [" },
		{ "$['a", "!closing quote" },
		{ "$[]", "!an index" },
		{ "$[::0]", "!positive" },
		{ "$[::-1]", "!positive" },
		{ "$[?(@.a=1)]", "!an operator" },
		{ "$[?(@.a+1 >)]", "!expected @" },
		{ "$[?(@=~'(')]", "!regular expression" },
		{ "$.\xff", "!UTF-8" },
	};

	for (size_t i = 0; i < COUNT(rows); i++)
		check_path(document, rows[i][0], rows[i][1]);
}

static void
test_hostile_paths(void **)
{
	Buf text = {}, deep = {};

	check_path("1", nest(&text, "$", JSON_PATH_STEPS_MAX, ".a", "", ""), "");
	check_path("1", nest(&text, "$", JSON_PATH_STEPS_MAX + 1, ".a", "", ""), "!1024 steps");
	check_path("1", nest(&text, "$", JSON_PATH_NESTING_MAX, "[?@", "", "]"), "1");
	check_path("1", nest(&text, "$", JSON_PATH_NESTING_MAX + 1, "[?@", "", "]"), "!inside each other");
	check_path("1", nest(&text, "$.", JSON_PATH_BYTES_MAX, "a", "", ""), "!65536 bytes");
	check_path("1", nest(&text, "$[?", JSON_PATH_PATTERNS_MAX, "@=~'a'||", "@=~'a']", ""),
			   "!regular expressions");
	nest(&deep, "", 100, "[", "1", "]");
	check_path((const char *) deep.data, "$..*..*..*..*..*.a", "!too much work");
	check_path((const char *) deep.data, nest(&text, "$", 60, "[0,0]", ".a", ""), "!too much work");
	check_path((const char *) deep.data, nest(&text, "$", 9, "..[?@", ".a", "]"), "!too much work");
	buf_free(&text);
	buf_free(&deep);
}

static void
check_regex(const char *pattern, const char *text, const char *expected)
{
	JsonBudget budget = { .steps_max = 1 << 20 };
	Arena memory = {};
	Buf out = {};
	Regex *regex;
	bool found;
	Status st = regex_compile(slice_str(pattern), &memory, &budget, &regex);

	if (st == ST_OK)
		st = regex_search(regex, slice_str(text), &budget, &found);
	if (st == ST_OK)
		st = buf_set(&out, slice_str(found ? "yes" : "no"));
	check(pattern, st, &out, expected);
	arena_free(&memory);
	buf_free(&out);
}

static void
test_regular_expressions(void **)
{
	/* A pattern, a text that it matches, and one that it does not match. */
	static const char *const rows[][3] = {
		{ "b.d", "abéde", "b\nd" },
		{ "^(ab|c|)+d$", "abccabd", "abad" },
		{ "^a{2,3}b{2}c{1,}d{0}$", "aaabbcc", "aaaabbc" },
		{ "^(a|b){0,2}c*?$", "bacc", "abac" },
		{ "^[^a-c\\d]x[]-]$", "éx]", "7x-" },
		{ "\\bgrüße\\b", "— grüße!", "grüßen" },
		{ "^\\w+\\s\\W\\S\\D$", "東京 !?x", "a b!x" },
		{ "(?i)ÄŁσЖ[k-m]", "äłςжL", "ałσжl" },
		{ "(?i:a)b(?i)c(?-i)d", "AbCd", "ABCd" },
		{ "(?i)[^a]", "b", "A" },
		{ "(?ms)^b.c$", "a\nb\nc\nd", "ab\nc" },
		{ "\\Aa\\.\\x41\\u00e9\\x{1F600}\\t\\z", "a.Aé😀\t", "a.Aé😀\t\n" },
		{ "^(a*)*(b?)+$", "aab", "aba" },
	};
	static const char *const refused[] = { "(",      ")",    "[a",      "[b-a]",      "*",     "a{2",
										   "a{3,2}", "\\",   "\\1",     "\\pL",       "(?=a)", "[[:alpha:]]",
										   "[a&&b]", "\\xg", "a{2001}", "(a{99}){99}" };
	Buf text = {};

	for (size_t i = 0; i < COUNT(rows); i++) {
		check_regex(rows[i][0], rows[i][1], "yes");
		check_regex(rows[i][0], rows[i][2], "no");
	}
	for (size_t i = 0; i < COUNT(refused); i++)
		check_regex(refused[i], "", "!regular expression");
	check_regex(nest(&text, "", 1000, "(", "", ")"), "", "!nested");
	/* A search that backtracks would need 2^5000 steps here. */
	check_regex("^(a+)+$", nest(&text, "", 5000, "a", "b", ""), "no");
	check_regex("a{900}c", (const char *) text.data, "!too much work");
	buf_free(&text);
}

static void
check_change(const char *document, const char *text, JsonChange change, const char *expected)
{
	JsonBudget budget = {};
	JsonPath path = {};
	JsonOutcome out = {};
	Status st;

	change.size_max = 1000;
	assert_int_equal(json_path_parse(slice_str(text), &budget, &path), ST_OK);
	st = json_change(slice_str(document), &path, &change, &budget, &out);
	if (st == ST_OK && out.changed == 0)
		st = status_fail(ST_NOT_FOUND, "unchanged");
	check(text, st, &out.text, expected);
	json_path_free(&path);
	json_outcome_free(&out, &budget);
	assert_int_equal(budget.memory, 0);
}

static void
test_changes(void **)
{
	static const struct {
		const char *document, *path;
		JsonVerb verb;
		const char *operand, *expected;
	} rows[] = {
		{ "[[[]],1]", "$..*", JSON_APPEND, "[7]", "[[[7],7],1]" },
		{ "[[3,[1,2]]]", "$..*", JSON_POP, "", "[[[2]]]" },
		{ "[1,2]", "$[0,1,0]", JSON_ADD, "10", "[21,12]" },
		{ "[1,9223372036854775807]", "$.*", JSON_ADD, "1", "!overflow" },
		{ "[1e300]", "$.*", JSON_MULTIPLY, "1e300", "!too large" },
		{ "[0.5]", "$.*", JSON_ADD, "0.5", "[1.0]" },
		{ "{\"a\":{\"a\":1}}", "$..a", JSON_SET, "2", "{\"a\":2}" },
		{ "{\"a\":{}}", "$.a['\"']", JSON_SET, "2", "{\"a\":{\"\\\"\":2}}" },
		{ "{\"a\":1}", "$.a.b", JSON_SET, "2", "!unchanged" },
		{ "[1]", "$[1]", JSON_SET, "2", "!out of range" },
		{ "{}", "$..a", JSON_SET, "2", "!static path" },
		{ "[0,[1,2],3,4,5]", "$[4,1,3,1]", JSON_DELETE, "", "[0,3]" },
		{ "{\"a\":{\"a\":1},\"b\":[{\"a\":2}]}", "$..a", JSON_DELETE, "", "{\"b\":[{}]}" },
		{ "{\"a\":1}", "$.a", JSON_DELETE, "", "" },
		{ "[0,0.0,[],{},\"a\"]", "$.*", JSON_CLEAR, "", "!unchanged" },
		{ "{\"b\":1,\"a\":{\"x\":1,\"y\":2},\"c\":3}", "$", JSON_MERGE,
		  "{\"z\":{\"q\":null},\"c\":null,\"a\":{\"x\":null,\"w\":[null]},\"d\":1,\"e\":null}",
		  "{\"b\":1,\"a\":{\"y\":2,\"w\":[null]},\"z\":{},\"d\":1}" },
		{ "{\"a\":{\"a\":{}}}", "$..a", JSON_MERGE, "{\"b\":1}", "{\"a\":{\"a\":{\"b\":1},\"b\":1}}" },
	};
	Buf text = {};

	for (size_t i = 0; i < COUNT(rows); i++)
		check_change(rows[i].document, rows[i].path,
					 (JsonChange){ .verb = rows[i].verb, .operand = slice_str(rows[i].operand) },
					 rows[i].expected);
	check_change("[1]", "$[0]",
				 (JsonChange){ .operand = slice_str(nest(&text, "", JSON_DEPTH_MAX, "[", "", "]")) },
				 "!128 deep");
	check_change("[1,2,3]", "$.*",
				 (JsonChange){ .operand = slice_str(nest(&text, "\"", 400, "a", "\"", "")) },
				 "!more than 1000 bytes");
	buf_free(&text);
}

static void
test_stored_document(void **)
{
	Parts parts = {};
	Collection c = { .type = TYPE_JSON, .parts = &parts };
	Buf head = {};
	uint64_t found;

	assert_int_equal(collection_add(&c, &(Element){ .member = slice_str("{\"name\": \"Ada\", \"n\": 1e1}") }),
					 ST_OK);
	assert_int_equal(collection_add(&c, &(Element){ .member = slice_str("1") }), ST_BAD_REQUEST);
	check("the text", head_encode(&c, &head), &c.body, "{\"name\":\"Ada\",\"n\":10.0}");
	assert_memory_equal(head.data, "\7\0\1", JSON_HEAD_BYTES);
	assert_int_equal(redis_size_of_head(slice_buf(&head)), strlen("Ada,"));
	assert_int_equal(collection_verify(&c, &found), ST_OK);
	c.body.len--;
	assert_int_equal(collection_verify(&c, &found), ST_CORRUPT);
	head.data[2] = 2;
	assert_int_equal(collection_load(&c, slice_buf(&head)), ST_CORRUPT);
	collection_free(&c);
	buf_free(&head);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_normal_form),   cmocka_unit_test(test_paths),
		cmocka_unit_test(test_hostile_paths), cmocka_unit_test(test_regular_expressions),
		cmocka_unit_test(test_changes),       cmocka_unit_test(test_stored_document),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
