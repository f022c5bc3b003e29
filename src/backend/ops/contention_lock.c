/*
 * contention_lock.c - contention locks for keys and ranges, in shared memory (contention_lock.h). Runs in backends.
 *
 * Optimistic transactions on a hot key would mostly conflict and run again. So after a conflict they queue for the
 * key's lock. If the owner still meets conflicts, it blocks writes outside of transactions, too. A lock only saves
 * work, and correctness never depends on it. So keys can share a fixed table by their hash, and ranges are stored
 * approximately.
 *
 * A lock's word is 0 if it is free, or else the owner's process slot + 1, with flags. A process that has slept takes it
 * with AWAITED, since others may still sleep. The lock of an owner that dies stays taken until it expires (void_ns).
 */
#include "contention_lock.h"

#include <string.h>

#include "backend/activity.h"
#include "backend/identity.h"
#include "backend/key.h"
#include "backend/permissions.h"
#include "backend/work.h"
#include "common/hash.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "ipc/stopwatch.h"
#include "port/clock.h"
#include "port/park.h"

/* The size of the table of locks for single keys. It has to be a power of two. */
#define KEY_LOCKS 256
#define RANGE_LOCKS 16
#define RANGE_LOCKS_OF_USER (RANGE_LOCKS / 2)
/* How often a write that is blocked only by range_lock_block_all_keys() checks whether it may continue. */
#define STOPPED_LOOK_NS UINT64_C(5000000)
/* How often a process that waits for a lock checks whether its client has disconnected. */
#define CLIENT_LOOK_NS UINT64_C(60000000)
/* A range lock stores at most SPANS ranges, and BOUND_BYTES of each bound. More are merged, and longer ones widened. */
#define SPANS 32
#define ALL_SPANS UINT32_MAX
#define BOUND_BYTES 63

enum { OWNER = 0x3fffffff, BLOCKS_PLAIN_WRITES = 0x40000000 };
/* A flag in KeyLock.word: a process may be sleeping on the word, so the release has to wake it. */
#define AWAITED 0x80000000U

typedef struct KeyLock {
	_Alignas(64) _Atomic uint32_t word;
	/*
	 * The time at which the lock expires, so that any process may take it. A process stores it just before it takes the
	 * lock, and the owner may extend it.
	 */
	_Atomic uint64_t void_ns;
	/* Written by the owner: contention_lock_of() its key or, in a range lock, a hash of its user's name. */
	_Atomic uint32_t name;
} KeyLock;

/*
 * One end of a locked range, written by the lock's owner. A reader may see a mixture of an old and a new bound, and
 * then waits or continues by mistake, which does no harm.
 */
typedef struct Bound {
	_Atomic uint8_t len, bytes[BOUND_BYTES];
} Bound;

/* A range lock in shared memory. Only its owner writes the fields other than `lock`. */
typedef struct RangeLock {
	KeyLock lock;
	/* When the lock was taken. This also tells one owner from the next. */
	_Atomic uint64_t taken_ns;
	_Atomic uint32_t spans;
	/* This has a bit for each span of the lock in which its owner writes. */
	_Atomic uint32_t written;
	/* Until this time, the lock blocks the writes of all keys. */
	_Atomic uint64_t all_ns;
	Bound first[SPANS], last[SPANS];
} RangeLock;

/* All contention locks and range locks of the node. They are in shared memory, and backends write them. */
typedef struct ContentionLocks {
	/* The time until which some lock may block writes, or 0 if none does. */
	_Alignas(64) _Atomic uint64_t blocking_ns;
	KeyLock lock[KEY_LOCKS];
	RangeLock ranges[RANGE_LOCKS];
} ContentionLocks;

static ContentionLocks *sh;

size_t
contention_locks_shmem_size(void)
{
	return sizeof(ContentionLocks);
}

void
contention_locks_shmem_init(void *mem)
{
	sh = mem;
	memset(mem, 0, sizeof(ContentionLocks));
}

uint32_t
contention_lock_of(Slice key)
{
	return (uint32_t) hash64(key.data, key.len, 0) >> 1;
}

static KeyLock *
key_lock(uint32_t lock)
{
	return &sh->lock[lock & (KEY_LOCKS - 1)];
}

bool
contention_lock_is_held(uint32_t lock)
{
	const KeyLock *t = key_lock(lock);

	return atomic_load_explicit(&t->word, memory_order_relaxed) != 0 && atomic_load(&t->name) == lock;
}

static uint32_t
my_owner(void)
{
	return (uint32_t) my_slot_no + 1;
}

