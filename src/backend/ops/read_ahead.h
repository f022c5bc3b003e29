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

/* Copies of a collection's numbered parts [first, first + span). These are slots or elements, never both. */
typedef struct PartWindow {
	uint64_t first, span;
	uint64_t last_read;
	bool rises;
	/* How many reads in a row were near the one before. */
	uint64_t steps;
	/* This many further reads outside of the window do not start a scan. */
	uint64_t pause;
	/* The position of each value, followed by the values. */
	Buf bytes;
} PartWindow;

/* Copies of the fields of a hash, set or sorted set. Each field names its slot, so they answer reads of slots, too. */
typedef struct TableRows {
	enum { ROWS_UNWANTED, ROWS_WANTED, ROWS_SOME, ROWS_ALL } state;
	uint64_t slots;
	/* Without slots, the rows are numbered as they are copied. */
	bool has_slots;
	uint64_t copied;
	Arena memory;
	size_t bytes;
	ARRAY_OF(struct CopiedRow *) by_slot, by_name;
	const struct CopiedRow *of_last_slot;
} TableRows;

/* The parts of one collection that were copied ahead for a command. It begins zeroed. */
typedef struct ReadAhead {
	PartWindow window;
	TableRows rows;
	/* The log position of the snapshot from which the copies were made. */
	Lsn at;
	/* The bytes of the copies that are counted against the command's memory limit (backend/work.h). */
	size_t memory;
	uint32_t served;
} ReadAhead;

typedef struct PartRead {
	Client *client;
	/* The key prefix of the collection's parts. */
	Slice prefix;
	PartKind kind;
	Slice name;
	/* A hint, as in Parts: this element is the first of `upcoming` with consecutive numbers that will be read. */
	uint64_t upcoming;
	/* Set by read_ahead_get() if the copies have answered the read, either with `value` or with NOT_FOUND. */
	bool is_known;
	/* The part's value, which lives until the next call of read_ahead_get(). */
	Slice value;
} PartRead;

/* Announces that the command is about to read `fields` of the `count` fields of its collection. */
void read_ahead_expect(ReadAhead *a, uint64_t fields, uint64_t count, bool has_slots);

/*
 * Records a read of a part, and has to be called for each. Returns false if read_ahead_get() would not help, as for all
 * short commands.
 */
bool read_ahead_record(ReadAhead *a, const PartRead *read);
/*
 * Tries to answer a read from the copies, and may scan for more first, which may renew the client's read. REQUIRES that
 * the command sees this part as the snapshot has it.
 */
KV_CHECK Status read_ahead_get(ReadAhead *a, PartRead *read);
/* Frees the copies, and resets *a so that it can be used again. */
void read_ahead_free(ReadAhead *a);

#endif
