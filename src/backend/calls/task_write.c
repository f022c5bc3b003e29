/*
 * task_write.c - batches the writes of concurrent requests of etcd's API into log records, and reports each outcome.
 *
 * One process serves all requests (*calls*) of a connection, and they must not wait for each other's commits. So the
 * atomic operations of each call, its *group*, gather in one buffer, the *run*. The run is *sealed* as one record,
 * inserted into the log, and *settled* when its outcome is known. Several records may be under way, in order.
 *
 * Some refusals hit a whole record. So a group gets its own record if it requires that a range of keys is unchanged. So
 * does each group while the disk is full, or deletions and leases would be refused together with the puts.
 */
#include <stdlib.h>

#include "backend/pending_run.h"
#include "backend/slow.h"
#include "calls_internal.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "ipc/logclock.h"
#include "port/clock.h"
#include "storage/size_limit.h"
#include "storage/history.h"

#define ROUNDS_BEFORE_BLOCKING 3
#define SLOW_RENEWAL_MS 500
/* While renewals are slow, a round for them begins at most this often. */
#define RENEWAL_ROUND_NS (50 * MS_NS)
/* A record is used again only if its buffer has at most this size. */
#define SPARE_BYTES ((size_t) 256 << 10)

typedef struct Record {
	PendingRun pending;
	bool inserted;
	/* Versions are kept from this log position on, to find the outcomes. It is 0 before the first try to insert it. */
	Lsn keeps;
	/* When the record was sealed, which means that it took no further writes. */
	uint64_t since_ns;
	bool renews;
	/* If the record renews leases, the log times just before and just after its insertion. */
	uint64_t from_ms, until_ms;
	struct Record *next;
} Record;

static CLIENT_STATE struct {
	Record *first, *last;
	/* The first record of the list that is not in the log yet, or NULL. */
	Record *uninserted;
	/* The record for the writes that are gathering. It is allocated in advance, so that sealing cannot fail. */
	Record *spare;
	/* The generation of the log's gate in which the gathering writes were checked. */
	uint32_t generation;
	/* One of the gathering writes renews a lease. */
	bool renews;
	const Task *blocker;
	/* A record that is not applied yet, but whose call already has its reply. Its `end` is 0 if there is none. */
	RecordId answered;
	/* The number of writes of call_write_last() that are under way. */
	uint32_t last_writes;
	/* The ticket of the round for slow renewals, or 0. It serves the records that were sealed before `round_ns`. */
	uint64_t round, round_ns;
} writes;

static const WriteOptions options = { .ack = ACK_QUORUM, .timeout_ms = CALL_PATIENCE_MS };

static void
free_record(Record *r)
{
	if (r != NULL)
		pending_free(&r->pending);
	free(r);
}

void
writes_forget(void)
{
	free_record(writes.spare);
	memset(&writes, 0, sizeof writes);
}

void
writes_stop_blocking(const Task *t)
{
	if (writes.blocker != t)
		return;
	pending_relent();
	writes.blocker = NULL;
	tasks_move(TASK_HELD, TASK_READY);
}

/* ---- gathering */

void
writes_seal(void)
{
	Record *r = writes.spare;

	if (loop.client->run.ops == 0)
		return;
	writes.spare = NULL;
	pending_take(loop.client, writes.generation, &r->pending);
	r->inserted = false;
	r->renews = writes.renews;
	writes.renews = false;
	r->keeps = 0;
	r->since_ns = loop.now_ns;
	r->next = NULL;
	*(writes.first == NULL ? &writes.first : &writes.last->next) = r;
	writes.last = r;
	if (writes.uninserted == NULL)
		writes.uninserted = r;
}

