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

/* Postmaster, before fork. slots: procslot_count(). */
int seats_most(int slots);
size_t seats_shmem_size(int slots);
void seats_shmem_init(void *mem, int slots);
/* All seats that were ever taken are below this. */
int seats_high_water(void);

/* Give my_client a seat of its own. False: all are taken. */
bool seat_take(void);
/* The connection of a seat that this process holds has ended. */
void seat_free(int seat);
/* client_number() of its connection; 0: it has none. */
uint64_t seat_client(int seat);
/* The slot of its holder; -1: it is free. */
int seat_slot(int seat);

/* Ask this client to leave. */
void seat_ask(int seat, uint64_t client);
bool seat_is_asked(int seat);
/* The same for a client that may have left its seat since. seat may be -1. */
bool seat_was_asked(int seat, uint64_t client);

/* A seat can count in one tally of each kind, until it is free. Tallies are told apart by a hash that is never 0. */
typedef enum SeatTally {
	TALLY_USER,
	TALLY_DOOR,    /* how a client waits that has not logged in: auth/admission.c */
	TALLY_ADDRESS, /* of such a client */
	TALLY_KINDS
} SeatTally;
/* Count my_client's own seat in this tally; 0: in none. Returns the tally that it was in. */
uint64_t seat_count_in(SeatTally kind, uint64_t tally);
/* An upper bound, at once: hashes may collide, and seats of dead processes count for a moment. */
int seats_at_most(SeatTally kind, uint64_t tally);
/* The exact number, from a pass over all seats. */
int seats_exactly(SeatTally kind, uint64_t tally);
/* Free the seats of processes that were killed. It does nothing if any process has just done so. */
void seats_sweep(void);

#endif
