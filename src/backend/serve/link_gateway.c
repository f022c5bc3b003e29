/*
 * link_gateway.c - the logins and bounds on the link of a gateway (link_gateway.h). Runs in a pool backend.
 *
 * Whoever can reach the port can open such a link, and send any frame on it. So the link gets what the same peer would
 * get with connections of its own, and no more: the permissions of the logins that it proves, its own address, and a
 * share of the node for each user.
 */
#include "link_gateway.h"

#include <stdio.h>
#include <stdlib.h>

#include "backend/activity.h"
#include "backend/login.h"
#include "backend/ops.h"
#include "backend/permissions.h"
#include "backend/reported.h"
#include "backend/shards.h"
#include "backend/users.h"
#include "backend/work.h"
#include "client_life.h"
#include "common/config_cluster.h"
#include "common/elog.h"
#include "common/integer.h"
#include "common/key_table.h"
#include "connection.h"
#include "replication/replstate.h"
#include "shard/coordinator.h"
#include "storage/access.h"

#define LIBRARY "kvd-gateway"
/* The link remembers this many logins, so that a new stand-in needs no permit, and leaves no line in the audit log. */
#define KNOWN_LOGINS 32
/* At most this many stand-ins of one link wait for a login, or run a request without the login that they need. */
#define UNAUTHENTICATED_MAX 64
/* Without a login, a link may use only so many indexes, and frames of this size. The latter has room for an AUTH. */
#define UNAUTHENTICATED_INDEXES 4096
#define UNAUTHENTICATED_FRAME_MAX (2 * LOGIN_REQUEST_MAX)
/* Beside its clients' stand-ins, a user needs some for the events and the counts of its subscribers. */
#define USER_EXTRA 8
/* A link that has taken no byte for this long is closed if it holds memory of a user who exceeds user_memory. */
#define STALL_NS (2000 * MS_NS)

typedef struct KnownLogin {
	GatewaySender sender;
	Credential credential;
	/* The value of login_signatures_prove() when the signature was checked. */
	bool when_proving;
} KnownLogin;

struct GatewayLink {
	Client *link;
	/* The link's own address and encryption, without a login. */
	Identity origin;
	uint8_t version;
	/* The link comes through a follower, and `origin` describes the gateway behind it. */
	bool is_proxied;
	GatewaySettings told;
	uint64_t told_map_version, told_users_version;
	/* The value of permissions_reloads at that time. */
	unsigned told_reloads;
	KnownLogin known[KNOWN_LOGINS];
	unsigned logins;
	int unauthenticated;
	/* The value of access_number() when a client of the gateway last proved a login. */
	uint64_t vouched_at;
	/* The user of that login, for whom the link's own queues count. */
	char voucher[USER_NAME_MAX + 1];
	/* How the frame that is being received, and the link's own queues, count for user_memory. */
	WorkQueued *frame_memory, *queue_memory;
	/* The bytes that the gateway has taken so far, and when it was last seen to take one. */
	uint64_t sent_bytes, moved_ns;
	bool is_stalled, holds_too_much;
};

typedef struct UserCount {
	/* The user's name. It must come first, as the key of common/key_table.h. */
	Slice name;
	int stand_ins;
} UserCount;

/* The stand-ins of all gateways in this process, as a table of UserCount. */
static KeyTable user_counts = { .entry_size = sizeof(UserCount) };

Status
gateway_link_check_port(void)
{
	if ((config.protocols & PROTOCOLS_REDIS) != 0 || my_client->arrival.own_port)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "the Redis protocol is switched off on this port (setting protocols)");
}

