/*
 * redis_connection.c - opens the shell's connection for Redis' protocol, and waits on it (redis_connection.h). kvctl.
 *
 * A subscriber may hear nothing for hours, and a machine that loses power closes no connection. So after a silence the
 * node is asked for a sign of life, on another connection. Unless the command blocks, the node has to show work on it.
 *
 * Redis' protocol has no SCRAM, so the login sends the password itself. The person is asked first if others could read
 * it on its way.
 */
#include "redis_connection.h"

#include "common/integer.h"
#include "common/kv_assert.h"
#include "common/redis_wire.h"
#include "common/sha256.h"
#include "kv_raw.h"
#include "port/clock.h"
#include "port/net.h"

#define READ_BYTES 65536
/* The longest single wait, so that a Ctrl-C that comes just before it is noticed after this time. */
#define WAKE_MS 200
/* After this much silence during an ordinary command, the node is asked for a sign of life. */
#define WORK_QUIET_MS 2000
/* After this much silence during a blocking command or a subscription, the node is asked for a sign of life. */
#define EVENT_QUIET_MS 5000
#define SIGN_OF_LIFE_MS UINT64_C(1000)
#define KEEPALIVE_S 10
/* The time that the server gets to close a connection that the shell has ended. */
#define CANCEL_MS 2000

void
redis_connection_close(RedisConnection *r)
{
	if (r->is_open)
		conn_close(&r->conn);
	buf_free(&r->in);
	*r = (RedisConnection){ 0 };
}

static Status
send_bytes(RedisConnection *r, Slice rest)
{
	uint64_t limit_ns = (uint64_t) r->node.timeout_ms * MS_NS, moved_ns = clock_mono_ns();

	while (rest.len > 0) {
		ssize_t n = conn_send(&r->conn, rest.data, rest.len);

		if (n == CONN_BROKEN)
			return conn_failed(&r->conn, ST_CLOSED, "the connection to %s:%u broke", r->node.host,
							   r->node.port);
		if (n > 0) {
			rest = slice_after(rest, (size_t) n);
			moved_ns = clock_mono_ns();
		} else if (ctl_interrupted) {
			return status_fail(ST_CLOSED, "cancelled");
		} else if (clock_mono_ns() - moved_ns > limit_ns ||
				   conn_wait(&r->conn, CONN_WRITE, clock_mono_ns() + WAKE_MS * MS_NS) < 0) {
			return status_fail(ST_TIMEOUT, "%s:%u did not take the command in time", r->node.host,
							   r->node.port);
		}
	}
	return ST_OK;
}

Status
redis_connection_send(RedisConnection *r, const kv_bytes *words, int n)
{
	Buf out = { 0 };
	Status st = buf_printf(&out, "*%d\r\n", n);

	for (int i = 0; i < n && st == ST_OK; i++)
		st = redis_put_word(&out, slice_kv(words[i]));
	if (st == ST_OK)
		st = send_bytes(r, slice_buf(&out));
	if (out.data != NULL)
		/* Wipe the request, because it may be the login. */
		secret_wipe(out.data, out.len);
	buf_free(&out);
	return st;
}

/* Takes the next answer if it is complete. Otherwise it waits at most WAKE_MS for more bytes, and returns NOT_FOUND. */
static Status
try_receive(RedisConnection *r, Slice *answer)
{
	Slice rest = slice_after(slice_buf(&r->in), r->taken);
	Status st = redis_take_whole(&rest, answer);
	ssize_t n;

	if (st == ST_OK)
		r->taken += answer->len;
	if (st != ST_NOT_FOUND)
		return st;
	if (r->taken > 0) {
		memmove(r->in.data, r->in.data + r->taken, r->in.len - r->taken);
		r->in.len -= r->taken;
		r->taken = 0;
	}
	KV_TRY(buf_reserve(&r->in, max_u64(READ_BYTES, r->in.len)));
	if (conn_wait(&r->conn, CONN_READ, clock_mono_ns() + WAKE_MS * MS_NS) < 0)
		return status_fail_errno(ST_CLOSED, "cannot wait for the socket");
	n = conn_recv(&r->conn, r->in.data + r->in.len, r->in.cap - r->in.len);
	if (n == CONN_END)
		return status_fail(ST_CLOSED, "%s:%u closed the connection", r->node.host, r->node.port);
	if (n == CONN_BROKEN)
		return conn_failed(&r->conn, ST_CLOSED, "the connection to %s:%u broke", r->node.host, r->node.port);
	r->in.len += n > 0 ? (size_t) n : 0;
	return ST_NOT_FOUND;
}

