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
	/* The user's stored record, into which `user` points. The caller frees it, also after a failure. */
	Buf stored;
	/* When the user or the credential expires, whichever is earlier, in ms since 1970. 0 means never. */
	uint64_t until_ms;
	/* The version of the user's stored record. */
	uint64_t version;
} CheckedLogin;

/*
 * Checks the stored user of `who`: that it is valid, its limits on networks and TLS, and the credential. Returns DENIED
 * with a message that says what is wrong. Without knows_connection, the address and TLS of `who` are not the client's,
 * and are not checked. REQUIRES an open read.
 */
KV_CHECK Status login_check(Snapshot *s, const Identity *who, bool knows_connection, CheckedLogin *out);
/*
 * Finds the user and the expiry of the token with this hash. Returns NOT_FOUND if there is no such token, or if it has
 * expired. REQUIRES an open read, and *user is valid until the next lookup in that read.
 */
KV_CHECK Status login_read_token(Snapshot *s, const uint8_t hash[SHA256_SIZE], Slice *user,
								 uint64_t *until_ms);

bool login_time_is_over(uint64_t until_ms);

static inline uint64_t
login_earlier_end(uint64_t a_ms, uint64_t b_ms)
{
	return a_ms == 0 || (b_ms != 0 && b_ms < a_ms) ? b_ms : a_ms;
}

#endif
