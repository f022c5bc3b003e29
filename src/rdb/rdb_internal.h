/*
 * rdb_internal.h - the codes of RDB, Redis' dump format, and the functions that its reader and writer share.
 *
 * kvd reads and writes RDB so that data can come from Redis or Valkey, and go back. The numbers here are theirs. The
 * two servers give some numbers different meanings, so a reader has to know which one wrote the data. A *payload* is a
 * single value, as DUMP returns it.
 */
#ifndef RDB_RDB_INTERNAL_H
#define RDB_RDB_INTERNAL_H

#include "common/big_endian.h"
#include "common/integer.h"
#include "rdb/rdb.h"
#include "types/json_value.h"

#define RDB_VERSION_7_4 12

/* The first byte of a value. Up to RDB_STREAM_3, Redis and Valkey agree. */
enum {
	RDB_STRING = 0,
	RDB_LIST = 1,
	RDB_SET = 2,
	RDB_ZSET_TEXT = 3,
	RDB_HASH = 4,
	RDB_ZSET = 5,
	RDB_MODULE_OLD = 6,
	RDB_MODULE = 7,
	RDB_HASH_ZIPMAP = 9,
	RDB_LIST_ZIPLIST = 10,
	RDB_SET_INTSET = 11,
	RDB_ZSET_ZIPLIST = 12,
	RDB_HASH_ZIPLIST = 13,
	RDB_LIST_ZIPLISTS = 14,
	RDB_STREAM_1 = 15,
	RDB_HASH_LISTPACK = 16,
	RDB_ZSET_LISTPACK = 17,
	RDB_LIST_LISTPACKS = 18,
	/* A stream with additional counters. */
	RDB_STREAM_2 = 19,
	RDB_SET_LISTPACK = 20,
	/* A stream that also has the time at which each consumer was active. */
	RDB_STREAM_3 = 21,
	/* The next three encodings are Valkey's. */
	RDB_HASH_DEADLINES_VALKEY = 22,
	RDB_PATH_HASH_VALKEY = 23,
	RDB_SET_DEADLINES_VALKEY = 24,
	/* The remaining encodings are Redis'. */
	/* The two encodings that end in _RC are from the release candidates of Redis 7.4. */
	RDB_HASH_DEADLINES_RC = 22,
	RDB_HASH_LISTPACK_DEADLINES_RC = 23,
	RDB_HASH_DEADLINES = 24,
	/* A hash keeps this encoding after its last deadline is removed. */
	RDB_HASH_LISTPACK_DEADLINES = 25,
	/* A stream that also has the ids of idempotent producers. */
	RDB_STREAM_4 = 26,
	/* A stream that may have pending entries without a consumer. */
	RDB_STREAM_5 = 27,
	RDB_ARRAY = 28,
	/* A hash with a template in a payload, which includes the names of its fields. */
	RDB_HASH_LISTPACK_OWN_TEMPLATE = 29,
	RDB_HASH_LISTPACK_TEMPLATE = 30,
	RDB_HASH_OWN_TEMPLATE = 31,
	RDB_HASH_TEMPLATE = 32,
	RDB_ENCODINGS
};

/* The first byte of a record of a file. From OPCODE_SLOT_INFO on, Redis and Valkey agree. */
enum {
	/* Only Redis has this opcode. */
	OPCODE_ENTERPRISE_IDLE = 107,
	/* Any other byte below this one begins a key. */
	OPCODE_FIRST = 240,
	/* Only Redis has this opcode. */
	OPCODE_TEMPLATE = 242,
	/* Only Redis gives the byte this meaning. */
	OPCODE_KEY_METADATA = 243,
	OPCODE_SLOT_IMPORT_VALKEY = 243,
	OPCODE_SLOT_INFO = 244,
	OPCODE_MODULE_DATA = 247,
	OPCODE_IDLE = 248,
	OPCODE_FREQUENCY = 249,
	OPCODE_PROPERTY = 250,
	OPCODE_SIZES = 251,
	OPCODE_EXPIRE_MS = 252,
	OPCODE_EXPIRE = 253,
	OPCODE_DATABASE = 254,
	OPCODE_END = 255
};

/* The kinds of the values that a module has stored. */
enum { MODULE_END, MODULE_SIGNED, MODULE_UNSIGNED, MODULE_FLOAT, MODULE_DOUBLE, MODULE_STRING };

/* The first byte of a length. */
#define RDB_LENGTH_14 0x40
#define RDB_LENGTH_32 0x80
#define RDB_LENGTH_64 0x81
/*
 * These bits say that no length follows. With 0 to 2 added, the string is an integer of 1, 2 or 4 bytes. With 3 added,
 * it is compressed.
 */
#define RDB_SPECIAL 0xc0

#define SPECIAL_COMPRESSED 3
/* An LZF control byte below this one begins a run of literal bytes. */
#define LZF_LITERALS 32
#define LZF_LONG_MATCH 7

#define RDB_ID_SIZE 16
/* Flags of an entry in a stream's node. */
#define RDB_ENTRY_DELETED 1
#define RDB_ENTRY_SAME_FIELDS 2

#define LISTPACK_HEADER 6
#define PACKED_END 0xff

/* Decodes a signed little-endian integer of 1 to 8 bytes. */
static inline int64_t
rdb_signed(Slice bytes)
{
	uint64_t n = bytes.len > 0 && bytes.data[bytes.len - 1] >= 0x80 ? UINT64_MAX : 0;

	for (size_t i = bytes.len; i > 0; i--)
		n = n << 8 | bytes.data[i - 1];
	return (int64_t) n;
}

/* ---- rdb_input.c */

