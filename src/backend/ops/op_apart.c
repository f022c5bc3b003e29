/*
 * op_apart.c - words the refusal of an atomic operation whose keys are not together. A backend.
 */
#include <ctype.h>

#include "backend/ops.h"
#include "common/escape.h"

/* Of a key, so many bytes are shown. */
#define SHOWN_MAX 40

typedef struct ShownKey {
	char text[SHOWN_MAX + sizeof "''"];
} ShownKey;

/* A beginning of the key that a shell takes as one word. Pins are for prefixes, so the advice also works with that. */
static ShownKey
shown(Slice key)
{
	ShownKey s = { "'" };
	size_t n = 0;

	while (n < key.len && n < SHOWN_MAX && !iscntrl(key.data[n]) && key.data[n] != '\'' &&
		   key.data[n] != '\\')
		n++;
	while (n > 0 && !utf8_valid(slice_of(key.data, n)))
		n--;
	memcpy(s.text + 1, key.data, n);
	s.text[1 + n] = '\'';
	return s;
}

Status
op_refuse_apart(Slice one, Slice other)
{
	ShownKey a = shown(one), b = shown(other);

	if (shard_is_hashed())
		return status_fail(
			ST_CROSS_SHARD,
			"the keys %s and %s are in different slots, so nothing was done: give them the same {tag}",
			a.text, b.text);
	return status_fail(ST_CROSS_SHARD,
					   "the keys %s and %s are in different shards, so nothing was done: run kvctl shard pin "
					   "%s %s (or their "
					   "prefixes), and then kvctl shard rebalance",
					   a.text, b.text, a.text, b.text);
}
