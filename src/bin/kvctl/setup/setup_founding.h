/*
 * setup_founding.h - for kvctl setup install: keeps reinstalled nodes from founding a second, empty cluster.
 *
 * The first voting node bootstraps (*founds*) a cluster once the other nodes have answered that they have no data
 * (replication/bootstrap.h). A *standby* is a replica without a vote. After the voters are lost, it may have been
 * promoted to a cluster of its own, and so have the data while all voters are empty. So the founder waits for the
 * standbys, too. --without exempts a node that is gone for good.
 *
 * The *folder* is where kvctl setup has prepared the configuration of all nodes.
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
