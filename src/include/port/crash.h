/*
 * crash.h - the last words of a process that crashes.
 *
 * kvd leaves no core dumps by default, because they would contain users' data (port/core.h). A developer still has to
 * find the bug, so the process logs where it crashed.
 */
#ifndef PORT_CRASH_H
#define PORT_CRASH_H

/*
 * From now on a signal that means a bug (SIGSEGV, SIGABRT ...) first writes a line to the log: which signal, and the
 * places in the program that a developer looks up. Nothing else of the memory is in it. Then the process ends by that
 * signal, as it would have. Once in a program; its children inherit it. A signal that has a handler already keeps it.
 */
void crash_begin(void);

#endif
