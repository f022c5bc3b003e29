/*
 * resp_keyspace.h - keyspace notifications: their classes, their names, and the keys that a channel is about. Pure.
 *
 * Clients subscribe to channels such as __keyspace@0__:KEY to hear of changes. Writers publish nothing there: the
 * subscriber's process reads the changes from the log (the *feed*). So a channel has to be translated into ranges of
 * keys to watch, and each change into Redis' messages.
 */
#ifndef BACKEND_RESP_KEYSPACE_H
#define BACKEND_RESP_KEYSPACE_H

#include "storage/changes.h"

/* Bits of the setting notify_keyspace_events. Its other classes never have events. */
enum {
	NOTIFY_KEYSPACE = 1 << 0,
	NOTIFY_KEYEVENT = 1 << 1,
	NOTIFY_GENERIC = 1 << 2,
	NOTIFY_STRING = 1 << 3,
	NOTIFY_LIST = 1 << 4,
	NOTIFY_SET = 1 << 5,
	NOTIFY_HASH = 1 << 6,
	NOTIFY_ZSET = 1 << 7,
	NOTIFY_EXPIRED = 1 << 8,
	NOTIFY_EVICTED = 1 << 9,
	NOTIFY_STREAM = 1 << 10,
	NOTIFY_MODULE = 1 << 11,
	NOTIFY_NEW = 1 << 12
};

/* All channels of keyspace notifications begin with this. */
#define NOTIFY_PREFIX "__key"
#define NOTIFY_TEXT_MAX 128

/* Writes the letters for these classes of notifications, as CONFIG GET shows them. */
void resp_keyspace_letters(int64_t classes, char out[NOTIFY_TEXT_MAX]);
/*
 * Translates the letters of CONFIG SET into classes, and into the words of the setting. Returns BAD_REQUEST for an
 * unknown letter.
 */
KV_CHECK Status resp_keyspace_words(Slice letters, int64_t *classes, char out[NOTIFY_TEXT_MAX]);

typedef Status (*KeyspaceEmit)(void *arg, Slice channel, Slice message);
/*
 * Emits the keyspace notifications that a change gives if these classes are on. `scratch` is memory for the channels.
 */
KV_CHECK Status resp_keyspace_notify(const Event *e, int64_t classes, Buf *scratch, KeyspaceEmit emit,
									 void *arg);
/* Marks the notifications of a change whose channels `check` refuses, so that resp_keyspace_notify() omits them. */
KV_CHECK Status resp_keyspace_withhold(Event *e, Buf *scratch, Status (*check)(Slice channel));

typedef Status (*FeedRangeVisit)(void *arg, const FeedRange *range);
/* Visit all keys or channels of `space` that begin with `prefix`; with `whole`, only that one. */
KV_CHECK Status resp_visit_prefix(uint8_t space, Slice prefix, bool whole, FeedRangeVisit visit, void *arg);
/*
 * Visits the ranges of keys that have to be watched for the notifications whose channels begin with `prefix`, or with
 * `whole` equal it.
 */
KV_CHECK Status resp_keyspace_ranges(Slice prefix, bool whole, FeedRangeVisit visit, void *arg);
/*
 * Returns the FeedRange.filter for the ranges of resp_keyspace_ranges(). `name` is the channel or pattern that has this
 * prefix.
 */
uint64_t resp_keyspace_filter(Slice name, Slice prefix, bool whole);

#endif
