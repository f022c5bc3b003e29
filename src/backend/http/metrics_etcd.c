/*
 * metrics_etcd.c - adds metrics under etcd's names to /metrics, the page that Prometheus reads. Runs in a backend.
 *
 * An operator who replaces etcd with kvd has alert rules that refer to etcd's metrics, and these would silently stop
 * firing. So the series that the usual rules read are made from kvd's nearest equivalents, with etcd's names and
 * labels. They are left out on a node where etcd's API is neither configured nor used.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backend/counters.h"
#include "backend/etcd.h"
#include "common/config.h"
#include "ipc/peer_times.h"
#include "metric_page.h"
#include "replication/replstate.h"
#include "storage/usage.h"

#define LABELS_MAX 160
_Static_assert(GRPC_CODES == CALL_CODES, "each code is counted");

/* The names of gRPC's status codes, as its library for Go spells them. */
static const char *const code_names[CALL_CODES] = {
	"OK",       "Canceled",       "Unknown",          "InvalidArgument",   "DeadlineExceeded",
	"NotFound", "AlreadyExists",  "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
	"Aborted",  "OutOfRange",     "Unimplemented",    "Internal",          "Unavailable",
	"DataLoss", "Unauthenticated"
};

/* Is etcd's API configured or used? Being configured suffices, because a node without clients needs its alerts too. */
static bool
is_used(const StoreUsage *u)
{
	bool used = config.etcd_port != 0 || u->serves_etcd;

	for (size_t i = 0; i < etcd_service.count && !used; i++)
		used = etcd_calls_of(i) != NULL;
	return used;
}

static Status
put_times(Buf *out, const char *name, const char *labels, const TimeCounts *t)
{
	uint64_t below = 0;

	for (int i = 0; i < TIME_BOUNDS; i++) {
		double bound = time_bound_ms(i) / 1000.0;

		below += atomic_load(&t->bucket[i]);
		KV_TRY(buf_printf(out, "%s_bucket{%s,le=\"%g%s\"} %" PRIu64 "\n", name, labels, bound,
						  time_bound_ms(i) % 1000 == 0 ? ".0" : "", below));
	}
	below += atomic_load(&t->bucket[TIME_BOUNDS]);
	KV_TRY(buf_printf(out, "%s_bucket{%s,le=\"+Inf\"} %" PRIu64 "\n%s_sum{%s}", name, labels, below, name,
					  labels));
	KV_TRY(metric_put_value(out, atomic_load(&t->sum_ns), 9));
	return buf_printf(out, "%s_count{%s} %" PRIu64 "\n", name, labels, below);
}

/* ---- calls */

static void
labels_of(const CallMethod *m, char out[LABELS_MAX])
{
	const char *service = m->path + 1, *method = strchr(service, '/') + 1;
	const char *type = m->kind == CALL_UNARY     ? "unary"
					   : m->kind == CALL_REPLIES ? "server_stream"
												 : "bidi_stream";

	snprintf(out, LABELS_MAX, "grpc_method=\"%s\",grpc_service=\"%.*s\",grpc_type=\"%s\"", method,
			 (int) (method - service - 1), service, type);
}

/*
 * Append the counts of calls. A method gets all codes from its first call on, because rate() would miss the first error
 * of a counter that appears only with that error.
 */
static Status
put_call_counts(MetricPage *p)
{
	char labels[LABELS_MAX];

	KV_TRY(metric_put_head(p, "grpc_server_handled", "counter", "Calls of etcd's API that have ended."));
	for (size_t i = 0; i < etcd_service.count; i++) {
		const EtcdCalls *calls = etcd_calls_of(i);

		labels_of(&etcd_service.methods[i], labels);
		for (int code = 0; code < CALL_CODES && calls != NULL; code++)
			KV_TRY(buf_printf(p->out, "grpc_server_handled_total{grpc_code=\"%s\",%s} %" PRIu64 "\n",
							  code_names[code], labels, atomic_load(&calls->ended[code])));
	}
	return ST_OK;
}

static Status
put_call_times(MetricPage *p)
{
	static const char name[] = "grpc_server_handling_seconds";
	char labels[LABELS_MAX];

	KV_TRY(metric_put_head(p, name, "histogram",
						   "From the beginning of a call of etcd's API until its result."));
	for (size_t i = 0; i < etcd_service.count; i++) {
		labels_of(&etcd_service.methods[i], labels);
		if (etcd_calls_of(i) != NULL)
			KV_TRY(put_times(p->out, name, labels, &etcd_calls_of(i)->times));
	}
	return ST_OK;
}

