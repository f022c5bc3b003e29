/*
 * launcher_shared.h - what kvd-redis-server, the launcher, shares with the kvd that it has started.
 *
 * The launcher stands in for redis-server: it reads the *directives* of redis.conf, and writes the *dump*, Redis' RDB
 * file. But commands such as CONFIG GET and BGSAVE arrive at the server's *backends*, the processes that serve
 * clients.
 *
 * The server inherits a piece of memory and a socket. The memory has what backends read often: the directives, and the
 * state of the dump. The socket takes requests to the launcher. Both outlast a restart of the server after a crash.
 */
#ifndef PORT_LAUNCHER_SHARED_H
#define PORT_LAUNCHER_SHARED_H

#include <stdatomic.h>

#include "common/bytes.h"
#include "common/kv_assert.h"

#define LAUNCHER_PAIRS_MAX 32768
#define LAUNCHER_PATH_MAX 4096
#define LAUNCHER_REQUEST_MAX 65536
#define LAUNCHER_DOWNLOADS_MAX 256
#define LAUNCHER_KEY_DIGITS 64
/* This environment variable passes LauncherShared.dump_key to the kvctl that writes a dump. */
#define LAUNCHER_KEY_VARIABLE "KVCTL_DUMP_KEY"

/*
 * This marker file shows that kvd-redis-server has written a dump of the data directory. Under a plain kvd, backup
 * scripts would keep copying that dump, although it gets no further writes.
 */
#define LAUNCHER_MARKER_DUMPED "dumped"
#define LAUNCHER_DUMPED_FILE "redis-server." LAUNCHER_MARKER_DUMPED
#define LAUNCHER_DUMPS_ENDED                                                                                 \
	"only kvd-redis-server writes dumps, so the last one gets no further writes. Use kvctl backup, and "     \
	"then remove " LAUNCHER_DUMPED_FILE " from the data directory"

/* A list of names and values. `text` has them alternately, each with its terminating zero. */
typedef struct LauncherPairs {
	size_t len;
	char text[LAUNCHER_PAIRS_MAX];
} LauncherPairs;

/*
 * The memory that kvd-redis-server, the launcher, shares with its server. Any process reads any field without a lock.
 * Only reports for people combine several fields.
 */
typedef struct LauncherShared {
	/*
	 * The server counts changes only while this is set. The postmaster sets it once the log is replayed, and the
	 * launcher clears it before it starts a server.
	 */
	_Atomic bool counts_changes;
	/*
	 * The number of changes to the data. The server adds to it after a change has become visible, so a later snapshot
	 * has all that were counted.
	 */
	_Alignas(64) _Atomic uint64_t changes;
	/* Each backend that answers SYNC takes one element. The postmaster clears all of them after a crash. */
	_Atomic uint64_t downloads[LAUNCHER_DOWNLOADS_MAX];

	/* -- the launcher writes the fields from here to `directives`, at any time */
	/* The dump contains the changes up to this value of `changes`. */
	_Alignas(64) _Atomic uint64_t saved_changes;
	_Atomic uint64_t saves;
	/* The time that LASTSAVE reports, in seconds since 1970. */
	_Atomic int64_t last_save_s;
	/* The monotonic time at which the current dump began, or 0 if none is being written. */
	_Atomic int64_t save_began_ms;
	/* How long the last attempt to write a dump took, or -1 if there was none. */
	_Atomic int64_t save_took_s;
	_Atomic bool save_has_failed;
	/* The value of `changes` up to which the append-only files have the data, and the number of their rewrites. */
	_Atomic uint64_t rewritten_changes, rewrites;
	_Atomic bool is_rewriting, rewrite_has_failed;
	/* An export is running or queued, for the dump, the append-only files or SYNC. */
	_Atomic bool is_exporting;
	/* No client has asked for the latest export. */
	_Atomic bool dump_is_automatic;
	/* The server may answer writes before it syncs its log, as appendfsync allows (storage/wal_defer.h). */
	_Atomic bool defers_syncs;
	/* The script_timeout that the directive lua-time-limit has set, or 0 if it was not given. */
	_Atomic int64_t script_ms;
	/* A sequence counter for `directives`. It is odd while the launcher changes them. */
	_Atomic uint32_t edits;
	LauncherPairs directives;

	/*
	 * -- the process that writes a dump adds to these two, and the launcher reads and clears them after it has exited
	 */
	/* The time that the dump's process has only waited for the server's next sync. */
	_Atomic uint64_t dump_idle_ms;
	/* A bit for each target that the dump's process has written: TO_DUMP, TO_LOG and TO_CLIENTS of launcher.h. */
	_Atomic unsigned dump_reached;

	/* -- the launcher writes the remaining fields while no server runs */
	/* The server runs only for an import, and answers LOADING to Redis clients. */
	bool is_loading;
	/* The path of redis.conf, or "" if none was given. */
	char config_file[LAUNCHER_PATH_MAX];
	/* The random key with which the processes that write dumps log in (backend/dump_login.h). */
	char dump_key[LAUNCHER_KEY_DIGITS + 1];
	/* The old and new name from each rename-command directive, in the order of the lines. */
	LauncherPairs renames;
} LauncherShared;

