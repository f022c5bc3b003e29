/*
 * resp_block_line.c - the interests of a blocked client, and its place among the waiters for a key. A backend.
 *
 * A change wakes only the first waiter. At a follower, that one would keep the others waiting until its pop is
 * committed. So each waiter *claims* an element of the local copy, and wakes the next one if more are left (rule B4).
 */
#include "backend/sleep.h"
#include "common/hash.h"
#include "resp_block_state.h"
#include "types/collection.h"

/* Tries that are under way together may overtake each other. So few elements are not worth that. */
#define ONE_BY_ONE_MAX 4
#define CLAIM_CELLS 512
#define CLAIMS_MASK UINT64_C(0xffffff)

/* Shared memory, which any backend writes. A cell has a hash of a key and its version, and the claims below that. */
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

	if (!b->only_looks &&
		resp_reads_for_group(&b->inner, &group)) /* what one consumer does not find, no other would */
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

/* A waiter that ignores a key of another type leaves the lines, or it would hold up those who want that type. */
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

/* True: the key has more elements than claims. A wrong answer costs only a try, or a sync. */
static bool
claim_leaves_more(Slice key, const Entry *e)
{
	uint64_t hash = hash64(key.data, key.len, 0), tag = hash_mix(hash + e->version) & ~CLAIMS_MASK, before,
			 now;
	_Atomic uint64_t *cell = &claims[hash % CLAIM_CELLS];
	Head head;

	if (!e->typed || e->value.data == NULL || head_decode(e->value, &head) != ST_OK ||
		head.count <= ONE_BY_ONE_MAX)
		return false;
	before = atomic_load(cell);
	do
		now = ((before & ~CLAIMS_MASK) == tag ? before : tag) + 1;
	while (!atomic_compare_exchange_weak(cell, &before, now));
	return (now & CLAIMS_MASK) < head.count;
}

/* A try that is left out saves a round trip, whose outcome a failover could leave unknown. */
bool
block_look_at_copy(RespClient *k)
{
	static const ReadOptions local = { .freshness = READ_LOCAL, .timeout_ms = RESP_DEADLINE_MS };
	RespBlock *b = k->block;
	Client *c = &k->client;
	bool empty = b->in_line && client_check_leader() == ST_OK && op_begin_read(c, &local) == ST_OK,
		 more = false;

	for (int i = 0; empty && i < b->interests; i++) {
		Slice key = key_at(k, i);
		Entry e;
		Status st = op_peek_internal(c, key, &e);

		empty = st == ST_NOT_FOUND && rights_key(key, RIGHTS_OF_KEYS) == ST_OK;
		more = st == ST_OK && !b->passed_turn && claim_leaves_more(key, &e);
	}
	op_end_read(c);
	(void) client_take_put_back(c); /* the look is not worth a wait */
	client_unpark(c);
	if (more)
		block_remove_interests(k);
	b->passed_turn |= more;
	return !empty;
}
