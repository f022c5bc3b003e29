/*
 * export.h - kvctl export: kvd's keys for a Redis.
 *
 * An export is the way back from kvd to Redis. One reader walks the keys, and gives them to a *target*, which writes a
 * file or a server. A collection is passed on one element, or *item*, at a time, because it may be large.
 *
 * export.c        the command, which reads the keys
 * export_file.c   an RDB file
 * export_server.c a running Redis
 * follow.h        --follow
 */
#ifndef KVCTL_EXPORT_H
#define KVCTL_EXPORT_H

#include "import/import.h"

typedef struct ExportKey {
	Slice name;
	CollectionType type; /* TYPE_NONE: a string, which is one ITEM_MEMBER */
	uint64_t count;      /* of elements */
	uint64_t expire_ms;  /* since 1970; 0: never */
	bool has_deadlines;  /* of fields */
} ExportKey;

typedef struct Export Export;

/* Where the keys go. The functions are called in this order; those of a key once for each key. */
typedef struct ExportTarget {
	Status (*open)(Export *e, const char *name);
	Status (*library)(Export *e, Slice text);
	Status (*database)(Export *e, int database);
	Status (*begin_key)(Export *e);
	Status (*item)(Export *e, const Item *item); /* NULL: it needs no values, and no end_key */
	Status (*end_key)(Export *e);
	/* Called also after a failure, with its status. */
	Status (*close)(Export *e, Status st);
} ExportTarget;

extern const ExportTarget export_to_file, export_to_server;

struct Export {
	Ctl *ctl;
	const ExportTarget *target;
	ExportKey key; /* at hand */
	RdbWriter writer;
	uint64_t keys, bytes, leased;
	Progress progress;
	bool for_valkey;
	uint64_t snapshot;      /* of all databases; 0: none is fixed yet, or there are shards */
	kv_at at;               /* a point in history instead of a snapshot; TTLs are those that were left then */
	int only;               /* the one database that is exported; -1: all */
	const kv_bytes *prefix; /* NULL: none */
	/* With --follow: called before each element, and may send commands. */
	Status (*meanwhile)(Export *e);
	Status (*before_sending)(Export *e); /* of commands that Redis runs at once; may be NULL */
	struct Follow *follow;
	bool told_of_marker, told_of_functions, told_of_stream;
	/* A file: */
	OutFile out;
	bool compresses;
	const kv_bytes *note;     /* NULL: none */
	uint64_t keep_free;       /* bytes of its file system */
	const char *next_servers; /* the rest of the list of --for; NULL: there is none */
	bool needs_next_server;   /* the data does not fit the format, so the file begins again */
	/* A server: */
	SourceAddress address;
	Source server;
	Buf words;      /* of the command that is being filled */
	size_t n_words; /* of these */
	Buf unanswered; /* for each command that waits for its answer: 1 if it writes only a part of its key, and the key */
	Buf unfinished;      /* the key whose last part is still to come; empty: none */
	KeyTable incomplete; /* keys of which Redis has refused a part */
	int selected;        /* the database */
	bool out_of_step;    /* answers are missing, so the connection is of no use */
	bool has_sent;
	bool takes_deadlines; /* of fields: it has shown that */
	uint64_t evicted;     /* by Redis, before the export */
	uint64_t writes;      /* commands that Redis counts as writes, since the connection was opened */
	uint64_t sent_writes; /* of these */
	bool target_is_kvd;
	bool in_transaction;
	Buf queued; /* as `unanswered`, for all commands of the transaction */
	size_t n_queued;
	uint64_t bytes_before_transaction;
};

/* With --follow, this key of Redis says which state of kvd it has. kvd's key of this name is left out. */
#define EXPORT_MARKER "kvd:export"
/* Redis refuses or drops a key that expires after INT64_MAX. A day is left for the way there, and for its clock. */
#define DEADLINE_MAX ((uint64_t) INT64_MAX - 86400000)

/* ---- export.c */
/* All chosen keys, at one snapshot. REQUIRES an open target. */
KV_CHECK Status export_keys(Export *e);
/* The key in Export.key. elements NULL: it is a string with this value. */
KV_CHECK Status export_value(Export *e, Slice value, kv_elements *elements);
/* kvd's answer to FUNCTION LIST. *list is NULL if kvd has no Lua, and after DENIED. */
KV_CHECK Status export_list_libraries(Export *e, kv_answer **list);
KV_CHECK Status export_library(Export *e, const kv_answer *library);
/* True after a warning: the key has the name of the marker. */
bool export_skips_marker(Export *e, Slice key, int database);
/* Warnings about the keys that were left out. */
void export_warn_of_rest(Export *e, const Args *a);

/* ---- export_server.c, for --follow. BAD_REQUEST: Redis refuses. BUSY: it does so only for now. */
/* What follows "NAME:" in the answer to INFO, up to the end of the line; empty if there is no such field. */
Slice info_text(Slice info, const char *name);
/* 0 if the server does not say it. */
uint64_t info_number(Slice info, const char *name);
/* As source_connect(). */
KV_CHECK Status server_connect(Source *s);
/* As source_expect(). */
KV_CHECK Status server_expect(Source *s, RedisValue *v, Slice *elements);
/* For this error in answer to HPEXPIRE. */
KV_CHECK Status server_explain_deadlines(Slice error);
/* Adds a command that writes. `key` is for messages, and may be empty. */
KV_CHECK Status server_write(Export *e, Slice key, const Slice *word, size_t n);
/* Takes the answers to all commands that were added. */
KV_CHECK Status server_settle(Export *e);
/* Begins a transaction, which fails if somebody changes this key of this database of kvd meanwhile. */
KV_CHECK Status server_begin(Export *e, int database, Slice watched);
/* REQUIRES server_settle(). *partly: Redis has run the transaction, and a command of it has failed. */
KV_CHECK Status server_commit(Export *e, bool *partly);
/* Closes the connection, so Redis drops an open transaction. */
void server_forget(Export *e);

#endif
