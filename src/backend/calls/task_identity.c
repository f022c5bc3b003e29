/*
 * task_identity.c - each call has its own user: the one of its token, or else the connection's.
 *
 * Clients of etcd's API send a token with each request (*call*), so one connection may carry several users.
 *
 * A token is checked when its call is opened. Whether that user may still log in is checked with the permissions, each
 * time the call resumes, because a stream may outlast its user.
 *
 * A connection checks one login at a time, and a failed one keeps its permit (auth/login_permits.c) while its result is
 * delayed. That bounds how fast a client can guess. Other calls go on meanwhile, also those with the token that was
 * last found valid.
 */
#include <stdlib.h>

#include "backend/login.h"
#include "calls_internal.h"
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "storage/access.h"
#include "storage/kvstore.h"

/* A token that was valid is accepted for this time without another check, unless users change. */
#define REMEMBER_NS (1000 * MS_NS)

static CLIENT_STATE struct {
	Buf token;
	Identity who;
	uint64_t access_number, until_ns;
} last;

void
tokens_forget(void)
{
	secret_wipe(last.token.data, last.token.len);
	buf_free(&last.token);
	last.until_ns = 0;
}

void
logins_look(void)
{
	uint64_t until_ns = login_delayed_until();

	if (until_ns != loop.login_ns && loop.delayed != NULL) {
		call_add_news(&loop.delayed->call);
		loop.delayed = NULL;
	}
	loop.login_ns = until_ns;
	task_review_at(until_ns);
}

/*
 * Chooses whether the task's login may sleep. It may in the JSON gateway over HTTP/1.1, which has one call at a time.
 */
static void
begin_login(const Task *t)
{
	login_set_sleepless(loop.for_follower || !t->call.gateway || t->among_others);
}

static void
end_login(Task *t)
{
	uint64_t before_ns = loop.login_ns;

	login_set_sleepless(false);
	logins_look();
	if (loop.login_ns != 0 && loop.login_ns != before_ns)
		loop.delayed = t;
}

Status
task_await_login(Task *t)
{
	t->awaits_login = true;
	return task_hold(t, TASK_HELD);
}

static void
stop_awaiting(Task *t)
{
	if (t->awaits_login)
		t->patience_ns = 0;
	t->awaits_login = false;
}

Status
call_log_in(Call *call, Slice user, Slice password, uint8_t *signature)
{
	Task *t = task_of(call);
	Status st;

	op_end_read(call->client);
	begin_login(t);
	identity_reset();
	st = login_password(user, password, signature);
	end_login(t);
	if (st == ST_BUSY)
		return task_await_login(t);
	stop_awaiting(t);
	return st;
}

void
calls_reset_identity(void)
{
	identity_become(&loop.identity);
}

void
calls_come_by_proxy(void)
{
	if (loop.identity.loopback)
		tokens_forget();
	loop.identity.loopback = false;
	calls_reset_identity();
}

void
task_take_identity(const Task *t)
{
	KV_DEBUG_ASSERT(!kvstore_is_reading());
	identity_become(t->who != NULL ? t->who : &loop.identity);
	permissions_refresh();
}

static bool
was_valid(Slice token)
{
	return last.access_number == access_number() && token.len == last.token.len &&
		   secret_equal(token.data, last.token.data, token.len);
}

static Status
check_token(Task *t)
{
	uint64_t number = access_number();
	Status st;

	last.until_ns = 0;
	calls_reset_identity();
	begin_login(t);
	st = loop.service->login(&t->call, slice_buf(&t->token));
	end_login(t);
	/* An expired signed token fails without a permit. */
	if (st == ST_BUSY) {
		t->token_unchecked = !was_valid(slice_buf(&t->token));
		return ST_OK;
	}
	KV_TRY(st);
	KV_TRY(buf_set(&last.token, slice_buf(&t->token)));
	last.who = *identity();
	last.access_number = number;
	last.until_ns = loop.now_ns + REMEMBER_NS;
	return ST_OK;
}

void
task_log_in(Task *t)
{
	Status st;

	t->token_unchecked = false;
	st = loop.now_ns < last.until_ns && was_valid(slice_buf(&t->token)) ? ST_OK : check_token(t);
	if (t->token_unchecked)
		return;
	stop_awaiting(t);
	t->who = st == ST_OK ? malloc(sizeof *t->who) : NULL;
	if (t->who == NULL) {
		if (!t->finished)
			task_fail(t, st != ST_OK ? st : status_fail(ST_OUT_OF_MEMORY, "out of memory for a call"));
		return;
	}
	*t->who = last.who;
	if (t->who->login == LOGIN_NONE)
		return;
	my_client->door.per_call = true;
	login_pass();
}

bool
calls_admit(Slice token)
{
	Task *t =
		task_new(&(CallStart){ .method = loop.service->methods, .token = token, .gateway = true }, true);
	bool valid;

	if (t == NULL)
		return false;
	/* A task with a parent is neither given to the transport nor counted. */
	t->parent = t;
	task_log_in(t);
	valid = !t->finished;
	call_close(&t->call);
	calls_reset_identity();
	return valid;
}
