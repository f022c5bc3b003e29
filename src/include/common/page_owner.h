/*
 * page_owner.h - callbacks by which a module returns unused shared memory to the operating system.
 *
 * The module knows which of its bytes are unused. The caller supplies these functions, so the module need not know
 * about pages or system calls.
 */
#ifndef COMMON_PAGE_OWNER_H
#define COMMON_PAGE_OWNER_H

#include "common/bytes.h"

typedef struct PageOwner {
	/* Does it know of a whole large page within these bytes that takes memory? */
	bool (*has_taken)(Slice memory);
	/* Afterwards the whole large pages within these bytes may read as zeros. */
	void (*give)(Slice memory);
} PageOwner;

#endif
