/*
 * setup_founding.h - for kvctl setup install: a cluster is founded only if every node of the folder is empty.
 *
 * After a promotion, a standby has the data while all voters are empty. So the first voter, which founds the cluster,
 * waits for the standbys, too (replication/bootstrap.h).
 *
 * The *folder* is where kvctl setup has prepared all nodes. A *standby* is a replica without a vote, and its
 * *promotion* makes it a cluster of its own after the voters are lost. Founding beside it would start a second, empty
 * cluster.
 */
#ifndef KVCTL_SETUP_FOUNDING_H
#define KVCTL_SETUP_FOUNDING_H

#include "setup_node.h"

/* Fills in->founding, before anything is changed. USAGE: --without names no node that can be left out. */
KV_CHECK Status founding_plan(SetupNode *in, const Args *a);
/* As the node's owner. */
KV_CHECK Status founding_write(SetupNode *in);
/* Does the first voter run without a cluster? It then makes this standby a member when it founds one. */
bool founding_awaits_standby(const SetupNode *in);
/* Tell the operator of a voter that waits which standbys it waits for. */
void founding_explain(const SetupNode *in, FILE *out);
/* Before --without takes effect. USAGE: another node of the folder listens for clients, so it has a cluster. */
KV_CHECK Status founding_check_no_cluster(const SetupNode *in);

#endif
