/*
 * resp_cmd_scan.c - commands that walk through a database: SCAN, KEYS, DBSIZE.
 *
 * Keys are stored in order, so a pattern needs only the range of its fixed prefix. This file walks the keys of one
 * shard. A *plain* client, which takes all shards for one server, has its command sent to each as a *part*
 * (cluster/resp_span.h). Where that is impossible, the command is refused rather than answered incompletely.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/joining.h"
#include "backend/seen_bounds.h"
#include "backend/shards.h"
#include "backend/work.h"
#include "cluster/resp_kind.h"
#include "cluster/resp_part.h"
#include "common/kv_assert.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_cursor.h"
#include "resp_key_count.h"
#include "storage/kvstore.h"
#include "syntax/resp_match.h"
#include "resp_multi.h"
#include "syntax/resp_options.h"
#include "syntax/resp_word.h"
#include "storage/range.h"

/*
 * A page of SCAN that is not full examines at least this many keys, because clients ask for ten, and most may not
 * match.
 */
#define PAGE_LOOKS 1000
#define DIVIDED "several shards have keys of this range: name a prefix that one shard has, or "

/*
 * Returns true if the command covers only this shard's keys. Clients of Redis Cluster ask each shard for its own. The
 * command of a plain client spans the shards, but cannot do so in MULTI or in a script.
 */
static bool
wants_own_keys(const RespClient *k)
{
	return k->is_part || (shard_is_hashed() && k->database == 0 &&
						  (!resp_is_for_plain(k) || (!resp_multi_executes(k) && !k->in_script)));
}

/*
 * Turns WRONG_SHARD or CROSS_SHARD into an error that says what to do, unless the request can be routed again. It can
 * if its database is whole, or was divided just after the request was sent here.
 */
static Status
whole_or_refused(const RespClient *k, Slice prefix, Status st)
{
	if ((st != ST_WRONG_SHARD && st != ST_CROSS_SHARD) || shards_database_is_whole(k->database))
		return st;
	if (k->database != 0 && !resp_multi_executes(k) && !k->in_script && route_crosses_shards(&k->router))
		return st;
	if (k->txn != NULL)
		return op_record_apart(resp_refuse_whole(k, DIVIDED "send the command outside of MULTI and scripts"),
							   cut_in(k->database, prefix), cut_in(k->database, prefix));
	return resp_refuse_whole(k, DIVIDED "use kvctl (scan, count, del --prefix), which asks all shards");
}

Status
resp_check_all_here(RespClient *k)
{
	uint8_t space = resp_space(k->database);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (shard_number() == 0 || wants_own_keys(k) || shards_apart())
		return ST_OK;
	return whole_or_refused(k, slice_str(""),
							op_shard_read(&k->client, slice_of(&space, 1), range_space_end(space)));
}

/* ---- keys that match ------------------------------------------------------ */

typedef struct Walk {
	RespClient *k;
	Slice pattern;
	/* True if the pattern matches every key in the range. */
	bool all;
	/* True if only keys of `type` match. */
	bool typed;
	CollectionType type;
	KeyRange range;
	/* The memory for the bounds of `range`. */
	Buf start, end, from;
	/* The number of keys that a page should have, or 0 for all keys. */
	int64_t limit;
	int64_t found, looks;
	RespMatchBudget budget;
	/* The steps that matching has taken since the last work_check(). */
	size_t steps;
	/* For a page: the beginning of the previous key, as much as a cursor can store. */
	Buf last;
	/* Where the next page begins. It is empty if there is none. */
	Buf next;
	/*
	 * For a subrequest of SCAN: the sort key at which this shard's range ends. It is empty if there is no such bound.
	 */
	Buf border;
} Walk;

static Slice
literal_start(Slice pattern)
{
	size_t n = 0;

	while (n < pattern.len && strchr("*?[\\", pattern.data[n]) == NULL)
		n++;
	return slice_of(pattern.data, n);
}

static void
walk_free(Walk *w)
{
	buf_free(&w->start);
	buf_free(&w->end);
	buf_free(&w->from);
	buf_free(&w->last);
	buf_free(&w->next);
	buf_free(&w->border);
}

/*
 * Checks the limits on work while patterns are matched (RespMatchBudget.spent()). The read cannot be renewed in the
 * middle of a scan.
 */
static Status
count_steps(void *arg, size_t steps)
{
	Walk *w = arg;

	w->steps += steps;
	if (w->steps < WORK_STEP)
		return ST_OK;
	w->steps = 0;
	return work_check(&w->k->client);
}

/*
 * Sets the range to all keys that may match, wherever the scan begins, because permissions are checked for that range.
 * The caller frees w, even after a failure.
 */
