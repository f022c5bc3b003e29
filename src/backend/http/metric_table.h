/*
 * metric_table.h - which figure of STATS is which metric.
 *
 * The command STATS lists plain names with integers, its *figures*. Prometheus, which reads /metrics, also wants a
 * type, a help text, labels, and base units such as seconds. This table adds them, so nothing is counted twice.
 */
#ifndef BACKEND_METRIC_TABLE_H
#define BACKEND_METRIC_TABLE_H

#include <stdbool.h>

typedef struct Metric {
	const char *figure; /* of STATS, or one of derive() in http_metrics.c; * stands for the label's value */
	const char *name;   /* without the _total of counters; NULL: no metric, `help` says why */
	bool counter;
	int decimals;       /* the figure is in units of 10^-decimals: 9 for ns, 3 for ms */
	const char *labels; /* the label that * is; without a * all of them, as they are written; NULL: none */
	const char *help;
} Metric;

/* Rows of one name stand together. Ends with a row without figure. */
extern const Metric metric_table[];

#endif
