/*
 * task_identity.c - each call has its own user: the one of its token, or else the connection's.
 *
 * A token is checked when its call is opened. Whether that user may still log in is checked with the permissions,
 * before each step.
 */
#include <stdlib.h>

#include "backend/login.h"
#include "calls_internal.h"
#include "common/process_local.h"
#include "storage/access.h"

/* A token that was valid is taken for so long without another check, unless users change. */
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
calls_reset_identity(void)
{
	identity_become(&loop.identity);
}

void
task_take_identity(const Task *t)
{
	identity_become(t->who != NULL ? t->who : &loop.identity);
	rights_look();
}

static bool
is_remembered(Slice token)
{
	return loop.now_ns < last.until_ns && last.access_number == access_number() &&
		   token.len == last.token.len && secret_equal(token.data, last.token.data, token.len);
}

static Status
check_token(Task *t)
{
	uint64_t number = access_number();

	last.until_ns = 0;
	calls_reset_identity();
	KV_TRY(loop.service->login(&t->call, slice_buf(&t->token)));
	KV_TRY(buf_set(&last.token, slice_buf(&t->token)));
	last.who = *identity();
	last.access_number = number;
	last.until_ns = loop.now_ns + REMEMBER_NS;
	return ST_OK;
}

void
task_log_in(Task *t)
{
	Status st = is_remembered(slice_buf(&t->token)) ? ST_OK : check_token(t);

	t->who = st == ST_OK ? malloc(sizeof *t->who) : NULL;
	if (t->who == NULL) {
		if (!t->finished)
			task_fail(t, st != ST_OK ? st : status_fail(ST_OUT_OF_MEMORY, "out of memory for a call"));
		return;
	}
	*t->who = last.who;
	if (t->who->login != LOGIN_NONE)
		login_pass();
}

bool
calls_admit(Slice token)
{
	Task *t = task_new(&(CallStart){ .method = loop.service->methods, .token = token }, true);
	bool valid;

	if (t == NULL)
		return false;
	t->parent = t; /* it has no news, and is not counted */
	task_log_in(t);
	valid = !t->finished;
	call_close(&t->call);
	calls_reset_identity();
	return valid;
}
