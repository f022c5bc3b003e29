/*
 * resp_cmd_sort.c - SORT and SORT_RO: sort the elements of a list, a set or a sorted set, in memory.
 *
 * The options BY and GET have patterns such as "weight_*", in which each element replaces the star to name another key.
 * Those keys are not known before the command runs, so each is checked when it is read: the client needs the permission
 * for it, and it has to be in the shard of the source. A SORT with STORE is an optimistic transaction, and runs again
 * if one of them changes. Strings are compared by their bytes, as in the C locale.
 */
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#include "backend/shards.h"
#include "backend/joining.h"
#include "backend/work.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_elements.h"
#include "syntax/resp_word.h"
#include "types/fields.h"

/* ---- options */

typedef enum Word {
	WORD_UNKNOWN,
	WORD_ASC,
	WORD_DESC,
	WORD_ALPHA,
	WORD_LIMIT,
	WORD_STORE,
	WORD_BY,
	WORD_GET
} Word;

static const struct {
	const char *text;
	int arguments;
} words[] = {
	[WORD_UNKNOWN] = { "", 0 },    [WORD_ASC] = { "asc", 0 },     [WORD_DESC] = { "desc", 0 },
	[WORD_ALPHA] = { "alpha", 0 }, [WORD_LIMIT] = { "limit", 2 }, [WORD_STORE] = { "store", 1 },
	[WORD_BY] = { "by", 1 },       [WORD_GET] = { "get", 1 },
};

/* Returns the option at the index *at, and moves *at to the next option. *argument points after the option's word. */
static Word
next_option(const RespRequest *r, int *at, const Slice **argument)
{
	Word word = WORD_GET;

	while (word != WORD_UNKNOWN &&
		   !(resp_is_word(r->arg[*at], words[word].text) && *at + words[word].arguments < r->n))
		word--;
	*argument = r->arg + *at + 1;
	*at += 1 + words[word].arguments;
	return word;
}

/* Returns the keys of a SORT: the source, and that of the last STORE. */
static RespKeys
sort_keys(const RespRequest *r)
{
	RespKeys keys = { r->arg + 1, 1, 1 };
	const Slice *argument;

	for (int at = 2; at < r->n;)
		if (next_option(r, &at, &argument) == WORD_STORE) {
			keys.step = (size_t) (argument - keys.first);
			keys.span = keys.step + 1;
		}
	return keys;
}

/* One element of the source. */
typedef struct Item {
	Slice member;
	/* The text that ALPHA compares. Its data is NULL if BY has found nothing. */
	Slice text;
	double number;
	size_t position;
} Item;

typedef struct Sort {
	RespClient *k;
	const RespRequest *r;
	bool descending, alpha, keeps_order;
	int64_t offset, count;
	const Slice *by, *destination;
	size_t gets;
	/* The remaining members are set while the command runs. */
	Collection *source, *target;
	ARRAY_OF(Item) items;
	/* The strings of `items` are allocated here. */
	Arena memory;
	/* The bytes of `items` and `memory` together, for the memory limit. */
	size_t bytes;
	/* The key that a BY or GET pattern has last named, and the value that was read there. */
	Buf key, value;
} Sort;

/* Returns the text up to its first zero byte. Redis reads a pattern as a C string while it looks for "*" and "->". */
static Slice
before_zero(Slice s)
{
	const uint8_t *zero = s.len > 0 ? memchr(s.data, 0, s.len) : NULL;

	return zero != NULL ? slice_of(s.data, (size_t) (zero - s.data)) : s;
}

static const uint8_t *
star_of(Slice pattern)
{
	pattern = before_zero(pattern);
	return pattern.len > 0 ? memchr(pattern.data, '*', pattern.len) : NULL;
}

