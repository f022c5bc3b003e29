/*
 * cluster_settings.h - the cluster's values of settings (common/config_cluster.h), as they are stored in the log.
 *
 * They are the value of one system key: a byte with the format, which is 1, and their text. The shard that coordinates
 * the others changes the key, and they copy it. It gets its first value only once all shards are at
 * LEVEL_CLUSTER_SETTINGS, so it also records that fact. An empty value counts as none.
 *
 * A server needs its settings before it can open its store. So each node keeps a copy in the file kvd.cluster.conf.
 */
#ifndef STORAGE_CLUSTER_SETTINGS_H
#define STORAGE_CLUSTER_SETTINGS_H

#include "storage/entry.h"

#define CLUSTER_SETTINGS_KEY "\0global"
/* The key's value while the cluster has no value for any setting. Each other one begins with it. */
#define CLUSTER_SETTINGS_NONE "\1"

static inline Slice
cluster_settings_key(void)
{
	return slice_of(CLUSTER_SETTINGS_KEY, sizeof CLUSTER_SETTINGS_KEY - 1);
}

/* Finds the text in the key's value. Returns FOREIGN for a format of a later release. */
KV_CHECK Status cluster_settings_text(Slice value, Slice *text);

/*
 * Brings kvd.cluster.conf up to date with what this node has applied. *changed says whether it has written the file.
 * Returns BUSY while a change is being applied. The replay process calls this, which each change wakes.
 */
KV_CHECK Status cluster_settings_save(bool *changed);

#endif
