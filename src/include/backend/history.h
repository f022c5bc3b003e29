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
 * Returns the revision of the last write that the open read shows. Only the newest revision is known, so the read may
 * move to a later snapshot. Its entries then become invalid, as after op_renew_read(). REQUIRES a read of the present.
 */
uint64_t op_read_revision(Client *c);

#define HISTORY_PAGE_EVENTS 1000

typedef struct HistoryPage {
	/* The caller sets the fields from `key` to `arg`. */
	/* The key as the client gave it. */
	Slice key;
	/* The key's keyspace, or 0 for KEYSPACE_USER. */
	uint8_t space;
	/* Only versions below this are listed, or all if it is 0. */
	uint64_t below;
	/* The most events, up to HISTORY_PAGE_EVENTS. The page has one more if a put comes with the event that ended it. */
	uint32_t limit;
	/* True if the events include their values, as in KeyPast. */
	bool values;
	/* True if a collection has its head as its value, instead of an empty one. */
	bool heads;
	/* The buffer for the events. The page ends when OUT_FLUSH_BYTES have been added to it. */
	Buf *out;
	Status (*put)(Buf *out, const KeyEvent *event, void *arg);
	void *arg;
	/* op_history() sets the remaining fields. */
	uint32_t events;
	uint64_t floor;
	/* The value of `below` for the next page, or 0 after the last page. */
	uint64_t next;
} HistoryPage;

/*
 * Appends a page of the key's events, newest first. It leaves a read open, so call op_read_again() afterwards. Fails as
 * op_begin_read() and op_get() do, and with BUSY if history has not begun.
 */
KV_CHECK Status op_history(Client *c, const ReadOptions *o, HistoryPage *page);
/*
 * Discards the history below a revision on all nodes of this shard, or all history with 0. *floor is set to this node's
 * floor afterwards. Returns BAD_REQUEST if the revision is in the future, and SNAPSHOT_GONE if an earlier call went as
 * far. Otherwise it fails as op_write_system() does.
 */
KV_CHECK Status op_compact(uint64_t revision, int timeout_ms, uint64_t *floor);
/* Writes the outcome of a COMPACT to the audit log. op_compact() calls this itself. */
void op_audit_compact(Status outcome);

/*
 * History begins one record after the feature level has risen, and history_require() cannot wait for that in a pool
 * backend. So a request that needs history calls this before it has any effect. A pooled client parks, for at most a
 * second in all. OK does not mean that history has begun: history_require() decides that.
 */
KV_CHECK Status op_await_history(Client *c);
/*
 * Calls op_await_history() before any request at a leader, because many writes need history. A follower does not,
 * because it has no history for a long time while it copies tables. Returns true if the client has parked.
 */
bool op_park_for_history(Client *c);

#endif
