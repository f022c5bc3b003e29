/*
 * limit_meter.c - the size of one limit: a walk over its keys, and the changes since. The leader's clean-up runs it.
 *
 * A cache or quota needs the number of bytes under its key prefix. A scan (*walk*) is slow, so a *meter* counts them
 * once, and then corrects the sum for the keys that change. Expiry is not logged, so it also sums bytes in *buckets* by
 * deadline, and subtracts each bucket when its time has passed.
 *
 * A large collection is a *head* under its key, and *parts* under keys of their own, which the head names by a
 * *generation* number. The parts of a deleted collection are removed only later, and must not count meanwhile. So the
 * walk first sums the parts of each generation, and then counts each head with the generation that it names. Trimmed
 * elements stop counting as soon as a *trash part* lists them for deletion (rule Z9).
 *
 * What lies in a damaged block does not count, and is not evicted: applying that deletion would stop the node.
 */
#include <stdlib.h>

#include "common/elog.h"
#include "ipc/nodestate.h"
#include "limit_internal.h"
#include "port/clock.h"
#include "storage/databases.h"
#include "types/collection.h"
#include "storage/prefetch.h"

#define BUCKET_MS_LEAST 100
/* The buckets of deadlines reach this many times as far ahead as a scan takes. */
#define WALK_SHARE 100
#define WALK_MS 5
#define RENEW_KEYS 1024

typedef struct Changed {
	/* The entry's key, which must be the first field (common/key_table.h). */
	Slice key;
	int64_t growth;
	/* The generation that the key's head names in both snapshots. See carry_new_key(). */
	uint64_t kept;
	bool trash_gone; /* True for a trash part that has been deleted. */
} Changed;

typedef struct Generation {
	/* The generation's key prefix, which must be the first field (common/key_table.h). */
	Slice prefix;
	uint64_t bytes;
	int64_t trash_parts;
} Generation;

void
meter_free(Meter *m)
{
	buf_free(&m->next);
	buf_free(&m->hand.next);
	key_table_free(&m->changed);
	key_table_free(&m->generations);
	key_table_free(&m->sample.keys);
	key_table_free(&m->victims.keys);
	free(m->expiring);
	*m = (Meter){ .limit = m->limit, .scope = m->scope };
}

Status
meter_restart(Meter *m, uint64_t now_ms)
{
	uint64_t took_ms = m->took_ms, began_ms = m->phase != METER_DONE ? m->began_ms : 0;
	char name[SIZE_LIMIT_NAME_MAX];

	elog(LOG_LEVEL_DEBUG, "the size limit %s is measured %s", size_limit_name(m->limit, name),
		 m->paused_ms != 0 ? "after a pause" : "anew");
	atomic_fetch_add(&limit_counters(m->limit)->scans, 1);
	meter_free(m);
	m->fresh = true;
	m->generations.entry_size = sizeof(Generation);
	m->phase = parts_keyspace_is_used() ? METER_PARTS : METER_HEADS;
	m->began_ms = began_ms != 0 ? began_ms : clock_mono_ms();
	m->took_ms = clock_mono_ms() - m->began_ms > took_ms ? clock_mono_ms() - m->began_ms : took_ms;
	m->bucket_ms = BUCKET_MS_LEAST + m->took_ms * WALK_SHARE / METER_BUCKETS;
	m->passed = now_ms / m->bucket_ms;
	m->horizon = m->passed + METER_BUCKETS;
	m->expiring = calloc(METER_BUCKETS, sizeof *m->expiring);
	return m->expiring != NULL ? ST_OK : status_fail(ST_OUT_OF_MEMORY, "no memory to measure a size limit");
}

Status
meter_pass_time(Meter *m, uint64_t now_ms)
{
	uint64_t now = now_ms / m->bucket_ms;

	if (now >= m->horizon && m->keys_beyond > 0)
		return meter_restart(m, now_ms);
	while (m->passed < now && ++m->passed < m->horizon) {
		Amount *gone = &m->expiring[m->passed % METER_BUCKETS];

		m->sum.bytes -= gone->bytes;
		m->sum.keys -= gone->keys;
		*gone = (Amount){ 0 };
	}
	m->passed = now;
	if (m->keys_beyond == 0)
		m->horizon = now + METER_BUCKETS;
	return ST_OK;
}

