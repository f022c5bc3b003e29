/*
 * outcome.h - what an answer says about a write: was it done?
 *
 * A write whose answer was lost may still have happened. If its retry is then refused, reporting that refusal would
 * wrongly tell the client that nothing was written. So code that forwards or retries writes classifies the answers
 * here, as does the table "What became of a write" in doc/dev/protocol.md.
 *
 * Each attempt to send the same write is a *copy*. In a *session*, a client numbers its writes, so the server
 * recognises copies and applies only one.
 */
#ifndef COMMON_OUTCOME_H
#define COMMON_OUTCOME_H

#include "common/status.h"

typedef enum Outcome {
	OUTCOME_DONE,    /* done, once */
	OUTCOME_JUDGED,  /* not done, as the log decided: in a session each copy gets the same answer */
	OUTCOME_REFUSED, /* this copy was not done, and will not be. That says nothing of another copy */
	OUTCOME_IN_DOUBT /* done or not, or still to come */
} Outcome;

/* Of the answer to a write, or what a call of libkv ends with. A number that is not known: IN_DOUBT. */
Outcome outcome_of(int code);

/*
 * The code for a write whose last copy was answered with `code`, while another copy may have been done. What the log
 * has decided is true of all copies; anything else is not, and becomes OUTCOME_UNKNOWN.
 */
Status outcome_with_doubt(int code);

#endif
