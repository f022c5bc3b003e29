/*
 * replstate.c - the published view of the consensus worker.
 *
 * Writer: consensus worker. Readers: every attached process, without a lock.
 *
 * There are two copies. The worker fills the older one and then raises the sequence number, whose lowest
 * bit names the newer copy. A reader copies that one and takes it if the number is still the same: only
 * then was it not filled anew meanwhile. So a worker that stands still or dies while it writes never holds
 * a reader up and leaves nothing half done.
 *
 * Order: the fence in replstate_publish() stands between raising the number and filling the other copy. A
 * reader that saw a word of the new filling therefore sees, behind its own fence, the raised number, and
 * tries again.
 */
#include "ipc/peer_times.h"
#include "port/clock.h"
#include "replication/replstate.h"

#include "common/kv_assert.h"
#include "replstate_internal.h"

_Static_assert(sizeof(ReplView) == REPL_VIEW_WORDS * sizeof(uint64_t), "a view is copied in whole words");
_Static_assert(offsetof(ReplView, peer) % sizeof(uint64_t) == 0 && sizeof(ReplPeer) % sizeof(uint64_t) == 0,
			   "its members are copied in whole words, too");

ReplShared *repl_sh;

size_t
replstate_shmem_size(int slots)
{
	return sizeof(ReplShared) + (size_t) slots * sizeof(ReplReader);
}

void
replstate_shmem_init(void *mem, int slots)
{
	KV_ASSERT((uintptr_t) mem % 64 == 0);
	repl_sh = mem;
	memset(mem, 0, replstate_shmem_size(slots));
	repl_sh->slots = slots;
}

void
replstate_publish(const ReplView *v)
{
	uint64_t seq = atomic_load_explicit(&repl_sh->view_seq, memory_order_relaxed);
	_Atomic uint64_t *to = repl_sh->view[(seq + 1) & 1];
	uint64_t words[REPL_VIEW_WORDS] = { 0 };

	KV_ASSERT(v->n >= 0 && v->n <= MEMBERSHIP_NODES_MAX);
	for (int i = 0; i < v->n; i++)
		if (v->peer[i].id != v->self)
			peer_times_see(v->peer[i].id, replview_is_down(v, &v->peer[i]), clock_mono_ms());
	memcpy(words, v, sizeof *v);
	atomic_store_explicit(&repl_sh->election_ns, (uint64_t) v->election_ms * 1000000, memory_order_relaxed);
	atomic_thread_fence(memory_order_release);
	for (size_t i = 0; i < REPL_VIEW_WORDS; i++)
		atomic_store_explicit(&to[i], words[i], memory_order_relaxed);
	atomic_store_explicit(&repl_sh->view_seq, seq + 1, memory_order_release);
}

/* Copies the bytes of a published view between two offsets. */
static void
copy_view(ReplView *out, const _Atomic uint64_t *view, size_t begin, size_t end)
{
	for (size_t at = begin; at < end; at += sizeof *view) {
		uint64_t word = atomic_load_explicit(&view[at / sizeof *view], memory_order_relaxed);

		memcpy((char *) out + at, &word, sizeof word);
	}
}

/* Forwarding asks for the view all the time, and with three nodes four fifths of it are unused entries of `peer`. */
void
replstate_view(ReplView *out)
{
	const size_t peers = offsetof(ReplView, peer);
	uint64_t seq;

	do {
		const _Atomic uint64_t *from;

		seq = atomic_load_explicit(&repl_sh->view_seq, memory_order_acquire);
		from = repl_sh->view[seq & 1];
		/* Even in a view that is being overwritten, `n` is a number that was published, so it is within bounds. */
		copy_view(out, from, 0, peers);
		copy_view(out, from, peers, peers + (size_t) out->n * sizeof *out->peer);
		copy_view(out, from, peers + sizeof out->peer, sizeof *out);
		atomic_thread_fence(memory_order_acquire);
	} while (atomic_load_explicit(&repl_sh->view_seq, memory_order_relaxed) != seq);
}

/* A frozen process, or a machine without power, leaves its connections open. */
#define SILENT_ELECTIONS 3

bool
replview_is_down(const ReplView *v, const ReplPeer *p)
{
	if (p->state == REPL_DOWN)
		return true;
	return v->leader == v->self && p->id != v->self && p->heard_ms != 0 &&
		   clock_mono_ns() / 1000000 > p->heard_ms + (uint64_t) SILENT_ELECTIONS * v->election_ms;
}

const ReplPeer *
replview_peer(const ReplView *v, uint64_t id)
{
	for (int i = 0; i < v->n; i++)
		if (v->peer[i].id == id)
			return &v->peer[i];
	return NULL;
}

bool
replview_is_behind(const ReplView *v)
{
	const ReplPeer *self = replview_peer(v, v->self);

	return self != NULL && (self->ailments & AILS_BEHIND) != 0;
}

void
replstate_leader_address(char out[MEMBERSHIP_ADDRESS_MAX + 1])
{
	const ReplPeer *p;
	ReplView v;

	replstate_view(&v);
	p = v.leader == 0 ? NULL : replview_peer(&v, v.leader);
	memset(out, 0, MEMBERSHIP_ADDRESS_MAX + 1);
	if (p != NULL)
		memcpy(out, p->client_address, sizeof p->client_address);
}

const char *
ailment_text(Ailments a)
{
	if ((a & AILS_NO_COPY) != 0)
		return "has too little disk space for the leader's tables, even without its own";
	if ((a & AILS_NEEDS_ORDER) != 0)
		return "lacks the disk space for a second copy, and keeps its old data: add space, or discard it "
			   "with "
			   "kvctl cluster repair";
	if ((a & AILS_NO_SECOND_COPY) != 0)
		return "lacks the disk space for a second copy, and keeps its data until a majority and two other "
			   "nodes are healthy";
	if ((a & AILS_BEHIND) != 0 && (a & AILS_FULL) != 0)
		return "is behind in applying the log, and has no disk space for writes";
	if ((a & AILS_BEHIND) != 0)
		return "is behind in applying the log";
	if ((a & AILS_FULL) != 0)
		return "has no disk space for writes";
	return a != 0 ? "has a damaged table" : "";
}
