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

/* May this request have keys in several shards or slots? */
bool resp_may_span(const RespClient *k, const RespRequest *r);
/* REQUIRES resp_may_span(). False: one shard can answer it in the usual way. */
bool resp_has_to_span(const RespClient *k, const RespRequest *r);
/* The client's mistake or missing permission that would make one of the shards refuse its part. */
KV_CHECK Status resp_span_check_keys(RespClient *k, const RespRequest *r);
/* Run it, and append its answer. It may park. */
KV_CHECK Status resp_span(RespClient *k, const RespRequest *r);
/* The client leaves. */
void resp_span_end(RespClient *k);

#endif
