/*
 * http_health.c - /livez, /readyz, /leader, and etcd's /health and /version: for supervisors and people.
 *
 * Alive and ready are two questions. Who gets no answer to the first is started anew, which helps against nothing that
 * /readyz complains of: not against a full disk, nor against a cluster that looks for a leader.
 */
#include <stdio.h>

#include "backend/call.h"
#include "common/config.h"
#include "common/escape.h"
#include "http_client.h"

Status
http_livez(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	(void) h;
	(void) a;
	return buf_printf(&k->body, "ok\n");
}

/* exclude=NAME in the query. */
static bool
excluded(Slice query, const char *name)
{
	const Slice key = slice_str("exclude=");
	Slice one;

	while (http_next_element(&query, '&', &one))
		if (slice_has_prefix(one, key) &&
			slice_eq(slice_of(one.data + key.len, one.len - key.len), slice_str(name)))
			return true;
	return false;
}

Status
http_readyz(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	HealthCheck check[HEALTH_CHECKS];

	op_health(check);
	for (int i = 0; i < HEALTH_CHECKS; i++) {
		bool left_out = excluded(h->query, check[i].name);
		const char *said = left_out ? "excluded" : check[i].trouble != NULL ? check[i].trouble : "ok";
		bool good = left_out || check[i].trouble == NULL;

		KV_TRY(buf_printf(&k->body, "[%c]%s %s\n", good ? '+' : '-', check[i].name, said));
		if (!good)
			a->code = 503;
	}
	return ST_OK;
}

/* As etcd answers. exclude=NOSPACE is its name for the disk. */
Status
http_etcd_health(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	const char *reason = calls_shard_refusal();
	HealthCheck check[HEALTH_CHECKS];

	a->type = "application/json";
	op_health(check);
	for (int i = 0; i < HEALTH_CHECKS && reason == NULL; i++)
		if (!excluded(h->query, check[i].name) &&
			!(strcmp(check[i].name, "space") == 0 && excluded(h->query, "NOSPACE")))
			reason = check[i].trouble;
	if (reason == NULL)
		return buf_printf(&k->body, "{\"health\":\"true\"}");
	a->code = 503;
	KV_TRY(buf_printf(&k->body, "{\"health\":\"false\",\"reason\":"));
	KV_TRY(escape_json(&k->body, slice_str(reason)));
	return buf_printf(&k->body, "}");
}

/* A cluster's version has no third number. */
Status
http_etcd_version(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	const char *version = config.etcd_version, *last = strrchr(version, '.');
	char cluster[sizeof config.etcd_version + 2];

	(void) h;
	a->type = "application/json";
	snprintf(cluster, sizeof cluster, "%.*s.0",
			 (int) (last != NULL ? (size_t) (last - version) : strlen(version)), version);
	KV_TRY(buf_printf(&k->body, "{\"etcdserver\":"));
	KV_TRY(escape_json(&k->body, slice_str(version)));
	KV_TRY(buf_printf(&k->body, ",\"etcdcluster\":"));
	KV_TRY(escape_json(&k->body, slice_str(cluster)));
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
