/*
 * test_files.c - files as people, spreadsheets and other programs save them: each gives the right records, or is
 * refused where the doubt is.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "../../lib/seed.h"
#include "common/prng.h"
#include "kvctl.h"

static Prng prng;

static int
setup(void **state)
{
	(void) state;
	prng_seed(&prng, seed_or(1));
	return 0;
}

static int
file_of(const void *text, size_t len)
{
	char path[] = "/tmp/kvctl_files.XXXXXX";
	int fd = mkstemp(path);

	if (fd < 0)
		abort();
	unlink(path);
	assert_int_equal(write(fd, text, len), len);
	assert_int_equal(lseek(fd, 0, SEEK_SET), 0);
	return fd;
}

/* All records as "key=value|", then "!line: why" when one is refused. */
static void
read_all(Records *r, const void *text, size_t len, Buf *out)
{
	bool found = true;
	Record record;

	r->lines.fd = file_of(text, len);
	buf_clear(out);
	while (found) {
		if (records_next(r, false, &record, &found) != ST_OK) {
			assert_int_equal(buf_printf(out, "!%lu: %s", r->lines.number, status_detail()), ST_OK);
			break;
		}
		if (found) {
			assert_int_equal(buf_append(out, record.key.data, record.key.len), ST_OK);
			assert_int_equal(buf_append(out, "=", 1), ST_OK);
			assert_int_equal(buf_append(out, record.value.data, record.value.len), ST_OK);
			assert_int_equal(buf_append(out, "|", 1), ST_OK);
		}
	}
	assert_int_equal(buf_append(out, "", 1), ST_OK);
	close(r->lines.fd);
	records_free(r);
}

typedef struct Case {
	const char *text;
	const char *want; /* records, then what the refusal begins with */
	CsvOptions csv;
} Case;

static void
check(Form form, const Case *c, size_t n)
{
	Buf got = { 0 };

	for (size_t i = 0; i < n; i++) {
		Records r = { .form = form, .csv = c[i].csv };

		read_all(&r, c[i].text, strlen(c[i].text), &got);
		if (strncmp((char *) got.data, c[i].want, strlen(c[i].want)) != 0 ||
			(strchr(c[i].want, '!') == NULL && strcmp((char *) got.data, c[i].want) != 0))
			fail_msg("\"%s\" gave\n  %s, not\n  %s", c[i].text, (char *) got.data, c[i].want);
	}
	buf_free(&got);
}
#define CHECK(form, cases) check(form, cases, sizeof(cases) / sizeof((cases)[0]))

#define HEADER { .heading = 1 }
#define NO_HEADER { .heading = -1 }

