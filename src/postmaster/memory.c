/*
 * memory.c - is there as much memory as the settings ask for? One sum, held against the machine before it is mapped.
 *
 * Postmaster, before it forks. The node takes the memory as it grows (pages.c). If it can't be had then, the system
 * ends one of the node's processes, or another one, without a word. So it is refused here, with the sum.
 * Before that, the settings are told the limits, so that those which are not set by name fit (common/config_memory.h).
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config_memory.h"
#include "common/elog.h"
#include "port/cgroup.h"
#include "port/proc.h"
#include "postmaster_internal.h"

/* Of the machine's memory: the rest is for the processes themselves and for the system's cache of files. */
#define SHARE_OF 8
#define SHARE 7

#define PARTS "memtable_size, memtable_count, block_cache_size, wal_buffers or metadata_size in kvd.conf"

typedef struct Limit {
	uint64_t bytes; /* UINT64_MAX: none known */
	const char *what;
} Limit;

static void
bound(Limit *l, uint64_t bytes, const char *what)
{
	if (bytes > 0 && bytes < l->bytes)
		*l = (Limit){ bytes, what };
}

/* The test hook says what the machine has; else nobody knows better than the machine. */
static Limit
machine(void)
{
	const char *test = getenv("KVD_TEST_MEMORY");
	Limit l = { UINT64_MAX, "this machine" };

	if (test != NULL) {
		bound(&l, strtoull(test, NULL, 10), "this machine");
		return l;
	}
	bound(&l, proc_memory_bytes(), "this machine");
	bound(&l, cgroup_memory_bytes(), "this control group");
	return l;
}

void
memory_find_limits(void)
{
	uint64_t total = machine().bytes, address_space = proc_address_limit();

	config_set_limits((MemoryLimits){ .total = total <= INT64_MAX ? (int64_t) total : 0,
	                                  .address_space = address_space <= INT64_MAX ? (int64_t) address_space : 0 });
}

uint64_t
memory_limit(const char **what)
{
	Limit l = machine();

	if (l.bytes != UINT64_MAX)
		l.bytes = l.bytes / SHARE_OF * SHARE;
	bound(&l, proc_address_limit(), "the limit on address space (ulimit -v)");
	*what = l.what;
	return l.bytes;
}

/* "wal_buffers 72 + memtable_count x memtable_size 192 + ... MB" */
static const char *
sum_text(uint64_t bytes, char *out, size_t size)
{
	uint64_t memtables = (uint64_t) (config.memtable_count * config.memtable_size);
	uint64_t named = (uint64_t) config_memory_parts(&config);

	snprintf(out, size, "%" PRIu64 " MB of shared memory (wal_buffers %" PRIu64 ", memtable_count x memtable_size %"
	         PRIu64 ", block_cache_size %" PRIu64 ", metadata_size %" PRIu64 ", processes and the rest %" PRIu64 ")",
	         bytes >> 20, (uint64_t) config.wal_buffers >> 20, memtables >> 20,
	         (uint64_t) config.block_cache_size >> 20, (uint64_t) config.metadata_size >> 20,
	         bytes > named ? (bytes - named + (1 << 20) - 1) >> 20 : 0);
	return out;
}

/*
 * The largest part, if it was set by `kvctl config set`: who has no server any more does not find it in kvd.conf, and
 * can't take it back by kvctl.
 */
static const char *
way_out(char *out, size_t size)
{
	const struct {
		const char *name;
		int64_t bytes;
	} parts[] = { { "memtable_size", config.memtable_count * config.memtable_size },
		{ "block_cache_size", config.block_cache_size }, { "wal_buffers", config.wal_buffers },
		{ "metadata_size", config.metadata_size } };
	size_t most = 0;
	ConfigItem item;

	for (size_t i = 1; i < sizeof parts / sizeof *parts; i++)
		if (parts[i].bytes > parts[most].bytes)
			most = i;
	config_item(config_find(parts[most].name), &item);
	if (item.source == SOURCE_MEMORY)
		config_item(config_find("memory"), &item);
	out[0] = '\0';
	if (item.source == SOURCE_AUTO_FILE)
		snprintf(out, size, ". kvd.auto.conf has %s in line %d: start with -c %s=VALUE, then kvctl config reset %s",
		         item.name, item.line, item.name, item.name);
	if (item.source == SOURCE_CLUSTER)
		snprintf(out, size, ". %s is the cluster's value: start with -c %s=VALUE, then kvctl config reset --all %s",
		         item.name, item.name, item.name);
	return out;
}

