/*
 * http_for_gateway.c - the pages of kvd --gateway: /livez, /readyz and /metrics.
 *
 * A gateway serves Redis clients, and speaks HTTP only to probes and to Prometheus. It cannot check a login, so the
 * pages have no names of keys or users.
 */
#include "backend/counters.h"
#include "backend/gateway.h"
#include "backend/pool_shared.h"
#include "http_client.h"
#include "ipc/childsig.h"

#define METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define TEXT_TYPE "text/plain; charset=utf-8"

static Status
put_metric(Buf *out, const char *name, const char *type, const char *help, uint64_t value)
{
	return buf_printf(out, "# HELP kvd_gateway_%s %s\n# TYPE kvd_gateway_%s %s\nkvd_gateway_%s %llu\n", name,
					  help, name, type, name, (unsigned long long) value);
}

static Status
put_metrics(Buf *out)
{
	GatewayCounters c = gateway_counters();
	const struct {
		const char *name, *type, *help;
		uint64_t value;
	} rows[] = {
		{ "ready", "gauge", "1 while a request can be sent to a leader.", gateway_check_ready() == ST_OK },
		{ "nodes", "gauge", "Addresses at which the gateway looks for nodes.", (uint64_t) c.nodes },
		{ "nodes_up", "gauge", "Addresses at which a node answers.", (uint64_t) c.nodes_up },
		{ "leader_changes_total", "counter", "Leaders that the gateway has followed.", c.leader_changes },
		{ "connections", "gauge", "Open connections of clients.", (uint64_t) pool_connections() },
		{ "requests_total", "counter", "Requests of clients.", atomic_load(&my_pool->requests) },
		{ "lost_answers_found_total", "counter", "Lost answers that were found in the leader's log.",
		  lost_answers(LOST_FOUND) },
		{ "lost_answers_repeated_total", "counter",
		  "Lost requests that had done nothing, and were sent again.", lost_answers(LOST_REPEATED) },
		{ "lost_answers_unknown_total", "counter",
		  "Writes whose clients were told that the outcome is unknown.", lost_answers(LOST_UNKNOWN) },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		KV_TRY(put_metric(out, rows[i].name, rows[i].type, rows[i].help, rows[i].value));
	return ST_OK;
}

static Status
put_readiness(Buf *out, HttpAnswer *a)
{
	Status st = child_stop || child_retire ? status_fail(ST_SHUTTING_DOWN, "the gateway is stopping")
										   : gateway_check_ready();

	a->code = st == ST_OK ? 200 : 503;
	KV_TRY(buf_printf(out, "[%c]leader %s\n", st == ST_OK ? '+' : '-', st == ST_OK ? "ok" : status_detail()));
	return gateway_put_failures(out);
}

/* Liveness does not depend on the cluster, because a restart of the gateway would only close its connections. */
static Status
make_page(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	bool reads = h->method == HTTP_GET || h->method == HTTP_HEAD;

	if (reads && slice_eq(h->path, slice_str("/livez")))
		return http_livez(k, h, a);
	if (reads && slice_eq(h->path, slice_str("/readyz")))
		return put_readiness(&k->body, a);
	if (reads && slice_eq(h->path, slice_str("/metrics"))) {
		a->type = METRICS_TYPE;
		return put_metrics(&k->body);
	}
	a->code = 404;
	return buf_printf(&k->body,
					  "This is a gateway for Redis clients. Its pages are /livez, /readyz and /metrics. "
					  "For anything else, connect to a node.\n");
}

Status
http_serve_for_gateway(HttpClient *k, const HttpHead *h)
{
	HttpAnswer a = { .code = 200, .type = TEXT_TYPE, .fields = "" };

	k->client.closing = true;
	buf_clear(&k->body);
	KV_TRY(make_page(k, h, &a));
	a.body = slice_buf(&k->body);
	return http_answer(&k->client.out, h, true, &a);
}
