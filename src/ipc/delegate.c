/*
 * delegate.c - replies left by backends, sent by the WAL writer.
 *
 * No locks. Each slot's box belongs to its backend while want is 0 and to the WAL writer while it is not:
 *   backend:     fills the box, then stores want (release)      0 -> position
 *   WAL writer:  sees want (acquire), sends, then stores 0 (release)
 * Sockets travel over a datagram pair that all children inherit. The WAL writer drains it before it clears a dead
 * slot, so an offer of the dead is never taken for one of the slot's next owner. A backend that lives on has other
 * clients: each offer carries the connection's number in its slot, and the WAL writer says of which it has the socket.
 * So one that is taken late, when the next client is there already, is not taken for that one's.
 */
#include "common/process_local.h"
#include "ipc/delegate.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/kv_assert.h"
#include "ipc/procslot.h"
#include "ipc/shortcut.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"
#include "port/ticks.h"

/*
 * Left for the WAL writer's own files. A new descriptor gets the lowest free number (POSIX): if no socket keeps one of
 * the last numbers, those are there for files, whatever was closed in between.
 */
#define FDS_FOR_FILES 64

#define TIME_WANTED 1
#define OFFER_NAPS 2000
#define OFFER_NAP_US 200

typedef struct Box {
	_Alignas(64) uint32_t len;   /* reply bytes; backend */
	uint32_t generation;         /* of the gate at insertion; backend */
	uint32_t sent;               /* WAL writer */
	uint64_t stuck_since_ns;     /* WAL writer: the socket was full since then; 0 not */
	uint64_t sent_ns;            /* backend: TIME_WANTED; WAL writer: when the reply had gone */
	uint64_t sent_ticks;         /* WAL writer: the same for each reply, by ticks_now() */
	_Atomic uint32_t connection; /* the slot's present one, never 0; counted on by its next owner; backend */
	_Atomic uint32_t registered; /* the connection whose socket the WAL writer has; 0 none; WAL writer */
	uint8_t reply[DELEGATE_REPLY_MAX];
} Box;

typedef struct DelegateShared {
	int slots;
	int pair[2]; /* backends write to 0, the WAL writer reads 1; the same numbers in all children */
	_Alignas(64) _Atomic uint32_t offers; /* sockets offered so far; backends */
	_Alignas(64) _Atomic uint64_t want[]; /* see above; then the boxes */
} DelegateShared;

static DelegateShared *shared;
static Box *boxes;

/* -- of the backend */
static CLIENT_STATE bool offered;

/* -- of the WAL writer */
static int *sockets; /* by slot, -1 none */
static int sockets_below; /* descriptors from here on are for files */
static uint32_t offers_seen;
static int *answered; /* slots whose replies the last delegate_send() was done with, and that may not be back yet */
static int nanswered;

static size_t
boxes_at(int slots)
{
	return (sizeof(DelegateShared) + (size_t) slots * sizeof(shared->want[0]) + 63) & ~(size_t) 63;
}

size_t
delegate_shmem_size(int slots)
{
	return boxes_at(slots) + (size_t) slots * sizeof(Box);
}

Status
delegate_shmem_init(void *mem, int slots)
{
	static int pair[2] = { -1, -1 }; /* of the node's previous life */

	net_close_pair(pair);
	KV_TRY(net_socket_pair(pair));
	shared = mem;
	memset(mem, 0, delegate_shmem_size(slots));
	shared->slots = slots;
	shared->pair[0] = pair[0];
	shared->pair[1] = pair[1];
	boxes = (Box *) (void *) ((uint8_t *) mem + boxes_at(slots));
	for (int i = 0; i < slots; i++)
		atomic_init(&boxes[i].connection, 1);
	return ST_OK;
}

