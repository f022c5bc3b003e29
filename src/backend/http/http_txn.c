/*
 * http_txn.c - POST /v1/txn: conditions, then what to do if they hold, or else.
 *
 * It lets an HTTP client check and change several keys atomically, in one transaction (backend/txn.h). The JSON of the
 * results is written while the transaction runs. The versions of its writes are known only after the commit, and are
 * added then.
 */
#include "backend/forecast.h"
#include "backend/outcome_log.h"
#include "backend/txn.h"
#include "common/config.h"
#include "common/json.h"
#include "common/proto.h"
#include "http_scan.h"
#include "http_txn.h"
#include "ipc/logclock.h"
#include "port/clock.h"

/* The result of one step. Its JSON, without the closing brace, ends at the offset `end` in HttpClient.body. */
typedef struct Result {
	size_t end;
	/* This transaction has written the key, so its version is known only after the commit. */
	bool written;
	/* If `written` is set, the key's version is the transaction's version plus this offset. */
	uint32_t op_index;
} Result;

typedef struct Run {
	HttpClient *k;
	const HttpTxn *txn;
	/* The conditions have been evaluated. */
	bool decided;
	/* All conditions held. */
	bool done;
	ARRAY_OF(Result) results;
	/* The monotonic time after which reading ranges fails. */
	uint64_t until_ns;
	/* The results, encoded for the outcome record from which a lost answer is rebuilt. */
	Buf outcome;
} Run;

/* Append the JSON members for the key's value as the transaction sees it now. */
static Status
put_value(Txn *t, Run *r, const HttpStep *step, Result *result)
{
	Buf *out = &r->k->body;
	Entry e = { 0 };
	Status st = txn_get(t, step->op.key, &e);

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (st == ST_NOT_FOUND)
		return buf_printf(out, ",\"absent\":true");
	KV_TRY(buf_append(out, ",", 1));
	KV_TRY(json_put_bytes(out, "value", e.value));
	if (e.expire_ms != 0)
		KV_TRY(buf_printf(out, ",\"expires_ms\":%llu", (unsigned long long) logclock_to_wall(e.expire_ms)));
	result->written = e.version == 0;
	return result->written ? ST_OK : buf_printf(out, ",\"version\":\"%llu\"", (unsigned long long) e.version);
}

static Status
run_key_step(Txn *t, Run *r, const HttpStep *step, Result *result)
{
	WriteOutcome done = { 0 };

	if (!step->reads)
		KV_TRY(txn_do(t, &step->op, &done));
	if (done.status != ST_OK)
		return done.status;
	KV_TRY(json_put_bytes(&r->k->body, "key", op_key_given(step->op.key)));
	if (step->reads || step->op.kind == OP_INCR)
		KV_TRY(put_value(t, r, step, result));
	result->written |= step->op.kind == OP_PUT;
	return ST_OK;
}

static Status
run_step(Txn *t, Run *r, const HttpStep *step)
{
	Result result = { 0 };
	Buf *out = &r->k->body;

	KV_TRY(buf_append(out, "{", 1));
	KV_TRY(step->range != NULL ? http_txn_put_range(t, step, r->until_ns, out)
							   : run_key_step(t, r, step, &result));
	KV_TRY(http_txn_check_size(out));
	result.end = out->len;
	return buf_append(&r->results.buf, &result, sizeof result);
}

static const HttpStep *
steps_of(const HttpTxn *t, HttpSteps list, size_t *n)
{
	*n = ARRAY_COUNT(t->list[list]);
	return t->list[list].items;
}

/* Evaluate the conditions of "if", and set r->done to whether all of them hold. */
static Status
evaluate_conditions(Txn *t, Run *r)
{
	size_t n;
	const HttpStep *step = steps_of(r->txn, STEPS_IF, &n);

	r->done = true;
	for (size_t i = 0; i < n && r->done; i++) {
		WriteOutcome out = { 0 };

		if (step[i].range != NULL) {
			KV_TRY(http_txn_is_empty(t, &step[i], r->until_ns, &r->done));
			continue;
		}
		KV_TRY(txn_do(t, &step[i].op, &out));
		r->done = out.status == ST_OK;
	}
	return ST_OK;
}

static bool
may_write(const HttpTxn *txn, HttpSteps list)
{
	size_t n;
	const HttpStep *step = steps_of(txn, list, &n);

	for (size_t i = 0; i < n; i++)
		if (!step[i].reads)
			return true;
	return false;
}

