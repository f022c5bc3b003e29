/*
 * link_server.c - runs the requests that another node or a gateway forwards for its clients. Runs in a pool backend.
 *
 * Those clients share one connection, a *link*, with a protocol of its own. Each message (*frame*) has the id of its
 * client. So that one waiting request does not block the others, each id gets a stand-in Client here, a *linked*
 * client, which the loop schedules like any other (member.h). All frames that have come are read before any of those
 * clients runs, so a request that was cancelled in time never does.
 */
#include <stdlib.h>

#include "backend/gateway_proxy.h"
#include "backend/hot_keys.h"
#include "backend/key_use.h"
#include "backend/links.h"
#include "backend/login.h"
#include "backend/ops.h"
#include "backend/pool_shared.h"
#include "backend/relay.h"
#include "backend/seat.h"
#include "backend/work.h"
#include "backend_internal.h"
#include "client_life.h"
#include "common/config.h"
#include "common/integer.h"
#include "connection.h"
#include "first_bytes.h"
#include "ipc/childsig.h"
#include "ipc/cutoff.h"
#include "ipc/nodestate.h"
#include "ipc/rare_way.h"
#include "link_backlog.h"
#include "link_confirm.h"
#include "link_gateway.h"
#include "linked.h"
#include "port/net.h"
#include "replication/replstate.h"
#include "storage/shard.h"

#define IDLE_NS                                                                                              \
	(5000 * MS_NS) /* a linked client that is idle for this long is freed, unless it is subscribed */
/* A client beyond user_memory may read nothing for a second, and the news of its reading takes time, too. */
#define STALL_NS (2000 * MS_NS)
/* A small answer waits for about this many unsent bytes in the socket, and for one piece. */
#define SOCKET_BYTES 131072
#define KEEP_BYTES 16384
/* A node needs four frames until it is greeted. Any other peer could send more, and leave their answers unread. */
#define OPENING_FRAMES_MAX 8

typedef struct LinkClient {
	Client client; /* must be the first field */
	NodeLogin node;
	GatewayLink *gateway; /* NULL unless the other end is a gateway */
	GatewayProxy *proxy;  /* NULL unless the link is only copied to the leader, for a gateway */
	size_t skips;         /* the bytes of a gateway's refused frame that have yet to come */
	bool greeted;
	int opening_frames;
	ARRAY_OF(struct Visitor *) visitors; /* the linked clients, indexed by the lower half of their ids */
	int busy;                            /* the number of linked clients that are running a frame */
	Confirmations confirmations;
	Trace trace; /* the trace for the next request */
	Backlogs backlogs;
	size_t portion;     /* the bytes of backlogs to send at a time. It grows while the socket takes all */
	size_t passed;      /* the bytes of answers that have overtaken the backlogs since the last portion */
	uint64_t signed_ns; /* when the last FRAME_CLOCK was sent */
	bool tells_since;   /* the other node has asked for FRAME_SINCE */
	Lsn told_since;
	uint64_t heard_ns; /* when bytes had last come as the link last ran */
} LinkClient;

/* The scheduler's entry and the state of one linked client, which stands in for a client of the other node. */
typedef struct Visitor {
	PoolMember member;
	LinkClient *link; /* NULL once it is dismissed. It is then freed when it runs next */
	uint64_t id;
	bool busy;
	sig_atomic_t continues;
	size_t untaken; /* the bytes of answers that no FRAME_TAKEN has covered yet */
	Backlog *backlog;
	WorkQueued *memory; /* how its waiting answers count for user_memory */
	uint64_t used_ns, checked_ns;
	size_t sender_len;
	uint8_t sender[RELAY_SPOKEN_MAX];
	/* The value of login_signatures_prove() when that sender was admitted. */
	bool when_proving;
	GatewayShare share;
	/* True if the client takes no further frame, and stays only so that its backlog counts for its user. */
	bool has_ended;
	/* The payload of a gateway's frame that waits for its sender's login, and that frame's kind. */
	Buf waiting;
	uint8_t waiting_kind;
} Visitor;

