/*
 * crash.h - the log message of a process that crashes.
 *
 * kvd leaves no core dumps by default, because they would contain users' data (port/core.h). A developer still has to
 * find the bug, so the process logs where it crashed.
 */
#ifndef PORT_CRASH_H
#define PORT_CRASH_H

/*
 * Installs handlers for the signals that mean a bug, such as SIGSEGV and SIGABRT. They log the signal and the code
 * offsets of a backtrace, but no other contents of memory. Then the process dies of that signal. Call it once in a
 * program, and its children inherit it. A signal that already has a handler keeps it.
 */
void crash_begin(void);

#endif
