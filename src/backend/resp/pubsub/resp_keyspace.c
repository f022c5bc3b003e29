/*
 * resp_keyspace.c - keyspace notifications as Redis names them. Pure.
 *
 * Clients subscribe to channels such as __keyspace@0__:KEY to hear of changes. Writers publish nothing there: the
 * subscriber's process reads the changes from the log. So this file translates both ways, from a channel to the keys to
 * watch, and from a change to its messages. A *class* is a kind of event that notify_keyspace_events turns on.
 */
#include "resp_keyspace.h"

#include <stdio.h>

#include "storage/message.h"
#include "storage/wait.h"

#define DATABASES (KEYSPACE_LAST - KEYSPACE_USER + 1)
/* The room for the beginning of a channel, such as "__keyspace@15__:". */
#define HEAD_MAX 24

/* ---- classes */

/* The classes of notifications, in the order of the choices of the setting notify_keyspace_events. */
static const struct {
	char letter;
	const char *word;
} classes_known[] = {
	{ 'K', "keyspace" }, { 'E', "keyevent" }, { 'g', "generic" }, { '$', "string" },  { 'l', "list" },
	{ 's', "set" },      { 'h', "hash" },     { 'z', "zset" },    { 'x', "expired" }, { 'e', "evicted" },
	{ 't', "stream" },   { 'd', "module" },   { 'n', "new" },     { 'm', "keymiss" },
};
#define CLASSES (sizeof classes_known / sizeof *classes_known)
/* The classes that the letter A stands for: those from generic to module. */
#define NOTIFY_ALL (NOTIFY_NEW - NOTIFY_GENERIC)

static int64_t
class_of(uint8_t letter)
{
	for (size_t i = 0; i < CLASSES; i++)
		if ((uint8_t) classes_known[i].letter == letter)
			return INT64_C(1) << i;
	return letter == 'A' ? NOTIFY_ALL : 0;
}

void
resp_keyspace_letters(int64_t classes, char out[NOTIFY_TEXT_MAX])
{
	/* Redis 7.0 has this order, and leaves out the n after an A. */
	const char *letter = (classes & NOTIFY_ALL) == NOTIFY_ALL ? "AKEm" : "g$lshzxetdnKEm";

	for (; *letter != '\0'; letter++)
		if ((classes & class_of((uint8_t) *letter)) != 0)
			*out++ = *letter;
	*out = '\0';
}

