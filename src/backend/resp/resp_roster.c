/*
 * resp_roster.c - the cards of clients.
 */
#include "resp_roster.h"

#include <errno.h>
#include <stdatomic.h>

#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/proc.h"
#include "commands/resp_encodings.h"
#include "resp_stats.h"
#include "pubsub/resp_subscribe.h"
#include "commands/resp_time.h"
#include "storage/wait.h"

typedef struct SharedCard {
	_Alignas(64) _Atomic uint64_t id; /* 0: there is none, or it is being written */
	_Atomic uint64_t owner;           /* the same, but it stays while the card is written */
	_Atomic uint64_t asked;           /* the client with this id shall leave; written by anybody */
	_Atomic bool wants_signal;        /* set with `asked`, cleared by the postmaster */
	_Atomic uint64_t blocked;         /* blocked_word(); anybody may change it from BLOCKED */
	_Atomic uint64_t running;         /* running_word(); anybody may change it to RUN_IS_KILLED */
	_Atomic uint64_t lookups[2];      /* misses, hits: of all clients that the slot has had */
	RespCard card;
} SharedCard;

static SharedCard *all;
static CLIENT_STATE _Atomic int client_fd = -1; /* of the client that has a card */

static uint64_t
blocked_word(uint64_t id, RespBlocked state)
{
	return id << 2 | state;
}

size_t
resp_roster_shmem_size(int slots)
{
	return (size_t) slots * sizeof(SharedCard) + resp_time_shmem_size() + resp_stats_shmem_size() +
		   resp_encodings_shmem_size();
}

void
resp_roster_shmem_init(void *mem, int slots)
{
	uint8_t *next = (uint8_t *) mem + (size_t) slots * sizeof(SharedCard);

	all = mem;
	memset(mem, 0, (size_t) slots * sizeof(SharedCard));
	resp_time_shmem_init(next);
	next += resp_time_shmem_size();
	resp_stats_shmem_init(next);
	resp_encodings_shmem_init(next + resp_stats_shmem_size());
}

const char *
resp_user(void)
{
	return identity()->user[0] != '\0' ? identity()->user : "default";
}

/* The shutdown ends every wait for the client, also one that has not begun yet. */
static void
on_end_client(int signo)
{
	int saved = errno, fd = client_fd;

	(void) signo;
	if (fd >= 0 && resp_roster_asked())
		net_shutdown(fd);
	errno = saved;
}

static void
await_end_client(int fd)
{
	static CLIENT_STATE bool installed;

	if (!installed)
		proc_signal(CHILDSIG_END_CLIENT, on_end_client);
	installed = true;
	client_fd = fd;
}