/*
 * Sleeps until the lock's word may have changed, at most until `until`. Returns false if the waiter gives up, because
 * its deadline has passed or its client has disconnected (rule P7).
 */
static bool
await_lock(KeyLock *t, uint32_t word, uint64_t now, uint64_t until, ContentionWait *w)
{
	w->gave_up = now >= w->deadline_ns || work_client_has_gone(w->since_ns, now);
	if (w->gave_up)
		return false;
	if (until > w->deadline_ns)
		until = w->deadline_ns;
	if (until > now + CLIENT_LOOK_NS)
		until = now + CLIENT_LOOK_NS;
	if ((word & AWAITED) != 0 || atomic_compare_exchange_strong(&t->word, &word, word | AWAITED)) {
		WaitsFor before = activity_wait(WAITS_FOR_KEY);

		stopwatch_wait();
		park(&t->word, word | AWAITED, (until - now) / 1000 + 1);
		stopwatch_waited(SPENT_CONFLICTS);
		(void) activity_wait(before);
	}
	return true;
}

/*
 * Takes a lock for `lasts_ns`, and waits for it until the deadline. Returns when it expires, or 0 if it was not taken.
 */
static uint64_t
take_lock(KeyLock *t, uint64_t lasts_ns, uint64_t deadline_ns)
{
	ContentionWait w = { clock_mono_ns(), deadline_ns, false };
	uint32_t mine = my_owner();

	while (!child_stop) {
		uint32_t word = atomic_load(&t->word);
		uint64_t now = clock_mono_ns(), until = atomic_load(&t->void_ns);

		if (now >= deadline_ns && deadline_ns != CONTENTION_LOCK_NO_WAIT)
			return 0;
		if (word == 0 || now >= until) {
			atomic_store(&t->void_ns, now + lasts_ns);
			if (atomic_compare_exchange_strong(&t->word, &word, mine | (word & AWAITED)))
				return now + lasts_ns;
			continue;
		}
		mine |= AWAITED;
		if (!await_lock(t, word, now, until, &w))
			break;
	}
	return 0;
}

bool
contention_lock_acquire(uint32_t lock, uint64_t deadline_ns)
{
	if (take_lock(key_lock(lock), CONTENTION_LOCK_MS * UINT64_C(1000000), deadline_ns) == 0)
		return false;
	atomic_store(&key_lock(lock)->name, lock);
	return true;
}

static void
block_plain_writes(KeyLock *t)
{
	uint32_t word = atomic_load(&t->word);
	uint64_t until = atomic_load(&t->void_ns), blocking = atomic_load(&sh->blocking_ns);

	while ((word & OWNER) == my_owner() && (word & BLOCKS_PLAIN_WRITES) == 0 &&
		   !atomic_compare_exchange_weak(&t->word, &word, word | BLOCKS_PLAIN_WRITES))
		;
	while (blocking < until && !atomic_compare_exchange_weak(&sh->blocking_ns, &blocking, until))
		;
}

void
contention_lock_block_plain_writes(uint32_t lock)
{
	block_plain_writes(key_lock(lock));
}

static void
release_lock(KeyLock *t)
{
	uint32_t word = atomic_load(&t->word);

	while ((word & OWNER) == my_owner())
		if (atomic_compare_exchange_weak(&t->word, &word, 0)) {
			/*
			 * If plain writes sleep here, wake all sleepers: a plain write takes no lock, so it would not wake the next
			 * one.
			 */
			if ((word & AWAITED) != 0)
				unpark(&t->word, (word & BLOCKS_PLAIN_WRITES) != 0 ? INT32_MAX : 1);
			return;
		}
}

void
contention_lock_release(uint32_t lock)
{
	release_lock(key_lock(lock));
}

static bool
another_owner_blocks_writes(KeyLock *t, uint64_t now)
{
	uint32_t word = atomic_load(&t->word);

	return (word & BLOCKS_PLAIN_WRITES) != 0 && (word & OWNER) != my_owner() &&
		   now < atomic_load(&t->void_ns);
}

/* ---- spans */

static Slice
cut_bound(Slice key)
{
	return slice_of(key.data, key.len < BOUND_BYTES ? key.len : BOUND_BYTES);
}

static void
store_bound(Bound *b, Slice key)
{
	key = cut_bound(key);
	for (size_t i = 0; i < key.len; i++)
		atomic_store_explicit(&b->bytes[i], key.data[i], memory_order_relaxed);
	atomic_store_explicit(&b->len, (uint8_t) key.len, memory_order_relaxed);
}

