/*
 * resp_recall.c - rebuilds the answers to a forwarded pipeline after they were lost. Runs in a backend on a leader.
 *
 * After a failover the forwarding node does not know which writes were done, and repeating them might do them twice. So
 * such writes are logged with outcome records, which have the request id and the answers (backend/outcome_log.h). The
 * node sends the pipeline again as a *recall*, and the leader searches its log for those records instead of running the
 * requests.
 *
 * All requests up to the last one that took effect are answered, with an error if no record has kept the answer. The
 * later ones have done nothing, so their sender repeats them.
 */
#include "backend/outcome_log.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_forward.h"
#include "resp_length.h"
#include "resp_shards.h"
#include "resp_steps.h"

typedef struct Recalled {
	/* The offset in the input at which the request ends. */
	size_t end;
	/* The flags of the request's command. */
	int64_t flags;
	/* The offset and length of the request's answer in Client.out. A length of 0 means that there is none. */
	size_t at, len;
	bool is_too_large;
	/* The length of the requests for the other shards, which follow the answer. */
	size_t messages_len;
} Recalled;

typedef struct Recall {
	RespClient *k;
	ARRAY_OF(Recalled) requests;
	/* The number of requests, from the first one on, that get an answer. */
	size_t done;
} Recall;

static Recalled *
requests_of(const Recall *r, size_t *n)
{
	*n = ARRAY_COUNT(r->requests);
	return r->requests.items;
}

static Status
list_requests(Recall *r, RespParser *parser)
{
	const Client *c = &r->k->client;

	for (size_t at = 0; at < c->in.len;) {
		size_t from = at;
		RespRequest request;
		const RespCommand *command = resp_take_ahead(c, parser, &at, &request);
		const Recalled one = { .end = at, .flags = command != NULL ? command->flags : 0 };

		if (at == from)
			return status_fail(ST_BAD_REQUEST, "a request of a recall is malformed");
		KV_TRY(buf_append(&r->requests.buf, &one, sizeof one));
	}
	return ST_OK;
}

