/*
 * op_shard.c - checks that the keys of a read or a write belong to this shard, by the table of its ranges.
 *
 * Ranges move between shards while requests run. So a read uses the table as of its snapshot: a process that was
 * delayed must not answer from a range that has been given away, or is only half copied. A write uses the newest
 * table, and the log refuses a write that was checked against an older one (the *fence*, op_write.c).
 */
#include "backend/seen_bounds.h"
#include "backend/shards.h"
#include "common/kv_assert.h"
#include "op_wait.h"
#include "ops_internal.h"
#include "common/process_local.h"
#include "ipc/move_progress.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "storage/databases.h"
#include "storage/kvstore.h"
#include "storage/range.h"
#include "storage/shard.h"
#include "storage/part_keys.h"

/* A read waits this long for a range that is about to arrive from another shard. */
#define ARRIVAL_MS 500
/* A handover that began longer ago is not waited for: the other shard may be unreachable, and still have the range. */
#define SWITCH_MS 1000
/* The interval of polls for a new ownership table. A leaving range makes writes wait some tens of milliseconds. */
#define TABLE_NAP_US 1000

static WrongShard wrong;
static Cut wrong_start, wrong_end;

const WrongShard *
op_wrong_shard(void)
{
	return &wrong;
}

Slice
op_shard_addresses(uint16_t shard)
{
	const ShardInfo *to = shard_map_shard(shards_map(), shard);

	return to != NULL ? to->addresses : slice_of(NULL, 0);
}

Status
shard_founded(void)
{
	return shard_number() != SHARD_AWAITED ? shards_await_others()
										   : status_fail(ST_STARTING, "this shard is being founded");
}

/* Looks up the owner of a sort key in this node's copy of the shard map, when the ownership table does not name it. */
static void
ask_map(const Ownership *o, Slice sort_key)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(shards_map(), &n);

	if (n == 0)
		return;
	r += shard_map_find(shards_map(), slice_of(NULL, 0), sort_key);
	if (r->shard == o->self)
		return;
	wrong.shard = r->shard;
	wrong.move = r->move;
}

static void
record_wrong_shard(const Ownership *o, uint32_t at, Slice sort_key)
{
	const OwnedRange *r = &o->range[at];

	wrong = (WrongShard){ .move = r->move, .shard = r->other };
	wrong.is_salvaged = range_is_salvaged(o, r);
	/*
	 * The range has not arrived yet. Name an earlier move, so that a client that is sent back follows again when this
	 * move sends it here.
	 */
	if (r->state == RANGE_COMING)
		wrong.move--;
	if (shard_is_hashed() && sort_key.len >= SHARD_SORT_KEY_PREFIX)
		wrong.slot = (uint16_t) (sort_key.data[0] << 8 | sort_key.data[1]) % SHARD_SLOTS;
	if (wrong.shard == 0)
		ask_map(o, sort_key);
	wrong_start = r->start;
	wrong_end = at + 1 < o->n ? r[1].start : (Cut){ 0 };
}

Status
op_wrong_range(Buf *out)
{
	Cut start = wrong_start, end = wrong_end;

	/* Clients correct only their map of database 0. */
	if (cut_database(&end) != 0)
		end.len = 0;
	if (cut_database(&start) != 0 || !seen_bounds_shrink(&start, &end))
		return ST_OK;
	KV_TRY(buf_append(out, "", 1));
	KV_TRY(buf_append(out, &start.len, 1));
	KV_TRY(buf_append(out, start.bytes, start.len));
	KV_TRY(buf_append(out, &end.len, 1));
	return buf_append(out, end.bytes, end.len);
}

static Status
refuse_as_salvaged(void)
{
	return status_fail(ST_STARTING,
					   "this shard went back in time, and is getting a range back from the other "
					   "shards. If that lasts, kvctl doctor says which of them is missing");
}

Status
shard_check_whole(void)
{
	uint64_t number;
	const Ownership *o = shards_move() ? shard_table(&number) : NULL;

	return o != NULL && ownership_has_salvaged(o) ? refuse_as_salvaged() : ST_OK;
}

