/*
 * wait_shared.c - the queues from backends to the notifier, and what other processes read and write beside them.
 *
 * The notifier process wakes clients when keys change (storage/wait.h). Each backend tells it what its clients wait
 * for, by messages in shared memory.
 *
 * A queue has one writer and one reader, and needs no lock, so either may be killed at any time. INTEREST_CLEAR
 * withdraws all that a backend waits for, as after its death, and must not fail. So every other message leaves room for
 * one INTEREST_CLEAR. If that room is taken, the last message is an INTEREST_CLEAR already.
 */
#include "wait_shared.h"

#include <stdlib.h>

#include "ipc/procslot.h"
#include "storage/kvstore.h"
#include "storage/notifier.h"

WaitShared *wait_shared;

static size_t
filled_size(int slots)
{
	return ((size_t) slots + 511) / 512 * 64;
}

size_t
wait_shmem_size(int slots)
{
	return sizeof(WaitShared) + filled_size(slots) + (size_t) slots * sizeof(WaitSlot);
}

void
wait_shmem_init(void *mem, int slots)
{
	uint8_t *filled = (uint8_t *) mem + sizeof(WaitShared);

	memset(mem, 0, sizeof(WaitShared) + filled_size(slots));
	wait_shared = mem;
	wait_shared->filled = (_Atomic uint64_t *) (void *) filled;
	wait_shared->slots = (WaitSlot *) (void *) (filled + filled_size(slots));
	for (int i = 0; i < slots; i++)
		memset(&wait_shared->slots[i], 0, offsetof(WaitSlot, queue));
}

/* ---- messages and queues */

InterestMessage
interest_message_make(InterestMessageKind kind, const Span *span, uint64_t number)
{
	InterestMessage message = { .kind = (uint8_t) kind, .number = number };

	if (span == NULL)
		return message;
	message.hash = span->hash;
	message.line = span->line;
	message.filter = span->filter;
	message.low_len = (uint8_t) span->low.len;
	message.high_len = (uint8_t) span->high.len;
	if (message.low_len > 0)
		memcpy(message.bytes, span->low.data, message.low_len);
	if (message.high_len > 0)
		memcpy(message.bytes + message.low_len, span->high.data, message.high_len);
	return message;
}

Span
interest_message_span(const InterestMessage *message)
{
	return (Span){ .low = slice_of(message->bytes, message->low_len),
				   .high = slice_of(message->bytes + message->low_len, message->high_len),
				   .hash = message->hash,
				   .line = message->line,
				   .filter = message->filter };
}

/* Returns how many of `len` bytes from `at` on lie before the end of the queue's memory. */
static size_t
before_wrap(uint32_t at, size_t len)
{
	size_t left = WAIT_QUEUE_BYTES - at % WAIT_QUEUE_BYTES;

	return len < left ? len : left;
}

bool
queue_push(int slot, const InterestMessage *message)
{
	WaitSlot *s = &wait_shared->slots[slot];
	uint32_t at = atomic_load(&s->pushed), used = at - atomic_load(&s->drained);
	size_t len = interest_message_size(message), first = before_wrap(at, len);

	if (used + len + (message->kind == INTEREST_CLEAR ? 0 : INTEREST_HEAD_BYTES) > WAIT_QUEUE_BYTES)
		return false;
	memcpy(s->queue + at % WAIT_QUEUE_BYTES, message, first);
	memcpy(s->queue, (const uint8_t *) message + first, len - first);
	atomic_store(&s->pushed, at + (uint32_t) len);
	return true;
}

void
queue_announce(int slot)
{
	atomic_fetch_or(&wait_shared->filled[slot / 64], UINT64_C(1) << slot % 64);
}

static void
copy_out(const WaitSlot *s, uint32_t at, InterestMessage *message, size_t len)
{
	size_t first = before_wrap(at, len);

	memcpy(message, s->queue + at % WAIT_QUEUE_BYTES, first);
	memcpy((uint8_t *) message + first, s->queue, len - first);
}

