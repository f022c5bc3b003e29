/*
 * syncing.c - appendfsync: whether the server may answer a write before it has synced its log.
 *
 * kvd syncs each write before it answers. Redis by default does so once a second, but an operator who has written no
 * word about it has not chosen to lose writes. So the sync is deferred only if the configuration itself says
 * "appendfsync everysec" or "appendfsync no", or has no appendfsync and says "appendonly no".
 *
 * The choice reaches the server through shared memory, and is not stored. So a later kvd -D, or another release, does
 * not inherit the weaker durability from the data directory.
 */
#include "launcher.h"

/* The indexes of the choices of appendfsync. */
enum { APPENDFSYNC_ALWAYS, APPENDFSYNC_EVERYSEC };

void
syncing_apply(void)
{
	Value *chosen = &options.appendfsync;
	bool wants_no_log = options.appendonly.origin != NULL && options.appendonly.number == 0;

	if (chosen->origin == NULL) {
		chosen->number = wants_no_log ? APPENDFSYNC_EVERYSEC : APPENDFSYNC_ALWAYS;
		chosen->shown = wants_no_log ? "everysec" : "always";
	}
	atomic_store(&launcher->defers_syncs, chosen->number != APPENDFSYNC_ALWAYS);
	if (chosen->number != APPENDFSYNC_ALWAYS)
		log_line(
			"%s: writes are answered before their sync. A killed process loses none, but a power cut can "
			"lose the last second of them",
			chosen->origin != NULL ? text_of("appendfsync %s", chosen->shown) : "appendonly no");
	else if (chosen->origin != NULL)
		log_line("Each write waits for the disk");
	else
		log_line(
			"Each write waits for the disk. For faster writes, of which a crash of the machine may lose one "
			"second, add the directive appendfsync everysec");
}
