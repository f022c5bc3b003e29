/*
 * permissions.h - checks the permissions of the current client.
 *
 * Each access to a key is checked, so the stored permissions are cached. They are read again after a new login, or when
 * access_number() shows that users have changed. The operations on keys make the check (backend/ops.h), so that a
 * protocol cannot forget it. For the command itself, the protocol has to call permissions_command().
 *
 * Nothing may be written with a permission that was revoked before the write began. So writes are checked once all
 * log from before the last election is applied, and the log refuses a write that was checked before the newest change
 * of permissions. Reads are checked after the barrier that makes them linearizable.
 */
#ifndef BACKEND_PERMISSIONS_H
#define BACKEND_PERMISSIONS_H

#include "backend/audit_keys.h"
#include "backend/client.h"
#include "common/key_head.h"
#include "common/kv_assert.h"
#include "common/user.h"
#include "storage/access.h"
#include "storage/entry.h"
#include "storage/shard_head.h"

struct KeyRange;
struct Op;

/*
 * True if keys are audited or size limits exist, so that no access may take a fast path. permissions_refresh() updates
 * it.
 */
extern bool key_accesses_are_tracked;

/*
 * PERMISSIONS_ARE_CHECKED is false only in a server that is built to measure the cost of permission checks
 * (contrib/kvbench/bench_rights). There, every client may do everything.
 */
#if defined KVD_UNCHECKED || defined KVD_PERMISSIONS_UNCHECKED
#define PERMISSIONS_ARE_CHECKED false
#else
#define PERMISSIONS_ARE_CHECKED true
#endif

/* Returns true if my_client has the `wanted` Right bits on every key. */
static inline bool
permissions_on_all(unsigned wanted)
{
	return !PERMISSIONS_ARE_CHECKED ||
		   (wanted == PERM_READ_WRITE ? my_client->permissions.all == wanted
									  : (my_client->permissions.all & wanted) == wanted);
}

/*
 * Returns true if the cached permissions show at once that this key may be read, as they do for keys near the last
 * ones. After false, the key needs a full check. REQUIRES that keys are not hashed.
 */
static inline bool
permissions_reads(Slice internal)
{
	return permissions_on_all(PERM_READ) || key_span_has(&my_client->permissions.reads, internal);
}

/* Returns true if a grant allows my_client to read this internal key. It records no refusal. */
bool permissions_grant_read(Slice internal);
/*
 * Returns true if grants give at least one of the permissions any_of on each key in [start, end), as clients name keys.
 */
bool permissions_grant_span(Slice start, Slice end, unsigned any_of);
/* Returns true if my_client may read or write this key, as clients name it. */
bool permissions_grant_any(Slice name);

/* The slow path of permissions_refresh(). Call that function instead. */
void permissions_renew(void);
/*
 * Updates my_client's cached permissions, except within a read, and returns the access epoch for which they are valid.
 * Writes that are checked after this call may enter the log while access_epoch() has that value. While
 * users_are_changing(), a pooled client keeps the permissions from before the change, and gets an epoch that the log
 * refuses.
 */
static inline uint64_t
permissions_refresh(void)
{
	uint64_t number = access_epoch();

	if (!PERMISSIONS_ARE_CHECKED || number == my_client->permissions.fresh)
		return number;
	permissions_renew();
	return my_client->permissions.checked_epoch;
}
/*
 * For the assertions of functions that need permissions_refresh(). They cannot ask for fresh permissions, because
 * another process may change the users at any time.
 */
static inline bool
permissions_were_refreshed(void)
{
	return !PERMISSIONS_ARE_CHECKED || my_client->permissions.were_refreshed;
}
/*
 * Returns true if my_client's cached permissions need no refresh. Without PERMISSIONS_ARE_CHECKED, returns true if
 * there is only one shard.
 */
static inline bool
permissions_are_fresh(void)
{
	return PERMISSIONS_ARE_CHECKED ? access_epoch() == my_client->permissions.fresh : shard_number() == 0;
}
/*
 * The fastest check of a read. Returns true if the client's key may be read, is in this shard, has a valid length, and
 * needs no auditing. After false, the key needs a full check. `front` has GLANCE_FRONT bytes, of which the last 8 are
 * 0, and then the key, `len` bytes in all. REQUIRES permissions_are_fresh().
 */
static inline bool
permissions_at_a_glance(const uint8_t *front, size_t len)
{
	const KeyGlance *g = &my_client->permissions.glance;

	KV_DEBUG_ASSERT(permissions_were_refreshed());
	if (!PERMISSIONS_ARE_CHECKED)
		return len - GLANCE_FRONT - 1 < INTERNAL_KEY_MAX - 1 && !audit_keys_on();
	return len - g->shortest <= g->more && key_word_at(front + g->at[0]) == g->is[0] &&
		   key_word_at(front + g->at[1]) == g->is[1];
}
/*
 * Returns OK if my_client's login is still valid or none is needed, and otherwise DENIED or LOGIN_NEEDED. Call this
 * outside a read.
 */
KV_CHECK Status permissions_login_valid(void);
/* Drops my_client's cached permissions, because its identity has changed. */
void permissions_forget(void);
/* Frees my_client's cached permissions, after the client has left. */
void permissions_free(void);
/*
 * Call permissions_reload() after settings have changed. Each other client calls permissions_take_settings() when it
 * finds that permissions_reloads has risen.
 */
