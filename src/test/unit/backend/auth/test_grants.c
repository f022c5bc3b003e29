/*
 * test_grants.c - ranges of keys decide as the longest prefix does, and their numbers hold no key of another range.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../../../backend/auth/grants.h"
#include "common/prng.h"
#include "storage/entry.h"

static void
free_fixture(Grants *g)
{
	buf_free(&g->texts);
	buf_free(&g->prefixes.buf);
	buf_free(&g->ranges.buf);
}

#define GRANTS 12
#define KEYS 400

typedef struct Text {
	uint8_t bytes[24];
	size_t len;
	unsigned permissions;
	bool own;
} Text;

/* Few different bytes, the least and the greatest among them: prefixes are often nested, and next to each other. */
static Text
random_text(Prng *g, size_t most)
{
	static const uint8_t bytes[] = { 0, 1, 'a', 'b', 0xfe, 0xff };
	Text t = { .len = prng_next(g) % (most + 1),
			   .permissions = prng_next(g) % 4,
			   .own = prng_next(g) % 3 != 0 };

	for (size_t i = 0; i < t.len; i++)
		t.bytes[i] = bytes[prng_next(g) % (prng_next(g) % 2 == 0 ? 2 : sizeof bytes)];
	return t;
}

/* Mostly near a grant's prefix: only its last bytes differ. */
static Text
random_key(Prng *g, const Text *grant, int n)
{
	Text key = random_text(g, sizeof key.bytes);

	if (n > 0 && prng_next(g) % 4 != 0) {
		const Text *near = &grant[prng_next(g) % (uint64_t) n];

		memcpy(key.bytes, near->bytes, near->len - (near->len > 0 && prng_next(g) % 2 == 0));
	}
	return key;
}

static Slice
slice(const Text *t)
{
	return slice_of(t->bytes, t->len);
}

/* The rule, word by word. -1: no grant has the key's prefix. */
static int
by_longest_prefix(const Text *grant, int n, Slice key)
{
	size_t longest = 0;
	bool found = false, own = false;
	unsigned permissions = 0;

	for (int i = 0; i < n; i++)
		if (slice_has_prefix(key, slice(&grant[i])) && grant[i].len >= longest) {
			longest = grant[i].len;
			found = true;
		}
	for (int i = 0; i < n; i++)
		own |= grant[i].own && grant[i].len == longest && slice_has_prefix(key, slice(&grant[i]));
	for (int i = 0; i < n; i++)
		if (grant[i].own == own && grant[i].len == longest && slice_has_prefix(key, slice(&grant[i])))
			permissions |= grant[i].permissions;
	return found ? (int) permissions : -1;
}

/* A user has one grant of his own for a prefix. */
static bool
is_new(const Text *grant, int n, const Text *t)
{
	for (int i = 0; i < n; i++)
		if (t->own && grant[i].own && slice_eq(slice(&grant[i]), slice(t)))
			return false;
	return true;
}

static void
check_key(const Grants *g, const Text *grant, int n, const Text *key, const KeySpan *span,
		  int span_permissions)
{
	uint8_t internal[1 + sizeof key->bytes] = { KEYSPACE_USER };
	int expected = by_longest_prefix(grant, n, slice(key));
	const GrantRange *r = grants_find(g, slice(key));

	assert_int_equal(r == NULL || r->prefix < 0 ? -1 : (int) r->permissions, expected);
	memcpy(internal + 1, key->bytes, key->len);
	if (key_span_has(span, slice_of(internal, 1 + key->len)))
		assert_int_equal(expected, span_permissions);
}

