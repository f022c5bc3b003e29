/*
 * field_deadlines.c - the deadlines of the fields of a hash (types/fields.h). Pure.
 *
 * Fields can expire one by one, as with HEXPIRE. A read needs the deadline of a given field, and the clean-up needs
 * the fields that are due. So each deadline is stored twice: in an entry of its own (a *part* of kind `d`), and in a
 * tree that orders the fields by deadline.
 *
 * Deadlines are in *log time*, the clock of a shard's log, which may differ between shards. The hash's main entry, its
 * *head*, has a *shift* that is added to each stored deadline. So a move to another shard has to adjust only the head.
 */
#include "common/coding.h"
#include "common/kv_assert.h"
#include "types/fields.h"
#include "types/table.h"
#include "types/tree.h"

#define DEADLINE_SIZE 8
#define TIME_MAX (INT64_MAX / 2)

typedef struct Order {
	Tree tree;
	TreeCursor cursor;
} Order;

static int64_t
bounded(int64_t ms)
{
	return ms < -TIME_MAX ? -TIME_MAX : ms < TIME_MAX ? ms : TIME_MAX;
}

uint64_t
fields_shifted(uint64_t deadline, int64_t by_ms)
{
	int64_t sum = (deadline < TIME_MAX ? (int64_t) deadline : TIME_MAX) + bounded(by_ms);

	return sum > 0 ? (uint64_t) sum : 1;
}

static int64_t
shift_in(const uint8_t *body)
{
	return bounded((int64_t) get_u64(body + FIELDS_SHIFT_AT));
}

static int64_t
shift_of(const Collection *c)
{
	return fields_have_deadlines(c) ? shift_in(c->body.data) : 0;
}

uint64_t
fields_earliest_in(const uint8_t *body)
{
	return fields_shifted(get_u64(body), shift_in(body));
}

Status
fields_shift_head(Buf *head, int64_t by_ms)
{
	uint8_t *body;
	Head h;

	KV_TRY(head_decode(slice_buf(head), &h));
	if (h.earliest == UINT64_MAX)
		return ST_OK;
	body = head->data + head->len - h.body.len;
	put_u64(body + FIELDS_SHIFT_AT, (uint64_t) shift_in(body) + (uint64_t) by_ms);
	return ST_OK;
}

static Status
order_open(Order *o, Collection *c)
{
	Reader r = reader_of(c->body.data, c->body.len);

	tree_init(&o->tree, c->parts);
	o->cursor = tree_cursor(&o->tree);
	if (c->body.len == 0)
		return ST_OK;
	(void) read_bytes(&r, FIELDS_ROOT_AT);
	return tree_open(&o->tree, c->parts, &r);
}

static Status
order_close(Order *o, Status st)
{
	tree_cursor_free(&o->cursor);
	tree_free(&o->tree);
	return st;
}

static Slice
order_key(uint64_t deadline, Slice name, uint8_t room[DEADLINE_SIZE + SHORT_NAME_MAX])
{
	(void) part_number(deadline, room);
	if (name.len > 0)
		memcpy(room + DEADLINE_SIZE, name.data, name.len);
	return slice_of(room, DEADLINE_SIZE + name.len);
}

/* Decodes the deadline and the field's short name at the cursor. Returns NOT_FOUND if the cursor is at the end. */
static Status
order_item(const Order *o, uint64_t *deadline, Slice *name)
{
	Slice key = o->cursor.item.key;

	if (!o->cursor.valid)
		return ST_NOT_FOUND;
	if (key.len <= DEADLINE_SIZE || part_number_of(key.data) == 0)
		return parts_damaged("the deadline of a field");
	*deadline = part_number_of(key.data);
	*name = slice_of(key.data + DEADLINE_SIZE, key.len - DEADLINE_SIZE);
	return ST_OK;
}

/* Encodes the tree of deadlines into the hash's body. Without any deadline the body is empty, as for other hashes. */
static Status
order_store(Order *o, Collection *c)
{
	uint8_t bytes[FIELDS_ROOT_AT];
	uint64_t earliest = 0;
	Slice name;

	put_u64(bytes + FIELDS_SHIFT_AT, (uint64_t) shift_of(c));
	buf_clear(&c->body);
	if (tree_weight(&o->tree) == 0)
		return ST_OK;
	KV_TRY(tree_seek_first(&o->cursor));
	KV_TRY(order_item(o, &earliest, &name));
	put_u64(bytes, earliest);
	KV_TRY(buf_append(&c->body, bytes, sizeof bytes));
	return tree_put_root(&o->tree, &c->body);
}

