/*
 * resp_forecast.c - names the keys that Redis requests are going to read, so that storage can prefetch them.
 *
 * Keys that are not in memory would wait for the disk one after the other. So once a read has had to wait, this file
 * lists the further keys of the request, of its MULTI or of the pipeline. The table of commands says which arguments
 * are keys. See resp_forecast.h.
 */
#include "resp_forecast.h"

typedef struct Named {
	const RespRequest *request;
	RespClient *client;
	/* The request's keys, which are set when the first one is asked for. */
	RespKeys keys;
} Named;

static const Slice *
first_field(const RespRequest *r)
{
	Slice syntax = slice_str(r->command->syntax);

	if (slice_has_prefix(syntax, slice_str("key field")) || slice_has_prefix(syntax, slice_str("key member")))
		return r->n > 2 ? &r->arg[2] : NULL;
	return NULL;
}

void
resp_forecast_first(Prefetch *p, const RespRequest *r, int database)
{
	RespKeys keys = resp_keys(r);

	if (keys.span > 0)
		op_forecast_field(p, *keys.first, resp_space(database), first_field(r));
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

/*
 * Adds the first key of the request at RespBatch.forecast_until to the prefetch. Returns false if that request has not
 * arrived completely, or if later ones may use another database.
 */
static bool
add_pipelined(RespClient *k, RespParser *parser, Prefetch *p)
{
	const Buf *in = &k->client.in;
	RespRequest r;
	size_t used;

	if (k->batch.forecast_until >= in->len ||
		resp_parse(parser, slice_of(in->data + k->batch.forecast_until, in->len - k->batch.forecast_until),
				   &used) != RESP_REQUEST)
		return false;
	k->batch.forecast_until += used;
	r.arg = resp_args(parser, &r.n);
	r.command = resp_find(r.arg[0]);
	if (r.command == NULL || !resp_has_arity(r.command, r.n))
		return true;
	if ((r.command->flags & (RESP_READ | RESP_ATOMIC)) != 0)
		resp_forecast_first(p, &r, k->database);
	return (r.command->flags & RESP_SELECTS) == 0;
}

/*
 * Adds the keys of the following requests to the prefetch. Each request is parsed for this only once, when the pipeline
 * has passed the end of the last forecast.
 */
static void
add_pipeline(RespClient *k, Prefetch *p)
{
	RespParser parser = { .max_value = k->parser.max_value, .max_request = k->parser.max_request, .room = 1 };

	if (k->client.in_at <= k->batch.forecast_until)
		return;
	k->batch.forecast_until = k->client.in_at;
	while (p->n < PREFETCH_KEYS && add_pipelined(k, &parser, p))
		continue;
	buf_free(&parser.args.buf);
	buf_free(&parser.copies);
}

static bool
add_named(void *arg, size_t i, Prefetch *p)
{
	Named *n = arg;

	if (i == 0)
		n->keys = resp_keys(n->request);
	if (i * n->keys.step >= n->keys.span) {
		add_pipeline(n->client, p);
		return false;
	}
	op_forecast_key(p, n->keys.first[i * n->keys.step], resp_space(n->client->database));
	return true;
}

Status
resp_run_forecast(RespClient *k, const RespRequest *r, RespHandler run)
{
	Named named = { .request = r, .client = k };
	Forecast f;
	Status st;

	forecast_begin(&f, add_named, &named);
	st = run(k, r);
	/* The next request may be a plain write, whose own prefetch would leave none due. */
	if (st == ST_OK && k->client.in_at < k->client.in.len && prefetch_is_due() && kvstore_is_reading())
		forecast_prefetch(k->client.snapshot.at);
	return forecast_end(&f, st);
}
