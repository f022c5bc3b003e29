/*
 * resp_lcs.c - the longest common subsequence of two strings, for the command LCS.
 *
 * This is the usual dynamic programming over all pairs of prefixes. A whole table of lengths would take four bytes for
 * each pair. But the traceback only asks which of two neighbouring cells is larger. So one bit is kept for each pair,
 * and only two rows of lengths.
 */
#include <stdlib.h>

#include "backend/work.h"
#include "resp_lcs.h"

typedef struct Table {
	Slice a, b;
	/* The lengths of the longest common subsequences of a[0 .. i - 1), and of a[0 .. i), with each prefix of b. */
	uint32_t *above, *row;
	/*
	 * Bit i * (b.len + 1) + j is set if the traceback from a[0 .. i) and b[0 .. j), which end in different bytes, drops
	 * the last byte of a, and not that of b. This is NULL if only the length is wanted.
	 */
	uint8_t *up;
} Table;

static void
fill_row(Table *t, size_t i)
{
	size_t base = i * (t->b.len + 1);

	for (size_t j = 1; j <= t->b.len; j++) {
		if (t->a.data[i - 1] == t->b.data[j - 1]) {
			t->row[j] = t->above[j - 1] + 1;
		} else if (t->above[j] > t->row[j - 1]) {
			t->row[j] = t->above[j];
			if (t->up != NULL)
				t->up[(base + j) / 8] |= (uint8_t) (1 << (base + j) % 8);
		} else {
			t->row[j] = t->row[j - 1];
		}
	}
}

/* Traces the table back from the ends of both strings, and appends the common parts, the last one first. */
static Status
go_back(const Table *t, Buf *parts)
{
	size_t i = t->a.len, j = t->b.len;

	while (i > 0 && j > 0) {
		LcsPart part = { 0 };
		size_t at;

		for (; i > 0 && j > 0 && t->a.data[i - 1] == t->b.data[j - 1]; part.len++) {
			i--;
			j--;
		}
		if (part.len > 0) {
			part.a = (uint32_t) i;
			part.b = (uint32_t) j;
			KV_TRY(buf_append(parts, &part, sizeof part));
			continue;
		}
		at = i * (t->b.len + 1) + j;
		if ((t->up[at / 8] >> at % 8 & 1) != 0)
			i--;
		else
			j--;
	}
	return ST_OK;
}

static uint32_t
fill_table(Table *t)
{
	for (size_t i = 1; i <= t->a.len; i++) {
		uint32_t *done = t->row;

		fill_row(t, i);
		t->row = t->above;
		t->above = done;
	}
	return t->above[t->b.len];
}

Status
resp_lcs(Slice a, Slice b, uint32_t *len, Buf *parts)
{
	uint64_t pairs = ((uint64_t) a.len + 1) * ((uint64_t) b.len + 1);
	Table t = { .a = a, .b = b };
	Status st = ST_OK;

	if (a.len >= RESP_LCS_PAIRS_MAX || b.len >= RESP_LCS_PAIRS_MAX || pairs > RESP_LCS_PAIRS_MAX)
		return status_fail(ST_OUT_OF_RANGE, "too many pairs of bytes: %zu times %zu", a.len, b.len);
	KV_TRY(work_hold(WORK_RESULT, 2 * sizeof *t.row * b.len + (parts != NULL ? pairs / 8 : 0)));
	t.above = calloc(b.len + 1, sizeof *t.above);
	t.row = calloc(b.len + 1, sizeof *t.row);
	t.up = parts != NULL ? calloc(pairs / 8 + 1, 1) : NULL;
	if (t.above != NULL && t.row != NULL && (parts == NULL || t.up != NULL)) {
		*len = fill_table(&t);
		st = parts != NULL ? go_back(&t, parts) : ST_OK;
	} else {
		st = status_fail(ST_OUT_OF_MEMORY, "no memory to compare %zu with %zu bytes", a.len, b.len);
	}
	free(t.above);
	free(t.row);
	free(t.up);
	return st;
}