static void
the_longest_prefix_decides(void **state)
{
	Prng random;

	(void) state;
	prng_seed(&random, 16);
	for (int round = 0; round < 500; round++) {
		Text grant[GRANTS];
		int n = 0, most = (int) (prng_next(&random) % (GRANTS + 1));
		Grants g = { 0 };
		KeySpan span = { 0 };
		int span_permissions = -1;

		for (int i = 0; i < most; i++) {
			grant[n] = random_text(&random, sizeof grant[n].bytes);
			if (!is_new(grant, n, &grant[n]))
				continue;
			assert_int_equal(grants_add(&g, slice(&grant[n]), grant[n].permissions, grant[n].own), ST_OK);
			n++;
		}
		assert_int_equal(grants_settle(&g), ST_OK);
		for (int i = 0; i < KEYS; i++) {
			Text key = random_key(&random, grant, n);

			check_key(&g, grant, n, &key, &span, span_permissions);
			if (i % 8 == 0 && n > 0) {
				const GrantRange *r = grants_find(&g, slice(&key));

				span = grants_span(&g, r, KEYSPACE_USER);
				span_permissions = r->prefix < 0 ? -1 : (int) r->permissions;
			}
		}
		free_fixture(&g);
	}
}

static void
most_keys_are_in_the_numbers(void **state)
{
	static const uint8_t key[] = "\001key:0017", secret[] = "\001key:secret:1", other[] = "\002key:0017";
	Grants g = { 0 };
	KeySpan span;

	(void) state;
	assert_int_equal(grants_add(&g, slice_str("key:secret:"), 0, true), ST_OK);
	assert_int_equal(grants_add(&g, slice_str("key:"), 3, true), ST_OK);
	assert_int_equal(grants_settle(&g), ST_OK);
	span = grants_span(&g, grants_find(&g, slice_str("key:0001")), KEYSPACE_USER);
	assert_true(key_span_has(&span, slice_of(key, sizeof key - 1)));
	assert_false(key_span_has(&span, slice_of(secret, sizeof secret - 1)));
	assert_false(key_span_has(&span, slice_of(other, sizeof other - 1))); /* another database */
	free_fixture(&g);
}

static void
long_prefixes_are_known_too(void **state)
{
	static const char *const prefixes[] = { "sessions", "session:", "session:of:seven:",
											"a prefix of more than twenty bytes" };
	uint8_t key[64] = { KEYSPACE_USER };

	(void) state;
	for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
		size_t len = strlen(prefixes[i]);
		Grants g = { 0 };
		KeySpan span;

		assert_int_equal(grants_add(&g, slice_str(prefixes[i]), 3, true), ST_OK);
		assert_int_equal(grants_settle(&g), ST_OK);
		span = grants_span(&g, grants_find(&g, slice_str(prefixes[i])), KEYSPACE_USER);
		memcpy(key + 1, prefixes[i], len);
		memcpy(key + 1 + len, "17", 2);
		assert_true(key_span_has(&span, slice_of(key, len + 3)));
		assert_true(key_span_has(&span, slice_of(key, len + 1)));
		assert_false(key_span_has(&span, slice_of(key, len)));
		for (size_t at = 0; at <= len; at++) { /* any other byte is another key */
			key[at]++;
			assert_false(key_span_has(&span, slice_of(key, len + 3)));
			key[at]--;
		}
		free_fixture(&g);
	}
}

static void
a_longer_grant_within_a_long_one_counts(void **state)
{
	static const uint8_t inner[] = "\001session:secret:17";
	Grants g = { 0 };
	KeySpan span;

	(void) state;
	assert_int_equal(grants_add(&g, slice_str("session:"), 3, true), ST_OK);
	assert_int_equal(grants_add(&g, slice_str("session:secret:"), 0, true), ST_OK);
	assert_int_equal(grants_settle(&g), ST_OK);
	span = grants_span(&g, grants_find(&g, slice_str("session:a")), KEYSPACE_USER);
	assert_false(key_span_has(&span, slice_of(inner, sizeof inner - 1)));
	span = grants_span(&g, grants_find(&g, slice_str("session:z")), KEYSPACE_USER);
	assert_false(key_span_has(&span, slice_of(inner, sizeof inner - 1)));
	span = grants_span(&g, grants_find(&g, slice_str("session:secret:1")), KEYSPACE_USER);
	assert_true(key_span_has(&span, slice_of(inner, sizeof inner - 1)));
	free_fixture(&g);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_longest_prefix_decides),
		cmocka_unit_test(most_keys_are_in_the_numbers),
		cmocka_unit_test(long_prefixes_are_known_too),
		cmocka_unit_test(a_longer_grant_within_a_long_one_counts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
