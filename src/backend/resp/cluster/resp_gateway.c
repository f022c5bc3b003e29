/*
 * resp_gateway.c - which Redis commands a gateway runs itself, and the logins of its clients (resp_gateway.h).
 *
 * A client's password goes to the leader once, with KVD LOGIN. The answer is a signature (backend/login.h), which the
 * gateway keeps as the client's credential, and sends with each of its requests. So the leader notices when the login
 * has ended. For the commands that the gateway runs itself, the leader is asked again after each change of users.
 */
#include "resp_gateway.h"

#include "backend/gateway.h"
#include "backend/users.h"
#include "common/coding.h"
#include "common/redis_wire.h"
#include "ipc/nodestate.h"
#include "replication/replstate.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_forward.h"
#include "resp_multi.h"

#define LOGIN_AGAIN_MS 100
/* A request that does nothing but need a valid login: it checks the permission for no channel at all. */
#define CHECK_LOGIN "*4\r\n$3\r\nKVD\r\n$6\r\nLISTEN\r\n$5\r\nCHECK\r\n$1\r\n0\r\n"

/* A newer leader may know a command that this gateway does not. Without a name, it is in no statistics. */
static const RespCommand unknown_command = { .name = "",
											 .run = resp_gateway_refuse,
											 .arity = -1,
											 .flags = RESP_ATOMIC,
											 .access = ACCESS_FREE,
											 .group = "server" };

typedef enum GatewayWay { COMMAND_RUNS, COMMAND_FORWARDED, COMMAND_REFUSED } GatewayWay;

/* Returns what this process does with a command, by its row. A node runs all of them, or routes them by their keys. */
static GatewayWay
way_of(const RespCommand *c)
{
	const int64_t own = RESP_OF_CONNECTION | RESP_AT_ONCE | RESP_ECHOES | RESP_GATEWAY_RUNS;

	if (!node_is_gateway())
		return COMMAND_RUNS;
	if ((c->flags & RESP_GATEWAY_REFUSES) != 0)
		return COMMAND_REFUSED;
	return resp_touches_keys(c) || (c->flags & own) == 0 ? COMMAND_FORWARDED : COMMAND_RUNS;
}

bool
resp_gateway_takes_unknown(const RespClient *k, RespRequest *r)
{
	if (!resp_gateway_forwards(&unknown_command) || resp_queueing(k) || k->client.door.needs_login)
		return false;
	r->command = &unknown_command;
	return true;
}

bool
resp_gateway_forwards(const RespCommand *c)
{
	return way_of(c) == COMMAND_FORWARDED;
}

Status
resp_check_unless_forwarded(const RespCommand *c)
{
	return resp_gateway_forwards(c) ? ST_OK : permissions_command(c->access, c->name);
}

bool
resp_can_borrow(const RespClient *k)
{
	return k->client.pooled && !node_is_gateway();
}

static bool
is_about_statistics(const RespCommand *c)
{
	return (c->flags & RESP_ADMIN) != 0 && (c->flags & RESP_GATEWAY_AMENDS) != 0;
}

bool
resp_gateway_amends(const RespCommand *c)
{
	return (c->flags & RESP_GATEWAY_AMENDS) != 0 && way_of(c) == COMMAND_FORWARDED;
}

bool
resp_gateway_refuses(const RespCommand *c)
{
	return way_of(c) == COMMAND_REFUSED;
}

Status
resp_gateway_refuse(RespClient *k, const RespRequest *r)
{
	char leader[MEMBERSHIP_ADDRESS_MAX + 1];

	KV_TRY(resp_commit(k));
	resp_queue_abort(k);
	replstate_leader_address(leader);
	return resp_error(k, "ERR a gateway does not serve '%s', which is about one node: connect to a node%s%s",
					  r->command->name, leader[0] != '\0' ? ", such as " : "", leader);
}

static Status
ask_for_login(RespClient *k, RouteDestination at, Slice user, Slice password, Slice *answer)
{
	const Slice word[] = { slice_str("KVD"), slice_str("LOGIN"), user, password };
	Buf request = { 0 };
	bool elected;
	Status st = redis_put_command(&request, word, sizeof word / sizeof *word);

	if (st == ST_OK)
		st = resp_ask_at(k, at, slice_buf(&request), 1, answer, &elected);
	secret_wipe(request.data, request.cap);
	buf_free(&request);
	return st;
}

/* A shard's copy of the users may be old, so it can only let in a login that the leader has lately taken for valid. */
static bool
may_trust(RouteDestination at, const char *name, Credential credential)
{
	const Identity before = *identity();
	bool is_known;

	if (at == ROUTE_LEADER)
		return true;
	identity_set(name, credential);
	is_known = resp_gateway_knows_login();
	identity_set(before.user, before.credential);
	return is_known;
}

/*
 * The question goes without the present login, which may have ended, and would then close the connection. While the
 * coordinator shard has no leader, another shard gets it.
 */
