/*
 * resp_older.c - errors of other nodes that mean an unfinished upgrade. A backend.
 *
 * During a rolling upgrade, a Redis command may be forwarded to a leader or a shard whose release lacks it. A bare
 * "unknown command" would mislead the client, so this file appends to the error which of them needs the upgrade.
 *
 * The old release does not say that it is older, so the case is recognized by the error's text. A node forwards only
 * commands that it knows itself, so "unknown command" from another node cannot be the client's typo.
 */
#include "resp_older.h"

#include "backend/shards.h"

static const char *const older_errors[] = {
	"-ERR unknown command '",
	"-ERR unknown subcommand '",
	"-ERR kvd runs no scripts, except those that release or extend a lock",
};

static bool
contains(Slice text, const char *words)
{
	for (size_t at = 0; at < text.len; at++)
		if (slice_has_prefix(slice_of(text.data + at, text.len - at), slice_str(words)))
			return true;
	return false;
}

static bool
is_one_error(Slice answer)
{
	return answer.len > 2 && answer.data[0] == '-' && memchr(answer.data, '\n', answer.len - 1) == NULL;
}

static bool
is_of_older_release(Slice error)
{
	for (size_t i = 0; i < sizeof older_errors / sizeof *older_errors; i++)
		if (slice_has_prefix(error, slice_str(older_errors[i])))
			return true;
	return false;
}

bool
resp_asks_for_upgrade(Slice answer)
{
	return is_one_error(answer) &&
		   (is_of_older_release(answer) || contains(answer, "but this shard has level "));
}

bool
resp_names_older_shard(Slice answer)
{
	return contains(answer, "upgrade the other shard, ");
}

Slice
resp_shard_name(uint16_t shard)
{
	const ShardInfo *info = shard_map_shard(shards_map(), shard);

	return info != NULL ? info->name : slice_str("");
}

Status
resp_put_forwarded(Buf *out, RouteDestination destination, Slice answer)
{
	Slice name;

	if (!resp_asks_for_upgrade(answer) || resp_names_older_shard(answer) ||
		(destination == ROUTE_LEADER && !is_of_older_release(answer)))
		return buf_append_slice(out, answer);
	KV_TRY(buf_append(out, answer.data, answer.len - (answer.data[answer.len - 3] == ' ' ? 3 : 2)));
	if (destination == ROUTE_LEADER)
		return buf_printf(out, " (the leader runs an older release: upgrade it)\r\n");
	name = resp_shard_name((uint16_t) destination);
	return buf_printf(out, " (upgrade the other shard, %.*s)\r\n", (int) name.len, (const char *) name.data);
}
