/*
 * map_call.c - sends one SHARD_MAP request, an action with its payload, to the leader of another shard.
 *
 * Shards coordinate through this one command of the client protocol. Its *action* says what is wanted, such as the
 * other shard's table of ranges. This file adds the common header with a deadline, and shard_client.c finds the leader.
 */
#include "mapper_internal.h"

#define DEADLINE_MS 5000

Status
map_call(ShardClient *l, Slice addresses, ProtoMapAction action, Slice payload, Slice *answer)
{
	uint8_t head[MAP_CALL_HEAD] = { (uint8_t) action };
	Buf request = { 0 };
	Status st;

	put_u32(head + 4, DEADLINE_MS);
	st = buf_append(&request, head, sizeof head);
	if (st == ST_OK)
		st = buf_append_slice(&request, payload);
	if (st == ST_OK)
		st = shard_client_request(l, addresses, PROTO_SHARD_MAP, slice_buf(&request), answer);
	buf_free(&request);
	return st;
}
