/*
 * resp_cmd_connection.c - commands that set up or test a connection: HELLO, SELECT, PING, RESET and their like.
 *
 * Libraries send these when they connect. They touch no key, and keep their choices in the RespClient for later
 * requests. Other nodes forward requests over this protocol, too, so their greeting and checks are also here: KVD
 * PASSED, SHARD and TERM.
 */
#include "backend/identity.h"
#include "backend/shards.h"
#include "backend/users.h"
#include "common/config.h"
#include "common/integer.h"
#include "ipc/nodestate.h"
#include "replication/replstate.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "pubsub/resp_feed.h"
#include "resp_multi.h"
#include "resp_select.h"
#include "pubsub/resp_subscribe.h"
#include "resp_modules.h"
#include "resp_version.h"
#include "syntax/resp_word.h"
#include "storage/shard.h"

static Status
cmd_ping(RespClient *k, const RespRequest *r)
{
	if (r->n > 2)
		return resp_error(k, "ERR wrong number of arguments for 'ping' command");
	/* With CLIENT REPLY OFF, the messages would be dropped with the answer. */
	if (k->txn == NULL && k->reply == REPLY_ON)
		KV_TRY(resp_feed_catch_up(k, 0));
	if (resp_only_listens(k)) {
		KV_TRY(resp_array(k, 2));
		KV_TRY(resp_text(k, "pong"));
		return resp_bulk(k, r->n == 2 ? r->arg[1] : slice_str(""));
	}
	return r->n == 2 ? resp_bulk(k, r->arg[1]) : resp_simple(k, "PONG");
}

static Status
cmd_echo(RespClient *k, const RespRequest *r)
{
	return resp_bulk(k, r->arg[1]);
}

static Status
cmd_select(RespClient *k, const RespRequest *r)
{
	int64_t n;

	resp_select_begin(k, r);
	if (!integer_parse(r->arg[1], &n))
		return resp_error(k, "ERR value is not an integer or out of range");
	if (n < 0 || n >= RESP_DATABASES)
		return resp_error(k, "ERR DB index is out of range");
	if (n > 0 && !op_has_databases())
		return resp_error(k, "ERR SELECT is not allowed in cluster mode");
	k->database = (int) n;
	k->lacks_database = false;
	k->entered = false;
	return resp_ok(k);
}

/* Carries out QUIT. Requests that were sent after it are ignored. */
static Status
cmd_quit(RespClient *k, const RespRequest *r)
{
	(void) r;
	k->client.closing = true;
	return resp_ok(k);
}

static Status
check_name(Slice name)
{
	for (size_t i = 0; i < name.len; i++)
		if (name.data[i] < '!' || name.data[i] > '~')
			return status_fail(ST_BAD_REQUEST,
							   "Client names cannot contain spaces, newlines or special characters.");
	if (name.len > RESP_NAME_MAX)
		return status_fail(ST_BAD_REQUEST, "the client name has %zu bytes, and at most %d are allowed",
						   name.len, RESP_NAME_MAX);
	return ST_OK;
}

static Status
cmd_client_setname(RespClient *k, const RespRequest *r)
{
	if (check_name(r->arg[2]) != ST_OK)
		return resp_error(k, "ERR %s", status_detail());
	KV_TRY(buf_set(&k->name, r->arg[2]));
	k->entered = false;
	return resp_ok(k);
}

/* The options of HELLO. Each member is NULL if its option is absent. */
typedef struct HelloOptions {
	/* Points to two arguments: the user, then the password. */
	const Slice *login;
	const Slice *name;
} HelloOptions;

/* Parses the options of HELLO without applying them, so that a refused HELLO leaves the connection as it was. */
static Status
hello_options(const RespRequest *r, HelloOptions *o)
{
	for (int i = 2; i < r->n;) {
		if (resp_is_word(r->arg[i], "auth") && i + 2 < r->n) {
			o->login = &r->arg[i + 1];
			i += 3;
		} else if (resp_is_word(r->arg[i], "setname") && i + 1 < r->n) {
			o->name = &r->arg[i + 1];
			KV_TRY(check_name(*o->name));
			i += 2;
		} else {
			return status_fail(ST_BAD_REQUEST, "Syntax error in HELLO option '%.*s'", RESP_SHOWN(r->arg[i]));
		}
	}
	return ST_OK;
}

