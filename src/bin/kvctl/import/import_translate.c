/*
 * import_translate.c - kvctl import: rewrites commands of newer Redis and Valkey releases as older ones.
 *
 * After the snapshot, an import replays Redis' later writes, from its append-only file or its replication stream. kvd
 * may lack a newer command or option, so it gets others with the same effect. A command with too many elements for one
 * request is split.
 *
 * Redis logs only commands that have changed something. So a condition such as IFEQ has held, and can be dropped.
 * Where the effect depends on the data, as with BITOP DIFF, kvctl reads the operands from kvd, which has all earlier
 * writes, and stores the result.
 */
#include <math.h>

#include "import_replay.h"

#define NAME_SHOWN 40
#define PIECE_BYTES ((size_t) 256 << 10)
#define PIECE_WORDS 10000

Status
translate_malformed(Replay *r, Slice name)
{
	r->malformed = true;
	return status_fail(ST_PROTOCOL, "the arguments of %.*s are malformed",
					   (int) (name.len < NAME_SHOWN ? name.len : NAME_SHOWN), (const char *) name.data);
}

/* ---- commands with any number of elements */

typedef struct Repeating {
	const char *name;
	/*
	 * `head` is the number of words before the options and the elements. `step` is the number of words in one element.
	 */
	size_t head, step;
	/* Which word of an element, counted from 1, is a field or member whose size is checked. It is 0 if none is. */
	size_t member;
} Repeating;

static const Repeating repeating[] = {
	{ "hset", 2, 2, 1 },  { "hmset", 2, 2, 1 }, { "hdel", 2, 1, 0 },   { "sadd", 2, 1, 1 },
	{ "srem", 2, 1, 0 },  { "zadd", 2, 2, 2 },  { "zrem", 2, 1, 0 },   { "geoadd", 2, 3, 3 },
	{ "rpush", 2, 1, 0 }, { "lpush", 2, 1, 0 }, { "rpushx", 2, 1, 0 }, { "lpushx", 2, 1, 0 },
	{ "pfadd", 2, 1, 0 }, { "xdel", 2, 1, 0 },  { "xack", 3, 1, 0 },
};

/* Returns true if `word` is an option of ZADD or GEOADD. */
static bool
is_option(Slice word)
{
	return word_is(word, "nx") || word_is(word, "xx") || word_is(word, "gt") || word_is(word, "lt") ||
		   word_is(word, "ch") || word_is(word, "incr");
}

static Status
write_pieces(Replay *r, const Slice *word, size_t n, size_t head, size_t step)
{
	for (size_t at = head, end; at < n; at = end) {
		size_t bytes = 0;

		for (end = at; end < n && end - at < PIECE_WORDS; end += step) {
			for (size_t i = 0; i < step; i++)
				bytes += word[end + i].len;
			if (bytes > PIECE_BYTES && end > at)
				break;
		}
		KV_TRY(buf_set(&r->made.buf, slice_of(word, head * sizeof *word)));
		KV_TRY(buf_append(&r->made.buf, word + at, (end - at) * sizeof *word));
		KV_TRY(replay_write(r, r->made.items, head + end - at));
	}
	return ST_OK;
}

/* Queues a command. One that is too large for a request is split into several, if it has a list of elements. */
static Status
write_elements(Replay *r, const Slice *word, size_t n)
{
	const Repeating *c = repeating, *end = repeating + sizeof repeating / sizeof *repeating;
	size_t head;

	while (c < end && !word_is(word[0], c->name))
		c++;
	if (c == end || n < c->head)
		return replay_write(r, word, n);
	for (head = c->head; c->member > 1 && head < n && is_option(word[head]);)
		head++;
	if ((n - head) % c->step != 0)
		return translate_malformed(r, word[0]);
	for (size_t at = head; c->member > 0 && at < n; at += c->step)
		KV_TRY(import_check_member(word[at + c->member - 1].len));
	return head == n || import_check_request(word, n) == ST_OK ? replay_write(r, word, n)
															   : write_pieces(r, word, n, head, c->step);
}

/* ---- strings */

/* Translates "DELEX key [condition]" and "DELIFEQ key value" to a plain DEL. */
static Status
translate_delete(Replay *r, Slice *word, size_t n)
{
	(void) n;
	return replay_write(r, (Slice[]){ slice_str("DEL"), word[1] }, 2);
}

