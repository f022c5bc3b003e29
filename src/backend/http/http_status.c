/*
 * http_status.c - GET /v1/status: how this node does, and what it knows of the others, as JSON. What the console shows.
 *
 * Reads no keys and asks no other node, so that a page which asks each second costs little.
 */
#include "backend/findings.h"
#include "backend/shards.h"
#include "common/config.h"
#include "common/escape.h"
#include "http_json.h"
#include "ipc/latency.h"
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

/* What needs an operator, and the checks of /readyz. */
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

/* [upper bound in ns, how many], eight for each power of two, those that have any. */
static Status
put_histogram(Buf *b, const char *name, const Histogram *h)
{
	unsigned next = 0;

	KV_TRY(http_json_open(b, name, '['));
	for (unsigned i = 0; next < HISTOGRAM_BUCKETS; i++) {
		uint64_t bound = (uint64_t) (8 + i % 8) << (5 + i / 8), n = 0;

		for (; next < HISTOGRAM_BUCKETS && next <= histogram_bucket(bound); next++)
			n += h->bucket[next];
		if (n == 0)
			continue;
		KV_TRY(http_json_element(b, '['));
		KV_TRY(buf_printf(b, "%llu,%llu]", (unsigned long long) bound, (unsigned long long) n));
	}
	return http_json_close(b, ']');
}

/* How long requests take, as clients would say: what they read, and what they write. */
static Status
put_latency(Buf *b)
{
	static const struct {
		const char *name;
		LatencyKind kinds[6]; /* 0: no more. The first kind, which has that number, stands alone. */
	} groups[] = {
		{ "read", { LATENCY_REQUEST + PROTO_GET, LATENCY_REQUEST + PROTO_MGET } },
		{ "write",
		  { LATENCY_REQUEST + PROTO_PUT, LATENCY_REQUEST + PROTO_DELETE, LATENCY_REQUEST + PROTO_BATCH,
			LATENCY_REQUEST + PROTO_INCR } },
		{ "log_sync", { LATENCY_LOG_SYNC } },
	};
	Histogram h, sum;

	KV_TRY(http_json_open(b, "latency", '{'));
	for (size_t i = 0; i < sizeof groups / sizeof *groups; i++) {
		latency_read(groups[i].kinds[0], &sum);
		for (int k = 1; groups[i].kinds[k] != 0; k++) {
			latency_read(groups[i].kinds[k], &h);
			histogram_merge(&sum, &h);
		}
		KV_TRY(put_histogram(b, groups[i].name, &sum));
	}
	return http_json_close(b, '}');
}

/* A monitor that may not read all keys gets no estimate. That is no refusal for the audit log. */
static Status
begin_estimate(Client *c)
{
	ReadOptions now = { .freshness = READ_LOCAL };

	KV_TRY(op_begin_read(c, &now));
	return rights_on_all(RIGHT_READ) ? ST_OK : ST_DENIED;
}

/* About how much is stored. */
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
		st = http_estimate_own(c, &keys, &sum.bytes);
	op_end_read(c);
	KV_TRY(http_json_number(b, "keys", st == ST_OK, keys));
	return http_json_number(b, "bytes", st == ST_OK, sum.bytes);
}

/* This node's shard, and about how much it stores. */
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
		st = http_estimate_own(c, &keys, &bytes);
	op_end_read(c);
	KV_TRY(http_json_number(b, "keys", st == ST_OK, keys));
	KV_TRY(http_json_number(b, "bytes", st == ST_OK, bytes));
	return http_json_close(b, '}');
}

static Status
put_figure(void *arg, const char *name, uint64_t value)
{
	return http_json_number(arg, name, true, value);
}

Status
http_status(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	Buf *b = &k->body;
	ReplView v;

	(void) h;
	a->type = "application/json";
	replstate_view(&v);
	KV_TRY(put_node(b, &v));
	KV_TRY(put_health(b));
	KV_TRY(put_members(b, &v));
	KV_TRY(put_estimate(&k->client, b));
	KV_TRY(put_shard(&k->client, b));
	KV_TRY(put_latency(b));
	KV_TRY(http_json_open(b, "figures", '{'));
	KV_TRY(op_stats(put_figure, b));
	return buf_append(b, "}}\n", 3);
}
