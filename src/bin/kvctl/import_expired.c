/*
 * import_expired.c - kvctl import: refuses to replace a live key of kvd by a copy that has expired.
 *
 * If commands follow, such a copy has to be stored, because one of them may renew or read it. So the first pass over a
 * file notes which keys are still expired at its end. It does not know their elements. In doubt a key counts as live,
 * or the result of an import would stand in the way of repeating it.
 */
#include <inttypes.h>
#include <strings.h>

#include "import.h"
#include "kv_raw.h"
#include "port/clock.h"

void
expired_begin(Import *m)
{
	kv_client *client = m->batch.client;

	kv_set_allowed(client, 1);
	for (int here = 0; here < (m->has_databases ? DATABASES : 1); here++) {
		kv_item item;
		kv_iter *it;
		int code;

		if (m->only >= 0 && here != m->into)
			continue;
		kv_raw_set_database(client, here);
		code = kv_scan(client, &(kv_scan_options){ .keys_only = 1, .limit = 1 }, &it);
		if (code == KV_OK)
			code = kv_iter_next(it, &item);
		kv_iter_free(it);
		m->had_keys |= (uint32_t) (code != KV_NOT_FOUND) << here;
	}
	kv_raw_set_database(client, 0);
	kv_set_allowed(client, 0);
}

/* ---- which copies have expired */

void
expired_forget(Import *m, int here, Slice key)
{
	ExpiredCopy *copy = here < DATABASES ? key_table_find(&m->expired_copies[here], key) : NULL;

	if (copy != NULL)
		key_table_remove(&m->expired_copies[here], copy);
}

Status
expired_note(Import *m, int here, Slice key, bool may_be_gone)
{
	ExpiredCopy *copy;

	if ((m->had_keys >> here & 1) == 0)
		return ST_OK;
	copy = key_table_entry(&m->expired_copies[here], key);
	if (copy == NULL)
		return ST_OUT_OF_MEMORY;
	copy->may_be_gone = may_be_gone;
	return ST_OK;
}

void
expired_note_flush(Import *m, int here)
{
	for (size_t i = 0; i < m->expired_copies[here].n; i++)
		((ExpiredCopy *) key_table_at(&m->expired_copies[here], i))->may_be_gone = true;
}

/* A space follows each name. */
static bool
is_among(Slice word, const char *names)
{
	for (const char *end; (end = strchr(names, ' ')) != NULL; names = end + 1)
		if (word.len == (size_t) (end - names) && strncasecmp(names, (const char *) word.data, word.len) == 0)
			return true;
	return false;
}

static bool
sets_past_deadline(const Slice *word, size_t n)
{
	size_t at = word_is(word[0], "set") ? 4 : is_among(word[0], "pexpireat restore ") ? 2 : n;
	uint64_t ms;

	return at < n && integer_parse_u64(word[at], &ms) && ms >= deadline_deferred(0) &&
		   ms <= deadline_deferred((int64_t) clock_wall_ms());
}

Status
expired_note_write(Import *m, int selected, const Slice *word, size_t n, int here, Slice key)
{
	static const char removing[] = "del getdel hdel hgetdel lpop rpop lrem ltrim srem zrem zpopmin zpopmax "
								   "zremrangebyscore zremrangebyrank zremrangebylex lmove rpoplpush smove ";
	static const char keeping_ttl[] = "incr incrby decr decrby append setrange setbit bitfield pfadd pfcount "
									  "pfmerge hset hmset hsetnx hsetex "
									  "hincrby hpexpireat hpersist lpush rpush lpushx rpushx linsert lset "
									  "lmove rpoplpush sadd smove zadd zincrby "
									  "geoadd xadd xdel xdelex xtrim xack xackdel xclaim xgroup xsetid ";
	const ExpiredCopy *first = key_table_find(&m->expired_copies[selected], word[1]);
	const ExpiredCopy *copy = key_table_find(&m->expired_copies[here], key);
	bool is_first = here == selected && key.data == word[1].data;

	if (sets_past_deadline(word, n))
		return expired_note(m, here, key, false);
	if (first != NULL && is_among(word[0], "rename renamenx move copy ")) {
		if (is_first) /* the target comes next, and needs the state of the source */
			return ST_OK;
		KV_TRY(expired_note(m, here, key, first->may_be_gone));
		return word_is(word[0], "copy") ? ST_OK : expired_note(m, selected, word[1], true);
	}
	if (first != NULL && is_first && is_among(word[0], removing))
		return expired_note(m, here, key, true);
	if (copy != NULL &&
		(copy->may_be_gone || !(is_among(word[0], keeping_ttl) || (word_is(word[0], "set") && n == 4))))
		expired_forget(m, here, key);
	return ST_OK;
}

/* ---- which of them kvd has */

/* By the answer to PEXPIRETIME. A deferred deadline is that of a copy, which an unfinished import has left. */
static bool
is_live(int64_t deadline_ms)
{
	return deadline_ms == -1 ||
		   (deadline_ms > (int64_t) clock_wall_ms() && !deadline_is_deferred(deadline_ms));
}

static Status
list_live(Import *m, RedisBatch *asking, int here, uint64_t *live)
{
	const KeyTable *copies = &m->expired_copies[here];

	for (size_t asked = 0, answered = 0; asked < copies->n;) {
		Slice answers;
		RedisValue v;

		while (asked < copies->n && !batch_is_full(asking, 0)) {
			const ExpiredCopy *copy = key_table_at(copies, asked++);

			KV_TRY(batch_add(asking, here, (Slice[]){ slice_str("PEXPIRETIME"), copy->key }, 2, true));
		}
		KV_TRY(batch_send(asking));
		answers = slice_of(asking->answers.data, asking->answers.len);
		for (; answered < asked && redis_take(&answers, &v) == ST_OK; answered += v.kind == REDIS_INTEGER) {
			const ExpiredCopy *copy = key_table_at(copies, answered);

			if (v.kind != REDIS_INTEGER || !is_live(v.integer))
				continue;
			(void) !name_key(copy->key,
							 status_fail(ST_USAGE, "it is live in kvd, but Redis' copy has expired"));
			import_tell(m, "database %d: %s", here, status_detail());
			++*live;
		}
	}
	return ST_OK;
}

Status
expired_check(Import *m)
{
	RedisBatch asking = { .client = m->batch.client };
	uint64_t live = 0;
	Status st = ST_OK;

	for (int here = 0; here < DATABASES && st == ST_OK; here++) {
		st = list_live(m, &asking, here, &live);
		key_table_free(&m->expired_copies[here]);
	}
	batch_free(&asking);
	if (st != ST_OK || live == 0)
		return st;
	m->met_live_key = true;
	return status_fail(ST_USAGE,
					   "the import would delete %" PRIu64 " live key%s of kvd. Delete or rename %s first, or "
					   "import %s, which leaves expired copies out",
					   live, live == 1 ? "" : "s", live == 1 ? "it" : "them",
					   m->follows ? "without --follow" : "a snapshot");
}
