/*
 * import_effects.c - kvctl import: which keys and databases a command of Redis touches.
 *
 * A command that involves a key that is left out is dropped, and the keys that it writes are left out, too.
 *
 * The commands expect a server that has only Redis' keys. So the import *owns* each key from its first mention until its
 * deletion, and deletes what kvd had under that name. The FLUSHALL of a file deletes only keys that the import owns.
 */
#include "import_replay.h"

/* Where a command has its keys. One that is not listed has only the first argument. */
typedef struct KeyPlaces {
	const char *name;
	size_t first, last, step; /* last 0: to the end */
	size_t count_at;          /* the place of a number, after which come so many more keys; 0: none */
	size_t written;           /* the place of the only key that it writes; 0: it writes all */
	const char *option;       /* a word after which comes one more key, the one that it writes */
	bool independent;         /* it replaces or deletes each key, whatever the others hold */
} KeyPlaces;

static const KeyPlaces places[] = {
	{ "set", 1, 1, 1, .independent = true },
	{ "del", 1, 0, 1, .independent = true },
	{ "unlink", 1, 0, 1, .independent = true },
	{ "mset", 1, 0, 2, .independent = true },
	{ "msetnx", 1, 0, 2, .independent = true },
	{ "msetex", 2, 1, 2, .count_at = 1, .independent = true },
	{ "rename", 1, 2, 1, .written = 0 },
	{ "renamenx", 1, 2, 1, .written = 0 },
	{ "rpoplpush", 1, 2, 1, .written = 0 },
	{ "lmove", 1, 2, 1, .written = 0 },
	{ "smove", 1, 2, 1, .written = 0 },
	{ "pfcount", 1, 0, 1, .written = 1 },
	{ "copy", 1, 2, 1, .written = 2 },
	{ "zrangestore", 1, 2, 1, .written = 1 },
	{ "geosearchstore", 1, 2, 1, .written = 1 },
	{ "sunionstore", 1, 0, 1, .written = 1 },
	{ "sinterstore", 1, 0, 1, .written = 1 },
	{ "sdiffstore", 1, 0, 1, .written = 1 },
	{ "pfmerge", 1, 0, 1, .written = 1 },
	{ "bitop", 2, 0, 1, .written = 2 },
	{ "zunionstore", 1, 1, 1, .count_at = 2, .written = 1 },
	{ "zinterstore", 1, 1, 1, .count_at = 2, .written = 1 },
	{ "zdiffstore", 1, 1, 1, .count_at = 2, .written = 1 },
	{ "eval", 2, 1, 1, .count_at = 2 },
	{ "evalsha", 2, 1, 1, .count_at = 2 },
	{ "xgroup", 2, 2, 1, .written = 0 },
	{ "sort", 1, 1, 1, .option = "store" },
	{ "georadius", 1, 1, 1, .option = "store" },
	{ "georadiusbymember", 1, 1, 1, .option = "store" },
};

typedef struct Touched {
	Slice key;
	int database;
	bool written;
} Touched;

typedef Status (*TouchedVisit)(Replay *r, const Touched *t, void *arg);

static const KeyPlaces *
places_of(Slice name)
{
	static const KeyPlaces usual = { "", 1, 1, 1, .written = 0 };

	for (size_t i = 0; i < sizeof places / sizeof *places; i++)
		if (word_is(name, places[i].name))
			return &places[i];
	return &usual;
}

/* The database that MOVE or COPY writes to. */
static int
target_database(const Replay *r, const Slice *word, size_t n)
{
	size_t at = word_is(word[0], "move") ? 2 : n;
	uint64_t database;

	for (size_t i = 3; i < n && word_is(word[0], "copy"); i++)
		if (word_is(word[i], "db"))
			at = i + 1;
	return at < n && integer_parse_u64(word[at], &database) && database < DATABASES ? (int) database
																					: r->here;
}

static Status
each_key(Replay *r, const Slice *word, size_t n, TouchedVisit visit, void *arg)
{
	const KeyPlaces *p = places_of(word[0]);
	int target = target_database(r, word, n);
	size_t stored = 0;
	uint64_t count = 0;

	for (size_t i = 2; p->option != NULL && i + 1 < n; i++)
		if (word_is(word[i], p->option) || word_is(word[i], "storedist"))
			stored = ++i;
	for (size_t i = p->first; i < n && (p->last == 0 || i <= p->last); i += p->step)
		KV_TRY(visit(r,
					 &(Touched){ word[i], i == p->written ? target : r->here,
								 stored == 0 && (p->written == 0 || i == p->written) },
					 arg));
	if (p->count_at != 0 && (p->count_at >= n || !integer_parse_u64(word[p->count_at], &count)))
		return translate_malformed(r, word[0]);
	for (size_t i = p->count_at + 1; i < n && count > 0; i += p->step, count--)
		KV_TRY(visit(r, &(Touched){ word[i], r->here, p->written == 0 }, arg));
	if (word_is(word[0], "move") && n > 1)
		return visit(r, &(Touched){ word[1], target, true }, arg);
	return stored != 0 ? visit(r, &(Touched){ word[stored], r->here, true }, arg) : ST_OK;
}

