/*
 * not_applied.c - kv_not_applied(): has a call that failed certainly written nothing?
 *
 * For a single write, the code tells that (common/outcome.h). But a script keeps its writes if a later command in it
 * fails, and so does a deletion in steps. Such a call ends with the code of that last failure, on which programs rely.
 * So each thread remembers for each code whether the last call that ended with it may have written, much as it
 * remembers the text of its last error.
 *
 * Runs in the client's threads.
 */
#include "common/outcome.h"
#include "libkv_internal.h"

#define CODES 128

static _Thread_local bool follows_writes[CODES];

void
not_applied_record(int code, bool may_have_written)
{
	if (code > 0 && code < CODES)
		follows_writes[code] = may_have_written;
}

int
kv_not_applied(int code)
{
	Outcome o = outcome_of(code);

	return (o == OUTCOME_REJECTED || o == OUTCOME_REFUSED) && code < CODES && !follows_writes[code];
}
