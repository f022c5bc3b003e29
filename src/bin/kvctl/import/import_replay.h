/*
 * import_replay.h - kvctl import: applies the commands that Redis writes for its replicas and its append-only file.
 *
 * An import copies a snapshot of Redis, and then *replays* the later writes on kvd. They cannot just be forwarded: kvd
 * may lack a newer command, or the import may have skipped (*left out*) a key that kvd cannot store. A *unit* is what
 * Redis ran atomically: one command, or a MULTI up to its EXEC.
 *
 * import_replay.c    parses the commands, and sends them in transactions
 * import_effects.c   finds the keys of a command, and drops it if one of them was skipped
 * import_translate.c rewrites commands of newer servers as older ones
 * import_streams.c   the same for streams; the counters of consumer groups
 */
#ifndef KVCTL_IMPORT_REPLAY_H
#define KVCTL_IMPORT_REPLAY_H

#include "import.h"

/* Begin with { .import = ... }. Free with replay_free(). */
typedef struct Replay {
	Import *import;
	int database;          /* that Redis has selected */
	int here;              /* where the present command goes */
	bool atomic;           /* its unit has to stay in one transaction */
	bool malformed;        /* the last failure is that bytes are no command */
	ARRAY_OF(Slice) words; /* of that command */
	ARRAY_OF(Slice) made;  /* of a translation */
	Buf payload;           /* of a RESTORE, if kvd would not take its version or its checksum */
	DeferredCommand deferred;
	Buf waiting, waiting_bytes, waiting_words; /* the commands of the next transaction */
	RedisBatch asking;
	KeyTable names;                    /* of commands: does kvd have it? */
	bool asked_policies, has_policies; /* does each node of kvd know DELREF and ACKED? */
	/* The streams for which Redis has sent XCLAIM. Each key follows a byte with its database here. */
	KeyTable claims;
} Replay;

/* ---- import_replay.c */
/* Store the commands that have come whole, and take them off the front. A MULTI is whole with its EXEC. */
KV_CHECK Status replay_commands(Replay *r, Slice *in);
/* Take off the lines that an append-only file has between its commands, such as "#TS:1798379627". */
void replay_skip_notes(Slice *in);
/* One command that kvd has, for the database Replay.here. With Import.checks it is replay_check(). */
KV_CHECK Status replay_write(Replay *r, const Slice *word, size_t n);
/* A command about whole databases, in a transaction of its own. */
KV_CHECK Status replay_write_alone(Replay *r, int database, const Slice *word, size_t n);
KV_CHECK Status replay_send(Replay *r);
/* Ask kvd. The answer and its elements live until the next question. */
KV_CHECK Status replay_ask_aside(Replay *r, const Slice *word, size_t n, RedisValue *v, Slice *elements);
/* The same for a question about keys. It first stores all that waits, and so splits a MULTI. */
KV_CHECK Status replay_ask(Replay *r, const Slice *word, size_t n, RedisValue *v, Slice *elements);
void replay_free(Replay *r);

/* ---- import_effects.c */
/* Apply a command of Redis to the database Replay.here. */
KV_CHECK Status replay_apply(Replay *r, Slice *word, size_t n);
/* Would kvd take this command, which it has, with these keys and of this size? */
KV_CHECK Status replay_check(Replay *r, const Slice *word, size_t n);
/* The shard that has the keys of this command. 0: not known. */
int replay_shard(Replay *r, const Slice *word, size_t n);

/* ---- import_translate.c */
/* Write a command, or others that have the same effect. With Import.checks it fails if kvd cannot hold the result. */
KV_CHECK Status translate_command(Replay *r, Slice *word, size_t n);
/* BAD_VERSION: kvd lacks this command. */
KV_CHECK Status translate_check_known(Replay *r, Slice name);
/* Returns PROTOCOL. */
KV_CHECK Status translate_malformed(Replay *r, Slice name);

/* ---- import_streams.c */
KV_CHECK Status translate_xadd(Replay *r, Slice *word, size_t n);
KV_CHECK Status translate_xdelex(Replay *r, Slice *word, size_t n);
KV_CHECK Status translate_xgroup(Replay *r, Slice *word, size_t n);
KV_CHECK Status translate_xclaim(Replay *r, Slice *word, size_t n);
/* Redis 7.0 does not tell its replicas how many entries a group has read. So ask it, after the last command. */
KV_CHECK Status groups_copy_counters(Replay *r, Source *redis);

#endif
