/*
 * import_keys.c - kvctl import: stores the keys of an RDB or of a DUMP, and reports those that kvd cannot take.
 */
#include <inttypes.h>
#include <stdarg.h>

#include "common/limits.h"
#include "import.h"

/* ---- what kvd can take */

Status
import_database(const Import *m, int database, int *here)
{
	*here = m->only < 0 ? database : database == m->only ? m->into : -1;
	if (*here < (m->sharded ? 1 : DATABASES))
		return ST_OK;
	return status_fail(
		ST_USAGE, "it is in database %d, and kvd has %s; import one database with --database N --into M",
		*here, m->sharded ? "only database 0 where there are shards" : "the databases 0 to 15");
}

Status
import_check_name(Slice key)
{
	if (key.len > 0 && key.len <= KV_KEY_MAX)
		return ST_OK;
	return status_fail(ST_KEY_TOO_LARGE, "its name has %zu bytes, and kvd takes 1 to %d", key.len,
					   KV_KEY_MAX);
}

Status
import_check_size(const Import *m, uint64_t bytes)
{
	if (bytes <= m->value_max)
		return ST_OK;
	return status_fail(ST_VALUE_TOO_LARGE,
					   "its value or an element has %" PRIu64
					   " bytes, and kvd takes at most %zu (max_value_size)",
					   bytes, m->value_max);
}

/* ---- keys that are left out */

static void
clear_progress(const Import *m)
{
	if (m->progress.shown)
		(void) fputs("\r\033[K", stderr);
}

void
import_warn(const Import *m, const char *fmt, ...)
{
	char text[CTL_PATH_MAX];
	va_list args;

	if (m->checked)
		return;
	va_start(args, fmt);
	(void) vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	clear_progress(m);
	ctl_warn(m->ctl, text);
}

KeyTable *
import_left_out(Import *m, int here)
{
	return &m->left_out[here < DATABASES ? here : DATABASES];
}

Status
import_leave_out(Import *m, int here, Slice key, Status cause)
{
	(void) !name_key(key, cause);
	if (here > 0 && cause != ST_USAGE)
		(void) status_prefix(cause, "database %d", here);
	clear_progress(m);
	if (m->skips)
		import_warn(m, "%s; the key is left out", status_detail());
	else
		(void) ctl_fail_hint(m->ctl, KV_USAGE, "");
	if (m->refusals++ == 0)
		m->refusal = cause;
	m->checks |= !m->skips;
	return key_table_entry(import_left_out(m, here), key) != NULL ? ST_OK : ST_OUT_OF_MEMORY;
}

Status
import_verdict(const Import *m)
{
	if (m->refusals == 0 || m->skips)
		return ST_OK;
	return status_fail(m->refusal, "kvd cannot take %" PRIu64 " key%s; --skip-unsupported leaves %s out",
					   m->refusals, m->refusals == 1 ? "" : "s", m->refusals == 1 ? "it" : "them");
}

static void
empty_tables(KeyTable *tables, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		key_table_free(&tables[i]);
		tables[i].entry_size = sizeof(Slice);
	}
}

void
import_forget_keys(Import *m)
{
	empty_tables(m->owned, DATABASES);
	empty_tables(m->left_out, DATABASES + 1);
}

/* ---- one key */

typedef struct ImportedKey {
	Import *import;
	Expiry expiry;
	bool stores;
	size_t largest; /* of its items */
	bool failed;    /* the failure is kvd's, and names its key */
} ImportedKey;

static Status
take_item(void *arg, const Item *item)
{
	ImportedKey *k = arg;
	Import *m = k->import;
	Filling *f = &m->filling;
	size_t bytes = item->member.len > item->value.len ? item->member.len : item->value.len;
	Status st;

	if (ctl_interrupted)
		return status_fail(ST_CLOSED, "interrupted");
	if (item->member.len + item->value.len >
		KV_VALUE_MAX) /* a field and its value share a record of the log */
		bytes = item->member.len + item->value.len;
	k->largest = bytes > k->largest ? bytes : k->largest;
	if (!k->stores || k->largest > m->value_max)
		return ST_OK;
	st = f->type == KV_TYPE_STRING ? batch_put_string(f->batch, f->database, f->key, item->member, k->expiry)
								   : filling_add(f, item);
	k->failed = st != ST_OK;
	progress_update(&m->progress, m->keys, m->bytes);
	return st;
}

