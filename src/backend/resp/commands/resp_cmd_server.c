/*
 * resp_cmd_server.c - commands about the server: TIME, SAVE, ROLE, SHUTDOWN, MEMORY and their like.
 *
 * Tools for Redis send these, so each is mapped to the nearest thing in kvd, or answers that there is nothing. The log
 * already has each write, so SAVE only makes a checkpoint. Under kvd-redis-server, the *launcher*, it asks that program
 * for a dump in Redis' format instead.
 */
#include <stdio.h>
#include <unistd.h>

#include "backend/audit.h"
#include "backend/collection.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "port/tls.h"
#include "resp_answer.h"
#include "resp_modules.h"
#include "syntax/resp_argument.h"
#include "resp_collection.h"
#include "resp_commands.h"
#include "launcher/resp_launcher.h"
#include "cluster/resp_endpoints.h"
#include "resp_time.h"
#include "syntax/resp_word.h"

/* How long SAVE waits for its checkpoint, which writes out at most all memtables. */
#define SAVE_MS 600000
/* The bytes that MEMORY USAGE adds for a key's version, deadline, lengths and links in memory. */
#define ENTRY_OVERHEAD 32

static Status
cmd_time(RespClient *k, const RespRequest *r)
{
	uint64_t us = max_u64(resp_time_us(), k->txn != NULL ? 1000 * txn_future_ms(k->txn) : 0);
	char text[24];

	(void) r;
	KV_TRY(resp_array(k, 2));
	snprintf(text, sizeof text, "%llu", (unsigned long long) us / 1000000);
	KV_TRY(resp_text(k, text));
	snprintf(text, sizeof text, "%llu", (unsigned long long) us % 1000000);
	return resp_text(k, text);
}

/* ---- saving: the log has each write, and the launcher writes dumps ---- */

static Status
cmd_save(RespClient *k, const RespRequest *r)
{
	Lsn at;
	Status st;

	(void) r;
	if (launcher != NULL)
		return resp_launcher_save(k, "SAVE");
	if (launcher_has_left_dump())
		return resp_error(k, "ERR " LAUNCHER_DUMPS_ENDED);
	st = op_checkpoint(false, SAVE_MS, &at);
	return st == ST_OK ? resp_ok(k) : resp_refuse(k, st);
}

static Status
cmd_bgsave(RespClient *k, const RespRequest *r)
{
	Status st;
	Lsn at;

	if (r->n > 2 || (r->n == 2 && !resp_is_word(r->arg[1], "schedule")))
		return resp_error(k, "ERR syntax error");
	if (launcher != NULL)
		return resp_launcher_save(k, "BGSAVE");
	if (launcher_has_left_dump())
		return resp_error(k, "ERR " LAUNCHER_DUMPS_ENDED);
	/* The checkpoint continues after this short wait has ended. */
	st = op_checkpoint(false, 1, &at);
	return st == ST_OK || st == ST_TIMEOUT ? resp_simple(k, "Background saving started") : resp_refuse(k, st);
}

static Status
cmd_lastsave(RespClient *k, const RespRequest *r)
{
	(void) r;
	if (launcher_has_left_dump())
		return resp_int(k, (int64_t) (nodestate()->started_ms / 1000));
	return resp_int(k, launcher != NULL ? atomic_load(&launcher->last_save_s)
										: (int64_t) (clock_wall_ms() / 1000));
}

/* ---- replicas ------------------------------------------------------------- */

static Status
put_replica(RespClient *k, const RespEndpoint *p)
{
	char text[24];

	KV_TRY(resp_array(k, 3));
	KV_TRY(resp_text(k, p->host));
	snprintf(text, sizeof text, "%u", p->port);
	KV_TRY(resp_text(k, text));
	snprintf(text, sizeof text, "%llu", (unsigned long long) p->acked);
	return resp_text(k, text);
}

static Status
cmd_role(RespClient *k, const RespRequest *r)
{
	size_t up = 0;
	RespEndpoints p;

	(void) r;
	resp_endpoints(&k->client, &p);
	if (!resp_says_master(k, p.leads)) {
		KV_TRY(resp_array(k, 5));
		KV_TRY(resp_text(k, "slave"));
		KV_TRY(resp_text(k, p.leader.host));
		KV_TRY(resp_int(k, p.leader.port));
		KV_TRY(resp_text(k, p.linked ? "connected" : "connect"));
		return resp_int(k, (int64_t) kvstore_applied());
	}
	KV_TRY(resp_array(k, 3));
	KV_TRY(resp_text(k, "master"));
	KV_TRY(resp_int(k, (int64_t) wal_commit()));
	/* Only the leader knows how far the other members have replicated. */
	if (!p.leads)
		return resp_array(k, 0);
	for (int i = 0; i < p.others; i++)
		up += p.other[i].up;
	KV_TRY(resp_array(k, up));
	for (int i = 0; i < p.others; i++)
		if (p.other[i].up)
			KV_TRY(put_replica(k, &p.other[i]));
	return ST_OK;
}

/*
 * Asks the launcher to stop the server. Shell scripts take the closed connection for the end of the server. So the
 * launcher gets a copy of the socket, and keeps it until it has written the last dump and exits.
 */
