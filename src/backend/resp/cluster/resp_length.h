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

/*
 * Sets *len to the length of the answer at the front of `in`, including nested elements, or to 0 if it is incomplete.
 * Returns false if the bytes are not a valid answer.
 */
bool resp_answer_length(Slice in, size_t *len);

/*
 * Takes a line with a number off the front of *in, such as an integer answer or the header of an array. Returns false
 * if there is no such line.
 */
bool resp_take_number(Slice *in, int64_t *n);

#endif