bool
delegate_ready(const Conn *client)
{
	uint32_t mine = atomic_load_explicit(&boxes[my_slot_no].connection, memory_order_relaxed);

	if (atomic_load_explicit(&boxes[my_slot_no].registered, memory_order_acquire) == mine)
		return true;
	if (!offered && shortcut_is_on(SHORTCUT_DELEGATE)) {
		offered = true; /* once: without room in the pair this connection does without */
		if (net_pass_fd(shared->pair[0], client->fd, (uint64_t) mine << 32 | (uint32_t) my_slot_no))
			atomic_fetch_add(&shared->offers, 1);
		/* A test that asks for a busy node gets it from a connection's first write on. */
		for (int naps = 0; shortcut_hook.busy && naps < OFFER_NAPS; naps++) {
			procslot_wake(PROC_WALWRITER);
			procslot_sleep(procslot_prepare_sleep(), OFFER_NAP_US);
			if (atomic_load(&boxes[my_slot_no].registered) == mine)
				return true;
		}
	}
	return false;
}

bool
delegate_pending(void)
{
	return atomic_load_explicit(&shared->want[my_slot_no], memory_order_acquire) != 0;
}

bool
delegate_pending_in(int slot)
{
	return atomic_load(&shared->want[slot]) != 0;
}

uint8_t *
delegate_buffer(void)
{
	KV_ASSERT(!delegate_pending());
	return boxes[my_slot_no].reply;
}

void
delegate_offer(size_t len, uint64_t want, uint32_t generation)
{
	Box *b = &boxes[my_slot_no];

	KV_ASSERT(len > 0 && len <= DELEGATE_REPLY_MAX && want != 0);
	b->len = (uint32_t) len;
	b->generation = generation;
	b->sent = 0;
	b->stuck_since_ns = 0;
	shortcut_count(SHORTCUT_DELEGATE);
	atomic_store(&shared->want[my_slot_no], want);
	procslot_wake(PROC_WALWRITER);
}

void
delegate_wait_a_while(uint64_t us)
{
	uint32_t token = procslot_prepare_sleep();

	if (delegate_pending())
		procslot_sleep(token, us);
	else
		procslot_cancel_sleep();
}

void
delegate_wait(void)
{
	while (delegate_pending())
		delegate_wait_a_while(UINT64_C(1000000));
}

void
delegate_ask_time(void)
{
	boxes[my_slot_no].sent_ns = TIME_WANTED;
}

uint64_t
delegate_sent_ticks(void)
{
	return boxes[my_slot_no].sent_ticks;
}

uint64_t
delegate_sent_ns(void)
{
	Box *b = &boxes[my_slot_no];
	uint64_t ns = b->sent_ns;

	b->sent_ns = 0;
	return ns == TIME_WANTED ? 0 : ns;
}

bool
delegate_end_connection(void)
{
	uint32_t next;

	delegate_wait();
	if (!offered)
		return false;
	offered = false;
	next = atomic_load(&boxes[my_slot_no].connection) + 1;
	atomic_store(&boxes[my_slot_no].connection, next != 0 ? next : 1);
	atomic_fetch_add(&shared->offers, 1); /* the WAL writer looks, and closes its descriptor */
	return true;
}

static void
make_sockets(void)
{
	sockets_below = proc_most_fds() - FDS_FOR_FILES;
	sockets = malloc(2 * (size_t) shared->slots * sizeof *sockets);
	if (sockets == NULL)
		return; /* offers are dropped, backends do without */
	answered = sockets + shared->slots;
	for (int i = 0; i < shared->slots; i++)
		sockets[i] = -1;
}

/* Take everything that lies in the pair. */
static void
drain(void)
{
	uint64_t number;
	int fd;

	if (sockets == NULL)
		make_sockets();
	while (net_take_fd(shared->pair[1], &fd, &number)) {
		uint32_t slot = (uint32_t) number;

		KV_ASSERT(slot < (uint32_t) shared->slots);
		if (sockets == NULL || fd >= sockets_below) {
			net_close(fd); /* not kept for later, when the slot may be another's: this connection does without */
			continue;
		}
		if (sockets[slot] >= 0)
			net_close(sockets[slot]);
		sockets[slot] = fd;
		atomic_store_explicit(&boxes[slot].registered, (uint32_t) (number >> 32), memory_order_release);
	}
}

