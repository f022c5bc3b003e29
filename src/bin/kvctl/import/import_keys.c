/*
 * import_keys.c - kvctl import: stores the keys of an RDB or of a DUMP, and reports those that kvd cannot take.
 *
 * RDB files and DUMP payloads are Redis' binary snapshots, and may have keys that exceed kvd's limits or types. With
 * --skip-unsupported such a key is *left out*, and listed at the end. Otherwise the import stops storing, but
 * continues to check, so that one attempt names the further keys, too. `here` is a database's number in kvd.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "common/kv_assert.h"
#include "import.h"
#include "port/clock.h"

/* ---- keys that are left out */

static void
clear_progress(const Import *m)
{
	if (m->progress.shown)
		(void) fputs("\r\033[K", stderr);
}

void
import_tell(const Import *m, const char *fmt, ...)
{
	char text[CTL_PATH_MAX];
	va_list args;

	va_start(args, fmt);
	(void) vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	clear_progress(m);
	ctl_warn(m->ctl, text);
}

Status
import_doubt(const Import *m, const char *fmt, ...)
{
	char text[STATUS_DETAIL_MAX];
	va_list args;

	va_start(args, fmt);
	(void) vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	if (!m->takes_part)
		return status_fail(ST_USAGE, "%s. To import it all the same, add --yes", text);
	import_warn(m, "%s", text);
	return ST_OK;
}

void
import_warn_of_version(Import *m, int version)
{
	if (version <= rdb_newest_version(version) || m->told_newer_version)
		return;
	m->told_newer_version = true;
	import_tell(m,
				"the source has version %d of %s format, and the newest that kvd knows is %d; a new kind of "
				"value or record would stop the import",
				version, rdb_is_valkey(version) ? "Valkey's" : "Redis'", rdb_newest_version(version));
}

KeyTable *
import_left_out(Import *m, int here)
{
	return &m->left_out[here < DATABASES ? here : DATABASES];
}

static void
report_refusal(Import *m, Status cause)
{
	clear_progress(m);
	(void) ctl_fail_hint(m->ctl, KV_USAGE, "");
	m->refusal = m->refusal == ST_OK ? cause : m->refusal;
	m->checks = true;
}

