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

/* The word GET does not mean that command, so the dispatcher's own parser for GETs must not run. */
extern bool resp_get_is_renamed;

/* The command that the first word of a script's or a connection's request names. NULL: there is none. */
const RespCommand *resp_find_offered(Slice name);
/* The same for any kind of client. */
const RespCommand *resp_find_sent(const RespClient *k, Slice name);
/* As these two, for subcommands. They do not find an internal one that would do the work of a renamed command. */
const RespCommand *resp_find_offered_in_words(const Slice *word, size_t n);
const RespCommand *resp_find_sent_sub(const RespClient *k, const RespCommand *parent, Slice name);
/* Can clients reach it, or its parent, under any name? */
bool resp_is_offered(const RespCommand *c);

#endif
