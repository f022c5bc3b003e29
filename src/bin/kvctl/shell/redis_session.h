/*
 * redis_session.h - the Redis commands of the interactive shell that need a connection of their own: transactions with
 * WATCH and MULTI, blocking commands, subscriptions and MONITOR.
 *
 * As in a transaction of begin and commit, a line that fails after MULTI makes the whole transaction fail. Its further
 * steps are refused, so none of them can run alone.
 */
#ifndef KVCTL_REDIS_SESSION_H
#define KVCTL_REDIS_SESSION_H

#include "keys/redis_rows.h"
#include "kvctl.h"

/* Does this command need the session, whatever its arguments are? */
bool redis_session_takes(const RedisRow *row);
/* Runs such a command, or a blocking one. Returns the exit code. REQUIRES a handle, and that MULTI is not open. */
int redis_session_run(Ctl *ctl, const RedisRow *row, const Args *a, int database);

/* Is MULTI open? Then each command has to go to redis_session_queue(). */
bool redis_session_is_queueing(void);
int redis_session_database(void);
/* Queues a command, or ends the transaction. `database` is that of the option --database, or -1 without it. */
int redis_session_queue(Ctl *ctl, const RedisRow *row, const Args *a, int database);
/* A line that was meant as MULTI has failed. Call redis_session_step_failed() next. */
void redis_session_begin_failed(void);
/* A line has failed, so nothing of an open MULTI may be stored. */
void redis_session_step_failed(Ctl *ctl);
/* Returns true, after a message, if the shell must keep its server and its database for a transaction. */
bool redis_session_refuse_move(Ctl *ctl);
/* What the prompt says of the session; it is empty or begins with a space. */
const char *redis_session_prompt(void);
/* At the end of the shell: an open MULTI is discarded, and a warning says so. */
void redis_session_leave(Ctl *ctl);

#endif
