/*
 * resp_whole_multi.c - finds a MULTI that has arrived with its EXEC, and can be forwarded as it is. Runs in a pool
 * backend.
 *
 * A *pool backend* is a process that serves many clients, and forwards their writes if another node leads. Normally a
 * MULTI is queued here, and is sent to the leader by itself at EXEC. A complete one can travel in one message (*frame*)
 * with the pipelined requests around it, and so shares their round trip and their sync.
 */
#include "ipc/shortcut.h"
#include "resp_commands.h"
#include "launcher/resp_renames.h"
#include "resp_forward.h"
#include "resp_pause.h"
#include "resp_rerun.h"
#include "resp_split.h"

/*
 * The most commands of a MULTI that is forwarded whole. A refusal takes back their answers, so those have to be in the
 * last piece of their frame.
 */
#define QUEUED_MAX 512

/*
 * Returns true if this node might have to answer one of the MULTI's requests itself. After a refusal by another node,
 * the MULTI is queued here, which finds the cause.
 */
static bool
must_answer_locally(const RespClient *k)
{
	return k->multi != NULL || k->tracking != NULL || k->client.subscribed || k->reply != REPLY_ON ||
		   k->lacks_database || k->wants_debugger || k->router.tries.n > 0 || resp_may_be_paused() ||
		   k->router.late.until > 0 || k->router.down.destinations.buf.len > 0;
}

const RespCommand *
resp_take_ahead(const Client *c, RespParser *parser, size_t *at, RespRequest *r)
{
	size_t used;

	if (*at == c->in.len || c->in.data[*at] != '*' ||
		resp_parse(parser, slice_after(slice_buf(&c->in), *at), &used) != RESP_REQUEST)
		return NULL;
	*at += used;
	r->arg = resp_args(parser, &r->n);
	r->command = resp_find_offered_in_words(r->arg, (size_t) r->n);
	return r->command != NULL && resp_has_arity(r->command, r->n) ? r->command : NULL;
}

/*
 * Returns the one destination of all requests up to the next EXEC, and in *end the offset after that EXEC. Returns
 * ROUTE_HERE if they have no common destination, if they are split, or if the EXEC has not arrived.
 */
static RouteDestination
find_exec(const RespClient *k, RespParser *parser, size_t *end)
{
	RouteDestination destination = ROUTE_HERE;
	const RespCommand *c;
	RespRequest r;
	Slice first_key = { 0 };
	bool may_split = true, may_part = false, is_idempotent = true;
	int n = 0;

	while ((c = resp_take_ahead(&k->client, parser, end, &r)) != NULL && (c->flags & RESP_EXECUTES) == 0) {
		RespKeys keys = resp_keys(&r);
		RouteRequest q = { .key = keys.span > 0 ? *keys.first : slice_of(NULL, 0),
						   .database = k->database,
						   .needs_leader = true };
		RouteDestination own = route_destination(&k->router, &q);

		if (own < ROUTE_LEADER || (destination != ROUTE_HERE && own != destination) ||
			(c->flags & (RESP_NO_MULTI | RESP_PARENT)) != 0 ||
			!(resp_touches_keys(c) || (c->flags & RESP_ECHOES) != 0))
			return ROUTE_HERE;
		if (++n > QUEUED_MAX || ((c->flags & (RESP_PATTERN | RESP_ALL_KEYS)) != 0 && shard_number() != 0))
			return ROUTE_HERE;
		destination = own;
		is_idempotent = is_idempotent && resp_rerun_is_idempotent_in_multi(&r);
		first_key = n == 1 ? q.key : first_key;
		may_split = may_split && resp_may_split(k, &r);
		may_part = may_split && (may_part || !resp_keys_stay_with(&r, first_key));
	}
	/* Only an EXEC that is sent by itself can wait for its outcome without a limit. */
	if (is_idempotent && resp_rerun_is_lone_worker_request(k, *end))
		return ROUTE_HERE;
	return c != NULL && !may_part ? destination : ROUTE_HERE;
}

RouteDestination
resp_destination_of_whole_multi(const RespClient *k, size_t *end)
{
	RespParser parser = { .max_value = k->parser.max_value, .max_request = k->parser.max_request, .room = 1 };
	RouteDestination destination;

	*end = k->client.in_at;
	if (!k->client.pooled || must_answer_locally(k) || !shortcut_is_on(SHORTCUT_MIX))
		return ROUTE_HERE;
	destination = find_exec(k, &parser, end);
	buf_free(&parser.args.buf);
	buf_free(&parser.copies);
	return destination;
}
