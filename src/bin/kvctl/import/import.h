/*
 * import.h - kvctl import: the keys of a running Redis or of its files.
 *
 * This is how data moves from Redis to kvd. kvctl reads a snapshot, and then replays the commands after it, if there
 * are any. With --follow it remains a replica of Redis, so that programs can keep writing there until they switch.
 *
 * import.c           the command
 * import_limits.c    what kvd can take
 * import_keys.c      the keys of an RDB or of a DUMP, and those that are left out
 * import_file.c      an RDB file, an append-only file, or the folder of one
 * import_server.c    a running Redis: PSYNC, or SCAN and DUMP
 * import_source.c    the connection to Redis
 * import_follow.c    the stream that Redis sends to its replicas, and its lag
 * import_replay.h    the commands of that stream, or of an append-only file
 * import_deadlines.c deadlines while commands are replayed, and the last pass
 * import_expired.c   live keys of kvd whose copies have expired
 */
#ifndef KVCTL_IMPORT_H
#define KVCTL_IMPORT_H

#include "common/integer.h"
#include "common/key_table.h"
#include "common/redis_wire.h"
#include "kvctl.h"
#include "port/conn.h"
#include "rdb/rdb.h"
#include "keys/redis_batch.h"

/* ---- import_source.c */

typedef struct SourceAddress {
	char host[256];
	uint16_t port; /* 0: `host` is the path of a Unix socket */
	char shown[264];
	bool tls;
	const char *ca;         /* or TLS_SYSTEM_CA */
	const char *cert, *key; /* of kvctl; empty: none */
	const char *side;       /* "source" or "target", as in the names of those options; NULL: it has none */
	Buf user, password;
	int database; /* -1: the URL names none */
} SourceAddress;

/* The path of a Unix socket counts as one. */
bool source_is_url(const char *text);
/* USAGE. It overwrites the password in `url`, which `ps` shows to all. */
KV_CHECK Status source_address_parse(const char *url, SourceAddress *out);
/* Takes the options --SIDE-ca, --SIDE-cert and --SIDE-key, in this order. USAGE. */
KV_CHECK Status source_address_set_tls(SourceAddress *a, const char *side, const kv_bytes *const option[3]);

typedef struct Source {
	const SourceAddress *address;
	Conn conn;
	Buf in, out;
	size_t at; /* what comes before has been taken */
	bool has_answered;
} Source;

/* Connect and log in, after closing what was open. Close it even if this fails. */
KV_CHECK Status source_connect(Source *s);
void source_close(Source *s);
/* Add a command to `out`; its words are separated by spaces. */
KV_CHECK Status source_say(Source *s, const char *fmt, ...) KV_PRINTF(2, 3);
KV_CHECK Status source_send(Source *s);
/* Receive more bytes. TIMEOUT: none came within wait_ms, or a signal came. CLOSED. */
KV_CHECK Status source_receive(Source *s, int wait_ms);
/* The same, but it waits as long as Redis may be silent, and then fails with CLOSED. */
KV_CHECK Status source_await(Source *s);
static inline Slice
source_unread(const Source *s)
{
	return s->in.len > s->at ? slice_of(s->in.data + s->at, s->in.len - s->at) : slice_of(NULL, 0);
}
/* Send `out`, and take the next answer: its first value, and the elements. They live until more is received. */
KV_CHECK Status source_answer(Source *s, RedisValue *v, Slice *elements);
/* The same, but an error of Redis is BAD_REQUEST. */
KV_CHECK Status source_expect(Source *s, RedisValue *v, Slice *elements);

/* ---- the import */

#define REPLICATION_ID_MAX 64
#define IMPORT_STRING_MAX ((size_t) 1 << 30) /* Redis has no larger block of elements */
#define EOF_MARK_BYTES 40                    /* Redis may send so many after a snapshot */

typedef struct LeftOut {
	Slice key;
	const char *why; /* NULL: the user has been told */
	Status cause;
	size_t cause_len; /* of the end of `why`, which follows the key's name */
} LeftOut;

#define SAMPLED_FIELDS 8

/* A few fields that have not expired prove that their hash has not. */
typedef struct FieldSample {
	/* Checksums of their names; 0: the place is free. */
	uint32_t live[SAMPLED_FIELDS], expired[SAMPLED_FIELDS];
	bool some_expired; /* even if they have been deleted since */
	bool more_expired; /* there may be some that `expired` lacks */
} FieldSample;

typedef struct CopyState {
	FieldSample fields;
	bool past_deadline;
	bool has_shrunk; /* since it got that deadline, so it may have become empty, and then a new key */
	bool is_deleted;
} CopyState;

typedef struct NotedCopy {
	Slice key;
	CopyState state;
} NotedCopy;

