/*
 * json_change.c - writes a document anew, with the matches of a path changed (types/json_change.h). Pure.
 *
 * The matches are sorted by their place in the text. The text between them is copied, and json_verb.c writes each new
 * value.
 */
#include <stdlib.h>

#include "json_verb.h"

/* Keeping and sorting a match costs about this many steps. */
#define STEPS_PER_MATCH 64

typedef struct Rewrite {
	Slice document;
	const JsonChange *change;
	JsonBudget *budget;
	JsonOutcome *out;
	/* The sorted matches that have not been written yet. */
	JsonMatch *next, *end;
	/* Has the input of a verb, if that is the output of an earlier one. */
	Buf scratch;
} Rewrite;

static uint32_t
offset_of(const Rewrite *w, const uint8_t *place)
{
	return (uint32_t) (place - w->document.data);
}

static Status
add_match(void *arg, Slice name, Slice value)
{
	Rewrite *w = arg;
	JsonMatch m = { .name = offset_of(w, name.data),
					.start = offset_of(w, value.data),
					.end = offset_of(w, value.data + value.len),
					.order = (uint32_t) ARRAY_COUNT(w->out->matches),
					.fits = json_verb_fits(w->change->verb, value) };

	KV_TRY(json_spend(w->budget, STEPS_PER_MATCH));
	return json_append(w->budget, &w->out->matches.buf, slice_of(&m, sizeof m));
}

static int
by_order(const void *x, const void *y)
{
	const JsonMatch *a = x, *b = y;

	return (a->order > b->order) - (a->order < b->order);
}

static int
by_place(const void *x, const void *y)
{
	const JsonMatch *a = x, *b = y;

	return a->start != b->start ? (a->start > b->start) - (a->start < b->start) : by_order(a, b);
}

static Status
check_size(const Rewrite *w)
{
	if (w->out->text.len > w->change->size_max)
		return status_fail(ST_VALUE_TOO_LARGE, "the document would have more than %zu bytes (max_value_size)",
						   w->change->size_max);
	if (w->out->results.len > INT32_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "the answer would be too large");
	return ST_OK;
}

static Status
put(const Rewrite *w, Slice s)
{
	return json_append(w->budget, &w->out->text, s);
}

static Status
copy(const Rewrite *w, uint32_t from, size_t to)
{
	/* Only in a damaged document can matches overlap without one containing the other. */
	return from <= to ? put(w, slice_of(w->document.data + from, to - from)) : json_damaged();
}

static void
skip_matches_before(Rewrite *w, uint32_t end)
{
	while (w->next < w->end && w->next->start < end)
		w->next++;
}

/* ---- removing */

static Status
remove_matches(Rewrite *w)
{
	Buf *text = &w->out->text;
	uint32_t at = 0;

	while (w->next < w->end) {
		const JsonMatch *m = w->next;

		KV_TRY(copy(w, at, m->name));
		at = m->end;
		skip_matches_before(w, at);
		w->out->changed++;
		/* The comma after the child goes with it. The last child has none, and takes the one before it. */
		if (at < w->document.len && w->document.data[at] == ',')
			at++;
		else if (text->len > 0 && text->data[text->len - 1] == ',')
			text->len--;
	}
	KV_TRY(copy(w, at, w->document.len));
	if (text->len == 2)
		buf_clear(text);
	return ST_OK;
}

/* ---- changing */

/* Applies the verb to the value with which the new text ends. That value begins at `at`. */
static Status
apply(Rewrite *w, JsonMatch *m, size_t at)
{
	JsonEdit e = {
		.change = w->change, .budget = w->budget, .text = &w->out->text, .results = &w->out->results
	};
	Slice value = slice_after(slice_buf(e.text), at);

	if (!m->fits || json_verb_is_idle(w->change->verb, value))
		return ST_OK;
	buf_clear(&w->scratch);
	KV_TRY(json_append(w->budget, &w->scratch, value));
	e.text->len = at;
	m->result = (uint32_t) e.results->len;
	KV_TRY(json_verb_apply(&e, slice_buf(&w->scratch)));
	m->result_len = (uint32_t) e.results->len - m->result;
	w->out->changed++;
	/* A merge can shrink later matches, so the size so far says nothing until it is twice the limit. */
	return e.text->len / 2 > w->change->size_max || e.results->len > INT32_MAX ? check_size(w) : ST_OK;
}

