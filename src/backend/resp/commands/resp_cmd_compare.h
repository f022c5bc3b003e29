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

/*
 * Calls resp_get() in a transaction. Returns DENIED without the permission to write, even if the condition would not
 * hold.
 */
KV_CHECK Status resp_get_to_compare(RespClient *k, Slice key, Entry *e);
/* Sets *holds if the value meets the condition. Returns BAD_REQUEST if the condition's digest has the wrong length. */
KV_CHECK Status resp_comparison_holds(const RespComparison *c, Slice value, bool *holds);

#endif
