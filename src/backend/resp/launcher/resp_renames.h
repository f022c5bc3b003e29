/*
 * resp_renames.h - the names under which clients reach commands, after the launcher's rename-command.
 *
 * kvd-redis-server, the *launcher*, takes a redis.conf, which may rename or disable commands. The server's own requests
 * and kvctl still need the original names. So the table of commands stays as it is, for resp_find(), and names that
 * come from Redis clients or scripts are looked up with these functions instead.
 */
#ifndef BACKEND_RESP_RENAMES_H
#define BACKEND_RESP_RENAMES_H

#include "resp_commands.h"

/* True if rename-command has changed what the word GET means, so the dispatcher's own parser for GETs must not run. */
extern bool resp_get_is_renamed;

/* Returns the command that a script or a connection reaches under this name after rename-command, or NULL. */
const RespCommand *resp_find_offered(Slice name);
/*
 * Like resp_find_offered(), for any kind of client. An embedded client uses the original names, and a borrowed backend
 * accepts both.
 */
const RespCommand *resp_find_sent(const RespClient *k, Slice name);
/*
 * These two find subcommands, like resp_find_offered() and resp_find_sent(). They do not find an internal subcommand
 * that would do the work of a renamed command.
 */
const RespCommand *resp_find_offered_in_words(const Slice *word, size_t n);
const RespCommand *resp_find_sent_sub(const RespClient *k, const RespCommand *parent, Slice name);
/* Returns true if clients can reach the command, or its parent, under any name. */
bool resp_is_offered(const RespCommand *c);

#endif
