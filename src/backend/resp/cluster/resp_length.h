/*
 * resp_length.h - finds where an answer of the Redis protocol ends. Pure.
 *
 * A node that forwards requests gets the answers as one stream of bytes, and has to match each to its request. The
 * protocol does not state an answer's total length, so the answer has to be parsed with all its nested elements.
 */
#ifndef BACKEND_RESP_LENGTH_H
#define BACKEND_RESP_LENGTH_H

#include <stdbool.h>

#include "common/bytes.h"

/* Bytes of the answer at the front of `in`, with all that is in it; 0 while it is not whole. False: it is none. */
bool resp_answer_length(Slice in, size_t *len);

/* Take a line with a number off the front of an answer: an integer, or how many elements follow. False: it is none. */
bool resp_take_number(Slice *in, int64_t *n);

#endif
