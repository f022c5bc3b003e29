/*
 * slots_read.c - remembers whether a client has asked for the map of hash slots (replication/slots_read.h).
 *
 * A command on all keys, such as SCAN, has to cover one shard for a client of Redis Cluster, but all shards for an
 * ordinary client. Every cluster client first asks some node for that map. Until then, all clients are ordinary ones.
 *
 * The first such request deletes a marker file, so all processes see the fact, and it outlasts a restart. To learn
 * about other nodes, a backend raises a counter, and the mapper, a background process, asks them.
 */
#include "replication/slots_read.h"

#include "common/elog.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/fs.h"

bool
slots_are_unread(void)
{
	return fs_is_file(SLOTS_UNREAD_FILE);
}

void
slots_record_read(void)
{
	Status st = slots_are_unread() ? fs_unlink(SLOTS_UNREAD_FILE) : ST_NOT_FOUND;

	if (st != ST_NOT_FOUND && (st != ST_OK || fs_sync_dir(".") != ST_OK))
		elog(LOG_LEVEL_WARNING, "cannot note a client of Redis Cluster, so set redis_clients = cluster: %s",
			 status_detail());
}

uint64_t
slots_ask_nodes(void)
{
	uint64_t question = atomic_fetch_add(&nodestate()->slots_asked, 1) + 1;

	procslot_wake(PROC_MAPPER);
	return question;
}

bool
slots_nodes_were_asked(uint64_t question)
{
	return atomic_load(&nodestate()->slots_answered) >= question;
}
