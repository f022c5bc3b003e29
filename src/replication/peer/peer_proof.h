/*
 * peer_proof.h - both sides of a connection prove that they know the cluster's secret (port/secret.h).
 *
 * Otherwise anybody who reaches the peer port could pose as a member. A proof is an HMAC, so the secret is never sent.
 * There are three: in the first message (the *hello*), in its answer, and in 32 bytes that the connecting node sends
 * last. Each covers the handshake so far, with the cluster, the nodes, the purpose and fresh random bytes. So a
 * recorded handshake cannot be replayed.
 *
 * Each *line* of peer_secret_file is one secret. doc/dev/peer-protocol.md has the format.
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
