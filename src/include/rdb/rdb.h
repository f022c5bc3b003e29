/*
 * rdb.h - Redis' format of values (DUMP and RESTORE) and of whole files (RDB). Pure.
 *
 * kvd reads and writes it so that data can come from Redis and go back. A file may be larger than memory, so it is
 * read as a stream. An *item* is one element, such as a field with its value (common/item.h).
 *
 * The reader takes files of any version, as long as it knows each record, and gives each collection as a series of
 * items. It trusts no length: memory grows only with the bytes that are there. The writer has RdbFormat.
 *
 * The reader fails with CORRUPT if the bytes are damaged, and with BAD_VERSION if they have something that kvd cannot
 * store. It also passes on what its source or its visitor returns.
 */
#ifndef RDB_RDB_H
#define RDB_RDB_H

#include "common/item.h"
#include "common/key_table.h"
#include "types/collection.h"

#define RDB_WRITTEN_VERSION 10
/* The opcode before the text of a library of functions. */
#define RDB_FUNCTION 245

/* The most memory that the hash templates of one file may take. */
#define RDB_TEMPLATES_MAX ((size_t) 256 << 20)

uint64_t rdb_crc64(uint64_t crc, Slice bytes);

/* ---- versions. Redis and Valkey count separately, and give some bytes different meanings. */

/* The first RDB version that is Valkey's own. */
#define RDB_VERSION_VALKEY 80

static inline bool
rdb_is_valkey(int version)
{
	return version >= RDB_VERSION_VALKEY;
}

/* Returns the newest RDB version that kvd knows of the server, Redis or Valkey, that writes `version`. */
static inline int
rdb_newest_version(int version)
{
	return rdb_is_valkey(version) ? 81 : 15;
}

/* ---- reading */

/*
 * A source of input, which sets *bytes to the next bytes, or to an empty slice at the end. They are valid until the
 * next call.
 */
typedef Status (*RdbSource)(void *arg, Slice *bytes);

/*
 * The state of reading RDB data. Set the first six members, and leave the others zero. Free it with rdb_reader_free().
 */
typedef struct RdbReader {
	/* The input that is at hand, and not read yet. */
	Slice bytes;
	/* The function that gives more input, or NULL if `bytes` is all of it. */
	RdbSource source;
	void *arg;
	/* A longer string, or a larger block of elements, fails with VALUE_TOO_LARGE. */
	size_t string_max;
	/* If this is true, a wrong checksum at the end of a file is accepted. */
	bool ignores_checksum;
	/* What the work on JSON documents counts against, or NULL. */
	struct JsonBudget *budget;

	/* The number and the checksum of the bytes that were read. */
	uint64_t offset, crc;
	int version;
	int database;
	/* The next six fields have what the records of a file have said so far. */
	/* When the file was made, in seconds since 1970, or 0 if that is not known. */
	uint64_t made_s;
	/* True if the file is the beginning of an append-only file. */
	bool begins_commands;
	/* True if it is the base of an append-only file, which since Redis 7.0 is a file of its own. */
	bool is_base;
	/* True if the file is from one node of a Redis Cluster. */
	bool has_slots;
	/* The database of the commands that follow the file on a replication link. */
	int selected;
	/* The number of TTLs that KeyDB has given to fields and members. The reader skips them. */
	uint64_t keydb_deadlines;
	/* The next two fields describe the value that was read last. */
	/* Why kvd cannot store the value, or NULL if no reason is known. */
	const char *lacks;
	/* True if the value was refused for that reason but read to its end, so that the next record can be read. */
	bool passed_over;
	Buf key, block, packed, first, second, pairs;
	/* The pending entries of the stream's group that is being read, sorted by their ids. */
	ARRAY_OF(struct Pending) pending;
	/* The hash templates of the file, which rdb_template.c keeps. */
	KeyTable templates;
	Buf template_names;
} RdbReader;
void rdb_reader_free(RdbReader *r);

