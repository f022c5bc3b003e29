/*
 * item.h - a collection as a series of items, which is how it travels between programs. Pure.
 *
 * A hash or a stream may be too large for one message, and its stored form is the server's own business. So the
 * protocol, dumps and the reader of Redis' files share this one form.
 *
 * The items of a hash, list, set or sorted set are its elements. A stream has its entries, then its counters, and then
 * each group, followed by each of its consumers with that consumer's pending entries. An item names all that it
 * belongs to, so a series can be cut anywhere. doc/dev/protocol-collections.md has the bytes and the JSON.
 */
#ifndef COMMON_ITEM_H
#define COMMON_ITEM_H

#include "common/coding.h"
#include "common/json.h"

/* The kinds of Item, each with the fields that it uses. The numbers are part of the protocol: never renumber them. */
typedef enum ItemKind {
	/* An element of a list or a set, in `member`. */
	ITEM_MEMBER = 1,
	/* A field of a hash, with its name in `member` and its value in `value`. */
	ITEM_FIELD,
	/* An element of a sorted set, in `member` and `score`. */
	ITEM_SCORED,
	/*
	 * An entry of a stream, with its `id`. `value` has the number of pairs as a varint, and then each field and value
	 * after its varint length.
	 */
	ITEM_ENTRY,
	/*
	 * The counters of a stream: `id` is its last id, `deleted_id` the highest deleted one, and `count` the entries ever
	 * added.
	 */
	ITEM_COUNTERS,
	/* The consumer group `group`: `id` is the last delivered id, and `count` the entries read, or ITEM_UNKNOWN. */
	ITEM_GROUP,
	/* A consumer of `group`, with its name in `member`, and in `time_ms` when it was last seen. */
	ITEM_CONSUMER,
	/* The pending entry `id` of the consumer `member` in `group`. It was delivered `count` times, last at `time_ms`. */
	ITEM_PENDING,
	/* A field of a hash with a TTL: `member`, `value`, and in `time_ms` when it expires. */
	ITEM_TIMED_FIELD,
	ITEM_KINDS
} ItemKind;

#define ITEM_UNKNOWN UINT64_MAX

/* The id of a stream's entry. */
typedef struct StreamId {
	uint64_t ms, seq;
} StreamId;

typedef struct Item {
	ItemKind kind;
	Slice member, value, group;
	double score;
	StreamId id, deleted_id;
	uint64_t time_ms, count;
} Item;

/* A callback that gets each item of a collection. The item is valid only until the callback returns. */
typedef Status (*ItemVisit)(void *arg, const Item *item);

/*
 * Returns whether the item is an element of its collection, and not a stream's counters, group, consumer or pending
 * entry.
 */
static inline bool
item_is_element(const Item *item)
{
	return item->kind <= ITEM_ENTRY || item->kind == ITEM_TIMED_FIELD;
}

static inline bool
item_is_field(const Item *item)
{
	return item->kind == ITEM_FIELD || item->kind == ITEM_TIMED_FIELD;
}

static inline int
stream_id_cmp(StreamId a, StreamId b)
{
	if (a.ms != b.ms)
		return a.ms < b.ms ? -1 : 1;
	return (a.seq > b.seq) - (a.seq < b.seq);
}

/* ---- item.c */

/*
 * Names one field of Item. item_columns lists the fields that each kind of item has, in the order in which they are
 * written.
 */
typedef enum ItemPart {
	PART_OF_NONE,
	PART_OF_MEMBER,
	PART_OF_VALUE,
	/* This is Item.value of a stream's entry, which contains its fields and values. */
	PART_OF_PAIRS,
	PART_OF_GROUP,
	PART_OF_SCORE,
	PART_OF_ID,
	PART_OF_DELETED_ID,
	PART_OF_TIME,
	PART_OF_COUNT
} ItemPart;
#define ITEM_PARTS_MAX 5
typedef struct ItemColumn {
	ItemPart part;
	/* The name of the field in JSON. It is NULL in the column that ends a row of item_columns. */
	const char *name;
} ItemColumn;
extern const ItemColumn item_columns[ITEM_KINDS][ITEM_PARTS_MAX + 1];

KV_CHECK Status item_encode(Buf *out, const Item *item);
/* Reads one item, which then points into the reader's bytes. Returns BAD_REQUEST if it is malformed. */
KV_CHECK Status item_decode(Reader *r, Item *item);
/* Appends the length of `s` as a varint, and then its bytes. */
KV_CHECK Status item_put_string(Buf *out, Slice s);
KV_CHECK Status item_put_varint(Buf *out, uint64_t n);

static inline Slice
item_take_string(Reader *r)
{
	uint64_t len = read_varint(r);

	return read_bytes(r, len <= reader_left(r) ? (size_t) len : SIZE_MAX);
}

/* ---- item_text.c */

#define ITEM_TEXT_MAX 42
/* Formats a stream id as "MS-SEQ" in `room`, and returns that text. */
Slice stream_id_text(StreamId id, char room[ITEM_TEXT_MAX]);
/*
 * Formats a score in `room`, with the fewest of 15 to 17 digits that parse to the same number, or as "inf" or "-inf".
 */
Slice item_score_text(double score, char room[ITEM_TEXT_MAX]);
/* Parses a score in any form that strtod() accepts. Returns false if the text is no number, or is NaN. */
bool item_score_parse(Slice text, double *score);
/* Append the fields and values of an entry as one JSON array. */
KV_CHECK Status item_put_pairs(Buf *out, Slice pairs);
/* Appends an item as JSON. An ITEM_MEMBER becomes a string or {"base64":...}, and any other item an object. */
KV_CHECK Status item_put_json(Buf *out, const Item *item);

typedef struct ItemMemory {
	Buf name, text, member, value, group;
} ItemMemory;
/*
 * Reads one item from JSON. `bare` says that it is an element of a list or a set, and so not an object with named
 * fields. The item points into the text or into `memory`. Returns USAGE if the JSON is no item.
 */
KV_CHECK Status item_take_json(Json *j, bool bare, ItemMemory *memory, Item *item);
/*
 * Reads the next field of a hash that is written as one object, such as {"name":"Ada"}. *begun has to be false before
 * the first call. *found becomes false at the end of the object.
 */
KV_CHECK Status item_take_field_json(Json *j, bool *begun, ItemMemory *memory, Item *item, bool *found);
void item_memory_free(ItemMemory *memory);

#endif
