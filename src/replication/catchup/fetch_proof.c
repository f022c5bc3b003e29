/*
 * fetch_proof.c - before log or tables are fetched: this node and the other one prove that they know the cluster's
 * secret.
 *
 * A replica that is far behind copies log and tables through another node's client port. That node must not give the
 * data to an unauthenticated client. What it sends becomes this replica's data, so it has to prove itself as well. Both
 * send HMACs over random bytes (port/node_proof.h). Without a secret this step is skipped. With peer_auth = prefer,
 * which is for introducing a secret node by node, a failed proof is tolerated.
 *
 * Runs in the fetcher, the process that copies. The other end: backend/kv/cmd_auth.c; format:
 * doc/dev/protocol-nodes.md.
 */
#include "fetch_internal.h"
#include "port/node_proof.h"

/* The offset of the node's incarnation in the answer to HELLO (doc/dev/protocol.md). */
#define AT_INCARNATION 48

static Status
exchange(FetchClient *c, const Control *self, uint64_t other)
{
	uint8_t ask[NODE_PROOF_ASK_SIZE], read[NODE_PROOF_READ_SIZE];
	NodeProofAsk a;
	Slice answer;

	KV_TRY(node_proof_ask(&a, self->cluster_id, self->node_incarnation, other, ask));
	KV_TRY(fetch_client_call(c, PROTO_AUTH, slice_of(ask, sizeof ask), &answer));
	KV_TRY(node_proof_read(&a, answer, read));
	return fetch_client_call(c, PROTO_AUTH, slice_of(read, sizeof read), &answer);
}

Status
fetch_prove(FetchClient *c, const Control *self, Slice hello)
{
	Status st;

	if (!secret_known())
		return ST_OK;
	st = exchange(c, self, get_u64(hello.data + AT_INCARNATION));
	/* A node that does not know the secret yet decides by itself whether it sends any data. */
	if (st == ST_OK || (!secret_required() && fetch_client_is_open(c)))
		return ST_OK;
	return status_prefix(ST_CLOSED,
						 "it does not prove that it knows this cluster's secret (peer_secret_file)");
}