/* Returns how many requests end at or before the offset `end` of the input. */
static size_t
count_until(const Recall *r, size_t end)
{
	size_t low = 0, high;
	const Recalled *all = requests_of(r, &high);

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (all[middle].end <= end)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/*
 * Assigns the answers from the offset `out_start` of Client.out to consecutive requests, of which the last has the
 * index count - 1.
 */
static Status
assign_answers(Recall *r, size_t out_start, size_t count)
{
	const Slice out = slice_buf(&r->k->client.out);
	size_t n, len, first = count;
	Recalled *all = requests_of(r, &n);

	for (size_t at = out_start; at < out.len; at += len, first--)
		if (first == 0 || !resp_answer_length(slice_after(out, at), &len) || len == 0)
			return status_fail(ST_CORRUPT, "the answers of a note do not fit its requests");
	for (size_t i = first; i < count; out_start += all[i++].len) {
		all[i].at = out_start;
		all[i].messages_len = 0;
		(void) resp_answer_length(slice_after(out, out_start), &all[i].len);
	}
	return ST_OK;
}

/*
 * Takes the answers from one entry of an outcome record (OutcomeVisit). A request may have run several times, so a
 * later entry replaces an earlier one.
 */
static Status
take_entry(void *recall, const OutcomeEntry *e, const WriteOutcome *outcome)
{
	Recall *r = recall;
	Buf *out = &r->k->client.out;
	/* A CALL has only one command, which ends where the input ends. */
	size_t end = r->k->called ? r->k->client.in.len : e->end;
	size_t n, out_start = out->len, count = count_until(r, end);
	Slice messages, answers = resp_unpack_answer(e->answers, &messages);
	Recalled *all = requests_of(r, &n);

	if (end <= my_client->outcome_log->of.answered)
		return ST_OK;
	if (count == 0 || all[count - 1].end != end)
		return status_fail(ST_CORRUPT, "a note names no request of its pipeline");
	if (e->kind != OUTCOME_ENTRY_EARLIER && count > r->done)
		r->done = count;
	all[count - 1].len = 0;
	all[count - 1].is_too_large = e->kind == OUTCOME_ENTRY_TOO_LARGE;
	if (out_start > TXN_ANSWERS_MAX)
		return ST_OK;
	KV_TRY(e->kind == OUTCOME_ENTRY_WRITE || e->kind == OUTCOME_ENTRY_WRITE_APART
			   ? resp_answer_recalled(r->k, outcome)
			   : buf_append_slice(out, answers));
	if (steps_are_in(answers)) {
		all[count - 1].at = out_start;
		all[count - 1].len = answers.len;
		return ST_OK;
	}
	KV_TRY(assign_answers(r, out_start, count));
	all[count - 1].messages_len = messages.len;
	return buf_append_slice(out, messages);
}

/*
 * Answers a request for which no outcome record has an answer. The records leave out the usual answers inside a MULTI.
 * `failure` says why the log could not be searched, or is NULL.
 */
static Status
answer_without_outcome(RespClient *k, const Recalled *one, bool is_queued, const char *failure)
{
	Buf *out = &k->client.out;
	Status st;

	if (is_queued)
		return resp_simple(k, "QUEUED");
	if ((one->flags & RESP_QUEUES) != 0)
		return resp_ok(k);
	if ((one->flags & (RESP_READ | RESP_ECHOES)) != 0)
		return resp_put_error(out, ST_BUSY, "the answer was lost, and a later write may have changed it");
	st = outcome_log_lacks_answer(one->is_too_large ? OUTCOME_ENTRY_TOO_LARGE : OUTCOME_ENTRY_UNKNOWN);
	return resp_put_error(out, st, failure != NULL ? failure : status_detail());
}

/*
 * Answers a request by sending its KVD STEP requests again. A CALL without an answer counts as not done, and is
 * repeated, which is right for a pop that has found nothing.
 */
static Status
answer_from_steps(RespClient *k, const Recalled *one, Slice steps)
{
	Buf *out = &k->client.out;
	size_t out_start = out->len;

	if (steps_recall(k, steps) != ST_OK) {
		my_client->outcome_log->lacks_outcomes = true;
		return resp_put_error(out, ST_OUTCOME_UNKNOWN, status_detail());
	}
	if (k->called && (one->flags & RESP_BLOCKS) != 0 && out->data[out_start] == '+')
		out->len = out_start;
	return ST_OK;
}

/*
 * Appends a logged answer. The messages of a transaction are sent again first, because the old leader may have failed
 * before all shards had them.
 */
static Status
answer_from_outcome(RespClient *k, const Recalled *one, Slice found)
{
	if (steps_are_in(slice_of(found.data + one->at, one->len)))
		return answer_from_steps(k, one, slice_of(found.data + one->at, one->len));
	KV_TRY(buf_set(&k->for_shards, slice_of(found.data + one->at + one->len, one->messages_len)));
	if (one->messages_len == 0 || resp_tell_other_shards(k) == ST_OK)
		return buf_append(&k->client.out, found.data + one->at, one->len);
	my_client->outcome_log->lacks_outcomes = true;
	return resp_put_error(&k->client.out, ST_OUTCOME_UNKNOWN, status_detail());
}

/*
 * Answers the requests in their order. `found` contains the answers from the outcome records, in the order of the log.
 */
static Status
answer_in_order(const Recall *r, Slice found, const char *failure)
{
	Client *c = &r->k->client;
	size_t n;
	const Recalled *all = requests_of(r, &n);
	bool is_queued = false;

	c->in_at = my_client->outcome_log->of.answered;
	for (size_t i = count_until(r, c->in_at); i < r->done; c->in_at = all[i++].end) {
		is_queued &= (all[i].flags & RESP_EXECUTES) == 0;
		KV_TRY(all[i].len > 0 ? answer_from_outcome(r->k, &all[i], found)
							  : answer_without_outcome(r->k, &all[i], is_queued, failure));
		is_queued |= (all[i].flags & RESP_QUEUES) != 0;
	}
	c->in.len = c->in_at;
	return ST_OK;
}

static Status
recall_answers(Recall *r)
{
	char failure[STATUS_DETAIL_MAX];
	Client *c = &r->k->client;
	Status st = outcome_log_recall(take_entry, r);
	Buf found = c->out;

	c->out = (Buf){ 0 };
	memcpy(failure, status_detail(), strlen(status_detail()) + 1);
	/* Rule N5: a failed search for outcomes does not prove that any request is undone. */
	if (st == ST_OUTCOME_UNKNOWN)
		r->done = count_until(r, c->in.len);
	if (st != ST_NOT_LEADER)
		st = answer_in_order(r, slice_buf(&found), st != ST_OK ? failure : NULL);
	buf_free(&found);
	return st;
}

Status
resp_recall(Client *c)
{
	RespParser parser = { .max_value = SIZE_MAX, .max_request = SIZE_MAX, .room = 1 };
	Recall r = { .k = resp_client(c) };
	Status st;

	/* No outcome record says what a script has read. */
	r.k->read_unnamed = r.k->tracks_script;
	if (c->pooled)
		return route_recall_borrowed(&r.k->router);
	st = list_requests(&r, &parser);
	if (st == ST_OK)
		st = recall_answers(&r);
	buf_free(&parser.args.buf);
	buf_free(&parser.copies);
	buf_free(&r.requests.buf);
	return st;
}
