/*
 * follow.h - kvctl export --follow: keeps a Redis a few seconds behind kvd, so that programs can go back to it.
 *
 * kvd's log has effects and no commands that Redis could replay, so kvctl copies whole keys, in *rounds*. A watch says
 * which keys have changed. A round reads them all at one revision, and sends them as one transaction, so that Redis has
 * a state that kvd once had. It also writes the *marker*, a key in Redis that names this state, from which kvctl can
 * resume. The first copy and very large rounds are not atomic. During those, the marker is not *whole*.
 *
 * follow.c         the start, the pace of the rounds, failures, and the end
 * follow_changes.c the watch, and the keys that it has named
 * follow_clients.c workers and imports that are still connected to Redis
 * follow_compare.c whether Redis equals kvd at the marker, where counts cannot tell
 * follow_obstacles.c what would stop a copy
 * follow_round.c   one round
 * follow_target.c  what kvctl asks of Redis: its marker, its keys, and whether another client writes
 *
 * Invariants:
 *  1. Follow.changes has all changes from Follow.base up to Follow.position, except those of a running round.
 *  2. If the marker is whole, Redis has kvd's keys as they were just before the marker's cursor.
 *  3. A round may be repeated, because it does not depend on what Redis has under the names that it writes.
 *
 * Databases have kvd's numbers, unless a name says otherwise.
 */
#ifndef KVCTL_FOLLOW_H
#define KVCTL_FOLLOW_H

#include "backup/revert_steps.h"
#include "export.h"

/* A key that has changed in kvd, as its last watch event describes it. */
typedef struct ChangedKey {
	Slice name;
	/* When the key expires, in ms since 1970 by kvd's clock, or 0 if it never does. */
	uint64_t expire_ms;
	/* The key's CollectionType. */
	uint8_t type;
	bool is_deleted;
} ChangedKey;

typedef struct DeletedRange {
	/* The bounds of the deleted keys. If `end` is empty, the range has no upper bound. */
	Slice start, end;
} DeletedRange;

/* The changes of one database that Redis still lacks. A round deletes the ranges first, and then copies the keys. */
typedef struct Changes {
	/* A ChangedKey for each key that was written or deleted. */
	KeyTable keys;
	/* A DeletedRange for each range of keys that was deleted. */
	KeyTable ranges;
	/* The memory for the end keys of `ranges`. */
	Arena ends;
	size_t end_bytes;
	/* True if all exported keys of the database were deleted. */
	bool is_flushed;
} Changes;

#define MARKER_ID_BYTES 48

/*
 * The last change of an exported key before a watch cursor. It identifies kvd's history: a kvd that runs on an old copy
 * of its data has a different change there.
 */
typedef struct LastChange {
	/* The revision and the time of the change. Both are 0 if it is not known. */
	uint64_t revision, time_ms;
} LastChange;

/* The counters and facts from Redis' INFO by which kvctl notices other writers. */
typedef struct Counts {
	char run_id[MARKER_ID_BYTES];
	uint64_t writes, evicted;
	/* The number of calls of commands that write only with some options, such as SORT. */
	uint64_t doubtful;
	/* The commands whose counts have risen since the last check, such as "INCR +1, SET +3". */
	char risen[160];
	/* The number of Redis' clients that wait in a blocking command. */
	uint64_t blocked;
	bool feeds_import, may_feed_import;
	/* True if Redis may have been a replica. Its counts then include the writes of its master. */
	bool was_replica;
	/* True if Redis writes an append-only file. */
	bool has_log;
	/* `unsaved` counts Redis' real changes since its last save. `saves` is a number that grows with each save. */
	uint64_t unsaved, saves;
} Counts;

