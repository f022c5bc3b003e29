/*
 * rdb_value.c - reads one value in any of Redis' encodings. Pure.
 *
 * Redis' dump format has several encodings for each type, and RESTORE and kvctl import may meet any of them. A table
 * gives the reader for each. All readers pass the elements to a visitor as *items* (common/item.h), so callers need not
 * know the encodings. A value that kvd cannot store is refused. If its format is known it is also skipped, so that the
 * caller can list all such keys of a file.
 */
#include <math.h>

#include "rdb_internal.h"

/* The lengths that stand for a score without digits. */
#define SCORE_NAN 253
#define SCORE_INFINITE 254
#define SCORE_MINUS_INFINITE 255
/* The kinds of a list's node, which is one element or a listpack. */
#define NODE_PLAIN 1
#define NODE_PACKED 2
/* The kinds of an array's numeric elements. All other elements are strings. */
#define ARRAY_INTEGER 1
#define ARRAY_DOUBLE 2

typedef struct Value Value;
typedef struct Encoding {
	Status (*read)(const Value *v);
	CollectionType type;
	PackedKind packed;
	/* Why kvd stores no such value, or NULL. If this is set, `read` only skips the value, or is NULL. */
	const char *lacks;
} Encoding;

struct Value {
	RdbReader *reader;
	uint8_t byte;
	const Encoding *encoding;
	ItemVisit visit;
	void *arg;
};

static ItemKind
kind_of(const Value *v)
{
	CollectionType type = v->encoding->type;

	return type == TYPE_HASH ? ITEM_FIELD : type == TYPE_ZSET ? ITEM_SCORED : ITEM_MEMBER;
}

static Status
parse_score(Slice text, double *score)
{
	return item_score_parse(text, score) ? ST_OK : rdb_damaged("a score");
}

static Status
read_text_score(RdbReader *r, double *score)
{
	uint8_t len, digits[SCORE_NAN];

	KV_TRY(rdb_read_byte(r, &len));
	if (len >= SCORE_INFINITE) {
		*score = len == SCORE_MINUS_INFINITE ? -INFINITY : INFINITY;
		return ST_OK;
	}
	if (len == SCORE_NAN)
		return rdb_damaged("a score");
	KV_TRY(rdb_read_raw(r, digits, len));
	return parse_score(slice_of(digits, len), score);
}

static Status
read_score(RdbReader *r, double *score)
{
	uint64_t bits = 0;

	KV_TRY(rdb_read_u64(r, &bits));
	memcpy(score, &bits, sizeof bits);
	return isnan(*score) ? rdb_damaged("a score") : ST_OK;
}

/* Reads a string value, or one element of a collection that is not packed. */
static Status
read_element(const Value *v)
{
	RdbReader *r = v->reader;
	Item item = { .kind = kind_of(v) };

	KV_TRY(rdb_read_string(r, &r->first));
	item.member = slice_buf(&r->first);
	if (item.kind == ITEM_FIELD) {
		KV_TRY(rdb_read_string(r, &r->second));
		item.value = slice_buf(&r->second);
	}
	if (item.kind == ITEM_SCORED)
		KV_TRY(v->byte == RDB_ZSET ? read_score(r, &item.score) : read_text_score(r, &item.score));
	return v->visit(v->arg, &item);
}

/* Gives a hash field its deadline. The values 0 and -1 stand for no deadline. */
static void
give_deadline(Item *field, uint64_t deadline)
{
	if (deadline == 0 || deadline == UINT64_MAX)
		return;
	field->kind = ITEM_TIMED_FIELD;
	field->time_ms = deadline;
}

static Status
read_packed(const Value *v)
{
	Packed p;

	KV_TRY(rdb_read_string(v->reader, &v->reader->block));
	KV_TRY(packed_open(&p, v->encoding->packed, slice_buf(&v->reader->block)));
	while (packed_has_more(&p)) {
		Item item = { .kind = kind_of(v) };
		PackedElement first, second;
		int64_t deadline = 0;

		KV_TRY(packed_next(&p, &first));
		item.member = first.text;
		if (item.kind != ITEM_MEMBER)
			KV_TRY(packed_next(&p, &second));
		if (item.kind == ITEM_FIELD)
			item.value = second.text;
		if (item.kind == ITEM_SCORED)
			KV_TRY(parse_score(second.text, &item.score));
		if (v->byte == RDB_HASH_LISTPACK_DEADLINES || v->byte == RDB_HASH_LISTPACK_DEADLINES_RC)
			KV_TRY(packed_next_integer(&p, &deadline));
		give_deadline(&item, (uint64_t) deadline);
		KV_TRY(v->visit(v->arg, &item));
	}
	return ST_OK;
}

static Status
read_list_node(const Value *v)
{
	uint64_t container;

	KV_TRY(rdb_read_length(v->reader, &container));
	if (container != NODE_PLAIN && container != NODE_PACKED)
		return rdb_damaged("a node of a list");
	return container == NODE_PLAIN ? read_element(v) : read_packed(v);
}

