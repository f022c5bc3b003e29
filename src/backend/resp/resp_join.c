/*
 * resp_join.c - finds the requests that can share a transaction, and runs them. A backend runs it.
 *
 * Joining must not change an answer. So if the transaction is refused as a whole, for its size or for one key's
 * permissions, each of its requests runs alone.
 */
#include "launcher/resp_renames.h"
#include "resp_join.h"

#include "backend/audit_keys.h"
#include "backend/joining.h"
#include "ipc/shortcut.h"
#include "resp_admit.h"
#include "resp_collection.h"
#include "storage/size_limit.h"
#include "resp_forecast.h"

#define JOIN_REQUESTS_MAX 64
#define JOIN_BYTES_MAX ((size_t) 256 << 10) /* of the requests after the first one */

typedef struct Join {
	RespRequest request[JOIN_REQUESTS_MAX];
	int n;
	Buf args;   /* Slice[] of all requests but the first */
	size_t end; /* of the last one in the input */
} Join;

/* Shards, tracking, CLIENT REPLY, MONITOR and the audit of keys all need to see each request by itself. */
static bool
may_join(const RespClient *k)
{
	const Client *c = &k->client;

	return c->in_at < c->in.len && c->in_at > k->batch.alone_until && route_all_here() &&
		   k->parser.room <= 1 && k->tracking == NULL && k->reply == REPLY_ON && !audit_keys_on() &&
		   shortcut_is_on(SHORTCUT_JOIN) && !slow_wants_each();
}

/* Strings do not join, because a watcher gets each value of a string. Of a collection it only gets the size. */
static bool
joins(const RespCommand *c)
{
	static const char *const groups[] = { "list", "hash", "sorted-set", "set", "stream" };

	if ((c->flags & (RESP_ATOMIC | RESP_FAST | RESP_BLOCKS)) != (RESP_ATOMIC | RESP_FAST))
		return false;
	for (size_t i = 0; i < sizeof groups / sizeof *groups; i++)
		if (strcmp(c->group, groups[i]) == 0)
			return true;
	return false;
}

/* At a full quota, a command would get through with the allowance of another. */
static bool
has_other_rule(const Join *j, const RespCommand *c)
{
	return RESP_WHEN_FULL(c->flags) != RESP_WHEN_FULL(j->request[0].command->flags) && size_limits_exist() &&
		   size_limits_are_tight();
}

/* Add the next request of the input, if all of it has come and it joins. Its arguments stay in the input. */
static bool
add_next(const RespClient *k, RespParser *parser, Join *j)
{
	const Client *c = &k->client;
	size_t left = c->in.len - j->end, room = JOIN_BYTES_MAX - (j->end - c->in_at), used;
	Slice in = slice_of(c->in.data + j->end, left < room ? left : room);
	RespRequest *r = &j->request[j->n];

	if (in.len == 0 || in.data[0] != '*' || resp_parse(parser, in, &used) != RESP_REQUEST)
		return false;
	r->arg = resp_args(parser, &r->n);
	r->command = resp_find_sent(k, r->arg[0]);
	if (r->command == NULL || !joins(r->command) || !resp_has_arity(r->command, r->n) ||
		has_other_rule(j, r->command) || buf_append_slice(&j->args, slice_buf(&parser->args)) != ST_OK)
		return false;
	j->end += used;
	j->n++;
	return true;
}

static void
gather(const RespClient *k, Join *j)
{
	RespParser parser = { .max_value = k->parser.max_value, .max_request = k->parser.max_request, .room = 1 };
	Slice *arg;

	while (j->n < JOIN_REQUESTS_MAX && add_next(k, &parser, j))
		continue;
	buf_free(&parser.args);
	buf_free(&parser.copies);
	arg = (Slice *) (void *) j->args.data;
	for (int i = 1; i < j->n; arg += j->request[i++].n)
		j->request[i].arg = arg;
}

static bool
forecast_request(void *join, size_t i, Prefetch *p)
{
	const Join *j = join;

	resp_forecast_first(p, &j->request[i], resp_client(my_client)->database);
	return i + 1 < (size_t) j->n;
}

/* TxnBody */
static Status
run_all(Txn *t, void *join)
{
	const Join *j = join;
	RespClient *k = resp_client(txn_client(t));
	Status st = ST_OK;
	Forecast f;

	forecast_begin(&f, forecast_request, join);
	route_forget_refusal(&k->router); /* of an earlier run of this body */
	txn_join_nothing(t);
	txn_forbid_staging(t); /* alone, each of them costs only what it changes */
	for (const RespRequest *r = j->request; st == ST_OK && r < j->request + j->n; r++)
		st = resp_call_in(t, r, r->command->run);
	return forecast_end(&f, st);
}

static Status
run_joined(RespClient *k, Join *j, bool *taken)
{
	Client *c = &k->client;
	size_t first_end = c->in_at;
	Status st;

	KV_TRY(resp_submit(k));
	c->in_at = j->end;
	st = resp_txn(k, run_all, j, c->out.len, j->n);
	*taken = st == ST_OK || st == ST_OUTCOME_UNKNOWN;
	if (!*taken) {
		c->in_at = first_end;
		if (client_is_parked(c))
			return ST_BUSY;
		(void) client_take_put_back(c);
		attempt_discard();
		k->batch.alone_until = j->end;
		return ST_OK;
	}
	shortcut_count(SHORTCUT_JOIN);
	for (int i = 1; i < j->n; i++)
		resp_admit_joined(k, &j->request[i]);
	return st == ST_OK ? ST_OK : resp_refuse_each(k, st, j->n);
}

Status
resp_join(RespClient *k, const RespRequest *r, bool *taken)
{
	Join j;
	Status st = ST_OK;

	*taken = false;
	if (!may_join(k) || !joins(r->command))
		return ST_OK;
	j = (Join){ .n = 1, .end = k->client.in_at };
	j.request[0] = *r;
	gather(k, &j);
	if (j.n > 1)
		st = run_joined(k, &j, taken);
	buf_free(&j.args);
	return st;
}
