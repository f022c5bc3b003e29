/*
 * resp_farewell.h - the last answers to a Redis client whose connection ends in the middle of a pipeline.
 *
 * A library repeats the requests of a closed connection, and redis-py even those whose answers it has read. So if a
 * write of the pipeline may have been done, each request that is left gets an error before the close (rule O13).
 */
#ifndef BACKEND_RESP_FAREWELL_H
#define BACKEND_RESP_FAREWELL_H

#include "resp_client.h"

/*
 * Ends the client's batch, and completes Client.out with the answers that are known and with those errors. Later calls
 * refuse what has arrived since. `is_cut_short` says that the present request has stopped at an unknown point. No
 * request of the client may run afterwards. This function neither waits nor changes shared memory.
 */
void resp_farewell(RespClient *k, bool is_cut_short);
/* Calls resp_farewell() from outside of the protocol (PoolKind.put_last_answers()). */
void resp_put_last_answers(Client *c);

#endif
