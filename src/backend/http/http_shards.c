/*
 * http_shards.c - GET /v1/shards: lists all shards, with their ranges, key counts and health. Runs in a backend.
 *
 * Each node has the shard map, with the names and key ranges of all shards. But only the leader of a shard knows which
 * of its nodes are up. So this node asks each leader for /v1/shards?own, with the client's permissions, and joins the
 * answers into one JSON array. A shard that does not answer in time is listed with the reason. A server without shards
 * lists itself as the only one.
 */
#include "backend/findings.h"
#include "backend/joining.h"
#include "backend/key_count.h"
#include "backend/shards.h"
#include "common/escape.h"
#include "common/json.h"
#include "common/kv_assert.h"
#include "http_json.h"
#include "port/clock.h"
#include "storage/kvstore.h"

/* Up to this many keys are counted exactly, which takes a few ms. Larger numbers are estimated. */
#define COUNTED_MAX 20000
/* How long to wait for the answer of one leader. The relay adds a second. */
#define LEADER_MS 500
/* No further leader is asked once the request has taken this long. */
#define ALL_MS 5000

/* ---- what this shard says of itself */

Status
http_estimate_own(Client *c, uint8_t space, uint64_t *keys, uint64_t *bytes)
{
	KeyCount count;
	EntrySum all;
	Status st = key_count_estimate(&c->snapshot, space, &all);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	op_end_read(c);
	KV_TRY(st);
	st = key_count_of(space, KEY_COUNT_WAIT_MS, &count);
	/* The summaries of a damaged table still give an estimate. */
	*keys = st == ST_OK ? count.keys : entry_sum_keys(&all);
	*bytes = all.bytes;
	return st == ST_CORRUPT ? ST_OK : st;
}

/*
 * Count this shard's keys in a keyspace. Beyond `most` keys, the number is estimated and *exact is false. REQUIRES an
 * open read, which this function may end.
 */
static Status
count_own(Client *c, uint8_t space, uint64_t most, uint64_t *keys, bool *exact)
{
	const KeyRange all = { .unbounded = true, .own = true, .space = space };
	uint64_t counted = 0, bytes;
	ScanEnd end = SCAN_PAUSED;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	*keys = 0;
	if (most > 0)
		KV_TRY(op_count_now(c, &all, most, &counted, &end));
	*exact = end == SCAN_DONE;
	if (!*exact)
		KV_TRY(http_estimate_own(c, space, keys, &bytes));
	*keys = counted > *keys ? counted : *keys;
	return ST_OK;
}

/*
 * Append a database's number of keys as a JSON object, unless it has none. An unused database costs only one estimate.
 */
static Status
put_database(Client *c, int database, uint64_t most, Buf *b)
{
	const ReadOptions now = { .freshness = READ_LOCAL };
	uint8_t space = (uint8_t) (KEYSPACE_USER + database);
	uint64_t keys = 0;
	EntrySum all;
	bool exact = false;

	KV_TRY(op_begin_read(c, &now));
	KV_TRY(permissions_on_all(PERM_READ) ? key_count_estimate(&c->snapshot, space, &all) : ST_DENIED);
	if (all.entries > 0)
		KV_TRY(count_own(c, space, most, &keys, &exact));
	if (keys == 0)
		return ST_OK;
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(http_json_number(b, "db", true, (uint64_t) database));
	KV_TRY(http_json_number(b, "keys", true, keys));
	KV_TRY(http_json_flag(b, "exact", exact));
	return http_json_close(b, '}');
}

Status
http_put_databases(Client *c, bool counts, Buf *b)
{
	size_t out_start = b->len;
	Status st = http_json_open(b, "other_databases", '[');

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	for (int database = 1; st == ST_OK && database < CUT_DATABASES; database++) {
		st = put_database(c, database, counts ? COUNTED_MAX : 0, b);
		op_end_read(c);
	}
	if (st == ST_OK)
		return http_json_close(b, ']');
	b->len = out_start;
	return http_json_text(b, "other_databases", NULL);
}

/* Append this shard's numbers of keys, which are null for a user who may not read all keys. REQUIRES an open read. */
static Status
put_keys(Client *c, Buf *b)
{
	uint64_t keys = 0;
	bool exact = false;
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	st = permissions_on_all(PERM_READ) ? count_own(c, KEYSPACE_USER, COUNTED_MAX, &keys, &exact) : ST_DENIED;
	/* CORRUPT does not fail the page, because the node's warning reports the damage. */
	if (st != ST_OK && st != ST_DENIED && st != ST_CORRUPT)
		return st;
	op_end_read(c);
	KV_TRY(http_json_number(b, "keys", st == ST_OK, keys));
	KV_TRY(http_json_flag(b, "exact", st == ST_OK && exact));
	return http_put_databases(c, true, b);
}