static Status
wrong_shard(void)
{
	if (wrong.is_salvaged)
		return refuse_as_salvaged();
	if (wrong.shard == 0)
		return status_fail(ST_WRONG_SHARD, "another shard has this key");
	return status_fail(ST_WRONG_SHARD, "shard %u has this key", (unsigned) wrong.shard);
}

Status
shard_refuse_range(const Cut *start, const Cut *end, uint16_t shard, uint64_t move)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	KV_DEBUG_ASSERT(o != NULL);
	wrong = (WrongShard){ .move = move, .shard = shard };
	wrong.is_salvaged = range_is_salvaged(o, &o->range[ownership_at(o, start)]);
	if (shard_is_hashed() && start->len >= SHARD_SORT_KEY_PREFIX)
		wrong.slot = (uint16_t) (start->bytes[0] << 8 | start->bytes[1]);
	if (shard == 0)
		ask_map(o, slice_of(start->bytes, start->len));
	wrong_start = *start;
	wrong_end = *end;
	return wrong_shard();
}

/* The move that brings the range for which the request waits, or 0 if it waits for a range that is leaving. */
static CLIENT_STATE uint64_t awaited;

bool
shard_arrives(uint64_t move)
{
	MoveProgress p;

	move_progress(&p);
	return p.move == move && p.phase == MOVE_SWITCHES &&
		   clock_mono_ns() < p.phase_ns + UINT64_C(1000000) * SWITCH_MS;
}

/* The last range with keys before `end`, an internal key that may be the end of a keyspace. */
static uint32_t
range_before(const Ownership *o, Slice end)
{
	Cut sort_key = cut_of_internal(end);
	uint32_t i = ownership_at(o, &sort_key);

	return i > 0 && end.len <= 1 + CUT_MAX && slice_eq(cut_slice(&o->range[i].start), cut_slice(&sort_key))
			   ? i - 1
			   : i;
}

/* Checks which shard owns the ranges that the internal keys [first, end) touch. Without `end`, only `first` counts. */
static OwnershipVerdict
check_ownership(const Ownership *o, Slice first, Slice end, bool write)
{
	Cut sort_key = cut_of_internal(first);
	uint32_t from = ownership_at(o, &sort_key), to = end.len > 0 ? range_before(o, end) : from, at;
	OwnershipVerdict v = ownership_verdict(o, from, to > from ? to : from, write, &at);

	awaited = 0;
	if (v != OWNERSHIP_ELSEWHERE)
		return v;
	record_wrong_shard(o, at, cut_slice(&sort_key));
	if (o->range[at].state != RANGE_COMING || !shard_arrives(o->range[at].move))
		return v;
	awaited = o->range[at].move;
	return OWNERSHIP_WAIT;
}

/*
 * Does the ownership table cover this key? If the shards divide only database 0, keys that an older release has left in
 * other databases are served where they are.
 */
static bool
is_in_ownership_table(Slice key)
{
	return key.data[0] == KEYSPACE_USER || (is_database_space(key.data[0]) && shards_take_databases());
}

/* Has a range that this shard lacked in the table `then` arrived since? */
static bool
has_come(const Ownership *then, Slice first, Slice end)
{
	uint64_t number;
	const Ownership *now = shard_table(&number);

	return now != then && check_ownership(now, first, end, false) == OWNERSHIP_HERE;
}

static Status
check_read_access(Client *c, const Ownership *o, Slice first, Slice end)
{
	if (o == NULL || !is_in_ownership_table(first))
		return ST_OK;
	switch (check_ownership(o, first, end, false)) {
	case OWNERSHIP_WAIT:
		my_client->op_wait.move = awaited;
		break;
	case OWNERSHIP_ELSEWHERE:
		if (!has_come(o, first, end))
			return wrong_shard();
		break;
	case OWNERSHIP_HERE:
		return ST_OK;
	}
	/* This makes op_read_again() repeat the read. */
	c->snapshot.time_behind = true;
	return wrong_shard();
}

