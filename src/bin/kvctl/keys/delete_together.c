/*
 * delete_together.c - deletes several keys in one batch (delete_together.h).
 *
 * del prints how many keys existed, which a batch does not tell. So each deletion has the condition that its key
 * exists, and the batch is sent again without a key that does not.
 */
#include "delete_together.h"

#include <stdlib.h>

/* Each absent key costs a further request with all the other keys. */
#define ABSENT_MAX 16

/* Copies the keys into *out in their order, each once. */
static Status
sort_keys(const kv_bytes *keys, size_t n, SliceArray *out)
{
	size_t distinct = 0;

	KV_TRY(buf_reserve(&out->buf, n * sizeof(Slice)));
	for (size_t i = 0; i < n; i++)
		out->items[i] = slice_kv(keys[i]);
	qsort(out->items, n, sizeof(Slice), slice_order);
	for (size_t i = 0; i < n; i++)
		if (i == 0 || !slice_eq(out->items[i], out->items[distinct - 1]))
			out->items[distinct++] = out->items[i];
	out->buf.len = distinct * sizeof(Slice);
	return ST_OK;
}

/* Sends one batch. After NOT_FOUND, the absent key has left *keys. */
static Status
send_batch(kv_client *client, kv_batch *batch, SliceArray *keys, const kv_write_options *o)
{
	size_t n = ARRAY_COUNT(*keys);
	uint64_t version, failed = UINT64_MAX;
	int code;

	kv_batch_clear(batch);
	for (size_t i = 0; i < n; i++)
		if (kv_batch_delete(batch, (kv_bytes){ keys->items[i].data, keys->items[i].len }, o) != KV_OK)
			return ST_DECLINED;
	code = kv_batch_write(client, batch, &(kv_write_options){ .ack = o->ack }, &version, &failed);
	if (code == KV_NOT_FOUND && failed < n) {
		keys->items[failed] = keys->items[n - 1];
		keys->buf.len -= sizeof(Slice);
		return ST_NOT_FOUND;
	}
	/* Single requests would meet the same outage, and wait for it once more. */
	if (code == KV_OK || !kv_not_applied(code) || exit_code_of(code) == EXIT_CONNECT ||
		code == KV_NOT_LEADER || code == KV_TIMEOUT)
		return (Status) code;
	return ST_DECLINED;
}

Status
delete_together(kv_client *client, const kv_bytes *keys, size_t n, const kv_write_options *o,
				uint64_t *deleted)
{
	kv_batch *batch = kv_batch_new();
	SliceArray left = { 0 };
	Status st = batch != NULL && sort_keys(keys, n, &left) == ST_OK ? ST_NOT_FOUND : ST_DECLINED;

	for (int absent = 0; st == ST_NOT_FOUND; absent++)
		st = left.buf.len == 0     ? ST_OK
			 : absent > ABSENT_MAX ? ST_DECLINED
								   : send_batch(client, batch, &left, o);
	if (st == ST_OK)
		*deleted = ARRAY_COUNT(left);
	buf_free(&left.buf);
	kv_batch_free(batch);
	return st;
}
