/*
 * estimate.c - about how much lies in a range of keys, without reading it: memtables and tables added up.
 *
 * Run by a process inside a read. What a key has in several of them counts in each: entries of all versions, and
 * tombstones beside what they hide. So what is told of live keys is a guess, good where little was overwritten or
 * deleted since the last merge. What range deletions hide is left out. Of a table that has newer entries, too, as much
 * counts as the log since the deletion has room for.
 */
#include "ipc/logclock.h"
#include "kvstore_internal.h"

static void
add_memtables(const Superversion *sv, Slice start, Slice end, bool unbounded, const RangeView *view, uint64_t now_ms,
			  EntrySum *sum)
{
	for (int i = -1; i < sv->nfrozen; i++) {
		EntrySum part;

		memtable_estimate(i < 0 ? sv->active : sv->frozen[i], start, end, unbounded, view, now_ms, &part);
		sum->entries += part.entries;
		sum->tombstones += part.tombstones;
		sum->bytes += part.bytes;
		sum->expired += part.expired;
		sum->expired_bytes += part.expired_bytes;
	}
}

void
estimate_memtables(const Superversion *sv, Slice start, Slice end, bool unbounded, uint64_t now_ms, EntrySum *sum)
{
	add_memtables(sv, start, end, unbounded, NULL, now_ms, sum);
}

Status
estimate_in(const Superversion *sv, Slice start, Slice end, bool unbounded, uint64_t now_ms, EntrySum *sum,
			uint32_t *cuts)
{
	SuperversionRanges ranges;
	const RangeView *view = superversion_ranges(sv) > 0 ? &ranges.base : NULL;

	*sum = (EntrySum){ 0 };
	*cuts = 0;
	if (!unbounded && slice_cmp(start, end) >= 0)
		return ST_OK;
	superversion_ranges_view(&ranges, sv, UINT64_MAX);
	KV_TRY(lsm_estimate(sv->version, start, end, unbounded, view, now_ms, sum, cuts));
	add_memtables(sv, start, end, unbounded, view, now_ms, sum);
	sum->bytes -= sum->bytes < sum->entries ? sum->bytes : sum->entries; /* the keyspace's byte of each key */
	return ST_OK;
}

uint64_t
kvstore_clock(void)
{
	uint64_t applied = kvstore_applied_time(), now = wal_generation_open(wal_generation()) ? logclock_now() : 0;

	return now > applied ? now : applied;
}

Status
kvstore_estimate(Slice start, Slice end, bool unbounded, EntrySum *sum, uint32_t *cuts)
{
	return estimate_in(read_superversion(), start, end, unbounded, kvstore_clock(), sum, cuts);
}
