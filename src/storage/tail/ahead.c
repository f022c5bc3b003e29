/*
 * ahead.c - optimistic transactions that read writes which are logged but not yet applied, the *tail* of the log.
 *
 * Otherwise each update of a hot key would wait for the sync of the one before (storage/ahead.h). A transaction's
 * record is inserted only if no other record has since touched the keys that it read.
 *
 * Run by backends of a leader. It takes no lock of its own. The check and the insertion are one step because the record
 * goes exactly where the check ended, or not at all (rule X1).
 */
#include "storage/ahead.h"

#include "common/kv_assert.h"
#include "ipc/logclock.h"
#include "ipc/shortcut.h"
#include "kvstore_internal.h"
#include "storage/chunks.h"
#include "storage/kvstore.h"
#include "storage/op_effect.h"
#include "storage/part_keys.h"
#include "tail_index.h"

/* A read follows at most this many unapplied operations of which each depends on the one before. */
#define DERIVED_MAX 256
/* The most bytes that a view copies from the unapplied log. */
#define COPIED_MAX (2 * (size_t) KV_RECORD_MAX)

typedef struct Watched {
	uint64_t hash;
	size_t tag;
} Watched;

void
ahead_begin(Ahead *a, const Snapshot *s, uint32_t generation)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	*a = (Ahead){ .at = s->at, .needs = { .term = wal_term(), .generation = generation } };
	a->sees_tail = shortcut_is_on(SHORTCUT_AHEAD);
	if (a->sees_tail && wal_reserved() > s->at) {
		Lsn end = tail_index_extend(generation, s->at);

		a->sees_tail = tail_index_covers(generation, s->at);
		if (a->sees_tail)
			a->at = end;
	}
}

bool
ahead_fall_back(Ahead *a, const Snapshot *s)
{
	if (a->needs.end != 0)
		return false;
	a->at = s->at;
	a->sees_tail = false;
	return true;
}

void
ahead_free(Ahead *a)
{
	buf_free(&a->watched.buf);
	arena_free(&a->memory);
}

/* ---- reading */

static Status
not_known(void)
{
	return status_fail(ST_BUSY, "the key has a write under way whose result is not known yet");
}

/* Returns memory for a copy from the log, or NULL if the view has reached COPIED_MAX or memory is short. */
static uint8_t *
take_memory(Ahead *a, size_t bytes)
{
	a->copied += bytes;
	return a->copied <= COPIED_MAX ? arena_alloc(&a->memory, bytes) : NULL;
}

/* Copy an operation from the ring. Without `with_value`, a large value of a plain put is left out. */
static Status
fetch_op(Ahead *a, const TailOp *found, bool with_value, Op *op)
{
	uint8_t header[OP_HEADER_SIZE], *bytes;
	size_t size, left_out = 0;
	Reader r;

	if (!wal_ring_fetch(a->needs.generation, found->at, header, sizeof header))
		return not_known();
	if (!with_value && found->kind == TAIL_PLAIN && op_header_value_length(header) > AHEAD_SMALL_VALUE &&
		(op_header_flags(header) & OP_TYPED) == 0)
		left_out = op_header_value_length(header);
	size = OP_HEADER_SIZE + op_header_rest(header) - left_out;
	bytes = take_memory(a, size);
	if (bytes == NULL || !wal_ring_fetch(a->needs.generation, found->at, bytes, size))
		return not_known();
	if (left_out > 0)
		op_header_drop_value(bytes);
	r = reader_of(bytes, size);
	KV_TRY(op_decode(&r, op));
	if (left_out > 0)
		op->value = slice_of(NULL, left_out);
	return ST_OK;
}

/* Returns the latest log time at which a record of the view may be applied. */
static uint64_t
latest_time(Snapshot *s)
{
	uint64_t now = kvstore_read_time(s), last_log_time = tail_index_time();

	return now > last_log_time ? now : last_log_time;
}

/*
 * Applies one operation of the unapplied log to *e, which is the key's entry before it and becomes the entry after it.
 */
static Status
follow_op(Ahead *a, Snapshot *s, const TailOp *found, bool with_value, Entry *e)
{
	const OpContext at = { .version = found->version,
						   .revision = shard_version(found->version),
						   .now_ms = s->log_time };
	OpEffect effect;
	Entry before;
	Op op = { 0 };

	if (e->kind != ENTRY_DELETE && e->expire_ms != 0 && e->expire_ms <= latest_time(s)) {
		if (e->expire_ms > s->log_time) /* The key may expire before or after this operation. */
			return not_known();
		e->kind = ENTRY_DELETE;
	}
	KV_TRY(fetch_op(a, found, with_value, &op));
	if (!slice_eq(op.key, e->key)) /* Another key has the same hash. */
		return not_known();
	if (e->kind != ENTRY_DELETE && entry_is_chunked(e) && op_needs_value(&op))
		return not_known();
	before = *e;
	before.version = shard_version(e->version);
	if (op_effect(&op, e->kind != ENTRY_DELETE ? &before : NULL, &at, &effect) != ST_OK || !effect.writes)
		return ST_OK;
	*e = effect.after;
	if (op.kind == OP_INCR) {
		uint8_t *digits = take_memory(a, e->value.len);

		if (digits == NULL)
			return not_known();
		e->value.data = memcpy(digits, effect.digits, e->value.len);
	}
	return ST_OK;
}

/*
 * Finds the key's unapplied operations in the view, newest first, as far back as its entry depends on them. Returns
 * BUSY if their result cannot be known.
 */
