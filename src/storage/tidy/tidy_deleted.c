/*
 * tidy_deleted.c - gets the space of deleted keys back where no later writes would (tidy_deleted.h).
 *
 * A deletion only writes a marker, a *tombstone*. The space returns with a compaction, which normally only further
 * writes cause. It also has to wait for *history*, the period in which old versions stay readable.
 *
 * So after writes, this file checks (a *look*) whether the key range of some table file has many tombstones, on disk or
 * in memory. If so, it waits until those writes are older than the history. Then a *round* has each such range
 * compacted once, in key order.
 */
#include "tidy_deleted.h"

#include "ipc/epoch.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "storage/history.h"

/* A range is compacted if it has a tombstone for one in so many other entries. A queue has old heads among them. */
#define DELETED_PART 8
/* After a look or a round comes a pause of so many times its length. */
#define PAUSE_FACTOR 20
#define PAUSE_MIN_NS UINT64_C(2000000000)

static struct {
	Lsn looked;        /* the last look has seen the writes below */
	bool found;        /* ... and a round is due for them */
	uint64_t began_ns; /* of that round; 0: it waits */
	Buf done;          /* it has passed the keys up to this one */
	uint64_t look_ns;  /* no look before */
	Buf end;
} deleted;

static Status
estimate(Slice start, Slice end, EntrySum *sum)
{
	bool pin = !epoch_pinned();
	uint32_t cuts;
	Status st;

	if (pin)
		epoch_enter();
	st = estimate_in(atomic_load(&kvs->current), start, end, end.len == 0, 0, sum, &cuts);
	if (pin)
		epoch_leave();
	return st;
}

/* Each tombstone is taken to hide an entry of the average size. */
static Status
is_worth_it(const Table *t, bool *worth)
{
	uint64_t others;
	EntrySum sum;

	KV_TRY(buf_set_next(&deleted.end, t->largest));
	KV_TRY(estimate(t->smallest, slice_buf(&deleted.end), &sum));
	others = sum.entries > 2 * sum.tombstones ? sum.entries - sum.tombstones : sum.tombstones;
	*worth = sum.tombstones > 0 && sum.tombstones >= others / DELETED_PART &&
			 sum.bytes / others * sum.tombstones >= LSM_EXPIRED_BYTES_MIN;
	return ST_OK;
}

/* Of the tables that are worth it and end after deleted.done, the one that ends first. */
static Status
find_table(const Table **out)
{
	const Version *v = superversion_version();

	*out = NULL;
	for (uint32_t level = 0; level < LSM_LEVELS; level++)
		for (uint32_t i = 0; i < v->ntables[level]; i++) {
			const Table *t = v->tables[level][i];
			bool worth;

			if (t->largest.data[0] == KEYSPACE_SYSTEM ||
				slice_cmp(t->largest, slice_buf(&deleted.done)) <= 0 ||
				(*out != NULL && slice_cmp(t->largest, (*out)->largest) >= 0))
				continue;
			KV_TRY(is_worth_it(t, &worth));
			if (worth)
				*out = t;
		}
	return ST_OK;
}

static void
pause_after(uint64_t began_ns)
{
	uint64_t now_ns = clock_mono_ns(), pause_ns = (now_ns - began_ns) * PAUSE_FACTOR;

	deleted.look_ns = now_ns + (pause_ns > PAUSE_MIN_NS ? pause_ns : PAUSE_MIN_NS);
}

/* History never passes the last record, so a round leaves that out. An idle leader adds an empty one. */
static Status
look(void)
{
	Lsn written = history_begun() ? history_now().revision : kvstore_applied();
	uint64_t began_ns = clock_mono_ns();
	const Table *t;

	if (began_ns < deleted.look_ns || written == deleted.looked)
		return ST_OK;
	buf_clear(&deleted.done);
	KV_TRY(find_table(&t));
	deleted.looked = written;
	deleted.found = t != NULL;
	deleted.began_ns = 0;
	pause_after(began_ns);
	return ST_OK;
}

Status
tidy_find_deleted(Lsn oldest, const Table **out, Lsn *at)
{
	*out = NULL;
	if (!deleted.found)
		KV_TRY(look());
	if (!deleted.found || oldest < deleted.looked)
		return ST_OK;
	if (deleted.began_ns == 0)
		deleted.began_ns = clock_mono_ns();
	*at = deleted.looked;
	KV_TRY(find_table(out));
	if (*out != NULL)
		return buf_set(&deleted.done, (*out)->largest);
	deleted.found = false;
	pause_after(deleted.began_ns);
	return ST_OK;
}