typedef struct Caches {
	bool exist[DATABASES];
	uint64_t made[DATABASES]; /* changes whenever further keys become part of a cache */
	int coordinator;          /* the shard that keeps those counts */
	/* A server of an earlier release lacks those counts. */
	bool uncounted;
	uint64_t run; /* a hash of the node's run_id; 0: the node has a cache, or does not tell its evictions */
	uint64_t evicted; /* by that node since its start */
} Caches;

/* Which damage a file may have. Each member stands for a setting of Redis. */
typedef struct Tolerance {
	bool ignores_checksum;  /* rdbchecksum no */
	bool refuses_truncated; /* aof-load-truncated no */
	uint64_t corrupt_tail;  /* aof-load-corrupt-tail-max-size */
} Tolerance;

typedef struct Import {
	Ctl *ctl;
	RedisBatch batch;
	Filling filling;
	Tolerance tolerance;
	bool follows;
	bool skips; /* keys that kvd cannot take are left out */
	/* Nothing is stored: this is a first pass, or the import goes on only to list its refusals. */
	bool checks;
	bool checked;          /* a first pass has reported all that there is to say */
	bool defers;           /* commands follow the snapshot, so no key may expire yet, and `owned` is kept */
	bool spares;           /* they come from a file, and may change only the keys in `owned` */
	bool has_databases;    /* besides database 0 */
	bool sharded;          /* a command must not name keys of several slots or shards */
	bool lacks_field_ttls; /* kvd's release or its feature level does */
	/* The one database that is imported, and where it goes; -1: all, each to its own number. */
	int only, into;
	Caches caches;        /* before the first key was stored */
	Status caches_status; /* not OK: kvd did not tell them */
	kv_answer *limits;    /* NULL: there is no cache, or the user may not list them */
	uint64_t term;        /* of the leader that has counted their evictions; 0: kvctl cannot follow those */
	uint64_t used_caches; /* a bit for each of `limits` that must not evict */
	uint32_t built_on;    /* a bit for each database that import_check_no_new_cache() has to check */
	uint64_t looked_ms;   /* by import_look_around() */
	size_t value_max;
	kv_shard_map map; /* empty unless `sharded` */
	uint64_t keys, commands, bytes;
	uint64_t expired;  /* keys that were left out, because their time was over */
	uint64_t refusals; /* keys that kvd cannot take */
	Status refusal;    /* of the first one */
	/* Gets each key or library that is left out, in place of a warning. May be NULL. */
	void (*take_left_out)(void *arg, const LeftOut *entry);
	void *take_left_out_arg;
	Arena causes; /* of LeftOut.why */
	/* Tables of bare keys and of LeftOut, by kvd's database. Those that kvd lacks share the last one. */
	KeyTable owned[DATABASES], left_out[DATABASES + 1];
	KeyTable noted_copies[DATABASES];
	uint32_t had_keys; /* a bit for each database that was not seen empty before the import */
	bool told_newer_version;
	bool met_live_key;  /* expired_check() has refused */
	bool notes_expired; /* this is a first pass, and it fills `noted_copies` */
	Progress progress;
	SourceAddress address;
	Source source;
	char replication_id[REPLICATION_ID_MAX + 1];
	int selected;    /* the database of the first commands: a replica sends no SELECT of its own */
	uint64_t offset; /* in Redis' stream of commands: all before it has been added to the batch */
} Import;

/* ---- import.c */
/* `address` is that of a running Redis, if there is one. It must outlive the import. */
void import_open(Import *m, const SourceAddress *address);
/* Asks the kvd that gets the keys what it can take. */
void import_choose_server(Import *m, kv_client *client);
/* Stores the keys of a file, or of the server if `from` is a URL. */
KV_CHECK Status import_copy(Import *m, const char *from, bool names_database);
void import_close(Import *m);

/* ---- import_limits.c */
/* Where a database of Redis goes; -1: it is not imported. USAGE: kvd cannot have it. */
KV_CHECK Status import_database(const Import *m, int database, int *here);
/* Call this before the first key is stored. A failure matters only to the next function. */
void import_note_caches(Import *m);
/* USAGE: kvd may evict this key unnoticed, and a command of Redis builds on it. NULL: any key of the database. */
KV_CHECK Status import_check_no_cache(Import *m, int here, const Slice *key);
/* Whether kvd may evict this key of database 0. */
typedef enum InCache { NOT_IN_CACHE, IN_CACHE, MAYBE_IN_CACHE } InCache;
InCache import_is_in_cache(kv_client *client, Slice key);
/* After the last such command. USAGE: their cache has evicted, or their database has got a new one. */
KV_CHECK Status import_check_no_new_cache(Import *m);
/* Between commands. Every few seconds it makes that check early, and fetches the map. */
KV_CHECK Status import_look_around(Import *m);
/* These fail with KEY_TOO_LARGE or VALUE_TOO_LARGE. */
KV_CHECK Status import_check_name(Slice key, bool collection);
KV_CHECK Status import_check_size(const Import *m, uint64_t bytes); /* of a value or an element */
KV_CHECK Status import_check_member(uint64_t bytes);                /* of any collection but a list */
KV_CHECK Status import_check_group(Slice name);                     /* also of a consumer */
KV_CHECK Status import_check_request(const Slice *word, size_t n);
KV_CHECK Status import_check_item(const Import *m, Slice key, CollectionType type, const Item *item);
/* The slot or the shard of a key. All keys of a command must have the same. */
int import_slot_or_shard(const Import *m, int database, Slice key);
int import_shard_of_place(const Import *m, int place);
/* Fetch the map again. OUTCOME_UNKNOWN: a write was repeated whose receipt may have left with a shard. */
KV_CHECK Status import_refresh_map(Import *m);