static Status
run_steps(Txn *t, Run *r)
{
	const HttpStep *step;
	Result *result;
	size_t n;

	buf_clear(&r->k->body);
	buf_clear(&r->results.buf);
	r->decided = false;
	r->until_ns = clock_mono_ns() + UINT64_C(1000000) * PROTO_DEADLINE_MS;
	if (!may_write(r->txn, STEPS_THEN) && !may_write(r->txn, STEPS_ELSE))
		KV_TRY(txn_leave_tail(t));
	KV_TRY(evaluate_conditions(t, r));
	r->decided = true;
	step = steps_of(r->txn, r->done ? STEPS_THEN : STEPS_ELSE, &n);
	for (size_t i = 0; i < n; i++)
		KV_TRY(run_step(t, r, &step[i]));
	result = r->results.items;
	for (size_t i = 0; i < n; i++)
		if (result[i].written)
			result[i].op_index = txn_op_index(t, step[i].op.key);
	return ST_OK;
}

/*
 * Announce the key that step i will read, for prefetching. i counts through all three lists. Returns false after them.
 */
static bool
forecast_step(void *arg, size_t i, Prefetch *p)
{
	const Run *r = arg;
	size_t n;

	for (HttpSteps list = STEPS_IF; list < STEPS_LISTS; list++, i -= n) {
		const HttpStep *step = steps_of(r->txn, list, &n);

		if (i >= n)
			continue;
		if (step[i].range == NULL && (step[i].reads || op_reads(&step[i].op)))
			op_forecast_internal(p, step[i].op.key);
		return true;
	}
	return false;
}

/*
 * Encode the results for the transaction's outcome record: u8 done, and for each result a u32 with its version offset +
 * 1 (0 if it is not written), a u32 length, and its JSON.
 */
static Status
record_results(Txn *t, Run *r)
{
	const Result *result = r->results.items;
	size_t n = ARRAY_COUNT(r->results), from = 0;
	uint8_t head[8] = { r->done };

	KV_TRY(buf_set(&r->outcome, slice_of(head, 1)));
	for (size_t i = 0; i < n; from = result[i++].end) {
		put_u32(head, result[i].written ? result[i].op_index + 1 : 0);
		put_u32(head + 4, (uint32_t) (result[i].end - from));
		KV_TRY(buf_append(&r->outcome, head, sizeof head));
		KV_TRY(buf_append(&r->outcome, r->k->body.data + from, result[i].end - from));
	}
	txn_set_answer(t, slice_buf(&r->outcome));
	return ST_OK;
}

static Status
take_logged_results(Run *r, Slice outcome)
{
	Reader in = reader_of(outcome.data, outcome.len);

	r->done = read_u8(&in) != 0;
	buf_clear(&r->k->body);
	while (reader_ok(&in) && reader_left(&in) > 0) {
		uint32_t op_index = read_u32(&in);

		KV_TRY(buf_append_slice(&r->k->body, read_bytes(&in, read_u32(&in))));
		KV_TRY(buf_append(&r->results.buf, &(Result){ r->k->body.len, op_index != 0, op_index - 1 },
						  sizeof(Result)));
	}
	return reader_ok(&in) ? ST_OK : status_fail(ST_CORRUPT, "the note of a transaction is malformed");
}

static Status
run_txn_body(Txn *t, void *arg)
{
	Forecast f;

	txn_keep_in_one_record(t);
	forecast_begin(&f, forecast_step, arg);
	KV_TRY(forecast_end(&f, run_steps(t, arg)));
	return outcome_log_is_on() ? record_results(t, arg) : ST_OK;
}

static Status
append_keys(const HttpTxn *t, HttpSteps list, SliceArray *keys)
{
	size_t n;
	const HttpStep *step = steps_of(t, list, &n);

	for (size_t i = 0; i < n; i++) {
		const HttpRange *range = step[i].range;
		Slice key = range != NULL ? range->start : op_key_given(step[i].op.key);

		if (range != NULL && !http_is_on_one_shard(range->start, range->end, range->end.len == 0))
			return status_fail(ST_CROSS_SHARD,
							   "several shards have keys of a range: a transaction reads only one");
		KV_TRY(buf_append(&keys->buf, &key, sizeof key));
	}
	return ST_OK;
}

/*
 * Returns the status to report after the transaction met another shard's key. The keys are checked together, because if
 * this shard has one of them too, a redirected client would only be sent back.
 */
static Status
refusal_of_keys(const Run *r)
{
	SliceArray keys = { 0 };
	Status st = append_keys(r->txn, STEPS_IF, &keys);

	if (st == ST_OK && r->decided)
		st = append_keys(r->txn, r->done ? STEPS_THEN : STEPS_ELSE, &keys);
	if (st == ST_OK)
		st = op_check_keys(keys.items, ARRAY_COUNT(keys), 1, 0);
	buf_free(&keys.buf);
	return st == ST_OK ? ST_WRONG_SHARD : st;
}

