/*
 * nearest.c - what a mistyped name was meant to be. Pure.
 *
 * A message about an unknown command or setting can ask "did you mean ...?". The suggestion is the known name with the
 * smallest edit distance. More than two changes give none, because an unrelated name would mislead.
 */
#include "common/nearest.h"

#include <string.h>

#include "common/integer.h"

#define NAME_MAX_LEN 32
#define FEW_CHANGES 2

/*
 * Returns how many letters have to be inserted, removed, replaced or swapped with a neighbour to turn `a` into `b`
 * (optimal string alignment).
 */
static size_t
distance(const char *a, const char *b)
{
	size_t d[NAME_MAX_LEN + 1][NAME_MAX_LEN + 1];
	size_t n = strlen(a), m = strlen(b);

	if (n > NAME_MAX_LEN || m > NAME_MAX_LEN)
		return NAME_MAX_LEN;
	for (size_t i = 0; i <= n; i++)
		d[i][0] = i;
	for (size_t k = 0; k <= m; k++)
		d[0][k] = k;
	for (size_t i = 1; i <= n; i++) {
		for (size_t k = 1; k <= m; k++) {
			d[i][k] =
				min_u64(min_u64(d[i - 1][k], d[i][k - 1]) + 1, d[i - 1][k - 1] + (a[i - 1] != b[k - 1]));
			if (i > 1 && k > 1 && a[i - 1] == b[k - 2] && a[i - 2] == b[k - 1])
				d[i][k] = min_u64(d[i][k], d[i - 2][k - 2] + 1);
		}
	}
	return d[n][m];
}

void
nearest_consider(Nearest *n, const char *typed, const char *name)
{
	size_t d = distance(typed, name);

	/* At most half of a short word may change: with two letters replaced, "no" would match "is". */
	if (d > FEW_CHANGES || d * 2 > strlen(typed) || (n->name != NULL && d >= n->changes))
		return;
	n->name = name;
	n->changes = d;
}
