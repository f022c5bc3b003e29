/*
 * config_disk.h - the defaults that follow from small_defaults, and from the size of the data directory's volume. Pure.
 *
 * kvd uses disk space for its log, for old versions of keys (*history*), and as a reserve. The usual defaults suit a
 * volume of 1.25 GB or more, and would leave a smaller one no room for data. There they shrink with its size: 256 MB
 * get an eighth of the log and of disk_reserve.
 *
 * The setting small_defaults, which kvd-redis-server turns on for a new data directory, lowers some defaults on any
 * volume. Only with it is the limit of history lowered. A setting that the operator has set (is *named*) keeps its
 * value. The one exception is a disk_reserve that is too small to free a full disk.
 */
#ifndef COMMON_CONFIG_DISK_H
#define COMMON_CONFIG_DISK_H

#include "common/config.h"

/* Each field is true if the operator has set that setting explicitly, so that it must keep its value. */
typedef struct DiskNamed {
	bool wal_segment_size, wal_keep, wal_keep_max, history_max_size, memtable_size, memtable_flush_size,
		table_size, disk_reserve, spare_backends;
} DiskNamed;

/*
 * Lowers the defaults of the log, the history and the spare backends if c->small_defaults is on. Settings in `named`
 * keep their values.
 */
void config_disk_make_small(Config *c, DiskNamed named);
/* Lowers the defaults to fit a volume of `volume` bytes. It changes nothing if `volume` is 0, which means unknown. */
void config_disk_fit(Config *c, DiskNamed named, int64_t volume);
/*
 * Raises disk_reserve to the least with which deleting frees a full disk, unless it is 0, which turns the reserve off.
 * `volume` is as above.
 */
void config_disk_raise_reserve(Config *c, int64_t volume);
/* Returns the free disk space, in bytes, that a new data directory needs to accept writes. */
int64_t config_disk_needed(const Config *c);
/* Returns how many bytes of new data one flush of a memtable usually writes, under the current settings. */
uint64_t config_flush_bytes(void);

/* ---- config.c */
/*
 * Makes later calls of config_apply() fit the settings to a volume of this size. Child processes inherit the size, so a
 * reload computes the same values.
 */
void config_set_volume(int64_t bytes);

#endif