static Status
put_nodes(Buf *b)
{
	NodeFindings found;
	const ReplPeer *leader;
	uint64_t up = 0;
	ReplView v;

	replstate_view(&v);
	for (int i = 0; i < v.n; i++) {
		OpMember m;

		op_member(&v, i, &m);
		up += strcmp(m.state, "down") != 0;
	}
	leader = v.leader != 0 ? replview_peer(&v, v.leader) : NULL;
	KV_TRY(http_json_number(b, "nodes", true, (uint64_t) v.n));
	KV_TRY(http_json_number(b, "up", true, up));
	KV_TRY(op_findings(&found));
	KV_TRY(http_json_text(b, "warning", found.first_problem));
	KV_TRY(http_json_text(b, "leader", leader != NULL ? leader->name : NULL));
	return http_json_text(b, "leader_address", leader != NULL ? leader->client_address : NULL);
}

/*
 * Append this shard's state as one JSON object, or nothing on failure. Returns NOT_LEADER if the leader has to be
 * asked.
 */
static Status
put_own_state(Client *c, Buf *b)
{
	ReadOptions read = { .timeout_ms = LEADER_MS };
	size_t out_start = b->len;
	Status st;

	if (shards_self() == 0)
		/* Without shards a local read is enough: every node has the keys, and /v1/status reports on the nodes. */
		read.freshness = READ_LOCAL;
	st = op_begin_read(c, &read);
	if (st == ST_OK)
		st = buf_append(b, "{", 1);
	if (st == ST_OK)
		st = put_keys(c, b);
	op_end_read(c);
	if (st == ST_OK)
		st = put_nodes(b);
	if (st == ST_OK)
		return http_json_close(b, '}');
	b->len = out_start;
	return st;
}

/* ---- all shards */

static Status
put_leaders_state(HttpClient *k, uint16_t shard, Buf *b)
{
	const HttpHead own = { .method = HTTP_GET, .path = slice_str("/v1/shards"), .query = slice_str("own") };
	Buf memory = { 0 };
	size_t out_start = b->len;
	Slice body;
	Json j;
	Status st;

	KV_TRY(http_forward_fetch(k, &own, shard, LEADER_MS, &body));
	j = json_of(body);
	st = json_copy(&j, &memory, b);
	buf_free(&memory);
	if (st != ST_OK)
		b->len = out_start;
	return st;
}

/* Append what the shard says of itself, or null and the reason. */
static Status
put_state(HttpClient *k, uint16_t shard, uint64_t until_ns, Buf *b)
{
	bool self = shard == shards_self();
	Status st;

	KV_TRY(http_json_name(b, "state"));
	st = self ? put_own_state(&k->client, b) : ST_NOT_LEADER;
	if (st == ST_NOT_LEADER && clock_mono_ns() > until_ns)
		st = status_fail(ST_TIMEOUT, "it was not asked, because other shards took too long");
	if (st == ST_NOT_LEADER)
		st = put_leaders_state(k, self ? 0 : shard, b);
	if (st != ST_OK)
		KV_TRY(buf_append(b, "null", 4));
	return http_json_text(b, "problem", st != ST_OK ? status_detail() : NULL);
}

uint16_t
http_slot_at(Slice sort_key)
{
	return (uint16_t) (sort_key.len < SHARD_SORT_KEY_PREFIX ? 0 : sort_key.data[0] << 8 | sort_key.data[1]);
}

/* Append a range of the shard map as JSON. It ends where `next` begins, which is NULL for the last range. */
static Status
put_range(Buf *b, const ShardRange *range, const ShardRange *next)
{
	KV_TRY(http_json_element(b, '{'));
	if (shard_is_hashed()) {
		KV_TRY(http_json_number(b, "first_slot", true, http_slot_at(range->start)));
		KV_TRY(http_json_number(b, "last_slot", true,
								(next != NULL ? http_slot_at(next->start) : SHARD_SLOTS) - 1U));
		return http_json_close(b, '}');
	}
	KV_TRY(json_put_bytes(b, "start", range->start));
	if (next != NULL) {
		KV_TRY(buf_append(b, ",", 1));
		KV_TRY(json_put_bytes(b, "end", next->start));
	}
	return http_json_close(b, '}');
}

