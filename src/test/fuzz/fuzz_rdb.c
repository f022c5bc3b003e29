/*
 * fuzz_rdb.c - Redis' format, as one value and as a file. A value that is taken gives the same items when it is written
 * and read again, and so does each item as bytes and as JSON. A file gives the same in whatever pieces it comes.
 */
#include "common/redis_wire.h"
#include "fuzz.h"
#include "rdb/rdb.h"

#define STRING_MAX 100000
#define DEADLINE_KEPT_MS (UINT64_C(1) << 46) /* the writer lowers later ones */
#define ITEMS_BYTES_MAX 1000000

typedef struct Items {
	Buf bytes;
	uint64_t elements;
	uint64_t latest_ms; /* of the deadlines of fields */
} Items;

static void
check_json(const Item *item, Slice encoded)
{
	ItemMemory memory = { 0 };
	Buf text = { 0 }, again = { 0 };
	Item read;
	Json j;

	FUZZ_MUST(item_put_json(&text, item));
	j = json_of(slice_buf(&text));
	FUZZ_MUST(item_take_json(&j, item->kind == ITEM_MEMBER, &memory, &read));
	FUZZ_MUST(item_encode(&again, &read));
	FUZZ_CHECK(slice_eq(slice_buf(&again), encoded));
	item_memory_free(&memory);
	buf_free(&text);
	buf_free(&again);
}

static Status
collect(void *arg, const Item *item)
{
	Items *items = arg;
	size_t at = items->bytes.len;

	items->elements += item_is_element(item);
	if (item->kind == ITEM_TIMED_FIELD && item->time_ms > items->latest_ms)
		items->latest_ms = item->time_ms;
	FUZZ_MUST(item_encode(&items->bytes, item));
	check_json(item, slice_of(items->bytes.data + at, items->bytes.len - at));
	return items->bytes.len < ITEMS_BYTES_MAX ? ST_OK : ST_BATCH_TOO_LARGE;
}

static Status
read_value(Slice bytes, size_t string_max, CollectionType *type, Items *items)
{
	RdbReader r = { .bytes = bytes, .string_max = string_max };
	uint8_t encoding;
	Status st = rdb_read_byte(&r, &encoding);

	if (st == ST_OK)
		st = rdb_type_of(&r, encoding, type);
	if (st == ST_OK)
		st = rdb_read_value(&r, encoding, collect, items);
	rdb_reader_free(&r);
	return st;
}

static void
write_value(CollectionType type, const Items *items, RdbWriter *w)
{
	Reader r = reader_of(items->bytes.len > 0 ? items->bytes.data : (const uint8_t *) "", items->bytes.len);
	Item item;

	FUZZ_MUST(rdb_write_begin(w, type, items->elements));
	while (reader_left(&r) > 0) {
		FUZZ_MUST(item_decode(&r, &item));
		FUZZ_MUST(rdb_write_item(w, &item));
	}
	FUZZ_MUST(rdb_write_end(w));
}

static void
try_value(Slice bytes)
{
	Items first = { 0 }, second = { 0 };
	CollectionType type = TYPE_NONE;
	RdbWriter w = { 0 };
	Slice body;

	if (read_value(bytes, STRING_MAX, &type, &first) == ST_OK && first.latest_ms < DEADLINE_KEPT_MS) {
		w.has_deadlines = first.latest_ms != 0;
		w.format = w.has_deadlines ? RDB_FOR_VALKEY_9 : w.format;
		write_value(type, &first, &w);
		FUZZ_MUST(rdb_open_payload(slice_buf(&w.out), &body));
		FUZZ_MUST(read_value(body, SIZE_MAX, &type, &second));
		FUZZ_CHECK(slice_eq(slice_buf(&first.bytes), slice_buf(&second.bytes)));
	}
	rdb_writer_free(&w);
	buf_free(&first.bytes);
	buf_free(&second.bytes);
}

static Status
three_bytes(void *arg, Slice *bytes)
{
	Reader *left = arg;

	*bytes = read_bytes(left, reader_left(left) < 3 ? reader_left(left) : 3);
	return ST_OK;
}

