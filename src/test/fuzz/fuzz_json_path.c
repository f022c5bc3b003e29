/*
 * fuzz_json_path.c - paths, documents and changes that anyone can send.
 *
 * The input is a verb, two indexes, and three lines: a path, a document and an operand. Each match of a valid document
 * is a value in normal form, and so is each changed document. An invalid one stands for damage, and is read as it is.
 */
#include "fuzz.h"
#include "types/json_change.h"

#define STEPS_MAX (1 << 20)

static void
check_normal(Slice value)
{
	Buf again = {};

	FUZZ_MUST(json_normalize(value, nullptr, &again));
	FUZZ_CHECK(slice_eq(value, slice_buf(&again)));
	buf_free(&again);
}

static Status
check_match(void *is_valid, Slice name, Slice value)
{
	fuzz_touch(name);
	fuzz_touch(value);
	if (*(bool *) is_valid)
		check_normal(value);
	return ST_OK;
}

static Slice
take_line(Slice *rest)
{
	const uint8_t *end = memchr(rest->data, '\n', rest->len);
	Slice line = slice_of(rest->data, end != nullptr ? (size_t) (end - rest->data) : rest->len);

	*rest = slice_after(*rest, line.len + (end != nullptr));
	return line;
}

/* The commands check the kind of an operand before they call json_change(). */
static bool
operand_fits(const JsonChange *c)
{
	JsonKind kind = json_kind(c->operand);

	if (c->verb == JSON_ADD || c->verb == JSON_MULTIPLY)
		return json_is_number(kind);
	if (c->verb == JSON_APPEND || c->verb == JSON_INSERT)
		return kind == JSON_ARRAY;
	return c->verb != JSON_CONCATENATE || kind == JSON_STRING;
}

static void
try_path(JsonPath *path, Slice document, bool is_valid, const JsonChange *change)
{
	JsonBudget budget = { .steps_max = STEPS_MAX };
	JsonOutcome out = {};
	Status st = json_path_each(path, document, &budget, check_match, &is_valid);

	FUZZ_CHECK(!is_valid || st != ST_CORRUPT);
	if (st == ST_OK && change->operand.len > 0 && operand_fits(change) &&
		json_change(document, path, change, &budget, &out) == ST_OK && is_valid && out.changed > 0) {
		FUZZ_CHECK(out.text.len <= change->size_max && (out.text.len > 0 || change->verb == JSON_DELETE));
		if (out.text.len > 0)
			check_normal(slice_buf(&out.text));
		for (const JsonMatch *m = out.matches.items; m != nullptr && m < ARRAY_END(out.matches); m++)
			if (m->result_len > 0)
				check_normal(json_result(&out, m));
	}
	json_outcome_free(&out, &budget);
	FUZZ_CHECK(budget.memory == 0);
}

static void
try_layout(Slice document, bool is_valid)
{
	JsonLayout layout = { slice_str("\t"), slice_str("\n"), slice_str(" ") };
	Buf text = {}, again = {};

	if (json_lay_out(document, &layout, &(JsonBudget){ .steps_max = STEPS_MAX }, &text) == ST_OK &&
		is_valid) {
		FUZZ_MUST(json_normalize(slice_buf(&text), nullptr, &again));
		FUZZ_CHECK(slice_eq(document, slice_buf(&again)));
	}
	buf_free(&text);
	buf_free(&again);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Buf normal = {}, operand = {};
	JsonPath path = {};
	JsonChange change = { .size_max = 1 << 16 };
	Slice rest, text, document;
	bool is_valid;

	if (size < 3)
		return 0;
	change.verb = (JsonVerb) (data[0] % (JSON_TRIM + 1));
	change.index = data[1] - 128;
	change.last = data[2] - 128;
	rest = slice_of(data + 3, size - 3);
	text = take_line(&rest);
	document = take_line(&rest);
	is_valid = json_normalize(document, nullptr, &normal) == ST_OK;
	if (is_valid)
		document = slice_buf(&normal);
	if (json_normalize(rest, nullptr, &operand) == ST_OK)
		change.operand = slice_buf(&operand);
	try_layout(document, is_valid);
	if (json_path_parse(text, &(JsonBudget){ .steps_max = STEPS_MAX }, &path) == ST_OK && document.len > 0)
		try_path(&path, document, is_valid, &change);
	json_path_free(&path);
	buf_free(&normal);
	buf_free(&operand);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const char *const paths[] = { "$..*",
										 ".l[-1,0,0]",
										 "$['o'].new",
										 "$..[1:-1:2]",
										 "$..[?(@.n>=$.n||(@.o==@.l&&@!=null))]",
										 "$..[?@=~\"(?i)^(é|[^a-c\\\\d]){1,3}\\\\b.*$\"]" };
	static const char *const operands[] = { "{\"n\":null,\"k\":{\"a\":[]}}", "2.5e3", "\"\\n\"", "[1,[2]]" };
	Buf seed = {};

	for (int i = 0; i < 4 * (JSON_TRIM + 1); i++) {
		buf_clear(&seed);
		FUZZ_MUST(buf_printf(
			&seed, "%c\201\177%s\n%s\n%s", i / 4,
			paths[i / 4 == JSON_SET || i / 4 == JSON_DELETE ? i % 4 + i / 4
				  : i % 4 == 3                              ? 5
															: 0],
			"{\"t\":\"\\u00c9\\\"\",\"n\":7,\"l\":[3,1.5,[true],[]],\"o\":{\"n\":8,\"n\":9,\"o\":{}}}",
			operands[(i + i / 4) % 4]));
		add(seed.data, seed.len);
	}
	buf_free(&seed);
}
