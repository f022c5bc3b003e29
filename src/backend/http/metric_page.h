/*
 * metric_page.h - the page /metrics while it is written: http_metrics.c has the page, and metrics_etcd.c adds to it.
 *
 * Prometheus reads this page. It has kvd's metrics, and some under etcd's names, so that alerts for etcd still work.
 * Both parts need the same values of the command STATS and the same format, Prometheus' text or OpenMetrics. So they
 * share this state and these writers.
 */
#ifndef BACKEND_METRIC_PAGE_H
#define BACKEND_METRIC_PAGE_H

#include "common/bytes.h"
#include "ipc/latency.h"

typedef struct MetricPage {
	Buf *out;
	/* The names and values that STATS reports, as an array of StatsValue (http_metrics.c). */
	ARRAY_OF(struct StatsValue) stats;
	bool openmetrics;
} MetricPage;

/* Returns the value that STATS reports under this name, or 0 if there is none. */
uint64_t metric_value(const MetricPage *p, const char *name);
/* Append the HELP and TYPE lines that precede a metric's samples. Pass the name of a counter without _total. */
KV_CHECK Status metric_put_head(MetricPage *p, const char *name, const char *type, const char *help);
/* Append the end of a sample's line: a space, value / 10^decimals without rounding, and a newline. */
KV_CHECK Status metric_put_value(Buf *out, uint64_t value, int decimals);
/* Append the samples of one latency histogram. `label` has the form name="value", or is empty. */
KV_CHECK Status metric_put_histogram(MetricPage *p, const char *name, const char *label, LatencyKind kind);

/* Append the series that etcd's usual alerts read. Nothing is appended while etcd's API is not used. */
KV_CHECK Status metrics_put_etcd(MetricPage *p);

#endif
