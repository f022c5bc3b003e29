/*
 * gateway_accept.h - the listening sockets in the event loop of a gateway (backend/gateway.h).
 */
#ifndef BACKEND_GATEWAY_ACCEPT_H
#define BACKEND_GATEWAY_ACCEPT_H

#include "common/status.h"

/* Adds the sockets to the event loop, which closes them in gateway_stop_listening(). */
KV_CHECK Status gateway_listen(const int *fds, int n);
/* Accepts the clients that wait. The process has descriptors for `room` more, and refuses further ones. */
KV_CHECK Status gateway_accept(int room);
void gateway_stop_listening(void);

#endif
