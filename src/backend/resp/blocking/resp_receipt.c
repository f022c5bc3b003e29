/*
 * resp_receipt.c - tickets, and their receipts as keys of the system (doc/formats-ops.md). A backend.
 *
 * A process has one try under way at a time, so it needs one key. Serials have a fixed width, and compare as text.
 */
#include "resp_receipt.h"

#include <stdio.h>

#include "backend/shards.h"
#include "common/process_local.h"
#include "port/proc.h"

enum { TAG_RECEIPT = 'r', ID_SIZE = 32, SERIAL_SIZE = TICKET_SIZE - ID_SIZE };

#define KEEP_MS (UINT64_C(2) * RECEIPT_TRUSTED_MS)
/* A longer answer is not stored. */
#define ANSWER_MAX ((size_t) 1 << 20)

typedef struct ReceiptKey {
	uint8_t bytes[2 + ID_SIZE];
} ReceiptKey;

Status
ticket_next(char out[TICKET_SIZE + 1])
{
	static CLIENT_STATE unsigned long long id[2], serial;

	if (serial == 0)
		KV_TRY(proc_random(id, sizeof id));
	(void) snprintf(out, TICKET_SIZE + 1, "%016llx%016llx%016llx", id[0], id[1], ++serial);
	return ST_OK;
}

static Slice
key_of(ReceiptKey *key, Slice ticket)
{
	key->bytes[0] = KEYSPACE_SYSTEM;
	key->bytes[1] = TAG_RECEIPT;
	memcpy(key->bytes + 2, ticket.data, ID_SIZE);
	return slice_of(key->bytes, sizeof key->bytes);
}

/* *order compares the serial of the stored receipt with the ticket's. It is negative if there is no receipt. */
static Status
get_receipt(Txn *t, Slice ticket, int *order, Slice *answer)
{
	ReceiptKey key;
	Entry e;
	Status st = txn_get(t, key_of(&key, ticket), &e);

	*order = -1;
	*answer = slice_of(NULL, 0);
	if (st != ST_OK || e.value.len < SERIAL_SIZE)
		return st == ST_NOT_FOUND ? ST_OK : st;
	*order = memcmp(e.value.data, ticket.data + ID_SIZE, SERIAL_SIZE);
	*answer = slice_of(e.value.data + SERIAL_SIZE, e.value.len - SERIAL_SIZE);
	return ST_OK;
}

static Status
put_receipt(Txn *t, Slice ticket, Slice answer)
{
	ReceiptKey key;
	Buf value = { 0 };
	Status st = buf_append(&value, ticket.data + ID_SIZE, SERIAL_SIZE);

	if (st == ST_OK && answer.len <= ANSWER_MAX)
		st = buf_append_slice(&value, answer);
	if (st == ST_OK)
		st = txn_put(txn_with_cause(t, CAUSE_SILENT), key_of(&key, ticket), slice_buf(&value),
					 txn_now(t) + KEEP_MS);
	buf_free(&value);
	return st;
}

Status
receipt_store(RespClient *k, Slice ticket, Slice answer)
{
	Slice stored;
	int order;
	Status st = get_receipt(k->txn, ticket, &order, &stored);

	if (st == ST_OK && order >= 0)
		st = status_fail(ST_BAD_REQUEST, "the node that sent this try no longer waits for it");
	if (st == ST_OK)
		st = put_receipt(k->txn, ticket, answer);
	return st == ST_OK ? ST_OK : txn_break(k->txn, st);
}

Status
receipt_recall(RespClient *k, Slice ticket, RespKeys keys)
{
	Slice answer;
	int order;

	KV_TRY(get_receipt(k->txn, ticket, &order, &answer));
	if (order == 0 && answer.len > 0)
		return buf_append_slice(&k->client.out, answer);
	/* A try whose keys have moved may have followed them to another shard. */
	if (order >= 0 || op_judge_keys(keys.first, keys.span, keys.step) != ST_OK)
		return status_fail(ST_BAD_REQUEST, "the answer of this try is not stored here");
	KV_TRY(put_receipt(k->txn, ticket, slice_str(RECEIPT_NOT_DONE)));
	return buf_append_slice(&k->client.out, slice_str(RECEIPT_NOT_DONE));
}
