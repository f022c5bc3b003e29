/*
 * wake_ups.h - wake-ups that a busy cluster can do without. Consensus worker only.
 */
#ifndef CONSENSUS_WORKER_WAKE_UPS_H
#define CONSENSUS_WORKER_WAKE_UPS_H

#include <stdint.h>

/* The last call before the worker sleeps. Returns when it has to wake up at the latest, in microseconds. */
uint64_t wake_ups_before_sleep(void);

#endif