Status
redis_connection_receive(Ctl *ctl, RedisConnection *r, RedisWait wait, Slice *answer)
{
	uint64_t began_ms = clock_mono_ms(), alive_ms = began_ms, limit_ms;
	uint64_t quiet_ms = wait == WAIT_FOR_WORK ? WORK_QUIET_MS : EVENT_QUIET_MS;
	bool is_limited = wait == WAIT_FOR_WORK && ctl_has_time_limit(ctl);
	kv_info now;
	Status st;

	kv_get_info(ctl->client, &now);
	limit_ms = (uint64_t) now.timeout_ms;
	while ((st = try_receive(r, answer)) == ST_NOT_FOUND && !ctl_interrupted) {
		bool is_late = is_limited && clock_mono_ms() - began_ms >= limit_ms;

		(void) fflush(ctl->out.file);
		if (!is_limited && wait != WAIT_UNSEEN && clock_mono_ms() - alive_ms >= quiet_ms) {
			if (wait == WAIT_FOR_WORK
					? kv_raw_host_works(ctl->client, &r->node, began_ms * MS_NS, 2 * SIGN_OF_LIFE_MS)
					: kv_raw_host_answers(ctl->client, &r->node, SIGN_OF_LIFE_MS))
				alive_ms = clock_mono_ms();
			is_late = clock_mono_ms() - alive_ms >= max_u64(limit_ms, quiet_ms + 3 * SIGN_OF_LIFE_MS);
		}
		if (is_late)
			return status_fail(ST_TIMEOUT, "no answer from %s:%u in time", r->node.host, r->node.port);
	}
	return st == ST_NOT_FOUND ? status_fail(ST_CLOSED, "cancelled") : st;
}

bool
redis_connection_cancel(RedisConnection *r, Slice *answer)
{
	uint64_t until_ms = clock_mono_ms() + CANCEL_MS;
	Status st = ST_NOT_FOUND;

	if (r->conn.kind->goodbye != NULL)
		r->conn.kind->goodbye(&r->conn);
	/* If this fails, the connection has closed already. */
	(void) shutdown(r->conn.fd, SHUT_WR);
	while (st == ST_NOT_FOUND && clock_mono_ms() < until_ms)
		st = try_receive(r, answer);
	return st == ST_OK;
}

/* Runs a command whose answer only matters if it is an error. */
static Status
prepare(Ctl *ctl, RedisConnection *r, const kv_bytes *words, int n)
{
	Slice answer;
	RedisValue v;

	KV_TRY(redis_connection_send(r, words, n));
	KV_TRY(redis_connection_receive(ctl, r, WAIT_FOR_WORK, &answer));
	KV_TRY(redis_take(&answer, &v));
	return v.kind == REDIS_ERROR ? redis_failure(v.text) : ST_OK;
}

/* Asks whether the password may be sent where others could read it. A yes lasts until the shell ends. */
static Status
confirm_password(Ctl *ctl, const RedisConnection *r)
{
	static bool has_agreed;
	char text[600];

	if (has_agreed)
		return ST_OK;
	(void) snprintf(
		text, sizeof text,
		"this command sends your password to %s:%u, and without sslmode=verify-full others may read it",
		r->node.host, r->node.port);
	KV_TRY(confirm_loss(ctl, text));
	has_agreed = true;
	return ST_OK;
}

static Status
log_in(Ctl *ctl, RedisConnection *r, const kv_raw_redis_login *login)
{
	const kv_bytes hello[] = { kv_str("HELLO"), kv_str("3"),         kv_str("SETNAME"),      kv_str("kvctl"),
							   kv_str("AUTH"),  kv_str(login->user), kv_str(login->password) };
	char number[16];

	KV_TRY(prepare(ctl, r, hello, login->user != NULL ? 7 : 4));
	(void) snprintf(number, sizeof number, "%d", r->database);
	return r->database == 0 ? ST_OK : prepare(ctl, r, (kv_bytes[]){ kv_str("SELECT"), kv_str(number) }, 2);
}

static Status
connect_node(Ctl *ctl, RedisConnection *r, kv_raw_redis_login *login)
{
	KV_TRY((Status) kv_raw_connect_redis(ctl->client, &r->conn, login));
	r->is_open = true;
	if (r->node.port != 0)
		net_set_keepalive(r->conn.fd, KEEPALIVE_S);
	return ST_OK;
}

Status
redis_connection_open(Ctl *ctl, int database, RedisConnection *r)
{
	kv_raw_redis_login login;
	Status st;

	KV_DEBUG_ASSERT(ctl->client != NULL);
	*r = (RedisConnection){ .database = database };
	kv_get_info(ctl->client, &r->node);
	KV_TRY(connect_node(ctl, r, &login));
	if (login.user != NULL && !login.is_private) {
		/* The server would close a connection that does not log in while the person thinks. */
		conn_close(&r->conn);
		r->is_open = false;
		KV_TRY(confirm_password(ctl, r));
		KV_TRY(connect_node(ctl, r, &login));
	}
	st = log_in(ctl, r, &login);
	if (st != ST_OK)
		redis_connection_close(r);
	return st;
}
