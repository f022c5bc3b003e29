/*
 * http_health.c - the health probes /livez, /readyz and /leader, and etcd's /health and /version.
 *
 * A supervisor restarts a server that fails /livez, while a load balancer only avoids one that fails /readyz. A restart
 * does not help against a full disk or a missing leader. So /livez succeeds whenever the server can answer at all, and
 * /readyz reports such troubles, with the code 503 and a line for each check. /leader succeeds only at the leader.
 */
#include <stdio.h>

#include "backend/etcd.h"
#include "common/config.h"
#include "common/escape.h"
#include "http_client.h"
#include "ipc/nodestate.h"

Status
http_livez(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	(void) h;
	(void) a;
	return buf_printf(&k->body, "ok\n");
}

/* Does the query give `option` the value `name`? `option` includes its equals sign, as in "exclude=". */
static bool
has_option(Slice query, const char *option, const char *name)
{
	const Slice key = slice_str(option);
	Slice one;

	while (http_next_element(&query, '&', &one))
		if (slice_has_prefix(one, key) &&
			slice_eq(slice_of(one.data + key.len, one.len - key.len), slice_str(name)))
			return true;
	return false;
}

static bool
is_excluded(Slice query, const char *name)
{
	return has_option(query, "exclude=", name);
}

/* With 404, HAProxy can tell a node that is not ready from a silent one. */
int
http_unready_code(Slice query)
{
	return has_option(query, "unready=", "404") ? 404 : 503;
}

Status
http_readyz(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	HealthCheck check[HEALTH_CHECKS];

	if (!is_excluded(h->query, "leader"))
		KV_TRY(route_check_reach(&k->client));
	op_health(check);
	for (int i = 0; i < HEALTH_CHECKS; i++) {
		bool left_out = is_excluded(h->query, check[i].name);
		const char *said = left_out ? "excluded" : check[i].trouble != NULL ? check[i].trouble : "ok";
		bool good = left_out || check[i].trouble == NULL;

		KV_TRY(buf_printf(&k->body, "[%c]%s %s\n", good ? '+' : '-', check[i].name, said));
		if (!good)
			a->code = 503;
	}
	if (a->code != 503)
		nodestate_note_probe();
	else
		a->code = http_unready_code(h->query);
	return ST_OK;
}

/* Answer like /readyz, but without the check of disk space, because a node with a full disk can still read. */
Status
http_readyz_for_reads(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	HttpHead asked = *h;

	asked.query = slice_str("exclude=space");
	return http_readyz(k, &asked, a);
}

/*
 * Does this health check count for etcd's /health with this query? exclude=NOSPACE is etcd's way to skip the check of
 * disk space. With serializable=true only "running" counts, because a supervisor is asking whether to restart the node.
 * A restart would not help a node that has no leader, or that copies data.
 */
static bool
counts_for_etcd(Slice query, const char *check)
{
	if (is_excluded(query, check))
		return false;
	if (strcmp(check, "space") == 0)
		return !is_excluded(query, "NOSPACE");
	return strcmp(check, "running") == 0 || !has_option(query, "serializable=", "true");
}

/* Answer /health in etcd's format. */
Status
http_etcd_health(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	const char *reason = calls_shard_refusal();
	HealthCheck check[HEALTH_CHECKS];

	a->type = "application/json";
	if (counts_for_etcd(h->query, "leader"))
		KV_TRY(route_check_reach(&k->client));
	op_health(check);
	for (int i = 0; i < HEALTH_CHECKS && reason == NULL; i++)
		if (counts_for_etcd(h->query, check[i].name))
			reason = check[i].trouble;
	if (reason == NULL)
		return buf_printf(&k->body, "{\"health\":\"true\"}");
	a->code = 503;
	KV_TRY(buf_printf(&k->body, "{\"health\":\"false\",\"reason\":"));
	KV_TRY(escape_json(&k->body, slice_str(reason)));
	return buf_printf(&k->body, "}");
}

Status
http_etcd_version(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	(void) h;
	a->type = "application/json";
	KV_TRY(buf_printf(&k->body, "{\"etcdserver\":"));
	KV_TRY(escape_json(&k->body, slice_str(config.etcd_version)));
	KV_TRY(buf_printf(&k->body, ",\"etcdcluster\":"));
	KV_TRY(escape_json(&k->body, slice_str(etcd_cluster_version())));
	return buf_printf(&k->body, ",\"kvd\":\"%s\"}", KVD_VERSION);
}

Status
http_leader(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	char address[MEMBERSHIP_ADDRESS_MAX + 1];

	(void) h;
	if (replstate_may_lead())
		return buf_printf(&k->body, "this node leads\n");
	a->code = 503;
	op_leader_address(&k->client, address);
	return address[0] != '\0' ? buf_printf(&k->body, "the leader is %s\n", address)
							  : buf_printf(&k->body, "no leader is known\n");
}