static LinkClient *
link_of(Client *c)
{
	return (LinkClient *) (void *) c;
}

static bool
is_stopping(void)
{
	return child_stop || child_retire;
}

/* Returns the entry of LinkClient.visitors for this id, or NULL if the table is too short. */
static Visitor **
entry_of(const LinkClient *l, uint64_t id)
{
	return (uint32_t) id < ARRAY_COUNT(l->visitors) ? l->visitors.items + (uint32_t) id : NULL;
}

static Visitor *
find_stand_in(const LinkClient *l, uint64_t id)
{
	Visitor **entry = entry_of(l, id);

	return entry != NULL && *entry != NULL && (*entry)->id == id ? *entry : NULL;
}

/* ---- linked clients */

static void
set_busy(Visitor *v, bool busy)
{
	v->link->busy += busy - v->busy;
	v->busy = busy;
	v->used_ns = loop_now_ns;
	v->untaken = busy ? backlog_bytes(v->backlog) : 0;
	v->member.client->pool.congested = v->untaken >= LINK_WINDOW_BYTES;
	if (is_stopping())
		member_wake(&v->link->client, 0);
}

static void
dismiss_stand_in(Visitor *v)
{
	set_busy(v, false);
	backlog_disown(v->backlog);
	if (v->link->gateway != NULL)
		gateway_link_release(v->link->gateway, &v->share);
	*entry_of(v->link, v->id) = NULL;
	v->link = NULL;
	member_wake(v->member.client, 0);
}

/* Dismisses a linked client whose answers the other end no longer waits for. */
static void
cancel_stand_in(Visitor *v)
{
	backlog_drop(&v->link->backlogs, v->backlog);
	dismiss_stand_in(v);
}

static bool
is_socket_full(const LinkClient *l)
{
	return OWNER_OF(l->client.pool.member, Connection, member)->full_ns != 0;
}

/* Returns true if the linked client's answers may be sent at once, without waiting in a backlog. */
static bool
goes_at_once(const Visitor *v)
{
	const LinkClient *l = v->link;
	size_t len = v->member.client->out.len;

	if (len <= LINK_SMALL_BYTES)
		return v->backlog == NULL;
	return l->backlogs.count == 0 && !is_socket_full(l) && l->client.out.len + len <= LINK_PIECE_BYTES;
}

/*
 * Tells the other node a new outcome_log_since(). The newer that position is, the less log a recall has to search. A
 * try that was refused for its old position needs the new one, too.
 */
static Status
tell_since(LinkClient *l)
{
	if (!l->tells_since || l->told_since == outcome_log_since())
		return ST_OK;
	l->told_since = outcome_log_since();
	return frame_put(&l->client.out, FRAME_SINCE, l->told_since, slice_of(NULL, 0));
}

/*
 * Sends a linked client's answers, or adds them to its backlog. *end is the status with which its frame has ended, and
 * `end` is NULL if more answers follow.
 */
static Status
send_answers(Visitor *v, const Status *end)
{
	Client *c = v->member.client, *link = &v->link->client;
	Buf waiting = { 0 }, *frames = goes_at_once(v) ? &link->out : &waiting;
	size_t before = link->out.len;
	Status st;

	KV_TRY(confirmations_tell_writes(&v->link->confirmations));
	KV_TRY(tell_since(v->link));
	if (v->link->gateway != NULL)
		KV_TRY(gateway_link_tell_status(v->link->gateway, true));
	st = end != NULL ? linked_put_end(c, *end, v->id, frames) : linked_put_piece(c, v->id, frames);
	connection_send_soon(link);
	v->link->passed += v->link->backlogs.count > 0 ? link->out.len - before : 0;
	if (frames != &waiting)
		return st;
	if (st == ST_OK)
		st = backlog_add(&v->link->backlogs, &v->backlog, &waiting);
	buf_free(&waiting);
	member_wake(link, 0);
	return st;
}

/* The Client.send() of a linked client. It sends the answers so far, while the frame is still running. */
static Status
send_piece(Client *c)
{
	Visitor *v = OWNER_OF(c->pool.member, Visitor, member);

	v->untaken += c->out.len;
	c->pool.congested = v->untaken >= LINK_WINDOW_BYTES;
	v->used_ns = loop_now_ns;
	return send_answers(v, NULL);
}

