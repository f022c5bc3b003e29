/*
 * op_config.c - changes a setting of this node, or reloads the configuration files, while the server runs.
 *
 * A change has to survive a restart, and each process has its own copy of the settings. So the new value is written to
 * kvd.auto.conf, under a file lock, and then all processes read the files again.
 */
#include "backend/admin.h"

#include <stdio.h>

#include "backend/audit.h"
#include "backend/slow_log.h"
#include "common/config_cluster.h"
#include "common/config_memory.h"
#include "config_change.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "port/fs.h"
#include "port/secret.h"
#include "storage/kvstore.h"
#include "storage/shard.h"

/* Held while kvd.auto.conf is read, changed and written back; the file itself is replaced each time. */
#define CONFIG_LOCK_FILE CONFIG_AUTO_FILE ".lock"
#define CONFIG_LOCK_RETRY_US 2000
#define CONFIG_LOCK_TIMEOUT_MS 5000

/*
 * This process reloads at once, and other backends before their next request. The postmaster tells all other processes,
 * as if an operator had sent it SIGHUP.
 */
Status
op_config_reload(void)
{
	Status st;

	KV_TRY(config_load(".", true, NULL));
	slow_review_limit();
	st = secret_load();
	atomic_fetch_add(&nodestate()->reloads, 1);
	child_ask_reload();
	return st == ST_OK
			   ? ST_OK
			   : status_prefix(st, "settings reloaded, but the secret of the cluster stays as it was");
}

/* Writes a setting to kvd.auto.conf. A file lock keeps two backends from overwriting each other's change. */
static Status
write_setting(const char *name, const char *value)
{
	uint64_t deadline = clock_mono_ns() + (uint64_t) CONFIG_LOCK_TIMEOUT_MS * 1000000;
	Status st, closed;
	pid_t holder;
	int fd;

	while ((st = child_lock_file(CONFIG_LOCK_FILE, &fd, &holder)) == ST_BUSY && clock_mono_ns() < deadline)
		procslot_sleep(procslot_prepare_sleep(), CONFIG_LOCK_RETRY_US);
	KV_TRY(st);
	st = config_write_auto(".", name, value);
	/* Closing the file releases the lock. */
	closed = fs_close(fd);
	return st != ST_OK ? st : closed;
}

Status
config_check_next_start(const char *name, const char *value)
{
	const NodeState *n = nodestate();
	Config next;
	int64_t more;
	uint64_t needed;

	KV_TRY(config_preview(name, value, &next));
	KV_TRY(kvstore_check_compression(next.compression));
	more = config_memory_parts(&next) - config_memory_parts(&config);
	needed = n->memory_mapped + (uint64_t) more;
	if (more <= 0 || needed <= n->memory_limit)
		return ST_OK;
	return status_fail(ST_BAD_SETTING,
					   "%s = %s: the server would need %llu MB of shared memory but can get only %llu MB, "
					   "so it would not start again",
					   name, value, (unsigned long long) needed >> 20,
					   (unsigned long long) n->memory_limit >> 20);
}

static ConfigSource
source_of(const char *name)
{
	ConfigItem item;

	config_item(config_find(name), &item);
	return item.source;
}

Status
op_config_check_command_line(const char *name)
{
	if (source_of(name) != SOURCE_COMMAND_LINE)
		return ST_OK;
	return status_fail(
		ST_BAD_SETTING,
		"the server's command line sets %s, and wins over a stored value: remove it there, and restart",
		name);
}

/* Refuses to store a value in kvd.auto.conf that another layer would override. */
static Status
check_takes_effect(const char *name)
{
	KV_TRY(op_config_check_command_line(name));
	if (source_of(name) != SOURCE_ENV)
		return ST_OK;
	return status_fail(
		ST_BAD_SETTING,
		"the server's environment sets %s, and wins over a value of one node: remove it there, and "
		"restart%s",
		name, config_may_differ(name) || config.redis_only ? "" : ", or use kvctl config set --all");
}

/* A server without other nodes is its whole cluster, so its operator need not say --all. */
static Status
replace_cluster_value(const char *name, const char *value)
{
	if (!wal_alone() || shard_number() != 0)
		return status_fail(ST_BAD_SETTING,
						   "all nodes have the cluster's value of %s: change it with kvctl config %s --all",
						   name, value != NULL ? "set" : "reset");
	if (value != NULL)
		KV_TRY(op_config_check_command_line(name));
	KV_TRY(cluster_setting_change(name, value));
	return op_await_cluster_setting(name, value);
}

static Status
set_setting(const char *name, const char *value)
{
	Status st;

	if (config_find(name) < 0 && (value != NULL || !config_is_retired(name)))
		/* config_check() returns the error for an unknown name. */
		return config_check(name, "");
	if (config_is_guard(name))
		return status_fail(ST_BAD_SETTING,
						   "%s protects this node from clients, so they cannot change it: edit " CONFIG_FILE
						   " in its data directory, then kvctl reload",
						   name);
	if (config_cluster_has(name)) {
		KV_TRY(replace_cluster_value(name, value));
		value = NULL;
	}
	if (value != NULL) {
		KV_TRY(config_check_next_start(name, value));
		KV_TRY(check_takes_effect(name));
	}
	KV_TRY(write_setting(name, value));
	st = op_config_reload();
	if (st != ST_OK)
		return status_prefix(st, "%s is changed in " CONFIG_AUTO_FILE ", but the files cannot be loaded",
							 name);
	return ST_OK;
}

Status
config_audit_change(const char *name, const char *value, Status st)
{
	char change[64 + CONFIG_TEXT_MAX];

	snprintf(change, sizeof change, value != NULL ? "%s=%s" : "%s", name, value);
	audit(value != NULL ? "config set" : "config reset", slice_str(change), st);
	return st;
}

Status
op_config_set(const char *name, const char *value)
{
	return config_audit_change(name, value, set_setting(name, value));
}
