/*
 * write_predict.c - conditional writes and increments whose outcomes are found before they enter the log.
 *
 * The WAL writer can send an answer only if it is known at the insertion (rule P5). So on a busy single node the
 * backend evaluates a run ahead of the commit (storage/ahead.h), and logs its effects as plain puts and deletes. If
 * that is not possible, the run goes into the log as it is, and apply decides.
 */
#include "backend/own_writes.h"
#include "common/integer.h"
#include "ipc/shortcut.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "storage/level.h"
#include "storage/message.h"

#define REQUESTS_MAX 128
/* How often the run is evaluated if other writes come between. */
#define TRIES_MAX 3
/* Until the record has a position, its i-th operation has this version plus i. */
#define OWN_VERSION (UINT64_C(1) << 62)

typedef struct Predicted {
	Slice key;
	Status status;
	uint64_t version; /* OK: of its effect; else the one that the key had, 0 absent */
	int64_t number;
	size_t at; /* OK: where its effect is in the body */
} Predicted;

typedef struct Prediction {
	Client *client;
	Ahead view;
	Buf body; /* the effects */
	uint32_t effects;
	size_t n; /* requests so far */
	Predicted request[REQUESTS_MAX];
} Prediction;

/* What an earlier request of the run has made of the key. False: none has changed it. */
static bool
own_entry(Prediction *p, Slice key, Entry *e)
{
	for (size_t i = p->n; i-- > 0;) {
		const Predicted *r = &p->request[i];
		Reader reader;
		Status st;
		Op op;

		if (r->status != ST_OK || !slice_eq(r->key, key))
			continue;
		reader = reader_of(p->body.data + r->at, p->body.len - r->at);
		st = op_decode(&reader, &op);
		KV_ASSERT(st == ST_OK);
		*e = (Entry){ .key = key, .value = op.value, .version = r->version, .expire_ms = op.ttl_ms };
		e->kind = op.kind == OP_PUT ? ENTRY_PUT : ENTRY_DELETE;
		e->typed = (op.flags & OP_TYPED) != 0;
		ahead_rely_on(&p->view, e);
		return true;
	}
	return false;
}

/* The entry that the operation meets. False: only apply can evaluate it. */
static bool
entry_before(Prediction *p, const Op *op, Entry *e)
{
	Client *c = p->client;
	Status st;

	if (own_entry(p, op->key, e))
		return op->condition != COND_VERSION && op->condition != COND_CREATED;
	if (op_judge_read(c, op->key) != ST_OK || ahead_watch(&p->view, op->key, 0) != ST_OK)
		return false;
	st = ahead_get(&p->view, &c->snapshot, op->key, op_needs_value(op), e);
	if (st == ST_NOT_FOUND)
		*e = (Entry){ .kind = ENTRY_DELETE };
	return st == ST_OK || st == ST_NOT_FOUND;
}

static Status
add_effect(Prediction *p, const Op *asked, const Entry *e)
{
	Op op = op_of_entry(e);

	if (kvstore_level_allows(LEVEL_HISTORY))
		op.cause = (uint8_t) cause_of(asked->kind, asked->flags, asked->cause);
	p->effects++;
	return op_encode(&p->body, &op);
}

/* The request whose operation is at the reader. False: only apply can evaluate it. */
static bool
predict_one(Prediction *p, Reader *reader)
{
	Predicted *r = &p->request[p->n];
	bool reads = op_header_reads(reader->p);
	char text[INTEGER_TEXT_MAX + 2];
	uint8_t touched[AHEAD_SMALL_VALUE];
	Entry e = { .kind = ENTRY_DELETE };
	Op op;

	if (op_decode(reader, &op) != ST_OK || (op.kind > OP_INCR && op.kind != OP_TOUCH) ||
		(op.flags & OP_COUNTED) != 0 || (reads && !entry_before(p, &op, &e)))
		return false;
	if (op.kind == OP_TOUCH && e.value.len > 0) {
		if (e.value.data == NULL || e.value.len > sizeof touched)
			return false;
		e.value.data = memcpy(touched, e.value.data, e.value.len); /* it may lie in the body, which grows */
	}
	*r = (Predicted){ .key = op.key, .at = p->body.len };
	r->status = apply_predict(&op, OWN_VERSION + p->effects, kvstore_read_time(&p->client->snapshot), &e,
							  &r->number, text);
	r->version = r->status == ST_OK || e.kind != ENTRY_DELETE ? e.version : 0;
	p->n++;
	/* A plain put would lose the attributes that the operation keeps. */
	return r->status != ST_OK || (!e.has_attributes && add_effect(p, &op, &e) == ST_OK);
}

