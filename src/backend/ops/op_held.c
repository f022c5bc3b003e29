/*
 * op_held.c - answers of transactions whose records are in the log, but not applied yet.
 *
 * They are kept apart from Client.out, so that nothing can send them early (rule X4). op_write_commit() waits for them,
 * or leaves that to the WAL writer.
 */
#include "ops_internal.h"

/* Beyond this the backend waits before it runs further commands. */
#define HELD_ANSWERS_MAX 1024

typedef struct Held {
	uint64_t tag;
	size_t len; /* of its bytes */
	RecordId needs;
	uint64_t deadline_ns;
} Held;

bool
op_held_is_full(const Client *c)
{
	return c->held.items.len >= HELD_ANSWERS_MAX * sizeof(Held) || c->held.bytes.len >= OUT_FLUSH_BYTES;
}

Status
held_add(Client *c, size_t mark, uint64_t tag, const RecordId *needs, uint64_t deadline_ns)
{
	Held h = { tag, c->out.len - mark, *needs, deadline_ns };

	KV_TRY(buf_reserve(&c->held.items, sizeof h));
	KV_TRY(buf_append(&c->held.bytes, c->out.data + mark, h.len));
	c->out.len = mark;
	if (needs->end > c->held.newest.end ||
		(needs->end != 0 && needs->generation != c->held.newest.generation))
		c->held.newest = *needs;
	return buf_append(&c->held.items, &h, sizeof h);
}

Status
op_hold_answer(Client *c, size_t mark, uint64_t tag)
{
	return held_add(c, mark, tag, &(RecordId){ 0 }, 0);
}

/* May the WAL writer send all of them? *newest: what it has to wait for. */
static bool
may_delegate(Client *c, const Held *h, size_t n, RecordId *newest)
{
	if (!write_may_delegate(c, c->out.len + c->held.bytes.len))
		return false;
	for (size_t i = 0; i < n; i++) {
		if (h[i].needs.end == 0)
			continue;
		if (h[i].needs.generation != wal_generation())
			return false;
		*newest = h[i].needs;
	}
	return newest->end > kvstore_applied();
}

Status
op_held_answer(Client *c, bool last)
{
	const Held *h = (const Held *) (const void *) c->held.items.data;
	size_t n = c->held.items.len / sizeof *h, at = 0, mark = c->out.len;
	RecordId newest = { 0 };
	bool delegates = last && may_delegate(c, h, n, &newest);
	Status st = ST_OK;

	op_end_read(c);
	for (size_t i = 0; i < n && st == ST_OK; at += h[i++].len) {
		WriteOutcome out = { .tag = h[i].tag, .answer = slice_of(c->held.bytes.data + at, h[i].len) };

		if (!delegates)
			out.status = write_await(c, &h[i].needs, ACK_QUORUM, h[i].deadline_ns);
		st = c->protocol->answer_write(c, &out);
	}
	buf_clear(&c->held.items);
	buf_clear(&c->held.bytes);
	c->held.newest.end = 0;
	if (c->held.bytes.cap > OUT_FLUSH_BYTES)
		buf_free(&c->held.bytes);
	if (delegates && st == ST_OK)
		return write_delegate(c, &newest);
	if (delegates)
		c->out.len = mark;
	return st;
}

void
op_held_free(Client *c)
{
	buf_free(&c->held.items);
	buf_free(&c->held.bytes);
}
