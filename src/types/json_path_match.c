/*
 * json_path_match.c - finds the values of a document that a path matches (types/json_path.h). Pure.
 *
 * The search runs over the document's text, and builds no tree. A step to one name reads its object up to that member,
 * so a definite path costs at most the document's size for each of its steps.
 */
#include "json_step.h"

/* Only a damaged document, which is deeper than it may be, makes a search recurse further than this. */
#define RECURSION_MAX (JSON_PATH_STEPS_MAX + (JSON_PATH_NESTING_MAX + 1) * (JSON_DEPTH_MAX + 2))
/* Converting two numbers to compare them costs about this many steps. */
#define STEPS_PER_COMPARISON 32

typedef struct Search {
	Slice root;
	uint64_t number;
	JsonBudget *budget;
	int recursion;
	/* The contents of the two sides of a comparison, if they are strings with escapes. */
	Buf left, right;
} Search;

/* One run through a list of steps. A filter begins a walk of its own for each of its paths. */
typedef struct Walk {
	Search *search;
	/* The step before which the walk has found a match, or NULL. */
	const JsonStep *stop;
	JsonVisit visit;
	void *arg;
} Walk;

static Status follow(const Walk *w, const JsonStep *s, Slice name, Slice value);

static Status
spend_on_child(const Walk *w, const JsonChildren *c)
{
	return json_spend(w->search->budget, JSON_STEPS_PER_VALUE + c->name.len + c->value.len);
}

/* ---- filters */

/* A path in a filter has a value only if it has exactly one match. */
static Status
keep_only(void *arg, Slice, Slice value)
{
	Slice *only = arg;
	bool is_second = only->len > 0;

	*only = is_second ? (Slice){} : value;
	return is_second ? JSON_ENOUGH : ST_OK;
}

/* Sets *out to the term's value, which is empty if it has none. */
static Status
evaluate(Search *search, Term *t, Slice current, Slice *out)
{
	Walk w = { .search = search, .visit = keep_only, .arg = out };
	Slice from = t->kind == TERM_FROM_ROOT ? search->root : current;
	Status st;

	if (t->kind == TERM_CONSTANT || t->search == search->number) {
		*out = t->value;
		return ST_OK;
	}
	*out = (Slice){};
	st = follow(&w, t->first, slice_of(from.data, 0), from);
	if (t->kind == TERM_FROM_ROOT) {
		t->value = *out;
		t->search = search->number;
	}
	return st == JSON_ENOUGH ? ST_OK : st;
}

static Status
decode_both(Search *search, Slice *a, Slice *b)
{
	KV_TRY(json_spend(search->budget, a->len + b->len));
	KV_TRY(json_contents(*a, &search->left, a));
	return json_contents(*b, &search->right, b);
}

static Status
test_pattern(Search *search, const Filter *f, Slice text, Slice pattern, bool *holds)
{
	Arena memory = {};
	Regex *regex = f->regex;
	Status st;

	if (json_kind(text) != JSON_STRING || json_kind(pattern) != JSON_STRING)
		return ST_OK;
	KV_TRY(decode_both(search, &text, &pattern));
	st = regex != nullptr ? ST_OK : regex_compile(pattern, &memory, search->budget, &regex);
	if (st == ST_OK)
		st = regex_search(regex, text, search->budget, holds);
	arena_free(&memory);
	return st;
}

/* Values of different kinds, except for two numbers, are neither equal nor in any order. */
static Status
compare(Search *search, FilterKind test, Slice a, Slice b, bool *holds)
{
	JsonKind kind = json_kind(a);
	int order;

	if (json_is_number(kind) && json_is_number(json_kind(b))) {
		order = json_number_cmp(a, b);
	} else if (test == FILTER_EQUAL) {
		return json_equal(a, b, search->budget, holds);
	} else if (kind != json_kind(b) || kind == JSON_ARRAY || kind == JSON_OBJECT) {
		return ST_OK;
	} else {
		KV_TRY(kind == JSON_STRING ? decode_both(search, &a, &b) : ST_OK);
		order = slice_cmp(a, b);
	}
	*holds = order == 0  ? test == FILTER_EQUAL || test == FILTER_AT_MOST || test == FILTER_AT_LEAST
			 : order < 0 ? test == FILTER_LESS || test == FILTER_AT_MOST
						 : test == FILTER_GREATER || test == FILTER_AT_LEAST;
	return ST_OK;
}

static Status
test_condition(Search *search, Filter *f, Slice current, bool *holds)
{
	Slice a, b;

	KV_TRY(json_spend(search->budget, STEPS_PER_COMPARISON));
	KV_TRY(evaluate(search, &f->left, current, &a));
	*holds = f->kind == FILTER_EXISTS && a.len > 0;
	if (f->kind == FILTER_EXISTS)
		return ST_OK;
	KV_TRY(evaluate(search, &f->right, current, &b));
	if (f->kind == FILTER_MATCHES)
		return test_pattern(search, f, a, b, holds);
	if (a.len > 0 && b.len > 0)
		KV_TRY(compare(search, f->kind == FILTER_UNEQUAL ? FILTER_EQUAL : f->kind, a, b, holds));
	*holds ^= f->kind == FILTER_UNEQUAL;
	return ST_OK;
}

