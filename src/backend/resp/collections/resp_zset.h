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

/* ---- arguments. BAD_REQUEST: the text is Redis'. */

/* Any form that strtod() takes, but not NaN or what is out of range. mistake NULL: the usual text. */
KV_CHECK Status resp_parse_score(Slice arg, const char *mistake, double *score);
/* The end of a range of scores, which "(" leaves out. */
KV_CHECK Status resp_parse_score_bound(Slice arg, double *score, bool *open);

/* ---- answers */

KV_CHECK Status resp_score(RespClient *k, double score);

typedef enum ZsetForm {
	ZSET_MEMBERS, /* member, member, ... */
	ZSET_FLAT,    /* member, score, member, score, ... */
	ZSET_PAIRS    /* an array for each member and its score */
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

	return (ZsetAnswer){ k, with_scores ? scored : ZSET_MEMBERS };
}
/* The beginning of an array of n elements. */
KV_CHECK Status resp_zset_array(ZsetAnswer a, uint64_t n);
/* ElementVisit, for a ZsetAnswer. */
KV_CHECK Status resp_zset_element(void *answer, const Element *e);

/* ---- results that a command computes in memory */

/* BATCH_TOO_LARGE: a result of this size exceeds command_memory or user_memory. */
KV_CHECK Status resp_result_fits(size_t bytes);
/* Append a struct to an array, if that fits. */
KV_CHECK Status resp_result_add(Buf *array, const void *item, size_t size);
/* ElementVisit, for an array of ZsetEntry. */
KV_CHECK Status resp_zset_collect(void *array, const Element *e);

static inline ZsetEntry *
resp_zset_entries(const Buf *array, size_t *n)
{
	*n = array->len / sizeof(ZsetEntry);
	return (ZsetEntry *) (void *) array->data;
}
/* Replace a key by a sorted array of ZsetEntry, and answer with their number. An empty one deletes the key. */
KV_CHECK Status resp_zset_store(RespClient *k, Slice key, const Buf *array, Cause cause);

/* ---- resp_cmd_zset.c */

typedef struct ZaddOptions {
	bool nx, xx, gt, lt, ch, incr;
} ZaddOptions;

/* ZADD of an array of ZsetEntry, with its answer. */
KV_CHECK Status resp_zadd(RespClient *k, Slice key, const Buf *array, const ZaddOptions *o);
/* Pop n elements, the highest ones if `max`. Append them in this form, without the beginning of an array. */
KV_CHECK Status resp_zpop(ZsetAnswer a, Collection *c, bool max, uint64_t n);

#endif
