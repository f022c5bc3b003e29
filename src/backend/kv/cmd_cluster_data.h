/*
 * cmd_cluster_data.h - the commands by which a lagging follower or a backup copies a node's data.
 *
 * These commands of the binary protocol copy the raw log and the files of the LSM tree. That bypasses the permissions
 * on keys, so they share the checks here: the client has to be a member, with the cluster's secret if there is one, or
 * be allowed to make backups. A *place* is one of the node's limited connections.
 */
#ifndef BACKEND_CMD_CLUSTER_DATA_H
#define BACKEND_CMD_CLUSTER_DATA_H

#include "kv_client.h"

#define MEMBER_ID_SIZE 24 /* cluster id, incarnation */

/* ---- cmd_auth.c */
KV_CHECK Status cmd_auth(Client *c, const Request *r);
/* The last places are for administrators. TOO_MANY_CONNECTIONS: this client is none, and has one. */
KV_CHECK Status check_place(Client *c);
/* May log and tables be given to this client? FOREIGN: a secret is asked for, and it has not proved to know it. */
KV_CHECK Status check_proved(const Client *c);
/* The same for a backup, which a user with that right may make without the secret. FOREIGN, DENIED. */
KV_CHECK Status check_may_back_up(const Client *c);

/* ---- cmd_log_read.c */
/*
 * Is it a member of this cluster who asks, the one that the client has proved to be? FOREIGN. *node false: it is a
 * program that makes a backup (FETCH_NO_NODE), for which check_may_back_up() holds.
 */
KV_CHECK Status check_member(Client *c, Reader *r, bool *node);
KV_CHECK Status cmd_log_read(Client *c, const Request *r);
KV_CHECK Status cmd_snapshot_open(Client *c, const Request *r);
KV_CHECK Status cmd_snapshot_read(Client *c, const Request *r);
/* ---- cmd_hold.c */
KV_CHECK Status cmd_hold(Client *c, const Request *r);

/* End of the connection: let go of log and files. */
void cluster_data_end(void);

#endif
