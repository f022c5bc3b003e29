/*
 * history_readers.c - delays discarding history that a connected watcher has yet to read (rule H6).
 *
 * The *floor* is the oldest log position that history keeps. If it passed a watcher that is only idle or slightly
 * late, that watch would fail as too old. A *feed* is the state of one watcher.
 *
 * Each backend publishes the lowest position that its feeds have yet to read. A sleeping feed does not move, so the
 * compaction worker wakes the backends that a new floor would pass. It raises the floor when they have reached it, or
 * after PATIENCE_MS. The position of a dead backend is therefore passed like that of a stalled one.
 */
#include "common/process_local.h"
#include "history_internal.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "storage/wait.h"

#define PATIENCE_MS 5000
#define WAKE_EVERY_MS 100

/* ---- a backend */

static CLIENT_STATE PROCESS_LOCAL struct {
	HistoryReader *first;
	uint32_t count;
	uint32_t moves; /* The moves since the lowest position was last computed. */
} readers;

static void
publish_lowest(void)
{
	Lsn kept = history_kept().at, lowest = 0;

	for (const HistoryReader *r = readers.first; r != NULL; r = r->next)
		if (r->at >= kept && (lowest == 0 || r->at < lowest))
			lowest = r->at;
	readers.moves = 0;
	atomic_store(&kvs->reading[my_slot_no], lowest);
}

/*
 * Publishes the lowest position now and then. It may be too low for a while, so that not every move has to check all
 * readers.
 */
static void
count_move(void)
{
	if (++readers.moves >= readers.count || atomic_load(&kvs->reading[my_slot_no]) < history_kept().at)
		publish_lowest();
}

void
history_reader_move(HistoryReader *r, Lsn to)
{
	if (r->at == 0) {
		*r = (HistoryReader){ .next = readers.first };
		if (r->next != NULL)
			r->next->previous = r;
		readers.first = r;
		readers.count++;
	}
	r->at = to;
	if (to < atomic_load(&kvs->reading[my_slot_no]) && to >= history_kept().at)
		atomic_store(&kvs->reading[my_slot_no], to);
	count_move();
}

void
history_reader_end(HistoryReader *r)
{
	if (r->at == 0)
		return;
	*(r->previous != NULL ? &r->previous->next : &readers.first) = r->next;
	if (r->next != NULL)
		r->next->previous = r->previous;
	readers.count--;
	r->at = 0;
	count_move();
}

/* ---- the compaction worker */

/* Does any backend read in [from, to)? */
static bool
find_readers(Lsn from, Lsn to, bool wake)
{
	bool found = false;

	for (int i = 0, high = procslot_high_water(); i < high; i++) {
		Lsn at = atomic_load(&kvs->reading[i]);

		if (at < from || at >= to)
			continue;
		found = true;
		if (wake)
			wait_poke_readers(i);
	}
	return found;
}

/*
 * Raises the floor to the announced point, unless readers below it still get time. Returns false if the floor keeps
 * waiting.
 */
static bool
raise_to_announced(uint64_t now_ms)
{
	HistoryShared *h = &kvs->history;
	Lsn kept = history_kept().at;
	bool wake = now_ms >= h->wake_ms;

	if (now_ms - h->announced_ms < PATIENCE_MS && find_readers(kept, h->announced.at, wake)) {
		if (wake)
			h->wake_ms = now_ms + WAKE_EVERY_MS;
		return false;
	}
	history_set_kept(h->announced);
	/* Wake the readers, because their other feeds need a new position. */
	(void) find_readers(kept, h->announced.at, true);
	return true;
}

void
history_raise_kept(LogPoint to)
{
	HistoryShared *h = &kvs->history;
	uint64_t now_ms = clock_mono_ns() / 1000000;

	if (h->announced.at > history_kept().at && !raise_to_announced(now_ms))
		return;
	if (to.at <= history_kept().at)
		return;
	h->announced = to;
	h->announced_ms = now_ms;
	(void) raise_to_announced(now_ms);
}
