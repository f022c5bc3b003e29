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

/* For each former cluster a line: its id in hex, a blank, and the notice. */
#define FENCE_PROMOTED_FILE "kvd.promoted"
#define FENCE_FILE "kvd.fenced"          /* the notice */
#define FENCE_LIFTED_FILE "kvd.unfenced" /* a notice that the operator has overruled */
#define FENCE_NOTICE_SIZE 160

/* This node, which has that name, leaves its cluster by a promotion. */
KV_CHECK Status fence_note_promotion(const uint8_t cluster_id[16], const char *name);
/* The notice for the members of a cluster that this node has left in that way. NOT_FOUND. */
KV_CHECK Status fence_find_promotion(const uint8_t cluster_id[16], char notice[FENCE_NOTICE_SIZE]);

KV_CHECK Status fence_write(const char *notice);
/* file: FENCE_FILE or FENCE_LIFTED_FILE. The notice is "" if there is no such file. */
KV_CHECK Status fence_read(const char *file, char notice[FENCE_NOTICE_SIZE]);

#endif
