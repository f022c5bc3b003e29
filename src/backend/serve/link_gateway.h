/*
 * link_gateway.h - what a node checks on the link of a gateway. Runs in a pool backend.
 *
 * A gateway has no secret, so its link proves nothing and has no permissions. Each request brings the signed token of
 * its client, and runs in a stand-in that has logged in with it. doc/dev/gateway.md has the account of this trust.
 */
#ifndef BACKEND_LINK_GATEWAY_H
#define BACKEND_LINK_GATEWAY_H

#include "backend/client.h"
#include "backend/gateway_frames.h"
#include "backend/link_frames.h"
#include "backend/work.h"

typedef struct GatewayLink GatewayLink;

/* How a stand-in counts against the bounds of a gateway's link. It begins as all zero. */
typedef struct GatewayShare {
	/* The stand-in needs a login and has none, or its login is under way. */
	bool is_unauthenticated;
	/* The stand-in counts for `user`, which is "" for a client that needs no login. */
	bool counts_for_user;
	char user[USER_NAME_MAX + 1];
} GatewayShare;

/* Accepts FRAME_GATEWAY on the link that is my_client. After a failure, its text is for the gateway. */
KV_CHECK Status gateway_link_open(Slice hello, GatewayLink **out);
/*
 * Like gateway_link_open(), for FRAME_PROXY from a follower. is_proved says that the follower has proved the cluster's
 * secret. Whatever the result, my_client no longer counts as a node.
 */
KV_CHECK Status gateway_link_open_proxied(Slice origin, bool is_proved, GatewayLink **out);
/* Returns OK if this node serves gateways on the port of my_client. */
KV_CHECK Status gateway_link_check_port(void);
void gateway_link_free(GatewayLink *g);
/*
 * Appends FRAME_STATUS to the link's output. With only_news, it does so only if the map of shards, the users, or a
 * setting that gateways follow, has changed since the last such frame.
 */
KV_CHECK Status gateway_link_tell_status(GatewayLink *g, bool only_news);
/* Returns true for the kinds of frames that a gateway may send. */
bool gateway_link_takes(uint8_t kind);
/* Returns true if the request uses nothing that is reserved for nodes. */
bool gateway_link_allows(const Frame *f, const RequestFrame *q);

/*
 * Checks the frame at the front of `in`, which may be incomplete, before the link that is my_client receives more of
 * it. Until a client of the gateway has proved a login, the link has the limits of an unauthenticated connection.
 * A large frame counts for its sender's user_memory, and gets BUSY while that is exceeded.
 * Returns OK if the frame may be received, and PARKED while its login is checked. Otherwise it is to be skipped.
 */
KV_CHECK Status gateway_link_check_size(GatewayLink *g, Slice in);
/*
 * Gives the stand-in that is my_client the identity of `sender`, and counts it in *share. It has to be called again
 * after PARKED. Returns LOGIN_FAILED if the login is no longer valid, BUSY if the request should come again in a
 * moment, and TOO_MANY_CONNECTIONS if the user has too many stand-ins.
 */
KV_CHECK Status gateway_link_admit(GatewayLink *g, Slice sender, GatewayShare *share);
/* Lifts the limits of an unauthenticated connection from the link, if the stand-in that is my_client has a login. */
void gateway_link_vouch(GatewayLink *g);
/*
 * Has the link closed if its gateway does not read, and `memory` counts for a user who exceeds user_memory. A real
 * gateway always reads, and its clients do not notice the end of a link.
 */
void gateway_link_limit_memory(GatewayLink *g, const WorkQueued *memory);
/* Counts the link's own queues for user_memory. Returns CLOSED if the link has to be closed now. */
KV_CHECK Status gateway_link_check_reader(GatewayLink *g);
/* Stops counting a stand-in. */
void gateway_link_release(GatewayLink *g, GatewayShare *share);
/* Returns true if the user has so many stand-ins that an idle one has to make room for those that wait. */
bool gateway_share_is_scarce(const GatewayShare *share);

#endif
