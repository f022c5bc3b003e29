/*
 * key_count.c - walks the keys of a database, and keeps the last count (backend/key_count.h). Backends and the reaper.
 *
 * Statistics need the number of keys, but a running counter would cost each SET a read, and would miss expiry. So the
 * keys are scanned (*walked*), and the result is a Row in shared memory. The process that asks, the *reader*, scans a
 * small database itself. A background process, the *reaper*, scans large ones with about 1 % of its time.
 */
#include "backend/key_count.h"

#include "common/hash.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/scaled_bound.h"
#include "ipc/shortcut.h"
#include "ops_internal.h"
#include "storage/changes.h"
#include "storage/kvstore.h"
#include "storage/scan_credit.h"
#include "storage/usage.h"
#include "storage/part_keys.h"
#include "types/collection.h"

#define SPACES (KEYSPACE_LAST - KEYSPACE_USER + 1)
/*
 * A process that needs a count scans up to READER_ENTRIES itself. The reaper scans STEP_ENTRIES between other duties.
 */
#define READER_ENTRIES ((int64_t) scaled_bound(8192))
#define STEP_ENTRIES 16384
/*
 * After counting a database, the reaper rests REST_FACTOR times as long; 1 / WAITED_PART of the elapsed time is added
 * to its CPU time. For a count that is far off, it may cut its rest by AHEAD_NS, or by FAR_AHEAD_NS if MANY_KEYS are in
 * doubt.
 */
#define REST_FACTOR 100
#define WAITED_PART 8
#define AHEAD_NS (REST_FACTOR * SECOND_NS)
#define FAR_AHEAD_NS (4 * AHEAD_NS)
#define MANY_KEYS 500
/*
 * key_count_renew() may exceed its share of time by a quarter of a second. It is meant for up to RENEW_KEYS keys, and
 * gives up after RENEW_STEPS steps.
 */
#define RENEW_AHEAD_NS (AHEAD_NS / 4)
#define RENEW_KEYS scaled_bound(SCAN_KEYS_MAX)
#define RENEW_STEPS 512
/*
 * A count is far off if 1 / FAR_OFF_PART of its keys may have changed. One that took more than LONG_NS is repeated only
 * if 1 / WORTH_PART may have changed.
 */
#define FAR_OFF_PART 12
#define WORTH_PART 100
#define LONG_NS (200 * MS_NS)
/*
 * Following one change, or a kB of log, costs as much as scanning RECOUNT_COST entries. Starting a recount costs as
 * much as RECOUNT_START changes.
 */
#define RECOUNT_COST 8
#define RECOUNT_START 32
#define RECOUNT_PAGE_BYTES ((size_t) 1 << 20)
#define LOOK_US 1000
#define TTL_BUCKETS 40

typedef struct Row {
	/* The checksum of the other fields. If it is wrong, there is no count yet, or a process is just storing one. */
	uint64_t checksum;
	/*
	 * The log position at which the scan began. The next three fields are as of that time, too. update_count() advances
	 * `at` and `writes`, but not the other two.
	 */
	Lsn at;
	uint64_t writes, shard_table, clock_ms;
	/* An estimate of the database's entries, or 0 if count_if_small() has made the row. */
	uint64_t entries;
	uint64_t took_ns;
	/* How many entries the scan has passed: keys, deleted keys and old versions. */
	uint64_t passed;
	/* The Status with which the scan has ended. */
	int64_t failure;
	uint64_t is_large;
	KeyCount count;
	/*
	 * Element i counts the keys that had at least 2^i - 1 ms to live, and at most twice that. The last element also
	 * counts longer times. A hash counts once more with the deadline of its fields.
	 */
	uint64_t ends_after[TTL_BUCKETS];
} Row;

typedef struct Shared {
	/* For each database, the time up to which the reaper and key_count_renew() have used their share of time. */
	_Alignas(64) _Atomic uint64_t rests_until_ns[SPACES];
	/*
	 * When a count of each database was asked for, or 0. The first process that asks sets it, and the reaper clears it
	 * when its scan has ended, even by a failure.
	 */
	_Atomic uint64_t wanted_ns[SPACES];
	/* The last count of each database. Any process that has finished a scan or a recount writes it. */
	Row row[SPACES];
} Shared;

