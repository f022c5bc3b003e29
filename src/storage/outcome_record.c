/*
 * outcome_record.c - encodes and decodes OP_OUTCOME_RECORD (storage/outcome_record.h). Any process runs it.
 *
 * A node that forwards a write to the leader may lose the answer in a failover. Sending it again blindly could apply it
 * twice. So the write's log record ends with this operation, which changes no data, and is committed or lost with the
 * write. It has the request id, and *entries* with the answers or with what is needed to derive them. A leader can then
 * find the outcome in its log.
 */
#include "storage/outcome_record.h"

#include "kvstore_internal.h"

#define ENTRY_HEAD_MAX 32 /* This is room for a kind and three varints. */

static const uint8_t outcome_record_key[] = { KEYSPACE_SYSTEM, '#' };

static bool
is_write(OutcomeEntryKind kind)
{
	return kind == OUTCOME_ENTRY_WRITE || kind == OUTCOME_ENTRY_WRITE_APART;
}

static bool
has_answers(OutcomeEntryKind kind)
{
	return kind == OUTCOME_ENTRY_EARLIER || kind == OUTCOME_ENTRY_TRANSACTION ||
		   kind == OUTCOME_ENTRY_FIRST_PIECE || kind == OUTCOME_ENTRY_NEXT_PIECE;
}

/* As a group of its own, the operation would be a write with a revision of its own. So it joins the last group. */
Status
outcome_record_begin(Buf *op, const RequestId *id, bool is_alone)
{
	buf_clear(op);
	return op_encode(op, &(Op){ .kind = OP_OUTCOME_RECORD,
								.flags = is_alone ? 0 : OP_GROUPED,
								.key = slice_of(outcome_record_key, sizeof outcome_record_key),
								.value = slice_of(id->bytes, sizeof id->bytes) });
}

Status
outcome_record_put_entry(Buf *entries, const OutcomeEntry *e)
{
	uint8_t *at;

	KV_TRY(buf_reserve(entries, ENTRY_HEAD_MAX + e->answers.len));
	at = entries->data + entries->len;
	*at++ = (uint8_t) e->kind;
	at = put_varint(at, e->end);
	if (is_write(e->kind))
		at = put_varint(put_varint(at, e->ops), e->tag);
	if (has_answers(e->kind))
		at = put_varint(at, e->answers.len);
	entries->len = (size_t) (at - entries->data);
	return has_answers(e->kind) ? buf_append_slice(entries, e->answers) : ST_OK;
}

void
outcome_record_end(Buf *op)
{
	op_header_set_value_length(op->data, (uint32_t) (op->len - OP_HEADER_SIZE - sizeof outcome_record_key));
}

bool
outcome_record_is_sound(const Op *op)
{
	return op->condition == COND_NONE && (op->flags & ~OP_GROUPED) == 0 &&
		   op->value.len >= REQUEST_ID_BYTES &&
		   slice_eq(op->key, slice_of(outcome_record_key, sizeof outcome_record_key));
}

bool
outcome_record_find(const WalRecord *record, const RequestId *id, Slice *ops, Slice *entries)
{
	Reader r;
	Op op;

	if (record->header.kind != WAL_WRITE)
		return false;
	r = reader_of(record->body.data, record->body.len);
	while (reader_ok(&r) && reader_left(&r) >= OP_HEADER_SIZE && op_header_kind(r.p) != OP_OUTCOME_RECORD)
		(void) reader_take(&r, OP_HEADER_SIZE + op_header_rest(r.p));
	*ops = slice_of(record->body.data, record->body.len - reader_left(&r));
	if (reader_left(&r) == 0 || op_decode(&r, &op) != ST_OK ||
		!slice_has_prefix(op.value, slice_of(id->bytes, sizeof id->bytes)))
		return false;
	*entries = slice_after(op.value, sizeof id->bytes);
	return true;
}

Status
outcome_record_take_entry(Reader *entries, OutcomeEntry *out)
{
	uint8_t kind = read_u8(entries);
	uint64_t end = read_varint(entries), ops = 0;

	*out = (OutcomeEntry){ .kind = (OutcomeEntryKind) kind, .end = (uint32_t) end };
	if (is_write(out->kind)) {
		ops = read_varint(entries);
		out->ops = (uint32_t) ops;
		out->tag = read_varint(entries);
	}
	if (has_answers(out->kind))
		out->answers = read_bytes(entries, read_varint(entries));
	if (!reader_ok(entries) || kind < OUTCOME_ENTRY_EARLIER || kind > OUTCOME_ENTRY_AFTER_PIECES ||
		end > UINT32_MAX || ops > OP_RECORD_MAX)
		return status_fail(ST_CORRUPT, "an outcome record in the log has a malformed entry");
	return ST_OK;
}

_Atomic uint64_t *
request_fence(const RequestId *id)
{
	return &kvs->request_fences[get_u16(id->bytes) % REQUEST_FENCES];
}
