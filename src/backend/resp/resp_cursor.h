/*
 * resp_cursor.h - maps the cursors of SCAN, HSCAN and ZSCAN to positions among keys or names.
 *
 * Redis clients expect a cursor to be a number, but a scan of ordered keys continues at a key. So positions are
 * stored in shared memory under running numbers, each for one user.
 *
 * The table has RESP_CURSORS positions. A scan that continues frees its earlier ones for others. A user that abandons
 * many scans displaces its own, since no user may take all of a shared table (rule P7). A number that was displaced,
 * or is from before a restart, is unknown.
 */
#ifndef BACKEND_RESP_CURSOR_H
#define BACKEND_RESP_CURSOR_H

#include <stdbool.h>

#include "common/bytes.h"

#define RESP_CURSORS 16384
/* The maximum length of a stored position, in bytes. */
#define RESP_CURSOR_KEY_MAX 112
/*
 * Programs read cursors into an int, so numbers stay below 2^31. They begin at RESP_CURSOR_LEAST. A short one has
 * RESP_CURSOR_SHORT_BITS instead, which leaves room for the id of its shard below RESP_CURSOR_LEAST.
 */
#define RESP_CURSOR_LEAST (UINT64_C(1) << 30)
#define RESP_CURSOR_SHORT_BITS 24
/* The numbers of positions among the elements of a collection lie between those two kinds. */
#define RESP_CURSOR_ELEMENTS_LEAST (UINT64_C(1) << RESP_CURSOR_SHORT_BITS)
#define RESP_CURSOR_ELEMENTS_SPAN (14 * RESP_CURSOR_ELEMENTS_LEAST)

typedef enum CursorKind { CURSOR_OF_KEYS, CURSOR_OF_SHARD, CURSOR_OF_ELEMENTS } CursorKind;

/*
 * Stores the position of a scan, a key of at most RESP_CURSOR_KEY_MAX bytes, for the user `owner`. Returns its cursor,
 * which is never 0.
 */
uint64_t resp_cursor_put(const char *owner, Slice key, CursorKind kind);
/*
 * Replaces *key by the position that is stored under this cursor. *known is false if this owner has no such cursor.
 * Fails only with OUT_OF_MEMORY.
 */
KV_CHECK Status resp_cursor_get(const char *owner, uint64_t number, Buf *key, bool *known);

/*
 * A cursor that is a position by itself has no room to name its collection's generation. A *note* records that beside
 * it. This returns the number of the note on a cursor of one key, under which resp_cursor_get() finds it.
 */
uint64_t resp_cursor_note_number(const char *owner, int database, Slice key, uint64_t cursor);
/* Stores a note, unless there is one with this number: an earlier scan may still need that. */
void resp_cursor_note(const char *owner, uint64_t number, Slice fact);

#endif
