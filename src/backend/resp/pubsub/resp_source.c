/*
 * resp_source.c - the two sources of a process's own changes: this node's log, and the leader (resp_source.h).
 */
#include "resp_source.h"

#include "backend/ops.h"
#include "ipc/nodestate.h"
#include "storage/history.h"
#include "storage/shard.h"

/* ---- this node's log */

static uint64_t
log_cursor_of_now(void)
{
	return shard_version(kvstore_applied());
}

static bool
log_is_behind(Lsn position)
{
	return position > kvstore_applied();
}

static bool
log_has_key(Slice key, int database)
{
	return shard_number() == 0 || op_check_keys(&key, 1, 1, database) == ST_OK;
}

static const ChangeSource own_log = {
	.require = history_require,
	.has_begun = history_begun,
	.open = watch_open,
	.read = watch_read,
	.cursor_of_now = log_cursor_of_now,
	.is_behind = log_is_behind,
	.has_key = log_has_key,
};

/* ---- the leader, whose events resp_remote.c brings */

static Status
leader_require(void)
{
	return ST_OK;
}

static bool
leader_has_begun(void)
{
	return true;
}

static Status
leader_open(const WatchOptions *, Watch **out)
{
	*out = NULL;
	return ST_OK;
}

static uint64_t
leader_cursor_of_now(void)
{
	return 1;
}

static Status
leader_read(Client *, Watch *, EventVisit, void *, FeedPage *page)
{
	*page = (FeedPage){ .cursor = leader_cursor_of_now() };
	return ST_OK;
}

static bool
leader_is_behind(Lsn)
{
	return false;
}

static bool
leader_has_key(Slice, int)
{
	return false;
}

static const ChangeSource leader = {
	.require = leader_require,
	.has_begun = leader_has_begun,
	.open = leader_open,
	.read = leader_read,
	.cursor_of_now = leader_cursor_of_now,
	.is_behind = leader_is_behind,
	.has_key = leader_has_key,
	.is_polled = true,
};

const ChangeSource *
change_source(void)
{
	return node_is_gateway() ? &leader : &own_log;
}
