/*
 * txn_large.h - the state of a transaction that is too large for one log record, such as a script on a million keys.
 *
 * It is logged as a *chain*: adjacent records that take effect together (storage/chain.h). Transactions are optimistic,
 * and this one runs for seconds, so on busy keys each attempt would meet a conflict until its time is over.
 * txn_growth.c therefore notices early that it grows, takes a lock (*turn*) that makes other writers of its keys wait,
 * and gives it more time while it makes progress. txn_chain.c checks it for conflicts, and writes it.
 */
#ifndef BACKEND_TXN_LARGE_H
#define BACKEND_TXN_LARGE_H

#include "backend/txn.h"
#include "common/hash_set.h"
#include "txn_ranges.h"

/* What the attempts of one request have in common. */
typedef struct LargeRuns {
	RangeRuns *ranges;
	uint64_t began_ns;
	int timeout_ms;
	bool has_grown;  /* an attempt was large */
	RangeCheck read; /* a few ranges that contain all keys which they have read */
	Buf scratch;
	/* Attempts run `lead_ms` in the future (rule V8). The last one ran as of the log time `at_ms`; 0: as of now. */
	uint64_t at_ms, lead_ms;
} LargeRuns;

/* What txn_audit_progress() has found last. */
typedef struct TxnAudit {
	size_t used, real; /* all keys and parts, and those that count as progress */
	bool has_fallen, has_risen_again;
} TxnAudit;

/* One attempt. */
typedef struct TxnLarge {
	LargeRuns *runs; /* NULL: the transaction may not become a chain */
	bool is_chain;
	bool has_grown;      /* it has many keys */
	bool starts_again;   /* it could not get that turn, or has met a conflict already */
	size_t parts;        /* that it has written */
	size_t touched;      /* bytes of the values whose deadlines it has changed */
	size_t keys_looked;  /* it had so many keys when it last looked for conflicts */
	size_t keys_covered; /* LargeRuns.read has so many keys of Txn.keys */
	size_t progress;     /* so many keys and parts it had at progress_ns */
	uint64_t progress_ns;
	TxnAudit audit;
	/* The hashes of keys that it wanted to delete, and that were absent. They are not in Txn.keys. */
	HashSet absent;
	/* Deletions that found no key. While they are few, `absent` is not worth a second lookup. */
	size_t misses;
	Lsn checked; /* the log below has no conflict; 0: the check begins at the view */
} TxnLarge;

/* ---- txn_growth.c */

/* Outside a read: make the writers of all that it has read wait, and wait for the writes that are under way. */
KV_CHECK Status growth_hold_writers(Txn *t);
/* The transaction has made progress, so its timeout begins again. That ends after TXN_PROGRESS_MS. */
void growth_extend_deadline(const LargeRuns *runs, uint64_t now_ns);
/* Now and then after the body: they continue to wait. */
void growth_renew_lock(const LargeRuns *runs);
/*
 * The first try of a forwarded write has an early cutoff (ipc/cutoff.h), at which all its work would be lost.
 * NOT_LEADER: this is such a try, and its sender will repeat it with more time.
 */
KV_CHECK Status growth_ask_for_time(Txn *t);
/* At the end of the request. */
void growth_end(LargeRuns *runs);

/* ---- txn_chain.c */

/* After the body. `ops` is the result of record_number_ops(). Parts are not considered. */
bool txn_needs_chain(const Txn *t, uint32_t ops);
/* Search the applied log for writes of what it has read. CONDITION_FAILED: there is one. */
KV_CHECK Status txn_check_log(Txn *t);
/* REQUIRES txn_stage(). Write the chain, and wait for it. CONDITION_FAILED: the body has to run again. */
KV_CHECK Status txn_write_chain(Txn *t, uint64_t *version);

#endif
