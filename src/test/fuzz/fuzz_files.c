/*
 * fuzz_files.c - files that people give to kvctl load, in every form. What is taken can be written and read again.
 */
#include "fuzz.h"
#include "kvctl.h"

/* words.c is linked for its numbers and times. Its splitting of lines needs kvctl's commands, and is not run. */
const Command *
command_find(const char *name)
{
	(void) name;
	abort();
}

volatile sig_atomic_t ctl_interrupted;

static Status
write_record(Form form, Buf *out, const Record *r)
{
	if (form == FORM_CSV)
		return csv_write(out, r, ',');
	return form == FORM_JSON ? json_write(out, r) : tsv_write(out, r);
}

/* A file that was read whole. */
static Records
records_of(Form form, Slice text)
{
	Records r = { .form = form, .lines = { .fd = -1, .eof = true } };

	FUZZ_MUST(buf_append_slice(&r.lines.buf, text));
	return r;
}

static void
check_back(Form form, const Record *record)
{
	Buf text = { 0 };
	Records r;
	Record back;
	bool found;

	if (form == FORM_CSV)
		FUZZ_MUST(buf_append(&text, "key,value\n", 10));
	FUZZ_MUST(write_record(form, &text, record));
	r = records_of(form, slice_buf(&text));
	FUZZ_MUST(records_next(&r, false, &back, &found));
	FUZZ_CHECK(found && slice_eq(slice_kv(back.key), slice_kv(record->key)));
	FUZZ_CHECK(slice_eq(slice_kv(back.value), slice_kv(record->value)));
	records_free(&r);
	buf_free(&text);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const encodings[] = {
		NULL, "UTF-8", TEXT_BYTES, "UTF-16LE", "UTF-16BE", "WINDOWS-1252"
	};
	TextDecoder decoder = { 0 };
	Buf text = { 0 };
	Slice bytes;

	if (size < 2)
		return 0;
	decoder.encoding = encodings[data[0] / 3 % 6];
	bytes = slice_of(data + 1, size - 1);
	FUZZ_MUST(buf_reserve(&text, TEXT_ROOM(bytes.len)));
	(void) !text_decode(&decoder, &bytes, true, (char *) text.data, &text.len);
	text_end(&decoder);
	for (int i = 0; i < 2; i++) {
		Form form = (Form) (data[0] % 3);
		Records r = records_of(form, i == 0 ? slice_of(data + 1, size - 1) : slice_buf(&text));
		bool found = true;
		Record record;

		r.csv = (CsvOptions){ .heading = data[0] / 18 % 3 - 1, .key = data[0] / 54 % 2 ? "1" : NULL };
		while (found && records_next(&r, false, &record, &found) == ST_OK)
			if (found)
				check_back(form, &record);
		records_free(&r);
	}
	buf_free(&text);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const char *const texts[] = {
		"\1{\"key\":\"a\",\"value\":\"\\u00e4\"}\n{\"key\":7,\"value\":{\"b\":[1,null]},\"ttl_ms\":5}\n",
		"\1[{\"key\":{\"base64\":\"AAE=\"},\"value\":1.5e3},\n{\"key\":\"b\",\"value\":true}]",
		"\24key;value\r\na;\"b \"\"c\"\"\r\nd\"\r\n'=1;'tis\r\n",
		"\46key,price,color\napple,1,red\n\n,,\n\"pear\",2,\"{\"\"base64\"\":\"\"AA==\"\"}\"\n",
		"\24sep=;\nkey;value;version;ttl_ms\na;b;1;5000\n",
		"\3a\tb\\n\\x00\nc\t\"d\"\n",
		"\3\"a\"\t\"b \"\"c\"\"\"\r\nd\tC:\\new\\table\r\n",
	};

	for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
		add(texts[i], strlen(texts[i]));
}
