/*
 * resp_span.h - commands that need no atomicity span the shards: those whose row says RESP_SPANS.
 *
 * An ordinary Redis client takes all shards for one server, so MGET, DEL or KEYS has to reach each shard concerned. A
 * *part* is one shard's subrequest, and a *row* is an entry of the table of commands.
 *
 * The node sends each shard its part (resp_part.h), all at the same time, and makes one answer of theirs. That is a
 * *round*. If keys have moved meanwhile, another round asks for what is left. Blocking pops have their own steps, in
 * blocking/resp_block_span.c.
 */
#ifndef BACKEND_RESP_SPAN_H
#define BACKEND_RESP_SPAN_H

#include "resp_commands.h"

/* Returns true if this request is allowed to have keys in several shards or slots, and to be divided among them. */
bool resp_may_span(const RespClient *k, const RespRequest *r);
/*
 * Returns true if the request has to be divided among shards, and false if one shard can answer it in the usual way.
 * REQUIRES resp_may_span().
 */
bool resp_has_to_span(const RespClient *k, const RespRequest *r);
/*
 * Checks the sizes of the keys, and for a write the permissions, so that no shard refuses its subrequest while the
 * others run theirs.
 */
KV_CHECK Status resp_span_check_keys(RespClient *k, const RespRequest *r);
/* Runs the request on all shards that it concerns, and appends the merged answer. The client may park. */
KV_CHECK Status resp_span(RespClient *k, const RespRequest *r);
/* Frees RespClient.span, if there is one. */
void resp_span_end(RespClient *k);

#endif
