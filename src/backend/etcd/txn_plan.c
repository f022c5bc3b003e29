/*
 * txn_plan.c - decides the path of a transaction at a snapshot, and writes it as one group (txn.h).
 *
 * A Txn of etcd's API has branches, but kvd's log has only *groups*: atomic lists of operations with conditions
 * (*guards*). So the compares are evaluated here, and only the writes of the chosen branches, the *path*, are logged.
 *
 * Another client may write between the snapshot and the commit. So the group gets guards that fail if a compare could
 * have another result by then, and in that case the request (*call*) starts again. The guards are kept weak, to avoid
 * needless retries. A plain Put has none, so concurrent puts of one key do not conflict.
 */
#include "backend/deletion.h"
#include "common/kv_assert.h"
#include "storage/kvstore.h"
#include "storage/range.h"
#include "txn.h"

/*
 * A range with at most DELETED_SINGLY_MAX keys is deleted key by key, as long as all such keys of the call stay within
 * CALL_SINGLY_MAX and CALL_SINGLY_BYTES.
 */
#define DELETED_SINGLY_MAX 1000
#define CALL_SINGLY_MAX 16384
#define CALL_SINGLY_BYTES (CALL_REQUEST_MAX / 4)
/* A compared value of more bytes than this is not logged as a condition. The key's version is used instead. */
#define EXPECTED_VALUE_MAX 256
/* The compare of a range checks whether it should pause after every this many entries. */
#define ENTRIES_PER_LOOK 64

/* An operation that will be logged. Its keys are in the client's form until it is added to the write. */
typedef struct Planned {
	Op op;
	/* The expected version or revision, for COND_VERSION and COND_CREATED. */
	uint64_t number;
} Planned;

typedef ARRAY_OF(Planned) PlannedArray;

typedef struct Plan {
	Call *call;
	TxnState *txn;
	PlannedArray writes, guards;
	ARRAY_OF(Keys) ranges; /* The ranges that were read, and must not change before the writes are logged. */
	/* The earliest expiry time of a key in `ranges`, or 0 if none expires. */
	uint64_t deadline_ms;
	/* How many entries of TxnState.verdicts this evaluation has used. */
	size_t verdicts_used;
	size_t bytes;
	/* The number of keys of ranges that are deleted one by one. singly_bytes is the size of their operations. */
	uint32_t singly;
	size_t singly_bytes;
	Arena memory;
} Plan;

static uint32_t
count_of(const PlannedArray *planned)
{
	return (uint32_t) (ARRAY_COUNT(*planned));
}

static Status
plan_op(Plan *p, PlannedArray *list, const Planned *planned)
{
	p->bytes += OP_HEADER_SIZE + planned->op.key.len + planned->op.value.len + planned->op.expected.len;
	return buf_append(&list->buf, planned, sizeof *planned);
}

static Status
copy_bytes(Plan *p, Slice bytes, Slice *out)
{
	uint8_t *copy = arena_alloc(&p->memory, bytes.len + 1);

	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a transaction");
	if (bytes.len > 0)
		memcpy(copy, bytes.data, bytes.len);
	*out = slice_of(copy, bytes.len);
	return ST_OK;
}

static void
keep_earliest_deadline(uint64_t *earliest_ms, uint64_t deadline_ms)
{
	if (deadline_ms != 0 && (*earliest_ms == 0 || deadline_ms < *earliest_ms))
		*earliest_ms = deadline_ms;
}

/* ---- compares */

typedef struct Verdict {
	bool found, holds;
	/* The compare has paused, so the result covers only the keys up to TxnState.compared. */
	bool partial;
	/* The earliest expiry time of the compared keys, or 0 if none expires. */
	uint64_t deadline_ms;
} Verdict;

typedef struct Comparison {
	Plan *plan;
	Compare asked;
	Verdict verdict;
	uint32_t entries;
	/* For the compare of a single key, the check that is logged with the writes. */
	Planned guard;
} Comparison;

