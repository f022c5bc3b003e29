/*
 * resp_embedded.c - runs Redis commands for a client of another protocol: CALL and POST /v1/call. A backend.
 *
 * kvctl, libkv and HTTP clients use Redis' commands, too, for example on hashes and lists. So that no command is
 * written twice, their *call* is fed to the Redis dispatcher through an embedded client: a RespClient without a socket.
 * It has the identity of the real client, and forwards to the leader and to other shards as any Redis client does.
 *
 * Calls are independent of each other, although the embedded client and its connections to other nodes are reused. So
 * commands that need a lasting Redis connection, such as WATCH and SUBSCRIBE, are refused.
 */
#include <stdlib.h>

#include "backend/ops.h"
#include "backend/outcome_log.h"
#include "backend/shards.h"
#include "backend/sleep.h"
#include "backend/users.h"
#include "cluster/resp_anchor.h"
#include "common/kv_assert.h"
#include "common/redis_wire.h"
#include "ipc/stop_point.h"
#include "resp_commands.h"
#include "resp_pause.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_kind.h"
#include "cluster/resp_relay.h"
#include "pubsub/resp_tracking.h"
#include "resp_multi.h"
#include "storage/kvstore.h"
#include "storage/size_limit.h"

#define KEPT_BYTES 65536

/*
 * Which commands a CALL may contain. The first row whose text begins the command's name decides, and a command without
 * such a row is allowed.
 */
static const struct {
	const char *begins;
	bool allowed;
} rules[] = {
	{ "kvd|limit", true },      { "kvd|unlimit", true },    { "kvd|revert", true },
	{ "kvd|setting", true },    { "kvd|usage", true },      { "kvd|hottest", true },
	{ "kvd|passwords", true },  { "kvd|clients", true },    { "kvd|hotkeys", true },
	{ "kvd|fill", true },       { "kvd|shift", true },      { "kvd|verify", true },
	{ "kvd|once", true },       { "kvd|caches", true },     { "kvd|settle", true },
	{ "kvd|programs", true },   { "kvd|", false },          { "client|list", true },
	{ "client|kill", true },    { "client|unblock", true }, { "client|pause", true },
	{ "client|unpause", true }, { "client|", false },       { "auth", false },
	{ "hello", false },         { "quit", false },          { "reset", false },
	{ "watch", false },         { "unwatch", false },       { "asking", false },
	{ "readonly", false },      { "readwrite", false },     { "subscribe", false },
	{ "psubscribe", false },    { "ssubscribe", false },    { "unsubscribe", false },
	{ "punsubscribe", false },  { "sunsubscribe", false },  { "wait", false },
	{ "monitor", false },
};