/* Close the sockets of connections that have ended. Nothing is owed to those: their backends waited for it. */
static void
close_ended(void)
{
	for (int i = PROC_AUX_COUNT; sockets != NULL && i < shared->slots; i++)
		if (sockets[i] >= 0 && atomic_load(&boxes[i].registered) != atomic_load(&boxes[i].connection)) {
			atomic_store(&boxes[i].registered, 0);
			net_close(sockets[i]);
			sockets[i] = -1;
		}
}

void
delegate_collect(void)
{
	uint32_t offers = atomic_load(&shared->offers);

	if (offers == offers_seen)
		return;
	drain();
	close_ended();
	offers_seen = offers;
}

uint64_t
delegate_oldest(bool *slow)
{
	uint64_t oldest = 0;

	*slow = false;

	for (int i = PROC_AUX_COUNT, high = procslot_high_water(); i < high; i++) {
		uint64_t want = atomic_load_explicit(&shared->want[i], memory_order_acquire);

		if (want == 0)
			continue;
		/* Nobody waits behind a client that does not read. */
		if (boxes[i].stuck_since_ns != 0)
			*slow = true;
		else if (oldest == 0 || want < oldest)
			oldest = want;
	}
	return oldest;
}

int
delegate_count(void)
{
	int n = 0;

	for (int i = PROC_AUX_COUNT, high = procslot_high_water(); i < high; i++)
		n += atomic_load_explicit(&shared->want[i], memory_order_acquire) != 0 && boxes[i].stuck_since_ns == 0;
	return n;
}

/* The box is the backend's again. */
static void
give_back(int slot)
{
	atomic_store(&shared->want[slot], 0);
	procslot_wake(slot);
}

/* Send the rest of a reply; true when the box is done with. */
static bool
send_reply(int slot, uint64_t timeout_ms)
{
	Box *b = &boxes[slot];
	int n = net_send_some(sockets[slot], b->reply + b->sent, b->len - b->sent);

	if (n < 0)
		return true; /* the client is gone; its backend will notice */
	b->sent += (uint32_t) n;
	if (b->sent == b->len) {
		b->sent_ticks = ticks_now();
		if (b->sent_ns != 0)
			b->sent_ns = clock_mono_ns();
		return true;
	}
	if (n > 0 || b->stuck_since_ns == 0)
		b->stuck_since_ns = clock_mono_ns();
	if (clock_mono_ns() - b->stuck_since_ns < timeout_ms * 1000000)
		return false;
	net_shutdown(sockets[slot]);
	return true;
}

int
delegate_send(uint64_t applied, uint64_t commit, uint32_t generation, uint64_t timeout_ms)
{
	nanswered = 0;
	for (int i = PROC_AUX_COUNT, high = procslot_high_water(); i < high; i++) {
		uint64_t want = atomic_load_explicit(&shared->want[i], memory_order_acquire);

		if (want == 0)
			continue;
		if (want <= applied) {
			if (send_reply(i, timeout_ms)) {
				give_back(i);
				answered[nanswered++] = i;
			}
		} else if (want > commit && boxes[i].generation != generation) {
			net_shutdown(sockets[i]);
			give_back(i);
		}
	}
	return nanswered;
}

bool
delegate_all_back(void)
{
	while (nanswered > 0 && atomic_load(&shared->want[answered[nanswered - 1]]) != 0)
		nanswered--;
	return nanswered == 0;
}

void
delegate_forget(int slot)
{
	drain(); /* also what was sent by one that died before it counted its offer */
	close_ended(); /* a connection that its backend has given up may live on in the pool: no shutdown for it */
	atomic_store(&shared->want[slot], 0);
	atomic_store(&boxes[slot].registered, 0);
	if (sockets == NULL || sockets[slot] < 0)
		return;
	net_shutdown(sockets[slot]);
	net_close(sockets[slot]);
	sockets[slot] = -1;
}
