/*
 * test_interest_index.c - the tree of interests finds what a plain list would find.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../../storage/notify/interest_index.h"
#include "common/prng.h"

#define HOLDERS 300
#define KEY_BYTES (SPAN_BYTES + 4)

typedef struct Wish {
	Holder holder;
	Interest interest;
	uint8_t key[KEY_BYTES], end[KEY_BYTES];
	bool found;
} Wish;

static Prng prng;

/* Short keys of few letters; some begin with SPAN_BYTES - 1 equal bytes. */
static Slice
draw_key(uint8_t out[KEY_BYTES])
{
	size_t len = prng_below(&prng, 4) == 0 ? SPAN_BYTES - 1 : 0;

	memset(out, 'b', len);
	for (uint64_t n = 1 + prng_below(&prng, 4); n > 0; n--)
		out[len++] = (uint8_t) "abc\xff"[prng_below(&prng, 4)];
	return slice_of(out, len);
}

static bool
covers(Interest i, Slice key)
{
	if (i.kind == INTEREST_RANGE)
		return slice_cmp(i.key, key) <= 0 && slice_cmp(key, i.end) < 0;
	return slice_eq(key, i.key);
}

static void
add_or_remove(InterestIndex *index, Wish *w)
{
	static const InterestKind kinds[] = { INTEREST_KEY, INTEREST_KEY, INTEREST_RANGE, INTEREST_RANGE };
	Span span;

	if (w->holder.members != NULL) {
		span = span_of_interest(w->interest);
		assert_ptr_equal(index_find(index, &w->holder, &span), w->holder.members);
		assert_null(index_remove(index, w->holder.members));
		return;
	}
	w->interest = (Interest){ kinds[prng_below(&prng, 4)], draw_key(w->key), draw_key(w->end), 0, 0 };
	span = span_of_interest(w->interest);
	assert_non_null(index_add(index, &w->holder, &span, 0));
}

static void
check_key(InterestIndex *index, Wish *wishes, Slice key)
{
	const Span span = span_of_key(key);

	for (Topic *t = index_next_match(index, &span, NULL); t != NULL; t = index_next_match(index, &span, t))
		for (const TopicMember *m = t->first; m != NULL; m = m->next)
			((Wish *) m->holder)->found = true;
	for (Wish *w = wishes; w < wishes + HOLDERS; w++) {
		bool wanted = w->holder.members != NULL && covers(w->interest, key);
		/* Only bounds are widened: single keys and short keys match exactly. */
		bool exact =
			w->interest.kind == INTEREST_KEY || (key.len < SPAN_BYTES && !slice_eq(key, w->interest.end));

		assert_true(
			w->found == wanted || (w->found && !exact) ||
			(w->found && key.len == SPAN_BYTES + 0U && slice_has_prefix(w->interest.key, key)) ||
			(w->found && w->interest.key.len == SPAN_BYTES && slice_has_prefix(key, w->interest.key)));
		w->found = false;
	}
}

static void
test_matches_as_a_list_does(void **state)
{
	static Wish wishes[HOLDERS];
	InterestIndex index = { 0 };
	uint8_t key[KEY_BYTES];

	(void) state;
	prng_seed(&prng, 29);
	for (int step = 0; step < 10000; step++) {
		add_or_remove(&index, &wishes[prng_below(&prng, HOLDERS)]);
		check_key(&index, wishes, draw_key(key));
	}
	for (int i = 0; i < HOLDERS; i++)
		if (wishes[i].holder.members != NULL)
			add_or_remove(&index, &wishes[i]);
	assert_null(index.root);
	assert_int_equal(index.members, 0);
}

static void
test_a_queue_goes_by_arrival(void **state)
{
	const Span span = span_of_interest(interest_first(slice_str("queue")));
	InterestIndex index = { 0 };
	Holder h[4] = { 0 };

	(void) state;
	assert_non_null(index_add(&index, &h[1], &span, 20));
	assert_non_null(index_add(&index, &h[3], &span, 40));
	assert_non_null(index_add(&index, &h[0], &span, 10));
	assert_non_null(index_add(&index, &h[2], &span, 30));
	assert_null(index_remove(&index, h[2].members));
	assert_ptr_equal(index_remove(&index, h[1].members), &h[0]); /* it was the first for a while */
	assert_ptr_equal(index_remove(&index, h[0].members), &h[3]);
	assert_null(index_remove(&index, h[3].members));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_matches_as_a_list_does),
		cmocka_unit_test(test_a_queue_goes_by_arrival),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