static Status
take_options(Sort *s, bool may_store)
{
	for (int at = 2; at < s->r->n;) {
		const Slice *argument;
		Word word = next_option(s->r, &at, &argument);

		if (word == WORD_UNKNOWN || (word == WORD_STORE && !may_store))
			return status_fail(ST_BAD_REQUEST, "syntax error");
		if (word == WORD_LIMIT &&
			!(integer_parse(argument[0], &s->offset) && integer_parse(argument[1], &s->count)))
			return ST_NOT_INTEGER;
		if (word == WORD_ASC || word == WORD_DESC)
			s->descending = word == WORD_DESC;
		if (word == WORD_STORE)
			s->destination = argument;
		if (word == WORD_BY)
			s->by = argument;
		s->keeps_order |= word == WORD_BY && star_of(*argument) == NULL;
		s->alpha |= word == WORD_ALPHA;
		s->gets += word == WORD_GET;
	}
	return ST_OK;
}

/* ---- patterns */

/* Cuts "->field" off the part of a pattern that follows its star. The field is empty if there is none. */
static Slice
cut_field(Slice *rest)
{
	Slice text = before_zero(*rest), field = { 0 };

	for (size_t i = 0; i + 2 < text.len && field.len == 0; i++)
		if (text.data[i] == '-' && text.data[i + 1] == '>') {
			field = slice_of(rest->data + i + 2, rest->len - i - 2);
			rest->len = i;
		}
	return field;
}

/*
 * Refuse a key of a BY or GET pattern that is not in the source's shard. This is an error and no redirect, because the
 * request belongs to the shard of its source.
 */
static Status
check_same_shard(const Sort *s, Slice key)
{
	const Slice both[] = { s->r->arg[1], key };
	Status st =
		s->k->database == 0 || shards_cut_databases() ? op_check_keys(both, 2, 1, s->k->database) : ST_OK;

	if (st != ST_CROSS_SHARD)
		return st;
	st = status_fail(ST_BAD_REQUEST, "the keys that BY and GET name must be in the shard of the sorted key: "
									 "with hashed keys, give the key and the patterns the same {tag}");
	if (s->k->txn != NULL)
		st = txn_break(s->k->txn, st);
	return op_record_apart(st, cut_in(s->k->database, both[0]), cut_in(s->k->database, key));
}

static Status
read_field(Sort *s, Slice key, Slice field)
{
	size_t open_count = op_collections_open_count();
	Collection *hash;
	Slice value;
	Status st = resp_open(s->k, key, TYPE_HASH, &hash);

	if (st == ST_OK)
		st = fields_get(hash, field, &value);
	if (st == ST_OK)
		st = buf_set(&s->value, value);
	KV_TRY(op_collections_close(open_count));
	return st;
}

static Status
read_string(Sort *s, Slice key)
{
	Entry e;

	KV_TRY(resp_get(s->k, key, &e));
	return buf_set(&s->value, e.value);
}

/*
 * Read the value that a pattern names for this member. It is valid until the next call. Returns NOT_FOUND if there is
 * none, or if the key has another type.
 */
static Status
look_up(Sort *s, Slice pattern, Slice member, Slice *value)
{
	static const uint8_t room[OP_KEY_ROOM];
	const uint8_t *star = star_of(pattern);
	Slice rest, field, key;
	Status st;

	*value = member;
	if (slice_eq(before_zero(pattern), slice_str("#")))
		return ST_OK;
	if (star == NULL)
		return ST_NOT_FOUND;
	rest = slice_of(star + 1, pattern.len - (size_t) (star + 1 - pattern.data));
	field = cut_field(&rest);
	KV_TRY(buf_set(&s->key, slice_of(room, sizeof room)));
	KV_TRY(buf_append(&s->key, pattern.data, (size_t) (star - pattern.data)));
	KV_TRY(buf_append_slice(&s->key, member));
	KV_TRY(buf_append_slice(&s->key, rest));
	key = slice_of(s->key.data + sizeof room, s->key.len - sizeof room);
	if (resp_check_key(key) != ST_OK)
		return ST_NOT_FOUND;
	KV_TRY(check_same_shard(s, key));
	KV_TRY(permissions_key(resp_internal(s->k, key), PERM_READ));
	op_join_pair(resp_space(s->k->database), s->r->arg[1], key);
	st = field.len > 0 ? read_field(s, key, field) : read_string(s, key);
	*value = slice_buf(&s->value);
	return st == ST_WRONG_TYPE ? ST_NOT_FOUND : st;
}

