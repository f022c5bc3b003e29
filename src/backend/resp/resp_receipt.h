/*
 * resp_receipt.h - makes a write safe to repeat after a lost answer, by storing that answer under a key.
 *
 * The sender gives each attempt (*try*) a retry id: a random part and a serial number. If the try writes, the same log
 * record stores a *receipt* with the answer. After a lost answer, the sender asks whoever leads then for that receipt.
 * If there is none, the leader stores one that says "not done", so that a late copy of the try is refused.
 *
 * Most forwarded writes need no receipt, because the log has their request ids (backend/outcome_log.h). Receipts serve
 * the others: blocking pops that are forwarded on one client's own connection,
 * the batches of kvctl's import, and what a transaction sends to other shards.
 */
#ifndef BACKEND_RESP_RECEIPT_H
#define BACKEND_RESP_RECEIPT_H

#include "resp_commands.h"

/* The length of a retry id, which is text. */
#define RETRY_ID_SIZE 48
/* A receipt is certainly still stored for this many ms after its request was sent. */
#define RECEIPT_TRUSTED_MS 60000
/* The answer in a receipt whose request has done nothing, and never will. */
#define RECEIPT_NOT_DONE "+NOTDONE\r\n"

typedef struct RetryId {
	/* The retry id, or an empty string if there is none. */
	char text[RETRY_ID_SIZE + 1];
	/* The index of the retry id's random part among those of this process. */
	uint32_t id;
} RetryId;

/*
 * retry_id_begin() makes a retry id for one try of a request. No other try uses its random part until retry_id_end(),
 * which does nothing if t is empty.
 */
KV_CHECK Status retry_id_begin(RetryId *t);
void retry_id_end(RetryId *t);
/* Prevents the reuse of the random parts that retry_id_end() has released so far. */
void retry_id_forget_all(void);
/* Returns DENIED if the client may write no key at all, because it then may not write a receipt either. */
KV_CHECK Status receipt_check_user(void);
/*
 * Call this for a write that also works without a receipt. Returns NO_SPACE if the user is confined to size limits and
 * has spent half of its budget for receipts, because the rest is kept for writes that need one.
 */
KV_CHECK Status receipt_check_spare(Txn *t);

/* The following functions REQUIRE a transaction, and a retry id of RETRY_ID_SIZE bytes. */
/* Sets *exists if a receipt is stored for this retry id, or for a later one with the same random part. */
KV_CHECK Status receipt_exists(Txn *t, Slice retry_id, bool *exists);
/*
 * Gets the answer that receipt_store() has stored for this retry id. It is empty if it was too large. Returns
 * NOT_FOUND if there is no such receipt, and DENIED if it belongs to another user.
 */
KV_CHECK Status receipt_get(Txn *t, Slice retry_id, Slice *answer);
/*
 * Stores the answer of a request that has written. If a receipt for this retry id or a later one exists, the
 * request is too late, and the transaction fails.
 */
KV_CHECK Status receipt_store(Txn *t, Slice retry_id, Slice answer);
/*
 * Sets *done if the transaction with this retry id has written on this shard. If it has not, a receipt is stored that
 * keeps it from ever doing so.
 */
KV_CHECK Status receipt_settle(Txn *t, Slice retry_id, bool *done);
/*
 * Appends the answer that is stored for this retry id, or else stores and appends RECEIPT_NOT_DONE. `keys` are the keys
 * of the original request. Returns BAD_REQUEST if this shard cannot know the answer.
 */
KV_CHECK Status receipt_recall(RespClient *k, Slice retry_id, RespKeys keys);

#endif
