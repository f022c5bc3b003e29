/*
 * op_admin.c - collects this node's metrics for STATS, and writes memtables to disk for CHECKPOINT.
 *
 * Each metric is a name and a number, and goes to a callback. So STATS, the page /metrics and the node's warnings all
 * use one list, each in its own format (backend/admin.h).
 */
#include <inttypes.h>
#include <stdio.h>

#include "backend/audit_file.h"
#include "backend/script_texts.h"
#include "backend/users.h"
#include "admin_internal.h"
#include "backend/watchers.h"
#include "backend/pool.h"
#include "backend/size_limits.h"
#include "common/config.h"
#include "ipc/latency.h"
#include "ipc/logclock.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/cgroup.h"
#include "port/clock.h"
#include "port/tls.h"
#include "port/proc.h"
#include "port/supervisor.h"

/* Returns when the certificate that clients see expires, in seconds since 1970, or 0 if there is none. */
static uint64_t
certificate_ends(void)
{
	/* A failure is ignored here, because the postmaster reports what is wrong with a new certificate. */
	(void) !tls_own_load();
	return (uint64_t) tls_own_ends();
}

static Status
emit_node(StatsEmit emit, void *arg)
{
	const NodeState *n = nodestate();
	uint64_t processes = cgroup_processes();

	KV_TRY(emit(arg, "audit.failing", audit_file_is_failing()));
	KV_TRY(emit(arg, "auth.mode", users_mode()));
	KV_TRY(emit(arg, "clock.ahead", logclock_error() > 0));
	KV_TRY(emit(arg, "clock.error_ms", (uint64_t) imaxabs(logclock_error())));
	KV_TRY(emit(arg, "clock.offset_ms", (uint64_t) imaxabs(logclock_offset())));
	KV_TRY(emit(arg, "node.gate_open", atomic_load(&n->gate_open)));
	KV_TRY(emit(arg, "node.port", n->port));
	KV_TRY(emit(arg, "node.restarts", n->restarts));
	KV_TRY(emit(arg, "memory.block_cache", (uint64_t) config.block_cache_size));
	KV_TRY(emit(arg, "memory.given_back", atomic_load(&n->memory_given)));
	KV_TRY(emit(arg, "memory.large", atomic_load(&n->memory_large)));
	KV_TRY(emit(arg, "memory.limit", n->memory_limit));
	KV_TRY(emit(arg, "memory.mapped", n->memory_mapped));
	KV_TRY(emit(arg, "memory.memtables", (uint64_t) (config.memtable_count * config.memtable_size)));
	KV_TRY(emit(arg, "memory.metadata", (uint64_t) config.metadata_size));
	KV_TRY(emit(arg, "memory.taken", atomic_load(&n->memory_taken)));
	KV_TRY(emit(arg, "memory.wal_buffers", (uint64_t) config.wal_buffers));
	KV_TRY(emit(arg, "node.term", atomic_load(&n->term)));
	KV_TRY(emit(arg, "node.uptime_ms", clock_wall_ms() - n->started_ms));
	KV_TRY(emit(arg, "system.files_max", (uint64_t) proc_most_fds()));
	KV_TRY(emit(arg, "system.processes_max", processes != UINT64_MAX ? processes : 0));
	KV_TRY(emit(arg, "system.service", supervisor_is_there()));
	return emit(arg, "tls.expires_s", certificate_ends());
}

static Status
emit_process(const char *kind, uint32_t pid, StatsEmit emit, void *arg)
{
	char name[48];

	snprintf(name, sizeof name, "process.%s.cpu_ms", kind);
	KV_TRY(emit(arg, name, clock_cpu_ns(pid) / 1000000));
	snprintf(name, sizeof name, "process.%s.pid", kind);
	return emit(arg, name, pid);
}

/* Emits the pid and the CPU time of each server process. Backends are only counted: counters.c has their CPU time. */
static Status
emit_processes(StatsEmit emit, void *arg)
{
	static const char *const names[] = { [PROC_REPLAY] = "replay",       [PROC_CONSENSUS] = "consensus",
										 [PROC_WALWRITER] = "walwriter", [PROC_COMPACTOR] = "compactor",
										 [PROC_FETCHER] = "fetcher",     [PROC_CHECKER] = "checker",
										 [PROC_MAPPER] = "mapper",       [PROC_MOVER] = "mover",
										 [PROC_NOTIFIER] = "notifier",   [PROC_REAPER] = "reaper" };

	KV_TRY(emit(arg, "process.backends", (uint64_t) procslot_count_duty(DUTY_SERVING)));
	KV_TRY(emit(arg, "process.backends_max", (uint64_t) config.max_backends));
	KV_TRY(emit(arg, "pool.connections_max", (uint64_t) config.max_connections));
	KV_TRY(pool_emit(emit, arg));
	KV_TRY(emit(arg, "process.waiting", (uint64_t) procslot_count_duty(DUTY_WAITING)));
	for (int i = 0; i < PROC_AUX_COUNT; i++)
		if (atomic_load(&procslot_get(i)->state) == PROC_LIVE)
			KV_TRY(emit_process(names[i], atomic_load(&procslot_get(i)->pid), emit, arg));
	return emit_process("postmaster", nodestate()->postmaster_pid, emit, arg);
}

/* Emits latency.WORD_count, and the quantiles of this kind of latency in ns. */
static Status
emit_latency(const char *word, LatencyKind kind, StatsEmit emit, void *arg)
{
	static const struct {
		const char *word;
		double q;
	} quantiles[] = { { "p50", 0.5 }, { "p90", 0.9 }, { "p99", 0.99 }, { "max", 1 } };
	char name[48];
	Histogram h;

	latency_read(kind, &h);
	snprintf(name, sizeof name, "latency.%s_count", word);
	KV_TRY(emit(arg, name, h.count));
	for (size_t i = 0; i < sizeof quantiles / sizeof *quantiles; i++) {
		snprintf(name, sizeof name, "latency.%s_ns_%s", word, quantiles[i].word);
		KV_TRY(emit(arg, name, histogram_quantile(&h, quantiles[i].q)));
	}
	return ST_OK;
}

/* Emits the latencies of commits, of syncs, and of each command that has been used. */
static Status
emit_latencies(StatsEmit emit, void *arg)
{
	KV_TRY(emit_latency("commit", LATENCY_COMMIT, emit, arg));
	KV_TRY(emit_latency("log_sync", LATENCY_LOG_SYNC, emit, arg));
	for (int i = 1; i < PROTO_COMMANDS; i++)
		if (command_count(i) > 0)
			KV_TRY(emit_latency(proto_command_name(i), (LatencyKind) (LATENCY_REQUEST + i), emit, arg));
	return ST_OK;
}

Status
op_stats(StatsEmit emit, void *arg)
{
	KV_TRY(counters_emit(emit, arg));
	KV_TRY(emit(arg, "watch.watchers", watchers_count()));
	KV_TRY(script_texts_emit(emit, arg));
	KV_TRY(kvstore_stats(emit, arg));
	KV_TRY(limit_metrics_emit(emit, arg));
	KV_TRY(emit_node(emit, arg));
	KV_TRY(emit_processes(emit, arg));
	KV_TRY(emit_latencies(emit, arg));
	KV_TRY(shard_metrics_emit(emit, arg));
	return replication_emit(emit, arg);
}

Status
op_checkpoint(bool compact, int timeout_ms, Lsn *target)
{
	*target = kvstore_applied();
	KV_TRY(kvstore_checkpoint(timeout_ms));
	return compact ? kvstore_compact(timeout_ms) : ST_OK;
}