typedef struct Marker {
	char cluster_id[MARKER_ID_BYTES], run_id[MARKER_ID_BYTES];
	uint64_t cursor;
	/* Redis has each write that kvd had answered before this time, by kvctl's wall clock. */
	uint64_t time_ms;
	/* The number of writes that Redis has counted, or UNCOUNTED if it does not report them. */
	uint64_t writes;
	/*
	 * The number of calls of commands that write only with some options, such as SORT. It is UNCOUNTED if one of them
	 * may have written.
	 */
	uint64_t doubtful;
	uint64_t evicted;
	LastChange last;
	bool is_whole;
} Marker;

#define UNCOUNTED UINT64_MAX

typedef enum RoundKind {
	/* The round before the first full copy. Its marker says that Redis has only a part of the data. */
	ROUND_BEFORE_COPY,
	ROUND_USUAL,
	/* The round that ends the export. It deletes the marker from Redis. */
	ROUND_LAST
} RoundKind;

typedef struct Follow {
	Export *export;
	Ctl *ctl;
	/* A description of the options that choose the keys, such as "database 0, prefix a". */
	Buf options;
	char cluster_id[MARKER_ID_BYTES];
	/* The shortest pause between two rounds. */
	uint64_t pause_ms;
	/* The duration of the longest round since the first copy. It is stored in the marker, too. */
	uint64_t longest_round_ms;
	/* True once Redis has a marker key of this export. */
	bool has_begun;
	/* True if only a comparison of all keys can show that Redis has the state that its marker names. */
	bool must_compare;
	/* The number of Redis' keys that --replace has deleted. It is reset once the first copy is complete. */
	uint64_t deleted;

	/* The following fields are about kvd. */
	/* A client that reads at the node that kvctl reached first. After a failure it is NULL, and the leader is asked. */
	kv_client *nearby;
	kv_watch *watch;
	/* Watch cursors: `changes` has the changes from `base` up to `position`, which is how far the watch was read. */
	uint64_t base, position;
	/* The last change that the watch has reported before `position`. */
	LastChange last;
	/* The watch's count of requests when `seams` was last updated. A different count means that it has reconnected. */
	uint64_t watch_requests;
	/* A Seam for each position at which the watch has reconnected, until changes_check_history() has checked it. */
	ARRAY_OF(struct Seam) seams;
	/* True if changes_check_history() could not tell whether kvd kept its history across a reconnection. */
	bool history_is_unproved;
	Changes changes[DATABASES];
	/* The most memory that `changes` may take, in bytes. */
	size_t changes_max;
	/* When the watch was last read, by the monotonic clock. */
	uint64_t listened_ms;
	/* True if the watch may have had more events when kvctl last stopped reading it. */
	bool has_more;
	/* How far kvctl's clock is ahead of kvd's. */
	int64_t clock_ahead_ms;
	/* kvd's answer to FUNCTION LIST, or NULL if libraries of functions are not exported. */
	kv_answer *libraries;
	/* True if kvd's libraries may differ from those in Redis. */
	bool libraries_differ;
	/* When kvd was last asked for its libraries, by the monotonic clock. */
	uint64_t listed_ms;

	/* The following fields are about Redis. */
	/* A second connection to Redis, which gets answers while the first one is in a transaction. */
	Source asked;
	/* The database that is selected on the connection `asked`, by Redis' number. */
	int asked_database;
	/* This has a bit for each database that Redis is known to have. */
	uint32_t tried;
	/* A WriteCommand for each command that Redis counts as a write. It is empty if Redis does not list them. */
	KeyTable write_commands;
	bool told_uncounted;
	/* When target_keep_alive() last made sure that neither connection to Redis is idle. */
	uint64_t alive_ms;
	/* The last marker that Redis is known to have, with the counts from when its state was last verified. */
	Marker marker;
	/* `stored` is the text of the marker in Redis, and `storing` that of the marker in the open transaction. */
	Buf stored, storing;
	/* The names of the libraries that kvctl has loaded into Redis, each followed by a space. */
	Buf loaded;
	char run_id[MARKER_ID_BYTES];
	/* The number of writes that Redis had counted when the connection was opened. */
	uint64_t writes_before;
	/* Redis' counters at the last check. */
	Counts counts;
	/* How many of the writes in `counts` were kvctl's own. */
	uint64_t counted_own;
	/* The size in bytes above which a round is split into several transactions. */
	size_t transaction_max;

	/* The following fields are about the current round. */
	bool in_round;
	kv_at at;
	/* True if this round has read from kvd. */
	bool has_read;
	/* The value of Export.writes before the open transaction. */
	uint64_t committed_writes;
	int database;
	uint64_t began_ms;
	RevertSteps pin;
	/* The number of elements that this round has copied. */
	uint64_t elements;
	/* The number of elements of the largest key in this round. */
	uint64_t largest_count;
	/* The name of this round's largest key, and the last such name that a warning has reported. */
	Buf largest, told_largest;
} Follow;