static Status
ask_launcher_to_stop(RespClient *k, const char *dump)
{
	Client *c = &k->client;
	bool is_plain = !k->called && conn_is_plain(&c->conn);
	const Slice words[] = { slice_str("SHUTDOWN"), slice_str(dump),
							slice_str(is_plain ? "answer" : "silent") };

	KV_TRY(launcher_send(words, sizeof words / sizeof *words, k->called ? STDIN_FILENO : c->conn.fd));
	if (k->called)
		return ST_OK;
	/* Without this flag the backend might shut the socket down, which would also end the launcher's copy. */
	c->input_ended = true;
	tls_omit_goodbye(&c->conn);
	return ST_OK;
}

/*
 * Runs SHUTDOWN. A stop syncs the log, so the options concern only the dump. As in Redis, the answer is the closed
 * connection.
 */
static Status
cmd_shutdown(RespClient *k, const RespRequest *r)
{
	const char *dump = "default";
	Status st = ST_OK;

	if (r->n == 2 && resp_is_word(r->arg[1], "abort"))
		return resp_error(k, "ERR No shutdown in progress.");
	for (int i = 1; i < r->n; i++) {
		if (resp_is_word(r->arg[i], "nosave"))
			dump = "nosave";
		else if (resp_is_word(r->arg[i], "save"))
			dump = "save";
		else if (!resp_is_word(r->arg[i], "now") && !resp_is_word(r->arg[i], "force"))
			return resp_error(k, "ERR syntax error");
	}
	audit("shutdown", slice_str(dump), config.redis_only ? ST_OK : ST_BAD_REQUEST);
	if (!config.redis_only)
		return resp_error(k, "ERR SHUTDOWN needs the setting redis_only: stop this node with kvctl stop");
	elog(LOG_LEVEL_LOG, "a client has sent SHUTDOWN");
	if (launcher != NULL)
		st = ask_launcher_to_stop(k, dump);
	else
		child_ask_stop();
	k->client.closing = st == ST_OK;
	return st == ST_OK ? ST_OK : resp_refuse(k, st);
}

/* ---- what Redis has and kvd has no need of --------------------------------- */

/* Tools send such commands to clean up, and kvd has nothing to clean. */
Status
resp_cmd_nothing_to_do(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_ok(k);
}

static Status
cmd_module_list(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_modules_list(k);
}

static Status
cmd_memory_usage(RespClient *k, const RespRequest *r)
{
	uint64_t parts = 0;
	Collection *c;
	Entry e;
	Status st;

	if (r->n != 3 && !(r->n == 5 && resp_is_word(r->arg[3], "samples")))
		return resp_error(k, "ERR syntax error");
	st = resp_peek(k, r->arg[2], &e);
	if (st == ST_OK && e.typed && (st = resp_open(k, r->arg[2], TYPE_NONE, &c)) == ST_OK)
		st = op_parts_bytes(c, &parts);
	if (st == ST_NOT_FOUND)
		return resp_null(k);
	return st == ST_OK ? resp_int(k, (int64_t) (r->arg[2].len + e.value.len + parts + ENTRY_OVERHEAD))
					   : resp_refuse(k, st);
}

const RespCommand resp_server_commands[] = {
	{ "bgsave", cmd_bgsave, -1, RESP_ALONE | RESP_ADMIN | RESP_BORROWS | RESP_AFTER_LOADING, ACCESS_ADMIN,
	  RESP_NO_KEYS, PROTO_CHECKPOINT, "server", "[SCHEDULE]", "Begins to save the data." },
	{ "lastsave", cmd_lastsave, 1, RESP_ALONE | RESP_IN_SCRIPT | RESP_FAST, ACCESS_MONITOR, RESP_NO_KEYS,
	  PROTO_PING, "server", "", "Returns the time of the last save." },
	{ "memory", cmd_memory_usage, -2, RESP_READ | RESP_PARENT, ACCESS_KEYS, RESP_NO_KEYS, PROTO_GET, "server",
	  "", "Commands about memory." },
	{ "memory|usage", cmd_memory_usage, -3, RESP_READ | RESP_INSPECTS, ACCESS_KEYS, RESP_KEY(2), PROTO_GET,
	  "server", "key [SAMPLES count]", "Returns how many bytes a key and its value take." },
	{ "module", cmd_module_list, -2, RESP_ALONE | RESP_ADMIN | RESP_PARENT, ACCESS_MONITOR, RESP_NO_KEYS,
	  PROTO_PING, "server", "", "Commands about modules." },
	{ "module|list", cmd_module_list, 2, RESP_ALONE | RESP_ADMIN, ACCESS_MONITOR, RESP_NO_KEYS, PROTO_PING,
	  "server", "", "Names the modules of Redis whose commands are built in." },
	{ "role", cmd_role, 1, RESP_ALONE | RESP_FAST | RESP_BEFORE_LOGIN, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_CLUSTER, "server", "", "Tells whether this node leads, and where the others are." },
	{ "save", cmd_save, 1, RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI | RESP_BORROWS | RESP_AFTER_LOADING,
	  ACCESS_ADMIN, RESP_NO_KEYS, PROTO_CHECKPOINT, "server", "", "Saves the data." },
	{ "shutdown", cmd_shutdown, -1,
	  RESP_GATEWAY_REFUSES | RESP_ALONE | RESP_ADMIN | RESP_NO_MULTI | RESP_AFTER_LOADING, ACCESS_ADMIN,
	  RESP_NO_KEYS, PROTO_CONFIG, "server", "[NOSAVE|SAVE] [NOW] [FORCE] [ABORT]",
	  "Stops a server that replaces one Redis." },
	{ "time", cmd_time, 1, RESP_ALONE | RESP_PURE | RESP_FAST, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING,
	  "server", "", "Returns the time of the server." },
	{ 0 },
};