/* Returns true for commands about the node that is asked. A follower answers them even if it forwards nothing. */
static bool
is_about_node(const RespCommand *c)
{
	static const char *const names[] = { "client|list", "client|kill", "kvd|clients", "kvd|hotkeys",
										 "kvd|programs" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (resp_command_is(c, names[i]))
			return true;
	return slice_has_prefix(slice_str(c->name), slice_str("slowlog|")) ||
		   slice_has_prefix(slice_str(c->name), slice_str("latency|"));
}

static bool
is_allowed(const RespCommand *c)
{
	for (size_t i = 0; i < sizeof rules / sizeof *rules; i++)
		if (slice_has_prefix(slice_str(c->name), slice_str(rules[i].begins)))
			return rules[i].allowed;
	return true;
}

/* Takes one command off the front of *in. *c is NULL if its name is unknown. */
static Status
take_command(Slice *in, const RespCommand **c)
{
	Slice word[2] = { { 0 }, { 0 } };
	RedisValue v;
	size_t n;
	bool valid = in->data[0] == '*' && redis_take(in, &v) == ST_OK && v.count > 0;

	n = valid ? v.count : 0;
	for (size_t i = 0; i < n && valid; i++) {
		valid = in->len > 0 && in->data[0] == '$' && redis_take(in, &v) == ST_OK && v.kind == REDIS_STRING;
		if (i < 2)
			word[i] = v.text;
	}
	if (!valid)
		return status_fail(ST_BAD_REQUEST, "each command of a call is an array of one or more bulk strings");
	*c = resp_find_in_words(word, n);
	return ST_OK;
}

/*
 * Checks that a CALL may contain these commands. Sets *writes if one of them may change something, and *needs_leader if
 * one of them is not about this node.
 */
static Status
check_commands(Slice in, bool *writes, bool *needs_leader)
{
	const RespCommand *c = NULL;
	bool queueing = false;

	if (in.len == 0)
		return status_fail(ST_BAD_REQUEST, "a call needs a command");
	while (in.len > 0) {
		KV_TRY(take_command(&in, &c));
		if (c == NULL)
			continue;
		if (!is_allowed(c) || (in.len == 0 && resp_command_is(c, "select")))
			return status_fail(ST_BAD_REQUEST,
							   "%s is about a connection of the Redis protocol: use redis-cli", c->name);
		queueing = resp_command_is(c, "multi") ||
				   (queueing && !resp_command_is(c, "exec") && !resp_command_is(c, "discard"));
		*writes |= (c->flags & RESP_READ) == 0;
		*needs_leader |= !is_about_node(c);
	}
	return queueing ? status_fail(ST_BAD_REQUEST, "MULTI needs its EXEC in the same call") : ST_OK;
}

static Status
check_call(int database)
{
	if (users_ask_login(identity()))
		return users_refuse();
	if (database >= RESP_DATABASES || (database != 0 && !op_has_databases()))
		return status_fail(ST_BAD_REQUEST, "there is no database %d%s", database,
						   op_has_databases() ? "" : ": with shards there is only database 0");
	return ST_OK;
}

/*
 * Asks the leader for the versions of the forwarded writes. Redis' answers have none, but the real client's local reads
 * must see its writes (rule A7). If the backend that has written cannot tell the versions, the call fails as if its
 * answer had been lost.
 */
static Status
learn_forwarded_writes(RespClient *embedded, RespRelay *relay)
{
	uint64_t connections = relay->connections;
	OwnWrites own;

	stop_point("call-written");
	if (!route_to_leader(&embedded->router, false) ||
		resp_ask_own_writes(embedded, &own, &embedded->client.own.told_version) != ST_OK ||
		relay->connections != connections)
		return status_fail(ST_OUTCOME_UNKNOWN, "the connection to the leader has ended");
	return ST_OK;
}

/* The relay that has carried a write to the leader since this was last asked, or NULL. */
static RespRelay *
take_writing_relay(RespClient *embedded)
{
	for (RouteRelay *l = embedded->router.relays; l != NULL; l = l->next) {
		RespRelay *relay = (RespRelay *) (void *) l;

		if (l->destination == ROUTE_LEADER && relay->wrote) {
			relay->wrote = false;
			return relay;
		}
	}
	return NULL;
}

static Status
run_commands(RespClient *embedded, Client *host, int database, Slice commands)
{
	Client *c = &embedded->client;
	RespRelay *relay;
	Lsn early_end;
	Status st;

	embedded->database = database;
	embedded->lacks_database = false;
	embedded->timing.host = host->protocol->setting == 0 ? SLOW_BINARY : SLOW_HTTP;
	embedded->wants_debugger = false;
	c->own.version = host->own.version;
	c->own.told_version = host->own.told_version;
	c->in_at = 0;
	buf_clear(&c->out);
	KV_TRY(buf_set(&c->in, commands));
	stopwatch_restart();
	st = outcome_log_is_recalling() ? resp_recall(c) : resp_handle(c);
	KV_DEBUG_ASSERT(!status_is_interruption(st));
	relay = take_writing_relay(embedded);
	if (st == ST_OK && relay != NULL && !slice_has_prefix(slice_buf(&c->out), slice_str("-"))) {
		st = learn_forwarded_writes(embedded, relay);
		/* Clear the flag again, because the question just asked has counted as a write, too. */
		relay->wrote = false;
	}
	early_end = embedded->early_term != 0 ? size_limits_early_end() : 0;
	/* A SET may have been answered before its sync. */
	if (early_end > host->own.version + 1)
		host->own.version = early_end - 1;
	embedded->early_term = 0;
	host->own.told_version = c->own.told_version;
	resp_multi_end(embedded);
	if (c->in.cap > KEPT_BYTES)
		buf_free(&c->in);
	resp_protocol.shrink(c, KEPT_BYTES);
	return st == ST_OK && c->closing ? status_fail(ST_CLOSED, "a command has ended the call") : st;
}

/* Returns the current client's embedded client, which is created on first use, or NULL if memory is short. */
static RespClient *
my_embedded(void)
{
	RespClient *embedded = resp_client(my_client->embedded);

	if (embedded != NULL || (embedded = malloc(sizeof *embedded)) == NULL)
		return embedded;
	*embedded = (RespClient){
		.client = { .protocol = &resp_protocol,
					.conn = CONN_NONE,
					.seat = -1,
					.activity = no_client.activity },
		.version = 3,
		.called = true,
		.router = { .kind = &resp_route_kind, .client = &embedded->client, .holds_answers = true }
	};
	my_client->embedded = &embedded->client;
	return embedded;
}

static void
describe_one(const RespRequest *r, int database, EmbeddedCall *kind, uint16_t *shard)
{
	const Router router = { .kind = &resp_route_kind };
	RespKeys keys = resp_keys(r);
	RouteDestination destination;

	/* Commands such as PING, INFO and COMMAND DOCS only report on the server. */
	if ((r->command->flags & (RESP_PURE | RESP_IN_SCRIPT)) != 0 && (r->command->flags & RESP_ADMIN) == 0)
		*kind = EMBEDDED_READS;
	/* A command that spans all shards, or goes to a named one, has no single log that could tell its outcome. */
	if ((r->command->flags & (RESP_WRITE | RESP_ATOMIC)) == 0 ||
		(r->command->flags & (RESP_ALL_KEYS | RESP_ALL_DATABASES | RESP_ADDRESSED)) != 0)
		return;
	*kind = EMBEDDED_WRITES;
	destination =
		route_destination_of_key(&router, keys.span > 0 ? resp_routing_key(keys) : slice_of(NULL, 0),
								 resp_touches_keys(r->command) ? database : 0);
	if (destination != ROUTE_HERE)
		*shard = (uint16_t) destination;
}

Status
resp_embedded_describe(int database, Slice commands, EmbeddedCall *kind, uint16_t *shard)
{
	RespParser parser = { .max_value = SIZE_MAX, .max_request = SIZE_MAX, .room = 1 };
	bool writes = false, needs_leader = false;
	RespRequest r;
	size_t used;

	KV_TRY(check_call(database));
	KV_TRY(check_commands(commands, &writes, &needs_leader));
	*kind = writes ? EMBEDDED_OTHER : EMBEDDED_READS;
	*shard = shards_self();
	if (writes && resp_parse(&parser, commands, &used) == RESP_REQUEST && used == commands.len) {
		r.arg = resp_args(&parser, &r.n);
		r.command = resp_find_in_words(r.arg, (size_t) r.n);
		if (resp_has_arity(r.command, r.n))
			describe_one(&r, database, kind, shard);
	}
	buf_free(&parser.args.buf);
	buf_free(&parser.copies);
	return ST_OK;
}

bool
resp_embedded_is_heavy(Slice commands)
{
	RespParser parser = { .max_value = SIZE_MAX, .max_request = SIZE_MAX, .room = 1 };
	bool is_heavy = false;
	RespRequest r;
	size_t used;

	if (resp_parse(&parser, commands, &used) == RESP_REQUEST) {
		r.arg = resp_args(&parser, &r.n);
		r.command = resp_find_in_words(r.arg, (size_t) r.n);
		is_heavy = r.command != NULL && resp_is_heavy(&r);
	}
	buf_free(&parser.args.buf);
	buf_free(&parser.copies);
	return is_heavy;
}

Status
resp_embedded_call(Client *host, int database, Slice commands, size_t most, Buf *answers)
{
	RespClient *embedded = my_embedded();
	Buf *out;
	bool writes = false, needs_leader = false;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	KV_DEBUG_ASSERT(!op_writes_wait(host));
	if (embedded == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a call");
	out = &embedded->client.out;
	KV_TRY(check_call(database));
	KV_TRY(check_commands(commands, &writes, &needs_leader));
	if (needs_leader && !replstate_may_lead() && !route_forwards(&embedded->router, false))
		return ST_NOT_LEADER;
	st = run_commands(embedded, host, database, commands);
	if (out->len > most)
		st = status_fail(ST_BATCH_TOO_LARGE, "the answer takes more than %zu MB: ask for less", most >> 20);
	if (st == ST_OK)
		st = buf_append_slice(answers, slice_buf(out));
	if (out->cap > KEPT_BYTES)
		buf_free(out);
	if (st == ST_OK)
		return ST_OK;
	resp_embedded_end();
	if (writes && !outcome_log_is_recalling())
		return status_prefix(ST_OUTCOME_UNKNOWN, "the command may have taken effect");
	return st == ST_CLOSED ? ST_BAD_REQUEST : st;
}

Status
resp_embedded_admit(Client *host, int database, Slice command)
{
	RespClient *embedded = my_embedded();
	Status st;

	if (embedded == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a call");
	embedded->only_admits = true;
	st = run_commands(embedded, host, database, command);
	embedded->only_admits = false;
	return st;
}

Status
resp_embedded_await_pause(void)
{
	uint64_t until_ns = clock_mono_ns() + RESP_EMBEDDED_PATIENCE_MS * MS_NS;

	while (resp_may_be_paused() && resp_pause_holds(resp_find(slice_str("set")))) {
		KV_TRY(client_check_wait(false));
		if (clock_mono_ns() > until_ns)
			return status_fail(ST_BUSY, "CLIENT PAUSE holds the leader's writes, and nothing was done");
		clock_nap_us((uint32_t) (RESP_PAUSE_LOOK_NS / 1000));
	}
	return ST_OK;
}

void
resp_embedded_end(void)
{
	Client *c = my_client->embedded;

	if (c == NULL)
		return;
	resp_protocol.end(c);
	write_run_free(&c->run);
	op_held_free(c);
	buf_free(&c->in);
	buf_free(&c->out);
	buf_free(&c->key);
	free(c);
	my_client->embedded = NULL;
}

bool
resp_embedded_covers_shards(void)
{
	const RespClient *embedded = my_embedded();

	return embedded != NULL && resp_is_plain(embedded);
}
