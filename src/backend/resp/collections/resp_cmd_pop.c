/*
 * resp_cmd_pop.c - commands that pop from a list, and those that pop from one of several lists or sorted sets.
 *
 * A command that blocks, such as BLPOP, is the same function as its sibling that does not. The function never waits: if
 * all keys are empty, it says what to wait for, and runs again after a change (resp_block.h). So a waiting client keeps
 * no transaction open. Waiters queue for a key, so that a change wakes only the first.
 */
#include "common/kv_assert.h"
#include "syntax/resp_argument.h"
#include "blocking/resp_block.h"
#include "resp_elements.h"
#include "syntax/resp_word.h"
#include "resp_zset.h"
#include "types/list.h"

/* From which key, and at which end, a command pops. */
typedef struct Pop {
	CollectionType type;
	const Slice *keys;
	int n;
	/* The command pops from the right end of a list, or the highest scores of a sorted set. */
	bool high;
	int64_t timeout_ms;
} Pop;

static bool
is_blocking(const RespRequest *r)
{
	return (r->command->flags & RESP_BLOCKS) != 0;
}

/* Returns the command's name, without the leading B if it is a blocking command. */
static const char *
plain_name(const RespRequest *r)
{
	return r->command->name + is_blocking(r);
}

static CollectionType
type_of_command(const RespRequest *r)
{
	return plain_name(r)[0] == 'z' ? TYPE_ZSET : TYPE_LIST;
}

static Status
parse_end(Slice arg, CollectionType type, bool *high)
{
	*high = resp_is_word(arg, type == TYPE_LIST ? "right" : "max");
	return *high || resp_is_word(arg, type == TYPE_LIST ? "left" : "min") ? ST_OK : resp_syntax_error();
}

static uint64_t
at_most(const Collection *c, int64_t count)
{
	return (uint64_t) count < c->count ? (uint64_t) count : c->count;
}

/*
 * Open the first of the keys that has elements. If there is none, *c is NULL, and either the client is set to wait or
 * nothing() has answered. A client that waits ignores a key that has changed its type.
 */
static Status
open_first(RespClient *k, const Pop *pop, Status (*nothing)(RespClient *), Slice *key, Collection **c)
{
	RespWait wait = { .timeout_ms = pop->timeout_ms, .keys = pop->n, .in_line = true };

	for (int i = 0; i < pop->n; i++) {
		Status st = resp_open_to_write(k, pop->keys[i], pop->type, c);

		resp_block_passes(i);
		*key = pop->keys[i];
		if (st == ST_WRONG_TYPE && resp_has_blocked())
			wait.in_line = false;
		else if (st != ST_OK || (*c)->count > 0)
			return st;
	}
	*c = NULL;
	return resp_may_block() ? resp_block_wait(k, &wait) : nothing(k);
}

/* ---- lists */

/* Append n elements from one end of a list to the answer, and remove them. REQUIRES 0 < n <= c->count. */
static Status
pop_list(RespClient *k, Collection *c, bool right, uint64_t n)
{
	KV_DEBUG_ASSERT(n > 0 && n <= c->count);
	KV_TRY(resp_expect_elements(k, n));
	KV_TRY(list_walk(c, right ? LIST_RIGHT : LIST_LEFT, 0, n, resp_put_list_element, k));
	KV_TRY(list_trim(c, right ? 0 : n, right ? n : 0));
	return resp_save(c, right ? CAUSE_RPOP : CAUSE_LPOP);
}

/* Runs LPOP and RPOP. */
static Status
cmd_pop(RespClient *k, const RespRequest *r)
{
	bool many = r->n == 3;
	int64_t count = 1;
	Collection *c;

	if (r->n > 3)
		return resp_error(k, "ERR wrong number of arguments for '%s' command", r->command->name);
	if (many)
		KV_TRY(resp_integer_from(r->arg[2], 0, "value is out of range, must be positive", &count));
	KV_TRY(resp_open_to_write(k, r->arg[1], TYPE_LIST, &c));
	if (c->count == 0)
		return many ? resp_null_array(k) : resp_null(k);
	if (many)
		KV_TRY(resp_array(k, at_most(c, count)));
	return count > 0 ? pop_list(k, c, r->command->name[0] == 'r', at_most(c, count)) : ST_OK;
}

typedef struct Kept {
	Parts *parts;
	Slice element;
} Kept;

/* A ListVisit that copies the visited element into the Kept struct. */
static Status
keep_element(void *kept, uint64_t index, Slice element)
{
	(void) index;
	return parts_copy(((Kept *) kept)->parts, element, &((Kept *) kept)->element);
}

