/*
 * txn.c - runs Put, DeleteRange and Txn of etcd's API, and builds their replies (txn.h).
 *
 * Each operation of a request (*call*) is a *step*, and the writes of all steps are logged as one atomic *group*. The
 * connection's other requests continue meanwhile, so a call records the stage that it has reached.
 *
 * A reply may contain previous values, counts of deleted keys, and ranges. If these were read before the write, other
 * clients could change them in between. So they are read after the group is applied, from old versions. Each write of
 * the group has its own version, and a step reads the state that the steps before it have left (rule A8). That is
 * exact, and needs neither locks nor retries.
 */
#include "txn.h"

#include "backend/deletion.h"

static bool
reads_past(const Step *s)
{
	return s->kind == REQUEST_RANGE && s->u.range.revision > 0;
}

static bool
is_plain_put(TxnState *t)
{
	uint32_t n;
	const Step *first = txn_steps(t, &n);

	return first->kind == REQUEST_PUT && !first->u.put.prev_kv;
}

/* ---- ranges with a revision */

/* Read a Range step that names a revision into t->past. This suspends the call if the range is large. */
static Status
list_past(Call *call, TxnState *t, Step *s)
{
	PbWriter w = { &t->past, ST_OK };
	bool done;

	if (!t->listing_begun) {
		s->past_at = t->past.len;
		KV_TRY(keys_begin_past(call->client, (uint64_t) s->u.range.revision));
		t->listing = (Listing){ .asked = s->u.range, .field = RANGE_KVS };
		t->listing_begun = true;
	}
	KV_TRY(listing_continue(call, &t->listing, &w, &done));
	op_renew_read(call->client);
	if (!done)
		return call_pause(call);
	listing_put_count(&t->listing, &w);
	/* The snapshot may have been compacted meanwhile. */
	return call->client->snapshot.time_behind ? history_too_old() : w.status;
}

/*
 * Read all Range steps that name a revision. They need reads of their own, so this happens before the branches are
 * chosen. A revision that cannot be read fails the call only if its branch is chosen. *any is set if there were such
 * steps, and the open read has then been ended.
 */
static Status
answer_past(Call *call, TxnState *t, bool *any)
{
	uint32_t n;
	Step *steps = txn_steps(t, &n);

	*any = false;
	for (; t->at < n; t->at++) {
		Step *s = &steps[t->at];

		if (!reads_past(s))
			continue;
		*any = true;
		s->past_status = list_past(call, t, s);
		s->past_len = t->past.len - s->past_at;
		if (s->past_status != ST_SNAPSHOT_GONE && s->past_status != ST_OUT_OF_RANGE)
			KV_TRY(s->past_status);
		listing_free(&t->listing);
		t->listing_begun = false;
	}
	t->at = 0;
	if (*any)
		op_end_read(call->client);
	return ST_OK;
}

/* ---- the answer */

static void
open_response(const TxnState *t, Step *s, PbWriter *w)
{
	size_t header;

	s->begun_op = pb_begin(w, TXN_RESPONSES, 0);
	s->begun_response = pb_begin(w, s->kind, 0);
	header = pb_begin(w, RESPONSE_HEADER, 0);
	pb_put_number(w, HEADER_REVISION, t->revision);
	pb_end(w, header);
}

static void
close_response(const Step *s, PbWriter *w)
{
	pb_end(w, s->begun_response);
	pb_end(w, s->begun_op);
}

/* Close the open responses of the transactions that are nested in the step `txn`. */
static void
close_inside(TxnState *t, const Step *steps, uint32_t txn, PbWriter *w)
{
	for (; t->open != txn; t->open = steps[t->open].parent)
		close_response(&steps[t->open], w);
}

/* Prepare the listing of keys for a step's response. Returns false if the step needs none. */
static bool
begin_listing(const Step *s, Listing *l)
{
	if (s->kind == REQUEST_RANGE && !reads_past(s))
		*l = (Listing){ .asked = s->u.range, .field = RANGE_KVS };
	else if (s->kind == REQUEST_PUT && s->u.put.prev_kv)
		*l = (Listing){ .asked.key = s->u.put.key, .field = PUT_PREV_KV };
	else if (s->kind == REQUEST_DELETE)
		*l = (Listing){ .asked = { .key = s->u.del.key,
								   .range_end = s->u.del.range_end,
								   .count_only = !s->u.del.prev_kv },
						.field = DELETE_PREV_KVS };
	else
		return false;
	return true;
}

static void
log_deletion(const Call *call, Keys keys)
{
	BulkDeletion d = { .start = keys.key, .end = keys_are_unbounded(keys) ? slice_of(NULL, 0) : keys.end };

	if (!keys_are_one(keys))
		deletion_log(&d, ST_OK, call->written);
}

