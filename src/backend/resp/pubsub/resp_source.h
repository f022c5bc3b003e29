/*
 * resp_source.h - where this process learns of the changes in its own shard.
 *
 * A node reads them from its log. A gateway has no log, so a stream from the leader brings them, like those of any
 * other shard (resp_remote.h). Subscribers, caches and blocked commands ask this interface, and not what kind of
 * process they run in.
 */
#ifndef BACKEND_RESP_SOURCE_H
#define BACKEND_RESP_SOURCE_H

#include "backend/watch.h"

typedef struct ChangeSource {
	/* Returns BUSY if no changes can be had yet. */
	Status (*require)(void);
	/* Returns true if changes can be had. Unlike require(), it never waits. */
	bool (*has_begun)(void);
	/* These work like watch_open() and watch_read(). A polled source opens no watch, and its pages are empty. */
	Status (*open)(const WatchOptions *o, Watch **out);
	Status (*read)(Client *c, Watch *w, EventVisit visit, void *arg, FeedPage *page);
	/* Returns the cursor at which a new subscription begins. It is never 0. */
	uint64_t (*cursor_of_now)(void);
	/* Returns true if a watch has to wait before it can read up to this position of the leader's log. */
	bool (*is_behind)(Lsn position);
	/* Returns true if a watch gets the changes of this key. */
	bool (*has_key)(Slice key, int database);
	/*
	 * True if the changes, and the messages of PUBLISH, are fetched from the leader. Then an event may overtake or
	 * trail the answer to its write, subscribers outlast any outage, and no change wakes a blocked command here.
	 */
	bool is_polled;
} ChangeSource;

const ChangeSource *change_source(void);

#endif
