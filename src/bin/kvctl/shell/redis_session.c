/*
 * redis_session.c - MULTI, blocking commands, subscriptions and MONITOR in the shell (redis_session.h). kvctl.
 *
 * A transaction keeps one connection from its WATCH or MULTI to its end. If that connection is lost, the transaction
 * fails, because a new connection would neither watch the keys nor have the queued commands. A command that waits gets
 * a connection of its own, so Ctrl-C can end it without harm to a WATCH.
 */
#include "redis_session.h"

#include <inttypes.h>

#include "common/duration.h"
#include "common/kv_assert.h"
#include "common/redis_wire.h"
#include "redis_connection.h"

#define CHANNEL_WIDTH 16
/* EXPIRE, the key, the time, and conditions such as XX GT. */
#define EXPIRE_WORDS_MAX 5

typedef enum SessionState { SESSION_NONE, SESSION_WATCHING, SESSION_QUEUEING, SESSION_FAILED } SessionState;

static SessionState state;
static RedisConnection transaction;

bool
redis_session_takes(const RedisRow *row)
{
	return (row->flags &
			(ROW_BEGINS | ROW_ENDS | ROW_WATCHES | ROW_UNWATCHES | ROW_STREAMS | ROW_ENDS_STREAM)) != 0;
}

bool
redis_session_is_queueing(void)
{
	return state == SESSION_QUEUEING || state == SESSION_FAILED;
}

int
redis_session_database(void)
{
	return transaction.database;
}

const char *
redis_session_prompt(void)
{
	static const char *const words[] = { [SESSION_NONE] = "",
										 [SESSION_WATCHING] = " watching",
										 [SESSION_QUEUEING] = " multi",
										 [SESSION_FAILED] = " failed multi" };

	return words[state];
}

/*
 * Ends the transaction by closing its connection, which makes the server discard the queued commands and the watches.
 */
static void
end_transaction(void)
{
	redis_connection_close(&transaction);
	state = SESSION_NONE;
}

void
redis_session_begin_failed(void)
{
	state = SESSION_QUEUEING;
}

void
redis_session_step_failed(Ctl *ctl)
{
	if (state != SESSION_QUEUEING)
		return;
	end_transaction();
	state = SESSION_FAILED;
	ctl_warn(ctl, "nothing of this transaction will be stored: type discard, and multi again");
}

bool
redis_session_refuse_move(Ctl *ctl)
{
	if (state == SESSION_NONE)
		return false;
	(void) ctl_usage(ctl, "a transaction stays at its server and in its database: type %s first",
					 state == SESSION_WATCHING ? "unwatch" : "exec or discard");
	return true;
}

void
redis_session_leave(Ctl *ctl)
{
	if (redis_session_is_queueing())
		ctl_warn(ctl, "multi had no exec: nothing of the transaction is stored");
	end_transaction();
}

static int
exit_code_after(Ctl *ctl, Status st)
{
	return st == ST_OK ? EXIT_DONE : ctl_fail(ctl, st);
}

/*
 * Opens a Redis connection. A PING first moves ctl->client to a node that takes commands, also after a failover.
 * MONITOR needs no leader, so it skips that.
 */
static Status
open_connection(Ctl *ctl, const RedisRow *row, int database, RedisConnection *r)
{
	const kv_bytes ping = kv_str("PING");
	kv_answer *answer = NULL;
	int code = (row->flags & ROW_AT_NAMED_NODE) != 0 ? kv_reconnect(ctl->client)
													 : kv_call(ctl->client, &ping, 1, NULL, &answer);

	kv_answer_free(answer);
	/* Only the PING's outcome is unknown. */
	if (code == KV_OUTCOME_UNKNOWN)
		return status_fail(ST_CLOSED, "nothing was done, because the server does not answer");
	KV_TRY((Status) code);
	/* From here on, Ctrl-C has no reason to close the handle's connection. */
	shell_cancel_at(NULL);
	return redis_connection_open(ctl, database, r);
}

static Status
ask(Ctl *ctl, RedisConnection *r, const Args *a, Slice *answer)
{
	KV_TRY(redis_connection_send(r, a->positional, a->n));
	return redis_connection_receive(ctl, r, WAIT_FOR_WORK, answer);
}

/* ---- transactions */

static Status
check_same_database(int database)
{
	if (database < 0 || database == transaction.database)
		return ST_OK;
	return status_fail(ST_USAGE, "the transaction is in database %d", transaction.database);
}

/* Runs WATCH or MULTI. If a further WATCH fails, the transaction would guard too few keys, so all watches end. */
static Status
begin(Ctl *ctl, const RedisRow *row, const Args *a, int database)
{
	bool was_watching = state == SESSION_WATCHING;
	Status st =
		was_watching ? check_same_database(database) : open_connection(ctl, row, database, &transaction);
	Slice answer;

	if (st == ST_OK)
		st = ask(ctl, &transaction, a, &answer);
	if (st == ST_OK)
		st = redis_print_answer(ctl, row, answer);
	if (st == ST_OK) {
		state = (row->flags & ROW_BEGINS) != 0 ? SESSION_QUEUEING : SESSION_WATCHING;
		return ST_OK;
	}
	end_transaction();
	return was_watching ? status_prefix(st, "no key is watched any more") : st;
}

