/*
 * identity.h - who a client is: its user, how it has logged in, and where it connects from.
 *
 * Clients log in by several protocols and methods, and a request may be forwarded to another node. Permissions have to
 * be checked alike in all these cases. So each login fills in one Identity, on which the checks rely, and which a node
 * sends along with the requests that it forwards. The functions use that of my_client, the client being served.
 *
 * Users are stored as internal keys. The login code reads them through the functions under "stored users".
 */
#ifndef BACKEND_IDENTITY_H
#define BACKEND_IDENTITY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/scram.h"
#include "port/conn.h"

#define USER_NAME_MAX SCRAM_USER_MAX
/* Who knows the data directory's key: an administrator. No user of that name can be made. */
#define USER_OF_ADMIN_KEY "#local"
/* With tls = certificate, each holder of one is an administrator. Its name is this and the common name. */
#define USER_HOLDER_PREFIX "cn="

/* How a client has proved who it is. Nodes send these numbers: never renumber. */
typedef enum LoginKind {
	LOGIN_NONE, /* not at all */
	LOGIN_PASSWORD,
	LOGIN_TOKEN,
	LOGIN_ADMIN_KEY,   /* by the data directory's key */
	LOGIN_CERTIFICATE, /* of the connection: port/tls.h */
	LOGIN_NODE /* another node, which knows the cluster's secret; it speaks for `user`, if that is not empty */
} LoginKind;

/* What a user has logged in with. It stays the same when another node speaks for the client. */
typedef struct Credential {
	LoginKind kind;          /* LOGIN_NONE: not known, because a node of an older release speaks */
	uint8_t id[SHA256_SIZE]; /* SHA-256 of a token, or of a password's StoredKey; else zero */
} Credential;

typedef struct Identity {
	/* "": nobody has logged in, or a node speaks for itself or for such a client. */
	char user[USER_NAME_MAX + 1];
	LoginKind login;
	Credential credential;
	bool loopback; /* from this machine */
	bool tls;
	uint8_t family;                    /* 4 or 6; 0: not known */
	uint8_t address[16];               /* of the other end; 4 or 16 bytes count */
	char certified[USER_NAME_MAX + 1]; /* who has logged in by certificate; "": nobody */
} Identity;

/* ---- identity.c */
/* Of the client that runs. Never NULL; all zero: none. */
const Identity *identity(void);
/* A client has come: nobody has logged in yet. */
void identity_begin(const Conn *c);
/* Does the next request count as one from this machine? One that a proxy has forwarded does not. */
void identity_set_local(bool local);
/* It has proved to be this user: at most USER_NAME_MAX bytes. */
void identity_set(const char *user, Credential credential);
/* A node passes on what this client of its own asks for. client->user "": one that has not logged in there. */
void identity_speak(const Identity *client);
/*
 * The same as bytes: flags of PROTO_AUTH_NEAR ..., family, 16 bytes of address, the name. The credential may follow: a
 * byte 0, its kind and its id.
 */
#define IDENTITY_HEAD 18
#define IDENTITY_CREDENTIAL (2 + SHA256_SIZE)
#define IDENTITY_MAX (IDENTITY_HEAD + USER_NAME_MAX + IDENTITY_CREDENTIAL)
/* For a connection that carries several users: is identity() this copy of an earlier one? Make it that. */
bool identity_is(const Identity *who);
/* by_address false: their addresses may differ. */
bool identity_same(const Identity *a, const Identity *b, bool by_address);
void identity_become(const Identity *who);
/* It has logged out, but is still there: then it is whom its certificate names, if anybody. */
void identity_reset(void);

/* ---- stored users. Not within a read, since these read themselves. Where nothing is stored, all is open. */
/* Can clients have names, so that a node which forwards their requests has to say for whom? */
bool users_in_use(void);
/* Must who is there log in before anything else? By the cluster's mode, and from where it came. At once. */
bool users_ask_login(const Identity *who);

/*
 * Does a connection that has logged in so belong to the user of identity()? A name is not enough: its user may have
 * been deleted and added anew. So the credential has to be valid now. Without a login the name is "default".
 */
bool users_is_mine(const char *name, Credential credential);

/* What checks a user's password. */
typedef struct UserLogin {
	uint8_t salt[SCRAM_SALT];
	uint32_t rounds;
	ScramKeys keys[2]; /* of the newer and of the older password */
	int n;             /* how many count; 0: no password will do */
} UserLogin;
/*
 * By name, USER_OF_ADMIN_KEY among them. OK also for one that does not exist: with a salt that is always the same for
 * that name, the usual rounds and n 0, in the same time. So nobody learns who exists. Else what reading fails with.
 */
KV_CHECK Status users_login(const char *name, UserLogin *out);
/* Whose token has this SHA-256? NOT_FOUND: nobody's that is valid now. */
KV_CHECK Status users_of_token(const uint8_t hash[SHA256_SIZE], char user[USER_NAME_MAX + 1]);
/*
 * Somebody has proved to be this user in this way. May that one come in so, and from where `who` is? LOGIN_FAILED: no
 * longer valid, switched off, from another network, not encrypted ...
 */
KV_CHECK Status users_admit(const char *name, Credential credential, const Identity *who);

#endif
