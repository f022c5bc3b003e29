/*
 * zset_order.c - the order of a sorted set in parts (zset_order.h). Pure.
 *
 * A large sorted set finds scores and ranks in a B+tree, whose pages are separate entries of the store, *parts*. The
 * *head*, the value under the set's key, has the count, so each insertion or removal writes it anyway. An item that is
 * kept in the head therefore saves writing a page.
 *
 * Queues and windows add at the end, and remove at the beginning. So a few first and last items, the *edges*, are kept
 * in the head, as two trees without pages. Items pass between them and the middle tree in bunches.
 */
#include "zset_order.h"

#include "common/integer.h"
#include "common/kv_assert.h"
#include "types/table.h"

#define BUNCH_MAX 32
/* The edges make each head longer. So one in this many insertions into the middle tree empties them. */
#define EDGES_LAST 64

static uint64_t
weight_before(const Order *o, const Tree *t)
{
	uint64_t sum = 0;

	while (t > o->tree)
		sum += tree_weight(--t);
	return sum;
}

static TreeCursor *
cursor_in(Order *o, int which)
{
	o->cursor.tree = &o->tree[which];
	return &o->cursor;
}

Status
order_open(Order *o, Collection *c)
{
	Reader r = reader_of(c->body.data, c->body.len);

	*o = (Order){ .c = c, .tree = { [FRONT].parts = c->parts, [BACK].parts = c->parts } };
	KV_TRY(tree_open(&o->tree[MIDDLE], c->parts, &r));
	o->tree[MIDDLE].takes_deltas = parts_may_save(c->parts, SAVE_BY_DELTAS);
	if (reader_left(&r) > 0 && c->parts->is_lazy) {
		KV_TRY(tree_open(&o->tree[FRONT], c->parts, &r));
		KV_TRY(tree_open(&o->tree[BACK], c->parts, &r));
	}
	o->tree[FRONT].is_flat = o->tree[BACK].is_flat = true;
	if (reader_left(&r) > 0 || o->tree[FRONT].height + o->tree[BACK].height > 0)
		return parts_damaged("the head");
	return weight_before(o, o->tree + TREES) == c->count ? ST_OK : parts_damaged("the head");
}

Status
order_close(Order *o, Status st)
{
	tree_cursor_free(&o->cursor);
	for (int i = 0; i < TREES; i++)
		tree_free(&o->tree[i]);
	return st;
}

Status
order_save(Order *o)
{
	buf_clear(&o->c->body);
	KV_TRY(tree_put_root(&o->tree[MIDDLE], &o->c->body));
	if (tree_weight(&o->tree[FRONT]) + tree_weight(&o->tree[BACK]) == 0)
		return ST_OK;
	parts_record_saving(o->c->parts, SAVE_BY_EDGES);
	KV_TRY(tree_put_root(&o->tree[FRONT], &o->c->body));
	return tree_put_root(&o->tree[BACK], &o->c->body);
}

/* Are these items enough to be moved between an edge and the middle tree together? An edge of this size is full. */
static bool
is_bunch(size_t bytes, uint64_t items)
{
	return items >= BUNCH_MAX || (items >= 2 && bytes >= type_limits.page_bytes / 2);
}

/*
 * Moves the first n items of a tree to its neighbour, but at most one bunch from the middle tree. The front edge may
 * only be moved whole.
 */
static Status
pass_items(Order *o, int from, int to, uint64_t n)
{
	uint8_t keys[BUNCH_MAX][KEY_MAX];
	TreeItem items[BUNCH_MAX];
	uint64_t got = 0;

	if (n == 0)
		return ST_OK;
	for (size_t bytes = 0; got < n && (from != MIDDLE || !is_bunch(bytes, got)); got++) {
		Slice key;

		KV_TRY(got == 0 ? tree_seek_first(cursor_in(o, from)) : tree_next(&o->cursor));
		key = o->cursor.item.key;
		if (!o->cursor.valid || o->cursor.item.weight != 1 || key.len > KEY_MAX || got == BUNCH_MAX)
			return parts_damaged("the order");
		items[got] =
			(TreeItem){ .key = slice_of(memcpy(keys[got], key.data, key.len), key.len), .weight = 1 };
		bytes += key.len + 3;
	}
	KV_TRY(tree_remove_between(&o->tree[from], 0, got));
	KV_TRY((to < from ? tree_seek_end : tree_seek_first)(cursor_in(o, to)));
	return tree_insert_many(&o->cursor, items, (int) got);
}