/* Compares like slice_cmp() the bound with the first BOUND_BYTES of the key. */
static int
compare_bound(Bound *b, Slice key)
{
	uint8_t bytes[BOUND_BYTES], len = atomic_load_explicit(&b->len, memory_order_relaxed);

	for (size_t i = 0; i < len; i++)
		bytes[i] = atomic_load_explicit(&b->bytes[i], memory_order_relaxed);
	return slice_cmp(slice_of(bytes, len), cut_bound(key));
}

/* Does a span of the lock overlap the keys from `first` to `last`? `among` has a bit for each span that counts. */
static bool
spans_have(RangeLock *t, Slice first, Slice last, uint32_t among)
{
	uint32_t spans = atomic_load(&t->spans);
	CheckedRange r = range_names(cut_bound(first), cut_bound(last));

	for (uint32_t i = 0; i < spans; i++)
		if ((among >> i & 1) != 0 && compare_bound(&t->first[i], r.last) <= 0 &&
			compare_bound(&t->last[i], r.first) >= 0)
			return true;
	return false;
}

/* Do keys lie between these two of one keyspace that the client may neither read nor write? */
static bool
has_foreign_keys(Slice from, Slice to)
{
	return !permissions_on_all(PERM_READ) && from.data[0] != KEYSPACE_SYSTEM && from.len >= op_key_before() &&
		   to.len >= op_key_before() &&
		   !permissions_grant_span(op_key_given(from), op_key_given(to), PERM_READ_WRITE);
}

/*
 * Rates the gap between a range and the next one: gaps with higher numbers are merged first. A gap between keyspaces is
 * 0. A gap with keys of other users, who should not wait for the lock, is 1. Any other gap is 1 plus the number of
 * bytes that its two ends have in common.
 */
static size_t
narrowness(const CheckedRange *before)
{
	Slice a = cut_bound(before[0].last), b = cut_bound(before[1].first);
	size_t n = 0;

	while (n < a.len && n < b.len && a.data[n] == b.data[n])
		n++;
	if (n == 0)
		return 0;
	return has_foreign_keys(before[0].last, before[1].first) ? 1 : 1 + n;
}

/*
 * Merges n > 0 ranges into at most SPANS spans, and returns their number. The widest gaps stay: first those between
 * keyspaces, then those between the prefixes of users.
 */
static size_t
join_ranges(const CheckedRange *ranges, size_t n, CheckedRange spans[SPANS])
{
	size_t gaps[BOUND_BYTES + 2] = { 0 }, room = SPANS - 1, narrowest = 0, last = 0;

	for (size_t i = 0; i + 1 < n; i++)
		gaps[narrowness(&ranges[i])]++;
	for (; narrowest <= BOUND_BYTES && gaps[narrowest] < room; narrowest++)
		room -= gaps[narrowest];
	spans[0] = ranges[0];
	for (size_t i = 1; i < n; i++) {
		size_t gap = narrowness(&ranges[i - 1]);

		if (gap < narrowest || (gap == narrowest && room > 0)) {
			room -= gap == narrowest;
			spans[++last].first = ranges[i].first;
		}
		spans[last].last = ranges[i].last;
	}
	return last + 1;
}

Status
range_lock_merge_ranges(RangeCheck *all, RangeCheck *more)
{
	CheckedRange spans[SPANS];
	size_t n;
	const CheckedRange *ranges = range_check_ranges(all, &n);

	if (range_check_is_empty(more))
		return ST_OK;
	for (size_t i = 0; i < n; i++)
		KV_TRY(range_check_add(more, ranges[i].first, ranges[i].last, false));
	ranges = range_check_ranges(more, &n);
	n = join_ranges(ranges, n, spans);
	range_check_free(all);
	*all = (RangeCheck){ 0 };
	for (size_t i = 0; i < n; i++)
		KV_TRY(range_check_add(all, spans[i].first, spans[i].last, false));
	range_check_free(more);
	*more = (RangeCheck){ 0 };
	return ST_OK;
}

/* The spans that a range lock is to cover, in local memory. */
typedef struct Spans {
	CheckedRange span[SPANS];
	size_t n;
	uint32_t written;
	/* This owns the bytes to which the bounds in `span` point. */
	RangeCheck names;
} Spans;

/*
 * Computes the spans of a range lock. Hashed keys count by their names without the slot, because only then do a user's
 * keys lie together. System keys, such as the text of a script, belong to all users, so they count only if there are no
 * others. If memory runs out, the ranges are used as they are.
 */
