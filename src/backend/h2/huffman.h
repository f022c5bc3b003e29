/*
 * huffman.h - the strings of HPACK that are in its Huffman code.
 *
 * HPACK (RFC 7541) is the header compression of HTTP/2, which etcd's gRPC clients use. A client may send any name or
 * value in its fixed Huffman code. The server never does, so there is only a decoder.
 */
#ifndef BACKEND_HUFFMAN_H
#define BACKEND_HUFFMAN_H

#include "common/bytes.h"

/* A decoded string is at most this many times as long as its encoding. */
#define HUFFMAN_GROWTH 2

/* Decode a string into `out`, which needs room for HUFFMAN_GROWTH * in.len bytes. Returns false if it is malformed. */
bool huffman_decode(Slice in, uint8_t *out, size_t *out_len);

#endif
