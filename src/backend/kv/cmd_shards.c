/*
 * cmd_shards.c - SHARDS: the map of shards, as this node knows it.
 *
 * With this command of the binary protocol, a client learns which shard has which keys, and can send its requests
 * straight there. Bounds that would reveal other users' keys are hidden (backend/seen_bounds.h). A node that was copied
 * or restored from a shard that may still run (a *copy*) refuses, because its map would send clients to the original.
 */
#include "backend/resp.h"
#include "backend/seen_bounds.h"
#include "backend/shards.h"
#include "common/proto_call.h"
#include "kv_client.h"

Status
cmd_shards(Client *c, const Request *r)
{
	uint8_t head[PROTO_SHARDS_HEAD] = { 0 };
	int database = r->header.length > 0 ? r->payload[0] : 0;
	size_t at;

	if (r->header.length > 1 || database >= CUT_DATABASES)
		return answer_error(c, r, status_fail(ST_BAD_REQUEST, "SHARDS has no payload but a database"), 0);
	/* The map of a copied node would send clients to the original. Asking again does not help, hence BAD_REQUEST. */
	if (shards_serves() != ST_OK)
		return answer_error(c, r, shards_is_copy() ? ST_BAD_REQUEST : ST_STARTING, 0);
	shards_look();
	op_end_read(c);
	(void) permissions_refresh();
	put_u16(head, shards_self());
	head[PROTO_SHARDS_FLAGS_AT] = shard_map_cuts_databases(shards_map()) ? PROTO_SHARDS_BY_DATABASE : 0;
	if (shards_self() != 0 && shard_is_hashed() && resp_embedded_covers_shards())
		head[PROTO_SHARDS_FLAGS_AT] |= PROTO_SHARDS_CALLS_COVER_ALL;
	KV_TRY(answer_begin(c, &at));
	KV_TRY(buf_append(&c->out, head, sizeof head));
	return answer_done(c, r, at, seen_map_encode(shards_map_of(database), &c->out));
}
