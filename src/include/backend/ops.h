/*
 * ops.h - the reads and writes of keys that all protocols share.
 *
 * Consistency, permissions and the ownership of keys by shards have to be the same in each protocol, so they are
 * enforced here. As a rule, a protocol (backend/client.h) only decodes requests, calls these functions, and encodes the
 * results. An error comes as a Status with its text in status_detail(). etcd's API runs many requests of a connection
 * at once, so it opens snapshots by itself, and commits through backend/pending_run.h.
 *
 * To make pipelines cheap, consecutive reads share a snapshot, and consecutive writes share a log record and its sync.
 * A client still has to see its own writes (rule A7), so a protocol keeps to this order:
 *
 *   reads    op_begin_read(), any number of reads, op_end_read() before it writes, sends or receives
 *   writes   for each request op_write_fits(), op_write_begin(), op_write_add(), op_write_end(); then
 *            op_write_commit(), before it looks at any other request
 *
 * A *pooled* client shares its process with others, and must not block. So any operation may return PARKED or
 * NEEDS_BACKEND to it before having an effect, and the request runs again later (backend/park.h).
 *
 * Versions in entries, outcomes, conditions and options are those that clients see, which in a shard may differ from
 * log positions (storage/shard_head.h).
 */
#ifndef BACKEND_OPS_H
#define BACKEND_OPS_H

#include "backend/audit_keys.h"
#include "backend/client.h"
#include "backend/hot_keys.h"
#include "backend/key.h"
#include "backend/park.h"
#include "backend/rights.h"
#include "common/kv_assert.h"
#include "common/shard_map.h"
#include "replication/replstate.h"
#include "storage/op.h"
#include "storage/shard_head.h"
#include "types/collection.h"

/* ---- which shard: op_shard.c */
/* After WRONG_SHARD: who has it. */
typedef struct WrongShard {
	uint64_t move;    /* that brought it there: what a higher one says is newer */
	uint16_t shard;   /* 0: not known here, the map tells */
	uint16_t slot;    /* the key's, where keys are hashed */
	bool is_salvaged; /* it is this shard's, which is still getting it back, so nobody is sent elsewhere */
} WrongShard;
const WrongShard *op_wrong_shard(void);
/* The places that went there with it, as in an answer WRONG_SHARD: start and end, each behind its length. */
KV_CHECK Status op_wrong_range(Buf *out);
/* Where clients reach its nodes: HOST:PORT, separated by commas; empty: not known. Lives until the next call. */
Slice op_shard_addresses(uint16_t shard);
/*
 * Before a command that has keys at certain places among its arguments: are they this shard's now, all of them? `step`
 * apart. WRONG_SHARD, CROSS_SHARD (also keys of two slots that this shard has), STARTING. What it does is judged again.
 */
KV_CHECK Status op_check_keys(const Slice *keys, size_t n, size_t step, int database);
/* The same without the empty key, which is absent in every shard. */
KV_CHECK Status op_check_nonempty_keys(const Slice *keys, size_t n, size_t step, int database);
/*
 * Within a read: the next range that this shard has, [first, last) of internal keys, from range number *i on, which
 * moves behind it. Without a table it is all of the keyspace. *found false: there is none.
 */
KV_CHECK Status op_next_own(Client *c, uint8_t space, uint32_t *i, Buf *first, Buf *last, bool *found);
/* Has this server databases besides the first? They have no place in a set of several shards. */
bool op_has_databases(void);
/* The keyspace of a Redis database. BAD_REQUEST: this server has none with that number. */
KV_CHECK Status op_space_of(uint64_t database, uint8_t *space);
/*
 * op_check_read() where there are several shards; the other two also where not all may be read, or
 * key_accesses_are_tracked.
 */
KV_CHECK Status op_shard_read(Client *c, Slice first, Slice end);
KV_CHECK Status op_get_checked(Client *c, Slice key, Entry *e);
int op_get_many_checked(Client *c, const Slice *keys, int n, Entry *e, Status *found);
/*
 * REQUIRES a read. May it see this internal key? DENIED, LOGIN_NEEDED; WRONG_SHARD; STARTING: this shard is being
 * founded. Any read by key has to ask, by the table as of its snapshot.
 */
static inline Status
op_check_read(Client *c, Slice key)
{
	KV_TRY(rights_key(key, RIGHT_READ));
	return shard_number() == 0 || op_key_is_empty(key) ? ST_OK : op_shard_read(c, key, slice_of(NULL, 0));
}

