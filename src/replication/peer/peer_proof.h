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
 * Appends random bytes and a proof to a handshake message, and increases its length *len. The proof uses the secret in
 * this line of peer_secret_file. If `hello` is empty, the message is a hello. Otherwise it is the answer to `hello`,
 * encoded with proof_at set.
 */
KV_CHECK Status peer_proof_add(uint8_t bytes[PEER_HELLO_MAX], size_t *len, Slice hello, int line);
/*
 * Returns the line of peer_secret_file whose secret has made the hello's proof. Returns SECRET_NONE if the hello has no
 * proof, or one by an unknown secret.
 */
int peer_proof_hello(Slice hello, const PeerHello *h);
/* Does the answer to this node's hello have a proof that was made with the secret which this node uses? */
bool peer_proof_answer(Slice hello, Slice answer, const PeerAnswer *a);
/* Computes the proof that the connecting node sends last, to show that it has seen this answer. */
void peer_proof_last(Slice hello, Slice answer, int line, uint8_t proof[SECRET_PROOF]);

#endif
