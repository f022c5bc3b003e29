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
 * follow_target.c  what kvctl asks of Redis: its marker, its keys, and whether somebody else writes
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

/* The last event of a key. */
typedef struct ChangedKey {
	Slice name;
	uint64_t expire_ms; /* by kvd's clock */
	uint8_t type;       /* CollectionType */
	bool is_deleted;
} ChangedKey;

typedef struct DeletedRange {
	Slice start, end; /* an empty end: none */
} DeletedRange;

/* Of one database. Deletions of ranges come first, and then the keys. */
typedef struct Changes {
	KeyTable keys;   /* ChangedKey */
	KeyTable ranges; /* DeletedRange */
	Arena ends;      /* of these */
	size_t end_bytes;
	bool is_flushed; /* all chosen keys were deleted */
} Changes;

#define MARKER_ID_BYTES 48

/* The last change of a chosen key before a cursor. An old copy of kvd's data has another one there. */
typedef struct LastChange {
	uint64_t revision, time_ms; /* 0: it is not known */
} LastChange;

/* What INFO says. */
typedef struct Counts {
	char run_id[MARKER_ID_BYTES];
	uint64_t writes, evicted;
	uint64_t doubtful; /* calls of commands that write only with some options, such as SORT */
	char risen[160];   /* since the last look, such as "INCR +1, SET +3" */
	uint64_t blocked;  /* clients */
	bool feeds_import, may_feed_import;
	bool was_replica;        /* perhaps; then it has also counted the writes of its master */
	bool has_log;            /* an append-only file */
	uint64_t unsaved, saves; /* the first one grows with each real write; the second one with each save */
} Counts;

typedef struct Marker {
	char cluster_id[MARKER_ID_BYTES], run_id[MARKER_ID_BYTES];
	uint64_t cursor;
	uint64_t time_ms;  /* Redis has each write that kvd has answered before, by kvctl's clock */
	uint64_t writes;   /* that Redis has counted; UNCOUNTED: it does not say */
	uint64_t doubtful; /* as in Counts; UNCOUNTED: one of them may have written */
	uint64_t evicted;
	LastChange last;
	bool is_whole;
} Marker;

#define UNCOUNTED UINT64_MAX

typedef enum RoundKind {
	ROUND_BEFORE_COPY, /* its marker is not whole */
	ROUND_USUAL,
	ROUND_LAST /* it deletes the marker */
} RoundKind;

typedef struct Follow {
	Export *export;
	Ctl *ctl;
	Buf options; /* that choose the keys, as text */
	char cluster_id[MARKER_ID_BYTES];
	uint64_t pause_ms;         /* between two rounds, at least */
	uint64_t longest_round_ms; /* since the first copy; the marker keeps it */
	bool has_begun;            /* Redis has a marker of this export */
	bool must_compare;         /* only a comparison can show that Redis has the state of its marker */
	uint64_t deleted;          /* keys of Redis, by --replace */

	/* kvd: */
	/* Reads at the node that kvctl has reached first, until it fails; NULL: the leader reads. */
	kv_client *nearby;
	kv_watch *watch;
	uint64_t base, position; /* cursors */
	LastChange last;         /* before `position` */
	uint64_t watch_requests; /* that `seams` accounts for */
	Buf seams; /* where the watch has connected again; changes_check_history() has not seen them */
	bool history_is_unproved; /* it could not tell at one of them */
	Changes changes[DATABASES];
	size_t changes_max;     /* bytes */
	uint64_t listened_ms;   /* when the watch was last read */
	bool has_more;          /* it had more to give then */
	int64_t clock_ahead_ms; /* kvctl's, compared with kvd's */
	kv_answer *libraries;   /* kvd's; NULL: they are not exported */
	bool libraries_differ;  /* from those in Redis, perhaps */
	uint64_t listed_ms;     /* when kvd was last asked for them */

	/* Redis: */
	Source asked;       /* a second connection, which gets answers while the first one is in a transaction */
	int asked_database; /* of Redis */
	uint32_t tried;     /* a bit for each database that Redis is known to have */
	KeyTable write_commands; /* of WriteCommand; empty: Redis does not say them */
	bool told_uncounted;
	uint64_t alive_ms;   /* when both connections have last sent something, at the latest */
	Marker marker;       /* the last one that Redis is known to have, with the counts of the last proof */
	Buf stored, storing; /* the text of the marker in Redis; that in the open transaction */
	Buf loaded;          /* the libraries that kvctl has loaded there, each name followed by a space */
	char run_id[MARKER_ID_BYTES];
	uint64_t writes_before; /* what Redis had counted when the connection was opened */
	Counts counts;          /* of the last check */
	uint64_t counted_own;   /* kvctl's writes among them */
	size_t transaction_max; /* bytes */

	/* The round: */
	bool in_round;
	kv_at at;
	bool has_read;             /* from kvd */
	uint64_t committed_writes; /* Export.writes before the open transaction */
	int database;
	uint64_t began_ms;
	RevertSteps pin;
	uint64_t elements;         /* that it has copied */
	uint64_t largest_count;    /* of one key */
	Buf largest, told_largest; /* that key; the last one that a warning has named */
} Follow;

