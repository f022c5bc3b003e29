/*
 * limit_keeper.c - keeps the size limits: follows the log, publishes the sizes, and evicts. The reaper, on a leader.
 *
 * It keeps nothing that the store does not have, so it may be killed at any time.
 */
#include "common/hash.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "ipc/epoch.h"
#include "limit_internal.h"
#include "port/clock.h"
#include "recent_log.h"
#include "storage/message.h"

#define WRITE_TIMEOUT_MS 2000
/* While the log grows, it is read so often. */
#define FOLLOW_US 20000
/* If the keys that have changed in one step take more memory, the limits of further ones are measured anew. */
#define CHANGED_BYTES_MAX ((size_t) 128 << 20)
/* A range deletion with more keys has the limits that it may concern measured anew. */
#define RANGE_KEYS_MAX 65536
#define RENEW_KEYS 1024
/* A cache that is too large is brought this part below its limit, so that evictions share records. */
#define SPARE_PART 128
#define REFILL_WALKS 8
#define VICTIMS_MAX 4096
#define VICTIM_BYTES_MAX ((size_t) 1 << 20)
/* The sketch is halved after so many reads for each cached key, within these bounds. */
#define READS_PER_KEY 32
#define READS_LEAST 65536
#define READS_MOST (2 * SKETCH_BYTES)
/* A writer that has not asked for room for so long has gone. */
#define WANTED_MS 500

typedef struct Changed {
	Slice key; /* comes first: common/key_table.h */
	Meter *meter;
} Changed;

typedef struct Keeper {
	uint64_t stamp; /* limit_stamp() of the table and the meters; 0: there are none */
	SizeLimits table;
	Meter meter[SIZE_LIMITS_MAX];  /* in the order of the table */
	bool in_vain[SIZE_LIMITS_MAX]; /* the walk for victims has found none since its beginning */
	Lsn at;                        /* the meters are as of here */
	uint64_t time;
	uint64_t ranges; /* a hash of those that the shard serves */
	/* Of one step */
	MeterView view;
	uint64_t admitted[SIZE_LIMITS_MAX];
	KeyTable changed;
	uint64_t restarted; /* as for restart_meters() */
	Status failure;     /* while the log was read */
	Buf drawn, body;
	FieldRemoval record; /* in `body` */
	bool busy;           /* the next step is due at once */
} Keeper;

static PROCESS_LOCAL Keeper keeper;

static void
forget_all(Keeper *k)
{
	if (k->stamp == 0)
		return;
	for (int i = 0; i < k->table.n; i++)
		meter_free(&k->meter[i]);
	key_table_free(&k->changed);
	epoch_keep(UINT64_MAX);
	k->stamp = k->at = k->time = 0;
}

#define ALL_METERS UINT64_MAX

/* `which` has a bit for each, in the order of the table. */
static Status
restart_meters(Keeper *k, uint64_t which)
{
	char name[SIZE_LIMIT_NAME_MAX];

	for (int i = 0; i < k->table.n; i++) {
		if ((which >> i & 1) == 0)
			continue;
		k->meter[i].limit = &k->table.limit[i];
		elog(LOG_LEVEL_DEBUG, "the size limit %s is measured anew",
			 size_limit_name(&k->table.limit[i], name));
		KV_TRY(meter_restart(&k->meter[i], k->time));
	}
	k->restarted |= which;
	return ST_OK;
}

static bool
is_within(const SizeLimits *t, int i, const SizeLimit *outer)
{
	return i < t->n && t->limit[i].space == outer->space &&
		   slice_has_prefix(size_limit_prefix(&t->limit[i]), size_limit_prefix(outer));
}

/* Does each key that belongs to the i-th limit of `a` belong to the j-th of `b`, and the other way round? */
static bool
has_same_keys(const SizeLimits *a, int i, const SizeLimits *b, int j)
{
	const SizeLimit *l = &a->limit[i];

	for (;; i++, j++) { /* the limits within it follow it */
		bool in_a = is_within(a, i, l), in_b = is_within(b, j, l);

		if (!in_a || !in_b)
			return in_a == in_b;
		if (!slice_eq(size_limit_prefix(&a->limit[i]), size_limit_prefix(&b->limit[j])))
			return false;
	}
}

