/*
 * shard_recent.c - finds the keys that have just changed, for the last rounds of copying a range to another shard.
 *
 * Writers wait during the final round, so it should cost only as much as has changed. A memtable has many more
 * entries than that, and no index by age. So this file reads the keys from the end of the log, in its ring buffer.
 * Where that is not possible, the caller scans the range. Any process runs it, within a read.
 */
#include <stdlib.h>

#include "kvstore_internal.h"
#include "shard_internal.h"
#include "recent_log.h"

/* Reading more log than this usually costs more than scanning the range. */
uint64_t shard_recent_log = 4u * 1048576;

typedef struct Taking {
	Slice start, end;
	RecentKeys *out;
} Taking;

/*
 * A RecentVisit that collects the keys in the range. Range deletions only set a flag, because a move copies them
 * separately.
 */
static bool
take_key(void *arg, const Op *op)
{
	const Taking *t = arg;

	t->out->ranges |= op->kind == OP_DELETE_RANGE || op->kind == OP_SHARD;
	return op->kind == OP_DELETE_RANGE || slice_cmp(t->start, op->key) > 0 ||
		   slice_cmp(op->key, t->end) >= 0 ||
		   buf_append(&t->out->keys.buf, &op->key, sizeof op->key) == ST_OK;
}

bool
recent_keys(Lsn from, Lsn to, uint64_t most, Slice start, Slice end, RecentKeys *out)
{
	Slice *key;
	size_t n;

	buf_clear(&out->keys.buf);
	out->n = 0;
	out->ranges = false;
	if (!recent_log_each(from, to, most, &out->log, take_key, &(Taking){ start, end, out }))
		return false;
	key = out->keys.items;
	n = ARRAY_COUNT(out->keys);
	if (n > 0)
		qsort(key, n, sizeof *key, slice_order);
	for (size_t i = 0; i < n; i++)
		if (out->n == 0 || !slice_eq(key[out->n - 1], key[i]))
			key[out->n++] = key[i];
	return true;
}

bool
shard_recent_keys(Lsn from, Lsn to, Slice start, Slice end, RecentKeys *out)
{
	return recent_keys(from, to, shard_recent_log, start, end, out);
}

void
shard_recent_free(RecentKeys *r)
{
	buf_free(&r->log);
	buf_free(&r->keys.buf);
}