static Status
read_file(RdbReader *r, Items *items)
{
	RdbRecord record;
	Status st;

	while ((st = rdb_read_record(r, &record)) == ST_OK && record.kind != RDB_END) {
		FUZZ_MUST(buf_append_slice(&items->bytes, record.name));
		if (record.kind == RDB_KEY && (st = rdb_read_value(r, record.encoding, collect, items)) != ST_OK)
			break;
	}
	rdb_reader_free(r);
	return st;
}

static void
try_file(Slice bytes)
{
	Reader left = reader_of(bytes.data, bytes.len);
	Items whole = { 0 }, pieces = { 0 };
	Status st = read_file(&(RdbReader){ .bytes = bytes, .string_max = STRING_MAX }, &whole);
	Status again =
		read_file(&(RdbReader){ .source = three_bytes, .arg = &left, .string_max = STRING_MAX }, &pieces);

	FUZZ_CHECK((st == ST_OK) == (again == ST_OK) &&
			   slice_eq(slice_buf(&whole.bytes), slice_buf(&pieces.bytes)));
	buf_free(&whole.bytes);
	buf_free(&pieces.bytes);
}

/* What else comes from a Redis, or stands for a collection: answers, and items. */
static void
try_others(Slice bytes)
{
	Reader r = reader_of(bytes.data, bytes.len);
	Slice rest = bytes, whole;
	Items items = { 0 };
	Buf json = { 0 };
	Item item;

	if (redis_take_whole(&rest, &whole) == ST_OK && redis_put_json(&whole, &json) == ST_OK)
		FUZZ_CHECK(whole.len == 0);
	while (item_decode(&r, &item) == ST_OK && collect(&items, &item) == ST_OK)
		fuzz_touch(item.value);
	buf_free(&json);
	buf_free(&items.bytes);
}

/* RESTORE takes each payload that an import has sealed again. */
static void
try_payload(Slice payload)
{
	Slice body, again;
	Buf memory = { 0 };

	(void) rdb_payload_lacks(payload);
	if (rdb_open_any_payload(payload, &body) != ST_OK)
		return;
	FUZZ_MUST(rdb_reseal_payload(&payload, &memory));
	FUZZ_MUST(rdb_open_payload(payload, &again));
	FUZZ_CHECK(slice_eq(body, again));
	buf_free(&memory);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Slice bytes = size > 0 ? slice_of(data, size) : slice_str("");

	try_payload(bytes);
	try_value(bytes);
	try_file(bytes);
	try_others(bytes);
	return 0;
}

/* As a value, and in a file without a checksum. */
static void
add_value(FuzzAdd add, Slice value)
{
	static const char before[] =
		"REDIS0010\xfa\1a\xc0\1\xf7\1\2\1\5\1m\0\xf5\1f\xfe\1\xfb\1\1\xfd\1\2\3\4\xf9\1";
	Buf file = { 0 };

	add(value.data, value.len);
	FUZZ_MUST(buf_append(&file, before, sizeof before - 1));
	FUZZ_MUST(buf_append(&file, value.data, 1));
	FUZZ_MUST(rdb_put_string(&file, slice_str("key")));
	FUZZ_MUST(buf_append(&file, value.data + 1, value.len - 1));
	FUZZ_MUST(buf_append(&file, "\xff\0\0\0\0\0\0\0\0", 9));
	add(file.data, file.len);
	buf_free(&file);
}

static void
add_stream(FuzzAdd add)
{
	const Slice name = slice_str("g"), pairs = slice_str("\1\1f\1v");
	const Item all[] = {
		{ .kind = ITEM_ENTRY, .id = { 1, 1 }, .value = pairs },
		{ .kind = ITEM_ENTRY, .id = { 500, 0 }, .value = pairs },
		{ .kind = ITEM_COUNTERS, .id = { 501, 0 }, .count = 3 },
		{ .kind = ITEM_GROUP, .group = name, .id = { 1, 1 }, .count = ITEM_UNKNOWN },
		{ .kind = ITEM_CONSUMER, .group = name, .member = name },
		{ .kind = ITEM_PENDING, .group = name, .member = name, .id = { 1, 1 }, .count = 1 }
	};
	Items items = { 0 };
	RdbWriter w = { 0 };
	Slice body;

	for (size_t i = 0; i < sizeof all / sizeof *all; i++)
		FUZZ_MUST(collect(&items, &all[i]));
	add(items.bytes.data, items.bytes.len);
	write_value(TYPE_STREAM, &items, &w);
	FUZZ_MUST(rdb_open_payload(slice_buf(&w.out), &body));
	add_value(add, body);
	rdb_writer_free(&w);
	buf_free(&items.bytes);
}

