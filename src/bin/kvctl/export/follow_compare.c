/*
 * follow_compare.c - kvctl export --follow: is Redis still what kvd was at the marker's cursor?
 *
 * An export can resume only if no other client has changed Redis. The *marker*, which is stored in Redis, says up to
 * which version kvd was copied, and how many writes Redis had counted then (follow_target.c).
 *
 * A comparison answers where counts cannot, such as after a restart of Redis. Each side's value becomes a sum of the
 * hashes of its items, so their order and encoding do not matter. Redis' side comes from DUMP. Then a SCAN finds
 * further keys.
 */
#include <stdlib.h>

#include "common/hash.h"
#include "common/kv_assert.h"
#include "follow.h"
#include "port/clock.h"
#include "types/json_value.h"

#define KEYS_AT_ONCE 2048
#define BYTES_AT_ONCE (1u << 20)
#define LISTEN_EVERY_MS 50
/* The tolerance for comparing deadlines, because Redis and kvd are read at different times. */
#define SLACK_MS 30000
#define HYPERLOGLOG_HEAD 16

typedef struct Digest {
	CollectionType type;
	uint64_t sum, items;
	/* The bounds between which the key's deadline has to lie. Both are 0 if it has none. */
	uint64_t earliest_ms, latest_ms;
} Digest;

typedef struct Comparison {
	/* This must be the first member, because comparison_of() casts a pointer to it. */
	Export export;
	Follow *follow;
	RevertSteps pin;
	int database;
	/* The digest of the value that is being read. */
	Digest digest;
	Buf item;
	/* A uint64_t for each key of kvd: the hash of its name and database. */
	Uint64Array names;
	/*
	 * The batch of keys that Redis is asked for next: their names, kvd's digests of them, their number and their size.
	 */
	Buf asked;
	Digest wanted[KEYS_AT_ONCE];
	size_t n, bytes;
} Comparison;

static Comparison *
comparison_of(Export *e)
{
	return (Comparison *) (void *) e;
}

static Status
differs(const Comparison *c, Slice key, const char *how)
{
	(void) !name_key(key, status_fail(ST_FOREIGN, "%s", how));
	return status_prefix(
		ST_FOREIGN, "somebody else has written to Redis, or kvd runs on an old copy of its data: database %d",
		c->database);
}

static bool
expires_soon(uint64_t expire_ms)
{
	return expire_ms != 0 && expire_ms <= clock_wall_ms() + SLACK_MS;
}

/*
 * Returns the earliest deadline in kvd that fits the deadline expire_ms in Redis. Redis starts a TTL at EXEC, so its
 * deadline is later by up to the duration of a round.
 */
static uint64_t
earliest_in_kvd(const Comparison *c, uint64_t expire_ms)
{
	return expire_ms == 0 ? 0 : expire_ms - min_u64(expire_ms - 1, c->follow->longest_round_ms);
}

/*
 * Returns a hash of a JSON value in normal form. Redis may keep the doubles of an array as floats, so doubles count
 * only with that precision.
 */
static uint64_t
hash_json(Slice value, int depth)
{
	const JsonKind kind = json_kind(value);
	JsonChildren child = json_children(value);
	uint64_t hash = kind;

	if (kind == JSON_DOUBLE)
		return hash64(&(float){ (float) json_double(value) }, sizeof(float), hash);
	if ((kind != JSON_ARRAY && kind != JSON_OBJECT) || depth > JSON_DEPTH_MAX)
		return hash64(value.data, value.len, hash);
	while (json_next_child(&child)) {
		const uint64_t parts[] = { hash64(child.name.data, child.name.len, 0),
								   hash_json(child.value, depth + 1) };

		hash = hash64(parts, sizeof parts, hash);
	}
	return hash;
}

/*
 * An ItemVisit that adds one element to Comparison.digest. It leaves out what time or a read changes, and what older
 * formats of streams lack.
 */
