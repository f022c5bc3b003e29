/*
 * json_verb.c - what each command does to one value of a document (json_verb.h). Pure.
 *
 * Old and new values are in normal form, so the new one is put together from pieces of the old one and the operand.
 */
#include "json_verb.h"

#include "common/integer.h"

bool
json_verb_fits(JsonVerb verb, Slice value)
{
	JsonKind kind = json_kind(value);

	switch (verb) {
	case JSON_SET:
	case JSON_MERGE:
	case JSON_DELETE:
		return true;
	case JSON_CLEAR:
		return json_is_number(kind) || kind == JSON_ARRAY || kind == JSON_OBJECT;
	case JSON_TOGGLE:
		return kind == JSON_BOOLEAN;
	case JSON_ADD:
	case JSON_MULTIPLY:
		return json_is_number(kind);
	case JSON_CONCATENATE:
		return kind == JSON_STRING && value.len >= 2;
	default:
		return kind == JSON_ARRAY && value.len >= 2;
	}
}

bool
json_verb_is_idle(JsonVerb verb, Slice value)
{
	if (verb != JSON_CLEAR && verb != JSON_POP)
		return false;
	return json_is_number(json_kind(value)) ? json_double(value) == 0 : value.len == 2;
}

static Status
put(const JsonEdit *e, Slice s)
{
	return json_append(e->budget, e->text, s);
}

static Status
give_length(const JsonEdit *e, uint64_t n)
{
	char room[INTEGER_TEXT_MAX];

	return json_append(e->budget, e->results, slice_of(room, integer_format_u64(n, room)));
}

static Status
put_and_give(const JsonEdit *e, Slice value)
{
	KV_TRY(put(e, value));
	return json_append(e->budget, e->results, value);
}

static Status
calculate(const JsonEdit *e, Slice number)
{
	Buf result = {};
	Status st = json_calculate(number, e->change->verb == JSON_MULTIPLY, e->change->operand, &result);

	if (st == ST_OK)
		st = put_and_give(e, slice_buf(&result));
	buf_free(&result);
	return st;
}

static Status
concatenate(const JsonEdit *e, Slice string)
{
	size_t at = e->text->len, len;

	KV_TRY(put(e, slice_of(string.data, string.len - 1)));
	KV_TRY(put(e, slice_after(e->change->operand, 1)));
	len = json_string_length(slice_after(slice_buf(e->text), at));
	KV_TRY(json_spend(e->budget, len));
	return give_length(e, len);
}

/* ---- arrays */

/* Returns the elements from `first` to before `end`, with the commas between them. */
static Slice
elements(Slice array, int64_t first, int64_t end)
{
	JsonChildren c = json_children(array);
	Slice run = {};

	for (int64_t i = 0; i < end && json_next_child(&c); i++) {
		if (i == first)
			run.data = c.value.data;
		if (i >= first)
			run.len = (size_t) (c.value.data - run.data) + c.value.len;
	}
	return run;
}

/* Writes an array of three runs of elements, any of which may be empty. */
static Status
put_array(const JsonEdit *e, Slice a, Slice b, Slice c)
{
	KV_TRY(put(e, slice_str("[")));
	KV_TRY(put(e, a));
	KV_TRY(put(e, slice_of(",", a.len > 0 && b.len > 0)));
	KV_TRY(put(e, b));
	KV_TRY(put(e, slice_of(",", a.len + b.len > 0 && c.len > 0)));
	KV_TRY(put(e, c));
	return put(e, slice_str("]"));
}

/* Returns the index of the element that is nearest to `index`, which counts from the end if it is negative. */
static int64_t
nearest(int64_t index, int64_t count)
{
	index = index < 0 ? index + count : index < count ? index : count - 1;
	return index < 0 ? 0 : index;
}

static Status
insert(const JsonEdit *e, Slice array, int64_t count)
{
	Slice added = e->change->operand, old = json_children(array).rest;
	int64_t at = e->change->index < 0 ? e->change->index + count : e->change->index;

	if (e->change->verb == JSON_APPEND)
		KV_TRY(put_array(e, old, json_children(added).rest, (Slice){}));
	else if (at < 0 || at > count)
		return status_fail(ST_BAD_REQUEST, "index out of bounds");
	else
		KV_TRY(put_array(e, elements(array, 0, at), json_children(added).rest, elements(array, at, count)));
	KV_TRY(json_spend(e->budget, added.len));
	return give_length(e, (uint64_t) count + json_count(added));
}

static Status
pop(const JsonEdit *e, Slice array, int64_t count)
{
	int64_t at = nearest(e->change->index, count);

	KV_TRY(put_array(e, elements(array, 0, at), (Slice){}, elements(array, at + 1, count)));
	return json_append(e->budget, e->results, elements(array, at, at + 1));
}

static Status
trim(const JsonEdit *e, Slice array, int64_t count)
{
	int64_t first = nearest(e->change->index, count), end = nearest(e->change->last, count) + 1;

	if (count == 0 || e->change->index >= count || end < first)
		end = first;
	KV_TRY(put_array(e, elements(array, first, end), (Slice){}, (Slice){}));
	return give_length(e, (uint64_t) (end - first));
}

Status
json_verb_apply(const JsonEdit *e, Slice value)
{
	JsonKind kind = json_kind(value);

	switch (e->change->verb) {
	case JSON_SET:
		return put(e, e->change->operand);
	case JSON_MERGE:
		return json_merge(value, e->change->operand, e->budget, e->text);
	case JSON_CLEAR:
		return put(e, slice_str(kind == JSON_ARRAY ? "[]" : kind == JSON_OBJECT ? "{}" : "0"));
	case JSON_TOGGLE:
		return put_and_give(e, slice_str(value.data[0] == 't' ? "false" : "true"));
	case JSON_ADD:
	case JSON_MULTIPLY:
		return calculate(e, value);
	case JSON_CONCATENATE:
		return concatenate(e, value);
	default:
		KV_TRY(json_spend(e->budget, (uint64_t) value.len * 3));
		return (e->change->verb == JSON_POP    ? pop
				: e->change->verb == JSON_TRIM ? trim
											   : insert)(e, value, (int64_t) json_count(value));
	}
}
