/*
 * import_expired.c - kvctl import: refuses to replace a live key of kvd by a copy that has expired.
 *
 * A *copy* is a key as it comes from Redis. An expired one is normally skipped. But if commands follow the snapshot, as
 * in an append-only file, it has to be stored, because one of them may renew or read it. It would overwrite kvd's key
 * of that name and then vanish. So a first pass over the file, which stores nothing, notes the keys that are still
 * expired at its end, and the import is refused if kvd has one of them. With --follow, kvd is asked at once.
 *
 * A hash also vanishes when all its fields expire, but only a few fields of each are tracked. In doubt a copy counts as
 * expired, since a needless refusal loses nothing.
 */
#include <inttypes.h>
#include <strings.h>

#include "common/crc32c.h"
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

/* Returns true if `word` is in the list `names`, ignoring case. A space must follow each name in the list. */
static bool
is_among(Slice word, const char *names)
{
	for (const char *end; (end = strchr(names, ' ')) != NULL; names = end + 1)
		if (word.len == (size_t) (end - names) && strncasecmp(names, (const char *) word.data, word.len) == 0)
			return true;
	return false;
}

static bool
is_past(Slice deferred_deadline)
{
	uint64_t ms;

	return integer_parse_u64(deferred_deadline, &ms) && ms >= deadline_deferred(0) &&
		   ms <= deadline_deferred((int64_t) clock_wall_ms());
}

/* ---- the fields of a hash */

typedef enum FieldChange { FIELD_LIVES, FIELD_KEEPS_TTL, FIELD_EXPIRED, FIELD_DELETED } FieldChange;

/* Replaces one element `old` of the sample by `checksum`. Returns false if the sample does not have `old`. */
static bool
replace_checksum(uint32_t sample[SAMPLED_FIELDS], uint32_t old, uint32_t checksum)
{
	for (size_t i = 0; i < SAMPLED_FIELDS; i++)
		if (sample[i] == old) {
			sample[i] = checksum;
			return true;
		}
	return false;
}

static bool
has_live_field(const FieldSample *fields)
{
	for (size_t i = 0; i < SAMPLED_FIELDS; i++)
		if (fields->live[i] != 0)
			return true;
	return false;
}

/*
 * Records a change of one field in the sample. `exists` is false if the field may be missing: Redis also logs the
 * missing fields of a command that changes the TTLs of several.
 */
static void
sample_field(FieldSample *fields, Slice name, FieldChange change, bool exists)
{
	uint32_t checksum = crc32c(0, name.data, name.len) | 1;
	bool was_live = replace_checksum(fields->live, checksum, 0);
	bool was_expired = replace_checksum(fields->expired, checksum, 0);

	exists |= was_live || was_expired;
	if (change == FIELD_KEEPS_TTL)
		change = was_live || !(was_expired || fields->more_expired) ? FIELD_LIVES : FIELD_EXPIRED;
	if (change == FIELD_LIVES && exists)
		(void) replace_checksum(fields->live, 0, checksum);
	if (change == FIELD_EXPIRED) {
		fields->some_expired = true;
		fields->more_expired |= !exists || !replace_checksum(fields->expired, 0, checksum);
	}
}

void
expired_sample_item(FieldSample *fields, const Item *item)
{
	if (item->kind == ITEM_TIMED_FIELD && item->time_ms <= clock_wall_ms())
		sample_field(fields, item->member, FIELD_EXPIRED, true);
	else if (item->kind == ITEM_TIMED_FIELD || item->kind == ITEM_FIELD)
		sample_field(fields, item->member, FIELD_LIVES, true);
}

static Status
sample_restored(void *fields, const Item *item)
{
	expired_sample_item(fields, item);
	return ST_OK;
}

static void
sample_words(FieldSample *fields, const Slice *word, size_t n, size_t step, FieldChange change)
{
	for (size_t i = 0; i < n; i += step)
		sample_field(fields, word[i], change, true);
}