/* Returns the number of writing calls that the server could not complete. */
static uint64_t
failed_writes(void)
{
	static const char *const writes[] = { "/Put", "/Txn", "/DeleteRange", "/LeaseGrant", "/LeaseRevoke" };
	static const CallCode failures[] = { CALL_UNKNOWN,  CALL_DEADLINE_EXCEEDED, CALL_RESOURCE_EXHAUSTED,
										 CALL_INTERNAL, CALL_UNAVAILABLE,       CALL_DATA_LOSS };
	uint64_t n = 0;

	for (size_t i = 0; i < etcd_service.count; i++) {
		const EtcdCalls *calls = etcd_calls_of(i);
		bool writing = false;

		for (size_t w = 0; w < sizeof writes / sizeof *writes; w++)
			writing |= strcmp(strrchr(etcd_service.methods[i].path, '/'), writes[w]) == 0;
		for (size_t f = 0; f < sizeof failures / sizeof *failures && writing && calls != NULL; f++)
			n += atomic_load(&calls->ended[failures[f]]);
	}
	return n;
}

/* ---- the node and its peers */

static Status
put_numbers(MetricPage *p, const StoreUsage *u)
{
	const struct {
		const char *name;
		bool counter;
		uint64_t value;
		const char *help;
	} rows[] = {
		{ "etcd_server_has_leader", false, metric_value(p, "replication.leader_known"),
		  "1 if this node knows a leader." },
		{ "etcd_server_is_leader", false, metric_value(p, "derived.is_leader"), "1 if this node leads." },
		{ "etcd_server_leader_changes_seen", true, metric_value(p, "replication.leader_changes"),
		  "Leaders that this node has had." },
		{ "etcd_server_proposals_failed", true, failed_writes(),
		  "Writes of etcd's API that the server could not complete." },
		{ "etcd_mvcc_db_total_size_in_bytes", false, u->disk,
		  "Tables, value files and the log that is kept." },
		{ "etcd_mvcc_db_total_size_in_use_in_bytes", false, u->disk,
		  "The same, because kvd needs no defragmentation." },
		{ "etcd_server_quota_backend_bytes", false, u->disk_limit,
		  "The size at which the disk is so full that writes are refused." },
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
		KV_TRY(metric_put_head(p, rows[i].name, rows[i].counter ? "counter" : "gauge", rows[i].help));
		KV_TRY(buf_printf(p->out, "%s%s %" PRIu64 "\n", rows[i].name, rows[i].counter ? "_total" : "",
						  rows[i].value));
	}
	return ST_OK;
}

static Status
put_disk_times(MetricPage *p)
{
	static const char syncs[] = "etcd_disk_wal_fsync_duration_seconds",
					  commits[] = "etcd_disk_backend_commit_duration_seconds";

	KV_TRY(metric_put_head(p, syncs, "histogram", "The same as kvd_log_sync_duration_seconds."));
	KV_TRY(metric_put_histogram(p, syncs, "", LATENCY_LOG_SYNC));
	KV_TRY(metric_put_head(p, commits, "histogram", "The same as kvd_commit_duration_seconds."));
	return metric_put_histogram(p, commits, "", LATENCY_COMMIT);
}

/* Appends etcd's metrics about the other members. etcd names a member by its id, in hexadecimal digits. */
static Status
put_peers(MetricPage *p)
{
	static const char failures[] = "etcd_network_peer_sent_failures",
					  trips[] = "etcd_network_peer_round_trip_time_seconds";
	const PeerTimes *times[MEMBERSHIP_NODES_MAX];
	char label[MEMBERSHIP_NODES_MAX][sizeof "To=\"0123456789abcdef\""];
	int n = 0;
	ReplView v;

	replstate_view(&v);
	for (int i = 0; i < v.n; i++) {
		times[n] = peer_times_of(v.peer[i].id);
		snprintf(label[n], sizeof label[n], "To=\"%" PRIx64 "\"", v.peer[i].id);
		n += v.peer[i].id != v.self && times[n] != NULL;
	}
	if (n == 0)
		return ST_OK;
	KV_TRY(metric_put_head(p, failures, "counter",
						   "One for each second in which a member could not be reached."));
	for (int i = 0; i < n; i++)
		KV_TRY(buf_printf(p->out, "%s_total{%s} %" PRIu64 "\n", failures, label[i],
						  atomic_load(&times[i]->down_ms) / 1000));
	KV_TRY(metric_put_head(p, trips, "histogram",
						   "From a message of this node as the leader until the answer."));
	for (int i = 0; i < n; i++)
		KV_TRY(put_times(p->out, trips, label[i], &times[i]->round_trips));
	return ST_OK;
}

Status
metrics_put_etcd(MetricPage *p)
{
	StoreUsage u;

	kvstore_usage(&u);
	if (!is_used(&u))
		return ST_OK;
	KV_TRY(put_numbers(p, &u));
	KV_TRY(put_disk_times(p));
	KV_TRY(put_peers(p));
	KV_TRY(put_call_counts(p));
	return put_call_times(p);
}
