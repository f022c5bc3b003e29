/*
 * across.c - requests about keys of another shard, of clients that know no shards; and changes of the map of shards,
 * which go to the home.
 *
 * Those about one key gather: reads of several shards go out at once, and writes to one shard together. A shard may
 * refuse one of them, since its range has just moved, and do what is behind it. So a write gathers with nothing else
 * about its key: what is refused can then follow the range without overtaking. Requests about several keys go by
 * themselves.
 *
 * A stamped write is not passed on: its session belongs to this shard, so the other one could not tell a copy. It is
 * refused with WRONG_SHARD, and so is what this shard finds to be of another one later.
 */
#include <stdlib.h>

#include "backend/shards.h"
#include "common/hash.h"
#include "ipc/procslot.h"
#include "kv_client.h"
#include "shard/home.h"

#define OP_FLAG_TTL 1
/* Followed one after the other. The first at once; then the new shard is about to get the range: about 1 s in all. */
#define TRIES 12
#define TRIES_AT_ONCE 2
#define PAUSE_US UINT64_C(1000) /* then twice as long each time */

/* The key of a request about one, or the first of several. False: there is none. */
static bool
first_key(const Request *r, Slice *key)
{
	Reader reader = reader_of(r->payload, r->header.length);
	const uint8_t *op;
	uint32_t len;

	switch (r->header.type) {
	case PROTO_GET:
		(void) reader_take(&reader, PROTO_READ_PREFIX);
		*key = slice_of(reader.p, reader_left(&reader));
		return reader_ok(&reader) && key->len > 0;
	case PROTO_MGET:
		(void) reader_take(&reader, PROTO_READ_PREFIX + 8);
		*key = read_bytes(&reader, read_u32(&reader));
		return reader_ok(&reader) && key->len > 0;
	case PROTO_PUT:
	case PROTO_DELETE:
	case PROTO_INCR:
	case PROTO_BATCH:
		(void) reader_take(&reader, PROTO_WRITE_PREFIX + (r->header.type == PROTO_BATCH ? 8 : 0));
		op = reader_take(&reader, PROTO_OP_HEADER);
		if (op == NULL || (r->payload[1] & PROTO_WRITE_STAMPED) != 0 || op[0] == PROTO_OP_DELETE_RANGE)
			return false;
		len = get_u32(op + 4);
		(void) reader_take(&reader, (op[2] & OP_FLAG_TTL) != 0 ? 8 : 0);
		*key = read_bytes(&reader, len);
		return reader_ok(&reader) && key->len > 0;
	default:
		return false;
	}
}

bool
across_changes_map(const Request *r)
{
	return r->header.type == PROTO_SHARD_MAP && r->header.length > 0 && r->payload[0] != PROTO_MAP_STATUS &&
		   r->payload[0] <= PROTO_MAP_LAST_CHANGE;
}

/* Does this node send on what the client asks for elsewhere? Not for clients that know shards, nor for other nodes. */
static bool
sends_on(const KvClient *k)
{
	return shards_self() != 0 && !k->forwarded && !k->routes && relay_allowed(false);
}

bool
across_wanted(const KvClient *k, const Request *r, uint16_t *shard)
{
	Slice key;

	if (across_changes_map(r) && shards_self() != 0 && !k->forwarded && shards_serves() == ST_OK) {
		*shard = home_id(shards_map());
		return *shard != shards_self();
	}
	/* The key of a data directory is valid only here, so its owner cannot ask the other shards. */
	if (r->header.type == PROTO_USER && r->header.length >= PROTO_USER_SHARD_AT + 2 &&
		identity()->login == LOGIN_HOUSE && shards_self() != 0 && !k->forwarded) {
		*shard = get_u16(r->payload + PROTO_USER_SHARD_AT);
		return *shard != 0 && *shard != shards_self() && shard_map_shard(shards_map(), *shard) != NULL;
	}
	if (!sends_on(k) || r->header.flags != 0 || r->header.status != 0 || !first_key(r, &key))
		return false;
	if (r->header.type != PROTO_GET && r->header.type != PROTO_MGET)
		op_await_switch(key);
	*shard = shards_owner(key)->id;
	return *shard != shards_self();
}

/* By itself. */
static Status
pass_once(KvClient *k, const Request *r, uint16_t shard, Slice nodes)
{
	Relay *f = &k->across.aside;
	Request passed;
	Status st;

	if (k->across.aside_from != shard)
		relay_end(f);
	k->across.aside_from = shard;
	KV_TRY(buf_set(&f->nodes, nodes));
	KV_TRY(forward_queue(f, r));
	st = forward_answer(k, f, &passed);
	relay_clear(f);
	return st;
}

