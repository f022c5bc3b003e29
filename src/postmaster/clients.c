/*
 * clients.c - listening sockets: accept, start a backend for the client, or refuse with a reason.
 *
 * Postmaster only, and only while no backend waits for clients (backend/waiting/spare.c): those accept for themselves.
 *
 * Invariants:
 * 1. Nothing here blocks: a refusal is one non-blocking send, as soon as the client's first bytes tell its protocol. A
 *    refused socket is kept for at most LINGER_MS, so that the client can read the reason before the connection is
 *    reset under it.
 * 2. Out of descriptors or slots that are being cleared: accepting pauses, the loop never spins.
 * 3. Some clients are held until the node is ready. A TLS client cannot be told that the node starts, a Redis library
 *    gives up after any error to its AUTH, and a silent client may be either. A node of a cluster closes them after
 *    HOLD_MS, so that they try another node. A single node keeps them for as long as its start takes.
 */
#include <stdio.h>
#include <string.h>

#include "backend/backend.h"
#include "backend/login.h"
#include "backend/pool_shared.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/fs.h"
#include "port/net.h"
#include "postmaster_internal.h"

#define LISTEN_BACKLOG 16384     /* bursts of clients; the kernel lowers it to its own limit */
#define ACCEPTS_A_TURN 32        /* then signals and dead children get their turn */
#define LINGER_MAX 64            /* refused sockets kept at once; the oldest goes */
#define LINGER_MS 1000
#define HOLD_MAX 512             /* held sockets; the oldest goes */
#define HOLD_MS 5000
#define HOLD_ENOUGH 128          /* a single node that holds so many leaves further clients in the kernel's queue */
#define PAUSE_DESCRIPTORS_MS 100 /* out of descriptors: wait for clients to leave */
#define PAUSE_SLOTS_MS 2         /* the WAL writer is clearing dead slots right now */
#define PAUSE_LEAVING_MS 10      /* a connection that has not logged in is about to be closed */
#define COMPLAIN_MS 10000        /* log the same trouble this often */

typedef struct Refused {
	int fd;
	uint64_t until_ms;
	Status code; /* to be told with `text`; OK: it has been */
	char text[sizeof((ClientPlace *) 0)->text];
} Refused;

typedef struct Held {
	int fd;
	uint64_t until_ms;
} Held;

static Held held[HOLD_MAX]; /* oldest first */
static CLIENT_STATE int nheld;
static int listeners[NET_LISTENERS_MAX];
static int nlisteners;
static Refused refused[LINGER_MAX]; /* oldest first */
static CLIENT_STATE int nrefused;
static CLIENT_STATE uint64_t paused_until_ms, back_paused_until_ms;
static uint64_t complained_ms;

static void
close_quietly(int fd)
{
	if (fs_close(fd) != ST_OK)
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
}

/* first: the first socket of this port. */
static Status
listen_at(const char *host, int first, int *port)
{
	uint16_t bound = 0;
	int n = nlisteners - first;
	Status st;

	if (nlisteners == NET_LISTENERS_MAX)
		return status_fail(ST_BAD_SETTING, "listen_addresses: more than %d sockets", NET_LISTENERS_MAX);
	st = net_listen_more(host, (uint16_t) *port, LISTEN_BACKLOG, listeners + first, NET_LISTENERS_MAX - first, &n,
		&bound);
	nlisteners = first + n;
	*port = bound;
	return st;
}

/* At each of the listen_addresses; all share the port. */
static Status
listen_on(int *port)
{
	char list[sizeof config.listen_addresses];
	char *rest = list;
	int first = nlisteners;

	snprintf(list, sizeof list, "%s", config.listen_addresses);
	while (rest != NULL) {
		char *host = rest + strspn(rest, " ");
		char *comma = strchr(host, ',');
		size_t len;

		rest = comma == NULL ? NULL : comma + 1;
		len = comma == NULL ? strlen(host) : (size_t) (comma - host);
		while (len > 0 && host[len - 1] == ' ')
			len--;
		host[len] = '\0';
		if (len > 0)
			KV_TRY(listen_at(host, first, port));
	}
	if (nlisteners == first)
		*port = 0;
	return ST_OK;
}

Status
clients_listen(int *port)
{
	static const char *const names[] = { "http_port", "redis_port", "etcd_port" };

	int tls_port = (int) config.tls_redis_port;
	Status st;

	nlisteners = 0;
	if (config.unix_socket[0] != '\0' || config.unix_socket_redis[0] != '\0')
		KV_TRY(unix_socket_listen(LISTEN_BACKLOG, listeners, &nlisteners));
	st = listen_on(port);
	if (st != ST_OK)
		return config_blame(config_blame(st, "port"), "listen_addresses");
	for (int i = 0; i < (int) (sizeof names / sizeof *names); i++) {
		int own = config_own_port(i);

		if (own != 0 && listen_on(&own) != ST_OK)
			return status_prefix(config_blame(ST_BAD_SETTING, names[i]), "%s", names[i]);
	}
	if (tls_port != 0 && tls_port != *port && listen_on(&tls_port) != ST_OK)
		return status_prefix(ST_BAD_SETTING, "tls_redis_port");
	backend_listeners(client_protocols, listeners, nlisteners);
	return ST_OK;
}