/* All requests, in a new view. */
static bool
predict_all(Prediction *p, uint32_t generation)
{
	Client *c = p->client;
	Reader reader = reader_of(c->run.body.data, c->run.body.len);
	bool known;

	buf_clear(&p->body);
	p->effects = 0;
	p->n = 0;
	ahead_free(&p->view);
	op_end_read(c);
	if (op_begin_read(c, &(ReadOptions){ .timeout_ms = c->run.timeout_ms }) != ST_OK)
		return false;
	ahead_begin(&p->view, &c->snapshot, generation);
	known = p->view.sees_tail;
	while (known && reader_left(&reader) > 0)
		known = predict_one(p, &reader);
	/* A run without effects does not meet the log's fence. */
	known = known && !c->snapshot.time_behind && judged_number() == c->run.looked;
	op_end_read(c);
	return known;
}

/* False: nothing was inserted, and the prediction does not hold. *version: of the record, if there is one. */
static bool
predict_and_insert(Prediction *p, uint32_t generation, uint64_t *version)
{
	for (int tries = 0; tries < TRIES_MAX && predict_all(p, generation); tries++) {
		AheadResult result;

		if (p->effects == 0)
			return true;
		result = ahead_insert(&p->view, &p->body, p->effects);
		*version = result.version;
		if (result.verdict == AHEAD_INSERTED)
			own_writes_note(generation, result.version, p->effects);
		if (result.verdict == AHEAD_INSERTED || result.verdict == AHEAD_UNSURE)
			return result.verdict == AHEAD_INSERTED;
	}
	return false;
}

/* As write_outcome() would have found it. `first`: the version of the record. */
static WriteOutcome
outcome_of(const WriteRequest *w, const Predicted *r, uint64_t first)
{
	uint64_t version = r->version >= OWN_VERSION ? first + (r->version - OWN_VERSION) : r->version;
	WriteOutcome out = { .tag = w->tag };

	version = shard_version(version);
	if (r->status == ST_OK) {
		out.version = version;
		out.number = w->separate ? 1 : (uint64_t) r->number;
	} else if (!w->separate) {
		out.status = status_fail(r->status, "%s", write_reason(r->status));
		out.found_version = version;
	}
	return out;
}

/* Not OK closes the connection without these answers, so the client learns that the outcome is unknown. */
static Status
answer_all(const Prediction *p, uint64_t first)
{
	Client *c = p->client;
	const WriteRequest *w = (const WriteRequest *) (const void *) c->run.requests.data;
	const AheadMark *needs = &p->view.needs;
	size_t mark = c->out.len;
	Status st = ST_OK;

	shortcut_count(SHORTCUT_PREDICT);
	ahead_count_failures(p->n - p->effects);
	for (size_t i = 0; i < p->n && st == ST_OK; i++) {
		WriteOutcome out = outcome_of(&w[i], &p->request[i], first);

		st = c->protocol->answer_write(c, &out);
	}
	if (st == ST_OK && needs->end > kvstore_applied() && write_may_delegate(c, c->out.len))
		return write_delegate(c, needs->end, needs->generation);
	if (st == ST_OK)
		st = write_await(needs, clock_mono_ns() + UINT64_C(1000000) * (uint64_t) c->run.timeout_ms);
	if (st != ST_OK)
		c->out.len = mark;
	return st;
}

/* Is each request one operation without a stamp, and would the WAL writer take the answers? */
static bool
is_worth_predicting(Client *c)
{
	const WriteRun *run = &c->run;
	size_t n = run->requests.len / sizeof(WriteRequest);

	/* A stamp counts as an operation. */
	return run->ops == n && n <= REQUESTS_MAX && !run->singly && c->out.len == 0 &&
		   kvstore_level_allows(LEVEL_CHECKS) && write_may_delegate(c, n * c->protocol->write_answer_max);
}

Status
write_predicted(Client *c, uint32_t generation, bool *done)
{
	Prediction p;
	uint64_t version = 0;
	Status st = ST_OK;

	*done = false;
	if (!shortcut_is_on(SHORTCUT_PREDICT) || !is_worth_predicting(c))
		return ST_OK;
	memset(&p, 0, offsetof(Prediction, request));
	p.client = c;
	*done = predict_and_insert(&p, generation, &version);
	if (*done)
		st = answer_all(&p, version);
	ahead_free(&p.view);
	buf_free(&p.body);
	return st;
}
