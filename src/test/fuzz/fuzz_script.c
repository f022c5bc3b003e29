/*
 * fuzz_script.c - what scripts give to cjson, cmsgpack and struct, and first lines. The first byte chooses which.
 *
 * What a decoder takes is encoded and decoded again, and must be the same value. Without Lua only first lines are read.
 */
#include "fuzz.h"
#include "script/script.h"

#define SAME                                                                                                 \
	"local function same(a, b) "                                                                             \
	"  if type(a) ~= 'table' or type(b) ~= 'table' then return a == b or (a ~= a and b ~= b) end "           \
	"  for k, v in pairs(a) do if type(k) ~= 'table' and not same(v, b[k]) then return false end end "       \
	"  return true "                                                                                         \
	"end "

/* Each returns 1, or nothing if the input is refused. */
static const char *const scripts[] = {
	"cjson.encode_invalid_numbers(true) "
	"local ok, v = pcall(cjson.decode, ARGV[1]) if not ok then return end "
	"local text = cjson.encode(v) return #cjson.encode(cjson.decode(text)) == #text and 1 or 0",

	SAME
	"local function deep(t, n) if type(t) ~= 'table' then return false end "
	"  for k, v in pairs(t) do if n == 15 or deep(k, n + 1) or deep(v, n + 1) then return true end end end "
	"local ok, next, v = pcall(cmsgpack.unpack_one, ARGV[1]) if not ok or deep(v, 0) then return end "
	"pcall(cmsgpack.unpack_limit, ARGV[1], 3, next) return same(v, cmsgpack.unpack(cmsgpack.pack(v))) and 1 "
	"or 0",

	"local format, data = ARGV[1]:match('^([^\\n]*)\\n(.*)') if not format then return end "
	"local sized, size = pcall(struct.size, format) local v = {pcall(struct.unpack, format, data)} "
	"if not v[1] then return end pcall(struct.pack, format, unpack(v, 2)) "
	"return v[#v] <= #data + 1 and (not sized or v[#v] == size + 1) and 1 or 0",
};
#define SCRIPTS (sizeof scripts / sizeof *scripts)

/* ScriptHost.check() */
static Status
go_on(void *arg)
{
	(void) arg;
	return ST_OK;
}

static void
run(const char *text, Slice input)
{
	static const ScriptHost host = { .check = go_on, .memory = 64 << 20 };
	ScriptCall call = { script_digest(slice_str(text)), .arg = &input, .args = 1, .version = 2,
						.answer_max = 1024 };
	Buf out = { 0 };
	unsigned flags;

	if (!script_is_compiled(&call.digest, false, &flags))
		FUZZ_MUST(script_compile(&host, &call.digest, slice_str(text), &flags));
	FUZZ_MUST(script_run(&host, &call, &out));
	FUZZ_CHECK(slice_eq(slice_buf(&out), slice_str(":1\r\n")) ||
			   slice_eq(slice_buf(&out), slice_str("$-1\r\n")));
	buf_free(&out);
}

static void
read_first_line(Slice text)
{
	Slice name, code;
	unsigned flags;

	if (script_first_line(text, &flags, &code) == ST_OK)
		fuzz_touch(code);
	if (script_library_line(text, &name, &code) == ST_OK) {
		fuzz_touch(code);
		FUZZ_CHECK(script_is_name(name));
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0)
		return 0;
	if (data[0] % (SCRIPTS + 1) < SCRIPTS && script_built())
		run(scripts[data[0] % (SCRIPTS + 1)], slice_of(data + 1, size - 1));
	else
		read_first_line(slice_of(data + 1, size - 1));
	return 0;
}

#define ADD(text) add(text, sizeof text - 1)

void
fuzz_seeds(FuzzAdd add)
{
	ADD("\0 [1, -2.5e+10, 0x1F, nan, {\"\\u00e4\\ud83d\\ude00\\/\\n\": [], \"b\": {}}, null, true, false] ");
	ADD("\1\x95\x01\xff\xcd\x01\x00\xd3\xff\xff\xff\xff\xff\xff\xff\x00\x82\xa1k\xc3\xd9\x01l\xca\x3f\x00\x00"
		"\x00");
	ADD("\1\xdc\x00\x02\xde\x00\x01\x01\xcb\x3f\xb9\x99\x99\x99\x99\x99\x9a\xdb\x00\x00\x00\x01z\xc0");
	ADD("\2>!4bHi3I16xfd<lT c2\n0123456789012345678901234567890123456789012345678901234567890123456789");
	ADD("\2sBc0h\nab\0\3xyz12");
	ADD("\3#!lua flags=no-writes,allow-oom\nreturn 1");
	ADD("\3#!lua name='library'\nreturn 1");
}
