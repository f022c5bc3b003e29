/*
 * page_owner.h - how a room gives unused shared memory back, without knowing about pages or the system.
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
