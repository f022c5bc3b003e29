/*
 * supervisor.h - what a service manager (systemd) is told of this process: when it is ready, and what it is doing.
 *
 * A server that has started may still replay its log for a while. With these messages, "systemctl start" and dependent
 * services wait for that, and "systemctl status" shows the state.
 */
#ifndef PORT_SUPERVISOR_H
#define PORT_SUPERVISOR_H

#include <stdbool.h>

#include "common/status.h"

/*
 * Sends lines such as "READY=1" or "STATUS=..." to the service manager's socket, which NOTIFY_SOCKET names. Without
 * that variable it returns OK at once. It may block for a second if the manager does not read. A failure does not harm
 * the server, but the manager may keep waiting for the message.
 */
KV_CHECK Status supervisor_tell(const char *lines);
/* Has a service manager started this process? */
bool supervisor_is_there(void);

#endif
