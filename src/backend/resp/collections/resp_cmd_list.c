/*
 * resp_cmd_list.c - commands on lists, except those that pop (resp_cmd_pop.c).
 *
 * This file has Redis' arguments and answers, and types/list.h has the data structure. A command that writes runs in a
 * transaction at the leader: it opens the collection, changes it, and saves it with a Cause, which names the keyspace
 * notification. The log gets only the resulting puts and deletes, so replicas need not know the command.
 * resp_collection.h has the rules for errors.
 */
#include "resp_answer.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "syntax/resp_argument.h"
#include "resp_elements.h"
#include "resp_version.h"
#include "syntax/resp_word.h"
#include "types/list.h"

static uint64_t
magnitude(int64_t n)
{
	return n < 0 ? 0 - (uint64_t) n : (uint64_t) n;
}

/* Convert an index, which counts from the end if it is negative. Returns false if the list has no such element. */
static bool
resolve_index(const Collection *c, int64_t given, uint64_t *index)
{
	*index = given < 0 ? c->count - magnitude(given) : (uint64_t) given;
	return given < 0 ? magnitude(given) <= c->count : *index < c->count;
}

/* Open the list, and find the elements from the argument `start` to `stop`. */
static Status
open_range(RespClient *k, const RespRequest *r, Collection **c, uint64_t *first, uint64_t *n)
{
	int64_t start, stop;

	KV_TRY(resp_integer(r->arg[2], NULL, &start));
	KV_TRY(resp_integer(r->arg[3], NULL, &stop));
	KV_TRY((r->command->flags & RESP_READ) != 0 ? resp_open(k, r->arg[1], TYPE_LIST, c)
												: resp_open_to_write(k, r->arg[1], TYPE_LIST, c));
	*n = resp_index_range(start, stop, (int64_t) (*c)->count, first);
	return ST_OK;
}

/* ---- reading */

static Status
cmd_llen(RespClient *k, const RespRequest *r)
{
	Collection *c;

	KV_TRY(resp_open(k, r->arg[1], TYPE_LIST, &c));
	return resp_int(k, (int64_t) c->count);
}

static Status
cmd_lindex(RespClient *k, const RespRequest *r)
{
	Collection *c;
	int64_t given = 0;
	uint64_t index;

	KV_TRY(resp_open(k, r->arg[1], TYPE_LIST, &c));
	if (c->exists)
		KV_TRY(resp_integer(r->arg[2], NULL, &given));
	return resolve_index(c, given, &index) ? list_walk(c, LIST_LEFT, index, 1, resp_put_list_element, k)
										   : resp_null(k);
}

static Status
cmd_lrange(RespClient *k, const RespRequest *r)
{
	Collection *c;
	uint64_t first, n;

	KV_TRY(open_range(k, r, &c, &first, &n));
	KV_TRY(resp_expect_elements(k, n));
	KV_TRY(resp_array(k, n));
	return list_walk(c, LIST_LEFT, first, n, resp_put_list_element, k);
}

/* Parse one option of LPOS with its value. *many is set if the option is COUNT. */
static Status
take_lpos_option(Slice name, Slice value, ListSearch *search, bool *many)
{
	int64_t n;

	if (resp_is_word(name, "rank")) {
		KV_TRY(resp_integer(value, NULL, &n));
		if (n == INT64_MIN && !resp_as_7_0())
			return status_fail(ST_BAD_REQUEST, "value is out of range, value must between %lld and %lld",
							   (long long) -INT64_MAX, (long long) INT64_MAX);
		if (n == 0)
			return status_fail(
				ST_BAD_REQUEST,
				"RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
				"or use negative to start from the end of the list");
		search->from = n < 0 ? LIST_RIGHT : LIST_LEFT;
		search->skip = magnitude(n) - 1;
	} else if (resp_is_word(name, "count")) {
		KV_TRY(resp_integer_from(value, 0, "COUNT can't be negative", &n));
		search->matches = (uint64_t) n;
		*many = true;
	} else if (resp_is_word(name, "maxlen")) {
		KV_TRY(resp_integer_from(value, 0, "MAXLEN can't be negative", &n));
		search->length = (uint64_t) n;
	} else
		return resp_syntax_error();
	return ST_OK;
}

static Status
answer_indexes(RespClient *k, const Uint64Array *indexes, bool many)
{
	const uint64_t *index = indexes->items;
	size_t n = ARRAY_COUNT(*indexes);

	if (!many)
		return n > 0 ? resp_int(k, (int64_t) index[0]) : resp_null(k);
	KV_TRY(resp_expect_elements(k, n));
	KV_TRY(resp_array(k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(resp_int(k, (int64_t) index[i]));
	return ST_OK;
}

static Status
cmd_lpos(RespClient *k, const RespRequest *r)
{
	ListSearch search = { .element = r->arg[2], .matches = 1 };
	Uint64Array indexes = { 0 };
	bool many = false;
	Collection *c;
	Status st;

	for (int i = 3; i < r->n; i += 2)
		KV_TRY(i + 1 < r->n ? take_lpos_option(r->arg[i], r->arg[i + 1], &search, &many)
							: resp_syntax_error());
	KV_TRY(resp_open(k, r->arg[1], TYPE_LIST, &c));
	st = list_find(c, &search, &indexes.buf);
	if (st == ST_OK)
		st = answer_indexes(k, &indexes, many);
	buf_free(&indexes.buf);
	return st;
}

/* ---- writing */

/* Runs LPUSH, RPUSH, LPUSHX and RPUSHX. */
static Status
cmd_push(RespClient *k, const RespRequest *r)
{
	const char *name = r->command->name;
	bool left = name[0] == 'l', creates = name[strlen("lpush")] != 'x';
	Collection *c;

	KV_TRY(resp_check_elements(k, r->arg + 2, r->n - 2));
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_LIST, &c));
	if (!c->exists && !creates)
		return resp_int(k, 0);
	KV_TRY(list_push(c, left ? LIST_LEFT : LIST_RIGHT, r->arg + 2, (size_t) r->n - 2));
	KV_TRY(resp_save(c, left ? CAUSE_LPUSH : CAUSE_RPUSH));
	return resp_int(k, (int64_t) c->count);
}

