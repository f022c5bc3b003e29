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
#include "backend/rights.h"
#include "backend/users.h"

#define CHANGE_TRIES 20 /* others may change the same meanwhile */

/* ---- user_store.c */
/* A key of the system keyspace. version 0: absent. */
typedef struct Stored {
	Buf key, value;
	uint64_t version;
} Stored;
void stored_free(Stored *s);
KV_CHECK Status stored_read(Slice key, Stored *out);
/* Given a key and its value; not OK ends the walk. */
typedef Status (*EachStored)(void *arg, Slice key, Slice value, uint64_t version);
/* All keys with this tag. */
KV_CHECK Status stored_each(uint8_t tag, EachStored each, void *arg);
/* The same from this key on, which is given without its tag. */
KV_CHECK Status stored_each_from(uint8_t tag, Slice start, EachStored each, void *arg);

/* ---- user_list.c */
/* Appends what `describe` writes for each key with this tag: all of them, or the page that `changes` asks for. */
KV_CHECK Status stored_list(uint8_t tag, Slice changes, EachStored describe, Buf *out);

/* What takes effect together. REQUIRES no other writes of the client. */
typedef struct Change {
	Client *c;
	WriteOptions options;
	uint8_t version[8];
} Change;
KV_CHECK Status change_begin(Change *ch, Client *c, int timeout_ms);
/* Put, delete or only check (OP_CHECK) a key that was read: only if it still has this version. */
KV_CHECK Status change_add(Change *ch, OpKind kind, Slice key, Slice value, uint64_t version);
/* CONDITION_FAILED: somebody else was faster, nothing has happened. */
KV_CHECK Status change_end(Change *ch);
/* After it, before it is answered: wait until everything is decided that was judged before the change. */
KV_CHECK Status change_settle(Client *c, int timeout_ms);

/* ---- op_user.c */
/* An administrator who can log in, but for the one with this key; version 0: there is none. */
KV_CHECK Status user_other_admin(Slice except, Stored *out);
Status user_no_admin(const char *what);
Status user_unknown(Slice name);

/* ---- user_group.c */
/*
 * The groups that these changes of the user `own` name: BAD_REQUEST if there is no such user, with those that there
 * are. Else the change takes effect only if they are still there then.
 */
KV_CHECK Status groups_check(Change *ch, Slice own, Slice changes);
/* Have the change take this user's members out of it. */
KV_CHECK Status group_drop(Change *ch, Slice name);

/* ---- user_session.c */
/* Closes the sessions of a user that has been deleted. OUTCOME_UNKNOWN. */
KV_CHECK Status sessions_drop(Slice name, int timeout_ms);

/* ---- user_mode.c */
KV_CHECK Status mode_read(Stored *mode);
UserMode mode_of(const Stored *mode);
/* REQUIRES `mode` as it was read. Its value with another mode; the first one brings a secret for unknown names. */
KV_CHECK Status mode_value(const Stored *mode, UserMode to, uint8_t value[USER_MODE_SIZE]);
KV_CHECK Status mode_do(Client *c, const UserRequest *q, Buf *out);

/* ---- user_token.c */
/* Have the change delete all of this user's tokens. */
KV_CHECK Status tokens_drop(Change *ch, Slice name);
KV_CHECK Status tokens_list(Slice changes, Buf *out);
KV_CHECK Status tokens_do(Client *c, const UserRequest *q, Buf *out);

#endif
