/*
 * proc_stopped.h - whether a signal or a debugger has stopped another process.
 */
#ifndef PORT_PROC_STOPPED_H
#define PORT_PROC_STOPPED_H

#include <stdbool.h>

/*
 * Returns whether a signal or a debugger has stopped the process. Returns false if it is gone, or the system does not
 * tell.
 */
bool proc_is_stopped(long pid);

#endif
