/*
 * work.h - cancellation, deadlines and memory limits for the command that a backend is running.
 *
 * A command has to stop soon after CLIENT KILL, a disconnection or its deadline, and no user may take all memory
 * (rule P7) or hold up the writes of all others (rule P8). Nothing interrupts a command from outside, so it has to
 * ask.
 *
 * A command that can run for long stands between work_begin() and work_end(), and its loops call work_go_on().
 * Outside of these two, work_go_on() only *renews the read*: it gives up its pointers into storage, so that old
 * memtables and files can be freed. A *pool backend* serves many clients, so a long command ends there with
 * NEEDS_BACKEND, and runs again in a borrowed backend.
 */
#ifndef BACKEND_WORK_H
#define BACKEND_WORK_H

#include "backend/client.h"

/* Costs are counted in bytes that were read or made. A read is renewed after WORK_STEP of them. */
#define WORK_STEP ((size_t) 2 << 20)
#define WORK_LOOK_UP ((size_t) 8192)

size_t work_shmem_size(int slots);
void work_shmem_init(void *mem, int slots);
/* Tells this module the socket of the client that the process serves from now on. A pool backend gives -1. */
void work_serve(int fd);

/*
 * Begins a command that may run for timeout_ms from began_ns (clock_mono_ns()), or from the first check if that is 0.
 */
void work_begin(uint64_t began_ns, int timeout_ms);
void work_end(void);
/* Counts a cost, in bytes, at a point where the read cannot be renewed. */
void work_add(size_t cost);
/*
 * Counts a cost, in bytes. After each WORK_STEP it calls op_renew_read(), which invalidates entries, and work_check().
 */
KV_CHECK Status work_go_on(Client *c, size_t cost);
/*
 * Checks whether the command may continue. Returns TIMEOUT if its deadline has passed, and SHUTTING_DOWN if the server
 * stops. Returns CLOSED, and sets Client.closing, if its client has gone or was killed. Returns NEEDS_BACKEND if a
 * pooled client has used up CLIENT_BUDGET_NS, and BATCH_TOO_LARGE if memory is short. It also returns the failures of
 * txn_record_progress() and WorkLimit.check(). A failure dooms the transaction whose body runs. Outside of a command,
 * the result is OK.
 */
KV_CHECK Status work_check(Client *c);
/*
 * Calls op_renew_read() and work_check() between two scans of a loop. Outside of a command, it still fails if the
 * client has gone. *since_ns belongs to the loop, and is 0 at first.
 */
KV_CHECK Status work_next_walk(Client *c, uint64_t *since_ns);
/*
 * Lets the command continue if its client disconnects. Until work_end(), the client then counts as gone only after
 * CLIENT KILL, a stop, or if the node that forwarded the command gives it up. The same holds for any command while
 * client_has_write_left().
 */
void work_outlive_client(void);
/*
 * Returns true if this process' client, which has waited for an answer since `since_ns`, seems to have gone. This
 * usually needs no system call.
 */
bool work_client_has_gone(uint64_t since_ns, uint64_t now_ns);
/*
 * After work_client_has_gone(), returns true if the connection has certainly ended. Otherwise the client may only have
 * stopped sending.
 */
bool work_connection_has_ended(void);
/* Returns true if the client is a library that has waited and then closed (rule G8). Call this often during a wait. */
bool work_client_has_timed_out(void);
/*
 * Call this between two requests of a pipeline. Returns true if the answers so far should be sent now. That is so once
 * a second, because only sending shows whether a client with unread requests has gone. It is also so whenever
 * work_client_has_gone(). *since_ns is 0 for each new batch.
 */
bool work_answers_are_due(uint64_t *since_ns);
/* Replaces work_answers_are_due() in a CALL, which cannot send answers early. Returns CLOSED if the client has gone. */
KV_CHECK Status work_check_call(void);
/* Call this before a step that is known to be long or large. In a pool backend's command it returns NEEDS_BACKEND. */
KV_CHECK Status work_check_long(Client *c);
/* Returns true if work_check() has failed since work_begin(). */
bool work_is_stopped(void);
/* Returns true between work_begin() and work_end(). */
bool work_is_running(void);

/* A part of a command with a time of its own, such as a script. It may outlast the command's deadline. */
typedef struct WorkLimit {
	uint64_t until_ns;
	/* work_check() calls this before its own checks. */
	Status (*check)(void *arg, uint64_t now_ns);
	void *arg;
} WorkLimit;
/* Sets the limit for the current part of the command. A limit of all zeros ends that part. */
void work_set_limit(WorkLimit limit);
/* Postpones the command's deadline to at least until_ns. */
void work_spare_until(uint64_t until_ns);

typedef enum WorkMemory {
	WORK_HEADS,
	WORK_PARTS_READ,
	WORK_PARTS_WRITTEN,
	WORK_RESULT,
	WORK_ANSWER,
	WORK_TXN,
	/* A script's memory has its own limit, and counts here only for user_memory. */
	WORK_SCRIPT,
	WORK_MEMORY_KINDS
} WorkMemory;
/*
 * Declares that the command is about to have this many bytes of this kind. Returns BATCH_TOO_LARGE if all kinds but
 * WORK_SCRIPT together exceed command_memory, if the user exceeds user_memory, or if the node has no memory for a
 * script's growth. Outside of a command nothing is counted.
 */
KV_CHECK Status work_hold(WorkMemory kind, size_t bytes);

/*
 * Records that some copies, which took `before` bytes, now take `bytes`. Copies only make the command quicker. They
 * count as memory, but the command is never refused for them: it makes none without room, and frees them when the room
 * is gone.
 */
void work_hold_copies(size_t before, size_t bytes);
bool work_has_room_for_copies(size_t more);

/* Memory counts for a user in steps of this size, so that small requests touch nothing shared. */
#define WORK_MEMORY_STEP ((size_t) 1 << 20)
/* Declares, outside of a command, that this process now keeps this many bytes for the user, such as unsent answers. */
void work_keep(const char *user, size_t bytes);
/* Returns BATCH_TOO_LARGE if this process keeps at least WORK_MEMORY_STEP for a user who exceeds user_memory. */
KV_CHECK Status work_check_user(void);
/*
 * work_keep_queued() and work_check_queued() are work_keep() and work_check_user() for the queues of the pooled
 * my_client. *row is NULL at first, and again after a call with 0 bytes.
 */
typedef struct WorkQueued WorkQueued;
void work_keep_queued(WorkQueued **row, size_t bytes);
KV_CHECK Status work_check_queued(const WorkQueued *row);
/* Like work_keep_queued(), but the bytes count for `user`, and not for the user of my_client. */
void work_keep_queued_for(const char *user, WorkQueued **row, size_t bytes);
/* Returns true if the pooled my_client may keep this many bytes queued, which it could send instead. */
bool work_has_room_to_queue(size_t bytes);
/*
 * Returns true if a pool backend may make an answer of this size for my_client. A smaller one than WORK_MEMORY_STEP
 * always fits, because a borrowed backend would hand all of it to the pool backend at once.
 */
bool work_answer_fits_pool(size_t bytes);

#endif