#define BYTES(text) slice_of(text, sizeof(text) - 1)

#define JSON_ID "\7\x81\x45\xe2\x52\x38\xdf\x91\x2c"
#define NO_CHECKSUM "\0\0\0\0\0\0\0\0"

/* Two templates with a hash each, Valkey's hash with deadlines in a newer version, and a payload for a replica. */
static void
add_newer(FuzzAdd add)
{
	const Slice files[] = {
		BYTES("REDIS0015\xf2\0\2\1a\xc0\7\xf2\5\1\1b\36\1h\16\16\0\0\0\3\0\0\1\x81v\2\11\1\xff\40\1i\5\1w"
			  "\xff" NO_CHECKSUM),
		BYTES("VALKEY090\26\1h\1\1f\1v\1\2\3\4\5\0\0\0\xff" NO_CHECKSUM),
	};
	const Slice payload = BYTES("\0\1v\23\0" NO_CHECKSUM);

	for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
		Items items = { 0 };

		FUZZ_MUST(read_file(&(RdbReader){ .bytes = files[i], .string_max = STRING_MAX }, &items));
		buf_free(&items.bytes);
		add(files[i].data, files[i].len);
	}
	add(payload.data, payload.len);
}

/* kvd has no encoder for most of Redis' encodings. */
void
fuzz_seeds(FuzzAdd add)
{
	const Slice values[] = {
		BYTES("\0\xc3\5\14\0z\xe0\2\0"),
		BYTES("\3\2\1m\0031.5\xc1\1\2\xfe"),
		BYTES("\4\1\1k\xc2\1\2\3\4"),
		BYTES("\5\1\1m\0\0\0\0\0\0\xf8\x3f"),
		BYTES("\11\10\1\1k\1\1v.\xff"),
		BYTES("\13\14\2\0\0\0\2\0\0\0\1\0\2\0"),
		BYTES("\14\22\22\0\0\0\0\0\0\0\2\0\0\1m\3\xc0\1\2\xff"),
		BYTES("\16\1\20\20\0\0\0\0\0\0\0\2\0\0\1m\3\xf3\xff"),
		BYTES("\20\15\15\0\0\0\2\0\x81k\2\xdf\1\2\xff"),
		BYTES("\22\2\1\1p\2\17\17\0\0\0\2\0\xe0\1s\3\xf1\1\2\3\xff"),
		BYTES(JSON_ID "\3\5\17{\"a\": [1e2,\"\"]}\0"),
		BYTES(JSON_ID "\4\5\40\xa2\x61\x61\x85\x20\xf6\xf9\x3e\0\xd8\x55\x44\x9a\x99\x99\x3e\xd8\x48\x41\xff"
					  "\x61\x62\xda\0\1\0\0\x44\x80\x3f\0\xc0\0"),
		BYTES("\33\0\0\1\1\0\0\0\0\1\1\1g\0\0\0\0\0\0\1\1\1\1p\1\1i\1\1\0\0"),
	};
	const Slice answer =
		slice_str("%2\r\n+a\r\n*2\r\n:1\r\n,inf\r\n$1\r\nb\r\n~3\r\n_\r\n#t\r\n=5\r\ntxt:x\r\n");

	for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
		Items items = { 0 };
		CollectionType type;

		FUZZ_MUST(read_value(values[i], STRING_MAX, &type, &items));
		buf_free(&items.bytes);
		add_value(add, values[i]);
	}
	add_stream(add);
	add_newer(add);
	add(answer.data, answer.len);
}
