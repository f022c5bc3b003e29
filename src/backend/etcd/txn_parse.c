/*
 * txn_parse.c - turns a request into steps (txn.h), and refuses what is malformed or not allowed in either branch.
 *
 * A Txn of etcd's API is a tree of compares and operations. It is flattened into an array of *steps*, so that later
 * stages can pause and continue at an index. Permissions, and keys that would be written twice, are checked here,
 * before any compare is evaluated.
 */
#include <stdlib.h>

#include "backend/value_size.h"
#include "txn.h"

/* The most pairs of a put and a deletion of its key that a request may have in branches that exclude each other. */
#define OVERLAPS_MAX (1 << 20)

typedef struct Parser {
	Call *call;
	TxnState *txn;
	uint32_t compares, puts, deletes;
} Parser;

static Status
check_keys(Parser *p, Keys keys, unsigned wanted, const char *action)
{
	if (keys.key.len == 0)
		return etcd_fail(p->call, ETCD_EMPTY_KEY);
	return permissions_on_all(wanted) ? ST_OK : keys_check_permissions(p->call->client, keys, wanted, action);
}

static Status
parse_range(Parser *p, Slice message, RangeRequest *q)
{
	KV_TRY(pb_decode(&pb_range_request, message, q));
	KV_TRY(listing_check(p->call, q));
	return check_keys(p, (Keys){ q->key, q->range_end }, PERM_READ, "read range");
}

static Status
parse_put(Parser *p, Slice message, PutRequest *q)
{
	KV_TRY(pb_decode(&pb_put_request, message, q));
	p->puts++;
	p->txn->reads |= q->ignore_value || q->ignore_lease;
	KV_TRY(check_keys(p, (Keys){ .key = q->key },
					  q->prev_kv || q->ignore_value || q->ignore_lease ? PERM_READ_WRITE : PERM_WRITE,
					  "put"));
	KV_TRY(value_size_check(q->value.len));
	if (q->ignore_value && q->value.len > 0)
		return etcd_fail(p->call, ETCD_VALUE_PROVIDED);
	return q->ignore_lease && q->lease != 0 ? etcd_fail(p->call, ETCD_LEASE_PROVIDED) : ST_OK;
}

/* Parse a DeleteRange. It also needs the permission to read, because the reply tells how many keys there were. */
static Status
parse_delete(Parser *p, Slice message, DeleteRequest *q)
{
	KV_TRY(pb_decode(&pb_delete_request, message, q));
	p->deletes++;
	return check_keys(p, (Keys){ q->key, q->range_end }, PERM_READ_WRITE, "delete range");
}

static Status
check_compares(Parser *p, PbList compares)
{
	Slice message;

	p->compares += compares.count;
	while (pb_next(&compares, &message)) {
		Compare q;

		KV_TRY(pb_decode(&pb_compare, message, &q));
		KV_TRY(check_keys(p, (Keys){ q.key, q.range_end }, PERM_READ, "read range"));
	}
	return ST_OK;
}

static Status parse_step(Parser *p, Choice op, uint32_t parent, int depth);

static Status
parse_branch(Parser *p, PbList ops, uint32_t parent, int depth)
{
	Slice message;

	while (pb_next(&ops, &message)) {
		Choice op;

		KV_TRY(pb_decode(&pb_request_op, message, &op));
		KV_TRY(parse_step(p, op, parent, depth));
	}
	return ST_OK;
}

static Status
parse_txn(Parser *p, Slice message, uint32_t self, int depth)
{
	TxnRequest q;
	uint32_t n;
	Step *step = &txn_steps(p->txn, &n)[self];

	if (depth >= TXN_DEPTH_MAX)
		return etcd_fail(p->call, ETCD_TOO_MANY_OPS);
	KV_TRY(pb_decode(&pb_txn_request, message, &q));
	step->u.compares = q.compare;
	KV_TRY(check_compares(p, q.compare));
	KV_TRY(parse_branch(p, q.success, self, depth + 1));
	step = &txn_steps(p->txn, &n)[self];
	step->failure = n;
	KV_TRY(parse_branch(p, q.failure, self, depth + 1));
	step = &txn_steps(p->txn, &n)[self];
	step->end = n;
	return ST_OK;
}

