/*
 * access.c - change numbers that tell a process when its cached permissions are stale (storage/access.h).
 *
 * Reading the users for each request would be slow, so processes cache them and compare a number in shared memory.
 * One number rises with each change of the users or the login mode. A second one also changes with the shard's
 * ranges, so a single load covers all that a request is checked against.
 */
#include "storage/access.h"

#include "common/user.h"
#include "ipc/stop_point.h"
#include "kvstore_internal.h"

static const _Atomic uint64_t none;
const _Atomic uint64_t *access_epoch_word = &none; /* This is replaced once shared memory exists. */

void
access_shmem_init(void)
{
	access_epoch_word = &kvs->access_epoch_value;
}

uint64_t
access_number(void)
{
	return kvs == NULL ? 0 : atomic_load_explicit(&kvs->access, memory_order_acquire);
}

static void
set_number(uint64_t version)
{
	atomic_store(&kvs->access, version);
	access_advance_epoch();
}

void
access_advance_epoch(void)
{
	atomic_fetch_add(&kvs->access_epoch_value, 1);
}

bool
access_is_about(Slice key)
{
	return key.len > 1 && key.data[0] == KEYSPACE_SYSTEM &&
		   (key.data[1] == USER_TAG || key.data[1] == USER_TAG_MODE || key.data[1] == USER_TAG_TOKEN);
}

void
access_apply(Slice key, uint64_t version)
{
	if (!access_is_about(key))
		return;
	set_number(version);
	stop_point("users");
}

/* The first user also stores the login mode, which then stays. So that key tells whether there ever were users. */
Status
access_open(void)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, slice_of(USER_MODE_KEY, USER_MODE_KEY_SIZE), &e);
	if (st == ST_OK)
		set_number(e.version);
	kvstore_end_read();
	return st == ST_NOT_FOUND ? ST_OK : st;
}
