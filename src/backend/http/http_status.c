/*
 * http_status.c - GET /v1/status: this node's health and metrics, and what it knows of the other members, as JSON.
 *
 * The web console asks for this each second, so it has to be cheap. It asks no other node, and sizes are estimates. The
 * number of keys is a cached count, for which the keys are scanned only if it is out of date (backend/key_count.h).
 */
#include "backend/findings.h"
#include "backend/key_count.h"
#include "backend/last_hour.h"
#include "backend/shards.h"
#include "common/config.h"
#include "common/disk_report.h"
#include "common/escape.h"
#include "common/integer.h"
#include "http_json.h"
#include "http_options.h"
#include "ipc/nodestate.h"
#include "port/clock.h"

static Status
put_node(Buf *b, const ReplView *v)
{
	const ReplPeer *leader = v->leader != 0 ? replview_peer(v, v->leader) : NULL;
	const char *role = v->role == NODE_LEADER      ? "leader"
					   : v->role == NODE_CANDIDATE ? "candidate"
												   : "follower";

	KV_TRY(buf_printf(b, "{\"version\":\"%s\"", KVD_VERSION));
	KV_TRY(http_json_text(b, "node", config.node_name));
	KV_TRY(http_json_text(b, "role", role));
	KV_TRY(http_json_text(b, "leader", leader != NULL ? leader->name : NULL));
	KV_TRY(http_json_text(b, "leader_address", leader != NULL ? leader->client_address : NULL));
	KV_TRY(http_json_number(b, "level", v->level != 0, v->level));
	KV_TRY(http_json_number(b, "time_ms", true, clock_wall_ms()));
	KV_TRY(http_json_number(b, "started_ms", true, nodestate()->started_ms));
	return http_json_text(b, "alarm", v->alarm != REPL_NO_ALARM ? v->alarm_text : NULL);
}

static Status
put_findings(Buf *b)
{
	NodeFindings found;

	KV_TRY(op_findings(&found));
	KV_TRY(http_json_text(b, "warning", found.first_problem));
	KV_TRY(http_json_open(b, "findings", '['));
	for (const ChecklistFinding *f = found.item; f < found.item + found.n; f++) {
		KV_TRY(http_json_element(b, '{'));
		KV_TRY(http_json_text(b, "severity", severity_name(f->severity)));
		KV_TRY(http_json_text(b, "check", f->check));
		KV_TRY(http_json_text(b, "text", f->text));
		KV_TRY(http_json_text(b, "fix", f->fix));
		KV_TRY(http_json_close(b, '}'));
	}
	return http_json_close(b, ']');
}

/* Append the findings that need an operator, and the checks of /readyz that fail. */
static Status
put_health(Buf *b)
{
	HealthCheck check[HEALTH_CHECKS];

	KV_TRY(put_findings(b));
	op_health(check);
	KV_TRY(http_json_open(b, "trouble", '{'));
	for (int i = 0; i < HEALTH_CHECKS; i++) {
		if (check[i].trouble == NULL)
			continue;
		KV_TRY(http_json_name(b, check[i].name));
		KV_TRY(escape_json(b, slice_str(check[i].trouble)));
	}
	return http_json_close(b, '}');
}

static Status
put_members(Buf *b, const ReplView *v)
{
	KV_TRY(http_json_open(b, "members", '['));
	for (int i = 0; i < v->n; i++) {
		OpMember m;

		op_member(v, i, &m);
		KV_TRY(buf_printf(b, "%s{\"self\":%s", i > 0 ? "," : "", m.self ? "true" : "false"));
		KV_TRY(http_json_text(b, "name", m.peer->name));
		KV_TRY(http_json_text(b, "role", m.role));
		KV_TRY(http_json_text(b, "state", m.state));
		KV_TRY(http_json_text(b, "address", m.client_address));
		KV_TRY(http_json_number(b, "lag_bytes", m.lag_known, m.lag_bytes));
		KV_TRY(http_json_number(b, "lag_ms", m.lag_known, m.lag_ms));
		KV_TRY(http_json_number(b, "heard_ms", m.heard, m.heard_ms));
		KV_TRY(http_json_text(b, "version", m.peer->release.version));
		KV_TRY(http_json_number(b, "level", m.peer->release.level != 0, m.peer->release.level));
		KV_TRY(http_json_flag(b, "holds", m.peer->release.holds));
		KV_TRY(http_json_text(b, "problem", m.peer->trouble));
		KV_TRY(http_json_text(b, "ailment", ailment_text(m.peer->ailments)));
		KV_TRY(http_json_close(b, '}'));
	}
	return http_json_close(b, ']');
}