static Status
test_filter(Search *search, Filter *f, Slice current, bool *holds)
{
	bool undecided = f->kind == FILTER_ALL;

	if (f->kind != FILTER_ANY && f->kind != FILTER_ALL)
		return test_condition(search, f, current, holds);
	*holds = undecided;
	for (Filter *operand = f->operands; operand != nullptr && *holds == undecided; operand = operand->next)
		KV_TRY(test_filter(search, operand, current, holds));
	return ST_OK;
}

/* ---- steps */

static Status
follow_if(const Walk *w, const JsonStep *s, Slice name, Slice value)
{
	bool holds = true;

	if (s->kind == STEP_FILTER)
		KV_TRY(test_filter(w->search, s->filter, value, &holds));
	return holds ? follow(w, s->kind == STEP_DESCEND ? s : s->next, name, value) : ST_OK;
}

/* A negative index counts from the end. As in Redis, one before the start means the first element. */
static Status
resolve_index(const Walk *w, Slice array, int64_t *index)
{
	size_t count;

	if (*index >= 0)
		return ST_OK;
	count = json_count(array);
	*index = *index < -(int64_t) count ? 0 : *index + (int64_t) count;
	return json_spend(w->search->budget, array.len);
}

static Status
follow_slice(const Walk *w, const JsonStep *s, Slice array)
{
	JsonChildren c = json_children(array);
	int64_t start = s->start, end = s->end;

	KV_TRY(resolve_index(w, array, &start));
	KV_TRY(resolve_index(w, array, &end));
	for (int64_t i = 0; i < end && json_next_child(&c); i++) {
		KV_TRY(spend_on_child(w, &c));
		if (i >= start && (i - start) % s->stride == 0)
			KV_TRY(follow(w, s->next, c.name, c.value));
	}
	return ST_OK;
}

static Status
follow_selector(const Walk *w, const JsonStep *s, const Selector *selector, Slice value)
{
	JsonChildren c = json_children(value);
	int64_t index = selector->index;

	KV_TRY(json_spend(w->search->budget, 1));
	if (c.has_names != (selector->name.len > 0))
		return ST_OK;
	KV_TRY(resolve_index(w, value, &index));
	while (json_next_child(&c)) {
		KV_TRY(spend_on_child(w, &c));
		if (c.has_names ? slice_eq(c.name, selector->name) : index-- == 0)
			return follow(w, s->next, c.name, c.value);
	}
	return ST_OK;
}

static Status
take_step(const Walk *w, const JsonStep *s, Slice name, Slice value)
{
	JsonKind kind = json_kind(value);

	if (s->kind == STEP_SELECT) {
		for (const Selector *selector = s->selectors; selector != nullptr; selector = selector->next)
			KV_TRY(follow_selector(w, s, selector, value));
		return ST_OK;
	}
	if (s->kind == STEP_SLICE)
		return kind == JSON_ARRAY ? follow_slice(w, s, value) : ST_OK;
	/* A filter tests the children of an array or an object, and any other value itself. */
	if (s->kind == STEP_FILTER && kind != JSON_ARRAY && kind != JSON_OBJECT)
		return follow_if(w, s, name, value);
	if (s->kind == STEP_DESCEND)
		KV_TRY(follow(w, s->next, name, value));
	for (JsonChildren c = json_children(value); json_next_child(&c);) {
		KV_TRY(spend_on_child(w, &c));
		KV_TRY(follow_if(w, s, c.name, c.value));
	}
	return ST_OK;
}

static Status
follow(const Walk *w, const JsonStep *s, Slice name, Slice value)
{
	Status st;

	KV_TRY(json_spend(w->search->budget, JSON_STEPS_PER_VALUE));
	if (s == w->stop)
		return w->visit(w->arg, name, value);
	if (w->search->recursion == RECURSION_MAX)
		return json_damaged();
	w->search->recursion++;
	st = take_step(w, s, name, value);
	w->search->recursion--;
	return st;
}

static Status
search_document(JsonPath *path, Slice document, JsonBudget *budget, Walk w)
{
	Search search = { .root = document, .number = ++path->searches, .budget = budget };
	Status st;

	w.search = &search;
	st = follow(&w, path->first, slice_of(document.data, 0), document);
	buf_free(&search.left);
	buf_free(&search.right);
	return st == JSON_ENOUGH ? ST_OK : st;
}

Status
json_path_each(JsonPath *path, Slice document, JsonBudget *budget, JsonVisit visit, void *arg)
{
	return search_document(path, document, budget, (Walk){ .visit = visit, .arg = arg });
}

static Status
keep_first(void *arg, Slice, Slice value)
{
	*(Slice *) arg = value;
	return JSON_ENOUGH;
}

Status
json_path_first(JsonPath *path, Slice document, JsonBudget *budget, Slice *value)
{
	*value = (Slice){};
	return json_path_each(path, document, budget, keep_first, value);
}

Status
json_path_parent(JsonPath *path, Slice document, JsonBudget *budget, Slice *value)
{
	*value = (Slice){};
	return search_document(path, document, budget,
						   (Walk){ .stop = path->last, .visit = keep_first, .arg = value });
}