static Status
walk_begin(Walk *w)
{
	bool whole;

	KV_TRY(resp_match_prefix(w->pattern, &w->start, &whole));
	w->all = w->pattern.len == w->start.len + 1 && !whole && w->pattern.data[w->start.len] == '*';
	w->budget = (RespMatchBudget){ RESP_MATCH_STEPS, count_steps, w };
	w->range = (KeyRange){ .space = resp_space(w->k->database), .own = wants_own_keys(w->k) };
	/* The range contains only this one key. */
	if (whole) {
		KV_TRY(buf_append_slice(&w->end, slice_buf(&w->start)));
		KV_TRY(buf_append(&w->end, "", 1));
	} else {
		KV_TRY(slice_prefix_end(slice_buf(&w->start), &w->end, &w->range.unbounded));
	}
	w->range.start = slice_buf(&w->start);
	w->range.end = slice_buf(&w->end);
	w->range.from = slice_buf(&w->from);
	return ST_OK;
}

Status
resp_pattern_prefix(const RespRequest *r, Buf *prefix)
{
	Slice pattern = resp_command_is(r->command, "keys") ? r->arg[1] : slice_of(NULL, 0);
	bool whole;

	for (int i = 2; i + 1 < r->n; i += 2)
		if (resp_is_word(r->arg[i], "match"))
			pattern = r->arg[i + 1];
	return pattern.len > 0 ? resp_match_prefix(pattern, prefix, &whole) : ST_OK;
}

static Slice
cut_for_cursor(Slice key)
{
	return slice_of(key.data, key.len < RESP_CURSOR_KEY_MAX ? key.len : RESP_CURSOR_KEY_MAX);
}

/*
 * Returns true if the page may end before this key. A cursor stores only the beginning of a long key. If a key of this
 * page began in the same way, the next page would repeat it, perhaps for ever.
 */
static bool
may_end_before(const Walk *w, Slice key)
{
	return key.len <= RESP_CURSOR_KEY_MAX || !slice_eq(cut_for_cursor(key), slice_buf(&w->last));
}

static bool
is_beyond_border(const Walk *w, Slice sort_key)
{
	return w->border.len > 0 && slice_cmp(sort_key, slice_buf(&w->border)) >= 0;
}

/* A ScanVisit that appends the entry's key to the answer if it matches. */
static Status
append_if_matches(Client *c, void *arg, const Entry *e, bool *stop)
{
	Walk *w = arg;
	Slice key = op_key_given(e->key), sort_key = op_sort_key(e->key);
	bool matches = true;

	(void) c;
	*stop = is_beyond_border(w, sort_key);
	if (*stop)
		return ST_OK;
	if (w->limit > 0 && (w->found >= w->limit || (w->looks >= w->limit && w->looks >= PAGE_LOOKS)) &&
		may_end_before(w, sort_key)) {
		*stop = true;
		return buf_set(&w->next, cut_for_cursor(sort_key));
	}
	w->looks++;
	if (w->limit > 0)
		KV_TRY(buf_set(&w->last, cut_for_cursor(sort_key)));
	if (!w->all)
		KV_TRY(resp_match_next(w->pattern, key, &w->budget, &matches));
	if (!matches || (w->typed && w->type != (e->typed ? head_type(e->value) : TYPE_NONE)))
		return ST_OK;
	w->found++;
	return resp_bulk(w->k, key);
}

/* Appends all matching keys, or one page of them if w->limit is set. */
static Status
walk_keys(Walk *w)
{
	Client *c = &w->k->client;
	ScanEnd end;

	for (;;) {
		KV_TRY(whole_or_refused(w->k, literal_start(w->pattern),
								op_scan(c, &w->range, false, true, append_if_matches, w, &end)));
		if (end != SCAN_PAUSED || is_beyond_border(w, slice_buf(&c->key)))
			return ST_OK;
		/* The read has lasted long enough, so the scan continues in a new one, after the last key. */
		KV_TRY(buf_set(&w->from, slice_buf(&c->key)));
		w->range.from = slice_buf(&w->from);
		w->range.after_from = true;
		if (w->limit > 0 && w->from.len < RESP_CURSOR_KEY_MAX) {
			return buf_set_next(&w->next, w->range.from);
		}
		KV_TRY(work_go_on(c, WORK_STEP));
	}
}

static Status
answer_keys(RespClient *k, Slice pattern)
{
	Walk w = { .k = k, .pattern = pattern };
	size_t at = k->client.out.len, head;
	Status st = walk_begin(&w);

	if (st == ST_OK)
		st = walk_keys(&w);
	head = k->client.out.len;
	if (st == ST_OK)
		st = resp_array(k, (size_t) w.found);
	if (st == ST_OK)
		resp_put_first(k, at, head);
	else
		k->client.out.len = at;
	walk_free(&w);
	return st;
}

