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
	/* True while the subrequests of a round are under way. */
	bool asks;
	/* True if the rounds so far have given the whole answer. */
	bool is_complete;
	/* True if the last round has made progress, so that the next one need not wait for a move to end. */
	bool has_advanced;
	RouteTries tries;
	/* The number of subrequests that shards have carried out, in all rounds. */
	int parts_done;

	/* The next fields collect the answer. `type` is the first byte of the shards' answers, and so their RESP type. */
	uint8_t type;
	int64_t count;
	Buf elements;

	/* For a command that names its keys: a SpanKey for each (resp_span_keys.c). */
	ARRAY_OF(struct SpanKey) keys;
	/* For a command about all keys: the range of sort keys that it concerns. */
	PartBounds bounds;
	/* The checksum of the ranges that no shard has covered yet, which is 0 when all are covered (resp_span_all.c). */
	uint64_t coverage;
	/* For SCAN: the cursor, and in `sort_key` the sort key, at which the scan continues (resp_span_scan.c). */
	uint64_t cursor;
	Buf sort_key;
} RespSpan;

typedef struct SpanKind {
	/* Prepares the command before the first round. A failure refuses the request. */
	Status (*begin)(RespClient *k, const RespRequest *r);
	/* Creates the subrequests of one round, with route_question(). */
	Status (*ask)(RespClient *k, const RespRequest *r);
	/* Merges the answer of a shard that has carried out its subrequest. */
	Status (*take)(RespClient *k, const RespRequest *r, uint16_t shard, Slice answer);
	Status (*answer)(RespClient *k, const RespRequest *r);
} SpanKind;

extern const SpanKind span_of_keys, span_of_all, span_of_scan;

/* Returns true for a SCAN whose cursor comes from a page that spanned the shards, perhaps on another connection. */
bool span_continues_scan(const RespRequest *r);

/*
 * Appends the beginning of KVD PART for a command of `words` words. `sort_key` is the sort key at which a SCAN
 * continues.
 */
KV_CHECK Status span_put_head(Buf *out, Slice sort_key, size_t words);
/* Returns BATCH_TOO_LARGE if an answer of this size exceeds command_memory or user_memory. */
KV_CHECK Status span_check_memory(size_t bytes);
/* Appends to RespSpan.elements. Returns BATCH_TOO_LARGE if the merged answer becomes too large. */
KV_CHECK Status span_keep(RespSpan *s, Slice elements);
/* Returns true if the subrequest has done nothing, because its keys or the leadership have moved. */
bool span_has_moved(const RouteQuestion *q);
/* Does the shard's answer begin with this text? */
bool span_answers_with(const RouteQuestion *q, const char *text);
/* Returns PROTOCOL, with the detail that a shard has answered its subrequest in an unknown form. */
KV_CHECK Status span_bad_answer(void);

#endif