/* ---- waits: op_wait.c. A pooled client parks in them (PARKED), and any other client sleeps. */
/* Call this each time before the client runs. */
static inline void
op_wait_resume(Client *c)
{
	if (!c->op_wait.parked)
		c->op_wait = (OpWait){ 0 };
	c->op_wait.parked = false;
}
/* As kvstore_wait_applied(). */
KV_CHECK Status op_await_applied(Client *c, Lsn at_least, int timeout_ms);
/* As size_limits_await_early(). */
KV_CHECK Status op_await_early(Client *c, Lsn end, int timeout_ms);

/* ---- reads: op_read.c */
typedef struct ReadOptions {
	ReadFreshness freshness;
	int timeout_ms;
	uint64_t at_least; /* a version that the read must see */
	uint64_t snapshot; /* read at this one, which op_snapshot() told earlier; 0: now */
	uint64_t at;       /* read the past as of this revision, and ignore `snapshot`; 0: no */
	bool at_time;      /* `at` is a time, in ms since 1970 */
	bool skips_early;  /* the caller sees to the SETs that were answered before their sync (rule Z4) */
	bool avoids_disk;  /* a pooled client is put back by the first read that would wait for the disk */
} ReadOptions;

/* Goes on with the read that is open if that serves. NOT_LEADER, TIMEOUT, SNAPSHOT_GONE. */
KV_CHECK Status op_begin_read(Client *c, const ReadOptions *o);
/*
 * A linearizable read of now, of one request: where nothing has to be waited for, and nothing has changed by which
 * reads are judged (rights_are_fresh()). REQUIRES that no read is open. False: nothing has happened.
 */
bool op_begin_read_at_once(Client *c);
/* REQUIRES that no transaction's body runs: it would go on without its snapshot. */
static inline void
op_end_read(Client *c)
{
	KV_ASSERT(c->txn == NULL);
	if (c->read.is_open)
		kvstore_end_read();
	c->read.is_open = false;
}
/* Now and then in a long one: the same snapshot, and what was held for it is let go. Entries are gone. */
static inline void
op_renew_read(Client *c)
{
	kvstore_renew_read(&c->snapshot);
}
/* REQUIRES a read, or that one has ended last: its snapshot as clients see it. The read saw all versions below. */
static inline uint64_t
op_snapshot(const Client *c)
{
	return shard_version(c->snapshot.at);
}
/* For op_read_again() */
KV_CHECK Status op_advance_time(Client *c);
/*
 * Ends the read. If something was refused with WRONG_SHARD whose range is about to arrive here, wait for that: it may
 * be asked again then.
 */
void op_await_range(Client *c);
/* CROSS_SHARD, with a text that names these keys of a client, and how to bring them together. */
KV_CHECK Status op_refuse_apart(Slice one, Slice other, int database);
/* Before it is decided where a write of this key goes: if its range leaves just now, wait until it has. */
void op_await_switch(Slice key, int database);
/*
 * After each answer made of reads. True: it met an entry that the leader's clock, but not yet the log's, holds for
 * expired (rule T3). The answer, from `mark` on in `out`, is taken back and the read has ended: begin it again and make
 * the answer anew, or, if *st is not OK, answer with that.
 */
static inline bool
op_read_again(Client *c, size_t mark, Status *st)
{
	if (!c->read.is_open || !c->snapshot.time_behind)
		return false;
	c->out.len = mark;
	*st = op_advance_time(c);
	return true;
}
/*
 * Call `body` in a read of its own, and once more if op_read_again() says so. If it fails, it may have appended to
 * Client.out. No read is open afterwards.
 */
typedef Status (*OpRead)(Client *c, void *arg);
KV_CHECK Status op_read_with(Client *c, const ReadOptions *o, OpRead body, void *arg);
/* What is left of a deadline, ms, at least 1; 0 for none. */
static inline uint64_t
op_ttl_left(Client *c, uint64_t expire_ms)
{
	uint64_t now;

	if (expire_ms == 0)
		return 0;
	now = kvstore_read_time(&c->snapshot);
	return expire_ms > now ? expire_ms - now : 1;
}

/* All of these REQUIRE op_begin_read(). Entries live until the next operation. */
/* A client's key. WRONG_TYPE: it is a collection. */
KV_CHECK Status op_get(Client *c, Slice key, Entry *e);
/* The same in a keyspace; 0: KEYSPACE_USER. */
KV_CHECK Status op_get_in(Client *c, Slice key, uint8_t space, Entry *e);
/* An internal key of any type. If e->typed, the value is a head (types/collection.h), which no client may see. */
static inline Status
op_get_any(Client *c, Slice key, Entry *e)
{
	Status st;

	if (shard_number() != 0 || !rights_reads(key) || key_accesses_are_tracked)
		return op_get_checked(c, key, e);
	st = kvstore_get(&c->snapshot, key, e);
	if (!c->needs_backend)
		hot_keys_read(key);
	return st;
}
/*
 * A request was put back. If the disk was the reason, park it for one iteration instead, a few times: a quick disk
 * delivers the block while the other clients run. False: it stays put back.
 */
