/*
 * config_memory.c - sizes of the parts of shared memory; see config_memory.h. Pure.
 *
 * An operator should need only one number, the setting `memory`, and a node has to fit into its container. So this
 * file divides that memory among the *parts*: the log's buffers, the memtables (new data), the block cache and the
 * list of tables. A size that the operator has set is *named*, and stays.
 */
#include "common/config_memory.h"

#include "common/kv_assert.h"

/*
 * The shared memory that config_memory_parts() does not count, with room for rounding up to a large page.
 * t/process/memory_setting.t checks it.
 */
#define REST_BYTES (21 * MB)
#define REST_BACKEND_BYTES INT64_C(7232)
/* A connection has a seat, and there is a row for one behind a gateway (backend/reported.h). */
#define REST_CONNECTION_BYTES INT64_C(1624)
/*
 * By default a node allows CONNECTIONS_LEAST connections, and one more for each BYTES_FOR_CONNECTION of shared memory
 * beyond the least that it needs.
 */
#define CONNECTIONS_LEAST 1024
#define BYTES_FOR_CONNECTION INT64_C(16384)

/*
 * Shared memory leaves 3/8 of a memory limit to the processes and the page cache. Of a large limit it leaves only this
 * much, or 1/8 if that is more.
 */
#define HEADROOM_BYTES (288 * MB)
/*
 * The private memory of the processes that serve no client, and that of one connection with its page tables and socket.
 */
#define WORKERS_BYTES (22 * MB)
#define CONNECTION_BYTES (MB / 4)
#define CONNECTIONS_MIN 64
/* The processes that serve no client use at least WORKERS_IDLE, and may grow by WORKERS_GROWTH at any time. */
#define WORKERS_IDLE (4 * MB)
#define WORKERS_GROWTH (12 * MB)
/* All commands together may use at least this much private memory, however low the limit is. */
#define COMMANDS_LEAST (16 * MB)
/* Commands leave 1/32 of the memory limit to the system's page cache. */
#define PAGE_CACHE_PART 32
#define COMMAND_PART 8
#define COMMAND_MIN                                                                                          \
	(48 * MB) /* The lowest default of command_memory, which is enough for the largest value. */

#define MEMTABLE_MIN (32 * MB)
#define MEMTABLE_MAX (256 * MB) /* Larger memtables would make the replay after a crash too long. */
#define MEMTABLES_MIN 2
#define CACHE_MIN (8 * MB)
/* The block cache shrinks below CACHE_MIN, down to this size, only if that keeps the node within `memory`. */
#define CACHE_SQUEEZED MB
/* If the setting `memory` is large, each memtable gets 1/32 of it, and metadata_size 1/16. */
#define MEMTABLE_PART 32
#define METADATA_PART 16
/*
 * Without `memory`, metadata_size grows to an eighth of a machine that has at least METADATA_GROWS_FROM. Only the part
 * in use takes memory.
 */
#define METADATA_MACHINE_PART 8
#define METADATA_GROWS_FROM (1536 * MB)
/* This is enough for the long lists of tables that release 0.6 wrote (src/storage/lsm/README.md). */
#define METADATA_ENOUGH (2048 * MB)
/* Without `memory`, the block cache may grow to a quarter of a machine that has at least CACHE_GROWS_FROM. */
#define CACHE_PART 4
#define CACHE_GROWS_FROM (900 * MB)
#define CACHE_MAX (MB * 1024 * 1024)
/* The value "on" of the setting huge_pages, with which all shared memory is taken at the start. */
#define HUGE_PAGES_ON 1

static int64_t
smaller(int64_t a, int64_t b)
{
	return a < b ? a : b;
}

static int64_t
larger(int64_t a, int64_t b)
{
	return a > b ? a : b;
}

static int64_t
whole_mb(int64_t bytes)
{
	return bytes / MB * MB;
}

static int64_t
memtables(const Config *c)
{
	return c->memtable_count * c->memtable_size;
}

int64_t
config_memory_parts(const Config *c)
{
	return c->wal_buffers + memtables(c) + c->block_cache_size + c->metadata_size;
}

static int64_t
rest(const Config *c)
{
	return REST_BYTES + c->max_backends * REST_BACKEND_BYTES + c->max_connections * REST_CONNECTION_BYTES;
}

