/*
 * warnings.c - warns an operator of what clients would lose by a change of the shards, one line for each loss.
 *
 * For example, adding the first shard ends etcd's API for good, and a move may separate keys that transactions use
 * together. A backend of the coordinator shard runs this.
 */
#include "mapper_internal.h"

#include "shard/joins.h"
#include "storage/size_limit.h"
#include "storage/spread.h"

#define SHOWN_JOINS 5

static Status
warn_of_first_shard(Buf *text)
{
	Placement placement;

	KV_TRY(first_placement(&placement));
	KV_TRY(buf_printf(text, "these servers stop serving etcd's API, permanently\n"));
	if (placement == PLACEMENT_HASHED)
		return buf_printf(
			text, "the server is empty, so its keys become hashed, permanently: a transaction, script or "
				  "MSET in database 0 then needs the same {tag} in all its keys\n");
	return buf_printf(text, "keys stay ordered, permanently, so clients of Redis Cluster cannot be used. A "
							"transaction or script needs all its keys in one shard: kvctl shard advise lists "
							"the prefixes that can be spread\n");
}

static Status
warn_of_join(const Join *j, Buf *text)
{
	KV_TRY(buf_printf(text, "this range has only some of the keys that begin with "));
	KV_TRY(joins_put_families(text, j));
	return buf_printf(text, ", which are %s together: transactions over two shards are refused\n",
					  j->kind == JOIN_PINNED ? "pinned" : "used");
}

static bool
is_all_independent(const SpreadRules *rules, const Cut *family)
{
	const SpreadRule *outer = rules_at(rules, family);

	for (const SpreadRule *r = rules->rule; r < rules->rule + rules->n; r++)
		if (!r->independent && prefix_contains(family, &r->prefix))
			return false;
	return outer != NULL && outer->independent;
}

static bool
works_across_shards(const SpreadRules *rules, const Join *j)
{
	return j->simple && is_all_independent(rules, &j->family[0]) && is_all_independent(rules, &j->family[1]);
}

Status
warn_of_joins(const JoinArray *list, const SpreadRules *rules, const Cut *start, const Cut *end, Buf *text)
{
	size_t n, shown = 0;
	const Join *j = joins_of(list, &n), *last = NULL;

	for (size_t i = 0; i < n && shown < SHOWN_JOINS; i++) {
		if (!join_is_divided(&j[i], start, end) || works_across_shards(rules, &j[i]))
			continue;
		/* The list is sorted by families, and has a join for each kind of use. */
		if (j[i].kind != JOIN_PINNED && last != NULL &&
			memcmp(last->family, j[i].family, sizeof j->family) == 0)
			continue;
		last = &j[i];
		KV_TRY(warn_of_join(last, text));
		shown++;
	}
	return ST_OK;
}

/*
 * Warns that a size limit applies in each shard separately once its keys are divided. With hashed keys the shards
 * divide the limit instead.
 */
static Status
warn_of_limits(const Coordinator *h, Buf *text)
{
	if (h->map.placement == PLACEMENT_HASHED || size_limits()->n == 0)
		return ST_OK;
	return buf_printf(
		text, "if the keys of a cache or quota are separated, they may use the whole limit in "
			  "each shard: a rebalance keeps the prefix of a quota together, and any pinned prefix\n");
}

static Status
warn_of_move(const Coordinator *h, const MapRequest *q, Buf *text)
{
	JoinArray list = { 0 };
	Cut start, end;
	Status st;

	KV_TRY(parse_key_range(h, q, &start, &end));
	if (end.len == 0 && cut_database(&start) == 0 && h->grew)
		KV_TRY(buf_printf(text, "Redis' databases 1 to 15 move with this range\n"));
	KV_TRY(warn_of_limits(h, text));
	st = joins_collect(h, &list);
	if (st == ST_OK)
		st = warn_of_joins(&list, spread_rules(), &start, &end, text);
	buf_free(&list.buf);
	return st;
}

Status
warnings_request(const Coordinator *h, const MapRequest *q, Buf *text)
{
	if (coordinator_id(&h->map) == 0)
		return slice_eq(q->name, slice_str("add")) ? warn_of_first_shard(text) : ST_OK;
	if (slice_eq(q->name, slice_str("move")))
		return warn_of_move(h, q, text);
	if (!slice_eq(q->name, slice_str("rebalance")) || h->moves.buf.len > 0 ||
		h->map.placement == PLACEMENT_HASHED)
		return ST_OK;
	return warn_of_limits(h, text);
}
