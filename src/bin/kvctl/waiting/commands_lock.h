/*
 * commands_lock.h - leases and locks: commands_lease.c, commands_lock.c, and lock_command.c for processes and signals.
 *
 * A *lease* expires unless it is renewed, and a lock lasts only as long as its holder's lease. kvctl lock and kvctl
 * lease keep both renew one in a thread, and have to notice its loss as well as signals. So they share these
 * functions.
 */
#ifndef COMMANDS_LOCK_H
#define COMMANDS_LOCK_H

#include "common/lock_key.h"
#include "kvctl.h"

#define CTL_LEASE_TTL_MS 15000

/* ---- commands_lease.c */
/*
 * Sets *ttl_ms to the lease's TTL that the user has given, or else to the default. Returns USAGE if it is below a
 * second.
 */
KV_CHECK Status lease_ttl(bool given, uint64_t given_ms, uint64_t *ttl_ms);

/* ---- lock_command.c */
/*
 * Installs handlers that record signals. Until a command runs, SIGINT, SIGTERM and SIGHUP also cancel the client's
 * request.
 */
KV_CHECK Status lock_signals_catch(kv_client *client);
/* Returns true if SIGINT, SIGTERM or SIGHUP has come after lock_signals_catch(), while no command was running. */
bool lock_signals_ended(void);
/* Lets those signals cancel the client's request again, because the release of a lock may wait for a silent server. */
void lock_signals_guard_release(kv_client *client);
/* Returns true if one of those signals has come after lock_signals_guard_release(). */
bool lock_signals_cancelled_release(void);
/*
 * Restores the signal handlers, and acts on a signal for which lock_signals_ended() is true. In the shell or a script,
 * SIGINT sets ctl_interrupted. Otherwise the signal is raised again, unless a command line has already run its command.
 */
void lock_signals_release(const Ctl *ctl);
/* Starts a thread that renews the lease, and returns a code of libkv. REQUIRES lock_signals_catch(). */
int lock_keep_lease(Ctl *ctl, uint64_t lease);
/*
 * Waits until the lease is lost, and returns the code of that loss, or until a signal comes. REQUIRES
 * lock_signals_catch().
 */
int lock_await_loss(Ctl *ctl);
/*
 * Runs the command in a process group of its own, for as long as the lease lasts, and returns its exit code. If the
 * lease is lost, it prints a message, sets *lost and returns EXIT_UNKNOWN. REQUIRES lock_signals_catch().
 */
int lock_command_run(Ctl *ctl, char *const *command, uint64_t lease, uint64_t ttl_ms, bool *lost);

#endif
