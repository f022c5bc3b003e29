/*
 * delegate.h - delegated acknowledgement: the WAL writer sends a backend's reply when the write is committed.
 *
 * A backend whose batch ends in plain writes, while somebody else is flushing, would sleep for the disk, be woken,
 * send, and sleep for the next request. Instead it leaves {reply bytes, wanted position} here and goes
 * back to recv(); the WAL writer, which flushes for all of them, sends the replies on its own descriptors of their
 * sockets. That saves a wake-up and two switches of context for each write. With 64 clients, waking each backend to
 * send its own answer reached only 0.4 to 0.6 of this rate.
 *
 * Order on a connection is kept: a backend sends nothing itself while its reply is pending. The WAL writer never
 * blocks: what a full socket does not take is tried again later; a client that takes nothing for too long is shut down.
 * If the gate's generation changes before the position is committed, the connection is shut down: the client
 * learns that the outcome is unknown. Only for a cluster of one, where the WAL writer knows what is committed.
 */
#ifndef IPC_DELEGATE_H
#define IPC_DELEGATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/status.h"
#include "port/conn.h"

/* Longest reply that can be left: some eighty answers to pipelined writes. */
#define DELEGATE_REPLY_MAX 1984

size_t delegate_shmem_size(int slots);
/* Postmaster, before fork; also makes the socket pair by which backends hand their sockets over. */
KV_CHECK Status delegate_shmem_init(void *mem, int slots);

/* ---- backend */
/* Has the WAL writer a descriptor of my client's socket? The first call offers it one; false until it has taken it. */
bool delegate_ready(const Conn *client);
/* Is a reply of mine pending? While it is, nothing else may be sent. */
bool delegate_pending(void);
/* The same of the backend in this slot. */
bool delegate_pending_in(int slot);
/* Where to put the reply, as conn_seal() makes it. REQUIRES !delegate_pending(). */
uint8_t *delegate_buffer(void);
/* Hand the reply over: to be sent once everything below `want` is applied. */
void delegate_offer(size_t len, uint64_t want, uint32_t generation);
/* Wait until my reply is gone. */
void delegate_wait(void);
/* The same, but for at most so long; it may end earlier. */
void delegate_wait_a_while(uint64_t us);
/* I want to know when my next reply has gone. REQUIRES !delegate_pending(). */
void delegate_ask_time(void);
/* When it had, as clock_mono_ns(); 0: it was not asked for, or nothing was left to the WAL writer since. */
uint64_t delegate_sent_ns(void);
/* When my last reply that was sent had gone, as ticks_now(). REQUIRES !delegate_pending(). */
uint64_t delegate_sent_ticks(void);
/*
 * The connection ends, another may come: wait, and let the WAL writer close its descriptor of the socket. True: it may
 * have one.
 */
bool delegate_end_connection(void);

/* ---- WAL writer */
/* Take the sockets that were offered. Cheap when there are none. */
void delegate_collect(void);
/*
 * Smallest wanted position that is pending and has not met a full socket, 0 for none. *slow: there is a reply whose
 * client does not take it; call delegate_send() again in a while.
 */
uint64_t delegate_oldest(bool *slow);
/* How many replies are pending and have not met a full socket. */
int delegate_count(void);
/*
 * Send what is wanted up to `applied`. commit and generation: see above. A client that takes nothing for timeout_ms is
 * shut down. Does not wait. Returns how many replies are done with.
 */
int delegate_send(uint64_t applied, uint64_t commit, uint32_t generation, uint64_t timeout_ms);
/* Has each backend whose reply the last delegate_send() was done with left another one? */
bool delegate_all_back(void);
/* The slot's process is gone: end the connection that it still served. Before the slot is freed. */
void delegate_forget(int slot);

#endif
