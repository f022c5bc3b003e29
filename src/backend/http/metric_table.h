/*
 * metric_table.h - maps the values of STATS to Prometheus metrics.
 *
 * The command STATS lists plain names with integers. Prometheus, which reads /metrics, also wants a type, a help text,
 * labels, and base units such as seconds. This table adds them, so nothing is counted twice.
 */
#ifndef BACKEND_METRIC_TABLE_H
#define BACKEND_METRIC_TABLE_H

#include <stdbool.h>

typedef struct Metric {
	/*
	 * The name of the value in STATS, or of one that derive() in http_metrics.c adds. A * in it matches any text, which
	 * becomes the value of a label.
	 */
	const char *stats_name;
	/*
	 * The Prometheus name, without the _total of a counter. If it is NULL, the value is not exported, and `help` says
	 * why.
	 */
	const char *name;
	bool counter;
	/* The value in STATS is in units of 10^-decimals: 9 for ns, 3 for ms. */
	int decimals;
	/*
	 * If `stats_name` has a *, this is the name of the label that gets the matched text. Otherwise it is all labels as
	 * they are printed, or NULL for none.
	 */
	const char *labels;
	const char *help;
} Metric;

/* All metrics. Rows with the same name are adjacent. The table ends with a row whose `stats_name` is NULL. */
extern const Metric metric_table[];

#endif
