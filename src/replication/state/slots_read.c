/*
 * slots_read.c - this node's note that a client has read the slots (replication/slots_read.h). Any process.
 *
 * Every client of Redis Cluster first asks some node which shard has which hash slots. So while no node has been
 * asked, there can be no such client.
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
slots_note_read(void)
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
