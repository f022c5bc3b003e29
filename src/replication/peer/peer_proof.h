/*
 * peer_proof.h - both sides of a connection prove that they know the cluster's secret (port/secret.h).
 *
 * Three proofs: in the hello, in the answer, and 32 bytes that the connecting node sends behind it. Each covers all
 * that was said before it, so cluster, nodes, purpose and both sides' random bytes: what was recorded elsewhere is of
 * no use.
 * Format: doc/dev/peer-protocol.md.
 */
#ifndef PEER_PROOF_H
#define PEER_PROOF_H

#include "peer_proto.h"
#include "port/secret.h"

/*
 * Put random bytes and a proof by the secret of that line at the end of a hello, or of an answer to `hello` that was
 * encoded with proof_at set. *len is its length, and grows.
 */
KV_CHECK Status peer_proof_add(uint8_t bytes[PEER_HELLO_MAX], size_t *len, Slice hello, int line);
/* The line of the secret that the hello's proof was made with; SECRET_NONE: there is no proof, or one of a stranger. */
int peer_proof_hello(Slice hello, const PeerHello *h);
/* Is there a proof in the answer to our hello, made with the secret that we use? */
bool peer_proof_answer(Slice hello, Slice answer, const PeerAnswer *a);
/* What the connecting node has to send next: it has seen this answer. */
void peer_proof_last(Slice hello, Slice answer, int line, uint8_t proof[SECRET_PROOF]);

#endif
