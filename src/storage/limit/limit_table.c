/*
 * limit_table.c - the applied table of size limits in shared memory, and their figures. Any process runs it.
 */
#include "common/elog.h"
#include "common/process_local.h"
#include "limit_internal.h"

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

bool
size_limits_exist(void)
{
	return limit_shared != NULL && atomic_load(&limit_shared->length) > 1;
}

/* The writer is in a critical section, so it ends its change or the node restarts. */
static __attribute__((noinline)) void
copy_table(void)
{
	uint8_t bytes[LIMITS_BYTES_MAX];
	uint32_t length;

	do {
		copy_number = atomic_load(&limit_shared->number);
		length = atomic_load(&limit_shared->length);
		for (uint32_t i = 0; i < length; i++)
			bytes[i] = atomic_load(&limit_shared->table[i]);
	} while (copy_number % 2 != 0 || copy_number != atomic_load(&limit_shared->number));
	(void) !size_limits_decode(slice_of(bytes, length), &copy); /* publish() has checked it */
}

const SizeLimits *
size_limits(void)
{
	if (atomic_load(&limit_shared->number) != copy_number)
		copy_table();
	return &copy;
}

bool
size_limits_have_cache(void)
{
	for (int i = 0; size_limits_exist() && i < size_limits()->n; i++)
		if (copy.limit[i].kind == LIMIT_CACHE)
			return true;
	return false;
}

uint64_t
limit_stamp(uint32_t generation)
{
	return (uint64_t) copy_number << 32 | generation;
}

static void
clear_unused_figures(const SizeLimits *t)
{
	uint64_t used = 0;

	for (int i = 0; i < t->n; i++)
		used |= UINT64_C(1) << t->limit[i].place;
	for (LimitFigures *f = limit_shared->figures; f < limit_shared->figures + SIZE_LIMITS_MAX;
		 f++, used >>= 1) {
		if ((used & 1) != 0)
			continue;
		atomic_store(&f->hits, 0);
		atomic_store(&f->misses, 0);
		atomic_store(&f->evicted, 0);
		atomic_store(&f->refused, 0);
	}
}

/* A node without limits never touches their pages. */
static void
clear_large_parts(void)
{
	for (size_t i = 0; i < EARLY_PLACES; i++)
		atomic_store_explicit(&limit_shared->early[i], 0, memory_order_relaxed);
	for (size_t i = 0; i < SKETCH_BYTES; i++)
		atomic_store_explicit(&limit_shared->sketch[i], 0, memory_order_relaxed);
}

/* SETs may follow the removal of their cache in the log, so its readers never stop looking for them (rule Z4). */
static void
expect_early_answers(const SizeLimits *t)
{
	for (int i = 0; i < t->n; i++) {
		uint64_t none = 0; /* an exchange that fails overwrites it */

		if (t->limit[i].no_sync)
			(void) atomic_compare_exchange_strong(&limit_shared->newest_early, &none, 1);
	}
}

bool
size_limits_had_no_sync(void)
{
	return limit_shared != NULL && atomic_load(&limit_shared->newest_early) != 0;
}

static void
publish(Slice bytes)
{
	SizeLimits t;

	if (size_limits_decode(bytes, &t) != ST_OK) {
		elog(LOG_LEVEL_ERROR, "no size limit is in force: %s", status_detail());
		bytes.len = 0;
	}
	if (!atomic_exchange(&limit_shared->sketch_ready, true))
		clear_large_parts();
	clear_unused_figures(&t);
	expect_early_answers(&t);
	atomic_fetch_add(&limit_shared->number, 1);
	for (size_t i = 0; i < bytes.len; i++)
		atomic_store(&limit_shared->table[i], bytes.data[i]);
	atomic_store(&limit_shared->length, (uint32_t) bytes.len);
	atomic_fetch_add(&limit_shared->number, 1);
	access_judge_anew();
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
	LimitFigures *f = limit_figures(l);
	LimitUsage u = { .measured = atomic_load(&f->stamp) == limit_stamp(wal_generation()),
					 .hits = atomic_load(&f->hits),
					 .misses = atomic_load(&f->misses),
					 .evicted = atomic_load(&f->evicted),
					 .refused = atomic_load(&f->refused) };

	if (u.measured) {
		u.bytes = atomic_load(&f->used);
		u.keys = atomic_load(&f->keys);
		u.share = atomic_load(&f->share);
	}
	return u;
}

uint64_t
size_limits_evicted(void)
{
	return atomic_load(&limit_shared->evicted);
}

/* ---- keys */

size_t
limit_key_before(void)
{
	return shard_is_hashed() ? 1 + SHARD_PLACE_PREFIX : 1;
}

Status
limit_of_key(const SizeLimits *t, Slice key, Buf *scratch, Slice *head, const SizeLimit **out)
{
	size_t before = limit_key_before();
	TwinKey part;

	*head = key;
	if (is_twin_space(key.data[0]) && twin_parse(key, &part)) {
		KV_TRY(twin_head_key(key, scratch));
		*head = slice_buf(scratch);
	}
	*out = head->len > before
			   ? size_limits_find(t, head->data[0], slice_of(head->data + before, head->len - before))
			   : NULL;
	return ST_OK;
}

uint64_t
limit_size_of(Slice key, size_t value_len)
{
	TwinKey part;

	if (is_twin_space(key.data[0]) && twin_parse(key, &part))
		return key.len - part.prefix.len + size_limit_of_prefix(part.prefix) + value_len;
	return key.len - limit_key_before() + value_len;
}