/* Writes the old text from `at` to `end`, and changes the matches that lie in it. */
static Status
rewrite(Rewrite *w, uint32_t at, size_t end, int depth)
{
	if (depth > JSON_DEPTH_MAX + 1)
		return json_damaged();
	while (w->next < w->end && w->next->start < end) {
		JsonMatch *m = w->next, *repeats_end;
		size_t start;

		KV_TRY(copy(w, at, m->start));
		start = w->out->text.len;
		at = m->end;
		skip_matches_before(w, m->start + 1);
		repeats_end = w->next;
		if (w->change->verb == JSON_SET || w->change->verb == JSON_CLEAR) {
			repeats_end = m + 1;
			skip_matches_before(w, m->end);
		}
		KV_TRY(rewrite(w, m->start, m->end, depth + 1));
		for (; m < repeats_end; m++)
			KV_TRY(apply(w, m, start));
	}
	return copy(w, at, end);
}

static Status
change_matches(Rewrite *w)
{
	JsonMatch *all = w->out->matches.items;
	size_t n = ARRAY_COUNT(w->out->matches);

	qsort(all, n, sizeof *all, by_place);
	w->next = all;
	w->end = all + n;
	KV_TRY(w->change->verb == JSON_DELETE ? remove_matches(w) : rewrite(w, 0, w->document.len, 0));
	qsort(all, n, sizeof *all, by_order);
	return ST_OK;
}

/* ---- adding */

/* Adds the operand under the last name of the path, if the rest of the path leads to an object. */
static Status
add_member(Rewrite *w, JsonPath *path)
{
	Slice name = json_path_last_name(path), parent;

	if (name.len == 0)
		return status_fail(ST_BAD_REQUEST, "array index out of range");
	KV_TRY(json_path_parent(path, w->document, w->budget, &parent));
	if (json_kind(parent) != JSON_OBJECT)
		return ST_OK;
	KV_TRY(copy(w, 0, offset_of(w, parent.data + parent.len - 1)));
	KV_TRY(put(w, slice_of(",", parent.len > 2)));
	KV_TRY(put(w, name));
	KV_TRY(put(w, slice_str(":")));
	KV_TRY(put(w, w->change->operand));
	w->out->changed = 1;
	return copy(w, offset_of(w, parent.data + parent.len - 1), w->document.len);
}

static Status
write_new_text(Rewrite *w, JsonPath *path)
{
	const JsonChange *change = w->change;
	bool has_matches = ARRAY_COUNT(w->out->matches) > 0;

	if (has_matches && !change->only_adds)
		return change_matches(w);
	if ((change->verb != JSON_SET && change->verb != JSON_MERGE) || change->only_replaces)
		return ST_OK;
	if (!path->is_definite)
		return status_fail(ST_BAD_REQUEST,
						   "wrong static path: only a path of single names and indexes can add");
	return has_matches ? ST_OK : add_member(w, path);
}

Status
json_change(Slice document, JsonPath *path, const JsonChange *change, JsonBudget *budget, JsonOutcome *out)
{
	Rewrite w = { .document = document, .change = change, .budget = budget, .out = out };
	Status st;

	out->changed = out->text.len = out->matches.buf.len = out->results.len = 0;
	KV_TRY(json_path_each(path, document, budget, add_match, &w));
	st = write_new_text(&w, path);
	json_release(budget, &w.scratch);
	if (st != ST_OK || out->changed == 0)
		return st;
	KV_TRY(check_size(&w));
	if (json_depth(change->operand) > 0 && json_depth(slice_buf(&out->text)) > JSON_DEPTH_MAX)
		return status_fail(ST_BAD_REQUEST, "the document would be nested more than %d deep", JSON_DEPTH_MAX);
	return ST_OK;
}

void
json_outcome_free(JsonOutcome *o, JsonBudget *budget)
{
	json_release(budget, &o->text);
	json_release(budget, &o->matches.buf);
	json_release(budget, &o->results);
}