static Status
continue_listing(Call *call, TxnState *t, const Step *s, PbWriter *w, bool *done)
{
	Snapshot *snapshot = &call->client->snapshot, now = *snapshot;
	Status st;

	if (call->written != 0 && t->time == 0 &&
		read_time_of_write(snapshot, t->before, call->written, &t->time) != ST_OK)
		return status_prefix(ST_OUTCOME_UNKNOWN, "the call is done, but its answer cannot be read");
	if (call->written != 0)
		*snapshot =
			(Snapshot){ .at = call->written + s->op_index, .log_time = t->time, .joins_chunks = true };
	st = listing_continue(call, &t->listing, w, done);
	if (call->written != 0)
		*snapshot = now;
	if (st != ST_OK || !*done)
		return st;
	if (s->kind == REQUEST_RANGE)
		listing_put_count(&t->listing, w);
	else if (s->kind == REQUEST_DELETE)
		pb_put_number(w, DELETE_DELETED, t->listing.count);
	if (s->kind == REQUEST_DELETE && t->listing.count > 0)
		log_deletion(call, (Keys){ s->u.del.key, s->u.del.range_end });
	listing_free(&t->listing);
	t->listing_begun = false;
	return ST_OK;
}

/*
 * Append the response of the step t->at. The first step's response is the reply itself. *done is false after a pause.
 */
static Status
answer_step(Call *call, TxnState *t, Step *steps, PbWriter *w, bool *done)
{
	Step *s = &steps[t->at];

	*done = true;
	if (!t->listing_begun) {
		close_inside(t, steps, s->parent, w);
		if (t->at > 0)
			open_response(t, s, w);
		t->listing_begun = begin_listing(s, &t->listing);
	}
	if (t->listing_begun)
		KV_TRY(continue_listing(call, t, s, w, done));
	if (s->past_len > 0)
		pb_put_encoded(w, slice_of(t->past.data + s->past_at, s->past_len));
	if (s->kind == REQUEST_TXN) {
		pb_put_number(w, TXN_SUCCEEDED, s->succeeded);
		t->open = t->at;
	} else if (*done && t->at > 0) {
		close_response(s, w);
	}
	return w->status;
}

static Status
answer_txn(Call *call, TxnState *t)
{
	PbWriter w = { 0 };
	uint32_t n;
	Step *steps = txn_steps(t, &n);

	if (t->stage == TXN_ANSWERING)
		w.out = call_reply_buffer(call);
	else
		KV_TRY(reply_begin(call, t->revision, &w));
	t->stage = TXN_ANSWERING;
	for (; t->at < n; t->at++) {
		bool done = true;

		if (steps[t->at].on_path)
			KV_TRY(answer_step(call, t, steps, &w, &done));
		if (!done)
			return call_pause(call);
	}
	close_inside(t, steps, 0, &w);
	return reply_end(call, &w);
}

/* ---- the stages */

/*
 * Returns how fresh the transaction's reads have to be. As in etcd, a Txn whose operations are all serializable Ranges
 * is served by this node alone.
 */
static CallRead
freshness_of(const TxnState *t)
{
	uint32_t n;
	const Step *steps = txn_steps(t, &n);

	for (uint32_t i = 1; i < n; i++)
		if (steps[i].kind != REQUEST_RANGE || !steps[i].u.range.serializable)
			return CALL_READ_LEADER;
	return n > 1 ? CALL_READ_LOCAL : CALL_READ_LEADER;
}

/* Open the read in which the compares are evaluated, after reading the steps that name a past revision. */
static Status
begin_read(Call *call, TxnState *t)
{
	bool ended = false;

	/* If the listing has begun, it has paused inside a read of the past, which continues. */
	if (!t->listing_begun)
		KV_TRY(call_read(call, freshness_of(t)));
	if (t->stage == TXN_PARSED)
		KV_TRY(answer_past(call, t, &ended));
	t->stage = TXN_PAST_READ;
	if (ended)
		KV_TRY(call_read(call, freshness_of(t)));
	t->revision = op_read_revision(call->client);
	buf_clear(&t->verdicts.buf);
	return ST_OK;
}

static Status
run_stages(Call *call, TxnState *t)
{
	if (call->written != 0)
		t->revision = call->written;
	if (call->written != 0 || t->stage == TXN_ANSWERING)
		return answer_txn(call, t);
	if (t->stage == TXN_NEW) {
		KV_TRY(txn_parse(call, t));
		t->stage = TXN_PARSED;
		call->reply_is_known = is_plain_put(t);
	}
	if (t->reads && !t->comparing)
		KV_TRY(begin_read(call, t));
	if (!call->reply_is_known)
		t->before = history_now();
	KV_TRY(txn_plan(call, t));
	return answer_txn(call, t);
}

Status
step_txn(Call *call)
{
	TxnState *t = call->state;
	TxnForecast keys = { .txn = t, .step = t->stage == TXN_ANSWERING ? t->at : 0 };
	Forecast f;

	forecast_begin(&f, txn_forecast, &keys);
	return forecast_end(&f, run_stages(call, t));
}

void
end_txn(Call *call)
{
	TxnState *t = call->state;

	buf_free(&t->steps.buf);
	buf_free(&t->past);
	buf_free(&t->verdicts.buf);
	buf_free(&t->compared);
	listing_free(&t->listing);
}
