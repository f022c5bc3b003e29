/*
 * resp_pool.c - which Redis connections and requests a pool backend can serve, by the rows of the commands.
 */
#include "resp_pool.h"

#include <stdlib.h>

#include "cluster/resp_forward.h"
#include "cluster/resp_length.h"
#include "resp_pause.h"
#include "common/config.h"
#include "resp_commands.h"
#include "resp_early.h"
#include "resp_options.h"
#include "resp_word.h"
#include "scripts/resp_script.h"

enum { CONTEXT_DATABASE, CONTEXT_VERSION };

_Static_assert(RESP_NAME_MAX <= POOL_NAME_MAX, "a client's name moves with it");

/* ---- connections */

/* With shards, a backend remembers which slots its client has used (resp_slot_guess.h). */
static bool
save(const Client *c, PoolState *out)
{
	const RespClient *k = (const RespClient *) (const void *) c;

	if (k->multi != NULL || k->subscriptions != NULL || k->tracking != NULL || k->feed != NULL ||
		k->reply != REPLY_ON || k->lacks_database || k->wants_debugger || k->no_touch ||
		k->counts_for_follower || k->needs_proof || k->router.from_node || k->router.knows_shards ||
		resp_coming(&k->parser) || shard_number() != 0)
		return false;
	out->context[CONTEXT_DATABASE] = (uint8_t) k->database;
	out->context[CONTEXT_VERSION] = (uint8_t) k->version;
	out->term = resp_early_term(k); /* a pool backend does not note who has sent SETs */
	out->name_len = (uint16_t) k->name.len;
	if (k->name.len > 0)
		memcpy(out->name, k->name.data, k->name.len);
	return true;
}

static Status
restore(Client *c, const PoolState *state)
{
	RespClient *k = resp_client(c);

	k->database = state->context[CONTEXT_DATABASE];
	k->version = state->context[CONTEXT_VERSION];
	if (pool_calls != NULL)
		return ST_OK;
	k->early_term = state->term;
	return buf_set(&k->name, slice_of(state->name, state->name_len));
}

static Client *
new_client(void)
{
	RespClient *k = calloc(1, sizeof *k);

	if (k == NULL)
		return NULL;
	k->router = (Router){ .kind = &resp_route_kind, .client = &k->client };
	return &k->client;
}

/* ---- requests */

/* Does a command that is RESP_WRITE run as a transaction with these arguments? A wrong guess only costs a sync. */
static bool
writes_atomically(const RespRequest *r)
{
	RespComparison comparison;

	if (r->n > 3 && strstr(r->command->name, "expire") != NULL) /* with NX or its like */
		return true;
	for (int i = 3; i < r->n && resp_command_is(r->command, "set"); i++)
		if (resp_is_word(r->arg[i], "get") || resp_comparison(r->arg[i], r->arg[i], &comparison))
			return true;
	return false;
}

static PoolClass
class_of(const RespRequest *r)
{
	const int never = RESP_PARENT | RESP_BLOCKS | RESP_ALL_KEYS | RESP_PATTERN | RESP_ADMIN | RESP_NO_MULTI;
	const RespCommand *c = r->command;

	if (c == NULL || (c->flags & never) != 0 || !resp_has_arity(c, r->n))
		return POOL_LEAVES;
	if (resp_may_be_paused() && resp_pause_holds(c))
		return POOL_LEAVES;
	if (!resp_touches_keys(c))
		return resp_command_is(c, "ping") || resp_command_is(c, "echo") || resp_command_is(c, "time")
				   ? POOL_LOCAL
				   : POOL_LEAVES;
	if (c->keys.first == 0 && c->keys.find == NULL && (c->flags & RESP_PUBSUB) == 0)
		return POOL_LEAVES;
	/* A request that was forwarded cannot be put back, so there it has to be one that is always quick. */
	if (!route_all_here() && (shard_number() != 0 || resp_may_be_slow(c)))
		return POOL_LEAVES;
	if ((c->flags & RESP_ATOMIC) != 0 || c->keys.find == resp_script_keys ||
		((c->flags & RESP_WRITE) != 0 && writes_atomically(r)))
		return POOL_TXN;
	return (c->flags & RESP_WRITE) != 0 ? POOL_WRITE : POOL_READ;
}

/* The request at the front of `in`. *r lives until the next call. */
static PoolUnit
next_request(Slice in, RespRequest *r)
{
	static RespParser parser;
	RespFound found;
	size_t used;

	r->command = NULL;
	if (in.len == 0)
		return (PoolUnit){ .class = POOL_MORE };
	parser = (RespParser){
		.max_value = KV_KEY_MAX, .max_request = KV_RECORD_MAX, .args = parser.args, .copies = parser.copies
	};
	buf_clear(&parser.args);
	found = resp_parse(&parser, in, &used);
	if (found != RESP_REQUEST)
		return (PoolUnit){ .class = found == RESP_MORE && !resp_refusing(&parser) ? POOL_MORE : POOL_LEAVES };
	r->arg = resp_args(&parser, &r->n);
	r->command = memchr(r->arg[0].data, '|', r->arg[0].len) == NULL ? resp_find(r->arg[0]) : NULL;
	if (r->command == NULL)
		return (PoolUnit){ .class = POOL_LEAVES };
	return (PoolUnit){ class_of(r), (uint32_t) used, 1, r->command->counts, false, r->command->name, NULL };
}

static bool
is_bare(const RespRequest *r, const char *name)
{
	return r->command != NULL && r->n == 1 && resp_command_is(r->command, name);
}

/* All from MULTI to EXEC, if that has arrived whole. At a follower it would wait for the leader by itself. */
static PoolUnit
transaction(Slice in, PoolUnit all)
{
	bool writes = false;
	RespRequest r;

	while (route_all_here()) {
		PoolUnit next = next_request(slice_of(in.data + all.len, in.len - all.len), &r);

		all.len += next.len;
		all.answers++;
		if (is_bare(&r, "exec"))
			return (PoolUnit){ .class = writes ? POOL_TXN : POOL_READ,
							   .len = all.len,
							   .answers = all.answers,
							   .command = r.command->counts,
							   .name = r.command->name };
		if (next.class >= POOL_CLASSES)
			break;
		writes |= next.class > POOL_READ;
	}
	return (PoolUnit){ .class = POOL_LEAVES };
}

static PoolUnit
next_unit(Slice in, const PoolState *state)
{
	RespRequest r;
	PoolUnit unit = next_request(in, &r);

	(void) state;
	return unit.class == POOL_LEAVES && is_bare(&r, "multi") ? transaction(in, unit) : unit;
}

const PoolKind resp_pool_kind = { save, restore, new_client, next_unit, resp_answer_length };
