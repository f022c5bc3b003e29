/*
 * http_metrics.c - GET /metrics: this node's metrics in the formats of Prometheus.
 *
 * kvd's command STATS already lists all metrics as plain names with integers. Prometheus expects other names, with
 * types, labels and base units. So this file collects the same values, translates them by the table in metric_table.c,
 * and adds histograms of the latencies.
 *
 * The answer has the text format 0.0.4, or OpenMetrics 1.0 if the header Accept prefers that. The two differ in how
 * counters are declared, and in the lines "# UNIT" and "# EOF".
 */
#include <stdio.h>

#include "common/config.h"
#include "http_client.h"
#include "ipc/latency.h"
#include "ipc/nodestate.h"
#include "ipc/resources.h"
#include "metric_page.h"
#include "metric_table.h"
#include "storage/size_limit.h"

#define TEXT_TYPE "text/plain; version=0.0.4; charset=utf-8"
#define OPENMETRICS_TYPE "application/openmetrics-text; version=1.0.0; charset=utf-8"

typedef struct StatsValue {
	/* No name in STATS is longer than this one of a size limit. */
	char name[sizeof "limit..used_bytes" + SIZE_LIMIT_NAME_MAX];
	uint64_t value;
} StatsValue;

/* ---- the values of STATS -------------------------------------------------- */

static Status
add_stats_value(void *arg, const char *name, uint64_t value)
{
	MetricPage *p = arg;
	size_t len = strlen(name);
	StatsValue f = { .value = value };

	memcpy(f.name, name, len < sizeof f.name ? len : sizeof f.name - 1);
	return buf_append(&p->stats.buf, &f, sizeof f);
}

static const StatsValue *
stats_values_of(const MetricPage *p, size_t *n)
{
	*n = ARRAY_COUNT(p->stats);
	return p->stats.items;
}

uint64_t
metric_value(const MetricPage *p, const char *name)
{
	size_t n;
	const StatsValue *f = stats_values_of(p, &n);

	for (size_t i = 0; i < n; i++)
		if (strcmp(f[i].name, name) == 0)
			return f[i].value;
	return 0;
}

/*
 * Add a 0 for each error that STATS leaves out because it has not occurred. Otherwise the counter would appear with its
 * first error, and Prometheus' rate() would miss that error.
 */
static Status
add_absent_errors(MetricPage *p)
{
	static const int codes[] = {
#define STATUS_NUMBER(name, number, text) number,
		STATUS_LIST(STATUS_NUMBER)
#undef STATUS_NUMBER
	};
	char name[48];

	for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
		snprintf(name, sizeof name, "error.%s", status_name(codes[i]));
		if (codes[i] != ST_OK && codes[i] < ST_CANNOT_CONNECT && metric_value(p, name) == 0)
			KV_TRY(add_stats_value(p, name, 0));
	}
	return ST_OK;
}

/* Add the values that STATS does not have: the process's resources, and some that are computed from other values. */
static Status
add_derived_values(MetricPage *p)
{
	uint64_t applied = metric_value(p, "log.applied"), flushed = metric_value(p, "log.flushed");
	Resources used;

	resources_measure(&used);
	if (used.cpu_known)
		KV_TRY(add_stats_value(p, "derived.cpu_ms", used.cpu.user_ms + used.cpu.system_ms));
	KV_TRY(add_stats_value(p, "derived.unflushed", applied > flushed ? applied - flushed : 0));
	KV_TRY(add_absent_errors(p));
	KV_TRY(add_stats_value(p, "derived.resident", used.resident_bytes));
	KV_TRY(add_stats_value(p, "derived.is_leader", metric_value(p, "replication.role") == NODE_LEADER));
	return add_stats_value(p, "derived.started_ms", nodestate()->started_ms);
}

/* ---- lines ---------------------------------------------------------------- */

/* Append the strings of a NULL-terminated array. With printf, formatting would be half of the page's cost. */
static Status
put_texts(Buf *out, const char *const *text)
{
	for (; *text != NULL; text++)
		KV_TRY(buf_append(out, *text, strlen(*text)));
	return ST_OK;
}
#define PUT(out, ...) put_texts(out, (const char *const[]){ __VA_ARGS__, NULL })

static bool
ends_in(const char *name, const char *end)
{
	size_t n = strlen(name), m = strlen(end);

	return n > m && strcmp(name + n - m, end) == 0;
}

Status
metric_put_head(MetricPage *p, const char *name, const char *type, const char *help)
{
	const char *total = !p->openmetrics && strcmp(type, "counter") == 0 ? "_total" : "";
	const char *unit = ends_in(name, "_seconds") ? "seconds" : ends_in(name, "_bytes") ? "bytes" : NULL;

	KV_TRY(PUT(p->out, "# HELP ", name, total, " ", help, "\n# TYPE ", name, total, " ", type, "\n"));
	return p->openmetrics && unit != NULL ? PUT(p->out, "# UNIT ", name, " ", unit, "\n") : ST_OK;
}

