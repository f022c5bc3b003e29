/*
 * node_proof.c - the requests by which a node proves itself to another one.
 *
 * Nodes forward requests and copy data through the port for clients, so they have to log in there. Both sides show
 * that they know the cluster's secret, without sending it: each gives an HMAC over random bytes of both, so a recorded
 * exchange is useless. This is the connecting side, without I/O (port/node_proof.h).
 */
#include "port/node_proof.h"

#include "common/kv_assert.h"
#include "port/proc.h"

Status
node_proof_ask(NodeProofAsk *a, const uint8_t cluster[16], uint64_t self, uint64_t other,
			   uint8_t request[NODE_PROOF_ASK_SIZE])
{
	SecretClaim claim = { PROTO_AUTH_ASKS, { slice_of(a->said, PROTO_AUTH_ASKED) } };
	uint8_t *p = request + PROTO_AUTH_HEAD;

	KV_DEBUG_ASSERT(secret_known());
	memcpy(a->said, cluster, 16);
	put_u64(a->said + 16, self);
	put_u64(a->said + 24, other);
	KV_TRY(proc_random(a->said + 32, SECRET_NONCE));
	memcpy(request, (uint8_t[PROTO_AUTH_HEAD]){ 1, PROTO_AUTH_NODE }, PROTO_AUTH_HEAD);
	memcpy(p, a->said + 16, 8);
	memcpy(p + 8, a->said + 32, SECRET_NONCE);
	secret_prove(0, &claim, p + 8 + SECRET_NONCE);
	return ST_OK;
}

Status
node_proof_read(NodeProofAsk *a, Slice answer, uint8_t request[NODE_PROOF_READ_SIZE])
{
	SecretClaim claim = { PROTO_AUTH_ANSWERS, { slice_of(a->said, sizeof a->said) } };

	if (answer.len != NODE_PROOF_ANSWER_SIZE)
		return status_fail(ST_CLOSED, "its answer has a wrong length");
	memcpy(a->said + PROTO_AUTH_ASKED, answer.data, SECRET_NONCE);
	if (!secret_proves(0, &claim, answer.data + SECRET_NONCE))
		return status_fail(ST_CLOSED, "its proof is wrong");
	claim.purpose = PROTO_AUTH_READS;
	memcpy(request, (uint8_t[PROTO_AUTH_HEAD]){ 2, PROTO_AUTH_NODE }, PROTO_AUTH_HEAD);
	secret_prove(0, &claim, request + PROTO_AUTH_HEAD);
	return ST_OK;
}
