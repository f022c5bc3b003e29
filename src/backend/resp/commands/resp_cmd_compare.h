/*
 * resp_cmd_compare.h - conditions on the value of a string, which SET shares with DELEX.
 *
 * With IFEQ, IFNE, IFDEQ or IFDNE, a write depends on the present value, or on its hash (*digest*). The command reads
 * and compares in the transaction of its write, so that no other write comes between.
 */
#ifndef BACKEND_RESP_CMD_COMPARE_H
#define BACKEND_RESP_CMD_COMPARE_H

#include "resp_client.h"
#include "syntax/resp_options.h"

/* resp_get() in a transaction. It is DENIED without the permission to write, also if the condition would not hold. */
KV_CHECK Status resp_get_to_compare(RespClient *k, Slice key, Entry *e);
/* BAD_REQUEST: the digest has the wrong length. */
KV_CHECK Status resp_comparison_holds(const RespComparison *c, Slice value, bool *holds);

#endif
