/*
 * resp_time.h - the time that TIME and INFO tell.
 *
 * Programs use it as a unique name and as an order, but two processes can read the clock in the same microsecond. So
 * the last time that was given out is kept in shared memory, and the next one is made larger.
 */
#ifndef BACKEND_RESP_TIME_H
#define BACKEND_RESP_TIME_H

#include <stddef.h>
#include <stdint.h>

size_t resp_time_shmem_size(void);
void resp_time_shmem_init(void *mem);

/*
 * Returns microseconds since 1970. Each call on this node returns more than the one before, unless the clock is set
 * back by more than a second.
 */
uint64_t resp_time_us(void);

#endif
