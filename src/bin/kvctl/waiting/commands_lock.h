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
/* The TTL that was given, or the default. USAGE: it is too short. */
KV_CHECK Status lease_ttl(bool given, uint64_t given_ms, uint64_t *ttl_ms);

/* ---- lock_command.c */
/* From now on signals are noted. SIGINT, SIGTERM and SIGHUP also cancel the client's call, until a command runs. */
KV_CHECK Status lock_signals_catch(kv_client *client);
/* Has one of these three come? */
bool lock_signals_ended(void);
/* Restore the handlers. If one of the three came and no command got it, raise it, except for Ctrl-C in the shell. */
void lock_signals_release(const Ctl *ctl);
/* Have a thread renew the lease. REQUIRES lock_signals_catch(), as the next two do. */
int lock_keep_lease(Ctl *ctl, uint64_t lease);
/* Wait until the lease is lost, which is the result, or until a signal comes. */
int lock_await_loss(Ctl *ctl);
/*
 * Run the command in a process group of its own, for as long as the lease lasts. Returns its exit code. If *lost is
 * set, it returns EXIT_UNKNOWN after a message.
 */
int lock_command_run(Ctl *ctl, char *const *command, uint64_t lease, uint64_t ttl_ms, bool *lost);

#endif
