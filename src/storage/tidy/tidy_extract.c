/*
 * tidy_extract.c - decides when an idle node makes extracts, and where it looks for them (tidy_extract.h).
 *
 * Once many keys have died and writes have stopped, a *round* goes through the tables in key order, one section in each
 * step. It reads only the sections of which much is dead by their estimate. A node that is written to makes no
 * extracts, because its compactions would soon drop them. So they add nothing to the writes of a steady load.
 */
#include "tidy_extract.h"

#include "common/integer.h"
#include "ipc/epoch.h"
#include "ipc/shortcut.h"
#include "kvstore_internal.h"
#include "port/clock.h"

#define LOOK_MS 1000
/* The node is idle once it has applied at most IDLE_OPS operations in IDLE_MS. */
#define IDLE_OPS 100
#define IDLE_MS 10000
/* A round begins when so many more keys are dead. Where there are extracts already, SOME_KEYS are enough. */
#define MANY_KEYS 10000
#define SOME_KEYS 500
/* A section is read, or the memtables are flushed, if 1 / DEAD_PART of the entries is dead. */
#define DEAD_PART 4
/* An estimate reads index blocks. So a section gets one only if its tables have one dead key for so many entries. */
#define ENTRIES_PER_DEAD_KEY 64
/* After a round comes a pause of this many times its length. */
#define PAUSE_FACTOR 20

static const uint8_t users_begin[] = { KEYSPACE_USER };

static struct {
	bool is_idle;
	/* The time and the count of operations from which on the writes are counted. */
	uint64_t counted_since_ms, counted_since_ops;
	uint64_t look_ms; /* The earliest time of the next check. */
	/* The fewest dead keys that the store has had since the last round, and the extracts after that round. */
	uint64_t known_dead;
	uint32_t known_extracts;
	bool is_in_round;
	Lsn flushed; /* The round begins when the tables have all log below this. */
	uint64_t round_dead, round_ms, resume_ms;
	Buf from; /* The round continues at this key. */
	LsmSection section;
} search;

static bool
count_writes(uint64_t now_ms)
{
	uint64_t ops = atomic_load(&kvs->applied_ops);
	bool is_busy = ops - search.counted_since_ops > IDLE_OPS || search.counted_since_ms == 0;

	if (is_busy || now_ms - search.counted_since_ms >= IDLE_MS) {
		search.is_idle = !is_busy;
		search.counted_since_ms = now_ms;
		search.counted_since_ops = ops;
	}
	return search.is_idle;
}

static uint64_t
dead_keys(const EntrySum *sum)
{
	return sum->tombstones + sum->expired;
}

static bool
is_much_dead(const EntrySum *sum, uint64_t keys_min)
{
	return dead_keys(sum) >= keys_min && sum->entries - entry_sum_keys(sum) >= sum->entries / DEAD_PART;
}

/* Estimates [start, end) in the whole store, and in its memtables alone. An empty `end` stands for no end. */
static Status
estimate(Slice start, Slice end, EntrySum *all, EntrySum *in_memory)
{
	bool pin = !epoch_pinned();
	uint64_t time = kvstore_applied_time();
	const Superversion *sv;
	uint32_t cuts;
	Status st;

	if (pin)
		epoch_enter();
	sv = atomic_load(&kvs->current);
	*in_memory = (EntrySum){ 0 };
	estimate_memtables(sv, start, end, end.len == 0, time, in_memory);
	st = estimate_in(sv, start, end, end.len == 0, time, all, &cuts);
	if (pin)
		epoch_leave();
	return st;
}

static Status
begin_round_if_due(const Version *v, uint64_t now_ms)
{
	Slice begin = slice_of(users_begin, sizeof users_begin);
	EntrySum all, in_memory;
	uint64_t died;

	KV_TRY(estimate(begin, slice_of(NULL, 0), &all, &in_memory));
	search.known_dead = min_u64(search.known_dead, dead_keys(&all));
	died = dead_keys(&all) - search.known_dead;
	if (!search.is_idle || now_ms < search.resume_ms ||
		(died < (v->nextracts > 0 ? SOME_KEYS : MANY_KEYS) && v->nextracts >= search.known_extracts))
		return ST_OK;
	KV_TRY(buf_set(&search.from, begin));
	search.is_in_round = true;
	search.round_dead = dead_keys(&all);
	search.round_ms = 0;
	/* The end of a mass deletion is worth a flush. A slow queue is not, because it would cause one again and again. */
	search.flushed =
		is_much_dead(&in_memory, died >= MANY_KEYS ? SOME_KEYS : MANY_KEYS) ? kvstore_applied() : 0;
	return ST_OK;
}

Status
tidy_extract_is_due(bool *is_due)
{
	const Version *v = superversion_version();
	uint64_t now_ms = clock_mono_ms();
	bool looks = now_ms >= search.look_ms;

	*is_due = space_level() >= SPACE_TIGHT && v->nextracts > 0;
	search.is_in_round &= count_writes(now_ms) && space_level() == SPACE_AMPLE;
	if (space_level() != SPACE_AMPLE || !shortcut_is_on(SHORTCUT_EXTRACT))
		return ST_OK;
	if (looks)
		search.look_ms = now_ms + LOOK_MS;
	if (looks && !search.is_in_round)
		KV_TRY(begin_round_if_due(v, now_ms));
	*is_due = search.is_in_round && v->flushed >= search.flushed;
	if (looks && search.is_in_round && !*is_due) {
		atomic_store(&kvs->freeze_wanted, 1);
		commit_poke_walwriter();
	}
	return ST_OK;
}

/* Returns NOT_FOUND after the last section. */
static Status
extract_in_next_section(const LsmCompactOptions *opt, Version **out)
{
	LsmSection *s = &search.section;
	EntrySum all = { 0 }, in_memory;

	KV_TRY(lsm_next_section(superversion_version(), slice_buf(&search.from), opt->now_ms, s));
	if (s->dead >= max_u64(SOME_KEYS, s->deepest_entries / ENTRIES_PER_DEAD_KEY))
		KV_TRY(estimate(slice_buf(&search.from), slice_buf(&s->end), &all, &in_memory));
	if (!is_much_dead(&all, SOME_KEYS))
		return buf_set(&search.from, slice_buf(&s->end));
	return lsm_extract(opt, &search.from, slice_buf(&s->end), out);
}

Status
tidy_extract_step(LsmCompactOptions opt, Version **out)
{
	uint64_t began_ms = clock_mono_ms();
	Status st;

	*out = NULL;
	if (!search.is_in_round)
		return lsm_drop_extracts(out);
	/* Only reads of the present use an extract, so it need not keep what history keeps. */
	opt.now_ms = kvstore_applied_time();
	/* It must not take the space that writes need. */
	if (opt.space.is_known)
		opt.room = min_u64(opt.room, opt.space.spare / 2 + 1);
	st = extract_in_next_section(&opt, out);
	search.round_ms += clock_mono_ms() - began_ms;
	if (st != ST_NOT_FOUND && st != ST_NO_SPACE)
		return st;
	search.is_in_round = false;
	search.known_dead = search.round_dead;
	search.known_extracts = superversion_version()->nextracts;
	search.resume_ms = clock_mono_ms() + search.round_ms * PAUSE_FACTOR;
	return ST_OK;
}
