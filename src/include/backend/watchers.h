/*
 * watchers.h - the clients that watch at this node, for operators: who they are, and how far behind.
 *
 * Each backend has one row in shared memory. If its client has several watches, the row shows one of them.
 */
#ifndef BACKEND_WATCHERS_H
#define BACKEND_WATCHERS_H

#include "backend/client.h"
#include "backend/identity.h"
#include "storage/changes.h"

#define WATCHER_KEY_MAX 64

typedef struct Watcher {
	char address[64], user[USER_NAME_MAX + 1];
	int64_t protocol; /* Protocol.setting */
	uint32_t ranges;
	/* One of them: it begins at `first`, of which a longer one is cut. */
	bool channels, single;
	uint8_t first_len, first[WATCHER_KEY_MAX];
} Watcher;

/* Postmaster, before fork. */
size_t watchers_shmem_size(int slots);
void watchers_shmem_init(void *mem, int slots);

/* This backend's client watches so many ranges, and `one` is among them. */
void watchers_enter(const Client *c, uint32_t ranges, const FeedRange *one);
/* It has been given all changes below this cursor. One store. */
void watchers_progress(uint64_t cursor);
/* It watches nothing. A new backend calls this, too, because one that was killed has left its row. */
void watchers_leave(void);

/* False: the slot has no watcher. *lag_bytes: the applied log that it has yet to be given; 0 while it sleeps. */
bool watchers_read(int slot, Watcher *out, uint64_t *lag_bytes);
uint64_t watchers_count(void);

#endif
