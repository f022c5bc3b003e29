/*
 * script_texts.h - the stored texts of Lua scripts and their sizes. They are keys of the system (dev/formats-ops.md).
 *
 * As keys they are replicated and backed up, but no client's scan sees them. The limit script_store_size, the
 * statistics and the HTTP list of scripts need their sum or their texts, and walk them with these functions.
 */
#ifndef BACKEND_SCRIPT_TEXTS_H
#define BACKEND_SCRIPT_TEXTS_H

#include "backend/counters.h"
#include "storage/kvstore.h"

#define SCRIPT_TEXTS_TAG 'x'
#define SCRIPT_TEXTS_COUNTED_MAX 1048576

typedef struct ScriptTexts {
	uint64_t count, bytes;
} ScriptTexts;

/* Add up the first SCRIPT_TEXTS_COUNTED_MAX texts within this read, which may be renewed. */
KV_CHECK Status script_texts_measure(Snapshot *s, ScriptTexts *out);
/* Calls `emit` with the number and the total size of the stored scripts, for STATS. REQUIRES that no read is open. */
KV_CHECK Status script_texts_emit(StatsEmit emit, void *arg);

/* Called for each stored script. Returning NOT_FOUND ends the walk without an error. */
typedef Status (*ScriptTextVisit)(void *arg, Slice digest, const Entry *e);
/* Visits this node's copy of the scripts' texts, from this digest on. REQUIRES that no read is open. */
KV_CHECK Status script_texts_each(Slice digest, ScriptTextVisit visit, void *arg);

#endif
