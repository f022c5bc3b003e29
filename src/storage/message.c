/*
 * message.c - builds and checks the operation MESSAGE (format in storage/message.h). Any process runs it.
 *
 * PUBLISH goes through the log as this operation, so subscribers at all nodes get the messages in one order. This file
 * also finds the *cause* of an operation: the command that it stands for in Redis' keyspace notifications.
 */
#include "storage/message.h"

Status
message_make(uint8_t space, Slice name, Slice payload, Buf *value, Op *op)
{
	uint8_t head[MESSAGE_HEADER_SIZE + 1];

	put_u32(head, (uint32_t) name.len + 1);
	head[MESSAGE_HEADER_SIZE] = space;
	buf_clear(value);
	KV_TRY(buf_append(value, head, sizeof head));
	KV_TRY(buf_append_slice(value, name));
	KV_TRY(buf_append_slice(value, payload));
	*op = (Op){ .kind = OP_MESSAGE, .key = message_key(), .value = slice_buf(value) };
	return ST_OK;
}

bool
message_is_sound(const Op *op)
{
	size_t len;

	if (op->condition != COND_NONE || (op->flags & ~OP_GROUPED) != 0 || !slice_eq(op->key, message_key()) ||
		op->value.len <= MESSAGE_HEADER_SIZE)
		return false;
	len = get_u32(op->value.data);
	return len > 0 && len <= INTERNAL_KEY_MAX && len <= op->value.len - MESSAGE_HEADER_SIZE &&
		   is_channel_space(op->value.data[MESSAGE_HEADER_SIZE]) && message_payload(op).len <= KV_VALUE_MAX;
}

Cause
cause_of(OpKind kind, uint8_t flags, uint8_t cause)
{
	if (cause != CAUSE_KIND && cause <= CAUSE_LAST)
		return (Cause) cause;
	if (kind == OP_PUT)
		return (flags & OP_TTL) != 0 ? CAUSE_SET_EXPIRE : CAUSE_SET;
	if (kind == OP_TOUCH)
		return (flags & OP_TTL) != 0 ? CAUSE_EXPIRE : CAUSE_PERSIST;
	if (kind == OP_INCR)
		return (flags & OP_TTL) != 0 ? CAUSE_INCRBY_EXPIRE : CAUSE_INCRBY;
	return kind == OP_DELETE || kind == OP_DELETE_RANGE ? CAUSE_DEL : CAUSE_SILENT;
}
