/*
 * resp_subscribe.h - a client's subscriptions. The only channels are those of Sentinel (resp_events.h).
 */
#ifndef BACKEND_RESP_SUBSCRIBE_H
#define BACKEND_RESP_SUBSCRIBE_H

#include "resp_client.h"

/* RESP2 cannot tell messages from answers, so a subscriber may send only a few commands. */
static inline bool
resp_only_listens(const RespClient *k)
{
	return k->client.subscribed && k->version == 2;
}
/* Is this one of these commands? The error for any other. */
bool resp_listener_may(const RespRequest *r);
KV_CHECK Status resp_refuse_listener(RespClient *k, const RespRequest *r);
/* Protocol.put_due() */
KV_CHECK Status resp_put_messages(Client *c);
/* End all subscriptions, without an answer. */
void resp_unsubscribe_all(RespClient *k);

#endif
