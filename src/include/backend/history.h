/*
 * history.h - the past of one key, and COMPACT, apart from any protocol. Reads of the past are ReadOptions.at (ops.h).
 *
 * kvd keeps overwritten and deleted values for a while, so that clients can see what happened to a key. This *history*
 * reaches back to a version called the *floor*, and COMPACT raises the floor. A key may have very many changes
 * (*events*), so they come in pages, which HTTP and the binary protocol each encode through a callback.
 *
 * Versions here are those that clients see.
 */
#ifndef BACKEND_HISTORY_H
#define BACKEND_HISTORY_H

#include "backend/ops.h"
#include "storage/history.h"

/*
 * REQUIRES a read of now. The revision of the last write that it shows. Only the newest revision is known, so the read
 * may move on to a later snapshot; then entries are gone, as after op_renew_read().
 */
uint64_t op_read_revision(Client *c);

#define HISTORY_PAGE_EVENTS 1000

typedef struct HistoryPage {
	/* What is asked. */
	Slice key;      /* the client's */
	uint8_t space;  /* its keyspace; 0: KEYSPACE_USER */
	uint64_t below; /* only older versions; 0: all */
	uint32_t limit; /* at most HISTORY_PAGE_EVENTS; one more if a put comes with the event that ended it */
	bool values;    /* as in KeyPast */
	bool heads;     /* a typed entry has its head as its value; else that is empty */
	Buf *out;       /* the page ends when OUT_FLUSH_BYTES have been added to it */
	Status (*put)(Buf *out, const KeyEvent *event, void *arg);
	void *arg;
	/* What comes of it. */
	uint32_t events;
	uint64_t floor;
	uint64_t next; /* `below` of the next page; 0: there is none */
} HistoryPage;

/*
 * Append a page of the key's events, newest first. It leaves a read open, which needs op_read_again(). Fails as
 * op_begin_read() and op_get() do; BUSY: history has not begun.
 */
KV_CHECK Status op_history(Client *c, const ReadOptions *o, HistoryPage *page);
/*
 * End the history below a revision, on all nodes of this shard; 0: all of it. *floor: this node's floor afterwards.
 * BAD_REQUEST: the revision is in the future. SNAPSHOT_GONE: an earlier call went as far. Else as op_write_system().
 */
KV_CHECK Status op_compact(uint64_t revision, int timeout_ms, uint64_t *floor);
/* The audit log gets this outcome of a COMPACT. op_compact() does that itself. */
void op_audit_compact(Status outcome);

/*
 * History begins one sync after the feature level has risen. Until then a leader parks each pooled client before its
 * requests, which would sleep in history_require(). True: the client is parked.
 */
bool op_park_for_history(Client *c);

#endif
