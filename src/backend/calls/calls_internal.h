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
#include "common/link.h"
#include "ipc/stopwatch.h"

#define MS_NS UINT64_C(1000000)
#define PATIENCE_NS (CALL_PATIENCE_MS * MS_NS)
/* What has no wake-up of its own, such as a full ring or an election, is tried again so often. */
#define RETRY_NS (10 * MS_NS)

/* The loop has a queue for each state. */
typedef enum TaskState {
	TASK_RECEIVING, /* its only request is not whole yet */
	TASK_READY,     /* for a step */
	TASK_RUNNING,
	TASK_PAUSED,    /* call_pause() */
	TASK_WAITING,   /* call_wait() */
	TASK_HELD,      /* it can neither read nor write yet, and tries again after each sleep */
	TASK_WRITING,   /* its group is in a record that is not settled */
	TASK_UNSENT,    /* it is for the leader */
	TASK_FORWARDED, /* it is at the leader */
	TASK_DONE,
	TASK_STATES
} TaskState;

/* A call, and what only the loop knows of it. Its method's state follows it in memory. */
typedef struct Task {
	Call call; /* comes first: task_of() */
	TaskState state;
	Link queue, news;
	void *owner;
	bool unary;        /* also one message of a CALL_EACH */
	bool needs_leader; /* CallStart's */
	bool among_others; /* CallStart's */
	bool begun;        /* it has had a step since it last started, so CallMethod.end() is due */
	bool finished;     /* it has its result. Its write may still be under way */
	bool closed;       /* by its transport */
	CallResult result;
	char *texts; /* of the result */

	Buf token;
	Identity *who;        /* the token's user; NULL: the connection's */
	bool token_unchecked; /* the check has had to wait, and comes before its first step */
	bool awaits_login;    /* it is held for its turn to log in */

	uint64_t began_ns;
	uint64_t deadline_ns; /* the client's; 0: none */
	/* When it gives up waiting for its request, a leader or the end of conflicts; 0: not set. */
	uint64_t patience_ns;
	uint64_t wake_ns; /* of call_wait() */

	/* task_messages.c. Messages up to in_whole and out_whole are complete; those before in_at and out_at are gone. */
	Buf in, out;
	size_t in_at, in_whole, out_at, out_whole;
	bool in_ended;
	size_t building;                                              /* of call_hold() */
	size_t counted_unfinished, counted_received, counted_replies; /* its part of the loop's sums */

	/* task_read.c */
	uint64_t arrival;        /* Loop.arrivals when its last request came */
	uint64_t commit_arrival; /* the arrival after which it has noted the commit position */
	Lsn needs_position;      /* on a leader it reads only once this is applied */
	Lsn passed_back;         /* the same for a local read, ... */
	uint64_t passed_back_ns; /* ... until then */
	bool moved_time;         /* it has had a TIME record inserted */
	bool has_snapshot;       /* it has paused inside this read: */
	Snapshot snapshot;
	Lsn keeps; /* versions from here on; 0: none */

	/* task_write.c */
	bool has_written;         /* since it last started */
	LeaseAction lease_action; /* of the write that is under way; 0: it is no change of a lease */
	bool own_record;          /* that write is of call_write_record() */
	const char *complaint;    /* the task is only a write of call_write_last() */

	/* task_time.c */
	Lap lap;
	Trace trace;
	uint64_t state_since; /* ticks_now() */
	uint32_t lap_rounds;  /* Call.rounds, as far as `lap` knows */
	bool shown;           /* to monitors */
	bool answered_ahead;  /* its reply was made before its sync */

	/* task_each.c */
	struct Task *parent;
	Link children, sibling;
	uint32_t nchildren;

	/* forward.c */
	uint32_t forward_id;
	/* Where its frame begins in the bytes for the leader, and when it was made. */
	uint64_t forward_at, forward_ns;
} Task;

typedef struct Loop {
	Client *client; /* NULL: this connection has no calls */
	const CallService *service;
	bool for_follower; /* the client is a node that forwards calls */
	Identity identity; /* the connection's */
	Link queue[TASK_STATES], news;
	Link open;      /* the calls that the transport has not closed, by Task.sibling */
	uint32_t tasks; /* that are not freed */
	/* Bytes of incomplete requests, of whole ones, and of unsent replies. */
	size_t unfinished, received, replies;
	uint64_t arrivals;         /* counts requests */
	uint64_t now_ns;           /* when the present step, or the turn, began */
	uint64_t review_ns;        /* when the tasks' times have to be looked at next */
	uint64_t retry_ns;         /* when held tasks get a step although others wait for one */
	uint64_t stop_ns;          /* the server stops, and all calls end by then; 0: it does not */
	Lsn held_for, waiting_for; /* the lowest positions that such tasks wait for; 0: none */
	Lsn kept;                  /* epoch_keep(); 0: nothing is */
	bool more_output;          /* the transport has more to send at once */
	uint64_t unread_ns; /* since when finished calls have replies, and the client takes none; 0: it does */
	uint64_t login_ns;  /* a failed login is delayed until then; 0: none is */
	Task *delayed;      /* it has failed so, and its transport does not see the result yet */
} Loop;
extern Loop loop;

static inline Task *
task_of(const Call *call)
{
	return (Task *) (uintptr_t) call;
}

