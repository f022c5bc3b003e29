/*
 * task_messages.c - the requests and replies of a call, and the bounds on their memory.
 *
 * One connection of etcd's API may have thousands of requests and streams (*calls*, each a Task) under way. A client
 * that sends fast or reads slowly could fill the memory with their buffers. So the bytes are counted for each stream
 * and for the connection. Beyond a bound, the sender has to wait or the call fails.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/login.h"
#include "backend/users.h"
#include "backend/work.h"
#include "calls_internal.h"
#include "common/big_endian.h"
#include "common/config.h"
#include "common/integer.h"

/*
 * Limits for all calls of a connection. A call fails if incomplete requests would exceed UNFINISHED_MAX bytes. The
 * client has to wait while complete requests have RECEIVED_MAX bytes.
 */
#define UNFINISHED_MAX ((size_t) 64 << 20)
#define RECEIVED_MAX ((size_t) 32 << 20)
/* The limit for all unsent replies of a connection. Beyond it, only replies of up to SMALL_REPLY bytes are made. */
#define REPLIES_MAX (2 * CALL_REPLY_MAX)
#define SMALL_REPLY 4096
/* The bytes that one stream may buffer in each direction before its producer has to wait. */
#define STREAM_BYTES ((size_t) 256 << 10)

static void
update_sum(size_t *sum, size_t *part, size_t now)
{
	*sum += now - *part;
	*part = now;
}

static size_t
reply_bytes(const Task *t)
{
	return t->out.len - t->out_at > t->building ? t->out.len - t->out_at : t->building;
}

/* Charges the connection's unsent replies to user_memory, for the user whose call has last changed them. */
static void
keep_replies(const Task *t, size_t bytes)
{
	work_keep(t->who != NULL ? t->who->user : loop.identity.user, bytes);
}

void
task_count_bytes(Task *t)
{
	size_t whole = t->state == TASK_RECEIVING ? 0 : t->in_whole;

	update_sum(&loop.unfinished, &t->counted_unfinished, t->in.len - whole);
	update_sum(&loop.received, &t->counted_received, whole - t->in_at);
	update_sum(&loop.replies, &t->counted_replies, reply_bytes(t));
	keep_replies(t, loop.replies);
}

/* Removes the consumed bytes before *at once they are at least half of the buffer, and adjusts both offsets. */
static void
drop_front(Buf *b, size_t *at, size_t *whole)
{
	if (*at == 0 || *at < b->len - *at)
		return;
	memmove(b->data, b->data + *at, b->len - *at);
	b->len -= *at;
	*whole -= *at;
	*at = 0;
	if (b->len == 0 && b->cap > STREAM_BYTES)
		buf_free(b);
}

/* ---- requests */

static Status
check_prefix(Task *t, const uint8_t *prefix)
{
	size_t len = get_big_u32(prefix + 1);

	if (prefix[0] != 0)
		return call_fail(&t->call, CALL_UNIMPLEMENTED, "kvd takes no compressed messages");
	if (len > CALL_REQUEST_MAX)
		return status_fail(ST_VALUE_TOO_LARGE, "a request has at most %zu bytes, this one %zu",
						   CALL_REQUEST_MAX, len);
	return my_client->door.needs_login && len > CALL_BEFORE_LOGIN_BYTES ? users_refuse() : ST_OK;
}

static Status
take_bytes(Task *t, Slice bytes)
{
	if (loop.unfinished + bytes.len > UNFINISHED_MAX) {
		task_finish(t,
					(CallResult){ CALL_RESOURCE_EXHAUSTED, "the connection has 64 MB of unfinished requests",
								  "", t->state == TASK_RECEIVING });
		return ST_BUSY;
	}
	KV_TRY(buf_append_slice(&t->in, bytes));
	while (t->in.len - t->in_whole >= CALL_PREFIX) {
		const uint8_t *prefix = t->in.data + t->in_whole;

		if (t->state == TASK_RECEIVING && t->in_whole > 0)
			return call_fail(&t->call, CALL_UNIMPLEMENTED, "this method takes one request, but more came");
		KV_TRY(check_prefix(t, prefix));
		if (t->in.len - t->in_whole - CALL_PREFIX < get_big_u32(prefix + 1))
			break;
		t->in_whole += CALL_PREFIX + get_big_u32(prefix + 1);
	}
	return ST_OK;
}

