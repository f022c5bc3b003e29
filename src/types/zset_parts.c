/*
 * zset_parts.c - a sorted set in parts: a table from member to score, and a tree of the order. Pure.
 *
 * The body is the root of the tree. An item has the weight 1 and no value. Its key is the score, encoded so that its
 * bytes sort as the numbers do, and the member's short name. A digest does not sort as its member does. So where the
 * score and the first bytes are equal, a comparison reads the member from the table.
 */
#include <math.h>

#include "types/table.h"
#include "types/tree.h"
#include "zset_form.h"

#define KEY_MAX (SCORE_SIZE + SHORT_NAME_MAX)
#define SIGN_BIT (UINT64_C(1) << 63)

/* ---- keys and rows */

static TreeItem
item_of(ZsetEntry e, uint8_t room[KEY_MAX])
{
	uint64_t bits = get_u64(score_encode(e.score, room).data);

	part_number((bits & SIGN_BIT) != 0 ? ~bits : bits | SIGN_BIT, room);
	return (TreeItem){ .key = slice_of(room, SCORE_SIZE + short_name(e.member, room + SCORE_SIZE).len),
					   .weight = 1 };
}

static inline Status
split_key(Slice key, double *score, Slice *name)
{
	uint64_t bits = key.len > SCORE_SIZE ? part_number_of(key.data) : 0;

	*score = score_of_bits((bits & SIGN_BIT) != 0 ? bits ^ SIGN_BIT : ~bits);
	*name = key;
	if (key.len <= SCORE_SIZE || isnan(*score))
		return parts_damaged("the order");
	*name = slice_of(key.data + SCORE_SIZE, key.len - SCORE_SIZE);
	return ST_OK;
}

static Status
score_in_row(const TableRow *row, double *score)
{
	*score = row->value.len == SCORE_SIZE ? score_of_bits(get_u64(row->value.data)) : NAN;
	return isnan(*score) ? parts_damaged("a score") : ST_OK;
}

/* The member lives in the memory of the Parts. */
static Status
element_of_key(Collection *c, Slice key, Element *e)
{
	TableRow row;
	Slice name;

	KV_TRY(split_key(key, &e->score, &name));
	if (!short_name_is_digest(name))
		return parts_copy(c->parts, short_name_field(name), &e->member);
	KV_TRY(table_by_name(c, name, &row));
	e->member = row.field;
	return ST_OK;
}

/* ---- the order */

typedef struct Order {
	Collection *c;
	Tree tree;
	TreeCursor cursor;
	ZsetPlace place; /* that is being sought */
	Slice key;       /* of place.at, if it is sought by both and has one */
} Order;

/* Call order_close() even if this fails. */
static Status
order_open(Order *o, Collection *c)
{
	Reader r = reader_of(c->body.data, c->body.len);

	*o = (Order){ .c = c, .cursor = tree_cursor(&o->tree) };
	KV_TRY(tree_open(&o->tree, c->parts, &r));
	return reader_left(&r) == 0 && tree_weight(&o->tree) == c->count ? ST_OK : parts_damaged("the head");
}

/* Returns `st`. */
static Status
order_close(Order *o, Status st)
{
	tree_cursor_free(&o->cursor);
	tree_free(&o->tree);
	return st;
}

static Status
order_save(Order *o)
{
	buf_clear(&o->c->body);
	return tree_put_root(&o->tree, &o->c->body);
}

static Status
compare_name(Collection *c, Slice name, Slice member, int *order)
{
	Slice known = short_name_field(name);
	TableRow row;

	*order = slice_cmp(known, member);
	if (!short_name_is_digest(name) || !slice_has_prefix(member, known))
		return ST_OK;
	KV_TRY(table_by_name(c, name, &row));
	*order = slice_cmp(row.field, member);
	return ST_OK;
}

/* TreeBefore */
static Status
is_before(void *order, Slice key, bool *before)
{
	const Order *o = order;
	double score;
	Slice name;
	int side;

	KV_TRY(split_key(key, &score, &name));
	side = o->place.by == ZSET_BY_MEMBER ? 0 : score_compare(score, o->place.at.score);
	if (side == 0 && o->place.by != ZSET_BY_SCORE && !slice_eq(key, o->key))
		KV_TRY(compare_name(o->c, name, o->place.at.member, &side));
	*before = side < 0 || (side == 0 && o->place.after);
	return ST_OK;
}

