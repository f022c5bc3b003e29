/*
 * hot_keys.h - which keys clients read and write most at this node, estimated from a sample. Shared memory.
 *
 * Operators want to find the keys that cause a load, and counting every access would slow all requests down.
 *
 * Each client counts accesses down, and samples the one at which it reaches 0. That one stands for all since the last
 * sample. A quiet client samples every access, and a busy one about every HOT_KEYS_GAP-th.
 */
#ifndef BACKEND_HOT_KEYS_H
#define BACKEND_HOT_KEYS_H

#include "backend/client.h"
#include "backend/key_use.h"
#include "common/bytes.h"
#include "common/process_local.h"
#include "common/user.h"
#include "storage/op.h"

#define HOT_KEYS_GAP 256
/* The number of keys that are tracked at a time, and the number that is listed unless a client asks for more. */
#define HOT_KEYS_MAX 512
#define HOT_KEYS_USUAL 20
/* Hot keys are cut to this length. No grant has a longer prefix, so a cut key still decides which users may see it. */
#define HOT_KEY_BYTES USER_PREFIX_MAX

/* Returns the bytes of shared memory that hot keys need. The postmaster calls this before it forks. */
size_t hot_keys_shmem_size(void);
void hot_keys_shmem_init(void *mem);

/* ---- accesses to internal keys, after their permission was checked. They count for idle times, too. */

void hot_keys_sample(Slice key);
void hot_keys_sample_op(const Op *op);
void hot_keys_sample_many(const Slice *keys, int n);

static inline void
hot_keys_read(Slice key)
{
	key_use_record(key);
	if (__builtin_expect(--my_client->hot_pace.left < 0, 0))
		hot_keys_sample(key);
}

static inline void
hot_keys_read_many(const Slice *keys, int n)
{
	key_use_record_many(keys, n);
	my_client->hot_pace.left -= n;
	if (__builtin_expect(my_client->hot_pace.left < 0, 0))
		hot_keys_sample_many(keys, n);
}

static inline void
hot_keys_written(const Op *op)
{
	if (op->kind != OP_CHECK)
		key_use_record(op->key);
	if (__builtin_expect(--my_client->hot_pace.left < 0, 0))
		hot_keys_sample_op(op);
}

/*
 * Accesses between these two calls are not sampled, but still count for idle times. hot_keys_resume() takes the result
 * of hot_keys_pause().
 */
int hot_keys_pause(void);
void hot_keys_resume(int left);

/* ---- keys that are hot at a follower also count in its leader's sample (rule R9) */

/* Returns when a follower's reports of hot keys are due, by clock_mono_ns(), or UINT64_MAX if none waits. */
uint64_t hot_report_due_ns(void);
/* Calls put() with the report of each key that has enough unreported reads (doc/dev/protocol-nodes.md). */
void hot_report_take(void (*put)(void *arg, Slice report), void *arg);
/* On the leader, adds a follower's report to the sample. Returns BAD_REQUEST if the report is malformed. */
KV_CHECK Status hot_report_apply(Slice report);

/* ---- the last minute */

typedef struct HotKey {
	uint64_t reads, writes;
	int database;
	size_t len;
	/* The key as clients name it. */
	uint8_t key[HOT_KEY_BYTES];
} HotKey;

typedef ARRAY_OF(HotKey) HotKeyArray;

/* Append the `most` hottest keys that the client may read to *out, as HotKey[], the hottest first. REQUIRES no read. */
KV_CHECK Status hot_keys_list(size_t most, HotKeyArray *out);
/* Puts the keys in that order, and keeps the first `most`. */
void hot_keys_keep_hottest(HotKeyArray *keys, size_t most);
/*
 * Returns the reads and writes of an internal key in the last minute, or 0 if it is not in the sample. This checks no
 * permission.
 */
uint64_t hot_keys_accesses(Slice key);

#endif