static bool
has_result(int64_t result, int order)
{
	switch (result) {
	case COMPARE_EQUAL:
		return order == 0;
	case COMPARE_GREATER:
		return order > 0;
	case COMPARE_LESS:
		return order < 0;
	case COMPARE_NOT_EQUAL:
		return order != 0;
	default:
		return true;
	}
}

static int
order_of_numbers(const Compare *q, uint64_t actual)
{
	return ((int64_t) actual > q->number) - ((int64_t) actual < q->number);
}

static bool
holds_without_key(const Compare *q)
{
	return q->target != TARGET_VALUE && has_result(q->result, order_of_numbers(q, 0));
}

static int
order_of_entry(const Compare *q, const Entry *e)
{
	switch (q->target) {
	case TARGET_VERSION:
		return order_of_numbers(q, entry_counter(e));
	case TARGET_CREATE:
		return order_of_numbers(q, entry_created(e));
	case TARGET_MOD:
		return order_of_numbers(q, entry_revision(e));
	case TARGET_LEASE:
		return order_of_numbers(q, entry_lease(e));
	case TARGET_VALUE:
		return slice_cmp(e->value, q->value);
	default:
		return 0;
	}
}

/* Choose the weakest condition on the key under which the compare has the same outcome as with this entry. */
static void
choose_guard(const Compare *q, const Entry *e, int order, Planned *guard)
{
	guard->op.condition = COND_VERSION;
	guard->number = e->version;
	if (q->target == TARGET_VALUE && order == 0 && q->value.len <= EXPECTED_VALUE_MAX) {
		guard->op.condition = COND_VALUE;
		guard->op.expected = q->value;
	} else if (q->target >= TARGET_VERSION && q->target <= TARGET_MOD && q->number <= 0) {
		guard->op.condition = COND_PRESENT;
	} else if (q->target == TARGET_CREATE) {
		guard->op.condition = COND_CREATED;
		guard->number = entry_created(e);
	}
}

static Status
compare_entry(Client *c, void *arg, const Entry *e, bool *stop)
{
	Comparison *k = arg;
	Verdict *v = &k->verdict;
	int order;

	(void) c;
	if (e->typed && k->asked.target == TARGET_VALUE)
		return etcd_fail(k->plan->call, ETCD_COLLECTION);
	order = order_of_entry(&k->asked, e);
	v->found = true;
	v->holds = has_result(k->asked.result, order);
	keep_earliest_deadline(&v->deadline_ms, e->expire_ms);
	choose_guard(&k->asked, e, order, &k->guard);
	v->partial = v->holds && ++k->entries % ENTRIES_PER_LOOK == 0 && call_should_pause(k->plan->call);
	*stop = !v->holds || v->partial;
	return v->partial ? buf_set(&k->plan->txn->compared, op_sort_key(e->key)) : ST_OK;
}

/*
 * Evaluate a compare on a range, or reuse its result from before a pause. This suspends the call if the range is large.
 */
static Status
compare_range(Plan *p, Keys keys, Comparison *k)
{
	TxnState *t = p->txn;
	Verdict *kept;

	if (p->verdicts_used == ARRAY_COUNT(t->verdicts)) {
		KV_TRY(buf_append(&t->verdicts.buf, &(Verdict){ .partial = true }, sizeof *kept));
		buf_clear(&t->compared);
	}
	kept = t->verdicts.items + p->verdicts_used++;
	k->verdict = *kept;
	k->verdict.partial = false;
	if (kept->partial)
		KV_TRY(keys_walk_after(p->call->client, keys, k->asked.target == TARGET_VALUE, compare_entry, k,
							   &t->compared));
	*kept = k->verdict;
	keep_earliest_deadline(&p->deadline_ms, kept->deadline_ms);
	t->comparing = kept->partial;
	return t->comparing ? call_pause(p->call) : ST_OK;
}

