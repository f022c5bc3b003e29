/*
 * apart.c - remembers the latest pairs of keys for which a request was refused because they are in different shards.
 *
 * An atomic request needs all its keys in one shard. `kvctl shard refusals` shows these pairs, so that an operator can
 * bring them together. They are in a small table in shared memory. A pair replaces the last one with the same
 * *families*, or prefixes such as rq:job: (shard/joins.h), so that a frequent refusal does not hide a rare one. A
 * failed request may still be divided or routed again. So its pair is first only *expected*, and is kept if the client
 * gets that error.
 *
 * As bytes, little-endian, each pair is: u64 time, u8 independent, and two *cuts* (shortened keys, common/cut.h), each
 * after its u8 length. *Independent* means that the operator has waived atomicity across shards for both keys.
 */
#include "storage/apart.h"

#include <stdatomic.h>

#include "common/coding.h"
#include "common/elog.h"
#include "common/hash.h"
#include "common/process_local.h"
#include "port/clock.h"
#include "shard/joins.h"
#include "storage/spread.h"

#define SLOTS 32
#define WORDS (sizeof(ApartKeys) / sizeof(uint64_t))
#define LOG_MS 60000

typedef union Packed {
	uint64_t word[WORDS];
	ApartKeys keys;
} Packed;

/* One refused pair of keys. Any backend writes it. Readers skip a slot whose words do not have the hash `check`. */
typedef struct Slot {
	_Atomic uint64_t families, check, word[WORDS];
} Slot;

typedef struct Shared {
	_Atomic uint64_t next, logged_ms; /* Any backend writes these. */
	Slot slot[SLOTS];
} Shared;

static Shared *sh; /* This is NULL in programs that serve no clients. */
static PROCESS_LOCAL Packed expected;
static PROCESS_LOCAL Status expected_code;
static PROCESS_LOCAL bool is_repeated;
/* A hash of the message that apart_expect() saw, or 0 if no failure is expected. */
static PROCESS_LOCAL uint64_t expected_failure;

size_t
apart_shmem_size(void)
{
	return sizeof *sh;
}

void
apart_shmem_init(void *mem)
{
	sh = mem; /* New shared memory is zero. */
}

static uint64_t
this_failure(void)
{
	return hash64(status_detail(), strlen(status_detail()), 0) | 1;
}

void
apart_expect(Status code, const Cut key[2], bool breaks)
{
	is_repeated = breaks;
	memcpy(expected.keys.key, key, sizeof expected.keys.key);
	expected_failure = this_failure();
	expected_code = code;
}

static Slot *
slot_for(const Cut key[2])
{
	Join j;
	uint64_t families = hash64(join_of_keys(&key[0], &key[1], &j) ? j.family : key, sizeof j.family, 0);
	Slot *s;

	for (s = sh->slot; s < sh->slot + SLOTS; s++)
		if (atomic_load(&s->families) == families)
			return s;
	s = &sh->slot[atomic_fetch_add(&sh->next, 1) % SLOTS];
	atomic_store(&s->families, families);
	return s;
}

static void
keep(Packed *p)
{
	uint64_t logged = atomic_load(&sh->logged_ms);
	Slot *s = slot_for(p->keys.key);

	p->keys.time_ms = clock_wall_ms();
	p->keys.independent = apart_are_independent(p->keys.key);
	for (size_t i = 0; i < WORDS; i++)
		atomic_store(&s->word[i], p->word[i]);
	atomic_store(&s->check, hash64(p->word, sizeof p->word, 0));
	if (p->keys.time_ms - logged >= LOG_MS &&
		atomic_compare_exchange_strong(&sh->logged_ms, &logged, p->keys.time_ms))
		elog(LOG_LEVEL_LOG, "a request was refused because its keys are apart: kvctl shard refusals names "
							"them, and the cure");
}

bool
apart_are_independent(const Cut key[2])
{
	return spread_is_independent((unsigned) cut_database(&key[0]), cut_key(&key[0])) &&
		   spread_is_independent((unsigned) cut_database(&key[1]), cut_key(&key[1]));
}

Status
apart_record_answer(Status code, bool in_transaction)
{
	if (sh == NULL || code != expected_code || expected_failure == 0 || expected_failure != this_failure())
		return code;
	if (in_transaction && is_repeated)
		return ST_OK;
	expected_failure = 0;
	keep(&expected);
	return ST_CROSS_SHARD;
}

Status
apart_encode(Buf *out)
{
	for (Slot *s = sh->slot; s < sh->slot + SLOTS; s++) {
		uint8_t head[sizeof(uint64_t) + 1];
		Packed p;

		for (size_t i = 0; i < WORDS; i++)
			p.word[i] = atomic_load(&s->word[i]);
		if (p.keys.time_ms == 0 || hash64(p.word, sizeof p.word, 0) != atomic_load(&s->check))
			continue;
		put_u64(head, p.keys.time_ms);
		head[sizeof(uint64_t)] = p.keys.independent;
		KV_TRY(buf_append(out, head, sizeof head));
		for (int i = 0; i < 2; i++) {
			KV_TRY(buf_append(out, &p.keys.key[i].len, 1));
			KV_TRY(buf_append_slice(out, cut_slice(&p.keys.key[i])));
		}
	}
	return ST_OK;
}

Status
apart_decode(Slice bytes, ApartKeysArray *list)
{
	for (Reader r = reader_of(bytes.data, bytes.len); reader_left(&r) > 0;) {
		ApartKeys a = { .time_ms = read_u64(&r) };

		a.independent = read_u8(&r) != 0;
		for (int i = 0; i < 2; i++)
			if (!cut_from_bytes(read_bytes(&r, read_u8(&r)), &a.key[i]) || !reader_ok(&r))
				return status_fail(ST_BAD_REQUEST, "the list of refused keys is invalid");
		KV_TRY(buf_append(&list->buf, &a, sizeof a));
	}
	return ST_OK;
}