/*
 * Returns BAD_REQUEST if the answer to EXEC contains an error, although the other commands took effect. The line then
 * counts as failed, so that a paste stops.
 */
static Status
check_steps(Slice answer)
{
	RedisValue all, v;
	Slice one;

	KV_TRY(redis_take(&answer, &all));
	for (size_t i = 0; i < all.count && redis_take_whole(&answer, &one) == ST_OK; i++)
		if (redis_take(&one, &v) == ST_OK && v.kind == REDIS_ERROR)
			return status_fail(ST_BAD_REQUEST,
							   "command %zu has failed, but those without an error took effect: %.*s", i + 1,
							   (int) v.text.len, (const char *) v.text.data);
	return ST_OK;
}

static Status
execute(Ctl *ctl, const RedisRow *row, const Args *a)
{
	Slice answer;
	Status st;

	if (conn_stale(&transaction.conn))
		return status_fail(ST_CLOSED, "nothing was done, because %s:%u has closed the connection",
						   transaction.node.host, transaction.node.port);
	st = ask(ctl, &transaction, a, &answer);
	if (st != ST_OK)
		return status_prefix(ST_OUTCOME_UNKNOWN, "the transaction may or may not have taken effect");
	st = redis_print_answer(ctl, row, answer);
	if (st == ST_NOT_FOUND)
		return status_fail(ST_CONDITION_FAILED, "a watched key has changed; nothing was done");
	return st == ST_OK ? check_steps(answer) : st;
}

static Status
finish(Ctl *ctl, const RedisRow *row, const Args *a)
{
	Status st = ST_OK;

	if ((row->flags & ROW_EXECUTES) == 0)
		output_fact(&ctl->out, "value", CELL_OF_STR("OK"), NULL);
	else if (state == SESSION_FAILED)
		st = status_fail(ST_CONDITION_FAILED, "a command of the transaction failed; nothing was done");
	else
		st = execute(ctl, row, a);
	end_transaction();
	return st;
}

/*
 * Queues one command. Outside of multi, expire is kvctl's and takes a time with a unit. Redis' EXPIRE would fail on
 * that only at exec, after the steps before it took effect. So such a time is sent as PEXPIRE, and a wrong one is
 * refused now.
 */
static Status
queue_step(Ctl *ctl, const RedisRow *row, const Args *a, Slice *answer)
{
	kv_bytes words[EXPIRE_WORDS_MAX];
	char text[24];
	int64_t seconds;
	uint64_t ms;

	if ((row->flags & ROW_TAKES_SECONDS) == 0 || a->n < 3 ||
		i64_parse(a->positional[2].data, &seconds) == ST_OK)
		return ask(ctl, &transaction, a, answer);
	if (a->n > EXPIRE_WORDS_MAX)
		return status_fail(ST_USAGE, "too many arguments");
	if (duration_parse(slice_kv(a->positional[2]), DURATION_NEEDS_UNIT, &ms) != ST_OK)
		return ST_USAGE;
	(void) snprintf(text, sizeof text, "%" PRIu64, ms);
	memcpy(words, a->positional, (size_t) a->n * sizeof *words);
	words[0] = kv_str("PEXPIRE");
	words[2] = kv_str(text);
	return ask(ctl, &transaction, &(Args){ .positional = words, .n = a->n }, answer);
}

int
redis_session_queue(Ctl *ctl, const RedisRow *row, const Args *a, int database)
{
	const Command *own = command_find(a->positional[0].data);
	Slice answer = { 0 };
	Status st;

	if ((row->flags & ROW_ENDS) != 0)
		return exit_code_after(ctl, finish(ctl, row, a));
	if (state == SESSION_FAILED)
		return ctl_fail(ctl,
						status_fail(ST_USAGE, "the transaction has failed: type discard, and multi again"));
	/* The prompt and the question before FLUSHDB would name another database than the one that is changed. */
	if ((row->flags & ROW_SELECTS) != 0)
		return ctl_fail(ctl,
						status_fail(ST_USAGE, "a transaction stays in its database: select it before multi"));
	st = check_same_database(database);
	if (st == ST_OK)
		st = queue_step(ctl, row, a, &answer);
	if (st == ST_OK)
		st = redis_print_answer(ctl, row, answer);
	/* After RESET, for example, the server would run the further steps at once. */
	if (st == ST_OK && !slice_eq(answer, slice_str("+QUEUED\r\n")))
		st = status_fail(ST_USAGE, "this command does not wait for exec");
	if (st == ST_BAD_REQUEST && own != NULL)
		return ctl_fail_hint(ctl, st, "between multi and exec, only the commands of Redis work");
	return exit_code_after(ctl, st);
}

