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

/*
 * Returns true if this command needs the shell's own Redis connection whatever its arguments are, as MULTI and
 * SUBSCRIBE do.
 */
bool redis_session_takes(const RedisRow *row);
/*
 * Runs a blocking command, or one for which redis_session_takes() is true, and returns the exit code. REQUIRES
 * ctl->client, and that no MULTI is open.
 */
int redis_session_run(Ctl *ctl, const RedisRow *row, const Args *a, int database);

/* Returns true while a MULTI is open. Each command then has to go to redis_session_queue(). */
bool redis_session_is_queueing(void);
int redis_session_database(void);
/* Queues a command, or ends the transaction. `database` is that of the option --database, or -1 without it. */
int redis_session_queue(Ctl *ctl, const RedisRow *row, const Args *a, int database);
/*
 * Treats MULTI as open after a line that was meant as MULTI has failed, so that the next lines do not run alone. Call
 * redis_session_step_failed() next.
 */
void redis_session_begin_failed(void);
/*
 * Marks an open MULTI as failed, so that none of its commands is stored. Call it when a line of the shell has failed.
 */
void redis_session_step_failed(Ctl *ctl);
/* Returns true, after a message, if the shell must keep its server and its database for a transaction. */
bool redis_session_refuse_move(Ctl *ctl);
/* Returns the text that the prompt shows for a transaction, such as " multi". It is empty or begins with a space. */
const char *redis_session_prompt(void);
/* Discards an open MULTI, with a warning. Call it when the shell ends. */
void redis_session_leave(Ctl *ctl);

#endif