bool
meter_owns(const MeterView *v, Slice key, bool writes)
{
	RangeState state;

	if (v->owned == NULL || !is_database_space(key.data[0]))
		return true;
	state = range_of_key(v->owned, key)->state;
	return state == RANGE_OWNED || (state == RANGE_LEAVING && !writes);
}

/* ---- counting */

Status
meter_size_of(Meter *m, MeterView *v, Entry *e, uint64_t *bytes)
{
	const Generation *g;
	uint64_t generation;

	KV_TRY(limit_size_of_entry(m->limit, e, bytes));
	if (!e->typed || m->generations.n == 0)
		return ST_OK;
	KV_TRY(limit_generation_of(e, &generation));
	if (generation == 0)
		return ST_OK;
	KV_TRY(part_key_prefix(e->key, generation, &v->scratch));
	g = key_table_find(&m->generations, slice_buf(&v->scratch));
	*bytes += g != NULL ? g->bytes : 0;
	return ST_OK;
}

/*
 * Adds an entry to the meter if `sign` is 1, or subtracts it if `sign` is -1. An entry stops counting at the end of the
 * bucket that has its deadline, so never while it lives.
 */
static Status
count_entry(Meter *m, MeterView *v, Entry *e, int sign)
{
	uint64_t bucket = e->expire_ms / m->bucket_ms + 1, keys = (uint64_t) sign, bytes;

	KV_TRY(meter_size_of(m, v, e, &bytes));
	m->sum.bytes += bytes * keys;
	m->sum.keys += keys;
	if (e->expire_ms != 0 && bucket < m->horizon) {
		m->expiring[bucket % METER_BUCKETS].bytes += bytes * keys;
		m->expiring[bucket % METER_BUCKETS].keys += keys;
	} else if (e->expire_ms != 0) {
		m->keys_beyond += keys;
	}
	return ST_OK;
}

static Status
add_entry(Meter *m, MeterView *v, Entry *e)
{
	if (m->limit->kind == LIMIT_CACHE)
		KV_TRY(sample_record(&m->sample, e->key, e));
	if (entry_lease(e) == 0 && evict_finds_nothing(m))
		m->hand.idle_rounds = 0;
	return count_entry(m, v, e, 1);
}

/* What a part adds to its generation. */
typedef struct PartChange {
	int64_t bytes;
	int trash_parts;
} PartChange;

static Status
count_part(Meter *m, Slice prefix, PartChange change)
{
	Generation *g;

	if (change.bytes == 0 && change.trash_parts == 0)
		return ST_OK;
	g = key_table_entry(&m->generations, prefix);
	if (g == NULL)
		return ST_OUT_OF_MEMORY;
	g->bytes += (uint64_t) change.bytes;
	g->trash_parts += change.trash_parts;
	if (g->bytes == 0 && g->trash_parts == 0)
		key_table_remove(&m->generations, g);
	return ST_OK;
}

/* Returns true if the part may be a trimmed element. Most generations have no trash, and need no search for it. */
static bool
may_be_trash(const Meter *m, const PartKey *part)
{
	const Generation *g = part->kind == PART_ELEMENT ? key_table_find(&m->generations, part->prefix) : NULL;

	return g != NULL && g->trash_parts > 0;
}

static Status
add_part(Meter *m, MeterView *v, Entry *e)
{
	uint64_t bytes;
	PartKey part;

	if (!part_key_parse(e->key, &part))
		return ST_OK;
	KV_TRY(limit_size_of_part(m->limit, e, &bytes));
	if (may_be_trash(m, &part))
		KV_TRY(trash_load(&v->trash_now, &v->now, part.prefix));
	return count_part(
		m, part.prefix,
		(PartChange){ trash_has(&v->trash_now, e->key) ? 0 : (int64_t) bytes, part.kind == PART_TRASH });
}

/* ---- changes */

static bool
has_passed(const Meter *m, MeterPhase phase, Slice key)
{
	return m->phase > phase || (m->phase == phase && slice_cmp(key, slice_buf(&m->next)) < 0);
}

static Status
look_up(Snapshot *s, Slice key, Entry *e)
{
	Status st = kvstore_peek(s, key, e);

	e->key = key;
	return st == ST_CORRUPT ? ST_NOT_FOUND : st;
}