Status
op_shard_read(Client *c, Slice first, Slice end)
{
	const Ownership *o;

	KV_TRY(shard_founded());
	if (c->snapshot.past)
		return past_check_shard(c, first, end);
	KV_TRY(shard_table_at(&c->snapshot, &o));
	return check_read_access(c, o, first, end);
}

bool
shard_has(const Ownership *o, Slice first, Slice end)
{
	return !is_in_ownership_table(first) || check_ownership(o, first, end, false) == OWNERSHIP_HERE;
}

Status
shard_has_now(Client *c, Slice first, Slice end)
{
	uint64_t number;

	return check_read_access(c, shard_table(&number), first, end);
}

Status
op_await_range(Client *c)
{
	uint64_t number = shard_number(), until = clock_mono_ns() + UINT64_C(1000000) * ARRIVAL_MS;
	Status st = ST_OK;

	op_end_read(c);
	while (my_client->op_wait.move != 0 && shard_arrives(my_client->op_wait.move) &&
		   shard_number() == number && clock_mono_ns() < until) {
		if (c->pooled) {
			st = op_pause(c, ARRIVAL_MS);
			break;
		}
		procslot_sleep(procslot_prepare_sleep(), TABLE_NAP_US);
	}
	my_client->op_wait.move = 0;
	return st == ST_TIMEOUT ? ST_OK : st;
}

static void
record_read(Slice key, Status found)
{
	if (!key_accesses_are_tracked || (found != ST_OK && found != ST_NOT_FOUND))
		return;
	if (follower_serves(&my_client->follower))
		size_limits_report_read(key, found == ST_OK);
	else
		size_limits_record_read(key, found == ST_OK ? LIMIT_HIT : LIMIT_MISS);
}

static Status
look_up_checked(Client *c, Slice key, Status (*look_up)(Snapshot *s, Slice key, Entry *out), Entry *e)
{
	Status st = op_check_read(c, key);

	if (st == ST_OK) {
		st = look_up(&c->snapshot, key, e);
		if (st != ST_NEEDS_BACKEND)
			hot_keys_read(key);
		record_read(key, st);
	}
	if (audit_keys_on())
		audit_key_read(key, st);
	if (st == ST_OK)
		e->version = shard_version(e->version);
	return st;
}

Status
op_get_checked(Client *c, Slice key, Entry *e)
{
	return look_up_checked(c, key, kvstore_get, e);
}

Status
op_peek_internal(Client *c, Slice key, Entry *e)
{
	return look_up_checked(c, key, kvstore_peek, e);
}

int
op_get_many_checked(Client *c, const Slice *keys, int n, Entry *e, Status *found)
{
	n = kvstore_get_many(&c->snapshot, keys, n, e, found);
	for (int i = 0; i < n; i++) {
		Status st;

		if (status_is_interruption(found[i]))
			return i + 1;
		st = op_check_read(c, keys[i]);
		if (st == ST_OK)
			hot_keys_read(keys[i]);
		if (st != ST_OK)
			found[i] = st;
		else if (found[i] == ST_OK)
			e[i].version = shard_version(e[i].version);
		record_read(keys[i], found[i]);
		/* Keys with another status are read again one by one, and audited then. */
		if (audit_keys_on() && (found[i] == ST_OK || found[i] == ST_NOT_FOUND))
			audit_key_read(keys[i], found[i]);
	}
	return n;
}

/* Sets *out to the start of range `i` as an internal key, or to the nearer edge of the keyspace if it lies outside. */
static Status
range_start_key(const Ownership *o, uint32_t i, uint8_t space, Buf *out)
{
	uint8_t room[1 + CUT_MAX];
	Slice key = i < o->n ? shard_cut_key(&o->range[i].start, false, room) : range_space_end(space);

	if (key.data[0] != space)
		key = key.data[0] < space ? slice_of(&space, 1) : range_space_end(space);
	return buf_set(out, key);
}

static bool
is_read(const Ownership *o, uint32_t i)
{
	uint32_t at;

	return ownership_verdict(o, i, i, false, &at) != OWNERSHIP_ELSEWHERE;
}

