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
 * A pooled client shares its process with others, and must not block. So any operation may return PARKED or
 * NEEDS_BACKEND to it before having an effect, and the request runs again later (backend/park.h).
 *
 * Versions in entries, outcomes, conditions and options are those that clients see, which in a shard may differ from
 * log positions (storage/shard_head.h).
 */
#ifndef BACKEND_OPS_H
#define BACKEND_OPS_H

#include "backend/audit_keys.h"
#include "backend/client.h"
#include "backend/node_memory.h"
#include "backend/hot_keys.h"
#include "backend/key.h"
#include "backend/park.h"
#include "backend/permissions.h"
#include "common/kv_assert.h"
#include "common/shard_map.h"
#include "replication/replstate.h"
#include "storage/kvstore.h"
#include "storage/op.h"
#include "storage/shard_head.h"
#include "types/collection.h"

/* ---- which shard: op_shard.c */
/* Describes the shard that owns the key for which an operation has just returned WRONG_SHARD. */
typedef struct WrongShard {
	/* The id of the move that brought the key to that shard. Information with a higher id is newer. */
	uint64_t move;
	/* The id of the owning shard, or 0 if only the map of shards can tell. */
	uint16_t shard;
	/* The key's hash slot, if keys are hashed. */
	uint16_t slot;
	/* The key belongs to this shard, which is still getting it back. So the client is not redirected. */
	bool is_salvaged;
} WrongShard;
const WrongShard *op_wrong_shard(void);
/*
 * After WRONG_SHARD, appends the range of sort keys that moved together with the refused key, in the format of that
 * error's answer: a zero byte, then start and end, each after its length. Appends nothing if the range cannot be shown.
 */
KV_CHECK Status op_wrong_range(Buf *out);
/*
 * Returns the client addresses of a shard's nodes, as HOST:PORT separated by commas. The result is empty if they are
 * not known, and is valid until the next call.
 */
Slice op_shard_addresses(uint16_t shard);
/*
 * Checks before a command runs that all of its keys belong to this shard now. The keys are `step` elements apart in
 * `keys`, and those that are hidden from the client (seen_key_is_hidden()) are skipped. Returns WRONG_SHARD if another
 * shard has them, CROSS_SHARD if they are in several shards or hash slots, and STARTING if this shard is being founded.
 * The command's reads and writes are checked again when they happen.
 */
KV_CHECK Status op_check_keys(const Slice *keys, size_t n, size_t step, int database);
/* Like op_check_keys(), but skips the empty key, which is absent in every shard. */
KV_CHECK Status op_check_nonempty_keys(const Slice *keys, size_t n, size_t step, int database);
/*
 * Finds the next range of the keyspace that this shard owns, as internal keys [first, last). The search begins at range
 * number *i, and advances *i past the result. A server without a table of ranges owns the whole keyspace. *found is
 * false if no range is left. REQUIRES an open read.
 */
KV_CHECK Status op_next_own(Client *c, uint8_t space, uint32_t *i, Buf *first, Buf *last, bool *found);
/* Returns true if this server accepts Redis databases other than 0, or has keys in them. */
bool op_has_databases(void);
/* Sets *space to the keyspace of a Redis database. Returns BAD_REQUEST if this server has no such database. */
KV_CHECK Status op_space_of(uint64_t database, uint8_t *space);
/*
 * The slow paths of the inline functions below. op_check_read() calls op_shard_read() if there are several shards.
 * op_get_any() and op_get_many() call the other two in that case, and also if a key needs a full check of
 * permissions (permissions_reads()), or if key_accesses_are_tracked.
 */
KV_CHECK Status op_shard_read(Client *c, Slice first, Slice end);
KV_CHECK Status op_get_checked(Client *c, Slice key, Entry *e);
int op_get_many_checked(Client *c, const Slice *keys, int n, Entry *e, Status *found);

/*
 * Makes the snapshot that has just been taken the client's open read. Hundreds of backends that read a large value
 * could exceed a small node's limit, so there such reads wait for memory.
 */
static inline void
op_open_read(Client *c)
{
	c->read.is_open = c->snapshot.hides_hashes = c->snapshot.joins_chunks = true;
	if (!c->pooled && node_memory_is_scarce())
		c->snapshot.admit_value = node_memory_admit_value;
}

/*
 * Checks that the open read may see this internal key. Every read by key has to call this. Returns DENIED or
 * LOGIN_NEEDED if the client lacks the permission, WRONG_SHARD if the key is another shard's as of the snapshot, and
 * STARTING if this shard is being founded. REQUIRES an open read.
 */
