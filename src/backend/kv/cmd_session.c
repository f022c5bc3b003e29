/*
 * cmd_session.c - SESSION: register a session, give it back.
 *
 * A client that loses an answer does not know whether its write was done. With a *session* it numbers its writes, and
 * a repeated one is answered without being done again (storage/session.h). This file decodes the command of the binary
 * protocol, and ops/op_session.c logs the change.
 */
#include "kv_client.h"

/* The size of the request: u8 action, 3 zero bytes, u32 deadline, u64 argument. */
#define SESSION_REQUEST 16

static Status
do_session(const Request *r, uint64_t *version, uint64_t *ttl_ms)
{
	const uint8_t *p = r->payload;
	int timeout_ms;

	if (r->header.length != SESSION_REQUEST || p[0] > PROTO_SESSION_CLOSE || p[1] != 0 || p[2] != 0 ||
		p[3] != 0)
		return status_fail(
			ST_BAD_REQUEST,
			"SESSION has an action (0 or 1), three zero bytes, a deadline and a number, %d bytes",
			SESSION_REQUEST);
	timeout_ms = deadline_of(get_u32(p + 4));
	if (p[0] == PROTO_SESSION_CLOSE)
		return op_session_close(get_u64(p + 8), timeout_ms, version);
	*ttl_ms = get_u64(p + 8);
	return op_session_open(ttl_ms, timeout_ms, version);
}

Status
cmd_session(Client *c, const Request *r)
{
	uint64_t version = 0, ttl_ms = 0;
	uint8_t payload[16];
	Status st = do_session(r, &version, &ttl_ms);

	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	put_u64(payload, version);
	put_u64(payload + 8, ttl_ms);
	return answer_bytes(c, r, payload, ttl_ms > 0 ? sizeof payload : 0);
}