typedef struct Walk {
	/* The keyspace that is being counted, or 0 if no count is under way. */
	uint8_t space;
	/* The scan continues at this key. */
	Buf next;
	/* The scan may take several steps. */
	bool is_long;
	Row row;
} Walk;

static Shared *shared;
static PROCESS_LOCAL Walk reapers_walk;

size_t
key_count_shmem_size(void)
{
	return sizeof(Shared);
}

Status
key_count_shmem_init(void *mem)
{
	shared = memset(mem, 0, sizeof(Shared));
	return ST_OK;
}

/*
 * Sets *all to the estimate for this shard's ranges of a keyspace. Unless `range` is NULL, also sets *has_range if one
 * of them has exactly its bounds.
 */
static Status
estimate_own(Snapshot *s, uint8_t space, const KeyRange *range, EntrySum *all, bool *has_range)
{
	Buf first = { 0 }, end = { 0 };
	bool found = true;
	Status st = ST_OK;

	*all = (EntrySum){ 0 };
	for (uint32_t i = 0, cuts; (st = op_next_own_at(s, space, &i, &first, &end, &found)) == ST_OK && found;) {
		EntrySum sum;

		if ((st = kvstore_estimate(slice_buf(&first), slice_buf(&end), false, &sum, &cuts)) != ST_OK)
			break;
		if ((st = parts_add_estimate(slice_buf(&first), slice_buf(&end), &sum)) != ST_OK)
			break;
		all->bytes += sum.bytes;
		all->entries += sum.entries;
		all->tombstones += sum.tombstones;
		all->expired += sum.expired;
		if (range != NULL && slice_eq(range->start, op_sort_key(slice_buf(&first))))
			*has_range |=
				range->unbounded ? end.len == 1 : slice_eq(range->end, op_sort_key(slice_buf(&end)));
	}
	buf_free(&first);
	buf_free(&end);
	return st;
}

Status
key_count_estimate(Snapshot *s, uint8_t space, EntrySum *all)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	return estimate_own(s, space, NULL, all, NULL);
}

Status
key_count_bytes(Snapshot *s, uint64_t *bytes)
{
	EntrySum sum;

	*bytes = 0;
	for (int space = KEYSPACE_USER; space <= KEYSPACE_LAST; space++) {
		KV_TRY(key_count_estimate(s, (uint8_t) space, &sum));
		*bytes += sum.bytes;
	}
	return ST_OK;
}

/* ---- rows */

static uint64_t
checksum_of(const Row *r)
{
	return hash64((const uint8_t *) r + sizeof r->checksum, sizeof *r - sizeof r->checksum, 0) | 1;
}

static void
store_row(uint8_t space, Row *r)
{
	r->checksum = checksum_of(r);
	shared->row[space - KEYSPACE_USER] = *r;
}

/* Copies the last count of a database. Returns false if there is none, or if a move of ranges has made it useless. */
static bool
load_row(uint8_t space, Row *r)
{
	atomic_thread_fence(memory_order_acquire);
	*r = shared->row[space - KEYSPACE_USER];
	return r->checksum == checksum_of(r) && r->shard_table == shard_number();
}

static bool
has_lost_range(uint8_t space, const Row *r)
{
	return kvstore_space_writes(space).last_range >= r->at;
}

static uint64_t
age_ms(const Row *r)
{
	uint64_t now = kvstore_clock();

	return now > r->clock_ms ? now - r->clock_ms : 0;
}

/* Returns an upper bound on the keys that have expired since the count. */
static uint64_t
ended_keys(const Row *r)
{
	uint64_t keys = 0, age = age_ms(r);

	for (int i = 0; i < TTL_BUCKETS && (UINT64_C(1) << i) - 1 <= age; i++)
		keys += r->ends_after[i];
	return keys;
}

/* Returns by how many keys the count may be off now, or UINT64_MAX if it has failed. */
static uint64_t
doubt_of(uint8_t space, const Row *r)
{
	SpaceWrites now = kvstore_space_writes(space);

	return r->failure != ST_OK ? UINT64_MAX : now.count - r->writes + (now.last >= r->at) + ended_keys(r);
}

