/*
 * ops.c - the operations of a record as rows: one each, and one for a record that has none.
 */
#include <inttypes.h>

#include "common/coding.h"
#include "common/escape.h"
#include "kv_waldump.h"
#include "storage/entry.h"
#include "storage/lease_format.h"
#include "storage/message.h"

enum { C_VERSION, C_TERM, C_OP, C_SPACE, C_KEY, C_VALUE, C_BYTES, C_CONDITION, C_TTL, C_GROUP, COLUMNS };

static const char *const columns[COLUMNS] = { "version", "term", "op", "space", "key", "value", "value_bytes",
	"condition", "ttl_ms", "group" };

static const char *
op_name(OpKind kind)
{
	switch (kind) {
	case OP_PUT: return "put";
	case OP_DELETE: return "delete";
	case OP_INCR: return "incr";
	case OP_STAMP: return "stamp";
	case OP_SESSION_OPEN: return "session_open";
	case OP_SESSION_CLOSE: return "session_close";
	case OP_DELETE_RANGE: return "delete_range";
	case OP_LEASE: return "lease";
	case OP_RELEASE: return "release";
	case OP_CHECK: return "check";
	case OP_TOUCH: return "touch";
	case OP_SHARD: return "shard";
	case OP_HISTORY: return "history";
	case OP_MESSAGE: return "message";
	case OP_OUTCOME_RECORD: return "note";
	case OP_CHAIN: return "chain";
	}
	return "?";
}

/* A value, cut unless all of it is wanted; who sees fewer bytes than value_bytes says knows that it is. */
static Slice
shown(Slice value, bool full)
{
	return full || value.len <= SHOWN_BYTES ? value : slice_of(value.data, SHOWN_BYTES);
}

/* Of a change of the ranges that a shard has: its first byte says what it is (doc/dev/formats-ops.md). */
static const char *
shard_step_name(uint8_t kind)
{
	static const char *const names[] = { "found", "coming", "out", "wipe", "copy", "newbase", "base",
		"keep", "freeze", "back", "gone", "own", "drop", "end", "forget", "lose" };

	return kind < sizeof names / sizeof *names ? names[kind] : "?";
}

/* The lease that a key is put on, or released from; 0: none. */
static uint64_t
lease_of(const Op *op)
{
	return op->kind == OP_RELEASE ? get_u64(op->value.data) : op->lease;
}

static Cell
value_cell(const Op *op, bool full)
{
	static const char *const actions[] = { "?", "grant", "renew", "revoke", "bring", "settle" };

	if (op->kind == OP_LEASE)
		return CELL_OF_STR(actions[lease_change_of(op).action]);
	if (op->kind == OP_CHAIN)
		return CELL_OF_U64(get_u64(op->value.data + 8)); /* where the chain ends */
	if (op->kind == OP_SHARD)
		return CELL_OF_STR(shard_step_name(op->value.data[0]));
	if (op->kind == OP_HISTORY && op->value.len > 0)
		return CELL_OF_U64(get_u64(op->value.data));
	if (op->kind == OP_MESSAGE)
		return CELL_OF_BYTES(shown(message_payload(op), full));
	if (op->kind == OP_INCR)
		return CELL_OF_I64((int64_t) get_u64(op->value.data));
	if (op->kind == OP_DELETE_RANGE && op->value.len > 1)
		return CELL_OF_BYTES(slice_of(op->value.data + 1, op->value.len - 1)); /* the end; else there is none */
	if (op->kind != OP_PUT && op->kind != OP_STAMP)
		return (Cell){ .kind = CELL_NONE };
	return CELL_OF_BYTES(shown(op->value, full));
}

static Status
condition_text(const Op *op, bool full, Buf *out)
{
	switch (op->condition) {
	case COND_NONE:
		return ST_OK;
	case COND_ABSENT:
		return buf_printf(out, "absent");
	case COND_PRESENT:
		return buf_printf(out, "present");
	case COND_VERSION:
		return buf_printf(out, "version=%" PRIu64, get_u64(op->expected.data));
	case COND_CREATED:
		return buf_printf(out, "created=%" PRIu64, get_u64(op->expected.data));
	case COND_VALUE:
		KV_TRY(buf_printf(out, "value="));
		return escape_text(out, shown(op->expected, full));
	}
	return ST_OK;
}

