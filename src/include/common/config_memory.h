/*
 * config_memory.h - the values that the setting `memory` and the machine's limits give to other settings. Pure.
 *
 * An operator gives one total, and kvd derives the sizes of the *parts* of shared memory, such as memtables and the
 * block cache, so that the node fits into its machine or container.
 *
 * A setting that is set by name keeps its value. The others begin at their defaults and share what is left.
 *
 * Two parts are never made smaller than their defaults, because other nodes and earlier runs rely on them. A follower's
 * wal_buffers must hold all that its leader has not committed, so it does not grow either. Its metadata_size must hold
 * the range deletions that the leader has accepted, and the list of tables that is on disk.
 */
#ifndef COMMON_CONFIG_MEMORY_H
#define COMMON_CONFIG_MEMORY_H

#include "common/config.h"

/* In bytes; 0: no limit is known. */
typedef struct MemoryLimits {
	int64_t total;         /* of all processes together: the machine or the control group */
	int64_t address_space; /* of each process */
} MemoryLimits;

/* Which settings are set by name. */
typedef struct MemoryNamed {
	bool memtable_size, memtable_count, block_cache_size, metadata_size, max_connections, max_backends,
		disk_reserve, command_memory, user_memory;
} MemoryNamed;

/* REQUIRES: the settings that are not set by name have their defaults in *c. */
void config_memory_fit(Config *c, MemoryNamed named, MemoryLimits limits);
/* The sum of wal_buffers, the memtables, block_cache_size and metadata_size. */
int64_t config_memory_parts(const Config *c);
/* All shared memory, once the node has taken it. */
uint64_t config_memory_shared(const Config *c);
/* The private memory that all commands together may have beside the shared memory and that of the workers. */
uint64_t config_memory_left(MemoryLimits limits, uint64_t shared_bytes, uint64_t workers_bytes);

/* ---- config.c */
/* config_memory_left() under the limits of this node. */
uint64_t config_memory_for_commands(uint64_t shared_bytes, uint64_t workers_bytes);
/* Later calls of config_apply() fit the settings into these limits. Children inherit them, so a reload agrees. */
void config_set_limits(MemoryLimits limits);
/* Is block_cache_size larger than its default only because the machine has room for it? */
bool config_cache_follows_machine(void);
/* The setting eviction_memory, or what its 0 stands for. */
size_t config_eviction_memory(void);
/* The settings in force with name = value, and with the sizes that follow from it. */
KV_CHECK Status config_preview(const char *name, const char *value, Config *out);

#endif
