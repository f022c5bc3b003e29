/*
 * fence.h - after a standby was promoted, the members of its former cluster must not continue (rule C16).
 *
 * A *standby* is a replica without a vote, which an operator can promote to a new cluster. If the old cluster
 * continued, both could grant the same lock.
 *
 * Members keep trying to connect to each other. The promoted node refuses them with a *notice*, which is one sentence.
 * A member stores that notice, gives it to the members that connect to it, and does not run while that file exists: the
 * member is *fenced*.
 */
#ifndef REPLICATION_FENCE_H
#define REPLICATION_FENCE_H

#include "common/bytes.h"

/*
 * A promoted node lists its former clusters in this file. Each line has the cluster's id in hex, a blank, and the
 * notice with which that cluster's members are refused.
 */
#define FENCE_PROMOTED_FILE "kvd.promoted"
/* While this file exists, the node does not run. It contains the notice that a standby was promoted. */
#define FENCE_FILE "kvd.fenced"
/* An operator renames FENCE_FILE to this name to overrule the notice in it. */
#define FENCE_LIFTED_FILE "kvd.unfenced"
#define FENCE_NOTICE_SIZE 160

/*
 * Records in FENCE_PROMOTED_FILE that this node, called `name`, leaves the cluster `cluster_id` because it is promoted.
 */
KV_CHECK Status fence_record_promotion(const uint8_t cluster_id[16], const char *name);
/*
 * Gets the notice with which this node refuses the members of a former cluster. Returns NOT_FOUND if this node was not
 * promoted out of the cluster `cluster_id`.
 */
KV_CHECK Status fence_find_promotion(const uint8_t cluster_id[16], char notice[FENCE_NOTICE_SIZE]);

KV_CHECK Status fence_write(const char *notice);
/*
 * Reads the notice from `file`, which is FENCE_FILE or FENCE_LIFTED_FILE. The notice is "" if the file does not exist.
 */
KV_CHECK Status fence_read(const char *file, char notice[FENCE_NOTICE_SIZE]);

#endif