/* Reads a count, and then that many elements or nodes. */
static Status
read_series(const Value *v)
{
	uint64_t n;

	KV_TRY(rdb_read_length(v->reader, &n));
	for (; n > 0; n--)
		KV_TRY(v->byte == RDB_LIST_LISTPACKS  ? read_list_node(v)
			   : v->byte == RDB_LIST_ZIPLISTS ? read_packed(v)
											  : read_element(v));
	return ST_OK;
}

static Status
read_stream(const Value *v)
{
	return rdb_read_stream(v->reader, v->byte, v->visit, v->arg);
}

/* Reads a packed hash whose fields have deadlines. The earliest deadline comes first, and is skipped. */
static Status
read_packed_with_deadlines(const Value *v)
{
	uint64_t earliest;

	KV_TRY(rdb_read_u64(v->reader, &earliest));
	return read_packed(v);
}

/*
 * Reads a hash whose fields have deadlines. Redis writes the earliest deadline, and before each field its own distance
 * from that, plus 1. Valkey writes a deadline after each value, and the release candidates of Redis 7.4 one before each
 * field.
 */
static Status
read_hash_with_deadlines(const Value *v, bool valkey)
{
	RdbReader *r = v->reader;
	bool relative = v->byte == RDB_HASH_DEADLINES;
	uint64_t n, earliest = 0, deadline = 0;

	if (relative)
		KV_TRY(rdb_read_u64(r, &earliest));
	KV_TRY(rdb_read_length(r, &n));
	for (; n > 0; n--) {
		Item item = { .kind = ITEM_FIELD };

		if (!valkey)
			KV_TRY(rdb_read_length(r, &deadline));
		KV_TRY(rdb_read_string(r, &r->first));
		KV_TRY(rdb_read_string(r, &r->second));
		if (valkey)
			KV_TRY(rdb_read_u64(r, &deadline));
		item.member = slice_buf(&r->first);
		item.value = slice_buf(&r->second);
		give_deadline(&item, !relative || deadline == 0 ? deadline : earliest + deadline - 1);
		KV_TRY(v->visit(v->arg, &item));
	}
	return ST_OK;
}

static Status
read_redis_hash(const Value *v)
{
	return read_hash_with_deadlines(v, false);
}

static Status
read_valkey_hash(const Value *v)
{
	return read_hash_with_deadlines(v, true);
}

static Status
read_packed_template_hash(const Value *v)
{
	return rdb_read_packed_template_hash(v->reader, v->visit, v->arg);
}

static Status
read_template_hash(const Value *v)
{
	return rdb_read_template_hash(v->reader, v->visit, v->arg);
}

static Status
read_module(const Value *v)
{
	return rdb_read_module(v->reader, v->visit, v->arg);
}

/* ---- values that kvd cannot store */

/*
 * Skips an array of Redis 8. It has the number of its elements, and perhaps the position of the last insertion. Each
 * element has an index and a kind.
 */
static Status
skip_array(const Value *v)
{
	RdbReader *r = v->reader;
	uint64_t n, has_position, kind, number;

	KV_TRY(rdb_read_length(r, &n));
	KV_TRY(rdb_read_length(r, &has_position));
	KV_TRY(rdb_skip_lengths(r, has_position != 0));
	for (; n > 0; n--) {
		KV_TRY(rdb_skip_lengths(r, 1));
		KV_TRY(rdb_read_length(r, &kind));
		KV_TRY(kind == ARRAY_INTEGER || kind == ARRAY_DOUBLE ? rdb_read_u64(r, &number)
															 : rdb_read_string(r, &r->first));
	}
	return ST_OK;
}

/* ---- all encodings */

#define OWN_TEMPLATE                                                                                         \
	"it is a hash with a template, which kvd reads only from a snapshot; import a dump instead"

