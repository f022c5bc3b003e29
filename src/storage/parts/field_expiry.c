/*
 * field_expiry.c - removes the fields of a hash whose deadlines are over, through the log (rule K10).
 *
 * Commands only hide a field whose TTL (HEXPIRE) is over, so it takes space until it is deleted. A hash is a *head*
 * under its key, and *parts* with the fields. The *reaper* is the background process for clean-up.
 *
 * Run on the leader: by the reaper, and by a backend that is about to write over a hash without live fields. The
 * removal is one atomic batch (a *group*), on the condition that the head still has its version. So it needs no lock on
 * the key, and two processes may try it at once.
 */
#include "common/hash.h"
#include "common/item.h"
#include "common/key_table.h"
#include "common/kv_assert.h"
#include "kvstore_internal.h"
#include "storage/access.h"
#include "storage/databases.h"
#include "storage/kvstore.h"
#include "storage/message.h"
#include "storage/shard.h"
#include "storage/part_keys.h"
#include "types/fields.h"

/* One group removes at most GROUP_FIELDS fields. It ends early at GROUP_BYTES, and so does the record of a step. */
#define GROUP_FIELDS 1024
#define GROUP_BYTES ((size_t) 256 << 10)
#define BODY_MAX ((size_t) KV_RECORD_MAX - WAL_HEADER_SIZE - 8)
#define PUT_OFF_MS_MAX 60000

typedef struct ChangedPart {
	/* The entry's key, which must be the first field (common/key_table.h). */
	Slice key;
	Slice value;
	bool deleted;
} ChangedPart;

typedef struct Expiry {
	Parts parts; /* This must be the first field. */
	Collection hash;
	Snapshot *snapshot;
	uint32_t most;    /* The most fields that the group removes. */
	KeyTable changed; /* A table of ChangedPart. */
	Arena values;     /* The memory for the values of the changed parts. */
	size_t bytes;
	Buf prefix, scratch;
} Expiry;

static Status
name_part(Expiry *x, PartKind kind, Slice name)
{
	return part_key_make(slice_buf(&x->prefix), kind, name, &x->scratch);
}

static Status
get_part(Parts *p, PartKind kind, Slice name, Slice *value)
{
	Expiry *x = (Expiry *) (void *) p;
	const ChangedPart *own;
	Entry e;

	KV_TRY(name_part(x, kind, name));
	own = key_table_find(&x->changed, slice_buf(&x->scratch));
	if (own != NULL) {
		*value = own->value;
		return own->deleted ? ST_NOT_FOUND : ST_OK;
	}
	KV_TRY(kvstore_get(x->snapshot, slice_buf(&x->scratch), &e));
	*value = e.value;
	return ST_OK;
}