/* Records in the sample a command that has "FIELDS n field ...", before or after its options. */
static void
sample_listed(FieldSample *fields, const Slice *word, size_t n)
{
	size_t at = 2, step = word_is(word[0], "hsetex") ? 2 : 1, end;
	FieldChange change = word_is(word[0], "hgetdel") ? FIELD_DELETED : FIELD_LIVES;
	uint64_t count;

	while (at < n && !word_is(word[at], "fields"))
		at++;
	if (at + 1 >= n || !integer_parse_u64(word[at + 1], &count) || count > (n - at - 2) / step)
		/* The command is malformed, and kvd will refuse it. */
		return;
	end = at + 2 + step * (size_t) count;
	for (size_t i = 2; i < n; i = i == at ? end : i + 1)
		if (is_past(word[i]))
			change = FIELD_EXPIRED;
		else if (word_is(word[i], "keepttl"))
			change = FIELD_KEEPS_TTL;
	for (size_t i = at + 2; i < end; i += step)
		sample_field(fields, word[i], change, step == 2 || count == 1);
}

/* Records a command in the sample. Returns false if the command is not about the fields of a hash. */
static bool
sample_command(FieldSample *fields, const Slice *word, size_t n)
{
	if (is_among(word[0], "hset hmset hsetnx "))
		sample_words(fields, word + 2, n - 2, 2, FIELD_LIVES);
	else if (is_among(word[0], "hincrby hincrbyfloat "))
		sample_words(fields, word + 2, n - 2, 2, FIELD_KEEPS_TTL);
	else if (word_is(word[0], "hdel"))
		sample_words(fields, word + 2, n - 2, 1, FIELD_DELETED);
	else if (is_among(word[0], "hsetex hpexpireat hpersist hgetdel "))
		sample_listed(fields, word, n);
	else
		return false;
	return true;
}

/* ---- which copies have expired */

bool
expired_is_possible(const CopyState *state)
{
	return state->past_deadline || (state->fields.some_expired && !has_live_field(&state->fields));
}

void
expired_forget(Import *m, int here, Slice key)
{
	TrackedCopy *copy = here < DATABASES ? key_table_find(&m->tracked_copies[here], key) : NULL;

	if (copy != NULL)
		key_table_remove(&m->tracked_copies[here], copy);
}

Status
expired_record(Import *m, int here, Slice key, CopyState state)
{
	TrackedCopy *copy;

	if (here >= DATABASES || m->had_keys == 0)
		return ST_OK;
	if (!expired_is_possible(&state) && (state.is_deleted || !has_live_field(&state.fields))) {
		expired_forget(m, here, key);
		return ST_OK;
	}
	copy = key_table_entry(&m->tracked_copies[here], key);
	if (copy == NULL)
		return ST_OUT_OF_MEMORY;
	copy->state = state;
	return ST_OK;
}

void
expired_record_flush(Import *m, int here)
{
	for (size_t i = 0; i < m->tracked_copies[here].n; i++)
		((TrackedCopy *) key_table_at(&m->tracked_copies[here], i))->state.is_deleted = true;
}

static CopyState
state_of(const Import *m, int here, Slice key)
{
	const TrackedCopy *copy = key_table_find(&m->tracked_copies[here], key);

	return copy != NULL ? copy->state : (CopyState){ 0 };
}

/* Updates the expiry state of a key that the command writes. is_first is true for the command's first key. */
static Status
change_state(CopyState *s, const Slice *word, size_t n, bool is_first)
{
	static const char removing[] = "hdel hgetdel lpop rpop lrem ltrim srem zrem zpopmin zpopmax "
								   "zremrangebyscore zremrangebyrank zremrangebylex lmove rpoplpush smove "
								   "json.del json.forget ";
	static const char keeping_ttl[] = "incr incrby decr decrby append setrange setbit bitfield pfadd pfcount "
									  "pfmerge lpush rpush lpushx rpushx linsert lset sadd zadd zincrby "
									  "geoadd xadd xdel xdelex xtrim xack xackdel xclaim xgroup xsetid ";
	bool removes = is_among(word[0], removing), sets = word_is(word[0], "set");

	if (is_among(word[0], "del getdel ")) {
		s->is_deleted = true;
		return ST_OK;
	}
	if (s->is_deleted)
		*s = (CopyState){ 0 };
	s->has_shrunk |= removes && is_first;
	if (sample_command(&s->fields, word, n))
		return ST_OK;
	if (is_among(word[0], "pexpireat persist "))
		*s = (CopyState){ .fields = s->fields, .past_deadline = n > 2 && is_past(word[2]) };
	else if (removes || is_among(word[0], keeping_ttl) || is_among(word[0], JSON_WRITES) || (sets && n == 4))
		s->fields = (FieldSample){ 0 };
	else if (word_is(word[0], "restore")) {
		*s = (CopyState){ .past_deadline = is_past(word[2]) };
		return import_visit_fields(word[3], sample_restored, &s->fields);
	} else
		*s = (CopyState){ .past_deadline = sets && n > 4 && is_past(word[4]) };
	return ST_OK;
}

