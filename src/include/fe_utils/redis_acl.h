/*
 * redis_acl.h - translates a user of Redis' ACL into a user of kvd, for kvctl user import and kvd-redis-server.
 *
 * Redis lists the commands of a user, and kvd has a few permissions, each of which allows a class of commands. The
 * translation gives the permissions that the line's programs need. It also says where the result differs from the line.
 * Callers must not store a user that would get more without the operator's word. src/fe_utils/acl has the code.
 */
#ifndef FE_UTILS_REDIS_ACL_H
#define FE_UTILS_REDIS_ACL_H

#include "common/arena.h"
#include "common/user.h"

#define ACL_DEFAULT_USER "default"
/* The most passwords that are kept while a line is read. A user of kvd has two. */
#define ACL_PASSWORDS_MAX 16

typedef struct AclPassword {
	uint8_t hash[SHA256_SIZE];
	/* The password itself. Its `data` is nullptr if only the hash is known. */
	Slice text;
} AclPassword;

/* The texts are lines of plain English, each with a newline. They never quote a password. */
typedef struct AclUser {
	Slice name;
	bool is_on, needs_no_password;
	AclPassword password[ACL_PASSWORDS_MAX];
	int passwords;
	/* The grants and the flag USER_NO_FLUSH. The other fields are not used. */
	User rights;
	/* What the user would get beyond its line. */
	Buf more;
	/* The other differences, such as commands that the user loses. */
	Buf remarks;
	/* The line denies some of ACL_COMMON_COMMANDS. */
	bool gets_common_commands;
	/* Why kvd cannot have the user, or "". Read it through acl_obstacle(). */
	char obstacle[STATUS_DETAIL_MAX];
	Arena memory;
} AclUser;

/* What every user of kvd may do, whatever its line says. */
#define ACL_COMMON_COMMANDS                                                                                  \
	"every user of kvd may send the commands that touch no data, such as PING, INFO, MULTI and CLIENT "      \
	"SETNAME, and has its keys in all databases (doc/redis-users.md)"

/* What is known of the Redis that a line comes from. */
typedef struct AclOrigin {
	/* Its acl-pubsub-default is allchannels. */
	bool all_channels;
	/* The names of its commands, separated by spaces, or nullptr if it may have any. A line denies only these. */
	const char *commands;
} AclOrigin;

/* ---- rules.c */
/*
 * Translates the n words after "user" in a line, of which the first is the name. They have to live as long as *out.
 * A rule that is wrong or has no equal becomes an obstacle, so the only failure is OUT_OF_MEMORY. Call acl_free() in
 * any case.
 */
KV_CHECK Status acl_translate(const Slice *word, size_t n, AclOrigin origin, AclUser *out);
void acl_free(AclUser *u);
/* Returns why kvd cannot have this user, or nullptr if it can. Only the user "default" may need no password. */
const char *acl_obstacle(const AclUser *u);
/* Adds a password, whose text has to live as long as `u`. */
void acl_add_password(AclUser *u, Slice text);
/* Notes the text of a password of which the user has the hash. Returns false if it has no such password. */
bool acl_learn_password(AclUser *u, Slice text);

/* ---- translate.c */
bool acl_is_admin(const AclUser *u);
/*
 * Removes the user's grants for channels if its grants for keys allow the same channels. Returns false, and changes
 * nothing, if they do not. This is for a server below LEVEL_REDIS_USERS.
 */
bool acl_drop_channel_grants(AclUser *u);

/* ---- file.c */
/* Gets the words after "user" in a line of a file, and the line's number. */
typedef Status (*AclLineVisit)(void *arg, const Slice *word, size_t n, int line);
/*
 * Visits the lines of an ACL file, or of the saved output of redis-cli ACL LIST. The words point into `text` or into
 * `memory`. Returns USAGE, with `name` and the line, if a line is no user or repeats one.
 */
KV_CHECK Status acl_read_lines(Slice text, const char *name, Arena *memory, AclLineVisit visit, void *arg);

/* ---- changes.c: the texts WORD=VALUE of the command USER (doc/dev/protocol.md) */
typedef struct AclChanges {
	SliceArray texts;
	Arena memory;
} AclChanges;
void acl_changes_free(AclChanges *c);

/* The salted hashes of a user's passwords. The server gets only these, so a password may have any length and bytes. */
typedef struct AclVerifiers {
	uint8_t salt[SCRAM_SALT];
	ScramKeys keys[2];
} AclVerifiers;
/* Returns true if the user's verifiers have to be made from Redis' hashes, and not from the passwords' texts. */
bool acl_needs_hashes(const AclUser *u);
/* Computes v->keys with v->salt. REQUIRES that the user has at most two passwords. */
void acl_derive_keys(const AclUser *u, AclVerifiers *v);
/* Reads the rounds and the salt of a stored password from the server's description of its user. */
KV_CHECK Status acl_take_salt(const char *shown, uint32_t *rounds, uint8_t salt[SCRAM_SALT]);
/*
 * Adds the verifiers that the stored user has if it has the passwords of `u`, for the server to compare. Adds none if
 * that user has no password, or if `u` has only Redis' hash of one that is not stored by that hash.
 */
KV_CHECK Status acl_compare_passwords(const AclUser *u, const char *shown, AclChanges *c);
/* Makes new verifiers, and adds the changes that store them. */
KV_CHECK Status acl_change_passwords(const AclUser *u, AclVerifiers *v, AclChanges *c);
/*
 * Adds the changes that give a stored user the permissions of `u`. `shown` is the server's description of that user,
 * and is empty for a new one. What Redis has no rule for, such as groups and networks, stays.
 */
KV_CHECK Status acl_change_rights(const AclUser *u, Slice shown, AclChanges *c);
/* Appends the permissions of `u` in the form of the server's descriptions, without the name. */
KV_CHECK Status acl_describe_rights(const AclUser *u, Buf *out);

/* ---- merge.c */
/* Like acl_change_rights(), but changes nothing where `u` allows the same as the description `before`. */
KV_CHECK Status acl_change_edited_rights(const AclUser *u, Slice before, Slice shown, AclChanges *c);

#endif