static Status
seek_entry(Order *o, ZsetEntry e, Slice key)
{
	o->place = (ZsetPlace){ .by = ZSET_BY_BOTH, .at = e };
	o->key = key;
	return tree_seek(&o->cursor, is_before, o);
}

static Status
order_insert(Order *o, ZsetEntry e)
{
	uint8_t room[KEY_MAX];
	TreeItem item = item_of(e, room);

	KV_TRY(seek_entry(o, e, item.key));
	KV_TRY(tree_insert(&o->cursor, item));
	return order_save(o);
}

static Status
order_remove(Order *o, ZsetEntry e)
{
	uint8_t room[KEY_MAX];
	Slice key = item_of(e, room).key;

	KV_TRY(seek_entry(o, e, key));
	if (!o->cursor.valid || !slice_eq(o->cursor.item.key, key))
		return parts_damaged("the order");
	KV_TRY(tree_remove(&o->cursor));
	return order_save(o);
}

typedef Status (*KeyVisit)(void *arg, Slice key);

/* REQUIRES n > 0. */
static Status
order_walk(Order *o, uint64_t first, uint64_t n, bool reverse, KeyVisit visit, void *arg)
{
	KV_TRY(tree_seek_position(&o->cursor, reverse ? first + n - 1 : first));
	for (;;) {
		if (!o->cursor.valid || o->cursor.item.weight != 1)
			return parts_damaged("the order");
		KV_TRY(visit(arg, o->cursor.item.key));
		if (--n == 0)
			return ST_OK;
		KV_TRY(reverse ? tree_previous(&o->cursor) : tree_next(&o->cursor));
	}
}

/* ---- reading */

static Status
parts_score(Collection *c, Slice member, double *score)
{
	TableRow row;

	KV_TRY(table_find(c, member, &row));
	return score_in_row(&row, score);
}

static Status
parts_count_before(Collection *c, const ZsetPlace *place, uint64_t *n)
{
	Order o;
	Status st = order_open(&o, c);

	o.place = *place;
	if (st == ST_OK)
		st = tree_seek(&o.cursor, is_before, &o);
	*n = o.cursor.position;
	return order_close(&o, st);
}

typedef struct Walk {
	Collection *c;
	ElementVisit visit;
	void *arg;
} Walk;

/* KeyVisit */
static Status
visit_element(void *walk, Slice key)
{
	const Walk *w = walk;
	Element e = { 0 };

	KV_TRY(element_of_key(w->c, key, &e));
	return w->visit(w->arg, &e);
}

static Status
parts_walk(Collection *c, uint64_t first, uint64_t n, bool reverse, ElementVisit visit, void *arg)
{
	Order o;
	Status st = order_open(&o, c);

	if (st == ST_OK)
		st = order_walk(&o, first, n, reverse, visit_element, &(Walk){ c, visit, arg });
	return order_close(&o, st);
}

static Status
parts_each_slot(Collection *c, uint64_t first, uint64_t n, ElementVisit visit, void *arg)
{
	for (uint64_t slot = first; slot < first + n; slot++) {
		Element e = { 0 };
		TableRow row;

		KV_TRY(table_at(c, slot, &row));
		KV_TRY(score_in_row(&row, &e.score));
		e.member = row.field;
		KV_TRY(visit(arg, &e));
	}
	return ST_OK;
}

/* ---- changing */

static Status
append_row(Collection *c, ZsetEntry e)
{
	uint8_t score[SCORE_SIZE];

	return table_append(c, e.member, score_encode(e.score, score));
}

static Status
parts_insert(Collection *c, ZsetEntry e)
{
	Order o;
	Status st = order_open(&o, c);

	if (st == ST_OK)
		st = order_insert(&o, e);
	KV_TRY(order_close(&o, st));
	return append_row(c, e);
}