bool op_retry_cold(Client *c);
/* An internal key. WRONG_TYPE: it is a collection. */
static inline Status
op_get_internal(Client *c, Slice key, Entry *e)
{
	Status st = op_get_any(c, key, e);

	return st == ST_OK && e->typed ? head_refuse(e->value) : st;
}
/* As op_get_any(), but a value that would cost a read from a file is left out: data NULL, and its length. */
KV_CHECK Status op_peek_internal(Client *c, Slice key, Entry *e);
/* Internal keys, all at once: as kvstore_get_many(), or WRONG_TYPE. op_found() has the text of a failure. */
static inline int
op_get_many(Client *c, const Slice *keys, int n, Entry *e, Status *found)
{
	int known = rights_on_all(RIGHT_READ) ? n : 0;

	while (known < n && key_span_has(&my_client->rights.reads, keys[known]))
		known++;
	if (shard_number() != 0 || known < n || key_accesses_are_tracked) {
		n = op_get_many_checked(c, keys, n, e, found);
	} else {
		n = kvstore_get_many(&c->snapshot, keys, n, e, found);
		hot_keys_read_many(keys, n);
	}
	for (int i = 0; i < n; i++)
		if (found[i] == ST_OK && e[i].typed)
			found[i] = ST_WRONG_TYPE;
	return n;
}
/* For one of these keys: what was found, with its text. */
KV_CHECK Status op_found(Client *c, Slice key, Status found, Entry *e);

/* ---- ranges: op_range.c */
typedef enum ScanEnd {
	SCAN_DONE,    /* all of the range */
	SCAN_STOPPED, /* the visitor wanted no more: the entry it was given last is left out */
	SCAN_PAUSED   /* one read may do no more: go on behind the place in Client.key */
} ScanEnd;
/* Given each entry; its key is internal. */
typedef Status (*ScanVisit)(Client *c, void *arg, const Entry *e, bool *stop);

/*
 * keys_only: values that would cost a read have data NULL, but their length. A collection has an empty value, unless
 * KeyRange.heads is set. If values are wanted without that, a collection is WRONG_TYPE, unless the visitor stops at it.
 */
KV_CHECK Status op_scan(Client *c, const KeyRange *range, bool reverse, bool keys_only, ScanVisit visit,
						void *arg, ScanEnd *end);
/* Returns that WRONG_TYPE, for an internal key. */
KV_CHECK Status op_refuse_collection(Slice key);
/* Count up to `limit` keys, fewer when that takes long: then *end is SCAN_PAUSED. */
KV_CHECK Status op_count(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count, ScanEnd *end);
/* As op_count(), for statistics: it leaves out what has expired by kvstore_clock(), and writes no TIME record. */
KV_CHECK Status op_count_now(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count, ScanEnd *end);
/*
 * As kvstore_estimate(), and the bytes include the parts of collections. Of a range over several slots, by the share
 * that it has of a thousand keys.
 */
KV_CHECK Status op_estimate(Client *c, const KeyRange *range, EntrySum *sum, uint32_t *cuts);

/* ---- writes: op_write.c */
typedef struct WriteOptions {
	Ack ack;
	int timeout_ms;
	bool stamped; /* it may come again and is done once: `serial` of `session` (storage/session.h) */
	uint64_t session, serial;
	/*
	 * Each operation has a condition, and takes effect if that holds. All are still checked together and written at one
	 * moment. Not with `stamped`.
	 */
	bool separate;
} WriteOptions;

/* What became of one request; Protocol.answer_write() gets it. */
struct WriteOutcome {
	uint64_t tag;           /* as given to op_write_end() */
	Status status;          /* its text is in status_detail() */
	uint64_t version;       /* of its first operation; 0 unless ack is QUORUM (rule G4) */
	uint64_t number;        /* what a single increment made; of separate operations: how many took effect */
	uint32_t failed;        /* the first operation that did not take effect, from 0 ... */
	uint64_t found_version; /* ... and the version its key had, 0 absent */
	Slice answer;           /* op_txn_held(): what is to be sent if `status` is OK */
};