void
resp_roster_enter(const RespClient *k)
{
	SharedCard *s = &all[my_slot_no];
	RespCard *c = &s->card;
	size_t n = k->name.len < sizeof c->name ? k->name.len : sizeof c->name - 1;

	if (atomic_exchange(&s->id, 0) == 0) {
		c->since_ms = clock_wall_ms();
		net_peer_name(k->client.conn.fd, c->address, sizeof c->address);
	}
	await_end_client(k->client.conn.fd);
	c->slot = my_slot_no;
	c->id = client_number();
	c->database = k->database;
	c->version = k->version;
	for (int kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		c->subscriptions[kind] = (uint32_t) resp_subscriptions(k, (SubscriptionKind) kind);
	c->tracks = k->tracking != NULL;
	c->listens = k->client.subscribed;
	memset(c->user, 0, sizeof c->user);
	memcpy(c->user, resp_user(), strlen(resp_user()));
	c->credential = identity()->credential;
	memset(c->name, 0, sizeof c->name);
	if (n > 0)
		memcpy(c->name, k->name.data, n);
	atomic_store(&s->owner, c->id);
	atomic_store(&s->id, c->id);
}

void
resp_roster_leave(void)
{
	client_fd = -1;
	atomic_store(&all[my_slot_no].id, 0);
	atomic_store(&all[my_slot_no].owner, 0);
}

bool
resp_roster_has(int slot, uint64_t id)
{
	return atomic_load(&all[slot].owner) == id && procslot_duty(slot) == DUTY_SERVING;
}

bool
resp_roster_read(int slot, RespCard *out)
{
	const SharedCard *s = &all[slot];
	uint64_t id = atomic_load(&s->id);

	if (id == 0 || procslot_duty(slot) != DUTY_SERVING) /* a process that was killed has left its card */
		return false;
	*out = s->card;
	out->blocked = atomic_load(&s->blocked) == blocked_word(id, BLOCKED);
	atomic_thread_fence(memory_order_acquire);
	return atomic_load(&s->id) == id && out->id == id;
}

void
resp_roster_ask(const RespCard *card)
{
	atomic_store(&all[card->slot].asked, card->id);
	atomic_store(&all[card->slot].wants_signal, true);
	child_report(REPORT_END_CLIENT);
	if (card->listens || atomic_load(&all[card->slot].blocked) == blocked_word(card->id, BLOCKED))
		wait_poke(card->slot);
}

bool
resp_roster_take_signal(int slot)
{
	return atomic_load(&all[slot].wants_signal) && atomic_exchange(&all[slot].wants_signal, false);
}

void
resp_roster_set_blocked(bool blocked)
{
	atomic_store(&all[my_slot_no].blocked, blocked_word(client_number(), blocked ? BLOCKED : NOT_BLOCKED));
}

RespBlocked
resp_roster_blocked(void)
{
	return (RespBlocked) (atomic_load(&all[my_slot_no].blocked) & 3);
}

bool
resp_roster_unblock(const RespCard *card, RespBlocked how)
{
	uint64_t blocked = blocked_word(card->id, BLOCKED);

	if (!atomic_compare_exchange_strong(&all[card->slot].blocked, &blocked, blocked_word(card->id, how)))
		return false;
	wait_poke(card->slot);
	return true;
}

int
resp_roster_count_blocked(void)
{
	int n = 0;

	for (int i = 0, slots = procslot_high_water(); i < slots; i++)
		n += atomic_load(&all[i].blocked) == blocked_word(atomic_load(&all[i].owner), BLOCKED) &&
			 procslot_duty(i) == DUTY_SERVING;
	return n;
}

static uint64_t
running_word(uint64_t id, RespRunning what)
{
	return id << 2 | what;
}

void
resp_roster_set_running(RespRunning what)
{
	atomic_store(&all[my_slot_no].running, running_word(client_number(), what));
}

bool
resp_roster_run_is_killed(void)
{
	return atomic_load(&all[my_slot_no].running) == running_word(client_number(), RUN_IS_KILLED);
}

bool
resp_roster_kill_run(const RespCard *card, RespRunning what)
{
	uint64_t running = running_word(card->id, what);

	return atomic_compare_exchange_strong(&all[card->slot].running, &running,
										  running_word(card->id, RUN_IS_KILLED));
}

bool
resp_card_subscribes(const RespCard *card)
{
	const uint32_t *n = card->subscriptions;

	return n[TO_CHANNEL] + n[TO_PATTERN] + n[TO_SHARD_CHANNEL] > 0;
}

bool
resp_roster_asked(void)
{
	const SharedCard *s = &all[my_slot_no];
	uint64_t asked = atomic_load_explicit(&s->asked, memory_order_relaxed);

	return asked != 0 && asked == atomic_load_explicit(&s->owner, memory_order_relaxed);
}

void
resp_roster_count_lookup(bool hit)
{
	_Atomic uint64_t *n = &all[my_slot_no].lookups[hit];

	atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + 1, memory_order_relaxed);
}

uint64_t
resp_roster_lookups(bool hits)
{
	uint64_t sum = 0;

	for (int i = 0, slots = procslot_high_water(); i < slots; i++)
		sum += atomic_load_explicit(&all[i].lookups[hits], memory_order_relaxed);
	return sum;
}
