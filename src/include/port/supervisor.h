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
 * Send "READY=1", "STATUS=..." and so on, a line each, to the socket that the environment's NOTIFY_SOCKET names. OK at
 * once without one. May wait for a second if nobody reads there. A failure changes nothing for the server, but its
 * manager may wait for the message.
 */
KV_CHECK Status supervisor_tell(const char *lines);
/* Has a service manager started this process? */
bool supervisor_is_there(void);

#endif