/* May a request of so many operations in so many bytes join those that wait? False: op_write_commit() first. */
bool op_write_fits(const Client *c, const WriteOptions *o, uint32_t count, size_t bytes);
/* A request whose operations take effect together or not at all. One that is not ended leaves nothing behind. */
KV_CHECK Status op_write_begin(Client *c, const WriteOptions *o);
/* The next operation of it: keys are internal. */
KV_CHECK Status op_write_add(Client *c, Op *op);
/* Not OK: the request is refused, the others wait on. tag: the protocol's, to know the request by. */
KV_CHECK Status op_write_end(Client *c, const WriteOptions *o, uint64_t tag);
/* For op_write_commit() */
KV_CHECK Status op_write_finish(Client *c, bool last);
/*
 * Insert what waits, and hold its answers for op_write_commit(). Until then the client reads only through
 * op_txn_held(), and puts other answers in their place with op_hold_answer(). It fails as op_write_commit() does.
 */
KV_CHECK Status op_write_submit(Client *c);
/* The answer from `mark` on in Client.out comes after those that are held. REQUIRES that no run has begun. */
KV_CHECK Status op_hold_answer(Client *c, size_t mark, uint64_t tag);
/* Do requests wait for op_write_commit()? Then nothing else may be answered. */
static inline bool
op_writes_wait(const Client *c)
{
	return c->run.ops > 0 || c->held.items.len > 0;
}
/*
 * Write what waits as one record, wait once, and have each request answered. last: nothing of this batch comes after
 * it, so the answers may be left to the WAL writer. Not OK closes the connection, unless the client is interrupted:
 *  - It has parked. Keep the answers that were appended, and call this again.
 *  - It is put back. The requests without an answer are dropped, and have done nothing.
 */
static inline Status
op_write_commit(Client *c, bool last)
{
	return op_writes_wait(c) ? op_write_finish(c, last)
							 : ST_OK; /* mostly there is nothing: reads come by here, too */
}
/*
 * The same for the only request that waits: what became of it is given back, nothing is answered. look (may be NULL)
 * is called if it took effect and has conditions or increments, inside of a read: there kvstore_outcome() tells what
 * each of its operations left. A pooled client is put back.
 */
KV_CHECK Status op_write_one(Client *c, WriteOutcome *out, Status (*look)(void *arg, uint64_t version),
							 void *arg);

/* Clients' keys, [start, end), of which a client saw `keys` at `snapshot`. An empty end means none. */
typedef struct SeenRange {
	Slice start, end;
	uint64_t snapshot, keys;
	uint8_t space;
} SeenRange;
/*
 * op_write_seen.c: write one group if the ranges still have the keys and versions that were seen. `ops` was made by
 * op_encode(). REQUIRES ACK_QUORUM, and that no writes wait. If a range differs, the status is CONDITION_FAILED, and
 * `failed` is the number of operations.
 */
void op_write_seen(Client *c, const WriteOptions *o, Slice ops, const SeenRange *ranges, size_t n,
				   WriteOutcome *out);

void write_run_free(WriteRun *run);
/* Is it time for op_write_commit(), before the next op_txn_held()? */
bool op_held_is_full(const Client *c);
void op_held_free(Client *c);
/* The same for a client that may leave while it is parked. */
void op_held_abandon(Client *c);

/* One bounded step of deleting what is in a range now: op_delete_range.c. */
typedef struct DeletedRange {
	uint64_t version; /* 0: nothing was deleted, or ack is not QUORUM */
	uint64_t deleted;
	/* Go on with a step that begins at `next`, a client's key; it lives until the next operation. */
	bool more;
	Slice next;
} DeletedRange;
KV_CHECK Status op_delete_range(Client *c, const KeyRange *range, uint32_t limit, const WriteOptions *o,
								DeletedRange *out);

/*
 * `body` holds one operation on a key of the system. Its few bytes are taken also when only deletes are, for want of
 * space. NOT_LEADER, and as kvstore_write().
 */
KV_CHECK Status op_write_system(const Buf *body, int timeout_ms, uint64_t *version);

/* ---- sessions: op_session.c */
/* ttl_ms: how long it lives, 0 for the default, which is filled in. */
KV_CHECK Status op_session_open(uint64_t *ttl_ms, int timeout_ms, uint64_t *id);
/* DENIED: the session is another user's. */
KV_CHECK Status op_session_close(uint64_t id, int timeout_ms, uint64_t *version);
/*
 * Call it for each stamp, outside a read. If the client may not use the session, *id becomes one that does not exist,
 * so the write ends with SESSION_EXPIRED. NOT_LEADER, TIMEOUT.
 */
KV_CHECK Status op_session_check(uint64_t *id, int timeout_ms);

#endif