Status
metric_put_value(Buf *out, uint64_t value, int decimals)
{
	char text[32], *p = text + sizeof text;
	uint64_t whole = 1;

	for (int i = 0; i < decimals; i++)
		whole *= 10;
	if (value % whole == 0) {
		value /= whole;
		decimals = 0;
	}
	*--p = '\n';
	for (int i = 0; i <= decimals || value > 0; i++) {
		if (i == decimals && i > 0)
			*--p = '.';
		*--p = (char) ('0' + value % 10);
		value /= 10;
	}
	*--p = ' ';
	return buf_append(out, p, (size_t) (text + sizeof text - p));
}

static Status
put_label(Buf *out, const char *name, Slice value)
{
	KV_TRY(PUT(out, "{", name, "=\""));
	for (size_t i = 0; i < value.len; i++) {
		const char *escaped = value.data[i] == '\\'   ? "\\\\"
							  : value.data[i] == '"'  ? "\\\""
							  : value.data[i] == '\n' ? "\\n"
													  : NULL;

		KV_TRY(escaped != NULL ? buf_append(out, escaped, 2) : buf_append(out, &value.data[i], 1));
	}
	return buf_append(out, "\"}", 2);
}

/* Does this name from STATS match the row's pattern? If so, *star is the text that the pattern's * matched. */
static bool
matches_pattern(const Metric *m, const char *name, Slice *star)
{
	const char *at = strchr(m->stats_name, '*');
	size_t before = at != NULL ? (size_t) (at - m->stats_name) : 0, len = strlen(name);

	*star = slice_of(NULL, 0);
	if (at == NULL)
		return strcmp(m->stats_name, name) == 0;
	if (len < before + strlen(at) || strncmp(m->stats_name, name, before) != 0 ||
		strcmp(name + len - strlen(at + 1), at + 1) != 0)
		return false;
	*star = slice_of(name + before, len - before - strlen(at + 1));
	return true;
}

static Status
put_sample(MetricPage *p, const Metric *m, const StatsValue *f, Slice star)
{
	KV_TRY(PUT(p->out, m->name, m->counter ? "_total" : ""));
	if (star.data != NULL)
		KV_TRY(put_label(p->out, m->labels, star));
	else if (m->labels != NULL)
		KV_TRY(PUT(p->out, "{", m->labels, "}"));
	return metric_put_value(p->out, f->value, m->decimals);
}

/* Append the samples of one row of the table. *last is the last metric name for which HELP and TYPE were written. */
static Status
put_metric(MetricPage *p, const Metric *m, const char **last)
{
	size_t n;
	const StatsValue *f = stats_values_of(p, &n);
	Slice star;

	for (size_t i = 0; i < n; i++) {
		if (m->stats_name[0] != f[i].name[0] || !matches_pattern(m, f[i].name, &star))
			continue;
		if (*last == NULL || strcmp(*last, m->name) != 0)
			KV_TRY(metric_put_head(p, m->name, m->counter ? "counter" : "gauge", m->help));
		*last = m->name;
		KV_TRY(put_sample(p, m, &f[i], star));
	}
	return ST_OK;
}

/* ---- histograms ----------------------------------------------------------- */

/* The upper bounds of the histogram buckets. Latencies that wait for a disk skip those before FIRST_OF_DISK. */
static const struct {
	const char *le;
	uint64_t ns;
} bounds[] = {
	{ "0.000001", 1000 },  { "0.0000025", 2500 },   { "0.000005", 5000 },  { "0.00001", 10000 },
	{ "0.000025", 25000 }, { "0.00005", 50000 },    { "0.0001", 100000 },  { "0.00025", 250000 },
	{ "0.0005", 500000 },  { "0.001", 1000000 },    { "0.0025", 2500000 }, { "0.005", 5000000 },
	{ "0.01", 10000000 },  { "0.025", 25000000 },   { "0.05", 50000000 },  { "0.1", 100000000 },
	{ "0.25", 250000000 }, { "0.5", 500000000 },    { "1.0", 1000000000 }, { "2.5", 2500000000 },
	{ "5.0", 5000000000 }, { "10.0", 10000000000 },
};
#define BOUNDS (sizeof bounds / sizeof *bounds)
#define FIRST_OF_DISK 4