static Status
digest_item(void *comparison, const Item *given)
{
	Comparison *c = comparison;
	Item item = *given;

	if (item.kind == ITEM_TIMED_FIELD)
		return ST_OK;
	item.time_ms = 0;
	if (item.kind == ITEM_SCORED && item.score == 0)
		/* This turns -0 into 0. */
		item.score = 0;
	if (item.kind == ITEM_COUNTERS || item.kind == ITEM_GROUP) {
		item.count = 0;
		item.deleted_id = (StreamId){ 0 };
	}
	/* PFCOUNT stores its result in the head. */
	if (c->digest.type == TYPE_NONE && item.member.len >= HYPERLOGLOG_HEAD &&
		slice_has_prefix(item.member, slice_str("HYLL")))
		item.member = slice_of(item.member.data + HYPERLOGLOG_HEAD, item.member.len - HYPERLOGLOG_HEAD);
	buf_clear(&c->item);
	KV_TRY(item_encode(&c->item, &item));
	if (c->digest.type == TYPE_JSON)
		c->digest.sum += hash_json(item.member, 0);
	else
		c->digest.sum += hash64(c->item.data, c->item.len, c->digest.type == TYPE_LIST ? c->digest.items : 0);
	c->digest.items++;
	c->bytes += c->item.len;
	return ST_OK;
}

static Status
digest_payload(Comparison *c, Slice payload)
{
	RdbReader r = { .string_max = IMPORT_STRING_MAX };
	uint8_t encoding = 0;
	Status st;

	c->digest = (Digest){ 0 };
	KV_TRY(rdb_open_any_payload(payload, &r.bytes));
	r.version = rdb_payload_version(r.bytes);
	st = rdb_read_byte(&r, &encoding);
	if (st == ST_OK)
		st = rdb_type_of(&r, encoding, &c->digest.type);
	if (st == ST_OK)
		st = rdb_read_value(&r, encoding, digest_item, c);
	rdb_reader_free(&r);
	return st;
}

static Status
ask(Comparison *c, const char *command, Slice key)
{
	return redis_put_command(&c->follow->asked.out, (const Slice[]){ slice_str(command), key }, 2);
}

/*
 * Reads Redis' answer to PTTL as a deadline. *expire_ms is 0 if the key never expires, and in the past if it is gone.
 */
static Status
take_deadline(Comparison *c, uint64_t *expire_ms)
{
	RedisValue v;

	KV_TRY(server_expect(&c->follow->asked, &v, NULL));
	*expire_ms = v.integer == -1 ? 0 : v.integer < 0 ? 1 : clock_wall_ms() + (uint64_t) v.integer;
	return ST_OK;
}

static Status
compare_key(Comparison *c, Slice key, const Digest *wanted)
{
	uint64_t expire_ms;
	RedisValue v;
	Status st;

	KV_TRY(take_deadline(c, &expire_ms));
	KV_TRY(server_expect(&c->follow->asked, &v, NULL));
	if (v.kind == REDIS_NULL)
		return wanted->items == 0 || expires_soon(wanted->earliest_ms) ? ST_OK
																	   : differs(c, key, "Redis lacks it");
	st = digest_payload(c, v.text);
	if (st != ST_OK)
		return name_key(key, status_prefix(ST_FOREIGN, "kvctl cannot compare Redis' value with kvd's"));
	if (c->digest.type != wanted->type || c->digest.sum != wanted->sum)
		return differs(c, key, "its value differs");
	if ((expire_ms == 0) != (wanted->latest_ms == 0) || expire_ms + SLACK_MS < wanted->earliest_ms ||
		earliest_in_kvd(c, expire_ms) > wanted->latest_ms + SLACK_MS)
		return differs(c, key, "its TTL differs");
	return ST_OK;
}

static Status
compare_asked(Comparison *c)
{
	Reader keys = reader_of(c->asked.data, c->asked.len);

	for (size_t i = 0; i < c->n; i++)
		KV_TRY(compare_key(c, item_take_string(&keys), &c->wanted[i]));
	buf_clear(&c->asked);
	c->n = c->bytes = 0;
	return ST_OK;
}

/* ---- kvd's keys, as an ExportTarget */

static Status
begin_database(Export *e, int database)
{
	Comparison *c = comparison_of(e);

	KV_TRY(compare_asked(c));
	c->database = database;
	return target_select(c->follow, database);
}

/*
 * Starts the digest of a key of kvd. Its TTL is what was left at the marker's revision, and the time of that revision
 * lies between the last change and the marker's time. So the deadline is known only as an interval.
 */
static Status
begin_key(Export *e)
{
	Comparison *c = comparison_of(e);
	const Marker *m = &c->follow->marker;
	const uint64_t ttl_ms = e->key.expire_ms - min_u64(e->key.expire_ms, clock_wall_ms());

	c->digest = (Digest){ .type = e->key.type };
	if (e->key.expire_ms == 0)
		return ST_OK;
	c->digest.earliest_ms =
		m->last.time_ms != 0 ? m->last.time_ms + (uint64_t) c->follow->clock_ahead_ms + ttl_ms : 1;
	c->digest.latest_ms = e->key.expire_ms < DEADLINE_MAX ? m->time_ms + ttl_ms : UINT64_MAX - SLACK_MS;
	return ST_OK;
}

