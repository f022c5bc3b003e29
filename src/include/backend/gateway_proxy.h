/*
 * gateway_proxy.h - a follower acts as a proxy between a gateway and the leader. Runs in a pool backend.
 *
 * If only the way between a gateway and the leader is cut, the nodes keep their leader. The gateway then asks a
 * follower for a link to it. The follower checks no login and runs no request. It only copies bytes, so the leader
 * applies all rules for gateways (doc/dev/gateway.md), and recalls work as on a direct link.
 */
#ifndef BACKEND_GATEWAY_PROXY_H
#define BACKEND_GATEWAY_PROXY_H

#include "backend/link_frames.h"

typedef struct GatewayProxy GatewayProxy;

/* Returns true if this FRAME_GATEWAY asks for a proxy, and another node leads. */
bool gateway_proxy_is_needed(const Frame *greeting);
/* Begins to connect the gateway's link, which is my_client, to the leader. Free *out after a failure, too. */
KV_CHECK Status gateway_proxy_open(const Frame *greeting, GatewayProxy **out);
/*
 * Copies my_client's input to the leader, and the leader's frames to my_client's output. With gateway_is_behind,
 * earlier output still waits, so nothing more is taken from the leader. Returns PARKED while the leader takes no more
 * input. After a failure, the gateway's link has to be closed.
 */
KV_CHECK Status gateway_proxy_run(GatewayProxy *p, bool gateway_is_behind);
/* Resets the connection to the leader. `p` may be NULL. */
void gateway_proxy_free(GatewayProxy *p);
/* Returns the number of proxies in this process. Each has a descriptor in addition to that of its client. */
int gateway_proxy_count(void);

#endif
