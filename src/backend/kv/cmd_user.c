/*
 * cmd_user.c - USER, the command of the binary protocol that lists and changes users, tokens and the login mode.
 *
 * The rules for users do not depend on the protocol, so they are in op_user() (backend/admin.h). This file only
 * decodes the action, the name and the changes, and returns that function's text as the answer.
 */
#include "backend/shards.h"
#include "kv_client.h"

/* The fixed part of the request: the action, a zero byte, the shard and the deadline. */
#define USER_HEAD 8

static Status
decode_user(const Request *r, UserRequest *q)
{
	Reader reader = reader_of(r->payload, r->header.length);
	const uint8_t *p = reader_take(&reader, USER_HEAD);
	uint16_t shard;

	if (p == NULL || p[0] > PROTO_USER_NOTE || p[1] != 0)
		return status_fail(ST_BAD_REQUEST,
						   "USER begins with a known action, a zero byte, a shard and a deadline");
	shard = get_u16(p + PROTO_USER_SHARD_AT);
	if (shard != 0 && shard != shards_self())
		return status_fail(ST_BAD_REQUEST, "this node does not forward USER to shard %u", (unsigned) shard);
	*q = (UserRequest){ .action = (ProtoUserAction) p[0], .timeout_ms = deadline_of(get_u32(p + 4)) };
	q->name = read_bytes(&reader, read_u16(&reader));
	if (!reader_ok(&reader))
		return status_fail(ST_BAD_REQUEST, "the request ends inside the name");
	q->changes = read_bytes(&reader, reader_left(&reader));
	return ST_OK;
}

Status
cmd_user(Client *c, const Request *r)
{
	UserRequest q;
	size_t at;
	Status st = decode_user(r, &q);

	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	KV_TRY(answer_begin(c, &at));
	st = op_user(c, &q, &c->out);
	return answer_done(c, r, at, st);
}
