/*
 * resp_gateway_map.c - KVD MAP, with which a gateway keeps a map of shards for each login (backend/gateway_map.h).
 *
 * Only the first requests of a login wait for its map. Afterwards a background task (backend/agent.h) renews the map
 * when the leader's status has a newer version, or a shard has refused keys. An old map does no harm meanwhile, because
 * each shard checks that it owns the keys.
 *
 * The login's grants come with the map. They only let the gateway refuse a command before it is divided, because each
 * shard sees just its own part. After a change of users, commands with keys wait for the new grants.
 */
#include <stdlib.h>

#include "backend/agent.h"
#include "backend/events.h"
#include "backend/gateway.h"
#include "backend/gateway_map.h"
#include "backend/resp.h"
#include "backend/shards.h"
#include "backend/users.h"
#include "common/coding.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/redis_wire.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "resp_answer.h"
#include "resp_forward.h"
#include "resp_gateway.h"
#include "resp_multi.h"
#include "resp_permissions.h"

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
/* At a stop it is dropped after this time, because the gateway exits only when no agent is left. */
#define UNUSED_AT_STOP_NS (100 * MS_NS)

typedef struct LoginMap {
	ListNode all;
	Identity login;
	Client *agent;
	/* The map of the last good answer to KVD MAP, which is empty until one has come, and its version. */
	Buf map;
	uint64_t version;
	/* The grants of that answer, in the format of put_grant(). They are empty if the login may do all with all keys. */
	Buf grants;
	/* The gateway_users_version() when the present request began, and when the last completed one began. */
	uint64_t asked_users_version, users_version;
	/* The same for the last request that has brought a map. The leader has taken the login for valid then. */
	uint64_t valid_users_version;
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
	if ((m == selected && shards_self() == gateway_shard()) || m->map.len == 0)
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
	Reader fields;
	Slice grants;

	if (!slice_has_prefix(answer, slice_str("$")))
		return buf_set(&m->why, answer);
	KV_TRY(redis_take(&answer, &v));
	fields = reader_of(v.text.data, v.text.len);
	grants = read_bytes(&fields, read_u32(&fields));
	if (!reader_ok(&fields))
		return status_fail(ST_PROTOCOL,
						   "the gateway cannot read the grants that come with the map of shards");
	KV_TRY(buf_set(&m->grants, grants));
	KV_TRY(buf_set(&m->map, read_bytes(&fields, reader_left(&fields))));
	m->valid_users_version = m->asked_users_version;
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
	Status st;

	if (!route_is_asking(router))
		m->asked_users_version = gateway_users_version();
	st = route_ask(router, ROUTE_LEADER, &q, &answer);
	if (st == ST_PARKED)
		return true;
	buf_clear(&m->why);
	m->outcome = st == ST_OK ? take_answer(m, answer.bytes) : st;
	if (m->outcome != ST_OK && buf_set(&m->why, slice_str(status_detail())) != ST_OK)
		m->outcome = ST_OUT_OF_MEMORY;
	m->is_wanted = false;
	m->users_version = m->asked_users_version;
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
	buf_free(&m->grants);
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
	if (now >= m->used_ns + (child_stop || child_retire ? UNUSED_AT_STOP_NS : UNUSED_NS))
		free_map(m);
	else
		(void) client_park(
			agent, (Park){ .on = PARK_TIME, .until_ns = m->is_wanted ? m->pause_ends_ns : now + COMPARE_NS });
}

/* ---- the clients */

static LoginMap *
find_map(const Identity *login)
{
	for (ListNode *at = maps.next; at != &maps; at = at->next)
		if (identity_same(&OWNER_OF(at, LoginMap, all)->login, login, false))
			return OWNER_OF(at, LoginMap, all);
	return NULL;
}

bool
resp_gateway_knows_login(void)
{
	const LoginMap *m = find_map(identity());

	return m != NULL && m->map.len > 0 && m->valid_users_version == gateway_users_version();
}

/* Finds or creates the entry of my_client's login. Returns NULL if memory is short. */
static LoginMap *
map_of_login(void)
{
	LoginMap *m = find_map(identity());

	if (m != NULL)
		return m;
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

/*
 * Returns true if the request has to wait for the login's present grants. Grants that have just come are good enough to
 * let it pass. Otherwise no request would run while users keep changing, which any user can cause with its password.
 */
static bool
awaits_grants(const LoginMap *m, const RespRequest *r)
{
	return m->users_version != gateway_users_version() && resp_touches_keys(r->command) &&
		   (m->used_ns >= m->pause_ends_ns || resp_gateway_check_keys(r) != ST_OK) &&
		   gateway_check_leader() == ST_OK;
}

Status
resp_gateway_await_map(RespClient *k, const RespRequest *r, bool *refused)
{
	LoginMap *m = use_own_map();

	*refused = false;
	if (m != NULL && m->map.len > 0 && awaits_grants(m, r))
		request_map(m);
	else if ((m != NULL && m->map.len > 0) || !needs_map(r->command))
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

/* The RespKeyCheck for the grants of the selected map. The grant with the longest prefix decides. */
static Status
check_key(Slice key, unsigned wanted)
{
	Reader grants = reader_of(selected->grants.data, selected->grants.len);
	unsigned granted = 0;
	size_t longest = 0;

	while (reader_ok(&grants) && reader_left(&grants) > 0) {
		unsigned permissions = read_u8(&grants);
		Slice prefix = read_bytes(&grants, read_u32(&grants));

		if (reader_ok(&grants) && prefix.len >= longest && slice_has_prefix(key, prefix)) {
			granted = permissions;
			longest = prefix.len;
		}
	}
	if ((granted & wanted) == wanted)
		return ST_OK;
	return status_fail(ST_DENIED, "user %s may not %s this key", identity()->user,
					   (wanted & ~granted & PERM_WRITE) != 0 ? "write" : "read");
}

Status
resp_gateway_check_keys(const RespRequest *r)
{
	const LoginMap *m;

	if (!users_are_remote() || shard_number() == 0 || (r->command->flags & (RESP_SPANS | RESP_SIMPLE)) == 0 ||
		(r->command->flags & RESP_PUBSUB) != 0)
		return ST_OK;
	m = use_own_map();
	return m != NULL && m == selected && m->grants.len > 0 ? resp_check_keys_with(r, true, check_key) : ST_OK;
}

/* ---- at the leader */

/* A GrantVisit that appends u8 permissions, u32 length, and the prefix. */
static Status
put_grant(void *out, Slice prefix, unsigned granted)
{
	uint8_t head[5] = { (uint8_t) granted };

	put_u32(head + 1, (uint32_t) prefix.len);
	KV_TRY(buf_append(out, head, sizeof head));
	return buf_append_slice(out, prefix);
}

static Status
put_grants(Buf *out)
{
	KV_TRY(buf_append(out, (const uint8_t[4]){ 0 }, 4));
	if (!permissions_on_all(PERM_READ_WRITE))
		KV_TRY(permissions_each_grant(put_grant, out));
	put_u32(out->data, (uint32_t) (out->len - 4));
	return ST_OK;
}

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
		st = put_grants(&map);
	if (st == ST_OK)
		st = shards_put_for_gateway(&map);
	st = st == ST_OK ? resp_bulk(k, slice_buf(&map)) : resp_refuse(k, st);
	buf_free(&map);
	return st;
}
