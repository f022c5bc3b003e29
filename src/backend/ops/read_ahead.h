/*
 * read_ahead.h - read-ahead for a command that goes through much of a collection.
 *
 * The elements of a collection are stored as separate entries, its *parts*. A point read of each would search
 * filters, indexes and blocks again and again. So one scan copies many parts, and later reads use the copies. They
 * belong to one snapshot and one *generation*, the number in the keys of a collection's parts.
 *
 * Whatever the copies lack is still a point read, so a scan may stop at any time: for deleted parts and old versions,
 * for large values, or for memory.
 */
#ifndef BACKEND_OPS_READ_AHEAD_H
#define BACKEND_OPS_READ_AHEAD_H

#include "backend/client.h"
#include "types/parts.h"

/* The slots or elements with the numbers [first, first + span). A collection has only one of these kinds. */
typedef struct PartWindow {
	uint64_t first, span;
	uint64_t last_read;
	bool rises;
	uint64_t steps; /* so many reads in a row were near the one before */
	uint64_t pause; /* so many reads outside of the window make no scan */
	Buf bytes;      /* where each value is, and then the values */
} PartWindow;

/* The fields of a table. Each names its slot, so they also answer for the slots. */
typedef struct TableRows {
	enum { ROWS_UNWANTED, ROWS_WANTED, ROWS_SOME, ROWS_ALL } state;
	uint64_t slots;
	Arena memory;
	size_t bytes;
	ARRAY_OF(struct CopiedRow *) by_slot, by_name;
	const struct CopiedRow *of_last_slot;
} TableRows;

/* All zeros at first. */
typedef struct ReadAhead {
	PartWindow window;
	TableRows rows;
	Lsn at;        /* of the snapshot */
	size_t memory; /* that backend/work.h counts */
	uint32_t served;
} ReadAhead;

typedef struct PartRead {
	Client *client;
	Slice prefix; /* of the generation */
	PartKind kind;
	Slice name;
	uint64_t upcoming; /* as in Parts */
	bool is_known;     /* the result: the copies have answered, with this value or NOT_FOUND */
	Slice value;       /* it lives until the next call */
} PartRead;

/* The command is about to read so many of the `count` fields of its table. */
void read_ahead_expect(ReadAhead *a, uint64_t fields, uint64_t count);

/* Call it for each read. False: read_ahead_get() has nothing to say, which is the case for all short commands. */
bool read_ahead_note(ReadAhead *a, const PartRead *read);
/* REQUIRES that the command sees this part as the snapshot has it. It may renew the read. */
KV_CHECK Status read_ahead_get(ReadAhead *a, PartRead *read);
/* It is as at first afterwards. */
void read_ahead_free(ReadAhead *a);

#endif
