/*
 * parts_internal.h - what the engine's other files use of the parts of collections.
 */
#ifndef STORAGE_PARTS_PARTS_INTERNAL_H
#define STORAGE_PARTS_PARTS_INTERNAL_H

#include "storage/twin.h"

/* ---- twin.c: at the start, before the log is replayed */
void twin_open(void);

#endif
