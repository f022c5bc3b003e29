/*
 * op_held.c - holds answers back until the log records that they depend on are applied.
 *
 * A pipeline continues after a write without waiting for its commit, so that many writes share a sync. But a failover
 * may still undo that write, so neither its answer nor a later one may leave yet (rule X4). These answers are kept
 * apart from Client.out, where nothing can send them early. op_write_commit() waits for them.
 */
#include "backend/deletion.h"
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "ipc/epoch.h"
#include "ipc/latency.h"
#include "op_wait.h"
#include "ops_internal.h"

/* A client with this many held answers waits for them before it runs further commands. */
#define HELD_ANSWERS_MAX 8192
/* Buffers for held answers are freed after use if they together are larger than this. */
#define HELD_KEEP_BYTES 16384

typedef struct HeldAnswer {
	RecordId needs;
	uint64_t deadline_ns;
	/* How many bytes the item has in HeldAnswers.bytes. They are an answer, or the text of `refusal`. */
	size_t len;
	uint64_t tag;
	/* The requests in HeldAnswers.written for which the item stands. The part is empty for a finished answer. */
	WritePart part;
	Status refusal;
} HeldAnswer;

/* ---- the versions that outcomes are read from (rule A8) */

/* The list of this process's clients that keep old versions readable, ordered by HeldAnswers.kept. */
static PROCESS_LOCAL struct {
	HeldAnswers *oldest, *newest;
} keepers;

void
held_keep_versions(Client *c)
{
	HeldAnswers *h = &c->held;

	if (h->kept != 0)
		return;
	h->kept_time = kvstore_applied_time();
	h->kept = kvstore_applied();
	h->older = keepers.newest;
	h->newer = NULL;
	*(h->older != NULL ? &h->older->newer : &keepers.oldest) = h;
	keepers.newest = h;
	if (h->older == NULL)
		epoch_keep(h->kept);
}

void
held_release_versions(Client *c)
{
	HeldAnswers *h = &c->held;

	if (h->kept == 0 || h->answers.buf.len > 0)
		return;
	*(h->older != NULL ? &h->older->newer : &keepers.oldest) = h->newer;
	*(h->newer != NULL ? &h->newer->older : &keepers.newest) = h->older;
	if (h->older == NULL)
		epoch_keep(h->newer != NULL ? h->newer->kept : UINT64_MAX);
	h->kept = 0;
}

/* ---- adding */

bool
op_held_is_full(const Client *c)
{
	return c->held.answers.buf.len >= HELD_ANSWERS_MAX * sizeof(HeldAnswer) ||
		   c->held.bytes.len + c->held.written.body.len >= OUT_FLUSH_BYTES;
}

static Status
add_item(HeldAnswers *all, HeldAnswer *h, Slice bytes)
{
	h->len = bytes.len;
	KV_TRY(buf_reserve(&all->answers.buf, sizeof *h));
	KV_TRY(buf_append_slice(&all->bytes, bytes));
	if (h->needs.end > all->newest.end ||
		(h->needs.end != 0 && h->needs.generation != all->newest.generation))
		all->newest = h->needs;
	if (h->needs.end != 0 && !all->has_record) {
		all->generation = h->needs.generation;
		all->has_record = true;
	}
	return buf_append(&all->answers.buf, h, sizeof *h);
}

Status
held_add(Client *c, size_t out_start, uint64_t tag, const RecordId *needs, uint64_t deadline_ns)
{
	HeldAnswer h = { .needs = *needs, .deadline_ns = deadline_ns, .tag = tag };

	KV_TRY(add_item(&c->held, &h, slice_of(c->out.data + out_start, c->out.len - out_start)));
	if (c->pooled && needs->start != 0)
		c->op_wait.written = *needs;
	c->out.len = out_start;
	return ST_OK;
}

Status
op_hold_answer(Client *c, size_t out_start, uint64_t tag)
{
	KV_DEBUG_ASSERT(!c->run.begun);
	return held_add(c, out_start, tag, &(RecordId){ 0 }, 0);
}

/* Copies a part's requests for answering later. Operations are copied only if the outcomes or the logs need them. */
static Status
copy_requests(WriteRun *to, const WriteRun *run, const WritePart *part)
{
	const WriteRequest *all = run->requests.items;
	bool with_ops =
		run->conditional || run->sum.ranges > 0 || run->ops >= DELETION_LARGE_ITEMS || audit_writes_on();

	for (size_t i = part->from; i < part->to; i++) {
		WriteRequest w = all[i];

		w.at = to->body.len + (with_ops ? w.at - part->at : 0);
		w.body_at = to->body.len + (with_ops ? w.body_at - part->at : 0);
		w.count = with_ops ? w.count : 0;
		KV_TRY(buf_append(&to->requests.buf, &w, sizeof w));
	}
	to->conditional |= run->conditional;
	to->sum.ranges += run->sum.ranges;
	return with_ops ? buf_append(&to->body, run->body.data + part->at, part->end - part->at) : ST_OK;
}

Status
held_add_part(Client *c, const WritePart *part, Status refusal, const RecordId *record)
{
	size_t before = ARRAY_COUNT(c->held.written.requests);
	HeldAnswer h = { .deadline_ns = kvstore_deadline(c->run.timeout_ms),
					 .part = { .from = before, .to = before + part->to - part->from, .first = part->first },
					 .refusal = refusal };

	if (refusal == ST_OK)
		h.needs = *record;
	if (refusal == ST_OK && c->pooled)
		c->op_wait.written = *record;
	KV_TRY(copy_requests(&c->held.written, &c->run, part));
	return add_item(&c->held, &h, slice_str(refusal != ST_OK ? status_detail() : ""));
}