/* ---- single keys */

static Status
delete_key(Replay *r, int database, Slice key)
{
	const Slice del[] = { slice_str("DEL"), key };
	int here = r->here;
	Status st;

	r->here = database;
	st = replay_write(r, del, 2);
	r->here = here;
	return st;
}

/* arg: points to a bool, true if the command replaces the key anyway. */
static Status
own_key(Replay *r, const Touched *t, void *replaces)
{
	KeyTable *owned = &r->import->owned[t->database];

	if (key_table_find(owned, t->key) != NULL)
		return ST_OK;
	if (key_table_entry(owned, t->key) == NULL)
		return ST_OUT_OF_MEMORY;
	return *(const bool *) replaces ? ST_OK : delete_key(r, t->database, t->key);
}

static void
forget(KeyTable *table, Slice key)
{
	void *entry = key_table_find(table, key);

	if (entry != NULL)
		key_table_remove(table, entry);
}

static Status
take_back(Replay *r, const Touched *t, void *unused)
{
	(void) unused;
	forget(import_left_out(r->import, t->database), t->key);
	return ST_OK;
}

static Status
check_key(Replay *r, const Touched *t, void *command)
{
	const Slice *name = command;

	KV_TRY(import_check_name(t->key));
	if (key_table_find(import_left_out(r->import, t->database), t->key) == NULL)
		return ST_OK;
	return status_fail(ST_BAD_VERSION, "%.*s writes it together with a key that kvd cannot take",
					   (int) (name->len & 63), (const char *) name->data);
}

typedef struct Cause {
	Status st;
	char text[STATUS_DETAIL_MAX];
} Cause;

static Status
leave_out(Replay *r, const Touched *t, void *cause)
{
	const Cause *c = cause;
	Import *m = r->import;

	if (!t->written || key_table_find(import_left_out(m, t->database), t->key) != NULL)
		return ST_OK;
	KV_TRY(import_leave_out(m, t->database, t->key, status_fail(c->st, "%s", c->text)));
	return c->st != ST_USAGE && import_check_name(t->key) == ST_OK ? delete_key(r, t->database, t->key)
																   : ST_OK;
}

static Status
refuse(Replay *r, const Slice *word, size_t n, Status st)
{
	Cause cause = { .st = st };

	(void) snprintf(cause.text, sizeof cause.text, "%s", status_detail());
	return n > 1 ? each_key(r, word, n, leave_out, &cause) : st;
}

static bool
keeps_ttl(const Slice *word, size_t n)
{
	return word_is(word[n - 1], "keepttl") ||
		   (n > 5 && word_is(word[0], "set") && word_is(word[3], "keepttl"));
}

static Status
apply_to_keys(Replay *r, Slice *word, size_t n)
{
	Import *m = r->import;
	bool replaces = places_of(word[0])->independent && !keeps_ttl(word, n);
	Status st;

	if (replaces && !m->checks)
		KV_TRY(each_key(r, word, n, take_back, NULL));
	st = each_key(r, word, n, check_key, &word[0]);
	if (st == ST_OK && !m->checks)
		KV_TRY(each_key(r, word, n, own_key, &replaces));
	if (st == ST_OK)
		st = translate_command(r, word, n);
	return st == ST_BAD_VERSION || st == ST_VALUE_TOO_LARGE || st == ST_KEY_TOO_LARGE ? refuse(r, word, n, st)
																					  : st;
}

/* MSET and DEL become one command for each key: keys may be in different shards, or one may be left out. */
static Status
apply_to_each_key(Replay *r, Slice *word, size_t n)
{
	const KeyPlaces *p = places_of(word[0]);

	if (!p->independent || p->last != 0)
		return apply_to_keys(r, word, n);
	for (size_t i = 1; i + p->step <= n; i += p->step) {
		Slice one[] = { slice_str(p->step == 2 ? "SET" : "DEL"), word[i], word[i + p->step - 1] };

		if (p->step == 2 || import_check_name(word[i]) == ST_OK)
			KV_TRY(apply_to_keys(r, one, p->step == 2 ? 3 : 2));
		if (p->step == 1)
			forget(&r->import->owned[r->here], word[i]);
	}
	return ST_OK;
}

/* ---- whole databases */

static Status
flush_owned(Replay *r, int database)
{
	KeyTable *owned = &r->import->owned[database];

	for (size_t i = 0; r->import->spares && i < owned->n; i++)
		KV_TRY(delete_key(r, database, *(const Slice *) key_table_at(owned, i)));
	key_table_free(owned);
	return ST_OK;
}