void
call_receive(Call *call, Slice bytes)
{
	Task *t = task_of(call);
	size_t before = t->in_whole;
	Status st;

	if (t->finished || bytes.len == 0)
		return;
	st = take_bytes(t, bytes);
	if (st != ST_OK) {
		if (!t->finished)
			task_fail(t, st);
		buf_free(&t->in);
		t->in_at = t->in_whole = 0;
	} else if (t->state == TASK_RECEIVING) {
		t->patience_ns = loop.now_ns + (uint64_t) config.client_timeout * MS_NS;
	} else if (t->in_whole > before) {
		t->arrival = ++loop.arrivals;
		if (t->state == TASK_WAITING)
			task_move(t, TASK_READY);
	}
	task_count_bytes(t);
}

void
call_end_requests(Call *call)
{
	Task *t = task_of(call);

	if (t->finished)
		return;
	t->in_ended = true;
	if (t->in.len > t->in_whole || (t->state == TASK_RECEIVING && t->in_whole == 0)) {
		task_finish(t, (CallResult){ CALL_INTERNAL, "the request is missing, or is cut off", "", false });
		return;
	}
	if (t->state == TASK_RECEIVING) {
		call->request = slice_of(t->in.data + CALL_PREFIX, t->in_whole - CALL_PREFIX);
		t->arrival = ++loop.arrivals;
		t->patience_ns = 0;
	}
	if (t->state == TASK_RECEIVING || t->state == TASK_WAITING)
		task_move(t, TASK_READY);
	task_count_bytes(t);
}

Status
call_extend_request(Call *call, Slice fields)
{
	Task *t = task_of(call);

	KV_TRY(buf_append_slice(&t->in, fields));
	t->in_whole = t->in.len;
	call->request = slice_of(t->in.data + CALL_PREFIX, t->in_whole - CALL_PREFIX);
	put_big_u32(t->in.data + 1, (uint32_t) call->request.len);
	return ST_OK;
}

bool
calls_want_input(void)
{
	return loop.received < RECEIVED_MAX;
}

bool
call_wants_input(const Call *call)
{
	const Task *t = task_of(call);

	return t->state == TASK_RECEIVING || t->in_whole - t->in_at < STREAM_BYTES;
}

bool
call_peek(Call *call, Slice *request)
{
	const Task *t = task_of(call);

	if (t->in_at == t->in_whole)
		return false;
	*request = slice_of(t->in.data + t->in_at + CALL_PREFIX, get_big_u32(t->in.data + t->in_at + 1));
	return true;
}

void
call_take(Call *call)
{
	Task *t = task_of(call);
	bool wanted = call_wants_input(call);

	t->in_at += CALL_PREFIX + get_big_u32(t->in.data + t->in_at + 1);
	drop_front(&t->in, &t->in_at, &t->in_whole);
	if (!wanted && call_wants_input(call))
		call_add_news(call);
}

bool
call_requests_ended(const Call *call)
{
	const Task *t = task_of(call);

	return t->in_ended && t->in_at == t->in_whole;
}

/* ---- replies */

Status
call_reply_begin(Call *call, Buf **out)
{
	static const uint8_t prefix[CALL_PREFIX];
	Task *t = task_of(call);

	t->out.len = t->out_whole;
	/* Drop sent bytes only here, because the method may keep offsets into the buffer afterwards. */
	drop_front(&t->out, &t->out_at, &t->out_whole);
	*out = &t->out;
	return buf_append(&t->out, prefix, sizeof prefix);
}

