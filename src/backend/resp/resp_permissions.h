/*
 * resp_permissions.h - would the client be allowed a request? Commands do not need this: their operations check each
 * key.
 *
 * It is for callers that need the verdict without the effect: ACL DRYRUN, redis.acl_check_cmd(), and a request that is
 * split among shards, which must not be refused when half of it is done.
 */
#ifndef BACKEND_RESP_PERMISSIONS_H
#define BACKEND_RESP_PERMISSIONS_H

#include "resp_commands.h"

/*
 * Returns DENIED if the client may not send this command with any arguments. The detail names the missing permission.
 */
KV_CHECK Status resp_check_command(const RespCommand *c);
/*
 * Check the command, and the keys, channels and patterns that the request names. Returns DENIED, with the missing
 * permission in the detail, if the client may not send it. REQUIRES that the arity has been checked.
 */
KV_CHECK Status resp_check_permissions(const RespRequest *r, bool in_txn);
/* resp_cmd_config.c: CONFIG GET needs the permission to monitor, unless it asks only for harmless parameters. */
KV_CHECK Status resp_check_config_get(const RespRequest *r);
/* Calls `check` for each key of the request, with the permissions that the key needs. Returns the first failure. */
typedef Status (*RespKeyCheck)(Slice key, unsigned wanted);
KV_CHECK Status resp_check_keys_with(const RespRequest *r, bool in_txn, RespKeyCheck check);
/*
 * Returns true if the request needs the permission to read in a transaction, but not alone, as SET with KEEPTTL does.
 */
bool resp_needs_more_in_txn(const RespRequest *r);

#endif
