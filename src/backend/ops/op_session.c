/*
 * op_session.c - opens, checks and closes the sessions by which a retried write takes effect once.
 *
 * A client that loses an answer sends its write again. So it numbers its writes within a *session*, which remembers
 * their outcomes (storage/session.h). The retry may reach a new leader, so sessions are opened and closed through the
 * log. In a cluster with users, a session belongs to the user who opened it, so that no other user can use up its
 * numbers. The owner never changes, so the leader can check it before it logs a write, and cache the result.
 */
#include <string.h>

#include "backend/identity.h"
#include "common/kv_assert.h"
#include "ops_internal.h"
#include "common/process_local.h"
#include "common/proto.h"
#include "storage/access.h"
#include "storage/kvstore.h"
#include "storage/session.h"

/* The session that was last found to be open to `user`. It saves a read for each further write. */
static CLIENT_STATE struct {
	/* The session's id, or 0 if none is cached. */
	uint64_t id;
	char user[USER_NAME_MAX + 1];
} checked;

Status
op_write_system(const Buf *body, int timeout_ms, uint64_t *version)
{
	uint32_t generation = wal_generation();

	if (my_client->pooled)
		return client_require_backend(my_client);
	if (!replstate_may_lead())
		return replstate_not_leader();
	return kvstore_write(generation, body, 1, ACK_QUORUM, timeout_ms, true, version);
}

static Status
open_unowned(Buf *body, uint64_t ttl_ms, int timeout_ms, uint64_t *id)
{
	KV_TRY(session_encode_open(body, ttl_ms));
	KV_TRY(op_write_system(body, timeout_ms, id));
	*id = kvstore_session_id(*id);
	return ST_OK;
}

/*
 * Opens a session that belongs to the client's user. The first record only supplies a log position that no other
 * session has. The second one stores the session under that id.
 */
static Status
open_owned(Buf *body, uint32_t generation, uint64_t ttl_ms, int timeout_ms, uint64_t *id)
{
	uint64_t version;

	KV_TRY(session_encode_reserve(body));
	KV_TRY(kvstore_write(generation, body, 1, ACK_NONE, timeout_ms, true, &version));
	*id = kvstore_session_id(version);
	buf_clear(body);
	KV_TRY(session_encode_owned(body, *id, ttl_ms, slice_str(identity()->user)));
	return kvstore_write(generation, body, SESSION_OWNED_OPS, ACK_QUORUM, timeout_ms, true, &version);
}

Status
op_session_open(uint64_t *ttl_ms, int timeout_ms, uint64_t *id)
{
	uint32_t generation = wal_generation();
	Buf body = { 0 };
	Status st;

	if (*ttl_ms == 0)
		*ttl_ms = PROTO_SESSION_TTL;
	if (*ttl_ms < PROTO_SESSION_TTL_MIN || *ttl_ms > PROTO_SESSION_TTL_MAX)
		return status_fail(ST_BAD_REQUEST, "the life of a session must be %d to %d ms", PROTO_SESSION_TTL_MIN,
						   PROTO_SESSION_TTL_MAX);
	if (my_client->pooled)
		return client_require_backend(my_client);
	KV_TRY(write_admit(generation, timeout_ms));
	st = access_number() == 0 ? open_unowned(&body, *ttl_ms, timeout_ms, id)
							  : open_owned(&body, generation, *ttl_ms, timeout_ms, id);
	buf_free(&body);
	return st;
}

/*
 * Checks that the client may use a session. Returns NOT_FOUND if there is none, and DENIED if it is another user's. A
 * cluster without users checks nothing, and returns OK. REQUIRES that no read is open.
 */
static Status
check_owner(uint64_t id, int timeout_ms)
{
	const char *user = identity()->user;
	uint8_t key[SESSION_KEY_SIZE];
	Snapshot s;
	Entry e;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (access_number() == 0 || (id != 0 && id == checked.id && strcmp(user, checked.user) == 0))
		return ST_OK;
	KV_TRY(write_admit(wal_generation(), timeout_ms));
	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, session_key(id, key), &e);
	if (st == ST_OK && !session_is_open_to(e.value, slice_str(user)))
		st = status_fail(ST_DENIED, "session %llu belongs to another user", (unsigned long long) id);
	kvstore_end_read();
	KV_TRY(st);
	checked.id = id;
	memcpy(checked.user, user, sizeof checked.user);
	return ST_OK;
}

/*
 * An id that is not found is replaced, too: it may become another user's before the write is applied. The log still
 * gives the answer, so a deposed leader cannot call a session expired that its successor has opened.
 */
Status
op_session_check(uint64_t *id, int timeout_ms)
{
	Status st = check_owner(*id, timeout_ms);

	if (st != ST_NOT_FOUND && st != ST_DENIED)
		return st;
	*id = session_never_opened(*id);
	return ST_OK;
}

Status
op_session_close(uint64_t id, int timeout_ms, uint64_t *version)
{
	Buf body = { 0 };
	Status st = check_owner(id, timeout_ms);

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	st = session_encode_close(&body, st == ST_OK ? id : session_never_opened(id));
	if (st == ST_OK)
		st = op_write_system(&body, timeout_ms, version);
	buf_free(&body);
	return st;
}