/* Appends the shard's key ranges as JSON. Neighbouring ranges of the map that belong to one shard are shown as one. */
static Status
put_ranges(Buf *b, uint16_t shard)
{
	size_t n, next;
	const ShardRange *range = shard_map_ranges(shards_map_of(0), &n);

	KV_TRY(http_json_open(b, "ranges", '['));
	for (size_t i = 0; i < n; i = next) {
		for (next = i + 1; next < n && range[next].shard == range[i].shard;)
			next++;
		if (range[i].shard == shard)
			KV_TRY(put_range(b, &range[i], next < n ? &range[next] : NULL));
	}
	return http_json_close(b, ']');
}

static Status
put_shard(HttpClient *k, ShardInfo s, uint64_t until_ns, Buf *b)
{
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(http_json_name(b, "name"));
	KV_TRY(s.id != 0 ? escape_json(b, s.name) : buf_append(b, "null", 4));
	KV_TRY(http_json_flag(b, "self", s.id == shards_self()));
	KV_TRY(put_ranges(b, s.id));
	KV_TRY(put_state(k, s.id, until_ns, b));
	return http_json_close(b, '}');
}

static Status
put_shards(HttpClient *k, Buf *b)
{
	uint64_t until_ns = clock_mono_ns() + UINT64_C(1000000) * ALL_MS;
	size_t n;

	KV_TRY(buf_append(b, "[", 1));
	if (shards_self() == 0)
		KV_TRY(put_shard(k, (ShardInfo){ 0 }, until_ns, b));
	for (size_t i = 0;; i++) {
		const ShardInfo *all = shard_map_shards(shards_map(), &n);

		if (i >= n)
			return http_json_close(b, ']');
		if (!shards_apart() || all[i].id == shards_self())
			KV_TRY(put_shard(k, all[i], until_ns, b));
	}
}

/* ---- what is spread, and recent refusals */

static Slice
take_until(Slice *text, uint8_t separator)
{
	const uint8_t *end = text->len > 0 ? memchr(text->data, separator, text->len) : NULL;
	Slice taken = slice_of(text->data, end != NULL ? (size_t) (end - text->data) : text->len);

	*text = end != NULL ? slice_of(end + 1, text->len - taken.len - 1) : slice_of(NULL, 0);
	return taken;
}

/*
 * Convert a tab-separated table of the command SHARD_MAP, and the remark that may follow it, to JSON. Each row becomes
 * an object.
 */
static Status
put_table(const char *before, Slice text, Buf *b)
{
	Slice head = take_until(&text, '\n'), row;

	KV_TRY(buf_printf(b, "%s[", before));
	for (const char *opening = "{"; (row = take_until(&text, '\n')).len > 0; opening = ",{") {
		KV_TRY(buf_printf(b, "%s", opening));
		for (Slice names = head; names.len > 0;) {
			KV_TRY(escape_json(b, take_until(&names, '\t')));
			KV_TRY(buf_append(b, ":", 1));
			KV_TRY(escape_json(b, take_until(&row, '\t')));
			KV_TRY(buf_append(b, names.len > 0 ? "," : "}", 1));
		}
	}
	KV_TRY(buf_printf(b, text.len > 0 ? "],\"remark\":" : "]"));
	return text.len > 0 ? escape_json(b, take_until(&text, '\n')) : ST_OK;
}

static Status
put_spread(Client *c, Buf *b)
{
	Buf rules = { 0 }, refusals = { 0 };
	Status st = op_show_apart(c, &rules, &refusals);

	if (st == ST_OK)
		st = put_table("{\"rules\":", slice_buf(&rules), b);
	if (st == ST_OK)
		st = put_table(",\"refusals\":", slice_buf(&refusals), b);
	buf_free(&rules);
	buf_free(&refusals);
	return st == ST_OK ? buf_append(b, "}", 1) : st;
}

Status
http_shards(HttpClient *k, const HttpHead *h)
{
	HttpAnswer a = { .code = 200, .type = "application/json", .fields = "" };
	Status st;

	buf_clear(&k->body);
	if (slice_eq(h->query, slice_str("own")))
		st = put_own_state(&k->client, &k->body);
	else if (slice_eq(h->query, slice_str("spread")))
		st = put_spread(&k->client, &k->body);
	else if (h->query.len > 0 || k->router.from_node)
		st = status_fail(ST_BAD_REQUEST,
						 "the options of /v1/shards are own and spread, and a node has to send one");
	else
		st = put_shards(k, &k->body);
	if (st == ST_OK)
		st = buf_append(&k->body, "\n", 1);
	if (st != ST_OK)
		return http_refuse(k, h, st, 0);
	a.body = slice_buf(&k->body);
	return http_answer(&k->client.out, h, k->client.closing, &a);
}