/* Decode a Compare. An operand that was given for another target counts as zero or empty. */
static Status
decode_compare(Slice message, Compare *q)
{
	KV_TRY(pb_decode(&pb_compare, message, q));
	if ((uint64_t) q->target != (uint64_t) q->operand - COMPARE_FIRST_OPERAND) {
		q->number = 0;
		q->value = slice_of(NULL, 0);
	}
	return ST_OK;
}

/*
 * Set *holds to whether all compares of a Txn hold, and plan the checks that keep that result true. If one compare
 * fails, only its check is kept, because the outcome depends on it alone.
 */
static Status
evaluate_compares(Plan *p, PbList compares, bool *holds)
{
	size_t guards = p->guards.buf.len, ranges = p->ranges.buf.len;
	Slice message;

	*holds = true;
	while (*holds && pb_next(&compares, &message)) {
		Comparison k = { .plan = p, .guard.op = { .kind = OP_CHECK, .condition = COND_ABSENT } };
		Keys keys;

		KV_TRY(decode_compare(message, &k.asked));
		keys = (Keys){ k.asked.key, k.asked.range_end };
		if (keys_are_one(keys))
			KV_TRY(keys_walk(p->call->client, keys, k.asked.target == TARGET_VALUE, compare_entry, &k));
		else
			KV_TRY(compare_range(p, keys, &k));
		*holds = k.verdict.found ? k.verdict.holds : holds_without_key(&k.asked);
		if (!*holds) {
			p->guards.buf.len = guards;
			p->ranges.buf.len = ranges;
		}
		k.guard.op.key = keys.key;
		KV_TRY(keys_are_one(keys) ? plan_op(p, &p->guards, &k.guard)
								  : buf_append(&p->ranges.buf, &keys, sizeof keys));
	}
	return ST_OK;
}

/* ---- puts and deletions */

/*
 * Fail a put that wants to keep the value or lease of a missing key. In a lone Put, etcd reports a missing lease first.
 */
static Status
refuse_missing_key(Plan *p, const PutRequest *q)
{
	LeaseInfo lease;
	uint32_t n;

	if (q->lease != 0 && txn_steps(p->txn, &n)->kind == REQUEST_PUT)
		KV_TRY(op_lease_get(p->call->client, (uint64_t) q->lease, &lease));
	return etcd_fail(p->call, ETCD_KEY_NOT_FOUND);
}

/* Plan a put with ignore_value or ignore_lease from the key's current entry, with a condition on that entry. */
static Status
keep_from_entry(Plan *p, const PutRequest *q, Planned *put)
{
	Entry e;
	Status st = keys_get(p->call->client, q->key, q->ignore_value, &e);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? refuse_missing_key(p, q) : st;
	put->op.condition = COND_PRESENT;
	if (q->ignore_lease)
		put->op.flags |= OP_KEEP_TTL;
	if (!q->ignore_value)
		return ST_OK;
	if (e.typed)
		return etcd_fail(p->call, ETCD_COLLECTION);
	put->op.condition = COND_VERSION;
	put->number = e.version;
	return copy_bytes(p, e.value, &put->op.value);
}

static Status
plan_put(Plan *p, const PutRequest *q)
{
	Planned put = { .op = { .kind = OP_PUT, .flags = OP_COUNTED, .key = q->key, .value = q->value } };

	if (q->lease != 0)
		op_set_lease(&put.op, (uint64_t) q->lease);
	if (q->ignore_value || q->ignore_lease)
		KV_TRY(keep_from_entry(p, q, &put));
	return plan_op(p, &p->writes, &put);
}

typedef struct Deletion {
	Plan *plan;
	uint32_t keys;
	size_t bytes;
	bool found, whole;
} Deletion;

/* Can the range's keys so far still be deleted one by one? The rest of the request needs room in the record, too. */
static bool
fits_singly(const Deletion *d)
{
	const Plan *p = d->plan;
	size_t bytes = p->singly_bytes + d->bytes;
	uint32_t keys = p->singly + d->keys, steps;

	(void) txn_steps(p->txn, &steps);
	return d->keys <= DELETED_SINGLY_MAX && keys <= CALL_SINGLY_MAX && bytes <= CALL_SINGLY_BYTES &&
		   keys + steps + count_of(&p->guards) <= KV_BATCH_OPS_MAX &&
		   bytes + p->call->request.len <= CALL_REQUEST_MAX;
}

