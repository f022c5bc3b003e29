/*
 * login_check.h - the check of a login against the stored users and tokens. Times are ms since 1970; 0 means no end.
 *
 * A user or a token may expire, change or be deleted while a connection is open. That connection may do only what a
 * new login with the same credentials could do. So this one check serves both the login and later requests.
 */
#ifndef BACKEND_LOGIN_CHECK_H
#define BACKEND_LOGIN_CHECK_H

#include "backend/users.h"
#include "common/user.h"
#include "storage/kvstore.h"

typedef struct CheckedLogin {
	User user;
	Buf stored;        /* `user` points into it; the caller frees it, also after a failure */
	uint64_t until_ms; /* the earlier end of the user and the credential */
	uint64_t version;  /* of the stored user */
} CheckedLogin;

/*
 * REQUIRES a read. Checks the user, its limits of time, network and TLS, and the credential. DENIED says what is
 * wrong. knows_connection false: the address and TLS of `who` are not the client's, and are not checked.
 */
KV_CHECK Status login_check(Snapshot *s, const Identity *who, bool knows_connection, CheckedLogin *out);
/* REQUIRES a read; *user lives until its next look-up. NOT_FOUND: no valid token has this hash. */
KV_CHECK Status login_read_token(Snapshot *s, const uint8_t hash[SHA256_SIZE], Slice *user,
								 uint64_t *until_ms);

bool login_time_is_over(uint64_t until_ms);

static inline uint64_t
login_earlier_end(uint64_t a_ms, uint64_t b_ms)
{
	return a_ms == 0 || (b_ms != 0 && b_ms < a_ms) ? b_ms : a_ms;
}

#endif