/*
 * Runs the linked client's requests until they end or park. If the server stops, a request that waits for a change is
 * refused instead. It has done nothing, so the other node may send it elsewhere.
 */
static Status
run_frame(Visitor *v)
{
	Client *c = v->member.client;

	if (v->continues != loop_continues && net_was_reset(v->link->client.conn.fd)) /* rule G8 */
		cutoff_now();
	v->continues = loop_continues;
	if (!is_stopping() || c->park.on != PARK_CHANGE)
		return member_run_client(&v->member);
	client_unpark(c);
	c->link.refused = ST_NOT_LEADER;
	c->in.len = c->in_at;
	return ST_OK;
}

static void
finish_frame(Visitor *v, Status st)
{
	Client *c = v->member.client, *link = &v->link->client;

	if (send_answers(v, &st) != ST_OK) {
		link->closing = true;
		member_wake(link, 0);
	}
	set_busy(v, false);
	client_shrink(c, KEEP_BYTES);
	v->has_ended = st != ST_OK || c->closing ||
				   (!c->link.holds_report &&
					(v->share.is_unauthenticated || (gateway_share_is_scarce(&v->share) && !c->subscribed)));
	if (v->share.is_unauthenticated) /* Its next frame has to be admitted again. */
		v->sender_len = 0;
	if (v->has_ended && (v->link->gateway == NULL || v->backlog == NULL))
		dismiss_stand_in(v);
}

/*
 * Closes a linked client that does not read while its user exceeds user_memory. The time in which its answers wait for
 * the link, or in which this process is delayed, does not count.
 */
static void
check_reader(Visitor *v)
{
	const Client *c = v->member.client;

	if (v->backlog != NULL || is_socket_full(v->link) || loop_now_ns >= v->checked_ns + STALL_NS / 2)
		v->used_ns = loop_now_ns;
	v->checked_ns = loop_now_ns;
	links_record_reading(c, v->used_ns);
	work_keep_queued(&v->memory, backlog_bytes(v->backlog) + links_untaken_bytes(c));
	if (v->link->gateway != NULL)
		gateway_link_limit_memory(v->link->gateway, v->memory);
	if (c->pool.congested && loop_now_ns >= v->used_ns + STALL_NS && work_check_queued(v->memory) != ST_OK)
		finish_frame(v, client_close_for_memory());
	else
		member_wake_at(&v->member, loop_now_ns + LINK_SIGN_NS);
}

/* Starts the frame in its linked client, which is my_client. A gateway's request ids count only for their user. */
static Status
begin_frame(Visitor *v, RequestFrame *q)
{
	const RequestId chosen = q->identified.id;

	if (v->link->gateway != NULL) {
		gateway_link_vouch(v->link->gateway);
		if (chosen.since != 0)
			outcome_log_id_of_user(slice_of(chosen.bytes, sizeof chosen.bytes), &q->identified.id);
	}
	KV_TRY(linked_begin(q, true));
	v->continues = loop_continues;
	set_busy(v, true);
	member_wake(my_client, 0);
	return ST_OK;
}

/* Answers a gateway's frame that has not run because of `why`. After LOGIN_FAILED, the gateway closes its client. */
static Status
refuse_frame(LinkClient *l, uint64_t id, Status why)
{
	AnswerFrame a = { .end = ANSWER_DENIED, .answers = slice_str(status_detail()) };

	if (why == ST_LOGIN_FAILED || why == ST_BUSY || why == ST_STARTING)
		a = (AnswerFrame){ .end = why == ST_LOGIN_FAILED ? ANSWER_CLOSES : ANSWER_BUSY };
	connection_send_soon(&l->client);
	return frame_put_answer(&l->client.out, id, &a);
}

