/*
 * resp_gateway_map.c - KVD MAP, with which a gateway keeps a map of shards for each login (backend/gateway_map.h).
 *
 * Only the first requests of a login wait for its map. Afterwards a background task (backend/agent.h) renews the map
 * when the leader's status has a newer version, or a shard has refused keys. An old map does no harm meanwhile, because
 * each shard checks that it owns the keys.
 */
#include <stdlib.h>

#include "backend/agent.h"
#include "backend/events.h"
#include "backend/gateway.h"
#include "backend/gateway_map.h"
#include "backend/resp.h"
#include "backend/shards.h"
#include "backend/users.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/redis_wire.h"
#include "resp_answer.h"
#include "resp_forward.h"
#include "resp_gateway.h"
#include "resp_multi.h"

#define REQUEST "*2\r\n$3\r\nKVD\r\n$3\r\nMAP\r\n"
/* The least time between two requests for a login's map. Clients that lack a map get a failure for this long. */
#define PAUSE_NS (50 * MS_NS)
/* How often the version of a map is compared with the leader's, and how often a client looks for its first map. */
#define COMPARE_NS (250 * MS_NS)
#define POLL_MS 5
/* A map that is in use is renewed this often, because permissions and spread rules change without its version. */
#define RENEW_NS (2000 * MS_NS)
/* The map of a login is dropped if no client has used it for this long. */
#define UNUSED_NS (3600000 * MS_NS)

typedef struct LoginMap {
	ListNode all;
	Identity login;
	Client *agent;
	/* The last good answer to KVD MAP, which is empty until one has come, and the version of its map. */
	Buf map;
	uint64_t version;
	bool is_wanted;
	uint64_t used_ns, pause_ends_ns;
	/* The outcome of the last request. `why` has the text of a failure, or the leader's error if the outcome is OK. */
	Status outcome;
	Buf why;
} LoginMap;

static ListNode maps = { &maps, &maps };
/* The entry whose map is that of the process, or NULL. */
static const LoginMap *selected;

static void
select_map(LoginMap *m)
{
	if (m == selected || m->map.len == 0)
		return;
	selected = m;
	if (shards_take_at_gateway(slice_buf(&m->map), gateway_shard()) == ST_OK) {
		m->version = shards_map()->version;
		return;
	}
	elog(LOG_LEVEL_WARNING, "the map of shards cannot be read: %s", status_detail());
	buf_clear(&m->map);
}

/* ---- the agent */

static Status
take_answer(LoginMap *m, Slice answer)
{
	RedisValue v;

	if (!slice_has_prefix(answer, slice_str("$")))
		return buf_set(&m->why, answer);
	KV_TRY(redis_take(&answer, &v));
	KV_TRY(buf_set(&m->map, v.text));
	selected = NULL;
	select_map(m);
	return m->map.len > 0 ? ST_OK : status_fail(ST_PROTOCOL, "the gateway cannot read the map of shards");
}

/* Begins or continues the request. Returns true if the agent has parked for the answer. */
static bool
ask_for_map(LoginMap *m, Router *router)
{
	const RouteRequest q = { .tag = 1, .timeout_ms = RESP_PATIENCE_MS, .bytes = slice_str(REQUEST) };
	RouteAnswer answer = { 0 };
	Status st = route_ask(router, ROUTE_LEADER, &q, &answer);

	if (st == ST_PARKED)
		return true;
	buf_clear(&m->why);
	m->outcome = st == ST_OK ? take_answer(m, answer.bytes) : st;
	if (m->outcome != ST_OK && buf_set(&m->why, slice_str(status_detail())) != ST_OK)
		m->outcome = ST_OUT_OF_MEMORY;
	m->is_wanted = false;
	m->pause_ends_ns = clock_mono_ns() + PAUSE_NS;
	route_begin_batch(router);
	return false;
}

static void
free_map(LoginMap *m)
{
	selected = selected != m ? selected : NULL;
	list_node_remove(&m->all);
	buf_free(&m->map);
	buf_free(&m->why);
	secret_wipe(m, sizeof *m);
	free(m);
}

