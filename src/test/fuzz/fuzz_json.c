/*
 * fuzz_json.c - JSON that anyone can send. What is taken is the same value when it is read again, and a reader that
 * looks at members one by one agrees with the one that copies all.
 */
#include "common/json.h"
#include "fuzz.h"

/* By its members, one level deep; the rest is copied. */
static Status
walk(Slice text, Buf *memory, Buf *out)
{
	Json j = json_of(text);
	bool begun = false, found;
	Slice name;
	Status st;

	while ((st = json_member(&j, &begun, memory, &name, &found)) == ST_OK && found) {
		fuzz_touch(name);
		KV_TRY(json_copy(&j, memory, out));
		FUZZ_CHECK(j.p <= j.end);
	}
	return st == ST_OK ? json_end(&j) : st;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Buf once = { 0 }, again = { 0 }, memory = { 0 };
	Slice text = slice_of(data, size), bytes;
	Json j = json_of(text);
	Status st = json_copy(&j, &memory, &once);

	FUZZ_CHECK(j.p <= j.end && once.len <= size);
	if (st == ST_OK)
		st = json_end(&j);
	if (st == ST_OK) {
		j = json_of(slice_buf(&once));
		FUZZ_MUST(json_copy(&j, &memory, &again));
		FUZZ_CHECK(slice_eq(slice_buf(&once), slice_buf(&again)));
	}
	j = json_of(text);
	if (json_peek(&j) == '{') {
		buf_clear(&again);
		FUZZ_CHECK((walk(text, &memory, &again) == ST_OK) == (st == ST_OK));
	}
	j = json_of(text);
	if (json_base64(&j, &memory, &bytes) == ST_OK)
		fuzz_touch(bytes);
	buf_free(&once);
	buf_free(&again);
	buf_free(&memory);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const char *const seeds[] = {
		"{\"key\":\"a\",\"value64\":\"/w==\",\"ttl\":3600}",
		" [ 1 , -2.5e+10 , { \"\\u00e4\\ud83d\\ude00\\/\" : [ ] } , null , true ] ",
		"\"YWJj\"",
		("{\"if\":[{\"key\":\"a\",\"version\":\"4711\"}],\"then\":[{\"put\":\"a\",\"value\":\"2\"},{\"del\":"
		 "\"c\"}]}"),
	};

	for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++)
		add(seeds[i], strlen(seeds[i]));
}