/* Each bucket of the shared histogram counts as a whole, so a bound is exact to 1/64. */
Status
metric_put_histogram(MetricPage *p, const char *name, const char *label, LatencyKind kind)
{
	const char *comma = label[0] != '\0' ? "," : "";
	uint64_t below = 0;
	unsigned next = 0;
	char braces[64] = "";
	Histogram h;

	latency_read(kind, &h);
	if (label[0] != '\0')
		snprintf(braces, sizeof braces, "{%s}", label);
	for (size_t i = kind < LATENCY_REQUEST ? FIRST_OF_DISK : 0; i < BOUNDS; i++) {
		for (; next <= histogram_bucket(bounds[i].ns); next++)
			below += h.bucket[next];
		KV_TRY(PUT(p->out, name, "_bucket{", label, comma, "le=\"", bounds[i].le, "\"}"));
		KV_TRY(metric_put_value(p->out, below, 0));
	}
	KV_TRY(PUT(p->out, name, "_bucket{", label, comma, "le=\"+Inf\"}"));
	KV_TRY(metric_put_value(p->out, h.count, 0));
	KV_TRY(PUT(p->out, name, "_sum", braces));
	KV_TRY(metric_put_value(p->out, h.sum, 9));
	KV_TRY(PUT(p->out, name, "_count", braces));
	return metric_put_value(p->out, h.count, 0);
}

static Status
put_histograms(MetricPage *p)
{
	static const char requests[] = "kvd_request_duration_seconds", syncs[] = "kvd_log_sync_duration_seconds",
					  commits[] = "kvd_commit_duration_seconds";
	char label[48], name[48];

	KV_TRY(metric_put_head(p, syncs, "histogram", "One write and sync of the log."));
	KV_TRY(metric_put_histogram(p, syncs, "", LATENCY_LOG_SYNC));
	KV_TRY(metric_put_head(p, commits, "histogram",
						   "From a write's insertion into the log until it is applied; a sample."));
	KV_TRY(metric_put_histogram(p, commits, "", LATENCY_COMMIT));
	KV_TRY(metric_put_head(p, requests, "histogram",
						   "From the arrival of a request until its answer is ready; a sample."));
	for (int i = 1; i < PROTO_COMMANDS; i++) {
		snprintf(name, sizeof name, "command.%s", proto_command_name(i));
		snprintf(label, sizeof label, "command=\"%s\"", proto_command_name(i));
		if (metric_value(p, name) > 0)
			KV_TRY(metric_put_histogram(p, requests, label, (LatencyKind) (LATENCY_REQUEST + i)));
	}
	return ST_OK;
}

/* ---- the page ------------------------------------------------------------- */

/*
 * Append the server's version and the node's name. They are no numbers, so each is a label of a gauge with the value 1.
 */
static Status
put_names(MetricPage *p)
{
	const ReplPeer *self;
	ReplView v;

	replstate_view(&v);
	self = replview_peer(&v, v.self);
	KV_TRY(metric_put_head(p, "kvd_build_info", "gauge", "1, with the version of this server."));
	KV_TRY(buf_printf(p->out, "kvd_build_info{version=\"%s\"} 1\n", KVD_VERSION));
	KV_TRY(metric_put_head(p, "kvd_node_info", "gauge",
						   "1, with the name of this node, by which others call it a peer."));
	KV_TRY(buf_printf(p->out, "kvd_node_info"));
	KV_TRY(put_label(p->out, "name", slice_str(self != NULL ? self->name : config.node_name)));
	return buf_printf(p->out, " 1\n");
}

static Status
put_all(MetricPage *p)
{
	const char *last = NULL;

	KV_TRY(op_stats(add_stats_value, p));
	KV_TRY(add_derived_values(p));
	KV_TRY(put_names(p));
	for (const Metric *m = metric_table; m->stats_name != NULL; m++)
		if (m->name != NULL)
			KV_TRY(put_metric(p, m, &last));
	KV_TRY(put_histograms(p));
	KV_TRY(metrics_put_etcd(p));
	return p->openmetrics ? buf_printf(p->out, "# EOF\n") : ST_OK;
}

static bool
http_wants_openmetrics(Slice accept)
{
	static const char *const plain[] = { "text/plain", "text/*", "*/*" };
	int open = http_accepts(accept, "application/openmetrics-text", "1.0.0"), text = 0;

	for (size_t i = 0; i < sizeof plain / sizeof *plain; i++) {
		int t = http_accepts(accept, plain[i], "0.0.4");

		text = t > text ? t : text;
	}
	return open > 0 && open >= text;
}

Status
http_metrics(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	MetricPage p = { .out = &k->body, .openmetrics = http_wants_openmetrics(h->accept) };
	Status st = put_all(&p);

	buf_free(&p.stats.buf);
	a->type = p.openmetrics ? OPENMETRICS_TYPE : TEXT_TYPE;
	return st;
}
