/*
 * http_plus.c - refuses an HTTP request if a + in its query was probably meant as a space. Runs in a backend.
 *
 * Most HTTP libraries encode a space in a query as +. But kvd takes + literally, unless the setting http_query_plus
 * says otherwise. So ?key=a+b, meant for the key "a b", would silently read or delete another key. This file looks
 * whether keys exist that the request would name if each + were a space, and refuses it if so. It looks only at keys
 * that the user may read, because the refusal reveals that they exist.
 */
#include <string.h>

#include "backend/work.h"
#include "common/config.h"
#include "http_options.h"

bool
http_plus_is_unclear(Slice given)
{
	return config.http_query_plus == QUERY_PLUS_PLUS && given.len > 0 &&
		   memchr(given.data, '+', given.len) != NULL;
}

Status
http_plus_readings(Slice given, Buf *with_spaces, Buf *up_to_plus)
{
	const uint8_t *plus = given.len > 0 ? memchr(given.data, '+', given.len) : NULL;

	KV_TRY(http_decode(given, true, with_spaces));
	return plus != NULL
			   ? http_decode(slice_of(given.data, (size_t) (plus - given.data) + 1), false, up_to_plus)
			   : ST_OK;
}

/* A ScanVisit that stops the scan at its first entry. */
static Status
stop_at_first(Client *c, void *arg, const Entry *e, bool *stop)
{
	(void) c;
	(void) arg;
	(void) e;
	*stop = true;
	return ST_OK;
}

Status
http_find_key(Client *c, const ReadOptions *read, const KeyRange *range, bool *found)
{
	KeyRange rest = *range;
	ScanEnd end = SCAN_PAUSED;
	uint64_t since_ns = 0;
	Buf sort_key = { 0 };
	Status st = ST_OK;

	/* This read is not audited, because the client has not asked for it. */
	rest.skips_audit = true;
	while (st == ST_OK && end == SCAN_PAUSED) {
		st = op_begin_read(c, read);
		if (st == ST_OK)
			st = op_scan(c, &rest, false, true, stop_at_first, NULL, &end);
		op_end_read(c);
		if (st == ST_OK && end == SCAN_PAUSED)
			st = work_next_walk(c, &since_ns);
		if (st == ST_OK && end == SCAN_PAUSED)
			st = buf_set(&sort_key, slice_buf(&c->key));
		*(shard_is_hashed() ? &rest.from : &rest.start) = slice_buf(&sort_key);
		rest.after_from = shard_is_hashed();
		rest.after_start = !shard_is_hashed();
	}
	buf_free(&sort_key);
	*found = st == ST_OK && end == SCAN_STOPPED;
	return st;
}

Status
http_plus_check(Client *c, const ReadOptions *read, const char *option, Slice start, Slice end)
{
	/* Where keys are hashed, a range is read whole or not at all. */
	KeyRange range = { .start = start, .end = end, .own = true, .allowed = !shard_is_hashed() };
	bool found = false;
	Status st = slice_cmp(start, end) < 0 ? http_find_key(c, read, &range, &found) : ST_OK;

	if (!found)
		return st == ST_DENIED ? ST_OK : st;
	return status_fail(
		ST_BAD_REQUEST,
		"%s= has a +, which is a plus here, but as a space it would name keys that exist: write "
		"%%20 for a space and %%2B for a plus, or set http_query_plus to space",
		option);
}

Status
http_plus_check_key(Client *c, const ReadOptions *read, Slice given)
{
	Buf key = { 0 };
	Status st;

	if (!http_plus_is_unclear(given))
		return ST_OK;
	st = http_decode(given, true, &key);
	if (st == ST_OK)
		/* Appending a zero byte gives the next possible key. */
		st = buf_append(&key, "", 1);
	if (st == ST_OK)
		st = http_plus_check(c, read, "key", slice_of(key.data, key.len - 1), slice_buf(&key));
	buf_free(&key);
	return st;
}
