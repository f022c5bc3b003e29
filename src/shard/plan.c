/*
 * plan.c - balances data among shards: chooses which small ranges of keys, the *pieces*, move to which shard.
 *
 * Moving data is costly, and each separate range lengthens the shard map. So this greedy plan moves only surplus, moves
 * nothing twice, and keeps adjacent pieces together.
 *
 * A shard's *share* is its part of all bytes, by weight. A shard above its share gives pieces away, from its last one
 * backwards. The shard that lacks most takes a run of them until it has its share. A shard with weight 0 gives all.
 */
#include "shard/plan.h"

#include <stdlib.h>

typedef struct Account {
	uint16_t id;
	bool gives, empties, has_pieces;
	uint64_t has, share;
} Account;

typedef struct Plan {
	/* One account for each shard, in ascending order of ids. */
	Account *accounts;
	size_t n;
	/* The shard that receives the current run of pieces, or 0 if there is none. */
	uint16_t taker;
	uint16_t giver;
} Plan;

static int
by_id(const void *a, const void *b)
{
	const Account *x = a, *y = b;

	return (x->id > y->id) - (x->id < y->id);
}

static Account *
account_of(const Plan *p, uint16_t id)
{
	Account key = { .id = id };

	return bsearch(&key, p->accounts, p->n, sizeof key, by_id);
}

/* Returns total * weight / sum, without overflow. */
static uint64_t
share_of(uint64_t total, uint32_t weight, uint64_t sum)
{
	return total / sum * weight + total % sum * weight / sum;
}

static uint64_t
margin(const Account *a)
{
	return a->share / 100 * PLAN_MARGIN_PERCENT;
}

static Status
open_accounts(Plan *p, const PlanShard *shards, size_t n, const PlanPiece *pieces, size_t n_pieces)
{
	uint64_t total = 0, weights = 0;

	p->accounts = calloc(n + 1, sizeof *p->accounts);
	if (p->accounts == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to plan for %zu shards", n);
	p->n = n;
	for (size_t i = 0; i < n; i++) {
		p->accounts[i].id = shards[i].id;
		weights += shards[i].weight;
	}
	if (weights == 0)
		return status_fail(ST_USAGE, "no shard is there to take the data");
	qsort(p->accounts, n, sizeof *p->accounts, by_id);
	for (size_t i = 0; i < n_pieces; i++) {
		Account *a = account_of(p, pieces[i].shard);

		if (a == NULL)
			return status_fail(ST_USAGE, "shard %u has data and is not in the plan", pieces[i].shard);
		a->has += pieces[i].bytes;
		a->has_pieces = true;
		total += pieces[i].bytes;
	}
	for (size_t i = 0; i < n; i++) {
		Account *a = account_of(p, shards[i].id);

		a->share = share_of(total, shards[i].weight, weights);
		a->empties = shards[i].weight == 0;
	}
	return ST_OK;
}

/*
 * Is any shard further from its share than the margin, or still to be emptied? Then all shards are brought to their
 * shares.
 */
static bool
is_uneven(const Plan *p)
{
	for (size_t i = 0; i < p->n; i++) {
		const Account *a = &p->accounts[i];

		if ((a->empties && a->has_pieces) || a->has > a->share + margin(a) || a->has + margin(a) < a->share)
			return true;
	}
	return false;
}

/* Returns the bytes that the shard has above its share. The result is negative if it has less. */
static int64_t
excess(const Account *a)
{
	return (int64_t) (a->has - a->share);
}

static Account *
neediest(const Plan *p, bool also_givers)
{
	Account *best = NULL;

	for (size_t i = 0; i < p->n; i++) {
		Account *a = &p->accounts[i];

		if ((!a->gives || also_givers) && !a->empties && (best == NULL || excess(a) < excess(best)))
			best = a;
	}
	return best;
}

/*
 * Would giving away a piece of this size bring the shard closer to its share? That needs a surplus of half the piece.
 */
static bool
is_too_much(const Account *a, uint64_t bytes)
{
	return a->has >= a->share && a->has - a->share >= bytes - bytes / 2;
}

/*
 * Returns the shard that should receive the piece. Consecutive pieces go to the same shard until that shard has its
 * share.
 */
static Account *
choose_taker(Plan *p, const PlanPiece *piece)
{
	Account *t = p->giver == piece->shard && p->taker != 0 ? account_of(p, p->taker) : NULL;

	if (t == NULL || t->has + piece->bytes / 2 >= t->share)
		t = neediest(p, false);
	p->giver = piece->shard;
	p->taker = t == NULL ? 0 : t->id;
	return t;
}

/*
 * Should a piece of this size move? The target has to lack more than half of it, or it could move back and forth. But
 * many small deficits add up, so a shard with a surplus of two such pieces also gives one away.
 */
static bool
is_worth_it(const Account *from, const Account *to, uint64_t bytes)
{
	int64_t piece = (int64_t) bytes;

	return from->empties || -excess(to) > piece / 2 ||
		   (excess(from) >= 2 * piece && excess(to) + piece < excess(from));
}

/*
 * Assigns the piece to another shard if its own has too much. The caller goes through the pieces from the last to the
 * first.
 */
static void
give(Plan *p, PlanPiece *piece)
{
	Account *from = account_of(p, piece->shard), *to;

	if (piece->stays || (!from->empties && (!from->gives || !is_too_much(from, piece->bytes))))
		return;
	to = choose_taker(p, piece);
	if (to == NULL && from->empties)
		to = neediest(p, true);
	if (to == NULL || !is_worth_it(from, to, piece->bytes))
		return;
	piece->to = to->id;
	from->has -= piece->bytes;
	to->has += piece->bytes;
}

static Status
list_moves(const PlanPiece *pieces, size_t n, Buf *moves)
{
	PlannedMove m = { 0 };

	for (size_t i = 0; i < n; i++) {
		const PlanPiece *now = &pieces[i];

		if (m.n > 0 && (now->shard != m.from || now->to != m.to)) {
			KV_TRY(buf_append(moves, &m, sizeof m));
			m.n = 0;
		}
		if (now->to == now->shard)
			continue;
		if (m.n == 0)
			m = (PlannedMove){ .first = (uint32_t) i, .from = now->shard, .to = now->to };
		m.n++;
		m.bytes += now->bytes;
	}
	return m.n > 0 ? buf_append(moves, &m, sizeof m) : ST_OK;
}

Status
plan_balance(const PlanShard *shards, size_t n_shards, PlanPiece *pieces, size_t n_pieces, Buf *moves)
{
	Plan p = { 0 };
	Status st = open_accounts(&p, shards, n_shards, pieces, n_pieces);

	for (size_t i = 0; i < n_pieces; i++)
		pieces[i].to = pieces[i].shard;
	if (st == ST_OK && is_uneven(&p)) {
		for (size_t i = 0; i < p.n; i++)
			p.accounts[i].gives = p.accounts[i].has > p.accounts[i].share;
		for (size_t i = n_pieces; i > 0; i--)
			give(&p, &pieces[i - 1]);
	}
	free(p.accounts);
	return st == ST_OK ? list_moves(pieces, n_pieces, moves) : st;
}