uint64_t
config_memory_shared(const Config *c)
{
	return (uint64_t) (config_memory_parts(c) + rest(c));
}

uint64_t
config_memory_left(MemoryLimits limits, uint64_t shared_bytes, uint64_t workers_bytes)
{
	int64_t others = (int64_t) shared_bytes + larger((int64_t) workers_bytes, WORKERS_IDLE) + WORKERS_GROWTH;

	if (limits.total == 0)
		return UINT64_MAX;
	return (uint64_t) larger(limits.total - limits.total / PAGE_CACHE_PART - others, COMMANDS_LEAST);
}

/* Returns how many bytes of shared memory a node may use under this memory limit, or INT64_MAX if the limit is 0. */
static int64_t
budget_under(int64_t limit)
{
	return limit == 0 ? INT64_MAX : limit - larger(limit / 8, smaller(limit / 8 * 3, HEADROOM_BYTES));
}

static void
grow(Config *c, MemoryNamed named)
{
	if (!named.metadata_size)
		c->metadata_size = larger(c->metadata_size, whole_mb(c->memory / METADATA_PART));
	if (!named.memtable_size)
		c->memtable_size =
			larger(c->memtable_size, smaller(whole_mb(c->memory / MEMTABLE_PART), MEMTABLE_MAX));
}

/* Fits the memtables into `room` bytes as far as their minimums allow, first by making them smaller, and then fewer. */
static void
shrink_memtables(Config *c, MemoryNamed named, int64_t room)
{
	KV_ASSERT(c->memtable_size > 0 && c->memtable_count > 0);
	if (!named.memtable_size)
		c->memtable_size =
			smaller(c->memtable_size, larger(whole_mb(room / c->memtable_count), MEMTABLE_MIN));
	if (!named.memtable_count)
		c->memtable_count = smaller(c->memtable_count, larger(room / c->memtable_size, MEMTABLES_MIN));
}

/* Divide `room` between the memtables and the cache. If both must shrink, they keep the ratio of their defaults. */
static void
share(Config *c, MemoryNamed named, int64_t room)
{
	int64_t for_cache =
		named.block_cache_size ? c->block_cache_size : smaller(c->block_cache_size, room / 5 * 2);

	shrink_memtables(c, named, room - for_cache);
	if (named.block_cache_size)
		return;
	for_cache = whole_mb(room - memtables(c));
	if (c->memory == 0 || for_cache < CACHE_SQUEEZED)
		for_cache = larger(for_cache, CACHE_MIN);
	c->block_cache_size = c->memory > 0 ? for_cache : smaller(c->block_cache_size, for_cache);
}

/* Returns the memory size with which the block cache and the metadata grow, or 0 if they are not to grow. */
static int64_t
machine_size(const Config *c, MemoryLimits limits)
{
	if (c->huge_pages == HUGE_PAGES_ON)
		return 0;
	return limits.address_space > 0 ? smaller(limits.total, limits.address_space) : limits.total;
}

static void
enlarge_metadata(Config *c, MemoryLimits limits, int64_t budget)
{
	int64_t limit = machine_size(c, limits);
	int64_t room = budget - rest(c) - (config_memory_parts(c) - c->metadata_size);

	if (limit >= METADATA_GROWS_FROM)
		c->metadata_size =
			larger(c->metadata_size,
				   whole_mb(smaller(smaller(limit / METADATA_MACHINE_PART, METADATA_ENOUGH), room)));
}

static void
enlarge_cache(Config *c, MemoryLimits limits, int64_t budget)
{
	int64_t limit = machine_size(c, limits);
	int64_t room = budget - rest(c) - (config_memory_parts(c) - c->block_cache_size);

	if (limit >= CACHE_GROWS_FROM)
		c->block_cache_size =
			larger(c->block_cache_size, whole_mb(smaller(smaller(limit / CACHE_PART, CACHE_MAX), room)));
}

