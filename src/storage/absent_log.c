/*
 * absent_log.c - bounds the log that is kept for members that are away (rule C19). Runs in the WAL writer.
 *
 * A member that finds its log gone has to copy all tables. So the bound grows with the data, unless the operator has
 * set wal_keep_max. The clients come first: the log is released before the disk would refuse their writes.
 */
#include "storage/absent_log.h"

#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "ipc/epoch.h"
#include "kvstore_internal.h"
#include "port/clock.h"

/*
 * Absent members may keep log up to 1/DATA_PART of the tables' bytes. The log is not compressed, so a small part of the
 * data can be a much larger part of those bytes.
 */
#define DATA_PART 2
/* space.c checks the disk after 1/CHECK_PART of disk_reserve in log, and at least 1 MB. */
#define CHECK_PART 16
/* The margin covers this many intervals between checks: log needs its space twice, and a check can be late. */
#define MARGIN_CHECKS 3
#define MEASURE_MS 250
/* After its copy, a member may still count as absent for so long. */
#define JOINED_MS 5000

uint64_t
absent_log_bound(AbsentLogFacts f)
{
	if (f.spare < f.margin)
		return 0;
	if (f.keep_max_is_set)
		return f.keep_max;
	/* Compactions need room, too. So beyond wal_keep_max, the log takes only half of what would be spare without it. */
	return max_u64(f.keep_max, min_u64(f.data / DATA_PART, (f.kept + f.spare) / 2));
}

uint64_t
absent_log_most(void)
{
	return atomic_load(&kvs->absent_most);
}

void
absent_log_keep(Lsn from)
{
	atomic_store(&kvs->absent_log, from);
}

static uint64_t
data_bytes(void)
{
	const Version *v;
	uint64_t bytes;

	epoch_enter();
	v = atomic_load(&kvs->current)->version;
	bytes = lsm_bytes(v);
	for (uint32_t i = 0; i < v->nvalues; i++)
		bytes += v->values[i].file->info.bytes;
	epoch_leave();
	return bytes;
}

static AbsentLogFacts
gather_facts(void)
{
	static AbsentLogFacts f;
	static uint64_t next_ms;
	static Lsn flushed;
	uint64_t left = atomic_load(&kvs->space_free) + atomic_load(&kvs->space_lent);
	uint64_t needed = atomic_load(&kvs->space_needed), reserve = (uint64_t) config.disk_reserve;
	uint64_t unflushed = needed > reserve ? needed - reserve : 0;

	/* A fast load multiplies the data within MEASURE_MS, so each flush is a reason to measure, too. */
	if (clock_mono_ms() >= next_ms || flushed != atomic_load(&kvs->flushed)) {
		ConfigItem item;

		config_item(config_find("wal_keep_max"), &item);
		f.keep_max_is_set = item.source != SOURCE_DEFAULT && !config_source_is_derived(item.source);
		flushed = atomic_load(&kvs->flushed);
		f.data = data_bytes();
		next_ms = clock_mono_ms() + MEASURE_MS;
	}
	f.keep_max = (uint64_t) config.wal_keep_max;
	f.kept = atomic_load(&kvs->absent_kept);
	f.spare = left > needed ? left - needed : 0;
	/* A new file of the log takes its space at once, and a table counts twice while it is being written. */
	f.margin = MARGIN_CHECKS * max_u64(reserve / CHECK_PART, MB) + kvs->control.wal_segment_size + unflushed;
	return f;
}

/* Returns the oldest log that was kept for the copies that are under way or have just ended, or 0 without any. */
static Lsn
copy_began_at(void)
{
	static Lsn began;
	static uint64_t until_ms;
	Lsn from = atomic_load(&kvs->joiners_log);

	if (from != 0) {
		began = began != 0 ? min_u64(began, from) : from;
		until_ms = clock_mono_ms() + JOINED_MS;
	} else if (began != 0 && clock_mono_ms() >= until_ms) {
		began = 0;
	}
	return began;
}

/*
 * Warns once in each shortage, when log files that an absent member needs may go. History or wal_keep may keep them a
 * little longer, but those give way to the same shortage. `from` is the position that the member needs, or 0.
 */
static void
warn_of_release(AbsentLogFacts f, Lsn from)
{
	static bool may_warn;
	/* Where the log began at the last warning. The free space can cross the margin many times before any log goes. */
	static Lsn warned_first;
	uint64_t segment = kvs->control.wal_segment_size;
	Lsn first = max_u64(from, wal_files_floor()), end = atomic_load(&kvs->flushed) / segment * segment;
	/* The log of a member that copies the tables stays, and copies.c warns if it gives that up. */
	Lsn copied_from = copy_began_at();

	if (copied_from != 0)
		end = min_u64(end, copied_from / segment * segment);
	if (f.spare >= f.margin) {
		may_warn = true;
		return;
	}
	if (!may_warn || from == 0 || first >= end || first == warned_first)
		return;
	may_warn = false;
	warned_first = first;
	elog(LOG_LEVEL_WARNING,
		 "only %llu MB are left for writes, so this node releases the %llu MB of log that it kept for an "
		 "absent member, which may have to copy all tables",
		 (unsigned long long) (f.spare >> 20), (unsigned long long) ((end - first + MB - 1) >> 20));
}

Lsn
absent_log_floor(Lsn below)
{
	Lsn from = atomic_load(&kvs->absent_log), written = wal_written();
	uint64_t most, kept = 0;
	AbsentLogFacts f;

	if (atomic_load(&kvs->current) == NULL) /* The tables are not open yet. */
		return below;
	f = gather_facts();
	most = absent_log_bound(f);
	atomic_store(&kvs->absent_most, most);
	warn_of_release(f, from);
	if (from != 0) {
		from = max_u64(from, written - min_u64(written, most));
		kept = below - min_u64(below, max_u64(from, wal_files_floor()));
		below = min_u64(below, from);
	}
	atomic_store(&kvs->absent_kept, kept);
	return below;
}