static Status
parts_rescore(Collection *c, ZsetEntry old, double score)
{
	uint8_t room[SCORE_SIZE];
	TableRow row;
	Order o;
	Status st = order_open(&o, c);

	if (st == ST_OK)
		st = order_remove(&o, old);
	if (st == ST_OK)
		st = order_insert(&o, (ZsetEntry){ old.member, score });
	KV_TRY(order_close(&o, st));
	KV_TRY(table_find(c, old.member, &row));
	return table_update(c, &row, score_encode(score, room));
}

static Status
parts_remove(Collection *c, Slice member)
{
	ZsetEntry e = { .member = member };
	TableRow row;
	Order o;
	Status st;

	KV_TRY(table_find(c, member, &row));
	KV_TRY(score_in_row(&row, &e.score));
	st = order_open(&o, c);
	if (st == ST_OK)
		st = order_remove(&o, e);
	KV_TRY(order_close(&o, st));
	return table_remove(c, &row);
}

/* KeyVisit */
static Status
remove_row(void *collection, Slice key)
{
	TableRow row;
	double score;
	Slice name;

	KV_TRY(split_key(key, &score, &name));
	KV_TRY(table_by_name(collection, name, &row));
	return table_remove(collection, &row);
}

static Status
parts_remove_ranks(Collection *c, uint64_t first, uint64_t n)
{
	Order o;
	Status st = order_open(&o, c);

	if (st == ST_OK)
		st = order_walk(&o, first, n, false, remove_row, c);
	if (st == ST_OK)
		st = tree_remove_between(&o.tree, first, first + n);
	if (st == ST_OK)
		st = order_save(&o);
	return order_close(&o, st);
}

static Status
parts_fill(Collection *c, const ZsetEntry *entries, size_t n)
{
	Order o = { .c = c };
	TreeBuilder builder = { .tree = &o.tree };
	Status st = ST_OK;

	tree_init(&o.tree, c->parts);
	for (size_t i = 0; st == ST_OK && i < n; i++) {
		uint8_t room[KEY_MAX];

		st = tree_build_add(&builder, item_of(entries[i], room));
		if (st == ST_OK)
			st = append_row(c, entries[i]);
	}
	if (st == ST_OK)
		st = tree_build_finish(&builder);
	if (st == ST_OK)
		st = order_save(&o);
	tree_build_free(&builder);
	return order_close(&o, st);
}

/* ---- checking */

typedef struct Check {
	Collection *c;
	bool begun;
	double score; /* of the element before */
	Buf member;
} Check;

/* KeyVisit: the key follows the one before it, and the table has its member with its score. */
static Status
check_key(void *check, Slice key)
{
	Check *last = check;
	uint8_t room[KEY_MAX];
	ZsetEntry e;
	TableRow row;
	Slice name;

	parts_forget(last->c->parts);
	KV_TRY(split_key(key, &e.score, &name));
	KV_TRY(table_by_name(last->c, name, &row));
	KV_TRY(score_in_row(&row, &e.score));
	e.member = row.field;
	if (!slice_eq(key, item_of(e, room).key))
		return parts_damaged("a score");
	if (last->begun && zset_compare((ZsetEntry){ slice_buf(&last->member), last->score }, e) >= 0)
		return parts_damaged("the order");
	last->begun = true;
	last->score = e.score;
	return buf_set(&last->member, e.member);
}

static Status
parts_verify(Collection *c, uint64_t *parts)
{
	Check check = { .c = c };
	Order o;
	Status st = order_open(&o, c);

	*parts = 0;
	if (st == ST_OK)
		st = tree_check(&o.tree, parts);
	if (st == ST_OK && c->count > 0)
		st = order_walk(&o, 0, c->count, false, check_key, &check);
	buf_free(&check.member);
	KV_TRY(order_close(&o, st));
	return table_check(c, parts);
}

const ZsetFormOps zset_parts_form = {
	.score = parts_score,
	.count_before = parts_count_before,
	.walk = parts_walk,
	.insert = parts_insert,
	.rescore = parts_rescore,
	.remove = parts_remove,
	.remove_ranks = parts_remove_ranks,
	.fill = parts_fill,
	.each_slot = parts_each_slot,
	.verify = parts_verify,
};
