/*
 * expiry.c - how much of the tables has expired, and where a compaction for that pays.
 *
 * Expired entries take disk space until their table file is compacted, and without writes that might never happen. So a
 * summary of each table's deadlines is kept (storage/deadlines.h). A *survey* makes one from a sample of the blocks.
 *
 * A summary is made while its table is written, but is not part of that file. So the compaction worker surveys the
 * tables that came from elsewhere, unless deadline_file.c has saved their summaries. Other processes only ask how much
 * of a table has expired, while they keep it from being freed (a *pin*).
 */
#include "common/elog.h"
#include "lsm_internal.h"

/*
 * A range is compacted once 1/EXPIRED_PART of its bytes has expired. So at most three bytes are written for each one
 * that is freed.
 */
#define EXPIRED_PART 4
/* The number of entries that a survey reads between two calls of opt->between. That takes some milliseconds. */
#define BETWEEN_ENTRIES 16384
/*
 * A survey reads one block for each SAMPLE_EVERY bytes of a table, about 1.5 % with the index. A smaller table is read
 * whole.
 */
#define SAMPLE_EVERY (UINT64_C(1) << 20)
#define SAMPLES_MIN 16

void
table_set_deadlines(Table *t, const Deadlines *d)
{
	*t->deadlines = *d;
	lsm_unsaved_bytes += t->info.bytes;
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

/* ---- tables without a summary */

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
read_whole(const Table *t, const LsmCompactOptions *opt, DeadlineSample *sample)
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

typedef struct Sampled {
	DeadlineSample *deadlines;
	double entries, bytes; /* These count all entries, with a deadline or not. */
} Sampled;

static void
take_entry(void *arg, const Entry *e)
{
	Sampled *s = arg;

	s->entries++;
	s->bytes += (double) deadlines_entry_bytes(e);
	if (e->expire_ms != 0)
		deadlines_add(s->deadlines, e);
}

/*
 * Samples a table's deadlines. It reads the whole table if the sample has missed its few large values, and so tells
 * nothing about most of its bytes.
 */
static Status
sample_table(const Table *t, const LsmCompactOptions *opt, DeadlineSample *sample)
{
	uint64_t n = t->info.bytes / SAMPLE_EVERY;
	double bytes = (double) (t->info.key_bytes + t->info.value_bytes);
	Sampled s = { .deadlines = sample };

	if (n == 0)
		return read_whole(t, opt, sample);
	n = n > SAMPLES_MIN ? n : SAMPLES_MIN;
	for (uint64_t i = 0; i < n; i++)
		KV_TRY(table_visit_block(&t->info, t->info.bytes / (2 * n) * (2 * i + 1), take_entry, &s));
	if (2 * s.bytes * (double) t->info.entries <= bytes * s.entries) {
		*sample = (DeadlineSample){ 0 };
		return read_whole(t, opt, sample);
	}
	sample->bytes = (uint64_t) ((double) sample->bytes / s.bytes * bytes);
	return ST_OK;
}

Status
lsm_survey(const LsmCompactOptions *opt, uint64_t *bytes)
{
	Table *t = first_unknown(lsm_writer.current);
	DeadlineSample sample = { 0 };
	Deadlines d = { .at[0] = UINT64_MAX };
	Status st;

	*bytes = 0;
	if (t == NULL)
		return ST_OK;
	st = sample_table(t, opt, &sample);
	if (st == ST_BUSY || st == ST_OUT_OF_MEMORY)
		return st;
	if (st == ST_OK && sample.seen > 0) {
		deadlines_summarize(&sample, &d);
	} else if (st != ST_OK) {
		/* The node can serve all other keys. Nothing in this table counts as expired. */
		elog(LOG_LEVEL_WARNING, "cannot read the expiry times of table %016llx, run kvd --check: %s",
			 (unsigned long long) t->info.number, status_detail());
	}
	table_set_deadlines(t, &d);
	*bytes = t->info.bytes;
	return ST_OK;
}

/* ---- where a compaction pays */

typedef struct Gain {
	uint64_t now_ms, oldest;
	uint64_t bytes, expired;
	uint64_t below; /* The expired entries are older than this version. */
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