static inline Status
op_check_read(Client *c, Slice key)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(permissions_key(key, PERM_READ));
	return shard_number() == 0 || op_key_is_empty(key) ? ST_OK : op_shard_read(c, key, slice_of(NULL, 0));
}

/* ---- waits: op_wait.c. A pooled client parks in them (PARKED), and any other client sleeps. */
/* Clears the client's wait state, unless an operation has parked the client. Call this before each run of a client. */
static inline void
op_wait_resume(Client *c)
{
	if (!c->op_wait.parked)
		c->op_wait = (OpWait) { 0 };
	c->op_wait.parked = false;
}
/* Waits until the log is applied beyond the position `at_least`. Returns TIMEOUT after timeout_ms. */
KV_CHECK Status op_await_applied(Client *c, Lsn at_least, int timeout_ms);
/*
 * Waits until the log is applied up to `end`, so that a read sees the SETs that were answered before their sync.
 * Returns TIMEOUT after timeout_ms, or NOT_LEADER if this node has lost leadership. REQUIRES that no read is open.
 */
KV_CHECK Status op_await_early(Client *c, Lsn end, int timeout_ms);

/* ---- reads: op_read.c */
typedef struct ReadOptions {
	ReadFreshness freshness;
	int timeout_ms;
	/* A version that the read must see: its data is at least as new as that version. */
	uint64_t at_least;
	/* A snapshot that op_snapshot() returned earlier, at which to read. With 0, the read sees the present. */
	uint64_t snapshot;
	/* If this is not 0, the read sees the past as of this revision, and `snapshot` is ignored. */
	uint64_t at;
	/* True if `at` is a time in ms since 1970, instead of a revision. */
	bool at_time;
	/* The caller itself waits for the SETs that were answered before their sync (rule Z4), so the read does not. */
	bool skips_early;
	/* For a pooled client, the first lookup that would wait for the disk ends with NEEDS_BACKEND. */
	bool avoids_disk;
	/*
	 * A leader need not confirm that it still leads, because the client accepts stale data, or the caller confirms
	 * that later. OpenRead.is_unconfirmed says whether it has left the round out.
	 */
	bool skips_round;
} ReadOptions;

/*
 * Opens a read, or keeps the open one if it satisfies the options. Returns NOT_LEADER if the read needs the leader,
 * TIMEOUT if a wait takes too long, and SNAPSHOT_GONE if the requested snapshot is no longer kept.
 */
KV_CHECK Status op_begin_read(Client *c, const ReadOptions *o);
/*
 * The fast path of op_begin_read(), for one request's linearizable read of the present. Returns false, with no read
 * open, if the read might have to wait, as it might whenever Client.own.version or Client.own.told_version is set, or
 * if the client's cached permissions are outdated (permissions_are_fresh()). REQUIRES that no read is open.
 */
bool op_begin_read_at_once(Client *c);
/* Ends the client's read, if one is open. REQUIRES that no transaction's body runs, which would lose its snapshot. */
static inline void
op_end_read(Client *c)
{
	KV_ASSERT(c->txn == NULL);
	if (c->read.is_open)
		kvstore_end_read();
	c->read.is_open = false;
}
/*
 * Lets a long read release the memtables and files that it pins, while it keeps its snapshot. Call this now and then.
 * Entries that were read before become invalid.
 */
static inline void
op_renew_read(Client *c)
{
	kvstore_renew_read(&c->snapshot);
}
/*
 * Returns the snapshot of the open read, or of the one that has just ended, as a version for clients. The read sees all
 * lower versions.
 */
static inline uint64_t
op_snapshot(const Client *c)
{
	return shard_version(c->snapshot.at);
}
/*
 * Prepares for repeating a read that has set Snapshot.time_behind. Ends the read, waits as op_await_range() does, and
 * then waits until log time has reached the read's clock. A read that a follower serves fails instead, so that it is
 * forwarded. Protocols call this through op_read_again().
 */
KV_CHECK Status op_advance_time(Client *c);
/*
 * Ends the read. If it got WRONG_SHARD for a range that is about to arrive at this shard, waits briefly for that range,
 * so that the caller can try again. A pooled client gets PARKED instead of the wait.
 */