static Status
open_link(Slice payload, bool is_proxied, GatewayLink **out)
{
	const Identity *who = identity();
	GatewayHello hello;
	GatewayLink *g;

	if (!gateway_read_hello(payload, &hello))
		return status_fail(ST_BAD_REQUEST, "the greeting of a gateway is malformed");
	KV_TRY(gateway_link_check_port());
	g = *out = calloc(1, sizeof *g);
	if (g == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the link of a gateway");
	g->link = my_client;
	g->is_proxied = is_proxied;
	g->link->login.has_waiting_logins =
		true; /* All frames wait while the link checks the login of a large one. */
	g->version = (uint8_t) min_u64(hello.version, GATEWAY_VERSION);
	g->origin = (Identity){ .loopback = who->loopback, .tls = who->tls, .family = who->family };
	memcpy(g->origin.address, who->address, sizeof g->origin.address);
	activity_set_text(ACTIVITY_LIBRARY, slice_str(LIBRARY));
	activity_set_text(ACTIVITY_LIBRARY_VERSION, hello.release);
	return ST_OK;
}

Status
gateway_link_open(Slice hello, GatewayLink **out)
{
	return open_link(hello, false, out);
}

/*
 * Returns the identity that a gateway behind a follower would have on a direct link (rule Y10). A gateway on the
 * follower's machine would connect from where the follower does. A follower without a proof could be anybody, so the
 * address that it names counts as unknown. The gateway's way is encrypted only if both of its parts are.
 */
static Identity
identity_behind_proxy(const Identity *follower, const GatewayOrigin *o, bool is_proved)
{
	Identity who = { .tls = follower->tls && o->is_encrypted };

	if (o->is_local) {
		who.loopback = follower->loopback;
		who.family = follower->family;
		memcpy(who.address, follower->address, sizeof who.address);
	} else if (is_proved) {
		who.family = o->family;
		memcpy(who.address, o->address, sizeof who.address);
	}
	return who;
}

Status
gateway_link_open_proxied(Slice origin, bool is_proved, GatewayLink **out)
{
	GatewayOrigin o;
	bool is_valid = gateway_read_origin(origin, &o);
	const Identity who = is_valid ? identity_behind_proxy(identity(), &o, is_proved) : (Identity){ 0 };

	identity_become(&who);
	activity_set_user(&who);
	login_enter(false);
	if (!is_valid)
		return status_fail(ST_BAD_REQUEST, "the greeting of a gateway's proxy is malformed");
	if (config.tls == TLS_CERTIFICATE || (config.tls == TLS_REQUIRE && !who.tls && !who.loopback))
		return status_fail(ST_TLS_NEEDED, "the leader's setting tls does not admit this gateway");
	if (is_proved && !o.is_local)
		activity_set_address(o.address_text);
	return open_link(o.hello, true, out);
}

void
gateway_link_free(GatewayLink *g)
{
	if (g == NULL)
		return;
	work_keep_queued_for("", &g->frame_memory, 0);
	work_keep_queued_for("", &g->queue_memory, 0);
	secret_wipe(g, sizeof *g);
	free(g);
}

/* ---- the status */

static GatewaySettings
settings_for(const GatewayLink *g)
{
	Identity remote = g->origin;
	GatewaySettings s = { USER_MODE_REQUIRED,        config.notify_keyspace_events, config.max_value_size,
						  config.redis_version == 0, config.slow_request_us,        config.slow_log_length,
						  config.latency_event_time };

	remote.loopback = false;
	if (!users_ask_login(&g->origin))
		s.login_mode = users_ask_login(&remote) ? USER_MODE_LOCAL : USER_MODE_OPEN;
	return s;
}

static bool
are_same_settings(const GatewaySettings *a, const GatewaySettings *b)
{
	return a->login_mode == b->login_mode && a->max_value_size == b->max_value_size &&
		   a->notify_keyspace_events == b->notify_keyspace_events && a->is_redis_7_0 == b->is_redis_7_0 &&
		   a->slow_request_us == b->slow_request_us && a->slow_log_length == b->slow_log_length &&
		   a->latency_event_time == b->latency_event_time;
}

static void
describe_shards(GatewayShards *s)
{
	Slice addresses = op_shard_addresses(coordinator_id(shards_map()));

	*s = (GatewayShards){ .own = shards_self(),
						  .coordinator = coordinator_id(shards_map()),
						  .is_hashed = shard_is_hashed(),
						  .map_version = shards_map()->version };
	if (addresses.len > 0)
		(void) snprintf(s->addresses, sizeof s->addresses, "%.*s", (int) addresses.len,
						(const char *) addresses.data);
}

/*
 * Appends this node's name for the clients of Sentinel, wherever it was set. Only a name of nothing but quotes does not
 * fit, and is left out.
 */
static Status
add_master_name(char values[GATEWAY_VALUES_MAX + 1])
{
	Buf all = { 0 };
	ConfigItem item;
	Status st;

	config_item(config_find("sentinel_master_name"), &item);
	if (item.source == SOURCE_DEFAULT)
		return ST_OK;
	st = config_cluster_change(slice_str(values), item.name, config.sentinel_master_name, &all);
	if (st == ST_OK && all.len <= GATEWAY_VALUES_MAX)
		(void) snprintf(values, GATEWAY_VALUES_MAX + 1, "%.*s", (int) all.len, (const char *) all.data);
	buf_free(&all);
	return st;
}

/* The status needs no login, so it has only the values that a gateway uses. */
static Status
describe_cluster_values(char out[GATEWAY_VALUES_MAX + 1])
{
	static const char *const names[] = { "idle_timeout", "login_timeout", "client_timeout", "tcp_keepalive",
										 "redis_outage", "user_memory",   "log_level",      "log_format" };
	size_t len = 0;

	for (size_t i = 0; i < sizeof names / sizeof *names && len < GATEWAY_VALUES_MAX; i++) {
		char value[CONFIG_TEXT_MAX];
		bool has;

		KV_TRY(config_text_find(config_cluster_values(), names[i], value, &has));
		if (has)
			len +=
				(size_t) snprintf(out + len, GATEWAY_VALUES_MAX + 1 - len, "%s = '%.40s'\n", names[i], value);
	}
	return add_master_name(out);
}

static void
describe_node(const GatewayLink *g, GatewayStatus *s)
{
	ReplView v;

	replstate_view(&v);
	*s = (GatewayStatus){ .version = g->version,
						  .node = v.self,
						  .leader = v.leader,
						  .term = v.term,
						  .election_ms = v.election_ms,
						  .level = kvstore_level(),
						  .serves = replstate_may_lead(),
						  .has_shards = shard_number() != 0,
						  .is_proxied = g->is_proxied,
						  .settings = g->told,
						  .users_version = g->told_users_version };
	memcpy(s->cluster_id, kvstore_control()->cluster_id, sizeof s->cluster_id);
	if (shards_self() != 0)
		describe_shards(&s->shards);
	for (const ReplPeer *p = v.peer; p < v.peer + v.n; p++) {
		GatewayMember *m = &s->member[s->n];

		if (!replview_is_listed(&v, p))
			continue;
		*m = (GatewayMember){ .id = p->id, .votes = p->voter };
		memcpy(m->address, p->client_address, sizeof m->address);
		s->n++;
	}
}

Status
gateway_link_tell_status(GatewayLink *g, bool only_news)
{
	GatewayStatus s;
	GatewaySettings now = settings_for(g);
	uint64_t users_version = access_number();

	if (!only_news)
		reported_hear_gateway();
	users_version = users_are_changing() ? g->told_users_version : users_version;
	if (only_news && are_same_settings(&now, &g->told) && shards_map()->version == g->told_map_version &&
		users_version == g->told_users_version && permissions_reloads == g->told_reloads)
		return ST_OK;
	g->told = now;
	g->told_users_version = users_version;
	g->told_map_version = shards_map()->version;
	g->told_reloads = permissions_reloads;
	describe_node(g, &s);
	KV_TRY(describe_cluster_values(s.cluster_values));
	buf_clear(&g->link->key);
	KV_TRY(gateway_put_status(&g->link->key, &s));
	return frame_put(&g->link->out, FRAME_STATUS, 0, slice_buf(&g->link->key));
}

/* ---- frames */

bool
gateway_link_takes(uint8_t kind)
{
	return kind == FRAME_REQUEST || kind == FRAME_IDENTIFIED || kind == FRAME_RECALL || kind == FRAME_TRACE ||
		   kind == FRAME_CANCEL || kind == FRAME_TAKEN || kind == FRAME_READS || kind == FRAME_INPUT_ENDED ||
		   kind == FRAME_CLOCK || kind == FRAME_SINCE || kind == FRAME_STATUS;
}

/* Only a pool backend that passes a frame to a backend of its own node has a use for the other fields of a try. */
bool
gateway_link_allows(const Frame *f, const RequestFrame *q)
{
	const IdentifiedTry *t = &q->identified;

	return (uint32_t) f->id < GATEWAY_INDEXES && q->protocol == PROTOCOLS_REDIS && q->told_version == 0 &&
		   t->earlier.len == 0 && t->begins == 0 && t->one_ends == 0;
}

/* ---- logins */

/* The gateway can deny that its client is local or encrypted. It cannot claim more than its link is. */
static Identity
identity_without_login(const GatewayLink *g, const GatewaySender *s)
{
	Identity who = g->origin;

	who.loopback &= s->is_local;
	who.tls &= s->is_local || s->is_encrypted;
	return who;
}

static const KnownLogin *
find_known(const GatewayLink *g, const GatewaySender *s)
{
	for (const KnownLogin *k = g->known; k < g->known + KNOWN_LOGINS; k++)
		if (strcmp(k->sender.user, s->user) == 0 && k->when_proving == login_signatures_prove() &&
			secret_equal(k->sender.signature, s->signature, sizeof s->signature))
			return k;
	return NULL;
}

/* Logs my_client in as the sender. A remembered login is checked against the user as it is stored now. */
static Status
log_in(GatewayLink *g, const GatewaySender *s)
{
	const Identity who = identity_without_login(g, s);
	bool when_proving = login_signatures_prove();
	const KnownLogin *known;

	identity_become(&who);
	if (s->user[0] == '\0')
		return ST_OK;
	if (users_are_changing())
		return users_park(my_client);
	known = find_known(g, s);
	if (known != NULL && !my_client->login.is_parked) {
		KV_TRY(users_admit(s->user, known->credential, &who));
		identity_set(s->user, known->credential);
		return ST_OK;
	}
	KV_TRY(login_signature(s->user, s->signature));
	g->known[g->logins++ % KNOWN_LOGINS] = (KnownLogin){ *s, identity()->credential, when_proving };
	return ST_OK;
}

/*
 * Lifts the limits of the link that is my_client, for a user who may have `most` connections. That user's links are
 * counted apart from its connections, under a name that no user can have.
 */
static Status
lift_link_limits(GatewayLink *g, const char *user, int most)
{
	char links[USER_NAME_MAX + sizeof " links"];

	(void) snprintf(links, sizeof links, "%s links", user);
	if (login_take_slot(links, most != 0 ? most + USER_EXTRA : 0) != ST_OK)
		return status_fail(
			ST_TOO_MANY_CONNECTIONS,
			"user %s uses too many gateways for its %d connections (kvctl user set --connections)", user,
			most);
	g->vouched_at = access_number();
	(void) snprintf(g->voucher, sizeof g->voucher, "%s", user);
	g->link->door.vouched = true;
	login_pass();
	return ST_OK;
}

void
gateway_link_vouch(GatewayLink *g)
{
	Client *stand_in = my_client;

	if (g->link->door.vouched || identity()->login == LOGIN_NONE || permissions_login_valid() != ST_OK)
		return;
	client_switch(g->link);
	/* After a refusal, the link still takes small frames. */
	(void) lift_link_limits(g, stand_in->identity.user, stand_in->login.most_connections);
	client_switch(stand_in);
}

/* The link only borrows the login for the check. As that user's connection, the user could end it for all others. */
static Status
vouch_by_sender(GatewayLink *g, const GatewaySender *s)
{
	const Identity own = *identity();
	Status st = s->user[0] != '\0' ? log_in(g, s) : ST_LOGIN_FAILED;

	identity_become(&own);
	activity_set_user(&own);
	login_release_slot();
	if (st == ST_OK)
		return lift_link_limits(g, s->user, my_client->login.most_connections);
	return st == ST_PARKED ? st : ST_LOGIN_FAILED;
}

static void
end_vouching(Client *link)
{
	link->door.vouched = false;
	login_review(false);
}

/*
 * Counts a large frame for its sender while it arrives. A user who does not exceed user_memory yet may send a frame of
 * any size, as on a direct connection.
 */
static Status
count_frame(GatewayLink *g, const GatewaySender *s, size_t bytes)
{
	const char *user = find_known(g, s) != NULL ? s->user : "";
	bool has_room;

	work_keep_queued_for(user, &g->frame_memory, WORK_MEMORY_STEP);
	has_room = work_check_queued(g->frame_memory) == ST_OK;
	work_keep_queued_for(user, &g->frame_memory, has_room ? bytes : 0);
	return has_room ? ST_OK : ST_BUSY;
}

Status
gateway_link_check_size(GatewayLink *g, Slice in)
{
	Client *c = g->link;
	GatewaySender sender;
	bool has_to_count;
	Slice bytes;
	Frame head;

	if (c->door.vouched && g->vouched_at != access_number()) /* That login may have ended. */
		end_vouching(c);
	if (!frame_peek(in, &head))
		return ST_OK;
	if (in.len >= head.size && g->frame_memory != NULL)
		work_keep_queued_for("", &g->frame_memory, 0);
	if (head.kind != FRAME_REQUEST && head.kind != FRAME_IDENTIFIED && head.kind != FRAME_RECALL)
		return head.size <= UNAUTHENTICATED_FRAME_MAX ? ST_OK : ST_LOGIN_FAILED;
	has_to_count = in.len < head.size && head.size >= WORK_MEMORY_STEP && head.size <= LINK_FRAME_MAX &&
				   g->frame_memory == NULL;
	if (!has_to_count && (!c->door.needs_login || (head.size <= UNAUTHENTICATED_FRAME_MAX &&
												   (uint32_t) head.id < UNAUTHENTICATED_INDEXES)))
		return ST_OK;
	if (in.len < min_u64(head.size, UNAUTHENTICATED_FRAME_MAX))
		return ST_OK;
	if (!frame_peek_sender(&head, &bytes) || !gateway_read_sender(bytes, &sender))
		return ST_LOGIN_FAILED;
	if (sender.user[0] == '\0' && head.size <= UNAUTHENTICATED_FRAME_MAX)
		return ST_BUSY; /* This AUTH can come again when another client has logged in. */
	/* The sender proves its own login first, or it could have its frame counted for another user. */
	if (c->door.vouched && find_known(g, &sender) == NULL)
		end_vouching(c);
	if (c->door.needs_login)
		KV_TRY(vouch_by_sender(g, &sender));
	return has_to_count ? count_frame(g, &sender, head.size) : ST_OK;
}

/* ---- bounds */

void
gateway_link_limit_memory(GatewayLink *g, const WorkQueued *memory)
{
	if (!g->is_stalled || g->holds_too_much || work_check_queued(memory) == ST_OK)
		return;
	elog(LOG_LEVEL_WARNING, "closing the link of the gateway at %s, which reads no answer: %s",
		 g->link->activity->address, status_detail());
	g->holds_too_much = true;
	member_wake(g->link, 0);
}

/* Only a try to send shows that the gateway has not read, because this process may have been delayed. */
Status
gateway_link_check_reader(GatewayLink *g)
{
	const Connection *n = OWNER_OF(g->link->pool.member, Connection, member);

	if (n->full_ns == 0 || g->sent_bytes != g->link->activity->bytes_out)
		g->moved_ns = loop_now_ns;
	g->sent_bytes = g->link->activity->bytes_out;
	g->is_stalled = n->tried_ns >= max_u64(g->moved_ns, n->full_ns) + STALL_NS;
	work_keep_queued_for(g->voucher, &g->queue_memory,
						 n->full_ns != 0 ? n->unsent.bytes.len + g->link->receiving.ahead.len : 0);
	gateway_link_limit_memory(g, g->queue_memory);
	return g->holds_too_much ? status_fail(ST_CLOSED, "the gateway does not read its answers") : ST_OK;
}

static Status
count_for_user(GatewayShare *share)
{
	const char *user = identity()->user;
	int own = user[0] != '\0' ? my_client->login.most_connections : 0;
	UserCount *count = key_table_entry(&user_counts, slice_str(user));

	if (count == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a forwarded request");
	if (own != 0 && count->stand_ins >= own + USER_EXTRA)
		return status_fail(ST_TOO_MANY_CONNECTIONS,
						   "user %s may have %d connections, and has more that are active at gateways (kvctl "
						   "user set --connections)",
						   user, own);
	/* Nobody has chosen this bound, so the request waits at its gateway. */
	if (count->stand_ins >= config.max_connections + USER_EXTRA)
		return ST_BUSY;
	count->stand_ins++;
	share->counts_for_user = true;
	memcpy(share->user, user, sizeof share->user);
	return ST_OK;
}

Status
gateway_link_admit(GatewayLink *g, Slice sender, GatewayShare *share)
{
	bool has_waited = share->is_unauthenticated;
	GatewaySender s;
	Status st;

	gateway_link_release(g, share);
	if (!gateway_read_sender(sender, &s))
		return status_fail(ST_BAD_REQUEST, "a frame of a gateway names no client");
	if (!has_waited && g->unauthenticated >= UNAUTHENTICATED_MAX && s.user[0] != '\0' &&
		find_known(g, &s) == NULL)
		return ST_BUSY;
	my_client->login.has_waiting_logins = g->unauthenticated >= UNAUTHENTICATED_MAX / 2;
	st = log_in(g, &s);
	secret_wipe(&s, sizeof s);
	if (st == ST_OK && !users_ask_login(identity()))
		return count_for_user(share);
	if (st != ST_OK && st != ST_PARKED)
		return st;
	if (!has_waited && g->unauthenticated >= UNAUTHENTICATED_MAX)
		return ST_BUSY;
	share->is_unauthenticated = true;
	g->unauthenticated++;
	return st;
}

bool
gateway_share_is_scarce(const GatewayShare *share)
{
	const UserCount *count =
		share->counts_for_user ? key_table_find(&user_counts, slice_str(share->user)) : NULL;

	return count != NULL && count->stand_ins > config.max_connections * 3 / 4;
}

void
gateway_link_release(GatewayLink *g, GatewayShare *share)
{
	UserCount *count = share->counts_for_user ? key_table_find(&user_counts, slice_str(share->user)) : NULL;

	g->unauthenticated -= share->is_unauthenticated;
	if (count != NULL && --count->stand_ins == 0)
		key_table_remove(&user_counts, count);
	*share = (GatewayShare){ 0 };
}