/* Find the index of the first equal element. Returns NOT_FOUND if the list has none. */
static Status
find_first(Collection *c, Slice element, uint64_t *index)
{
	Buf indexes = { 0 };
	Status st = list_find(c, &(ListSearch){ .element = element, .matches = 1 }, &indexes);

	if (st == ST_OK && indexes.len == 0)
		st = ST_NOT_FOUND;
	if (st == ST_OK)
		memcpy(index, indexes.data, sizeof *index);
	buf_free(&indexes);
	return st;
}

static Status
cmd_linsert(RespClient *k, const RespRequest *r)
{
	bool after = resp_is_word(r->arg[2], "after");
	uint64_t pivot = 0;
	Collection *c;
	Status st;

	if (!after && !resp_is_word(r->arg[2], "before"))
		return resp_syntax_error();
	KV_TRY(resp_check_elements(k, r->arg + 4, 1));
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_LIST, &c));
	st = find_first(c, r->arg[3], &pivot);
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? resp_int(k, c->exists ? -1 : 0) : st;
	KV_TRY(list_insert(c, pivot + after, r->arg[4]));
	KV_TRY(resp_save(c, CAUSE_LINSERT));
	return resp_int(k, (int64_t) c->count);
}

static Status
cmd_lset(RespClient *k, const RespRequest *r)
{
	Collection *c;
	int64_t given;
	uint64_t index;

	KV_TRY(resp_check_elements(k, r->arg + 3, 1));
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_LIST, &c));
	if (!c->exists)
		return resp_error(k, "ERR no such key");
	KV_TRY(resp_integer(r->arg[2], NULL, &given));
	if (!resolve_index(c, given, &index))
		return resp_error(k, "ERR index out of range");
	KV_TRY(list_set(c, index, r->arg[3]));
	KV_TRY(resp_save(c, CAUSE_LSET));
	return resp_ok(k);
}

static Status
cmd_lrem(RespClient *k, const RespRequest *r)
{
	ListSearch search = { .element = r->arg[3] };
	Collection *c;
	int64_t count;
	uint64_t removed;

	KV_TRY(resp_integer(r->arg[2], NULL, &count));
	search.from = count < 0 ? LIST_RIGHT : LIST_LEFT;
	search.matches = magnitude(count);
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_LIST, &c));
	KV_TRY(list_remove_matches(c, &search, &removed));
	if (removed > 0)
		KV_TRY(resp_save(c, CAUSE_LREM));
	return resp_int(k, (int64_t) removed);
}

/* LTRIM saves the list even if nothing is removed, because Redis sends the keyspace notification then, too. */
static Status
cmd_ltrim(RespClient *k, const RespRequest *r)
{
	Collection *c;
	uint64_t first, n;

	KV_TRY(open_range(k, r, &c, &first, &n));
	if (c->exists) {
		KV_TRY(list_trim(c, first, c->count - first - n));
		KV_TRY(resp_save(c, CAUSE_LTRIM));
	}
	return resp_ok(k);
}

const RespCommand resp_list_commands[] = {
	{ "lindex", cmd_lindex, 3, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "list", "key index",
	  "Returns the element at an index." },
	{ "linsert", cmd_linsert, 5, RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "list",
	  "key BEFORE|AFTER pivot element", "Inserts an element next to another one." },
	{ "llen", cmd_llen, 2, RESP_READ | RESP_FAST | RESP_IDEMPOTENT, ACCESS_KEYS, RESP_KEY(1), PROTO_GET,
	  "list", "key", "Returns the length of a list." },
	{ "lpos", cmd_lpos, -3, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "list",
	  "key element [RANK rank] [COUNT num-matches] [MAXLEN len]", "Returns the indexes of equal elements." },
	{ "lpush", cmd_push, -3, RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "list", "key element [element ...]", "Adds elements at the left end." },
	{ "lpushx", cmd_push, -3, RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "list", "key element [element ...]", "Adds elements at the left end, if the list exists." },
	{ "lrange", cmd_lrange, 4, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "list", "key start stop",
	  "Returns the elements between two indexes." },
	{ "lrem", cmd_lrem, 4, RESP_REMOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE, "list",
	  "key count element", "Removes equal elements." },
	{ "lset", cmd_lset, 4, RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "list", "key index element",
	  "Replaces the element at an index." },
	{ "ltrim", cmd_ltrim, 4, RESP_REMOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1), PROTO_DELETE, "list",
	  "key start stop", "Keeps only the elements between two indexes." },
	{ "rpush", cmd_push, -3, RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "list", "key element [element ...]", "Adds elements at the right end." },
	{ "rpushx", cmd_push, -3, RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT,
	  "list", "key element [element ...]", "Adds elements at the right end, if the list exists." },
	{ 0 },
};