/* Move one element between two lists, which may be the same list, and answer with it. */
static Status
move_element(RespClient *k, Collection *from, bool from_right, Collection *to, bool to_right)
{
	Kept kept = { .parts = from->parts };

	KV_TRY(list_walk(from, from_right ? LIST_RIGHT : LIST_LEFT, 0, 1, keep_element, &kept));
	KV_TRY(resp_element(k, kept.element));
	KV_TRY(list_trim(from, !from_right, from_right));
	KV_TRY(list_push(to, to_right ? LIST_RIGHT : LIST_LEFT, &kept.element, 1));
	KV_TRY(resp_save(to, to_right ? CAUSE_RPUSH : CAUSE_LPUSH));
	return resp_save(from, from_right ? CAUSE_RPOP : CAUSE_LPOP);
}

/* Runs LMOVE, RPOPLPUSH, BLMOVE and BRPOPLPUSH. */
static Status
cmd_move(RespClient *k, const RespRequest *r)
{
	Pop pop = { .type = TYPE_LIST, .keys = r->arg + 1, .n = 1, .high = true };
	bool to_right = false;
	Collection *from, *to;
	Slice key;

	if (plain_name(r)[0] == 'l') {
		KV_TRY(parse_end(r->arg[3], TYPE_LIST, &pop.high));
		KV_TRY(parse_end(r->arg[4], TYPE_LIST, &to_right));
	}
	if (is_blocking(r))
		KV_TRY(resp_timeout_seconds(r->arg[r->n - 1], &pop.timeout_ms));
	KV_TRY(open_first(k, &pop, resp_null, &key, &from));
	if (from == NULL)
		return ST_OK;
	/* Check the destination first, because a refusal after the pop would end the whole MULTI. */
	KV_TRY(resp_check_key(r->arg[2]));
	KV_TRY(resp_open_to_write(k, r->arg[2], TYPE_LIST, &to));
	if (to != from)
		op_collection_drains(to);
	return move_element(k, from, pop.high, to, to_right);
}

/* ---- one of several keys */

/* Runs BLPOP, BRPOP, BZPOPMIN and BZPOPMAX. */
static Status
cmd_pop_first(RespClient *k, const RespRequest *r)
{
	Pop pop = { .type = type_of_command(r), .keys = r->arg + 1, .n = r->n - 2 };
	Collection *c;
	Slice key;

	pop.high = resp_command_is(r->command, "brpop") || resp_command_is(r->command, "bzpopmax");
	KV_TRY(resp_timeout_seconds(r->arg[r->n - 1], &pop.timeout_ms));
	KV_TRY(open_first(k, &pop, resp_null_array, &key, &c));
	if (c == NULL)
		return ST_OK;
	KV_TRY(resp_array(k, pop.type == TYPE_LIST ? 2 : 3));
	KV_TRY(resp_bulk(k, key));
	if (pop.type == TYPE_LIST)
		return pop_list(k, c, pop.high, 1);
	return resp_zpop((ZsetAnswer){ k, ZSET_FLAT }, c, pop.high, 1);
}

/* Finds the keys of LMPOP and similar commands, which give their number first. This is a RespKeyPositions.find. */
static RespKeys
counted_keys(const RespRequest *r)
{
	return resp_counted_keys(r, 1 + is_blocking(r));
}

static Status
parse_mpop(const RespRequest *r, Pop *pop, int64_t *count)
{
	RespKeys keys = counted_keys(r);
	int at = 2 + is_blocking(r) + (int) keys.span;
	int64_t n;

	KV_TRY(resp_integer_from(r->arg[1 + is_blocking(r)], 1, "numkeys should be greater than 0", &n));
	if (keys.span == 0 || at == r->n)
		return resp_syntax_error();
	*pop = (Pop){ .type = type_of_command(r), .keys = keys.first, .n = (int) keys.span };
	KV_TRY(parse_end(r->arg[at++], pop->type, &pop->high));
	*count = 1;
	if (at + 1 < r->n && resp_is_word(r->arg[at], "count")) {
		KV_TRY(resp_integer_from(r->arg[at + 1], 1, "count should be greater than 0", count));
		at += 2;
	}
	if (at < r->n)
		return resp_syntax_error();
	return is_blocking(r) ? resp_timeout_seconds(r->arg[1], &pop->timeout_ms) : ST_OK;
}

/* Runs LMPOP, ZMPOP, BLMPOP and BZMPOP. */
static Status
cmd_mpop(RespClient *k, const RespRequest *r)
{
	Collection *c;
	int64_t count;
	Slice key;
	Pop pop;

	KV_TRY(parse_mpop(r, &pop, &count));
	KV_TRY(open_first(k, &pop, resp_null_array, &key, &c));
	if (c == NULL)
		return ST_OK;
	KV_TRY(resp_array(k, 2));
	KV_TRY(resp_bulk(k, key));
	KV_TRY(resp_array(k, at_most(c, count)));
	if (pop.type == TYPE_LIST)
		return pop_list(k, c, pop.high, at_most(c, count));
	return resp_zpop((ZsetAnswer){ k, ZSET_PAIRS }, c, pop.high, at_most(c, count));
}