void permissions_reload(void);
extern unsigned permissions_reloads;
void permissions_take_settings(void);
/*
 * While `may` is set, my_client may write its own user although it is no administrator. This is for op_user.c, which
 * has checked the change. Returns DENIED if the client's login is no longer valid.
 */
KV_CHECK Status permissions_change_own(bool may);

/*
 * ---- keys. `wanted` has Right bits. The checks return DENIED, with a text that names the permission and the prefix,
 * or LOGIN_NEEDED to a client without a login.
 */
KV_CHECK Status permissions_check_key(Slice internal, unsigned wanted);
KV_CHECK Status permissions_check_range(const struct KeyRange *range, unsigned wanted);
/*
 * Checks the permission for an operation of a client's write. Parts of collections and keys of the system need none.
 * Only a change of a key that defines access, such as a user, needs an administrator, unless permissions_change_own()
 * allows it.
 */
KV_CHECK Status permissions_check_op(const struct Op *op);
static inline Status
permissions_key(Slice internal, unsigned wanted)
{
	return permissions_on_all(wanted) ? ST_OK : permissions_check_key(internal, wanted);
}
/* Like permissions_check_key(), for a key as clients name it. `what` is for the message, as "this key". */
KV_CHECK Status permissions_check_name(Slice name, unsigned wanted, const char *what);
static inline Status
permissions_name(Slice name, unsigned wanted, const char *what)
{
	return permissions_on_all(wanted) ? ST_OK : permissions_check_name(name, wanted, what);
}
/* Checks that my_client has the `wanted` permissions on the whole range. */
static inline Status
permissions_range(const struct KeyRange *range, unsigned wanted)
{
	return permissions_on_all(wanted) ? ST_OK : permissions_check_range(range, wanted);
}
/*
 * Finds the next readable range of clients' keys at or after *from, and before `to` unless `unbounded` is set. The
 * result is [*from, *end), or reaches to the end of all keys if *last is set. *found is false if there is no such
 * range.
 */
KV_CHECK Status permissions_next_span(Buf *from, Slice to, bool unbounded, Buf *end, bool *last, bool *found);
/*
 * permissions_each_grant() visits the prefixes of the grants of my_client and of its groups, in order. For a key, the
 * longest matching prefix decides.
 */
typedef Status (*GrantVisit)(void *arg, Slice prefix, unsigned granted);
KV_CHECK Status permissions_each_grant(GrantVisit visit, void *arg);

/*
 * ---- Redis' channels. The longest grant for channels decides. A channel that has none counts as the key of its name.
 */
/* Returns true if my_client has grants for channels, so that its permissions for keys are not all that counts. */
static inline bool
permissions_have_channels(void)
{
	return PERMISSIONS_ARE_CHECKED && my_client->permissions.channels.ranges.buf.len > 0;
}
KV_CHECK Status permissions_channel(Slice name, unsigned wanted);
/* Checks the permission to subscribe to all channels in the range. */
KV_CHECK Status permissions_channel_range(const struct KeyRange *range);
/*
 * The same two checks for channels whose messages tell of keys, and are checked by those keys. Only grants for channels
 * restrict these.
 */
KV_CHECK Status permissions_notification(Slice channel);
KV_CHECK Status permissions_notification_range(const struct KeyRange *range);
/* Returns true if my_client may subscribe or publish to this channel. It records no refusal. */
bool permissions_grant_any_channel(Slice name);
/* Returns true if a grant for channels lets my_client publish. */
bool permissions_grant_publishing(void);
/* Visits the grants for channels, as permissions_each_grant() does those for keys. */
KV_CHECK Status permissions_each_channel_grant(GrantVisit visit, void *arg);

/* ---- commands: access_table.c */
/* The permission that a command needs. */
typedef enum Access {
	/* The command is missing in the table, so only administrators may run it. */
	ACCESS_UNKNOWN,
	/* The command needs no permission. */
	ACCESS_FREE,
	/* The command needs permissions on its keys, which are checked when it runs. */
	ACCESS_KEYS,
	/* The command needs the permission to write at least some key. */
	ACCESS_WRITER,
	ACCESS_MONITOR,
	ACCESS_BACKUP,
	ACCESS_SCRIPT,
	ACCESS_ADMIN,
	/* The permission depends on the request, so the command checks by itself. */
	ACCESS_OWN
} Access;
/*
 * Returns the permission that a command of the binary protocol needs. `action` is the first byte of the request, or -1
 * if the request is empty.
 */
Access access_of_kv(int command, int action);
/* Returns the permission that an HTTP request needs. `path` is spelled as in HTTP's own table of paths. */
Access access_of_http(const char *path, bool reads);
/*
 * Returns DENIED or LOGIN_NEEDED unless my_client has this permission. `name` names the command in the message.
 * ACCESS_KEYS and ACCESS_OWN always pass, because they are checked later. With ACCESS_ADMIN, a client without a login
 * may also get the failure of first_start_serves().
 */
KV_CHECK Status permissions_command(Access access, const char *name);
/*
 * Returns DENIED if my_client has USER_NO_FLUSH, and so may not delete many keys at once. REQUIRES
 * permissions_refresh().
 */
KV_CHECK Status permissions_flush(void);
/* Returns DENIED if my_client's user has a GRANT_DENIAL for this Redis command. */
KV_CHECK Status permissions_not_denied(const char *command);

#endif
