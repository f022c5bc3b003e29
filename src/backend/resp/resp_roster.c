/*
 * resp_roster.c - the cards of clients.
 */
#include "resp_roster.h"

#include <stdatomic.h>

#include "backend/attempt.h"
#include "backend/seat.h"
#include "ipc/procslot.h"
#include "resp_encodings.h"
#include "resp_stats.h"
#include "pubsub/resp_subscribe.h"
#include "pubsub/resp_tracking.h"
#include "commands/resp_time.h"
#include "storage/wait.h"

_Static_assert(CARD_SUBSCRIPTIONS == SUBSCRIPTION_KINDS, "a card counts each kind");

/* One for each slot. */
typedef struct SlotState {
	_Alignas(64) _Atomic uint64_t lookups[2]; /* misses, hits: of all clients that the slot has had */
} SlotState;

static SlotState *by_slot;

static uint64_t
blocked_word(uint64_t id, RespBlocked state)
{
	return id << 2 | state;
}

static size_t
own_size(int slots)
{
	return (size_t) slots * sizeof(SlotState);
}

size_t
resp_roster_shmem_size(int slots)
{
	return own_size(slots) + resp_time_shmem_size() + resp_stats_shmem_size() + resp_encodings_shmem_size();
}

void
resp_roster_shmem_init(void *mem, int slots)
{
	uint8_t *next = (uint8_t *) mem + own_size(slots);

	by_slot = memset(mem, 0, own_size(slots));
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

void
resp_roster_enter(const RespClient *k)
{
	RespCard *c;

	if (!my_client->owns_seat || k->called)
		return;
	activity_set_text(ACTIVITY_NAME, slice_buf(&k->name));
	if (k->router.from_node)
		activity_set_node();
	c = &seat_row(my_client->seat)->card;
	seat_begin_change();
	if (c->id == 0)
		resp_roster_set_multi(-1, 0);
	c->id = client_number();
	c->database = k->database;
	c->version = k->version;
	for (int kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		c->subscriptions[kind] = (uint32_t) resp_subscriptions(k, (SubscriptionKind) kind);
	c->tracks = k->tracking != NULL;
	c->bcasts = c->tracks && k->tracking->o.bcast;
	c->redirect = c->tracks ? k->tracking->o.redirect : 0;
	c->monitors = k->monitors;
	c->no_touch = k->no_touch;
	c->from_node = k->router.from_node;
	c->listens = k->client.subscribed;
	seat_end_change();
}

void
resp_roster_set_multi(int queued, int watched)
{
	if (!my_client->owns_seat)
		return;
	seat_row(my_client->seat)->card.queued = queued;
	seat_row(my_client->seat)->card.watched = watched;
}

bool
resp_roster_read(int seat, RespCard *out)
{
	if (!seat_copy(seat, &seat_row(seat)->card, out, sizeof *out) || out->id == 0)
		return false;
	out->blocked = atomic_load(&seat_row(seat)->blocked) == blocked_word(out->id, BLOCKED);
	return true;
}

void
resp_roster_set_blocked(bool blocked)
{
	if (my_client->owns_seat)
		atomic_store(&seat_row(my_client->seat)->blocked,
					 blocked_word(client_number(), blocked ? BLOCKED : NOT_BLOCKED));
}

RespBlocked
resp_roster_blocked(void)
{
	uint64_t word = my_client->seat >= 0 ? atomic_load(&seat_row(my_client->seat)->blocked) : 0;

	return word >> 2 == client_number() ? (RespBlocked) (word & 3) : NOT_BLOCKED;
}

bool
resp_roster_unblock(const ConnectionView *v, RespBlocked how)
{
	uint64_t blocked = blocked_word(v->is.id, BLOCKED);
	int slot;

	if (!atomic_compare_exchange_strong(&seat_row(v->seat)->blocked, &blocked, blocked_word(v->is.id, how)))
		return false;
	slot = seat_slot(v->seat);
	if (slot >= 0)
		wait_poke_client(slot, v->seat);
	return true;
}

RespCensus
resp_roster_census(void)
{
	RespCensus n = { 0 };
	RespCard c;

	for (int i = 0, seats = seats_high_water(); i < seats; i++) {
		n.blocked += atomic_load(&seat_row(i)->blocked) == blocked_word(seat_client(i), BLOCKED);
		if (!resp_roster_read(i, &c))
			continue;
		n.tracking += c.tracks;
		n.subscribed += resp_card_subscribes(&c);
		n.watching += c.watched > 0;
	}
	return n;
}

uint32_t
resp_database_clients(void)
{
	uint32_t n = 0;
	RespCard c;

	for (int i = 0, seats = seats_high_water(); i < seats; i++)
		n += resp_roster_read(i, &c) && c.database != 0 && !c.from_node;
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
	if (my_client->seat >= 0 && seat_client(my_client->seat) == client_number())
		atomic_store(&seat_row(my_client->seat)->running, running_word(client_number(), what));
}

bool
resp_roster_run_is_killed(void)
{
	return my_client->seat >= 0 &&
		   atomic_load(&seat_row(my_client->seat)->running) == running_word(client_number(), RUN_IS_KILLED);
}

bool
resp_roster_kill_run(const ConnectionView *v, RespRunning what)
{
	uint64_t running = running_word(v->is.id, what);

	return atomic_compare_exchange_strong(&seat_row(v->seat)->running, &running,
										  running_word(v->is.id, RUN_IS_KILLED));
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
	return my_client->seat >= 0 && seat_is_asked(my_client->seat);
}

/* AttemptCounter */
static void
add_lookups(uint32_t hit, uint64_t more)
{
	_Atomic uint64_t *n = &by_slot[my_slot_no].lookups[hit];

	atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + more, memory_order_relaxed);
}

void
resp_roster_count_lookup(bool hit)
{
	attempt_count(add_lookups, hit, 1);
}

uint64_t
resp_roster_lookups(bool hits)
{
	uint64_t sum = attempt_counted(add_lookups, hits);

	for (int i = 0, slots = procslot_high_water(); i < slots; i++)
		sum += atomic_load_explicit(&by_slot[i].lookups[hits], memory_order_relaxed);
	return sum;
}