static Status
parse_step(Parser *p, Choice op, uint32_t parent, int depth)
{
	uint32_t self;
	Step *step;

	KV_TRY(buf_reserve(&p->txn->steps.buf, sizeof *step));
	step = txn_steps(p->txn, &self);
	step += self;
	*step = (Step){ .kind = (RequestKind) op.kind, .parent = parent, .end = self + 1 };
	p->txn->steps.buf.len += sizeof *step;
	if (self + p->compares > KV_BATCH_OPS_MAX)
		return etcd_fail(p->call, ETCD_TOO_MANY_OPS);
	p->txn->reads |= step->kind != REQUEST_PUT;
	switch (step->kind) {
	case REQUEST_RANGE:
		return parse_range(p, op.message, &step->u.range);
	case REQUEST_PUT:
		return parse_put(p, op.message, &step->u.put);
	case REQUEST_DELETE:
		return parse_delete(p, op.message, &step->u.del);
	case REQUEST_TXN:
		return parse_txn(p, op.message, self, depth);
	default:
		/* etcd gives this error for an empty operation. */
		return etcd_fail(p->call, ETCD_KEY_NOT_FOUND);
	}
}

/* ---- keys that are written twice */

typedef struct Written {
	Slice key;
	uint32_t step;
} Written;

static int
written_order(const void *left, const void *right)
{
	const Written *a = left, *b = right;
	int order = slice_cmp(a->key, b->key);

	return order != 0 ? order : (a->step > b->step) - (a->step < b->step);
}

/* Are the two steps in different branches of one Txn? */
static bool
exclude_each_other(const Step *steps, uint32_t one, uint32_t other)
{
	uint32_t first = one < other ? one : other, last = one < other ? other : one, both = steps[first].parent;

	while (steps[both].end <= last)
		both = steps[both].parent;
	return first < steps[both].failure && last >= steps[both].failure;
}

static size_t
first_from(const Written *puts, size_t n, Slice key)
{
	size_t low = 0;

	while (low < n) {
		size_t middle = low + (n - low) / 2;

		if (slice_cmp(puts[middle].key, key) < 0)
			low = middle + 1;
		else
			n = middle;
	}
	return low;
}

/*
 * Fail the call if it could put a key twice, or both put and delete it. For the puts of one key, it is enough to check
 * that each is in another branch than the next.
 */
static Status
check_overlaps(Parser *p, Written *puts)
{
	uint32_t nsteps, n = 0, overlaps = 0;
	const Step *steps = txn_steps(p->txn, &nsteps);

	for (uint32_t i = 0; i < nsteps; i++)
		if (steps[i].kind == REQUEST_PUT)
			puts[n++] = (Written){ steps[i].u.put.key, i };
	qsort(puts, n, sizeof *puts, written_order);
	for (uint32_t i = 1; i < n; i++)
		if (slice_eq(puts[i - 1].key, puts[i].key) &&
			!exclude_each_other(steps, puts[i - 1].step, puts[i].step))
			return etcd_fail(p->call, ETCD_DUPLICATE_KEY);
	for (uint32_t i = 0; i < nsteps; i++) {
		Keys keys = { steps[i].u.del.key, steps[i].u.del.range_end };

		if (steps[i].kind != REQUEST_DELETE)
			continue;
		for (size_t k = first_from(puts, n, keys.key); k < n && keys_contain(keys, puts[k].key); k++) {
			if (!exclude_each_other(steps, i, puts[k].step))
				return etcd_fail(p->call, ETCD_DUPLICATE_KEY);
			if (++overlaps > OVERLAPS_MAX)
				return etcd_fail(p->call, ETCD_TOO_MANY_OPS);
		}
	}
	return ST_OK;
}

static RequestKind
kind_of(const CallMethod *method)
{
	if (method->request_type == &pb_put_request)
		return REQUEST_PUT;
	return method->request_type == &pb_delete_request ? REQUEST_DELETE : REQUEST_TXN;
}

Status
txn_parse(Call *call, TxnState *t)
{
	Parser p = { .call = call, .txn = t };
	Written *puts;
	Status st;

	KV_TRY(permissions_login_valid());
	KV_TRY(parse_step(&p, (Choice){ kind_of(call->method), call->request }, 0, 0));
	if (p.compares > KV_BATCH_OPS_MAX)
		return etcd_fail(call, ETCD_TOO_MANY_OPS);
	if (p.puts == 0 || p.puts + p.deletes < 2)
		return ST_OK;
	puts = malloc(p.puts * sizeof *puts);
	if (puts == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a transaction");
	st = check_overlaps(&p, puts);
	free(puts);
	return st;
}
