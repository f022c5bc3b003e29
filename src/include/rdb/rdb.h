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

/* The memory for all templates of hashes that one file has. */
#define RDB_TEMPLATES_MAX ((size_t) 256 << 20)

uint64_t rdb_crc64(uint64_t crc, Slice bytes);

/* ---- versions. Redis and Valkey count separately, and give some bytes different meanings. */

#define RDB_VERSION_VALKEY 80 /* its first own one */

static inline bool
rdb_is_valkey(int version)
{
	return version >= RDB_VERSION_VALKEY;
}

/* The newest version that kvd knows of the server that writes this one. */
static inline int
rdb_newest_version(int version)
{
	return rdb_is_valkey(version) ? 81 : 15;
}

/* ---- reading */

/* Gives the next bytes, which live until the next call. It gives none at the end. */
typedef Status (*RdbSource)(void *arg, Slice *bytes);

/* Set the first five members, and leave the others zero. Free it with rdb_reader_free(). */
typedef struct RdbReader {
	Slice bytes;      /* at hand, and not read yet */
	RdbSource source; /* NULL: `bytes` is all */
	void *arg;
	size_t string_max;     /* a longer string, or a larger block of elements, is VALUE_TOO_LARGE */
	bool ignores_checksum; /* at the end of a file */

	uint64_t offset, crc; /* of the bytes that were read */
	int version;
	int database;
	/* What the records of a file have told of it so far: */
	uint64_t made_s;          /* since 1970; 0: not known */
	bool begins_commands;     /* it is the beginning of an append-only file */
	bool is_base;             /* since Redis 7.0, that is a file of its own */
	bool has_slots;           /* it is of one node of a Redis Cluster */
	int selected;             /* the database of the commands that follow it on a replication link */
	uint64_t keydb_deadlines; /* TTLs that KeyDB has given to fields and members; they are passed over */
	/* Of the last value: */
	const char *lacks; /* why kvd cannot store it; NULL: no reason is known */
	bool passed_over;  /* it was refused for that reason and read to its end, so the next record follows */
	Buf key, block, packed, first, second, pairs, pending;
	/* Of rdb_template.c: */
	KeyTable templates;
	Buf template_names;
} RdbReader;
void rdb_reader_free(RdbReader *r);

/* One byte, or one string in any encoding, which replaces the contents of `out`. */
KV_CHECK Status rdb_read_byte(RdbReader *r, uint8_t *byte);
KV_CHECK Status rdb_read_string(RdbReader *r, Buf *out);

/* What the first byte of a value stands for; TYPE_NONE is a string. BAD_VERSION: its format is unknown. */
KV_CHECK Status rdb_type_of(const RdbReader *r, uint8_t encoding, CollectionType *type);
/*
 * The value after that byte. A string is one ITEM_MEMBER. Duplicate members are not detected. BAD_VERSION names what
 * kvd does not have, perhaps after some items.
 */
KV_CHECK Status rdb_read_value(RdbReader *r, uint8_t encoding, ItemVisit visit, void *arg);

/* Check the version and the checksum at the end of a DUMP payload. *body is what comes before them. */
KV_CHECK Status rdb_open_payload(Slice payload, Slice *body);
/* The same for an import: it also takes newer versions, and a checksum of 0, which Redis sends to its replicas. */
KV_CHECK Status rdb_open_any_payload(Slice payload, Slice *body);
/* RdbReader.version for such a body. */
int rdb_payload_version(Slice body);
/* Why kvd refuses this payload, if it has one of the kinds of values that came with versions 15 and 81. Else NULL. */
const char *rdb_payload_lacks(Slice payload);
/*
 * Give a payload that rdb_open_any_payload() takes a version and a checksum that every release of kvd takes. It may lie
 * in `memory` afterwards. The caller has to know that the older version has this kind of value.
 */
KV_CHECK Status rdb_reseal_payload(Slice *payload, Buf *memory);

typedef struct RdbRecord {
	enum { RDB_KEY, RDB_LIBRARY, RDB_END } kind;
	Slice name; /* the key, or the text of the library; it lives until the next record */
	int database;
	int64_t expire_ms; /* since 1970; -1: none */
	uint8_t encoding;  /* the caller has to read the value with rdb_read_value() */
} RdbRecord;
/* The next record of a file. The first call reads its header, and the last one checks its checksum. */
KV_CHECK Status rdb_read_record(RdbReader *r, RdbRecord *record);