/* The memory that is shared with kvd-redis-server, or NULL if that program has not started this server. */
extern LauncherShared *launcher;

/*
 * Returns the pair at the offset *at, which has to be 0 at first, and advances *at. Returns false at the end of the
 * list.
 */
bool launcher_pairs_next(const LauncherPairs *p, size_t *at, const char **name, const char **value);
/* Returns the value of `name`, ignoring case, or NULL if the list has no such name. */
const char *launcher_pairs_find(const LauncherPairs *p, Slice name);
KV_CHECK Status launcher_pairs_add(LauncherPairs *p, const char *name, const char *value);

/* ---- in the launcher */
/*
 * Creates the shared memory and the socket for the server. *requests becomes readable when the server has sent a
 * request.
 */
KV_CHECK Status launcher_shared_make(int *requests);
/*
 * Lets the shared memory and the socket survive an exec. Call it in the forked child that is about to become the
 * server.
 */
KV_CHECK Status launcher_shared_hand_over(void);
void launcher_publish(const LauncherPairs *directives);
/*
 * Receives the server's next request, a Redis command, and returns its length, or 0 if there is none. The caller
 * answers on *answer_fd and closes it, unless that is -1.
 */
size_t launcher_take_request(char request[LAUNCHER_REQUEST_MAX], int *answer_fd);

/* ---- in the server */
/*
 * Maps the memory that kvd-redis-server has passed to this server, and sets `launcher`. Without a launcher it does
 * nothing. Call it once, before any fork.
 */
KV_CHECK Status launcher_shared_attach(void);
/* Returns whether kvd-redis-server has written dumps of this data directory, but has not started this server. */
bool launcher_has_left_dump(void);
/* Copies the names and values of the launcher's directives to *out. The list is empty without a launcher. */
void launcher_directives(LauncherPairs *out);
/*
 * Sends a request of `n` words to the launcher, with a copy of answer_fd for its answer. It never waits, and returns
 * BUSY if the socket does not take the request.
 */
KV_CHECK Status launcher_send(const Slice *word, size_t n, int answer_fd);

static inline void
launcher_count_changes(uint64_t n)
{
	if (launcher != NULL && n > 0 && atomic_load_explicit(&launcher->counts_changes, memory_order_relaxed))
		atomic_fetch_add(&launcher->changes, n);
}

static inline bool
launcher_is_loading(void)
{
	return launcher != NULL && launcher->is_loading;
}

/* Returns the number of changes that the dump lacks. REQUIRES a launcher. */
static inline uint64_t
launcher_unsaved_changes(void)
{
	KV_DEBUG_ASSERT(launcher != NULL);
	/* This is read first, so that the difference cannot be negative. */
	uint64_t saved = atomic_load(&launcher->saved_changes);

	return atomic_load(&launcher->changes) - saved;
}

/* Returns the number of changes that the append-only files lack. REQUIRES a launcher. */
static inline uint64_t
launcher_unrewritten_changes(void)
{
	uint64_t rewritten = atomic_load(&launcher->rewritten_changes);

	KV_DEBUG_ASSERT(launcher != NULL);
	return atomic_load(&launcher->changes) - rewritten;
}

#endif