/* Looks up a key in the meter's samples. Returns BUSY if they cannot tell, so that the caller has to read the store. */
static Status
recall(const Meter *m, Slice key, uint64_t now_ms, Entry *e)
{
	if (m->limit->kind != LIMIT_CACHE || atomic_load(&nodestate()->damaged) != 0)
		return ST_BUSY;
	if (m->victims.keys.n > 0 && sample_recall(&m->victims, key, now_ms, e) == ST_OK)
		return ST_OK;
	return sample_recall(&m->sample, key, now_ms, e);
}

Status
meter_look_up(Meter *m, Snapshot *s, Slice key, Entry *e)
{
	Status st = recall(m, key, s->log_time, e);

	return st == ST_BUSY ? look_up(s, key, e) : st;
}

static Status
subtract_key(Meter *m, MeterView *v, Slice key)
{
	Entry e;
	Status st = has_passed(m, METER_HEADS, key) ? meter_look_up(m, &v->before, key, &e) : ST_NOT_FOUND;

	if (st == ST_OK)
		return count_entry(m, v, &e, -1);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
add_key(Meter *m, MeterView *v, Slice key)
{
	Entry e;
	Status st = has_passed(m, METER_HEADS, key) ? look_up(&v->now, key, &e) : ST_NOT_FOUND;

	if (st == ST_OK)
		return add_entry(m, v, &e);
	return st == ST_NOT_FOUND ? sample_record(&m->sample, key, NULL) : st;
}

static Status
part_size_at(const Meter *m, Snapshot *s, Slice part, uint64_t *bytes)
{
	Entry e;
	Status st = look_up(s, part, &e);

	*bytes = 0;
	if (st == ST_OK)
		return limit_size_of_part(m->limit, &e, bytes);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Finds how a changed trash part changes the size. A new one takes its elements out, as far as they lie below `below`.
 * A deleted one gives back the elements that are left, which happens in a dead generation. Returns BUSY if they are too
 * many.
 */
static Status
find_trash_change(const Meter *m, MeterView *v, Slice key, Slice prefix, Slice below, PartChange *out)
{
	TrashRun run = { 0 };
	Status before = trash_read(&v->before, key, &run), now = trash_read(&v->now, key, &run), st;
	PartSum sum = { m->limit, now == ST_OK ? &v->before : &v->now, .below = below };

	KV_TRY(before == ST_NOT_FOUND || before == ST_CORRUPT ? ST_OK : before);
	KV_TRY(now == ST_NOT_FOUND || now == ST_CORRUPT ? ST_OK : now);
	out->trash_parts = (now == ST_OK) - (before == ST_OK);
	st = out->trash_parts != 0 ? part_sum_add_run(&sum, prefix, run) : ST_OK;
	out->bytes = -out->trash_parts * (int64_t) sum.bytes;
	part_sum_free(&sum);
	return st;
}

/*
 * Finds how a changed part changes the size. An element that is trimmed in either snapshot counts with its trash part
 * instead.
 */
static Status
find_part_change(const Meter *m, MeterView *v, Slice key, Slice prefix, bool seeks_trash, PartChange *out)
{
	uint64_t before, now;

	if (seeks_trash) {
		KV_TRY(trash_load(&v->trash_before, &v->before, prefix));
		KV_TRY(trash_load(&v->trash_now, &v->now, prefix));
		if (trash_has(&v->trash_before, key) || trash_has(&v->trash_now, key))
			return ST_OK;
	}
	KV_TRY(part_size_at(m, &v->before, key, &before));
	KV_TRY(part_size_at(m, &v->now, key, &now));
	out->bytes = (int64_t) now - (int64_t) before;
	return ST_OK;
}

static Status
change_part(Meter *m, MeterView *v, Slice key)
{
	PartChange change = { 0 };
	PartKey part;

	if (!has_passed(m, METER_PARTS, key) || !part_key_parse(key, &part) || part.kind == PART_TRASH)
		return ST_OK;
	KV_TRY(find_part_change(m, v, key, part.prefix, may_be_trash(m, &part), &change));
	return count_part(m, part.prefix, change);
}

/*
 * Counts the changed trash parts. A deleted one stays in the count of its generation until forget_trash(), because
 * change_part() asks for it.
 */
static Status
change_trash(Meter *m, MeterView *v)
{
	Slice below = m->phase == METER_PARTS ? slice_buf(&m->next) : slice_of(NULL, 0);

	for (size_t i = 0; i < m->changed.n; i++) {
		Changed *c = key_table_at(&m->changed, i);
		PartChange change = { 0 };
		PartKey part;

		if (!is_parts_keyspace(c->key.data[0]) || !part_key_parse(c->key, &part) || part.kind != PART_TRASH ||
			!has_passed(m, METER_PARTS, c->key))
			continue;
		KV_TRY(find_trash_change(m, v, c->key, part.prefix, below, &change));
		c->trash_gone = change.trash_parts < 0;
		KV_TRY(count_part(m, part.prefix, (PartChange){ change.bytes, change.trash_parts > 0 }));
		kvstore_renew_read(&v->now);
	}
	return ST_OK;
}

static Status
forget_trash(Meter *m, const Changed *c)
{
	PartKey part;

	return c->trash_gone && part_key_parse(c->key, &part) ? count_part(m, part.prefix, (PartChange){ 0, -1 })
														  : ST_OK;
}

Status
meter_record_change(Meter *m, Slice key)
{
	m->changed.entry_size = sizeof(Changed);
	return key_table_entry(&m->changed, key) != NULL ? ST_OK : ST_OUT_OF_MEMORY;
}

/* Starts the disk reads for the changed keys from the i-th on. */
static void
prefetch_changed(const Meter *m, Lsn at, size_t i, bool parts)
{
	Prefetch p = { 0 };

	for (bool room = true; room && i < m->changed.n; i++) {
		Slice key = ((const Changed *) key_table_at(&m->changed, i))->key;

		if (is_parts_keyspace(key.data[0]) == parts &&
			(m->source == SIZE_CARRIED || has_passed(m, parts ? METER_PARTS : METER_HEADS, key)))
			room = prefetch_add(&p, key, false);
	}
	kvstore_prefetch(&p, at);
}

static Status
each_changed(Meter *m, MeterView *v, bool parts, Status (*visit)(Meter *m, MeterView *v, Slice key))
{
	for (size_t i = 0; i < m->changed.n; i++) {
		Changed *c = key_table_at(&m->changed, i);
		uint64_t before = m->sum.bytes;

		if (prefetch_is_due())
			prefetch_changed(m, visit == add_key ? v->now.at : v->before.at, i, parts);
		if (is_parts_keyspace(c->key.data[0]) == parts)
			KV_TRY(visit(m, v, c->key));
		c->growth += (int64_t) (m->sum.bytes - before);
		if (i % RENEW_KEYS == RENEW_KEYS - 1)
			kvstore_renew_read(&v->now);
	}
	return ST_OK;
}

/* ---- an estimated size that follows the changes during a scan */

/*
 * Adds a key to the estimated size, or subtracts it if `sign` is -1. It counts with its parts once the scan has summed
 * the generations.
 */
static Status
carry_entry(Meter *m, MeterView *v, Slice key, int sign, uint64_t *generation)
{
	Entry e;
	Status st = look_up(sign < 0 ? &v->before : &v->now, key, &e);
	uint64_t bytes;

	*generation = 0;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	KV_TRY(limit_size_of_entry(m->limit, &e, &bytes));
	KV_TRY(m->phase == METER_PARTS ? limit_generation_of(&e, generation) : meter_size_of(m, v, &e, &bytes));
	m->carried += sign * (int64_t) bytes;
	return ST_OK;
}

static Status
carry_generation(Meter *m, MeterView *v, Slice key, int sign, uint64_t generation)
{
	PartSum sum = { m->limit, .snapshot = sign < 0 ? &v->before : &v->now };
	Status st = part_sum_add_generation(&sum, key, generation);

	m->carried += sign * (int64_t) sum.bytes;
	part_sum_free(&sum);
	return st;
}

static Status
carry_old_key(Meter *m, MeterView *v, Slice key)
{
	Changed *c = key_table_find(&m->changed, key);

	return carry_entry(m, v, key, -1, &c->kept);
}

/*
 * Adds a key's new entry to the estimated size. Until the scan has summed the generations, a generation that comes or
 * goes is read here. Returns BUSY if it is too large.
 */
static Status
carry_new_key(Meter *m, MeterView *v, Slice key)
{
	Changed *c = key_table_find(&m->changed, key);
	uint64_t before = c->kept, now;

	KV_TRY(carry_entry(m, v, key, 1, &now));
	if (now == before)
		return ST_OK;
	c->kept = 0;
	KV_TRY(carry_generation(m, v, key, -1, before));
	return carry_generation(m, v, key, 1, now);
}

/*
 * Counts a changed part in the estimated size, if its generation stays. This is needed only until the scan has summed
 * the generations.
 */
static Status
carry_part(Meter *m, MeterView *v, Slice key)
{
	PartChange change = { 0 };
	const Changed *head;
	PartKey part;

	if (!part_key_parse(key, &part))
		return ST_OK;
	KV_TRY(part_head_key(key, &v->head));
	head = key_table_find(&m->changed, slice_buf(&v->head));
	if (head == NULL || head->kept != part.generation)
		return ST_OK;
	if (part.kind == PART_TRASH)
		KV_TRY(find_trash_change(m, v, key, part.prefix, slice_of(NULL, 0), &change));
	else
		KV_TRY(find_part_change(m, v, key, part.prefix, part.kind == PART_ELEMENT, &change));
	m->carried += change.bytes;
	return ST_OK;
}

/* ---- all changes of a step */

/*
 * Counts all changes of a step. A head counts with its parts, so the parts are updated between subtracting the old head
 * and adding the new one. Returns BUSY if a new scan has to find the size.
 */
static Status
count_changes(Meter *m, MeterView *v)
{
	bool carries = m->source == SIZE_CARRIED;

	if (carries)
		KV_TRY(each_changed(m, v, false, carry_old_key));
	KV_TRY(each_changed(m, v, false, subtract_key));
	KV_TRY(change_trash(m, v));
	KV_TRY(each_changed(m, v, true, change_part));
	KV_TRY(each_changed(m, v, false, add_key));
	if (carries)
		KV_TRY(each_changed(m, v, false, carry_new_key));
	return carries && m->phase == METER_PARTS ? each_changed(m, v, true, carry_part) : ST_OK;
}

Status
meter_take_changes(Meter *m, MeterView *v)
{
	Status st = count_changes(m, v);

	if (st != ST_OK)
		return st == ST_BUSY ? meter_restart(m, v->now.log_time) : st;
	for (size_t i = 0; i < m->changed.n; i++) {
		const Changed *c = key_table_at(&m->changed, i);

		m->added += c->growth > 0 ? (uint64_t) c->growth : 0;
		KV_TRY(forget_trash(m, c));
	}
	key_table_free(&m->changed);
	key_table_free(&m->victims.keys);
	return ST_OK;
}

Status
meter_expect_eviction(Meter *m, const Entry *e)
{
	return m->sample.halvings > 0 ? sample_record(&m->victims, e->key, e) : ST_OK;
}

/* ---- walks */

typedef struct Walk {
	Meter *meter;
	MeterView *view;
	bool parts;
	MeterVisit visit;
	void *arg;
	Buf key, start, end;
} Walk;

/* Sets `out` to the bound that w->key stands for, among the keys or among the parts. */
static Status
bound_of(const Walk *w, Buf *out)
{
	return w->parts ? parts_bound(slice_buf(&w->key), out) : buf_set(out, slice_buf(&w->key));
}

/*
 * Sets w->start to the limit's prefix in this hash slot. Where keys are hashed, each slot has its own range for the
 * prefix. A limit of all databases reaches from the first keyspace to the last, and the last slot stands for its end.
 */
static Status
find_start(Walk *w, uint32_t slot)
{
	const SizeLimit *l = w->meter->limit;
	uint8_t edge = slot == SHARD_SLOTS - 1 && !shard_is_hashed() ? KEYSPACE_LAST : KEYSPACE_USER;
	const uint8_t before[] = { size_limit_spans_databases(l) ? edge : l->space, (uint8_t) (slot >> 8),
							   (uint8_t) slot };

	KV_TRY(buf_set(&w->key, slice_of(before, limit_key_before())));
	KV_TRY(buf_append_slice(&w->key, size_limit_prefix(l)));
	return bound_of(w, &w->start);
}

static Status
find_bounds(Walk *w)
{
	bool unbounded;

	KV_TRY(find_start(w, SHARD_SLOTS - 1));
	KV_TRY(slice_prefix_end(slice_buf(&w->key), &w->end, &unbounded));
	KV_TRY(buf_set(&w->key, slice_buf(&w->end)));
	KV_TRY(bound_of(w, &w->end));
	return find_start(w, 0);
}

static Status
take_entry(Walk *w, Scan *scan, Entry *e)
{
	const SizeLimit *own = w->meter->limit, *l;
	size_t before = limit_key_before();
	Slice head, given;

	KV_TRY(limit_of_key(w->view->table, e->key, &w->view->head, &head, &l));
	if (l == own)
		return meter_owns(w->view, head, false) ? w->visit(w->arg, e) : ST_OK;
	if (!shard_is_hashed() || head.len <= before || is_parts_keyspace(head.data[0]))
		return ST_OK;
	given = slice_of(head.data + before, head.len - before);
	if (slice_has_prefix(given, size_limit_prefix(own)))
		return ST_OK;
	KV_TRY(find_start(w, (uint32_t) (head.data[1] << 8 | head.data[2]) +
							 (slice_cmp(given, size_limit_prefix(own)) > 0 ? 1U : 0U)));
	if (slice_cmp(slice_buf(&w->start), slice_buf(&w->end)) >= 0)
		return ST_NOT_FOUND;
	return kvstore_scan_seek(scan, slice_buf(&w->start));
}

/* Scans from *next on, and advances *next. Returns NOT_FOUND if the scan has reached its end. */
static Status
walk_on(Walk *w, Buf *next)
{
	Scan *scan;
	Entry e;
	Status st;

	KV_TRY(find_bounds(w));
	KV_TRY(scan_open_readable(&w->view->now, slice_buf(next->len > 0 ? next : &w->start), slice_buf(&w->end),
							  false, &scan));
	scan_bound(scan, SCAN_KEYS_MAX, WALK_MS);
	do {
		st = kvstore_scan_next(scan, &e);
		if (st == ST_OK)
			st = take_entry(w, scan, &e);
	} while (st == ST_OK);
	if (st == ST_BUSY)
		st = buf_set_next(next, kvstore_scan_last(scan));
	kvstore_scan_close(scan);
	return st;
}

static Status
walk(Walk *w, Buf *next, bool *ended)
{
	Status st = walk_on(w, next);

	buf_free(&w->key);
	buf_free(&w->start);
	buf_free(&w->end);
	*ended = st == ST_NOT_FOUND;
	if (*ended)
		buf_clear(next);
	return *ended ? ST_OK : st;
}

/* A MeterVisit that adds a scanned key or part to the meter. Returns BUSY when a paced scan has used up its credit. */
static Status
count_stored(void *arg, Entry *e)
{
	const Walk *w = arg;

	w->meter->credit -= (int64_t) (e->key.len + e->value.len);
	w->meter->walked += limit_size_of(e->key, e->value.len);
	KV_TRY(w->parts ? add_part(w->meter, w->view, e) : add_entry(w->meter, w->view, e));
	return meter_may_walk(w->meter) ? ST_OK : ST_BUSY;
}

Status
meter_walk(Meter *m, MeterView *v)
{
	bool parts = m->phase == METER_PARTS, ended;
	Walk w = { m, v, parts, count_stored, .arg = &w };

	KV_TRY(walk(&w, &m->next, &ended));
	if (ended)
		m->phase = parts ? METER_HEADS : METER_DONE;
	if (m->phase == METER_DONE) {
		m->took_ms = clock_mono_ms() - m->began_ms;
		m->source = SIZE_MEASURED;
		m->paced_ms = 0;
	}
	m->hand.idle_rounds = 0; /* The search for victims has not seen these keys. */
	return ST_OK;
}

Status
meter_each_key(Meter *m, MeterView *v, Buf *next, MeterVisit visit, void *arg, bool *ended)
{
	return walk(&(Walk){ m, v, false, visit, .arg = arg }, next, ended);
}