/* The task that has this link at that offset. */
static inline Task *
task_at(Link *l, size_t offset)
{
	return (Task *) (void *) ((char *) l - offset);
}

/* NULL: no task has this state. */
static inline Task *
first_task(TaskState state)
{
	return link_is_alone(&loop.queue[state]) ? NULL : task_at(loop.queue[state].next, offsetof(Task, queue));
}

/* Of two positions, where 0 means none. */
static inline Lsn
lower_position(Lsn a, Lsn b)
{
	return a == 0 || (b != 0 && b < a) ? b : a;
}

/* What a function returns that has suspended its call. The loop looks at the task's state, not at this. */
#define SUSPENDED ST_BUSY

/* ---- task.c */
/* NULL: out of memory. */
Task *task_new(const CallStart *start, bool unary);
/* To the end of that state's queue. */
void task_move(Task *t, TaskState state);
/* All tasks of one state get another. */
void tasks_move(TaskState from, TaskState to);
/* The task has to be looked at by then. */
void task_review_at(uint64_t ns);
/* It has its result, unless it had one. The texts are copied. */
void task_finish(Task *t, CallResult result);
/* The same by a status, with status_detail(). */
void task_fail(Task *t, Status st);
/* A finished task has no step and no write under way any more. */
void task_retire(Task *t);
/* REQUIRES that it is retired and closed. */
void task_free(Task *t);
/* Make it as it was before its first step. The caller moves it. */
void task_reset(Task *t);
/* It waits in this state, HELD or UNSENT, as long as its patience lasts. Returns SUSPENDED. */
Status task_hold(Task *t, TaskState state);

/* ---- task_identity.c */
/* Find out whose token the task has, or set Task.token_unchecked. On failure it is finished. */
void task_log_in(Task *t);
/* It is held until it may log in. Returns SUSPENDED. */
Status task_await_login(Task *t);
/* Once a turn while Loop.login_ns is set: is that delay over? */
void logins_look(void);
/* REQUIRES no read. */
void task_take_identity(const Task *t);
void tokens_forget(void);

/* ---- task_messages.c */
/* Its buffers have changed. */
void task_count_bytes(Task *t);
/* Append whole replies, with their prefixes. */
KV_CHECK Status task_add_replies(Task *t, Slice replies);
/* Do the unsent replies of connection and user leave room for the task's, and for `more` bytes? If not, it is ended. */
bool task_admit_replies(Task *t, size_t more);

/* ---- task_step.c */
/* Give the task a step. A read may be open only if the task has written. */
void task_step(Task *t);
/* It needs the leader, which this node is not, or not for sure. */
void task_needs_leader(Task *t);

/* ---- task_time.c */
/* The task is about to get this state. */
void task_time_move(Task *t, TaskState next);

/* ---- task_each.c */
KV_CHECK Status each_step(Call *call);
void each_close_children(Task *t);

/* ---- task_read.c */
/* Once a turn: has the round for linearizable reads ended? */
void reads_look(void);
/* The leader has answered forward_ask_position(). position 0: it has not. */
void reads_confirmed(Lsn position, uint64_t revision);
void reads_forget(void);
/* Open a read without any check. now: as for kvstore_begin_read(). */
void begin_own_read(Client *c, uint64_t now);
/* Open the read in which the task has paused. */
void task_resume_read(Task *t);
/* Has the open read met an entry that only the clock holds for expired? Then the log's time is moved on. */
bool task_read_too_early(Task *t);
/* Keep versions from here on; and let go of those that no record and no task needs. */
void keep_versions(Lsn from);
void release_versions(void);

/* ---- task_write.c */
/* The groups that have gathered become a record. */
void writes_seal(void);
/* Seal, and insert what can be inserted now. */
void writes_insert(void);
/* After the transport has made its output, with this status: no reply leaves before its write is applied. CLOSED. */
KV_CHECK Status writes_guard_output(Status made);
/* Give the tasks of settled records their outcomes. give_up: also of the other records. */
void writes_settle(bool give_up);
/* Are records under way? Then *how is changed so that their next event ends a sleep. */
bool writes_await(WaitSleep *how);
/* The lowest version that they need; 0: none. */
Lsn writes_keep(void);
/* The task needs the turn for its keys no longer, if it has it. */
void writes_stop_blocking(const Task *t);
void writes_forget(void);

/* ---- forward.c */
/* Once a turn each: take the leader's answers; send it what is unsent. */
void forward_receive(void);
void forward_send(void);
/* forward_send() also connects to the leader, which takes several turns. */
bool forward_is_connecting(void);
/* Have reads_confirmed() called. */
void forward_ask_position(void);
/* A forwarded task needs no answer any more. */
void forward_cancel(Task *t);
/* Is there a connection to the leader, or is one needed? */
bool forward_is_busy(void);
/* Change *how so that the next event of that connection ends a sleep. */
void forward_await(WaitSleep *how);
/* Why a task has not reached the leader in time: TOO_MANY_CONNECTIONS, NOT_LEADER or TIMEOUT. */
KV_CHECK Status forward_failure(void);
void forward_end(void);

/* ---- serve_follower.c */
void follower_forget(void);

/* ---- history_mark.c */
/* A step has returned `stepped`. Returns what counts instead: the task may have to wait, and run again. */
KV_CHECK Status task_mark_history(Task *t, Status stepped);

#endif
