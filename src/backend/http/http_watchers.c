/*
 * http_watchers.c - GET /v1/watchers: lists the clients that watch keys or subscribe to channels at this node, as JSON.
 *
 * Such a client is sent changes from the log, and its watch fails if it falls behind the log that is kept. This list
 * lets an operator find slow ones. Its length is limited, so those that lag by the most bytes of log come first. A
 * *seat* is a connection's entry in shared memory, from which its progress is read.
 *
 * The request needs the permission monitor. Watched keys are shown only to a user who may read all keys.
 */
#include <stdlib.h>

#include "backend/activity.h"
#include "backend/watchers.h"
#include "common/json.h"
#include "http_json.h"
#include "ipc/procslot.h"

#define LISTED_MAX 1000

typedef struct Listed {
	Watcher watcher;
	uint64_t lag_bytes;
	int seat;
} Listed;

static int
by_lag(const void *a, const void *b)
{
	const Listed *x = a, *y = b;

	if (x->lag_bytes != y->lag_bytes)
		return x->lag_bytes > y->lag_bytes ? -1 : 1;
	return x->seat - y->seat;
}

static Status
put_ranges(Buf *b, const Watcher *w)
{
	KV_TRY(http_json_number(b, "ranges", true, w->watch.ranges));
	KV_TRY(http_json_flag(b, "channels", w->watch.channels));
	KV_TRY(http_json_flag(b, "single", w->watch.single));
	if (!permissions_on_all(PERM_READ))
		return ST_OK;
	KV_TRY(buf_append(b, ",", 1));
	return json_put_bytes(b, "first", slice_of(w->watch.first, w->watch.first_len));
}

static Status
put_watcher(Buf *b, const Listed *l)
{
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(http_json_text(b, "address", l->watcher.address));
	KV_TRY(http_json_text(b, "user", l->watcher.watch.user));
	KV_TRY(http_json_text(b, "protocol", protocol_word(l->watcher.watch.protocol)));
	KV_TRY(put_ranges(b, &l->watcher));
	KV_TRY(http_json_number(b, "lag_bytes", true, l->lag_bytes));
	return http_json_close(b, '}');
}

static Status
put_all(Buf *b, const Listed *listed, size_t n)
{
	KV_TRY(buf_append(b, "{", 1));
	KV_TRY(http_json_open(b, "watchers", '['));
	for (size_t i = 0; i < n && i < LISTED_MAX; i++)
		KV_TRY(put_watcher(b, &listed[i]));
	KV_TRY(http_json_close(b, ']'));
	KV_TRY(http_json_flag(b, "more", n > LISTED_MAX));
	return buf_append(b, "}\n", 2);
}

Status
http_watchers(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	int seats = seats_high_water();
	Listed *listed = calloc((size_t) seats + 1, sizeof *listed);
	size_t n = 0;
	Status st;

	(void) h;
	if (listed == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the list of watchers");
	a->type = "application/json";
	permissions_refresh();
	for (int seat = 0; seat < seats; seat++) {
		listed[n].seat = seat;
		n += watchers_read(seat, &listed[n].watcher, &listed[n].lag_bytes);
	}
	qsort(listed, n, sizeof *listed, by_lag);
	st = put_all(&k->body, listed, n);
	free(listed);
	return st;
}