/* ---- sorting */

static Item *
items_of(const Sort *s, size_t *n)
{
	*n = ARRAY_COUNT(s->items);
	return s->items.items;
}

/* Copy a text into the sort's memory. The copy ends with a zero byte, for strtod(). */
static Status
keep_text(Sort *s, Slice text, Slice *copy)
{
	uint8_t *room;

	s->bytes += text.len + sizeof(Item);
	KV_TRY(work_hold(WORK_RESULT, s->bytes));
	room = arena_alloc(&s->memory, text.len + 1);
	if (room == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the elements to sort");
	if (text.len > 0)
		memcpy(room, text.data, text.len);
	room[text.len] = 0;
	*copy = slice_of(room, text.len);
	return ST_OK;
}

static Status
add_item(void *arg, const Element *e)
{
	Sort *s = arg;
	Item item = { .position = s->items.buf.len / sizeof item };

	KV_TRY(keep_text(s, e->member, &item.member));
	return buf_append(&s->items.buf, &item, sizeof item);
}

static Status
weigh_item(Sort *s, Item *item)
{
	Slice value;
	Status st = s->by != NULL ? look_up(s, *s->by, item->member, &value) : ST_OK;
	char *end;

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	item->text = item->member;
	if (s->by != NULL)
		KV_TRY(keep_text(s, value, &item->text));
	if (s->alpha)
		return ST_OK;
	errno = 0;
	item->number = strtod((const char *) item->text.data, &end);
	if (*end != '\0' || errno == ERANGE || isnan(item->number))
		return status_fail(ST_BAD_REQUEST, "One or more scores can't be converted into double");
	return ST_OK;
}

static int
by_number(const void *a, const void *b)
{
	const Item *x = a, *y = b;

	return x->number < y->number ? -1 : x->number > y->number ? 1 : slice_cmp(x->member, y->member);
}

static int
by_text(const void *a, const void *b)
{
	const Item *x = a, *y = b;
	int order = (x->text.data != NULL) - (y->text.data != NULL);

	if (x->text.data != NULL && y->text.data != NULL)
		order = slice_cmp(x->text, y->text);
	return order != 0 ? order : (x->position > y->position) - (x->position < y->position);
}

/*
 * Sort the items in ascending order. A descending result is read from the end, so ties are reversed here to keep their
 * order.
 */
static Status
sort_items(Sort *s)
{
	size_t n;
	Item *item = items_of(s, &n);

	for (size_t i = 0; i < n; i++) {
		KV_TRY(weigh_item(s, &item[i]));
		item[i].position = s->descending ? n - i : i;
	}
	if (n > 1)
		qsort(item, n, sizeof *item, s->alpha ? by_text : by_number);
	return ST_OK;
}

/* ---- the result */

static Status
put_result(Sort *s, const Slice *value)
{
	if (s->target == NULL)
		return value != NULL ? resp_element(s->k, *value) : resp_null(s->k);
	parts_forget(s->target->parts);
	return collection_add(s->target, &(Element){ .member = value != NULL ? *value : slice_str("") });
}

static Status
put_results_of(Sort *s, Slice member)
{
	if (s->gets == 0)
		return put_result(s, &member);
	for (int at = 2; at < s->r->n;) {
		const Slice *pattern;
		Slice value;
		Status st;

		if (next_option(s->r, &at, &pattern) != WORD_GET)
			continue;
		st = look_up(s, *pattern, member, &value);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		KV_TRY(put_result(s, st == ST_OK ? &value : NULL));
	}
	return ST_OK;
}

static Status
open_keys(Sort *s)
{
	KV_TRY(resp_open(s->k, s->r->arg[1], TYPE_NONE, &s->source));
	if (s->source->type == TYPE_HASH || s->source->type == TYPE_STREAM || s->source->type == TYPE_JSON)
		return status_fail(ST_WRONG_TYPE, "a %s cannot be sorted", type_name(s->source->type));
	/* A set has no order of its own, but a stored result must be deterministic. */
	if (s->keeps_order && s->source->type == TYPE_SET) {
		s->descending &= s->destination != NULL;
		s->keeps_order = s->destination == NULL;
		s->alpha = true;
		s->by = NULL;
	}
	return s->destination != NULL ? resp_replace(s->k, *s->destination, TYPE_LIST, &s->target) : ST_OK;
}

/*
 * Load the items for a result of n elements after `skipped` ones. *first is the lowest index of the result in s->items.
 */
static Status
read_items(Sort *s, uint64_t skipped, uint64_t n, uint64_t *first)
{
	*first = s->descending ? s->source->count - skipped - n : skipped;
	if (!s->keeps_order) {
		KV_TRY(resp_walk_elements(s->source, collection_each, add_item, s));
		return sort_items(s);
	}
	KV_TRY(collection_each(s->source, *first, n, add_item, s));
	*first = 0;
	return ST_OK;
}

static Status
run_sort(Sort *s)
{
	uint64_t skipped = s->offset > 0 ? (uint64_t) s->offset : 0, n, first;
	const Item *item;
	size_t items;

	KV_TRY(open_keys(s));
	if (skipped > s->source->count)
		skipped = s->source->count;
	n = s->source->count - skipped;
	if (s->count >= 0 && (uint64_t) s->count < n)
		n = (uint64_t) s->count;
	if (s->target == NULL) {
		KV_TRY(resp_expect_elements(s->k, n * (s->gets > 0 ? s->gets : 1)));
		KV_TRY(resp_array(s->k, n * (s->gets > 0 ? s->gets : 1)));
	}
	KV_TRY(read_items(s, skipped, n, &first));
	item = items_of(s, &items);
	if (items < first + n)
		return parts_damaged("the number of elements");
	for (uint64_t i = 0; i < n; i++)
		KV_TRY(put_results_of(s, item[first + (s->descending ? n - 1 - i : i)].member));
	return s->target != NULL ? resp_answer_stored(s->k, s->target, CAUSE_SORTSTORE) : ST_OK;
}

static Status
cmd_sort(RespClient *k, const RespRequest *r)
{
	Sort s = { .k = k, .r = r, .count = -1 };
	Status st = take_options(&s, (r->command->flags & RESP_ATOMIC) != 0);

	if (st == ST_OK)
		st = resp_begin_read(k);
	if (st == ST_OK)
		st = permissions_not_denied(r->command->name);
	if (st != ST_OK)
		return resp_refuse(k, st);
	st = run_sort(&s);
	buf_free(&s.items.buf);
	buf_free(&s.key);
	buf_free(&s.value);
	arena_free(&s.memory);
	return st;
}

const RespCommand resp_sort_commands[] = {
	{ "sort",
	  cmd_sort,
	  -2,
	  RESP_ATOMIC,
	  ACCESS_KEYS,
	  { 1, 1, 1, sort_keys },
	  PROTO_GET,
	  "generic",
	  "key [BY by-pattern] [LIMIT offset count] [GET get-pattern ...] [ASC|DESC] [ALPHA] [STORE destination]",
	  "Sorts a list, a set or a sorted set, and returns or stores the result." },
	{ "sort_ro", cmd_sort, -2, RESP_READ | RESP_LEADER, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "generic",
	  "key [BY by-pattern] [LIMIT offset count] [GET get-pattern ...] [ASC|DESC] [ALPHA]",
	  "Sorts a list, a set or a sorted set, and returns the result." },
	{ 0 },
};
