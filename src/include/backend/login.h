/*
 * login.h - authentication for all protocols, and the limits on clients that have not logged in.
 *
 * Where a login is required, an unauthenticated client (a *stranger*) must not be able to use up the server. So only
 * a few may be connected, they get little memory, and they have to log in within login_timeout. Wrong passwords are
 * answered later and later. No user is ever locked out, because anybody could then disable an account by guessing.
 *
 * After OK of a login function, identity() is the user. LOGIN_FAILED comes with one text for all reasons. A pooled
 * client parks instead of sleeping (PARKED, backend/park.h), and makes the same call again when its request runs again.
 */
#ifndef BACKEND_LOGIN_H
#define BACKEND_LOGIN_H

#include "backend/client.h"
#include "backend/identity.h"
#include "port/secret.h"

#define LOGIN_REQUEST_MAX 1024 /* bytes of a stranger's request */

/* ---- login.c */
/*
 * SCRAM-SHA-256 (common/scram.h): the client's first text, then its last one. Appends the answers. binding: of the
 * connection, if it has one. BAD_REQUEST.
 */
KV_CHECK Status login_begin(Slice text, Slice binding, Buf *out);
KV_CHECK Status login_finish(Slice text, Buf *out);
/*
 * The password itself: protocols whose clients know nothing better. The first time costs milliseconds; then all
 * processes know that it is right, until it is changed.
 */
KV_CHECK Status login_password(Slice user, Slice password);
/* The same as HTTP has it: USER:PASSWORD in base64. */
KV_CHECK Status login_basic(Slice value);
/* A token, which tells the user, too. */
KV_CHECK Status login_token(Slice token);
/*
 * A ticket stands for a password until that changes, on every node. Nothing is stored: it is the user's name with an
 * HMAC by the keys of the password. login_make_signed_token() appends one after login_password() has succeeded.
 */
KV_CHECK Status login_make_signed_token(Buf *out);
bool login_is_signed_token(Slice text);
KV_CHECK Status login_signed_token(Slice ticket);
/*
 * While this is set, the logins by password, token and ticket do not sleep. BUSY: it is not this login's turn; try
 * again in a moment. A failure returns at once, and the caller delays its answer while login_delayed_until() is not 0.
 * Until then the connection keeps its turn, and its further logins are BUSY.
 */
void login_set_sleepless(bool sleepless);
uint64_t login_delayed_until(void);
/*
 * By the certificate that the connection has shown, if there is a user of that name who may, or with tls = certificate.
 * Otherwise nothing happens.
 */
void login_certificate(const Conn *c);
/* ---- login_node.c */
/* What a connection has to know of a node that proves itself; all zero at first. */
typedef struct NodeLogin {
	uint64_t node; /* which one it has proved to be, or is about to (incarnation) */
	bool asked;    /* the first step is done: the second one has to bring `proof` */
	bool proved;
	uint8_t proof[SECRET_PROOF];
} NodeLogin;
/*
 * A request of AUTH, mechanism 4, at least PROTO_AUTH_HEAD bytes. Appends the answer. FOREIGN: also if the
 * connection is not what peer_tls asks for. BAD_REQUEST.
 */
struct Client;
KV_CHECK Status login_node(struct Client *c, NodeLogin *n, Slice request, Buf *out);

/* ---- login.c */
/* The request of a parked login has ended in another way. */
void login_abandon(void);
/* The client has left. */
void login_forget(void);

/*
 * For clients that name themselves with each request: are these the credentials of identity(), and has no user changed
 * or expired since? login_keep(): they are.
 */
bool login_stands(Slice credentials);
void login_keep(Slice credentials);

/* ---- login_limits.c */
/* Shared by all backends; postmaster, before fork. IO_ERROR: no random bytes. */
size_t login_shmem_size(int slots);
KV_CHECK Status login_shmem_init(void *mem, int slots);

/*
 * It has proved to be this user, who may have `most` connections to this node, 0: any number. TOO_MANY_CONNECTIONS:
 * they are all in use. Two who come at the same moment for the last one may both be refused.
 */
KV_CHECK Status login_take_slot(const char *user, int most);
/* It is this user's no more. */
void login_release_slot(void);
/*
 * A client has sent a password that is right over a connection that is not encrypted. If it came from another machine,
 * the log says so, once a day for all processes.
 */
void login_was_readable(const Conn *c);

/* ---- admission.c */
/* How often login_in_time() is called for a provisional connection. */
#define LOGIN_PROVISIONAL_LOOK_MS 50
/* A client has come; REQUIRES identity_begin(). */
void login_enter(bool reserved);
/* It has logged in. */
void login_pass(void);
/*
 * Its requests are handled, and it may have logged out. keeps_reserved: unless it is a stranger, it has shown that it
 * may keep a reserved slot. Not within a read.
 */
void login_review(bool keeps_reserved);
/*
 * It is subscribed to the nodes' addresses, which needs no login: its login_timeout begins anew, and it no longer takes
 * the place of a client that wants to log in. Does nothing if a quarter of all connections are such already.
 */
void login_listens(void);
/*
 * Thousands of handshakes can take longer than login_timeout. So pooled clients get more time while a *burst* of at
 * least so many new connections makes progress. The second function notes such progress.
 */
#define LOGIN_BURST_CLIENTS 128
bool login_is_late(uint64_t since_ns, uint64_t until_ns, uint64_t now_ns);
void login_note_burst(void);
/* It has left. */
void login_leave(void);
/* May it stay? CLOSED: login_timeout is over. TOO_MANY_CONNECTIONS: it is provisional, and has to go. */
KV_CHECK Status login_in_time(void);
/* TOO_MANY_CONNECTIONS, for a client that may not use the reserved slot that it has got. */
KV_CHECK Status login_no_slot(void);
/* This stands in the text of each refusal for max_connections itself, and in no other. */
#define MAX_CONNECTIONS_NAMED "(max_connections)"
/* A request was refused for lack of a login. The audit log gets at most one line a second for those. */
void login_audit_missing(void);
/* Logs why a client is not served, at most every few seconds for all processes together. */
void login_log_refusal(const char *why);
/*
 * Postmaster: a client waits, and max_backends are in use; reserved_too: the reserved ones as well. True: a
 * connection is about to give up its slot, so ask again in a moment.
 */
bool login_ask_for_slot(bool reserved_too);
/* The same when max_connections are in use, for provisional connections of the pool. Any process may ask. */
bool login_ask_for_seat(void);

#endif