/* The reader refuses only sizes that no Redis writes. */
static Status
damage_if_too_large(Status st)
{
	return st == ST_VALUE_TOO_LARGE ? status_prefix(ST_CORRUPT, "a length is damaged") : st;
}

/* No part of a collection stays. */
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

static Status
check_place(const Import *m, const RdbRecord *record, int *here)
{
	KV_TRY(import_database(m, record->database, here));
	return import_check_name(record->name);
}

/* Read the value of a key, and store it. */
static Status
take_key(Import *m, RdbReader *r, const RdbRecord *record)
{
	ImportedKey k = { .import = m, .expiry.absolute = true };
	Filling *f = &m->filling;
	CollectionType type = TYPE_NONE;
	Status st;

	*f = (Filling){ .batch = &m->batch, .key = record->name, .items = f->items };
	k.stores = check_place(m, record, &f->database) == ST_OK && f->database >= 0 && !m->checks;
	st = rdb_type_of(record->encoding, &type);
	f->type = (int) type;
	if (record->expire_ms >= 0)
		k.expiry.ms = m->defers ? deadline_deferred(record->expire_ms)
								: (uint64_t) record->expire_ms + (record->expire_ms == 0);
	r->passed_over = st != ST_OK && r->source == NULL; /* a payload has only this value */
	if (st == ST_OK)
		st = rdb_read_value(r, record->encoding, take_item, &k);
	if (st != ST_OK && !r->passed_over)
		return k.failed ? st : name_key(record->name, damage_if_too_large(st));
	if (f->database < 0)
		return ST_OK;
	if (st == ST_OK && (st = check_place(m, record, &f->database)) == ST_OK)
		st = import_check_size(m, k.largest);
	if (st != ST_OK)
		return abandon_key(m, st);
	if (!k.stores)
		return ST_OK;
	m->keys++;
	if (m->defers && key_table_entry(&m->owned[f->database], f->key) == NULL)
		return ST_OUT_OF_MEMORY;
	return type != TYPE_NONE ? filling_end(f, k.expiry) : ST_OK;
}

static Status
open_payload(RdbReader *r, Slice payload, uint8_t *encoding)
{
	*r = (RdbReader){ .string_max = IMPORT_STRING_MAX };
	KV_TRY(rdb_open_payload(payload, &r->bytes));
	return rdb_read_byte(r, encoding);
}

Status
import_payload(Import *m, Slice payload, RdbRecord *record)
{
	RdbReader r;
	Status st = open_payload(&r, payload, &record->encoding);

	m->bytes += payload.len;
	st = st == ST_OK ? take_key(m, &r, record) : name_key(record->name, st);
	rdb_reader_free(&r);
	return st;
}

Status
import_check_payload(Import *m, Slice payload)
{
	ImportedKey k = { .import = m };
	uint8_t encoding = 0;
	RdbReader r;
	Status st = open_payload(&r, payload, &encoding);

	if (st == ST_OK)
		st = rdb_read_value(&r, encoding, take_item, &k);
	rdb_reader_free(&r);
	return st == ST_OK ? import_check_size(m, k.largest) : st;
}

/* ---- all records */

Status
import_library(Import *m, Slice text)
{
	const Slice word[] = { slice_str("FUNCTION"), slice_str("LOAD"), slice_str("REPLACE"), text };

	return m->checks ? ST_OK : batch_write(&m->batch, 0, word, 4, true);
}

Status
import_records(Import *m, RdbReader *r)
{
	for (uint64_t seen = 1;; seen++) {
		RdbRecord record;
		Status st = damage_if_too_large(rdb_read_record(r, &record));

		if (st != ST_OK)
			return r->version == 0 ? st : status_prefix(st, "at byte %" PRIu64, r->offset);
		if (r->begins_commands && !m->follows && !m->checked)
			m->defers = m->spares = true;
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
