/*
 * metric_page.h - the page /metrics while it is written: http_metrics.c has the page, and metrics_etcd.c adds to it.
 *
 * Prometheus reads this page. It has kvd's metrics, and some under etcd's names, so that alerts for etcd still work.
 * Both parts need the same values of the command STATS (*figures*) and the same format, Prometheus' text or
 * OpenMetrics. So they share this state and these writers.
 */
#ifndef BACKEND_METRIC_PAGE_H
#define BACKEND_METRIC_PAGE_H

#include "common/bytes.h"
#include "ipc/latency.h"

typedef struct MetricPage {
	Buf *out;
	Buf figures; /* of STATS */
	bool openmetrics;
} MetricPage;

/* A metric of STATS; 0 if there is none. */
uint64_t metric_figure(const MetricPage *p, const char *name);
/* The lines before the samples of a name. That of a counter is given without _total. */
KV_CHECK Status metric_put_head(MetricPage *p, const char *name, const char *type, const char *help);
/* The end of a line: value / 10^decimals, exactly. */
KV_CHECK Status metric_put_value(Buf *out, uint64_t value, int decimals);
/* The lines of one histogram. label: name="value", or "". */
KV_CHECK Status metric_put_histogram(MetricPage *p, const char *name, const char *label, LatencyKind kind);

/* The series that etcd's usual alerts read; nothing while etcd's API is not used. */
KV_CHECK Status metrics_put_etcd(MetricPage *p);

#endif