/* The encodings that Redis and Valkey share, and those of Redis alone. */
static const Encoding encodings[RDB_ENCODINGS] = {
	[RDB_STRING] = { .read = read_element, .type = TYPE_NONE },
	[RDB_LIST] = { .read = read_series, .type = TYPE_LIST },
	[RDB_SET] = { .read = read_series, .type = TYPE_SET },
	[RDB_ZSET_TEXT] = { .read = read_series, .type = TYPE_ZSET },
	[RDB_HASH] = { .read = read_series, .type = TYPE_HASH },
	[RDB_ZSET] = { .read = read_series, .type = TYPE_ZSET },
	[RDB_HASH_ZIPMAP] = { read_packed, TYPE_HASH, PACKED_ZIPMAP, NULL },
	[RDB_LIST_ZIPLIST] = { read_packed, TYPE_LIST, PACKED_ZIPLIST, NULL },
	[RDB_SET_INTSET] = { read_packed, TYPE_SET, PACKED_INTSET, NULL },
	[RDB_ZSET_ZIPLIST] = { read_packed, TYPE_ZSET, PACKED_ZIPLIST, NULL },
	[RDB_HASH_ZIPLIST] = { read_packed, TYPE_HASH, PACKED_ZIPLIST, NULL },
	[RDB_LIST_ZIPLISTS] = { read_series, TYPE_LIST, PACKED_ZIPLIST, NULL },
	[RDB_HASH_LISTPACK] = { read_packed, TYPE_HASH, PACKED_LISTPACK, NULL },
	[RDB_ZSET_LISTPACK] = { read_packed, TYPE_ZSET, PACKED_LISTPACK, NULL },
	[RDB_LIST_LISTPACKS] = { read_series, TYPE_LIST, PACKED_LISTPACK, NULL },
	[RDB_SET_LISTPACK] = { read_packed, TYPE_SET, PACKED_LISTPACK, NULL },
	[RDB_STREAM_1] = { .read = read_stream, .type = TYPE_STREAM },
	[RDB_STREAM_2] = { .read = read_stream, .type = TYPE_STREAM },
	[RDB_STREAM_3] = { .read = read_stream, .type = TYPE_STREAM },
	[RDB_STREAM_4] = { .read = read_stream, .type = TYPE_STREAM },
	[RDB_STREAM_5] = { .read = read_stream, .type = TYPE_STREAM },
	[RDB_HASH_LISTPACK_DEADLINES] = { read_packed_with_deadlines, TYPE_HASH, PACKED_LISTPACK, NULL },
	[RDB_HASH_LISTPACK_DEADLINES_RC] = { read_packed, TYPE_HASH, PACKED_LISTPACK, NULL },
	[RDB_HASH_DEADLINES] = { .read = read_redis_hash, .type = TYPE_HASH },
	[RDB_HASH_LISTPACK_TEMPLATE] = { .read = read_packed_template_hash, .type = TYPE_HASH },
	[RDB_HASH_TEMPLATE] = { .read = read_template_hash, .type = TYPE_HASH },
	[RDB_HASH_LISTPACK_OWN_TEMPLATE] = { .lacks = OWN_TEMPLATE },
	[RDB_HASH_OWN_TEMPLATE] = { .lacks = OWN_TEMPLATE },
	[RDB_HASH_DEADLINES_RC] = { .read = read_redis_hash, .type = TYPE_HASH },
	[RDB_MODULE] = { .read = read_module, .type = TYPE_JSON },
	[RDB_ARRAY] = { .read = skip_array, .lacks = "it is an array of Redis 8, which kvd lacks" },
};

static const Encoding valkey_encodings[] = {
	[RDB_HASH_DEADLINES_VALKEY] = { .read = read_valkey_hash, .type = TYPE_HASH },
	[RDB_PATH_HASH_VALKEY] = { .lacks =
								   "it is a path hash of Valkey, which kvd lacks; delete the key there" },
	[RDB_SET_DEADLINES_VALKEY] = { .read = NULL },
};

/*
 * Two cases that no server writes are still read, because kvd has always read them: Valkey's hash in a version from
 * before Redis had a type 22, and Redis' types from 25 to 28 in version 80, where Valkey gives them no meaning.
 */
static const Encoding *
encoding_of(int version, uint8_t byte)
{
	static const Encoding unknown = { .read = NULL };

	if (byte <= RDB_STREAM_3)
		return &encodings[byte];
	if (byte == RDB_HASH_DEADLINES_VALKEY && version < RDB_VERSION_7_4)
		return &valkey_encodings[byte];
	if (!rdb_is_valkey(version))
		return byte < RDB_ENCODINGS ? &encodings[byte] : &unknown;
	if (byte < sizeof valkey_encodings / sizeof *valkey_encodings)
		return &valkey_encodings[byte];
	return version == RDB_VERSION_VALKEY && byte <= RDB_ARRAY ? &encodings[byte] : &unknown;
}

bool
rdb_knows_encoding(int version, uint8_t encoding)
{
	const Encoding *e = encoding_of(version, encoding);

	return e->read != NULL || e->lacks != NULL;
}

const char *
rdb_encoding_refusal(int version, uint8_t encoding)
{
	const Encoding *e = encoding_of(version, encoding);

	return e->read == NULL ? e->lacks : NULL;
}

Status
rdb_type_of(const RdbReader *r, uint8_t encoding, CollectionType *type)
{
	const Encoding *e = encoding_of(r->version, encoding);

	*type = e->type;
	if (e->read != NULL)
		return ST_OK;
	if (e->lacks != NULL)
		return status_fail(ST_BAD_VERSION, "%s", e->lacks);
	return status_fail(
		ST_BAD_VERSION,
		"its value has the type %u, which kvd does not know; delete the key in %s, or try a newer kvd",
		encoding, rdb_is_valkey(r->version) ? "Valkey" : "Redis");
}

Status
rdb_read_value(RdbReader *r, uint8_t encoding, ItemVisit visit, void *arg)
{
	const Encoding *e = encoding_of(r->version, encoding);
	CollectionType type;
	Status st;

	r->passed_over = false;
	if (e->read == NULL)
		return rdb_type_of(r, encoding, &type);
	r->lacks = e->lacks;
	st = e->read(&(Value){ r, encoding, e, visit, arg });
	if (r->lacks == NULL)
		return st;
	r->passed_over = st == ST_OK;
	return st == ST_OK ? status_fail(ST_BAD_VERSION, "%s", r->lacks) : status_prefix(st, "%s", r->lacks);
}
