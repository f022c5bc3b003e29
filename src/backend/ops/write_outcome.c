/*
 * write_outcome.c - finds the outcome of a write that is only decided when its log record is applied.
 *
 * A compare-and-set or an increment is logged first, and evaluated when the record is applied. Any process may apply
 * it, so the client's backend reads the outcome from the store afterwards. Each operation has a *version*, its position
 * in the log. The key is looked up at exactly that version, so that a later write cannot hide the outcome (rule A8). If
 * no entry is there, the write has failed, and its conditions are evaluated again to tell why.
 *
 * A write with a session and a serial number, which make a retry safe, has its outcome stored with that session
 * (storage/session.h).
 */
#include <stdlib.h>

#include "ops_internal.h"
#include "common/kv_assert.h"
#include "storage/chain.h"
#include "storage/kvstore.h"
#include "storage/session.h"

/*
 * Returns why a group did not take effect, and sets out->failed to its first failing operation. Returns OK if no
 * operation fails when it is evaluated again.
 */
static Status
find_reason(const WriteRun *run, const WriteRequest *w, uint64_t version, WriteOutcome *out)
{
	Reader reader = reader_of(run->body.data + w->body_at, run->body.len - w->body_at);
	Op op;

	for (uint32_t i = 0; i < w->count; i++) {
		Status st;

		KV_TRY(op_decode(&reader, &op));
		kvstore_evaluate(&op, version, &st, &out->found_version);
		out->failed = st != ST_OK ? i : 0;
		if (st != ST_OK)
			return st;
	}
	return ST_OK;
}

/*
 * Finds the request's first operation that leaves an entry if it takes effect. *op_index is w->count if there is none.
 */
static Status
first_effect(const WriteRun *run, const WriteRequest *w, Op *op, uint32_t *op_index)
{
	Reader reader = reader_of(run->body.data + w->body_at, run->body.len - w->body_at);

	for (*op_index = 0; *op_index < w->count; ++*op_index) {
		KV_TRY(op_decode(&reader, op));
		if (op->kind != OP_CHECK)
			break;
	}
	return ST_OK;
}

const char *
write_reason(Status st)
{
	switch (st) {
	case ST_NOT_INTEGER:
		return "the value is not a decimal 64-bit integer";
	case ST_OUT_OF_RANGE:
		return "the result would leave the range of 64-bit integers";
	case ST_WRONG_TYPE:
		return "the key is a collection, not a string: nothing was changed";
	case ST_NOT_FOUND:
		return "no such key";
	case ST_BUSY:
		return "a value whose deadline was to change has grown meanwhile: nothing was changed, try again";
	case ST_BATCH_TOO_LARGE:
		return "the values whose deadlines were to change, or the keys that were to be put on leases, are "
			   "too large together: nothing was changed. Use smaller transactions or batches";
	case ST_LEASE_GONE:
		return "the lease has ended, or never was: nothing was changed";
	default:
		return "the condition did not hold, nothing was changed";
	}
}

/* Returns the number that an increment has stored in this entry. */
static uint64_t
number_of(const Entry *e)
{
	char text[24] = { 0 };

	KV_ASSERT(e->value.len < sizeof text);
	memcpy(text, e->value.data, e->value.len);
	return (uint64_t) strtoll(text, NULL, 10);
}

/* Reads the outcome of a conditional request whose first operation has `version`. REQUIRES an open read. */
static Status
outcome_conditional(const WriteRun *run, const WriteRequest *w, uint64_t version, WriteOutcome *out)
{
	Status st = ST_NOT_FOUND;
	uint32_t op_index;
	Entry e;
	Op op;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(first_effect(run, w, &op, &op_index));
	if (op_index < w->count)
		st = op.kind == OP_INCR ? kvstore_outcome(op.key, version + op_index, &e)
								: kvstore_took_effect(op.key, version + op_index);
	if (st == ST_OK && op.kind == OP_INCR && w->count == 1)
		out->number = number_of(&e);
	/* The record is applied, but its outcome cannot be read. */
	if (st != ST_OK && st != ST_NOT_FOUND)
		return status_prefix(ST_OUTCOME_UNKNOWN, "cannot read the outcome");
	if (st == ST_NOT_FOUND) {
		st = find_reason(run, w, version, out);
		if (st == ST_OK && op_index < w->count)
			st = w->touches ? ST_BUSY : ST_CONDITION_FAILED;
	}
	if (st != ST_OK)
		return status_fail(st, "%s", write_reason(st));
	out->version = version;
	return ST_OK;
}

