/*
 * calls_internal.h - the private state of the scheduler for the concurrent calls of one connection of etcd's API.
 *
 * One process serves all requests and streams (*calls*) of a connection, so none may block the others. Each is a Task,
 * which the scheduler (the *loop*) advances in short *steps*. Between steps a task is in the queue of what it waits
 * for. A task's *group* is its atomic writes, which are *settled* once their outcome is known. README.md draws the
 * states.
 */
#ifndef BACKEND_CALLS_INTERNAL_H
#define BACKEND_CALLS_INTERNAL_H

#include <stddef.h>

#include "backend/calls.h"
#include "backend/relay.h"
#include "common/list_node.h"
#include "ipc/stopwatch.h"

#define MS_NS UINT64_C(1000000)
#define PATIENCE_NS (CALL_PATIENCE_MS * MS_NS)
/* The interval at which a task tries again if nothing would wake it, as with a full log ring or an election. */
#define RETRY_NS (10 * MS_NS)

/* What a task is doing or waiting for. The scheduler has a queue for each state. */
typedef enum TaskState {
	/* The call takes a single request, which has not arrived completely yet. */
	TASK_RECEIVING,
	/* The task waits only to be given its next step. */
	TASK_READY,
	TASK_RUNNING,
	/* The task has interrupted long work with call_pause(). One such task continues in each iteration. */
	TASK_PAUSED,
	/* The task has called call_wait(), and waits for a change of keys, a request, room for replies, or a time. */
	TASK_WAITING,
	/* The task can neither read nor write yet, and tries again after the scheduler has slept. */
	TASK_HELD,
	/* The task's writes are in a log record whose outcome is not known yet. */
	TASK_WRITING,
	/* The call has to be forwarded to the leader, and has not been sent yet. */
	TASK_UNSENT,
	/* The call was forwarded to the leader, and waits for the answer. */
	TASK_FORWARDED,
	TASK_DONE,
	TASK_STATES
} TaskState;

/* One call of etcd's API, with the state that only the scheduler sees. Its method's state follows it in memory. */
typedef struct Task {
	/* This has to be the first field, because task_of() casts its address. */
	Call call;
	TaskState state;
	ListNode queue, news;
	void *owner;
	/* The task has one request and one reply. That includes the task for one message of a CALL_EACH stream. */
	bool unary;
	/* The call is to fail at once on a node that has no leader. */
	bool needs_leader;
	/* The call came through the JSON gateway on a connection that has other calls, so its login must not sleep. */
	bool among_others;
	/* The method has had a step since the task last started, so CallMethod.end() has to be called. */
	bool begun;
	/* The task has its result. Its write may still be under way. */
	bool finished;
	/* The transport has closed the call, so the task is freed as soon as it is done. */
	bool closed;
	CallResult result;
	/* The allocation that holds result.text and result.detail. */
	char *texts;

	Buf token;
	/* The user of the call's token, or NULL if the call runs as the connection's user. */
	Identity *who;
	/* The check of the token has had to wait, and is repeated before the method's first step. */
	bool token_unchecked;
	/* The task is held until it gets a permit to have its login checked. */
	bool awaits_login;

	uint64_t began_ns;
	/* The deadline that the client has set, or 0 if it has set none. */
	uint64_t deadline_ns;
	/* When the task gives up waiting for its request, for a leader or for the end of conflicts. 0 means not set. */
	uint64_t patience_ns;
	/* The deadline that was given to call_wait(). */
	uint64_t wake_ns;

	/*
	 * The requests and the replies (task_messages.c). The bytes before in_whole and out_whole are complete messages.
	 * Those before in_at and out_at have been consumed or sent.
	 */
	Buf in, out;
	size_t in_at, in_whole, out_at, out_whole;
	bool in_ended;
	/* The bytes that the method holds in order to build a reply, as reported by call_hold(). */
	size_t building;
	/* What this task has added to Loop.unfinished, Loop.received and Loop.replies. */
	size_t counted_unfinished, counted_received, counted_replies;

	/* task_read.c uses the following fields. */
	/* The value of Loop.arrivals when the task's last request came. */
	uint64_t arrival;
	/* The value of `arrival` for which needs_position was last raised to a confirmed commit position. */
	uint64_t commit_arrival;
	/* On a leader, the task reads only once the log is applied up to this position. */
	Lsn needs_position;
	/*
	 * A local read waits until the log is applied up to this position, so that it sees writes that this node has
	 * forwarded. It is 0 while no such wait is under way.
	 */
	Lsn passed_back;
	/* When the wait for passed_back is given up. */
	uint64_t passed_back_ns;
	/* A TIME record was inserted so that this task sees expired keys as expired. That happens once for a call. */
	bool moved_time;
	/* The task has paused inside a read, which it will resume with `snapshot`. */
	bool has_snapshot;
	Snapshot snapshot;
	/* The task needs old versions to be kept from this log position on. 0 means that it needs none. */
	Lsn keeps;

	/* task_write.c uses the following fields. */
	/* A write of the task has succeeded since the task last started. */
	bool has_written;
	/* What the write under way does to a lease, or 0 if it changes no lease. */
	LeaseAction lease_action;
	/* The write under way is a whole record from call_write_record(). */
	bool own_record;
	/* If not NULL, the task only carries a write of call_write_last(), and this text is logged if that write fails. */
	const char *complaint;

	/* task_time.c uses the following fields. */
	Lap lap;
	Trace trace;
	/* When the task entered its present state, by ticks_now(). */
	uint64_t state_since;
	/* The value of Call.rounds up to which conflicts have been entered in `lap`. */
	uint32_t lap_rounds;
	/* The task has had its first step, so it is not shown to MONITOR again. */
	bool shown;
	/* The task's reply was made before its write was synced, to be sent after the commit. */
	bool answered_ahead;

	/* A CALL_EACH stream has a child task for each of its messages (task_each.c). */
	struct Task *parent;
	ListNode children, sibling;
	uint32_t nchildren;

	/* The id of the call's frame on the connection to the leader (forward.c). */
	uint32_t forward_id;
	/* The offset at which the call's frame begins among all bytes for the leader, and when that frame was made. */
	uint64_t forward_at, forward_ns;
} Task;

