/*
 * stream_nodes.c - where the nodes of a stream would end in Redis, which trims whole nodes. Pure.
 *
 * An approximate trim (XTRIM with ~) in Redis removes only whole blocks of entries, the *nodes*. kvd has no such
 * blocks, but should keep about the same entries as Redis does. So it computes the sizes that nodes would have in
 * Redis' encoding, the listpack, from the stream's present first entry on.
 *
 * A node begins with the field names of its first entry, and later entries with the same names leave them out. A new
 * node begins at stream-node-max-entries, or if the next entry's unencoded (*bare*) strings would reach
 * stream-node-max-bytes.
 */
#include "common/integer.h"
#include "types/stream.h"

/* The fixed bytes of a node in Redis: the listpack's own bytes, and four small numbers. */
#define NODE_OVERHEAD 15
#define SMALL_NUMBER 2

typedef struct Node {
	StreamEntry first;
	uint64_t bytes;
} Node;

typedef struct EntrySize {
	uint64_t bare, packed;
	/* The bytes of the entry's field names in a listpack, even if the entry leaves them out. */
	uint64_t fields;
} EntrySize;

static uint64_t
size_of_number(int64_t n)
{
	static const int bits[] = { 12, 15, 23, 31 };

	if (n >= 0 && n <= INT8_MAX)
		return SMALL_NUMBER;
	for (size_t i = 0; i < sizeof bits / sizeof *bits; i++)
		if (n >= -(INT64_C(1) << bits[i]) && n < INT64_C(1) << bits[i])
			return SMALL_NUMBER + 1 + i;
	return SMALL_NUMBER + sizeof n;
}

/* Returns a string's size in a listpack, where its length comes before it, and the length of both after it. */
static uint64_t
size_of_string(Slice s)
{
	uint64_t bytes = s.len + (s.len < 64 ? 1 : s.len < 4096 ? 2 : 5);
	int64_t n;

	return integer_parse(s, &n) ? size_of_number(n) : bytes + varint_len(bytes);
}

static Slice
next_string(Reader *r)
{
	return read_bytes(r, (size_t) read_varint(r));
}

static Status
measure(Stream *s, const Node *node, uint64_t rank, EntrySize *size)
{
	Reader own, first;
	StreamEntry e;
	uint64_t pairs;
	bool is_same;

	*size = (EntrySize){ 0 };
	KV_TRY(stream_at(s, rank, &e));
	pairs = stream_pairs_open(e.pairs, &own);
	is_same = pairs == stream_pairs_open(node->first.pairs, &first);
	for (uint64_t i = 0; i < pairs; i++) {
		Slice field = next_string(&own), value = next_string(&own);

		is_same &= slice_eq(field, next_string(&first));
		(void) next_string(&first);
		size->bare += field.len + value.len;
		size->fields += size_of_string(field);
		size->packed += size_of_string(value);
	}
	size->packed += SMALL_NUMBER + size_of_number((int64_t) (e.id.ms - node->first.id.ms)) +
					size_of_number((int64_t) (e.id.seq - node->first.id.seq)) + SMALL_NUMBER +
					(is_same ? 0 : SMALL_NUMBER + size->fields);
	return pairs > 0 ? ST_OK : parts_damaged("an entry");
}

/* Begins a node with the entry at `rank`. `pairs` gets a copy of that entry's fields and values. */
static Status
begin_node(Stream *s, uint64_t rank, Buf *pairs, Node *node)
{
	EntrySize size;

	KV_TRY(stream_at(s, rank, &node->first));
	KV_TRY(buf_set(pairs, node->first.pairs));
	node->first.pairs = slice_buf(pairs);
	KV_TRY(measure(s, node, rank, &size));
	node->bytes = NODE_OVERHEAD + size.fields + size.packed;
	return ST_OK;
}

/*
 * Sets *may if n entries of the size of the last two would fill a node. Most trims remove nothing, and this saves
 * reading their entries.
 */
static Status
may_fill_node(Stream *s, const Node *node, uint64_t n, uint64_t most_bytes, bool *may)
{
	EntrySize last, next;

	KV_TRY(measure(s, node, n - 1, &last));
	KV_TRY(measure(s, node, n, &next));
	*may = node->bytes + (n - 1) * (last.packed + next.packed) / 2 + next.bare >= most_bytes;
	return ST_OK;
}

Status
stream_whole_nodes(Stream *s, const EncodingLimits *limits, uint64_t *n)
{
	uint64_t most =
		limits->stream_node_max_entries > 0 ? (uint64_t) limits->stream_node_max_entries : UINT64_MAX;
	uint64_t most_bytes =
		limits->stream_node_max_bytes > 0 ? (uint64_t) limits->stream_node_max_bytes : UINT64_MAX;
	uint64_t start = 0;
	bool reads = true;
	Node node;

	if (*n == 0)
		return ST_OK;
	KV_TRY(begin_node(s, 0, &s->scratch, &node));
	if (*n < most)
		KV_TRY(may_fill_node(s, &node, *n, most_bytes, &reads));
	for (uint64_t rank = 1; reads && rank <= *n; rank++) {
		EntrySize size;

		KV_TRY(measure(s, &node, rank, &size));
		if (rank - start < most && node.bytes + size.bare < most_bytes) {
			node.bytes += size.packed;
		} else {
			start = rank;
			KV_TRY(begin_node(s, rank, &s->scratch, &node));
		}
	}
	*n = start;
	return ST_OK;
}
