/*
 * seat.c - the seats of connections. Shared memory without locks: whoever changes Seat.holder owns the rest.
 */
#include "backend/seat.h"

#include <string.h>

#include "backend/client.h"
#include "backend/counters.h"
#include "common/config.h"
#include "common/hash.h"
#include "common/process_local.h"
#include "ipc/procslot.h"

/* In Seat.holder, with the second at which the move began. A process may have been killed with the connection. */
#define MOVING (UINT64_C(1) << 63)
#define MOVE_SECONDS 60

typedef struct Seat {
	_Atomic uint64_t holder; /* 0: free; MOVING; else the slot's generation and, below, its number + 1 */
	_Atomic uint64_t client; /* the holder writes it */
	_Atomic uint64_t user;   /* the same: a hash of the name, 0: it counts for nobody */
	_Atomic uint64_t asked;  /* anybody writes it */
} Seat;

typedef struct Seats {
	_Alignas(64) _Atomic int high_water; /* raised by whoever takes a seat */
	_Alignas(64) Seat seat[];
} Seats;

static Seats *all;
static int most;
CLIENT_STATE int my_seat = -1;

int
seats_most(int slots)
{
	return (int) config.max_connections + slots; /* the limit is kept by counts that may be a moment old */
}

size_t
seats_shmem_size(int slots)
{
	return (sizeof *all + (size_t) seats_most(slots) * sizeof(Seat) + 63) & ~(size_t) 63;
}

void
seats_shmem_init(void *mem, int slots)
{
	all = memset(mem, 0, seats_shmem_size(slots));
	most = seats_most(slots);
}

int
seats_high_water(void)
{
	return atomic_load(&all->high_water);
}

static uint64_t
second(void)
{
	return clock_mono_ns() / 1000000000;
}

static uint64_t
holder_of(int slot)
{
	return (uint64_t) (atomic_load(&procslot_get(slot)->generation) & INT32_MAX) << 32 |
		   (uint64_t) (slot + 1);
}

static bool
lives(uint64_t holder)
{
	int slot = (int) (uint32_t) holder - 1;

	if ((holder & MOVING) != 0)
		return second() < (holder & ~MOVING) + MOVE_SECONDS;
	return holder != 0 && holder == holder_of(slot) && atomic_load(&procslot_get(slot)->state) == PROC_LIVE;
}

static bool
take(int seat)
{
	Seat *s = &all->seat[seat];
	uint64_t holder = atomic_load_explicit(&s->holder, memory_order_relaxed);
	int high = seats_high_water();

	if (lives(holder) || !atomic_compare_exchange_strong(&s->holder, &holder, holder_of(my_slot_no)))
		return false;
	atomic_store(&s->user, 0);
	atomic_store(&s->client, client_number());
	while (high <= seat && !atomic_compare_exchange_weak(&all->high_water, &high, seat + 1))
		continue;
	my_seat = seat;
	return true;
}

bool
seat_take(void)
{
	static CLIENT_STATE int last;

	if (my_seat >= 0 || take(last))
		return true;
	for (int i = 0; i < most; i++)
		if (take(i)) {
			last = i;
			return true;
		}
	return false;
}

void
seat_free(int seat)
{
	atomic_store(&all->seat[seat].client, 0);
	atomic_store(&all->seat[seat].holder, 0);
}

uint64_t
seat_client(int seat)
{
	return lives(atomic_load(&all->seat[seat].holder)) ? atomic_load(&all->seat[seat].client) : 0;
}

int
seat_slot(int seat)
{
	uint64_t holder = atomic_load(&all->seat[seat].holder);

	return (holder & MOVING) != 0 ? -1 : (int) (uint32_t) holder - 1;
}

void
seat_let_go(int seat)
{
	atomic_store(&all->seat[seat].holder, MOVING | second());
}

bool
seat_hold(int seat, uint64_t client)
{
	Seat *s = &all->seat[seat];
	uint64_t holder = atomic_load(&s->holder);

	return (holder & MOVING) != 0 && atomic_load(&s->client) == client &&
		   atomic_compare_exchange_strong(&s->holder, &holder, holder_of(my_slot_no));
}

void
seat_ask(int seat, uint64_t client)
{
	atomic_store(&all->seat[seat].asked, client);
}

bool
seat_is_asked(int seat)
{
	uint64_t asked = atomic_load(&all->seat[seat].asked);

	return asked != 0 && asked == atomic_load_explicit(&all->seat[seat].client, memory_order_relaxed);
}

static uint64_t
hash_of(const char *user)
{
	return user[0] == '\0' ? 0 : hash64(user, strlen(user), 0) | 1;
}

void
seat_count_for(int seat, const char *user)
{
	atomic_store(&all->seat[seat].user, hash_of(user));
}

int
seats_of_user(const char *user)
{
	uint64_t who = hash_of(user);
	int n = 0;

	for (int i = 0, high = seats_high_water(); i < high; i++)
		n += atomic_load_explicit(&all->seat[i].user, memory_order_relaxed) == who && seat_client(i) != 0;
	return n;
}