static Status
cmd_keys(RespClient *k, const RespRequest *r)
{
	size_t out_start = k->client.out.len;
	Status st = resp_begin_read(k);

	if (st == ST_OK)
		st = permissions_not_denied(r->command->name);
	if (st == ST_OK)
		st = answer_keys(k, r->arg[1]);
	if (st == ST_OK)
		st = resp_part_add_coverage(k, r, out_start);
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

/* ---- SCAN ----------------------------------------------------------------- */

static Status
answer_page(RespClient *k, const Walk *w, size_t at)
{
	size_t head = k->client.out.len;
	uint64_t number = w->next.len > 0 ? resp_cursor_put(identity()->user, slice_buf(&w->next),
														k->is_part ? CURSOR_OF_SHARD : CURSOR_OF_KEYS)
									  : 0;
	char cursor[24];

	snprintf(cursor, sizeof cursor, "%llu", (unsigned long long) number);
	KV_TRY(resp_array(k, k->is_part ? 3 : 2));
	KV_TRY(resp_text(k, cursor));
	KV_TRY(resp_array(k, (size_t) w->found));
	resp_put_first(k, at, head);
	return ST_OK;
}

/* Appends the sort key at which another shard has to continue the page, or null (cluster/resp_span_scan.c). */
static Status
answer_next_sort_key(RespClient *k, const Walk *w, bool is_here)
{
	if (!is_here)
		return resp_bulk(k, slice_buf(&w->from));
	if (w->next.len > 0 || w->border.len == 0)
		return resp_null(k);
	/* The client may read all keys that can match, so an end of the range that is hidden from it lies beyond them. */
	return seen_bound_is_hidden(slice_buf(&w->border)) ? resp_null(k) : resp_bulk(k, slice_buf(&w->border));
}

/*
 * Answers one page of SCAN. An unknown cursor, such as another user's, begins the scan again, because a key may come
 * twice, but must not be missed.
 */
static Status
answer_scan_page(RespClient *k, const RespRequest *r, uint64_t cursor, const RespScanOptions *o)
{
	Walk w = { .k = k, .pattern = o->pattern, .limit = o->count };
	size_t at = k->client.out.len;
	bool known = false, is_here = true;
	Status st = cursor != 0 ? resp_cursor_get(identity()->user, cursor, &w.from, &known) : ST_OK;

	if (st == ST_OK && k->is_part && !known)
		st = buf_set(&w.from, r->arg[-1]);
	if (st == ST_OK && k->is_part && !seen_key_is_hidden(slice_buf(&w.from)))
		st = resp_part_find_range(k, slice_buf(&w.from), &is_here, &w.border);
	if (st == ST_OK)
		st = walk_begin(&w);
	w.typed = o->has_type;
	w.type = type_by_name(o->type);
	w.range.heads = w.range.only_types = w.typed;
	if (st == ST_OK && is_here && (!w.typed || w.type != TYPE_NONE || resp_is_word(o->type, "string")))
		st = walk_keys(&w);
	if (st == ST_OK)
		st = answer_page(k, &w, at);
	if (st == ST_OK && k->is_part)
		st = answer_next_sort_key(k, &w, is_here);
	if (st != ST_OK)
		k->client.out.len = at;
	walk_free(&w);
	return st;
}

static Status
cmd_scan(RespClient *k, const RespRequest *r)
{
	RespScanOptions o;
	uint64_t cursor = 0;
	Status st = resp_scan_cursor(r->arg[1], &cursor);

	if (st == ST_OK)
		st = resp_scan_options(r->arg + 2, r->n - 2, "type", &o);
	if (st == ST_OK)
		st = resp_begin_read(k);
	if (st == ST_OK)
		st = answer_scan_page(k, r, cursor, &o);
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

/* ---- DBSIZE --------------------------------------------------------------- */

static Status
cmd_dbsize(RespClient *k, const RespRequest *r)
{
	size_t out_start = k->client.out.len;
	uint64_t keys = 0;
	Status st = resp_begin_read(k);

	if (st == ST_OK)
		st = resp_check_all_here(k);
	if (st == ST_OK)
		st = resp_count_all_keys(k, k->database, &keys);
	if (st == ST_OK)
		st = resp_int(k, (int64_t) keys);
	if (st == ST_OK)
		st = resp_part_add_coverage(k, r, out_start);
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

const RespCommand resp_scan_commands[] = {
	{ "dbsize", cmd_dbsize, 1, RESP_READ | RESP_ALL_KEYS | RESP_BORROWS | RESP_SPANS, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_COUNT, "generic", "", "Returns the number of keys in the database." },
	{ "keys", cmd_keys, 2, RESP_READ | RESP_PATTERN | RESP_ALL_KEYS | RESP_SPANS, ACCESS_KEYS, RESP_NO_KEYS,
	  PROTO_SCAN, "generic", "pattern", "Returns all keys that match a pattern." },
	{ "scan", cmd_scan, -2, RESP_READ | RESP_PATTERN | RESP_ALL_KEYS | RESP_SPANS | RESP_PAGES, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_SCAN, "generic", "cursor [MATCH pattern] [COUNT count] [TYPE type]",
	  "Returns some keys, and a cursor for the next ones." },
	{ 0 },
};