static Status
add_item(Export *e, const Item *item)
{
	return digest_item(comparison_of(e), item);
}

static uint64_t
hash_of_name(const Comparison *c, Slice key)
{
	return hash64(key.data, key.len, (uint64_t) c->database);
}

static Status
end_key(Export *e)
{
	Comparison *c = comparison_of(e);
	const uint64_t name = hash_of_name(c, e->key.name);

	KV_TRY(buf_append(&c->names.buf, &name, sizeof name));
	KV_TRY(item_put_string(&c->asked, e->key.name));
	KV_TRY(ask(c, "PTTL", e->key.name));
	KV_TRY(ask(c, "DUMP", e->key.name));
	c->wanted[c->n++] = c->digest;
	return c->n == KEYS_AT_ONCE || c->bytes >= BYTES_AT_ONCE ? compare_asked(c) : ST_OK;
}

/*
 * The hook Export.meanwhile. It reads the watch and pins the compared revision, because the comparison may take longer
 * than kvd keeps its history.
 */
static Status
keep_up(Export *e)
{
	Comparison *c = comparison_of(e);

	if (clock_mono_ms() - c->follow->listened_ms < LISTEN_EVERY_MS)
		return ST_OK;
	KV_TRY(changes_listen(c->follow));
	return follow_pin(c->follow, &c->pin, e->at);
}

/* ---- Redis' further keys */

static int
compare_hashes(const void *a, const void *b)
{
	const uint64_t x = *(const uint64_t *) a, y = *(const uint64_t *) b;

	return (x > y) - (x < y);
}

/* A TargetKeyVisit that returns FOREIGN for a key that only Redis has, unless that key is about to expire. */
static Status
check_known(Follow *f, Slice key, void *comparison)
{
	Comparison *c = comparison;
	const uint64_t name = hash_of_name(c, key);
	uint64_t expire_ms;
	RedisValue v;

	if (key.len == 0)
		return changes_listen(f);
	if (ARRAY_COUNT(c->names) > 0 &&
		bsearch(&name, c->names.items, ARRAY_COUNT(c->names), sizeof name, compare_hashes) != NULL)
		return ST_OK;
	KV_TRY(ask(c, "PTTL", key));
	KV_TRY(take_deadline(c, &expire_ms));
	if (expires_soon(earliest_in_kvd(c, expire_ms)))
		return ST_OK;
	/* The last fields of a hash may have expired in kvd alone. */
	KV_TRY(ask(c, "DUMP", key));
	KV_TRY(server_expect(&f->asked, &v, NULL));
	if (v.kind == REDIS_NULL || (digest_payload(c, v.text) == ST_OK && c->digest.items == 0))
		return ST_OK;
	return differs(c, key, "only Redis has it");
}

static Status
compare_all(Comparison *c)
{
	uint64_t keys[DATABASES] = { 0 }, clients;

	KV_TRY(export_keys(&c->export));
	KV_TRY(compare_asked(c));
	if (ARRAY_COUNT(c->names) > 0)
		qsort(c->names.items, ARRAY_COUNT(c->names), sizeof(uint64_t), compare_hashes);
	KV_TRY(target_count_keys(c->follow, keys, &clients));
	for (c->database = 0; c->database < DATABASES; c->database++)
		if (keys[c->database] > 0)
			KV_TRY(target_each_key(c->follow, c->database, check_known, c));
	return ST_OK;
}

Status
compare_with_marker(Follow *f)
{
	static const ExportTarget target = {
		.database = begin_database, .begin_key = begin_key, .item = add_item, .end_key = end_key
	};
	Comparison c = { .export = follow_second_export(f, &target, "compared"), .follow = f };
	Status st;

	KV_DEBUG_ASSERT(f->marker.is_whole);
	c.export.at.revision = f->marker.cursor - 1;
	c.export.meanwhile = keep_up;
	st = compare_all(&c);
	revert_end(&c.pin);
	buf_free(&c.item);
	buf_free(&c.names.buf);
	buf_free(&c.asked);
	if (st == ST_SNAPSHOT_GONE)
		return status_fail(st, "kvd's history no longer has Redis' state, so kvctl cannot compare them");
	return st;
}