Status
expired_record_write(Import *m, int selected, const Slice *word, size_t n, int here, Slice key)
{
	bool is_first = here == selected && key.data == word[1].data;
	CopyState state;

	if (!is_among(word[0], "rename renamenx move copy ")) {
		state = state_of(m, here, key);
		KV_TRY(change_state(&state, word, n, is_first));
		return expired_record(m, here, key, state);
	}
	/* The target key comes next, and needs the state of the source key. */
	if (is_first)
		return ST_OK;
	state = state_of(m, selected, word[1]);
	KV_TRY(expired_record(m, here, key, state));
	state.is_deleted = !word_is(word[0], "copy");
	return expired_record(m, selected, word[1], state);
}

/* ---- which of them kvd has */

/*
 * Returns true if kvd's answer to PEXPIRETIME shows a live key. A key with a deferred deadline does not count, because
 * an unfinished import has left it.
 */
static bool
is_live(int64_t deadline_ms)
{
	return deadline_ms == -1 ||
		   (deadline_ms > (int64_t) clock_wall_ms() && !deadline_is_deferred(deadline_ms));
}

static void
drop_unexpired(KeyTable *copies)
{
	for (size_t i = copies->n; i > 0; i--) {
		TrackedCopy *copy = key_table_at(copies, i - 1);

		if (!expired_is_possible(&copy->state))
			key_table_remove(copies, copy);
	}
}

static Status
list_live(Import *m, RedisBatch *asking, int here, uint64_t *live)
{
	const KeyTable *copies = &m->tracked_copies[here];

	for (size_t asked = 0, answered = 0; asked < copies->n;) {
		Slice answers;
		RedisValue v;

		while (asked < copies->n && !batch_is_full(asking, 0)) {
			const TrackedCopy *copy = key_table_at(copies, asked++);

			KV_TRY(batch_add(asking, here, (Slice[]){ slice_str("PEXPIRETIME"), copy->key }, 2, true));
		}
		KV_TRY(batch_send(asking));
		answers = slice_of(asking->answers.data, asking->answers.len);
		for (; answered < asked && redis_take(&answers, &v) == ST_OK; answered += v.kind == REDIS_INTEGER) {
			const TrackedCopy *copy = key_table_at(copies, answered);

			if (v.kind != REDIS_INTEGER || !is_live(v.integer))
				continue;
			(void) !name_key(
				copy->key,
				status_fail(ST_USAGE, "it is live in kvd, but Redis' copy %s expired",
							copy->state.past_deadline && !copy->state.has_shrunk ? "has" : "may have"));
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
		drop_unexpired(&m->tracked_copies[here]);
		if ((m->had_keys >> here & 1) != 0)
			st = list_live(m, &asking, here, &live);
		key_table_free(&m->tracked_copies[here]);
	}
	batch_free(&asking);
	if (st != ST_OK || live == 0)
		return st;
	m->met_live_key = true;
	return status_fail(ST_USAGE,
					   "the import could delete %" PRIu64 " live key%s of kvd. Delete or rename %s first, or "
					   "import %s, which leaves expired copies out",
					   live, live == 1 ? "" : "s", live == 1 ? "it" : "them",
					   m->follows ? "without --follow" : "a snapshot");
}
