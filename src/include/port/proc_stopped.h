/*
 * proc_stopped.h - whether a signal or a debugger has stopped another process.
 */
#ifndef PORT_PROC_STOPPED_H
#define PORT_PROC_STOPPED_H

#include <stdbool.h>

/* The answer is also false if the process is gone, or if the system does not tell. */
bool proc_is_stopped(long pid);

#endif
