/*
 * last_stop.c - records at a stop which of Redis' files (dump, append-only files) have all the data.
 *
 * kvd-redis-server exports kvd's data to these files, for backups and for a return to Redis. If they were current at
 * the stop, the next run need not export the same data again. And if somebody copies such a dump back, the next start
 * knows that there is nothing to restore (start_facts.c).
 *
 * The record must not count once the data has changed, even under a plain kvd -D. So it has checksums of the dump and
 * of wal/mark, the file with the synced position of kvd's log, and is ignored if either differs.
 */
#include "launcher.h"
#include "port/fs.h"

#define MARKER_STOPPED "stopped"
#define LOG_IS_CURRENT "log current\n"

/*
 * Sets *text to the checksums of wal/mark and of the dump. The durable mark in wal/mark moves with each start of a
 * server and with each write, also without the launcher.
 */
static Status
fingerprint(const char *store, const char *dump_sum, const char **text)
{
	const char *log_sum;

	KV_TRY(file_sum(text_of("%s/wal/mark", store), &log_sum));
	*text = text_of("%s %s\n", log_sum != NULL ? log_sum : "", dump_sum != NULL ? dump_sum : "none");
	return ST_OK;
}

Status
last_stop_read(const char *store, const char *files, unsigned *current)
{
	const char *recorded, *now;

	KV_TRY(marker_read(store, MARKER_STOPPED, &recorded));
	KV_TRY(fingerprint(store, redis_files_sum(files, options.dump_name.text), &now));
	*current = begins_with(recorded, text_of("%scurrent\n", now)) ? TO_DUMP : 0;
	if (begins_with(recorded, now) && strstr(recorded, LOG_IS_CURRENT) != NULL &&
		fs_is_file(append_files_path()))
		*current |= TO_LOG;
	return ST_OK;
}

Status
last_stop_record(const char *store, unsigned current)
{
	const char *name = options.dump_name.text, *known, *text;

	KV_TRY(marker_read(store, MARKER_KNOWN_FILES, &known));
	KV_TRY(fingerprint(store, fs_is_file(name) ? redis_files_sum(known, name) : NULL, &text));
	return marker_write(store, MARKER_STOPPED,
						text_of("%s%s\n%s", text, (current & TO_DUMP) != 0 ? "current" : "old",
								(current & TO_LOG) != 0 ? LOG_IS_CURRENT : ""));
}