Status
op_next_own(Client *c, uint8_t space, uint32_t *i, Buf *first, Buf *last, bool *found)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	return op_next_own_at(&c->snapshot, space, i, first, last, found);
}

Status
op_next_own_at(Snapshot *s, uint8_t space, uint32_t *i, Buf *first, Buf *last, bool *found)
{
	const Ownership *o;
	uint32_t end;

	KV_TRY(shard_founded());
	KV_TRY(shard_table_at(s, &o));
	if (o == NULL || !is_in_ownership_table(slice_of(&space, 1))) {
		*found = *i == 0;
		*i = 1;
		KV_TRY(buf_set(first, slice_of(&space, 1)));
		return buf_set(last, range_space_end(space));
	}
	if (*i == 0)
		*i = (uint32_t) (range_of_key(o, slice_of(&space, 1)) - o->range);
	end = range_before(o, range_space_end(space)) + 1;
	while (*i < end && !is_read(o, *i))
		++*i;
	*found = *i < end;
	if (!*found)
		return ST_OK;
	KV_TRY(range_start_key(o, *i, space, first));
	while (*i < end && is_read(o, *i))
		++*i;
	return range_start_key(o, *i, space, last);
}

Status
shard_pass(Client *c, Slice key, bool reverse, Buf *next, bool *passes)
{
	const Ownership *o;
	uint32_t i;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	*passes = true;
	KV_TRY(shard_table_at(&c->snapshot, &o));
	if (o == NULL || !is_in_ownership_table(key))
		return ST_OK;
	i = (uint32_t) (range_of_key(o, key) - o->range);
	*passes = is_read(o, i);
	if (range_is_salvaged(o, &o->range[i]))
		return refuse_as_salvaged();
	return *passes ? ST_OK : range_start_key(o, reverse ? i : i + 1, key.data[0], next);
}

/*
 * Refuses to store a key in a database that the shards do not divide. A connection may have selected its database
 * before the second shard was added.
 */
static Status
check_database(const Op *op)
{
	if (op->key.data[0] == KEYSPACE_SYSTEM || op->kind == OP_DELETE || op->kind == OP_DELETE_RANGE ||
		op->kind == OP_CHECK)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "with several shards, keys can be stored only in database 0");
}

static Status
check_key_op(WriteRun *run, WriteRequest *w, const Op *op)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	KV_TRY(shard_founded());
	if (o == NULL)
		return ST_OK;
	if (!is_in_ownership_table(op->key))
		return check_database(op);
	switch (check_ownership(o, op->key, op->kind == OP_DELETE_RANGE ? op->value : slice_of(NULL, 0), true)) {
	case OWNERSHIP_ELSEWHERE:
		w->elsewhere = true;
		break;
	case OWNERSHIP_WAIT:
		run->singly = true;
		w->here = true;
		break;
	case OWNERSHIP_HERE:
		w->here = true;
		break;
	}
	return ST_OK;
}

/* A part is not checked itself: it is written together with its head, or with the lease of a staged collection. */
Status
shard_check_op(WriteRun *run, WriteRequest *w, const Op *op)
{
	Buf head = { 0 };
	PartKey part;
	Status st;

	KV_DEBUG_ASSERT(shard_number() != 0);
	if (!is_parts_keyspace(op->key.data[0]))
		return check_key_op(run, w, op);
	if (op->key.data[op->key.len - 1] != PART_LEASE || !part_key_parse(op->key, &part) ||
		part.kind != PART_LEASE)
		return ST_OK;
	st = part_head_key(op->key, &head);
	if (st == ST_OK)
		st = check_key_op(run, w, &(Op){ .kind = op->kind, .key = slice_buf(&head) });
	buf_free(&head);
	return st;
}

Status
shard_check_request(const WriteRequest *w)
{
	if (!w->elsewhere)
		return ST_OK;
	return shard_refusal(w->here ? ST_CROSS_SHARD : ST_WRONG_SHARD);
}

Status
shard_refusal(Status verdict)
{
	if (verdict == ST_WRONG_SHARD)
		return wrong_shard();
	if (shard_is_hashed())
		return status_fail(verdict, "its keys are in different slots: give them the same {tag}");
	return status_fail(verdict,
					   "its keys are on several shards: an atomic operation must stay within one shard");
}

