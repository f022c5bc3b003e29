/*
 * http_node.c - the receiving end of HTTP requests that another node forwards for its clients. Runs in a backend.
 *
 * A follower, or a node of another shard, may forward a request instead of redirecting its client. That must not give
 * the client the permissions of a node. So the sending node greets, proves that it knows the cluster's secret if this
 * cluster has logins, and names the client for which it speaks (login_node.c). The requests are then checked as if that
 * client were here. They are not forwarded a second time: the sender is told where to ask instead.
 *
 * The other end is http_relay.c. A *linked* client arrives on a connection that many clients of the sender share.
 */
#include <stdio.h>

#include "backend/shards.h"
#include "backend/users.h"
#include "http_client.h"
#include "http_reply.h"
#include "storage/access.h"

bool
http_node_logs_in(const HttpHead *h)
{
	return h->from_node && h->method == HTTP_POST && slice_eq(h->path, slice_str(HTTP_NODE_PATH));
}

static Status
admit_forwarded(bool for_keys)
{
	if (!for_keys)
		return status_fail(ST_BAD_REQUEST, "a node greets first, and then forwards only requests for keys");
	if (identity()->login == LOGIN_NODE && identity()->user[0] == '\0')
		return status_fail(ST_BAD_REQUEST, "a node has to say for which client it forwards a request");
	return users_ask_login(identity()) ? users_refuse() : ST_OK;
}

Status
http_node_admit(HttpClient *k, const HttpHead *h, bool for_keys)
{
	HttpNode *n = &k->node;

	if (k->client.linked && h->proxied && identity()->login == LOGIN_NONE)
		identity_set_local(false);
	if (k->client.linked)
		return admit_forwarded(for_keys);
	/* A node that has proved itself says where its client is. */
	if (!n->login.proved)
		identity_set_local(k->same_machine && !h->proxied);
	if (!n->greeted)
		KV_TRY(client_check_tls(&k->client));
	if (http_node_logs_in(h))
		return ST_OK;
	return admit_forwarded(n->greeted && h->from_node && for_keys);
}

/*
 * Accept another node's greeting. The answer is "1" if that node has to prove that it knows the secret, otherwise "0".
 */
static Status
accept_greeting(HttpClient *k)
{
	k->node.greeted = k->router.from_node = true;
	op_never_answer_early();
	identity_reset();
	return buf_append(&k->body, users_mode() != USER_MODE_OPEN || access_number() != 0 ? "1" : "0", 1);
}

static Status
log_in(HttpClient *k)
{
	if (k->has_value && k->value.len == 0 && !k->node.greeted)
		return accept_greeting(k);
	if (!k->node.greeted || k->value.len < PROTO_AUTH_HEAD || k->value.data[1] != PROTO_AUTH_NODE)
		return status_fail(ST_BAD_REQUEST, "a node greets once, and then sends the steps of AUTH");
	return login_node(&k->client, &k->node.login, k->value, &k->body);
}

Status
http_node_log_in(HttpClient *k, const HttpHead *h)
{
	HttpAnswer a = { .code = 200, .type = "application/octet-stream", .fields = "" };
	Client *c = &k->client;
	Status st;

	buf_clear(&k->body);
	st = log_in(k);
	if (st != ST_OK) {
		audit_error(st);
		return http_error(&c->out, h, c->closing, 403, "", st, status_detail());
	}
	a.body = slice_buf(&k->body);
	return http_answer(&c->out, h, c->closing, &a);
}

Status
http_node_redirect(HttpClient *k, const HttpHead *h, Status why)
{
	char field[sizeof HTTP_SHARD_FIELD + 16];

	if (k->client.linked) {
		k->router.pending = true;
		k->router.to = why == ST_WRONG_SHARD ? op_wrong_shard()->shard : ROUTE_LEADER;
		return ST_OK;
	}
	snprintf(field, sizeof field, HTTP_SHARD_FIELD ": %u\r\n",
			 why == ST_WRONG_SHARD ? (unsigned) op_wrong_shard()->shard : 0U);
	return http_error(&k->client.out, h, k->client.closing, 421, field, why, "ask another node");
}

void
http_node_version_field(const HttpClient *k, uint64_t version, char out[HTTP_VERSION_FIELD_MAX])
{
	out[0] = '\0';
	if (route_came_on_link(&k->router) && version > my_client->own.told_version)
		my_client->own.told_version = version;
	if (k->node.greeted && version != 0)
		snprintf(out, HTTP_VERSION_FIELD_MAX, HTTP_VERSION_FIELD ": %llu\r\n", (unsigned long long) version);
}
