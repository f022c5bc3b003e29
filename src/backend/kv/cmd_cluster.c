/*
 * cmd_cluster.c - CLUSTER: its status, and changes of it.
 *
 * With this command of the binary protocol, kvctl shows the members of the Raft cluster, and adds, removes or changes
 * one. Only the process that runs Raft, the consensus worker, may change them. So this file checks and decodes the
 * request, hands it on through backend/admin.h, and answers with text.
 */
#include "kv_client.h"

/* The bytes with which the request begins: the action, flags, two zero bytes and the deadline. */
#define CLUSTER_HEAD 8

_Static_assert((int) PROTO_CLUSTER_ADD == (int) REPL_ADD && (int) PROTO_CLUSTER_DEMOTE == (int) REPL_DEMOTE,
			   "actions have the same numbers everywhere");

static Status
take_text(Reader *reader, size_t max, const char *what, char *out)
{
	Slice s = read_bytes(reader, read_u16(reader));

	if (!reader_ok(reader))
		return status_fail(ST_BAD_REQUEST, "the request ends inside the %s", what);
	if (s.len > max || memchr(s.data, 0, s.len) != NULL)
		return status_fail(ST_BAD_REQUEST, "a %s has at most %zu bytes, none of them 0", what, max);
	memcpy(out, s.data, s.len);
	out[s.len] = '\0';
	return ST_OK;
}

static Status
decode_cluster(const Request *r, ReplRequest *q, int *timeout_ms)
{
	Reader reader = reader_of(r->payload, r->header.length);
	const uint8_t *p = reader_take(&reader, CLUSTER_HEAD);

	*q = (ReplRequest){ 0 };
	if (p == NULL || p[0] > PROTO_CLUSTER_DEMOTE || (p[1] & ~PROTO_CLUSTER_DRY_RUN) != 0 || p[2] != 0 ||
		p[3] != 0)
		return status_fail(ST_BAD_REQUEST,
						   "CLUSTER begins with a known action, flags, two zero bytes and a deadline");
	q->action = (ReplAction) p[0];
	q->dry_run = (p[1] & PROTO_CLUSTER_DRY_RUN) != 0;
	*timeout_ms = request_deadline(r, get_u32(p + 4));
	KV_TRY(take_text(&reader, MEMBERSHIP_NAME_MAX, "name", q->name));
	KV_TRY(take_text(&reader, MEMBERSHIP_ADDRESS_MAX, "address", q->address));
	if (reader_left(&reader) != 0)
		return status_fail(ST_BAD_REQUEST, "bytes left over after the address");
	return ST_OK;
}

Status
cmd_cluster(Client *c, const Request *r)
{
	ReplRequest q;
	int timeout_ms = 0;
	size_t at;
	Status st = decode_cluster(r, &q, &timeout_ms);

	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	KV_TRY(answer_begin(c, &at));
	if ((int) q.action == PROTO_CLUSTER_STATUS)
		st = op_cluster_status(&c->out);
	else
		st = op_cluster_change(&q, timeout_ms, &c->out);
	return answer_done(c, r, at, st);
}
