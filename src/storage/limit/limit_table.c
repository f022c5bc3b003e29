/*
 * limit_table.c - the applied table of size limits in shared memory, and their counters. Any process runs it.
 *
 * A *size limit* is a cache or a quota on a key prefix. Requests need the
 * limit of each key that they use. So the table is published under a sequence lock when the log changes it, and each
 * process decodes its own copy again only after such a change.
 */
#include "common/config.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "ipc/procslot.h"
#include "limit_internal.h"
#include "storage/cache.h"
#include "storage/level.h"
#include "storage/limit_reads.h"

LimitShared *limit_shared;

static PROCESS_LOCAL SizeLimits copy;
static PROCESS_LOCAL uint32_t copy_number;

size_t
size_limits_shmem_size(void)
{
	return sizeof *limit_shared;
}

void
size_limits_shmem_init(void *mem)
{
	limit_shared = mem;
	memset(mem, 0, offsetof(LimitShared, early));
	copy.n = 0;
	copy_number = 0;
}

Status
size_limits_check_level(const SizeLimits *t)
{
	if (size_limits_spanning(t) == NULL)
		return ST_OK;
	kvstore_await_level(LEVEL_CACHE_OF_ALL);
	if (kvstore_level() >= LEVEL_CACHE_OF_ALL)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST,
					   "a cache of all databases needs feature level %d: run kvctl cluster upgrade",
					   LEVEL_CACHE_OF_ALL);
}

bool
size_limits_exist(void)
{
	return limit_shared != NULL && atomic_load(&limit_shared->length) > 1;
}

/*
 * Copies the published table of limits, and returns its sequence number. The loop ends, because the writer is in a
 * critical section: it finishes its change, or the node restarts.
 */
static __attribute__((noinline)) uint32_t
read_table(SizeLimits *out)
{
	uint8_t bytes[LIMITS_BYTES_MAX];
	uint32_t since[SIZE_LIMITS_MAX], number, length;

	do {
		number = atomic_load(&limit_shared->number);
		length = atomic_load(&limit_shared->length);
		for (uint32_t i = 0; i < length; i++)
			bytes[i] = atomic_load(&limit_shared->table[i]);
		for (int i = 0; i < SIZE_LIMITS_MAX; i++)
			since[i] = atomic_load(&limit_shared->since[i]);
	} while (number % 2 != 0 || number != atomic_load(&limit_shared->number));
	(void) !size_limits_decode(slice_of(bytes, length), out); /* publish() has checked the table. */
	for (SizeLimit *l = out->limit; l < out->limit + out->n; l++)
		l->since = since[l->slot];
	return number;
}

const SizeLimits *
size_limits(void)
{
	if (atomic_load(&limit_shared->number) != copy_number)
		copy_number = read_table(&copy);
	return &copy;
}

bool
size_limits_have_cache(void)
{
	return limit_shared != NULL && atomic_load(&limit_shared->caches) != 0;
}

uint64_t
limit_scope_id(uint32_t generation)
{
	return (uint64_t) copy_number << 32 | generation;
}

static void
clear_unused_counters(const SizeLimits *t)
{
	uint64_t used = 0;

	for (int i = 0; i < t->n; i++)
		used |= UINT64_C(1) << t->limit[i].slot;
	for (LimitCounters *f = limit_shared->counters; f < limit_shared->counters + SIZE_LIMITS_MAX;
		 f++, used >>= 1) {
		if ((used & 1) != 0)
			continue;
		atomic_store(&f->hits, 0);
		atomic_store(&f->misses, 0);
		atomic_store(&f->evicted, 0);
		atomic_store(&f->refused, 0);
		atomic_store(&f->scans, 0);
	}
}

/*
 * Clears LimitShared.early. That waits for the first table of limits, so a node without limits never touches these
 * pages.
 */
static void
clear_early_buckets(void)
{
	for (size_t i = 0; i < EARLY_BUCKETS; i++)
		atomic_store_explicit(&limit_shared->early[i], 0, memory_order_relaxed);
}

/*
 * Makes readers check for SETs that were answered before their sync, if a cache has no_sync. Such SETs may follow the
 * removal of their cache in the log, so the checks never stop (rule Z4).
 */
