/*
 * txn_large.h - the state of a transaction that is too large for one log record, such as a script on a million keys.
 *
 * It is logged as a *chain*: adjacent records that take effect together (storage/chain.h). Transactions are optimistic,
 * and this one runs for seconds, so on busy keys each attempt would meet a conflict until its time is over.
 * txn_growth.c therefore notices early that it grows, takes a range lock that makes other writers of its keys wait, and
 * gives it more time while it makes progress. txn_chain.c checks it for conflicts, and writes it.
 */
#ifndef BACKEND_TXN_LARGE_H
#define BACKEND_TXN_LARGE_H

#include "backend/txn.h"
#include "common/hash_set.h"
#include "txn_ranges.h"

/* The state that all attempts of one large transaction share. */
typedef struct LargeRuns {
	RangeRuns *ranges;
	uint64_t began_ns;
	int timeout_ms;
	/* One of the request's attempts has grown large, was expected to (txn_expect_growth()), or has become a chain. */
	bool has_grown;
	/*
	 * A few ranges that cover what the attempts have read, apart from single system keys. They are brought up to date
	 * when the range lock is taken or changed.
	 */
	RangeCheck read;
	/* The range lock was last taken for `read`, and not for `contended`. */
	bool covers_reads;
	/* Keys that an attempt had read, and that other clients have then written. */
	RangeCheck contended;
	/* The body of an attempt has returned, so it is no endless loop. */
	bool body_has_ended;
	/* How many attempts have let other writers pass, and had to start again before their end. */
	int restarts;
	/* The time from began_ns to the end of the last attempt that has let other writers pass. */
	uint64_t lost_ns;
	Buf scratch;
	/*
	 * Attempts run as of a log time `lead_ms` in the future, so that expiring keys do not defeat them (rule V8).
	 * `at_ms` is that time for the last attempt, or 0 if it ran as of the present.
	 */
	uint64_t at_ms, lead_ms;
} LargeRuns;

/* The counts from the last call of txn_audit_progress(), with which the next call compares. */
typedef struct TxnAudit {
	/* `used` counts all keys and parts of the transaction, and `real` those that count as progress. */
	size_t used, real;
	bool has_fallen, has_risen_again;
} TxnAudit;

/* What one attempt of a transaction tracks in case it grows too large for one log record. */
typedef struct TxnLarge {
	/* The state that the request's attempts share, or NULL if the transaction may not become a chain of records. */
	LargeRuns *runs;
	bool is_chain;
	/* True if this attempt has used enough keys to count as large. */
	bool has_grown;
	/*
	 * The attempt has to be repeated, because it could not get its range lock, has already met a conflict, or relies on
	 * something that a chain cannot check: unapplied writes, unread increments, or an expiry ahead of log time.
	 */
	bool starts_again;
	/* The attempt has invented keys or stood aside, and so has gone on without a range lock on all that it has read. */
	bool lets_writers_pass;
	/* The body gets nowhere and may never end, so it continues without any range lock. */
	bool stands_aside;
	/* Among the first keys_counted keys in Txn.keys, `stored` is the number that the attempt has read and found. */
	size_t keys_counted, stored;
	/* How many parts of collections the attempt has written. */
	size_t parts;
	/* The total bytes of the values whose deadlines the attempt has changed. */
	size_t touched;
	/* How many keys the attempt had when it last looked for conflicts. */
	size_t keys_checked;
	/* How many keys at the start of Txn.keys are already covered by LargeRuns.read. */
	size_t keys_covered;
	/* How many keys and parts the attempt had at progress_ns. */
	size_t progress;
	uint64_t progress_ns;
	TxnAudit audit;
	/* The hashes of keys that the attempt wanted to delete, and that were absent. These keys are not in Txn.keys. */
	HashSet absent;
	/* Deletions that found no key. While they are few, `absent` is not worth a second lookup. */
	size_t misses;
	/*
	 * The log below this position is known to have no conflict. If it is 0, the check begins at the transaction's view.
	 */
	Lsn checked;
} TxnLarge;

/* ---- txn_growth.c */

/*
 * Takes a range lock on what the transaction has read, and waits for the writes that are already in the log. A loop
 * that invents keys may get only LargeRuns.contended. Returns OK even if the lock was not free in time. REQUIRES that
 * no read is open.
 */
KV_CHECK Status growth_hold_writers(Txn *t);
/* Adds a key to LargeRuns.contended. */
KV_CHECK Status growth_record_conflict(Txn *t, Slice key);
/* Releases the range lock for the rest of this attempt's body, unless an earlier attempt's body has ended. */
void growth_stand_aside(Txn *t);
/* Restarts the transaction's timeout, because it has made progress. Progress after TXN_PROGRESS_MS no longer counts. */
void growth_extend_deadline(const LargeRuns *runs, uint64_t now_ns);
/* Extends the transaction's range lock, if it has one. Call it regularly during long work. */
void growth_renew_lock(const LargeRuns *runs);
/*
 * Returns NOT_LEADER if this is the first try of a forwarded write, so that its sender repeats it with more time. A
 * first try has an early cutoff (ipc/cutoff.h), at which all its work would be lost.
 */
KV_CHECK Status growth_ask_for_time(Txn *t);
/* Frees the state of a large transaction at the end of its request, and stops keeping the log for it. */
void growth_end(LargeRuns *runs);

/* ---- txn_chain.c */

/*
 * Is the transaction too large for one record, or does it need a chain's checks? Call it after the body, with the
 * result of record_number_ops() as `ops`. Parts of collections are not considered.
 */
bool txn_needs_chain(const Txn *t, uint32_t ops);
/*
 * Searches the applied log for writes of what the transaction has read. Returns CONDITION_FAILED if there is one, or if
 * the log no longer shows that.
 */
KV_CHECK Status txn_check_log(Txn *t);
/*
 * Writes the transaction as a chain of records, and waits for it. Returns CONDITION_FAILED if the body has to run
 * again. REQUIRES that txn_stage() has written the staged parts.
 */
KV_CHECK Status txn_write_chain(Txn *t, uint64_t *version);

#endif
