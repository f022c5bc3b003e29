/*
 * node_proof.h - the side that asks: this node proves to another one that it knows the cluster's secret, and has the
 * other one prove it, too. Requests and answers of AUTH, mechanism 4 (doc/dev/protocol-nodes.md), without a connection.
 *
 * Nodes log in this way to forward requests or to copy data. Those callers do their I/O differently, so only the bytes
 * are made here. An *incarnation* is the random id of a node's data directory.
 *
 *   node_proof_ask()    step 1
 *   node_proof_read()   its answer; step 2
 */
#ifndef PORT_NODE_PROOF_H
#define PORT_NODE_PROOF_H

#include "common/proto.h"
#include "port/secret.h"

#define NODE_PROOF_ASK_SIZE (PROTO_AUTH_HEAD + 8 + SECRET_NONCE + SECRET_PROOF)
#define NODE_PROOF_READ_SIZE (PROTO_AUTH_HEAD + SECRET_PROOF)
#define NODE_PROOF_ANSWER_SIZE (SECRET_NONCE + SECRET_PROOF)

typedef struct NodeProofAsk {
	uint8_t said[PROTO_AUTH_SAID];
} NodeProofAsk;

/*
 * Builds the first request by which this node proves that it knows the cluster's secret. `self` and `other` are the
 * incarnations, the random ids of the two nodes' data directories. REQUIRES secret_known(). Returns IO_ERROR if it gets
 * no random bytes.
 */
KV_CHECK Status node_proof_ask(NodeProofAsk *a, const uint8_t cluster[16], uint64_t self, uint64_t other,
							   uint8_t request[NODE_PROOF_ASK_SIZE]);
/*
 * Checks the other node's proof in `answer`, and builds the second request. Returns CLOSED if that node does not prove
 * that it knows the cluster's secret.
 */
KV_CHECK Status node_proof_read(NodeProofAsk *a, Slice answer, uint8_t request[NODE_PROOF_READ_SIZE]);

#endif
