/*
 * resp_context.c - encodes the state of a Redis connection, so that another process can run its requests.
 *
 * A pool backend, a process with many clients, forwards their requests on a shared connection (a *link*), to another
 * node or to a local worker (a *borrowed* backend). The other end knows nothing of a client's SELECT or HELLO. So this
 * *context* travels with the requests, and comes back with the answers (backend/pool.h):
 *
 *   u8 version, u8 database, u8 flags, u64 RespClient.early_term, u16 Router.asked_shard, u16 n,
 *   and n times u16: the shards written to
 *
 * A later WAIT needs the term and the shards written to. On the way back, a borrowed backend appends the log positions
 * of its writes, which CLIENT TRACKING NOLOOP must not report (backend/own_writes.h). Another node appends the *table*
 * of its shard's key ranges, if the sender suspects that its own shard map is stale (route_doubt_map()).
 */
#include "backend/own_writes.h"
#include "backend/shards.h"
#include "common/coding.h"
#include "common/elog.h"
#include "resp_forward.h"
#include "resp_multi.h"
#include "resp_farewell.h"
#include "resp_outage.h"
#include "resp_kind.h"

enum {
	VERSION_AT,
	DATABASE_AT,
	FLAGS_AT,
	TERM_AT,
	ASKED_AT = TERM_AT + 8,
	SHARDS_AT = ASKED_AT + 2,
	HEAD_BYTES = SHARDS_AT + 2
};
enum {
	FLAG_NO_TOUCH = 1,
	FLAG_TAKES_MOVED = 2,
	FLAG_LACKS_DATABASE = 4,
	FLAG_PLAIN = 8,
	FLAG_TRACKS_SCRIPT = 16,
	FLAG_READ_UNNAMED = 32,
	FLAG_WANTS_TABLE = 64,
	FLAG_READONLY = 128
};

static Status
put_table(Buf *out)
{
	uint64_t number;
	const Ownership *table = shard_table(&number);

	return table != NULL ? ownership_encode_ranges(table, out) : ST_OK;
}

/*
 * Uses the ranges that another shard has sent as hints. The answers that came with them are valid, so a failure must
 * not close the connection.
 */
static void
take_table(Slice table)
{
	if (table.len > 0 && shards_take_hints(table) != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot use the ranges that another shard has told: %s", status_detail());
}

/* Encodes the connection's state, which travels with its forwarded requests (PoolKind.put_context()). */
static Status
put_context(const Client *c, Buf *out)
{
	const RespClient *k = (const RespClient *) (const void *) c;
	const Buf *shards = &k->router.written_shards;
	uint8_t head[HEAD_BYTES] = { (uint8_t) k->version, (uint8_t) k->database };

	head[FLAGS_AT] =
		(uint8_t) ((k->no_touch ? FLAG_NO_TOUCH : 0) | (k->router.knows_shards ? FLAG_TAKES_MOVED : 0) |
				   (k->lacks_database ? FLAG_LACKS_DATABASE : 0) | (resp_is_for_plain(k) ? FLAG_PLAIN : 0) |
				   (k->tracks_script ? FLAG_TRACKS_SCRIPT : 0) | (k->read_unnamed ? FLAG_READ_UNNAMED : 0));
	if (k->router.wants_table)
		head[FLAGS_AT] |= FLAG_WANTS_TABLE;
	if (k->readonly)
		head[FLAGS_AT] |= FLAG_READONLY;
	put_u64(head + TERM_AT, k->early_term);
	put_u16(head + ASKED_AT, k->router.asked_shard);
	put_u16(head + SHARDS_AT, (uint16_t) (shards->len / 2));
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append_slice(out, slice_buf(shards)));
	if (client_is_borrowed(c))
		return own_writes_hand_over(out);
	return k->router.wants_table && route_came_on_link(&k->router) ? put_table(out) : ST_OK;
}