/* Logs the stand-in for a gateway's client in, and starts its frame. Returns PARKED if the login has to wait. */
static Status
admit_and_begin(Visitor *v, RequestFrame *q)
{
	LinkClient *l = v->link;
	Status st;

	v->sender_len = 0;
	v->when_proving = login_signatures_prove();
	st = gateway_link_admit(l->gateway, q->sender, &v->share);
	if (st == ST_PARKED)
		return st;
	if (q->identified.recalls &&
		st == ST_TOO_MANY_CONNECTIONS) /* An error would deny that the write was done. */
		st = ST_BUSY;
	if (q->identified.recalls && v->share.is_unauthenticated) /* A recall may search the whole log. */
		st = ST_LOGIN_FAILED;
	if (st != ST_OK) {
		st = refuse_frame(l, v->id, st);
		dismiss_stand_in(v);
		return st;
	}
	_Static_assert(GATEWAY_SENDER_MAX <= sizeof v->sender, "an admitted sender fits");
	memcpy(v->sender, q->sender.data, q->sender.len);
	v->sender_len = q->sender.len;
	return begin_frame(v, q);
}

/* Continues the login for which a gateway's frame waits. */
static void
resume_login(Visitor *v)
{
	const Frame f = { v->waiting_kind, v->id, slice_buf(&v->waiting), 0 };
	Client *c = v->member.client, *link = &v->link->client;
	RequestFrame q;
	Status st;

	client_unpark(c);
	st = frame_read_request(&f, &q) ? admit_and_begin(v, &q) : ST_BAD_REQUEST;
	if (st == ST_PARKED) {
		member_wake_at(&v->member,
					   max_u64(c->park.on == PARK_TIME ? c->park.until_ns : 0, loop_now_ns + MS_NS));
		return;
	}
	secret_wipe(v->waiting.data, v->waiting.len);
	buf_free(&v->waiting);
	link->closing |= st != ST_OK;
	member_wake(link, 0);
}

/* The MemberKind.run() of a linked client. It continues the client's login or frame, or frees a dismissed client. */
static void
run_visitor(PoolMember *m)
{
	Visitor *v = OWNER_OF(m, Visitor, member);
	const Client *c = m->client;

	if (v->link == NULL) {
		work_keep_queued(&v->memory, 0);
		member_remove(m);
		buf_free(&v->waiting);
		free(v);
		return;
	}
	if (v->waiting.len > 0) {
		resume_login(v);
		return;
	}
	if (v->busy && !c->pool.congested) {
		Status st = run_frame(v);

		if (st != ST_OK || !client_is_parked(c))
			finish_frame(v, st);
	}
	if (v->link != NULL && (c->pool.congested || v->backlog != NULL || v->memory != NULL))
		check_reader(v);
	if (v->link == NULL || v->busy || (c->subscribed && !v->has_ended))
		return;
	if (loop_now_ns >= v->used_ns + IDLE_NS || (v->has_ended && v->backlog == NULL))
		dismiss_stand_in(v);
	else
		member_wake_at(m, v->used_ns + IDLE_NS);
}

static Status
make_entry(LinkClient *l, uint64_t id)
{
	size_t len = ((size_t) (uint32_t) id + 1) * sizeof(Visitor *);

	if (len <= l->visitors.buf.len)
		return ST_OK;
	KV_TRY(buf_reserve(&l->visitors.buf, len - l->visitors.buf.len));
	memset(l->visitors.buf.data + l->visitors.buf.len, 0, len - l->visitors.buf.len);
	l->visitors.buf.len = len;
	return ST_OK;
}

/* Creates the linked client for `id`, and dismisses an earlier one with the same index. Returns NULL without memory. */
static Visitor *
new_visitor(LinkClient *l, uint64_t id, const Protocol *protocol)
{
	static const MemberKind kind = { run_visitor };
	Visitor *v = make_entry(l, id) == ST_OK ? calloc(1, sizeof *v) : NULL, **entry = entry_of(l, id);
	Client *c = v != NULL && entry != NULL ? client_new(protocol) : NULL;

	if (c == NULL || member_add(&v->member, &kind, c) != ST_OK) {
		if (c != NULL)
			client_free(c);
		free(v);
		return NULL;
	}
	if (*entry != NULL)
		cancel_stand_in(*entry);
	*entry = v;
	v->link = l;
	v->id = id;
	c->linked = true;
	c->link.of_gateway = l->gateway != NULL;
	c->send = send_piece;
	client_stand_in(-1, 0, l->client.activity->address);
	return v;
}

