/*
 * seat.h - a connection's place in shared memory, which stays the same while the connection moves between processes.
 *
 * A connection takes a seat when it comes, and the process that serves it holds the seat. A seat whose holder has died
 * counts as free.
 */
#ifndef BACKEND_SEAT_H
#define BACKEND_SEAT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Of the client that this backend serves. -1: it has none, or this is a pool backend. */
extern int my_seat;

/* Postmaster, before fork. slots: procslot_count(). */
int seats_most(int slots);
size_t seats_shmem_size(int slots);
void seats_shmem_init(void *mem, int slots);
/* All seats that were ever taken are below this. */
int seats_high_water(void);

/* Give the client of this backend a seat, unless it has one. False: all are taken. */
bool seat_take(void);
/* The connection of a seat that this process holds has ended. */
void seat_free(int seat);
/* client_number() of its connection; 0: it has none. */
uint64_t seat_client(int seat);
/* The slot of its holder; -1: the connection is between two processes. */
int seat_slot(int seat);

/* The holder is about to pass the connection on. */
void seat_let_go(int seat);
/* This process has got the connection, or keeps it after all. False: it took so long that the seat is another's. */
bool seat_hold(int seat, uint64_t client);

/* Ask this client to leave. Whoever holds its seat now or later sees that. */
void seat_ask(int seat, uint64_t client);
bool seat_is_asked(int seat);

/* While a connection has no backend of its own, its seat counts for its user's limit. "": it does not count. */
void seat_count_for(int seat, const char *user);
int seats_of_user(const char *user);

#endif
