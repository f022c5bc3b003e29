/*
 * rights.h - checks the permissions of the current client.
 *
 * Each access to a key is checked, so the stored permissions are cached. They are read again after a new login, or when
 * access_number() shows that users have changed. The operations on keys make the check (backend/ops.h), so that a
 * protocol cannot forget it. For the command itself, the protocol has to call rights_command().
 *
 * Nothing may be written with a permission that was revoked before the write began. So writes are checked once all
 * log from before the last election is applied, and the log refuses a write that was checked before the newest change
 * of permissions. Reads are checked after the barrier that makes them linearizable.
 */
#ifndef BACKEND_RIGHTS_H
#define BACKEND_RIGHTS_H

#include "backend/audit_keys.h"
#include "backend/client.h"
#include "common/key_head.h"
#include "common/user.h"
#include "storage/access.h"
#include "storage/entry.h"
#include "storage/shard_head.h"

struct KeyRange;
struct Op;

/* Keys are audited, or there are size limits: no access may take a short way. rights_refresh() keeps it up to date. */
extern bool key_accesses_are_tracked;

/* False only in a server that is built to measure what judging costs (contrib/kvbench/bench_rights): all may do all. */
#if defined KVD_UNJUDGED || defined KVD_RIGHTS_UNJUDGED
#define RIGHTS_ARE_CHECKED false
#else
#define RIGHTS_ARE_CHECKED true
#endif

/* May it do that with every key? */
static inline bool
rights_on_all(unsigned wanted)
{
	return !RIGHTS_ARE_CHECKED || (wanted == RIGHTS_OF_KEYS ? my_client->rights.all == wanted
															: (my_client->rights.all & wanted) == wanted);
}

/*
 * May this key be read, for all that is known at once? Most keys are where the last ones were. False: it has to be
 * judged. REQUIRES that keys are not hashed.
 */
static inline bool
rights_reads(Slice internal)
{
	return rights_on_all(RIGHT_READ) || key_span_has(&my_client->rights.reads, internal);
}

/* Does a grant allow it? This notes no refusal. */
bool rights_grant_read(Slice internal);
/* Do grants allow one of these rights for each key as clients name it, from `start` on and before `end`? */
bool rights_grant_span(Slice start, Slice end, unsigned any_of);
/* The same for reading or writing one key. */
bool rights_grant_any(Slice name);

/* For rights_refresh() */
void rights_renew(void);
/*
 * Take in what has changed. Within a read it does nothing. Gives the number for the log's fence: what is judged after
 * this may be written as long as access_epoch() is the same. While users_are_changing(), a pooled client gets the
 * permissions of before the change, and a number that the fence refuses.
 */
static inline uint64_t
rights_refresh(void)
{
	uint64_t number = access_epoch();

	if (!RIGHTS_ARE_CHECKED || number == my_client->rights.fresh)
		return number;
	rights_renew();
	return my_client->rights.checked_epoch;
}
/* Nothing has changed since they were looked at, or there is only one shard and nobody's rights are judged. */
static inline bool
rights_are_fresh(void)
{
	return RIGHTS_ARE_CHECKED ? access_epoch() == my_client->rights.fresh : shard_number() == 0;
}
/*
 * REQUIRES rights_are_fresh(). May this client's key be read, is it here, is its length right, and has nobody to be
 * told of it? False: perhaps. front: GLANCE_FRONT bytes, of which the last 8 are 0, and the key, `len` in all.
 */
static inline bool
rights_at_a_glance(const uint8_t *front, size_t len)
{
	const KeyGlance *g = &my_client->rights.glance;

	if (!RIGHTS_ARE_CHECKED)
		return len - GLANCE_FRONT - 1 < INTERNAL_KEY_MAX - 1 && !audit_keys_on();
	return len - g->shortest <= g->more && key_word_at(front + g->at[0]) == g->is[0] &&
		   key_word_at(front + g->at[1]) == g->is[1];
}
/* Is the login still valid, or none needed? DENIED and LOGIN_NEEDED say why not. Not within a read. */
KV_CHECK Status rights_login_valid(void);
/* The identity has changed. */
void rights_forget(void);
/* The client has left. */
void rights_free(void);
/* Settings have changed. Each other client calls rights_take_settings() when it finds that rights_reloads has risen. */
void rights_reload(void);
extern unsigned rights_reloads;
void rights_take_settings(void);
/*
 * For op_user.c, which has judged what changes: until it says no more, the client may write its own user although it is
 * no administrator. DENIED: it may not do anything any more.
 */
KV_CHECK Status rights_change_own(bool may);

/* ---- keys. DENIED, whose text names right and prefix; LOGIN_NEEDED: nobody has logged in. wanted: Right bits. */
KV_CHECK Status rights_check_key(Slice internal, unsigned wanted);
KV_CHECK Status rights_check_range(const struct KeyRange *range, unsigned wanted);
/* A write that a client asked for. Keys of the system keyspace are this server's own business. */
KV_CHECK Status rights_check_op(const struct Op *op);
static inline Status
rights_key(Slice internal, unsigned wanted)
{
	return rights_on_all(wanted) ? ST_OK : rights_check_key(internal, wanted);
}
/* The same for a key as clients name it, or for a channel. what: "this channel", for the message. */
KV_CHECK Status rights_check_name(Slice name, unsigned wanted, const char *what);
static inline Status
rights_name(Slice name, unsigned wanted, const char *what)
{
	return rights_on_all(wanted) ? ST_OK : rights_check_name(name, wanted, what);
}
/* All of it. */
static inline Status
rights_range(const struct KeyRange *range, unsigned wanted)
{
	return rights_on_all(wanted) ? ST_OK : rights_check_range(range, wanted);
}
/*
 * The next range of clients' keys from *from on that may be read, and ends before `to` (unbounded: wherever): from
 * *from to *end, which is the end of all keys where *last is true. *found false: there is none.
 */
KV_CHECK Status rights_next_span(Buf *from, Slice to, bool unbounded, Buf *end, bool *last, bool *found);
/* The prefixes of the client's own grants and those of its groups, in order. For a key the longest one decides. */
typedef Status (*RightsVisit)(void *arg, Slice prefix, unsigned granted);
KV_CHECK Status rights_each_grant(RightsVisit visit, void *arg);

/* ---- commands: access_table.c */
/* What a command asks for. */
typedef enum Access {
	ACCESS_UNKNOWN, /* it is missing in the table: only administrators may */
	ACCESS_FREE,    /* nothing */
	ACCESS_KEYS,    /* rights on the keys that it touches: they are judged when it is done */
	ACCESS_WRITER,  /* the right to write anything */
	ACCESS_MONITOR,
	ACCESS_BACKUP,
	ACCESS_SCRIPT,
	ACCESS_ADMIN,
	ACCESS_OWN /* what it does decides: it asks itself */
} Access;
/* Of the binary protocol; action: the first byte of the request, -1: it is empty. */
Access access_of_kv(int command, int action);
/* The paths are those of the protocol's own table. */
Access access_of_http(const char *path, bool reads);
/* May the client do that? DENIED, LOGIN_NEEDED. name: for people. */
KV_CHECK Status rights_command(Access access, const char *name);
/* May it delete many keys at once? DENIED: it has USER_NO_FLUSH. REQUIRES rights_refresh(). */
KV_CHECK Status rights_flush(void);

#endif
