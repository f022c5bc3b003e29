/*
 * user_session.c - the sessions of a deleted user are closed.
 *
 * A *session* stores the outcomes of a client's writes, so that a repeated write takes effect once.
 *
 * A session knows its owner only by name. If it stayed open, a later user of the same name could read those outcomes.
 * Runs in a backend of the leader.
 */
#include "storage/session.h"
#include "user_store.h"

/* The most sessions that one log record closes. */
#define CLOSES_MAX 1024

typedef struct OwnedSessions {
	Slice owner;
	ARRAY_OF(uint64_t) ids;
} OwnedSessions;

/* An EachStored that collects the ids of the owner's sessions. It skips other system keys that have the same tag. */
static Status
collect_session(void *arg, Slice key, Slice value, uint64_t version)
{
	OwnedSessions *found = arg;
	uint64_t id;

	(void) version;
	if (key.len != SESSION_KEY_SIZE || value.len == 0 || !session_is_open_to(value, found->owner))
		return ST_OK;
	id = session_of_key(key);
	return buf_append(&found->ids.buf, &id, sizeof id);
}

static Status
close_some(const uint64_t *ids, uint32_t n, int timeout_ms)
{
	Buf body = { 0 };
	uint64_t version;
	Status st = ST_OK;

	for (uint32_t i = 0; i < n && st == ST_OK; i++)
		st = session_encode_close(&body, ids[i]);
	if (st == ST_OK)
		st = kvstore_write(wal_generation(), &body, n, ACK_QUORUM, timeout_ms, true, &version);
	buf_free(&body);
	return st;
}

Status
sessions_drop(Slice name, int timeout_ms)
{
	OwnedSessions found = { .owner = name };
	Status st = stored_each(SESSION_TAG, collect_session, &found);
	const uint64_t *ids = found.ids.items;
	size_t n = ARRAY_COUNT(found.ids);

	for (size_t at = 0; at < n && st == ST_OK; at += CLOSES_MAX)
		st = close_some(ids + at, (uint32_t) (n - at < CLOSES_MAX ? n - at : CLOSES_MAX), timeout_ms);
	buf_free(&found.ids.buf);
	return st == ST_OK ? ST_OK
					   : status_prefix(ST_OUTCOME_UNKNOWN,
									   "the user is deleted, but its sessions may stay until they expire");
}
