/*
 * import_effects.c - kvctl import: applies one command of Redis, according to the keys and databases that it touches.
 *
 * After a snapshot, the import replays the commands of an append-only file or of Redis' replication stream. They give
 * the right result only on the data that Redis had, and kvd's may differ in two ways:
 * - A key that kvd cannot store, such as one that is too large, is *left out* (--skip-unsupported). A command that
 *   depends on it is dropped, and the keys that it would write are left out, too.
 * - kvd may have keys from before the import. So at a key's first mention, the import deletes what kvd had under that
 *   name, and *owns* the key until its deletion. A FLUSHALL from an append-only file deletes only owned keys. One from
 *   a running Redis (--follow) deletes kvd's other keys, too.
 */
#include "import_replay.h"
#include "common/cut.h"

/* Which arguments of a command are keys. A command that is not listed has one key, its first argument. */
typedef struct KeyPositions {
	const char *name;
	/* The keys are the words from `first` to `last`, `step` apart. If `last` is 0, they continue to the end. */
	size_t first, last, step;
	/* The position of a number that says how many further keys follow it, or 0 if the command has no such number. */
	size_t count_at;
	/* The position of the only key that the command writes, or 0 if it writes all its keys. */
	size_t written;
	/* An option, such as STORE, that is followed by the key that the command writes. May be NULL. */
	const char *option;
	/* True if the command replaces or deletes each key, regardless of what the other keys contain. */
	bool independent;
} KeyPositions;

static const KeyPositions positions[] = {
	{ "set", 1, 1, 1, .independent = true },
	{ "del", 1, 0, 1, .independent = true },
	{ "delex", 1, 1, 1, .independent = true },
	{ "delifeq", 1, 1, 1, .independent = true },
	{ "unlink", 1, 0, 1, .independent = true },
	{ "mset", 1, 0, 2, .independent = true },
	{ "msetnx", 1, 0, 2, .independent = true },
	{ "msetex", 2, 1, 2, .count_at = 1, .independent = true },
	{ "json.mset", 1, 0, 3, .written = 0 },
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
	/* If this is not NULL, `key` is a pattern of SORT, whose star stands for each element of the key *sorted. */
	const Slice *sorted;
} Touched;

typedef Status (*TouchedVisit)(Replay *r, const Touched *t, void *arg);

static const KeyPositions *
key_positions_of(Slice name)
{
	static const KeyPositions usual = { "", 1, 1, 1, .written = 0 };

	for (size_t i = 0; i < sizeof positions / sizeof *positions; i++)
		if (word_is(name, positions[i].name))
			return &positions[i];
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
	return at < n && integer_parse_u64(word[at], &database) && database <= INT32_MAX ? (int) database
																					 : r->here;
}

static bool
takes_pattern(const Slice *word, size_t at)
{
	return word_is(word[0], "sort") && (word_is(word[at], "by") || word_is(word[at], "get"));
}

/* Splits a pattern of SORT at its star: "user:*->name" gives "user:" and "". Returns false if there is no star. */
static bool
split_pattern(Slice pattern, Slice *before, Slice *after)
{
	const uint8_t *star = pattern.len > 0 ? memchr(pattern.data, '*', pattern.len) : NULL;

	if (star == NULL)
		return false;
	*before = slice_of(pattern.data, (size_t) (star - pattern.data));
	*after = slice_of(star + 1, pattern.len - before->len - 1);
	for (size_t i = 0; i + 2 < after->len; i++)
		if (memcmp(after->data + i, "->", 2) == 0)
			after->len = i;
	return true;
}