static Status
report_count(const Row *r, KeyCount *out)
{
	double passed_ms = (double) age_ms(r) * (double) r->count.expiring;

	*out = r->count;
	out->ttls_ms = out->ttls_ms > passed_ms ? out->ttls_ms - passed_ms : 0;
	if (r->failure == ST_OK)
		return ST_OK;
	return status_fail((Status) r->failure, "the keys could not be counted: see the server's log");
}

/* ---- walks */

static void
count_expiry(Row *r, uint64_t at_ms)
{
	uint64_t ms = at_ms > r->clock_ms ? at_ms - r->clock_ms : 0;

	r->ends_after[min_u64((uint64_t) (63 - __builtin_clzll(ms + 1)), TTL_BUCKETS - 1)]++;
}

static void
add_entry(Row *r, const Entry *e)
{
	r->count.keys++;
	if (e->expire_ms > r->clock_ms) {
		r->count.expiring++;
		r->count.ttls_ms += (double) (e->expire_ms - r->clock_ms);
		count_expiry(r, e->expire_ms);
	}
}

/* Counts a key. A hash also expires with its last field, so that deadline is recorded, too. */
static void
add_key(Row *r, Snapshot *s, const Entry *e)
{
	add_entry(r, e);
	if (s->fields_until != 0)
		count_expiry(r, s->fields_until);
	s->fields_until = 0;
}

