/*
 * log_file.h - the file that log lines go to, and how it is reopened after it was renamed (log rotation).
 *
 * Each process of the server has its own descriptor of this file, so each has to open it again. The new file gets the
 * old descriptor's number, so a signal handler can do that while a line is being logged.
 */
#ifndef PORT_LOG_FILE_H
#define PORT_LOG_FILE_H

#include "common/bytes.h"

/* The file in the data directory to which `kvctl start` redirects the server's standard output and error. */
#define LOG_FILE_OF_KVCTL "kvd.log"

/*
 * Opens or creates the log file `path` for appending. An empty path means standard error. *fd is for elog_setup(), and
 * keeps its number when the file is reopened. Call it once, before any fork.
 */
KV_CHECK Status log_file_open(const char *path, int *fd);
/*
 * Opens the log file by its name again, under the same descriptor number. Returns 0, also if the log has no known name,
 * as with a terminal or a pipe. After a failure it returns errno, and the old file stays in use. It is
 * async-signal-safe, so that a sleeping process can release the old file and its space.
 */
int log_file_reopen(void);
/*
 * Returns whether another file has taken the log's name since the last call. Each process notices that by itself before
 * its next line, but an idle one has to be told to close the old file.
 */
bool log_file_was_replaced(void);
/*
 * Appends a line to the file `path`, which is created if it is missing, and syncs it if `durable`. It uses one write,
 * so that lines of several processes do not mix.
 */
KV_CHECK Status log_file_append(const char *path, Slice line, bool durable);
/*
 * Returns IO_ERROR if this process could neither write nor create the file `path`. It creates nothing. An empty path is
 * OK.
 */
KV_CHECK Status log_file_check(const char *path);
/* A signal handler that calls log_file_reopen(). */
void log_file_on_signal(int signo);

#endif
