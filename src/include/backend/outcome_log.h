/*
 * outcome_log.h - lets the sender of a write find out what became of it, after the answer was lost.
 *
 * A client, or a node that forwards for it, cannot simply repeat such a write, because it might be done twice. So each
 * sending of requests, a *try*, has an id. The leader adds a *note* with that id and the answers to the try's log
 * records (storage/outcome_record.h), so the note survives a failover exactly if the write does. After a loss the
 * sender asks whoever leads then to *recall* the try. That node makes sure that the try can write no more, and reads
 * its notes. src/backend/route/README.md has the whole account.
 *
 * All functions are about my_client. Those that write notes do nothing for a client whose requests have no id.
 */
#ifndef BACKEND_OUTCOME_LOG_H
#define BACKEND_OUTCOME_LOG_H

#include "backend/client.h"
#include "storage/outcome_record.h"

/* A note keeps the answer of a transaction up to the first size, and earlier answers up to the second in all. */
#define OUTCOME_ANSWER_MAX ((size_t) 1 << 20)
#define OUTCOME_EARLIER_MAX ((size_t) 256 << 10)

/* A node that has just started does not know its feature level. Each leader refuses this RequestId.since. */
#define OUTCOME_LOG_SINCE_UNKNOWN 1

/* What a frame or a call says about its requests. */
typedef struct IdentifiedTry {
	RequestId id;
	bool recalls;      /* the requests do not run, because only their outcome is wanted */
	uint32_t answered; /* of a recall: the sender has the answers to so many bytes of requests */
	/* A borrowed backend may get a part of the pipeline. That part begins at this byte, ... */
	uint32_t begins;
	/* ... or all of it stands for the one request that ends at this byte. 0: it does not. */
	uint32_t one_ends;
	Slice earlier; /* entries that the next note has to carry */
} IdentifiedTry;

/* What the next record of op_write_one() or write_ahead() means for its request. */
typedef enum RecordRole {
	RECORD_IS_STEP,  /* the request has an effect, and may have more */
	RECORD_PREPARES, /* it has no effect that a client can see */
	RECORD_DECIDES   /* it is the whole effect, and Notes.answer is the answer */
} RecordRole;

/* Client.notes */
typedef struct OutcomeLog {
	IdentifiedTry of; /* its `earlier` is not used */
	Buf earlier;
	Buf op; /* the note that is being made */
	RecordRole role;
	Slice answer;
	uint32_t continues_at;  /* outcome_log_request_continues() */
	uint32_t unknown_until; /* the log has OUTCOME_ENTRY_UNKNOWN for the requests up to here, ... */
	RecordId unknown;       /* ... in this record */
	bool is_torn;           /* a part of the present answer has left Client.out */
	/* This node cannot tell an outcome. It writes and answers nothing further, and the sender has to recall the try. */
	bool gave_up;
	bool lacks_outcomes; /* of a recall: one of its answers says that the outcome is unknown */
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

/* What this node tells senders as their next RequestId.since. 0: its feature level has no notes. */
Lsn outcome_log_since(void);
/* The next requests belong to this try, which may have no id. */
KV_CHECK Status outcome_log_begin(const IdentifiedTry *t);
void outcome_log_end(void);
void outcome_log_free(Client *c);
/* These are the answers of requests that end at this byte of the input, and that have no record of their own. */
void outcome_log_keep_answers(size_t end, Slice answers);
/* The present request has further effects after its record, so the record does not tell its outcome. */
void outcome_log_request_continues(void);
/*
 * Requests up to this byte of the input are about to go where they leave no note in this log. So that is committed
 * first (rule N4). PARKED: the pooled client has parked. CLOSED: this node has given up.
 */
KV_CHECK Status outcome_log_before_forwarding(size_t end);
/* Has that happened to the present request? */
bool outcome_log_say_unknown(void);
/* The better way, for a client that may sleep: commit bytes by which a recall can find the present request's answer. */
KV_CHECK Status outcome_log_commit_in_place_of_answer(Slice bytes);

/* ---- outcome_log_recall.c */

/*
 * Gets the entries of a try in the order of the log, within a read. Transactions that had no effect are left out.
 * `outcome` is that of a write or a transaction, and status_detail() has the text of a failure.
 */
typedef Status (*OutcomeVisit)(void *arg, const OutcomeEntry *e, const WriteOutcome *outcome);
/*
 * REQUIRES outcome_log_is_recalling(), and a client that may sleep. After OK the try has done what was visited, and
 * will never do more. NOT_LEADER: ask again. OUTCOME_UNKNOWN: the log of this node cannot tell.
 */
KV_CHECK Status outcome_log_recall(OutcomeVisit visit, void *arg);
/* OUTCOME_UNKNOWN with its reason, for a request whose last entry is of this kind. */
KV_CHECK Status outcome_log_lacks_answer(OutcomeEntryKind kind);

#endif
