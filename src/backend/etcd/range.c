/*
 * range.c - etcd's methods Range, which reads keys, and Compact, which discards old revisions.
 *
 * This file chooses the node and the revision of a read, and listing.c lists the keys. A serializable read is local. A
 * linearizable read of one key runs at the leader. For a range, a follower asks only for the leader's revision, and
 * reads its own copy. A long read pauses, so that the connection's other requests (*calls*) continue.
 */
#include "listing.h"

static CallRead
freshness_of(const RangeRequest *q)
{
	if (q->serializable)
		return CALL_READ_LOCAL;
	return q->range_end.len == 0 ? CALL_READ_LEADER : CALL_READ_CONFIRMED;
}

/* Open the read, and begin the reply. */
static Status
begin_range(Call *call, Listing *l, PbWriter *w)
{
	const RangeRequest *q = &l->asked;
	uint64_t local, current;

	KV_TRY(etcd_request(call, &l->asked));
	KV_TRY(listing_check(call, q));
	/* Another node may have told the client this revision before this one has applied it. */
	if (q->revision > 0 && (uint64_t) q->revision >= kvstore_applied() &&
		(uint64_t) q->revision < wal_commit())
		return call_wait(call, WAIT_FOREVER, (Lsn) q->revision + 1);
	KV_TRY(call_read(call, freshness_of(q)));
	local = op_read_revision(call->client);
	/* A follower that is ahead of its leader must not show what the next read there may lack. */
	current = call->confirmed != 0 && call->confirmed >= history_floor() ? call->confirmed : local;
	l->field = RANGE_KVS;
	l->revision = q->revision > 0 ? (uint64_t) q->revision : current;
	if (l->revision != local)
		KV_TRY(keys_begin_past(call->client, l->revision));
	return reply_begin(call, current, w);
}

Status
step_range(Call *call)
{
	ListState *s = call->state;
	PbWriter w = { 0 };
	bool done;

	if (s->begun)
		w.out = call_reply_buffer(call);
	else
		KV_TRY(begin_range(call, &s->listing, &w));
	s->begun = true;
	KV_TRY(listing_continue(call, &s->listing, &w, &done));
	if (!done)
		return call_pause(call);
	listing_put_count(&s->listing, &w);
	return reply_end(call, &w);
}

void
end_range(Call *call)
{
	listing_free(&((ListState *) call->state)->listing);
}

static Status
write_compact(Call *call, CompactState *s, Lsn below)
{
	Buf body = { 0 };
	Status st;

	op_end_read(call->client);
	KV_TRY(history_require());
	KV_TRY(history_encode_compact(&body, below));
	st = call_write_record(call, slice_buf(&body), 1);
	buf_free(&body);
	if (st == ST_PARKED)
		*s = (CompactState){ .written = true, .outcome = ST_OUTCOME_UNKNOWN };
	return st;
}

Status
step_compact(Call *call)
{
	CompactState *s = call->state;
	CompactRequest q;

	if (call->written != 0) {
		s->outcome = history_compact_outcome(call->written);
		if (s->outcome == ST_SNAPSHOT_GONE)
			return status_fail(s->outcome, "an earlier call has compacted the history as far");
		KV_TRY(s->outcome);
		return reply_header(call, history_now().revision);
	}
	KV_TRY(etcd_request(call, &q));
	KV_TRY(permissions_command(ACCESS_ADMIN, "Compact"));
	KV_TRY(call_read(call, CALL_READ_LEADER));
	if (q.revision <= 0)
		return status_fail(ST_SNAPSHOT_GONE, "revisions begin with 1");
	if ((uint64_t) q.revision >= kvstore_applied())
		return etcd_fail(call, ETCD_FUTURE_REVISION);
	return write_compact(call, s, (Lsn) q.revision);
}

void
end_compact(Call *call)
{
	const CompactState *s = call->state;

	if (s->written)
		op_audit_compact(s->outcome);
}