static void
test_csv(void **state)
{
	static const Case cases[] = {
		{ "apple,red\npear,green", "apple=red|pear=green|", NO_HEADER },
		{ "\xef\xbb\xbfKey;Value\r\nfoo;1,50\r\n\r\nbar;\"x;y\"\r\n\r\n", "foo=1,50|bar=x;y|", {} },
		{ "key\tvalue\ra\tx, y\rb\tz\r", "a=x, y|b=z|", {} },
		{ "\n\nkey|value\na|1,5\n", "a=1,5|", {} },
		{ "\"a,\"\";\"\tx|y\n", "a,\";=x|y|", NO_HEADER },
		{ "sep=;\r\na,b;c\r\n", "a,b=c|", NO_HEADER },
		{ "sep=;\rkey;value\ra;b\r", "a=b|", {} },
		{ "a,\"b\r\n\"\"c\"\", d\"\r\"\",e\r", "a=b\r\n\"c\", d|!3: the key is empty", NO_HEADER },
		{ "one\n\"t,wo\"\n", "one=|t,wo=|", NO_HEADER },
		{ "a,\nb,c\n", "a=|b=c|", NO_HEADER },
		{ "=\"007\",\"=\"\"1 2\"\"\"\nb,=\"\n", "007=1 2|b==\"|", NO_HEADER },
		{ " a , \"b, c\" \n   \n\" d \",  e f \n", "a=b, c| d =e f|", NO_HEADER },
		{ "a;\"b, \"\"c\"\", d\"\ne;f\n", "a=b, \"c\", d|e=f|", NO_HEADER },
		{ "value,key\nb,a\n", "a=b|", {} },
		{ "key,value\n", "key=value|", NO_HEADER },
		{ "key,value,version,ttl_ms\na,b,7,\n", "a=b|", HEADER },
		{ "name,price,color\napple,007,\n,,\npear,2,\"a \"\"b\"\"\"\n",
		  "apple={\"price\":\"007\",\"color\":\"\"}|pear={\"price\":\"2\",\"color\":\"a \\\"b\\\"\"}|",
		  { .key = "name" } },
		{ "price,Name,color\n1,apple,red\n", "apple=red|", { .key = "name", .value = "color" } },
		{ "price,name\n1,apple\n", "apple=1|", { .value = "price" } },
		{ "1,apple,red\n", "apple=1|", { .key = "2", .value = "1", .heading = -1 } },
		{ "Name,Price\napple,x\n", "apple=x|", HEADER },
		{ "a|b;c,d\n", "a=b;c,d|", { .delimiter = '|', .heading = -1 } },
		{ "a,'=1+1\nb,'tis\nc,''-x\nd,-5\ne,=x\n", "a==1+1|b='tis|c='-x|d=-5|e==x|", NO_HEADER },
		{ "a,Key,b\nx,c1,y\n", "c1={\"a\":\"x\",\"b\":\"y\"}|", HEADER },
		{ "a,b,c,\nx,y,z,\n", "x={\"b\":\"y\",\"c\":\"z\"}|", { .key = "a" } },
		/* doubts and mistakes */
		{ "sku,name\na,b\n", "!1: is this row a heading? Use --header", {} },
		{ "one\ntwo\n", "!1: is this row a heading?", {} },
		{ "a,b,c\nx,y,z\n", "!1: is this row a heading?", {} },
		{ "a,b,c\nx,y,z\n", "!1: which of the 3 columns has the key? Use --key NAME", HEADER },
		{ "a,b,c\nx,y,z\n", "!1: which of the 3 columns has the key? Use --key NAME", { .value = "c" } },
		{ "a,b,c\nx,y,z\n", "!1: which of the 3 columns has the key? Use --key NUMBER", NO_HEADER },
		{ "a;1,5\nb;2\n", "!1: the first row has more than one of comma, semicolon and tab", NO_HEADER },
		{ "a|1\nb|2\n", "!1: there is no comma, semicolon or tab: use --delimiter '|'", NO_HEADER },
		{ "Fruit\nname;price\napple;1\n", "!2: this row has several cells, but the first row has one",
		  HEADER },
		{ "Fruit,\nname,price\napple,1\n", "!2: 2 cells, but 1 column", HEADER },
		{ "a,b,a\nx,y,z\n", "!1: two columns are named \"a\"", { .key = "b" } },
		{ "a,,c\nx,y,z\n", "!1: column 2 has no name", { .key = "a" } },
		{ "a,b,c\n", "!1: --key x: the heading has no such column", { .key = "x" } },
		{ "a,b\nc\nd,e\n", "a=b|!2: 1 cell, but 2 columns", NO_HEADER },
		{ "a,b\nc,d\ne,f,g\n", "a=b|c=d|!3: 3 cells, but 2 columns", NO_HEADER },
		{ "a,b\n,c\n", "a=b|!2: the key is empty", NO_HEADER },
		{ "a,b\nc,\"d\ne\n", "a=b|!2: the quote that opens a cell is never closed", NO_HEADER },
		{ "a,\"b\" c\n", "!1: there is text after the closing quote of cell 2", NO_HEADER },
		{ "key,value,note\na,b,c\n", "!1: there are more columns than key and value", HEADER },
		{ "key,value\na,\"(list, 2)\"\n", "!2: the value looks like what scan prints", {} },
		{ "key,value\ra,b\rc,J\xfcrgen\r", "a=b|!3: a byte is not UTF-8 text", {} },
	};

	(void) state;
	CHECK(FORM_CSV, cases);
}

