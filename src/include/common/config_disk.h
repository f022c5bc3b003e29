/*
 * config_disk.h - the defaults that follow from small_defaults, and from the size of the data directory's volume. Pure.
 *
 * kvd uses disk space for its log, for old versions of keys (*history*), and as a reserve. The usual defaults suit a
 * volume of 1.25 GB or more, and would leave a smaller one no room for data. There they shrink with its size: 256 MB
 * get an eighth of the log and of disk_reserve.
 *
 * The setting small_defaults, which kvd-redis-server turns on for a new data directory, lowers some defaults on any
 * volume. Only with it is the limit of history lowered. A setting that the operator has set (is *named*) keeps its
 * value.
 */
#ifndef COMMON_CONFIG_DISK_H
#define COMMON_CONFIG_DISK_H

#include "common/config.h"

/* Which settings are set by name. */
typedef struct DiskNamed {
	bool wal_segment_size, wal_keep, wal_keep_max, history_max_size, memtable_size, memtable_flush_size,
		table_size, disk_reserve, spare_backends;
} DiskNamed;

/* Lowers the defaults of a server that has small_defaults. */
void config_disk_make_small(Config *c, DiskNamed named);
/* Lowers the defaults for a volume of so many bytes; 0: its size is not known. */
void config_disk_fit(Config *c, DiskNamed named, int64_t volume);
/* The free space with which a new data directory can take writes. */
int64_t config_disk_needed(const Config *c);
/* The usual amount of new data in one flush. */
uint64_t config_flush_bytes(void);

/* ---- config.c */
/* Later calls of config_apply() fit the settings to this volume. Children inherit it, so a reload agrees. */
void config_set_volume(int64_t bytes);

#endif
