/*
 * note_write.c - logs request ids and answers together with writes. Runs in a backend on a leader.
 *
 * A sender that loses an answer has to learn whether its write was done. So each record of a request with an id gets
 * a *note*, from which any later leader can rebuild the answer (backend/notes.h).
 *
 * Only a prefix of a pipeline's records may survive a failover. So each note also has the answers of the requests since
 * the last one: a read that came before a surviving write must not run again after it (rule N3).
 */
#include <stdlib.h>

#include "backend/notes.h"
#include "common/kv_assert.h"
#include "ipc/stop_point.h"
#include "op_wait.h"
#include "ops_internal.h"
#include "storage/level.h"

/* Larger buffers are freed when a try ends. */
#define KEEP_BYTES 4096
#define UNKNOWN_WAIT_MS 10000

Lsn
notes_since(void)
{
	if (kvstore_level() == 0)
		return NOTES_SINCE_UNKNOWN;
	return kvstore_level_allows(LEVEL_NOTES) ? wal_commit() : 0;
}

Status
notes_begin(const NotedTry *t)
{
	Notes *n = my_client->notes;

	notes_end();
	if (t->id.since == 0)
		return ST_OK;
	if (n == NULL && (n = my_client->notes = calloc(1, sizeof *n)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a forwarded request");
	n->of = *t;
	cutoff->fence = t->recalls ? NULL : note_fence(&t->id);
	cutoff->since = t->id.since;
	return buf_set(&n->earlier, t->earlier);
}

void
notes_end(void)
{
	Notes *n = my_client->notes;

	if (!notes_are_on())
		return;
	if (n->earlier.cap + n->op.cap > KEEP_BYTES) {
		buf_free(&n->earlier);
		buf_free(&n->op);
	}
	*n = (Notes){ .earlier = n->earlier, .op = n->op };
	cutoff->fence = NULL;
	cutoff->missed = false;
}

void
notes_free(Client *c)
{
	if (c->notes == NULL)
		return;
	buf_free(&c->notes->earlier);
	buf_free(&c->notes->op);
	free(c->notes);
	c->notes = NULL;
}

/* From a byte of this client's input to that of the pipeline which the sender knows. */
static uint32_t
place_in_pipeline(const Notes *n, size_t end)
{
	return n->of.one_ends != 0 ? n->of.one_ends : n->of.begins + (uint32_t) end;
}

/*
 * A recall says so if an answer is missing, so any of them may be dropped. The older ones go first, because so many
 * bytes have been sent off already.
 */
void
notes_keep_answers(size_t end, Slice answers)
{
	Notes *n = my_client->notes;
	bool is_torn;

	if (!notes_are_on() || n->of.one_ends != 0 || end == my_client->in.len || answers.len == 0)
		return;
	is_torn = n->is_torn;
	n->is_torn = false;
	if (is_torn || answers.len > NOTE_EARLIER_MAX)
		return;
	if (n->earlier.len + answers.len > NOTE_EARLIER_MAX)
		buf_clear(&n->earlier);
	(void) !note_put_entry(&n->earlier,
						   &(NoteEntry){ NOTE_EARLIER, place_in_pipeline(n, end), .answers = answers });
}

void
notes_request_continues(void)
{
	if (notes_are_on())
		my_client->notes->continues_at = place_in_pipeline(my_client->notes, my_client->in_at);
}

void
notes_set_role(RecordRole role, Slice answer)
{
	if (!notes_are_on())
		return;
	my_client->notes->role = role;
	my_client->notes->answer = answer;
}

/* ---- notes in records of their own */

static Status
begin_note(Notes *n, bool is_alone)
{
	if (n->gave_up || !kvstore_level_allows(LEVEL_NOTES)) {
		cutoff->missed = true;
		return status_fail(ST_NOT_LEADER, "this node cannot note the outcome of a write now");
	}
	KV_TRY(note_op_begin(&n->op, &n->of.id, is_alone));
	return buf_append_slice(&n->op, slice_buf(&n->earlier));
}

static Status
insert_alone(Notes *n, const NoteEntry *e, RecordId *out)
{
	Submission s = { .count = 1,
					 .generation = wal_generation(),
					 .class = SUBMIT_URGENT,
					 .timeout_ms = UNKNOWN_WAIT_MS,
					 .no_sleep = my_client->pooled };

	KV_TRY(begin_note(n, true));
	KV_TRY(note_put_entry(&n->op, e));
	note_op_end(&n->op);
	s.body = slice_buf(&n->op);
	KV_TRY(kvstore_submit(&s, out));
	kvstore_leave(out);
	buf_clear(&n->earlier);
	return ST_OK;
}

static Status
cannot_send_on(void)
{
	notes_give_up();
	return status_fail(ST_CLOSED, "this node could not note that it sends a write to another shard");
}

static Status
insert_unknown(Notes *n, uint32_t until)
{
	if (until <= n->unknown_until)
		return ST_OK;
	KV_TRY(insert_alone(n, &(NoteEntry){ .kind = NOTE_UNKNOWN, .end = until }, &n->unknown));
	n->unknown_until = until;
	return ST_OK;
}

/* The client may wait for several shards at once, and such a wait knows only times. So a pooled one polls. */
Status
notes_before_sending_on(size_t end)
{
	Notes *n = my_client->notes;
	Status st;

	if (!notes_are_on())
		return ST_OK;
	st = insert_unknown(n, place_in_pipeline(n, end));
	if (my_client->pooled && (st == ST_BUSY || (st == ST_OK && !kvstore_settled(&n->unknown, &st))) &&
		replstate_may_lead())
		return client_park_for_ms(my_client, 1);
	if (st == ST_OK && !my_client->pooled)
		st = kvstore_await(&n->unknown, ACK_QUORUM, kvstore_deadline(UNKNOWN_WAIT_MS));
	if (st == ST_OK && kvstore_settled(&n->unknown, &st) && st == ST_OK)
		return ST_OK;
	return cannot_send_on();
}

bool
notes_say_unknown(void)
{
	return my_client->notes->unknown_until >= place_in_pipeline(my_client->notes, my_client->in_at);
}

Status
notes_commit_in_place_of_answer(Slice bytes)
{
	Notes *n = my_client->notes;
	const NoteEntry e = { NOTE_TRANSACTION, place_in_pipeline(n, my_client->in_at), .answers = bytes };
	RecordId record;

	KV_ASSERT(notes_are_on() && !my_client->pooled);
	if (bytes.len > NOTE_ANSWER_MAX)
		return notes_before_sending_on(my_client->in_at);
	if (insert_alone(n, &e, &record) != ST_OK ||
		kvstore_await(&record, ACK_QUORUM, kvstore_deadline(UNKNOWN_WAIT_MS)) != ST_OK)
		return cannot_send_on();
	stop_point("steps");
	return ST_OK;
}

/* ---- the note of a client's record */

/* The record of op_write_one() or write_ahead() belongs to the request that runs now. */
static NoteEntry
entry_of_present(const Notes *n)
{
	NoteEntry e = { .kind = NOTE_UNKNOWN, .end = place_in_pipeline(n, my_client->in_at) };

	if (n->role == RECORD_DECIDES)
		e.kind = n->answer.len <= NOTE_ANSWER_MAX ? NOTE_TRANSACTION : NOTE_TOO_LARGE;
	if (e.kind == NOTE_TRANSACTION)
		e.answers = n->answer;
	return e;
}

static NoteEntry
entry_of_write(const Notes *n, const WriteRequest *w)
{
	return (NoteEntry){ w->separate ? NOTE_WRITE_APART : NOTE_WRITE, place_in_pipeline(n, w->in_end),
						w->count, .tag = w->tag };
}

static NoteEntry
last_entry(const Notes *n, const ClientWrite *w)
{
	bool has_writes = w->plain && w->requests > 0;
	NoteEntry e = has_writes ? entry_of_write(n, &w->request[w->requests - 1]) : entry_of_present(n);

	return e.end == n->continues_at ? (NoteEntry){ .kind = NOTE_UNKNOWN, .end = e.end } : e;
}

/* The values that a record touches count as a part of it (storage/op.h). */
static bool
has_room(const ClientWrite *w, size_t note_bytes)
{
	size_t bytes = w->record.body.len + note_bytes;

	for (size_t i = 0; i < w->requests; i++)
		bytes += w->request[i].touched;
	return w->record.count < OP_RECORD_MAX && wal_record_size(bytes) <= KV_RECORD_MAX;
}

Status
notes_submit(ClientWrite *w, RecordId *out)
{
	Notes *n = my_client->notes;
	const NoteEntry last = last_entry(n, w);
	Submission s = w->record;

	if (n->role == RECORD_PREPARES)
		return kvstore_submit(&s, out);
	KV_TRY(begin_note(n, false));
	for (size_t i = 0; w->plain && i + 1 < w->requests; i++) {
		const NoteEntry e = entry_of_write(n, &w->request[i]);

		KV_TRY(note_put_entry(&n->op, &e));
	}
	KV_TRY(note_put_entry(&n->op, &last));
	note_op_end(&n->op);
	if (s.chain != NULL || has_room(w, n->op.len))
		s.note = slice_buf(&n->op);
	else
		KV_TRY(insert_unknown(n, last.end));
	KV_TRY(kvstore_submit(&s, out));
	buf_clear(&n->earlier);
	if (last.kind == NOTE_UNKNOWN) {
		n->unknown_until = last.end;
		n->unknown = *out;
	}
	return ST_OK;
}
