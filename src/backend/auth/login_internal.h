/*
 * login_internal.h - private functions that slow down the guessing of passwords, and keep valid logins fast.
 *
 * A failed login is answered after a delay, its *penalty*. Only a limited number of logins are checked at a time, and
 * each needs a permit. Hashing a password is slow on purpose, so recent outcomes are remembered in shared
 * memory, under digests that do not reveal the credentials. Protocols use backend/login.h instead.
 */
#ifndef BACKEND_LOGIN_INTERNAL_H
#define BACKEND_LOGIN_INTERNAL_H

#include "backend/login.h"

#define PENALTY_MAX_MS 2000
/* Counts a failed login for this user and for the client's address. Returns the delay of its answer in ms. */
int login_penalty_ms(const char *user);
/*
 * login_remembered() tells whether any process has found that this password matches u->keys[which], and
 * then sets client_key. login_remember() records that it does. What is kept says nothing about a password without a
 * random key that exists only in this server's memory, and gives its ClientKey only to whoever has the password.
 */
bool login_remembered(Slice password, const UserLogin *u, int which, uint8_t client_key[SHA256_SIZE]);
void login_remember(Slice password, const UserLogin *u, int which, const uint8_t client_key[SHA256_SIZE]);

/* Computes a digest of the credentials that does not reveal them, because it is keyed with a secret of this server. */
void login_digest(Slice credentials, uint8_t out[SHA256_SIZE]);
/* Returns a keyed hash of the client's address, which is never 0. */
uint64_t login_address_hash(void);
/* Returns a keyed hash of the user's name together with the client's address, which is never 0. */
uint64_t login_user_hash(const char *user);

/*
 * Returns a number that identifies this client's attempt to log in with these credentials. Attempts with the same
 * number have the same outcome: it changes with the address, with the users, and each minute. Returns 0 while the users
 * are changing. `kind` tells passwords, stored tokens and signed tokens apart.
 */
uint64_t login_name_credentials(char kind, const char *user, Slice secret);
/* Has an attempt to log in failed that had this number from login_name_credentials()? */
bool login_has_failed(uint64_t credentials);
/* Records that an attempt with this number from login_name_credentials() has failed. Returns true if that is new. */
bool login_record_failure(uint64_t credentials);

/* ---- login_signature.c */
/* Makes the signature of `user`, who has just shown the password of u->keys[which]. */
void signature_make(const char *user, const UserLogin *u, int which, const uint8_t client_key[SHA256_SIZE],
					uint8_t out[SHA256_SIZE]);
/* Was the signature made for `user` from the password of u->keys[which]? */
bool signature_is_valid(const char *user, const UserLogin *u, int which,
						const uint8_t signature[SHA256_SIZE]);
/* Splits a signed token. Returns false if it is malformed. */
bool signature_read_token(Slice token, char user[USER_NAME_MAX + 1], uint8_t signature[SHA256_SIZE]);

/* ---- admission.c */
size_t admission_shmem_size(int slots);
void admission_shmem_init(void *mem, int slots);
/* Returns how many unauthenticated clients may have a backend. It is also the number of logins checked at a time. */
int admission_share(void);
/* Does a login that has waited for a permit since since_ns have to give up? */
bool admission_ends_wait(uint64_t since_ns, uint64_t now_ns);
void admission_wait_is_over(void);
/* Records that the client has finished its TLS handshake or has logged in, which gives a burst of clients more time. */
void admission_record_progress(void);

/* ---- login_permits.c */
size_t login_permits_shmem_size(void);
void login_permits_shmem_init(void *mem);
/*
 * Waits for a permit to check the client's password or token, or extends the permit that the client has. Returns PARKED
 * for a pooled client that has to wait, and TOO_MANY_CONNECTIONS if it has waited too long. Returns LOGIN_FAILED if its
 * credentials are known to be wrong, so that they need neither a permit nor a check. Returns BUSY if a
 * login through a gateway has to come again later.
 */
KV_CHECK Status login_acquire_permit(void);
/* Like login_acquire_permit(), but returns BUSY instead of waiting. */
KV_CHECK Status login_try_permit(void);
/* Ends the client's wait for a permit. A permit that it has becomes free at at_ns, or at once if that is 0. */
void login_release_permit(uint64_t at_ns);

/* ---- login_hashing.c */
/*
 * Hashes the password with the salt and the rounds of `u`, as scram_salt() does. For a pooled client, each call does
 * only some of the rounds, and returns PARKED until the hash is complete.
 */
KV_CHECK Status login_hash(Slice password, const UserLogin *u, uint8_t salted[SHA256_SIZE]);
void login_hash_end(void);

#endif