static Status
delete_entry(Client *c, void *arg, const Entry *e, bool *stop)
{
	Deletion *d = arg;
	Planned del = { .op.kind = OP_DELETE };

	(void) c;
	d->found = true;
	d->keys++;
	d->bytes += OP_HEADER_SIZE + e->key.len;
	d->whole = *stop = !fits_singly(d);
	if (*stop)
		return ST_OK;
	keep_earliest_deadline(&d->plan->deadline_ms, e->expire_ms);
	KV_TRY(copy_bytes(d->plan, op_key_given(e->key), &del.op.key));
	return plan_op(d->plan, &d->plan->writes, &del);
}

static Status
stop_at_first_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	(void) c;
	(void) e;
	((Deletion *) arg)->found = *stop = true;
	return ST_OK;
}

static Status internal_bounds(Plan *p, Keys keys, Slice *first, Slice *last);

static Status
prepare_singly(Plan *p, Keys keys)
{
	Slice first = { 0 }, last = { 0 };

	KV_TRY(internal_bounds(p, keys, &first, &last));
	return deletion_prepare(first, last);
}

/*
 * Plan a deletion, and set *changes if it finds a key. The server can keep only few range deletions, and drops history
 * to make room for them. So a small range is deleted key by key, even after conflicts, when other writers have to wait
 * for the call (call_write_end()).
 */
static Status
plan_delete(Plan *p, Keys keys, bool *changes)
{
	Deletion d = { .plan = p };
	size_t writes = p->writes.buf.len, bytes = p->bytes;

	if (!keys_are_one(keys))
		KV_TRY(permissions_flush());
	KV_TRY(
		keys_walk(p->call->client, keys, false, keys_are_one(keys) ? stop_at_first_key : delete_entry, &d));
	*changes |= d.found;
	if (keys_are_one(keys))
		return plan_op(p, &p->writes, &(Planned){ .op = { .kind = OP_DELETE, .key = keys.key } });
	if (!d.whole) {
		KV_TRY(d.found ? prepare_singly(p, keys) : ST_OK);
		p->singly += d.keys;
		p->singly_bytes += d.bytes;
		return buf_append(&p->ranges.buf, &keys, sizeof keys);
	}
	p->writes.buf.len = writes;
	p->bytes = bytes;
	return plan_op(p, &p->writes,
				   &(Planned){ .op = { .kind = OP_DELETE_RANGE, .key = keys.key, .value = keys.end } });
}

/* Choose the branches, and plan their writes. *changes is set if they put a key, or delete one that exists. */
static Status
plan_steps(Plan *p, bool *changes)
{
	uint32_t n;
	Step *steps = txn_steps(p->txn, &n);

	for (uint32_t i = 0; i < n; i++) {
		Step *s = &steps[i];
		const Step *parent = &steps[s->parent];

		s->on_path = i == 0 || (parent->on_path && parent->succeeded == (i < parent->failure));
		s->op_index = count_of(&p->writes);
		if (!s->on_path)
			continue;
		*changes |= s->kind == REQUEST_PUT;
		if (s->kind == REQUEST_TXN)
			KV_TRY(evaluate_compares(p, s->u.compares, &s->succeeded));
		else if (s->kind == REQUEST_PUT)
			KV_TRY(plan_put(p, &s->u.put));
		else if (s->kind == REQUEST_DELETE)
			KV_TRY(plan_delete(p, (Keys){ s->u.del.key, s->u.del.range_end }, changes));
		else if (s->past_status != ST_OK)
			return status_fail(s->past_status, "revision %lld cannot be read",
							   (long long) s->u.range.revision);
	}
	return ST_OK;
}

/* ---- the group */

