/*
 * resp_forecast.c - finds the keys of a request in its command's row, once a read has waited (resp_forecast.h).
 */
#include "resp_forecast.h"

typedef struct Named {
	const RespRequest *request;
	int database;
	RespKeys keys; /* known from the first item on */
} Named;

void
resp_forecast_first(Prefetch *p, const RespRequest *r, int database)
{
	RespKeys keys = resp_keys(r);

	if (keys.span > 0)
		op_forecast_key(p, *keys.first, resp_space(database));
}

bool
resp_forecast_queued(void *arg, size_t i, Prefetch *p)
{
	QueueForecast *f = arg;

	if (i == f->n)
		return false;
	resp_forecast_first(p, &(RespRequest){ f->queue[i].command, f->queue[i].n, f->args },
						f->client->database);
	f->args += f->queue[i].n;
	return true;
}

static bool
add_named(void *arg, size_t i, Prefetch *p)
{
	Named *n = arg;

	if (i == 0)
		n->keys = resp_keys(n->request);
	if (i * n->keys.step >= n->keys.span)
		return false;
	op_forecast_key(p, n->keys.first[i * n->keys.step], resp_space(n->database));
	return true;
}

Status
resp_run_forecast(RespClient *k, const RespRequest *r, RespHandler run)
{
	Named named = { .request = r, .database = k->database };
	Forecast f;

	forecast_begin(&f, add_named, &named);
	return forecast_end(&f, run(k, r));
}
