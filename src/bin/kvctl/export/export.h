/*
 * export.h - kvctl export: kvd's keys for a Redis.
 *
 * export.c        the command, which reads the keys
 * export_file.c   an RDB file
 * export_server.c a running Redis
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
	Status (*item)(Export *e, const Item *item);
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
	uint64_t snapshot; /* of all databases; 0: none is fixed yet, or there are shards */
	/* A file: */
	OutFile out;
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
};

#endif