/* Make the internal form of a range's bound, which may be longer than a key. */
static Status
internal_bound(Plan *p, Slice bound, Slice *out)
{
	uint8_t *copy = arena_alloc(&p->memory, bound.len + 1);

	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a transaction");
	memcpy(copy + 1, bound.data, bound.len);
	*out = op_key_plain(slice_of(copy + 1, bound.len), KEYSPACE_USER);
	return ST_OK;
}

static Status
internal_bounds(Plan *p, Keys keys, Slice *first, Slice *last)
{
	KV_TRY(internal_bound(p, keys.key, first));
	*last = range_space_end(KEYSPACE_USER);
	return keys_are_unbounded(keys) ? ST_OK : internal_bound(p, keys.end, last);
}

static Status
add_ops(Plan *p, const PlannedArray *list)
{
	const Planned *all = list->items;
	Client *c = p->call->client;

	for (uint32_t i = 0; i < count_of(list); i++) {
		uint8_t number[8];
		Op op = all[i].op;

		if (op.kind == OP_DELETE_RANGE)
			KV_TRY(internal_bounds(p, (Keys){ op.key, op.value }, &op.key, &op.value));
		else
			KV_TRY(op_key_copy(op.key, &c->key, &op.key));
		if (op.condition == COND_VERSION || op.condition == COND_CREATED) {
			put_u64(number, all[i].number);
			op.expected = slice_of(number, sizeof number);
		}
		KV_TRY(op_write_add(c, &op));
	}
	return ST_OK;
}

/*
 * If the last check is on the key of the first write, make it that write's condition. So a compare-and-swap is one
 * operation.
 */
static void
join_last_guard(Plan *p)
{
	Planned *first = p->writes.items;
	const Planned *guard;

	if (p->guards.buf.len == 0 || first->op.kind == OP_DELETE_RANGE || first->op.condition != COND_NONE)
		return;
	guard = p->guards.items + count_of(&p->guards) - 1;
	if (!slice_eq(guard->op.key, first->op.key))
		return;
	first->op.condition = guard->op.condition;
	first->op.expected = guard->op.expected;
	first->number = guard->number;
	p->guards.buf.len -= sizeof *guard;
}

static Status
fill_check(Plan *p, RangeCheck *check)
{
	const Keys *all = p->ranges.items;

	range_check_begin(check, &p->call->client->snapshot);
	check->deadline_ms = p->deadline_ms;
	for (size_t i = 0; i < ARRAY_COUNT(p->ranges); i++) {
		Slice first = { 0 }, last = { 0 };

		if (keys_are_none(all[i]))
			continue;
		KV_TRY(internal_bounds(p, all[i], &first, &last));
		KV_TRY(range_check_add(check, first, last, false));
	}
	return ST_OK;
}

static Status
write_group(Plan *p, RangeCheck *check)
{
	uint32_t count;

	join_last_guard(p);
	count = count_of(&p->writes) + count_of(&p->guards);
	if (count > KV_BATCH_OPS_MAX)
		return etcd_fail(p->call, ETCD_TOO_MANY_OPS);
	if (p->ranges.buf.len > 0)
		KV_TRY(fill_check(p, check));
	KV_TRY(call_write_begin(p->call, count, p->bytes));
	KV_TRY(add_ops(p, &p->writes));
	KV_TRY(add_ops(p, &p->guards));
	return call_write_end(p->call, range_check_is_empty(check) ? NULL : check);
}

Status
txn_plan(Call *call, TxnState *t)
{
	Plan p = { .call = call, .txn = t };
	RangeCheck check = { 0 };
	bool writes = false;
	Status st = plan_steps(&p, &writes);

	KV_DEBUG_ASSERT(!t->reads || kvstore_is_reading());
	if (st == ST_OK && writes)
		st = write_group(&p, &check);
	range_check_free(&check);
	buf_free(&p.writes.buf);
	buf_free(&p.guards.buf);
	buf_free(&p.ranges.buf);
	arena_free(&p.memory);
	return st;
}
