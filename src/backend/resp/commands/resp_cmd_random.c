/*
 * resp_cmd_random.c - RANDOMKEY: uniform in a small database, and approximate in a large one.
 *
 * Keys are stored in order, without an index by number, so a uniform choice has to scan them. That is too slow for a
 * large database. But the store can estimate how many entries lie before a given key. So a random rank is drawn, and a
 * key prefix with about that rank is built byte by byte, by binary search over those estimates. One of the keys just
 * after it is returned.
 */
#include "cluster/resp_part.h"
#include "common/prng.h"
#include "port/proc.h"
#include "resp_answer.h"
#include "resp_commands.h"

/* In a database of up to this many keys, the key is chosen uniformly. */
#define FEW 4096
/*
 * The search for a prefix ends once its rank is known to about this many entries. One of the next NEAR keys is taken.
 */
#define NEAR 64
/* The most bytes that the search adds to the prefix which all keys have in common. */
#define SORT_KEY_BYTES 16

static KeyRange
database_of(const RespClient *k)
{
	return resp_all_of(k->database);
}

static Status
random_below(uint64_t n, uint64_t *out)
{
	static Prng g;
	static bool seeded;
	uint64_t seed;

	if (!seeded) {
		KV_TRY(proc_random(&seed, sizeof seed));
		prng_seed(&g, seed);
		seeded = true;
	}
	*out = prng_below(&g, n);
	return ST_OK;
}

/* ---- the n-th key of a range ---------------------------------------------- */

typedef struct Pick {
	uint64_t skip;
	/* The sort key of the last key that was visited. */
	Buf key;
} Pick;

/* A ScanVisit that skips Pick.skip keys, and stops at the next one. */
static Status
pick_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Pick *p = arg;

	(void) c;
	*stop = p->skip == 0;
	p->skip -= p->skip > 0;
	return buf_set(&p->key, op_sort_key(e->key));
}

/*
 * Sets *key to the sort key of the key after the first `skip` in the range, or of the last one if there are fewer. It
 * is empty if there is no key.
 */
static Status
key_at(RespClient *k, const KeyRange *all, bool reverse, uint64_t skip, Buf *key)
{
	Client *c = &k->client;
	KeyRange range = *all;
	Pick p = { .skip = skip, .key = *key };
	Buf at = { 0 };
	ScanEnd end;
	Status st;

	buf_clear(&p.key);
	while ((st = op_scan(c, &range, reverse, true, pick_key, &p, &end)) == ST_OK && end == SCAN_PAUSED &&
		   p.key.len == 0) {
		/* This read has met only deleted keys, so the scan continues in a new one. */
		st = buf_set(&at, slice_buf(&c->key));
		if (st != ST_OK)
			break;
		if (reverse) {
			range.end = slice_buf(&at);
			range.unbounded = false;
		} else {
			range.start = slice_buf(&at);
			range.after_start = true;
		}
		op_renew_read(c);
	}
	buf_free(&at);
	*key = p.key;
	return st;
}

/* ---- a random position among many keys ------------------------------------ */

static Status
entries_before(RespClient *k, const Buf *sort_key, uint64_t *n)
{
	KeyRange range = database_of(k);
	EntrySum sum;
	uint32_t cuts;

	range.end = slice_buf(sort_key);
	/* An empty prefix stands for the whole database. */
	range.unbounded = sort_key->len == 0;
	KV_TRY(op_estimate(&k->client, &range, &sum, &cuts));
	*n = sum.entries;
	return ST_OK;
}

/*
 * Appends to the prefix `sort_key` the largest byte with which at most `rank` entries lie before it. *before is their
 * number.
 */
static Status
next_byte(RespClient *k, uint64_t rank, Buf *sort_key, uint64_t *before)
{
	unsigned low = 0, high = 256;

	KV_TRY(buf_append(sort_key, "", 1));
	while (high - low > 1) {
		unsigned middle = (low + high) / 2;
		uint64_t n;

		sort_key->data[sort_key->len - 1] = (uint8_t) middle;
		KV_TRY(entries_before(k, sort_key, &n));
		if (n <= rank) {
			low = middle;
			*before = n;
		} else {
			high = middle;
		}
	}
	sort_key->data[sort_key->len - 1] = (uint8_t) low;
	return ST_OK;
}

