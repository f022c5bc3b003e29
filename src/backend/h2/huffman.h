/*
 * huffman.h - the strings of HPACK that are in its Huffman code.
 */
#ifndef BACKEND_HUFFMAN_H
#define BACKEND_HUFFMAN_H

#include "common/bytes.h"

/* A string decodes to at most so many times its bytes. */
#define HUFFMAN_GROWTH 2

/* False: the bytes are no string of that code. */
bool huffman_decode(Slice in, uint8_t *out, size_t *out_len);

#endif