/* Returns CORRUPT, with the message that `what` is damaged. */
KV_CHECK Status rdb_damaged(const char *what);
KV_CHECK Status rdb_read_raw(RdbReader *r, void *out, size_t n);
KV_CHECK Status rdb_read_u64(RdbReader *r, uint64_t *n);
KV_CHECK Status rdb_read_length(RdbReader *r, uint64_t *n);
KV_CHECK Status rdb_skip_lengths(RdbReader *r, int n);

/* ---- rdb_file.c */
/* Skips what follows the id of a module, in the value of its key or in its own state. */
KV_CHECK Status rdb_skip_module_values(RdbReader *r);

/* ---- rdb_json.c */
/* Reads a module's value. A JSON document is one item, in normal form. Any other is skipped, and sets r->lacks. */
KV_CHECK Status rdb_read_module(RdbReader *r, ItemVisit visit, void *arg);
KV_CHECK Status rdb_write_document(RdbWriter *w, Slice text);

/* ---- rdb_cbor.c */
/*
 * Replaces the contents of `out` by the JSON text of one CBOR value. Returns CORRUPT for what Redis never writes,
 * BAD_VERSION for an unknown tag, BAD_REQUEST beyond JSON_DEPTH_MAX, and VALUE_TOO_LARGE soon after text_max bytes.
 */
KV_CHECK Status cbor_to_json(Slice cbor, size_t text_max, JsonBudget *budget, Buf *out);

/* ---- rdb_packed.c: the encodings that keep many elements in one string */

typedef enum PackedKind { PACKED_LISTPACK, PACKED_ZIPLIST, PACKED_ZIPMAP, PACKED_INTSET } PackedKind;

typedef struct Packed {
	PackedKind kind;
	Reader rest;
	/* The size of each number of an intset, in bytes. */
	size_t width;
	/* For a zipmap, true if the next element is a value and not a field. */
	bool at_value;
} Packed;

/*
 * One element of a packed encoding, as text. An integer comes as its digits. `text` may point into `digits`, so the
 * struct must not be copied.
 */
typedef struct PackedElement {
	Slice text;
	char digits[INTEGER_TEXT_MAX];
} PackedElement;

Slice rdb_integer_text(int64_t n, char digits[INTEGER_TEXT_MAX]);
KV_CHECK Status packed_open(Packed *p, PackedKind kind, Slice bytes);

static inline bool
packed_has_more(const Packed *p)
{
	return reader_left(&p->rest) > 0;
}

/* Reads the next element. Returns CORRUPT if none is left. */
KV_CHECK Status packed_next(Packed *p, PackedElement *e);
KV_CHECK Status packed_next_integer(Packed *p, int64_t *n);
/* These two functions append one element to a listpack. */
KV_CHECK Status listpack_put_string(Buf *out, Slice s, bool has_short_size);
KV_CHECK Status listpack_put_integer(Buf *out, int64_t n);
/* Appends one element to a listpack in its shortest form, in which the digits of an integer become a number. */
KV_CHECK Status listpack_put_shortest(Buf *out, Slice s, bool has_short_size);
/*
 * These three functions write a listpack or a ziplist. They REQUIRE fewer than 65,535 elements, and none for which
 * listpack_is_ambiguous() is true.
 */
KV_CHECK Status packed_begin(RdbBlock *b, PackedKind kind);
KV_CHECK Status packed_add(RdbBlock *b, Slice s);
KV_CHECK Status packed_end(RdbBlock *b);

/*
 * Returns true if servers differ in how they encode a listpack string of this length. See rdb_server_has_short_sizes().
 */
static inline bool
listpack_is_ambiguous(Slice s)
{
	return s.len == 16378 || s.len == 2097146;
}

/*
 * ---- rdb_lzf.c. `hash_table` is a hash table that begins empty and serves many calls. The result may be longer than
 * `s`.
 */
KV_CHECK Status lzf_compress(Slice s, Buf *hash_table, Buf *out);

/* ---- rdb_compact.c */
/*
 * Chooses whether a collection gets a compact encoding. Call this after writing its plain beginning. The next two
 * functions REQUIRE that it has set RdbCompact.step.
 */
KV_CHECK Status compact_begin(RdbWriter *w, CollectionType type);
/* Passes an item to the compact encoding. Sets *is_taken if the item need not be written in plain form. */
KV_CHECK Status compact_item(RdbWriter *w, const Item *item, bool *is_taken);
KV_CHECK Status compact_end(RdbWriter *w);

/* ---- rdb_value.c */
/* Returns true if the byte begins a kind of value that kvd can read, or at least name. */
bool rdb_knows_encoding(int version, uint8_t encoding);
/*
 * Returns why kvd refuses a kind of value that it cannot even skip. Returns NULL if kvd can read or skip that kind, or
 * has no name for it.
 */
const char *rdb_encoding_refusal(int version, uint8_t encoding);

/* ---- rdb_write.c */
KV_CHECK Status rdb_put_length(Buf *out, uint64_t n);
/* Appends a string to w->out, compressed if that is wanted and shorter. */
KV_CHECK Status rdb_write_string(RdbWriter *w, Slice s);
/* Appends the version `number` and the checksum to a payload. */
KV_CHECK Status rdb_seal(Buf *out, uint16_t number);

/* ---- rdb_template.c */
/* Reads and remembers the hash template that follows an OPCODE_TEMPLATE. */
KV_CHECK Status rdb_read_template(RdbReader *r);
KV_CHECK Status rdb_read_packed_template_hash(RdbReader *r, ItemVisit visit, void *arg);
KV_CHECK Status rdb_read_template_hash(RdbReader *r, ItemVisit visit, void *arg);

/* ---- rdb_stream.c */
KV_CHECK Status rdb_read_stream(RdbReader *r, uint8_t encoding, ItemVisit visit, void *arg);

#endif