/* Counts the separate operations that took effect, of which the first has `version`. REQUIRES an open read. */
static Status
outcome_separate(const WriteRun *run, const WriteRequest *w, uint64_t version, WriteOutcome *out)
{
	Reader reader = reader_of(run->body.data + w->body_at, run->body.len - w->body_at);
	Op op;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	for (uint32_t i = 0; i < w->count; i++) {
		Status st = op_decode(&reader, &op);

		if (st == ST_OK)
			st = kvstore_took_effect(op.key, version + i);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return status_prefix(ST_OUTCOME_UNKNOWN, "cannot read the outcome");
		out->number += st == ST_OK;
	}
	out->version = version;
	return ST_OK;
}

/* Returns the refusal of a request whose keys were another shard's when it came. It says where they are now. */
static Status
outcome_refused(const WriteRun *run, const WriteRequest *w)
{
	Reader reader = reader_of(run->body.data + w->body_at, run->body.len - w->body_at);
	WriteRequest now = { 0 };
	WriteRun unused = { 0 };
	Op op;

	for (uint32_t i = 0; i < w->count; i++) {
		KV_TRY(op_decode(&reader, &op));
		KV_TRY(shard_check_op(&unused, &now, &op));
	}
	KV_TRY(shard_check_request(&now));
	return shard_was_wrong();
}

/*
 * Reads the outcome of a session's request whose first operation has `version`. If the request is a repeat, that is the
 * outcome of its first try. REQUIRES an open read.
 */
static Status
outcome_of_session_write(const WriteRun *run, const WriteRequest *w, uint64_t version, WriteOutcome *out)
{
	SlotValue slot;
	uint64_t done;
	Status st = kvstore_stamp_outcome(w->session, w->serial, version - 1, &slot, &done);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (st != ST_OK)
		return st == ST_SESSION_EXPIRED ? st : status_prefix(ST_OUTCOME_UNKNOWN, "cannot read the outcome");
	if (slot.status == ST_WRONG_SHARD)
		return outcome_refused(run, w);
	if (slot.status != ST_OK) {
		out->failed = slot.place;
		out->found_version = slot.detail;
		return status_fail(slot.status, "%s", write_reason(slot.status));
	}
	out->version = done + 1;
	out->number = slot.detail;
	return ST_OK;
}

/* Reads the outcome of a chain of records, which is void if one of its conditions has failed. REQUIRES an open read. */
static Status
outcome_of_chain(uint64_t version, WriteOutcome *out)
{
	ChainSpan chain;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (chain_around(version + 1, &chain) != ST_OK)
		return status_prefix(ST_OUTCOME_UNKNOWN, "cannot read the outcome");
	out->version = chain.start;
	return chain.start == version ? ST_OK
								  : status_fail(ST_CONDITION_FAILED, "%s", write_reason(ST_CONDITION_FAILED));
}

void
write_outcome(const WriteRun *run, const WriteRequest *w, uint64_t version, WriteOutcome *out)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	*out = (WriteOutcome){ 0 };
	if (run->chain != NULL)
		out->status = outcome_of_chain(version, out);
	else if (w->has_session)
		out->status = outcome_of_session_write(run, w, version, out);
	else if (w->separate)
		out->status = outcome_separate(run, w, version, out);
	else if (w->conditional)
		out->status = outcome_conditional(run, w, version, out);
	else
		/* A run whose outcomes are read has ACK_QUORUM, so the version is final. */
		out->version = version;
}
