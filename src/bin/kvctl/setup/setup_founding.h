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

/*
 * Fills in->founding with the standbys to wait for and the voters to do without. It changes no file. Returns USAGE if
 * --without names a node that cannot be left out.
 */
KV_CHECK Status founding_plan(SetupNode *in, const Args *a);
/* Writes in->founding to CONFIG_FOUNDING_FILE in the data directory. Call it as the node's owner. */
KV_CHECK Status founding_write(SetupNode *in);
/* Returns true if the first voter runs, but has no cluster yet. It makes this standby a member when it founds one. */
bool founding_awaits_standby(const SetupNode *in);
/* Tells the operator of a voter that has no cluster yet which standbys it waits for. */
void founding_explain(const SetupNode *in, FILE *out);
/*
 * Returns USAGE if another node of the bundle listens for clients, and so has a cluster. Call it before --without takes
 * effect.
 */
KV_CHECK Status founding_check_no_cluster(const SetupNode *in);

#endif
