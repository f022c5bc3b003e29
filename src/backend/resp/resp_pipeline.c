/*
 * resp_pipeline.c - follows a pipeline through its pieces, and amends its errors (resp_pipeline.h). Runs in a backend.
 *
 * Errors are amended as they leave for the application. Only that process sees the whole pipeline, and other nodes
 * and kvd's own retries depend on the original words.
 */
#include "resp_pipeline.h"

#include "launcher/resp_renames.h"
#include "port/clock.h"
#include "port/launcher_shared.h"
#include "port/net_state.h"
#include "resp_multi.h"
#include "storage/wal.h"
#include "syntax/resp_repeat_words.h"

/* What a series of requests contains. */
typedef struct Contents {
	/* A MULTI counts as one request, from its first command to its EXEC. */
	size_t requests;
	bool writes;
} Contents;

static Slice
received_ahead(const Client *c)
{
	return slice_after(slice_buf(&c->receiving.ahead), c->receiving.ahead_at);
}

static bool
has_written(const RespClient *k)
{
	return k->pipeline.has_written || k->batch.first_write_end != 0;
}

/* Returns true if this node refuses all writes, as a Redis does that is a replica or loads its data. */
static bool
takes_no_writes(const RespClient *k)
{
	return launcher_is_loading() ||
		   (!wal_generation_open(wal_generation()) && !route_forwards(&k->router, false));
}

/* Returns true if a piece of this size, which has arrived or arrives now, belongs to the pipeline of the last piece. */
static bool
continues_with(const RespClient *k, size_t bytes)
{
	const RespPipeline *p = &k->pipeline;
	uint64_t now_ns, until_ns = p->piece_ended_ns + PIPELINE_PAUSE_NS;

	if (p->has_next_piece || !(p->is_piece_full || bytes >= PIPELINE_PIECE_BYTES))
		return p->has_next_piece;
	now_ns = clock_mono_ns();
	/* The bytes may have waited in the socket while this process was busy. */
	return now_ns < until_ns ||
		   (bytes > 0 && now_ns < until_ns + MS_NS * net_input_age_ms(k->client.conn.fd));
}

void
resp_pipeline_begin_piece(RespClient *k)
{
	RespPipeline *p = &k->pipeline;
	size_t bytes = k->client.in.len - k->client.in_at;

	p->has_written = has_written(k);
	p->piece_at = k->client.in_at;
	/* A subscriber has batches without input. */
	if (bytes == 0)
		return;
	p->has_written = p->has_written && resp_owns_connection(k) && continues_with(k, bytes);
	k->router.pipeline_writes = p->has_written;
	p->is_piece_full = bytes >= PIPELINE_PIECE_BYTES;
	p->has_met_writable_node = (p->has_met_writable_node && p->has_written) || !takes_no_writes(k);
}

void
resp_pipeline_end_piece(RespClient *k)
{
	const Client *c = &k->client;
	RespPipeline *p = &k->pipeline;

	if (p->piece_at == c->in.len)
		return;
	p->has_next_piece = c->in_at < c->in.len || c->receiving.request_since_ns != 0 || client_has_ahead(c);
	if (has_written(k))
		p->piece_ended_ns = clock_mono_ns();
}

bool
resp_pipeline_has_rest(const RespClient *k)
{
	return has_written(k) && continues_with(k, received_ahead(&k->client).len);
}

/* Looks at the complete requests in `bytes`, until it has found a write and at least `enough` requests. */
static Contents
contents_of(Slice bytes, size_t enough)
{
	RespParser parser = { .max_value = SIZE_MAX, .max_request = SIZE_MAX, .room = 1 };
	Contents all = { 0 };
	bool in_multi = false;

	for (size_t used; bytes.len > 0 && !(all.writes && all.requests >= enough);
		 bytes = slice_after(bytes, used)) {
		RespFound found = resp_parse(&parser, bytes, &used);
		const RespCommand *command;
		Slice *words;
		int n;

		if (found == RESP_MORE || found == RESP_BROKEN)
			break;
		if (found != RESP_REQUEST)
			continue;
		words = resp_args(&parser, &n);
		command = resp_find_offered_in_words(words, (size_t) n);
		all.requests += !in_multi;
		if (command == NULL)
			continue;
		all.writes |= (command->flags & (RESP_WRITE | RESP_ATOMIC | RESP_ADMIN)) != 0;
		/* Of the commands that are not queued, only MULTI begins a queue. DISCARD and RESET end it, like EXEC. */
		if ((command->flags & RESP_AT_ONCE) != 0)
			in_multi = (command->flags & RESP_QUEUES) != 0;
	}
	buf_free(&parser.args.buf);
	buf_free(&parser.copies);
	return all;
}

