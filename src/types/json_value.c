/*
 * json_value.c - finds the values inside a JSON text in normal form (types/json_value.h). Pure.
 *
 * The text was checked when it was stored. So passing a value only needs to count brackets and to skip strings.
 */
#include "types/json_value.h"

#include "common/json_word.h"
#include "types/parts.h"

JsonKind
json_kind(Slice value)
{
	switch (value.len > 0 ? value.data[0] : 'n') {
	case 'n':
		return JSON_NULL;
	case 't':
	case 'f':
		return JSON_BOOLEAN;
	case '"':
		return JSON_STRING;
	case '[':
		return JSON_ARRAY;
	case '{':
		return JSON_OBJECT;
	default:
		return memchr(value.data, '.', value.len) != nullptr || memchr(value.data, 'e', value.len) != nullptr
				   ? JSON_DOUBLE
				   : JSON_INTEGER;
	}
}

const char *
json_kind_name(JsonKind kind)
{
	static const char *const names[] = {
		"null", "boolean", "integer", "number", "string", "array", "object"
	};

	return names[kind];
}

/* Returns the offset after the string whose opening quote is at `at`. */
static inline size_t
string_end(Slice text, size_t at)
{
	for (at++; at < text.len; at += 2) {
		uint64_t marks = 0;

		while (at + sizeof marks <= text.len && (marks = json_mark_escapes(get_u64(text.data + at))) == 0)
			at += sizeof marks;
		at += marks != 0 ? (size_t) __builtin_ctzll(marks) / 8 : 0;
		while (at < text.len && text.data[at] != '"' && text.data[at] != '\\')
			at++;
		if (at < text.len && text.data[at] == '"')
			return at + 1;
	}
	return text.len;
}

/* Returns the length of the array or object with which `text` begins, and its depth in *deepest. */
static inline size_t
container_end(Slice text, size_t *deepest)
{
	size_t at = 0, depth = 0, most = 0;

	while (at < text.len) {
		/* Square brackets and braces differ only in this bit. */
		uint8_t c = text.data[at], bracket = c | 0x20;

		at = c == '"' ? string_end(text, at) : at + 1;
		if (bracket == '{')
			most += ++depth > most;
		else if (bracket == '}' && --depth == 0)
			break;
	}
	*deepest = most;
	return at;
}

static bool
is_container(Slice value)
{
	return value.len > 0 && (value.data[0] == '[' || value.data[0] == '{');
}

Slice
json_first_value(Slice text)
{
	size_t n = 1, depth;

	if (text.len == 0)
		return text;
	if (text.data[0] == '"')
		return slice_of(text.data, string_end(text, 0));
	if (is_container(text))
		return slice_of(text.data, container_end(text, &depth));
	while (n < text.len && text.data[n] != ',' && text.data[n] != ']' && text.data[n] != '}')
		n++;
	return slice_of(text.data, n);
}

size_t
json_depth(Slice value)
{
	size_t depth = 0;

	if (is_container(value))
		(void) container_end(value, &depth);
	return depth;
}

JsonChildren
json_children(Slice value)
{
	if (value.len < 2 || !is_container(value))
		return (JsonChildren){};
	return (JsonChildren){ .rest = slice_of(value.data + 1, value.len - 2),
						   .has_names = value.data[0] == '{' };
}

/* Takes a value, and the comma or colon after it. */
static Slice
take(Slice *rest)
{
	Slice value = json_first_value(*rest);

	*rest = slice_after(*rest, value.len + (value.len < rest->len));
	return value;
}

bool
json_next_child(JsonChildren *c)
{
	if (c->rest.len == 0)
		return false;
	c->name = c->has_names ? take(&c->rest) : slice_of(c->rest.data, 0);
	c->value = take(&c->rest);
	return c->value.len > 0;
}

size_t
json_count(Slice value)
{
	size_t n = 0;

	for (JsonChildren c = json_children(value); json_next_child(&c);)
		n++;
	return n;
}

Status
json_damaged(void)
{
	return parts_damaged("a JSON document");
}

Status
json_contents(Slice value, Buf *memory, Slice *out)
{
	Json j = json_of(value);
	Status st;

	if (value.len >= 2 && memchr(value.data, '\\', value.len) == nullptr) {
		*out = slice_of(value.data + 1, value.len - 2);
		return ST_OK;
	}
	st = json_string(&j, memory, out);
	return st == ST_USAGE ? json_damaged() : st;
}

/* In normal form, each escape stands for one byte. */
size_t
json_string_length(Slice value)
{
	size_t n = 0;

	for (size_t at = 1; at + 1 < value.len; n++)
		at += value.data[at] != '\\' ? 1 : value.data[at + 1] == 'u' ? 6 : 2;
	return n;
}

/* The normal forms of equal values differ only in the order of members, so they have the same length. */
static Status
compare(Slice a, Slice b, int depth, JsonBudget *budget, bool *equal)
{
	JsonChildren x = json_children(a), y = json_children(b);

	*equal = slice_eq(a, b);
	KV_TRY(json_spend(budget, JSON_STEPS_PER_VALUE + (a.len == b.len ? a.len : 0)));
	if (*equal || a.len != b.len || !is_container(a) || a.data[0] != b.data[0])
		return ST_OK;
	if (depth == JSON_DEPTH_MAX)
		return json_damaged();
	for (*equal = true; *equal && json_next_child(&x);) {
		bool found = json_next_child(&y) && slice_eq(x.name, y.name);

		if (!found && x.has_names) {
			KV_TRY(json_spend(budget, b.len));
			for (y = json_children(b); !found && json_next_child(&y);)
				found = slice_eq(x.name, y.name);
		}
		*equal = found;
		if (found)
			KV_TRY(compare(x.value, y.value, depth + 1, budget, equal));
	}
	return ST_OK;
}

Status
json_equal(Slice a, Slice b, JsonBudget *budget, bool *equal)
{
	return compare(a, b, 0, budget, equal);
}