/* Refills an empty front edge after the first item was removed, because the next ones will probably follow. */
static Status
fill_front(Order *o)
{
	if (tree_weight(&o->tree[FRONT]) > 0 || o->tree[MIDDLE].height == 0 ||
		!parts_may_save(o->c->parts, SAVE_BY_EDGES))
		return ST_OK;
	o->tree[MIDDLE].keeps_pages = true;
	return pass_items(o, MIDDLE, FRONT, tree_weight(&o->tree[MIDDLE]));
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

/* A TreeBefore that seeks Order.bound. */
static Status
is_before(void *order, Slice key, bool *before)
{
	const Order *o = order;
	double score;
	Slice name;
	int side;

	KV_TRY(split_key(key, &score, &name));
	side = o->bound.by == ZSET_BY_MEMBER ? 0 : score_compare(score, o->bound.at.score);
	if (side == 0 && o->bound.by != ZSET_BY_SCORE && !slice_eq(key, o->key))
		KV_TRY(compare_name(o->c, name, o->bound.at.member, &side));
	*before = side < 0 || (side == 0 && o->bound.after);
	return ST_OK;
}

/*
 * Moves the cursor to the boundary Order.bound, in the tree that contains it. A boundary between two trees is found in
 * the middle tree, unless Order.key is the first item of the back edge.
 */
static Status
seek_bound(Order *o)
{
	bool before;

	if (tree_weight(&o->tree[BACK]) > 0) {
		Slice first = tree_first_root_key(&o->tree[BACK]);

		KV_TRY(is_before(o, first, &before));
		if (before || slice_eq(first, o->key))
			return tree_seek(cursor_in(o, BACK), is_before, o);
	}
	if (tree_weight(&o->tree[FRONT]) > 0) {
		KV_TRY(tree_seek(cursor_in(o, FRONT), is_before, o));
		if (o->cursor.valid)
			return ST_OK;
	}
	return tree_seek(cursor_in(o, MIDDLE), is_before, o);
}

Status
order_count_before(Order *o, const ZsetBound *bound, uint64_t *n)
{
	o->bound = *bound;
	o->tree[MIDDLE].keeps_pages = bound->by != ZSET_BY_BOTH;
	KV_TRY(seek_bound(o));
	*n = weight_before(o, o->cursor.tree) + o->cursor.position;
	return ST_OK;
}

static Status
seek_entry(Order *o, ZsetEntry e, Slice key)
{
	o->bound = (ZsetBound){ .by = ZSET_BY_BOTH, .at = e };
	o->key = key;
	return seek_bound(o);
}

/* Inserts the entry into the tree in which its position lies: the front edge, the middle tree or the back edge. */
Status
order_insert(Order *o, ZsetEntry e)
{
	uint8_t room[KEY_MAX];
	TreeItem item = item_of(e, room);
	const Tree *t;

	KV_TRY(seek_entry(o, e, item.key));
	/*
	 * If that position is in a full edge, the edge's items move to the middle tree, and the position is sought again.
	 * The back edge keeps its last item, so that the next higher score needs no search of the middle tree.
	 */
	while ((t = o->cursor.tree) != &o->tree[MIDDLE] && is_bunch(t->root.bytes.len, tree_weight(t))) {
		KV_TRY(pass_items(o, (int) (t - o->tree), MIDDLE, tree_weight(t) - (t == &o->tree[BACK])));
		KV_TRY(seek_bound(o));
	}
	/*
	 * An entry after all others begins a back edge, if there is none yet and edges are allowed. That saves a write only
	 * if the middle tree has pages of its own (height > 0).
	 */
	if (!o->cursor.valid && t->height > 0 && tree_weight(&o->tree[BACK]) == 0 &&
		parts_may_save(o->c->parts, SAVE_BY_EDGES))
		KV_TRY(tree_seek_first(cursor_in(o, BACK)));
	KV_TRY(tree_insert(&o->cursor, item));
	/*
	 * Insertions into the middle gain nothing from the edges, so about one in EDGES_LAST empties them. The sum of count
	 * and position picks that one, so that no counter has to be stored.
	 */
	if (o->cursor.tree == &o->tree[MIDDLE] && (o->c->count + o->cursor.position) % EDGES_LAST == 0) {
		KV_TRY(pass_items(o, FRONT, MIDDLE, tree_weight(&o->tree[FRONT])));
		KV_TRY(pass_items(o, BACK, MIDDLE, tree_weight(&o->tree[BACK])));
	}
	return order_save(o);
}

static Status
order_find(Order *o, ZsetEntry e)
{
	uint8_t room[KEY_MAX];
	Slice key = item_of(e, room).key;

	KV_TRY(seek_entry(o, e, key));
	if (!o->cursor.valid || !slice_eq(o->cursor.item.key, key))
		return parts_damaged("the order");
	return ST_OK;
}

Status
order_remove(Order *o, ZsetEntry e)
{
	KV_TRY(order_find(o, e));
	KV_TRY(tree_remove(&o->cursor));
	if (weight_before(o, o->cursor.tree) + o->cursor.position == 0)
		KV_TRY(fill_front(o));
	return order_save(o);
}

Status
order_move(Order *o, ZsetEntry old, double score)
{
	ZsetEntry e = { old.member, score };
	uint8_t room[KEY_MAX];
	TreeItem item = item_of(e, room);
	bool done;

	KV_TRY(order_find(o, old));
	o->bound.at = e;
	o->key = item.key;
	KV_TRY(tree_move_in_leaf(&o->cursor, item, is_before, o, &done));
	if (done)
		return ST_OK;
	KV_TRY(tree_remove(&o->cursor));
	return order_insert(o, e);
}

/* Visits n keys from position `first` on in the cursor's tree. REQUIRES n > 0. */
static Status
walk_tree(Order *o, uint64_t first, uint64_t n, bool reverse, KeyVisit visit, void *arg)
{
	KV_DEBUG_ASSERT(n > 0);
	o->tree[MIDDLE].keeps_pages = true;
	KV_TRY(tree_seek_position(&o->cursor, reverse ? first + n - 1 : first));
	o->tree[MIDDLE].keeps_pages = false;
	for (;;) {
		if (!o->cursor.valid || o->cursor.item.weight != 1)
			return parts_damaged("the order");
		KV_TRY(visit(arg, o->cursor.item.key));
		if (--n == 0)
			return ST_OK;
		KV_TRY(reverse ? tree_previous(&o->cursor) : tree_next(&o->cursor));
	}
}

/* Returns how many of n ranks from `first` on are in this tree. *own is the position there of the first of them. */
static uint64_t
share_of(const Order *o, int which, uint64_t first, uint64_t n, uint64_t *own)
{
	uint64_t start = weight_before(o, &o->tree[which]), from = max_u64(first, start);
	uint64_t to = min_u64(first + n, start + tree_weight(&o->tree[which]));

	*own = from - start;
	return to > from ? to - from : 0;
}

Status
order_walk(Order *o, uint64_t first, uint64_t n, bool reverse, KeyVisit visit, void *arg)
{
	for (int i = 0; i < TREES; i++) {
		int which = reverse ? BACK - i : i;
		uint64_t own, share = share_of(o, which, first, n, &own);

		cursor_in(o, which);
		if (share > 0)
			KV_TRY(walk_tree(o, own, share, reverse, visit, arg));
	}
	return ST_OK;
}

Status
order_remove_ranks(Order *o, uint64_t first, uint64_t n)
{
	for (int which = BACK; which >= FRONT; which--) {
		uint64_t own, share = share_of(o, which, first, n, &own);

		if (share > 0)
			KV_TRY(tree_remove_between(&o->tree[which], own, own + share));
	}
	if (first == 0)
		KV_TRY(fill_front(o));
	return order_save(o);
}
