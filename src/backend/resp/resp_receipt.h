/*
 * resp_receipt.h - makes a write safe to repeat after a lost answer, by storing that answer under a key.
 *
 * The sender gives each attempt (*try*) a *ticket*: a random id and a serial number. If the try writes, the same log
 * record stores a *receipt* with the answer. After a lost answer, the sender asks whoever leads then for that receipt.
 * If there is none, the leader stores one that says "not done", so that a late copy of the try is refused.
 *
 * Most forwarded writes need no receipt, because the log has their request ids (backend/outcome_log.h). Receipts serve
 * the others: blocking pops that are forwarded on one client's own connection or before an upgrade of the cluster to
 * feature level 8, the batches of kvctl's import, and what a transaction sends to other shards.
 */
#ifndef BACKEND_RESP_RECEIPT_H
#define BACKEND_RESP_RECEIPT_H

#include "resp_commands.h"

/* A ticket is text of this length. */
#define RETRY_ID_SIZE 48
/* A receipt is certainly still there so long after its try was sent. */
#define RECEIPT_TRUSTED_MS 60000
/* The answer of a receipt whose try has done nothing, and never will. */
#define RECEIPT_NOT_DONE "+NOTDONE\r\n"

typedef struct RetryId {
	char text[RETRY_ID_SIZE + 1]; /* empty: there is none */
	uint32_t id;                  /* among those of this process */
} RetryId;

/* Make a ticket for one try. No other try uses its id until retry_id_end(), which does nothing without a ticket. */
KV_CHECK Status retry_id_begin(RetryId *t);
void retry_id_end(RetryId *t);
/* The ids that have ended are not used again. */
void retry_id_forget_all(void);
/* DENIED: the client may write no key, and so no receipt. */
KV_CHECK Status receipt_check_user(void);
/* For a write that also works without a receipt. NO_SPACE: a confined user needs the rest of its budget for others. */
KV_CHECK Status receipt_check_spare(Txn *t);

/* These REQUIRE a transaction, and a ticket of RETRY_ID_SIZE bytes. */
/* Has this ticket, or a later one with its id, left a receipt? */
KV_CHECK Status receipt_exists(Txn *t, Slice retry_id, bool *exists);
/* The answer of the step with this ticket, which is empty if it was too large. NOT_FOUND. DENIED: another user's. */
KV_CHECK Status receipt_get(Txn *t, Slice retry_id, Slice *answer);
/* Store the answer of a try that has written. If the try is too late, the transaction fails. */
KV_CHECK Status receipt_store(Txn *t, Slice retry_id, Slice answer);
KV_CHECK Status receipt_store_step(Txn *t, Slice retry_id, Slice answer);
/* Has the transaction with this ticket written here? If not, it never will. */
KV_CHECK Status receipt_settle(Txn *t, Slice retry_id, bool *done);
/* Append the stored answer, or RECEIPT_NOT_DONE. keys: those of the try. BAD_REQUEST: the answer is not known here. */
KV_CHECK Status receipt_recall(RespClient *k, Slice retry_id, RespKeys keys);

#endif
