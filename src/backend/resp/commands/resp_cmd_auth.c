/*
 * resp_cmd_auth.c - logins of Redis clients: AUTH, HELLO ... AUTH and ACL WHOAMI, and KVD AUTH for other nodes.
 *
 * Redis clients log in as kvd's own users, which all protocols share, and get Redis' error texts. AUTH without a name
 * means the user "default". The Redis protocol has no challenge and response, so a client sends the password itself.
 * The input buffers are therefore wiped after the check, so that it does not linger in the process's memory.
 */
#include "backend/login.h"
#include "backend/park.h"
#include "backend/users.h"
#include "cluster/resp_gateway.h"
#include "common/coding.h"
#include "ipc/nodestate.h"
#include "pubsub/resp_feed.h"
#include "pubsub/resp_subscribe.h"
#include "pubsub/resp_tracking.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_roster.h"

#define WRONG_PASSWORD "WRONGPASS invalid username-password pair or user is disabled."
#define NO_PASSWORD                                                                                          \
	"ERR AUTH <password> called without any password configured for the default user. Are you sure your "    \
	"configuration is correct?"

/*
 * Returns true if `user` is "default" and needs no password, which holds while that user has none and no login is
 * required.
 */
static bool
is_anybody(Slice user)
{
	Identity logged_out = *identity();
	UserLogin u;

	logged_out.login = logged_out.certified[0] != '\0' ? LOGIN_CERTIFICATE : LOGIN_NONE;
	return !users_are_remote() && slice_eq(user, slice_str("default")) && !users_ask_login(&logged_out) &&
		   users_login("default", &u) == ST_OK && u.n == 0;
}

static Status
log_in_at_gateway(RespClient *k, Slice user, Slice password, bool *good)
{
	KV_TRY(resp_gateway_log_in(k, user, password, good));
	resp_roster_enter(k);
	if (k->subscriptions != NULL)
		remote_follow_login(&k->subscriptions->remote);
	if (k->tracking != NULL)
		remote_follow_login(&k->tracking->remote);
	if (k->feed != NULL)
		resp_feed_hurry(k);
	return ST_OK;
}

Status
resp_log_in(RespClient *k, Slice user, Slice password, bool *good)
{
	Status st = ST_OK;

	op_end_read(&k->client);
	if (users_are_remote())
		return log_in_at_gateway(k, user, password, good);
	if (is_anybody(user)) {
		identity_reset();
	} else {
		st = login_password(user, password, NULL);
		if (st == ST_OK)
			login_was_readable(&k->client.conn);
	}
	*good = st == ST_OK;
	if (st == ST_PARKED)
		return st;
	/* Publish the client entry again, so that it shows the new user. */
	resp_roster_enter(k);
	if (k->feed != NULL)
		/* The new user's permissions decide which keys may wake the client (rule W7). */
		resp_feed_hurry(k);
	if (st == ST_OK)
		return ST_OK;
	return st == ST_LOGIN_FAILED ? resp_error(k, WRONG_PASSWORD) : resp_refuse(k, st);
}

Status
resp_close_for_login(RespClient *k)
{
	KV_TRY(resp_commit(k));
	op_end_read(&k->client);
	audit_error(permissions_login_valid());
	k->client.closing = true;
	return ST_OK;
}

void
resp_wipe(RespClient *k, Status result)
{
	/* An interrupted request runs again from these bytes, so they have to stay. */
	if (!status_is_interruption(client_check_result(&k->client, result)))
		client_wipe(&k->client);
	secret_wipe(k->parser.copies.data, k->parser.copies.cap);
}

static Status
cmd_auth(RespClient *k, const RespRequest *r)
{
	Slice user = r->n == 3 ? r->arg[1] : slice_str("default");
	bool good;
	Status st;

	if (r->n > 3)
		st = resp_error(k, "ERR syntax error");
	else if (r->n == 2 && is_anybody(user))
		st = resp_error(k, NO_PASSWORD);
	else {
		st = resp_log_in(k, user, r->arg[r->n - 1], &good);
		if (st == ST_OK && good) /* A gateway learns only now that the user has no password. */
			st = r->n == 2 && identity()->login == LOGIN_NONE ? resp_error(k, NO_PASSWORD) : resp_ok(k);
	}
	resp_wipe(k, st);
	return st;
}