static void
make_spans(const CheckedRange *ranges, size_t n, RangeCheck *writes, Spans *s)
{
	Status st = ST_OK;

	for (;
		 n > 1 && ranges->first.data[0] == KEYSPACE_SYSTEM && ranges[n - 1].first.data[0] != KEYSPACE_SYSTEM;
		 n--)
		ranges++;
	*s = (Spans){ 0 };
	for (size_t i = 0; i < n && st == ST_OK; i++) {
		CheckedRange r = range_names(ranges[i].first, ranges[i].last);

		st = range_check_add(&s->names, r.first, r.last, false);
	}
	if (st == ST_OK)
		ranges = range_check_ranges(&s->names, &n);
	s->n = join_ranges(ranges, n, s->span);
	for (size_t i = 0; i < s->n; i++)
		if (writes == NULL || range_check_has(writes, s->span[i].first, s->span[i].last))
			s->written |= UINT32_C(1) << i;
}

static void
store_spans(RangeLock *t, const Spans *s)
{
	for (size_t i = 0; i < s->n; i++) {
		store_bound(&t->first[i], s->span[i].first);
		store_bound(&t->last[i], s->span[i].last);
	}
	atomic_store(&t->written, s->written);
	atomic_store(&t->spans, (uint32_t) s->n);
}

/* ---- owners of range locks */

/* Returns this process's range lock, or the end of the array if it has none. */
static RangeLock *
own_or_end(void)
{
	RangeLock *t = sh->ranges;

	while (t < sh->ranges + RANGE_LOCKS && (atomic_load(&t->lock.word) & OWNER) != my_owner())
		t++;
	return t;
}

static RangeLock *
own_ranges(void)
{
	RangeLock *t = own_or_end();

	return t < sh->ranges + RANGE_LOCKS ? t : NULL;
}

/*
 * Returns the first range lock before `end` that another process holds on any of these spans, if one of the two
 * processes writes there. Returns NULL if there is none.
 */
static RangeLock *
find_overlapping_lock(const Spans *s, const RangeLock *end)
{
	uint64_t now = clock_mono_ns();

	for (RangeLock *t = sh->ranges; t < end; t++)
		for (size_t i = 0; i < s->n && another_owner_blocks_writes(&t->lock, now); i++)
			if (spans_have(t, s->span[i].first, s->span[i].last,
						   (s->written >> i & 1) != 0 ? ALL_SPANS : atomic_load(&t->written)))
				return t;
	return NULL;
}

/*
 * Picks the range lock that a user should take: a free one if possible. A user that already has its share waits for one
 * of its own instead.
 */
static RangeLock *
range_lock_for_user(uint32_t user)
{
	RangeLock *unused = NULL, *of_user = NULL;
	uint64_t now = clock_mono_ns();
	int taken = 0;

	for (RangeLock *t = sh->ranges + RANGE_LOCKS; t-- > sh->ranges;) {
		if (atomic_load(&t->lock.word) == 0 || now >= atomic_load(&t->lock.void_ns)) {
			unused = t;
		} else if (atomic_load(&t->lock.name) == user) {
			of_user = t;
			taken++;
		}
	}
	if (unused != NULL && taken < RANGE_LOCKS_OF_USER)
		return unused;
	return of_user != NULL ? of_user : &sh->ranges[user % RANGE_LOCKS];
}

/* Two processes may take different locks for the same keys at once. The one whose lock is later in the array yields. */
uint64_t
range_lock_acquire(const CheckedRange *ranges, size_t n, RangeCheck *writes, uint64_t lasts_ns,
				   uint64_t deadline_ns)
{
	uint32_t user = contention_lock_of(slice_str(identity()->user));
	uint64_t until;
	Spans spans;

	make_spans(ranges, n, writes, &spans);
	for (;;) {
		RangeLock *t = find_overlapping_lock(&spans, sh->ranges + RANGE_LOCKS);

		range_lock_release();
		t = t != NULL ? t : range_lock_for_user(user);
		until = take_lock(&t->lock, lasts_ns, deadline_ns);
		if (until == 0)
			break;
		atomic_store(&t->taken_ns, until - lasts_ns);
		atomic_store(&t->lock.name, user);
		atomic_store(&t->all_ns, 0);
		store_spans(t, &spans);
		block_plain_writes(&t->lock);
		if (find_overlapping_lock(&spans, t) == NULL)
			break;
	}
	range_check_free(&spans.names);
	return until;
}

