/*
 * estimate.c - about how much lies in a range of keys, without reading it: memtables and tables added up.
 *
 * Run by a process inside a read. What a key has in several of them counts in each: entries of all versions, and
 * tombstones beside what they hide. So what is told of live keys is a guess, good where little was overwritten or
 * deleted since the last merge. Of range deletions it is known what they hide of tables older than they are; what they
 * hide of memtables, and of a table with something newer in it, counts until it is written out or merged.
 */
#include "ipc/logclock.h"
#include "kvstore_internal.h"

void
estimate_memtables(const Superversion *sv, Slice start, Slice end, bool unbounded, uint64_t now_ms, EntrySum *sum)
{
	for (int i = -1; i < sv->nfrozen; i++) {
		EntrySum part;

		memtable_estimate(i < 0 ? sv->active : sv->frozen[i], start, end, unbounded, now_ms, &part);
		sum->entries += part.entries;
		sum->tombstones += part.tombstones;
		sum->bytes += part.bytes;
		sum->expired += part.expired;
		sum->expired_bytes += part.expired_bytes;
	}
}

Status
estimate_in(const Superversion *sv, Slice start, Slice end, bool unbounded, uint64_t now_ms, EntrySum *sum,
			uint32_t *cuts)
{
	SuperversionRanges ranges;

	*sum = (EntrySum){ 0 };
	*cuts = 0;
	if (!unbounded && slice_cmp(start, end) >= 0)
		return ST_OK;
	superversion_ranges_view(&ranges, sv, UINT64_MAX);
	KV_TRY(lsm_estimate(sv->version, start, end, unbounded, superversion_ranges(sv) > 0 ? &ranges.base : NULL, now_ms,
						sum, cuts));
	estimate_memtables(sv, start, end, unbounded, now_ms, sum);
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