KV_CHECK Status op_await_range(Client *c);
/* Returns CROSS_SHARD, with a text that names these two keys of a client, and says how to co-locate them. */
KV_CHECK Status op_refuse_apart(Slice one, Slice other, int database);
/* If the key's range is just being handed to another shard, waits for that. Returns OK, or PARKED instead of a wait. */
KV_CHECK Status op_await_switch(Slice key, int database);
/*
 * Call this after each answer that was made from reads. Returns true if the read met an entry that has expired by the
 * leader's clock, but not yet by log time (rule T3), or a range whose owner is just changing. Then the read has ended,
 * and Client.out is cut back to the offset `out_start`. If *st is OK, the caller begins a new read and makes the answer
 * again. Otherwise it answers with *st.
 */
static inline bool
op_read_again(Client *c, size_t out_start, Status *st)
{
	if (!c->read.is_open || !c->snapshot.time_behind)
		return false;
	c->out.len = out_start;
	*st = op_advance_time(c);
	return true;
}
/*
 * op_read_with() calls `body` in a read of its own, and repeats that once if op_read_again() says so. After a failure,
 * `body` may have left output in Client.out. No read is open afterwards.
 */
typedef Status (*OpRead)(Client *c, void *arg);
KV_CHECK Status op_read_with(Client *c, const ReadOptions *o, OpRead body, void *arg);
/* Returns the milliseconds that are left until expire_ms, at least 1. Returns 0 if expire_ms is 0 (no expiry). */
static inline uint64_t
op_ttl_left(Client *c, uint64_t expire_ms)
{
	uint64_t now;

	if (expire_ms == 0)
		return 0;
	now = kvstore_read_time(&c->snapshot);
	return expire_ms > now ? expire_ms - now : 1;
}

/* The following functions REQUIRE op_begin_read(). The entries that they return are valid until the next operation. */
/* Looks up a key as the client gave it. Returns NOT_FOUND if it is absent, and WRONG_TYPE if it is a collection. */
KV_CHECK Status op_get(Client *c, Slice key, Entry *e);
/* Like op_get(), in the keyspace `space`. With 0, that is KEYSPACE_USER. */
KV_CHECK Status op_get_in(Client *c, Slice key, uint8_t space, Entry *e);
/*
 * Looks up an internal key of any type. If e->typed is set, the value is the head of a collection (types/collection.h),
 * which no client may see.
 */
static inline Status
op_get_any(Client *c, Slice key, Entry *e)
{
	Status st;

	if (shard_number() != 0 || !permissions_reads(key) || key_accesses_are_tracked)
		return op_get_checked(c, key, e);
	st = kvstore_get(&c->snapshot, key, e);
	if (st != ST_NEEDS_BACKEND)
		hot_keys_read(key);
	return st;
}
/*
 * Call this when a request has ended with NEEDS_BACKEND. If a disk read was the reason, parks the request for one
 * iteration instead, and returns PARKED: a quick disk delivers the block while the other clients run. Returns
 * NEEDS_BACKEND after a few such retries, or for any other reason.
 */
KV_CHECK Status op_retry_cold(Client *c);
/* Looks up an internal key. Returns NOT_FOUND if it is absent, and WRONG_TYPE if it is a collection. */
static inline Status
op_get_internal(Client *c, Slice key, Entry *e)
{
	Status st = op_get_any(c, key, e);

	return st == ST_OK && e->typed ? head_refuse(e->value) : st;
}
/*
 * Like op_get_any(), but does not fetch a value that would cost a file read. Such a value has only its length, and its
 * data is NULL.
 */
KV_CHECK Status op_peek_internal(Client *c, Slice key, Entry *e);
/*
 * Looks up several internal keys at once, like kvstore_get_many(), and returns how many of them were answered. found[i]
 * is the status of keys[i], which is WRONG_TYPE for a collection. op_found() gives the text of a failure.
 */
