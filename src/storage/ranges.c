/*
 * ranges.c - range deletions as one snapshot sees them: those of all memtables and those beside the tables.
 *
 * Run by any process inside a read. Point reads need none of this: each memtable, and the list of tables, applies its
 * own (memtable_get(), lsm_get()), and whatever hides an entry is where the entry is or in something newer.
 */
#include "ipc/epoch.h"
#include "kvstore_internal.h"

uint32_t
superversion_ranges(const Superversion *sv)
{
	uint32_t n = memtable_ranges(sv->active) + lsm_ranges(sv->version);

	for (int i = 0; i < sv->nfrozen; i++)
		n += memtable_ranges(sv->frozen[i]);
	return n;
}

uint32_t
memtable_ranges_below(const Memtable *m, Lsn version)
{
	uint32_t n = memtable_ranges(m);
	RangeDelete r;

	while (n > 0) {
		memtable_range(m, n - 1, &r);
		if (r.version < version)
			break;
		n--;
	}
	return n;
}

uint32_t
superversion_ranges_below(const Superversion *sv, Lsn version)
{
	uint32_t n = memtable_ranges_below(sv->active, version) + lsm_ranges_below(sv->version, version);

	for (int i = 0; i < sv->nfrozen; i++)
		n += memtable_ranges_below(sv->frozen[i], version);
	return n;
}

static size_t
superversion_range_bytes(const Superversion *sv)
{
	size_t bytes = lsm_range_key_bytes(sv->version) + memtable_range_bytes(sv->active);

	for (int i = 0; i < sv->nfrozen; i++)
		bytes += memtable_range_bytes(sv->frozen[i]);
	return bytes;
}

static void
look(const RangeView *base, Slice key, Cover *out)
{
	const SuperversionRanges *v = (const SuperversionRanges *) base;

	*out = COVER_ALL;
	memtable_cover(v->sv->active, key, v->at, out);
	for (int i = 0; i < v->sv->nfrozen; i++)
		memtable_cover(v->sv->frozen[i], key, v->at, out);
	lsm_cover(v->sv->version, key, v->at, out);
}

void
superversion_ranges_view(SuperversionRanges *v, const Superversion *sv, Lsn at)
{
	*v = (SuperversionRanges){ { look }, sv, at };
}

/*
 * Beside the tables, n range deletions that all share keys take 8 bytes for each pair of them: that may be a quarter of
 * metadata_size, their keys an eighth. Two lists may be there at a time, the old and the new.
 */
uint32_t
kvstore_ranges_max(void)
{
	uint32_t n = KVSTORE_RANGES_MAX;

	while ((uint64_t) n * n * sizeof(uint64_t) > (uint64_t) config.metadata_size / 4)
		n--;
	return n;
}

/* Followers must have room for what their leader admits, and the default metadata_size depends on the machine. */
#define RANGE_BYTES_MAX (4 * MB)

size_t
kvstore_range_bytes_max(void)
{
	return (size_t) (config.metadata_size / 8 < RANGE_BYTES_MAX ? config.metadata_size / 8 : RANGE_BYTES_MAX);
}

uint32_t
ranges_needed_by_move(void)
{
	return kvstore_ranges_max() / 4 + KV_BATCH_RANGES_MAX;
}

bool
superversion_ranges_short(const Superversion *sv)
{
	uint32_t there = superversion_ranges(sv);

	return there >= kvstore_ranges_max() / 2 || there + ranges_needed_by_move() > kvstore_ranges_max() ||
		   superversion_range_bytes(sv) >= kvstore_range_bytes_max() / 2;
}

static uint32_t
ranges_kept(size_t *bytes)
{
	bool pin = !epoch_pinned();
	const Superversion *sv;
	uint32_t there;

	if (pin)
		epoch_enter();
	sv = atomic_load_explicit(&kvs->current, memory_order_acquire);
	there = superversion_ranges(sv);
	*bytes = superversion_range_bytes(sv);
	if (pin)
		epoch_leave();
	return there;
}

Status
kvstore_admit_ranges(uint32_t n, size_t key_bytes)
{
	size_t bytes;
	uint32_t there = ranges_kept(&bytes);

	if (there + n <= kvstore_ranges_max() && bytes + key_bytes <= kvstore_range_bytes_max())
		return ST_OK;
	return status_fail(ST_BUSY, "the server is still working on %u range deletions with %zu bytes of keys: try again",
					   there, bytes);
}

/* Range deletions go about in the order in which they came. So those that are kept are the last ones of the ring. */
Status
kvstore_share_ranges(uint16_t account, bool limited, uint32_t n, size_t key_bytes)
{
	size_t bytes, own_bytes = key_bytes;
	uint32_t there = ranges_kept(&bytes), own = n, max = kvstore_ranges_max();
	uint64_t last = kvs->ranges_admitted;

	limited &= there >= max / 2 || bytes >= kvstore_range_bytes_max() / 2; /* then history yields, too */
	for (uint32_t i = 1; limited && i <= there && i <= last; i++) {
		uint64_t entry = kvs->range_users[(last - i) % KVSTORE_RANGES_MAX];

		own += entry >> 32 == account;
		own_bytes += entry >> 32 == account ? (uint32_t) entry : 0;
	}
	if (limited && (there + own > max || bytes + own_bytes > kvstore_range_bytes_max()))
		return status_fail(ST_BUSY, "the server is still working on %u range deletions of this user: try again",
						   own - n);
	for (uint32_t i = 0; i < n; i++)
		kvs->range_users[kvs->ranges_admitted++ % KVSTORE_RANGES_MAX] = (uint64_t) account << 32 | key_bytes / n;
	return ST_OK;
}
