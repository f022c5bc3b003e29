/*
 * forecast.h - adds the keys that a request is going to read to a prefetch.
 *
 * A request with many keys that are not in memory would wait for the disk once for each. So a protocol names the keys
 * in advance, as the items of a Forecast (storage/prefetch.h), and their blocks are read in parallel.
 */
#ifndef BACKEND_FORECAST_H
#define BACKEND_FORECAST_H

#include "storage/prefetch.h"

/*
 * Add a key to the prefetch. These functions leave out a key that is invalid or that the client may not read, so that
 * the duration of a request reveals nothing about such a key.
 */
void op_forecast_internal(Prefetch *p, Slice key);
void op_forecast_key(Prefetch *p, Slice key, uint8_t keyspace);
/* Adds a key to the prefetch, and also one of its fields or members unless `field` is NULL. */
void op_forecast_field(Prefetch *p, Slice key, uint8_t keyspace, const Slice *field);

#endif