static Status
order_change(Order *o, Collection *c, Slice name, uint64_t from, uint64_t to)
{
	uint8_t room[DEADLINE_SIZE + SHORT_NAME_MAX];

	KV_TRY(order_open(o, c));
	if (from != 0) {
		Status st = tree_find(&o->cursor, order_key(from, name, room));

		KV_TRY(st == ST_NOT_FOUND ? parts_damaged("the order of the deadlines") : st);
		KV_TRY(tree_remove(&o->cursor));
	}
	if (to != 0) {
		Slice key = order_key(to, name, room);

		KV_TRY(tree_seek_key(&o->cursor, key));
		KV_TRY(tree_insert(&o->cursor, (TreeItem){ .key = key, .weight = 1 }));
	}
	return order_store(o, c);
}

static Status
deadline_by_name(Collection *c, Slice name, uint64_t *deadline)
{
	Slice value;
	Status st = fields_have_deadlines(c) ? parts_get(c->parts, PART_DEADLINE, name, &value) : ST_NOT_FOUND;

	*deadline = 0;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (value.len != DEADLINE_SIZE)
		return parts_damaged("the deadline of a field");
	*deadline = get_u64(value.data);
	return ST_OK;
}

Status
fields_deadline(Collection *c, Slice field, uint64_t *deadline)
{
	uint8_t room[SHORT_NAME_MAX];

	KV_TRY(deadline_by_name(c, short_name(field, room), deadline));
	if (*deadline != 0)
		*deadline = fields_shifted(*deadline, shift_of(c));
	return ST_OK;
}

Status
fields_set_deadline(Collection *c, Slice field, uint64_t deadline)
{
	uint8_t room[SHORT_NAME_MAX], bytes[DEADLINE_SIZE];
	Slice name = short_name(field, room);
	uint64_t before;
	Order o;

	KV_DEBUG_ASSERT(deadline == 0 || !collection_is_inline(c) ||
					fields_get(c, field, &(Slice){ 0 }) != ST_NOT_FOUND);
	if (deadline != 0)
		deadline = fields_shifted(deadline, -shift_of(c));
	KV_TRY(deadline_by_name(c, name, &before));
	if (before == deadline)
		return ST_OK;
	if (collection_is_inline(c))
		KV_TRY(fields_move_to_table(c));
	put_u64(bytes, deadline);
	KV_TRY(deadline != 0 ? parts_put(c->parts, PART_DEADLINE, name, slice_of(bytes, sizeof bytes))
						 : parts_delete(c->parts, PART_DEADLINE, name));
	return order_close(&o, order_change(&o, c, name, before, deadline));
}

/* Opens the tree of deadlines, with the cursor at the first field whose deadline is not before `from`. */
static Status
order_open_at(Order *o, Collection *c, uint64_t from)
{
	uint8_t room[PART_NUMBER_SIZE];

	KV_TRY(order_open(o, c));
	return tree_seek_key(&o->cursor, part_number(from > 1 ? fields_shifted(from, -shift_of(c)) : 0, room));
}

static Status
field_at_cursor(const Order *o, Collection *c, uint64_t until, Slice *field, uint64_t *deadline)
{
	Slice name = { 0 };
	TableRow row;

	KV_TRY(order_item(o, deadline, &name));
	*deadline = fields_shifted(*deadline, shift_of(c));
	if (*deadline > until)
		return ST_NOT_FOUND;
	KV_TRY(table_by_name(c, name, &row));
	*field = row.field;
	return ST_OK;
}

static Status
find_first(Order *o, Collection *c, uint64_t from, uint64_t until, Slice *field, uint64_t *deadline)
{
	KV_TRY(order_open_at(o, c, from));
	return field_at_cursor(o, c, until, field, deadline);
}

Status
fields_first_due(Collection *c, uint64_t from, uint64_t until, Slice *field, uint64_t *deadline)
{
	Order o;

	if (!fields_have_deadlines(c))
		return ST_NOT_FOUND;
	return order_close(&o, find_first(&o, c, from, until, field, deadline));
}

static Status
find_by_rank(Order *o, Collection *c, uint64_t rank, Slice *field, uint64_t *deadline)
{
	KV_TRY(order_open(o, c));
	KV_TRY(tree_seek_position(&o->cursor, rank));
	return field_at_cursor(o, c, UINT64_MAX, field, deadline);
}

Status
fields_by_deadline(Collection *c, uint64_t rank, Slice *field, uint64_t *deadline)
{
	Order o;

	if (!fields_have_deadlines(c))
		return ST_NOT_FOUND;
	return order_close(&o, find_by_rank(&o, c, rank, field, deadline));
}