/* ---- waiting */

/* Parks the client until the record of each held answer is applied, lost or past its deadline. */
static Status
park_for_records(Client *c)
{
	HeldAnswer *h = c->held.answers.items;
	Park park = { .on = PARK_LOG };
	uint64_t again_ns;
	Status unused;

	for (size_t n = ARRAY_COUNT(c->held.answers); n > 0; n--, h++) {
		if (write_poll_outcome(c, &h->needs, &h->deadline_ns, &again_ns, &unused) ||
			h->needs.end < park.position)
			continue;
		park.position = h->needs.end;
		park.until_ns = again_ns;
	}
	if (park.position == 0)
		return ST_OK;
	if (c->held.sampled_ns == 0 && write_is_sampled())
		c->held.sampled_ns = clock_mono_ns();
	return op_park(c, park);
}

Status
held_await(Client *c, uint64_t deadline_ns)
{
	if (c->pooled)
		KV_TRY(park_for_records(c));
	/* A failure can be ignored here, because it is reported with the held answer. */
	else
		(void) !kvstore_await(&c->held.newest, ACK_QUORUM, deadline_ns);
	c->held.newest.end = 0;
	return ST_OK;
}

/*
 * Can the requests from `h` on go back to the node that has sent them? That is so if this node has lost the lead, and
 * none of them has written. A frame with writes has a request id instead, by which its sender asks the next leader.
 */
static bool
can_go_back(const Client *c, const HeldAnswer *h)
{
	const HeldAnswer *end = c->held.answers.items + ARRAY_COUNT(c->held.answers);

	if (!c->linked || outcome_log_is_on() || c->run.ops > 0 || wal_generation() == h->needs.generation)
		return false;
	while (h < end && h->needs.start == 0)
		h++;
	return h == end;
}

static Status
outcome_of(Client *c, HeldAnswer *h)
{
	uint64_t unused;
	Status st;

	if (!c->pooled)
		st = write_await(c, &h->needs, ACK_QUORUM, h->deadline_ns);
	else if (!write_poll_outcome(c, &h->needs, &h->deadline_ns, &unused,
								 /* The log record was committed just too late to be applied in time. */
								 &st))
		st = status_fail(ST_OUTCOME_UNKNOWN, "no majority has the write within the request's time");
	if (st != ST_OK && can_go_back(c, h))
		st = replstate_not_leader();
	if (st != ST_OK)
		outcome_log_give_up();
	c->held.is_dropped = st == ST_NOT_LEADER;
	if (st == ST_OK || c->held.is_dropped || h->needs.start != 0)
		return st;
	return status_fail(ST_BUSY,
					   "a write that this request read was not committed: nothing was done, try again");
}

/* ---- answering */

static Status
answer_item(Client *c, const HeldAnswer *h, Slice bytes, Status st)
{
	if (h->part.to == 0)
		return c->protocol->answer_write(c, &(WriteOutcome){ .tag = h->tag, .status = st, .answer = bytes });
	if (h->refusal != ST_OK)
		st = status_fail(h->refusal, "%.*s", (int) bytes.len, (const char *) bytes.data);
	kvstore_held_since(c->held.kept_time);
	return write_answer_part(c, &c->held.written, &h->part, st, h->needs.start);
}

static void
forget_all(Client *c)
{
	HeldAnswers *h = &c->held;

	buf_clear(&h->answers.buf);
	buf_clear(&h->bytes);
	write_run_reset(&h->written);
	h->newest.end = h->sampled_ns = 0;
	h->has_record = h->is_dropped = false;
	held_release_versions(c);
	if (h->answers.buf.cap + h->bytes.cap + h->written.body.cap + h->written.requests.buf.cap >
		HELD_KEEP_BYTES)
		op_held_free(c);
}

Status
op_held_answer(Client *c)
{
	HeldAnswer *h = c->held.answers.items;
	size_t n = ARRAY_COUNT(c->held.answers), at = 0;
	Status st = ST_OK;

	if (n == 0)
		return ST_OK;
	op_end_read(c);
	if (c->pooled)
		KV_TRY(park_for_records(c));
	if (c->held.sampled_ns != 0 && c->held.newest.end <= kvstore_applied())
		latency_add(LATENCY_COMMIT, clock_mono_ns() - c->held.sampled_ns);
	for (size_t i = 0; i < n && st == ST_OK; at += h[i++].len)
		st = answer_item(c, &h[i], slice_of(h[i].len > 0 ? c->held.bytes.data + at : NULL, h[i].len),
						 outcome_of(c, &h[i]));
	/* The protocol reads the later writes again, too, so they are dropped from the run. */
	if (st != ST_OK && c->held.is_dropped)
		write_run_reset(&c->run);
	forget_all(c);
	return st;
}

void
op_held_free(Client *c)
{
	buf_free(&c->held.answers.buf);
	buf_free(&c->held.bytes);
	write_run_free(&c->held.written);
	held_release_versions(c);
}

/*
 * The records take effect although their client has gone, so the audit log and the log of deletions have to name them.
 */
void
op_held_abandon(Client *c)
{
	HeldAnswer *h = c->held.answers.items;

	for (size_t n = ARRAY_COUNT(c->held.answers); n > 0; n--, h++)
		write_log_part(&c->held.written, &h->part, h->refusal != ST_OK ? h->refusal : ST_OUTCOME_UNKNOWN,
					   h->needs.start);
	if (c->held.newest.end > kvstore_applied())
		kvstore_leave(&c->held.newest);
	op_held_free(c);
}