/* ---- writing */

KV_CHECK Status rdb_put_string(Buf *out, Slice s);
/* Make a DUMP payload of all that `out` has, by appending version and checksum. */
KV_CHECK Status rdb_seal_payload(Buf *out);

/* Redis 5 and 6 have fewer counters of streams. Only the last two have deadlines of fields, each in its own way. */
typedef enum RdbFormat { RDB_FOR_REDIS_7, RDB_FOR_REDIS_5, RDB_FOR_REDIS_7_4, RDB_FOR_VALKEY_9 } RdbFormat;

/* A listpack or a ziplist that is being written. */
typedef struct RdbBlock {
	Buf bytes;
	size_t last_at;
	uint16_t count;
	bool is_ziplist;
} RdbBlock;

/* Of rdb_compact.c. */
typedef struct RdbCompact {
	enum {
		COMPACT_NONE,
		COMPACT_COUNTED,  /* a list gets its items for the second time */
		COMPACT_HELD,     /* in this step and the later ones, the value in `out` may still change */
		COMPACT_COUNTING, /* a list is too large for that */
		COMPACT_UNFIT     /* a list has an element that is safe only in the plain encoding */
	} step;
	CollectionType type;
	size_t encoding_at, value_at, items_at; /* in `out` */
	uint64_t blocks, counted;
	bool has_only_integers;
	RdbBlock block;
	Buf held;
} RdbCompact;

/* Begin with zeros. Free it with rdb_writer_free(). */
typedef struct RdbWriter {
	Buf out;
	RdbFormat format;
	bool has_deadlines;   /* the hash that begins next; REQUIRES a format that has them */
	bool has_short_sizes; /* see rdb_server_has_short_sizes() */
	uint64_t crc;         /* of what rdb_take_output() has given */
	/* Only for a file: */
	bool compresses;        /* with Redis' compact encodings, and LZF */
	bool has_set_listpacks; /* its reader is Redis 7.2 or later */
	bool needs_items_again; /* after rdb_write_key_end(): give all items once more, and call it again */
	RdbCompact compact;
	Buf lzf, lzf_places;
	/* Of a stream: */
	uint64_t count, written;
	StreamId first_id, node_id;
	Buf node, node_entry, pending, consumers, owned;
	uint64_t node_elements, groups, group_pending, group_consumers, consumer_pending;
	size_t groups_at;
	size_t ambiguous_size; /* of a string that Redis 8.8 and Valkey 9.1 would encode differently; 0: none */
} RdbWriter;
/*
 * Newer servers need a byte less for the size of a stream's string of 16,378 or 2,097,146 bytes. Each kind misreads
 * the other's. Only these versions are known to be of the newer kind.
 */
static inline bool
rdb_server_has_short_sizes(bool is_valkey, unsigned long major, unsigned long minor)
{
	return is_valkey ? major > 9 || (major == 9 && minor >= 1) : major > 8 || (major == 8 && minor >= 8);
}

/* Begin the payload of a value with so many elements. Then give it all items in order; a string is one ITEM_MEMBER. */
KV_CHECK Status rdb_write_begin(RdbWriter *w, CollectionType type, uint64_t count);
/* An ItemVisit. */
KV_CHECK Status rdb_write_item(void *writer, const Item *item);
/* Afterwards `out` has the whole payload. */
KV_CHECK Status rdb_write_end(RdbWriter *w);
void rdb_writer_free(RdbWriter *w);

/* A file has its header, libraries of functions, each database with its keys, and its trailer. */
KV_CHECK Status rdb_write_header(RdbWriter *w, uint64_t made_s);
/* Right after the header: a text that servers ignore. */
KV_CHECK Status rdb_write_note(RdbWriter *w, Slice text);
KV_CHECK Status rdb_write_library(RdbWriter *w, Slice text);
KV_CHECK Status rdb_write_database(RdbWriter *w, int database);
/* As rdb_write_begin(). expire_ms: since 1970, or 0. */
KV_CHECK Status rdb_write_key(RdbWriter *w, Slice key, uint64_t expire_ms, CollectionType type,
							  uint64_t count);
KV_CHECK Status rdb_write_key_end(RdbWriter *w);
KV_CHECK Status rdb_write_trailer(RdbWriter *w);
/* Take the bytes that are final out of `out`. They live until the next call with this writer. */
Slice rdb_take_output(RdbWriter *w);

#endif