static Status
need_spare(void)
{
	if (writes.spare == NULL && (writes.spare = calloc(1, sizeof *writes.spare)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a write");
	return ST_OK;
}

static Status
begin_group(Call *call, uint32_t count, size_t bytes)
{
	uint32_t generation = wal_generation();

	if (count > OP_RECORD_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a call writes at most %d keys", KV_BATCH_OPS_MAX);
	if (generation != writes.generation || !op_write_fits(call->client, &options, count, bytes) ||
		kvstore_no_space() || (key_accesses_are_tracked && size_limits_are_tight()))
		writes_seal();
	writes.generation = generation;
	KV_TRY(need_spare());
	return op_write_begin(call->client, &options);
}

Status
call_write_begin(Call *call, uint32_t count, size_t bytes)
{
	Task *t = task_of(call);

	if (!replstate_may_lead())
		return ST_NOT_LEADER;
	/* The log from before the election may change permissions, so wait until it is applied. */
	if (kvstore_applied() < wal_gate_from()) {
		loop.held_for = lower_position(loop.held_for, wal_gate_from());
		return task_hold(t, TASK_HELD);
	}
	if (writes.blocker != NULL && writes.blocker != t)
		return task_hold(t, TASK_HELD);
	t->own_record = false;
	return begin_group(call, count, bytes);
}

/* Seals the complete requests of Client.run as a record, so that the one that is being added gets its own record. */
static Status
seal_all_but_last(Client *c)
{
	Buf group = { 0 };
	Status st = buf_set(&group, slice_of(c->run.body.data + c->run.whole, c->run.body.len - c->run.whole));
	Reader reader = reader_of(group.data, group.len);
	Op op;

	writes_seal();
	if (st == ST_OK)
		st = need_spare();
	if (st == ST_OK)
		st = op_write_begin(c, &options);
	while (st == ST_OK && reader_left(&reader) > 0 && (st = op_decode(&reader, &op)) == ST_OK)
		st = op_write_add(c, &op);
	buf_free(&group);
	return st;
}

static Status
end_group(Task *t, bool alone)
{
	Client *c = loop.client;

	KV_ASSERT(t->unary && c->run.body.len > c->run.whole);
	if (alone && c->run.ops > 0)
		KV_TRY(seal_all_but_last(c));
	KV_TRY(op_write_end(c, &options, (uintptr_t) t));
	if (alone)
		writes_seal();
	task_move(t, TASK_WRITING);
	return ST_OK;
}

Status
call_write_end(Call *call, RangeCheck *check)
{
	Task *t = task_of(call);
	bool checked = check != NULL && !range_check_is_empty(check);
	bool early =
		call->client->read.is_open && call->client->snapshot.time_behind && !t->moved_time && !t->has_written;
	/* A task that has read too early is started again by task_read_too_early(). */
	Status st = early ? ST_BUSY : end_group(t, checked);

	t->lease_action = 0;
	if (st == ST_OK && checked)
		writes.last->pending.check = *check;
	else if (check != NULL)
		range_check_free(check);
	if (check != NULL)
		*check = (RangeCheck){ 0 };
	return st == ST_OK ? ST_PARKED : st;
}

Status
call_change_lease(Call *call, LeaseAction action, uint64_t id, uint64_t ttl_ms)
{
	bool urgent = kvstore_no_space();

	op_end_read(call->client);
	KV_TRY(call_write_begin(call, 1, LEASE_KEY_SIZE + LEASE_VALUE_MAX));
	KV_TRY(history_require());
	KV_TRY(op_lease_add_change(call->client, action, id, ttl_ms));
	KV_TRY(end_group(task_of(call), urgent));
	if (urgent)
		writes.last->pending.urgent = true;
	if (action == LEASE_RENEW)
		*(urgent ? &writes.last->renews : &writes.renews) = true;
	task_of(call)->lease_action = action;
	call->lease = (LeaseRenewal){ .id = id };
	return ST_PARKED;
}

static Status
fail_in_part(void)
{
	return status_fail(ST_OUTCOME_UNKNOWN,
					   "the call is done only in part, or its last write has no outcome yet");
}

Status
call_write_record(Call *call, Slice body, uint32_t count)
{
	Task *t = task_of(call);
	Status st;

	op_end_read(call->client);
	writes_seal();
	st = call_write_begin(call, count, body.len);
	if (st != ST_OK)
		return st == ST_NOT_LEADER && t->has_written ? fail_in_part() : st;
	KV_TRY(pending_add_record(call->client, body, count, (uintptr_t) t));
	writes_seal();
	writes.last->pending.urgent = true;
	t->lease_action = 0;
	t->own_record = true;
	task_move(t, TASK_WRITING);
	return ST_PARKED;
}

static void
log_complaint(const char *complaint)
{
	elog(LOG_LEVEL_LOG, "%s: %s", complaint, status_detail());
}

static Status
add_last_write(Task *t, const Identity *who, Op *op)
{
	if (who != NULL && (t->who = malloc(sizeof *who)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a write");
	if (who != NULL)
		*t->who = *who;
	KV_TRY(begin_group(&t->call, 1, op->key.len + op->value.len));
	KV_TRY(op_write_add(loop.client, op));
	return end_group(t, false);
}

/* The write gets a task of its own, which is finished and closed from the start. */
void
call_write_last(Call *call, Op *op, const char *complaint)
{
	Task *t = task_new(&(CallStart){ .method = call->method }, true);

	if (t == NULL) {
		elog(LOG_LEVEL_LOG, "%s: out of memory", complaint);
		return;
	}
	t->finished = t->closed = true;
	t->complaint = complaint;
	if (add_last_write(t, task_of(call)->who, op) == ST_OK) {
		writes.last_writes++;
		return;
	}
	log_complaint(complaint);
	task_free(t);
}

Status
call_await_last_writes(Call *call)
{
	return writes.last_writes > 0 ? task_hold(task_of(call), TASK_HELD) : ST_OK;
}

/* ---- outcomes */

static void
after_conflict(Record *r, size_t i, Task *t)
{
	task_reset(t);
	if (t->patience_ns == 0)
		t->patience_ns = loop.now_ns + PATIENCE_NS;
	if (loop.now_ns >= t->patience_ns) {
		task_fail(t, status_fail(ST_TIMEOUT, "other writers changed the keys again and again"));
		return;
	}
	if (++t->call.rounds >= ROUNDS_BEFORE_BLOCKING && writes.blocker == NULL &&
		pending_block_other_writes(&r->pending, i)) {
		writes.blocker = t;
		/* The writes that are under way have to be applied first. */
		t->needs_position = wal_reserved();
	}
	task_move(t, TASK_READY);
}

static void
go_on(Record *r, size_t i, Task *t, const WriteOutcome *outcome)
{
	Status st = outcome->status;

	if (st == ST_OK) {
		t->has_written = true;
		t->call.written = outcome->version;
		t->keeps = r->keeps;
		task_step(t);
	} else if (t->own_record && st == ST_WRONG_SHARD) {
		(void) task_hold(t, TASK_HELD);
	} else if (t->own_record && t->has_written) {
		task_fail(t, fail_in_part());
	} else if (st == ST_CONDITION_FAILED || st == ST_NOT_FOUND || st == ST_WRONG_SHARD) {
		after_conflict(r, i, t);
	} else if (st == ST_NOT_LEADER) {
		task_needs_leader(t);
	} else {
		task_fail(t, st);
	}
}

static void
settle_request(Record *r, size_t i, Status st, const char *detail)
{
	Task *t = (Task *) (uintptr_t) pending_tag(&r->pending, i);
	Client *c = loop.client;
	WriteOutcome outcome = { .status = st };

	task_take_identity(t);
	begin_own_read(c, 0);
	if (st != ST_OK)
		(void) status_fail(st, "%s", detail);
	/* A write that was not inserted for one of these reasons is tried again, and audited then. */
	if (r->inserted || (st != ST_CONDITION_FAILED && st != ST_WRONG_SHARD && st != ST_NOT_LEADER))
		pending_outcome(&r->pending, i, st, &outcome);
	/* The audit log needs the outcome of a lease operation, even if the call has finished. */
	if (outcome.status == ST_OK && t->lease_action != 0)
		outcome.status = op_lease_outcome(c, t->lease_action, outcome.version, &t->call.lease);
	writes.last_writes -= t->complaint != NULL;
	if (t->complaint != NULL && outcome.status != ST_OK)
		log_complaint(t->complaint);
	task_move(t, TASK_READY);
	if (t->finished)
		task_retire(t);
	else
		go_on(r, i, t, &outcome);
	op_end_read(c);
	if (t->closed)
		task_free(t);
}

/*
 * Removes the record from the list, and gives its tasks their outcomes. `previous` is the record before it, or NULL.
 * The steps of those tasks may seal further records meanwhile.
 */
static void
settle_record(Record *r, Record *previous, Status st)
{
	char detail[STATUS_DETAIL_MAX];

	memcpy(detail, status_detail(), strlen(status_detail()) + 1);
	*(previous == NULL ? &writes.first : &previous->next) = r->next;
	if (writes.last == r)
		writes.last = previous;
	if (writes.uninserted == r)
		writes.uninserted = r->next;
	for (size_t i = 0; i < pending_requests(&r->pending); i++)
		settle_request(r, i, st, detail);
	if (writes.spare == NULL && r->pending.run.body.cap <= SPARE_BYTES)
		writes.spare = r;
	else
		free_record(r);
}

static bool
is_overdue(const Record *r)
{
	return loop.now_ns >= r->since_ns + PATIENCE_NS;
}

static bool
is_settled(const Record *r, bool give_up, Status *st)
{
	if (r->inserted && pending_settled(&r->pending, r->since_ns, st))
		return true;
	/* A single node waits for its disk, however long that takes. So does a record that is committed. */
	if (!give_up && (!r->inserted || wal_alone() || !is_overdue(r) || wal_commit() >= r->pending.record.end))
		return false;
	*st = status_fail(r->inserted ? ST_OUTCOME_UNKNOWN : ST_TIMEOUT, "no majority has the write in time");
	return true;
}

/* ---- renewals of leases that are answered while they still wait for the disk (rule E6) */

static Task *
renewal_at(const Record *r, size_t i)
{
	Task *t = (Task *) (uintptr_t) pending_tag(&r->pending, i);

	return t->lease_action == LEASE_RENEW ? t : NULL;
}

/*
 * Returns the milliseconds for which the lease is sure to last at record `r` because of an earlier renewal that was
 * answered before its commit. That holds wherever the log may be cut. Returns 0 without such a renewal.
 */
static uint64_t
left_by_earlier(const Record *r, uint64_t id, uint64_t ttl_ms)
{
	uint64_t left = 0;

	for (const Record *e = writes.first; e != r; e = e->next)
		for (size_t i = 0; e->renews && i < pending_requests(&e->pending); i++) {
			const Task *t = renewal_at(e, i);
			uint64_t gap = r->until_ms - e->from_ms;

			if (t != NULL && t->call.lease.id == id && t->call.lease.ttl_ms > 0 && gap < ttl_ms)
				left = t->call.lease.ttl_ms < ttl_ms - gap ? t->call.lease.ttl_ms : ttl_ms - gap;
		}
	return left;
}

/*
 * Answers a renewal that has waited long for its commit, because a client gives its lease up without an answer within
 * the TTL. The reply says how long the lease lasts even if the record is lost: a lease does not age between the last
 * record that survives and the next term.
 */
static void
answer_renewal(const Record *r, Task *t, uint64_t waited_ms)
{
	Client *c = loop.client;
	uint64_t earlier, left;
	LeaseInfo lease;
	Status st;

	task_take_identity(t);
	begin_own_read(c, 0);
	st = op_lease_own_at(c, t->call.lease.id, r->until_ms, &lease);
	op_end_read(c);
	/* Do nothing here: the outcome of the record will tell what became of the lease. */
	if (st != ST_OK || waited_ms >= lease.ttl_ms)
		return;
	earlier = left_by_earlier(r, lease.id, lease.ttl_ms);
	left = earlier > lease.left_ms ? earlier : lease.left_ms;
	left = left < lease.ttl_ms - waited_ms ? left : lease.ttl_ms - waited_ms;
	if (left < LEASE_TTL_MIN_MS || (earlier == 0 && (waited_ms < SLOW_RENEWAL_MS || waited_ms < left / 3)))
		return;
	t->call.lease = (LeaseRenewal){ lease.id, ST_OK, left };
	t->call.written = r->pending.record.start;
	st = t->call.method->step(&t->call);
	task_count_bytes(t);
	if (st == ST_OK)
		task_finish(t, (CallResult){ CALL_OK, "", "", false });
	else
		task_fail(t, st);
}

/*
 * Returns true if a round has just confirmed this node's leadership in `generation`. Each round counts once, because a
 * renewal that is answered later needs newer evidence.
 */
static bool
has_just_confirmed(uint32_t generation)
{
	Lsn index;

	if (writes.round == 0 && loop.now_ns >= writes.round_ns + RENEWAL_ROUND_NS) {
		writes.round = replstate_read_ask();
		writes.round_ns = loop.now_ns;
	}
	if (writes.round == 0 || (replstate_read_poll(writes.round, generation, &index) == ST_OK && index == 0))
		return false;
	writes.round = 0;
	return index != 0 && kvstore_applied() >= index;
}

static bool
awaits_renewal(const Record *r)
{
	for (size_t i = 0; r->renews && i < pending_requests(&r->pending); i++)
		if (renewal_at(r, i) != NULL && !renewal_at(r, i)->finished)
			return true;
	return false;
}

/*
 * Answers the renewals that wait for the disk. A round has to show first that no other term has begun, and that no
 * client knows of a revocation. It needs no disk, at any node.
 */
static void
answer_slow_renewals(void)
{
	uint32_t generation = wal_generation();
	const Record *r = writes.first;
	bool is_alone;

	while (r != writes.uninserted && !(awaits_renewal(r) && r->pending.record.generation == generation))
		r = r->next;
	if (r == writes.uninserted)
		return;
	is_alone = replstate_reads_at_once(generation);
	if (!is_alone && !has_just_confirmed(generation))
		return;
	for (; r != writes.uninserted && (is_alone || r->since_ns < writes.round_ns); r = r->next)
		for (size_t i = 0; r->renews && i < pending_requests(&r->pending); i++) {
			Task *t = renewal_at(r, i);

			if (t != NULL && !t->finished && r->pending.record.generation == generation)
				answer_renewal(r, t, logclock_now() - r->from_ms);
		}
}

void
writes_settle(bool give_up)
{
	Status st;

	while (writes.first != NULL && is_settled(writes.first, give_up, &st))
		settle_record(writes.first, NULL, st);
	if (writes.first != NULL && loop.now_ns >= writes.first->since_ns + SLOW_RENEWAL_MS * MS_NS)
		answer_slow_renewals();
	else
		writes.round = 0;
}

/* ---- inserting */

static Record *
record_before(const Record *r)
{
	Record *previous = NULL;

	for (Record *next = writes.first; next != r; next = next->next)
		previous = next;
	return previous;
}

/*
 * Tries to insert the record into the log, and on success sets *newest to it. A record that is refused is settled with
 * the error. Returns false if the insertion has to be tried again later.
 */
static bool
insert_record(Record *r, Record **newest)
{
	Status st;

	if (r->keeps == 0)
		r->keeps = kvstore_applied();
	keep_versions(r->keeps);
	r->from_ms = r->renews ? logclock_now() : 0;
	r->pending.waited_ms = (uint32_t) ((loop.now_ns - r->since_ns) / MS_NS);
	st = pending_insert(&r->pending);
	r->until_ms = r->renews ? logclock_now() : 0;
	if (st == ST_BUSY && !is_overdue(r))
		return false;
	if (pending_tag(&r->pending, pending_requests(&r->pending) - 1) == (uintptr_t) writes.blocker)
		writes_stop_blocking(writes.blocker);
	if (st != ST_OK) {
		settle_record(r, record_before(r), st == ST_BUSY ? ST_TIMEOUT : st);
		return true;
	}
	r->inserted = true;
	writes.uninserted = r->next;
	*newest = r;
	return true;
}

/*
 * Makes the reply to the record's only call before the commit, so that the WAL writer can send it. Among many clients
 * that write one at a time, that saves two context switches each. Returns false if it is not possible.
 */
static bool
answer_ahead(Record *r)
{
	Task *t = (Task *) (uintptr_t) pending_tag(&r->pending, 0);

	if (!t->call.reply_is_known || t->finished || t->call.gateway || loop.for_follower ||
		!pending_may_delegate(loop.client, &r->pending))
		return false;
	writes.answered = r->pending.record;
	t->answered_ahead = true;
	settle_record(r, NULL, ST_OK);
	return true;
}

void
writes_insert(void)
{
	Record *newest = NULL;

	writes_seal();
	while (writes.uninserted != NULL && insert_record(writes.uninserted, &newest))
		;
	if (newest == NULL)
		return;
	/* Leave the sync to another process, because it must not hold up other tasks or a renewal. */
	if (loop.tasks > 1 || newest->renews) {
		kvstore_leave(&newest->pending.record);
	} else if (!answer_ahead(newest)) {
		kvstore_help(&newest->pending.record);
		writes_settle(false);
	}
}

Status
writes_guard_output(Status made)
{
	RecordId record = writes.answered;

	if (record.end == 0)
		return made;
	writes.answered.end = 0;
	KV_TRY(pending_delegate(loop.client, &record, made == ST_OK && loop.tasks == 0 && !forward_is_busy()));
	if (!slow_answers_left)
		slow_answers_sent();
	return made;
}

bool
writes_await(WaitSleep *how)
{
	const Record *r = writes.first;
	uint64_t look_ns = loop.now_ns + RETRY_NS;

	if (loop.client->run.ops > 0)
		how->deadline_ns = 0;
	if (r == NULL)
		return loop.client->run.ops > 0;
	if (r->inserted)
		how->position = lower_position(how->position, r->pending.record.end);
	if (writes.uninserted != NULL)
		look_ns = loop.now_ns + RETRY_NS / 5;
	else if (wal_generation() == r->pending.record.generation)
		/* This wake-up only serves to notice the record's timeout. */
		look_ns = loop.now_ns + 10 * RETRY_NS;
	how->deadline_ns = look_ns < how->deadline_ns ? look_ns : how->deadline_ns;
	return true;
}

Lsn
writes_keep(void)
{
	return writes.first != NULL ? writes.first->keeps : 0;
}
