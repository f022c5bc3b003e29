/*
 * syncing.c - appendfsync: whether the server may answer a write before it has synced its log.
 *
 * kvd normally syncs each write before it answers. Redis does so only with "appendfsync always", and kvd-redis-server
 * follows that line of redis.conf, to be as fast as its users expect. The exceptions are data directories made by
 * release 0.4, by a restore or by plain kvd -D. Their operators may rely on synced writes, so these keep syncing.
 * kvd-follow-appendfsync overrides either default.
 *
 * The choice reaches the server through shared memory, and is not stored. So a later kvd -D, or another release, does
 * not inherit the weaker durability from the data directory.
 */
#include "launcher.h"

static bool is_followed; /* If this is false, each write is synced, whatever appendfsync says. */

void
syncing_apply(void)
{
	bool defers = is_followed && options.appendfsync.number != APPENDFSYNC_ALWAYS;

	if (!is_followed)
		options.appendfsync.shown = "always";
	atomic_store(&launcher->defers_syncs, defers);
	if (defers)
		log_line("appendfsync %s: writes are answered before their sync. A killed process loses none, but a "
				 "power cut can lose the last second of them",
				 options.appendfsync.shown);
	else
		log_line("Each write waits for the disk");
}

void
syncing_begin(void)
{
	bool is_old = !store_ways().follows_appendfsync, is_chosen = options.follows_appendfsync.origin != NULL;

	is_followed = is_chosen ? options.follows_appendfsync.number != 0 : !is_old;
	if (!is_followed)
		options.follows_appendfsync.shown = "no";
	syncing_apply();
	if (is_old && !is_chosen && options.appendfsync.number != APPENDFSYNC_ALWAYS)
		log_line("%s, so appendfsync does not count. For faster writes, of "
				 "which a power cut can lose one second, add the directive kvd-follow-appendfsync yes",
				 store_origin_text());
}
