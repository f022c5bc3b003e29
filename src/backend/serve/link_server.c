/*
 * link_server.c - the receiving end of another node's link. A pool backend.
 *
 * The link is a connection with a protocol of its own. Each id on it gets a linked client, which is a member as any
 * other. All frames that have come are read before any of those runs, so a request that was cancelled in time
 * never does.
 */
#include <stdlib.h>

#include "backend/login.h"
#include "backend/ops.h"
#include "backend/pool_shared.h"
#include "backend/relay.h"
#include "backend/seat.h"
#include "client_life.h"
#include "common/config.h"
#include "connection.h"
#include "first_bytes.h"
#include "ipc/childsig.h"
#include "ipc/cutoff.h"
#include "ipc/rare_way.h"
#include "linked.h"
#include "port/net.h"
#include "replication/replstate.h"
#include "storage/shard.h"

#define IDLE_NS (5000 * MS_NS) /* then a linked client is freed, unless it is subscribed */
#define KEEP_BYTES 16384
/* A node is greeted after four frames. Anybody can send more, and leave their answers unread. */
#define OPENING_FRAMES_MAX 8

typedef struct LinkClient {
	Client client; /* comes first */
	NodeLogin node;
	bool greeted;
	int opening_frames;
	Buf visitors; /* Visitor *[], by the lower half of their ids */
	int busy;     /* so many of them have a frame */
} LinkClient;

/* The member of a linked client. */
typedef struct Visitor {
	PoolMember member;
	LinkClient *link; /* NULL: it is freed when it runs next */
	uint64_t id;
	bool busy;
	sig_atomic_t continues;
	size_t untaken; /* bytes of its pieces since the last FRAME_TAKEN */
	uint64_t used_ns;
	size_t sender_len;
	uint8_t sender[RELAY_SPOKEN_MAX];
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

/* NULL: the table does not reach so far. */
static Visitor **
entry_of(const LinkClient *l, uint64_t id)
{
	return (uint32_t) id < l->visitors.len / sizeof(Visitor *)
			   ? (Visitor **) (void *) l->visitors.data + (uint32_t) id
			   : NULL;
}

static Visitor *
find(const LinkClient *l, uint64_t id)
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
	v->untaken = 0;
	v->member.client->congested = false;
	if (is_stopping())
		member_wake(&v->link->client, 0);
}

static void
dismiss(Visitor *v)
{
	set_busy(v, false);
	*entry_of(v->link, v->id) = NULL;
	v->link = NULL;
	member_wake(v->member.client, 0);
}

/* Client.send() */
static Status
send_piece(Client *c)
{
	Visitor *v = OWNER_OF(c->member, Visitor, member);

	v->untaken += c->out.len;
	c->congested = v->untaken >= LINK_WINDOW_BYTES;
	connection_send_soon(&v->link->client);
	return linked_put_piece(c, v->id, &v->link->client.out);
}

/* A stop ends a wait for a change, which has done nothing. So the other node may ask elsewhere. */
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
	c->refused = ST_NOT_LEADER;
	c->in.len = c->in_at;
	return ST_OK;
}

static void
finish_frame(Visitor *v, Status st)
{
	Client *c = v->member.client, *link = &v->link->client;

	connection_send_soon(link);
	if (linked_put_end(c, st, v->id, &link->out) != ST_OK) {
		link->closing = true;
		member_wake(link, 0);
	}
	set_busy(v, false);
	client_shrink(c, KEEP_BYTES);
	if (st != ST_OK || c->closing)
		dismiss(v);
}

/* MemberKind.run() */
static void
run_visitor(PoolMember *m)
{
	Visitor *v = OWNER_OF(m, Visitor, member);
	const Client *c = m->client;

	if (v->link == NULL) {
		member_remove(m);
		free(v);
		return;
	}
	if (v->busy && !c->congested) {
		Status st = run_frame(v);

		if (st != ST_OK || !client_is_parked(c))
			finish_frame(v, st);
	}
	if (v->link == NULL || v->busy || c->subscribed)
		return;
	if (loop_now_ns >= v->used_ns + IDLE_NS)
		dismiss(v);
	else
		member_wake_at(m, v->used_ns + IDLE_NS);
}

static Status
make_entry(LinkClient *l, uint64_t id)
{
	size_t len = ((size_t) (uint32_t) id + 1) * sizeof(Visitor *);

	if (len <= l->visitors.len)
		return ST_OK;
	KV_TRY(buf_reserve(&l->visitors, len - l->visitors.len));
	memset(l->visitors.data + l->visitors.len, 0, len - l->visitors.len);
	l->visitors.len = len;
	return ST_OK;
}

/* It replaces the earlier client with this index. NULL: there is no memory. */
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
		dismiss(*entry);
	*entry = v;
	v->link = l;
	v->id = id;
	c->linked = true;
	c->send = send_piece;
	client_stand_in(-1, 0, l->client.activity->address);
	return v;
}

/* my_client gets the identity that the link may claim for it. */
static Status
take_sender(Visitor *v, const Identity *of_link, Slice sender)
{
	if (v->sender_len > 0 && slice_eq(sender, slice_of(v->sender, v->sender_len)))
		return ST_OK;
	if (sender.len < PROTO_AUTH_HEAD || sender.len > sizeof v->sender || sender.data[0] != RELAY_SPEAK_STEP)
		return status_fail(ST_BAD_REQUEST, "a frame of a link names no client");
	identity_become(of_link);
	KV_TRY(login_node(my_client, &v->link->node, sender, &my_client->out));
	memcpy(v->sender, sender.data, sender.len);
	v->sender_len = sender.len;
	return ST_OK;
}

