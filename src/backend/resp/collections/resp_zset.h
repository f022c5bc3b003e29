/*
 * resp_zset.h - what the commands on sorted sets share: scores as text, answers, and computed results.
 *
 * These commands are in several files, but all have to read scores as Redis does, and to shape their answers by the
 * client's version of the protocol. Results such as a union are built in memory, so they are checked against the memory
 * limits while they grow.
 */
#ifndef BACKEND_RESP_ZSET_H
#define BACKEND_RESP_ZSET_H

#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "types/zset.h"

/* ---- arguments. A malformed one gives BAD_REQUEST with Redis' error text */

/*
 * Parse a score in any form that strtod() takes, except NaN and numbers out of range. `mistake` is the error text, or
 * NULL for the usual one.
 */
KV_CHECK Status resp_parse_score(Slice arg, const char *mistake, double *score);
/* Parse one end of a range of scores. *open is set if a leading "(" makes it exclusive. */
KV_CHECK Status resp_parse_score_bound(Slice arg, double *score, bool *open);

/* ---- answers */

KV_CHECK Status resp_score(RespClient *k, double score);

typedef enum ZsetForm {
	/* The answer has only the members. */
	ZSET_MEMBERS,
	/* The answer has members and scores in alternation. */
	ZSET_FLAT,
	/* The answer has a nested array for each member and its score. */
	ZSET_PAIRS
} ZsetForm;

typedef struct ZsetAnswer {
	RespClient *k;
	ZsetForm form;
} ZsetAnswer;

/* The form that WITHSCORES, or its absence, asks for in the client's version of the protocol. */
static inline ZsetAnswer
resp_zset_answer(RespClient *k, bool with_scores)
{
	ZsetForm scored = k->version == 2 ? ZSET_FLAT : ZSET_PAIRS;

	return (ZsetAnswer) { k, with_scores ? scored : ZSET_MEMBERS };
}
/* Append the header of an array that will hold n elements in the answer's form. */
KV_CHECK Status resp_zset_array(ZsetAnswer a, uint64_t n);
/* An ElementVisit that appends an element in the answer's form. `answer` is a ZsetAnswer. */
KV_CHECK Status resp_zset_element(void *answer, const Element *e);

/* ---- results that a command computes in memory */

/* Returns BATCH_TOO_LARGE if a result of this size exceeds command_memory or user_memory. */
KV_CHECK Status resp_result_fits(size_t bytes);
/* Append a struct to an array. Returns BATCH_TOO_LARGE if the array would exceed the command's memory limit. */
KV_CHECK Status resp_result_add(Buf *array, const void *item, size_t size);
/* An ElementVisit that appends the element to a Buf of ZsetEntry. */
KV_CHECK Status resp_zset_collect(void *array, const Element *e);

static inline ZsetEntry *
resp_zset_entries(const ZsetEntryArray *array, size_t *n)
{
	*n = ARRAY_COUNT(*array);
	return array->items;
}
/* Replace a key by a sorted array of ZsetEntry, and answer with their number. An empty one deletes the key. */
KV_CHECK Status resp_zset_store(RespClient *k, Slice key, const ZsetEntryArray *array, Cause cause);

/* ---- resp_cmd_zset.c */

typedef struct ZaddOptions {
	bool nx, xx, gt, lt, ch, incr;
} ZaddOptions;

/* Run ZADD with an array of ZsetEntry, and append its answer. */
KV_CHECK Status resp_zadd(RespClient *k, Slice key, const ZsetEntryArray *array, const ZaddOptions *o);
/* Pop n elements, the highest ones if `max`. Append them in this form, without the beginning of an array. */
KV_CHECK Status resp_zpop(ZsetAnswer a, Collection *c, bool max, uint64_t n);

#endif
