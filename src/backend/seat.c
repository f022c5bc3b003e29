/*
 * seat.c - allocates the entries of the shared table of connections, the *seats* (backend/seat.h).
 *
 * The table lets any process list connections, and count them by user or address (*tallies*) to enforce limits. A
 * process may be killed at any time, so there are no locks: the process that sets Seat.holder owns the rest of the
 * seat.
 */
#include "backend/seat.h"

#include <string.h>
#include <sched.h>

#include "backend/client.h"
#include "backend/counters.h"
#include "backend/seat_row.h"
#include "common/config.h"
#include "ipc/procslot.h"

/* The most seats, which is more than the largest max_connections and number of process slots together. */
#define SEATS_MAX (3 * 65536)
/* The size of each table of tallies, which is a prime. */
#define TALLIES 2039
#define READ_TRIES 100
#define SWEEP_NS (100 * MS_NS)

typedef struct Seat {
	/*
	 * The process that owns the seat, or 0 if it is free. The upper half is its slot's generation, and the lower half
	 * is the slot's number + 1.
	 */
	_Atomic uint64_t holder;
	/* The connection's client_number(). The holder writes it. */
	_Atomic uint64_t client;
	/* The tallies in which the seat counts. The holder writes them. */
	_Atomic uint64_t tally[TALLY_KINDS];
	/* The number of a client that was asked to leave. Any process writes it. */
	_Atomic uint64_t asked;
} Seat;

typedef struct Seats {
	/* The high-water mark of the seats in use. Each process that takes a higher seat raises it. */
	_Alignas(64) _Atomic int high_water;
	/* When any process last ran seats_sweep(). */
	_Atomic uint64_t swept_ns;
	/*
	 * The holders of seats change the next two arrays. `taken` has a bit for each taken seat, and only speeds up the
	 * search.
	 */
	_Atomic uint64_t taken[SEATS_MAX / 64];
	_Atomic int32_t counts[TALLY_KINDS][TALLIES];
	_Alignas(64) Seat seat[];
} Seats;

static Seats *all;
/* The seats' rows, whose pages are not touched before they are needed. */
static SeatRow *rows;
static int most;

int
seats_most(int slots)
{
	/* There are spare seats, because the connection limit is enforced by counts that may be slightly out of date. */
	return (int) config.max_connections + slots;
}

static size_t
size_without_rows(int slots)
{
	return (sizeof *all + (size_t) seats_most(slots) * sizeof(Seat) + 63) & ~(size_t) 63;
}

size_t
seats_shmem_size(int slots)
{
	return size_without_rows(slots) + (size_t) seats_most(slots) * sizeof *rows;
}

void
seats_shmem_init(void *mem, int slots)
{
	all = memset(mem, 0, size_without_rows(slots));
	rows = (SeatRow *) (void *) ((uint8_t *) mem + size_without_rows(slots));
	most = seats_most(slots);
}

int
seats_capacity(void)
{
	return most;
}

int
seats_high_water(void)
{
	return atomic_load(&all->high_water);
}

static uint64_t
holder_of(int slot)
{
	return (uint64_t) (atomic_load(&procslot_get(slot)->generation) & INT32_MAX) << 32 |
		   (uint64_t) (slot + 1);
}

static bool
holder_is_alive(uint64_t holder)
{
	int slot = (int) (uint32_t) holder - 1;

	return holder != 0 && holder == holder_of(slot) && atomic_load(&procslot_get(slot)->state) == PROC_LIVE;
}

static uint64_t
bit_of(int seat)
{
	return UINT64_C(1) << seat % 64;
}

/*
 * Moves the seat to another tally, and returns the old one. In this order of steps, a process that is killed in between
 * leaves a count too low, which refuses no client.
 */
static uint64_t
count_in(Seat *s, SeatTally kind, uint64_t tally)
{
	uint64_t before = atomic_load_explicit(&s->tally[kind], memory_order_relaxed);

	if (before == tally)
		return before;
	if (before != 0)
		atomic_fetch_sub(&all->counts[kind][before % TALLIES], 1);
	atomic_store(&s->tally[kind], tally);
	if (tally != 0)
		atomic_fetch_add(&all->counts[kind][tally % TALLIES], 1);
	return before;
}