void
range_lock_set_ranges(const CheckedRange *ranges, size_t n, RangeCheck *writes)
{
	RangeLock *t = own_ranges();
	Spans spans;

	if (t == NULL)
		return;
	make_spans(ranges, n, writes, &spans);
	store_spans(t, &spans);
	range_check_free(&spans.names);
}

void
range_lock_block_all_keys(uint64_t until_ns)
{
	RangeLock *t = own_ranges();

	if (t != NULL)
		atomic_store(&t->all_ns, until_ns);
}

uint64_t
range_lock_extend(uint64_t until_ns)
{
	RangeLock *t = own_ranges();

	if (t == NULL)
		return 0;
	if (atomic_load(&t->lock.void_ns) < until_ns)
		atomic_store(&t->lock.void_ns, until_ns);
	block_plain_writes(&t->lock);
	return atomic_load(&t->lock.void_ns);
}

void
range_lock_release(void)
{
	RangeLock *t = own_ranges();

	if (t != NULL)
		release_lock(&t->lock);
}

/* ---- other writers */

bool
contention_locks_block_writes(void)
{
	return atomic_load_explicit(&sh->blocking_ns, memory_order_relaxed) != 0;
}

/* Clears blocking_ns once it has passed, so that later writes need not look at the locks. Returns the present time. */
static uint64_t
clear_blocking_flag(void)
{
	uint64_t blocking = atomic_load(&sh->blocking_ns), now = clock_mono_ns();

	/* The exchange fails if another owner has begun to block writes meanwhile. */
	if (blocking != 0 && now >= blocking)
		atomic_compare_exchange_strong(&sh->blocking_ns, &blocking, 0);
	return now;
}

void
contention_lock_await(Slice key, ContentionWait *w)
{
	uint32_t lock = contention_lock_of(key), word;
	KeyLock *t = key_lock(lock);

	while (((word = atomic_load(&t->word)) & BLOCKS_PLAIN_WRITES) != 0 && atomic_load(&t->name) == lock &&
		   !child_stop) {
		uint64_t now = clock_mono_ns(), until = atomic_load(&t->void_ns);

		if (now >= until || !await_lock(t, word, now, until, w))
			break;
	}
	(void) clear_blocking_flag();
}

/*
 * Waits for the present owner of a range lock. If in_spans is false, the wait lasts only while the owner blocks all
 * keys. The owner can shorten that wait, but not prolong it.
 */
static void
await_owner(RangeLock *t, bool in_spans, ContentionWait *w)
{
	uint64_t taken = atomic_load(&t->taken_ns), most = in_spans ? UINT64_MAX : atomic_load(&t->all_ns);
	uint32_t word;

	while (((word = atomic_load(&t->lock.word)) & BLOCKS_PLAIN_WRITES) != 0 &&
		   atomic_load(&t->taken_ns) == taken && !child_stop) {
		uint64_t now = clock_mono_ns(), until = atomic_load(in_spans ? &t->lock.void_ns : &t->all_ns);

		if (now >= until || now >= most ||
			!await_lock(&t->lock, word, now, in_spans ? until : now + STOPPED_LOOK_NS, w))
			return;
	}
}

/* An owner waits only for the range locks before its own in the array, so no two owners wait for each other. */
bool
range_lock_await(Slice first, Slice last, ContentionWait *w)
{
	uint64_t now = clear_blocking_flag();
	bool waited = false;

	for (RangeLock *t = sh->ranges, *end = own_or_end(); t < end && !w->gave_up; t++) {
		bool in_spans;

		if ((atomic_load(&t->lock.word) & BLOCKS_PLAIN_WRITES) == 0)
			continue;
		in_spans = spans_have(t, first, last, ALL_SPANS);
		if (in_spans || now < atomic_load(&t->all_ns)) {
			await_owner(t, in_spans, w);
			waited = true;
		}
	}
	return waited;
}

bool
contention_lock_would_block(Slice first, Slice last, uint64_t before_ns)
{
	uint64_t now = clear_blocking_flag();
	uint32_t lock = contention_lock_of(first);

	for (RangeLock *t = sh->ranges, *end = own_or_end(); t < end; t++)
		if (another_owner_blocks_writes(&t->lock, now) && atomic_load(&t->taken_ns) < before_ns &&
			(now < atomic_load(&t->all_ns) || spans_have(t, first, last, ALL_SPANS)))
			return true;
	return now < before_ns && contention_lock_is_held(lock) &&
		   another_owner_blocks_writes(key_lock(lock), now);
}
