/*
 * volume.c - the size of the data directory's file system, which some defaults follow (common/config_disk.h).
 *
 * On a small volume, the usual sizes of the log and of the reserve would leave no room for data. So the volume is
 * measured before the settings are read. The log says which defaults have shrunk, and a new store that could take no
 * write is refused.
 *
 * kvd, in the data directory, before it becomes the postmaster.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/config_disk.h"
#include "common/elog.h"
#include "port/fs.h"
#include "postmaster_internal.h"

static uint64_t volume_bytes;

Status
volume_measure(void)
{
	KV_TRY(fs_volume_size(".", &volume_bytes));
	config_set_volume(volume_bytes <= INT64_MAX ? (int64_t) volume_bytes : 0);
	return ST_OK;
}

Status
volume_check_new(void)
{
	int64_t needed = config_disk_needed(&config);
	uint64_t left;

	KV_TRY(fs_free_space(".", &left));
	if (left >= (uint64_t) needed)
		return ST_OK;
	return status_fail(
		ST_NO_SPACE,
		"the data directory's file system has %" PRIu64 " MB free, but a new store needs %" PRId64
		" MB before it can take a write, of which %" PRId64 " MB stay free (disk_reserve): free some "
		"space, or use a larger volume",
		left >> 20, (needed + MB - 1) / MB, config.disk_reserve / MB);
}

static bool
any_setting_is_from(ConfigSource source)
{
	for (int i = 0; i < config_count(); i++) {
		ConfigItem item;

		config_item(i, &item);
		if (item.source == source)
			return true;
	}
	return false;
}

static void
name_smaller_defaults(void)
{
	char list[512] = "";

	for (int i = 0; i < config_count(); i++) {
		size_t len = strlen(list);
		ConfigItem item;

		config_item(i, &item);
		if (item.source == SOURCE_VOLUME)
			(void) snprintf(list + len, sizeof list - len, "%s%.40s is %.20s", len > 0 ? ", " : "", item.name,
							item.value);
	}
	if (list[0] != '\0')
		elog(LOG_LEVEL_LOG,
			 "the data directory's file system has only %" PRIu64 " MB, so some defaults are smaller: %s",
			 volume_bytes >> 20, list);
}

void
volume_explain(void)
{
	ConfigItem history;

	config_item(config_find("history_max_size"), &history);
	name_smaller_defaults();
	if (any_setting_is_from(SOURCE_RAISED))
		elog(LOG_LEVEL_LOG,
			 "disk_reserve is raised to %" PRId64
			 "MB, because deleting keys could not free a full disk with less; "
			 "set at least that to silence this message",
			 config.disk_reserve / MB);
	if (history.source == SOURCE_SMALL)
		elog(LOG_LEVEL_LOG,
			 "history, and so undo, reaches back at most %s of log; for more, set history_max_size with "
			 "kvctl config set",
			 history.value);
}
