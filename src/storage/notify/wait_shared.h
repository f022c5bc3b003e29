/*
 * wait_shared.h - the shared memory between waiting backends (wait.c) and the notifier (notifier.c).
 *
 * A client that watches or blocks, a *waiter*, sleeps until one of its keys changes. Its server process, a backend,
 * queues these keys (*interests*) as *notes*. The notifier process reads the log for all waiters, and answers with a
 * *hit*: the position of the first record that may match.
 *
 * Each change of it is one atomic operation, so a process that is killed leaves nothing half done. All loads and stores
 * are sequentially consistent; rules W1 to W6 depend on their order.
 */
#ifndef STORAGE_WAIT_SHARED_H
#define STORAGE_WAIT_SHARED_H

#include <stdatomic.h>

#include "interest_index.h"
#include "ipc/procslot.h"

#define WAIT_QUEUE_BYTES 2048
/* A waiter's *mark* is its number modulo this. Waiters of a process that share a mark are woken together. */
#define WAIT_MARKS 16384

typedef enum InterestMessageKind {
	INTEREST_ADD,
	INTEREST_REMOVE,
	INTEREST_TIME,
	INTEREST_EVERYTHING, /* any record, until the waiter leaves */
	INTEREST_LEAVE,      /* one waiter has no interests any more */
	INTEREST_CLEAR       /* no waiter of the process has any */
} InterestMessageKind;

/* What a backend tells the notifier. In a queue, the bytes end after low_len + high_len. */
typedef struct InterestMessage {
	uint64_t number; /* the ticket of INTEREST_ADD, the time of INTEREST_TIME */
	uint64_t hash, line, filter;
	uint32_t waiter;  /* Waiter.number */
	uint16_t account; /* wait_charge_to() */
	uint8_t kind, low_len, high_len;
	uint8_t bytes[2 * SPAN_BYTES];
} InterestMessage;

#define INTEREST_HEAD_BYTES offsetof(InterestMessage, bytes)

/* The owner is the slot's process, or the WAL writer after that one's death. */
typedef struct WaitSlot {
	/* The first record that may match; 0: none. wait_give_hit() lowers it, the owner takes it. */
	_Alignas(64) _Atomic Lsn hit;
	_Atomic uint32_t pushed;  /* bytes ever put into the queue; owner */
	_Atomic uint32_t drained; /* bytes ever taken out; notifier */
	_Atomic uint32_t waiters; /* how many have interests; owner */
	/* Not 0: its row of pool_marks + 1; wake it also outside of wait_sleep(); owner. */
	_Atomic uint8_t pooled;
	_Atomic uint8_t readers_poked;   /* wait_poke_readers() sets it, the owner takes it */
	_Atomic uint8_t wants_room;      /* wake the owner when the queue is drained; owner */
	_Atomic uint8_t paused;          /* do not wake the owner for a hit; owner */
	_Atomic uint8_t poked;           /* wait_poke() sets it, the owner takes it */
	uint8_t queue[WAIT_QUEUE_BYTES]; /* owner */
	_Atomic uint64_t marks;          /* see wait_marks() */
} WaitSlot;

typedef struct WaitShared {
	/* 1: wake the notifier when `applied` moves. It sets it, and wakers clear it. */
	_Alignas(64) _Atomic uint32_t follows;
	_Atomic uint32_t role_changes; /* consensus worker */
	/* The notifier writes these. */
	_Alignas(64) _Atomic Lsn seen; /* all records below it have been matched */
	_Atomic uint32_t epoch;        /* how many notifiers have started */
	_Atomic uint32_t pause_us;
	_Atomic uint64_t wanted_time; /* the earliest log time that is waited for and not reached; 0: none */
	_Atomic uint64_t interests, wakeups;
	_Alignas(64) _Atomic uint64_t pool_marks[PROC_PIPES_MAX + 1][WAIT_MARKS / 64]; /* see wait_marks() */
	/* Constant. */
	_Alignas(64) WaitSlot *slots;
	/* A bit for each slot whose queue has notes. Owners set them, the notifier takes them. */
	_Atomic uint64_t *filled;
} WaitShared;

extern WaitShared *wait_shared;

/*
 * The word with this waiter's bit, which says whom `hit` concerns. wait_give_hit() sets a bit, and the owner takes it.
 * Only a pool backend has other marks than 0.
 */
static inline _Atomic uint64_t *
wait_marks(WaitSlot *s, uint32_t waiter)
{
	int pooled = atomic_load(&s->pooled);

	return pooled != 0 ? &wait_shared->pool_marks[pooled - 1][waiter % WAIT_MARKS / 64] : &s->marks;
}

/* For kvstore.c and commit.c. */
size_t wait_shmem_size(int slots);
void wait_shmem_init(void *mem, int slots);
/* After `applied` may have moved, and after a full fence. */
void wait_wake_notifier(void);
/* The slot's owner has died. */
void wait_withdraw_slot(int slot);

InterestMessage interest_message_make(InterestMessageKind kind, const Span *span, uint64_t number);
Span interest_message_span(const InterestMessage *note);

static inline size_t
interest_message_size(const InterestMessage *note)
{
	return INTEREST_HEAD_BYTES + note->low_len + note->high_len;
}

/* The owner. False: the queue has no room. The note counts after queue_announce(). */
bool queue_push(int slot, const InterestMessage *note);
void queue_announce(int slot);
/* Withdraw all that the owner has told the notifier. It never lacks room. */
void queue_withdraw(int slot);
/* The notifier. False: the queue is empty. */
bool queue_pop(int slot, InterestMessage *note);

/* Rule W2. False: the slot had a hit already, and was woken for that. */
bool wait_give_hit(int slot, uint32_t waiter, Lsn at);

/* procslot_sleep_until(). Tests can forbid that it ends after a second without a wake-up, which hides lost ones. */
void wait_nap(uint32_t token, uint64_t until_ns);

#endif
