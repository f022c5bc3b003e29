/*
 * resp_span_state.h - a command that spans the shards while it is under way: what its files share.
 *
 * A command such as SCAN needs no atomicity, so it may cover (*span*) several shards (resp_span.h). In a *round*, each
 * shard gets its *part* of the command as a subrequest, a *question*. Keys may move meanwhile, and then another round
 * asks for the rest. A RespSpan keeps the results between rounds. A SpanKind has the steps for one kind of command.
 */
#ifndef BACKEND_RESP_SPAN_STATE_H
#define BACKEND_RESP_SPAN_STATE_H

#include "backend/route_questions.h"
#include "resp_part.h"
#include "resp_span.h"

typedef struct RespSpan {
	const struct SpanKind *kind;
	bool asks;         /* the questions of a round are open */
	bool is_complete;  /* the rounds so far have given the whole answer */
	bool has_advanced; /* the next round need not wait for a move */
	RouteTries tries;
	int parts_done; /* in all rounds */

	/* What the answer is made of. */
	uint8_t type; /* the first byte of the parts' answers */
	int64_t count;
	Buf elements;
	bool lacks_weights; /* a shard has not told of how many keys it has chosen one */

	Buf keys;          /* resp_span_keys.c */
	PartBounds bounds; /* of a command about all keys */
	uint64_t coverage; /* resp_span_all.c: what is still missing */
	uint64_t cursor;   /* resp_span_scan.c, as the next one */
	Buf place;
} RespSpan;

typedef struct SpanKind {
	/* Not OK: the request is refused. */
	Status (*begin)(RespClient *k, const RespRequest *r);
	/* Open the questions of a round. */
	Status (*ask)(RespClient *k, const RespRequest *r);
	/* A shard has done its part. */
	Status (*take)(RespClient *k, const RespRequest *r, uint16_t shard, Slice answer);
	Status (*answer)(RespClient *k, const RespRequest *r);
} SpanKind;

extern const SpanKind span_of_keys, span_of_all, span_of_scan;

/* Is it a SCAN whose last page has spanned the shards? That may have been on another connection. */
bool span_continues_scan(const RespRequest *r);

/* Begin KVD PART for a command of so many words. */
KV_CHECK Status span_put_head(Buf *out, Slice place, size_t words);
/* BATCH_TOO_LARGE: an answer of so many bytes exceeds command_memory or user_memory. */
KV_CHECK Status span_check_memory(size_t bytes);
/* Add to RespSpan.elements. BATCH_TOO_LARGE */
KV_CHECK Status span_keep(RespSpan *s, Slice elements);
/* Has the question done nothing, because keys or the lead have moved? */
bool span_has_moved(const RouteQuestion *q);
/* Does the shard's answer begin with this text? */
bool span_answers_with(const RouteQuestion *q, const char *text);
/* PROTOCOL: a shard's answer has not the form that its part has. */
KV_CHECK Status span_bad_answer(void);

#endif
