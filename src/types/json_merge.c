/*
 * json_merge.c - applies a merge patch to a JSON value (RFC 7396, section 2). Pure.
 *
 * The members of each object of the patch are sorted by name, so that a large patch of a large object is not quadratic.
 * Members keep their places, and new ones follow in the order of the patch.
 */
#include <stdlib.h>

#include "json_verb.h"

/* Sorting or finding a member costs about this many steps. */
#define STEPS_PER_MEMBER 32

typedef struct PatchMember {
	/* This field has to be the first, because slice_order() compares it. */
	Slice name;
	Slice value;
	bool is_applied;
} PatchMember;

typedef struct Merger {
	JsonBudget *budget;
	Buf *out;
	ARRAY_OF(PatchMember) sorted;
	bool has_members;
} Merger;

static Status
spend_on_member(const Merger *m, const JsonChildren *c)
{
	return json_spend(m->budget, STEPS_PER_MEMBER + c->name.len + c->value.len);
}

static Status
sort_patch(Merger *m, Slice patch)
{
	for (JsonChildren c = json_children(patch); json_next_child(&c);) {
		KV_TRY(spend_on_member(m, &c));
		KV_TRY(
			json_append(m->budget, &m->sorted.buf,
						slice_of(&(PatchMember){ .name = c.name, .value = c.value }, sizeof(PatchMember))));
	}
	if (ARRAY_COUNT(m->sorted) > 0)
		qsort(m->sorted.items, ARRAY_COUNT(m->sorted), sizeof(PatchMember), slice_order);
	return ST_OK;
}

static PatchMember *
find_in_patch(const Merger *m, Slice name)
{
	size_t n = ARRAY_COUNT(m->sorted);

	return n > 0 ? bsearch(&name, m->sorted.items, n, sizeof(PatchMember), slice_order) : nullptr;
}

/* Writes one member, unless the patch removes it. `value` is empty if only the patch has this name. */
static Status
put_member(Merger *m, Slice name, Slice value)
{
	PatchMember *patch = find_in_patch(m, name);

	if (patch != nullptr) {
		bool is_left_out = patch->is_applied || json_kind(patch->value) == JSON_NULL;

		patch->is_applied = true;
		if (is_left_out)
			return ST_OK;
	}
	KV_TRY(json_append(m->budget, m->out, slice_of(",", m->has_members)));
	m->has_members = true;
	KV_TRY(json_append(m->budget, m->out, name));
	KV_TRY(json_append(m->budget, m->out, slice_str(":")));
	return patch != nullptr ? json_merge(value, patch->value, m->budget, m->out)
							: json_append(m->budget, m->out, value);
}

static Status
merge_objects(Merger *m, Slice target, Slice patch)
{
	KV_TRY(sort_patch(m, patch));
	KV_TRY(json_append(m->budget, m->out, slice_str("{")));
	for (JsonChildren c = json_children(target); c.has_names && json_next_child(&c);) {
		KV_TRY(spend_on_member(m, &c));
		KV_TRY(put_member(m, c.name, c.value));
	}
	for (JsonChildren c = json_children(patch); json_next_child(&c);)
		KV_TRY(put_member(m, c.name, (Slice){}));
	return json_append(m->budget, m->out, slice_str("}"));
}

Status
json_merge(Slice target, Slice patch, JsonBudget *budget, Buf *out)
{
	Merger m = { .budget = budget, .out = out };
	Status st;

	if (json_kind(patch) != JSON_OBJECT)
		return json_append(budget, out, patch);
	st = merge_objects(&m, target, patch);
	json_release(budget, &m.sorted.buf);
	return st;
}
