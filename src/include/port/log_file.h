/*
 * log_file.h - the file that log lines go to, and how they go on in a new one when it was renamed (log rotation).
 *
 * Each process of the server has its own descriptor of this file, so each has to open it again. The new file gets the
 * old descriptor's number, so a signal handler can do that while a line is being logged.
 */
#ifndef PORT_LOG_FILE_H
#define PORT_LOG_FILE_H

#include "common/bytes.h"

/* In the data directory: where `kvctl start` has the server's standard output and error go. */
#define LOG_FILE_OF_KVCTL "kvd.log"

/*
 * Once, before others are forked. path: opened for appending, made if missing. Empty: standard error, as it is. *fd is
 * for elog_setup() and stays the same for good.
 */
KV_CHECK Status log_file_open(const char *path, int *fd);
/*
 * Open the file by its name again, under the same number. 0, also for a log that has no name here (a terminal, a pipe,
 * a file that somebody else opened); or errno, and lines go where they went. Async-signal-safe: a process that sleeps
 * would keep the old file, and its space, for as long.
 */
int log_file_reopen(void);
/*
 * Has another file taken the log's name since the last call? Each process notices that by itself before its next line,
 * but an idle one has to be told to close the old file.
 */
bool log_file_was_replaced(void);
/* Append a line to any file, made if missing: one write, so that lines of several processes do not mix. */
KV_CHECK Status log_file_append(const char *path, Slice line, bool durable);
/* Could this process open or make the file? It makes nothing. An empty path is OK. */
KV_CHECK Status log_file_check(const char *path);
/* A signal handler that does this. */
void log_file_on_signal(int signo);

#endif