static void
expect_early_answers(const SizeLimits *t)
{
	for (int i = 0; i < t->n; i++) {
		uint64_t none = 0; /* An exchange that fails overwrites this variable. */

		if (t->limit[i].no_sync)
			(void) atomic_compare_exchange_strong(&limit_shared->newest_early, &none, 1);
	}
}

bool
size_limits_had_no_sync(void)
{
	return limit_shared != NULL && atomic_load(&limit_shared->newest_early) != 0;
}

/*
 * Records which limits differ between the old table and the new one. A limit keeps its measured size if the change
 * leaves it the same keys.
 */
static void
record_changes(const SizeLimits *old, const SizeLimits *t)
{
	uint64_t caches = 0;

	for (int j = 0; j < t->n; j++) {
		const SizeLimit *l = &t->limit[j], *was = size_limits_find(old, l->space, size_limit_prefix(l));
		bool is_new = was == NULL || was->space != l->space || was->len != l->len || was->slot != l->slot ||
					  was->kind != l->kind;

		if (is_new || !limit_has_same_keys(old, (int) (was - old->limit), t, j))
			atomic_store(&limit_shared->since[l->slot], atomic_load(&limit_shared->number));
		if (is_new) {
			atomic_store(&limit_counters(l)->generation, wal_generation());
			atomic_store(&limit_counters(l)->ranges, 0);
		}
		caches |= (uint64_t) (l->kind == LIMIT_CACHE) << l->slot;
	}
	atomic_store(&limit_shared->caches, caches);
}

static void
publish(Slice bytes)
{
	SizeLimits t, old;

	if (size_limits_decode(bytes, &t) != ST_OK) {
		elog(LOG_LEVEL_ERROR, "no size limit is in force: %s", status_detail());
		bytes.len = 0;
	}
	if (!atomic_exchange(&limit_shared->early_ready, true))
		clear_early_buckets();
	clear_unused_counters(&t);
	expect_early_answers(&t);
	(void) read_table(&old);
	atomic_fetch_add(&limit_shared->number, 1);
	record_changes(&old, &t);
	for (size_t i = 0; i < bytes.len; i++)
		atomic_store(&limit_shared->table[i], bytes.data[i]);
	atomic_store(&limit_shared->length, (uint32_t) bytes.len);
	atomic_fetch_add(&limit_shared->number, 1);
	access_advance_epoch();
}

void
size_limits_apply(const Entry *e)
{
	if (slice_eq(e->key, size_limits_key()))
		publish(e->value);
}

Status
size_limits_open(void)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, size_limits_key(), &e);
	if (st == ST_OK)
		publish(e.value);
	kvstore_end_read();
	return st == ST_NOT_FOUND ? ST_OK : st;
}

LimitUsage
size_limit_usage(const SizeLimit *l)
{
	LimitCounters *f = limit_counters(l);
	LimitUsage u = { .measured = atomic_load(&f->scope_id) == limit_scope_now(l, wal_generation()).scope_id,
					 .scans = atomic_load(&f->scans),
					 .hits = atomic_load(&f->hits),
					 .misses = atomic_load(&f->misses),
					 .evicted = atomic_load(&f->evicted),
					 .refused = atomic_load(&f->refused) };

	u.measured &= atomic_load(&f->source) != SIZE_CARRIED;
	if (u.measured) {
		u.bytes = atomic_load(&f->used);
		u.keys = atomic_load(&f->keys);
		u.share = limit_scope_now(l, wal_generation()).share;
	}
	return u;
}

uint64_t
size_limits_evicted(void)
{
	return atomic_load(&limit_shared->evicted);
}

uint64_t
size_limits_memory(void)
{
	return atomic_load(&limit_shared->memory);
}

/* ---- keys */

Status
size_limits_cover(Slice key, bool *out)
{
	const SizeLimit *l = NULL;
	Buf scratch = { 0 };
	Slice head;
	Status st = limit_of_key(size_limits(), key, &scratch, &head, &l);

	buf_free(&scratch);
	*out = l != NULL;
	return st;
}