static Status
apply_flush(Replay *r, bool all)
{
	Import *m = r->import;
	const Slice name = slice_str(all ? "FLUSHALL" : "FLUSHDB");

	for (int i = 0; i < DATABASES && !m->checks; i++)
		if (all || i == r->here) {
			key_table_free(&m->left_out[i]);
			KV_TRY(flush_owned(r, i));
		}
	if (m->spares || m->checks)
		return ST_OK;
	if (!m->sharded)
		return replay_write(r, &name, 1);
	KV_TRY(replay_send(r));
	return (Status) kv_drop_range(m->batch.client, &(kv_range){ 0 }, NULL, NULL);
}

/* A command of a file must not touch what kvd had before. The first pass sees kvd as it was then. */
static Status
require_nothing(Replay *r, const Slice *question, size_t n, const char *command)
{
	RedisValue v;

	if (!r->import->spares || r->import->checked)
		return ST_OK;
	KV_TRY(replay_ask(r, question, n, &v, NULL));
	if (v.kind == REDIS_INTEGER ? v.integer == 0 : v.count == 0)
		return ST_OK;
	return status_fail(ST_BAD_VERSION,
					   "it has the command %s, which would change kvd's other data: import into an empty "
					   "kvd, or let Redis rewrite the file with BGREWRITEAOF",
					   command);
}

static void
swap_tables(KeyTable *tables, const uint64_t database[2])
{
	KeyTable first = tables[database[0]];

	tables[database[0]] = tables[database[1]];
	tables[database[1]] = first;
}

static Status
apply_swap(Replay *r, const Slice *word, size_t n)
{
	const Slice size = slice_str("DBSIZE");
	uint64_t database[2];

	for (size_t i = 0; i < 2; i++) {
		if (n != 3 || !integer_parse_u64(word[1 + i], &database[i]) || database[i] > INT32_MAX)
			return translate_malformed(r, word[0]);
		if (import_database(r->import, (int) database[i], &r->here) != ST_OK)
			return status_prefix(ST_USAGE, "SWAPDB");
		KV_TRY(require_nothing(r, &size, 1, "SWAPDB"));
	}
	swap_tables(r->import->owned, database);
	swap_tables(r->import->left_out, database);
	return replay_write(r, word, n);
}

static Status
apply_function(Replay *r, const Slice *word, size_t n)
{
	const Slice list[] = { word[0], slice_str("LIST") };
	const Slice load[] = { word[0], slice_str("LOAD"), slice_str("REPLACE"), word[n - 1] };

	if (n > 2 && word_is(word[1], "load"))
		return replay_write(r, load, 4);
	if (n > 1 && (word_is(word[1], "flush") || word_is(word[n - 1], "flush")))
		KV_TRY(require_nothing(r, list, 2, "FUNCTION FLUSH"));
	return replay_write(r, word, n);
}

/* ---- any command */

static bool
crosses_databases(const Slice *word, size_t n)
{
	return word_is(word[0], "swapdb") || word_is(word[0], "move") || (word_is(word[0], "copy") && n > 4);
}

Status
replay_apply(Replay *r, Slice *word, size_t n)
{
	static const char *const ignored[] = { "ping", "replconf", "publish", "spublish", "multi", "exec" };
	Import *m = r->import;
	int64_t selected;
	Status st;

	for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++)
		if (word_is(word[0], ignored[i]))
			return ST_OK;
	if (word_is(word[0], "select") && n == 2 && integer_parse(word[1], &selected)) {
		r->database = (int) (selected & INT32_MAX);
		return ST_OK;
	}
	if (m->only >= 0 && crosses_databases(word, n))
		return status_fail(ST_BAD_VERSION,
						   "Redis has run %.*s, which involves two databases, and only one is imported",
						   (int) word[0].len, (const char *) word[0].data);
	m->commands += !m->checks;
	r->here = m->only >= 0 ? m->into : 0;
	if (word_is(word[0], "flushall"))
		return apply_flush(r, m->only < 0);
	if (word_is(word[0], "function"))
		return apply_function(r, word, n);
	if (word_is(word[0], "script"))
		return m->spares && n > 1 && word_is(word[1], "flush") ? ST_OK : replay_write(r, word, n);
	if (word_is(word[0], "swapdb"))
		return apply_swap(r, word, n);
	st = import_database(m, r->database, &r->here);
	if (r->here < 0 || (st != ST_OK && word_is(word[0], "flushdb")))
		return ST_OK;
	if (st != ST_OK)
		return refuse(r, word, n, st);
	return word_is(word[0], "flushdb") ? apply_flush(r, false) : apply_to_each_key(r, word, n);
}
