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

#define SECRETS_MAX 8   /* lines of the file */
#define SECRET_NONCE 32 /* random bytes that each side contributes */
#define SECRET_PROOF SHA256_SIZE
#define SECRET_NONE (-1)

/*
 * As peer_secret_file and peer_auth say; no file: none. BAD_SETTING: there is something wrong with the file or who may
 * read it; then those that were known stay in force.
 */
KV_CHECK Status secret_load(void);
/* Is there one? */
bool secret_known(void);
/* How many lines the file has. */
int secret_count(void);
/* Does only that node count as one of the cluster's which proves that it knows it? */
bool secret_required(void);

/* What is proved: how, by whom to whom, then everything that was said. Texts tell proofs of different kinds apart. */
typedef struct SecretClaim {
	const char *purpose;
	Slice said[2];
} SecretClaim;
/* A proof by the secret of that line; 0: the one that is used towards others. REQUIRES that there is one. */
void secret_prove(int line, const SecretClaim *c, uint8_t proof[SECRET_PROOF]);
/* The line that it was made with, SECRET_NONE: with nothing that is known here. */
int secret_of_proof(const SecretClaim *c, const uint8_t proof[SECRET_PROOF]);
/* Was it made with this one? */
bool secret_proves(int line, const SecretClaim *c, const uint8_t proof[SECRET_PROOF]);

/* kvd --make-secret: a new file with a new secret, for this user alone. */
KV_CHECK Status secret_make_file(const char *path);

#endif
