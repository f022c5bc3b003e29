/*
 * hold.c - keeps the log that an archive has not copied yet, and records the newest backup (storage/hold.h).
 *
 * An *archive* is a continuous copy of the log, for a restore to a point in time. It needs the log without gaps, from
 * whichever member it asks. So its position is a replicated system key, a *hold*, from which each member works out how
 * much log to keep, up to wal_keep_max. A hold expires unless its archive renews it.
 *
 * The compaction worker reads these keys in hold_look(), and may be late because it waits for the disk. That does no
 * harm: positions only rise, and a new archive begins with a backup, which holds the log by itself.
 */
#include "storage/hold.h"

#include "kvstore_internal.h"

#define TAG 'h'
#define VALUE_SIZE 16 /* The value is a log position and a time. */

static const uint8_t first_key[] = { KEYSPACE_SYSTEM, TAG }, end_key[] = { KEYSPACE_SYSTEM, TAG + 1 };
static const uint8_t letters[] = { [HOLD_ARCHIVE] = 'a', [HOLD_BACKUP] = 'b' };

Status
hold_encode(Buf *body, const Hold *h)
{
	uint8_t key[sizeof first_key + 1 + HOLD_NAME_MAX], value[VALUE_SIZE] = { 0 };
	Op op = { .kind = OP_PUT, .value = slice_of(value, sizeof value) };

	if (h->name.len > HOLD_NAME_MAX || (h->name.len == 0) != (h->kind == HOLD_BACKUP))
		return status_fail(ST_BAD_REQUEST, "the name of an archive has 1 to %d bytes, a backup has none",
						   HOLD_NAME_MAX);
	memcpy(key, first_key, sizeof first_key);
	key[sizeof first_key] = letters[h->kind];
	if (h->name.len > 0)
		memcpy(key + sizeof first_key + 1, h->name.data, h->name.len);
	op.key = slice_of(key, sizeof first_key + 1 + h->name.len);
	put_u64(value, h->from);
	put_u64(value + 8, h->until_ms);
	if (h->kind == HOLD_ARCHIVE) {
		op.flags = OP_TTL;
		op.ttl_ms = HOLD_TTL_MS;
	}
	return op_encode(body, &op);
}

static void
show_sentinel(Iter *it)
{
	it->valid = true;
}

static void
pass_sentinel(Iter *it)
{
	it->valid = false;
}

Iter
hold_mark_new_cluster(uint64_t version)
{
	static const IterOps once = { .seek_first = show_sentinel, .next = pass_sentinel };
	Entry sentinel = { .key = slice_of(first_key, sizeof first_key),
					   .value = slice_str(""),
					   .version = version,
					   .kind = ENTRY_PUT };

	return (Iter){ .ops = &once, .entry = sentinel };
}

void
hold_written(const Hold *h)
{
	if (h->kind == HOLD_BACKUP)
		atomic_store(&kvs->backup_ms, h->until_ms);
}

typedef struct Known {
	Lsn from;                        /* The lowest position that any archive needs. */
	uint64_t backup_ms, archived_ms; /* The times of the newest backup and archive. */
	/* The version of the entry from hold_mark_new_cluster(), which is the first key. */
	uint64_t cluster_began;
} Known;

static void
take(Known *k, const Entry *e)
{
	uint64_t from, until;

	if (e->key.len == sizeof first_key)
		k->cluster_began = e->version;
	if (e->version <= k->cluster_began)
		return;
	if (e->value.len != VALUE_SIZE)
		return; /* This hold is from a later release. */
	from = get_u64(e->value.data);
	until = get_u64(e->value.data + 8);
	if (e->key.data[sizeof first_key] == letters[HOLD_BACKUP]) {
		k->backup_ms = until;
	} else if (e->key.data[sizeof first_key] == letters[HOLD_ARCHIVE]) {
		k->from = from < k->from ? from : k->from;
		k->archived_ms = until > k->archived_ms ? until : k->archived_ms;
	}
}

static Status
read_all(Snapshot *s, Known *k)
{
	Scan *sc;
	Entry e;
	Status st;

	KV_TRY(kvstore_scan_open(s, slice_of(first_key, sizeof first_key), slice_of(end_key, sizeof end_key),
							 false, false, true, &sc));
	while ((st = kvstore_scan_next(sc, &e)) == ST_OK)
		take(k, &e);
	kvstore_scan_close(sc);
	return st == ST_NOT_FOUND || st == ST_BUSY ? ST_OK : st;
}

Status
hold_look(void)
{
	Known k = { .from = CLAIM_NO_LOG };
	uint64_t shown_ms = atomic_load(&kvs->backup_ms);
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = read_all(&s, &k);
	kvstore_end_read();
	KV_TRY(st);
	space_claim_log(CLAIM_ARCHIVE, k.from);
	/* Replace the value only if it is unchanged, because hold_written() may know more. */
	atomic_compare_exchange_strong(&kvs->backup_ms, &shown_ms, k.backup_ms);
	atomic_store(&kvs->archived_ms, k.archived_ms);
	if (k.archived_ms != 0)
		atomic_store(&kvs->archive_seen_ms, k.archived_ms);
	return ST_OK;
}