/* Returns the lowest database that is exported. The marker key is stored in that database. */
static inline int
follow_first_database(const Export *e)
{
	return e->only >= 0 ? e->only : 0;
}

static inline int
follow_last_database(const Export *e)
{
	return e->only >= 0 ? e->only : DATABASES - 1;
}

/* ---- follow.c */
/* Runs kvctl export --follow, and returns the exit code. If `replaces` is set, Redis' old keys may be deleted. */
int export_follow(Export *e, const Args *a, bool replaces);
/* Prints a warning like ctl_warn(), after clearing the progress line. */
void follow_warn(Follow *f, const char *text);
/* Returns an Export for another pass over the chosen keys of kvd, into `target`. Its progress line shows `verb`. */
Export follow_second_export(Follow *f, const ExportTarget *target, const char *verb);
/* Makes kvd keep the point `at` in its history until revert_end(). Call it often, to renew the pin. */
KV_CHECK Status follow_pin(Follow *f, RevertSteps *pin, kv_at at);

/* ---- follow_clients.c */
/* Sets the flags in *out that say whether a kvctl import reads from Redis. `replication` is that section of INFO. */
void clients_record_imports(Slice replication, Counts *out);
/* Fails if a client of Redis waits in a blocking pop, or is a kvctl import. target_check() includes this check. */
KV_CHECK Status clients_check(Follow *f);

/* ---- follow_compare.c */
/*
 * Compares Redis' keys with those that kvd had at the marker. Returns FOREIGN, and names the first difference, if they
 * differ. REQUIRES Follow.marker.is_whole. After a failure, call target_close().
 */
KV_CHECK Status compare_with_marker(Follow *f);

/* ---- follow_obstacles.c */
/* Fails at the first key of kvd that needs a database or a command that Redis refuses. */
KV_CHECK Status obstacles_of_keys(Follow *f);
/* Finds out whether Redis lets kvctl run FLUSHDB. Many servers have renamed that command, or deny it. */
KV_CHECK Status obstacles_of_flush(Follow *f, bool *may_flush);
/*
 * Fails if Redis has libraries of its own that clash with kvd's. If `replaces` is set, it counts them in *doomed
 * instead, and the next round deletes them.
 */
KV_CHECK Status obstacles_of_libraries(Follow *f, bool replaces, uint64_t *doomed);

/* ---- follow_changes.c */
/*
 * Forgets all changes, and opens the watch at `cursor`, which is the marker's, or 0 for the present. Returns
 * SNAPSHOT_GONE if kvd's history no longer reaches back to the cursor.
 */
KV_CHECK Status changes_begin(Follow *f, uint64_t cursor);
/* Adds the events that the watch has to Follow.changes, without waiting for more. It reopens a watch that has ended. */
KV_CHECK Status changes_listen(Follow *f);
void changes_close_watch(Follow *f);
/* Asks kvd's leader for its present version. Returns FOREIGN if another cluster answers, or one with older data. */
KV_CHECK Status changes_present(Follow *f, uint64_t *cursor);
/* Reads the watch up to kvd's present version. */
KV_CHECK Status changes_catch_up(Follow *f);
KV_CHECK Status changes_check_cluster(Follow *f, kv_client *client);
/*
 * Checks that kvd still has the history that the watch followed before it reconnected, and returns FOREIGN if not. If
 * that cannot be told, it sets Follow.must_compare.
 */
