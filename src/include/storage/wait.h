/*
 * wait.h - the one way for a client to wait for changes.
 *
 * Watches and blocking commands such as BLPOP wait for keys to change. A client states those keys and ranges, its
 * *interests*, and sleeps. One process, the *notifier*, matches this node's applied log against all interests, so
 * neither writers nor idle clients have to. It delivers no data, and a wake-up may be needless. So every waiter has
 * this loop:
 *
 *   wait_add(interest_key(key));
 *   while (the store or the log does not show what is wanted)
 *       KV_TRY(client_sleep(c, &how, &woken));     (backend/sleep.h: wait_sleep() for a backend with a client)
 *   wait_remove(interest_key(key));                (on errors, too)
 *
 * In a process with many clients, a request *parks* instead (backend/park.h): it returns, and is run again when woken.
 *
 * The promise: a matching record that is not yet applied when wait_add() returns ends a sleep, now or later. So add
 * first, and look afterwards. The end of a client withdraws all its interests, and so does the death of its backend.
 *
 * What matches:
 * - An operation matches by op_watched_key(), in any keyspace, whether or not its condition holds. CHECK and the
 *   operations of sessions match nothing. A range deletion matches each interest that it overlaps.
 * - An interest with a filter matches only the operations that pass it, and range deletions.
 * - Steps of moves and changes of users match every waiter.
 *
 * All keys are internal keys. No function here fails or blocks, except that wait_sleep() sleeps.
 */
#ifndef STORAGE_WAIT_H
#define STORAGE_WAIT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"
#include "common/process_local.h"
#include "port/conn.h"
#include "storage/waiter.h"

/* The waiting state of the client that is running. The functions below act on it. */
extern PROCESS_LOCAL Waiter *my_waiter;

/* ---- interests */

/* A client with more interests than this waits for everything, until wait_clear(). */
#define WAIT_INTERESTS_MAX 65536

typedef enum InterestKind {
	INTEREST_KEY,
	/*
	 * The client joins a queue for the key, and a change wakes only the client that has waited longest. When that
	 * client leaves the queue or dies, the next one is woken. So a client that does not use a change has to leave.
	 */
	INTEREST_FIRST,
	/* The client waits for a change of any key in [key, end). */
	INTEREST_RANGE
} InterestKind;

typedef struct Interest {
	InterestKind kind;
	/* The key, or the bounds of a range. For INTEREST_FIRST, `end` names one of the key's queues. */
	Slice key, end;
	/* FILTER_EXPIRY or a result of filter_of_suffix(), or 0 for no filter. */
	uint64_t filter;
	/* For INTEREST_FIRST, the clock_mono_ns() since which the client has waited. The value 0 stands for now. */
	uint64_t since_ns;
} Interest;

/* A filter for the operations that give a key a deadline, or delete it with its lease. */
#define FILTER_EXPIRY UINT64_C(1)
/* Returns a filter for the keys that end with `suffix`. A few other keys may pass it, too. */
uint64_t filter_of_suffix(Slice suffix);

static inline Interest
interest_key(Slice key)
{
	return (Interest) { .kind = INTEREST_KEY, .key = key };
}

static inline Interest
interest_first(Slice key)
{
	return (Interest) { .kind = INTEREST_FIRST, .key = key };
}

/*
 * Returns an interest in the queue named `line`. A key may have several queues, and a change wakes the first client of
 * each.
 */
static inline Interest
interest_first_in(Slice key, Slice line)
{
	return (Interest) { .kind = INTEREST_FIRST, .key = key, .end = line };
}

static inline Interest
interest_range(Slice start, Slice end)
{
	return (Interest) { .kind = INTEREST_RANGE, .key = start, .end = end };
}

/*
 * Charges the client's next interests to this user's account (backend/share.h). Beyond the user's share, a client is
 * woken by every change.
 */
void wait_charge_to(uint16_t account);
/*
 * Makes the client wait for this key or range, whose bytes are copied. Interests are counted: one that was added twice
 * stays until it is removed twice.
 */
