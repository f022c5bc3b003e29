/*
 * seat.h - the table of this node's connections, in shared memory. An entry is called a *seat*.
 *
 * Any process has to be able to list connections, count them against limits, and ask one to close. The table of
 * processes (*slots*) is not enough, because one process may serve many connections. A connection takes a seat when
 * it comes, and the process that serves it is the seat's *holder*. A seat whose holder has died counts as free.
 */
#ifndef BACKEND_SEAT_H
#define BACKEND_SEAT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* seats_most() returns the size of the table. The postmaster calls these before it forks, with procslot_count(). */
int seats_most(int slots);
size_t seats_shmem_size(int slots);
void seats_shmem_init(void *mem, int slots);
/* Returns the size that the table got at the start. */
int seats_capacity(void);
/* Returns a number above the index of every seat that was ever taken. */
int seats_high_water(void);

/* Gives my_client a seat, its entry in the table of connections. Returns false if all seats are taken. */
bool seat_take(void);
/* Frees a seat that this process holds, after its connection has ended. */
void seat_free(int seat);
/* Returns the client_number() of the seat's connection, or 0 if the seat has no connection. */
uint64_t seat_client(int seat);
/*
 * Returns the process slot of the seat's holder, or -1 if the seat has none. It does not check whether the holder
 * lives.
 */
int seat_slot(int seat);

/*
 * seat_ask() asks for the connection of `client` at this seat to be closed. seat_is_asked() tests for such a request.
 */
void seat_ask(int seat, uint64_t client);
bool seat_is_asked(int seat);
/* Like seat_is_asked(), for a client that may have left its seat since. `seat` may be -1. */
bool seat_was_asked(int seat, uint64_t client);

/*
 * The kinds of counts (tallies) of connections. A seat can count in one tally of each kind, until it is freed. A tally
 * is identified by a hash that is never 0.
 */
typedef enum SeatTally {
	TALLY_USER,
	/* Counts unauthenticated clients by the way in which they wait (auth/admission.c). */
	TALLY_DOOR,
	/* Counts unauthenticated clients by their address. */
	TALLY_ADDRESS,
	TALLY_KINDS
} SeatTally;
/* Counts my_client's own seat in this tally, or in none of this kind with 0. Returns the tally that it was in. */
uint64_t seat_count_in(SeatTally kind, uint64_t tally);
/* Quickly returns an upper bound of the seats in a tally. Hashes may collide, and dead processes count for a moment. */
int seats_at_most(SeatTally kind, uint64_t tally);
/* Returns the exact number of seats in a tally, from a pass over all seats. */
int seats_exactly(SeatTally kind, uint64_t tally);
/* Free the seats of processes that were killed. It does nothing if any process has just done so. */
void seats_sweep(void);

#endif