/*
 * Some libraries send each request of a pipeline by itself. So a client that has just written is watched for a moment
 * before it is closed, and gets no answers meanwhile. Returns true if it has sent several requests all the same.
 */
static bool
sends_without_answers(RespClient *k)
{
	RespPipeline *p = &k->pipeline;

	p->is_watched |= has_written(k) && clock_mono_ns() < p->piece_ended_ns + PIPELINE_GAP_NS;
	return p->is_watched && has_written(k) && contents_of(received_ahead(&k->client), 2).requests >= 2;
}

PipelineRest
resp_pipeline_rest(Client *c)
{
	RespClient *k = resp_client(c);
	size_t ahead = received_ahead(c).len;

	if (k->pipeline.has_ended && k->pipeline.last_error == NULL)
		return (PipelineRest){ 0 };
	if (!k->pipeline.has_ended && !resp_pipeline_has_rest(k) && !sends_without_answers(k))
		return (PipelineRest){ .pause_ns = k->pipeline.is_watched ? PIPELINE_GAP_NS : 0 };
	/* The caller may keep these bytes waiting for longer than a pause. */
	k->pipeline.has_next_piece |= ahead > 0;
	if (k->pipeline.is_piece_full || ahead >= PIPELINE_PIECE_BYTES || c->receiving.request_since_ns != 0)
		return (PipelineRest){ .is_due = true, .pause_ns = PIPELINE_PAUSE_NS };
	return (PipelineRest){ .is_due = ahead > 0 };
}

Status
resp_pipeline_copy_rest(const Client *c, size_t at, Buf *rest)
{
	KV_TRY(buf_append_slice(rest, slice_after(slice_buf(&c->in), at)));
	return buf_append_slice(rest, received_ahead(c));
}

bool
resp_pipeline_has_write_left(const Client *c)
{
	const RespClient *k = (const RespClient *) (const void *) c;
	size_t at = k->batch.is_open ? k->router.safe_in : c->in_at;
	Buf rest = { 0 };
	bool writes;

	/* A close ends a wait, and with it the requests behind that wait, as in Redis. */
	if (k->block != NULL)
		return false;
	if (k->batch.is_open && k->batch.waits)
		return at < k->request_at && contents_of(slice_of(c->in.data + at, k->request_at - at), 0).writes;
	if (op_writes_wait(c) || resp_multi_has_write(k) ||
		contents_of(slice_after(slice_buf(&c->in), at), 0).writes)
		return true;
	writes = client_has_ahead(c) && resp_pipeline_copy_rest(c, at, &rest) == ST_OK &&
			 contents_of(slice_buf(&rest), 0).writes;
	buf_free(&rest);
	return writes;
}

/* Returns true if a library that repeats the present pipeline repeats no write. A lone request has only failed. */
static bool
may_be_repeated(const RespClient *k)
{
	const Client *c = &k->client;
	const RespPipeline *p = &k->pipeline;
	Contents piece;

	if (!p->has_met_writable_node && takes_no_writes(k))
		return true;
	if (p->has_written || p->is_piece_full || c->receiving.request_since_ns != 0 || client_has_ahead(c))
		return false;
	/* An error that nobody has asked for, such as a subscriber's last one, may come when the input is gone. */
	if (p->piece_at >= c->in.len)
		return !has_written(k);
	piece = contents_of(slice_after(slice_buf(&c->in), p->piece_at), 2);
	return piece.requests <= 1 || !(piece.writes || has_written(k));
}

Status
resp_pipeline_amend_answers(Client *c)
{
	RespClient *k = resp_client(c);
	RespAnswerScan before = k->pipeline.sent;

	if (!resp_owns_connection(k) || k->pipeline.gets_dump ||
		!resp_repeat_words_find(&k->pipeline.sent, slice_buf(&c->out)) || may_be_repeated(k))
		return ST_OK;
	return resp_repeat_words_replace(before, &c->out);
}