KV_CHECK Status changes_check_history(Follow *f);
bool changes_exist(const Changes *c);
/* Moves Follow.changes into `taken`. */
void changes_take(Follow *f, Changes taken[DATABASES]);
/* Returns the changes of a failed round to Follow.changes. Changes that have come since take precedence. */
KV_CHECK Status changes_put_back(Follow *f, const Changes taken[DATABASES]);
void changes_free(Changes all[DATABASES]);

/* ---- follow_round.c */
/*
 * Runs a round: sends Redis the keys in Follow.changes as they were at Follow.position. After a failure the changes are
 * kept, and the caller must call target_close().
 */
KV_CHECK Status round_run(Follow *f, RoundKind kind, uint64_t time_ms);
/* Stores the marker again, with the present count of writes. */
KV_CHECK Status round_renew_marker(Follow *f);
/* Does the work of the hook Export.meanwhile, which is called before each element, while a round runs. */
KV_CHECK Status round_meanwhile(Follow *f);
/* Asks kvd for its functions and its clock, and sets Follow.libraries_differ. */
KV_CHECK Status round_look_around(Follow *f);

/* ---- follow_target.c */
/* Opens both connections to Redis. A Redis that may evict any key is refused. */
KV_CHECK Status target_connect(Follow *f);
void target_close(Follow *f);
/*
 * Reopens the connections to Redis after kvctl has only read. Returns FOREIGN if another client has written meanwhile.
 */
KV_CHECK Status target_connect_again(Follow *f);
/*
 * Reads the marker from Redis into Follow.marker, and checks that no other client has written since. Returns NOT_FOUND
 * if there is no marker, and FOREIGN if kvctl cannot continue from it.
 */
KV_CHECK Status target_read_marker(Follow *f);
/*
 * Checks Redis' counters. Returns FOREIGN if another client has written, and NO_SPACE if Redis has evicted keys. `own`
 * is the number of kvctl's commands that Redis has counted as writes. REQUIRES that Redis has answered all commands
 * that kvctl has sent.
 */
KV_CHECK Status target_check(Follow *f, uint64_t own);
/* Keeps Redis' `timeout` from closing an idle connection. Call it often while kvd is being read. */
KV_CHECK Status target_keep_alive(Follow *f);
/* Notes that Redis, with the counts of the last check, has the state of its marker. */
void target_record_proof(Follow *f);
/* Reads the marker from Redis, and returns FOREIGN if it is not the one that kvctl last read or stored. */
KV_CHECK Status target_check_marker(Follow *f);
/* Selects, on the connection Follow.asked, the database of Redis that corresponds to kvd's `database`. */
KV_CHECK Status target_select(Follow *f, int database);
/* Adds the command that stores a marker, and completes *m. */
KV_CHECK Status target_write_marker(Follow *f, Marker *m, Slice libraries);
/* Says in the marker that Redis lacks a part of the data. It leaves status_detail() as it is. */
void target_invalidate_marker(Follow *f);
/* Fails if Redis lacks this database. */
KV_CHECK Status target_try_database(Follow *f, int database);
/*
 * Sets keys[] to the number of Redis' keys in each chosen database, whatever their prefix, and *clients to the number
 * of its other clients.
 */
KV_CHECK Status target_count_keys(Follow *f, uint64_t keys[DATABASES], uint64_t *clients);
/*
 * A callback of target_each_key(), which visits Redis' keys with the chosen prefix, except for the marker. After each
 * page of keys, it is called with an empty `key`.
 */
typedef Status (*TargetKeyVisit)(Follow *f, Slice key, void *arg);
KV_CHECK Status target_each_key(Follow *f, int database, TargetKeyVisit visit, void *arg);

#endif