void wait_add(Interest interest);
/* Removes an interest that wait_add() has added. Nothing happens if there is no such interest. */
void wait_remove(Interest interest);
/*
 * Makes the client also wait for this log time, in ms since 1970. It replaces the previous time, and 0 sets none. The
 * leader inserts a TIME record when the time comes, also for a follower. From then on each sleep ends at once with
 * WOKEN_CHANGE, until another time is set.
 */
void wait_set_time(uint64_t log_time);
/* Withdraws all of the client's interests and its time, whichever part of the backend added them. */
void wait_clear(void);

/*
 * Returns a counter that rises whenever an interest may have matched. Read it before checking the data, and check again
 * when it differs.
 */
static inline uint32_t
wait_changes(void)
{
	return my_waiter->changes;
}

/* ---- sleeping */

/* The reasons why wait_sleep() has ended. Several may be set. */
enum {
	/* An interest may have matched, or the awaited log time has come. The caller should check again. */
	WOKEN_CHANGE = 1,
	WOKEN_DEADLINE = 2,
	WOKEN_POSITION = 4,
	/* This node has another role or another leader than at the previous sleep. */
	WOKEN_ROLE = 8,
	/* child_stop or child_reload is set (ipc/childsig.h). child_retire is reported, too, but only once. */
	WOKEN_SIGNAL = 16,
	/* The connection WaitSleep.client has input, or has closed. */
	WOKEN_CLIENT = 32,
	/* The connection WaitSleep.other has input, or has closed. */
	WOKEN_OTHER = 64
};

#define WAIT_FOREVER UINT64_MAX

typedef struct WaitSleep {
	/* A time of clock_mono_ns(), or WAIT_FOREVER. If it has passed, as 0 has, wait_sleep() only checks and returns. */
	uint64_t deadline_ns;
	/* The sleep ends when kvstore_applied() reaches this position, unless it is 0. */
	Lsn position;
	/* Connections whose input ends the sleep, including bytes that TLS has buffered. Each may be NULL. */
	const Conn *client, *other;
} WaitSleep;

/*
 * Sleeps until an interest may have matched, or another WOKEN_* reason arises. Returns those bits, and never 0.
 * REQUIRES no pin, and no answer that is left to the WAL writer (rule P5).
 */
unsigned wait_sleep(const WaitSleep *how);

/*
 * Call this after sending a page of events that was not full. While the notifier wakes too many processes, it publishes
 * a pause, during which no change ends this backend's sleep. So pages grow, and writers keep the processors. Usually
 * the pause is 0. A backend that queues for a key (INTEREST_FIRST) never pauses.
 */
void wait_pause(void);

/*
 * Ends the current or the next sleep of the process in this slot with WOKEN_CHANGE, with or without interests. Any
 * process may call this.
 */
void wait_poke(int slot);
/* Works like wait_poke(). A pool backend also wakes the client in this seat, if that client has an interest. */
void wait_poke_client(int slot, int seat);
/* Works like wait_poke(). A pool backend also wakes all its clients that read the log. */
void wait_poke_readers(int slot);

/*
 * Calls `wake` for each waiting client of a pool backend that has a change. The pool backend calls this instead of
 * wait_sleep(), when procslot_wake() has woken it. `wake` must not change any interest. `seat_of_client` returns the
 * seat of the running client, or -1. Returns true if this node has another role or another leader than at the previous
 * call.
 */
bool wait_look_for_all(int (*seat_of_client)(void), void (*wake)(Waiter *w));
/* Says that this process has no log and no notifier, as in a gateway. Call it before the first wait. */
void wait_without_notifier(void);

/* ---- for clients that read the log */

/*
 * Moves a cursor up over log that is known to match no interest of this client, the time included. Call it before the
 * floor is checked. Returns true if the caller has to read the log from *cursor up to kvstore_applied(), in as many
 * pages as it likes. Returns false if it may sleep: *cursor is then the progress to report.
 *
 * The function uses what the last wait_sleep() or wait_look_for_all() learned, and serves any number of cursors. A
 * backend that is too busy to sleep calls wait_sleep() with a deadline of 0 between its pages. A cursor that it moves
 * ends on a record's boundary. Add the interests in keys, and set the time, before the call.
 */
bool wait_skip(Lsn *cursor);

#endif
