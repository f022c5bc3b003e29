/*
 * cmd_auth.c - AUTH, the login of the binary protocol, and the checks of who may copy the raw data.
 *
 * A user logs in with SCRAM, so the password is not sent. Another node proves instead that it knows the cluster's
 * shared secret. Followers and backups copy the log and the files of the LSM tree (*tables*), which bypasses the
 * permissions on keys. So if the cluster requires a secret, these are given only to a client that has proved it, or to
 * a logged-in user with the permission backup.
 */
#include "cmd_cluster_data.h"
#include "port/tunnel.h"

Status
check_proved(const Client *c)
{
	if (!secret_required() || ((const KvClient *) (const void *) c)->node.proved)
		return ST_OK;
	return status_fail(ST_FOREIGN, "reading log and tables needs the secret of this cluster: nodes by "
								   "peer_secret_file, kvctl by --secret-file FILE or -D DIR");
}

Status
check_may_back_up(const Client *c)
{
	LoginKind login = identity()->login;

	/* A client without a login may have every permission, so only a logged-in user's permission replaces the secret. */
	if (login != LOGIN_NONE && login != LOGIN_NODE)
		return permissions_command(ACCESS_BACKUP, "a backup");
	if (check_proved(c) == ST_OK)
		return ST_OK;
	return status_fail(
		ST_FOREIGN,
		"this cluster has a secret: log in as a user with the permission backup, or give kvctl the "
		"secret by --secret-file FILE or -D DIR");
}

Status
check_reserved_connection(Client *c)
{
	if (!c->peer.reserved_slot)
		return ST_OK;
	permissions_refresh();
	if ((my_client->permissions.cluster & PERM_ADMIN) != 0)
		return ST_OK;
	c->closing = true;
	count_refused_connection();
	return status_fail(ST_TOO_MANY_CONNECTIONS,
					   "all connections are in use (max_connections); the last ones are for administrators");
}

static Status
begin_scram(Client *c, Slice text, bool plus)
{
	uint8_t binding[TLS_BINDING];
	size_t bound = conn_binding(&c->conn, binding) ? sizeof binding : 0;

	if (plus != slice_has_prefix(text, slice_str("p=")))
		return status_fail(ST_BAD_REQUEST, "mechanism %d of AUTH is bound to the connection, and only that",
						   PROTO_AUTH_SCRAM_PLUS);
	return login_begin(text, slice_of(binding, bound), &c->out);
}

static Status
run_auth_step(Client *c, const Request *r)
{
	Slice text;

	if (r->header.length < PROTO_AUTH_HEAD || get_u16(r->payload + 2) != 0)
		return status_fail(ST_BAD_REQUEST, "AUTH begins with its step and its mechanism");
	if (r->payload[1] == PROTO_AUTH_NODE)
		return login_node(c, &kv_client(c)->node, slice_of(r->payload, r->header.length), &c->out);
	text = slice_of(r->payload + PROTO_AUTH_HEAD, r->header.length - PROTO_AUTH_HEAD);
	if (r->payload[1] != PROTO_AUTH_SCRAM && r->payload[1] != PROTO_AUTH_SCRAM_PLUS)
		return status_fail(ST_BAD_REQUEST, "users log in by mechanism %d or %d of AUTH", PROTO_AUTH_SCRAM,
						   PROTO_AUTH_SCRAM_PLUS);
	if (r->payload[0] == 1)
		return begin_scram(c, text, r->payload[1] == PROTO_AUTH_SCRAM_PLUS);
	if (r->payload[0] != 2)
		return status_fail(ST_BAD_REQUEST, "AUTH has two steps");
	KV_TRY(login_finish(text, &c->out));
	return check_reserved_connection(c);
}

Status
cmd_auth(Client *c, const Request *r)
{
	size_t at;

	KV_TRY(answer_begin(c, &at));
	return answer_done(c, r, at, run_auth_step(c, r));
}
