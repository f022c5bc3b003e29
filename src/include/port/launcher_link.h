/*
 * launcher_link.h - what kvd-redis-server, the launcher, shares with the kvd that it has started.
 *
 * The launcher stands in for redis-server: it reads the *directives* of redis.conf, and writes the *dump*, Redis' RDB
 * file. But commands such as CONFIG GET and BGSAVE arrive at the server's *backends*, the processes that serve
 * clients.
 *
 * The server inherits a piece of memory and a socket. The memory has what backends read often: the directives, and the
 * state of the dump. The socket takes requests to the launcher. Both outlast a restart of the server after a crash.
 */
#ifndef PORT_LAUNCHER_LINK_H
#define PORT_LAUNCHER_LINK_H

#include <stdatomic.h>

#include "common/bytes.h"

#define LAUNCHER_PAIRS_MAX 32768
#define LAUNCHER_PATH_MAX 4096
#define LAUNCHER_REQUEST_MAX 65536
#define LAUNCHER_DOWNLOADS_MAX 256
#define LAUNCHER_KEY_DIGITS 64
#define LAUNCHER_KEY_VARIABLE "KVCTL_DUMP_KEY" /* gives dump_key to the kvctl that writes a dump */

/* The launcher has written a dump of this data directory. Without the launcher, scripts would copy that for ever. */
#define LAUNCHER_MARK_DUMPED "dumped"
#define LAUNCHER_DUMPED_FILE "redis-server." LAUNCHER_MARK_DUMPED
#define LAUNCHER_DUMPS_ENDED                                                                                 \
	"only kvd-redis-server writes dumps, so the last one gets no further writes. Use kvctl backup, and "     \
	"then remove " LAUNCHER_DUMPED_FILE " from the data directory"

/* Names and values in turn, each with its NUL. */
typedef struct LauncherPairs {
	size_t len;
	char text[LAUNCHER_PAIRS_MAX];
} LauncherPairs;

/* Anybody reads any field without a lock. Only reports for people combine several of them. */
typedef struct LauncherShared {
	/* -- the postmaster sets it when the log is replayed, and the launcher clears it before it starts a server */
	_Atomic bool counts_changes;
	/* -- the server adds to it after a change has become visible. So a later snapshot has all that were counted */
	_Alignas(64) _Atomic uint64_t changes;
	/* -- backends that answer SYNC each take a place, and the postmaster clears all after a crash */
	_Atomic uint64_t downloads[LAUNCHER_DOWNLOADS_MAX];
	/* -- the WAL writer. With less free space than this, the server asks the launcher to remove what it can */
	_Atomic uint64_t free_space_wanted;
	/* -- the server sets it, and the launcher clears it when it has done so */
	_Atomic bool needs_space;

	/* -- the launcher, at any time */
	_Alignas(64) _Atomic uint64_t saved_changes; /* so many of the changes are in the dump */
	_Atomic uint64_t saves;
	_Atomic int64_t last_save_s;   /* since 1970 */
	_Atomic int64_t save_began_ms; /* monotonic; 0: no dump is being written */
	_Atomic int64_t save_took_s;   /* the last attempt; -1: there was none */
	_Atomic bool save_has_failed;
	_Atomic uint64_t rewritten_changes, rewrites; /* the same for the append-only files */
	_Atomic bool is_rewriting, rewrite_has_failed;
	_Atomic bool can_free_space;    /* it has or writes append-only files that nobody has asked for */
	_Atomic bool files_are_removed; /* it has removed those for their space, and has written none since */
	_Atomic bool is_exporting;      /* for any of these files, or for SYNC */
	_Atomic bool dump_is_automatic; /* no client has asked for the latest one */
	_Atomic bool defers_syncs;      /* the word that the log follows (storage/wal_defer.h) */
	_Atomic int64_t script_ms;      /* the script_timeout that lua-time-limit has set, or 0 */
	_Atomic uint32_t edits;         /* odd while `directives` changes */
	LauncherPairs directives;

	/* -- the process that writes a dump adds to it, and the launcher takes it when that has ended */
	_Atomic uint64_t dump_idle_ms; /* it only waited for the server's next sync */
	_Atomic unsigned dump_reached; /* a bit for each of its targets */

	/* -- the launcher, while no server runs */
	bool is_loading;                     /* this server only takes the import, and tells Redis clients so */
	char config_file[LAUNCHER_PATH_MAX]; /* empty: there is none */
	char dump_key[LAUNCHER_KEY_DIGITS + 1]; /* backend/dump_login.h */
	LauncherPairs renames; /* rename-command: each old name and its new one, in the order of the lines */
} LauncherShared;

/* NULL: no launcher has started this server. */
extern LauncherShared *launcher;

/* Take the pair at *at, which is 0 at first. False: there is no more. */
bool launcher_pairs_next(const LauncherPairs *p, size_t *at, const char **name, const char **value);
/* The value of a name, in any letter case; NULL: there is none. */
const char *launcher_pairs_find(const LauncherPairs *p, Slice name);
KV_CHECK Status launcher_pairs_add(LauncherPairs *p, const char *name, const char *value);

/* ---- in the launcher */
/* *requests becomes readable when the server has one. */
KV_CHECK Status launcher_link_make(int *requests);
/* In the child, before it becomes the server. */
KV_CHECK Status launcher_link_hand_over(void);
void launcher_publish(const LauncherPairs *directives);
/* The length of the next request, a Redis command; 0: none. The caller answers at *answer_fd, and closes it. */
size_t launcher_take_request(char request[LAUNCHER_REQUEST_MAX], int *answer_fd);

/* ---- in the server */
/* Once, before any fork. Without a launcher it does nothing. */
KV_CHECK Status launcher_link_attach(void);
/* Has a launcher written dumps of this data directory, although none runs now? */
bool launcher_has_left_dump(void);
/* They are empty without a launcher. */
void launcher_directives(LauncherPairs *out);
/* The launcher gets its own copy of answer_fd. It never waits. */
KV_CHECK Status launcher_send(const Slice *word, size_t n, int answer_fd);
/* Publishes how much free space the server wants, and asks for more if `left` is less. This never waits. */
void launcher_note_free_space(uint64_t left, uint64_t wanted);
/* Asks for disk space, and waits for it for a limited time. Returns false at once if the launcher can free none. */
bool launcher_await_space(void);

static inline bool
launcher_can_free_space(void)
{
	return launcher != NULL && atomic_load(&launcher->can_free_space);
}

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

/* The changes that the dump lacks. REQUIRES a launcher. */
static inline uint64_t
launcher_unsaved_changes(void)
{
	uint64_t saved = atomic_load(&launcher->saved_changes); /* first, since both only rise */

	return atomic_load(&launcher->changes) - saved;
}

/* The same for the append-only files. */
static inline uint64_t
launcher_unrewritten_changes(void)
{
	uint64_t rewritten = atomic_load(&launcher->rewritten_changes);

	return atomic_load(&launcher->changes) - rewritten;
}

#endif