typedef struct Loop {
	/* The connection whose calls are served, or NULL before calls_begin(). */
	Client *client;
	const CallService *service;
	/* The client is a follower that forwards calls. */
	bool for_follower;
	/* The connection's own identity, which calls without a token use. */
	Identity identity;
	ListNode queue[TASK_STATES], news;
	/* The calls that the transport has not closed, linked by Task.sibling. */
	ListNode open;
	/* The number of tasks that have not been freed. */
	uint32_t tasks;
	/* The bytes of incomplete requests, of complete ones, and of unsent replies, summed over all tasks. */
	size_t unfinished, received, replies;
	/* Counts the requests that have arrived, and so gives each a serial number. */
	uint64_t arrivals;
	/* When the present step or iteration began. */
	uint64_t now_ns;
	/* When the deadlines of the tasks have to be checked next. */
	uint64_t review_ns;
	/* From this time on, held tasks are made ready even if other tasks still wait for a step. */
	uint64_t retry_ns;
	/* If the server is stopping, the time by which all calls end. Otherwise 0. */
	uint64_t stop_ns;
	/* The lowest log positions for which a TASK_HELD task and a TASK_WAITING task wait. Each is 0 if there is none. */
	Lsn held_for, waiting_for;
	/* The log position from which this process has old versions kept (epoch_keep()), or 0 if it keeps none. */
	Lsn kept;
	/* The transport has more to send at once, so the scheduler must not sleep. */
	bool more_output;
	/* Since when finished calls have had replies of which the client takes nothing, or 0 if that is not so. */
	uint64_t unread_ns;
	/* The time until which the result of a failed login is delayed, or 0 if none is. */
	uint64_t login_ns;
	/* The task whose login has failed, and whose result is hidden from its transport until login_ns. May be NULL. */
	Task *delayed;
} Loop;
extern Loop loop;

static inline Task *
task_of(const Call *call)
{
	return (Task *) (uintptr_t) call;
}

/* Returns the task that contains `l`, which is the member of Task at `offset`. */
static inline Task *
task_at(ListNode *l, size_t offset)
{
	return (Task *) (void *) ((char *) l - offset);
}

/* Returns the first task in the queue of this state, or NULL if the queue is empty. */
static inline Task *
first_task(TaskState state)
{
	return list_node_is_alone(&loop.queue[state]) ? NULL
												  : task_at(loop.queue[state].next, offsetof(Task, queue));
}

/* Returns the lower of two log positions. A position of 0 is absent, and so is ignored. */
static inline Lsn
lower_position(Lsn a, Lsn b)
{
	return a == 0 || (b != 0 && b < a) ? b : a;
}

/* ---- task.c */
/* Returns a new task in the state TASK_RECEIVING, or NULL if there is no memory. */
Task *task_new(const CallStart *start, bool unary);
/* Gives the task this state, and moves it to the end of that state's queue. */
void task_move(Task *t, TaskState state);
/* Moves all tasks that have the state `from` to the state `to`. */
void tasks_move(TaskState from, TaskState to);
/* Makes the scheduler check the tasks' deadlines at time `ns` at the latest. A time of 0 is ignored. */
void task_review_at(uint64_t ns);
/* Gives the task its result, unless it already has one. The texts are copied. */
void task_finish(Task *t, CallResult result);
/* Finishes the task with the error that corresponds to `st` and status_detail(). */
void task_fail(Task *t, Status st);
/* Moves a finished task to TASK_DONE, and ends its method. Call it once no step and no write is under way. */
void task_retire(Task *t);
/* Frees the task. REQUIRES that it is retired and closed. */
void task_free(Task *t);
/* Ends the task's method, and drops its state and replies, so that it can start again. The caller sets its state. */
void task_reset(Task *t);
/* Makes the task wait in TASK_HELD or TASK_UNSENT, until Task.patience_ns at the latest. Returns PARKED. */
Status task_hold(Task *t, TaskState state);

