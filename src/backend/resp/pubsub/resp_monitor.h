/*
 * resp_monitor.h - a client that has sent MONITOR.
 */
#ifndef BACKEND_RESP_MONITOR_H
#define BACKEND_RESP_MONITOR_H

#include "resp_client.h"

/* REQUIRES RespClient.monitors. Append the lines that are due, and lower Client.due_ns. Not OK: close. */
KV_CHECK Status resp_monitor_put_due(RespClient *k);

#endif