/*
 * Was the answer at `at` in `out` WRONG_SHARD? *shard: to which one it sends on; 0: it does not know. *nodes: where
 * they are, as long as the answer stands there.
 */
static bool
is_sent_on(const KvClient *k, size_t at, uint16_t *shard, Slice *nodes)
{
	const uint8_t *p = k->client.out.data + at, *text = p + PROTO_HEADER_SIZE + 8, *zero, *end;
	ProtoHeader h;
	size_t left;

	proto_get_header(p, &h);
	if (h.status != ST_WRONG_SHARD || h.length < 8)
		return false;
	zero = memchr(text, '\0', h.length - 8);
	left = zero != NULL ? h.length - 8 - (size_t) (zero - text) : 0;
	*shard = left >= 3 ? get_u16(zero + 1) : 0;
	if (*shard == 0)
		return true;
	end = memchr(zero + 3, '\0', left - 3);
	*nodes = slice_of(zero + 3, end != NULL ? (size_t) (end - zero) - 3 : left - 3);
	return true;
}

/*
 * A range may go to another shard while the request is on its way. Then it has not been done: it follows, also if that
 * leads back here, or to a shard that this node's map does not name yet. Its answer stands at `at` in `out`.
 */
static Status
follow(KvClient *k, const Request *r, size_t at)
{
	for (int n = 0; n < TRIES; n++) {
		Slice nodes = { NULL, 0 };
		uint16_t shard = 0;

		if (k->client.out.len < at + PROTO_HEADER_SIZE || !is_sent_on(k, at, &shard, &nodes) ||
			(shard != shards_self() && nodes.len == 0))
			return ST_OK;
		k->client.out.len = at;
		if (n >= TRIES_AT_ONCE)
			procslot_sleep(procslot_prepare_sleep(), PAUSE_US << (n - TRIES_AT_ONCE));
		if (shard == shards_self() && wal_generation_open(wal_generation()))
			return dispatch_here(&k->client, r);
		if (shard == shards_self()) /* this node's leader knows more than this one */
			nodes = shard_map_shard(shards_map(), shard)->addresses;
		KV_TRY(pass_once(k, r, shard, nodes));
	}
	return ST_OK;
}

Status
across_follow(KvClient *k, const Request *r, size_t at)
{
	Slice key;

	return sends_on(k) && first_key(r, &key) ? follow(k, r, at) : ST_OK;
}

/* ---- what gathers ---------------------------------------------------------- */

typedef struct KvWay {
	Relay relay;
	uint16_t shard;
	struct KvWay *next;
} KvWay;

typedef struct Queued {
	KvWay *way;
	size_t at; /* its answer comes here in `out`: behind the answers of this node that are there already */
} Queued;

/* NULL: out of memory. */
static KvWay *
way_to(KvClient *k, uint16_t shard)
{
	KvWay *way = k->across.ways;

	while (way != NULL && way->shard != shard)
		way = way->next;
	if (way != NULL)
		return way;
	way = calloc(1, sizeof *way);
	if (way == NULL)
		return NULL;
	way->shard = shard;
	way->next = k->across.ways;
	k->across.ways = way;
	return way;
}

/* May it go together with what has gathered? Notes its key, if so. */
static bool
joins(KvAcross *a, const Request *r, const KvWay *way)
{
	const Queued *first = (const Queued *) (const void *) a->queue.data;
	bool write = r->header.type != PROTO_GET;
	uint64_t hash, bit;
	Slice key;

	if (!first_key(r, &key))
		return false;
	hash = hash64(key.data, key.len, 0);
	bit = UINT64_C(1) << (hash & 63);
	hash = hash >> 6 & 63;
	if (a->queue.len > 0 && (write || a->writes)) {
		size_t last = a->queue.len / sizeof *first - 1;

		/* Writes go to one shard, with no answer of this node in between. */
		if (first->way != way || first[last].way != way || first->at != first[last].at ||
			(!a->writes && a->queue.len > sizeof *first) || (a->keys[hash] & bit) != 0)
			return false;
	}
	a->writes |= write;
	a->keys[hash] |= bit;
	return true;
}

/* Does the request gather with others? Those about one key do. */
static bool
gathers(const Request *r)
{
	return r->header.type == PROTO_GET || r->header.type == PROTO_PUT || r->header.type == PROTO_DELETE ||
		   r->header.type == PROTO_INCR;
}