static void
clear_seat(Seat *s)
{
	atomic_store(&s->client, 0);
	for (int kind = 0; kind < TALLY_KINDS; kind++)
		(void) count_in(s, (SeatTally) kind, 0);
}

/* Makes this process the holder of a seat that has none, or a dead one. Returns false if that fails. */
static bool
seize_seat(Seat *s)
{
	uint64_t holder = atomic_load(&s->holder);

	return !holder_is_alive(holder) &&
		   atomic_compare_exchange_strong(&s->holder, &holder, holder_of(my_slot_no));
}

static bool
take_seat(int seat)
{
	Seat *s = &all->seat[seat];
	int high = seats_high_water();

	if (!seize_seat(s))
		return false;
	clear_seat(s);
	memset(&rows[seat], 0, sizeof *rows);
	while (high <= seat && !atomic_compare_exchange_weak(&all->high_water, &high, seat + 1))
		continue;
	atomic_fetch_or(&all->taken[seat / 64], bit_of(seat));
	atomic_store(&s->client, client_number());
	my_client->seat = seat;
	my_client->owns_seat = true;
	return true;
}

bool
seat_take(void)
{
	for (int first = 0; first < most; first += 64)
		for (uint64_t vacant = ~atomic_load(&all->taken[first / 64]); vacant != 0; vacant &= vacant - 1) {
			int seat = first + __builtin_ctzll(vacant);

			if (seat < most && take_seat(seat))
				return true;
		}
	seats_sweep();
	for (int seat = 0; seat < most; seat++)
		if (take_seat(seat))
			return true;
	return false;
}

void
seat_free(int seat)
{
	clear_seat(&all->seat[seat]);
	atomic_fetch_and(&all->taken[seat / 64], ~bit_of(seat));
	atomic_store(&all->seat[seat].holder, 0);
}

void
seats_sweep(void)
{
	uint64_t before = atomic_load(&all->swept_ns), now = clock_mono_ns();

	if (now < before + SWEEP_NS || !atomic_compare_exchange_strong(&all->swept_ns, &before, now))
		return;
	for (int seat = 0, high = seats_high_water(); seat < high; seat++)
		if (atomic_load(&all->seat[seat].holder) != 0 && seize_seat(&all->seat[seat]))
			seat_free(seat);
}

uint64_t
seat_client(int seat)
{
	return holder_is_alive(atomic_load(&all->seat[seat].holder)) ? atomic_load(&all->seat[seat].client) : 0;
}

int
seat_slot(int seat)
{
	return (int) (uint32_t) atomic_load(&all->seat[seat].holder) - 1;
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

bool
seat_was_asked(int seat, uint64_t client)
{
	return seat >= 0 && atomic_load(&all->seat[seat].asked) == client;
}

uint64_t
seat_count_in(SeatTally kind, uint64_t tally)
{
	return my_client->owns_seat ? count_in(&all->seat[my_client->seat], kind, tally) : 0;
}

int
seats_at_most(SeatTally kind, uint64_t tally)
{
	return atomic_load(&all->counts[kind][tally % TALLIES]);
}

int
seats_exactly(SeatTally kind, uint64_t tally)
{
	int n = 0;

	for (int i = 0, high = seats_high_water(); i < high; i++)
		n += atomic_load(&all->seat[i].tally[kind]) == tally && seat_client(i) != 0;
	return n;
}

/* ---- rows */

SeatRow *
seat_row(int seat)
{
	return &rows[seat];
}

void
seat_begin_change(void)
{
	if (my_client->owns_seat)
		atomic_fetch_add(&rows[my_client->seat].changes, 1);
	atomic_thread_fence(memory_order_release);
}

void
seat_end_change(void)
{
	if (my_client->owns_seat)
		atomic_fetch_add(&rows[my_client->seat].changes, 1);
}

bool
seat_copy(int seat, const void *member, void *out, size_t size)
{
	uint64_t client = seat_client(seat);

	for (int tries = 0; client != 0 && tries < READ_TRIES; tries++) {
		uint64_t changes = atomic_load(&rows[seat].changes);

		memcpy(out, member, size);
		atomic_thread_fence(memory_order_acquire);
		if (changes % 2 == 0 && atomic_load(&rows[seat].changes) == changes)
			return atomic_load(&all->seat[seat].client) == client;
		sched_yield();
	}
	return false;
}
