/*
 * csv_repeats.c - detects repeated keys in a guessed key column, where each row would replace an earlier one.
 *
 * kvctl load has to guess the key column of a CSV table if the user names none. A key that comes again with another
 * value shows that the guess would lose rows.
 *
 * Remembers hashes of the last keys, in memory of a fixed size: in a long table it may miss keys that are far apart.
 *
 * Pure.
 */
#include <stdlib.h>

#include "common/hash.h"
#include "files.h"

#define KEYS_REMEMBERED 65536

struct CsvSeen {
	/* The hashes of a row's key and value. `key` is 0 while the entry is unused. */
	uint64_t key, value;
};

Status
csv_check_repeat(CsvRepeats *r, Slice key, Slice value, bool *repeats)
{
	uint64_t k = hash64(key.data, key.len, 1) | 1;
	uint64_t v = hash64(value.data, value.len, 1);
	CsvSeen *s;

	if (r->seen == NULL)
		r->seen = calloc(KEYS_REMEMBERED, sizeof *r->seen);
	if (r->seen == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory");
	s = &r->seen[(k >> 1) % KEYS_REMEMBERED];
	*repeats = s->key == k && s->value != v;
	*s = (CsvSeen){ k, v };
	return ST_OK;
}

void
csv_repeats_free(CsvRepeats *r)
{
	free(r->seen);
	r->seen = NULL;
}
