/*
 * cluster_settings.c - notices changes of the cluster's settings, and copies them to kvd.cluster.conf.
 *
 * The process that applies the log only publishes the version of a change, because it must not wait for a file. The
 * replay process writes the file, whose first line names that version.
 */
#include "storage/cluster_settings.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/integer.h"
#include "common/process_local.h"
#include "common/slice_take.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/config_files.h"
#include "port/fs.h"

#define FIRST_LINE "# The server's copy of what kvctl config set --all has stored. Do not edit it. Position "

/* The version of the key that the file has. */
static PROCESS_LOCAL uint64_t saved_version;
static PROCESS_LOCAL bool knows_saved_version;

Status
cluster_settings_text(Slice value, Slice *text)
{
	*text = value;
	if (value.len == 0)
		return ST_OK;
	if (!slice_has_prefix(value, slice_str(CLUSTER_SETTINGS_NONE)))
		return status_fail(ST_FOREIGN, "the cluster's settings have a format of a later release");
	*text = slice_after(value, sizeof CLUSTER_SETTINGS_NONE - 1);
	return ST_OK;
}

static void
publish(const Entry *e)
{
	atomic_store(&kvs->has_settings, e->value.len > 0);
	atomic_store(&kvs->settings_version, e->version);
}

void
cluster_settings_apply(const Entry *e)
{
	if (!slice_eq(e->key, cluster_settings_key()))
		return;
	publish(e);
	procslot_wake(PROC_REPLAY);
}

Status
cluster_settings_open(void)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, cluster_settings_key(), &e);
	if (st == ST_OK)
		publish(&e);
	kvstore_end_read();
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* A file without the first line counts as outdated. */
static Status
read_saved_version(void)
{
	char *bytes;
	size_t len;
	Slice rest, line;
	Status st = fs_read_file(CONFIG_CLUSTER_FILE, CONFIG_FILE_MAX, &bytes, &len);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	rest = slice_of(bytes, len);
	line = slice_take_until(&rest, '\n');
	if (!slice_has_prefix(line, slice_str(FIRST_LINE)) ||
		!integer_parse_u64(slice_after(line, sizeof FIRST_LINE - 1), &saved_version))
		saved_version = 1;
	free(bytes);
	return ST_OK;
}

/* Appends the contents of the file for the value that is stored now. *version is 0 if there is none. */
static Status
make_file(Buf *out, uint64_t *version)
{
	Snapshot s;
	Entry e;
	Slice text;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, cluster_settings_key(), &e);
	if (st == ST_NOT_FOUND) {
		e = (Entry){ 0 };
		st = ST_OK;
	}
	if (st == ST_OK)
		st = cluster_settings_text(e.value, &text);
	if (st == ST_OK) {
		*version = e.version;
		st = buf_printf(out, FIRST_LINE "%" PRIu64 "\n", e.version);
	}
	if (st == ST_OK)
		st = buf_append_slice(out, text);
	kvstore_end_read();
	return st;
}

Status
cluster_settings_save(bool *changed)
{
	uint64_t version = atomic_load(&kvs->settings_version);
	Buf file = { 0 };
	Status st;

	*changed = false;
	if (!knows_saved_version)
		KV_TRY(read_saved_version());
	knows_saved_version = true;
	/* After a start or a repair, the file may be ahead of what the node has applied again. It must not go back. */
	if (version == saved_version || saved_version >= kvstore_applied())
		return ST_OK;
	if (version >= kvstore_applied())
		return ST_BUSY;
	st = make_file(&file, &version);
	if (st == ST_OK)
		st = fs_replace_file(CONFIG_CLUSTER_FILE, file.data, file.len);
	buf_free(&file);
	KV_TRY(st);
	saved_version = version;
	*changed = true;
	return ST_OK;
}