/* Read one byte, or one string in any encoding. The string replaces the contents of `out`. */
KV_CHECK Status rdb_read_byte(RdbReader *r, uint8_t *byte);
KV_CHECK Status rdb_read_string(RdbReader *r, Buf *out);

/*
 * Sets *type from the first byte of a value. TYPE_NONE stands for a string, and TYPE_JSON for the value of any module.
 * Returns BAD_VERSION if kvd cannot read that encoding.
 */
KV_CHECK Status rdb_type_of(const RdbReader *r, uint8_t encoding, CollectionType *type);
/*
 * Reads the value that follows the byte `encoding`, and passes its items to the visitor. A string is one ITEM_MEMBER.
 * Duplicate members are not detected. Returns BAD_VERSION, perhaps after some items, if the value has a feature that
 * kvd lacks.
 */
KV_CHECK Status rdb_read_value(RdbReader *r, uint8_t encoding, ItemVisit visit, void *arg);

/* Checks the version and the checksum at the end of a DUMP payload, and sets *body to what precedes them. */
KV_CHECK Status rdb_open_payload(Slice payload, Slice *body);
/*
 * Works like rdb_open_payload(), for an import. It also accepts newer versions, and a checksum of 0, which Redis sends
 * to its replicas.
 */
KV_CHECK Status rdb_open_any_payload(Slice payload, Slice *body);
/* Returns the RdbReader.version for a body from rdb_open_payload() or rdb_open_any_payload(). */
int rdb_payload_version(Slice body);
/*
 * Returns why kvd refuses this payload, if it has a kind of value that came with version 15 or 81. Otherwise returns
 * NULL.
 */
const char *rdb_payload_lacks(Slice payload);
/*
 * Gives a payload that rdb_open_any_payload() accepts a version and a checksum that every release of kvd accepts. The
 * payload may lie in `memory` afterwards. The caller has to know that the older version has this kind of value.
 */
KV_CHECK Status rdb_reseal_payload(Slice *payload, Buf *memory);

typedef struct RdbRecord {
	enum { RDB_KEY, RDB_LIBRARY, RDB_END } kind;
	/* The key, or the text of the library. It is valid until the next record is read. */
	Slice name;
	int database;
	/* The key's deadline in ms since 1970, or -1 if it has none. */
	int64_t expire_ms;
	/* The first byte of the key's value. The caller has to read the value with rdb_read_value(). */
	uint8_t encoding;
} RdbRecord;
/* Reads the next record of a file. The first call reads the file's header, and the last one checks its checksum. */
KV_CHECK Status rdb_read_record(RdbReader *r, RdbRecord *record);

/* ---- writing */

KV_CHECK Status rdb_put_string(Buf *out, Slice s);
/* Turns the contents of `out` into a DUMP payload, by appending version and checksum. */
KV_CHECK Status rdb_seal_payload(Buf *out);

/*
 * The server for which the output is written. Redis 5 and 6 have fewer counters in streams. Only the last two formats
 * have deadlines of fields, each in its own way.
 */
typedef enum RdbFormat { RDB_FOR_REDIS_7, RDB_FOR_REDIS_5, RDB_FOR_REDIS_7_4, RDB_FOR_VALKEY_9 } RdbFormat;

/* A listpack or a ziplist that is being written. */
typedef struct RdbBlock {
	Buf bytes;
	size_t last_at;
	uint16_t count;
	bool is_ziplist;
} RdbBlock;

/* The state of rdb_compact.c, which writes a collection in Redis' compact encodings. */
typedef struct RdbCompact {
	enum {
		COMPACT_NONE,
		/* The blocks of a list are counted, and the list gets its items for the second time. */
		COMPACT_COUNTED,
		/* The value is held in the output. In this step and the later ones, it may still change there. */
		COMPACT_HELD,
		/* A list is too large to hold, so its blocks are only counted. */
		COMPACT_COUNTING,
		/* A list has an element that is safe only in the plain encoding. */
		COMPACT_UNFIT
	} step;
	CollectionType type;
	/* The offsets in RdbWriter.out of the value's encoding byte, of its length, and of its first item. */
	size_t encoding_at, value_at, items_at;
	uint64_t blocks, counted;
	bool has_only_integers;
	RdbBlock block;
	ARRAY_OF(struct HeldElement) held;
} RdbCompact;