/* Queues a SET. `option` has all words that followed the value, of which only a deadline or KEEPTTL is kept. */
static Status
write_set(Replay *r, Slice key, Slice value, const Slice *option, size_t options)
{
	Slice word[5] = { slice_str("SET"), key, value };
	size_t n = 3;

	for (size_t i = 0; i < options; i++) {
		bool has_value = !word_is(option[i], "nx") && !word_is(option[i], "xx") &&
						 !word_is(option[i], "get") && !word_is(option[i], "keepttl");
		bool condition = word_is(option[i], "ifeq") || word_is(option[i], "ifne") ||
						 word_is(option[i], "ifdeq") || word_is(option[i], "ifdne");

		if (has_value && i + 1 == options)
			return translate_malformed(r, word[0]);
		if (has_value ? !condition : word_is(option[i], "keepttl")) {
			n = 4 + has_value;
			memcpy(word + 3, option + i, (n - 3) * sizeof *word);
		}
		i += has_value;
	}
	return replay_write(r, word, n);
}

static Status
translate_set(Replay *r, Slice *word, size_t n)
{
	return write_set(r, word[1], word[2], word + 3, n - 3);
}

/* Translates "MSETEX n key value ... [option ...]" to one SET for each key. */
static Status
translate_msetex(Replay *r, Slice *word, size_t n)
{
	uint64_t pairs;
	size_t end;

	if (!integer_parse_u64(word[1], &pairs) || pairs > (n - 2) / 2)
		return translate_malformed(r, word[0]);
	end = 2 + 2 * (size_t) pairs;
	for (size_t i = 2; i < end; i += 2)
		KV_TRY(write_set(r, word[i], word[i + 1], word + end, n - end));
	return ST_OK;
}

/* Queues a SETBIT or SETRANGE, after checking that the string will not grow beyond kvd's limit to reach the offset. */
static Status
check_offset(Replay *r, Slice *word, size_t n)
{
	uint64_t offset = 0;

	if (integer_parse_u64(word[2], &offset))
		KV_TRY(
			import_check_size(r->import, word_is(word[0], "setbit") ? offset / 8 + 1 : offset + word[3].len));
	return replay_write(r, word, n);
}

/*
 * Queues "BITFIELD key ... SET|INCRBY type offset value", after checking that the string will not grow beyond kvd's
 * limit. An offset such as "#2" counts fields of that type instead of bits.
 */
static Status
check_bitfield(Replay *r, Slice *word, size_t n)
{
	for (size_t i = 2; i + 3 < n; i++) {
		Slice type = word[i + 1], at = word[i + 2];
		bool counts = slice_has_prefix(at, slice_str("#"));
		uint64_t bits, offset;

		if ((word_is(word[i], "set") || word_is(word[i], "incrby")) && type.len > 1 &&
			integer_parse_u64(slice_of(type.data + 1, type.len - 1), &bits) &&
			integer_parse_u64(slice_of(at.data + counts, at.len - counts), &offset))
			KV_TRY(import_check_size(r->import, (offset * (counts ? bits : 1) + bits + 7) / 8));
	}
	return replay_write(r, word, n);
}

typedef struct RestoredHash {
	Replay *replay;
	Slice key;
	bool has_deferred;
} RestoredHash;

/*
 * An ItemVisit that writes a field of a restored hash again, with a deferred deadline. The deadlines inside a RESTORE
 * payload are not deferred, and may have passed.
 */
static Status
defer_field(void *arg, const Item *field)
{
	RestoredHash *h = arg;
	char room[INTEGER_TEXT_MAX];

	if (field->kind != ITEM_TIMED_FIELD || deadline_deferred((int64_t) field->time_ms) == field->time_ms)
		return ST_OK;
	h->has_deferred = true;
	return replay_write(h->replay,
						(Slice[]){ slice_str("HSETEX"), h->key, slice_str("PXAT"),
								   slice_of(room, integer_format_u64(field->time_ms, room)),
								   slice_str("FIELDS"), slice_str("1"), field->member, field->value },
						8);
}

/* Translates "RESTORE key ttl payload", and RESTORE-ASKING, with which a Redis Cluster moves a key to another node. */
static Status
translate_restore(Replay *r, Slice *word, size_t n)
{
	RestoredHash hash = { r, word[1], false };
	bool absolute = false;

	if (r->import->checks)
		KV_TRY(import_check_payload(r->import, word[1], word[3]));
	else
		/* The payload has passed import_check_payload() earlier, and only has to be sealed again. */
		KV_TRY(rdb_reseal_payload(&word[3], &r->payload));
	word[0] = slice_str("RESTORE");
	KV_TRY(replay_write(r, word, n));
	KV_TRY(import_visit_fields(word[3], defer_field, &hash));
	if (!hash.has_deferred || word_is(word[2], "0"))
		return ST_OK;
	/* If all fields had expired, HSETEX has created a new hash, which lacks the key's own deadline. */
	for (size_t i = 4; i < n; i++)
		absolute |= word_is(word[i], "absttl");
	return replay_write(r, (Slice[]){ slice_str(absolute ? "PEXPIREAT" : "PEXPIRE"), word[1], word[2] }, 3);
}

