/*
 * outcome.c - classifies each status code by whether the write that got it may have happened.
 *
 * After an error, a client has to know that, or a retry could apply the write twice. *Rejected* means that it was
 * evaluated against the stored data and rejected, as by a failed condition. *Refused* means that this attempt was not
 * run, which says nothing about an earlier attempt. Any other error leaves it in doubt (common/outcome.h).
 *
 * The switch has no default, so that the compiler reports a new code that is not classified.
 */
#include "common/outcome.h"

Outcome
outcome_of(int code)
{
	switch ((Status) code) {
	case ST_OK:
		return OUTCOME_DONE;
	case ST_NOT_FOUND:
	case ST_CONDITION_FAILED:
	case ST_NOT_INTEGER:
	case ST_OUT_OF_RANGE:
	case ST_WRONG_SHARD:
	case ST_CROSS_SHARD:
	case ST_LEASE_GONE:
	case ST_WRONG_TYPE:
		return OUTCOME_REJECTED;
	case ST_BAD_REQUEST:
	case ST_UNKNOWN_COMMAND:
	case ST_BAD_VERSION:
	case ST_KEY_TOO_LARGE:
	case ST_VALUE_TOO_LARGE:
	case ST_BATCH_TOO_LARGE:
	case ST_SNAPSHOT_GONE:
	case ST_BAD_SETTING:
	case ST_NOT_LEADER:
	case ST_TIMEOUT:
	case ST_TOO_MANY_CONNECTIONS:
	case ST_SHUTTING_DOWN:
	case ST_STARTING:
	case ST_NO_SPACE:
	case ST_OUT_OF_MEMORY:
	case ST_SESSION_EXPIRED:
	case ST_LOGIN_NEEDED:
	case ST_LOGIN_FAILED:
	case ST_DENIED:
	case ST_TLS_NEEDED:
	case ST_BUSY:
	case ST_CANNOT_CONNECT:
	case ST_CLOSED:
	case ST_USAGE:
	case ST_PARKED:
	case ST_NEEDS_BACKEND:
	case ST_RUN_AGAIN:
	case ST_DECLINED:
		return OUTCOME_REFUSED;
	case ST_OUTCOME_UNKNOWN:
	case ST_IO_ERROR:
	case ST_CORRUPT:
	case ST_INTERNAL:
	case ST_FOREIGN:
	case ST_PROTOCOL:
		break;
	}
	return OUTCOME_IN_DOUBT;
}

Status
outcome_with_doubt(int code)
{
	Outcome o = outcome_of(code);

	return o == OUTCOME_DONE || o == OUTCOME_REJECTED ? (Status) code : ST_OUTCOME_UNKNOWN;
}
