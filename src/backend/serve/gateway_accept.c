/*
 * gateway_accept.c - accepts the connections of a gateway's clients. Runs in the gateway.
 *
 * A node has a postmaster and waiting backends for this. A gateway is one process, so its event loop also listens.
 */
#include "gateway_accept.h"

#include "backend/backend.h"
#include "backend/events.h"
#include "backend/login.h"
#include "backend/pool_shared.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/kv_assert.h"
#include "connection.h"
#include "first_bytes.h"
#include "port/net.h"

#define LISTENERS_MAX 64
#define ACCEPTS_AT_ONCE 64
/* The sockets are left alone for this long after a failure of accept(), and while a client waits for room. */
#define PAUSE_NS (100 * MS_NS)
/* So many refused clients may take this long to send the first bytes, which tell a health probe from a Redis client. */
#define REFUSED_MAX 8
#define REFUSED_NS (200 * MS_NS)
#define REFUSAL "max number of clients reached at this gateway " MAX_CONNECTIONS_NAMED

static struct {
	EventSource source[LISTENERS_MAX];
	bool has_client[LISTENERS_MAX];
	int n;
	/* The time until which nothing is accepted, or 0. */
	uint64_t paused_until_ns;
} listeners;

/* The refused clients that have sent nothing yet, with the oldest first. */
static struct {
	struct {
		int fd;
		uint64_t until_ns;
	} client[REFUSED_MAX];
	int n;
} refused;

/* EventSource.ready() */
static void
on_client(EventSource *s)
{
	listeners.has_client[s - listeners.source] = true;
}

static Status
watch_all(int want)
{
	for (int i = 0; i < listeners.n; i++)
		KV_TRY(events_want(&listeners.source[i], want));
	return ST_OK;
}

Status
gateway_listen(const int *fds, int n)
{
	KV_ASSERT(n <= LISTENERS_MAX);
	listeners.n = n;
	for (int i = 0; i < n; i++)
		listeners.source[i] = (EventSource){ .ready = on_client, .fd = fds[i] };
	return watch_all(CONN_READ);
}

void
gateway_stop_listening(void)
{
	for (int i = 0; i < listeners.n; i++) {
		events_forget(&listeners.source[i]);
		net_close(listeners.source[i].fd);
	}
	listeners.n = 0;
}

/*
 * Sends the refusal in the client's protocol, so that /livez still succeeds, and closes the socket. A client that has
 * sent nothing is taken for one of Redis, unless it may wait. Then the result is false, and the socket stays open.
 */
static bool
send_refusal(int fd, bool may_wait)
{
	static const char for_redis[] = "-ERR " REFUSAL "\r\n";

	if (backend_refuse(fd, ST_TOO_MANY_CONNECTIONS, REFUSAL) == REFUSAL_WAITS) {
		if (may_wait)
			return false;
		(void) net_send_some(fd, for_redis, sizeof for_redis - 1);
	}
	refusal_discard_request(fd);
	net_close(fd);
	return true;
}

/* Answers the refused clients that have spoken or whose time is over. Only the newest `keep` may go on waiting. */
static void
answer_refused(int keep)
{
	int waiting = 0;

	for (int i = 0; i < refused.n; i++)
		if (!send_refusal(refused.client[i].fd,
						  refused.n - i <= keep && loop_now_ns < refused.client[i].until_ns))
			refused.client[waiting++] = refused.client[i];
	refused.n = waiting;
}

static void
refuse_connection(int fd)
{
	login_log_refusal("max_connections are in use, or all files that a process may open");
	if (send_refusal(fd, true))
		return;
	answer_refused(REFUSED_MAX - 1);
	refused.client[refused.n].fd = fd;
	refused.client[refused.n++].until_ns = loop_now_ns + REFUSED_NS;
}

static bool
is_full(int room)
{
	return room <= 0 || pool_connections() >= config.max_connections;
}

/*
 * Accepts or refuses the clients of a socket at which at least one waits. Returns BUSY if they have to wait until
 * connections without a login have made room, as at a node.
 */
static Status
accept_from(int listener, int room)
{
	bool refuses = is_full(room);

	if (refuses && login_ask_for_seat())
		return ST_BUSY;
	for (int i = 0; i < ACCEPTS_AT_ONCE && (refuses || !is_full(room - i)); i++) {
		int fd;

		KV_TRY(net_accept(listener, &fd));
		if (fd < 0)
			break;
		if (refuses)
			refuse_connection(fd);
		else
			connection_open(fd);
	}
	return ST_OK;
}

Status
gateway_accept(int room)
{
	answer_refused(REFUSED_MAX);
	if (listeners.paused_until_ns != 0 && loop_now_ns >= listeners.paused_until_ns) {
		listeners.paused_until_ns = 0;
		KV_TRY(watch_all(CONN_READ));
	}
	for (int i = 0; i < listeners.n; i++) {
		Status st = listeners.has_client[i] ? accept_from(listeners.source[i].fd, room) : ST_OK;

		listeners.has_client[i] = false;
		if (st == ST_OK)
			continue;
		if (st != ST_BUSY)
			login_log_refusal(status_detail());
		listeners.paused_until_ns = loop_now_ns + PAUSE_NS;
		return watch_all(0);
	}
	return ST_OK;
}
