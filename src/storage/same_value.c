/*
 * same_value.c - a new deadline for a large value, which stays where it is.
 *
 * Changing the TTL of a key (the operation TOUCH) makes a new version of it. Copying a large value for that would be
 * wasteful, so the new version refers to the old one.
 *
 * TOUCH leaves an ENTRY_SAME_VALUE in the memtable: it names the version of the key whose value it has. Readers look
 * that version up. Tables keep large values in separate files, and the flush writes only the old value's location into
 * the table (lsm/flush.c), so tables never have such an entry.
 *
 * The named version is there for as long as the entry is in a memtable. Compaction drops a version for three reasons:
 * a newer one in the tables hides it, a range deletion in the tables does, or it had expired by the time up to which
 * the log is flushed. The TOUCH found it live, so none of these came before it; and what came after it reaches the
 * tables no sooner than it.
 */
#include "kvstore_internal.h"

bool
same_value_wanted(size_t length)
{
	/* Compaction could remove the value's file while the tables of a multi-record write are not installed. */
	return kvs->chain.stage == CHAIN_NONE && length > SAME_VALUE_SIZE && lsm_keeps_apart(length);
}

/*
 * If the version that `e` names is in the memtable `m`, gives `e` that version's value, or its reference to a still
 * older version.
 */
static void
follow(const Memtable *m, Entry *e)
{
	uint64_t version = same_value_version(e->value);
	Entry older;

	if (memtable_get(m, e->key, version + 1, &older) && older.version == version) {
		e->kind = older.kind;
		e->value = older.value;
	}
}

bool
same_value_in_memory(const Superversion *sv, Entry *e)
{
	/* The newest memtable comes first. Each has already resolved the references that it can within itself. */
	for (int i = 0; i < sv->nfrozen && e->kind == ENTRY_SAME_VALUE; i++)
		follow(sv->frozen[i], e);
	return e->kind != ENTRY_SAME_VALUE;
}
