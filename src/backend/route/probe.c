/*
 * probe.c - asks another node for the page /leader (probe.h). A backend.
 *
 * A *probe* tells a busy node from a dead one, by a request on a new connection.
 *
 * That page needs neither a login nor TLS, and a node whose connections are all in use still serves it. A refusal is a
 * sign of life, too. The answer is not authenticated, so it only decides how long a request waits.
 */
#include "probe.h"

#include <errno.h>
#include <stdio.h>

#include "common/bytes.h"
#include "common/hash.h"
#include "ipc/nodestate.h"
#include "port/clock.h"

#define QUESTION "GET /leader HTTP/1.1\r\nHost: localhost\r\n\r\n"
#define LEADS "HTTP/1.1 200"
/* The timeout for connecting to each address. */
#define CONNECT_NS (1000 * MS_NS)
/* The timeout for the name service, and for the answer. */
#define STEP_NS (5000 * MS_NS)
/* A word of NodeState.heard has the time in ms in these bits, and a part of the address's hash in the others. */
#define TIME_BITS ((UINT64_C(1) << 44) - 1)

void
probe_record_heard(const char *address, uint64_t at_ns)
{
	uint64_t hash = hash64(address, strlen(address), 0);

	atomic_store(&nodestate()->heard[hash % NODESTATE_HEARD], (hash & ~TIME_BITS) | at_ns / MS_NS);
}

uint64_t
probe_heard_ns(const char *address)
{
	uint64_t hash = hash64(address, strlen(address), 0);
	uint64_t word = atomic_load(&nodestate()->heard[hash % NODESTATE_HEARD]);

	return ((word ^ hash) & ~TIME_BITS) == 0 ? (word & TIME_BITS) * MS_NS : 0;
}

static void
close_socket(Probe *p, ProbeState next)
{
	if (p->state == PROBE_CONNECTS || p->state == PROBE_LISTENS)
		net_close(p->fd);
	p->state = next;
}

void
probe_end(Probe *p)
{
	close_socket(p, PROBE_IDLE);
}

void
probe_begin(Probe *p, const char *address, uint64_t now_ns)
{
	probe_end(p);
	*p = (Probe){ .state = PROBE_LOOKS_UP, .began_ns = now_ns, .step_ends_ns = now_ns + STEP_NS };
	snprintf(p->address, sizeof p->address, "%s", address);
	if (address[0] != '\0')
		dialer_begin(&p->dialer, address);
}

static void
connect_next(Probe *p, uint64_t now_ns)
{
	int fd = dialer_next(&p->dialer);

	close_socket(p, fd >= 0 ? PROBE_CONNECTS : PROBE_UNANSWERED);
	p->fd = fd;
	p->step_ends_ns = now_ns + CONNECT_NS;
}

static void
ask_if_connected(Probe *p, uint64_t now_ns)
{
	NetPoll socket = { .fd = p->fd, .write = true };
	bool ended, connected;

	net_poll(&socket, 1, 0);
	ended = socket.writable || socket.broken;
	connected = ended && net_connect_end(p->fd) == ST_OK;
	p->refused = ended && !connected && errno == ECONNREFUSED;
	if (connected && net_send_some(p->fd, QUESTION, strlen(QUESTION)) == (int) strlen(QUESTION)) {
		p->state = PROBE_LISTENS;
		p->step_ends_ns = now_ns + STEP_NS;
	} else if (ended || now_ns >= p->step_ends_ns) {
		connect_next(p, now_ns);
	}
}

static void
read_answer(Probe *p, uint64_t now_ns)
{
	char head[sizeof LEADS - 1];
	int n = net_receive_some(p->fd, head, sizeof head);

	if (n > 0) {
		probe_record_heard(p->address, now_ns);
		close_socket(p, slice_eq(slice_of(head, (size_t) n), slice_str(LEADS)) ? PROBE_LEADS : PROBE_LIVES);
	} else if (n != -1 || now_ns >= p->step_ends_ns) {
		close_socket(p, PROBE_UNANSWERED);
	}
}

ProbeState
probe_step(Probe *p, uint64_t now_ns)
{
	if (p->state == PROBE_LOOKS_UP && (dialer_is_ready(&p->dialer) || now_ns >= p->step_ends_ns))
		connect_next(p, now_ns);
	if (p->state == PROBE_CONNECTS)
		ask_if_connected(p, now_ns);
	if (p->state == PROBE_LISTENS)
		read_answer(p, now_ns);
	return p->state;
}
