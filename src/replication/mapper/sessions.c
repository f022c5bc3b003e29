/*
 * sessions.c - how long clients may need a shard that was removed.
 *
 * A client that has lost the answer to a write repeats it at the same shard, whose *session* for that client makes it
 * take effect once (storage/session.h). So a shard is still needed for a while after all its keys have moved away.
 *
 * This file asks a shard how many sessions are open, and when the last one ends. The operator who removes the shard is
 * then told when its nodes may be stopped.
 */
#include "common/coding.h"
#include "mapper_internal.h"
#include "storage/session.h"

#define ANSWER 16

Status
map_sessions(Buf *out)
{
	uint64_t open, left_ms;
	uint8_t answer[ANSWER];

	KV_TRY(kvstore_sessions(&open, &left_ms));
	put_u64(answer, open);
	put_u64(answer + 8, left_ms);
	return buf_append(out, answer, sizeof answer);
}

Status
sessions_left(Slice addresses, uint64_t *open, uint64_t *left_ms)
{
	ShardClient remote = SHARD_CLIENT_CLOSED;
	Slice answer = { NULL, 0 };
	Status st = map_call(&remote, addresses, PROTO_MAP_SESSIONS, slice_of(NULL, 0), &answer);

	if (st == ST_OK && answer.len < ANSWER)
		st = status_fail(ST_CLOSED, "the shard's answer is too short");
	*open = st == ST_OK ? get_u64(answer.data) : 0;
	*left_ms = st == ST_OK ? get_u64(answer.data + 8) : 0;
	shard_client_close(&remote);
	return st;
}
