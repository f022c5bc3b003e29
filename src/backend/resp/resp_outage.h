/*
 * resp_outage.h - during an outage, some Redis clients get a closed connection in place of an error.
 *
 * Libraries connect again when a server is down, but hand an error to their program, and many workers then exit. The
 * setting redis_outage says which clients are closed.
 */
#ifndef BACKEND_RESP_OUTAGE_H
#define BACKEND_RESP_OUTAGE_H

#include "resp_client.h"

size_t resp_outage_shmem_size(void);
void resp_outage_shmem_init(void *mem);

/* The client has sent a blocking command, so its user and address are those of a queue's worker. */
void resp_outage_note_worker(void);
/* The client has looked for the master, so they are those of a program. */
void resp_outage_note_program(void);
/* Is the client to be closed without a word, and not refused with `st`? */
bool resp_outage_closes(const RespClient *k, Status st);
/* Is a client in a blocking command to be closed, because no leader will ever come to this node? */
bool resp_outage_ends_wait(const RespClient *k);
/* False: the setting demands an error for every client. */
bool resp_outage_may_close(void);

#endif