bool
queue_pop(int slot, InterestMessage *message)
{
	WaitSlot *s = &wait_shared->slots[slot];
	uint32_t at = atomic_load(&s->drained);

	if (at == atomic_load(&s->pushed))
		return false;
	copy_out(s, at, message, INTEREST_HEAD_BYTES);
	copy_out(s, at, message, interest_message_size(message));
	atomic_store(&s->drained, at + (uint32_t) interest_message_size(message));
	return true;
}

void
queue_withdraw(int slot)
{
	WaitSlot *s = &wait_shared->slots[slot];
	const InterestMessage clear = interest_message_make(INTEREST_CLEAR, NULL, 0);

	atomic_store(&s->paused, 0);
	if (atomic_load(&s->waiters) == 0)
		return;
	(void) queue_push(slot, &clear);
	queue_announce(slot);
	atomic_store(&s->wants_room, 0);
	atomic_store(&s->waiters, 0);
	procslot_wake(PROC_NOTIFIER);
}

void
wait_withdraw_slot(int slot)
{
	atomic_store(&wait_shared->slots[slot].pooled, 0);
	queue_withdraw(slot);
}

/* ---- sleeping and waking */

bool
wait_give_hit(int slot, uint32_t waiter, Lsn at)
{
	WaitSlot *s = &wait_shared->slots[slot];
	Lsn before;

	atomic_fetch_or(wake_bits_word(s, waiter), UINT64_C(1) << waiter % 64);
	before = atomic_load(&s->hit);
	while ((before == 0 || before > at) && !atomic_compare_exchange_weak(&s->hit, &before, at))
		continue;
	return before == 0;
}

void
wait_wake_notifier(void)
{
	if (atomic_load(&wait_shared->follows) != 0 && atomic_load(&wait_shared->seen) < kvstore_applied() &&
		atomic_exchange(&wait_shared->follows, 0) != 0)
		procslot_wake(PROC_NOTIFIER);
}

void
wait_poke(int slot)
{
	atomic_store(&wait_shared->slots[slot].poked, 1);
	procslot_wake(slot);
}

void
wait_poke_client(int slot, int seat)
{
	if (atomic_load(&wait_shared->slots[slot].pooled) != 0)
		(void) wait_give_hit(slot, (uint32_t) seat, WAL_LSN_MAX);
	wait_poke(slot);
}

void
wait_poke_readers(int slot)
{
	atomic_store(&wait_shared->slots[slot].readers_poked, 1);
	wait_poke(slot);
}

void
wait_nap(uint32_t token, uint64_t until_ns)
{
	static CLIENT_STATE PROCESS_LOCAL enum { UNKNOWN, EACH_SECOND, ONLY_WHEN_WOKEN } looks;

	if (looks == UNKNOWN)
		looks = getenv("KVD_TEST_NO_PERIODIC_LOOK") != NULL ? ONLY_WHEN_WOKEN : EACH_SECOND;
	do
		procslot_sleep_until(token, until_ns);
	while (looks == ONLY_WHEN_WOKEN && atomic_load(&my_slot->wake) == token && clock_mono_ns() < until_ns);
}

/* ---- for other processes */

void
notifier_role_changed(void)
{
	atomic_fetch_add(&wait_shared->role_changes, 1);
	procslot_wake(PROC_NOTIFIER);
}

uint64_t
notifier_wanted_time(void)
{
	return atomic_load(&wait_shared->wanted_time);
}

void
notifier_stats(NotifierStats *out)
{
	Lsn seen = atomic_load(&wait_shared->seen);

	*out = (NotifierStats){ .interests = atomic_load(&wait_shared->interests),
							.wakeups = atomic_load(&wait_shared->wakeups) };
	for (int i = 0, high = procslot_high_water(); i < high; i++)
		out->waiters += atomic_load(&wait_shared->slots[i].waiters);
	if (out->waiters == 0)
		return;
	out->pause_us = atomic_load(&wait_shared->pause_us);
	out->lag_bytes = seen != 0 ? kvstore_applied() - seen : 0;
}