/* A limit keeps its meter if the change leaves it the same keys. */
static Status
change_table(Keeper *k, const SizeLimits *table)
{
	Meter kept[SIZE_LIMITS_MAX] = { 0 };
	uint64_t fresh = ALL_METERS;

	for (int i = 0; i < k->table.n && k->at != 0; i++) {
		const SizeLimit *old = &k->table.limit[i];
		int j = 0;

		while (j < table->n && table->limit[j].place != old->place)
			j++;
		if (j == table->n || table->limit[j].kind != old->kind || !has_same_keys(&k->table, i, table, j)) {
			meter_free(&k->meter[i]);
			continue;
		}
		kept[j] = k->meter[i];
		kept[j].limit = &k->table.limit[j];
		fresh &= ~(UINT64_C(1) << j);
	}
	memcpy(k->meter, kept, sizeof kept);
	memset(k->in_vain, 0, sizeof k->in_vain);
	k->table = *table;
	return k->at != 0 ? restart_meters(k, fresh) : ST_OK;
}

/* ---- shards */

static bool
is_served(const OwnedRange *r)
{
	return r->state == RANGE_OWNED || r->state == RANGE_LEAVING;
}

static uint64_t
hash_of_ranges(const Ownership *o)
{
	uint64_t hash = o != NULL;

	for (uint32_t i = 0; o != NULL && i < o->n; i++)
		if (is_served(&o->range[i]) != (i > 0 && is_served(&o->range[i - 1])))
			hash = hash64(o->range[i].start.bytes, o->range[i].start.len, hash + 1);
	return hash;
}

static uint32_t
first_slot(const Ownership *o, uint32_t i)
{
	const Cut *c = &o->range[i < o->n ? i : 0].start;

	if (i == o->n)
		return SHARD_SLOTS;
	return (c->len > 0 ? (uint32_t) c->bytes[0] << 8 : 0) | (c->len > 1 ? c->bytes[1] : 0);
}

/* Hashed keys spread evenly, so a shard gets as much of a limit as it has of the slots. */
uint64_t
limit_share_of(const SizeLimit *l, const Ownership *o)
{
	uint64_t slots = 0;

	if (o == NULL || !shard_is_hashed())
		return l->bytes;
	for (uint32_t i = 0; i < o->n; i++)
		slots += is_served(&o->range[i]) ? first_slot(o, i + 1) - first_slot(o, i) : 0;
	return l->bytes / SHARD_SLOTS * slots + l->bytes % SHARD_SLOTS * slots / SHARD_SLOTS;
}

/* ---- following the log */

static Status
add_changed(Keeper *k, Slice key, const SizeLimit *l)
{
	Changed *c = key_table_entry(&k->changed, key);

	if (c == NULL)
		return ST_OUT_OF_MEMORY;
	c->meter = &k->meter[l - k->table.limit];
	return ST_OK;
}

/* A part changes the size of its head, too. */
static Status
note_key(Keeper *k, Slice key)
{
	const SizeLimit *l;
	uint64_t bit;
	Slice head;

	KV_TRY(limit_of_key(&k->table, key, &k->view.head, &head, &l));
	bit = l != NULL ? UINT64_C(1) << (l - k->table.limit) : 0;
	if ((bit & ~k->restarted) == 0 || !meter_owns(&k->view, head, false))
		return ST_OK;
	if (key_table_bytes(&k->changed) > CHANGED_BYTES_MAX)
		return restart_meters(k, bit);
	KV_TRY(add_changed(k, head, l));
	return head.data != key.data ? add_changed(k, key, l) : ST_OK;
}

/* May [start, end) have keys of this limit? */
static Status
overlaps(Keeper *k, const SizeLimit *l, const Op *op, bool *out)
{
	Buf *bound = &k->view.head;
	Slice start;

	*out = op->key.data[0] % KEYSPACE_TWIN == l->space;
	if (!*out || shard_is_hashed())
		return ST_OK;
	KV_TRY(buf_set(bound, slice_of(&l->space, 1)));
	KV_TRY(buf_append_slice(bound, size_limit_prefix(l)));
	if (is_twin_space(op->key.data[0])) {
		KV_TRY(twin_bound(slice_buf(bound), &k->view.scratch));
		bound = &k->view.scratch;
	}
	start = slice_buf(bound);
	*out = slice_has_prefix(op->key, start) ||
		   (slice_cmp(op->key, start) < 0 && slice_cmp(start, op->value) < 0);
	return ST_OK;
}