static Status
check_context(Slice context)
{
	const uint8_t *head = context.data;

	if (context.len < HEAD_BYTES || context.len < HEAD_BYTES + 2 * (size_t) get_u16(head + SHARDS_AT) ||
		head[VERSION_AT] < 2 || head[VERSION_AT] > 3 || head[DATABASE_AT] >= RESP_DATABASES)
		return status_fail(ST_BAD_REQUEST, "the context of a forwarded request is malformed");
	return ST_OK;
}

Status
resp_take_back_context(Router *router, Slice context, bool local)
{
	Slice rest;

	KV_TRY(check_context(context));
	rest = slice_after(context, HEAD_BYTES + 2 * (size_t) get_u16(context.data + SHARDS_AT));
	if ((context.data[FLAGS_AT] & FLAG_READ_UNNAMED) != 0)
		resp_client(router->client)->read_unnamed = true;
	if (local) {
		resp_client(router->client)->early_term = get_u64(context.data + TERM_AT);
		own_writes_take_over(rest);
	} else {
		take_table(rest);
		resp_client(router->client)->router.wants_table = false;
	}
	for (size_t i = 0; i < get_u16(context.data + SHARDS_AT); i++)
		KV_TRY(route_record_write(router, get_u16(context.data + HEAD_BYTES + 2 * i)));
	return ST_OK;
}

/*
 * Sets up a linked client from the connection state that came with its requests (PoolKind.take_context()). For WAIT,
 * only the client's own node checks the term and asks the other shards.
 */
static Status
take_context(Client *c, Slice context, bool from_node)
{
	RespClient *k = resp_client(c);

	KV_TRY(check_context(context));
	if (k->continues != NULL)
		return status_fail(ST_BAD_REQUEST, "the last forwarded request of this client is unfinished");
	/* Rule O8: an earlier frame of another client must have left no state that the context does not overwrite. */
	KV_ASSERT(k->reply == REPLY_ON && !k->mutes && k->name.len == 0 && !k->wants_debugger && !k->monitors);
	KV_ASSERT(k->tracking == NULL && k->subscriptions == NULL && k->block == NULL && k->span == NULL);
	resp_multi_end(k);
	c->own.keeps_recent = true;
	k->router.asked_shard = c->pooled ? 0 : get_u16(context.data + ASKED_AT);
	k->version = context.data[VERSION_AT];
	k->database = context.data[DATABASE_AT];
	k->no_touch = (context.data[FLAGS_AT] & FLAG_NO_TOUCH) != 0;
	k->lacks_database = (context.data[FLAGS_AT] & FLAG_LACKS_DATABASE) != 0;
	k->router.knows_shards = (context.data[FLAGS_AT] & FLAG_TAKES_MOVED) != 0;
	k->sender_is_plain = (context.data[FLAGS_AT] & FLAG_PLAIN) != 0;
	k->tracks_script = (context.data[FLAGS_AT] & FLAG_TRACKS_SCRIPT) != 0;
	k->readonly = c->link.of_gateway && (context.data[FLAGS_AT] & FLAG_READONLY) != 0;
	k->read_unnamed = false;
	k->router.from_node = from_node;
	k->router.wants_table =
		c->pooled && !c->link.of_gateway && (context.data[FLAGS_AT] & FLAG_WANTS_TABLE) != 0;
	k->early_term = 0;
	/*
	 * A term of 0 means that the forwarding node does not know of the cache yet, so it gets no early answers (rule
	 * Z4).
	 */
	if (from_node && get_u64(context.data + TERM_AT) == 0)
		op_never_answer_early();
	buf_clear(&k->router.written_shards);
	return from_node ? ST_OK : resp_take_back_context(&k->router, context, true);
}

const PoolKind resp_pool_kind = { .put_context = put_context,
								  .take_context = take_context,
								  .recall = resp_recall,
								  .owes_outcome = resp_outage_owes_outcome,
								  .put_last_answers = resp_put_last_answers,
								  .amend_answers = resp_pipeline_amend_answers,
								  .rest_of_pipeline = resp_pipeline_rest,
								  .has_write_left = resp_pipeline_has_write_left,
								  .closes_when_done = resp_outage_closes_when_done,
								  .will_close_when_done = resp_outage_will_close_when_done };