/* my_client gets the identity that another node's link may claim for it. */
static Status
take_sender(Visitor *v, const Identity *of_link, Slice sender)
{
	if (sender.len < PROTO_AUTH_HEAD || sender.len > sizeof v->sender || sender.data[0] != RELAY_SPEAK_STEP)
		return status_fail(ST_BAD_REQUEST, "a frame of a link names no client");
	identity_become(of_link);
	KV_TRY(login_node(my_client, &v->link->node, sender, &my_client->out));
	memcpy(v->sender, sender.data, sender.len);
	v->sender_len = sender.len;
	return ST_OK;
}

static Status
take_gateway_request(Visitor *v, const Frame *f, RequestFrame *q)
{
	Status st = admit_and_begin(v, q);

	if (st != ST_PARKED)
		return st;
	v->waiting_kind = f->kind;
	set_busy(v, true);
	member_wake(my_client, 0);
	return buf_set(&v->waiting, f->payload);
}

/* ---- frames */

/* Hands a frame of requests to its linked client, which is created if necessary. This changes my_client. */
static Status
take_request(LinkClient *l, const Frame *f)
{
	const Identity *of_link = identity();
	Visitor *v = find_stand_in(l, f->id);
	const Protocol *protocol;
	RequestFrame q;

	if (!frame_read_request(f, &q) || (protocol = protocol_by_setting(q.protocol)) == NULL ||
		(uint32_t) f->id >= LINK_INDEXES || (l->gateway != NULL && !gateway_link_allows(f, &q)) ||
		(v != NULL && (v->busy || v->member.client->protocol != protocol)))
		return status_fail(ST_BAD_REQUEST, "a frame of a link is malformed");
	/* A follower may not know of a new password yet, and would take a valid login for one that has ended. */
	if (is_stopping() || rare_way_is_forced(RARE_REFUSE) || (l->gateway != NULL && !replstate_may_lead()))
		return frame_put_answer(&l->client.out, f->id, &(AnswerFrame){ .end = ANSWER_NOT_LEADER });
	if ((v == NULL || v->has_ended) && (v = new_visitor(l, f->id, protocol)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a forwarded request");
	client_switch(v->member.client);
	my_client->never_early = l->client.never_early; /* the context may set it for this frame */
	my_client->trace = l->trace;
	l->client.activity->requests++;
	if (v->sender_len > 0 && slice_eq(q.sender, slice_of(v->sender, v->sender_len)) &&
		(l->gateway == NULL || v->when_proving == login_signatures_prove()))
		return begin_frame(v, &q);
	if (l->gateway != NULL)
		return take_gateway_request(v, f, &q);
	KV_TRY(take_sender(v, of_link, q.sender));
	return begin_frame(v, &q);
}

static Status
take_auth(LinkClient *l, Slice step)
{
	Client *c = &l->client;

	buf_clear(&c->key);
	if (step.len < PROTO_AUTH_HEAD || step.data[0] >= RELAY_SPEAK_STEP ||
		login_node(c, &l->node, step, &c->key) != ST_OK)
		return frame_put(&c->out, FRAME_DECLINE, 0, slice_of(NULL, 0));
	return frame_put(&c->out, FRAME_AUTH, 0, slice_buf(&c->key));
}

/*
 * Returns true if the peer may forward requests. Nodes without a secret can prove nothing, so they trust each other as
 * far as they would trust an anonymous client.
 */
static bool
is_trusted(const LinkClient *l)
{
	ReplView v;

	if (l->node.proved)
		return true;
	replstate_view(&v);
	return !secret_known() && (v.n > 1 || shard_number() != 0) && identity()->login == LOGIN_NONE &&
		   !users_ask_login(identity());
}

/*
 * Accepts the link if the peer is trusted, and this node is of the shard that it wants. A server with another data
 * directory may be running at that shard's address.
 */
static bool
accept_greeting(LinkClient *l, uint64_t shard)
{
	uint64_t number;
	const Ownership *o = shard != 0 ? shard_table(&number) : NULL;

	l->greeted = is_trusted(l) && (shard == 0 || (o != NULL && o->self == shard));
	l->client.never_early = shard != 0; /* another shard's clients do not know this shard's terms (rule Z4) */
	if (l->greeted) {
		activity_set_node();
		net_tune(l->client.conn.fd, SOCKET_BYTES, 0);
		pool_count(&my_pool->links, 1);
	}
	return l->greeted;
}

/* `is_receiving` says that further bytes of a frame have just come, which its sender cannot see in its own socket. */
static Status
tell_clock(LinkClient *l, bool is_receiving)
{
	uint8_t features[1 + sizeof(Lsn) + 1] = { LINK_FEATURES };

	features[1 + sizeof(Lsn)] = is_receiving;
	l->told_since = outcome_log_since();
	put_u64(features + 1, l->told_since);
	l->signed_ns = clock_mono_ns();
	return frame_put(&l->client.out, FRAME_CLOCK, l->signed_ns / MS_NS, slice_of(features, sizeof features));
}

/* Accepts FRAME_PROXY, with which a follower gives up its permissions on this link for good (rule Y10). */
static Status
open_proxied_link(LinkClient *l, Slice origin)
{
	bool was_proved = l->node.proved;
	Status st;

	if (!is_trusted(l))
		return status_fail(ST_FOREIGN, "the leader does not trust it: compare peer_secret_file on both");
	l->node = (NodeLogin){ 0 };
	st = gateway_link_open_proxied(origin, was_proved, &l->gateway);
	if (st != ST_OK)
		l->opening_frames = OPENING_FRAMES_MAX;
	return st;
}

/* Takes FRAME_GATEWAY or FRAME_PROXY. Only the former can ask for a proxy, so no link passes two followers. */
static Status
greet_gateway(LinkClient *l, const Frame *f)
{
	if (f->kind == FRAME_GATEWAY && gateway_proxy_is_needed(f) && gateway_link_check_port() == ST_OK)
		return loop_has_spare_descriptor() ? gateway_proxy_open(f, &l->proxy)
										   : status_fail(ST_CLOSED, "no descriptor is left for a proxy");
	if ((f->kind == FRAME_PROXY ? open_proxied_link(l, f->payload)
								: gateway_link_open(f->payload, &l->gateway)) != ST_OK)
		return frame_put(&l->client.out, FRAME_DECLINE, 0, slice_str(status_detail()));
	l->greeted = true;
	l->client.never_early =
		f->id != 0; /* As in accept_greeting(), the id names a shard whose terms the peer does not know. */
	net_tune(l->client.conn.fd, SOCKET_BYTES, 0);
	login_listens();
	KV_TRY(gateway_link_tell_status(l->gateway, false));
	return tell_clock(l, false);
}

static Status
take_frame(LinkClient *l, const Frame *f)
{
	Visitor *v = find_stand_in(l, f->id);
	Status st = ST_OK;

	if (!l->greeted && ++l->opening_frames > OPENING_FRAMES_MAX)
		return status_fail(ST_BAD_REQUEST, "the other end of a link has not proved that it is a node");
	if (!l->greeted && f->kind == FRAME_AUTH)
		return take_auth(l, f->payload);
	if (!l->greeted && (f->kind == FRAME_GATEWAY || f->kind == FRAME_PROXY))
		return greet_gateway(l, f);
	if (l->gateway != NULL && !gateway_link_takes(f->kind))
		return status_fail(ST_BAD_REQUEST, "a gateway has sent a frame that only nodes may send");
	if (l->gateway != NULL && (f->kind == FRAME_STATUS || f->kind == FRAME_CLOCK))
		login_listens();
	if (!l->greeted && (f->kind != FRAME_HELLO || !accept_greeting(l, f->id)))
		return frame_put(&l->client.out, FRAME_DECLINE, 0, slice_of(NULL, 0));
	if (f->kind == FRAME_HELLO || f->kind == FRAME_CLOCK) {
		st = tell_clock(l, false);
	} else if (f->kind == FRAME_REQUEST || f->kind == FRAME_IDENTIFIED || f->kind == FRAME_RECALL) {
		st = take_request(l, f);
		client_switch(&l->client);
	} else if (f->kind == FRAME_STATUS && l->gateway != NULL) {
		st = gateway_link_tell_status(l->gateway, false);
	} else if (f->kind == FRAME_TRACE) {
		trace_take(&l->trace, f->payload);
	} else if (f->kind == FRAME_POSITION) {
		st = confirmations_take(&l->confirmations, f);
	} else if (f->kind == FRAME_USES) {
		key_use_take_report(f->payload);
	} else if (f->kind == FRAME_HOT_KEY) {
		st = hot_report_apply(f->payload);
	} else if (f->kind == FRAME_WRITTEN) {
		l->confirmations.tells_writes = true;
	} else if (f->kind == FRAME_SINCE) {
		l->tells_since = true;
	} else if (f->kind == FRAME_CANCEL && v != NULL) {
		cancel_stand_in(v);
	} else if (f->kind == FRAME_READS && v != NULL) {
		v->used_ns = loop_now_ns;
	} else if (f->kind == FRAME_TAKEN && v != NULL && v->busy) {
		set_busy(v, true);
		member_wake(v->member.client, 0);
	}
	return st;
}

/* ---- Protocol */

/* The next portion follows when the last one has left, even if small answers keep the socket full. */
static Status
send_backlogs(LinkClient *l)
{
	const Connection *n = OWNER_OF(l->client.pool.member, Connection, member);
	size_t unsent = queue_bytes(&n->unsent).len;

	if (is_socket_full(l))
		l->portion = 0;
	if (l->backlogs.count == 0 || (is_socket_full(l) && unsent > l->passed))
		return ST_OK;
	l->passed = 0;
	l->portion = min_u64(2 * l->portion + LINK_SMALL_BYTES, 2 * LINK_PIECE_BYTES);
	member_wake(&l->client, 0);
	return backlogs_take(&l->backlogs, &l->client.out, l->client.out.len + l->portion);
}

/*
 * Drops the bytes of a gateway's frame that is too large for a link without a login, after answering it. Returns PARKED
 * while that is being decided.
 */
static Status
skip_refused_frames(LinkClient *l)
{
	Client *c = &l->client;

	for (;;) {
		size_t skipped = min_u64(l->skips, c->in.len - c->in_at);
		Slice rest = slice_after(slice_buf(&c->in), c->in_at + skipped);
		Status st = l->skips > skipped ? ST_OK : gateway_link_check_size(l->gateway, rest);
		Frame head;

		l->skips -= skipped;
		c->in_at += skipped;
		if (st == ST_OK || st == ST_PARKED || !frame_peek(rest, &head))
			return st;
		l->skips = head.size;
		KV_TRY(refuse_frame(l, head.id, st));
	}
}

/* Returns true if this node no longer takes the link of a node that has not proved the secret. */
static bool
has_lost_trust(const LinkClient *l)
{
	return l->greeted && l->gateway == NULL && !l->node.proved &&
		   (secret_known() || l->client.door.needs_login);
}

/*
 * The counts of a silent gateway's subscribers are dropped with their idle linked client, although those subscribers
 * miss no message. So when that gateway is heard again, publishers wait a moment for its counts. That
 * moment looks like another loss to each other silent link, so it needs a login, and comes only once in IDLE_NS.
 */
static void
detect_end_of_silence(LinkClient *l)
{
	static uint64_t next_pause_ns;
	uint64_t before_ns = l->heard_ns;

	l->heard_ns = l->client.activity->heard_ns;
	if (l->gateway == NULL || l->client.door.needs_login || l->heard_ns < before_ns + IDLE_NS / 2 ||
		nodestate()->listeners_lost_ms * MS_NS <= before_ns || loop_now_ns < next_pause_ns)
		return;
	nodestate()->listeners_lost_ms = clock_mono_ms();
	next_pause_ns = loop_now_ns + IDLE_NS;
}

static Status
link_server_handle(Client *c)
{
	LinkClient *l = link_of(c);
	bool leaves = is_stopping() || has_lost_trust(l);
	Status st = ST_OK;
	Frame f;

	/* A proxy must not say goodbye, because it cannot know which requests the leader has begun. */
	if (l->proxy != NULL)
		return gateway_proxy_run(l->proxy, is_socket_full(l));
	detect_end_of_silence(l);
	if (leaves && l->busy == 0) {
		c->closing = c->pool.lingers = true;
		KV_TRY(backlogs_take(&l->backlogs, &c->out, SIZE_MAX));
		return frame_put(&c->out, FRAME_GOODBYE, 0, slice_of(NULL, 0));
	}
	while (c->in_at < c->in.len) {
		st = l->gateway != NULL ? skip_refused_frames(l) : ST_OK;
		if (st == ST_PARKED || c->in_at == c->in.len)
			break;
		KV_TRY(st);
		if (!frame_take(slice_after(slice_buf(&c->in), c->in_at),
						l->greeted ? LINK_FRAME_MAX : LOGIN_REQUEST_MAX, &f))
			return status_fail(ST_BAD_REQUEST, "a frame of a link is too large");
		if (f.size == 0) {
			c->receiving.request_since_ns =
				c->receiving.request_since_ns != 0 ? c->receiving.request_since_ns : loop_now_ns;
			break;
		}
		c->receiving.request_since_ns = 0;
		c->in_at += f.size;
		KV_TRY(take_frame(l, &f));
		if (l->proxy != NULL)
			return gateway_proxy_run(l->proxy, false);
	}
	/* On a slow link, the peer's request for a sign of life is stuck after its other requests, so send one unasked. */
	if (l->greeted && c->in_at < c->in.len && c->activity->heard_ns >= l->signed_ns + LINK_SIGN_NS)
		KV_TRY(tell_clock(l, true));
	KV_TRY(send_backlogs(l));
	return status_if_interruption(st);
}

Status
link_check_memory(Client *link)
{
	if (link->protocol != &link_protocol || link_of(link)->gateway == NULL)
		return ST_OK;
	return gateway_link_check_reader(link_of(link)->gateway);
}

/* Anybody can open a link, so it needs a login for that (rule Y6). A proxy bounds its queue itself. */
bool
link_has_large_queue(Client *link)
{
	return !link->door.needs_login || (link->protocol == &link_protocol && link_of(link)->proxy != NULL);
}

static Client *
link_server_begin(void)
{
	LinkClient *l = calloc(1, sizeof *l);

	if (l == NULL)
		return NULL;
	list_node_init(&l->backlogs.by_due_time);
	confirmations_begin(&l->confirmations, &l->client);
	return &l->client;
}

static bool
always_from_node(Slice came)
{
	(void) came;
	return true;
}

static Status
link_server_refuse(Buf *out, Slice came, Status code, const char *text)
{
	(void) came;
	(void) code;
	return frame_put(out, FRAME_DECLINE, 0, slice_str(text));
}

static void
link_server_shrink(Client *c, size_t keep)
{
	(void) c;
	(void) keep;
}

static void
link_server_end(Client *c)
{
	LinkClient *l = link_of(c);
	Visitor **entry;

	for (uint64_t i = 0; (entry = entry_of(l, i)) != NULL; i++)
		if (*entry != NULL)
			dismiss_stand_in(*entry);
	gateway_link_free(l->gateway);
	gateway_proxy_free(l->proxy);
	confirmations_end(&l->confirmations);
	backlogs_free(&l->backlogs);
	buf_free(&l->visitors.buf);
}

static const int64_t never = 0;

const Protocol link_protocol = {
	.name = "a link",
	.idle_timeout = &never,
	.from_node = always_from_node,
	.begin = link_server_begin,
	.handle = link_server_handle,
	.refuse = link_server_refuse,
	.shrink = link_server_shrink,
	.end = link_server_end,
};