static const SizeLimit *
limit_of_head(const SizeLimits *t, Slice key)
{
	size_t before = limit_key_before();

	return key.len > before ? size_limits_find(t, key.data[0], slice_of(key.data + before, key.len - before))
							: NULL;
}

typedef struct TrackedRead {
	LimitCounters *counters;
	uint64_t hash;
	LimitRead how;
	uint8_t slot;
	bool is_use;
	bool reports;
} TrackedRead;

/* The most reads that a request buffers. Its further reads count at once. */
#define HELD_READS_MAX 1024

static PROCESS_LOCAL TrackedRead held_reads[HELD_READS_MAX];
static PROCESS_LOCAL size_t reads_held;
static PROCESS_LOCAL bool holds_reads;

static void
count_read(const TrackedRead *r)
{
	if (r->reports) {
		use_report_add(r->how == LIMIT_HIT ? USE_HIT : USE_MISS, r->slot, r->hash);
		return;
	}
	if (r->how != LIMIT_IN_TRANSACTION)
		atomic_fetch_add_explicit(r->how == LIMIT_HIT ? &r->counters->hits : &r->counters->misses, 1,
								  memory_order_relaxed);
	if (r->is_use)
		use_count(r->hash, r->slot);
}

void
limit_count_reported(uint8_t slot, bool hit, uint64_t hash)
{
	count_read(&(TrackedRead){ limit_counters(&(SizeLimit){ .slot = slot }), hash,
							   hit ? LIMIT_HIT : LIMIT_MISS, slot, hash != 0, false });
}

void
limit_reads_hold(void)
{
	holds_reads = true;
}

void
limit_reads_release(bool count)
{
	for (size_t i = 0; count && i < reads_held; i++)
		count_read(&held_reads[i]);
	reads_held = 0;
	holds_reads = false;
}

static PROCESS_LOCAL bool passes_by;

void
limit_reads_pass_by(bool is_on)
{
	passes_by = is_on;
	cache_pass_by(is_on);
}

/* Counts or buffers a read for its key's limit. A miss is not a use of the key, but the write that follows it is. */
static void
record_read(Slice key, LimitRead how, bool reports)
{
	const SizeLimit *l = limit_of_head(size_limits(), key);
	TrackedRead r;

	if (l == NULL || passes_by)
		return;
	r = (TrackedRead){
		limit_counters(l), 0, how, l->slot, l->kind == LIMIT_CACHE && how != LIMIT_MISS, reports
	};
	if (r.is_use)
		r.hash = use_hash(key);
	if (holds_reads && reads_held < HELD_READS_MAX)
		held_reads[reads_held++] = r;
	else
		count_read(&r);
}

void
size_limits_record_read(Slice key, LimitRead how)
{
	record_read(key, how, false);
}

void
size_limits_report_read(Slice key, bool hit)
{
	record_read(key, hit ? LIMIT_HIT : LIMIT_MISS, true);
}

size_t
limit_key_before(void)
{
	return shard_is_hashed() ? 1 + SHARD_SORT_KEY_PREFIX : 1;
}

Status
limit_of_key(const SizeLimits *t, Slice key, Buf *scratch, Slice *head, const SizeLimit **out)
{
	PartKey part;

	*head = key;
	if (is_parts_keyspace(key.data[0]) && part_key_parse(key, &part)) {
		KV_TRY(part_head_key(key, scratch));
		*head = slice_buf(scratch);
	}
	*out = limit_of_head(t, *head);
	return ST_OK;
}

/*
 * Returns what the prefix of a part's key counts. Each part is stored with this prefix, which has its collection's key
 * (part_keys.h). Only the bytes beyond SIZE_LIMIT_FREE_PREFIX count.
 */
static size_t
size_of_prefix(Slice prefix)
{
	return prefix.len > SIZE_LIMIT_FREE_PREFIX ? prefix.len - SIZE_LIMIT_FREE_PREFIX : 0;
}

uint64_t
limit_size_of(Slice key, size_t value_len)
{
	PartKey part;

	if (is_parts_keyspace(key.data[0]) && part_key_parse(key, &part))
		return value_len +
			   (part.kind == PART_CHUNK ? 0 : key.len - part.prefix.len + size_of_prefix(part.prefix));
	return key.len - limit_key_before() + value_len;
}
