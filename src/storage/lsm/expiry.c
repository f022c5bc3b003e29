/*
 * expiry.c - how much of the tables has expired, and where a compaction for that pays.
 *
 * Anyone may ask under a pin how much of a table has expired. The rest is the compaction worker's. Files do not say
 * when their entries expire, so after a start it reads each table that has deadlines once.
 */
#include "common/elog.h"
#include "lsm_internal.h"

/* A range is compacted once this part of its bytes has expired: at most three bytes are written for one that goes. */
#define EXPIRED_PART 4
/* Entries that a survey reads between two calls of opt->between: some milliseconds. */
#define BETWEEN_ENTRIES 16384

void
table_set_deadlines(Table *t, const Deadlines *d)
{
	*t->deadlines = *d;
	atomic_store_explicit(&t->deadlines_known, true, memory_order_release);
}

TableExpired
table_expired(const Table *t, uint64_t now_ms)
{
	double part;

	if (!atomic_load_explicit(&t->deadlines_known, memory_order_acquire))
		return (TableExpired){ 0 };
	part = deadlines_passed(t->deadlines, now_ms);
	return (TableExpired){ .entries = (uint64_t) ((double) t->info.expiring * part),
						   .bytes = (uint64_t) ((double) t->deadlines->bytes * part) };
}

uint64_t
lsm_expired_keys(void)
{
	return atomic_load(&lsm_shared->expired_keys);
}

uint64_t
lsm_expired_until(void)
{
	return atomic_load(&lsm_shared->expired_until);
}

void
lsm_add_expired(uint64_t since, uint64_t until, uint64_t n)
{
	if (atomic_compare_exchange_strong(&lsm_shared->expired_until, &since, until))
		atomic_fetch_add(&lsm_shared->expired_keys, n);
}

/* ---- tables that were there at the start */

static Table *
first_unknown(const Version *v)
{
	for (uint32_t level = 0; level < LSM_LEVELS; level++) {
		for (uint32_t i = 0; i < v->ntables[level]; i++) {
			Table *t = v->tables[level][i];

			if (t->deadlines != NULL && !atomic_load(&t->deadlines_known) && !is_system_key(t->largest))
				return t;
		}
	}
	return NULL;
}

static Status
sample_table(const Table *t, const LsmCompactOptions *opt, DeadlineSample *sample)
{
	Iter *it = table_iter(&t->info, (TableIterOptions){ .read_ahead = true });
	uint64_t n = 0;
	Status st = ST_OK;

	if (it == NULL)
		return ST_OUT_OF_MEMORY;
	for (iter_seek_first(it); it->valid && st == ST_OK; iter_next(it)) {
		if (it->entry.expire_ms != 0)
			deadlines_add(sample, &it->entry);
		if (++n % BETWEEN_ENTRIES == 0 && opt->between != NULL && opt->between(opt->between_arg))
			st = status_fail(ST_BUSY, "reading a table's expiry times was given up for more urgent work");
	}
	if (st == ST_OK)
		st = it->status;
	iter_close(it);
	return st;
}

Status
lsm_survey(const LsmCompactOptions *opt, uint64_t *bytes)
{
	Table *t = first_unknown(lsm_writer.current);
	DeadlineSample sample = { 0 };
	Deadlines d = { 0 };
	Status st;

	*bytes = 0;
	if (t == NULL)
		return ST_OK;
	st = sample_table(t, opt, &sample);
	if (st == ST_BUSY || st == ST_OUT_OF_MEMORY)
		return st;
	if (st == ST_OK && sample.seen > 0) {
		deadlines_summarize(&sample, &d);
	} else {
		/* The node can serve all other keys. Nothing in this table counts as expired. */
		elog(LOG_LEVEL_WARNING, "cannot read the expiry times of table %016llx, run kvd --check: %s",
			 (unsigned long long) t->info.number, st == ST_OK ? "it has none" : status_detail());
		d.at[0] = UINT64_MAX;
	}
	table_set_deadlines(t, &d);
	*bytes = t->info.bytes;
	return ST_OK;
}

/* ---- where a compaction pays */

typedef struct Gain {
	uint64_t now_ms, oldest;
	uint64_t bytes, expired;
	uint64_t below; /* the expired entries are older than this version */
} Gain;

static void
add_gain(const Table *t, void *arg)
{
	Gain *g = arg;
	/* A snapshot may still see what a newer entry hides, so that entry has to stay. */
	uint64_t expired = t->info.version_max < g->oldest ? table_expired(t, g->now_ms).bytes : 0;

	g->bytes += t->info.key_bytes + t->info.value_bytes;
	g->expired += expired;
	if (expired > 0 && t->info.version_max >= g->below)
		g->below = t->info.version_max + 1;
}

static bool
pays(const Gain *g)
{
	return g->expired >= LSM_EXPIRED_BYTES_MIN && g->expired >= g->bytes / EXPIRED_PART;
}

const Table *
lsm_find_expired(const Version *v, uint64_t now_ms, uint64_t oldest, uint32_t skip, uint64_t *below)
{
	for (uint32_t level = LSM_LEVELS; level-- > 0;) {
		for (uint32_t i = 0; i < v->ntables[level]; i++) {
			const Table *t = v->tables[level][i];
			Gain own = { .now_ms = now_ms, .oldest = oldest }, all = own;

			add_gain(t, &own);
			if (is_system_key(t->largest) || own.expired == 0 || own.expired < own.bytes / EXPIRED_PART)
				continue;
			version_visit(v, t->smallest, t->largest, add_gain, &all);
			if (pays(&all) && skip-- == 0) {
				*below = all.below;
				return t;
			}
		}
	}
	return NULL;
}