/* It has the marker. */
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
/* The exit code. replaces: it may delete the chosen keys of Redis. */
int export_follow(Export *e, const Args *a, bool replaces);
/* As ctl_warn(), in place of the line of progress. */
void follow_warn(Follow *f, const char *text);
/* For another pass over the chosen keys of kvd. verb: for its progress. */
Export follow_second_export(Follow *f, const ExportTarget *target, const char *verb);
/* Call it often: kvd's history keeps this point until revert_end(). */
KV_CHECK Status follow_pin(Follow *f, RevertSteps *pin, kv_at at);

/* ---- follow_clients.c */
/* replication: that section of INFO. */
void clients_note_imports(Slice replication, Counts *out);
/* Fails if a client of Redis waits for a job, or is an import. target_check() includes that. */
KV_CHECK Status clients_check(Follow *f);

/* ---- follow_compare.c */
/* REQUIRES a whole marker. FOREIGN names the first difference. After a failure target_close() has to follow. */
KV_CHECK Status compare_with_marker(Follow *f);

/* ---- follow_obstacles.c */
/* Fails at the first key of kvd that needs a database or a command that Redis refuses. */
KV_CHECK Status obstacles_of_keys(Follow *f);
/* Many servers have renamed FLUSHDB, or deny it. */
KV_CHECK Status obstacles_of_flush(Follow *f, bool *may_flush);
/* Refuses Redis' own libraries that clash with kvd's. replaces: it counts them, and the next round deletes them. */
KV_CHECK Status obstacles_of_libraries(Follow *f, bool replaces, uint64_t *doomed);

/* ---- follow_changes.c */
/* Forgets all changes, and opens the watch at this cursor, which is the marker's; 0: now. SNAPSHOT_GONE. */
KV_CHECK Status changes_begin(Follow *f, uint64_t cursor);
/* Takes what the watch has, without waiting for more. It opens a watch again that has ended. */
KV_CHECK Status changes_listen(Follow *f);
void changes_close_watch(Follow *f);
/* kvd's present version, from the leader. FOREIGN: it is another cluster now. */
KV_CHECK Status changes_present(Follow *f, uint64_t *cursor);
/* Reads the watch up to kvd's present version. */
KV_CHECK Status changes_catch_up(Follow *f);
KV_CHECK Status changes_check_cluster(Follow *f, kv_client *client);
/* FOREIGN: kvd has another history than the one that the watch has followed. It may set Follow.must_compare. */
KV_CHECK Status changes_check_history(Follow *f);
bool changes_exist(const Changes *c);
/* Moves Follow.changes into `taken`. */
void changes_take(Follow *f, Changes taken[DATABASES]);
/* Puts them back, before those that have come since. */
KV_CHECK Status changes_put_back(Follow *f, const Changes taken[DATABASES]);
void changes_free(Changes all[DATABASES]);

/* ---- follow_round.c */
/* Sends Follow.changes, as of Follow.position. After a failure they stay, and target_close() has to follow. */
KV_CHECK Status round_run(Follow *f, RoundKind kind, uint64_t time_ms);
/* Stores the marker again, with the present count of writes. */
KV_CHECK Status round_renew_marker(Follow *f);
/* Export.meanwhile, during a round. */
KV_CHECK Status round_meanwhile(Follow *f);
/* Asks kvd for its functions and its clock, and sets Follow.libraries_differ. */
KV_CHECK Status round_look_around(Follow *f);

/* ---- follow_target.c */
/* Opens both connections. A Redis that may evict any key is refused. */
KV_CHECK Status target_connect(Follow *f);
void target_close(Follow *f);
/* New connections, after kvctl has only read. FOREIGN: somebody has written meanwhile. */
KV_CHECK Status target_connect_again(Follow *f);
/*
 * Reads the marker into Follow.marker, and checks that nobody else has written since. NOT_FOUND: there is none.
 * FOREIGN: kvctl cannot continue from it.
 */
KV_CHECK Status target_read_marker(Follow *f);
/*
 * FOREIGN: somebody else has written. NO_SPACE: Redis has evicted keys. REQUIRES that Redis has answered all of
 * kvctl's commands. own: so many of them it has counted as writes.
 */
KV_CHECK Status target_check(Follow *f, uint64_t own);
/* Call it often while kvd is read, so that Redis' `timeout` does not close a connection. */
KV_CHECK Status target_keep_alive(Follow *f);
/* Notes that Redis, with the counts of the last check, has the state of its marker. */
void target_note_proof(Follow *f);
/* FOREIGN: the marker is not the one that kvctl has last read or stored. */
KV_CHECK Status target_check_marker(Follow *f);
/* For Follow.asked. */
KV_CHECK Status target_select(Follow *f, int database);
/* Adds the command that stores a marker, and completes *m. */
KV_CHECK Status target_write_marker(Follow *f, Marker *m, Slice libraries);
/* Says in the marker that Redis lacks a part of the data. It leaves status_detail() as it is. */
void target_spoil_marker(Follow *f);
/* Fails if Redis lacks this database. */
KV_CHECK Status target_try_database(Follow *f, int database);
/* keys[]: how many each chosen database has, whatever their prefix. */
KV_CHECK Status target_count_keys(Follow *f, uint64_t keys[DATABASES], uint64_t *clients);
/* Visits the keys of Redis that have the chosen prefix, but not the marker. `key` is empty after each page. */
typedef Status (*TargetKeyVisit)(Follow *f, Slice key, void *arg);
KV_CHECK Status target_each_key(Follow *f, int database, TargetKeyVisit visit, void *arg);

#endif
