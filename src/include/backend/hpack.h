/*
 * hpack.h - the header fields of HTTP/2 (RFC 7541). Pure.
 *
 * etcd's gRPC clients compress their headers with HPACK. A block of fields may refer to fields of earlier blocks, so
 * each connection has a decoder, which has to see every block in order.
 *
 * The decoder is complete. The encoder uses neither the dynamic table nor Huffman strings.
 */
#ifndef BACKEND_HPACK_H
#define BACKEND_HPACK_H

#include "common/bytes.h"

#define HPACK_TABLE_SIZE 4096
#define HPACK_ENTRY_OVERHEAD 32
#define HPACK_ENTRIES_MAX (HPACK_TABLE_SIZE / HPACK_ENTRY_OVERHEAD)

typedef struct HpackEntry {
	uint16_t at, name_len, value_len;
} HpackEntry;

/* The state for decoding the compressed HTTP/2 header fields (HPACK) of one connection. */
typedef struct Hpack {
	/* The dynamic table: a ring of `count` entries that begins at the index `oldest`. */
	HpackEntry entry[HPACK_ENTRIES_MAX];
	uint32_t oldest, count;
	/* The table's size and its limit, in bytes as the RFC counts them. */
	uint32_t size, limit;
	/* The offset in `bytes` at which the newest entry ends. */
	uint32_t end;
	/* The names and values of the entries, the oldest first. */
	uint8_t bytes[2 * HPACK_TABLE_SIZE];
	Buf scratch;
} Hpack;

/* Called for each decoded field. The slices are valid only during the call. */
typedef void (*HpackVisit)(void *arg, Slice name, Slice value);

void hpack_init(Hpack *h);
void hpack_free(Hpack *h);
/* Visit the fields of a whole block. After a failure (PROTOCOL, OUT_OF_MEMORY) no further block can be decoded. */
KV_CHECK Status hpack_decode(Hpack *h, Slice block, HpackVisit visit, void *arg);
/* Append a field. The name is in lower case. */
KV_CHECK Status hpack_put(Buf *block, const char *name, Slice value);

#endif
