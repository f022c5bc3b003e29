/*
 * config_disk.c - smaller defaults for small servers and small volumes; see config_disk.h. Pure.
 *
 * The usual sizes of the log and of the reserve of free space would fill a small volume before any data is stored. So
 * this file scales them down with the volume. The setting small_defaults, which kvd-redis-server uses, makes a server
 * smaller on any volume: less log, fewer old versions of keys (*history*), and fewer idle processes. A setting that
 * the operator has set (is *named*) keeps its value.
 */
#include "common/config_disk.h"

#define SMALL_SPARE_BACKENDS 2
#define SMALL_SEGMENT (2 * MB)
#define SMALL_HISTORY (16 * MB)

#define ORDINARY_VOLUME (1280 * MB)
/*
 * On a volume below ORDINARY_VOLUME, each default is scaled by the volume's size divided by this size. That leaves
 * about half of the volume for data.
 */
#define WHOLE_VOLUME (2048 * MB)
/*
 * The defaults on a volume of ordinary size. The setting `memory` may have raised the last two, which a small volume
 * has no room for.
 */
#define ORDINARY_SEGMENT (16 * MB)
#define ORDINARY_KEEP (64 * MB)
#define ORDINARY_KEEP_MAX (1024 * MB)
#define ORDINARY_HISTORY (256 * MB)
#define ORDINARY_TABLE (64 * MB)
#define ORDINARY_FLUSH (64 * MB)
#define ORDINARY_RESERVE (384 * MB)

#define FLUSH_LEAST (2 * MB)
/* The lowest disk_reserve. The largest record has to fit into it twice, in the log and in a table. */
#define RESERVE_LEAST (36 * MB)
/* The part of the least reserve that is for the log of deletions, their tables, and writes between two checks. */
#define DELETIONS_ROOM (8 * MB)
/* A file's data was in the log when the file was written, and the reserve was free. So it has at most this part. */
#define LARGEST_FILE_PART 3

static void
lower(int64_t *setting, bool is_named, int64_t most)
{
	if (!is_named && *setting > most)
		*setting = most;
}

void
config_disk_make_small(Config *c, DiskNamed named)
{
	if (!c->small_defaults)
		return;
	lower(&c->spare_backends, named.spare_backends, SMALL_SPARE_BACKENDS);
	lower(&c->wal_segment_size, named.wal_segment_size, SMALL_SEGMENT);
	lower(&c->wal_keep, named.wal_keep, 0);
	lower(&c->history_max_size, named.history_max_size, SMALL_HISTORY);
}

/*
 * Returns the default `ordinary` scaled to the volume, in bytes rounded down to whole megabytes, but at least `least`.
 */
static int64_t
scaled(int64_t ordinary, int64_t volume, int64_t least)
{
	int64_t bytes = ordinary / MB * volume / WHOLE_VOLUME * MB;

	return bytes > least ? bytes : least;
}

static int64_t
power_of_two_within(int64_t bytes)
{
	int64_t power = 1;

	while (power <= bytes / 2)
		power *= 2;
	return power;
}

void
config_disk_fit(Config *c, DiskNamed named, int64_t volume)
{
	if (volume == 0 || volume >= ORDINARY_VOLUME)
		return;
	lower(&c->wal_segment_size, named.wal_segment_size,
		  power_of_two_within(scaled(ORDINARY_SEGMENT, volume, MB)));
	lower(&c->wal_keep, named.wal_keep, scaled(ORDINARY_KEEP, volume, 0));
	lower(&c->wal_keep_max, named.wal_keep_max, scaled(ORDINARY_KEEP_MAX, volume, MB));
	if (c->small_defaults) /* Other servers keep their history for as long as there is space (storage/space.h). */
		lower(&c->history_max_size, named.history_max_size, scaled(ORDINARY_HISTORY, volume, MB));
	lower(&c->table_size, named.table_size, scaled(ORDINARY_TABLE, volume, FLUSH_LEAST));
	lower(&c->disk_reserve, named.disk_reserve, scaled(ORDINARY_RESERVE, volume, RESERVE_LEAST));
	if (!named.memtable_flush_size && !named.memtable_size)
		c->memtable_flush_size = scaled(ORDINARY_FLUSH, volume, FLUSH_LEAST);
}

static int64_t
flush_bytes(const Config *c)
{
	bool is_early = c->memtable_flush_size != 0 && c->memtable_flush_size < c->memtable_size;

	return is_early ? c->memtable_flush_size : c->memtable_size;
}

static int64_t
log_files_bytes(const Config *c)
{
	return (c->wal_spare_segments + 1) * c->wal_segment_size;
}

/* A file goes only after its live data is written again. The largest step copies a value file, and rewrites a table. */
void
config_disk_raise_reserve(Config *c, int64_t volume)
{
	int64_t files = flush_bytes(c) + c->table_size, least;

	if (volume != 0 && files > volume / LARGEST_FILE_PART)
		files = volume / LARGEST_FILE_PART / MB * MB;
	least = files + log_files_bytes(c) + DELETIONS_ROOM;
	if (least < RESERVE_LEAST)
		least = RESERVE_LEAST;
	if (c->disk_reserve != 0 && c->disk_reserve < least)
		c->disk_reserve = least;
}

int64_t
config_disk_needed(const Config *c)
{
	return c->disk_reserve + log_files_bytes(c) + MB;
}

uint64_t
config_flush_bytes(void)
{
	return (uint64_t) flush_bytes(&config);
}