static void
test_tsv(void **state)
{
	static const Case cases[] = {
		/* a dump of any version, and what editors make of it */
		{ .text = "a\t\"x, y\"\nb\t\"\nc\tC:\\\\new\\\\table\nd\t\\x22\\n\n",
		  .want = "a=\"x, y\"|b=\"|c=C:\\new\\table|d=\"\n|" },
		{ .text = "\xef\xbb\xbf"
				  "a\t1\r\nb\t2\r\n\r\n",
		  .want = "!1: is this line a heading?" },
		{ .text = "a\t1\rb\t2\r", .want = "a=1|b=2|" },
		{ .text = "a\t1\rb", .want = "a=1\rb|" },
		{ .text = "a\t1", .want = "a=1|" },
		/* what may mean something else */
		{ .text = "a\t1\nb\t\"a \"\"b\"\" c\"\n", .want = "a=1|!2: the value is in quotes: use --csv" },
		{ .text = "\"a\"\t1\n", .want = "!1: the key is in quotes: use --csv" },
		{ .text = "\"a\"\tb\n\"a\"\t\"b\"\n", .want = "\"a\"=b|!2: the key is in quotes: use --csv" },
		{ .text = "a\t\"x, y\"\r\n", .want = "!1: the value is in quotes: use --csv" },
		{ .text = "a\t\"x\ny\"\nb\t1\n", .want = "!1: a quote opens here, and the next line has no TAB" },
		{ .text = "a\tC:\\new\\table\n", .want = "!1: the value looks like a path" },
		{ .text = "a\t1\n\xf0\x9f\x98\x80\t2\n", .want = "a=1|\xf0\x9f\x98\x80=2|" },
		{ .text = "key\tvalue\na\t1\n", .want = "!1: is this line a heading?" },
		{ .text = "a\t1\nb\tJ\xfcrgen\n", .want = "a=1|!2: a byte is not UTF-8 text" },
		{ .text = "a,b\n", .want = "!1: no TAB between key and value; if this is CSV, use --csv" },
		{ .text = "{\"key\":1}\n", .want = "!1: no TAB between key and value; if this is JSON, use --json" },
		{ .text = "a\tb\tc\n", .want = "!1: more than one TAB" },
	};

	(void) state;
	CHECK(FORM_TSV, cases);
}

static void
test_json(void **state)
{
	static const Case cases[] = {
		{ .text = "\xef\xbb\xbf"
				  "{\"key\":\"a\",\"value\":\"1\"}\r\n{\"key\":\"b\",\"value\":2}\r\n\r\n",
		  .want = "a=1|b=2|" },
		{ .text = "{\n\"key\": \"a\",\n\"value\": \"}\\\"{\"\n}\n{\"key\":\"b\",\"value\":[]} "
				  "{\"key\":\"c\",\"value\":\"\"}",
		  .want = "a=}\"{|b=[]|c=|" },
		{ .text = "[{\"key\":\"a\",\"value\":1},{\"key\":\"b\",\"value\":{}}\n,\n{\"key\":\"c\",\"value\":\"]"
				  "\"}]\n",
		  .want = "a=1|b={}|c=]|" },
		{ .text = "[]", .want = "" },
		{ .text = " \n\n", .want = "" },
		{ .text = "{\"key\":\"a\",\"value\":\"1\"}\n\n{\n\"key\":\"b\",\n\"vlaue\":2}",
		  .want = "a=1|!5: unknown member \"vlaue\"" },
		{ .text = "{\"key\":\"a\",\"value\":\"1\"} x\n", .want = "!1: there is text after the closing" },
		{ .text = "{\"key\":\"a\",\"value\":\"1\"},\n{\"key\":\"b\",\"value\":\"1\"}\n",
		  .want = "!1: there is text after the closing" },
		{ .text = "{\"key\":\"a\",\"value\":\"1\"\n{\"key\":\"b\",\"value\":\"1\"}\n",
		  .want = "!2: expected }" },
		{ .text = "[{\"key\":\"a\",\"value\":\"1\"}\n", .want = "a=1|!2: the array has no closing ]" },
		{ .text = "[{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":1}]",
		  .want = "a=1|!2: a comma is missing" },
		{ .text = "[{\"key\":\"a\",\"value\":\"1\"}]\n[]",
		  .want = "a=1|!2: there is text after the closing ]" },
		{ .text = "{\"key\":\"a\",\"value\":1}\n{\"key\":5}\n", .want = "a=1|!2: the value is missing" },
		{ .text = "apple", .want = "!1: expected { at \"apple\"" },
	};

	(void) state;
	CHECK(FORM_JSON, cases);
}