/* Sets `sort_key` to the prefix that all sort keys of the database have in common. */
static Status
common_beginning(RespClient *k, Buf *sort_key)
{
	KeyRange range = database_of(k);
	Buf last = { 0 };
	Status st = key_at(k, &range, false, 0, sort_key);
	size_t same = 0;

	if (st == ST_OK)
		st = key_at(k, &range, true, 0, &last);
	while (same < sort_key->len && same < last.len && sort_key->data[same] == last.data[same])
		same++;
	sort_key->len = same;
	buf_free(&last);
	return st;
}

static Status
random_sort_key(RespClient *k, Buf *sort_key)
{
	uint64_t all, rank, before = 0;

	KV_TRY(entries_before(k, sort_key, &all));
	KV_TRY(random_below(all + 1, &rank));
	KV_TRY(common_beginning(k, sort_key));
	for (int i = 0; i < SORT_KEY_BYTES && (i == 0 || rank - before > NEAR); i++)
		KV_TRY(next_byte(k, rank, sort_key, &before));
	return ST_OK;
}

/* Chooses a random key, whose sort key goes into *key. *counted is the number of keys, or FEW if there may be more. */
static Status
choose_random_key(RespClient *k, Buf *sort_key, Buf *key, uint64_t *counted)
{
	KeyRange range = database_of(k);
	uint64_t n, skip;
	ScanEnd end;

	KV_TRY(op_count(&k->client, &range, FEW, &n, &end));
	*counted = end == SCAN_DONE ? n : FEW;
	if (n == 0 && end == SCAN_DONE)
		return ST_OK;
	if (end != SCAN_DONE) {
		n = NEAR;
		KV_TRY(random_sort_key(k, sort_key));
		range.start = slice_buf(sort_key);
	}
	KV_TRY(random_below(n, &skip));
	KV_TRY(key_at(k, &range, false, skip, key));
	range = database_of(k);
	/* All keys from the sort key on are gone, so take one of the last. */
	return key->len > 0 ? ST_OK : key_at(k, &range, true, skip, key);
}

static Status
estimate_keys(RespClient *k, uint64_t *n)
{
	KeyRange range = database_of(k);
	EntrySum sum;
	uint32_t cuts;

	KV_TRY(op_estimate(&k->client, &range, &sum, &cuts));
	*n = entry_sum_keys(&sum) > FEW ? entry_sum_keys(&sum) : FEW;
	return ST_OK;
}

static Status
cmd_randomkey(RespClient *k, const RespRequest *r)
{
	Buf sort_key = { 0 }, key = { 0 };
	size_t out_start = k->client.out.len;
	uint64_t counted = 0;
	Status st = resp_begin_read(k);

	if (st == ST_OK)
		st = choose_random_key(k, &sort_key, &key, &counted);
	if (st == ST_OK && k->is_part && counted >= FEW)
		st = estimate_keys(k, &counted);
	/* A null answer says that no shard has a key, so all shards have to be on this node. */
	if (st == ST_OK && key.len == 0)
		st = resp_check_all_here(k);
	if (st == ST_OK)
		st = key.len > 0 ? resp_bulk(k, op_key_at_sort_key(slice_buf(&key))) : resp_null(k);
	if (st == ST_OK)
		st = resp_part_add_coverage(k, r, out_start);
	if (st == ST_OK && k->is_part) {
		/* The array gets a third element, the weight of this shard. */
		k->client.out.data[out_start + 1] = '3';
		st = resp_int(k, (int64_t) counted);
	}
	buf_free(&sort_key);
	buf_free(&key);
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

const RespCommand resp_random_commands[] = {
	{ "randomkey", cmd_randomkey, 1, RESP_READ | RESP_SPANS, ACCESS_KEYS, RESP_NO_KEYS, PROTO_SCAN, "generic",
	  "", "Returns a random key." },
	{ 0 },
};
