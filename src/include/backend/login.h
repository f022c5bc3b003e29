/*
 * login.h - authentication for all protocols, and the limits on clients that have not logged in.
 *
 * Where a login is required, an unauthenticated client must not be able to use up the server. So only
 * a few may be connected, they get little memory, and they have to log in within login_timeout. Wrong passwords are
 * answered later and later. No user is ever locked out, because any client could then disable an account by guessing.
 *
 * After OK of a login function, identity() is the user. LOGIN_FAILED comes with one text for all reasons. A pooled
 * client parks instead of sleeping (PARKED, backend/park.h), and makes the same call again when its request runs again.
 */
#ifndef BACKEND_LOGIN_H
#define BACKEND_LOGIN_H

#include "backend/client.h"
#include "backend/identity.h"
#include "port/secret.h"

/* The largest request, in bytes, of an unauthenticated client. */
#define LOGIN_REQUEST_MAX 1024

/* ---- login.c */
/*
 * The two steps of SCRAM-SHA-256 (common/scram.h), for the client's first and last message. They append the server's
 * answers. `binding` is the connection's channel binding, if it has one. They return BAD_REQUEST for a malformed
 * message.
 */
KV_CHECK Status login_begin(Slice text, Slice binding, Buf *out);
KV_CHECK Status login_finish(Slice text, Buf *out);
/*
 * Logs in with a plain password, for protocols whose clients have no better method. The first check costs milliseconds.
 * After that, all processes know that the password is right, until it is changed. Unless `signature` is NULL, it gets
 * the SHA256_SIZE bytes for login_signature().
 */
KV_CHECK Status login_password(Slice user, Slice password, uint8_t *signature);
/* Like login_password(), for HTTP's Basic credentials: USER:PASSWORD in base64. */
KV_CHECK Status login_basic(Slice value);
/* Logs in with a stored token, which also identifies the user. */
KV_CHECK Status login_token(Slice token);
/* Logs in with a *signature*, which stands for a password on every node, until that password changes. */
KV_CHECK Status login_signature(const char *user, const uint8_t signature[SHA256_SIZE]);
/*
 * Do signatures prove a password? Below LEVEL_PROVING_SIGNATURES they do not. When this becomes true, a signature that
 * was valid has to be checked again.
 */
bool login_signatures_prove(void);
/* A *signed token* is a user's name and signature as one word, for etcd's clients. */
KV_CHECK Status login_put_signed_token(Buf *out, const char *user, const uint8_t signature[SHA256_SIZE]);
bool login_is_signed_token(Slice text);
KV_CHECK Status login_signed_token(Slice token);
/*
 * While `sleepless` is set, logins by password, token and signed token do not sleep. They return BUSY if they get no
 * permit, and the caller tries again in a moment. A failure returns at once, and the caller delays its answer while
 * login_delayed_until() is not 0. Until then the connection keeps its permit, and its further logins get BUSY.
 */
void login_set_sleepless(bool sleepless);
uint64_t login_delayed_until(void);
/*
 * Logs in with the connection's certificate, if it names a user who may log in that way, or with tls = certificate.
 * Otherwise nothing happens.
 */
void login_certificate(const Conn *c);
/* ---- login_node.c */
/* The state of a connection on which another node proves that it knows the cluster's secret. It begins as all zero. */
typedef struct NodeLogin {
	/* The incarnation of the node that has proved itself, or is about to. */
	uint64_t node;
	/* True if the first step of the login is done, so that the second one has to bring `proof`. */
	bool asked;
	bool proved;
	uint8_t proof[SECRET_PROOF];
} NodeLogin;
/*
 * login_node() handles a request AUTH with mechanism 4, of at least PROTO_AUTH_HEAD bytes, and appends the answer. It
 * returns FOREIGN if the peer is refused, also if the connection does not satisfy peer_tls, and BAD_REQUEST for an
 * invalid request.
 */
