/*
 * commands_watch.h - what watch needs of processes and signals (watch_command.c).
 *
 * kvctl watch prints the changes of keys until a signal stops it, and can run a command for each. The signal is put
 * off, so that the watch can first flush its output and save its position.
 */
#ifndef COMMANDS_WATCH_H
#define COMMANDS_WATCH_H

#include "kvctl.h"

/* From now on SIGINT, SIGTERM and SIGHUP only set ctl_interrupted, unless they are ignored. */
void watch_signals_catch(void);
/* Restores the handlers. A signal that came is raised again after a flush, except for Ctrl-C in the shell. */
void watch_signals_release(const Ctl *ctl);

/*
 * Runs the command with the event in its environment and the value on its standard input, and waits for it to exit.
 * Returns USAGE if it could not be started, or has failed.
 */
KV_CHECK Status watch_command_run(char *const *command, const char *event_name, const kv_event *e);

#endif