static Status
put_results(const Run *r, uint64_t version, Buf *out)
{
	const Result *result = r->results.items;
	size_t n = ARRAY_COUNT(r->results), from = 0;

	KV_TRY(buf_printf(out, "{\"done\":%s,", r->done ? "true" : "false"));
	if (version != 0)
		KV_TRY(buf_printf(out, "\"version\":\"%llu\",", (unsigned long long) version));
	KV_TRY(buf_printf(out, "\"results\":["));
	for (size_t i = 0; i < n; i++) {
		KV_TRY(buf_append(out, ",", i > 0));
		KV_TRY(buf_append(out, r->k->body.data + from, result[i].end - from));
		if (result[i].written)
			KV_TRY(buf_printf(out, ",\"version\":\"%llu\"",
							  (unsigned long long) (version + result[i].op_index)));
		KV_TRY(buf_append(out, "}", 1));
		from = result[i].end;
	}
	return buf_append(out, "]}\n", 3);
}

static Status
answer_txn(HttpClient *k, const HttpHead *h, const Run *r, uint64_t version)
{
	char field[HTTP_VERSION_FIELD_MAX];
	HttpAnswer a = { .code = r->done ? 200 : 412, .type = "application/json", .fields = field };
	Buf body = { 0 };
	Status st = put_results(r, version, &body);

	/* Free the buffer now, so that at most two copies of a large result exist. */
	if (k->body.cap > OUT_FLUSH_BYTES)
		buf_free(&k->body);
	http_node_version_field(k, version, field);
	a.body = slice_buf(&body);
	if (st == ST_OK)
		st = http_answer(&k->client.out, h, k->client.closing, &a);
	buf_free(&body);
	return st;
}

Status
http_txn_answer_recalled(HttpClient *k, Slice outcome, uint64_t version)
{
	Run r = { .k = k };
	Status st = take_logged_results(&r, outcome);

	if (st == ST_OK)
		st = answer_txn(k, &k->request.head, &r, version);
	buf_free(&r.results.buf);
	return st;
}

/* Make the checks that do not need the request's body. */
static Status
check_request(const HttpHead *h)
{
	Slice type = h->content_type, first, database;

	/*
	 * A page of another site can make a browser send plain text without a preflight, but not this type (http_guard.c).
	 */
	if (!http_next_element(&type, ';', &first) || !http_same_word(first, "application/json"))
		return status_fail(ST_BAD_REQUEST, "a transaction must be sent with Content-Type: application/json");
	if (h->if_match.data != NULL || h->if_none_match.data != NULL)
		return status_fail(ST_BAD_REQUEST, "a transaction has no ETag: write its conditions into \"if\"");
	/* Unknown options are ignored here, but this one would have the wrong keys changed. */
	if (http_option_value(h, "db", &database) && !slice_eq(database, slice_str("0")))
		return status_fail(ST_BAD_REQUEST,
						   "a transaction works only in database 0: send a script to /v1/call?db=N");
	if (h->body > KV_FRAME_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "a transaction has at most %d bytes, this one %llu",
						   KV_FRAME_MAX, (unsigned long long) h->body);
	return replstate_may_lead() ? ST_OK : ST_NOT_LEADER;
}

bool
http_txn_wants_body(HttpClient *k, const HttpHead *h, size_t *max)
{
	*max = KV_FRAME_MAX;
	return http_forward_wants_body(k, h, check_request(h));
}

Status
http_txn(HttpClient *k, const HttpHead *h)
{
	HttpTxn txn = { 0 };
	Run r = { .k = k, .txn = &txn };
	uint64_t version = 0;
	Status st = check_request(h);

	http_count(k, PROTO_BATCH);
	/* The body was skipped because this node did not lead when the request arrived. */
	if (st == ST_OK && !k->has_value)
		st = status_fail(ST_BUSY, "leadership has just moved, try again");
	if (st == ST_OK)
		st = http_txn_parse(k->value, &txn);
	if (st == ST_OK)
		st = op_txn(&k->client, PROTO_DEADLINE_MS, run_txn_body, &r, &version);
	if (st == ST_WRONG_SHARD)
		st = refusal_of_keys(&r);
	st = st == ST_OK ? answer_txn(k, h, &r, version) : http_refuse(k, h, st, 0);
	buf_free(&r.results.buf);
	buf_free(&r.outcome);
	http_txn_free(&txn);
	return st;
}