/* Append a latency histogram as pairs [upper bound in ns, count], without the empty buckets. */
static Status
put_histogram(Buf *b, LatencyGroup group)
{
	uint64_t n[COARSE_BUCKETS];

	latency_group_read(group, n);
	KV_TRY(http_json_open(b, latency_group_name(group), '['));
	for (unsigned i = 0; i < COARSE_BUCKETS; i++) {
		if (n[i] == 0)
			continue;
		KV_TRY(http_json_element(b, '['));
		KV_TRY(
			buf_printf(b, "%llu,%llu]", (unsigned long long) coarse_bound_ns(i), (unsigned long long) n[i]));
	}
	return http_json_close(b, ']');
}

static Status
put_latency(Buf *b)
{
	KV_TRY(http_json_open(b, "latency", '{'));
	for (int group = 0; group < LATENCY_GROUPS; group++)
		KV_TRY(put_histogram(b, (LatencyGroup) group));
	return http_json_close(b, '}');
}

/*
 * Begin a local read for an estimate of size. Returns DENIED, without an entry in the audit log, if the user may not
 * read all keys.
 */
static Status
begin_estimate(Client *c)
{
	ReadOptions now = { .freshness = READ_LOCAL };

	KV_TRY(op_begin_read(c, &now));
	return permissions_on_all(PERM_READ) ? ST_OK : ST_DENIED;
}

/* Append the estimated numbers of keys and bytes, or nulls if they are not available to this user. */
static Status
put_estimate(Client *c, Buf *b)
{
	KeyRange all = { .unbounded = true };
	uint32_t cuts = 0;
	EntrySum sum = { 0 };
	uint64_t keys = 0;
	Status st = begin_estimate(c);

	if (st == ST_OK)
		st = op_estimate(c, &all, &sum, &cuts);
	if (st == ST_OK)
		st = http_estimate_own(c, KEYSPACE_USER, &keys, &sum.bytes);
	op_end_read(c);
	KV_TRY(http_json_number(b, "keys", st == ST_OK, keys));
	return http_json_number(b, "bytes", st == ST_OK, sum.bytes);
}

/* Append this node's shard with its estimated size, or null if there are no shards. */
static Status
put_shard(Client *c, Buf *b)
{
	const ShardInfo *self = shard_map_shard(shards_map(), shards_self());
	uint64_t keys = 0, bytes = 0;
	Status st;

	KV_TRY(http_json_name(b, "shard"));
	if (self == NULL)
		return buf_append(b, "null", 4);
	KV_TRY(buf_printf(b, "{\"name\":"));
	KV_TRY(escape_json(b, self->name));
	st = begin_estimate(c);
	if (st == ST_OK)
		st = http_estimate_own(c, KEYSPACE_USER, &keys, &bytes);
	op_end_read(c);
	KV_TRY(http_json_number(b, "keys", st == ST_OK, keys));
	KV_TRY(http_json_number(b, "bytes", st == ST_OK, bytes));
	return http_json_close(b, '}');
}

/* Append the bytes that this shard stores in all databases. */
static Status
put_stored(Client *c, Buf *b)
{
	uint64_t bytes = 0;
	Status st = begin_estimate(c);

	if (st == ST_OK)
		st = key_count_bytes(&c->snapshot, &bytes);
	op_end_read(c);
	return http_json_number(b, "stored_bytes", st == ST_OK, bytes);
}

typedef struct SampleList {
	Buf *out;
	uint64_t after_ms;
	bool shows_stored;
} SampleList;