static Status
each_key(Replay *r, const Slice *word, size_t n, TouchedVisit visit, void *arg)
{
	const KeyPositions *p = key_positions_of(word[0]);
	int target = target_database(r, word, n);
	size_t stored = 0;
	uint64_t count = 0;
	Slice unused;

	for (size_t i = 2; p->option != NULL && i + 1 < n; i++)
		if (word_is(word[i], p->option) || word_is(word[i], "storedist"))
			stored = ++i;
		else
			i += takes_pattern(word, i);
	for (size_t i = p->first; i < n && (p->last == 0 || i <= p->last); i += p->step)
		KV_TRY(visit(r,
					 &(Touched){ word[i], i == p->written ? target : r->here,
								 stored == 0 && (p->written == 0 || i == p->written), NULL },
					 arg));
	if (p->count_at != 0 && (p->count_at >= n || !integer_parse_u64(word[p->count_at], &count)))
		return translate_malformed(r, word[0]);
	for (size_t i = p->count_at + 1; i < n && count > 0; i += p->step, count--)
		KV_TRY(visit(r, &(Touched){ word[i], r->here, p->written == 0, NULL }, arg));
	for (size_t i = 2; stored != 0 && i + 1 < n; i++)
		if (takes_pattern(word, i) && split_pattern(word[++i], &unused, &unused))
			KV_TRY(visit(r, &(Touched){ word[i], r->here, false, &word[1] }, arg));
	if (word_is(word[0], "move") && n > 1)
		return visit(r, &(Touched){ word[1], target, true, NULL }, arg);
	return stored != 0 ? visit(r, &(Touched){ word[stored], r->here, true, NULL }, arg) : ST_OK;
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

static Status
own(Replay *r, int database, Slice key, bool replaces)
{
	KeyTable *owned = &r->import->owned[database];

	if (key_table_find(owned, key) != NULL)
		return ST_OK;
	if (key_table_entry(owned, key) == NULL)
		return ST_OUT_OF_MEMORY;
	return replaces ? ST_OK : delete_key(r, database, key);
}

static Status
own_pattern(Replay *r, const Touched *t)
{
	char digits[INTEGER_TEXT_MAX];
	Slice word[] = { slice_str("SORT_RO"), *t->sorted, slice_str("BY"), slice_str("nosort"),
					 slice_str("LIMIT"),   { 0 },      slice_str("256") };
	Slice before = { 0 }, after = { 0 }, elements;
	RedisValue page, v;

	(void) split_pattern(t->key, &before, &after);
	for (uint64_t at = 0;; at += page.count) {
		word[5] = slice_of(digits, integer_format_u64(at, digits));
		KV_TRY(replay_ask(r, word, sizeof word / sizeof *word, &page, &elements));
		if (page.count == 0)
			return ST_OK;
		while (redis_take(&elements, &v) == ST_OK) {
			KV_TRY(buf_set(&r->made.buf, before));
			KV_TRY(buf_append_slice(&r->made.buf, v.text));
			KV_TRY(buf_append_slice(&r->made.buf, after));
			if (import_check_name(slice_buf(&r->made.buf), false) == ST_OK)
				KV_TRY(own(r, t->database, slice_buf(&r->made.buf), false));
		}
	}
}

/*
 * A TouchedVisit that makes the import the owner of a key. `replaces` points to a bool, which is true if the command
 * replaces the key anyway, so that kvd's old key need not be deleted first.
 */
static Status
own_key(Replay *r, const Touched *t, void *replaces)
{
	return t->sorted != NULL ? own_pattern(r, t) : own(r, t->database, t->key, *(const bool *) replaces);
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
	KeyTable *left_out = import_left_out(r->import, t->database);
	const LeftOut *entry = key_table_find(left_out, t->key);

	(void) unused;
	if (entry != NULL && entry->why == NULL) {
		(void) !name_key(t->key, status_fail(ST_BAD_VERSION, "Redis has replaced or deleted it"));
		import_tell(r->import, "%s, so it is no longer left out", status_detail());
	}
	forget(left_out, t->key);
	return ST_OK;
}

/*
 * Returns true if the key was left out. A first pass does not know the elements that SORT will see, so a pattern stands
 * for every key that it could name.
 */
static bool
is_left_out(Replay *r, const Touched *t)
{
	const KeyTable *left_out = import_left_out(r->import, t->database);
	Slice before, after;

	if (t->sorted == NULL || !split_pattern(t->key, &before, &after))
		return key_table_find(left_out, t->key) != NULL;
	for (size_t i = 0; i < left_out->n; i++) {
		const LeftOut *entry = key_table_at(left_out, i);

		if (slice_has_prefix(entry->key, before) && slice_has_suffix(entry->key, after))
			return true;
	}
	return false;
}

static Status
check_key(Replay *r, const Touched *t, void *command)
{
	const Slice *name = command;
	int here;

	if (r->import->only < 0)
		KV_TRY(import_database(r->import, t->database, &here));
	KV_TRY(import_check_name(t->key, false));
	if (!is_left_out(r, t))
		return ST_OK;
	return status_fail(ST_BAD_VERSION, "%.*s writes it together with a key that kvd cannot take",
					   (int) (name->len & 63), (const char *) name->data);
}

/*
 * Returns true if the command may create a collection. The start of a command's name tells its type. For RENAME and
 * COPY, a source whose name is too long for a collection must be a string.
 */
static bool
may_make_collection(const Slice *word)
{
	static const char *const starts[] = { "h",     "l",    "rp", "sadd", "smove", "sunion", "sinter",
										  "sdiff", "sort", "z",  "geo",  "x",     "json" };

	for (size_t i = 0; i < sizeof starts / sizeof *starts; i++)
		if (word[0].len >= strlen(starts[i]) && word_is(slice_of(word[0].data, strlen(starts[i])), starts[i]))
			return true;
	return (word_is(word[0], "rename") || word_is(word[0], "renamenx") || word_is(word[0], "copy")) &&
		   import_check_name(word[1], true) == ST_OK;
}

typedef struct Checked {
	const Slice *word;
	/* The slot or shard of the command's first key, or -1 before that key is visited. */
	int slot_or_shard;
} Checked;

static Status
check_reserved_connection(Replay *r, const Touched *t, void *checked)
{
	Checked *c = checked;
	int slot_or_shard = import_slot_or_shard(r->import, t->database, t->key);

	if (t->written && t->key.len > COLLECTION_KEY_MAX)
		KV_TRY(import_check_name(t->key, may_make_collection(c->word)));
	if (c->slot_or_shard >= 0 && slot_or_shard != c->slot_or_shard)
		return status_fail(ST_CROSS_SHARD, "%.*s writes it together with a key of another slot or shard",
						   (int) (c->word[0].len & 63), (const char *) c->word[0].data);
	c->slot_or_shard = slot_or_shard;
	return ST_OK;
}

typedef struct Written {
	const Slice *word;
	size_t n;
} Written;

static Status
record_write(Replay *r, const Touched *t, void *written)
{
	const Written *w = written;

	return t->written ? expired_record_write(r->import, r->here, w->word, w->n, t->database, t->key) : ST_OK;
}

Status
replay_check(Replay *r, const Slice *word, size_t n)
{
	KV_TRY(each_key(r, word, n, check_reserved_connection, &(Checked){ word, -1 }));
	if (r->import->tracks_expired)
		KV_TRY(each_key(r, word, n, record_write, &(Written){ word, n }));
	return import_check_request(word, n);
}

int
replay_shard(Replay *r, const Slice *word, size_t n)
{
	Checked c = { word, -1 };

	if ((r->here != 0 && r->import->map.hashed) ||
		each_key(r, word, n, check_reserved_connection, &c) != ST_OK || c.slot_or_shard < 0)
		return 0;
	return import_shard_at(r->import, c.slot_or_shard);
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
	if (t->database >= DATABASES || key_table_find(&m->owned[t->database], t->key) == NULL)
		return ST_OK;
	return delete_key(r, t->database, t->key);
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
check_no_cache(Replay *r, const Touched *t, void *unused)
{
	(void) unused;
	return import_check_no_cache(r->import, t->database, t->sorted == NULL ? &t->key : NULL);
}

/* Applies a command to its keys. The command is first translated as a dry run, so a refused one changes nothing. */
static Status
apply_to_keys(Replay *r, Slice *word, size_t n)
{
	Import *m = r->import;
	bool replaces = key_positions_of(word[0])->independent && !keeps_ttl(word, n), stores = !m->checks;
	Status st;

	if (replaces && stores)
		KV_TRY(each_key(r, word, n, take_back, NULL));
	m->checks = true;
	st = each_key(r, word, n, check_key, &word[0]);
	if (st == ST_OK)
		st = translate_command(r, word, n);
	m->checks = !stores;
	if (st == ST_BAD_VERSION || st == ST_VALUE_TOO_LARGE || st == ST_KEY_TOO_LARGE || st == ST_CROSS_SHARD ||
		st == ST_USAGE)
		return refuse(r, word, n, st);
	if (st == ST_OK && !replaces)
		st = each_key(r, word, n, check_no_cache, NULL);
	if (st != ST_OK || !stores)
		return st;
	KV_TRY(each_key(r, word, n, own_key, &replaces));
	return translate_command(r, word, n);
}

/*
 * Applies a command, and splits MSET and DEL into one command for each key. Their keys may be in different shards, or
 * one of them may be left out.
 */
static Status
apply_to_each_key(Replay *r, Slice *word, size_t n)
{
	const KeyPositions *p = key_positions_of(word[0]);

	if (!p->independent || p->last != 0)
		return apply_to_keys(r, word, n);
	for (size_t i = 1; i + p->step <= n; i += p->step) {
		Slice one[] = { slice_str(p->step == 2 ? "SET" : "DEL"), word[i], word[i + p->step - 1] };

		if (p->step == 2 || import_check_name(word[i], false) == ST_OK)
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

/* Empties a database of a kvd with shards. One that may be divided among them cannot be flushed in a transaction. */
static Status
flush_in_shards(Replay *r, int database)
{
	const Slice name = slice_str("FLUSHDB");
	const kv_shard_map *map = &r->import->map;
	kv_client *client = r->import->batch.client;
	kv_answer *answer = NULL;
	int code;

	KV_TRY(replay_send(r));
	if (database == 0)
		return (Status) kv_drop_range(client, &(kv_range){ 0 }, NULL, NULL);
	KV_TRY(import_refresh_map(r->import));
	if (map->range_count == 0 || bound_database(slice_kv(map->ranges[map->range_count - 1].start)) < database)
		return replay_write_alone(r, database, &name, 1);
	code = kv_call(client, &(kv_bytes){ name.data, name.len }, 1, &(kv_call_options){ .database = database },
				   &answer);
	kv_answer_free(answer);
	return (Status) code;
}

static Status
apply_flush(Replay *r, bool all)
{
	Import *m = r->import;
	const Slice name = slice_str(all ? "FLUSHALL" : "FLUSHDB");

	for (int i = 0; i < DATABASES; i++)
		if (all || i == r->here)
			expired_record_flush(m, i);
	for (int i = 0; i < DATABASES && !m->checks; i++)
		if (all || i == r->here) {
			key_table_free(&m->left_out[i]);
			KV_TRY(flush_owned(r, i));
		}
	if (m->spares || m->checks)
		return ST_OK;
	if (!m->sharded)
		return replay_write_alone(r, r->here, &name, 1);
	for (int i = 0; i < (m->has_databases ? DATABASES : 1); i++)
		if (all || i == r->here)
			KV_TRY(flush_in_shards(r, i));
	return ST_OK;
}

/*
 * Returns BAD_VERSION unless kvd's answer to `question` is 0 or empty, because `command` of a file must not touch what
 * kvd had before. Only the first pass asks, since it sees kvd as it was before the import.
 */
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
		KV_TRY(import_check_no_cache(r->import, r->here, NULL));
		KV_TRY(require_nothing(r, &size, 1, "SWAPDB"));
	}
	swap_tables(r->import->owned, database);
	swap_tables(r->import->left_out, database);
	swap_tables(r->import->tracked_copies, database);
	return replay_write_alone(r, r->here, word, n);
}

static Status
apply_script(Replay *r, const Slice *word, size_t n)
{
	if (r->import->checks)
		return import_check_request(word, n);
	if (r->import->spares && n > 1 && word_is(word[1], "flush"))
		return ST_OK;
	KV_TRY(replay_send(r));
	return import_send_everywhere(r->import, word, n);
}

static Status
apply_function(Replay *r, Slice *word, size_t n)
{
	const Slice list[] = { word[0], slice_str("LIST") };
	Slice body;

	if (n < 2)
		return translate_malformed(r, word[0]);
	KV_TRY(replay_send(r));
	if (n > 2 && word_is(word[1], "load"))
		return import_library(r->import, word[n - 1]);
	/* kvd reports a payload that is damaged. */
	if (n > 2 && word_is(word[1], "restore") && rdb_open_any_payload(word[2], &body) == ST_OK) {
		import_warn_of_version(r->import, rdb_payload_version(body));
		KV_TRY(rdb_reseal_payload(&word[2], &r->payload));
	}
	if (word_is(word[1], "restore") && (n == 3 || (n == 4 && word_is(word[3], "append"))))
		return import_function(r->import, (Slice[]){ word[0], word[1], word[2], slice_str("REPLACE") }, 4);
	if (word_is(word[1], "flush") || word_is(word[n - 1], "flush"))
		KV_TRY(require_nothing(r, list, 2, "FUNCTION FLUSH"));
	return import_function(r->import, word, n);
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
		return apply_script(r, word, n);
	if (word_is(word[0], "swapdb"))
		return apply_swap(r, word, n);
	st = import_database(m, r->database, &r->here);
	if (r->here < 0 || (st != ST_OK && word_is(word[0], "flushdb")))
		return ST_OK;
	if (st != ST_OK)
		return refuse(r, word, n, st);
	return word_is(word[0], "flushdb") ? apply_flush(r, false) : apply_to_each_key(r, word, n);
}
