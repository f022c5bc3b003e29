/*
 * client_life.c - makes, runs and frees clients (client_life.h).
 *
 * A Client is the state of one connection. A process serves many, at once or one after the other, and the code below
 * finds the current one through globals such as my_client. So switching and freeing are in this one place, and nothing
 * of one client is left for the next. A *seat* is a connection's entry in shared memory.
 */
#include "client_life.h"

#include <stdlib.h>

#include "backend/activity.h"
#include "backend/counters.h"
#include "backend/first_auth.h"
#include "backend/history.h"
#include "backend/login.h"
#include "backend/outcome_log.h"
#include "backend/ops.h"
#include "backend/park.h"
#include "backend/pool.h"
#include "backend/seat.h"
#include "backend/shards.h"
#include "backend/users.h"
#include "backend/work.h"
#include "common/block_reuse.h"
#include "common/config.h"
#include "common/kv_assert.h"
#include "ipc/cutoff.h"
#include "port/net.h"
#include "storage/wait.h"

void
client_switch(Client *c)
{
	my_client = c;
	cutoff = &c->cutoff;
	my_waiter = &c->watches.waiter;
	if (c->permissions.reloads != permissions_reloads)
		permissions_take_settings();
}

Client *
client_new(const Protocol *protocol)
{
	Client *c = protocol->begin();

	if (c == NULL)
		return NULL;
	c->protocol = protocol;
	c->conn = (Conn) CONN_NONE;
	c->seat = -1;
	c->activity = no_client.activity;
	client_switch(c);
	permissions_forget();
	return c;
}

void
client_connect(int fd)
{
	Client *c = my_client;

	c->number = client_number_new();
	net_set_keepalive(fd, (int) ((config.tcp_keepalive + 999) / 1000));
	conn_open(&c->conn, fd);
	identity_begin(&c->conn);
	activity_begin(fd);
}

void
client_stand_in(int seat, uint64_t number, const char *address)
{
	my_client->number = number != 0 ? number : client_number_new();
	activity_stand_in(seat, address);
}

Client *
client_become(const Protocol *protocol)
{
	Client *before = my_client, *now = protocol->begin();

	KV_DEBUG_ASSERT(!op_writes_wait(before) && !before->read.is_open && before->txn == NULL);
	if (now == NULL)
		return NULL;
	*now = *before;
	now->protocol = protocol;
	now->receiving.request_since_ns = 0;
	client_switch(now);
	free(before);
	return now;
}

static Status
recall_outcomes(Client *c)
{
	Status st = c->protocol->pool->recall(c);

	if (st != ST_NOT_LEADER)
		return st;
	c->link.refused = st;
	c->in.len = 0;
	return ST_OK;
}

/* Asserts what is true of a client before and after its protocol handles input. */
static void
assert_client_invariants(const Client *c)
{
	KV_DEBUG_ASSERT(c->protocol != NULL);
	KV_DEBUG_ASSERT(c->in_at <= c->in.len && c->receiving.ahead_at <= c->receiving.ahead.len);
	KV_DEBUG_ASSERT(c->pooled || client_interruption(c) != ST_NEEDS_BACKEND);
	/* Other clients of the process run in between, so no transaction or read outlasts a call. */
	KV_DEBUG_ASSERT(c->txn == NULL);
	KV_DEBUG_ASSERT(!c->read.is_open || !c->pooled);
	KV_DEBUG_ASSERT(c->run.whole <= c->run.body.len);
}

Status
client_run(Client *c)
{
	bool resumes = client_is_parked(c) && !c->batch.awaits_users;
	bool has_all_answers = !resumes || c->park.on == PARK_CHANGE;
	Status st;

	/*
	 * A subscriber does not park here, because it would lose PooledState.woken. Its writes wait for the change of
	 * users.
	 */
	c->batch.awaits_users = c->pooled && !c->subscribed && !client_is_parked(c) && users_are_changing();
	if (c->batch.awaits_users)
		return users_park(c);
	c->batch.resumes = resumes;
	client_unpark(c);
	/* Rule R4: after a park that was cancelled, the input may be new, so the request does not count as resumed. */
	c->op_wait.parked &= resumes;
	op_wait_resume(c);
	if (!resumes && !c->linked) {
		follower_end_batch(&c->follower);
		trace_begin(&c->trace);
	}
	shards_look();
	c->batch.awaits_users =
		!resumes && (shards_park(c) || op_park_for_history(c) || (first_auth_waits && first_auth_park(c)));
	if (c->batch.awaits_users)
		return ST_PARKED;
	if (outcome_log_is_recalling())
		return recall_outcomes(c);
	if (first_auth_waits && !c->pooled)
		first_auth_found();
	if (c->subscribed && has_all_answers)
		KV_TRY(c->protocol->put_due(c));
	else if (c->subscribed)
		/* This run may use up the wake-up for a change, so make the subscription due at once. */
		c->due_ns = 1;
	assert_client_invariants(c);
	request_time_enter();
	st = c->protocol->handle(c);
	request_time_leave();
	assert_client_invariants(c);
	if (st == ST_OK && client_is_parked(c))
		st = client_check_result(c, st);
	if (c->login.is_parked && !client_is_parked(c))
		login_abandon();
	return st;
}

bool
client_has_last_answers(const Client *c)
{
	return c->known && c->protocol->pool != NULL && c->protocol->pool->put_last_answers != NULL;
}

void
client_put_last_answers(Client *c)
{
	if (!client_has_last_answers(c))
		return;
	c->withholds = 0;
	c->protocol->pool->put_last_answers(c);
	/* Audit lines have to be written before the answers are sent. */
	if (audit_keys_gathered)
		audit_keys_flush();
}

void
client_shrink(Client *c, size_t keep)
{
	if (client_is_parked(c))
		return;
	/* Count the large buffers as reused: the request may have been parked for longer than idle_memory.c waits. */
	if (c->in.cap > keep || c->out.cap > keep)
		block_reuse_count(c->in.cap + c->out.cap);
	if (c->out.cap > keep && !c->peer.copies)
		buf_free(&c->out);
	if (c->in.cap > keep && c->in_at == c->in.len) {
		buf_free(&c->in);
		c->in_at = 0;
	}
	if (c->run.body.cap > keep || c->run.requests.buf.cap > keep)
		write_run_free(&c->run);
	if (c->key.cap > keep)
		buf_free(&c->key);
	c->protocol->shrink(c, keep);
}

/* Rule P6: no state of a client may be left for the process's next client. t/process/next_client.t tests that. */
void
client_free(Client *c)
{
	client_switch(c);
	op_end_read(c);
	op_held_abandon(c);
	follower_end_batch(&c->follower);
	audit_keys_send();
	c->protocol->end(c);
	write_run_free(&c->run);
	secret_wipe(c->receiving.ahead.data, c->receiving.ahead.len);
	outcome_log_free(c);
	buf_free(&c->receiving.ahead);
	buf_free(&c->in);
	buf_free(&c->out);
	buf_free(&c->key);
	wait_clear();
	login_forget();
	login_leave();
	permissions_free();
	activity_leave();
	(void) status_fail(ST_OK, "%s", "");
	client_switch(&no_client);
	/* Close the socket last, so that a client that sees the close knows that its resources are released. */
	conn_close(&c->conn);
	free(c);
}
