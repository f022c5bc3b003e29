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

/* The limits on a node's memory, in bytes. A field is 0 if no limit is known. */
typedef struct MemoryLimits {
	/* The limit for all processes together, from the machine or the control group. */
	int64_t total;
	/* The limit on the address space of each process. */
	int64_t address_space;
} MemoryLimits;

/* Each field is true if the operator has set that setting explicitly. */
typedef struct MemoryNamed {
	bool memtable_size, memtable_count, block_cache_size, metadata_size, max_connections, max_backends,
		disk_reserve, command_memory, user_memory;
} MemoryNamed;

/*
 * Derives the sizes of shared memory and the limits of connections and commands from c->memory and `limits`. REQUIRES
 * that the settings that are not in `named` have their defaults in *c.
 */
void config_memory_fit(Config *c, MemoryNamed named, MemoryLimits limits);
/* Returns the bytes of wal_buffers, all memtables, block_cache_size and metadata_size together. */
int64_t config_memory_parts(const Config *c);
/*
 * Returns the size of all shared memory, in bytes, that a node with these settings has once it has touched all of it.
 */
uint64_t config_memory_shared(const Config *c);
/*
 * Returns the bytes of private memory that all commands together may use, after the shared memory and the memory of the
 * worker processes. Returns UINT64_MAX if limits.total is unknown.
 */
uint64_t config_memory_left(MemoryLimits limits, uint64_t shared_bytes, uint64_t workers_bytes);

/* ---- config.c */
/* Returns config_memory_left() for the limits that config_set_limits() has set. */
uint64_t config_memory_for_commands(uint64_t shared_bytes, uint64_t workers_bytes);
/*
 * Makes later calls of config_apply() fit the settings into these limits. Child processes inherit the limits, so a
 * reload computes the same values.
 */
void config_set_limits(MemoryLimits limits);
/* Is block_cache_size larger than its default only because the machine has room for it? */
bool config_cache_follows_machine(void);
/* Returns the setting eviction_memory in bytes, or the automatic value if the setting is 0. */
size_t config_eviction_memory(void);
/*
 * Computes in *out what the settings would be if `name` were set to `value`, including the sizes that follow from it.
 */
KV_CHECK Status config_preview(const char *name, const char *value, Config *out);

#endif
