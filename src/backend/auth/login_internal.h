/*
 * login_internal.h - private functions that slow down the guessing of passwords, and keep valid logins fast.
 *
 * A failed login is answered after a delay, its *penalty*. Only a limited number of logins are checked at a time, and
 * each needs a permit, its *turn*. Hashing a password is slow on purpose, so recent outcomes are remembered in shared
 * memory, under digests that do not reveal the credentials. Protocols use backend/login.h instead.
 */
#ifndef BACKEND_LOGIN_INTERNAL_H
#define BACKEND_LOGIN_INTERNAL_H

#include "backend/login.h"

#define PENALTY_MAX_MS 2000
/* How long a failed login of this user, from where the client is, waits for its answer. Counts it. ms */
int login_penalty_ms(const char *user);
/*
 * Has any process found that this password belongs to these keys? What is kept says nothing about a password without
 * a key that only the memory of this server has. login_remember(): it has.
 */
bool login_remembered(Slice password, const UserLogin *u, int which);
void login_remember(Slice password, const UserLogin *u, int which);

/* A number for these credentials that says nothing about them. */
void login_digest(Slice credentials, uint8_t out[SHA256_SIZE]);
/* The same for the client's address; never 0. */
uint64_t login_address_hash(void);
/* The same for a user at the client's address. */
uint64_t login_user_hash(const char *user);

/*
 * A number for an attempt of this client to log in. Attempts with the same number have the same outcome: it changes
 * with the address, with the users, and each minute. 0: the users are changing, so that cannot be said.
 * kind tells passwords, tokens and tickets apart.
 */
uint64_t login_name_credentials(char kind, const char *user, Slice secret);
/* Has an attempt with this number failed? */
bool login_has_failed(uint64_t credentials);
/* It has. True for the first such attempt. */
bool login_note_failure(uint64_t credentials);

/* ---- admission.c */
size_t admission_shmem_size(int slots);
void admission_shmem_init(void *mem, int slots);
/* So many clients without a login may have a backend, and so many logins are checked at a time. */
int admission_share(void);
/* The login has waited for its turn since then. Does it have to give up? */
bool admission_ends_wait(uint64_t since_ns, uint64_t now_ns);
void admission_wait_is_over(void);
/* The client has finished its TLS handshake, or has logged in. */
void admission_note_progress(void);

/* ---- login_permits.c */
size_t login_permits_shmem_size(void);
void login_permits_shmem_init(void *mem);
/*
 * Wait until the client's password or token may be checked, or extend the turn that it has. A pooled client parks
 * (BUSY). TOO_MANY_CONNECTIONS: it has waited too long. LOGIN_FAILED: its credentials are known to be wrong, so they
 * need neither a turn nor a check.
 */
KV_CHECK Status login_acquire_permit(void);
/* The same without waiting. BUSY: not now. */
KV_CHECK Status login_try_permit(void);
/* The client no longer waits for a turn. The one that it has becomes free at this time; 0: now. */
void login_release_permit(uint64_t at_ns);

/* ---- login_hashing.c */
/* scram_salt() with the salt and rounds of `u`. A pooled client does it in slices, and parks (PARKED) in between. */
KV_CHECK Status login_hash(Slice password, const UserLogin *u, uint8_t salted[SHA256_SIZE]);
void login_hash_end(void);

#endif
