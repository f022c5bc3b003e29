/*
 * resp_block_line.c - queues a client that blocks in BLPOP or its like among the waiters for its keys. Runs in a
 * backend.
 *
 * The client registers an *interest* in each key, so that a change wakes it (storage/wait.h). To avoid a thundering
 * herd, a change wakes only the first waiter of a key's queue (its *line*). At a follower, that one would keep the
 * others waiting until its pop is committed. So each waiter *claims* an element of the local copy, and wakes the next
 * one if more are left (rule B4).
 */
#include "backend/sleep.h"
#include "common/hash.h"
#include "resp_block_state.h"
#include "types/collection.h"

/*
 * A key with at most this many elements is served one waiter at a time. Tries that are under way together may overtake
 * each other, which is not worth it for a few elements.
 */
#define ONE_BY_ONE_MAX 4
#define CLAIM_CELLS 512
#define CLAIMS_MASK UINT64_C(0xffffff)

/*
 * The claims of waiters on elements, in shared memory that any backend writes. A cell has a hash of a key and its
 * version in the high bits, and the number of claims in CLAIMS_MASK.
 */
static _Atomic uint64_t *claims;

size_t
resp_block_shmem_size(void)
{
	return CLAIM_CELLS * sizeof *claims;
}

void
resp_block_shmem_init(void *mem)
{
	claims = memset(mem, 0, resp_block_shmem_size());
}

static Slice
key_at(RespClient *k, int i)
{
	RespKeys keys = resp_keys(&k->block->inner);

	return resp_internal(k, keys.first[(size_t) i * keys.step]);
}

static Interest
interest_at(RespClient *k, int i)
{
	const RespBlock *b = k->block;
	Slice key = key_at(k, i), group;
	Interest interest = b->in_line ? interest_first(key) : interest_key(key);

	/* Consumers of a group queue up, because what one consumer does not find, no other would. */
	if (!b->only_looks && resp_reads_for_group(&b->inner, &group))
		interest = interest_first_in(key, group);
	interest.since_ns = b->since_ns;
	return interest;
}

void
block_remove_interests(RespClient *k)
{
	for (int i = 0; i < k->block->interests; i++)
		wait_remove(interest_at(k, i));
	k->block->interests = 0;
}

void
resp_block_stall(Client *c)
{
	RespClient *k = resp_client(c);

	if (k->block == NULL || k->block->interests == 0 || k->block->step == BLOCK_AWAITS)
		return;
	block_remove_interests(k);
	block_leave_gateway_queue(k->block);
	/* Without its interests, no change would wake the parked client, so make it due at once. */
	if (c->park.on == PARK_CHANGE)
		c->park.until_ns = 1;
}

/*
 * A waiter that ignores a key of another type leaves the queues, or it would hold up the waiters that want that type.
 */
bool
block_renew_interests(RespClient *k)
{
	RespBlock *b = k->block;

	if (b->wait.keys == 0 || (b->interests > 0 && (b->wait.in_line || !b->in_line)))
		return false;
	block_remove_interests(k);
	b->in_line = b->wait.in_line;
	if (b->since_ns == 0)
		b->since_ns = clock_mono_ns();
	for (; b->interests < b->wait.keys; b->interests++)
		wait_add(interest_at(k, b->interests));
	return true;
}

/*
 * Adds a claim, and returns how many this version of the key has now. A wrong number costs only a try, or a short wait.
 */
static uint64_t
add_claim(Slice key, const Entry *e)
{
	uint64_t hash = hash64(key.data, key.len, 0), tag = hash_mix(hash + e->version) & ~CLAIMS_MASK, before,
			 now;
	_Atomic uint64_t *cell = &claims[hash % CLAIM_CELLS];

	before = atomic_load(cell);
	do
		now = ((before & ~CLAIMS_MASK) == tag ? before : tag) + 1;
	while (!atomic_compare_exchange_weak(cell, &before, now));
	return now & CLAIMS_MASK;
}

/* Returns how many elements can be popped from the entry, which is 0 unless it is a list or a sorted set. */
static uint64_t
elements_of(const Entry *e)
{
	Head head;

	if (!e->typed || e->value.data == NULL || head_decode(e->value, &head) != ST_OK)
		return 0;
	return head.type == TYPE_LIST || head.type == TYPE_ZSET ? head.count : 0;
}

static bool
claim_leaves_more(Slice key, const Entry *e)
{
	uint64_t elements = elements_of(e);

	return elements > ONE_BY_ONE_MAX && add_claim(key, e) < elements;
}

static bool
begin_look(Client *c)
{
	static const ReadOptions local = { .freshness = READ_LOCAL, .timeout_ms = RESP_DEADLINE_MS };

	return op_begin_read(c, &local) == ST_OK;
}

/* Ends a read of the local copy. If the read would have had to wait, that is cancelled, because it is only a hint. */
static void
end_look(Client *c)
{
	op_end_read(c);
	client_cancel_needs_backend(c);
	client_unpark(c);
}

bool
block_leaves_more(RespClient *k, int key)
{
	Entry e;
	bool more = key < k->block->wait.keys && begin_look(&k->client) &&
				op_peek_internal(&k->client, key_at(k, key), &e) == ST_OK &&
				claim_leaves_more(key_at(k, key), &e);

	end_look(&k->client);
	return more;
}

bool
block_claim_element(RespClient *k, int first)
{
	bool may_try = !begin_look(&k->client), found = false;

	for (int i = first; !may_try && i < k->block->interests; i++) {
		Slice key = key_at(k, i);
		Entry e;
		Status st = op_peek_internal(&k->client, key, &e);
		uint64_t elements = st == ST_OK ? elements_of(&e) : 0;

		found |= st == ST_OK;
		may_try = st != ST_NOT_FOUND && (elements == 0 || add_claim(key, &e) <= elements);
	}
	end_look(&k->client);
	return may_try || !found;
}

/*
 * If the follower's copy shows no element, the try at the leader is skipped. That saves a round trip, whose outcome a
 * failover could leave unknown.
 */
bool
block_look_at_copy(RespClient *k)
{
	RespBlock *b = k->block;
	Client *c = &k->client;
	bool empty = b->in_line && client_check_leader() == ST_OK && begin_look(c), more = false;

	for (int i = 0; empty && i < b->interests; i++) {
		Slice key = key_at(k, i);
		Entry e;
		Status st = op_peek_internal(c, key, &e);

		empty = st == ST_NOT_FOUND && permissions_key(key, PERM_READ_WRITE) == ST_OK;
		more = st == ST_OK && !b->has_woken_next && claim_leaves_more(key, &e);
	}
	end_look(c);
	if (more)
		block_remove_interests(k);
	b->has_woken_next |= more;
	return !empty;
}
