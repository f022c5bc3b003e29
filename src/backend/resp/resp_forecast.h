/*
 * resp_forecast.h - tells storage which keys some requests will read, so that their disk reads overlap.
 *
 * A process looks keys up one at a time, so those that are not in memory would wait for the disk one after the other. A
 * *forecast* lists the keys that come next in the request, its MULTI or its pipeline. Storage uses it once a read has
 * had to wait, and starts those reads ahead (storage/prefetch.h).
 */
#ifndef BACKEND_RESP_FORECAST_H
#define BACKEND_RESP_FORECAST_H

#include "backend/forecast.h"
#include "resp_commands.h"
#include "resp_multi.h"

/* Adds the request's first key and field, if it has any, to the prefetch. Its other keys are added when it runs. */
void resp_forecast_first(Prefetch *p, const RespRequest *r, int database);
/*
 * Calls `run`. If it waits for the disk, the keys of the request and of those after it in the pipeline are prefetched.
 */
KV_CHECK Status resp_run_forecast(RespClient *k, const RespRequest *r, RespHandler run);

typedef struct QueueForecast {
	const RespClient *client;
	const Queued *queue;
	size_t n;
	/* The arguments of the next request in the queue. */
	Slice *args;
} QueueForecast;
/* Adds the first key of the i-th request of a MULTI to the prefetch. This is a ForecastItem; arg is a QueueForecast. */
bool resp_forecast_queued(void *arg, size_t i, Prefetch *p);

#endif
