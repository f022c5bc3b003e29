/*
 * resp_gateway.h - which Redis commands a gateway runs itself, and the logins of its clients.
 *
 * A gateway has no data, scripts, settings or users (backend/gateway.h). So it runs only the commands about its own
 * connections, and forwards all others, even those that it does not know.
 */
#ifndef BACKEND_RESP_GATEWAY_H
#define BACKEND_RESP_GATEWAY_H

#include "resp_commands.h"

/*
 * Call this for a command that this release does not know. Returns true if this process is a gateway that forwards it,
 * because the leader may be newer. r->command is then a row that stands for any write.
 */
bool resp_gateway_takes_unknown(const RespClient *k, RespRequest *r);
/* Returns true if this process is a gateway, and the leader has to run the command. */
bool resp_gateway_forwards(const RespCommand *c);
/* Checks the client's permission for the command, unless this is a gateway that leaves that to the leader. */
KV_CHECK Status resp_check_unless_forwarded(const RespCommand *c);
/* Returns true if the client is pooled, and its process has backends to borrow, which a gateway has not. */
bool resp_can_borrow(const RespClient *k);
/* Returns true if, outside a MULTI, the gateway runs such a command itself after asking the leader. */
bool resp_gateway_amends(const RespCommand *c);
/* Returns true if this process is a gateway, and the command needs a connection to a node. */
bool resp_gateway_refuses(const RespCommand *c);
/* The RespHandler that refuses such a command. */
KV_CHECK Status resp_gateway_refuse(RespClient *k, const RespRequest *r);
/*
 * Has the leader check a login, and parks meanwhile. After a refusal, the client's error is in the output, and *good is
 * false. A client of the user "default" that needs no password stays without a login.
 */
KV_CHECK Status resp_gateway_log_in(RespClient *k, Slice user, Slice password, bool *good);
/*
 * Call this in a gateway before each attempt to run a request. If the gateway runs the request itself, but the client's
 * login may have ended or the request needs a permission, this asks the leader and parks meanwhile. Returns CLOSED if
 * the login has ended. With shards, it also waits for the map. Sets *refused if the request has got an error.
 */
KV_CHECK Status resp_gateway_prepare(RespClient *k, const RespRequest *r, bool *refused);
/*
 * Returns the outcome `st` of a question to the leader. But if the leader has closed a gateway's client for its login,
 * this returns DENIED and keeps the connection, for the requests that get NOPERM on a direct connection.
 */
KV_CHECK Status resp_gateway_deny_ended_login(RespClient *k, Status st);
/* Returns DENIED, with the text for a client of a gateway whose login has ended. */
KV_CHECK Status resp_gateway_login_has_ended(void);
/*
 * In a gateway of shards, this is a part of resp_gateway_prepare(). It selects the map of the client's login, and parks
 * the client until there is one (backend/gateway_map.h). Sets *refused if the request has got an error instead.
 */
KV_CHECK Status resp_gateway_await_map(RespClient *k, const RespRequest *r, bool *refused);
/*
 * Call this before a request is divided among shards. In a gateway, it returns DENIED if the grants that came with the
 * client's map forbid a key. Elsewhere it returns OK.
 */
KV_CHECK Status resp_gateway_check_keys(const RespRequest *r);
/* Returns true if the leader has given my_client's login a map since the last change of users that is known here. */
bool resp_gateway_knows_login(void);
/* The RespHandler of KVD MAP, which runs at a node. */
KV_CHECK Status resp_gateway_tell_map(RespClient *k, const RespRequest *r);

/* Sees to it that the connections of my_client's login are reported to the leader (backend/reported.h). */
void resp_report_my_login(void);

#endif
