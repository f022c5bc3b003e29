/*
 * resp_monitor.h - a client that has sent MONITOR.
 *
 * Such a client gets a line for each request of this node. The processes that run the requests append them to a ring in
 * shared memory, and wake nobody (backend/monitor.h). So the monitor's process polls the ring with this function, which
 * also sets the time of the next call.
 */
#ifndef BACKEND_RESP_MONITOR_H
#define BACKEND_RESP_MONITOR_H

#include "resp_client.h"

/*
 * Appends the lines that are due for a MONITOR client, and lowers Client.due_ns to the time of the next poll. After a
 * failure the caller closes the connection. REQUIRES RespClient.monitors.
 */
KV_CHECK Status resp_monitor_put_due(RespClient *k);

#endif