/* A message is shown with its channel in place of the key. */
static void
describe_message(const Op *op, Cell *c)
{
	Slice channel = message_channel(op);
	uint8_t space = channel.data[0];

	c[C_SPACE] = CELL_OF_STR(space == CHANNEL_PLAIN ? "channel" : space == CHANNEL_SHARD ? "shard_channel" : "cause");
	c[C_KEY] = CELL_OF_BYTES(slice_of(channel.data + 1, channel.len - 1));
	c[C_BYTES] = CELL_OF_U64(message_payload(op).len);
}

static Status
op_row(Output *o, uint64_t version, uint64_t term, const Op *op, bool full, Buf *text)
{
	Cell c[COLUMNS] = { [C_VERSION] = CELL_OF_U64(version), [C_TERM] = CELL_OF_U64(term),
		[C_OP] = CELL_OF_STR(op->flags == OP_REFUSED ? "stamp_refused" : op_name(op->kind)),
		[C_VALUE] = value_cell(op, full),
		[C_BYTES] = CELL_OF_U64(op->value.len) };
	Slice key = slice_of(op->key.data + 1, op->key.len - 1); /* op_decode(): never empty */
	char deadline[32];

	buf_clear(text);
	KV_TRY(condition_text(op, full, text));
	c[C_SPACE] = CELL_OF_STR(keyspace_name(op->key.data[0]));
	c[C_KEY] = CELL_OF_BYTES(key);
	if (op->kind == OP_MESSAGE)
		describe_message(op, c);
	if (text->len > 0)
		c[C_CONDITION] = CELL_OF_BYTES(slice_buf(text));
	snprintf(deadline, sizeof deadline, "at=%" PRIu64, op->ttl_ms);
	if (lease_of(op) != 0)
		snprintf(deadline, sizeof deadline, "lease=%016" PRIx64, lease_of(op));
	if ((op->flags & (OP_COUNTED | OP_ATTRIBUTES)) != 0)
		c[C_OP] = CELL_OF_STR("put_counted");
	if ((op->flags & OP_TYPED) != 0)
		c[C_OP] = CELL_OF_STR("put_head");
	if ((op->flags & OP_AT) != 0 || lease_of(op) != 0)
		c[C_TTL] = CELL_OF_STR(deadline);
	else if ((op->flags & OP_TTL) != 0)
		c[C_TTL] = CELL_OF_U64(op->ttl_ms);
	else if ((op->flags & OP_KEEP_TTL) != 0)
		c[C_TTL] = CELL_OF_STR("keep");
	if ((op->flags & OP_GROUPED) != 0)
		c[C_GROUP] = CELL_OF_STR("+"); /* together with the one before */
	output_row(o, c);
	return ST_OK;
}

/* A record without operations. */
static void
record_row(Output *o, const WalRecord *r)
{
	Cell c[COLUMNS] = { [C_VERSION] = CELL_OF_U64(r->header.lsn), [C_TERM] = CELL_OF_U64(r->header.term),
		[C_OP] = CELL_OF_STR(kind_name(r->header.kind)), [C_BYTES] = CELL_OF_U64(r->body.len) };
	char text[64];

	if (r->header.kind == WAL_TERM) {
		snprintf(text, sizeof text, "after term %" PRIu64, get_u64(r->body.data));
		c[C_VALUE] = CELL_OF_STR(text);
	}
	output_row(o, c);
}

void
ops_begin(Output *o)
{
	output_begin(o, COLUMNS, columns);
}

Status
ops_rows(Output *o, const WalRecord *r, bool full)
{
	Reader in = reader_of(r->body.data, r->body.len);
	Buf text = { 0 };
	Status st = ST_OK;

	if (r->header.kind != WAL_WRITE) {
		record_row(o, r);
		return ST_OK;
	}
	for (uint32_t i = 0; i < r->header.count && st == ST_OK; i++) {
		Op op;

		st = op_decode(&in, &op);
		if (st == ST_OK)
			st = op_row(o, r->header.lsn + i, r->header.term, &op, full, &text);
		else
			st = status_prefix(st, "record at position %" PRIu64 ", operation %u, whose checksum is right",
			                   r->header.lsn, (unsigned) i);
	}
	buf_free(&text);
	return st;
}