Buf *
call_reply_buffer(Call *call)
{
	return &task_of(call)->out;
}

Status
call_reply_end(Call *call)
{
	Task *t = task_of(call);
	size_t len = t->out.len - t->out_whole - CALL_PREFIX;

	if (len > CALL_REPLY_MAX)
		return call_fail(call, CALL_RESOURCE_EXHAUSTED, "the reply has more than 1 GiB: ask for it in pages");
	put_big_u32(t->out.data + t->out_whole + 1, (uint32_t) len);
	t->out_whole = t->out.len;
	if (!t->unary)
		call_add_news(call);
	return ST_OK;
}

Status
task_add_replies(Task *t, Slice replies)
{
	t->out.len = t->out_whole;
	drop_front(&t->out, &t->out_at, &t->out_whole);
	KV_TRY(buf_append_slice(&t->out, replies));
	t->out_whole = t->out.len;
	task_count_bytes(t);
	if (!t->unary)
		call_add_news(&t->call);
	return ST_OK;
}

/* Returns the limit for the unsent replies of a connection. Tests lower it through the environment. */
static size_t
replies_max(void)
{
	static size_t most;

	if (most == 0) {
		const char *text = getenv("KVD_TEST_REPLY_BYTES");
		uint64_t n = 0;

		most = text != NULL && integer_parse_u64(slice_str(text), &n) && n > 0 ? (size_t) n : REPLIES_MAX;
	}
	return most;
}

static Status
check_replies(const Task *t, size_t own)
{
	if (t->out.len - t->out_whole > CALL_REPLY_MAX + CALL_PREFIX || loop.replies > replies_max())
		return status_fail(ST_BATCH_TOO_LARGE,
						   "a reply has at most 1 GiB, and the unsent replies of a connection 2 GiB");
	keep_replies(t, loop.replies - t->counted_replies + own);
	return work_check_user();
}

bool
task_admit_replies(Task *t, size_t more)
{
	size_t own = reply_bytes(t) + more;
	char text[STATUS_DETAIL_MAX + 64];

	if (own <= SMALL_REPLY || own <= t->counted_replies || check_replies(t, own) == ST_OK)
		return true;
	snprintf(text, sizeof text, "%s%s", status_detail(),
			 t->has_written || more > 0 ? "; a write of this call may have taken effect" : "");
	(void) !call_fail(&t->call, CALL_RESOURCE_EXHAUSTED, text);
	return false;
}

Status
call_hold(Call *call, size_t bytes)
{
	Task *t = task_of(call);
	bool grows = bytes / WORK_MEMORY_STEP > t->building / WORK_MEMORY_STEP;

	t->building = bytes;
	return !grows || task_admit_replies(t, 0) ? ST_OK : ST_BAD_REQUEST;
}

bool
call_has_room(const Call *call)
{
	const Task *t = task_of(call);

	return t->out_whole - t->out_at < STREAM_BYTES;
}

Slice
call_output(const Call *call)
{
	const Task *t = task_of(call);

	if (t->out_at == t->out_whole || (t->unary && !t->finished))
		return slice_of(NULL, 0);
	return slice_of(t->out.data + t->out_at, t->out_whole - t->out_at);
}

void
calls_client_reads(void)
{
	loop.unread_ns = 0;
}

void
call_sent(Call *call, size_t bytes)
{
	Task *t = task_of(call);
	bool had_room = call_has_room(call);

	if (bytes > 0)
		calls_client_reads();
	t->out_at += bytes;
	/* All output has been taken, so no reply is open, and the buffer may be emptied. */
	if (t->out_at == t->out.len)
		drop_front(&t->out, &t->out_at, &t->out_whole);
	task_count_bytes(t);
	if (!had_room && call_has_room(call) && t->state == TASK_WAITING)
		task_move(t, TASK_READY);
}
