/*
 * wait_shared.h - the shared memory between waiting backends (wait.c) and the notifier (notifier.c).
 *
 * A client that watches or blocks, a *waiter*, sleeps until one of its keys changes. Its server process, a backend,
 * queues these keys (*interests*) as messages. The notifier process reads the log for all waiters, and answers with a
 * *hit*: the position of the first record that may match.
 *
 * Each change of this memory is one atomic operation, so a process that is killed leaves nothing half done. All loads
 * and stores are sequentially consistent; rules W1 to W6 depend on their order.
 */
#ifndef STORAGE_WAIT_SHARED_H
#define STORAGE_WAIT_SHARED_H

#include <stdatomic.h>

#include "interest_index.h"
#include "ipc/procslot.h"

#define WAIT_QUEUE_BYTES 2048
/* A waiter's wake bit is its number modulo this. Waiters of a process that share a bit are woken together. */
#define WAKE_BITS 16384

typedef enum InterestMessageKind {
	INTEREST_ADD,
	INTEREST_REMOVE,
	INTEREST_TIME,
	/* Every record wakes the waiter, until it leaves. */
	INTEREST_EVERYTHING,
	/* One waiter has no interests any more. */
	INTEREST_LEAVE,
	/* No waiter of the process has any interests. */
	INTEREST_CLEAR
} InterestMessageKind;

/* What a backend tells the notifier. In a queue, `bytes` is cut to low_len + high_len. */
typedef struct InterestMessage {
	/* For INTEREST_ADD, the time that orders the waiter in a key's queue. For INTEREST_TIME, the awaited log time. */
	uint64_t number;
	uint64_t hash, line, filter;
	/* The Waiter.number of the client. */
	uint32_t waiter;
	/* The user's account, from wait_charge_to(). */
	uint16_t account;
	uint8_t kind, low_len, high_len;
	uint8_t bytes[2 * SPAN_BYTES];
} InterestMessage;

#define INTEREST_HEAD_BYTES offsetof(InterestMessage, bytes)

/*
 * The state that one process shares with the notifier. Its owner is that process, or the WAL writer after that process
 * has died.
 */
typedef struct WaitSlot {
	/*
	 * The position of the first record that may match, or 0 if there is none. wait_give_hit() lowers it, and the owner
	 * clears it.
	 */
	_Alignas(64) _Atomic Lsn hit;
	/* The total of bytes that were put into the queue. The owner writes it. */
	_Atomic uint32_t pushed;
	/* The total of bytes that were taken out of the queue. The notifier writes it. */
	_Atomic uint32_t drained;
	/* The number of this process's clients that have interests. The owner writes it. */
	_Atomic uint32_t waiters;
	/*
	 * For a pool backend, its row of pool_wake_bits + 1, and otherwise 0. A pool backend is also woken outside of
	 * wait_sleep(). The owner writes it.
	 */
	_Atomic uint8_t pooled;
	/* wait_poke_readers() sets this flag, and the owner clears it. */
	_Atomic uint8_t readers_poked;
	/* The owner sets this flag to be woken when the queue is drained. */
	_Atomic uint8_t wants_room;
	/* The owner sets this flag while a match is not to wake it. */
	_Atomic uint8_t paused;
	/* wait_poke() sets this flag, and the owner clears it. */
	_Atomic uint8_t poked;
	/* A ring of InterestMessages for the notifier. The owner writes it. */
	uint8_t queue[WAIT_QUEUE_BYTES];
	/* The bits of wake_bits_word() for a process that is no pool backend. */
	_Atomic uint64_t wake_bits;
} WaitSlot;

typedef struct WaitShared {
	/*
	 * While this is 1, a process that advances `applied` wakes the notifier. The notifier sets it, and the waking
	 * process clears it.
	 */
	_Alignas(64) _Atomic uint32_t follows;
	/* Counts the changes of this node's role or leader. The consensus worker writes it. */
	_Atomic uint32_t role_changes;
	/* The notifier writes the fields from `seen` to `wakeups`. */
	/* All records below this position have been matched. */
	_Alignas(64) _Atomic Lsn seen;
	/* The number of notifier processes that have started. */
	_Atomic uint32_t epoch;
	_Atomic uint32_t pause_us;
	/* The earliest log time that a client waits for and that is not reached, or 0 if there is none. */
	_Atomic uint64_t wanted_time;
	_Atomic uint64_t interests, wakeups;
	/* The bits of wake_bits_word() for each pool backend. */
	_Alignas(64) _Atomic uint64_t pool_wake_bits[PROC_PIPES_MAX + 1][WAKE_BITS / 64];
	/* The slot of each process. The pointer never changes. */
	_Alignas(64) WaitSlot *slots;
	/* A bit for each slot whose queue has messages. The slots' owners set the bits, and the notifier clears them. */
	_Atomic uint64_t *filled;
} WaitShared;

extern WaitShared *wait_shared;

/*
 * Returns the word that has this waiter's bit. The bits say which waiters WaitSlot.hit concerns: wait_give_hit() sets
 * one, and the owner clears it. Only a pool backend uses other bits than bit 0.
 */
static inline _Atomic uint64_t *
wake_bits_word(WaitSlot *s, uint32_t waiter)
{
	int pooled = atomic_load(&s->pooled);

	return pooled != 0 ? &wait_shared->pool_wake_bits[pooled - 1][waiter % WAKE_BITS / 64] : &s->wake_bits;
}

/* Return the size of the waiters' shared memory for this number of process slots, and initialize it. */
size_t wait_shmem_size(int slots);
void wait_shmem_init(void *mem, int slots);
/*
 * Wakes the notifier if it follows the log and is behind. Call this after `applied` may have moved, and after a full
 * fence.
 */
void wait_wake_notifier(void);
/* Withdraws all interests of a process that has died. */
void wait_withdraw_slot(int slot);

InterestMessage interest_message_make(InterestMessageKind kind, const Span *span, uint64_t number);
Span interest_message_span(const InterestMessage *message);

static inline size_t
interest_message_size(const InterestMessage *message)
{
	return INTEREST_HEAD_BYTES + message->low_len + message->high_len;
}

/*
 * Adds a message to the slot's queue, and returns false if the queue has no room. The notifier looks for the message
 * only after queue_announce(). Only the slot's owner may call this.
 */
bool queue_push(int slot, const InterestMessage *message);
void queue_announce(int slot);
/* Withdraws all interests that the slot's owner has sent to the notifier. The queue always has room for that. */
void queue_withdraw(int slot);
/* Takes the next message from the slot's queue, for the notifier. Returns false if the queue is empty. */
bool queue_pop(int slot, InterestMessage *message);

/*
 * Tells a waiter that the record at `at` may match (rule W2). Returns false if the slot had such a position already, so
 * that its process was woken before.
 */
bool wait_give_hit(int slot, uint32_t waiter, Lsn at);

/*
 * Works like procslot_sleep_until(). Tests can forbid it to end after a second without a wake-up, because that would
 * hide lost wake-ups.
 */
void wait_nap(uint32_t token, uint64_t until_ns);

#endif