void
clients_close_in_backend(void)
{
	for (int i = 0; i < nrefused; i++)
		close_quietly(refused[i].fd);
	for (int i = 0; i < nheld; i++)
		close_quietly(held[i].fd);
	nrefused = nheld = 0;
}

void
clients_close_in_child(void)
{
	clients_close_in_backend();
	for (int i = 0; i < nlisteners; i++)
		close_quietly(listeners[i]);
	nlisteners = 0;
}

bool
clients_queued(void)
{
	bool ready[NET_LISTENERS_MAX], queued = false;

	child_poll(listeners, ready, nlisteners, 0);
	for (int i = 0; i < nlisteners; i++)
		queued |= ready[i];
	return queued;
}

static bool
holds_until_ready(void)
{
	return config.peer_port == 0;
}

int
clients_poll_fds(int *fds, int max, bool accepting)
{
	int n = 0;

	if (accepting && clock_mono_ms() >= paused_until_ms && !(holds_until_ready() && nheld >= HOLD_ENOUGH))
		for (int i = 0; i < nlisteners && n < max; i++)
			fds[n++] = listeners[i];
	if (accepting && clock_mono_ms() >= back_paused_until_ms && pool_back_fd() >= 0 && n < max)
		fds[n++] = pool_back_fd();
	for (int i = 0; i < nrefused && n < max; i++)
		fds[n++] = refused[i].fd;
	return n;
}

int
clients_timeout(int most)
{
	uint64_t now = clock_mono_ms(), at = now + (uint64_t) most;

	if (paused_until_ms > now && paused_until_ms < at)
		at = paused_until_ms;
	if (back_paused_until_ms > now && back_paused_until_ms < at)
		at = back_paused_until_ms;
	if (nrefused > 0 && refused[0].until_ms < at)
		at = refused[0].until_ms;
	return at > now ? (int) (at - now) : 0;
}

static int
take_refused(int i)
{
	int fd = refused[i].fd;

	nrefused--;
	memmove(refused + i, refused + i + 1, sizeof refused[0] * (size_t) (nrefused - i));
	return fd;
}

static void
forget_refused(int i)
{
	close_quietly(take_refused(i));
}

static int
take_held(void)
{
	int fd = held[0].fd;

	nheld--;
	memmove(held, held + 1, sizeof held[0] * (size_t) nheld);
	return fd;
}

static void
hold(int fd)
{
	uint8_t first;

	if (net_peek(fd, &first, 1) == 0) { /* it has only checked that the port is open */
		close_quietly(fd);
		return;
	}
	if (nheld == HOLD_MAX)
		close_quietly(take_held());
	held[nheld++] = (Held){ .fd = fd, .until_ms = holds_until_ready() ? UINT64_MAX : clock_mono_ms() + HOLD_MS };
}

/* A client that has been silent since it met a starting node is held. Any other is closed. */
static void
end_oldest_refusal(void)
{
	if (refused[0].code == ST_STARTING)
		hold(take_refused(0));
	else
		forget_refused(0);
}

/* False: this client cannot be told, so it has been closed, or is held. */
static bool
tell_why(int i)
{
	Refused *r = &refused[i];
	RefusalStep how = r->code != ST_OK ? backend_refuse(r->fd, r->code, r->text) : REFUSAL_SENT;

	if (how == REFUSAL_SENT)
		r->code = ST_OK;
	else if (how == REFUSAL_RESETS && r->code == ST_STARTING)
		hold(take_refused(i));
	else if (how == REFUSAL_RESETS)
		forget_refused(i);
	return how != REFUSAL_RESETS;
}

void
clients_tick(void)
{
	while (nrefused > 0 && refused[0].until_ms <= clock_mono_ms())
		end_oldest_refusal();
	while (nheld > 0 && held[0].until_ms <= clock_mono_ms())
		close_quietly(take_held());
}

static void
refuse(int fd, Status code, const char *text)
{
	Refused *r;

	if (nrefused == LINGER_MAX)
		end_oldest_refusal();
	r = &refused[nrefused++];
	*r = (Refused){ .fd = fd, .until_ms = clock_mono_ms() + LINGER_MS, .code = code };
	snprintf(r->text, sizeof r->text, "%s", text);
	if (code == ST_TOO_MANY_CONNECTIONS)
		login_log_refusal(text);
	(void) tell_why(nrefused - 1);
}

static void
pause_accepting(int ms)
{
	paused_until_ms = clock_mono_ms() + (uint64_t) ms;
}

/* All ordinary slots are in use. Is the next client better off waiting for one than being refused? */
static bool
worth_waiting(const ClientPlace *place, bool came_back)
{
	bool none = place->what == PLACE_REFUSE && place->code == ST_TOO_MANY_CONNECTIONS;

	if (!none && (place->what != PLACE_SERVE || place->slot < shmem_first_reserved()))
		return false;
	if (came_back)
		return pool_returning() == 0 || login_ask_for_slot(none);
	return !clients_queued() || login_ask_for_slot(none) || login_ask_for_seat();
}