Status
resp_gateway_log_in(RespClient *k, Slice user, Slice password, bool *good)
{
	const Identity before = *identity();
	RouteDestination at =
		route_is_asking(&k->router) ? route_asked_destination(&k->router) : gateway_surviving_shard();
	Credential credential = { .kind = LOGIN_PASSWORD };
	char name[USER_NAME_MAX + 1];
	RedisValue signature;
	Slice answer, limit;
	Status st;

	*good = false;
	identity_reset();
	st = ask_for_login(k, at, user, password, &answer);
	identity_set(before.user, before.credential);
	if (st != ST_OK)
		return resp_refuse_at(k, ROUTE_LEADER, st);
	route_wipe_requests(&k->router);
	if (answer.data[0] == ':') /* The leader is busy with other logins of this user. */
		return client_park_for_ms(&k->client, LOGIN_AGAIN_MS);
	if (answer.data[0] != '$')
		return buf_append_slice(&k->client.out, answer);
	KV_TRY(redis_take(&answer, &signature));
	if (signature.text.len < sizeof credential.id) {
		*good = true;
		identity_reset();
		return ST_OK;
	}
	memcpy(credential.id, signature.text.data, sizeof credential.id);
	(void) snprintf(name, sizeof name, "%.*s", (int) user.len, (const char *) user.data);
	if (!may_trust(at, name, credential))
		return resp_refuse_at(k, ROUTE_LEADER, ST_TIMEOUT);
	limit = slice_after(signature.text, sizeof credential.id);
	st = login_take_slot(name, limit.len >= 4 ? (int) (get_u32(limit.data) & INT32_MAX) : 0);
	if (st != ST_OK)
		return resp_refuse(k, st);
	*good = true;
	identity_set(name, credential);
	k->login_confirmed_at = gateway_users_version();
	login_pass();
	resp_report_my_login();
	return ST_OK;
}

/*
 * Returns true if the leader has to confirm the login first. The news of a change of users may take a second, and a
 * login may also expire. So a command about other connections always asks. So does one that the known grants forbid,
 * because that news comes before the answer. Without a leader, a gateway goes by what it knows, as a follower does.
 */
static bool
doubts_login(const RespClient *k, const RespRequest *r)
{
	const RespCommand *c = r->command;
	bool is_confirmed = k->login_confirmed_at == gateway_users_version() && c->access != ACCESS_OWN;

	if (identity()->login == LOGIN_NONE || (c->flags & RESP_BEFORE_LOGIN) != 0)
		return false;
	if ((is_confirmed || (!resp_queueing(k) && resp_gateway_forwards(c))) &&
		resp_gateway_check_keys(r) == ST_OK)
		return false;
	return gateway_check_leader() == ST_OK;
}

/*
 * Returns true if the command is about to be queued, and needs a permission that the leader has not yet confirmed for
 * this transaction. The permissions on keys are checked only by EXEC, as at a node.
 */
static bool
queues_unchecked(const RespClient *k, const RespCommand *c)
{
	return resp_queueing(k) && (c->flags & (RESP_AT_ONCE | RESP_NO_MULTI)) == 0 && c->access != ACCESS_FREE &&
		   c->access != ACCESS_KEYS && c->access != ACCESS_OWN && resp_gateway_forwards(c) &&
		   !resp_queue_has_access(k, c->access);
}

static Status
ask_to_run(RespClient *k, const Slice *word, size_t n, Slice *answer)
{
	Buf request = { 0 };
	bool elected;
	Status st = redis_put_command(&request, word, n);

	if (st == ST_OK)
		st = resp_ask_leader(k, slice_buf(&request), 1, answer, &elected);
	buf_free(&request);
	return st;
}

static Status
ask_to_queue(RespClient *k, const RespRequest *r, Slice *answer)
{
	bool has_subcommand = strchr(r->command->name, '|') != NULL;
	const Slice word[] = { slice_str("KVD"), slice_str("MAY"), r->arg[0], r->arg[has_subcommand ? 1 : 0] };

	return ask_to_run(k, word, has_subcommand ? 4 : 3, answer);
}

static Status
check_with_leader(RespClient *k, const RespRequest *r, bool *refused)
{
	bool needs_permission = is_about_statistics(r->command) && !resp_queueing(k), elected;
	bool is_unchecked = queues_unchecked(k, r->command);
	bool asks = (r->command->flags & RESP_GATEWAY_ASKS) != 0 && !resp_queueing(k);
	Slice answer = { 0 };
	Status st;

	*refused = k->leader_allows = false;
	is_unchecked |= asks;
	if (route_is_asking(&k->router)
			? !k->checks_with_leader
			: !needs_permission && !(is_unchecked && gateway_check_leader() == ST_OK) && !doubts_login(k, r))
		return ST_OK;
	if (!route_is_asking(&k->router))
		KV_TRY(resp_commit(k));
	if (needs_permission)
		st = ask_to_run(k, r->arg, (size_t) r->n, &answer);
	else if (is_unchecked)
		st = ask_to_queue(k, r, &answer);
	else
		st = resp_ask_leader(k, slice_str(CHECK_LOGIN), 1, &answer, &elected);
	k->checks_with_leader = route_is_asking(&k->router);
	if (status_is_interruption(st))
		return st;
	if (st == ST_OK && !slice_has_prefix(answer, slice_str("-"))) {
		k->login_confirmed_at = gateway_users_version();
		k->leader_allows = asks;
		return ST_OK;
	}
	*refused = true;
	resp_queue_abort(k);
	return st == ST_OK ? buf_append_slice(&k->client.out, answer) : resp_refuse_at(k, ROUTE_LEADER, st);
}

Status
resp_gateway_prepare(RespClient *k, const RespRequest *r, bool *refused)
{
	resp_report_my_login();
	KV_TRY(check_with_leader(k, r, refused));
	if (*refused || shard_number() == 0 || route_is_asking(&k->router))
		return ST_OK;
	return resp_gateway_await_map(k, r, refused);
}

/* The leader does not say why, because that would tell a stranger which users exist. */
Status
resp_gateway_login_has_ended(void)
{
	return status_fail(ST_DENIED, "the login of user %s is no longer valid: log in again", identity()->user);
}

Status
resp_gateway_deny_ended_login(RespClient *k, Status st)
{
	if (st != ST_CLOSED || !users_are_remote() || !k->client.closing || k->client.is_dismissed)
		return st;
	k->client.closing = false;
	return resp_gateway_login_has_ended();
}