/*
 * Carries out KVD AUTH, with which another node logs in. The payload is that of AUTH in the binary protocol, with
 * mechanism 4.
 */
static Status
cmd_kvd_auth(RespClient *k, const RespRequest *r)
{
	Slice request = r->arg[2];
	Buf answer = { 0 };
	Status st = request.len >= PROTO_AUTH_HEAD && request.data[1] == PROTO_AUTH_NODE
					? login_node(&k->client, &k->node, request, &answer)
					: status_fail(ST_BAD_REQUEST, "KVD AUTH is for nodes");

	/* The node may now forward requests for another user. */
	resp_roster_enter(k);
	st = st == ST_OK ? resp_bulk(k, slice_buf(&answer)) : resp_refuse(k, st);
	buf_free(&answer);
	return st;
}

/*
 * Carries out KVD LOGIN user password, which checks a login for a gateway. The answer is the user's
 * signature, or empty if the client needs no login. If the user's connections are limited, a u32 with that limit
 * follows. The answer 0 tells the gateway to ask again in a moment. The stand-in stays what the frame's sender has
 * proved.
 */
static Status
cmd_kvd_login(RespClient *k, const RespRequest *r)
{
	const Identity sender = *identity();
	uint8_t signature[SHA256_SIZE + 4];
	int own = k->client.login.most_connections, most;
	Status st;

	if (!k->client.link.of_gateway)
		return resp_error(k, "ERR only a gateway sends KVD LOGIN");
	if (is_anybody(r->arg[2]))
		return resp_bulk(k, slice_str(""));
	st = login_password(r->arg[2], r->arg[3], signature);
	if (st == ST_PARKED)
		return st;
	most = k->client.login.most_connections;
	put_u32(signature + SHA256_SIZE, (uint32_t) most);
	identity_become(&sender);
	k->client.login.most_connections = own;
	if (st == ST_OK)
		st = resp_bulk(k, slice_of(signature, most != 0 ? sizeof signature : SHA256_SIZE));
	else if (st == ST_BUSY)
		st = resp_int(k, 0);
	else
		st = st == ST_LOGIN_FAILED ? resp_error(k, WRONG_PASSWORD) : resp_refuse(k, st);
	secret_wipe(signature, sizeof signature);
	resp_wipe(k, st);
	return st;
}

/* Carries out KVD MAY, the check that MULTI makes when it queues a command. An unknown command is left to EXEC. */
static Status
cmd_kvd_may(RespClient *k, const RespRequest *r)
{
	const RespCommand *c = resp_find_in_words(r->arg + 2, (size_t) r->n - 2);
	Status st = c != NULL ? permissions_command(c->access, c->name) : ST_OK;

	return st == ST_OK ? resp_ok(k) : resp_refuse(k, st);
}

static Status
cmd_acl_whoami(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_text(k, resp_user());
}

const RespCommand resp_auth_commands[] = {
	{ "kvd|auth", cmd_kvd_auth, 3,
	  RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_OF_CONNECTION, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_AUTH, "cluster", "payload",
	  "Proves that the client is another node, and names the client whose requests it forwards." },
	{ "kvd|login", cmd_kvd_login, 4, RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_OF_NODES,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_AUTH, "cluster", "username password",
	  "Checks the login of a gateway's client." },
	{ "kvd|map", resp_gateway_tell_map, 2, RESP_ALONE | RESP_NO_MULTI | RESP_OF_NODES, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "cluster", "",
	  "Tells a gateway the map of shards, as its client may see it." },
	{ "kvd|may", cmd_kvd_may, -3, RESP_ALONE | RESP_NO_MULTI | RESP_OF_NODES, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "cluster", "command [subcommand]",
	  "Tells a gateway whether its client may queue a command." },
	{ "auth", cmd_auth, -2, RESP_ALONE | RESP_FAST | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_OF_CONNECTION,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "[username] password", "Logs the client in." },
	{ "acl", cmd_acl_whoami, -2, RESP_ALONE | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "server",
	  "", "Commands about users." },
	{ "acl|whoami", cmd_acl_whoami, 2, RESP_GATEWAY_RUNS | RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "server", "", "Returns the name of the user." },
	{ 0 },
};