Status
shard_was_wrong(void)
{
	wrong = (WrongShard){ 0 };
	wrong_start = wrong_end = (Cut){ 0 };
	return status_fail(ST_WRONG_SHARD,
					   "another shard had the key when this write first arrived, so it was refused for good; "
					   "send it as a new write");
}

static Status
check_keys_access(const Slice *keys, size_t n, size_t step, int database, bool skips_empty)
{
	const Slice *first = NULL;
	uint64_t number;
	const Ownership *o = shard_table(&number);
	WriteRequest all = { 0 };
	bool by_slot = shard_is_hashed() && (database == 0 || !shards_grew_from_plain());

	KV_TRY(shard_founded());
	for (size_t i = 0; o != NULL && i < n; i += step) {
		Cut sort_key = shards_sort_key(keys[i], database);
		uint32_t at, wrong_at;
		bool here;

		if (seen_key_is_hidden(keys[i]) || (skips_empty && keys[i].len == 0))
			continue;
		first = first != NULL ? first : &keys[i];
		at = ownership_at(o, &sort_key);
		here = ownership_verdict(o, at, at, false, &wrong_at) == OWNERSHIP_HERE;
		/* Refuse even if this shard has both slots, because the next move may separate them. */
		if (first != &keys[i] && by_slot && shard_slot(keys[i]) != shard_slot(*first))
			return op_refuse_apart(*first, keys[i], database);
		if (!here) {
			record_wrong_shard(o, at, cut_slice(&sort_key));
			my_client->op_wait.move = o->range[at].state == RANGE_COMING ? o->range[at].move : 0;
		}
		all.here |= here;
		all.elsewhere |= !here;
		if (all.here && all.elsewhere)
			return op_refuse_apart(seen_first_key(keys, n, step), keys[i], database);
	}
	return shard_check_request(&all);
}

Status
op_check_keys(const Slice *keys, size_t n, size_t step, int database)
{
	return check_keys_access(keys, n, step, database, false);
}

Status
op_check_nonempty_keys(const Slice *keys, size_t n, size_t step, int database)
{
	return check_keys_access(keys, n, step, database, true);
}

bool
op_has_databases(void)
{
	return shards_take_databases() || shards_have_database_keys();
}

Status
op_space_of(uint64_t database, uint8_t *space)
{
	if (database > 0 && (database > KEYSPACE_LAST - KEYSPACE_USER || !op_has_databases()))
		return status_fail(ST_BAD_REQUEST, "there is no database %llu", (unsigned long long) database);
	*space = (uint8_t) (KEYSPACE_USER + database);
	return ST_OK;
}

void
shard_unfreeze(uint32_t generation)
{
	(void) !kvstore_shard_unfreeze(generation, my_client->pooled ? 0 : SHARD_FREEZE_MS);
}

Status
shard_wait(uint32_t generation, uint64_t number, uint64_t deadline_ns)
{
	while (shard_number() == number && (awaited == 0 || shard_arrives(awaited))) {
		if (awaited == 0)
			shard_unfreeze(generation);
		if (clock_mono_ns() >= deadline_ns)
			return status_fail(ST_TIMEOUT, "the key is moving to another shard, which takes too long");
		if (my_client->pooled)
			return op_pause(my_client, INT32_MAX);
		procslot_sleep(procslot_prepare_sleep(), TABLE_NAP_US);
	}
	return ST_OK;
}

Status
op_await_switch(Slice key, int database)
{
	uint64_t number, until = op_deadline(my_client, ARRIVAL_MS);
	const Ownership *o = seen_key_is_hidden(key) ? NULL : shard_table(&number);
	Cut sort_key = shards_sort_key(key, database);
	Status st = ST_OK;

	awaited = 0;
	while (o != NULL && o->range[ownership_at(o, &sort_key)].state == RANGE_LEAVING &&
		   (st = shard_wait(wal_generation(), number, until)) == ST_OK)
		o = shard_table(&number);
	return status_if_interruption(st);
}
