/*
 * resp_farewell.c - answers the rest of a pipeline before its connection is closed (resp_farewell.h). A backend.
 *
 * kvd keeps no object for a request, so the requests without an answer are counted by parsing the input again. They
 * begin at the checkpoint, or at the first answer that is held (README.md).
 */
#include "resp_farewell.h"

#include "backend/park.h"
#include "blocking/resp_block.h"
#include "cluster/resp_split.h"
#include "common/integer.h"
#include "ipc/childsig.h"
#include "resp_pipeline.h"

#define UNKNOWN                                                                                              \
	"-ERR outcome unknown: the server closes this connection: the request may have been done or not\r\n"
#define NOT_DONE "-ERR not done: the server closes this connection\r\n"

/* Returns true if a command that may write in several steps, such as one for several shards, has begun. */
static bool
is_between_steps(const RespClient *k)
{
	return k->continues != NULL && k->block == NULL && k->split == NULL;
}

/*
 * Returns true if a request without an answer may have taken effect. A client that is cut off was found to have no such
 * request (resp_outage_closes()).
 */
static bool
is_in_doubt(const RespClient *k, bool is_cut_short)
{
	if (k->cut_off)
		return k->batch.is_in_doubt;
	if (resp_split_owes_outcome(k) || resp_block_has_lost_answer(k))
		return true;
	if (!k->has_written)
		return false;
	return op_writes_wait(&k->client) || route_may_have_written(&k->router) ||
		   ((is_cut_short || is_between_steps(k)) && k->batch.first_write_end != 0);
}

/*
 * Appends RespPipeline.last_error once for each complete request from the offset `at` of the input on, and for those
 * that were received ahead, as far as memory suffices. An incomplete request is kept for the next call.
 */
static void
refuse_rest(RespClient *k, size_t at)
{
	Client *c = &k->client;
	RespParser parser = { .max_value = SIZE_MAX, .max_request = SIZE_MAX, .room = 1 };
	Buf *rest = &k->pipeline.unrefused;
	size_t done = 0;

	if (resp_pipeline_copy_rest(c, at, rest) != ST_OK)
		return;
	c->receiving.ahead_at = c->receiving.ahead.len;
	for (size_t used; done < rest->len; done += used) {
		RespFound found = resp_parse(&parser, slice_after(slice_buf(rest), done), &used);

		if (found == RESP_MORE || found == RESP_BROKEN ||
			(found != RESP_NOTHING && buf_append_slice(&c->out, slice_str(k->pipeline.last_error)) != ST_OK))
			break;
	}
	if (done > 0) {
		rest->len -= done;
		memmove(rest->data, rest->data + done, rest->len);
	}
	buf_free(&parser.args.buf);
	buf_free(&parser.copies);
}

static void
end_open_batch(RespClient *k, bool is_cut_short)
{
	Client *c = &k->client;
	bool has_doubt = is_in_doubt(k, is_cut_short);

	if (!route_put_last_answers(&k->router))
		return;
	/* A worker that has closed its own end wants no answer. BullMQ pauses in this way, and would report an error. */
	if ((k->block != NULL && c->input_ended) || !(has_doubt || resp_pipeline_follows_write(k)))
		return;
	c->out.len = min_u64(c->out.len, k->router.safe_out);
	k->pipeline.last_error = has_doubt ? UNKNOWN : NOT_DONE;
	refuse_rest(k, c->held.answers.buf.len > 0 ? k->batch.held_from : k->router.safe_in);
	k->pipeline.last_error = NOT_DONE;
}

void
resp_farewell(RespClient *k, bool is_cut_short)
{
	Client *c = &k->client;
	RespPipeline *p = &k->pipeline;
	bool was_open = k->batch.is_open;

	k->batch.is_open = false;
	if (!resp_owns_connection(k) || k->reply != REPLY_ON || k->mutes)
		return;
	if (was_open) {
		end_open_batch(k, is_cut_short);
	} else if (p->last_error != NULL) {
		refuse_rest(k, c->in.len);
	} else if (!p->has_ended && !c->closing && resp_pipeline_has_rest(k)) {
		p->last_error = NOT_DONE;
		refuse_rest(k, c->in_at);
	}
	p->has_ended = true;
}

void
resp_put_last_answers(Client *c)
{
	resp_farewell(resp_client(c), child_quit && !client_is_parked(c));
}