static const char *
what_to_lower(void)
{
	return config.memory > 0 ? "memory, " PARTS : PARTS;
}

/* No part is set by name, so each is as small as it can be. */
static bool
is_smallest(void)
{
	static const char *const parts[] = { "memory", "memtable_size", "memtable_count", "block_cache_size", "wal_buffers",
		"metadata_size" };
	ConfigItem item;

	for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
		config_item(config_find(parts[i]), &item);
		if (item.source != SOURCE_MEMORY && item.source != SOURCE_DEFAULT)
			return false;
	}
	return true;
}

Status
memory_check(uint64_t bytes)
{
	char sum[256], how[192];
	const char *what;
	uint64_t limit = memory_limit(&what);
	uint64_t needed_mb = ((bytes >> 20) / SHARE + 1) * SHARE_OF;

	if (bytes <= limit)
		return ST_OK;
	if (config.redis_only && is_smallest() && machine().bytes >> 20 < needed_mb)
		return status_fail(ST_BAD_SETTING, "%s has %" PRIu64 " MB of memory, and the server needs %" PRIu64 " MB: "
		                   "give the container or the machine at least that much. The server takes %s", machine().what,
		                   machine().bytes >> 20, needed_mb, sum_text(bytes, sum, sizeof sum));
	return status_fail(ST_BAD_SETTING, "the settings ask for %s, but %s gives at most %" PRIu64 " MB: lower %s%s",
	                   sum_text(bytes, sum, sizeof sum), what, limit >> 20, what_to_lower(), way_out(how, sizeof how));
}

Status
memory_failed(Status st, uint64_t bytes)
{
	char sum[256], how[192];

	return status_prefix(st, "cannot get %s: lower %s%s", sum_text(bytes, sum, sizeof sum), what_to_lower(),
	                     way_out(how, sizeof how));
}

/* Has `memory` or a limit changed this setting? */
static bool
is_fitted(const char *name)
{
	ConfigItem item;

	config_item(config_find(name), &item);
	return item.source == SOURCE_MEMORY;
}

void
memory_explain(uint64_t bytes)
{
	char sum[256];
	const char *what;
	ConfigItem memory;

	(void) memory_limit(&what);
	sum_text(bytes, sum, sizeof sum);
	config_item(config_find("memory"), &memory);
	if (config.memory > 0 && bytes > (uint64_t) config.memory)
		elog(LOG_LEVEL_WARNING, "the server takes %s, which is more than memory = %s: parts that are set by name keep "
		     "their size, and the others are as small as they can be", sum, memory.value);
	if (config.memory == 0 && !config_cache_follows_machine() &&
	    (is_fitted("block_cache_size") || is_fitted("memtable_size") || is_fitted("memtable_count")))
		elog(LOG_LEVEL_LOG, "the default sizes are too large for %s, so the server takes %s", what, sum);
	if (config.redis_only && is_fitted("max_connections"))
		elog(LOG_LEVEL_LOG, "the server takes %" PRId64 " clients (maxclients), because %s has too little memory "
		     "for more", config.max_connections, what);
	if (is_fitted("max_backends") && config.max_backends < config.max_connections)
		elog(LOG_LEVEL_LOG, "max_backends is %" PRId64 ", because %s has too little memory for more; set it by name "
		     "to change that", config.max_backends, machine().what);
}

void
memory_log(uint64_t bytes, uint64_t large)
{
	char sum[256];

	elog(LOG_LEVEL_INFO, "%s, %" PRIu64 " MB of it in large pages", sum_text(bytes, sum, sizeof sum), large >> 20);
}