#define BLOCKING (RESP_ATOMIC | RESP_BLOCKS)

const RespCommand resp_pop_commands[] = {
	{ "blmove", cmd_move, 6, RESP_MOVES | BLOCKING, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_PUT, "list",
	  "source destination LEFT|RIGHT LEFT|RIGHT timeout", "As LMOVE, but waits for an element." },
	{ "blmpop",
	  cmd_mpop,
	  -5,
	  RESP_REMOVES | BLOCKING | RESP_SPANS,
	  ACCESS_KEYS,
	  { 0, 0, 0, counted_keys },
	  PROTO_DELETE,
	  "list",
	  "timeout numkeys key [key ...] LEFT|RIGHT [COUNT count]",
	  "As LMPOP, but waits for an element." },
	{ "blpop", cmd_pop_first, -3, RESP_REMOVES | BLOCKING | RESP_SPANS, ACCESS_KEYS, RESP_KEYS(1, -2, 1),
	  PROTO_DELETE, "list", "key [key ...] timeout",
	  "Pops at the left end of the first list that has elements, or waits for one." },
	{ "brpop", cmd_pop_first, -3, RESP_REMOVES | BLOCKING | RESP_SPANS, ACCESS_KEYS, RESP_KEYS(1, -2, 1),
	  PROTO_DELETE, "list", "key [key ...] timeout",
	  "Pops at the right end of the first list that has elements, or waits for one." },
	{ "brpoplpush", cmd_move, 4, RESP_MOVES | BLOCKING, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_PUT, "list",
	  "source destination timeout", "As RPOPLPUSH, but waits for an element." },
	{ "bzmpop",
	  cmd_mpop,
	  -5,
	  RESP_REMOVES | BLOCKING | RESP_SPANS,
	  ACCESS_KEYS,
	  { 0, 0, 0, counted_keys },
	  PROTO_DELETE,
	  "sorted-set",
	  "timeout numkeys key [key ...] MIN|MAX [COUNT count]",
	  "As ZMPOP, but waits for a member." },
	{ "bzpopmax", cmd_pop_first, -3, RESP_REMOVES | BLOCKING | RESP_FAST | RESP_SPANS, ACCESS_KEYS,
	  RESP_KEYS(1, -2, 1), PROTO_DELETE, "sorted-set", "key [key ...] timeout",
	  "Pops the highest member of the first sorted set that has members, or waits for one." },
	{ "bzpopmin", cmd_pop_first, -3, RESP_REMOVES | BLOCKING | RESP_FAST | RESP_SPANS, ACCESS_KEYS,
	  RESP_KEYS(1, -2, 1), PROTO_DELETE, "sorted-set", "key [key ...] timeout",
	  "Pops the lowest member of the first sorted set that has members, or waits for one." },
	{ "lmove", cmd_move, 5, RESP_MOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_PUT, "list",
	  "source destination LEFT|RIGHT LEFT|RIGHT",
	  "Pops an element from one list, and pushes it to another." },
	{ "lmpop",
	  cmd_mpop,
	  -4,
	  RESP_REMOVES | RESP_POPS | RESP_ATOMIC | RESP_POPS_FIRST,
	  ACCESS_KEYS,
	  { 0, 0, 0, counted_keys },
	  PROTO_DELETE,
	  "list",
	  "numkeys key [key ...] LEFT|RIGHT [COUNT count]",
	  "Pops from the first list that has elements." },
	{ "lpop", cmd_pop, -2, RESP_REMOVES | RESP_POPS | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_DELETE, "list", "key [count]",
	  "Removes elements at the left end, and returns them." },
	{ "rpop", cmd_pop, -2, RESP_REMOVES | RESP_POPS | RESP_ATOMIC | RESP_FAST | RESP_MERGES, ACCESS_KEYS,
	  RESP_KEY(1), PROTO_DELETE, "list", "key [count]",
	  "Removes elements at the right end, and returns them." },
	{ "rpoplpush", cmd_move, 3, RESP_MOVES | RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(1, 2, 1), PROTO_PUT, "list",
	  "source destination", "Pops at the right end of one list, and pushes at the left end of another." },
	{ "zmpop",
	  cmd_mpop,
	  -4,
	  RESP_REMOVES | RESP_POPS | RESP_ATOMIC | RESP_POPS_FIRST,
	  ACCESS_KEYS,
	  { 0, 0, 0, counted_keys },
	  PROTO_DELETE,
	  "sorted-set",
	  "numkeys key [key ...] MIN|MAX [COUNT count]",
	  "Pops from the first sorted set that has members." },
	{ 0 },
};