/* ---- task_identity.c */
/*
 * Finds the user of the task's token. If the check has to wait, this sets Task.token_unchecked instead. If the check
 * fails, the task is finished with the error.
 */
void task_log_in(Task *t);
/* Holds the task until it gets a permit to have its login checked. Returns PARKED. */
Status task_await_login(Task *t);
/* Releases the result of a failed login if its delay is over. Call it in each iteration while Loop.login_ns is set. */
void logins_look(void);
/* Makes this process act as the task's user. REQUIRES that no read is open. */
void task_take_identity(const Task *t);
void tokens_forget(void);

/* ---- task_messages.c */
/* Updates the connection's sums of buffered bytes after the task's buffers have changed. */
void task_count_bytes(Task *t);
/* Appends complete replies, which already have their length prefixes, to the task's output. */
KV_CHECK Status task_add_replies(Task *t, Slice replies);
/*
 * Checks that the limits on unsent replies, of the connection and of the user, leave room for the task's replies and
 * `more` bytes. If not, this fails the task and returns false.
 */
bool task_admit_replies(Task *t, size_t more);

/* ---- task_step.c */
/* Runs one step of the task. A read may be open only if the task has written. */
void task_step(Task *t);
/*
 * Handles a task that needs the leader, while this node does not lead or cannot be sure that it does. A call with one
 * request starts again, to be forwarded or retried. A stream fails, and a forwarded call is refused.
 */
void task_needs_leader(Task *t);

/* ---- task_time.c */
/* Accounts for the time that the task has spent in its present state. Call it just before the state becomes `next`. */
void task_time_move(Task *t, TaskState next);

/* ---- task_each.c */
KV_CHECK Status each_step(Call *call);
void each_close_children(Task *t);

/* ---- task_read.c */
/* Releases the held tasks if the confirmation for linearizable reads is complete. Call it in each iteration. */
void reads_look(void);
/* Takes the leader's answer to forward_ask_position(). `position` is 0 if no usable answer has come. */
void reads_confirmed(Lsn position, uint64_t revision);
void reads_forget(void);
/* Opens a read without checking leadership or permissions. `now` is passed to kvstore_begin_read(). */
void begin_own_read(Client *c, uint64_t now);
/* Opens the read again in which the task has paused, with the same snapshot. */
void task_resume_read(Task *t);
/*
 * Does the task have to start again because its open read has met an entry that has expired by the clock, but not yet
 * by log time? Then this inserts a TIME record as needed, so that log time catches up.
 */
bool task_read_too_early(Task *t);
/*
 * keep_versions() protects the versions from log position `from` on against compaction. release_versions() gives up
 * those that no record under way and no paused task needs any more.
 */
void keep_versions(Lsn from);
void release_versions(void);

/* ---- task_write.c */
/* Turns the writes that have gathered into one record, which then waits for its insertion into the log. */
void writes_seal(void);
/* Turns the writes that have gathered into a record, and inserts all waiting records that the log takes now. */
void writes_insert(void);
/*
 * Makes sure that a reply which was made ahead of its commit does not leave before its write is applied. Call it after
 * the transport has made its output, with the status `made` of that. Returns `made`, or CLOSED if the connection has to
 * be closed.
 */
KV_CHECK Status writes_guard_output(Status made);
/* Passes the outcomes that are known to the tasks of the records. With give_up, all other records end with an error. */
void writes_settle(bool give_up);
/* Returns whether writes are under way. If so, *how is changed so that their next event ends the sleep. */
bool writes_await(WaitSleep *how);
/* Returns the log position from which the records under way need versions kept, or 0 if they need none. */
Lsn writes_keep(void);
/* If the task makes other writers wait because it has met repeated conflicts, this lets those writers continue. */
void writes_stop_blocking(const Task *t);
void writes_forget(void);

/* ---- forward.c */
/* forward_receive() takes the leader's answers, and forward_send() sends the unsent calls. Call both each iteration. */
void forward_receive(void);
void forward_send(void);
/* Is forward_send() still opening the connection to the leader? That takes several iterations. */
bool forward_is_connecting(void);
/* Asks the leader for its log position. The answer is passed to reads_confirmed(). */
void forward_ask_position(void);
/* Tells the leader that a forwarded task needs no answer any more. */
void forward_cancel(Task *t);
/* Is there a connection to the leader, or is one needed? */
bool forward_is_busy(void);
/* Changes *how so that the next event of the connection to the leader ends the sleep. */
void forward_await(WaitSleep *how);
/*
 * Returns the error for a task that has not reached the leader in time: TOO_MANY_CONNECTIONS if the leader is full,
 * NOT_LEADER if no leader is known, and otherwise TIMEOUT.
 */
KV_CHECK Status forward_failure(void);
void forward_end(void);

/* ---- serve_follower.c */
void follower_forget(void);

/* ---- history_mark.c */
/*
 * Records in the log that this cluster serves etcd's API, after a step that has returned `stepped`. Returns the status
 * that counts for the step, which is PARKED if the task has to wait for that record and run again.
 */
KV_CHECK Status task_mark_history(Task *t, Status stepped);

#endif
