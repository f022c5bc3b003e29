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

/* The waiter of the client that runs. The functions below are about this one. */
extern PROCESS_LOCAL Waiter *my_waiter;

/* ---- interests */

/* A client with more interests than this waits for everything, until wait_clear(). */
#define WAIT_INTERESTS_MAX 65536

typedef enum InterestKind {
	INTEREST_KEY,
	/*
	 * A place in the key's line: a change wakes only the client that has waited longest. Whenever that one leaves the
	 * line, or dies, the next one is woken. So a waiter that does not use a change has to leave.
	 */
	INTEREST_FIRST,
	INTEREST_RANGE /* [key, end) */
} InterestKind;

typedef struct Interest {
	InterestKind kind;
	Slice key, end;    /* `end` of INTEREST_FIRST names one of the key's lines */
	uint64_t filter;   /* 0: none */
	uint64_t since_ns; /* INTEREST_FIRST: it has waited since this clock_mono_ns(); 0: since now */
} Interest;

/* A filter for the operations that give a key a deadline, or delete it with its lease. */
#define FILTER_EXPIRY UINT64_C(1)
/* A filter for the keys that end with `suffix`, and perhaps a few others. */
uint64_t filter_of_suffix(Slice suffix);

static inline Interest
interest_key(Slice key)
{
	return (Interest){ .kind = INTEREST_KEY, .key = key };
}

static inline Interest
interest_first(Slice key)
{
	return (Interest){ .kind = INTEREST_FIRST, .key = key };
}

/* A key may have several lines. A change wakes the first client of each. */
static inline Interest
interest_first_in(Slice key, Slice line)
{
	return (Interest){ .kind = INTEREST_FIRST, .key = key, .end = line };
}

static inline Interest
interest_range(Slice start, Slice end)
{
	return (Interest){ .kind = INTEREST_RANGE, .key = start, .end = end };
}

/* The interests that follow count for this user (backend/share.h). Beyond its share, a client waits for everything. */
void wait_charge_to(uint16_t account);
/* The bytes are copied. Interests are counted: one that was added twice stays until it is removed twice. */
void wait_add(Interest interest);
/* Nothing happens if there is no such interest. */
void wait_remove(Interest interest);
/*
 * Wait also for this log time (ms since 1970; 0: for none). It replaces the previous one. The leader inserts a TIME
 * record when it comes, also for a follower. From then on each sleep ends at once with WOKEN_CHANGE, until another time
 * is set.
 */
void wait_set_time(uint64_t log_time);
/* Withdraw all interests and the time, whichever part of the backend added them. */
void wait_clear(void);

/* It rises whenever an interest may have matched. Note it before a look, and look again when it differs. */
static inline uint32_t
wait_changes(void)
{
	return my_waiter->changes;
}

/* ---- sleeping */

/* Why a sleep has ended; several may be set. */
enum {
	WOKEN_CHANGE = 1, /* an interest may have matched, or the time has come: look again */
	WOKEN_DEADLINE = 2,
	WOKEN_POSITION = 4,
	WOKEN_ROLE = 8,    /* this node has another role or another leader than at the previous sleep */
	WOKEN_SIGNAL = 16, /* child_stop or child_reload is set; once: child_retire is (ipc/childsig.h) */
	WOKEN_CLIENT = 32, /* WaitSleep.client has bytes, or has ended */
	WOKEN_OTHER = 64   /* the same for WaitSleep.other */
};

#define WAIT_FOREVER UINT64_MAX

typedef struct WaitSleep {
	uint64_t deadline_ns; /* of clock_mono_ns(), or WAIT_FOREVER. If it has passed (0), the call only looks */
	Lsn position;         /* end when kvstore_applied() >= position; 0: never */
	const Conn *client, *other; /* NULL: none. Bytes that TLS holds count, too */
} WaitSleep;

/* Returns WOKEN_* bits, never 0. REQUIRES no pin, and no answer that is left to the WAL writer (rule P5). */
unsigned wait_sleep(const WaitSleep *how);

/*
 * Call it after sending a page of events that was not full. While the notifier wakes too many processes it publishes a
 * pause, and for so long no change ends this backend's sleep. So pages grow, and writers keep the processors. Usually
 * the pause is 0. A backend that stands in a line never pauses.
 */
void wait_pause(void);

/* Any process: end the present or the next sleep of this slot with WOKEN_CHANGE, with or without interests. */
void wait_poke(int slot);
/* The same. A pool backend also wakes the client in this seat, if that client has an interest. */
void wait_poke_client(int slot, int seat);
/* The same. A pool backend also wakes all clients that read the log. */
void wait_poke_readers(int slot);

/*
 * A pool backend calls this in place of wait_sleep(), and procslot_wake() tells it when. `wake` is called for each
 * waiter with a change, and must not change any interest. `seat_of_client` gives the seat of the client that runs, or
 * -1. True: this node has another role or another leader than at the previous call.
 */
bool wait_look_for_all(int (*seat_of_client)(void), void (*wake)(Waiter *w));

/* ---- for those who read the log */

/*
 * Move a cursor up over log that is known to match no interest of this client, the time included. Call it before the
 * floor is checked. Returns true if the caller has to read the log from *cursor up to kvstore_applied(), in as many
 * pages as it likes. Returns false if it may sleep: *cursor is then the progress to report.
 *
 * It uses what the last wait_sleep() or wait_look_for_all() learned, and serves any number of cursors. A backend that
 * is too busy to sleep calls wait_sleep() with a deadline of 0 between its pages. A cursor that it moves ends on a
 * record's boundary. Add the interests in keys, and set the time, before the call.
 */
bool wait_skip(Lsn *cursor);

#endif
