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
	/* The write was applied, exactly once. */
	OUTCOME_DONE,
	/* The write was evaluated against the data and rejected. In a session, each retry gets the same answer. */
	OUTCOME_REJECTED,
	/* This attempt was not applied, and never will be. That says nothing about another attempt of the same write. */
	OUTCOME_REFUSED,
	/* The write may have been applied, or may still be. */
	OUTCOME_IN_DOUBT
} Outcome;

/*
 * Classifies the status of a write's answer, or the result of a call of libkv. An unknown code gives OUTCOME_IN_DOUBT.
 */
Outcome outcome_of(int code);

/*
 * Returns the status to report for a write whose last attempt was answered with `code`, while an earlier attempt may
 * have been applied. A success or a rejection by the data holds for all attempts, and is returned. Any other code
 * becomes OUTCOME_UNKNOWN.
 */
Status outcome_with_doubt(int code);

#endif