static bool
has_ordinary_slot(const ClientPlace *place)
{
	return place->what == PLACE_SERVE && place->slot < shmem_first_reserved();
}

/* Start a backend for the client, or refuse it. False: no more for now. */
static bool
place_client(int fd, const ClientPlace *place)
{
	if (place->what == PLACE_SERVE && postmaster_serve(place->slot, fd) == ST_OK) {
		close_quietly(fd);
		return true;
	}
	if (place->what == PLACE_SERVE) {
		elog(LOG_LEVEL_WARNING, "cannot start a process for a client: %s", status_detail());
		refuse(fd, ST_BUSY, "the server cannot start another process");
		pause_accepting(PAUSE_DESCRIPTORS_MS);
		return false;
	}
	refuse(fd, place->code, place->text);
	return true;
}

/* The same, but the pool may take it. */
static bool
place_new_client(int fd, ClientPlace place)
{
	if (place.pools && backend_pass_to_pool(fd) == ST_OK)
		return true;
	if (place.pools && !has_ordinary_slot(&place) && pool_send_back(&(Arrival){ .fd = fd, .socket = -1 }) == ST_OK) {
		close_quietly(fd); /* it waits there for a slot, and holds up no client of the pool */
		return true;
	}
	if (place.what == PLACE_WAIT)
		place = (ClientPlace){ .what = PLACE_REFUSE, .code = ST_BUSY, .text = "too many clients wait for a process" };
	return place_client(fd, &place);
}

/* One client. False: no more for now. */
static bool
accept_one(int listener)
{
	ClientPlace place;
	Status st;
	int fd;

	postmaster_place(false, &place);
	if (place.what == PLACE_WAIT && !place.pools) {
		pause_accepting(PAUSE_SLOTS_MS);
		return false;
	}
	if (!place.pools && worth_waiting(&place, false)) {
		pause_accepting(PAUSE_LEAVING_MS);
		return false;
	}
	st = net_accept(listener, &fd);
	if (st != ST_OK) {
		if (complained_ms == 0 || clock_mono_ms() - complained_ms >= COMPLAIN_MS) {
			complained_ms = clock_mono_ms();
			elog(LOG_LEVEL_WARNING, "cannot accept clients for now: %s", status_detail());
		}
		pause_accepting(PAUSE_DESCRIPTORS_MS);
		return false;
	}
	return fd >= 0 && place_new_client(fd, place);
}

void
clients_release_held(void)
{
	ClientPlace place;

	for (int i = nrefused - 1; i >= 0; i--)
		if (refused[i].code == ST_STARTING) /* it has been silent so far */
			hold(take_refused(i));
	while (nheld > 0) {
		postmaster_place(true, &place);
		(void) place_new_client(take_held(), place);
	}
}

/* Those in the queue are told why. So are later ones, where the system keeps listening. */
const int *
clients_listeners(int *n)
{
	*n = nlisteners;
	return listeners;
}

void
clients_stop_listening(void)
{
	static bool has_stopped;
	int kept = 0;

	if (has_stopped)
		return;
	has_stopped = true;
	unix_socket_remove();
	for (int i = 0; i < nlisteners; i++) {
		for (int k = 0; k < LINGER_MAX && accept_one(listeners[i]); k++)
			;
		if (net_local_port(listeners[i]) != 0 && net_stop_listening(listeners[i]))
			close_quietly(listeners[i]);
		else
			listeners[kept++] = listeners[i];
	}
	nlisteners = kept;
}

/* With all backends in use, no spare takes what waits for one. */
static void
take_back_one(void)
{
	ClientPlace place;
	Arrival came;

	postmaster_place(false, &place);
	if (place.lends || place.what == PLACE_WAIT || worth_waiting(&place, true)) {
		back_paused_until_ms = clock_mono_ms() + PAUSE_LEAVING_MS;
	} else if (pool_take_back(&came)) {
		if (came.kind == ARRIVAL_CLIENT)
			(void) place_client(came.fd, &place);
		else
			arrival_close(&came);
	}
}

static bool
is_listener(int fd)
{
	for (int i = 0; i < nlisteners; i++)
		if (listeners[i] == fd)
			return true;
	return false;
}

/* A refused client sent something or left: its bytes are dropped, its end closes the socket. */
static void
refused_ready(int fd)
{
	char dropped[1024];

	for (int i = 0; i < nrefused; i++)
		if (refused[i].fd == fd) {
			if (tell_why(i) && child_pipe_get(fd, dropped, sizeof dropped) < 0)
				forget_refused(i);
			return;
		}
}

void
clients_ready(const int *fds, const bool *ready, int n)
{
	for (int i = 0; i < n; i++) {
		if (!ready[i])
			continue;
		if (fds[i] == pool_back_fd()) {
			take_back_one();
			continue;
		}
		if (!is_listener(fds[i])) {
			refused_ready(fds[i]);
			continue;
		}
		for (int k = 0; k < ACCEPTS_A_TURN && accept_one(fds[i]); k++)
			;
	}
}