/* After its login has ended, a map is asked for only when a client needs it, because each try is a failed login. */
static void
run_agent(Client *agent, void *map)
{
	LoginMap *m = map;
	uint64_t now = clock_mono_ns();

	m->is_wanted |= m->map.len > 0 && m->outcome != ST_CLOSED && m->version < gateway_map_version();
	if (m->is_wanted && now >= m->pause_ends_ns && ask_for_map(m, &resp_client(agent)->router))
		return;
	if (now >= m->used_ns + UNUSED_NS)
		free_map(m);
	else
		(void) client_park(
			agent, (Park){ .on = PARK_TIME, .until_ns = m->is_wanted ? m->pause_ends_ns : now + COMPARE_NS });
}

/* ---- the clients */

/* Finds or creates the entry of my_client's login. Returns NULL if memory is short. */
static LoginMap *
map_of_login(void)
{
	LoginMap *m;

	for (ListNode *at = maps.next; at != &maps; at = at->next)
		if (identity_same(&OWNER_OF(at, LoginMap, all)->login, identity(), false))
			return OWNER_OF(at, LoginMap, all);
	m = calloc(1, sizeof *m);
	if (m == NULL || (m->agent = agent_new(run_agent, m)) == NULL) {
		free(m);
		return NULL;
	}
	m->login = *identity();
	list_node_append(&maps, &m->all);
	return m;
}

static void
request_map(LoginMap *m)
{
	if (!m->is_wanted)
		agent_wake(m->agent);
	m->is_wanted = true;
}

/* Selects the map of my_client's login, and returns its entry. Returns NULL if the client can have no map. */
static LoginMap *
use_own_map(void)
{
	LoginMap *m = my_client->protocol->setting == PROTOCOLS_REDIS && !users_ask_login(identity())
					  ? map_of_login()
					  : NULL;

	if (m == NULL)
		return NULL;
	m->used_ns = clock_mono_ns();
	select_map(m);
	if (m->used_ns >= m->pause_ends_ns + (m->map.len > 0 ? RENEW_NS : 0))
		request_map(m);
	return m;
}

static void
select_own_map(void)
{
	(void) use_own_map();
}

static void
renew_own_map(void)
{
	LoginMap *m = use_own_map();

	if (m != NULL)
		request_map(m);
}

void
resp_keep_gateway_maps(void)
{
	static const GatewayMaps kind = { select_own_map, renew_own_map };

	shards_use_gateway_maps(&kind);
}

/* PING, AUTH and their like do not depend on the shards, and work while those are down. */
static bool
needs_map(const RespCommand *c)
{
	return (c->flags & (RESP_BEFORE_LOGIN | RESP_ECHOES)) == 0 || (c->flags & RESP_PUBSUB) != 0;
}

Status
resp_gateway_await_map(RespClient *k, const RespRequest *r, bool *refused)
{
	const LoginMap *m = use_own_map();

	*refused = false;
	if ((m != NULL && m->map.len > 0) || !needs_map(r->command))
		return ST_OK;
	KV_TRY(resp_commit(k));
	if (m != NULL && m->is_wanted)
		return client_park_for_ms(&k->client, POLL_MS);
	*refused = true;
	resp_queue_abort(k);
	if (m == NULL)
		return resp_refuse(k, status_fail(ST_OUT_OF_MEMORY, "no memory for the map of shards"));
	if (m->outcome == ST_OK)
		return buf_append_slice(&k->client.out, slice_buf(&m->why));
	return resp_refuse_at(k, ROUTE_LEADER,
						  status_fail(m->outcome, "%.*s", (int) m->why.len, (const char *) m->why.data));
}

/* ---- at the leader */

Status
resp_gateway_tell_map(RespClient *k, const RespRequest *r)
{
	Buf map = { 0 };
	Status st;

	(void) r;
	if (!k->client.link.of_gateway || shards_self() == 0)
		return resp_error(k, "ERR only a gateway sends KVD MAP, and only to the nodes of shards");
	op_end_read(&k->client);
	st = permissions_login_valid();
	if (st == ST_OK)
		st = shards_put_for_gateway(&map);
	st = st == ST_OK ? resp_bulk(k, slice_buf(&map)) : resp_refuse(k, st);
	buf_free(&map);
	return st;
}