static Status
find_ops(const Ahead *a, const Snapshot *s, Slice key, TailOp found[DERIVED_MAX], int *n)
{
	uint64_t hash = tail_index_hash(key);
	TailOp op = { .kind = TAIL_DERIVED };

	for (*n = 0; op.kind == TAIL_DERIVED && tail_index_next(hash, s->at, a->at, &op); found[(*n)++] = op)
		if (op.kind == TAIL_OPAQUE || *n == DERIVED_MAX)
			return not_known();
	return tail_index_covers(a->needs.generation, s->at) ? ST_OK : not_known();
}

/*
 * Returns BUSY unless a collection's head alone shows that its hash has a live field. The snapshot may lack the parts
 * of a head that is not applied yet.
 */
static Status
check_head(Snapshot *s, const Entry *e)
{
	uint64_t deadline;

	KV_TRY(hash_deadline(s, e, 0, &deadline));
	if (deadline != UINT64_MAX && deadline <= kvstore_read_time(s))
		return not_known();
	snapshot_rely_on_field(s, deadline);
	return ST_OK;
}

/* Computes the entry that the key's n > 0 unapplied operations leave. */
static Status
get_from_tail(Ahead *a, Snapshot *s, Slice key, const TailOp *found, int n, bool with_value, Entry *out)
{
	/* This position is above the start of the operation's record, and not above its end. */
	Lsn needed = (found[0].at + 8) & ~(Lsn) 7;
	bool hides = s->hides_hashes;
	Status st;

	s->hides_hashes = false; /* Operations act on what is stored. */
	st = found[n - 1].kind == TAIL_DERIVED ? kvstore_get(s, key, out) : ST_NOT_FOUND;
	s->hides_hashes = hides;
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (st == ST_NOT_FOUND)
		*out = (Entry){ .key = key, .kind = ENTRY_DELETE };
	for (int i = n - 1; i >= 0; i--)
		KV_TRY(follow_op(a, s, &found[i], with_value || n > 1, out));
	if (out->kind != ENTRY_DELETE && out->typed)
		KV_TRY(check_head(s, out));
	if (needed > a->needs.end)
		a->needs.end = needed; /* The answer has to wait for this record (rule X4). */
	return read_if_live(s, ST_OK, out);
}

Status
ahead_get(Ahead *a, Snapshot *s, Slice key, bool with_value, Entry *out)
{
	TailOp found[DERIVED_MAX];
	bool joins = s->joins_chunks;
	int n = 0;
	Status st;

	if (a->at > s->at)
		KV_TRY(find_ops(a, s, key, found, &n));
	/* The transaction joins the chunks, because it may have newer ones. */
	s->joins_chunks = false;
	if (n > 0)
		st = get_from_tail(a, s, key, found, n, with_value, out);
	else
		st = with_value ? kvstore_get(s, key, out) : kvstore_peek(s, key, out);
	s->joins_chunks = joins;
	KV_TRY(st);
	ahead_rely_on(a, out);
	return ST_OK;
}

bool
ahead_is_opaque(const Ahead *a, const Snapshot *s, Slice key)
{
	TailOp found[DERIVED_MAX];
	int n;

	return a->at > s->at && find_ops(a, s, key, found, &n) != ST_OK;
}

bool
ahead_names(const Ahead *a, const Snapshot *s, Slice key)
{
	TailOp op = { 0 };

	return tail_index_next(tail_index_hash(key), s->at, a->at, &op) ||
		   !tail_index_covers(a->needs.generation, s->at);
}

/* ---- writing */

Status
ahead_watch(Ahead *a, Slice key, size_t tag)
{
	Watched w = { tail_index_hash(key), tag };

	return buf_append(&a->watched.buf, &w, sizeof w);
}

/* Are the watched keys untouched in [from, to)? If not, Ahead.conflict may say why. */
static bool
is_untouched(Ahead *a, Lsn from, Lsn to)
{
	const Watched *w = a->watched.items;

	for (size_t i = 0; i < ARRAY_COUNT(a->watched); i++) {
		TailOp op = { 0 };

		if (tail_index_next(w[i].hash, from, to, &op)) {
			a->conflict = op.kind == TAIL_PLAIN ? AHEAD_CHANGED : AHEAD_MAYBE_CHANGED;
			a->conflict_tag = w[i].tag;
			return false;
		}
	}
	return tail_index_covers(a->needs.generation, from);
}

/*
 * Returns true if a value that was read as live would have expired at a record with the log time `log_time` (rule X5).
 */
static bool
expires_by(const Ahead *a, uint64_t log_time)
{
	return a->deadline_ms != 0 && (a->deadline_ms <= log_time || a->deadline_ms <= tail_index_time() ||
								   a->deadline_ms <= kvstore_applied_time());
}

Status
ahead_validate(Ahead *a, Lsn *at, uint64_t *log_time)
{
	Lsn from = *at;

	if (a->watched.buf.len == 0)
		*at = 0;
	else if (wal_reserved() != from)
		*at = tail_index_extend(a->needs.generation, from);
	if (*at > from && !is_untouched(a, from, *at))
		return ST_CONDITION_FAILED;
	*log_time = logclock_now();
	return expires_by(a, *log_time) ? ST_CONDITION_FAILED : ST_OK;
}

void
ahead_count_failures(uint64_t n)
{
	if (n > 0)
		atomic_fetch_add_explicit(&kvs->condition_failures, n, memory_order_relaxed);
}