/* The keys that it has deleted were there before, or the log names them. BUSY: they are too many. */
static Status
note_keys_of_range(Keeper *k, const Op *op)
{
	Scan *scan;
	Entry e;
	Status st;

	KV_TRY(kvstore_scan_open(&k->view.before, op->key, op->value, false, false, false, &scan));
	kvstore_scan_keys_only(scan);
	scan_bound(scan, RANGE_KEYS_MAX, SCAN_MS_MAX);
	do {
		st = kvstore_scan_next(scan, &e);
		if (st == ST_OK)
			st = note_key(k, e.key);
	} while (st == ST_OK);
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* How all keys in the range begin. */
static Slice
shared_start(const Op *op)
{
	Slice start = op->key, end = op->value;
	size_t n = 0;

	while (n < start.len && n < end.len && start.data[n] == end.data[n])
		n++;
	if (n < start.len && n + 1 == end.len && start.data[n] + 1 == end.data[n])
		n++;
	return slice_of(start.data, n);
}

/*
 * Clears the bits of the limits that cannot have a key of the range, because of how all its keys begin: a longer limit
 * has them all, or they lie in one slot and have another prefix.
 */
static Status
narrow_meters(Keeper *k, const Op *op, uint64_t *which)
{
	Slice start = shared_start(op);
	size_t before = limit_key_before();
	const SizeLimit *around;
	bool whole = false;

	if (start.len > 0 && is_twin_space(start.data[0])) {
		KV_TRY(twin_head_start(start, &k->view.head, &whole));
		start = slice_buf(&k->view.head);
	}
	if (start.len < before)
		return ST_OK;
	start = slice_of(start.data + before, start.len - before);
	around = size_limits_find(&k->table, op->key.data[0] % KEYSPACE_TWIN, start);
	for (int i = 0; i < k->table.n; i++) {
		const SizeLimit *l = &k->table.limit[i];

		if (l != around && (whole || !slice_has_prefix(size_limit_prefix(l), start)))
			*which &= ~(UINT64_C(1) << i);
	}
	return ST_OK;
}

static Status
note_range(Keeper *k, const Op *op)
{
	uint64_t which = 0;
	Status st;

	for (int i = 0; i < k->table.n; i++) {
		bool met;

		KV_TRY(overlaps(k, &k->table.limit[i], op, &met));
		which |= (uint64_t) met << i;
	}
	KV_TRY(narrow_meters(k, op, &which));
	which &= ~k->restarted;
	st = which != 0 ? note_keys_of_range(k, op) : ST_OK;
	return st == ST_BUSY ? restart_meters(k, which) : st;
}

/* RecentVisit */
static bool
note_op(void *arg, const Op *op)
{
	Keeper *k = arg;

	if (op->key.data[0] != KEYSPACE_SYSTEM && op->kind != OP_CHECK)
		k->failure = op->kind == OP_DELETE_RANGE ? note_range(k, op) : note_key(k, op->key);
	return k->failure == ST_OK;
}

static Status
each_changed(Keeper *k, bool parts, Status (*visit)(Meter *m, MeterView *v, Slice key))
{
	for (size_t i = 0; i < k->changed.n; i++) {
		const Changed *c = key_table_at(&k->changed, i);

		if (is_twin_space(c->key.data[0]) == parts)
			KV_TRY(visit(c->meter, &k->view, c->key));
		if (i % RENEW_KEYS == RENEW_KEYS - 1)
			kvstore_renew_read(&k->view.now);
	}
	return ST_OK;
}

/* Bring the meters from k->at to the snapshot. */
static Status
follow(Keeper *k)
{
	uint64_t ranges = hash_of_ranges(k->view.owned);
	bool same_ranges = ranges == k->ranges;

	k->ranges = ranges;
	k->restarted = 0;
	if (k->at == 0 || !same_ranges)
		return restart_meters(k, ALL_METERS);
	for (int i = 0; i < k->table.n; i++)
		KV_TRY(meter_pass_time(&k->meter[i], k->time));
	key_table_free(&k->changed);
	k->changed.entry_size = sizeof(Changed);
	k->failure = ST_OK;
	if (!recent_log_follow(k->at, k->view.now.at, note_op, k))
		return k->failure != ST_OK ? k->failure : restart_meters(k, ALL_METERS);
	KV_TRY(each_changed(k, false, meter_subtract_key));
	KV_TRY(each_changed(k, true, meter_change_part));
	return each_changed(k, false, meter_add_key);
}

/* ---- evicting */

/* *freed: what the key counts, or 0 if it cannot be evicted now. It leaves the victims when the log names it. */
static Status
add_eviction(Keeper *k, Meter *m, Slice key, uint64_t *freed)
{
	uint8_t version[8];
	Entry e;
	Status st = meter_look_up(m, &k->view.now, key, &e);

	*freed = 0;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? victims_note(&m->victims, key, NULL) : st;
	if (entry_lease(&e) != 0 || !meter_owns(&k->view, key, true))
		return victims_note(&m->victims, key, &e);
	put_u64(version, shard_version(e.version));
	KV_TRY(meter_size_of(m, &k->view, &e, freed));
	k->record.ops++;
	return op_encode(&k->body, &(Op){ .kind = OP_DELETE,
									  .condition = COND_VERSION,
									  .cause = CAUSE_EVICTED,
									  .key = key,
									  .expected = slice_of(version, sizeof version) });
}

/* The walks end once a whole one has found nothing. */
static Status
find_victims(Keeper *k, Meter *m)
{
	bool *in_vain = &k->in_vain[m - k->meter], wrapped = false;

	if (!m->victims.partial)
		return ST_OK;
	*in_vain = m->refill.len == 0 || *in_vain;
	for (int i = 0; i < REFILL_WALKS && !wrapped && victims_have_room(&m->victims); i++)
		KV_TRY(meter_refill(m, &k->view, &wrapped));
	*in_vain = *in_vain && m->victims.keys.n == 0;
	if (wrapped && *in_vain)
		m->victims.partial = false;
	return ST_OK;
}

/* One step takes at most an eighth of the keys, because their sizes may differ much. */
static Status
evict(Keeper *k, Meter *m, uint64_t excess)
{
	uint64_t wanted = excess / (m->sum.bytes / m->sum.keys + 1) + 1, most = m->victims.keys.n / 8 + 1;
	size_t known = m->victims.keys.n;
	uint32_t ops = k->record.ops;
	Reader r;

	most = most < VICTIMS_MAX ? most : VICTIMS_MAX;
	buf_clear(&k->drawn);
	KV_TRY(victims_draw(&m->victims, (size_t) (wanted < most ? wanted : most), k->time, &k->drawn));
	r = reader_of(k->drawn.data, k->drawn.len);
	while (reader_left(&r) > 0 && excess > 0 && k->body.len < VICTIM_BYTES_MAX) {
		Slice key = read_bytes(&r, read_u32(&r));
		uint64_t freed;

		KV_TRY(add_eviction(k, m, key, &freed));
		excess -= freed < excess ? freed : excess;
	}
	k->busy |= k->record.ops > ops || m->victims.keys.n < known || m->victims.partial;
	return ST_OK;
}

/* The size that a cache may keep, so that a large write finds room. */
static uint64_t
target_of(LimitFigures *f, uint64_t share)
{
	uint64_t wanted = atomic_load(&f->wanted);

	if (wanted != 0 && atomic_load(&f->wanted_ms) + WANTED_MS < clock_mono_ms()) {
		atomic_store(&f->wanted, 0);
		return share;
	}
	return wanted < share ? share - wanted : 0;
}

static Status
keep_limit(Keeper *k, Meter *m, uint64_t admitted)
{
	LimitFigures *f = limit_figures(m->limit);
	uint64_t share = limit_share_of(m->limit, k->view.owned), target = target_of(f, share);
	bool too_large;

	if (m->phase != METER_DONE)
		KV_TRY(meter_walk(m, &k->view));
	too_large = m->limit->kind == LIMIT_CACHE && m->sum.bytes > target && m->sum.keys > 0;
	atomic_store(&f->followed, admitted);
	atomic_store(&f->walk_ms, m->phase != METER_DONE ? m->began_ms : 0);
	if (m->phase != METER_DONE) {
		k->busy = true;
		return ST_OK;
	}
	atomic_store(&f->stuck, too_large && m->victims.keys.n == 0 && !m->victims.partial);
	if (atomic_load(&f->stamp) != k->stamp || share != atomic_load(&f->share) ||
		m->sum.bytes < atomic_load(&f->lowest))
		atomic_store(&f->lowest, m->sum.bytes);
	atomic_store(&f->share, share);
	atomic_store(&f->used, m->sum.bytes);
	atomic_store(&f->keys, m->sum.keys);
	atomic_store(&f->settled, admitted);
	atomic_store(&f->stamp, k->stamp);
	victims_note_writes(&m->victims, (WriteMark){ admitted, k->at }, share);
	if (!too_large || k->record.ops + VICTIMS_MAX > KV_BATCH_OPS_MAX)
		return ST_OK;
	KV_TRY(find_victims(k, m));
	return evict(k, m, m->sum.bytes - target + share / SPARE_PART);
}

/* Within a read, after the record was applied. A key that was written meanwhile has stayed. */
static Status
count_evictions(Keeper *k, Lsn version)
{
	for (Reader r = reader_of(k->body.data, k->body.len); reader_left(&r) > 0; version++) {
		const SizeLimit *l;
		Slice head;
		Status st;
		Op op;

		KV_TRY(op_decode(&r, &op));
		KV_TRY(limit_of_key(&k->table, op.key, &k->view.head, &head, &l));
		st = kvstore_took_effect(op.key, version);
		if (st == ST_NOT_FOUND)
			continue;
		KV_TRY(st);
		atomic_fetch_add(&limit_figures(l)->evicted, 1);
		atomic_fetch_add(&limit_shared->evicted, 1);
	}
	return ST_OK;
}

static Status
write_evictions(Keeper *k)
{
	const Submission s = { slice_buf(&k->body),  k->record.ops,
						   k->record.generation, { judged_word, k->record.judged },
						   SUBMIT_DELETES,       .timeout_ms = WRITE_TIMEOUT_MS };
	Snapshot unused;
	Lsn version;
	Status st;

	KV_TRY(kvstore_commit(&s, &version));
	kvstore_begin_read(&unused, 0);
	st = count_evictions(k, version);
	kvstore_end_read();
	return st;
}

/* ---- steps */

static void
age_sketch(const Keeper *k)
{
	uint64_t reads = READS_LEAST;

	for (int i = 0; i < k->table.n; i++)
		reads += k->table.limit[i].kind == LIMIT_CACHE ? k->meter[i].sum.keys * READS_PER_KEY : 0;
	if (atomic_load(&limit_shared->reads) < (reads < READS_MOST ? reads : READS_MOST))
		return;
	atomic_store(&limit_shared->reads, 0);
	sketch_halve();
}

/* Note what writers have admitted, and wait until their records are applied. */
static Status
await_writers(Keeper *k, uint32_t generation)
{
	RecordId tail = { .generation = generation, .term = wal_term() };
	bool open = false;

	for (int i = 0; i < k->table.n; i++) {
		LimitFigures *f = limit_figures(&k->table.limit[i]);

		k->admitted[i] = atomic_load(&f->admitted);
		open |= k->admitted[i] != atomic_load(&f->followed);
	}
	atomic_fetch_add(&limit_shared->looks, 1);
	tail.end = wal_reserved();
	return open ? kvstore_await(&tail, ACK_QUORUM, kvstore_deadline(WRITE_TIMEOUT_MS)) : ST_OK;
}

/* Within a read. Deadlines go by the leader's clock, because log time stands still while all writes are refused. */
static Status
measure(Keeper *k)
{
	MeterView *v = &k->view;
	uint64_t clock = kvstore_clock();

	k->time = clock > k->time ? clock : k->time;
	v->table = &k->table;
	v->now.log_time = k->time;
	v->before = (Snapshot){ .at = k->at, .log_time = k->time };
	KV_TRY(shard_table_at(&v->now, &v->owned));
	KV_TRY(follow(k));
	k->at = v->now.at;
	epoch_keep(k->at);
	for (int i = 0; i < k->table.n; i++)
		KV_TRY(keep_limit(k, &k->meter[i], k->admitted[i]));
	return ST_OK;
}

static Status
take_step(Keeper *k, uint32_t generation)
{
	const SizeLimits *table;
	Status st;

	if (generation != k->record.generation)
		forget_all(k);
	k->record.body = &k->body;
	KV_TRY(field_expiry_begin(generation, WRITE_TIMEOUT_MS, &k->record));
	table = size_limits(); /* after the number for the fence */
	if (limit_stamp(generation) != k->stamp) {
		k->stamp = limit_stamp(generation);
		KV_TRY(change_table(k, table));
	}
	KV_TRY(await_writers(k, generation));
	kvstore_begin_read(&k->view.now, 0);
	st = measure(k);
	kvstore_end_read();
	KV_TRY(st);
	age_sketch(k);
	st = k->record.ops > 0 ? write_evictions(k) : ST_OK;
	return st == ST_WRONG_SHARD ? ST_OK : st; /* the next step draws again */
}

Status
size_limits_step(uint64_t *nap_us)
{
	uint32_t generation = wal_generation();
	Keeper *k = &keeper;
	Lsn before = k->at;
	Status st;

	if (!size_limits_exist() || !wal_generation_open(generation) || kvstore_applied() < wal_gate_from()) {
		forget_all(k);
		return ST_OK;
	}
	k->busy = false;
	st = take_step(k, generation);
	if (st != ST_OK) {
		forget_all(k);
		if (st == ST_NOT_LEADER || st == ST_TIMEOUT || st == ST_OUTCOME_UNKNOWN)
			return ST_OK;
		return status_prefix(ST_BUSY,
							 "a size limit cannot be kept"); /* a damaged table does not stop the node */
	}
	if (k->busy)
		*nap_us = 0;
	else if (k->at != before && *nap_us > FOLLOW_US)
		*nap_us = FOLLOW_US;
	return ST_OK;
}
