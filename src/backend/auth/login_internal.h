/*
 * login_internal.h - what login.c, login_limits.c and admission.c share.
 */
#ifndef BACKEND_LOGIN_INTERNAL_H
#define BACKEND_LOGIN_INTERNAL_H

#include "backend/login.h"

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

/* ---- admission.c */
size_t admission_shmem_size(int slots);
void admission_shmem_init(void *mem, int slots);
/*
 * Waits until the client's password or token may be checked. Only so many are checked at a time, and a failed one
 * keeps its turn while its answer is delayed: that bounds how fast anybody can guess. TOO_MANY_CONNECTIONS.
 */
KV_CHECK Status login_take_turn(void);
/* The same without waiting. False: not now. */
bool login_try_turn(void);
void login_end_turn(void);

#endif
