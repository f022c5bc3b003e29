/*
 * resp_deadlines.c - queues, encodes and decodes the questions for deadlines (resp_deadlines.h). Pure.
 */
#include "resp_deadlines.h"

#include "common/coding.h"
#include "common/limits.h"
#include "storage/entry.h"

#define EXPIRED_BYTES_MAX ((size_t) 16 << 20)
/* A question ends at either limit, so that it delays neither the link nor the leader's other clients. */
#define QUESTION_BYTES 24000
#define QUESTION_KEYS 1024

Status
deadline_queue_add(DeadlineQueue *q, Slice name, uint64_t cursor)
{
	uint8_t head[12];

	if (queue_bytes(&q->keys).len > EXPIRED_BYTES_MAX)
		return status_fail(ST_OUT_OF_MEMORY, "too many keys wait for their deadlines");
	put_u64(head, cursor);
	put_u32(head + 8, (uint32_t) name.len);
	KV_TRY(buf_reserve(&q->keys.bytes, sizeof head + name.len));
	KV_TRY(buf_append(&q->keys.bytes, head, sizeof head));
	return buf_append_slice(&q->keys.bytes, name);
}

bool
deadline_queue_has_keys(const DeadlineQueue *q)
{
	return queue_bytes(&q->keys).len > 0;
}

Status
deadline_queue_put_question(DeadlineQueue *q, uint64_t due, Buf *out)
{
	Slice keys = queue_bytes(&q->keys);
	Reader in = reader_of(keys.data, keys.len), first = in;
	uint8_t head[16];

	put_u64(head, due);
	put_u64(head + 8, read_u64(&first));
	KV_TRY(buf_append(out, head, sizeof head));
	for (int n = 0; reader_left(&in) > 0 && n < QUESTION_KEYS && out->len < QUESTION_BYTES; n++) {
		Slice name;

		(void) read_u64(&in);
		name = read_bytes(&in, read_u32(&in));
		put_u32(head, (uint32_t) name.len);
		KV_TRY(buf_append(out, head, 4));
		KV_TRY(buf_append_slice(out, name));
	}
	q->asked = keys.len - reader_left(&in);
	return ST_OK;
}

void
deadline_queue_answered(DeadlineQueue *q)
{
	if (q->asked == queue_bytes(&q->keys).len)
		deadline_queue_free(q);
	else
		queue_drop(&q->keys, q->asked);
	q->asked = 0;
}

void
deadline_queue_free(DeadlineQueue *q)
{
	buf_free(&q->keys.bytes);
	*q = (DeadlineQueue){ 0 };
}

uint64_t
deadline_question_due(Slice question)
{
	return question.len >= 8 ? get_u64(question.data) : 0;
}

Status
deadline_question_read(Slice question, DeadlineQuestion *out)
{
	Reader in = reader_of(question.data, question.len);

	*out = (DeadlineQuestion){ 0 };
	if (question.len == 0)
		return ST_OK;
	(void) read_u64(&in);
	out->since = read_u64(&in);
	while (reader_ok(&in) && reader_left(&in) > 0) {
		Slice name = read_bytes(&in, read_u32(&in));

		if (name.len == 0 || name.len > 1 + KV_KEY_MAX || name.data[0] < KEYSPACE_USER ||
			name.data[0] > KEYSPACE_LAST || ARRAY_COUNT(out->names) == QUESTION_KEYS)
			return status_fail(ST_BAD_REQUEST, "the question for deadlines has an invalid key, or too many");
		KV_TRY(buf_append(&out->names.buf, &name, sizeof name));
	}
	return reader_ok(&in) ? ST_OK : status_fail(ST_BAD_REQUEST, "the question for deadlines is cut off");
}
