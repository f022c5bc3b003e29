/*
 * watchers.c - lets operators list the clients that watch for changes, and their lag (backend/watchers.h).
 *
 * Watches live in many processes. So each client publishes what it watches, and its cursor, in its row of the shared
 * table of connections (its *seat*). Any backend reads those rows.
 */
#include "backend/watchers.h"

#include <stdatomic.h>

#include "ipc/procslot.h"
#include "storage/shard_head.h"

static void
set_summary(const WatchSummary *summary)
{
	if (!my_client->owns_seat)
		return;
	seat_begin_change();
	seat_row(my_client->seat)->awaited.hashes = 0;
	seat_row(my_client->seat)->awaited.watch = *summary;
	seat_end_change();
}

void
watchers_leave(void)
{
	set_summary(&(WatchSummary){ 0 });
}

void
watchers_enter(const Client *c, uint32_t ranges, const FeedRange *one)
{
	WatchSummary w = { .ranges = ranges, .channels = one->space > KEYSPACE_LAST, .single = one->single };

	w.protocol = c->protocol->setting;
	memcpy(w.user, identity()->user, sizeof w.user);
	w.first_len = (uint8_t) (one->start.len < WATCHER_KEY_MAX ? one->start.len : WATCHER_KEY_MAX);
	if (w.first_len > 0)
		memcpy(w.first, one->start.data, w.first_len);
	set_summary(&w);
}

void
watchers_progress(uint64_t cursor)
{
	if (my_client->owns_seat)
		atomic_store_explicit(&seat_row(my_client->seat)->watch_cursor, cursor, memory_order_relaxed);
}

static bool
is_waiting(const ConnectionView *v)
{
	int slot = seat_slot(v->seat);

	if (v->pooled)
		return v->is.waits_for == WAITS_FOR_CHANGE || v->is.waits_for == WAITS_FOR_REQUEST;
	return slot < 0 || atomic_load_explicit(&procslot_get(slot)->sleeping, memory_order_relaxed) != 0;
}

/*
 * Returns how many bytes of log a watcher is behind. A watcher that waits reads no log, so its old cursor means no lag.
 * A watcher whose client does not read never waits in that way.
 */
static uint64_t
lag_of(const ConnectionView *v)
{
	uint64_t cursor = atomic_load_explicit(&seat_row(v->seat)->watch_cursor, memory_order_relaxed);
	Lsn reached = shard_position(cursor), applied = kvstore_applied();

	return is_waiting(v) || reached >= applied ? 0 : applied - reached;
}

static bool
read_summary(int seat, WatchSummary *out)
{
	Awaited a;

	if (!seat_copy(seat, &seat_row(seat)->awaited, &a, sizeof a) || a.hashes > 0)
		return false;
	*out = a.watch;
	return out->ranges > 0;
}

bool
watchers_read(int seat, Watcher *out, uint64_t *lag_bytes)
{
	ConnectionView v;

	if (!read_summary(seat, &out->watch) || !activity_read(seat, &v))
		return false;
	memcpy(out->address, v.is.address, sizeof out->address);
	*lag_bytes = lag_of(&v);
	return true;
}

uint64_t
watchers_count(void)
{
	WatchSummary summary;
	uint64_t n = 0;

	for (int seat = 0, seats = seats_high_water(); seat < seats; seat++)
		n += read_summary(seat, &summary);
	return n;
}
