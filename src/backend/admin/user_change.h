/*
 * user_change.h - the text form of a user in the command USER: changes as WORD=VALUE, and descriptions as lines.
 *
 * A user is stored as a binary record (common/user.h). Clients such as kvctl need not know that record: they name only
 * the properties to change, and get text back. These functions convert between the two forms, and store nothing.
 */
#ifndef BACKEND_USER_CHANGE_H
#define BACKEND_USER_CHANGE_H

#include "common/user.h"

/*
 * Reads the next WORD=VALUE from a request's changes. Returns false at their end, with *st OK, and if they are
 * malformed, with *st BAD_REQUEST.
 */
bool user_next_change(Reader *changes, Slice *word, Slice *value, Status *st);
/*
 * Applies all changes to *u. The texts of new grants point into `changes`. Returns BAD_REQUEST for an unknown word or a
 * wrong value, or another error if a limit is exceeded.
 */
KV_CHECK Status user_change(User *u, Slice changes);
/* Counts how many of the verifiers in `changes`, each written as password=VERIFIER, the user has. */
KV_CHECK Status user_count_matches(const User *u, Slice changes, int *matches);
/* Appends a line `name` TAB WORD TAB VALUE for each property of the user. The keys of passwords are never shown. */
KV_CHECK Status user_describe(const char *name, const User *u, Buf *out);

#endif
