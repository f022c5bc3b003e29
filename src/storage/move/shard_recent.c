/*
 * shard_recent.c - which keys the newest log has touched: the last rounds of a copy are as short as what they bring.
 *
 * Run by any process, within a read. A memtable holds many more entries than changed a moment ago, and nothing in it
 * tells them apart; but the end of the log is in its ring. What does not work out here is found by walking.
 */
#include <stdlib.h>

#include "kvstore_internal.h"
#include "shard_internal.h"
#include "recent_log.h"

/* More log is dearer than a walk, as a rule. */
uint64_t shard_recent_log = 4u * 1048576;

typedef struct Taking {
	Slice start, end;
	RecentKeys *out;
} Taking;

/* RecentVisit. Range deletions travel by themselves. */
static bool
take_key(void *arg, const Op *op)
{
	const Taking *t = arg;

	t->out->ranges |= op->kind == OP_DELETE_RANGE || op->kind == OP_SHARD;
	return op->kind == OP_DELETE_RANGE || slice_cmp(t->start, op->key) > 0 ||
		   slice_cmp(op->key, t->end) >= 0 || buf_append(&t->out->keys, &op->key, sizeof op->key) == ST_OK;
}

bool
recent_keys(Lsn from, Lsn to, uint64_t most, Slice start, Slice end, RecentKeys *out)
{
	Slice *key;
	size_t n;

	buf_clear(&out->keys);
	out->n = 0;
	out->ranges = false;
	if (!recent_log_each(from, to, most, &out->log, take_key, &(Taking){ start, end, out }))
		return false;
	key = (Slice *) (void *) out->keys.data;
	n = out->keys.len / sizeof *key;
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
	buf_free(&r->keys);
}