/* For each byte: the bits of the first source, those that any other has, and those that several have. */
enum { FIRST, OTHERS, SEVERAL, PLANES };

static Status
add_bits(Buf *planes, Slice source, bool first)
{
	static const uint8_t zeros[PLANES];

	while (planes->len < source.len * PLANES)
		KV_TRY(buf_append(planes, zeros, PLANES));
	for (size_t i = 0; i < source.len && planes->data != NULL; i++) {
		uint8_t *p = planes->data + i * PLANES;

		p[SEVERAL] |= (p[FIRST] | p[OTHERS]) & source.data[i];
		p[first ? FIRST : OTHERS] |= source.data[i];
	}
	return ST_OK;
}

static Status
compute_bits(Replay *r, const Slice *word, size_t n, Buf *planes)
{
	bool diff = word_is(word[1], "diff"), diff1 = word_is(word[1], "diff1"), one = word_is(word[1], "one");
	size_t len;

	for (size_t i = 3; i < n; i++) {
		RedisValue v;

		KV_TRY(replay_ask(r, (Slice[]){ slice_str("GET"), word[i] }, 2, &v, NULL));
		KV_TRY(add_bits(planes, v.kind == REDIS_STRING ? v.text : slice_of(NULL, 0), i == 3));
	}
	len = planes->len / PLANES;
	for (size_t i = 0; i < len; i++) {
		const uint8_t *p = planes->data + i * PLANES;

		planes->data[i] = (uint8_t) (diff    ? p[FIRST] & ~p[OTHERS]
									 : diff1 ? ~p[FIRST] & p[OTHERS]
									 : one   ? (p[FIRST] | p[OTHERS]) & ~p[SEVERAL]
											 : p[FIRST] & p[OTHERS]);
	}
	return replay_write(r,
						(Slice[]){ slice_str(len > 0 ? "SET" : "DEL"), word[2], slice_of(planes->data, len) },
						len > 0 ? 3 : 2);
}

static Status
translate_bitop(Replay *r, Slice *word, size_t n)
{
	Buf planes = { 0 };
	Status st;

	if (!(word_is(word[1], "diff") || word_is(word[1], "diff1") || word_is(word[1], "andor") ||
		  word_is(word[1], "one")))
		return replay_write(r, word, n);
	expired_forget(r->import, r->here, word[2]);
	if (r->import->checks)
		return ST_OK;
	st = compute_bits(r, word, n, &planes);
	buf_free(&planes);
	return st;
}

/* ---- sorted sets: ZUNIONSTORE or ZINTERSTORE target n key ... [WEIGHTS ...] AGGREGATE COUNT */

typedef struct Counted {
	Slice member;
	double score;
	size_t sets;
} Counted;

static Status
count_members(Replay *r, Slice key, double weight, KeyTable *members)
{
	Slice elements;
	RedisValue v;

	KV_TRY(replay_ask(r, (Slice[]){ slice_str("ZUNION"), slice_str("1"), key }, 3, &v, &elements));
	while (redis_take(&elements, &v) == ST_OK) {
		Counted *c = key_table_entry(members, v.text);

		if (c == NULL)
			return ST_OUT_OF_MEMORY;
		c->score = isnan(c->score + weight) ? 0 : c->score + weight;
		c->sets++;
	}
	return ST_OK;
}

/*
 * Stores the result of AGGREGATE COUNT, in which a member's score is the sum of the weights of the sets that have it.
 * If `weights` is NULL, each weight is 1.
 */
static Status
store_counts(Replay *r, const Slice *word, size_t sets, const Slice *weights, KeyTable *members)
{
	for (size_t i = 0; i < sets; i++) {
		double weight = 1;

		if (weights != NULL && !item_score_parse(weights[i], &weight))
			return translate_malformed(r, word[0]);
		KV_TRY(count_members(r, word[3 + i], weight, members));
	}
	KV_TRY(replay_write(r, (Slice[]){ slice_str("DEL"), word[1] }, 2));
	for (size_t i = 0; i < members->n; i++) {
		const Counted *c = key_table_at(members, i);
		char room[ITEM_TEXT_MAX];

		if (c->sets == sets || word_is(word[0], "zunionstore"))
			KV_TRY(replay_write(
				r, (Slice[]){ slice_str("ZADD"), word[1], item_score_text(c->score, room), c->member }, 4));
	}
	return ST_OK;
}

