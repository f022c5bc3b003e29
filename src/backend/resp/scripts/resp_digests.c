/*
 * resp_digests.c - the digests of loaded scripts, in shared memory.
 *
 * Any backend writes any entry, without a lock. An entry is one word: 56 bits of the digest, and the script's number
 * plus one. Other bits of the digest choose the bucket. Only a full bucket forgets an entry.
 */
#include "resp_digests.h"

#include <stdatomic.h>

#include "backend/resp.h"
#include "common/coding.h"

enum { BUCKETS = 1024, BUCKET_SIZE = 8 };
#define SCRIPT_BITS UINT64_C(0xff)

static _Atomic uint64_t *entries;

size_t
resp_digests_shmem_size(void)
{
	return sizeof *entries * BUCKETS * BUCKET_SIZE;
}

Status
resp_digests_shmem_init(void *mem)
{
	entries = mem;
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
	uint64_t entry = tag_of(digest) | (script + 1);

	for (int i = 0; i < BUCKET_SIZE; i++) {
		uint64_t found = atomic_load(&bucket[i]);

		if ((found == 0 && atomic_compare_exchange_strong(&bucket[i], &found, entry)) || found == entry)
			return;
	}
	atomic_store(&bucket[digest[10] % BUCKET_SIZE], entry);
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