/* Counts the keys of a range. Returns BUSY if the credit is used up, and Walk.next then says where to continue. */
static Status
walk_range(Walk *w, Snapshot *s, Slice first, Slice end, int64_t *credit)
{
	Scan *scan = NULL;
	Status st;
	Entry e;

	if (slice_cmp(first, slice_buf(&w->next)) < 0)
		first = slice_buf(&w->next);
	if (slice_cmp(first, end) >= 0)
		return ST_OK;
	KV_TRY(kvstore_scan_open(s, first, end, false, false, false, &scan));
	kvstore_scan_keys_only(scan);
	/* A negative credit is raised to 0, so that each scan looks at one key at least. */
	*credit = *credit > 0 ? *credit : 0;
	kvstore_scan_on_credit(scan, credit);
	for (; (st = kvstore_scan_next(scan, &e)) == ST_OK; --*credit)
		add_key(&w->row, s, &e);
	if (st == ST_BUSY &&
		(buf_set(&w->next, kvstore_scan_last(scan)) != ST_OK || buf_append(&w->next, "", 1) != ST_OK))
		st = ST_OUT_OF_MEMORY;
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Continues the count for about `entries` entries, in one read. Returns OK if the count is complete, and BUSY if not.
 */
static Status
walk_some(Walk *w, int64_t entries)
{
	uint64_t writes = kvstore_space_writes(w->space).count, table = shard_number();
	int64_t credit = entries;
	Buf first = { 0 }, end = { 0 };
	bool found = true;
	Status st = ST_OK;
	EntrySum all;
	Snapshot s;

	kvstore_begin_read(&s, 0);
	s.log_time = kvstore_clock();
	s.hides_hashes = true;
	if (w->row.at == 0)
		w->row = (Row){ .at = s.at, .writes = writes, .shard_table = table, .clock_ms = s.log_time };
	if (w->is_long && w->next.len == 0 && (st = estimate_own(&s, w->space, NULL, &all, NULL)) == ST_OK)
		w->row.entries = all.entries;
	for (uint32_t i = 0; st == ST_OK && found;) {
		st = op_next_own_at(&s, w->space, &i, &first, &end, &found);
		if (st == ST_OK && found)
			st = walk_range(w, &s, slice_buf(&first), slice_buf(&end), &credit);
	}
	w->row.passed += (uint64_t) (entries - credit);
	kvstore_end_read();
	buf_free(&first);
	buf_free(&end);
	return st;
}

static void
charge_rest(uint8_t space, uint64_t began_ns, uint64_t took_ns)
{
	_Atomic uint64_t *rests = &shared->rests_until_ns[space - KEYSPACE_USER];
	uint64_t until_ns = atomic_load(rests);

	while (
		!atomic_compare_exchange_weak(rests, &until_ns, max_u64(until_ns, began_ns) + REST_FACTOR * took_ns))
		;
}

static bool
has_rested(uint8_t space, uint64_t ahead_ns)
{
	return atomic_load(&shared->rests_until_ns[space - KEYSPACE_USER]) <= clock_mono_ns() + ahead_ns;
}

static bool
is_large(const Walk *w)
{
	return w->next.len > 0 || (int64_t) w->row.count.keys >= READER_ENTRIES;
}

/* ---- the reaper */

/* Returns the keyspace whose count was asked for first, or 0 if none is wanted. */
static uint8_t
next_wanted(void)
{
	uint64_t first_ns = UINT64_MAX;
	uint8_t space = 0;

	for (int i = 0; i < SPACES; i++) {
		uint64_t ns = atomic_load(&shared->wanted_ns[i]);

		if (ns != 0 && ns < first_ns) {
			first_ns = ns;
			space = (uint8_t) (KEYSPACE_USER + i);
		}
	}
	return space;
}

bool
key_count_is_wanted(void)
{
	return next_wanted() != 0;
}

Status
key_count_step(uint64_t *nap_us)
{
	uint64_t began_ns = clock_mono_ns(), cpu_ns;
	Walk *w = &reapers_walk;
	Status st;

	if (w->space == 0 && (w->space = next_wanted()) == 0)
		return ST_OK;
	*nap_us = 0;
	w->is_long = true;
	cpu_ns = clock_cpu_ns(0);
	st = walk_some(w, STEP_ENTRIES);
	w->row.took_ns += clock_cpu_ns(0) - cpu_ns + (clock_mono_ns() - began_ns) / WAITED_PART;
	if (st == ST_BUSY)
		return ST_OK;
	w->row.failure = st;
	w->row.is_large = is_large(w);
	/* Only damage and disk errors are stored. A process that wants the count meets any other failure by itself. */
	if (st == ST_OK || st == ST_CORRUPT || st == ST_IO_ERROR)
		store_row(w->space, &w->row);
	charge_rest(w->space, began_ns, w->row.took_ns);
	atomic_store(&shared->wanted_ns[w->space - KEYSPACE_USER], 0);
	buf_free(&w->next);
	*w = (Walk){ 0 };
	return st == ST_CORRUPT || st == ST_IO_ERROR ? ST_CORRUPT : ST_OK;
}

/* ---- recounts. A walk also passes all that was deleted lately, so a few changes are cheaper to follow. */

static bool
is_counted(const Row *r, const Entry *e)
{
	return e != NULL && (e->expire_ms == 0 || e->expire_ms > r->clock_ms);
}

static bool
may_end_with_fields(const Entry *e)
{
	return e != NULL && e->typed && (e->value.len == 0 || head_has_deadlines(e->value));
}

/*
 * An EventVisit that adjusts the count for one change. A removed deadline stays in Row.ends_after, which only causes an
 * early scan.
 */
static Status
follow_change(void *row, const Event *e)
{
	const Entry *before = e->previous, *after = e->kind == EVENT_PUT ? &e->entry : NULL;
	Row *r = row;

	if (e->kind > EVENT_DELETE || may_end_with_fields(before) || may_end_with_fields(after))
		return status_fail(ST_BUSY, "only a walk can count the keys after this change");
	if (is_counted(r, after))
		add_entry(r, after);
	if (!is_counted(r, before))
		return ST_OK;
	r->count.keys--;
	if (before->expire_ms != 0) {
		r->count.expiring--;
		r->count.ttls_ms -= (double) (before->expire_ms - r->clock_ms);
	}
	return ST_OK;
}

static bool
recount_pays(uint8_t space, const Row *r)
{
	uint64_t changes = kvstore_space_writes(space).count - r->writes;

	return changes > 0 && r->failure == ST_OK && (int64_t) r->count.keys < READER_ENTRIES &&
		   RECOUNT_COST * (RECOUNT_START + changes + ((kvstore_applied() - r->at) >> 10)) < r->passed &&
		   shard_number() == 0 && !has_lost_range(space, r) && ended_keys(r) == 0 && !my_client->pooled &&
		   shortcut_is_on(SHORTCUT_RECOUNT);
}

/*
 * Updates a count from the changes in the log. After a failure the row stays as it is, and the scan that follows
 * reports whatever is wrong with the store.
 */
static void
update_count(uint8_t space, Row *r)
{
	const FeedOptions o = { .flags = FEED_PREVIOUS | FEED_KEYS_ONLY | FEED_HEADS | FEED_NO_EXPIRY |
									 FEED_NEVER_EXPAND,
							.cursor = shard_version(r->at),
							.page_bytes = RECOUNT_PAGE_BYTES };
	Row next = *r;
	FeedPage page;
	Feed *feed;

	next.writes = kvstore_space_writes(space).count;
	next.at = kvstore_applied();
	if (changes_open(&o, &feed) != ST_OK)
		return;
	if (changes_add(feed, &(FeedRange){ .space = space, .unbounded = true }, NULL, NULL) == ST_OK &&
		changes_read(feed, next.at, NULL, follow_change, &next, &page) == ST_OK && !page.fragment &&
		page.cursor == shard_version(next.at) && ended_keys(&next) == 0) {
		*r = next;
		store_row(space, r);
		shortcut_count(SHORTCUT_RECOUNT);
	}
	changes_close(feed);
}

/* ---- readers */

Status
key_count_last(Snapshot *s, uint8_t space, KeyCount *out)
{
	Row row;
	bool has_row = load_row(space, &row);
	EntrySum all;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (has_row && !has_lost_range(space, &row))
		return report_count(&row, out);
	KV_TRY(estimate_own(s, space, NULL, &all, NULL));
	if (has_row && row.is_large && row.count.keys <= entry_sum_keys(&all))
		return report_count(&row, out);
	*out = (KeyCount){ .keys = entry_sum_keys(&all) };
	return ST_OK;
}

/* Have the reaper count, if it has rested enough. Returns when the count that is under way was asked for, or 0. */
static uint64_t
ask_reaper(uint8_t space, uint64_t ahead_ns)
{
	_Atomic uint64_t *wanted = &shared->wanted_ns[space - KEYSPACE_USER];
	uint64_t now_ns = clock_mono_ns(), since_ns = atomic_load(wanted);

	if (since_ns != 0 || !has_rested(space, ahead_ns) ||
		!atomic_compare_exchange_strong(wanted, &since_ns, now_ns))
		return since_ns;
	procslot_wake(PROC_REAPER);
	child_report(REPORT_REAPER_WISHED);
	return now_ns;
}

static void
await_count(uint8_t space, uint64_t doubt, uint64_t wait_ns)
{
	uint64_t since_ns = ask_reaper(space, doubt >= MANY_KEYS ? FAR_AHEAD_NS : AHEAD_NS);

	while (since_ns != 0 && atomic_load(&shared->wanted_ns[space - KEYSPACE_USER]) == since_ns &&
		   clock_mono_ns() < since_ns + wait_ns && !my_client->pooled && !child_stop) {
		procslot_sleep(procslot_prepare_sleep(), LOOK_US);
		child_end_if_orphaned();
	}
}

/* Counts a database in one step. Returns BUSY if it is too large for that. */
static Status
count_if_small(uint8_t space, KeyCount *out)
{
	Walk w = { .space = space };
	Status st = walk_some(&w, READER_ENTRIES);

	buf_free(&w.next);
	KV_TRY(st);
	store_row(space, &w.row);
	return report_count(&w.row, out);
}

/*
 * Adds to `doubt` the keys that range deletions may have removed, which are no more than the entries that have gone.
 * Returns UINT64_MAX if the database has to be counted again, for example because it is small now.
 */
static uint64_t
add_lost_ranges(uint8_t space, Row *r, uint64_t doubt)
{
	uint64_t expected = r->entries + kvstore_space_writes(space).count - r->writes;
	EntrySum all;
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = estimate_own(&s, space, NULL, &all, NULL);
	kvstore_end_read();
	r->is_large &= st != ST_OK || (int64_t) all.entries > READER_ENTRIES;
	/* If the estimate has failed, the next count reports that. */
	if (st != ST_OK || !r->is_large)
		return UINT64_MAX;
	return doubt + 1 + r->count.keys / WORTH_PART + expected - min_u64(expected, all.entries);
}

/* Loads the last count, and returns by how many keys it may be off. UINT64_MAX means that it is of no use. */
static uint64_t
load_with_doubt(uint8_t space, Row *r)
{
	uint64_t doubt;

	if (!load_row(space, r))
		*r = (Row){ .failure = ST_NOT_FOUND };
	if (recount_pays(space, r))
		update_count(space, r);
	doubt = doubt_of(space, r);
	return r->failure == ST_OK && has_lost_range(space, r) ? add_lost_ranges(space, r, doubt) : doubt;
}

static Status
count_last_now(uint8_t space, KeyCount *out)
{
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = key_count_last(&s, space, out);
	kvstore_end_read();
	return st;
}

/*
 * Counts a database in several steps, and returns BUSY if it is too large. Each step's time is charged at once, so that
 * processes which ask meanwhile do not all scan, too.
 */
static Status
count_in_steps(Walk *w)
{
	Status st = ST_BUSY;

	for (int i = 0; i < RENEW_STEPS && st == ST_BUSY && w->row.count.keys < 2 * RENEW_KEYS && !child_stop;
		 i++) {
		uint64_t began_ns = clock_mono_ns(), cpu_ns = clock_cpu_ns(0);

		st = walk_some(w, (int64_t) scaled_bound(STEP_ENTRIES));
		cpu_ns = clock_cpu_ns(0) - cpu_ns;
		w->row.took_ns += cpu_ns;
		charge_rest(w->space, began_ns, cpu_ns);
	}
	return st;
}

Status
key_count_renew(uint8_t space, int wait_ms)
{
	Walk w = { .space = space, .is_long = true };
	Row row;
	uint64_t doubt = load_with_doubt(space, &row);
	Status st;

	/* key_count_of() counts a small database in any case, and reports a failure of the last walk. */
	if (doubt == 0 || (row.failure == ST_OK ? !row.is_large : row.failure != ST_NOT_FOUND) ||
		row.count.keys - min_u64(doubt, row.count.keys) > RENEW_KEYS ||
		row.took_ns >= MS_NS * (uint64_t) wait_ms || my_client->pooled || !has_rested(space, RENEW_AHEAD_NS))
		return ST_OK;
	if (row.failure == ST_NOT_FOUND) {
		KV_TRY(count_last_now(space, &row.count));
		if (row.count.keys > RENEW_KEYS)
			return ST_OK;
	}
	st = count_in_steps(&w);
	w.row.is_large = is_large(&w);
	if (st == ST_OK)
		store_row(space, &w.row);
	buf_free(&w.next);
	return st == ST_BUSY ? ST_OK : st;
}

Status
key_count_of(uint8_t space, int wait_ms, KeyCount *out)
{
	Row row;
	uint64_t wait_ns = MS_NS * (uint64_t) wait_ms, doubt = load_with_doubt(space, &row);
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (doubt > 0 && !row.is_large && (st = count_if_small(space, out)) != ST_BUSY)
		return st;
	if (doubt <= row.count.keys / FAR_OFF_PART) {
		if (doubt > (row.took_ns > LONG_NS ? row.count.keys / WORTH_PART : 0))
			(void) ask_reaper(space, 0);
		return report_count(&row, out);
	}
	await_count(space, doubt, row.took_ns < 2 * wait_ns ? wait_ns : 0);
	return count_last_now(space, out);
}

Status
key_count_of_range(Client *c, const KeyRange *range, const EntrySum *sum, uint64_t *keys)
{
	uint8_t space = range->space != 0 ? range->space : KEYSPACE_USER;
	bool is_whole = range->start.len == 0 && range->unbounded;
	EntrySum all = *sum;
	KeyCount count;
	Status st;
	Row row;

	*keys = entry_sum_keys(sum);
	st = shard_number() != 0
			 ? estimate_own(&c->snapshot, space, shard_is_hashed() ? NULL : range, &all, &is_whole)
			 : ST_OK;
	op_end_read(c);
	if (st != ST_OK || (int64_t) (is_whole ? all.entries : *keys) <= READER_ENTRIES ||
		!permissions_on_all(PERM_READ))
		return st;
	st = key_count_of(space, KEY_COUNT_WAIT_MS, &count);
	if (st == ST_OK && is_whole)
		*keys = (uint64_t) ((double) count.keys * (double) sum->entries / (double) all.entries + 0.5);
	else if (st == ST_OK && load_row(space, &row) && row.failure == ST_OK)
		*keys = min_u64(*keys, row.count.keys + doubt_of(space, &row));
	/* Damage is no failure here, because the summaries of a damaged table still give an estimate. */
	return st == ST_CORRUPT ? ST_OK : st;
}