static Status
translate_aggregate(Replay *r, Slice *word, size_t n)
{
	KeyTable members = { .entry_size = sizeof(Counted) };
	const Slice *weights = NULL;
	bool counts = false;
	uint64_t sets;
	Status st;

	if (!integer_parse_u64(word[2], &sets) || sets > n - 3)
		return translate_malformed(r, word[0]);
	for (size_t i = 3 + (size_t) sets; i + 1 < n; i++) {
		if (word_is(word[i], "weights") && sets < n - i)
			weights = &word[i + 1];
		if (word_is(word[i], "aggregate"))
			counts = word_is(word[i + 1], "count");
	}
	if (!counts)
		return replay_write(r, word, n);
	expired_forget(r->import, r->here, word[1]);
	if (r->import->checks)
		return import_check_name(word[1], true);
	st = store_counts(r, word, (size_t) sets, weights, &members);
	key_table_free(&members);
	return st;
}

/* Queues "GEOSEARCHSTORE target key ...". Returns BAD_VERSION for BYPOLYGON of Valkey 9, which kvd lacks. */
static Status
check_shape(Replay *r, Slice *word, size_t n)
{
	for (size_t i = 3; i < n; i += word_is(word[i], "frommember") ? 2 : 1)
		if (word_is(word[i], "bypolygon"))
			return status_fail(ST_BAD_VERSION, "Valkey has made it with BYPOLYGON, which kvd lacks");
	return replay_write(r, word, n);
}

/* Queues "JSON.SET key path value [option ...]". Returns BAD_VERSION for an option that kvd lacks. */
static Status
check_json_options(Replay *r, Slice *word, size_t n)
{
	for (size_t i = 4; i < n; i++)
		if (word_is(word[i], "fpha") || word_is(word[i], "format"))
			return status_fail(ST_BAD_VERSION, "Redis has written it with the option %s, which kvd lacks",
							   word_is(word[i], "fpha") ? "FPHA" : "FORMAT");
	KV_TRY(translate_check_known(r, word[0]));
	return replay_write(r, word, n);
}

/* ---- any command */

static const struct {
	const char *name;
	/* The least number of words that the command has, including its name. */
	size_t least;
	/* Queues the command or its replacement. It is NULL if the command changes nothing that kvd keeps. */
	Status (*translate)(Replay *r, Slice *word, size_t n);
} translations[] = {
	{ "set", 3, translate_set },
	{ "msetex", 4, translate_msetex },
	{ "delex", 2, translate_delete },
	{ "delifeq", 2, translate_delete },
	{ "bitfield", 2, check_bitfield },
	{ "setbit", 4, check_offset },
	{ "setrange", 4, check_offset },
	{ "bitop", 4, translate_bitop },
	{ "restore", 4, translate_restore },
	{ "restore-asking", 4, translate_restore },
	{ "zunionstore", 4, translate_aggregate },
	{ "zinterstore", 4, translate_aggregate },
	{ "geosearchstore", 3, check_shape },
	{ "json.set", 4, check_json_options },
	{ "json.merge", 4, check_json_options },
	{ "xadd", 5, translate_xadd },
	{ "xtrim", 4, translate_xadd },
	{ "xdelex", 5, translate_xdelex },
	{ "xackdel", 6, translate_xdelex },
	{ "xgroup", 4, translate_xgroup },
	{ "xclaim", 6, translate_xclaim },
	{ "xcfgset", 2, NULL },
	{ "xidmprecord", 2, NULL },
};

typedef struct KnownName {
	Slice name;
	bool asked, known;
} KnownName;

/* COMMAND INFO answers null for a command that kvd lacks. */
Status
translate_check_known(Replay *r, Slice name)
{
	KnownName *k;
	Slice elements;
	RedisValue v;

	r->names.entry_size = sizeof *k;
	k = key_table_entry(&r->names, name);
	if (k == NULL)
		return ST_OUT_OF_MEMORY;
	if (!k->asked) {
		KV_TRY(replay_ask_aside(r, (Slice[]){ slice_str("COMMAND"), slice_str("INFO"), name }, 3, &v,
								&elements));
		k->known = redis_take(&elements, &v) == ST_OK && v.kind != REDIS_NULL;
		k->asked = true;
	}
	if (k->known)
		return ST_OK;
	return status_fail(ST_BAD_VERSION, "Redis has changed it with %.*s, which kvd lacks",
					   (int) (name.len < NAME_SHOWN ? name.len : NAME_SHOWN), (const char *) name.data);
}

Status
translate_command(Replay *r, Slice *word, size_t n)
{
	for (size_t i = 2; i < n; i++)
		if (i != 3 || !(word_is(word[0], "restore") || word_is(word[0], "restore-asking")))
			KV_TRY(import_check_size(r->import, word[i].len));
	for (size_t i = 0; i < sizeof translations / sizeof *translations; i++) {
		if (!word_is(word[0], translations[i].name))
			continue;
		if (n < translations[i].least)
			return translate_malformed(r, word[0]);
		return translations[i].translate != NULL ? translations[i].translate(r, word, n) : ST_OK;
	}
	KV_TRY(translate_check_known(r, word[0]));
	return write_elements(r, word, n);
}