/* Records the new value of a part. A NULL value deletes the part. */
static Status
change_part(Parts *p, PartKind kind, Slice name, const Slice *value)
{
	Expiry *x = (Expiry *) (void *) p;
	size_t len = value != NULL ? value->len : 0;
	uint8_t *copy = arena_alloc(&x->values, len + 1);
	ChangedPart *own;

	KV_TRY(name_part(x, kind, name));
	own = copy != NULL ? key_table_entry(&x->changed, slice_buf(&x->scratch)) : NULL;
	if (own == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to remove the expired fields of a hash");
	if (len > 0)
		memcpy(copy, value->data, len);
	x->bytes = x->bytes + len - own->value.len + (own->value.data == NULL ? own->key.len : 0);
	own->value = slice_of(copy, len);
	own->deleted = value == NULL;
	return ST_OK;
}

static Status
put_part(Parts *p, PartKind kind, Slice name, Slice value)
{
	return change_part(p, kind, name, &value);
}

static Status
remove_part(Parts *p, PartKind kind, Slice name)
{
	return change_part(p, kind, name, NULL);
}

static Status
remove_fields(Expiry *x, uint64_t until_ms, FieldRemoval *out)
{
	uint64_t last;

	KV_TRY(fields_last_deadline(&x->hash, until_ms, &last));
	if (last <= until_ms) {
		x->hash.count = 0;
		out->fields++;
		return ST_OK;
	}
	x->hash.view.now_ms = until_ms;
	for (uint32_t i = 0; i < x->most && x->bytes < GROUP_BYTES && fields_have_expired(&x->hash); i++) {
		KV_TRY(fields_remove_expired(&x->hash));
		parts_forget(&x->parts);
		out->fields++;
	}
	out->more = fields_have_expired(&x->hash);
	return ST_OK;
}

/*
 * Appends the group that writes the changed head and parts. The sweeper deletes the parts of a hash that has become
 * empty.
 */
static Status
encode_group(Expiry *x, Slice key, Lsn position, FieldRemoval *out)
{
	uint8_t version[8] = { 0 };
	Op op = { .kind = x->hash.count > 0 ? OP_PUT : OP_DELETE,
			  .condition = COND_VERSION,
			  .cause = CAUSE_HEXPIRED,
			  .key = key,
			  .expected = slice_of(version, sizeof version) };

	put_u64(version, shard_version(position));
	if (op.kind == OP_PUT) {
		KV_TRY(head_encode(&x->hash, &x->scratch));
		op.flags = OP_TYPED | OP_KEEP_TTL;
		op.value = slice_buf(&x->scratch);
	}
	KV_TRY(op_encode(out->body, &op));
	for (size_t i = 0; i < x->changed.n; i++) {
		const ChangedPart *p = key_table_at(&x->changed, i);

		op = (Op){
			.kind = p->deleted ? OP_DELETE : OP_PUT, .flags = OP_GROUPED, .key = p->key, .value = p->value
		};
		KV_TRY(op_encode(out->body, &op));
	}
	out->ops += 1 + (uint32_t) x->changed.n;
	return ST_OK;
}

static Status
add_group(Expiry *x, Slice key, uint64_t until_ms, FieldRemoval *out)
{
	Entry e;
	Status st = kvstore_get(x->snapshot, key, &e);

	if (st != ST_OK || !e.typed)
		return st == ST_NOT_FOUND ? ST_OK : st;
	KV_TRY(collection_load(&x->hash, e.value));
	if (fields_earliest(&x->hash) > until_ms)
		return ST_OK;
	KV_TRY(part_key_prefix(key, x->parts.generation, &x->prefix));
	KV_TRY(remove_fields(x, until_ms, out));
	return encode_group(x, key, e.version, out);
}

static Status
add_at_most(Snapshot *s, Slice key, uint64_t until_ms, uint32_t most, FieldRemoval *out)
{
	static const PartsOps ops = { get_part, put_part, remove_part };
	Expiry x = { .parts.ops = &ops, .snapshot = s, .most = most, .changed.entry_size = sizeof(ChangedPart) };
	Status st;

	x.hash.parts = &x.parts;
	out->more = false;
	st = add_group(&x, key, until_ms, out);
	parts_forget(&x.parts);
	arena_free(&x.values);
	key_table_free(&x.changed);
	buf_free(&x.hash.body);
	buf_free(&x.prefix);
	buf_free(&x.scratch);
	return st;
}

/*
 * A removal moves the last field of the hash, which may be almost as large as a record. If the group then does not fit,
 * it ends before that removal, and the next record begins with it.
 */
Status
field_expiry_add(Snapshot *s, Slice key, uint64_t until_ms, FieldRemoval *out)
{
	const FieldRemoval before = *out;
	size_t old_len = out->body->len;

	for (uint32_t most = GROUP_FIELDS; most > 0;) {
		KV_TRY(add_at_most(s, key, until_ms, most, out));
		if (out->body->len <= BODY_MAX)
			return ST_OK;
		most = out->fields - before.fields - 1;
		*out = before;
		out->body->len = old_len;
	}
	out->more = old_len > 0;
	if (out->more)
		return ST_OK;
	return status_fail(ST_BATCH_TOO_LARGE,
					   "an expired field cannot be removed, because the key of this hash and "
					   "another field of it are too long together: delete the key");
}

Status
field_expiry_begin(uint32_t generation, int timeout_ms, FieldRemoval *out)
{
	buf_clear(out->body);
	*out = (FieldRemoval){ out->body, generation, .checked_epoch = access_epoch(), .timeout_ms = timeout_ms };
	return kvstore_wait_applied(atomic_load(&kvs->shard_changed), timeout_ms);
}

Status
field_expiry_write(const FieldRemoval *r)
{
	const Submission s = { slice_buf(r->body), r->ops,
						   r->generation,      { access_epoch_word, r->checked_epoch },
						   SUBMIT_DELETES,     .timeout_ms = r->timeout_ms };
	uint64_t version;

	return kvstore_commit(&s, &version);
}

void
field_expiry_put_off(Slice key, uint64_t until_ms)
{
	uint64_t hash = hash64(key.data, key.len, 0);
	SparedHash *spared = &kvs->spared[hash % SPARED_HASHES];

	if (atomic_exchange(&spared->key_hash, hash) != hash || atomic_load(&spared->until_ms) < until_ms)
		atomic_store(&spared->until_ms, until_ms);
}

uint64_t
field_expiry_due(Slice key, uint64_t due)
{
	uint64_t hash = hash64(key.data, key.len, 0);
	SparedHash *spared = &kvs->spared[hash % SPARED_HASHES];
	uint64_t until_ms = atomic_load(&spared->until_ms);

	if (atomic_load(&spared->key_hash) != hash || until_ms <= due)
		return due;
	return until_ms - due < PUT_OFF_MS_MAX ? until_ms : due + PUT_OFF_MS_MAX;
}

/*
 * Calls field_expiry_add() if the shard owns the key. A range that has been frozen for a move takes no write (rule M4).
 */
static Status
add_if_owned(Snapshot *s, Slice key, uint64_t until_ms, FieldRemoval *r)
{
	const Ownership *o;

	KV_TRY(shard_table_at(s, &o));
	if (o != NULL && key.len > 0 && is_database_space(key.data[0]) &&
		range_of_key(o, key)->state != RANGE_OWNED)
		return ST_OK;
	return field_expiry_add(s, key, until_ms, r);
}

/*
 * Inserts one record of deletions, and moves *left past its keys. Returns WRONG_SHARD if users or ranges have changed
 * meanwhile.
 */
static Status
delete_some(Reader *left, const Submission *next, Buf *body)
{
	FieldRemoval r = { .body = body };
	Submission record = { .generation = next->generation,
						  .class = SUBMIT_DELETES,
						  .timeout_ms = next->timeout_ms,
						  .no_sleep = next->no_sleep };
	Status st = field_expiry_begin(next->generation, next->no_sleep ? 0 : next->timeout_ms, &r);
	RecordId id;
	Snapshot s;

	if (st != ST_OK)
		return next->no_sleep ? ST_BUSY : st;
	kvstore_begin_read(&s, 0);
	while (st == ST_OK && reader_left(left) > 0 && body->len < GROUP_BYTES)
		st = add_if_owned(&s, item_take_string(left), kvstore_clock(), &r);
	kvstore_end_read();
	if (st != ST_OK || r.ops == 0)
		return st;
	record.body = slice_buf(body);
	record.count = r.ops;
	record.fence = (WalFence){ access_epoch_word, r.checked_epoch };
	KV_TRY(kvstore_submit(&record, &id));
	return kvstore_await(&id, ACK_NONE, 0);
}

Status
field_expiry_delete_hashes(Slice keys, const Submission *next)
{
	Reader left = reader_of(keys.data, keys.len);
	Status st = ST_OK;
	Buf body = { 0 };

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	while (reader_left(&left) > 0 && (st == ST_OK || st == ST_WRONG_SHARD)) {
		Reader after = left;

		st = delete_some(&after, next, &body);
		if (st == ST_OK)
			left = after;
	}
	buf_free(&body);
	return st;
}