/* The state of writing RDB data. Zero it first, and free it with rdb_writer_free(). */
typedef struct RdbWriter {
	Buf out;
	RdbFormat format;
	/* Set this if the next value is a hash with deadlines of fields. REQUIRES a format that has them. */
	bool has_deadlines;
	/* Set this if rdb_server_has_short_sizes() is true for the server that will read the output. */
	bool has_short_sizes;
	/* The checksum of the bytes that rdb_take_output() has returned. */
	uint64_t crc;
	/* The fields from here to lzf_table are used only for a file. */
	/* Set this to use Redis' compact encodings, and LZF. */
	bool compresses;
	/* Set this if the file will be read by Redis 7.2 or later. */
	bool has_set_listpacks;
	/*
	 * If this is true after rdb_write_key_end(), the caller has to write all items once more, and call that function
	 * again.
	 */
	bool needs_items_again;
	RdbCompact compact;
	Buf lzf, lzf_table;
	/* The remaining fields describe the value that is being written. Most of them only a stream needs. */
	CollectionType type;
	uint64_t count, written;
	StreamId first_id, node_id;
	Buf node, node_entry, pending, consumers, owned;
	uint64_t node_elements, groups, group_pending, group_consumers, consumer_pending;
	size_t groups_at;
	/* The length of a string that Redis 8.8 and Valkey 9.1 would encode differently, or 0 if there was none. */
	size_t ambiguous_size;
} RdbWriter;
/*
 * Returns true if this server is known to use a byte less for the size of a stream's string of 16,378 or 2,097,146
 * bytes. Older servers and newer ones misread each other's form.
 */
static inline bool
rdb_server_has_short_sizes(bool is_valkey, unsigned long major, unsigned long minor)
{
	return is_valkey ? major > 9 || (major == 9 && minor >= 1) : major > 8 || (major == 8 && minor >= 8);
}

/*
 * Begins the payload of a value with `count` elements. Then write all its items in order. A string is one ITEM_MEMBER.
 */
KV_CHECK Status rdb_write_begin(RdbWriter *w, CollectionType type, uint64_t count);
/* Writes one item of the current value. This is an ItemVisit, and `writer` is an RdbWriter. */
KV_CHECK Status rdb_write_item(void *writer, const Item *item);
/* Ends a payload. Afterwards w->out has all of it. */
KV_CHECK Status rdb_write_end(RdbWriter *w);
void rdb_writer_free(RdbWriter *w);

/*
 * Writes the header of a file. Libraries of functions follow, then each database with its keys, and then the trailer.
 */
KV_CHECK Status rdb_write_header(RdbWriter *w, uint64_t made_s);
/* Writes a text that servers ignore. Call this right after the header. */
KV_CHECK Status rdb_write_note(RdbWriter *w, Slice text);
KV_CHECK Status rdb_write_library(RdbWriter *w, Slice text);
KV_CHECK Status rdb_write_database(RdbWriter *w, int database);
/* Begins a key of a file, like rdb_write_begin(). expire_ms is its deadline in ms since 1970, or 0 if it has none. */
KV_CHECK Status rdb_write_key(RdbWriter *w, Slice key, uint64_t expire_ms, CollectionType type,
							  uint64_t count);
KV_CHECK Status rdb_write_key_end(RdbWriter *w);
KV_CHECK Status rdb_write_trailer(RdbWriter *w);
/*
 * Removes the bytes that are final from w->out, and returns them. They are valid until the next call with this writer.
 */
Slice rdb_take_output(RdbWriter *w);

#endif