bool
resp_says_master(const RespClient *k, bool leads)
{
	/* The values of the setting redis_follower_role. */
	enum { ROLE_REPLICA, ROLE_MASTER };

	return leads || (config.redis_follower_role == ROLE_MASTER && route_forwards(&k->router, false));
}

#define LOGIN_FIRST                                                                                          \
	"NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH "   \
	"<user> "                                                                                                \
	"<pass> option can be used to authenticate the client and select the RESP protocol version at the same " \
	"time"

static Status
say_hello(RespClient *k, const RespRequest *r)
{
	int64_t version = k->version;
	HelloOptions o = { 0 };
	bool good = true;

	if (r->n > 1 && !integer_parse(r->arg[1], &version))
		return resp_error(k, "ERR Protocol version is not an integer or out of range");
	if (version < 2 || version > 3)
		return resp_error(k, "NOPROTO unsupported protocol version");
	if (hello_options(r, &o) != ST_OK)
		return resp_error(k, "ERR %s", status_detail());
	if (o.login != NULL)
		KV_TRY(resp_log_in(k, o.login[0], o.login[1], &good));
	if (!good)
		return ST_OK;
	/* A gateway also takes the place of sentinels, which seldom have a password. Their clients of RESP3 begin so. */
	if (users_ask_login(identity()) && !users_are_remote())
		return resp_error(k, LOGIN_FIRST);
	if (o.name != NULL)
		KV_TRY(buf_set(&k->name, *o.name));
	k->version = (int) version;
	k->entered = false;
	KV_TRY(resp_map(k, 7 + (config.availability_zone[0] != '\0')));
	KV_TRY(resp_text(k, "server"));
	KV_TRY(resp_text(k, "redis"));
	KV_TRY(resp_text(k, "version"));
	KV_TRY(resp_text(k, resp_version()));
	KV_TRY(resp_text(k, "proto"));
	KV_TRY(resp_int(k, version));
	KV_TRY(resp_text(k, "id"));
	KV_TRY(resp_int(k, (int64_t) client_number()));
	KV_TRY(resp_text(k, "mode"));
	KV_TRY(resp_text(k, resp_has_slots() ? "cluster" : "standalone"));
	KV_TRY(resp_text(k, "role"));
	KV_TRY(resp_text(k, resp_says_master(k, replstate_may_lead()) ? "master" : "replica"));
	KV_TRY(resp_text(k, "modules"));
	KV_TRY(resp_modules_list(k));
	if (config.availability_zone[0] == '\0')
		return ST_OK;
	KV_TRY(resp_text(k, "availability_zone"));
	return resp_text(k, config.availability_zone);
}

static Status
cmd_hello(RespClient *k, const RespRequest *r)
{
	Status st = say_hello(k, r);

	/* HELLO may have contained a password. */
	resp_wipe(k, st);
	return st;
}

/* Carries out RESET, which gives the connection the state of a new one. */
static Status
cmd_reset(RespClient *k, const RespRequest *r)
{
	(void) r;
	resp_multi_end(k);
	resp_feed_end(k);
	identity_reset();
	buf_clear(&k->name);
	k->version = 2;
	k->database = 0;
	k->lacks_database = false;
	k->reply = REPLY_ON;
	k->wants_debugger = false;
	k->no_touch = k->readonly = false;
	key_use_ignore(false);
	k->entered = false;
	return resp_simple(k, "RESET");
}

static bool
has_other_nodes(void)
{
	ReplView v;

	replstate_view(&v);
	return v.n > 1 || shard_number() != 0;
}

Status
resp_refuse_closed(RespClient *k)
{
	k->client.closing = true;
	return resp_error(k, "ERR %s is switched off on this port (setting protocols)", resp_protocol.name);
}

/*
 * Carries out KVD PASSED, which marks the connection as another node's. A port that is closed to Redis clients admits a
 * connection that begins with it, which then has to prove the cluster's secret. Nodes without a secret can prove
 * nothing, so they trust each other.
 */
