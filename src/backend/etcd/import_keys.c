/*
 * import_keys.c - the keys and leases in etcd's database file (backend/etcd_snapshot.h). Pure.
 *
 * kvd --import-etcd wants only the present value of each key. So a first scan finds each key's newest revision, and a
 * second one visits those. No value has to stay in memory.
 *
 * The bucket "key" has all changes that are not compacted, oldest first. Each is stored under its revision (8 bytes,
 * big-endian), '_', its number within the revision (8), and 't' for a deletion. Its value is a KeyValue.
 */
#include <inttypes.h>

#include "backend/etcd_snapshot.h"
#include "common/big_endian.h"
#include "messages.h"

#define REVISION_SIZE 17

typedef struct Newest {
	Slice key;
	uint8_t revision[REVISION_SIZE];
} Newest;

typedef struct Change {
	uint64_t revision;
	bool deletes;
	/* The changed entry. Its key is empty where "etcdutl snapshot restore" has only raised the revision. */
	KeyValue kv;
} Change;

static bool
is_revision(Slice bytes)
{
	return bytes.len >= REVISION_SIZE && bytes.data[8] == '_' && bytes.data[0] < 0x80;
}

static bool
is_possible(const Change *c)
{
	const KeyValue *kv = &c->kv;

	if (kv->key.len == 0)
		return false;
	return c->deletes ||
		   (kv->version > 0 && kv->create_revision > 0 && kv->create_revision <= kv->mod_revision &&
			(uint64_t) kv->mod_revision == c->revision);
}

static Status
decode_change(Slice key, Slice value, Change *c)
{
	*c = (Change){ .deletes = key.len == REVISION_SIZE + 1 && key.data[REVISION_SIZE] == 't' };
	if (!is_revision(key) || (key.len != REVISION_SIZE && !c->deletes))
		return status_fail(ST_CORRUPT, "it is damaged: a change is not stored under a revision");
	c->revision = get_big(key.data, 8);
	if (value.len > 0 && (pb_decode(&pb_key_value, value, &c->kv) != ST_OK || !is_possible(c)))
		return status_fail(ST_CORRUPT, "it is damaged: a change of revision %" PRIu64 " cannot be read",
						   c->revision);
	return ST_OK;
}

static Status
index_change(void *arg, Slice key, Slice value)
{
	EtcdSnapshot *s = arg;
	Newest *newest;
	Change c;

	KV_TRY(decode_change(key, value, &c));
	if (c.revision > s->revision)
		s->revision = c.revision;
	if (c.kv.key.len == 0)
		return ST_OK;
	if (c.deletes) {
		newest = key_table_find(&s->newest, c.kv.key);
		if (newest != NULL)
			key_table_remove(&s->newest, newest);
		return ST_OK;
	}
	newest = key_table_entry(&s->newest, c.kv.key);
	if (newest == NULL)
		return ST_OUT_OF_MEMORY;
	memcpy(newest->revision, key.data, REVISION_SIZE);
	return ST_OK;
}

/*
 * Raise the snapshot's revision to that of its last compaction, which may have removed the newest change if that was a
 * deletion.
 */
static Status
raise_to_compaction(void *arg, Slice key, Slice value)
{
	EtcdSnapshot *s = arg;

	if (!slice_eq(key, slice_str("finishedCompactRev")) && !slice_eq(key, slice_str("scheduledCompactRev")))
		return ST_OK;
	if (!is_revision(value))
		return status_fail(ST_CORRUPT, "it is damaged: the revision of its last compaction cannot be read");
	if (get_big(value.data, 8) > s->revision)
		s->revision = get_big(value.data, 8);
	return ST_OK;
}

Status
etcd_snapshot_open(EtcdSnapshot *s)
{
	s->newest.entry_size = sizeof(Newest);
	/* An empty etcd has revision 1. */
	s->revision = 1;
	KV_TRY(bolt_open(&s->file));
	KV_TRY(bolt_walk(&s->file, "key", index_change, s));
	return bolt_walk(&s->file, "meta", raise_to_compaction, s);
}

void
etcd_snapshot_free(EtcdSnapshot *s)
{
	key_table_free(&s->newest);
}

typedef struct KeyVisit {
	const EtcdSnapshot *snapshot;
	Status (*visit)(void *arg, const KeyValue *kv);
	void *arg;
	size_t visited;
} KeyVisit;

static Status
visit_if_newest(void *arg, Slice key, Slice value)
{
	KeyVisit *v = arg;
	const Newest *newest;
	Change c;

	KV_TRY(decode_change(key, value, &c));
	newest = c.kv.key.len > 0 && !c.deletes ? key_table_find(&v->snapshot->newest, c.kv.key) : NULL;
	if (newest == NULL || memcmp(newest->revision, key.data, REVISION_SIZE) != 0)
		return ST_OK;
	v->visited++;
	return v->visit(v->arg, &c.kv);
}

Status
etcd_snapshot_keys(const EtcdSnapshot *s, Status (*visit)(void *arg, const KeyValue *kv), void *arg)
{
	KeyVisit v = { s, visit, arg, 0 };

	KV_TRY(bolt_walk(&s->file, "key", visit_if_newest, &v));
	if (v.visited != s->newest.n)
		return status_fail(ST_CORRUPT, "it has changed while it was read: stop etcd first");
	return ST_OK;
}

typedef struct StoredLease {
	int64_t id, ttl;
} StoredLease;

static const PbField lease_fields[] = {
	{ .number = 1, .type = PB_INT64, .name = "ID", .offset = offsetof(StoredLease, id) },
	{ .number = 2, .type = PB_INT64, .name = "TTL", .offset = offsetof(StoredLease, ttl) },
};
static const PbMessage pb_lease = { lease_fields, sizeof lease_fields / sizeof *lease_fields,
									sizeof(StoredLease) };

typedef struct LeaseVisit {
	Status (*visit)(int64_t id, int64_t ttl);
} LeaseVisit;

static Status
visit_lease(void *arg, Slice key, Slice value)
{
	StoredLease lease;

	if (key.len != 8 || pb_decode(&pb_lease, value, &lease) != ST_OK || lease.id == 0 ||
		(uint64_t) lease.id != get_big(key.data, 8))
		return status_fail(ST_CORRUPT, "it is damaged: a lease cannot be read");
	return ((const LeaseVisit *) arg)->visit(lease.id, lease.ttl);
}

Status
etcd_snapshot_leases(const EtcdSnapshot *s, Status (*visit)(int64_t id, int64_t ttl))
{
	return bolt_walk(&s->file, "lease", visit_lease, &(LeaseVisit){ visit });
}