static void
limit_connections(Config *c, MemoryNamed named, int64_t budget)
{
	Config least = *c;
	int64_t left;

	least.max_connections = CONNECTIONS_LEAST;
	share(&least, named, 0);
	left = larger(budget - config_memory_parts(&least) - rest(&least), 0);
	c->max_connections =
		larger(c->max_backends, smaller(c->max_connections, CONNECTIONS_LEAST + left / BYTES_FOR_CONNECTION));
}

/*
 * Lowers max_backends to what fits into `total` bytes. Refusing a client is better than being killed for lack of
 * memory.
 */
static void
limit_backends(Config *c, int64_t total)
{
	int64_t left = total - config_memory_parts(c) - rest(c) - WORKERS_BYTES;
	int64_t most = (left + c->max_backends * REST_BACKEND_BYTES) / (CONNECTION_BYTES + REST_BACKEND_BYTES);

	c->max_backends = smaller(c->max_backends, larger(most, CONNECTIONS_MIN));
}

/*
 * Lowers command_memory and user_memory to fit `total` bytes. Refusing a command is better than being killed for lack
 * of memory.
 */
static void
limit_commands(Config *c, MemoryNamed named, int64_t total)
{
	int64_t for_command = larger(whole_mb(total / COMMAND_PART), COMMAND_MIN);

	if (!named.command_memory)
		c->command_memory = smaller(c->command_memory, for_command);
	if (!named.user_memory)
		c->user_memory = smaller(c->user_memory, larger(2 * for_command, c->command_memory));
}

/* Lowers command_memory to the address space that shared memory leaves, because a command could never get more. */
static void
limit_commands_by_address_space(Config *c, MemoryNamed named, int64_t address_space)
{
	int64_t left = whole_mb(address_space - config_memory_parts(c) - rest(c));

	if (!named.command_memory)
		c->command_memory = smaller(c->command_memory, larger(left, COMMAND_MIN));
}

static void
fit(Config *c, MemoryNamed named, MemoryLimits limits)
{
	int64_t budget = c->memory, memtable_before = c->memtable_size;

	if (budget == 0)
		budget = smaller(budget_under(limits.total), budget_under(limits.address_space));
	grow(c, named);
	if (!named.max_connections)
		limit_connections(c, named, budget);
	else if (!named.max_backends || c->max_backends > c->max_connections)
		c->max_backends = c->max_connections;
	share(c, named, budget - rest(c) - c->wal_buffers - c->metadata_size);
	if (c->memory == 0 && !named.block_cache_size)
		enlarge_cache(c, limits, budget);
	if (c->memory == 0 && !named.metadata_size)
		enlarge_metadata(c, limits, budget);
	/* The reserve must take all memtables when the disk is full (doc/troubleshooting.md). */
	if (!named.disk_reserve && c->memtable_size > memtable_before)
		c->disk_reserve += (c->memtable_count + 1) * (c->memtable_size - memtable_before);
	if (!named.max_connections && !named.max_backends && limits.total > 0)
		limit_backends(c, limits.total);
	if (limits.total > 0)
		limit_commands(c, named, limits.total);
	if (limits.address_space > 0)
		limit_commands_by_address_space(c, named, limits.address_space);
}

/*
 * Fits the settings to Redis' maxclients. With redis_only, max_connections is Redis' maxclients: an upper bound, which
 * Redis lowers to what the system allows. The node has as many backends as without it, and no more connections than
 * leave room for its processes.
 */
static void
take_maxclients(Config *c, MemoryNamed *named, MemoryLimits limits)
{
	Config without = *c;
	MemoryNamed others = *named;
	int64_t left;

	others.max_connections = false;
	without.max_connections = larger(c->max_connections, c->max_backends);
	fit(&without, others, limits);
	c->max_backends = without.max_backends;
	named->max_backends = true;
	if (limits.total == 0)
		return;
	share(&without, others, 0);
	left = limits.total - larger(limits.total / 8, WORKERS_BYTES) - config_memory_parts(&without) -
		   rest(&without);
	c->max_connections = smaller(c->max_connections,
								 without.max_connections + larger(left, 0) / 4 * 3 / REST_CONNECTION_BYTES);
}

void
config_memory_fit(Config *c, MemoryNamed named, MemoryLimits limits)
{
	if (c->redis_only && named.max_connections && !named.max_backends)
		take_maxclients(c, &named, limits);
	fit(c, named, limits);
}