static Status
cmd_kvd_passed(RespClient *k, const RespRequest *r)
{
	bool closed =
		!k->router.from_node && !k->client.arrival.own_port && (config.protocols & PROTOCOLS_REDIS) == 0;

	(void) r;
	if (closed && !has_other_nodes())
		return resp_refuse_closed(k);
	k->router.from_node = k->client.own.keeps_recent = true;
	/* This connection does not say whether WAIT at the other node knows of early answers (rule Z4). */
	op_never_answer_early();
	k->needs_proof |= closed && secret_known();
	return k->needs_proof ? resp_simple(k, RESP_PROVE) : resp_ok(k);
}

/*
 * Carries out KVD SHARD id, which checks this node's shard, because a server with another data directory may be at a
 * shard's address.
 */
static Status
cmd_kvd_shard(RespClient *k, const RespRequest *r)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);
	int64_t id;

	if (!integer_parse(r->arg[2], &id) || o == NULL || o->self != id)
		return resp_refuse(k, status_fail(ST_BAD_REQUEST, "this is another shard, or none"));
	op_never_answer_early();
	return resp_ok(k);
}

/*
 * Runs KVD TERM, by which a follower asks whether the leader that has answered its client's SETs still leads (rule Z4).
 */
static Status
cmd_kvd_term(RespClient *k, const RespRequest *r)
{
	(void) r;
	if (!wal_generation_open(wal_generation()))
		return resp_refuse(k, replstate_not_leader());
	return resp_int(k, (int64_t) atomic_load(&nodestate()->term));
}

const RespCommand resp_connection_commands[] = {
	{ "kvd", cmd_kvd_passed, -2, RESP_ALONE | RESP_PARENT | RESP_NO_MULTI, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_CLUSTER, "cluster", "", "Commands that Redis lacks: for operators, kvctl and other nodes." },
	{ "kvd|passed", cmd_kvd_passed, 2,
	  RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_OF_CONNECTION, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_HELLO, "cluster", "",
	  "Marks requests as forwarded: they are not forwarded again." },
	{ "kvd|shard", cmd_kvd_shard, 3,
	  RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_NO_MULTI | RESP_BEFORE_LOGIN | RESP_OF_CONNECTION, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_SHARDS, "cluster", "id", "Refuses unless this node belongs to the shard." },
	{ "kvd|term", cmd_kvd_term, 2, RESP_ALONE | RESP_LEADER | RESP_NO_MULTI, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "cluster", "", "Returns the term in which this node leads." },
	{ "client|setname", cmd_client_setname, 3, RESP_ALONE | RESP_BEFORE_LOGIN | RESP_OF_CONNECTION,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "connection-name", "Names the connection." },
	{ "echo", cmd_echo, 2, RESP_ALONE | RESP_PURE | RESP_FAST | RESP_ECHOES, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "connection", "message", "Returns the message." },
	{ "hello", cmd_hello, -1, RESP_ALONE | RESP_FAST | RESP_AT_ONCE | RESP_BEFORE_LOGIN | RESP_OF_CONNECTION,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection",
	  "[protover [AUTH username password] [SETNAME clientname]]", "Chooses the version of the protocol." },
	{ "ping", cmd_ping, -1,
	  RESP_ALONE | RESP_PURE | RESP_FAST | RESP_BEFORE_LOGIN | RESP_SUBSCRIBED | RESP_ECHOES |
		  RESP_AFTER_LOADING,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "[message]", "Returns PONG, or the message." },
	{ "quit", cmd_quit, -1,
	  RESP_ALONE | RESP_FAST | RESP_AT_ONCE | RESP_BEFORE_LOGIN | RESP_SUBSCRIBED | RESP_OF_CONNECTION,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "", "Closes the connection." },
	{ "reset", cmd_reset, 1,
	  RESP_ALONE | RESP_FAST | RESP_AT_ONCE | RESP_BEFORE_LOGIN | RESP_SUBSCRIBED | RESP_OF_CONNECTION,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "", "Makes the connection as it was at first." },
	{ "select", cmd_select, 2, RESP_SELECTS | RESP_ALONE | RESP_PURE | RESP_FAST | RESP_OF_CONNECTION,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "connection", "index",
	  "Changes the database of this connection." },
	{ 0 },
};
