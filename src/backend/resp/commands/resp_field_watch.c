/*
 * resp_field_watch.c - WATCH on a hash whose fields expire. It runs at the leader.
 *
 * EXEC notices a change of a watched key by its version, but the expiry of a field changes no version. So EXEC also
 * looks for deadlines that have passed since the WATCH. If each of them failed the EXEC at once, nothing would commit
 * on a hash whose fields expire all the time. So a field that the transaction does not name counts only after GRACE_MS.
 *
 * Fields that had expired before the WATCH, but are still stored, must not count. Yet the client's node keeps only one
 * number for each watched key, normally its version. If there are such fields, that number has the flag OVERDUE, the
 * age of the earliest deadline at the WATCH, and the low bits of the version.
 */
#include "resp_field_watch.h"

#include "backend/collection.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "storage/part_keys.h"
#include "types/fields.h"

/* WATCH puts off the removal of expired fields for SPARED_MS, but at most until they are OVERDUE_MS_MAX overdue. */
#define SPARED_MS 1000
#define OVERDUE_MS_MAX 5000
#define GRACE_MS 200

#define OVERDUE (UINT64_C(1) << 61)
#define VERSION_BITS 40
#define VERSION_MASK ((UINT64_C(1) << VERSION_BITS) - 1)
/*
 * The largest age of a deadline that fits into a watched version, about 35 minutes. Beyond it, EXEC may fail needlessly
 * until the reaper has caught up.
 */
#define AGE_MS_MAX ((OVERDUE >> VERSION_BITS) - 1)

uint64_t
field_watch_begin(Client *c, Slice key, const Entry *e)
{
	uint64_t first = hash_first_deadline(e), now;

	if (first == 0)
		return e->version;
	now = kvstore_read_time(&c->snapshot);
	field_expiry_put_off(key, min_u64(now + SPARED_MS, first + OVERDUE_MS_MAX));
	if (first > now)
		return e->version;
	return OVERDUE | min_u64(now - first, AGE_MS_MAX) << VERSION_BITS | (e->version & VERSION_MASK);
}

bool
field_watch_has_version(uint64_t watched, const Entry *e)
{
	return (watched & OVERDUE) != 0 ? ((watched ^ e->version) & VERSION_MASK) == 0 : watched == e->version;
}

/*
 * Sets *expired if a field has expired between `from` and `now` that makes EXEC fail. Any of the words may be the name
 * of a field, even an argument of a script.
 */
static Status
find_expired(Collection *hash, uint64_t from, uint64_t now, const SliceArray *words, bool *expired)
{
	const Slice *word = words->items;
	uint64_t deadline = 0;
	Slice field;
	Status st = fields_first_due(hash, from, now, &field, &deadline);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	*expired = deadline + GRACE_MS <= now;
	for (size_t i = 0; i < ARRAY_COUNT(*words) && !*expired; i++) {
		KV_TRY(fields_deadline(hash, word[i], &deadline));
		parts_forget(hash->parts);
		*expired = deadline >= from && deadline <= now;
	}
	return ST_OK;
}

Status
field_watch_check(Txn *t, Slice key, uint64_t watched, const Entry *e, const SliceArray *words, bool *expired)
{
	uint64_t from = hash_first_deadline(e);
	size_t open_count = op_collections_open_count();
	Collection *hash;
	Status st, closed;

	KV_DEBUG_ASSERT(field_watch_has_version(watched, e));
	*expired = false;
	if (from == 0 || from > txn_now(t))
		return ST_OK;
	if ((watched & OVERDUE) != 0)
		from += ((watched >> VERSION_BITS) & AGE_MS_MAX) + 1;
	st = op_collection_open(txn_client(t), key, TYPE_HASH, &hash);
	if (st == ST_OK)
		st = find_expired(hash, from, txn_now(t), words, expired);
	closed = op_collections_close(open_count);
	return st != ST_OK ? st : closed;
}