Status
import_leave_out(Import *m, int here, Slice key, Status cause)
{
	LeftOut *entry = key_table_entry(import_left_out(m, here), key);
	char *why;

	if (entry == NULL)
		return ST_OUT_OF_MEMORY;
	entry->cause = cause;
	entry->cause_len = strlen(status_detail());
	(void) !name_key(key, cause);
	if (here > 0 && cause != ST_USAGE)
		(void) status_prefix(cause, "database %d", here);
	expired_forget(m, here, key);
	m->refusals++;
	if (!m->skips)
		report_refusal(m, cause);
	if (m->checks)
		return ST_OK;
	why = arena_alloc(&m->causes, strlen(status_detail()) + 1);
	if (why == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the list of keys that are left out");
	entry->why = memcpy(why, status_detail(), strlen(status_detail()) + 1);
	return ST_OK;
}

void
import_list_left_out(Import *m)
{
	for (int here = 0; here <= DATABASES && m->causes.blocks != NULL; here++)
		for (size_t i = 0; i < m->left_out[here].n; i++) {
			LeftOut *entry = key_table_at(&m->left_out[here], i);

			if (entry->why != NULL && m->take_left_out != NULL)
				m->take_left_out(m->take_left_out_arg, entry);
			else if (entry->why != NULL)
				import_tell(m, "%s; the key is left out", entry->why);
			entry->why = NULL;
		}
	arena_free(&m->causes);
}

/* Returns the name of --skip-unsupported for messages. A program that runs kvctl may have its own name for it. */
static const char *
skip_option(void)
{
	const char *name = getenv("KVCTL_SKIP_OPTION");

	return name != NULL && name[0] != '\0' ? name : "--skip-unsupported";
}

Status
import_verdict(Import *m)
{
	import_list_left_out(m);
	if (m->refusal == ST_OK)
		return ST_OK;
	if (m->refusals == 0)
		return status_fail(m->refusal, "kvd cannot take the functions; %s leaves them out", skip_option());
	return status_fail(m->refusal, "kvd cannot take %" PRIu64 " key%s; %s leaves %s out", m->refusals,
					   m->refusals == 1 ? "" : "s", skip_option(), m->refusals == 1 ? "it" : "them");
}

static void
empty_tables(KeyTable *tables, size_t n, size_t entry_size)
{
	for (size_t i = 0; i < n; i++) {
		key_table_free(&tables[i]);
		tables[i].entry_size = entry_size;
	}
}

void
import_forget_keys(Import *m)
{
	empty_tables(m->owned, DATABASES, sizeof(Slice));
	empty_tables(m->tracked_copies, DATABASES, sizeof(TrackedCopy));
	empty_tables(m->left_out, DATABASES + 1, sizeof(LeftOut));
	arena_free(&m->causes);
}

/* ---- one key */

typedef struct ImportedKey {
	Import *import;
	Slice key;
	CollectionType type;
	Expiry expiry;
	bool stores;
	CopyState copy;
	/* True if the key, or one of its fields, has expired. */
	bool has_expired;
	/* The first reason why kvd cannot store the key, or OK. status_detail() has the text. */
	Status refusal;
	/* True if writing to kvd has failed. The message of such a failure already names its key. */
	bool failed;
} ImportedKey;

/* Returns true if a deadline has passed for good. That is never so while a later command may still renew the key. */
static bool
is_over(const Import *m, uint64_t deadline_ms)
{
	return !m->defers && deadline_ms <= clock_wall_ms();
}

/*
 * Records whether the key from Redis has expired. Call this before any part of it is stored. With --follow there is no
 * first pass, so kvd is asked at once.
 */
static Status
record_copy_expiry(const ImportedKey *k)
{
	Import *m = k->import;
	const Filling *f = &m->filling;
	bool matters =
		expired_is_possible(&k->copy) ? m->tracks_expired || m->follows : m->tracks_expired && m->defers;

	if (f->database < 0 || f->begun || !matters)
		return ST_OK;
	KV_TRY(expired_record(m, f->database, f->key, k->copy));
	return m->follows ? expired_check(m) : ST_OK;
}

static Status
take_item(void *arg, const Item *item)
{
	ImportedKey *k = arg;
	Import *m = k->import;
	Filling *f = &m->filling;
	Item deferred = *item;
	Status st;

	if (ctl_interrupted)
		return status_fail(ST_CLOSED, "interrupted");
	if (k->refusal == ST_OK)
		k->refusal = import_check_item(m, k->key, k->type, item);
	if (m->had_keys != 0 && (m->tracks_expired || m->follows))
		expired_sample_item(&k->copy.fields, item);
	if (!k->stores || k->refusal != ST_OK)
		return ST_OK;
	if (item->kind == ITEM_TIMED_FIELD && is_over(m, item->time_ms)) {
		k->has_expired = true;
		return ST_OK;
	}
	if (m->defers && item->kind == ITEM_TIMED_FIELD)
		deferred.time_ms = deadline_deferred((int64_t) item->time_ms);
	st = k->type == TYPE_HASH && filling_is_full(f, item) ? record_copy_expiry(k) : ST_OK;
	if (st == ST_OK)
		st = f->type == KV_TYPE_STRING
				 ? batch_put_string(f->batch, f->database, f->key, item->member, k->expiry)
				 : filling_add(f, &deferred);
	k->failed = st != ST_OK;
	/* Update the progress only once for each piece, because that reads the clock. */
	if (f->count <= 1)
		progress_update(&m->progress, m->keys, m->bytes);
	return st;
}

/*
 * Turns VALUE_TOO_LARGE from the RDB reader into CORRUPT, because the reader refuses only sizes that no Redis writes.
 */
static Status
damage_if_too_large(Status st)
{
	return st == ST_VALUE_TOO_LARGE ? status_prefix(ST_CORRUPT, "a length is damaged") : st;
}

/* Leaves out the current key, and deletes any part of its collection that has been stored already. */
static Status
abandon_key(Import *m, Status cause)
{
	Filling *f = &m->filling;
	const Slice del[] = { slice_str("DEL"), f->key };

	buf_clear(&f->items);
	KV_TRY(import_leave_out(m, f->database, f->key, cause));
	if (!f->begun)
		return ST_OK;
	KV_TRY(batch_write(&m->batch, f->database, del, 2, true));
	return batch_send(&m->batch);
}

/* Finishes storing a key. A hash whose fields have all expired is skipped, so that it does not replace a live key. */
static Status
end_key(Import *m, const ImportedKey *k)
{
	Filling *f = &m->filling;
	bool is_gone = k->has_expired && !f->begun && f->count == 0;

	if (k->type == TYPE_HASH)
		KV_TRY(record_copy_expiry(k));
	m->expired += is_gone;
	if (!k->stores || is_gone)
		return ST_OK;
	m->keys++;
	if (m->defers && key_table_entry(&m->owned[f->database], f->key) == NULL)
		return ST_OUT_OF_MEMORY;
	return k->type != TYPE_NONE ? filling_end(f, k->expiry) : ST_OK;
}

/* Read the value of a key, and store it. */
static Status
take_key(Import *m, RdbReader *r, const RdbRecord *record)
{
	ImportedKey k = { .import = m, .key = record->name, .expiry.absolute = true };
	Filling *f = &m->filling;
	Status st;

	*f = (Filling){ .batch = &m->batch, .key = record->name, .items = f->items };
	k.refusal = import_database(m, record->database, &f->database);
	st = rdb_type_of(r, record->encoding, &k.type);
	if (st == ST_OK && k.refusal == ST_OK)
		k.refusal = import_check_name(k.key, k.type != TYPE_NONE);
	k.stores = f->database >= 0 && !m->checks;
	f->type = (int) k.type;
	if (record->expire_ms >= 0)
		k.expiry.ms = m->defers ? deadline_deferred(record->expire_ms)
								: (uint64_t) record->expire_ms + (record->expire_ms == 0);
	k.has_expired = k.stores && record->expire_ms >= 0 && is_over(m, k.expiry.ms);
	k.stores &= !k.has_expired;
	k.copy.past_deadline = record->expire_ms >= 0 && (uint64_t) record->expire_ms <= clock_wall_ms();
	if (st == ST_OK && k.refusal == ST_OK && k.copy.past_deadline)
		KV_TRY(record_copy_expiry(&k));
	/* A payload contains only this one value, so a failure can skip it. */
	r->passed_over = st != ST_OK && r->source == NULL;
	if (st == ST_OK)
		st = rdb_read_value(r, record->encoding, take_item, &k);
	if (st != ST_OK && !r->passed_over)
		return k.failed ? st : name_key(record->name, damage_if_too_large(st));
	if (f->database < 0)
		return ST_OK;
	if (st != ST_OK || k.refusal != ST_OK)
		return abandon_key(m, st != ST_OK ? st : k.refusal);
	return end_key(m, &k);
}

static Status
open_payload(RdbReader *r, Slice payload, uint8_t *encoding)
{
	*r = (RdbReader){ .string_max = IMPORT_STRING_MAX };
	KV_TRY(rdb_open_any_payload(payload, &r->bytes));
	r->version = rdb_payload_version(r->bytes);
	return rdb_read_byte(r, encoding);
}

Status
import_payload(Import *m, Slice payload, RdbRecord *record)
{
	RdbReader r;
	Status st = open_payload(&r, payload, &record->encoding);

	import_warn_of_version(m, r.version);
	m->bytes += payload.len;
	st = st == ST_OK ? take_key(m, &r, record) : name_key(record->name, st);
	rdb_reader_free(&r);
	return st;
}

Status
import_check_payload(Import *m, Slice key, Slice payload)
{
	ImportedKey k = { .import = m, .key = key };
	uint8_t encoding = 0;
	RdbReader r;
	Status st = open_payload(&r, payload, &encoding);

	import_warn_of_version(m, r.version);
	if (st == ST_OK && (st = rdb_type_of(&r, encoding, &k.type)) == ST_OK)
		k.refusal = import_check_name(key, k.type != TYPE_NONE);
	if (st == ST_OK)
		st = rdb_read_value(&r, encoding, take_item, &k);
	rdb_reader_free(&r);
	return st == ST_OK ? k.refusal : st;
}

Status
import_visit_fields(Slice payload, ItemVisit visit, void *arg)
{
	CollectionType type = TYPE_NONE;
	uint8_t encoding = 0;
	RdbReader r;
	Status st = open_payload(&r, payload, &encoding);

	if (st == ST_OK)
		st = rdb_type_of(&r, encoding, &type);
	if (st == ST_OK && type == TYPE_HASH)
		st = rdb_read_value(&r, encoding, visit, arg);
	rdb_reader_free(&r);
	return st;
}

/* ---- all records */

/*
 * With shards the command is simply repeated after a failure, because a receipt tells nothing about the other shards.
 * Shards accept each of these commands twice, even FUNCTION DELETE.
 */
Status
import_send_everywhere(Import *m, const Slice *word, size_t n)
{
	bool repeats = m->map.shard_count > 1 || (n > 1 && word_is(word[1], "load"));

	KV_DEBUG_ASSERT(m->batch.count == 0);
	KV_TRY(batch_add(&m->batch, 0, word, n, repeats));
	return repeats ? batch_send(&m->batch) : batch_send_once(&m->batch);
}

/*
 * The import's first pass loads an empty text. kvd refuses that in any case, but first says whether it takes any
 * library.
 */
Status
import_function(Import *m, const Slice *word, size_t n)
{
	const Slice probe[] = { word[0], slice_str("LOAD"), slice_str("") };
	bool loads = n > 2 && (word_is(word[1], "load") || word_is(word[1], "restore"));
	Status st;

	if (m->checks && (!loads || m->skips || m->refusal != ST_OK))
		return ST_OK;
	KV_TRY(batch_send(&m->batch));
	st = import_send_everywhere(m, m->checks ? probe : word, m->checks ? 3 : n);
	if (st != ST_BAD_REQUEST && st != ST_DENIED)
		return st;
	if (m->checks && st == ST_BAD_REQUEST && strstr(status_detail(), "runs no scripts") == NULL)
		return ST_OK;
	if (m->take_left_out != NULL)
		m->take_left_out(
			m->take_left_out_arg,
			&(LeftOut){ .why = status_detail(), .cause = st, .cause_len = strlen(status_detail()) });
	else if (m->skips)
		import_tell(m, "%s; these functions are left out", status_detail());
	else
		report_refusal(m, st == ST_DENIED ? st : ST_BAD_VERSION);
	return ST_OK;
}

Status
import_library(Import *m, Slice text)
{
	const Slice word[] = { slice_str("FUNCTION"), slice_str("LOAD"), slice_str("REPLACE"), text };

	return import_function(m, word, 4);
}

Status
import_records(Import *m, RdbReader *r)
{
	for (uint64_t seen = 1;; seen++) {
		bool had_slots = r->has_slots, had_deadlines = r->keydb_deadlines > 0;
		RdbRecord record;
		Status st = damage_if_too_large(rdb_read_record(r, &record));

		import_warn_of_version(m, r->version);
		if (st != ST_OK)
			return r->version == 0 ? st : status_prefix(st, "at byte %" PRIu64, r->offset);
		if (r->begins_commands && !m->follows && !m->checked)
			m->defers = m->spares = true;
		/* A running server has said that it is in a cluster. A file says it before its first key. */
		if (r->has_slots && !had_slots && !m->source.has_answered)
			KV_TRY(import_doubt(m,
								"this file is of one node of a Redis Cluster and has only its slots, so the "
								"file of each master has to be imported"));
		if (r->keydb_deadlines > 0 && !had_deadlines)
			KV_TRY(import_doubt(m,
								"the TTLs of KeyDB's EXPIREMEMBER are left out, so those fields and members "
								"never expire; HEXPIRE sets one on a field again"));
		if (record.kind == RDB_END)
			return m->checks ? ST_OK : batch_send(&m->batch);
		KV_TRY(record.kind == RDB_KEY ? take_key(m, r, &record) : import_library(m, record.name));
		if (m->checks)
			progress_update(&m->progress, seen, m->bytes);
	}
}

/* ---- the keys that the commands of a file have left */

static Status
add_existing(Import *m)
{
	RedisBatch *b = &m->batch;
	Slice answers;
	RedisValue v;

	if (b->count == 0)
		return ST_OK;
	KV_TRY(batch_send(b));
	answers = slice_of(b->answers.data, b->answers.len);
	while (redis_take(&answers, &v) == ST_OK)
		m->keys += v.kind == REDIS_INTEGER && v.integer > 0;
	return ST_OK;
}

Status
import_count_owned(Import *m)
{
	m->keys = 0;
	for (int database = 0; database < DATABASES; database++)
		for (size_t i = 0; i < m->owned[database].n; i++) {
			const Slice word[] = { slice_str("EXISTS"),
								   *(const Slice *) key_table_at(&m->owned[database], i) };

			if (batch_is_full(&m->batch, word[1].len))
				KV_TRY(add_existing(m));
			KV_TRY(batch_add(&m->batch, database, word, 2, true));
		}
	return add_existing(m);
}