static inline int
op_get_many(Client *c, const Slice *keys, int n, Entry *e, Status *found)
{
	int known = permissions_on_all(PERM_READ) ? n : 0;

	while (known < n && key_span_has(&my_client->permissions.reads, keys[known]))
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
/*
 * Returns the status `found` that op_get_many() gave for this key, and sets its error text. To get the text, the key
 * may be looked up again.
 */
KV_CHECK Status op_found(Client *c, Slice key, Status found, Entry *e);

/* ---- ranges: op_range.c */
typedef enum ScanEnd {
	/* The whole range was visited. */
	SCAN_DONE,
	/* The visitor stopped the scan, and did not take the last entry that it got. */
	SCAN_STOPPED,
	/* The read's budget is used up. The caller continues after the position in Client.key. */
	SCAN_PAUSED
} ScanEnd;
/* op_scan() calls this for each entry, whose key is internal. Setting *stop ends the scan without this entry. */
typedef Status (*ScanVisit)(Client *c, void *arg, const Entry *e, bool *stop);

/*
 * Calls `visit` for each entry of the range, and says in *end why the scan ended. With keys_only, a value that would
 * cost a file read has only its length, and its data is NULL. A collection has an empty value, unless KeyRange.heads is
 * set. If values are wanted without KeyRange.heads, a collection fails the scan with WRONG_TYPE, unless the visitor
 * stops at it.
 */
KV_CHECK Status op_scan(Client *c, const KeyRange *range, bool reverse, bool keys_only, ScanVisit visit,
						void *arg, ScanEnd *end);
/* Returns the WRONG_TYPE with which a scan for values refuses the collection at this internal key. */
KV_CHECK Status op_refuse_collection(Slice key);
/* Counts up to `limit` keys of the range. If that takes long, stops earlier and sets *end to SCAN_PAUSED. */
KV_CHECK Status op_count(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count, ScanEnd *end);
/* As op_count(), for statistics: it leaves out what has expired by kvstore_clock(), and writes no TIME record. */
KV_CHECK Status op_count_now(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count, ScanEnd *end);
/*
 * Estimates the keys and bytes of a range like kvstore_estimate(), and adds the bytes of the parts of collections. For
 * a range that spans several hash slots, the estimate is scaled by the range's share of a sample of a thousand keys.
 */
KV_CHECK Status op_estimate(Client *c, const KeyRange *range, EntrySum *sum, uint32_t *cuts);

/* ---- writes: op_write.c */
typedef struct WriteOptions {
	Ack ack;
	int timeout_ms;
	/*
	 * The client may repeat this write, and it takes effect only once. `session` and `serial` identify it
	 * (storage/session.h).
	 */
	bool has_session;
	uint64_t session, serial;
	/*
	 * Each operation has its own condition, and takes effect if that is true. All operations are still checked together
	 * and written at one point in time. This cannot be combined with `has_session`.
	 */
	bool separate;
} WriteOptions;

/* The result of one write request, which Protocol.answer_write() encodes. */
struct WriteOutcome {
	/* The value that the protocol gave to op_write_end() to recognize the request. */
	uint64_t tag;
	/* The status of the write. The text of a failure is in status_detail(). */
	Status status;
	/* The version of the request's first operation. It is 0 unless the ack is QUORUM (rule G4). */
	uint64_t version;
	/* The result of a single increment. With WriteOptions.separate, the number of operations that took effect. */
	uint64_t number;
	/* The index, from 0, of the first operation that did not take effect. */
	uint32_t failed;
	/* The version that the key of the operation `failed` had, or 0 if that key was absent. */
	uint64_t found_version;
	/* For a transaction of op_txn_held(), the encoded answer that is to be sent if `status` is OK. */
	Slice answer;
};

/*
 * Returns true if a request with `count` operations and this size can join the writes that wait. Otherwise call
 * op_write_commit() first.
 */
bool op_write_fits(const Client *c, const WriteOptions *o, uint32_t count, size_t bytes);
/*
 * Begins a write request, whose operations take effect together or not at all. If op_write_end() is not called, the
 * request has no effect.
 */
KV_CHECK Status op_write_begin(Client *c, const WriteOptions *o);
/* Checks an operation, whose keys are internal, and adds it to the request that op_write_begin() has begun. */
KV_CHECK Status op_write_add(Client *c, Op *op);
/*
 * Completes the request, which then waits for op_write_commit(). The protocol gets `tag` back with the outcome. A
 * failure refuses only this request, and the earlier ones keep waiting.
 */
KV_CHECK Status op_write_end(Client *c, const WriteOptions *o, uint64_t tag);
/* The part of op_write_commit() that is not inline. Call that function instead. */
KV_CHECK Status op_write_finish(Client *c, bool last);
/*
 * Inserts the waiting writes into the log, and holds their answers back until op_write_commit(). If no more can be
 * held, as with op_held_is_full(), it calls that function at once. Until the commit the client may read only through
 * op_txn_held(), and has to queue other answers with op_hold_answer(). Fails as op_write_commit() does.
 */
KV_CHECK Status op_write_submit(Client *c);
/*
 * Moves the answer that begins at the offset `out_start` of Client.out to the end of the held answers, so that the
 * order is kept. REQUIRES that no run of writes has begun.
 */
KV_CHECK Status op_hold_answer(Client *c, size_t out_start, uint64_t tag);
/* Returns true if writes or held answers wait for op_write_commit(). No later request may be answered before them. */
static inline bool
op_writes_wait(const Client *c)
{
	return c->run.ops > 0 || c->held.answers.buf.len > 0;
}
/*
 * Writes the waiting requests as one record, waits once, and has the protocol answer each request. `last` says that no
 * request of this batch follows, so the answers may be left to the WAL writer. A failure closes the connection, except
 * for these two:
 *
 * After PARKED, keep the answers that were appended, and call this function again.
 *
 * After NEEDS_BACKEND, the requests without an answer are dropped, and have done nothing.
 */
static inline Status
op_write_commit(Client *c, bool last)
{
	/* Usually no writes wait, because reads call this function, too. */
	return op_writes_wait(c) ? op_write_finish(c, last) : ST_OK;
}
/*
 * Like op_write_commit() for a single waiting request, but stores the outcome in *out and appends no answer. If the
 * request took effect and has conditions or increments, `look` is called inside a read, where kvstore_outcome() tells
 * the result of each operation. `look` may be NULL. Returns NEEDS_BACKEND to a pooled client.
 */
KV_CHECK Status op_write_one(Client *c, WriteOutcome *out, Status (*look)(void *arg, uint64_t version),
							 void *arg);

/*
 * A range [start, end) of clients' keys, in which a client saw `keys` keys at `snapshot`. An empty `end` means that the
 * range has no upper bound.
 */
typedef struct SeenRange {
	Slice start, end;
	uint64_t snapshot, keys;
	uint8_t space;
} SeenRange;

typedef ARRAY_OF(SeenRange) SeenRangeArray;
/*
 * Writes one atomic group of operations (op_write_seen.c) if the ranges still have the keys and versions that were
 * seen. `ops` was made by op_encode(). REQUIRES ACK_QUORUM, and that no writes wait. If a range differs, the status is
 * CONDITION_FAILED, and `failed` is the number of operations.
 */
void op_write_seen(Client *c, const WriteOptions *o, Slice ops, const SeenRange *ranges, size_t n,
				   WriteOutcome *out);

void write_run_free(WriteRun *run);
/* Returns true if the held answers have reached their limit: op_write_commit() must precede the next op_txn_held(). */
bool op_held_is_full(const Client *c);
void op_held_free(Client *c);
/*
 * Like op_held_free(), for a client that may have left while it was parked. Its unanswered writes are reported to the
 * audit and deletion logs with an unknown outcome, and their sync is left to the WAL writer.
 */
void op_held_abandon(Client *c);

/* The result of op_delete_range(), which does one bounded step of deleting the present keys of a range. */
typedef struct DeletedRange {
	/* The version of the deletion. It is 0 if nothing was deleted, or if the ack is not QUORUM. */
	uint64_t version;
	uint64_t deleted;
	/*
	 * If `more` is set, another step has to continue at the client's key `next`, which is valid until the next
	 * operation.
	 */
	bool more;
	Slice next;
} DeletedRange;
KV_CHECK Status op_delete_range(Client *c, const KeyRange *range, uint32_t limit, const WriteOptions *o,
								DeletedRange *out);

/*
 * Commits `body`, which has one operation on a key of the system. The write is accepted even while a full disk allows
 * only deletions. Returns NOT_LEADER on a follower and NEEDS_BACKEND to a pooled client, and otherwise fails as
 * kvstore_write() does.
 */
KV_CHECK Status op_write_system(const Buf *body, int timeout_ms, uint64_t *version);

/* ---- sessions: op_session.c */
/* Opens a session with a lifetime of *ttl_ms, and sets *id. If *ttl_ms is 0, it is replaced by the default. */
KV_CHECK Status op_session_open(uint64_t *ttl_ms, int timeout_ms, uint64_t *id);
/* Closes a session. Returns DENIED if the session belongs to another user. */
KV_CHECK Status op_session_close(uint64_t id, int timeout_ms, uint64_t *version);
/*
 * Checks that the client may use the session *id. If not, *id is replaced by an id that does not exist, so that the
 * write ends with SESSION_EXPIRED. Call this outside a read, for each write with a session. Returns NOT_LEADER or
 * TIMEOUT if the session's owner cannot be looked up.
 */
KV_CHECK Status op_session_check(uint64_t *id, int timeout_ms);

#endif
