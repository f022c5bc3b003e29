/*
 * cmd_mget.c - MGET, the command of the binary protocol that reads many keys at one snapshot.
 *
 * The keys are looked up in batches, so that their cache misses overlap (op_get_many()). They are not sorted first,
 * which was measured to be no faster. An open read *pins* memtables and files, which cannot be freed meanwhile, and a
 * request may have tens of thousands of keys. So the read is reopened at the same snapshot every RENEW_KEYS keys. If
 * the values do not fit into one answer, it has the first ones, and says how many.
 */
#include "kv_client.h"

#define KEY_SHOWN 100
/* The fixed part of the answer: the snapshot, the count of items, and zeros. */
#define MGET_HEAD 16
/* The fixed part of each item: a flag that the key was found, zeros, the value's length, the version and the TTL. */
#define MGET_ITEM 24
/* The read is reopened after this many keys. A scan is sure to look at as many in one read (SCAN_KEYS_SURE). */
#define RENEW_KEYS 1024

typedef struct Mget {
	/* The keys of the request that have not been taken yet. */
	Reader reader;
	uint32_t left, answered;
	/* The offset in Client.out at which the answer begins. */
	size_t at;
	/* The size of an item without its value. */
	size_t head;
	/* The next item would not fit into the answer. */
	bool full;
	uint8_t space;
	int n;
	/*
	 * The internal keys of the present batch. They are made in the request itself, and overwrite the length before each
	 * key.
	 */
	Slice key[KVSTORE_BATCH_MAX];
} Mget;

/*
 * Takes the next batch of keys from the request. end_batch() restores their lengths, because the request may run again.
 */
static Status
next_batch(Mget *m)
{
	for (m->n = 0; m->n < KVSTORE_BATCH_MAX && m->left > 0; m->left--) {
		uint32_t len = read_u32(&m->reader);
		Slice key = read_bytes(&m->reader, len);
		if (!reader_ok(&m->reader))
			return status_fail(ST_BAD_REQUEST, "request ends inside a key");
		KV_TRY(op_check_key(key));
		m->key[m->n++] = op_key_in(key, m->space);
	}
	return ST_OK;
}

static void
end_batch(Mget *m)
{
	while (m->n > 0) {
		Slice key = op_key_given(m->key[--m->n]);

		put_u32((uint8_t *) (uintptr_t) key.data - 4, (uint32_t) key.len);
	}
}

/* Append one key's part of the answer, if it fits. */
static Status
answer_item(Client *c, Mget *m, const Entry *e)
{
	uint8_t item[MGET_ITEM + PROTO_ATTRIBUTES_SIZE] = { 0 };
	Slice value = e != NULL ? e->value : slice_of(NULL, 0);

	m->full = c->out.len - m->at - PROTO_HEADER_SIZE + m->head + value.len > KV_FRAME_MAX;
	if (m->full)
		return ST_OK;
	if (e != NULL) {
		item[0] = 1;
		put_u32(item + 4, (uint32_t) value.len);
		put_u64(item + 8, e->version);
		put_u64(item + 16, op_ttl_left(c, e->expire_ms));
		if (m->head > MGET_ITEM)
			put_attributes(item + MGET_ITEM, e);
	}
	m->answered++;
	KV_TRY(buf_append(&c->out, item, m->head));
	return buf_append_slice(&c->out, value);
}

/* Put the key before the text of WRONG_TYPE. */
static Status
name_key(Slice key)
{
	return status_prefix(ST_WRONG_TYPE, "key \"%.*s\"", (int) (key.len < KEY_SHOWN ? key.len : KEY_SHOWN),
						 (const char *) key.data);
}

/*
 * Looks up the batch's keys from index `from` on, and answers as many as one op_get_many() has settled. Sets *done to
 * the index of the first key that is left.
 */
static Status
answer_some(Client *c, Mget *m, int from, int *done)
{
	Entry entry[KVSTORE_BATCH_MAX];
	Status found[KVSTORE_BATCH_MAX];
	int n = op_get_many(c, m->key + from, m->n - from, entry, found);

	*done = from + n;
	for (int i = 0; i < n && !m->full; i++) {
		if (found[i] != ST_OK && found[i] != ST_NOT_FOUND)
			found[i] = op_found(c, m->key[from + i], found[i], &entry[i]);
		if (found[i] == ST_WRONG_TYPE)
			return name_key(op_key_given(m->key[from + i]));
		if (found[i] != ST_OK && found[i] != ST_NOT_FOUND)
			return found[i];
		KV_TRY(answer_item(c, m, found[i] == ST_OK ? &entry[i] : NULL));
	}
	return ST_OK;
}

static Status
answer_batch(Client *c, Mget *m)
{
	Status st = next_batch(m);

	for (int done = 0; st == ST_OK && done < m->n && !m->full;)
		st = answer_some(c, m, done, &done);
	end_batch(m);
	return st;
}

static Status
answer_keys(Client *c, Mget *m)
{
	uint32_t renewed = 0;

	while (m->left > 0 && !m->full) {
		if (m->answered - renewed >= RENEW_KEYS) {
			renewed = m->answered;
			op_renew_read(c);
		}
		KV_TRY(answer_batch(c, m));
	}
	if (!m->full && reader_left(&m->reader) != 0)
		return status_fail(ST_BAD_REQUEST, "bytes left over after the last key");
	return ST_OK;
}

static Status
decode_mget(const Request *r, uint8_t space, Mget *m)
{
	*m = (Mget){ .reader = reader_of(r->payload, r->header.length),
				 .head = MGET_ITEM + attributes_size(r),
				 .space = space };
	(void) reader_take(&m->reader, PROTO_READ_PREFIX);
	m->left = read_u32(&m->reader);
	if (read_u32(&m->reader) != 0 || !reader_ok(&m->reader) || m->left == 0)
		return status_fail(ST_BAD_REQUEST,
						   "MGET begins with its count of keys, at least 1, and four zero bytes");
	if (m->left > KV_BATCH_OPS_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "MGET has at most %d keys, this one %u", KV_BATCH_OPS_MAX,
						   m->left);
	return ST_OK;
}

Status
cmd_mget(Client *c, const Request *r)
{
	uint8_t head[MGET_HEAD] = { 0 };
	ReadOptions o = { 0 };
	Mget m;
	uint8_t space = 0;
	Status st = decode_read_prefix(r, &o, &space);

	if (st == ST_OK)
		st = op_begin_read(c, &o);
	if (st == ST_OK)
		st = decode_mget(r, space, &m);
	if (st != ST_OK)
		return answer_error(c, r, st, 0);
	KV_TRY(answer_begin_read(c, &m.at));
	KV_TRY(buf_append(&c->out, head, sizeof head));
	st = answer_keys(c, &m);
	if (st != ST_OK)
		return answer_done(c, r, m.at, st);
	put_u64(answer_at(c, m.at), op_snapshot(c));
	put_u32(answer_at(c, m.at) + 8, m.answered);
	answer_end(c, r, m.at);
	return ST_OK;
}