Status
resp_keyspace_words(Slice letters, int64_t *classes, char out[NOTIFY_TEXT_MAX])
{
	size_t len = 0;

	*classes = 0;
	for (size_t i = 0; i < letters.len; i++) {
		if (class_of(letters.data[i]) == 0)
			return status_fail(ST_BAD_REQUEST, "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
		*classes |= class_of(letters.data[i]);
	}
	out[0] = '\0';
	for (size_t i = 0; i < CLASSES; i++)
		if ((*classes >> i & 1) != 0)
			len += (size_t) snprintf(out + len, NOTIFY_TEXT_MAX - len, "%s%s", len > 0 ? "," : "",
									 classes_known[i].word);
	return ST_OK;
}

/* ---- events */

typedef struct Notification {
	/* The NOTIFY_ class of the notification, or 0 if there is no notification. */
	int64_t in_class;
	const char *name;
} Notification;

static const Notification by_cause[CAUSE_LAST + 1][2] = {
	[CAUSE_SET] = { { NOTIFY_STRING, "set" } },
	[CAUSE_SET_EXPIRE] = { { NOTIFY_STRING, "set" }, { NOTIFY_GENERIC, "expire" } },
	[CAUSE_DEL] = { { NOTIFY_GENERIC, "del" } },
	[CAUSE_EXPIRE] = { { NOTIFY_GENERIC, "expire" } },
	[CAUSE_PERSIST] = { { NOTIFY_GENERIC, "persist" } },
	[CAUSE_INCRBY] = { { NOTIFY_STRING, "incrby" } },
	[CAUSE_INCRBY_EXPIRE] = { { NOTIFY_STRING, "incrby" }, { NOTIFY_GENERIC, "expire" } },
	[CAUSE_INCRBYFLOAT] = { { NOTIFY_STRING, "incrbyfloat" } },
	[CAUSE_APPEND] = { { NOTIFY_STRING, "append" } },
	[CAUSE_SETRANGE] = { { NOTIFY_STRING, "setrange" } },
	[CAUSE_SETBIT] = { { NOTIFY_STRING, "setbit" } },
	[CAUSE_RENAME_FROM] = { { NOTIFY_GENERIC, "rename_from" } },
	[CAUSE_RENAME_TO] = { { NOTIFY_GENERIC, "rename_to" } },
	[CAUSE_MOVE_FROM] = { { NOTIFY_GENERIC, "move_from" } },
	[CAUSE_MOVE_TO] = { { NOTIFY_GENERIC, "move_to" } },
	[CAUSE_COPY_TO] = { { NOTIFY_GENERIC, "copy_to" } },
	[CAUSE_RESTORE] = { { NOTIFY_GENERIC, "restore" } },
	[CAUSE_PFADD] = { { NOTIFY_STRING, "pfadd" } },
	[CAUSE_HSET] = { { NOTIFY_HASH, "hset" } },
	[CAUSE_HDEL] = { { NOTIFY_HASH, "hdel" } },
	[CAUSE_HINCRBY] = { { NOTIFY_HASH, "hincrby" } },
	[CAUSE_HINCRBYFLOAT] = { { NOTIFY_HASH, "hincrbyfloat" } },
	[CAUSE_HEXPIRE] = { { NOTIFY_HASH, "hexpire" } },
	[CAUSE_HPERSIST] = { { NOTIFY_HASH, "hpersist" } },
	[CAUSE_HEXPIRED] = { { NOTIFY_HASH, "hexpired" } },
	[CAUSE_LPUSH] = { { NOTIFY_LIST, "lpush" } },
	[CAUSE_RPUSH] = { { NOTIFY_LIST, "rpush" } },
	[CAUSE_LPOP] = { { NOTIFY_LIST, "lpop" } },
	[CAUSE_RPOP] = { { NOTIFY_LIST, "rpop" } },
	[CAUSE_LINSERT] = { { NOTIFY_LIST, "linsert" } },
	[CAUSE_LSET] = { { NOTIFY_LIST, "lset" } },
	[CAUSE_LREM] = { { NOTIFY_LIST, "lrem" } },
	[CAUSE_LTRIM] = { { NOTIFY_LIST, "ltrim" } },
	[CAUSE_SORTSTORE] = { { NOTIFY_LIST, "sortstore" } },
	[CAUSE_SADD] = { { NOTIFY_SET, "sadd" } },
	[CAUSE_SREM] = { { NOTIFY_SET, "srem" } },
	[CAUSE_SPOP] = { { NOTIFY_SET, "spop" } },
	[CAUSE_SINTERSTORE] = { { NOTIFY_SET, "sinterstore" } },
	[CAUSE_SUNIONSTORE] = { { NOTIFY_SET, "sunionstore" } },
	[CAUSE_SDIFFSTORE] = { { NOTIFY_SET, "sdiffstore" } },
	[CAUSE_ZADD] = { { NOTIFY_ZSET, "zadd" } },
	[CAUSE_ZINCR] = { { NOTIFY_ZSET, "zincr" } },
	[CAUSE_ZREM] = { { NOTIFY_ZSET, "zrem" } },
	[CAUSE_ZREMRANGEBYSCORE] = { { NOTIFY_ZSET, "zremrangebyscore" } },
	[CAUSE_ZREMRANGEBYRANK] = { { NOTIFY_ZSET, "zremrangebyrank" } },
	[CAUSE_ZREMRANGEBYLEX] = { { NOTIFY_ZSET, "zremrangebylex" } },
	[CAUSE_ZPOPMIN] = { { NOTIFY_ZSET, "zpopmin" } },
	[CAUSE_ZPOPMAX] = { { NOTIFY_ZSET, "zpopmax" } },
	[CAUSE_ZINTERSTORE] = { { NOTIFY_ZSET, "zinterstore" } },
	[CAUSE_ZUNIONSTORE] = { { NOTIFY_ZSET, "zunionstore" } },
	[CAUSE_ZDIFFSTORE] = { { NOTIFY_ZSET, "zdiffstore" } },
	[CAUSE_ZRANGESTORE] = { { NOTIFY_ZSET, "zrangestore" } },
	[CAUSE_GEORADIUSSTORE] = { { NOTIFY_ZSET, "georadiusstore" } },
	[CAUSE_GEOSEARCHSTORE] = { { NOTIFY_ZSET, "geosearchstore" } },
	[CAUSE_XADD] = { { NOTIFY_STREAM, "xadd" } },
	[CAUSE_XTRIM] = { { NOTIFY_STREAM, "xtrim" } },
	[CAUSE_XDEL] = { { NOTIFY_STREAM, "xdel" } },
	[CAUSE_XSETID] = { { NOTIFY_STREAM, "xsetid" } },
	[CAUSE_XGROUP_CREATE] = { { NOTIFY_STREAM, "xgroup-create" } },
	[CAUSE_XGROUP_SETID] = { { NOTIFY_STREAM, "xgroup-setid" } },
	[CAUSE_XGROUP_DESTROY] = { { NOTIFY_STREAM, "xgroup-destroy" } },
	[CAUSE_XGROUP_CREATECONSUMER] = { { NOTIFY_STREAM, "xgroup-createconsumer" } },
	[CAUSE_XGROUP_DELCONSUMER] = { { NOTIFY_STREAM, "xgroup-delconsumer" } },
	[CAUSE_JSON_SET] = { { NOTIFY_MODULE, "json.set" } },
	[CAUSE_JSON_MSET] = { { NOTIFY_MODULE, "json.mset" } },
	[CAUSE_JSON_MERGE] = { { NOTIFY_MODULE, "json.merge" } },
	[CAUSE_JSON_DEL] = { { NOTIFY_MODULE, "json.del" } },
	[CAUSE_JSON_CLEAR] = { { NOTIFY_MODULE, "json.clear" } },
	[CAUSE_JSON_TOGGLE] = { { NOTIFY_MODULE, "json.toggle" } },
	[CAUSE_JSON_NUMINCRBY] = { { NOTIFY_MODULE, "json.numincrby" } },
	[CAUSE_JSON_NUMMULTBY] = { { NOTIFY_MODULE, "json.nummultby" } },
	[CAUSE_JSON_STRAPPEND] = { { NOTIFY_MODULE, "json.strappend" } },
	[CAUSE_JSON_ARRAPPEND] = { { NOTIFY_MODULE, "json.arrappend" } },
	[CAUSE_JSON_ARRINSERT] = { { NOTIFY_MODULE, "json.arrinsert" } },
	[CAUSE_JSON_ARRPOP] = { { NOTIFY_MODULE, "json.arrpop" } },
	[CAUSE_JSON_ARRTRIM] = { { NOTIFY_MODULE, "json.arrtrim" } },
};

/* Fills in the notifications for an event, which are at most three. Unused entries of `out` are not changed. */
static void
notifications_of(const Event *e, Notification out[3])
{
	uint8_t cause = e->cause <= CAUSE_LAST ? e->cause : CAUSE_SILENT;

	if (e->kind == EVENT_EXPIRE || (e->kind == EVENT_DELETE && e->reason == REASON_LEASE_ENDED)) {
		out[0] = (Notification){ NOTIFY_EXPIRED, "expired" };
		return;
	}
	if (e->kind == EVENT_DELETE && cause == CAUSE_EVICTED) {
		out[0] = (Notification){ NOTIFY_EVICTED, "evicted" };
		return;
	}
	if (e->kind == EVENT_DELETE && cause >= CAUSE_FIRST_TYPED) {
		out[0] = by_cause[cause][0];
		if (cause_is_followed_by_del((Cause) cause))
			out[1] = by_cause[CAUSE_DEL][0];
		return;
	}
	/* A write whose deadline is over has deleted the key. */
	if (e->kind == EVENT_DELETE && cause != CAUSE_SILENT && cause != CAUSE_RENAME_FROM &&
		cause != CAUSE_MOVE_FROM)
		cause = CAUSE_DEL;
	if (e->kind == EVENT_PUT && e->previous == NULL)
		out[0] = (Notification){ NOTIFY_NEW, "new" };
	if (e->kind != EVENT_RANGE)
		memcpy(out + 1, by_cause[cause], sizeof by_cause[cause]);
}

static Slice
head_of(const char *kind, int database, char room[HEAD_MAX])
{
	return slice_of(room, (size_t) snprintf(room, HEAD_MAX, NOTIFY_PREFIX "%s@%d__:", kind, database));
}

static Status
make_channel(Buf *channel, const char *kind, int database, Slice rest)
{
	char room[HEAD_MAX];

	KV_TRY(buf_set(channel, head_of(kind, database, room)));
	return buf_append_slice(channel, rest);
}

/* The bits of Event.withheld: for the key's own channel, and for the channel of each of its three notifications. */
enum { WITHHELD_KEYSPACE = 1, WITHHELD_FIRST_KEYEVENT = 2 };

static int
database_of(const Event *e)
{
	return e->space - (e->kind == EVENT_MESSAGE ? CHANNEL_CAUSES : 0) - KEYSPACE_USER;
}

Status
resp_keyspace_withhold(Event *e, Buf *scratch, Status (*check)(Slice channel))
{
	Notification all[3] = { { 0 } };

	notifications_of(e, all);
	KV_TRY(make_channel(scratch, "space", database_of(e), e->key));
	e->withheld = check(slice_buf(scratch)) != ST_OK ? WITHHELD_KEYSPACE : 0;
	for (int i = 0; i < 3; i++) {
		if (all[i].name == NULL)
			continue;
		KV_TRY(make_channel(scratch, "event", database_of(e), slice_str(all[i].name)));
		if (check(slice_buf(scratch)) != ST_OK)
			e->withheld |= WITHHELD_FIRST_KEYEVENT << i;
	}
	return ST_OK;
}

static Status
notify_once(const Event *e, int64_t classes, Buf *scratch, KeyspaceEmit emit, void *arg)
{
	int database = database_of(e);
	Notification all[3] = { { 0 } };

	notifications_of(e, all);
	for (const Notification *n = all; n < all + 3; n++) {
		if ((classes & n->in_class) == 0)
			continue;
		if ((classes & NOTIFY_KEYSPACE) != 0 && (e->withheld & WITHHELD_KEYSPACE) == 0) {
			KV_TRY(make_channel(scratch, "space", database, e->key));
			KV_TRY(emit(arg, slice_buf(scratch), slice_str(n->name)));
		}
		if ((classes & NOTIFY_KEYEVENT) != 0 && (e->withheld & WITHHELD_FIRST_KEYEVENT << (n - all)) == 0) {
			KV_TRY(make_channel(scratch, "event", database, slice_str(n->name)));
			KV_TRY(emit(arg, slice_buf(scratch), e->key));
		}
	}
	return ST_OK;
}

/* The payload of a message says how often its cause has happened again. */
Status
resp_keyspace_notify(const Event *e, int64_t classes, Buf *scratch, KeyspaceEmit emit, void *arg)
{
	int repeats = e->kind == EVENT_MESSAGE && e->entry.value.len > 0 ? e->entry.value.data[0] : 0;

	for (int i = 0; i <= repeats; i++)
		KV_TRY(notify_once(e, classes, scratch, emit, arg));
	return ST_OK;
}

/* ---- ranges */

Status
resp_visit_prefix(uint8_t space, Slice prefix, bool whole, FeedRangeVisit visit, void *arg)
{
	FeedRange range = { .space = space, .start = prefix, .single = whole };
	Buf end = { 0 };
	Status st = whole ? ST_OK : slice_prefix_end(prefix, &end, &range.unbounded);

	range.end = slice_buf(&end);
	if (st == ST_OK)
		st = visit(arg, &range);
	buf_free(&end);
	return st;
}

/* Visits the range of the keys, and that of the messages which report their earlier causes. */
static Status
visit_keys(int database, Slice prefix, bool whole, FeedRangeVisit visit, void *arg)
{
	uint8_t space = (uint8_t) (KEYSPACE_USER + database);

	/* No key is empty, so an exact empty name matches nothing. */
	if (whole && prefix.len == 0)
		return ST_OK;
	KV_TRY(resp_visit_prefix(space, prefix, whole, visit, arg));
	return resp_visit_prefix((uint8_t) (CHANNEL_CAUSES + space), prefix, whole, visit, arg);
}

Status
resp_keyspace_ranges(Slice prefix, bool whole, FeedRangeVisit visit, void *arg)
{
	if (!slice_has_prefix(prefix, slice_str(NOTIFY_PREFIX)) &&
		!slice_has_prefix(slice_str(NOTIFY_PREFIX), prefix))
		return ST_OK;
	for (int database = 0; database < DATABASES; database++) {
		char room[2][HEAD_MAX];
		Slice space = head_of("space", database, room[0]), event = head_of("event", database, room[1]);

		if (slice_has_prefix(prefix, space))
			return visit_keys(database, slice_of(prefix.data + space.len, prefix.len - space.len), whole,
							  visit, arg);
		if (slice_has_prefix(prefix, event) ||
			(!whole && (slice_has_prefix(space, prefix) || slice_has_prefix(event, prefix))))
			KV_TRY(visit_keys(database, slice_str(""), false, visit, arg));
	}
	return ST_OK;
}

/* Returns a suffix that every text has which matches the pattern. It may be empty. */
static Slice
suffix_of(Slice pattern)
{
	size_t at = 0;

	for (size_t i = 0; i < pattern.len; i++) {
		if (pattern.data[i] == '[')
			return slice_str("");
		if (pattern.data[i] == '*' || pattern.data[i] == '?' || pattern.data[i] == '\\')
			at = i + 1;
	}
	return slice_of(pattern.data + at, pattern.len - at);
}

/*
 * If the prefix ends within "__keyspace@0__:", the suffix may contain that colon. Only what follows it belongs to the
 * key.
 */
uint64_t
resp_keyspace_filter(Slice name, Slice prefix, bool whole)
{
	Slice suffix = whole ? prefix : suffix_of(name);
	/* Match the whole name of the event, because `hexpired` is an ordinary write. */
	Slice expired = slice_str(":expired");
	const uint8_t *colon = suffix.len > 0 ? memchr(suffix.data, ':', suffix.len) : NULL;

	if (slice_has_prefix(prefix, slice_str(NOTIFY_PREFIX "event@")) && suffix.len >= expired.len &&
		slice_eq(slice_of(suffix.data + suffix.len - expired.len, expired.len), expired))
		return FILTER_EXPIRY;
	if (whole || !slice_has_prefix(prefix, slice_str(NOTIFY_PREFIX "space@")))
		return 0;
	if (colon != NULL && memchr(prefix.data, ':', prefix.len) == NULL)
		suffix = slice_of(colon + 1, suffix.len - (size_t) (colon + 1 - suffix.data));
	return filter_of_suffix(suffix);
}
