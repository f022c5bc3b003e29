/*
 * secret.h - the shared secret by which the nodes of a cluster authenticate each other (peer_secret_file).
 *
 * Only members may take part in replication. A node shows that it is one by a *proof*, an HMAC with the secret, so the
 * secret is never sent. For a login, the caller includes random bytes of both sides, so that a recorded proof is
 * useless. The file has one secret a line. It may have several, so that a secret can be replaced node by node.
 *
 * Each process has a copy, which core dumps leave out. It inherits the postmaster's, and reads the file at each
 * reload.
 */
#ifndef PORT_SECRET_H
#define PORT_SECRET_H

#include "common/sha256.h"

/* The most secrets, one to a line, that peer_secret_file may have. */
#define SECRETS_MAX 8
/* The random bytes that each side contributes to a proof. */
#define SECRET_NONCE 32
#define SECRET_PROOF SHA256_SIZE
#define SECRET_NONE (-1)

/*
 * Loads the cluster's secrets from peer_secret_file, or forgets them if that setting is empty. Returns BAD_SETTING if
 * the file is invalid or open to other users, or if peer_auth or peer_port needs a missing secret. The earlier secrets
 * then stay in force.
 */
KV_CHECK Status secret_load(void);
/* Returns whether peer_auth says that this node shall have no secret. */
bool secret_is_waived(void);
/* Returns BAD_SETTING if other machines can reach peer_port, and the settings neither name a secret nor waive it. */
KV_CHECK Status secret_check_peer_port(void);
/* Returns whether this process has loaded a secret of the cluster. */
bool secret_known(void);
/* Returns how many secrets were loaded from peer_secret_file. */
int secret_count(void);
/* Returns whether another node has to prove that it knows the cluster's secret, to count as a member. */
bool secret_required(void);

/*
 * The message that a proof is the HMAC of. `purpose` is a fixed text that distinguishes the kinds of proofs, and `said`
 * has the bytes that the two sides have exchanged.
 */
typedef struct SecretClaim {
	const char *purpose;
	Slice said[2];
} SecretClaim;
/*
 * Computes the HMAC of a claim with the secret number `line`. Number 0 is the one that this node uses towards others.
 * REQUIRES that this secret exists.
 */
void secret_prove(int line, const SecretClaim *c, uint8_t proof[SECRET_PROOF]);
/* Returns the number of the secret with which `proof` was made, or SECRET_NONE if it matches none that is loaded. */
int secret_of_proof(const SecretClaim *c, const uint8_t proof[SECRET_PROOF]);
/* Returns whether `proof` is the HMAC of the claim with the secret number `line`. */
bool secret_proves(int line, const SecretClaim *c, const uint8_t proof[SECRET_PROOF]);

/*
 * Creates a file with a new random secret that only this user can read, for kvd --make-secret. Returns USAGE if the
 * file exists.
 */
KV_CHECK Status secret_make_file(const char *path);

#endif
