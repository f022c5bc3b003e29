/*
 * page_owner.h - callbacks by which a module returns unused shared memory to the operating system.
 *
 * Shared memory that was touched once stays resident, also when the log's buffer, a memtable or the block cache no
 * longer needs it. The storage code knows which of its bytes are unused, but postmaster/pages.c manages the pages. So
 * that file supplies these functions, and the storage code need not know about page sizes or system calls.
 */
#ifndef COMMON_PAGE_OWNER_H
#define COMMON_PAGE_OWNER_H

#include "common/bytes.h"

typedef struct PageOwner {
	/* Returns whether a whole large page within `memory` is known to be resident. */
	bool (*has_taken)(Slice memory);
	/* Returns the whole large pages within `memory` to the operating system. Afterwards they may read as zeros. */
	void (*give)(Slice memory);
} PageOwner;

#endif