struct Client;
KV_CHECK Status login_node(struct Client *c, NodeLogin *n, Slice request, Buf *out);

/* ---- login.c */
/* Gives up a parked login, whose request has ended in another way. */
void login_abandon(void);
/* Frees the state of my_client's login, after the client has left. */
void login_forget(void);

/*
 * These are for clients that send credentials with each request. login_keep() remembers the credentials of identity().
 * login_stands() returns true if the credentials equal those, and no user has changed or expired since.
 */
bool login_stands(Slice credentials);
void login_keep(Slice credentials);

/* ---- login_limits.c */
/* The postmaster calls these before it forks. login_shmem_init() returns IO_ERROR if it gets no random bytes. */
size_t login_shmem_size(int slots);
KV_CHECK Status login_shmem_init(void *mem, int slots);

/*
 * Counts my_client as a connection of `user`, who may have `most` connections to this node, or any number with 0.
 * Returns TOO_MANY_CONNECTIONS if all are in use. Two clients that ask for the last one at once may both be refused.
 */
KV_CHECK Status login_take_slot(const char *user, int most);
/* Stops counting my_client as a connection of its user. */
void login_release_slot(void);
/*
 * Call this after a client has logged in with a plain password. If the connection is not encrypted and comes from
 * another machine, the server's log gets a warning, once a day for all processes.
 */
void login_was_readable(const Conn *c);

/* ---- admission.c */
/* How often login_in_time() is called for a provisional connection. */
#define LOGIN_PROVISIONAL_LOOK_MS 50
/* Starts the limits that apply to a new client until it has logged in. REQUIRES identity_begin(). */
void login_enter(bool reserved);
/* Lifts the limits for unauthenticated clients from my_client, which has logged in. */
void login_pass(void);
/*
 * Checks again whether my_client has to log in, because its requests may have logged it out. keeps_reserved says that
 * the client may keep a reserved slot, provided that it needs no login. Call this outside a read.
 */
void login_review(bool keeps_reserved);
/*
 * Call this when an unauthenticated client is subscribed to the nodes' addresses, which needs no login. Its
 * login_timeout begins again, and it no longer counts among the clients that wait to log in. Does nothing if a quarter
 * of all connections are such subscribers already.
 */
void login_listens(void);
/*
 * Thousands of handshakes can take longer than login_timeout. So pooled clients get more time while a burst of at least
 * this many new connections makes progress. login_record_burst() records such progress, and login_is_late() allows for
 * it.
 */
#define LOGIN_BURST_CLIENTS 128
bool login_is_late(uint64_t since_ns, uint64_t until_ns, uint64_t now_ns);
void login_record_burst(void);
/* Ends the limits that login_enter() has started, after the client has left. */
void login_leave(void);
/*
 * Checks whether my_client may stay connected. Returns CLOSED if its login_timeout is over, and TOO_MANY_CONNECTIONS if
 * it is provisional and has to make room.
 */
KV_CHECK Status login_in_time(void);
/* Logs and returns TOO_MANY_CONNECTIONS, for a client that may not use the reserved slot that it has got. */
KV_CHECK Status login_no_slot(void);
/* This string is in the text of each refusal for max_connections itself, and in no other. */
#define MAX_CONNECTIONS_NAMED "(max_connections)"
/* Audits a request that was refused for lack of a login. The audit log gets at most one line a second for those. */
void login_audit_missing(void);
/* Logs why a client is not served, at most every few seconds for all processes together. */
void login_log_refusal(const char *why);
/*
 * The postmaster calls this when a client waits, and max_backends are in use. reserved_too says that the reserved slots
 * are in use as well. Returns true if a connection is about to give up its slot, so that it pays to ask again in a
 * moment.
 */
bool login_ask_for_slot(bool reserved_too);
/*
 * Like login_ask_for_slot() when max_connections are in use, for provisional pooled connections. Any process may ask.
 */
bool login_ask_for_seat(void);

#endif
