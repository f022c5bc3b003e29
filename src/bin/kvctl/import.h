/*
 * import.h - kvctl import: the keys of an RDB file or of a running Redis.
 *
 * import.c           the command; the keys of an RDB, or of SCAN and DUMP
 * import_source.c    the connection to Redis
 * import_follow.c    the commands that Redis sends to its replicas
 * import_deadlines.c deadlines while kvd follows, and the last pass
 */
#ifndef KVCTL_IMPORT_H
#define KVCTL_IMPORT_H

#include "common/integer.h"
#include "common/redis_wire.h"
#include "kvctl.h"
#include "port/conn.h"
#include "redis_batch.h"

/* ---- import_source.c */

typedef struct SourceAddress {
	char host[256];
	uint16_t port;
	bool tls;
	const char *ca; /* NULL: those that the system trusts */
	Buf user, password;
	int database; /* -1: the URL names none */
} SourceAddress;

bool source_is_url(const char *text);
/* USAGE. It overwrites the password in `url`, which `ps` shows to all. */
KV_CHECK Status source_address_parse(const char *url, SourceAddress *out);

typedef struct Source {
	const SourceAddress *address;
	Conn conn;
	Buf in, out;
	size_t at; /* what comes before has been taken */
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

typedef struct Import {
	Ctl *ctl;
	RedisBatch batch;
	Filling filling;
	bool follows;
	bool sharded; /* a command must not name keys of several slots or shards */
	int only,
		into; /* the one database that is imported, and where it goes; -1: all, each to its own number */
	uint64_t keys, bytes;
	Progress progress;
	SourceAddress address;
	Source source;
	char replication_id[REPLICATION_ID_MAX + 1];
	uint64_t offset; /* in Redis' stream of commands: all before it has been added to the batch */
} Import;

/* Where a database of Redis goes; -1: it is left out. USAGE: kvd cannot have it. */
KV_CHECK Status import_database(const Import *m, int database, int *here);

/* ---- import_follow.c */
/* Apply Redis' commands until a signal comes and all before it are stored. */
KV_CHECK Status import_follow(Import *m);

/* ---- import_deadlines.c */
/* The deadline that a key has while kvd follows, in ms since 1970. */
uint64_t deadline_deferred(int64_t at_ms);
/* A command whose deadline is deferred. Its words point into the original and into this struct. */
typedef struct DeferredCommand {
	Buf words;
	char digits[INTEGER_TEXT_MAX];
} DeferredCommand;
/* If the command sets a deadline, *word and *n become those of one that sets the deferred one. */
KV_CHECK Status deadline_defer_command(const Slice **word, size_t *n, DeferredCommand *memory);
/* Give each key with a deferred deadline its real one. *keys: how many there were. */
KV_CHECK Status deadlines_restore(Import *m, uint64_t *keys);
/* Of any case. */
bool word_is(Slice word, const char *name);

#endif
