/*
 * cmd_cluster_data.h - the commands by which a lagging follower or a backup copies a node's data.
 *
 * These commands of the binary protocol copy the raw log and the files of the LSM tree. That bypasses the permissions
 * on keys, so they share the checks here: the client has to be a member, with the cluster's secret if there is one, or
 * be allowed to make backups.
 */
#ifndef BACKEND_CMD_CLUSTER_DATA_H
#define BACKEND_CMD_CLUSTER_DATA_H

#include "kv_client.h"

/* The bytes with which a request names its sender: the cluster's id and the node's incarnation. */
#define MEMBER_ID_SIZE 24

/* ---- cmd_auth.c */
KV_CHECK Status cmd_auth(Client *c, const Request *r);
/*
 * Returns TOO_MANY_CONNECTIONS, and has the connection closed, if the client uses one of the connections that are
 * reserved for administrators without being one.
 */
KV_CHECK Status check_reserved_connection(Client *c);
/*
 * Checks that the client may be given the log and the data files. Returns FOREIGN if the cluster requires its secret,
 * and the client has not proved that it knows it.
 */
KV_CHECK Status check_proved(const Client *c);
/*
 * Checks that the client may make a backup. A logged-in user needs the permission backup, or gets DENIED. Any other
 * client needs the cluster's secret if one is required, or gets FOREIGN.
 */
KV_CHECK Status check_may_back_up(const Client *c);

/* ---- cmd_log_read.c */
/*
 * Reads the sender's cluster and node from the request. Returns FOREIGN unless it is a member of this cluster, and the
 * one that the client has proved to be. A program that makes a backup names no node (FETCH_NO_NODE). Then *node is
 * false, and check_may_back_up() applies.
 */
KV_CHECK Status check_member(Client *c, Reader *r, bool *node);
KV_CHECK Status cmd_log_read(Client *c, const Request *r);
KV_CHECK Status cmd_snapshot_open(Client *c, const Request *r);
KV_CHECK Status cmd_snapshot_read(Client *c, const Request *r);
/* ---- cmd_hold.c */
KV_CHECK Status cmd_hold(Client *c, const Request *r);

/* Releases the log and the files that were kept for this client. Call it when the connection ends. */
void cluster_data_end(void);

#endif