/* The same text in each encoding that programs save. */
static void
test_encodings(void **state)
{
	static const char text[] = "k\xc3\xa4\t1\r\n\xe2\x82\xac\t\xf0\x9f\x98\x80\r\n";
	static const char want[] = "k\xc3\xa4=1|\xe2\x82\xac=\xf0\x9f\x98\x80|";
	static const uint16_t units[] = { 0xfeff, 'k',  0xe4,   '\t',   '1',  '\r', '\n',
									  0x20ac, '\t', 0xd83d, 0xde00, '\r', '\n' };
	size_t n = sizeof units / sizeof units[0];
	uint8_t le[sizeof units], be[sizeof units];
	Buf got = { 0 };

	(void) state;
	for (size_t i = 0; i < n; i++) {
		le[2 * i] = be[2 * i + 1] = (uint8_t) units[i];
		le[2 * i + 1] = be[2 * i] = (uint8_t) (units[i] >> 8);
	}
	for (Form f = FORM_TSV; f <= FORM_CSV; f += FORM_CSV) {
		const struct {
			const void *bytes;
			size_t len;
			const char *encoding, *want;
		} cases[] = {
			{ text, strlen(text), NULL, want },
			{ le, sizeof le, NULL, want },
			{ be, sizeof be, NULL, want },
			{ be, sizeof be, "utf-16be", want },
			{ le + 2, sizeof le - 2, "utf-16le", want },
			{ "J\xfcrgen\t\x80", 8, "windows-1252", "J\xc3\xbcrgen=\xe2\x82\xac|" },
			{ "\xff\xfe\t\xfc\n", 5, TEXT_BYTES, "\xff\xfe=\xfc|" },
			{ le + 2, sizeof le - 2, NULL, "!1: a zero byte is not UTF-8 text" },
			{ le, sizeof le - 1, NULL, "k\xc3\xa4=1|!2: the end of the file is not UTF-16LE text" },
			{ le, sizeof le, "windows-1252", "!1: the file has the byte-order mark of UTF-16LE" },
			{ text, strlen(text), "nonsense", "!1: this system's iconv does not know the encoding" },
		};

		for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
			read_all(&(Records){ .form = f,
								 .form_is_sure = true,
								 .csv = NO_HEADER,
								 .lines.decoder.encoding = cases[i].encoding },
					 cases[i].bytes, cases[i].len, &got);
			if (strncmp((char *) got.data, cases[i].want, strlen(cases[i].want)) != 0 ||
				(strchr(cases[i].want, '!') == NULL && strcmp((char *) got.data, cases[i].want) != 0))
				fail_msg("case %zu gave %s", i, (char *) got.data);
		}
	}
	buf_free(&got);
}

static size_t
random_bytes(uint8_t *out, size_t max)
{
	static const char special[] = "\"\"\"''=+-@\\\\\t\n\r,;: nrtxC0\0\x7f\xff\xc3\xa4\xef\xbb\xbf";
	static const char *const starts[] = {
		"", "", "\"", "'", "'=", "C:\\n", "{\"base64\":\"", "\xef\xbb\xbf", "-1", "\xff\xfe"
	};
	const char *start = starts[prng_below(&prng, sizeof starts / sizeof starts[0])];
	size_t n = 0;

	while (*start != '\0')
		out[n++] = (uint8_t) *start++;
	for (size_t more = prng_below(&prng, max - n); more > 0; more--)
		out[n++] = (uint8_t) special[prng_below(&prng, sizeof special - 1)];
	if (n > 0 && prng_below(&prng, 4) == 0)
		out[n - 1] = '"';
	return n;
}

