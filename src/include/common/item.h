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

/* In the protocol: never renumber. */
typedef enum ItemKind {
	ITEM_MEMBER = 1,  /* of a list or a set: member */
	ITEM_FIELD,       /* member, value */
	ITEM_SCORED,      /* member, score */
	ITEM_ENTRY,       /* id, value: varint pairs, then each field and value after its varint length */
	ITEM_COUNTERS,    /* id: the last one; deleted_id: the highest deleted one; count: entries ever added */
	ITEM_GROUP,       /* group; id: the last delivered one; count: entries read, or ITEM_UNKNOWN */
	ITEM_CONSUMER,    /* group, member: its name; time_ms: when it was seen */
	ITEM_PENDING,     /* group, member: the consumer; id; time_ms: the last delivery; count: deliveries */
	ITEM_TIMED_FIELD, /* member, value; time_ms: when it expires */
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

/* The item lives until the function returns. */
typedef Status (*ItemVisit)(void *arg, const Item *item);

/* Does it count as one of the collection's elements? */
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

/* The members of Item, and which of them each kind has, in the order in which they are written. */
typedef enum ItemPart {
	PART_OF_NONE,
	PART_OF_MEMBER,
	PART_OF_VALUE,
	PART_OF_PAIRS, /* the value of an entry */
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
	const char *name; /* in JSON; NULL after the last one */
} ItemColumn;
extern const ItemColumn item_columns[ITEM_KINDS][ITEM_PARTS_MAX + 1];

KV_CHECK Status item_encode(Buf *out, const Item *item);
/* The item points into the reader's bytes. BAD_REQUEST. */
KV_CHECK Status item_decode(Reader *r, Item *item);
/* Append a string after its varint length. */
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
/* "ms-seq". */
Slice stream_id_text(StreamId id, char room[ITEM_TEXT_MAX]);
/* The shortest text that gives this number again; "inf" and "-inf". */
Slice item_score_text(double score, char room[ITEM_TEXT_MAX]);
/* Any form that strtod() takes. False: it is none, or it is NaN. */
bool item_score_parse(Slice text, double *score);
/* Append the fields and values of an entry as one JSON array. */
KV_CHECK Status item_put_pairs(Buf *out, Slice pairs);
/* An ITEM_MEMBER is a JSON string or {"base64":...}, and any other item is an object. */
KV_CHECK Status item_put_json(Buf *out, const Item *item);

typedef struct ItemMemory {
	Buf name, text, member, value, group;
} ItemMemory;
/* bare: it is of a list or a set. The item points into the text or into `memory`. USAGE. */
KV_CHECK Status item_take_json(Json *j, bool bare, ItemMemory *memory, Item *item);
/* The next field of a hash that is written as one object, {"name":"Ada"}. *begun and *found as for json_member(). */
KV_CHECK Status item_take_field_json(Json *j, bool *begun, ItemMemory *memory, Item *item, bool *found);
void item_memory_free(ItemMemory *memory);

#endif
