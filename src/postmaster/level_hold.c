/*
 * level_hold.c - the file kvd.hold, which keeps the feature level from rising by itself. kvd, before it forks.
 *
 * The *feature level* says which formats the cluster may write. It rises after all members are upgraded, and then the
 * older release cannot be used again. The setting feature_level = hold keeps that way back open. A hold must not end
 * just because one start lacks the option, so it is remembered in this file. An operator or a package can also create
 * the file before an upgrade, because older releases ignore it.
 *
 * A start removes the file if the level cannot rise, or if feature_level is explicitly set to something else.
 */
#include <stdlib.h>

#include "common/config.h"
#include "port/config_files.h"
#include "port/fs.h"
#include "postmaster_internal.h"
#include "storage/level.h"

#define HOLD_FILE "kvd.hold"

Status
level_hold_apply(const Control *control)
{
	bool can_rise = control->format < LEVEL_NEWEST && !control_blank(control), exists;
	ConfigItem item;

	config_item(config_find("feature_level"), &item);
	KV_TRY(fs_exists(HOLD_FILE, &exists));
	if (can_rise && config.feature_level == FEATURE_LEVEL_HOLD)
		return exists ? ST_OK : fs_replace_file(HOLD_FILE, "", 0);
	if (!exists)
		return ST_OK;
	if (!can_rise || item.source != SOURCE_DEFAULT)
		return fs_unlink(HOLD_FILE);
	if (setenv("KVD_FEATURE_LEVEL", "hold", 1) != 0)
		return status_fail_errno(ST_OUT_OF_MEMORY, "cannot hold the feature level, as " HOLD_FILE " demands");
	return config_load(".", true, NULL);
}