Status
across_pass(KvClient *k, const Request *r, uint16_t shard)
{
	Slice nodes = shard_map_shard(shards_map(), shard)->addresses;
	KvAcross *a = &k->across;
	KvWay *way = way_to(k, shard);
	size_t at;

	if (way == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to forward a request");
	if (gathers(r)) {
		if (!joins(a, r, way)) {
			KV_TRY(across_commit(k));
			(void) joins(a, r, way);
		}
		if (way->relay.items.len == 0) /* they may have changed */
			KV_TRY(buf_set(&way->relay.nodes, nodes));
		KV_TRY(buf_append(&a->queue, &(Queued){ way, k->client.out.len }, sizeof(Queued)));
		KV_TRY(forward_queue(&way->relay, r));
		return relay_full(&way->relay) ? across_commit(k) : ST_OK;
	}
	KV_TRY(across_commit(k));
	at = k->client.out.len;
	KV_TRY(pass_once(k, r, shard, nodes));
	return follow(k, r, at);
}

/* Append the answer to the next one, or to where it leads. */
static Status
answer_queued(KvClient *k, KvWay *way)
{
	size_t at = k->client.out.len;
	Request r;

	KV_TRY(forward_answer(k, &way->relay, &r));
	KV_TRY(follow(k, &r, at));
	return k->client.out.len >= OUT_FLUSH_BYTES ? client_send(&k->client) : ST_OK;
}

/* own: this node's answers from the first of the queue's on, which come in between. */
static Status
answer_all(KvClient *k, const Queued *queue, size_t n, Slice own)
{
	size_t from = queue[0].at, done = 0;

	for (size_t i = 0; i < n; i++) {
		if (queue[i].at - from > done) {
			KV_TRY(buf_append(&k->client.out, own.data + done, queue[i].at - from - done));
			done = queue[i].at - from;
		}
		KV_TRY(answer_queued(k, queue[i].way));
	}
	return done < own.len ? buf_append(&k->client.out, own.data + done, own.len - done) : ST_OK;
}

Status
across_commit(KvClient *k)
{
	KvAcross *a = &k->across;
	const Queued *queue = (const Queued *) (const void *) a->queue.data;
	size_t n = a->queue.len / sizeof *queue;
	Buf own = { 0 };
	Status st = ST_OK;

	if (n == 0)
		return ST_OK;
	for (KvWay *way = a->ways; way != NULL; way = way->next)
		if (way->relay.items.len > 0)
			forward_begin(&way->relay);
	if (k->client.out.len > queue[0].at) {
		st = buf_set(&own, slice_of(k->client.out.data + queue[0].at, k->client.out.len - queue[0].at));
		k->client.out.len = queue[0].at;
	}
	if (st == ST_OK)
		st = answer_all(k, queue, n, slice_buf(&own));
	buf_free(&own);
	for (KvWay *way = a->ways; way != NULL; way = way->next)
		relay_clear(&way->relay);
	buf_clear(&a->queue);
	memset(a->keys, 0, sizeof a->keys);
	a->writes = false;
	return st;
}

void
across_shrink(KvClient *k, size_t keep)
{
	for (KvWay *way = k->across.ways; way != NULL; way = way->next)
		relay_shrink(&way->relay, keep);
	relay_shrink(&k->across.aside, keep);
}

void
across_end(KvClient *k)
{
	for (KvWay *way = k->across.ways, *next; way != NULL; way = next) {
		next = way->next;
		relay_end(&way->relay);
		free(way);
	}
	k->across.ways = NULL;
	buf_free(&k->across.queue);
	relay_end(&k->across.aside);
}

/* ---- writes that may leave ------------------------------------------------- */

bool
across_may_leave(const KvClient *k, const Request *r)
{
	Slice key;

	return sends_on(k) && shards_give() && first_key(r, &key);
}

Status
across_write(KvClient *k, const Request *r)
{
	Buf payload = { 0 }; /* as it came: keys are made in place, and what follows the range has to be whole */
	Status st = op_write_commit(&k->client, false);
	size_t at = k->client.out.len;

	if (st == ST_OK)
		st = buf_set(&payload, slice_of(r->payload, r->header.length));
	if (st == ST_OK)
		st = dispatch_here(&k->client, r);
	if (st == ST_OK) {
		memcpy(r->payload, payload.data, payload.len);
		st = follow(k, r, at);
	}
	buf_free(&payload);
	return st;
}
