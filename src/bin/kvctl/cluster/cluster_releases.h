/*
 * cluster_releases.h - which release each node of a cluster runs, and how far an upgrade is.
 *
 * Nodes are upgraded one at a time. The cluster's *feature level* says which features it may use, and cannot rise
 * while a node is too old or holds it by a setting. kvctl uses these functions to say why a feature is missing, and
 * what to upgrade.
 */
#ifndef CLUSTER_RELEASES_H
#define CLUSTER_RELEASES_H

#include <stdio.h>

#include "kvctl.h"

#define RELEASE_NODES_MAX 16 /* of a cluster */
#define RELEASE_NAME_MAX 63  /* bytes of a node's name */

typedef struct Release {
	char name[RELEASE_NAME_MAX + 1];
	char version[64]; /* "": not known */
	uint64_t level;   /* the newest feature level that the node knows; 0: not known */
	bool holds;       /* its setting feature_level is hold */
} Release;

typedef struct Releases {
	uint64_t level; /* the cluster's; 0: not known */
	int n;
	Release node[RELEASE_NODES_MAX];
} Releases;

/*
 * From the answer to KV_CLUSTER_STATUS. An older server does not know the versions of the others. Then each node is
 * asked, by a connection like `client`.
 */
void releases_read(Releases *out, kv_client *client, const char *status);
/* Never NULL: nothing is known of a node that is not listed. */
const Release *releases_find(const Releases *all, const char *name);
/* For people: the feature level, and what keeps it from rising. */
void releases_show_level(FILE *f, const Releases *all);

#define LEVEL_OF_TYPES 3 /* the feature level of collections, leases and history */
#define LEVEL_OF_FIELD_TTLS 4
#define LEVEL_OF_STREAM_POLICIES 6 /* from here on each node has XDELEX, XACKDEL, DELREF and ACKED */

/*
 * "upgrade the other shard, b", if there are shards and one lacks the feature level. only: NULL, or the name of
 * the one shard to look at. It asks each shard, and changes the text of the last failure.
 */
bool releases_shard_advice(kv_client *client, const char *only, uint64_t level, char *out, size_t size);
/* Is the cluster, or one of its shards, below this feature level? False if the user may not ask. */
bool releases_lack_level(kv_client *client, uint64_t level);

#endif
