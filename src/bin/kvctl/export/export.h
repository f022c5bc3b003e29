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
	/* The type of the collection, or TYPE_NONE for a string, whose value is passed as one ITEM_MEMBER. */
	CollectionType type;
	/* The number of elements of the collection. */
	uint64_t count;
	/* When the key expires, in ms since 1970, or 0 if it never does. */
	uint64_t expire_ms;
	/* True if the key is a hash with fields that have their own deadlines. */
	bool has_deadlines;
} ExportKey;

typedef struct Export Export;

/*
 * The destination of an export, such as a file or a server. The functions are called in this order, those from
 * begin_key to end_key once for each key.
 */
typedef struct ExportTarget {
	Status (*open)(Export *e, const char *name);
	Status (*library)(Export *e, Slice text);
	Status (*database)(Export *e, int database);
	Status (*begin_key)(Export *e);
	/* Takes one element. If it is NULL, the target needs no values, and end_key is not called either. */
	Status (*item)(Export *e, const Item *item);
	Status (*end_key)(Export *e);
	/* Ends the export, and returns its final status. It is called after a failure too, which `st` then has. */
	Status (*close)(Export *e, Status st);
} ExportTarget;

extern const ExportTarget export_to_file, export_to_server;

struct Export {
	Ctl *ctl;
	const ExportTarget *target;
	/* The key that is being exported. */
	ExportKey key;
	RdbWriter writer;
	uint64_t keys, bytes, leased;
	Progress progress;
	bool for_valkey;
	/* True if --for or the server itself tells who reads the data. */
	bool knows_reader;
	/* The snapshot at which all databases are read. It is 0 until one is fixed, and always with shards. */
	uint64_t snapshot;
	/* A point in history to read instead of a snapshot. Keys then have the TTLs that were left at that point. */
	kv_at at;
	/* The one database that is exported, or -1 for all. */
	int only;
	/* Only keys with this prefix are exported. NULL means all keys. */
	const kv_bytes *prefix;
	/* With --follow, this hook is called before each element. It may send commands to Redis. */
	Status (*meanwhile)(Export *e);
	/* A hook that is called before a batch of write commands is sent to Redis. May be NULL. */
	Status (*before_sending)(Export *e);
	struct Follow *follow;
	bool told_of_marker, told_of_functions, told_of_stream;
	/* The following fields are for an export to a file. */
	OutFile out;
	bool compresses;
	/* The text of --note, which is written into the file, or NULL. */
	const kv_bytes *note;
	/* The number of bytes that have to stay free on the file system (--keep-free). */
	uint64_t keep_free;
	/* The servers of the list in --for that have not been tried yet, or NULL if none is left. */
	const char *next_servers;
	/* True if the data does not fit the current format, so that the file has to begin again for the next server. */
	bool needs_next_server;
	/* True if --for names a server that has JSON built in, or the user has heard that the reader needs a module. */
	bool may_write_documents;
	/* The following fields are for an export to a server. */
	SourceAddress address;
	Source server;
	/* The encoded elements of the command that is being filled, such as the fields and values of an HSET. */
	Buf words;
	/* The number of words in `words`. */
	size_t n_words;
	/*
	 * An entry for each command that waits for its answer: a byte that is 1 if the command writes only a part of its
	 * key, and then the key.
	 */
	Buf unanswered;
	/* The name of the collection whose last part is still to come. It is empty between collections. */
	Buf unfinished;
	/* The keys of which Redis has refused a part. */
	KeyTable incomplete;
	/* The database that is selected on the connection to Redis. */
	int selected;
	/* True if answers were left unread, so that the connection cannot be used any more. */
	bool out_of_step;
	bool has_sent;
	/* True once Redis has shown that it accepts deadlines for the fields of hashes. */
	bool takes_deadlines;
	/* True once Redis has shown that it has the commands for JSON. */
	bool takes_documents;
	/* The number of keys that Redis had evicted before the export. */
	uint64_t evicted;
	/* The number of commands that Redis counts as writes and that were added since the connection was opened. */
	uint64_t writes;
	/* How many of the commands in `writes` have been sent. */
	uint64_t sent_writes;
	bool target_is_kvd;
	bool in_transaction;
	/* The key of each command in the open transaction, for messages about the answers to EXEC. */
	Buf queued;
	size_t n_queued;
	uint64_t bytes_before_transaction;
};

/* With --follow, this key of Redis says which state of kvd it has. kvd's key of this name is left out. */
#define EXPORT_MARKER "kvd:export"
/*
 * The latest deadline that is exported. Redis refuses or drops a key that expires after INT64_MAX, and a day is left
 * for delays and for the difference between the clocks.
 */
#define DEADLINE_MAX ((uint64_t) INT64_MAX - 86400000)

/* ---- export.c */
/*
 * Reads all chosen keys, at one snapshot unless there are shards, and gives them to the target. REQUIRES an open
 * target.
 */
KV_CHECK Status export_keys(Export *e);
/* Gives the key in Export.key to the target, with its `elements`. If they are NULL, the key is the string `value`. */
KV_CHECK Status export_value(Export *e, Slice value, kv_elements *elements);
/*
 * Sets *list to kvd's answer to FUNCTION LIST. If kvd has no Lua or denies the command, *list is NULL and this returns
 * OK.
 */
KV_CHECK Status export_list_libraries(Export *e, kv_answer **list);
KV_CHECK Status export_library(Export *e, const kv_answer *library);
/* Returns true if --follow leaves this key out, because it has the name EXPORT_MARKER. It warns the first time. */
bool export_skips_marker(Export *e, Slice key, int database);
/* Before a server is changed: refuses if keys would be left out unasked, on leases or in other databases. */
KV_CHECK Status export_confirm_whole(Export *e, const Args *a);

/*
 * ---- export_server.c, for --follow. These return BAD_REQUEST if Redis refuses, and BUSY if it does so only for now.
 */
/* Connects and logs in like source_connect(), but returns BUSY if Redis has too many clients. */
KV_CHECK Status server_connect(Source *s);
/* Reads Redis' next answer like source_expect(), but returns BUSY for a temporary error such as LOADING. */
KV_CHECK Status server_expect(Source *s, RedisValue *v, Slice *elements);
/* Returns BAD_REQUEST for Redis' `error` in answer to HPEXPIRE, and explains it if Redis lacks TTLs of fields. */
KV_CHECK Status server_explain_deadlines(Slice error);
/* Adds a write command to those that are pipelined to Redis. `key` is for messages, and may be empty. */
KV_CHECK Status server_write(Export *e, Slice key, const Slice *word, size_t n);
/* Sends all commands that were added, and reads their answers. */
KV_CHECK Status server_settle(Export *e);
/*
 * Sends WATCH and MULTI. The transaction fails if another client changes the key `watched` before EXEC. `database` is
 * kvd's number for the database of that key.
 */
KV_CHECK Status server_begin(Export *e, int database, Slice watched);
/*
 * Sends EXEC and reads its answers. Sets *partly if Redis has run the transaction, but one of its commands has failed.
 * REQUIRES that server_settle() has been called.
 */
KV_CHECK Status server_commit(Export *e, bool *partly);
/* Closes the connection, so Redis drops an open transaction. */
void server_forget(Export *e);

#endif
