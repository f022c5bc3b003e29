/*
 * op_cluster_setting.c - changes the cluster's value of a setting. Runs in a backend.
 *
 * All such values are in one replicated system key (storage/cluster_settings.h). Two administrators may change it at
 * once, so it is written only if it still has the version that was read (a Change, user_store.h).
 */
#include "backend/ops.h"
#include "backend/shards.h"
#include "common/config_cluster.h"
#include "config_change.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/config_files.h"
#include "replication/mapper.h"
#include "storage/cluster_settings.h"
#include "storage/level.h"
#include "user_store.h"

#define WRITE_MS 5000
/* How long a node waits for its own copy of a change. Another change may have replaced it, so that is no error. */
#define FOLLOW_MS 2000
#define FOLLOW_NAP_US 2000

bool
op_cluster_has_settings(void)
{
	/* The next start of kvd-redis-server goes by redis.conf again. */
	return !config.redis_only && kvstore_level_of_all_shards() >= LEVEL_CLUSTER_SETTINGS;
}

/* Sets *has if these values of the cluster have the change already. `scratch` is overwritten. */
static Status
look_for_change(Slice values, const char *name, const char *value, Buf *scratch, bool *has)
{
	char wanted[CONFIG_TEXT_MAX] = "", present[CONFIG_TEXT_MAX] = "";
	bool is_wanted, is_present;

	buf_clear(scratch);
	KV_TRY(config_cluster_change(slice_str(""), name, value, scratch));
	KV_TRY(config_text_find(slice_buf(scratch), name, wanted, &is_wanted));
	KV_TRY(config_text_find(values, name, present, &is_present));
	*has = is_wanted == is_present && strcmp(wanted, present) == 0;
	return ST_OK;
}

/* REQUIRES confirm_lead(), because a deposed leader's stored value must not make it skip the write. */
static Status
try_change(const char *name, const char *value, Stored *stored, Buf *next)
{
	bool is_unchanged;
	Slice text;
	Change ch;

	KV_TRY(stored_read(cluster_settings_key(), stored));
	KV_TRY(cluster_settings_text(slice_buf(&stored->value), &text));
	/* Many copies of a program set the same value when they start. */
	KV_TRY(look_for_change(text, name, value, next, &is_unchanged));
	if (is_unchanged)
		return ST_OK;
	KV_TRY(buf_set(next, slice_str(CLUSTER_SETTINGS_NONE)));
	KV_TRY(config_cluster_change(text, name, value, next));
	KV_TRY(change_begin(&ch, my_client, WRITE_MS));
	KV_TRY(change_add(&ch, OP_PUT, cluster_settings_key(), slice_buf(next), stored->version));
	/* This write is allowed on a full disk, because a setting may be the way out. */
	my_client->run.next.deletes_only = true;
	return change_end(&ch);
}

static Status
confirm_lead(void)
{
	Status st =
		op_begin_read(my_client, &(ReadOptions){ .freshness = READ_LINEARIZABLE, .timeout_ms = WRITE_MS });

	op_end_read(my_client);
	return st == ST_TIMEOUT || st == ST_BUSY ? replstate_not_leader() : st;
}

Status
cluster_setting_change(const char *name, const char *value)
{
	Stored stored = { 0 };
	Buf next = { 0 };
	Status st = ST_CONDITION_FAILED;

	if (value != NULL || !config_is_retired(name))
		KV_TRY(config_check_shared(name));
	if (value != NULL)
		KV_TRY(config_check_next_start(name, value));
	if (!replstate_may_lead())
		return replstate_not_leader();
	KV_TRY(shards_check_directory());
	KV_TRY(kvstore_wait_gate(wal_generation(), WRITE_MS));
	if (!op_cluster_has_settings())
		return status_fail(ST_BUSY,
						   "this shard does not know yet that all are at feature level %d: try again",
						   LEVEL_CLUSTER_SETTINGS);
	KV_TRY(confirm_lead());
	KV_TRY(shards_take_shared_change(WRITE_MS));
	for (int i = 0; i < CHANGE_TRIES && st == ST_CONDITION_FAILED; i++)
		st = try_change(name, value, &stored, &next);
	stored_free(&stored);
	buf_free(&next);
	if (st == ST_CONDITION_FAILED)
		return status_fail(ST_BUSY, "others change the cluster's settings, too: try again");
	if (st == ST_OK && !shards_apart())
		map_await_settings();
	return st;
}

Status
op_cluster_setting(const char *name, const char *value)
{
	return config_audit_change(name, value, cluster_setting_change(name, value));
}

Status
op_await_cluster_setting(const char *name, const char *value)
{
	uint64_t until_ns = clock_mono_ns() + FOLLOW_MS * MS_NS;
	Buf changed = { 0 };
	bool was_in_force = false, follows = false;
	Status st = look_for_change(config_cluster_values(), name, value, &changed, &was_in_force);

	while (st == ST_OK && !was_in_force && (st = config_load(".", true, NULL)) == ST_OK &&
		   (st = look_for_change(config_cluster_values(), name, value, &changed, &follows)) == ST_OK &&
		   !follows && clock_mono_ns() < until_ns)
		procslot_sleep(procslot_prepare_sleep(), FOLLOW_NAP_US);
	buf_free(&changed);
	if (st != ST_OK)
		return status_prefix(st, "the cluster has stored %s, but this node cannot load its files", name);
	/* A reload renews the links between nodes, and takes any edit of kvd.conf, so it needs a reason. */
	return was_in_force ? ST_OK : op_config_reload();
}