/* ---- frames */

/* It changes my_client. */
static Status
take_request(LinkClient *l, const Frame *f)
{
	const Identity *of_link = identity();
	Visitor *v = find(l, f->id);
	const Protocol *protocol;
	RequestFrame q;

	if (!frame_read_request(f->payload, &q) || (protocol = protocol_by_setting(q.protocol)) == NULL ||
		(uint32_t) f->id >= LINK_INDEXES ||
		(v != NULL && (v->busy || v->member.client->protocol != protocol)))
		return status_fail(ST_BAD_REQUEST, "a frame of a link is malformed");
	if (is_stopping() || rare_way_is_forced(RARE_REFUSE))
		return frame_put_answer(&l->client.out, f->id, &(AnswerFrame){ .end = ANSWER_NOT_LEADER });
	if (v == NULL && (v = new_visitor(l, f->id, protocol)) == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a forwarded request");
	client_switch(v->member.client);
	KV_TRY(take_sender(v, of_link, q.sender));
	my_client->never_early = l->client.never_early; /* the context may set it for this frame */
	KV_TRY(linked_begin(&q, true));
	v->continues = loop_continues;
	set_busy(v, true);
	member_wake(my_client, 0);
	l->client.activity->requests++;
	return ST_OK;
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

/* Nodes without a secret can prove nothing, so they take each other's word as far as an anonymous client's. */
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

/* A server with another data directory may stand at the address of a shard. */
static bool
greet(LinkClient *l, uint64_t shard)
{
	uint64_t number;
	const Ownership *o = shard != 0 ? shard_table(&number) : NULL;

	l->greeted = is_trusted(l) && (shard == 0 || (o != NULL && o->self == shard));
	l->client.never_early = shard != 0; /* its clients do not know this shard's terms (rule Z4) */
	if (l->greeted) {
		activity_set_node();
		pool_count(&my_pool->links, 1);
	}
	return l->greeted;
}

static Status
take_frame(LinkClient *l, const Frame *f)
{
	Visitor *v = find(l, f->id);
	Status st = ST_OK;

	if (!l->greeted && ++l->opening_frames > OPENING_FRAMES_MAX)
		return status_fail(ST_BAD_REQUEST, "the other end of a link has not proved that it is a node");
	if (!l->greeted && f->kind == FRAME_AUTH)
		return take_auth(l, f->payload);
	if (!l->greeted && (f->kind != FRAME_HELLO || !greet(l, f->id)))
		return frame_put(&l->client.out, FRAME_DECLINE, 0, slice_of(NULL, 0));
	if (f->kind == FRAME_HELLO || f->kind == FRAME_CLOCK) {
		st = frame_put(&l->client.out, FRAME_CLOCK, clock_mono_ns() / MS_NS, slice_of(NULL, 0));
	} else if (f->kind == FRAME_REQUEST) {
		st = take_request(l, f);
		client_switch(&l->client);
	} else if (f->kind == FRAME_CANCEL && v != NULL) {
		dismiss(v);
	} else if (f->kind == FRAME_TAKEN && v != NULL && v->busy) {
		set_busy(v, true);
		member_wake(v->member.client, 0);
	}
	return st;
}

/* ---- Protocol */

static Status
handle(Client *c)
{
	LinkClient *l = link_of(c);
	bool leaves = is_stopping() || (l->greeted && !l->node.proved && (secret_known() || c->door.stranger));
	Frame f;

	if (leaves && l->busy == 0) {
		c->closing = c->lingers = true;
		return frame_put(&c->out, FRAME_GOODBYE, 0, slice_of(NULL, 0));
	}
	while (c->in_at < c->in.len) {
		if (!frame_take(slice_after(slice_buf(&c->in), c->in_at),
						l->greeted ? LINK_FRAME_MAX : LOGIN_REQUEST_MAX, &f))
			return status_fail(ST_BAD_REQUEST, "a frame of a link is too large");
		if (f.size == 0) {
			c->request_since_ns = c->request_since_ns != 0 ? c->request_since_ns : loop_now_ns;
			break;
		}
		c->request_since_ns = 0;
		c->in_at += f.size;
		KV_TRY(take_frame(l, &f));
	}
	return ST_OK;
}

static Client *
begin(void)
{
	LinkClient *l = calloc(1, sizeof *l);

	return l != NULL ? &l->client : NULL;
}

static bool
always_from_node(Slice came)
{
	(void) came;
	return true;
}

static Status
refuse(Buf *out, Slice came, Status code, const char *text)
{
	(void) came;
	(void) code;
	return frame_put(out, FRAME_DECLINE, 0, slice_str(text));
}

static void
shrink(Client *c, size_t keep)
{
	(void) c;
	(void) keep;
}

static void
end(Client *c)
{
	LinkClient *l = link_of(c);
	Visitor **entry;

	for (uint64_t i = 0; (entry = entry_of(l, i)) != NULL; i++)
		if (*entry != NULL)
			dismiss(*entry);
	buf_free(&l->visitors);
}

static const int64_t never = 0;

const Protocol link_protocol = {
	.name = "a link",
	.idle_timeout = &never,
	.from_node = always_from_node,
	.begin = begin,
	.handle = handle,
	.refuse = refuse,
	.shrink = shrink,
	.end = end,
};
