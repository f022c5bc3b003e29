/*
 * resp_digests.c - the digests of loaded scripts, in shared memory.
 *
 * EVALSHA names a script by the SHA-1 of its text, its *digest*. kvd runs some well-known scripts as C code
 * (resp_builtin.h), but libraries write them with different spaces and quotes, so not all digests are known in advance.
 * This table learns them when a text arrives, and is shared because EVALSHA may come to another process. It may forget:
 * at worst, the client gets NOSCRIPT and resends the text.
 *
 * Any backend writes any entry, without a lock. An entry is one word: 56 bits of the digest, and the script's number
 * plus one. Other bits of the digest choose the bucket. Only a full bucket forgets an entry: one of the user
 * that has the most there (rule P7).
 */
#include "resp_digests.h"

#include <stdatomic.h>

#include "backend/resp.h"
#include "backend/share.h"
#include "common/coding.h"

enum { BUCKETS = 1024, BUCKET_SIZE = 8 };
#define SCRIPT_BITS UINT64_C(0xff)

static _Atomic uint64_t *entries;
/*
 * For each entry, the account of the user that has loaded it. An entry that several users have loaded gets an account
 * of its own.
 */
static _Atomic uint16_t *accounts;

size_t
resp_digests_shmem_size(void)
{
	return (sizeof *entries + sizeof *accounts) * BUCKETS * BUCKET_SIZE;
}

Status
resp_digests_shmem_init(void *mem)
{
	entries = mem;
	accounts = (_Atomic uint16_t *) (void *) (entries + (size_t) BUCKETS * BUCKET_SIZE);
	memset(mem, 0, resp_digests_shmem_size());
	return ST_OK;
}

static _Atomic uint64_t *
bucket_of(const uint8_t digest[SHA1_SIZE])
{
	return entries + (size_t) (get_u16(digest + 8) % BUCKETS) * BUCKET_SIZE;
}

static uint64_t
tag_of(const uint8_t digest[SHA1_SIZE])
{
	return get_u64(digest) & ~SCRIPT_BITS;
}

void
resp_digests_put(const uint8_t digest[SHA1_SIZE], size_t script)
{
	_Atomic uint64_t *bucket = bucket_of(digest);
	_Atomic uint16_t *owner = accounts + (bucket - entries);
	uint64_t entry = tag_of(digest) | (script + 1);
	uint16_t account = share_account();
	int victim = 0, most = 0;

	for (int i = 0; i < BUCKET_SIZE; i++) {
		uint64_t found = atomic_load(&bucket[i]);

		if ((found == 0 && atomic_compare_exchange_strong(&bucket[i], &found, entry)) || found == entry) {
			owner[i] = found == 0 || owner[i] == account ? account : (uint16_t) (SHARE_ACCOUNTS + i);
			return;
		}
	}
	for (int i = 0; i < BUCKET_SIZE; i++) {
		int at = (digest[10] + i) % BUCKET_SIZE, n = owner[at] == account;

		for (int j = 0; j < BUCKET_SIZE; j++)
			n += owner[j] == owner[at];
		victim = n > most ? at : victim;
		most = n > most ? n : most;
	}
	atomic_store(&bucket[victim], entry);
	owner[victim] = account;
}

bool
resp_digests_get(const uint8_t digest[SHA1_SIZE], size_t *script)
{
	_Atomic uint64_t *bucket = bucket_of(digest);

	for (int i = 0; i < BUCKET_SIZE; i++) {
		uint64_t entry = atomic_load(&bucket[i]);

		if (entry != 0 && (entry & ~SCRIPT_BITS) == tag_of(digest)) {
			*script = (size_t) (entry & SCRIPT_BITS) - 1;
			return true;
		}
	}
	return false;
}
