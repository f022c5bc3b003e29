/*
 * work.h - cancellation, deadlines and memory limits for the command that a backend is running.
 *
 * A command has to stop soon after CLIENT KILL, a disconnection or its deadline, and no user may take all memory
 * (rule P7) or hold up the writes of all others (rule P8). Nothing interrupts a command from outside, so it has to
 * ask.
 *
 * A command that can run for long stands between work_begin() and work_end(), and its loops call work_go_on().
 * Outside of these two, work_go_on() only *renews the read*: it gives up its pointers into storage, so that old
 * memtables and files can be freed. A *pool backend* serves many clients, so it *puts back* a long command, which then
 * runs in a worker process.
 */
#ifndef BACKEND_WORK_H
#define BACKEND_WORK_H

#include "backend/client.h"

/* Costs are counted in bytes that were read or made. A read is renewed after WORK_STEP of them. */
#define WORK_STEP ((size_t) 2 << 20)
#define WORK_LOOK_UP ((size_t) 8192)

size_t work_shmem_size(int slots);
void work_shmem_init(void *mem, int slots);
/* This process serves the client of this socket from now on. A pool backend gives -1. */
void work_serve(int fd);

/* The time counts from began_ns (clock_mono_ns()); if that is 0, from the first check. */
void work_begin(uint64_t began_ns, int timeout_ms);
void work_end(void);
/* Count a cost at a place where the read cannot be renewed. */
void work_add(size_t cost);
/* Count a cost. After each WORK_STEP it calls op_renew_read(), so that entries are gone, and work_check(). */
KV_CHECK Status work_go_on(Client *c, size_t cost);
/*
 * May the command go on? TIMEOUT: its deadline has passed. CLOSED: its client has gone or was killed, and
 * Client.closing is set. SHUTTING_DOWN. A failure also breaks the transaction whose body runs.
 */
KV_CHECK Status work_check(Client *c);
/*
 * Between two walks of a loop: op_renew_read() and work_check(). Outside of a command it still fails if the client has
 * gone. *since_ns belongs to the loop, and is 0 at first.
 */
KV_CHECK Status work_next_walk(Client *c, uint64_t *since_ns);
/* Until work_end(), the client counts as gone only after CLIENT KILL, a stop, or if its node gives it up. */
void work_outlive_client(void);
/* Has the client of this process gone, which has waited for an answer since `since_ns`? Mostly no system call. */
bool work_client_has_gone(uint64_t since_ns, uint64_t now_ns);
/* After that has said yes: is it certain? Otherwise the client may only have stopped sending. */
bool work_connection_has_ended(void);
/*
 * Between two requests of a pipeline: are its answers to be sent now? That is so once a second, because only sending
 * shows whether a client with unread requests has gone. *since_ns is 0 for each new batch.
 */
bool work_answers_are_due(uint64_t *since_ns);
/* A CALL cannot send them, and asks this instead. CLOSED. */
KV_CHECK Status work_check_call(void);
/* Before a step that is known to be long or large. In a pool backend it fails, and the request is put back. */
KV_CHECK Status work_check_long(Client *c);
/* Has a check failed since work_begin()? */
bool work_is_stopped(void);

/* A part of a command with a time of its own, such as a script. It may outlast the command's deadline. */
typedef struct WorkLimit {
	uint64_t until_ns;
	/* work_check() asks it first. */
	Status (*check)(void *arg, uint64_t now_ns);
	void *arg;
} WorkLimit;
/* A limit of all zeros ends that part. */
void work_set_limit(WorkLimit limit);
/* The command's deadline does not come before this time. */
void work_spare_until(uint64_t until_ns);

typedef enum WorkMemory {
	WORK_PARTS_READ,
	WORK_PARTS_WRITTEN,
	WORK_RESULT,
	WORK_ANSWER,
	WORK_TXN,
	WORK_SCRIPT, /* has a limit of its own, and counts only for the user */
	WORK_MEMORY_KINDS
} WorkMemory;
/*
 * The command is about to hold so many bytes of this kind. BATCH_TOO_LARGE: all kinds together exceed command_memory,
 * or its user exceeds user_memory. Outside of a command nothing is counted.
 */
KV_CHECK Status work_hold(WorkMemory kind, size_t bytes);

/*
 * Copies only make the command quicker. They count, but the command is never refused for them: it makes none without
 * room, and frees them when the room is gone. Some that took `before` bytes now take `bytes`.
 */
void work_hold_copies(size_t before, size_t bytes);
bool work_has_room_for_copies(size_t more);

/* Memory counts for a user in steps of this size, so that small requests touch nothing shared. */
#define WORK_MEMORY_STEP ((size_t) 1 << 20)
/* Outside of a command: this process now holds so many bytes for the user, such as unsent answers. */
void work_keep(const char *user, size_t bytes);
/* BATCH_TOO_LARGE: this process holds at least a step for a user who exceeds user_memory. */
KV_CHECK Status work_check_user(void);
/* The same two for the queues of the pooled client that runs. *row is NULL at first, and after 0 bytes. */
typedef struct WorkQueued WorkQueued;
void work_keep_queued(WorkQueued **row, size_t bytes);
KV_CHECK Status work_check_queued(const WorkQueued *row);
/* May that client keep so many bytes, which it could send instead? */
bool work_has_room_to_queue(size_t bytes);

#endif