/* ---- commands that wait */

/*
 * Runs a blocking command. After Ctrl-C it still waits for an answer, so that an element that was just popped is not
 * lost.
 */
static Status
block(Ctl *ctl, const RedisRow *row, const Args *a, RedisConnection *r)
{
	Slice answer;
	Status st;

	KV_TRY(redis_connection_send(r, a->positional, a->n));
	st = redis_connection_receive(ctl, r, WAIT_FOR_EVENT, &answer);
	if (st != ST_OK && ctl_interrupted) {
		(void) fputc('\n', stderr);
		if (!redis_connection_cancel(r, &answer))
			return status_fail(ST_CONDITION_FAILED, "cancelled");
	} else if (st != ST_OK) {
		return status_prefix(ST_OUTCOME_UNKNOWN, "the wait has ended without an answer");
	}
	return redis_print_answer(ctl, row, answer);
}

/*
 * Prints a subscription's message, which ends with its channel and its text. A confirmation ends with a number, and is
 * not shown.
 */
static Status
print_message(Ctl *ctl, Slice message)
{
	RedisValue all, channel = { 0 }, last = { 0 };

	KV_TRY(redis_take(&message, &all));
	for (size_t i = 0; i < all.count; i++) {
		channel = last;
		KV_TRY(redis_take(&message, &last));
	}
	if (last.kind == REDIS_STRING)
		output_row(&ctl->out, (Cell[]){ CELL_OF_BYTES(channel.text), CELL_OF_BYTES(last.text) });
	return ST_OK;
}

/* Prints a subscription's message or a line of MONITOR. The server has escaped the words in such a line already. */
static Status
print_event(Ctl *ctl, Slice event)
{
	Slice rest = event;
	RedisValue v;

	KV_TRY(redis_take(&rest, &v));
	if (v.kind == REDIS_ERROR)
		return redis_failure(v.text);
	if (v.kind >= REDIS_ARRAY)
		return print_message(ctl, event);
	if (output_is_table(&ctl->out))
		terminal_printf(ctl->out.file, "%.*s\n", (int) v.text.len, (const char *) v.text.data);
	else
		output_fact(&ctl->out, "value", CELL_OF_BYTES(v.text), NULL);
	return ST_OK;
}

static Status
stream(Ctl *ctl, const Args *a, RedisConnection *r)
{
	static const char *const columns[] = { "channel", "message" };
	Slice answer;
	RedisValue first;
	Status st = ST_OK;

	KV_TRY(ask(ctl, r, a, &answer));
	KV_TRY(redis_take(&answer, &first));
	if (first.kind == REDIS_ERROR)
		return redis_failure(first.text);
	terminal_printf(stderr, "listening at %s:%u; Ctrl-C ends it\n", r->node.host, r->node.port);
	if (first.kind >= REDIS_ARRAY) {
		output_begin(&ctl->out, 2, columns);
		output_stream(&ctl->out, (size_t[]){ CHANNEL_WIDTH, 0 });
	}
	while (st == ST_OK && !ctl_interrupted && !output_lost(&ctl->out)) {
		(void) fflush(ctl->out.file);
		st = redis_connection_receive(ctl, r, first.kind >= REDIS_ARRAY ? WAIT_FOR_EVENT : WAIT_UNSEEN,
									  &answer);
		if (st == ST_OK)
			st = print_event(ctl, answer);
	}
	if (first.kind >= REDIS_ARRAY)
		output_end(&ctl->out, false);
	if (ctl_interrupted)
		(void) fputc('\n', stderr);
	return ctl_interrupted ? ST_OK : st;
}

static Status
wait_on_own_connection(Ctl *ctl, const RedisRow *row, const Args *a, int database)
{
	RedisConnection r = { 0 };
	Status st = open_connection(ctl, row, database, &r);

	if (st == ST_OK)
		st = (row->flags & ROW_STREAMS) != 0 ? stream(ctl, a, &r) : block(ctl, row, a, &r);
	redis_connection_close(&r);
	return st;
}

int
redis_session_run(Ctl *ctl, const RedisRow *row, const Args *a, int database)
{
	Status st;

	KV_DEBUG_ASSERT(ctl->client != NULL);
	if ((row->flags & (ROW_BEGINS | ROW_WATCHES)) != 0)
		st = begin(ctl, row, a, database);
	else if ((row->flags & ROW_UNWATCHES) != 0)
		st = finish(ctl, row, a);
	else if ((row->flags & ROW_ENDS) != 0)
		st = status_fail(ST_USAGE, "no transaction is open: multi begins one");
	else if ((row->flags & ROW_ENDS_STREAM) != 0)
		st = status_fail(ST_USAGE, "the shell has no subscription: each one ends at Ctrl-C");
	else
		st = wait_on_own_connection(ctl, row, a, database);
	return exit_code_after(ctl, st);
}
