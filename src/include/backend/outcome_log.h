/*
 * outcome_log.h - lets the sender of a write find out what became of it, after the answer was lost.
 *
 * A client, or a node that forwards for it, cannot simply repeat such a write, because it might be done twice. So each
 * sending of requests, a *try*, has an id. The leader adds an outcome record with that id and the answers to the try's
 * log records (storage/outcome_record.h), so the outcome record survives a failover exactly if the write does. After a
 * loss the sender asks the current leader to *recall* the try. That node makes sure that the try can write no more, and
 * reads its outcome records. src/backend/route/README.md has the whole account.
 *
 * All functions are about my_client. Those that write outcome records do nothing for a client whose requests have no
 * id.
 */
#ifndef BACKEND_OUTCOME_LOG_H
#define BACKEND_OUTCOME_LOG_H

#include "backend/client.h"
#include "storage/outcome_record.h"

/* A longer answer does not go into its write's record, but into records before it, in pieces of this size. */
#define OUTCOME_PIECE_BYTES ((size_t) 1 << 20)
/* An outcome record keeps this many bytes of the answers of earlier requests. */
#define OUTCOME_EARLIER_MAX ((size_t) 256 << 10)

/* The RequestId.since of a node that has just started, and does not know its feature level. Each leader refuses it. */
#define OUTCOME_LOG_SINCE_UNKNOWN 1

/* The request id of forwarded requests or of a CALL, and how these requests relate to their pipeline. */
typedef struct IdentifiedTry {
	RequestId id;
	/* True if the requests do not run, because only their outcome is wanted. */
	bool recalls;
	/* In a recall, the number of request bytes whose answers the sender has. */
	uint32_t answered;
	/*
	 * A borrowed backend may get only a part of the pipeline. This is the offset in the pipeline where that part
	 * begins.
	 */
	uint32_t begins;
	/*
	 * If this is not 0, all that the borrowed backend gets stands for the one request that ends at this pipeline
	 * offset.
	 */
	uint32_t one_ends;
	/* The entries for earlier answers, which the next outcome record has to carry. */
	Slice earlier;
} IdentifiedTry;

/* What the next record of op_write_one() or write_ahead() means for its request. */
typedef enum RecordRole {
	/* The request has an effect, and may have more. */
	RECORD_IS_STEP,
	/* The record has no effect that a client can see. */
	RECORD_PREPARES,
	/* The record is the whole effect, and OutcomeLog.answer is the answer. */
	RECORD_DECIDES,
	/* The record is the whole effect, and the answer has been logged in pieces. */
	RECORD_FOLLOWS_ANSWER
} RecordRole;

/* A client's state for logging the outcomes of its requests (Client.outcome_log). */
typedef struct OutcomeLog {
	/* The current try. Its field `earlier` is not used: the buffer `earlier` below has those entries. */
	IdentifiedTry of;
	Buf earlier;
	/* The outcome record that is being built. */
	Buf op;
	RecordRole role;
	Slice answer;
	/* The pipeline offset at which the request ends for which outcome_log_request_continues() was called. */
	uint32_t continues_at;
	/* The log has an OUTCOME_ENTRY_UNKNOWN for the requests up to this pipeline offset. */
	uint32_t unknown_until;
	/* The log record that contains the OUTCOME_ENTRY_UNKNOWN for the requests up to `unknown_until`. */
	RecordId unknown;
	/* True if a part of the present answer has left Client.out. */
	bool is_torn;
	/* This node cannot tell an outcome. It writes and answers nothing further, and the sender has to recall the try. */
	bool gave_up;
	/* In a recall, true if one of the answers says that its outcome is unknown. */
	bool lacks_outcomes;
} OutcomeLog;

static inline bool
outcome_log_is_on(void)
{
	return my_client->outcome_log != NULL && my_client->outcome_log->of.id.since != 0;
}

static inline bool
outcome_log_is_recalling(void)
{
	return outcome_log_is_on() && my_client->outcome_log->of.recalls;
}

static inline bool
outcome_log_gave_up(void)
{
	return my_client->outcome_log != NULL && my_client->outcome_log->gave_up;
}

static inline void
outcome_log_give_up(void)
{
	if (outcome_log_is_on())
		my_client->outcome_log->gave_up = true;
}

/* ---- outcome_log_write.c */

/*
 * Returns the position that this node tells senders as their next RequestId.since. Returns
 * OUTCOME_LOG_SINCE_UNKNOWN while it does not know the committed configuration.
 */
Lsn outcome_log_since(void);
/*
 * Sets the bytes of a request id from those that a client has chosen. They depend on my_client's user, so no user can
 * recall another user's answers, or raise that user's fences at will.
 */
void outcome_log_id_of_user(Slice chosen, RequestId *id);
/* Makes my_client's next requests belong to this try. If the try has no id, no outcomes are logged. */
KV_CHECK Status outcome_log_begin(const IdentifiedTry *t);
void outcome_log_end(void);
void outcome_log_free(Client *c);
/*
 * Keeps the answers of requests that have no log record of their own, so that the next outcome record carries them. The
 * requests end at the offset `end` of the input. Nothing is kept if no request follows, if a part of the answers has
 * left already, or if they exceed OUTCOME_EARLIER_MAX. Older answers are dropped to stay within that size.
 */
void outcome_log_keep_answers(size_t end, Slice answers);
/* The present request has further effects after its record, so the record does not tell its outcome. */
void outcome_log_request_continues(void);
/*
 * Call this before the requests up to the offset `end` of the input go to a destination that leaves no outcome record
 * in this log. It commits a record that says so (rule N4). Returns PARKED while a pooled client waits, and CLOSED if
 * this node has given up the try.
 */
KV_CHECK Status outcome_log_before_forwarding(size_t end);
/* Returns true if outcome_log_before_forwarding() has logged the current request's outcome as unknown. */
bool outcome_log_say_unknown(void);
/*
 * Commits bytes by which a recall can find the current request's answer. For a client that may sleep, this is better
 * than outcome_log_before_forwarding().
 */
KV_CHECK Status outcome_log_commit_in_place_of_answer(Slice bytes);

/* ---- outcome_log_recall.c */

/*
 * Called for each entry of a try, in the order of the log, within a read. Transactions that had no effect are left out.
 * `outcome` is that of a write or a transaction, and status_detail() has the text of a failure.
 */
typedef Status (*OutcomeVisit)(void *arg, const OutcomeEntry *e, const WriteOutcome *outcome);
/*
 * Looks up the outcomes of my_client's try. After OK, the try has done what was visited, and will never do more.
 * Returns NOT_LEADER if the sender has to ask again, and OUTCOME_UNKNOWN if this node's log cannot tell. REQUIRES
 * outcome_log_is_recalling(), and a client that may sleep.
 */
KV_CHECK Status outcome_log_recall(OutcomeVisit visit, void *arg);
/* Returns OUTCOME_UNKNOWN with its reason, for a request whose last entry is of this kind. */
KV_CHECK Status outcome_log_lacks_answer(OutcomeEntryKind kind);

#endif