/* ---- import_keys.c */
/* A warning. The second form is for what a first pass has said already. */
void import_tell(const Import *m, const char *fmt, ...) KV_PRINTF(2, 3);
#define import_warn(m, ...) ((m)->checked ? (void) 0 : import_tell(m, __VA_ARGS__))
/* Warns once if this version of the format is newer than those that kvd knows. */
void import_note_version(Import *m, int version);
KV_CHECK Status import_check_payload(Import *m, Slice key, Slice payload);
/* Visits the fields of a DUMP payload, if it has a hash. */
KV_CHECK Status import_visit_fields(Slice payload, ItemVisit visit, void *arg);
KeyTable *import_left_out(Import *m, int here);
/*
 * kvd cannot take a key, for the cause in status_detail(). Without Import.skips this reports it, and nothing more is
 * stored. With it the report waits for import_list_left_out(), because a later command may replace the key.
 */
KV_CHECK Status import_leave_out(Import *m, int here, Slice key, Status cause);
void import_list_left_out(Import *m);
/* Fails if keys were refused, and the user has not allowed that. */
KV_CHECK Status import_verdict(Import *m);
/* Empties the tables of keys. */
void import_forget_keys(Import *m);
/* All records up to the end of an RDB. With Import.checks it only checks them. */
KV_CHECK Status import_records(Import *m, RdbReader *r);
/* One key, from the answer to DUMP. */
KV_CHECK Status import_payload(Import *m, Slice payload, RdbRecord *record);
/* Sends a SCRIPT or FUNCTION command, also across a failover. REQUIRES an empty batch. */
KV_CHECK Status import_send_everywhere(Import *m, const Slice *word, size_t n);
/* A FUNCTION command. If kvd refuses it, that counts as a key that kvd cannot take. */
KV_CHECK Status import_function(Import *m, const Slice *word, size_t n);
KV_CHECK Status import_library(Import *m, Slice text);
/* Set Import.keys to the number of owned keys that exist. */
KV_CHECK Status import_count_owned(Import *m);

/* ---- import_file.c, import_server.c */
KV_CHECK Status import_file(Import *m, const char *path);
/* names_database: the URL has chosen one, and no option. */
KV_CHECK Status import_server(Import *m, bool names_database);

/* ---- import_follow.c */
/* Apply Redis' commands until a signal comes and all before it are stored. */
KV_CHECK Status import_follow(Import *m);

/* ---- import_expired.c */
/* Sets Import.had_keys. */
void expired_begin(Import *m);
void expired_sample_item(FieldSample *fields, const Item *item);
bool expired_is_possible(const CopyState *state);
KV_CHECK Status expired_note(Import *m, int here, Slice key, CopyState state);
/* A translated command, whose deadline is deferred, writes this key. `key` is one of its words. */
KV_CHECK Status expired_note_write(Import *m, int selected, const Slice *word, size_t n, int here, Slice key);
void expired_note_flush(Import *m, int here);
void expired_forget(Import *m, int here, Slice key);
/* Forgets the noted keys. USAGE: some are live in kvd, and this has listed them. */
KV_CHECK Status expired_check(Import *m);

/* ---- import_deadlines.c */
/* The deadline that a key has while commands are replayed, in ms since 1970. */
uint64_t deadline_deferred(int64_t at_ms);
bool deadline_is_deferred(int64_t at_ms);
/* A command whose deadline is deferred. Its words point into the original and into this struct. */
typedef struct DeferredCommand {
	Buf words;
	char digits[INTEGER_TEXT_MAX];
} DeferredCommand;
/* If the command sets a deadline, *word and *n become those of one that sets the deferred one. */
KV_CHECK Status deadline_defer_command(const Slice **word, size_t *n, DeferredCommand *memory);
/* False: the server runs a release without TTLs of fields. */
bool knows_field_deadlines(kv_client *client);
/* Give each key with a deferred deadline its real one. *keys: how many there were. */
KV_CHECK Status deadlines_restore(Import *m, uint64_t *keys);
/* Of any case. */
bool word_is(Slice word, const char *name);

#endif
