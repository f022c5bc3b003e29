/*
 * here.c - a backend over the whole engine, in this process.
 *
 * The engine, its disk, its clock and its sleep are kvmodel's (src/test/model/engine.c), so that nothing waits.
 */
#define _DEFAULT_SOURCE
#include "here.h"

#include <stdio.h>
#include <sys/mman.h>

#include "../../storage/kvstore_internal.h"
#include "backend/backend.h"
#include "backend/key_count.h"
#include "backend/key_use.h"
#include "backend/login.h"
#include "backend/refusals.h"
#include "backend/ops.h"
#include "backend/reported.h"
#include "backend/resp.h"
#include "backend/sleep.h"
#include "common/elog.h"
#include "faultfs.h"
#include "fuzz.h"
#include "ipc/latency.h"
#include "ipc/move_progress.h"
#include "ipc/shard_trouble.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "model.h"
#include "replication/replstate.h"
#include "storage/apart.h"
#include "storage/level.h"

#define IDLE_EVERY 64 /* inputs, then the background workers have a turn */
/* And all is merged: hundreds of small tables would make it slow, and try nothing new. */
#define MERGE_EVERY 65536

/* CONFIG has the postmaster read its files again; here the parent is whoever runs us, whom SIGHUP would end. */
void __wrap_child_signal(pid_t pid, int signo);
void
__wrap_child_signal(pid_t pid, int signo)
{
	(void) pid;
	(void) signo;
}

/* A client that would wait for a change leaves instead, because nobody else is there to make one. */
Status __wrap_client_sleep(Client *c, const ClientSleep *how, unsigned *woken);
Status
__wrap_client_sleep(Client *c, const ClientSleep *how, unsigned *woken)
{
	op_end_read(c);
	*woken = WOKEN_DEADLINE;
	return how->deadline_ns == 0 ? ST_OK : status_fail(ST_CLOSED, "the client has gone");
}

static void *
memory(size_t bytes)
{
	void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	FUZZ_CHECK(p != MAP_FAILED);
	return p;
}

void
here_start(void)
{
	ReplView v = { .self = 1, .leader = 1, .election_ms = 1000 };
	int slots;
	Prng g;

	if (world != NULL)
		return;
	world_make();
	world->tell = true;
	run_begin(1, &g);
	world->set.memtable_size = 8 * MB;
	world->set.segment_size = 262144;
	world->set.retention_ms = 0;
	fs = &disk_fs;
	engine_create();
	FUZZ_MUST(engine_open());
	FUZZ_MUST(engine_start());
	slots = procslot_count();
	latency_shmem_init(memory(latency_shmem_size()));
	nodestate_shmem_init(memory(nodestate_shmem_size()));
	replstate_shmem_init(memory(replstate_shmem_size(slots)), slots);
	backend_shmem_init(memory(backend_shmem_size(slots)), slots);
	shard_trouble_shmem_init(memory(shard_trouble_shmem_size()));
	move_progress_shmem_init(memory(move_progress_shmem_size()));
	apart_shmem_init(memory(apart_shmem_size()));
	FUZZ_MUST(login_shmem_init(memory(login_shmem_size(slots)), slots));
	FUZZ_MUST(reported_shmem_init(memory(reported_shmem_size())));
	FUZZ_MUST(resp_shmem_init(memory(resp_shmem_size())));
	FUZZ_MUST(resp_digests_shmem_init(memory(resp_digests_shmem_size())));
	FUZZ_MUST(refusals_shmem_init(memory(refusals_shmem_size())));
	FUZZ_MUST(resp_pause_shmem_init(memory(resp_pause_shmem_size())));
	FUZZ_MUST(key_count_shmem_init(memory(key_count_shmem_size())));
	FUZZ_MUST(key_use_shmem_init(memory(key_use_shmem_size())));
	resp_roster_shmem_init(memory(resp_roster_shmem_size(slots)), slots);
	resp_pubsub_shmem_init(memory(resp_pubsub_shmem_size(slots)), slots);
	atomic_store(&nodestate()->role, NODE_LEADER);
	replstate_publish(&v);
	replstate_set_heard(UINT64_MAX, 0); /* or every read would wait for other nodes */
	kvstore_set_level(LEVEL_NEWEST);
}

void
here_idle(void)
{
	static unsigned inputs;
	uint32_t ms;

	if (++inputs % IDLE_EVERY != 0)
		return;
	engine_wait(1000);
	engine_apply_all();
	FUZZ_MUST(kvstore_walwriter_step(&ms));
	if (inputs % MERGE_EVERY == 0)
		atomic_fetch_add(&kvs->compact_wanted, 1);
	engine_compact();
}