static Status
put_sample(void *arg, const HourSample *s)
{
	const SampleList *l = arg;
	Buf *b = l->out;

	if (s->time_ms <= l->after_ms)
		return ST_OK;
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(http_json_number(b, "time_ms", true, s->time_ms));
	KV_TRY(http_json_number(b, "span_ms", true, s->span_ms));
	KV_TRY(http_json_number(b, "reads", true, s->reads));
	KV_TRY(http_json_number(b, "writes", true, s->writes));
	KV_TRY(http_json_number(b, "log_bytes", true, s->log_bytes));
	KV_TRY(http_json_number(b, "table_bytes", true, s->table_bytes));
	KV_TRY(http_json_number(b, "stored_bytes", l->shows_stored && s->stored_bytes != UINT64_MAX,
							s->stored_bytes));
	KV_TRY(http_json_number(b, "file_bytes", true, s->file_bytes));
	for (int group = 0; group < LATENCY_GROUPS; group++) {
		const uint32_t *ns = s->latency_ns[group];

		KV_TRY(http_json_name(b, latency_group_name((LatencyGroup) group)));
		KV_TRY(ns[0] != 0 ? buf_printf(b, "[%u,%u]", ns[0], ns[1]) : buf_printf(b, "null"));
	}
	return http_json_close(b, '}');
}

/*
 * If the request has the option `samples`, append the last hour's samples after the time in ms that it gives, or all of
 * them if it gives none.
 */
static Status
put_samples(Client *c, const HttpHead *h, Buf *b)
{
	SampleList l = { .out = b };
	Slice after;

	if (!http_option_value(h, "samples", &after))
		return ST_OK;
	if (!integer_parse_u64(after, &l.after_ms))
		l.after_ms = 0;
	l.shows_stored = begin_estimate(c) == ST_OK;
	op_end_read(c);
	KV_TRY(http_json_open(b, "samples", '['));
	KV_TRY(last_hour_visit(put_sample, &l));
	return http_json_close(b, ']');
}

static Status
take_disk_figure(void *figures, const char *name, uint64_t value)
{
	disk_take_figure(figures, name, value);
	return ST_OK;
}

static Status
put_disk_rows(Buf *b, const char *name, const DiskRow *rows, size_t n)
{
	KV_TRY(http_json_open(b, name, '['));
	for (const DiskRow *row = rows; row < rows + n; row++) {
		KV_TRY(http_json_element(b, '{'));
		KV_TRY(http_json_text(b, "name", row->name));
		KV_TRY(http_json_text(b, "text", row->text));
		KV_TRY(http_json_number(b, "bytes", true, row->bytes));
		KV_TRY(http_json_text(b, "member", row->member));
		KV_TRY(http_json_text(b, "setting", row->setting));
		KV_TRY(http_json_text(b, "gives_way", row->gives_way));
		KV_TRY(http_json_close(b, '}'));
	}
	return http_json_close(b, ']');
}

/* If the request has the option `disk`, append what kvctl disk shows. That looks at each file of the node. */
static Status
put_disk(const HttpHead *h, Buf *b)
{
	DiskFigures figures = { 0 };
	DiskReport r;
	Slice value;

	if (!http_option_value(h, "disk", &value))
		return ST_OK;
	KV_TRY(op_disk_figures(take_disk_figure, &figures));
	disk_report(&figures, &r);
	KV_TRY(http_json_open(b, "disk", '{'));
	KV_TRY(http_json_text(b, "level", r.level));
	KV_TRY(http_json_text(b, "meaning", r.meaning));
	KV_TRY(http_json_text(b, "next", r.next));
	KV_TRY(http_json_text(b, "writers", r.writers));
	KV_TRY(http_json_number(b, "volume", true, r.volume));
	KV_TRY(put_disk_rows(b, "parts", r.part, DISK_PARTS));
	KV_TRY(put_disk_rows(b, "kept", r.keeper, r.keepers));
	return http_json_close(b, '}');
}

static Status
put_metric(void *arg, const char *name, uint64_t value)
{
	return http_json_number(arg, name, true, value);
}

Status
http_status(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	Buf *b = &k->body;
	ReplView v;

	a->type = "application/json";
	replstate_view(&v);
	KV_TRY(put_node(b, &v));
	KV_TRY(put_health(b));
	KV_TRY(put_members(b, &v));
	KV_TRY(put_estimate(&k->client, b));
	KV_TRY(put_shard(&k->client, b));
	KV_TRY(http_put_databases(&k->client, false, b));
	KV_TRY(put_stored(&k->client, b));
	KV_TRY(put_samples(&k->client, h, b));
	KV_TRY(put_disk(h, b));
	KV_TRY(put_latency(b));
	KV_TRY(http_json_open(b, "figures", '{'));
	KV_TRY(op_stats(put_metric, b));
	return buf_append(b, "}}\n", 3);
}
