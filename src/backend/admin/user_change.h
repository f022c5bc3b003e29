/*
 * user_change.h - the text form of a user in the command USER: changes as WORD=VALUE, and descriptions as lines.
 *
 * A user is stored as a binary record (common/user.h). Clients such as kvctl need not know that record: they name only
 * the properties to change, and get text back. These functions convert between the two forms, and store nothing.
 */
#ifndef BACKEND_USER_CHANGE_H
#define BACKEND_USER_CHANGE_H

#include "common/user.h"

/* The next WORD=VALUE of a request's changes. False: there is none, or *st says what is wrong. */
bool user_next_change(Reader *changes, Slice *word, Slice *value, Status *st);
/* Make all changes; texts of grants stay in `changes`. BAD_REQUEST names the word. */
KV_CHECK Status user_change(User *u, Slice changes);
/* Append a line for each thing that can be said of a user: `name` TAB WORD TAB VALUE. Never what proves a password. */
KV_CHECK Status user_describe(const char *name, const User *u, Buf *out);

#endif