static Status
deadline_in_key(const Collection *c, Slice key, uint64_t *deadline)
{
	if (key.len <= DEADLINE_SIZE)
		return parts_damaged("the deadline of a field");
	*deadline = fields_shifted(part_number_of(key.data), shift_of(c));
	return ST_OK;
}

static Status
find_last(Order *o, Collection *c, uint64_t exact_until, uint64_t *deadline)
{
	uint64_t at_least = 0;

	KV_TRY(order_open(o, c));
	if (c->count == 0 || tree_weight(&o->tree) != c->count)
		return ST_OK;
	KV_TRY(deadline_in_key(c, tree_last_root_key(&o->tree), &at_least));
	if (at_least > exact_until) {
		*deadline = at_least;
		return ST_OK;
	}
	KV_TRY(tree_seek_position(&o->cursor, c->count - 1));
	return deadline_in_key(c, o->cursor.item.key, deadline);
}

Status
fields_last_deadline(Collection *c, uint64_t exact_until, uint64_t *deadline)
{
	Order o;

	*deadline = UINT64_MAX;
	return fields_have_deadlines(c) ? order_close(&o, find_last(&o, c, exact_until, deadline)) : ST_OK;
}

/* ---- the view */

static void
record_deadline(FieldView *v, uint64_t deadline)
{
	if (deadline <= v->now_ms && deadline > v->expired_at)
		v->expired_at = deadline;
	if (v->now_ms != 0 && deadline > v->now_ms && (v->live_until == 0 || deadline < v->live_until))
		v->live_until = deadline;
}

Status
fields_is_expired(Collection *c, Slice field, bool *expired)
{
	uint64_t deadline = 0;

	*expired = false;
	if (c->view.now_ms == 0 || !fields_have_deadlines(c))
		return ST_OK;
	if (c->view.live_until != 0 && c->view.live_until <= fields_earliest(c))
		/* The view already depends on the earliest deadline, so this field is live and adds nothing. */
		return ST_OK;
	KV_TRY(fields_deadline(c, field, &deadline));
	record_deadline(&c->view, deadline);
	*expired = deadline != 0 && deadline <= c->view.now_ms;
	return ST_OK;
}

static Status
record_cursor_deadline(const Order *o, Collection *c)
{
	uint64_t deadline = 0;

	KV_TRY(deadline_in_key(c, o->cursor.item.key, &deadline));
	record_deadline(&c->view, deadline);
	return ST_OK;
}

/* Counts the fields that have not expired. That depends on the last field that has, and on the next one that will. */
static Status
count_live(Order *o, Collection *c, uint64_t *live)
{
	KV_TRY(order_open_at(o, c, c->view.now_ms + 1));
	if (o->cursor.position == 0 || o->cursor.position > c->count)
		return parts_damaged("the order of the deadlines");
	*live = c->count - o->cursor.position;
	if (o->cursor.valid)
		KV_TRY(record_cursor_deadline(o, c));
	KV_TRY(tree_previous(&o->cursor));
	return record_cursor_deadline(o, c);
}

Status
fields_count_live(Collection *c, uint64_t *live)
{
	Order o;

	*live = c->count;
	if (fields_have_expired(c))
		return order_close(&o, count_live(&o, c, live));
	if (c->view.now_ms != 0 && fields_have_deadlines(c))
		record_deadline(&c->view, fields_earliest(c));
	return ST_OK;
}

/* ---- checking */

static Status
check_order(Order *o, Collection *c, uint64_t *parts)
{
	uint64_t listed = 0, stored;
	Slice name = { 0 };
	TableRow row;

	KV_TRY(order_open(o, c));
	KV_TRY(tree_check(&o->tree, parts));
	KV_TRY(tree_seek_first(&o->cursor));
	if (order_item(o, &listed, &name) != ST_OK || listed != get_u64(c->body.data))
		return parts_damaged("the earliest deadline");
	for (; o->cursor.valid; ++*parts) {
		KV_TRY(order_item(o, &listed, &name));
		KV_TRY(table_by_name(c, name, &row));
		KV_TRY(deadline_by_name(c, name, &stored));
		if (stored != listed)
			return parts_damaged("the order of the deadlines");
		parts_forget(c->parts);
		KV_TRY(tree_next(&o->cursor));
	}
	return ST_OK;
}

Status
fields_check_deadlines(Collection *c, uint64_t *parts)
{
	Order o;

	KV_DEBUG_ASSERT(fields_have_deadlines(c));
	return order_close(&o, check_order(&o, c, parts));
}