static Status
write_record(Form form, Buf *out, const Record *r)
{
	if (form == FORM_CSV)
		return csv_write(out, r, ',');
	return form == FORM_JSON ? json_write(out, r) : tsv_write(out, r);
}

/* What dump writes is read back byte for byte, without a doubt, in every form. */
static void
test_round_trips(void **state)
{
	(void) state;
	for (int i = 0; i < 6000; i++) {
		uint8_t key[24], value[40];
		Record in = { .key = { key, random_bytes(key, sizeof key) },
					  .value = { value, random_bytes(value, sizeof value) } };
		Form form = (Form) (i % 3);
		Records r = { .form = form };
		Record back;
		Buf text = { 0 };
		bool found;

		if (in.key.len == 0)
			continue;
		if (form == FORM_CSV)
			assert_int_equal(buf_append(&text, "\xef\xbb\xbfkey,value\n", 13), ST_OK);
		assert_int_equal(write_record(form, &text, &in), ST_OK);
		assert_int_equal(
			write_record(form, &text, &(Record){ .key = { "\xff\xff", 2 }, .value = { "end", 3 } }), ST_OK);
		r.lines.fd = file_of(text.data, text.len);
		if (records_next(&r, false, &back, &found) != ST_OK || !found ||
			!slice_eq(slice_kv(back.key), slice_kv(in.key)) ||
			!slice_eq(slice_kv(back.value), slice_kv(in.value)))
			fail_msg("form %d: %.*s: %s", form, (int) text.len, (char *) text.data, status_detail());
		assert_int_equal(records_next(&r, false, &back, &found), ST_OK);
		assert_true(found && back.value.len == 3);
		assert_int_equal(records_next(&r, false, &back, &found), ST_OK);
		assert_false(found);
		close(r.lines.fd);
		records_free(&r);
		buf_free(&text);
	}
}

/* What a spreadsheet would compute is marked; what it shows as it is stays so. */
static void
test_cells(void **state)
{
	static const struct {
		const char *bytes, *cell;
	} cells[] = {
		{ "=1+1", "'=1+1" },
		{ "+49 30", "'+49 30" },
		{ "-x", "'-x" },
		{ "-5", "-5" },
		{ "-0.50", "-0.50" },
		{ "@a", "'@a" },
		{ "\tx", "\"'\tx\"" },
		{ "\rx", "\"'\rx\"" },
		{ "'=1", "''=1" },
		{ "'tis", "'tis" },
		{ "'-5", "''-5" },
		{ "a \"b\"", "\"a \"\"b\"\"\"" },
		{ "a;b", "\"a;b\"" },
		{ "", "\"\"" },
		{ " a", "\" a\"" },
		{ "\xff", "\"{\"\"base64\"\":\"\"/w==\"\"}\"" },
		{ "{\"base64\":\"\"}", "\"'{\"\"base64\"\":\"\"\"\"}\"" },
		{ "\xef\xbc\x9d"
		  "1",
		  "'\xef\xbc\x9d"
		  "1" },
	};
	Buf out = { 0 };

	(void) state;
	for (size_t i = 0; i < sizeof cells / sizeof cells[0]; i++) {
		buf_clear(&out);
		assert_int_equal(csv_write_cell(&out, slice_str(cells[i].bytes)), ST_OK);
		assert_int_equal(buf_append(&out, "", 1), ST_OK);
		assert_string_equal((char *) out.data, cells[i].cell);
	}
	buf_free(&out);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_csv),       cmocka_unit_test(test_tsv),         cmocka_unit_test(test_json),
		cmocka_unit_test(test_encodings), cmocka_unit_test(test_round_trips), cmocka_unit_test(test_cells),
	};

	return cmocka_run_group_tests(tests, setup, NULL);
}
