/*
 * user_store.h - reads and conditional writes of stored users, for the files that implement the command USER.
 *
 * Users, their login tokens and the *mode*, which says who has to log in, are replicated system keys. A key's *tag* is
 * the byte that tells its kind.
 *
 * Two administrators may act at once. So a Change is an optimistic transaction: it takes effect only if each key that
 * it relies on still has the version that was read.
 */
#ifndef BACKEND_USER_STORE_H
#define BACKEND_USER_STORE_H

#include "backend/admin.h"
#include "backend/ops.h"
#include "backend/permissions.h"
#include "backend/users.h"

/* How often a change is tried while other clients change the same keys. */
#define CHANGE_TRIES 20

/* ---- user_store.c */
/* A copy of one key of the system keyspace, with its value. `version` is 0 if the key does not exist. */
typedef struct Stored {
	Buf key, value;
	uint64_t version;
} Stored;
void stored_free(Stored *s);
KV_CHECK Status stored_read(Slice key, Stored *out);
/* A callback for each key of a walk. Any status other than OK ends the walk, and NOT_FOUND does so without an error. */
typedef Status (*EachStored)(void *arg, Slice key, Slice value, uint64_t version);
/* Calls `each` for all system keys whose kind is the byte `tag`. */
KV_CHECK Status stored_each(uint8_t tag, EachStored each, void *arg);
/* Like stored_each(), but begins at the key `start`, which is given without its keyspace and tag. */
KV_CHECK Status stored_each_from(uint8_t tag, Slice start, EachStored each, void *arg);

/* ---- user_list.c */
/* Appends what `describe` writes for each key with this tag: all of them, or the page that `changes` asks for. */
KV_CHECK Status stored_list(uint8_t tag, Slice changes, EachStored describe, Buf *out);

/* Conditional writes of system keys that take effect together. REQUIRES that the client has no other writes pending. */
typedef struct Change {
	Client *c;
	WriteOptions options;
	uint8_t version[8];
} Change;
KV_CHECK Status change_begin(Change *ch, Client *c, int timeout_ms);
/*
 * Adds a put, a deletion or a mere check (OP_CHECK) of a key. The whole change takes effect only if the key still has
 * this version, or is still absent if `version` is 0.
 */
KV_CHECK Status change_add(Change *ch, OpKind kind, Slice key, Slice value, uint64_t version);
/* Commits the change. Returns CONDITION_FAILED if another client has changed one of its keys. Nothing is done then. */
KV_CHECK Status change_end(Change *ch);
/*
 * Waits until all writes are decided whose permissions were checked before the last change. Call it before that change
 * is answered. Returns OUTCOME_UNKNOWN if the wait fails.
 */
KV_CHECK Status change_settle(Client *c, int timeout_ms);

/* ---- op_user.c */
/*
 * Finds an administrator who can log in, other than the user whose key is `except`. Sets the key and the version in
 * *out. The version is 0 if there is no such administrator.
 */
KV_CHECK Status user_other_admin(Slice except, Stored *out);
Status user_no_admin(const char *what);
Status user_unknown(Slice name);

/* ---- user_group.c */
/*
 * Checks the groups that `changes` make the user `own` join, and makes the change depend on their staying as they are.
 * Returns BAD_REQUEST if one does not exist, with a list of those that do, or if a group would have no-flush or be
 * confined.
 */
KV_CHECK Status groups_check(Change *ch, Slice own, Slice changes);
/* Adds writes to the change that remove all members from the group `name`. */
KV_CHECK Status group_drop(Change *ch, Slice name);

/* ---- user_session.c */
/* Closes the sessions of a user that has been deleted. Returns OUTCOME_UNKNOWN if some may still be open. */
KV_CHECK Status sessions_drop(Slice name, int timeout_ms);

/* ---- user_mode.c */
KV_CHECK Status mode_read(Stored *mode);
UserMode mode_of(const Stored *mode);
/*
 * Makes the value that stores the login mode `to`. It keeps the random secret from which salts for unknown names are
 * made, or draws one if no mode is stored yet. REQUIRES that `mode` is as mode_read() has returned it.
 */
KV_CHECK Status mode_value(const Stored *mode, UserMode to, uint8_t value[USER_MODE_SIZE]);
KV_CHECK Status mode_do(Client *c, const UserRequest *q, Buf *out);

/* ---- user_note.c */
/*
 * Appends the note of a name to `out`, or replaces it if the request has changes. An empty text removes it. Without a
 * name, lists the names that have notes.
 */
KV_CHECK Status note_do(Client *c, const UserRequest *q, Buf *out);

/* ---- user_token.c */
/* Adds writes to the change that delete all tokens of the user `name`. */
KV_CHECK Status tokens_drop(Change *ch, Slice name);
KV_CHECK Status tokens_list(Slice changes, Buf *out);
KV_CHECK Status tokens_do(Client *c, const UserRequest *q, Buf *out);

#endif
