/*
 * peer_proof.c - makes and checks the proofs by which two nodes show that they know the cluster's secret.
 *
 * Otherwise anybody who reaches the peer port could pose as a member. A proof is an HMAC. There is one in the first
 * message (the *hello*), one in its answer, and one after that. Each covers what was said before, with random bytes, so
 * a recorded handshake cannot be replayed (peer_proof.h). `line` selects one of the secrets in peer_secret_file.
 *
 * The consensus worker runs this, or the process that waits instead of it while the node has no cluster yet.
 */
#include "peer_proof.h"

#include "common/coding.h"
#include "common/kv_assert.h"
#include "port/proc.h"

_Static_assert(PEER_PROOF_FIELD == 1 + SECRET_NONCE + SECRET_PROOF, "kind, random bytes, proof");

/*
 * Returns the text that a handshake message's proof covers. Hellos and answers have different labels, so a proof for
 * one step never passes for another.
 */
static SecretClaim
claim(Slice hello, Slice said)
{
	return (SecretClaim){ hello.len == 0 ? "kvd peer hello" : "kvd peer answer", { hello, said } };
}

Status
peer_proof_add(uint8_t bytes[PEER_HELLO_MAX], size_t *len, Slice hello, int line)
{
	/* The proof overwrites the checksum, which moves to the new end. */
	size_t at = *len - 4;
	SecretClaim c;

	KV_ASSERT(*len + PEER_PROOF_FIELD <= PEER_HELLO_MAX);
	bytes[at++] = PEER_PROOF_KIND;
	KV_TRY(proc_random(bytes + at, SECRET_NONCE));
	at += SECRET_NONCE;
	*len += PEER_PROOF_FIELD;
	put_u32(bytes + 12, (uint32_t) *len);
	c = claim(hello, slice_of(bytes, at));
	secret_prove(line, &c, bytes + at);
	peer_hello_seal(bytes, *len);
	return ST_OK;
}

int
peer_proof_hello(Slice hello, const PeerHello *h)
{
	SecretClaim c = claim(slice_of(NULL, 0), slice_of(hello.data, h->proof_at));

	return h->proof_at > 0 ? secret_of_proof(&c, hello.data + h->proof_at) : SECRET_NONE;
}

bool
peer_proof_answer(Slice hello, Slice answer, const PeerAnswer *a)
{
	SecretClaim c = claim(hello, slice_of(answer.data, a->proof_at));

	return a->proof_at > 0 && secret_proves(0, &c, answer.data + a->proof_at);
}

void
peer_proof_last(Slice hello, Slice answer, int line, uint8_t proof[SECRET_PROOF])
{
	SecretClaim c = { "kvd peer connection", { hello, answer } };

	secret_prove(line, &c, proof);
}
