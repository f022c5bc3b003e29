/*
 * peer_out.c - opens the connections to other nodes, does their handshake, and reconnects when they break.
 *
 * Each node sends Raft's messages on connections that it opens itself, one to each other node. A dead node must not
 * delay the heartbeats to the others. So each connection is a non-blocking state machine, which reconnects with
 * exponential backoff. The *user* is the caller of replication/peers.h. A *blank* node has no cluster yet.
 *
 * The consensus worker runs this, or the process that waits in its place on a blank node. After each failed attempt,
 * the node's next known address (*place*) is tried (peer_locations.c).
 *
 * Invariant: the user hears UP and DOWN in turn, beginning with UP; and UP again when a node becomes a member
 * while the connection to it stands.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/config.h"
#include "common/elog.h"
#include "peer_internal.h"
#include "port/clock.h"
#include "replication/address.h"

static PeerOut outs[PEERS_OUT_MAX];
static int high;   /* places from here on were never used: nobody looks at them */
static int polled; /* places that stood in the last poll */

static bool
has_fd(const PeerOut *o)
{
	return o->state == OUT_CONNECTING || o->state == OUT_GREETING || o->state == OUT_UP ||
		   o->state == OUT_FORMING;
}

static PeerLocation *
place(PeerOut *o)
{
	return &o->places.by[o->places.now];
}

static void
enter(PeerOut *o, PeerOutState state)
{
	o->state = state;
	o->began_ns = o->moved_ns = clock_mono_ns();
}

PeerOut *
peer_out_find(uint64_t id)
{
	for (int i = 0; id != 0 && i < high; i++)
		if (outs[i].purpose == PEER_MEMBER && outs[i].id == id)
			return &outs[i];
	return NULL;
}

static PeerOut *
new_out(PeerPurpose purpose, uint64_t id)
{
	for (int i = 0; i < PEERS_OUT_MAX; i++) {
		PeerOut *o = &outs[i];

		if (o->purpose != 0)
			continue;
		*o = (PeerOut){ .id = id,
						.purpose = purpose,
						.conn = CONN_NONE,
						.pause_ms = PEERS_PAUSE_MIN_MS,
						.down_ns = clock_mono_ns() };
		high = i < high ? high : i + 1;
		return o;
	}
	return NULL;
}

/* ---- the end of a connection */

static void
disconnect(PeerOut *o)
{
	conn_close(&o->conn);
	peer_queue_clear(o);
	o->answer_len = 0;
	o->ev_up = false;
	if (o->was_up)
		o->ev_down = true;
	o->was_up = false;
	enter(o, OUT_IDLE);
}

/* Where to try next: all that a name stands for, then the next address that is known of the node. */
static void
move_on(PeerOut *o)
{
	PeerLocation *p = place(o);

	if (++p->to_next >= (unsigned) p->nto) {
		p->to_next = 0;
		(void) locations_next(&o->places);
	}
}

/* Try again later; the pause doubles, and is drawn from [1/2, 1) of itself so that two nodes do not stay in step. */
static void
give_up(PeerOut *o, const char *why)
{
	bool stood = o->state == OUT_UP, formed = o->state == OUT_FORMING;
	PeerLocation *p = place(o);

	o->plain = o->state == OUT_GREETING && !conn_is_plain(&o->conn) && tls_nodes() == TLS_NODES_PREFER;
	disconnect(o);
	if (stood || formed)
		o->down_ns = o->began_ns;
	else
		move_on(o);
	if (o->purpose == PEER_IDENTIFY && p->to_next > 0)
		return; /* not tried everywhere yet: at once */
	o->retry_ns =
		o->began_ns + peers_ms(o->pause_ms / 2) + prng_below(&peer_self.prng, peers_ms(o->pause_ms / 2) + 1);
	o->pause_ms = o->pause_ms * 2 < PEERS_PAUSE_MAX_MS ? o->pause_ms * 2 : PEERS_PAUSE_MAX_MS;
	snprintf(o->trouble, sizeof o->trouble, "%s", why);
	memcpy(p->trouble, o->trouble, sizeof p->trouble);
	/* Nodes that start together miss each other a little at first: that is no news. */
	if (o->purpose != PEER_MEMBER || (!stood && (strcmp(p->trouble, p->logged) == 0 ||
												 o->began_ns - o->down_ns < peers_ms(PEERS_QUIET_MS))))
		return;
	memcpy(p->logged, p->trouble, sizeof p->logged);
	elog(LOG_LEVEL_LOG, "no connection to node %s at %s: %s", o->name, p->address, p->trouble);
}

/*
 * After connect() has failed. When a process ends, its system closes its connections and refuses new ones. A pause or a
 * cut link does neither, a firewall resets instead of closing, and a proxy that runs accepts connections (rule R6).
 */
static void
not_connected(PeerOut *o)
{
	if (errno == ECONNREFUSED && o->hung_up && o->dialled.len == o->reached.len &&
		memcmp(o->dialled.bytes, o->reached.bytes, o->dialled.len) == 0)
		o->ev_gone = true;
	give_up(o, status_detail());
}

void
peer_out_hung_up(uint64_t id, bool hung_up)
{
	PeerOut *o = peer_out_find(id);

	if (o != NULL)
		o->hung_up = hung_up;
}

void
peer_out_free(PeerOut *o)
{
	disconnect(o);
	locations_drop(&o->places);
	buf_free(&o->queue);
	*o = (PeerOut){ .conn = CONN_NONE };
}

void
peer_out_close_all(void)
{
	for (int i = 0; i < high; i++)
		if (outs[i].purpose != 0)
			peer_out_free(&outs[i]);
}

/* ---- who the others are */

/* There is news of where it is, or that it lives: a connection that does not stand is tried now, there first. */
static void
dial_now(PeerOut *o, int first)
{
	if (o->state != OUT_IDLE && o->state != OUT_RESOLVING)
		return;
	enter(o, OUT_IDLE);
	if (first >= 0)
		o->places.now = first;
	o->pause_ms = PEERS_PAUSE_MIN_MS;
	o->retry_ns = 0;
}

static void
set_address(PeerOut *o, const char *name, const char *address)
{
	snprintf(o->name, sizeof o->name, "%s", name);
	if (strcmp(o->places.by[LOCATION_RECORDED].address, address) == 0)
		return;
	if (locations_set(&o->places, LOCATION_RECORDED, address))
		dial_now(o, LOCATION_RECORDED);
}

static void
set_member(PeerOut *o, bool member)
{
	/* When the connection came up, before this, the user had nothing to remember it by. */
	if (member && !o->member && o->was_up)
		o->ev_up = true;
	if (member)
		o->gone_ns = 0;
	else if (o->gone_ns == 0)
		o->gone_ns = clock_mono_ns() + peers_ms(PEERS_LINGER_MS);
	o->member = member;
}

void
peer_out_members(const Membership *m)
{
	char listed[MEMBERSHIP_ADDRESS_MAX + 1];

	for (int i = 0; i < m->n; i++) {
		const Member *node = &m->node[i];
		PeerOut *o = peer_out_find(node->incarnation);

		if (node->incarnation == peer_self.control.node_incarnation)
			continue;
		if (o == NULL)
			o = new_out(PEER_MEMBER, node->incarnation);
		if (o == NULL)
			continue; /* places of nodes that left are free again in a moment; see peer_out_poll() */
		set_address(o, node->name, node->peer_address);
		address_listed(config.cluster_members, node->name, listed);
		(void) locations_set(&o->places, LOCATION_LISTED, listed);
	}
	for (int i = 0; i < high; i++)
		if (outs[i].purpose == PEER_MEMBER)
			set_member(&outs[i], membership_find(m, outs[i].id) != NULL);
}

/* What a node says of its address. Whoever listens everywhere and was not told it says "this machine". */
static const char *
said_by(const PeerHello *h, const char *from, const char *seen)
{
	return place_is_local(h->peer_address) && !place_is_local(from) ? seen : h->peer_address;
}

void
peer_out_guest(const PeerHello *h, const char *from)
{
	PeerOut *o = peer_out_find(h->self);
	char seen[MEMBERSHIP_ADDRESS_MAX + 1];

	if (o == NULL)
		o = new_out(PEER_MEMBER, h->self);
	if (o == NULL || o->member)
		return;
	o->gone_ns = clock_mono_ns() + peers_ms(PEERS_LINGER_MS);
	location_seen(h->peer_address, from, seen);
	set_address(o, h->name, said_by(h, from, seen));
}

void
peer_out_heard(const PeerHello *h, const char *from)
{
	PeerOut *o = peer_out_find(h->self);
	char seen[MEMBERSHIP_ADDRESS_MAX + 1];
	const char *said;

	if (o == NULL || !o->member)
		return;
	location_seen(h->peer_address, from, seen);
	said = said_by(h, from, seen);
	/* It says the same as long as it runs: what stands there is a connection to its former life. */
	if (has_fd(o) && o->places.now == LOCATION_SAID && strcmp(place(o)->address, said) != 0)
		disconnect(o);
	/* A machine that is gone does not even refuse: who is heard from another one is not awaited there any longer. */
	if ((o->state == OUT_CONNECTING || o->state == OUT_GREETING) && o->places.now == LOCATION_SEEN &&
		strcmp(place(o)->address, seen) != 0)
		disconnect(o);
	(void) locations_set(&o->places, LOCATION_SAID, said);
	if (!has_fd(o) || o->places.now != LOCATION_SEEN)
		(void) locations_set(&o->places, LOCATION_SEEN, seen);
	if (o->state == OUT_RESOLVING)
		(void) locations_next(&o->places);
	dial_now(o, -1);
}

void
peer_out_told(uint64_t id, LocationSource by, const char *address)
{
	PeerOut *o = peer_out_find(id);

	if (o != NULL && o->member && !(has_fd(o) && o->places.now == (int) by) &&
		locations_set(&o->places, by, address))
		dial_now(o, (int) by);
}

const char *
peer_out_whereabouts(const PeerOut *o)
{
	if (o->state == OUT_UP && o->places.now != LOCATION_SEEN)
		return o->places.by[o->places.now].address;
	return o->places.by[LOCATION_SAID].address;
}

PeerOut *
peer_out_ask(const char *address)
{
	PeerOut *o;

	for (int i = 0; i < high; i++)
		if (outs[i].purpose == PEER_IDENTIFY &&
			strcmp(outs[i].places.by[LOCATION_RECORDED].address, address) == 0)
			return &outs[i];
	o = new_out(PEER_IDENTIFY, 0);
	if (o != NULL)
		set_address(o, address, address);
	return o;
}

/* ---- sending */

static void
push(PeerOut *o)
{
	const char *why = peer_queue_push(o);

	if (why != NULL)
		give_up(o, why);
}

void
peer_out_flush(void)
{
	for (int i = 0; i < high; i++)
		if (outs[i].state == OUT_UP || outs[i].state == OUT_FORMING || outs[i].state == OUT_GREETING)
			push(&outs[i]);
}

/* The head of the message has announced its bytes and may have left, so only a new connection can do without them. */
void
peer_out_drop_log_beyond(uint64_t to)
{
	for (int i = 0; i < high; i++)
		if (outs[i].state == OUT_UP && outs[i].range_from < outs[i].range_to && outs[i].range_to > to)
			give_up(&outs[i], "the log that waited to be sent was removed");
}

void
peer_out_send(PeerOut *o, const RaftMsg *m)
{
	if (o->state == OUT_UP)
		peer_queue_message(o, m);
}

bool
peer_out_ready(const PeerOut *o)
{
	return o->state == OUT_UP && peer_queue_ready(o);
}

uint64_t
peer_out_send_range(PeerOut *o, const RaftMsg *head, uint64_t to)
{
	uint64_t end = o->state == OUT_UP ? peer_queue_range(o, head, to) : head->pos;

	if (end > head->pos)
		push(o);
	return end;
}

/* ---- connecting */

static void
connect_now(PeerOut *o)
{
	PeerLocation *p;
	Status st;
	int fd = -1;

	if (place(o)->address[0] == '\0')
		(void) locations_next(&o->places);
	p = place(o);
	st = location_find(p);
	if (p->nto == 0 && st == ST_OK) {
		enter(o, OUT_RESOLVING);
		return;
	}
	if (p->nto == 0) {
		give_up(o, status_detail());
		return;
	}
	o->dialled = p->to[p->to_next % (unsigned) p->nto];
	if (net_connect_begin(&o->dialled, &fd) != ST_OK) {
		not_connected(o);
		return;
	}
	conn_open(&o->conn, fd);
	enter(o, OUT_CONNECTING);
}

static void
resolved(PeerOut *o)
{
	Status st = location_take(place(o));

	if (st == ST_OK) {
		connect_now(o);
	} else if (st != ST_BUSY) {
		o->pause_ms = PEERS_PAUSE_MAX_MS; /* looking up a name is dear */
		give_up(o, status_detail());
	}
}

static void
greet(PeerOut *o)
{
	PeerHello h = { .newest = PEER_VERSION,
					.oldest = PEER_VERSION_OLDEST,
					.purpose = (uint8_t) o->purpose,
					.self = peer_self.control.node_incarnation,
					.expected = o->id,
					.config_at = peer_self.at };
	Status st;

	if (net_connect_end(o->conn.fd) != ST_OK) {
		not_connected(o);
		return;
	}
	net_tune(o->conn.fd, PEERS_SEND_BUFFER, (int) peer_self.stall_ms);
	if (!tls_connect_node(&o->conn, o->name, o->plain)) {
		give_up(o, status_detail());
		return;
	}
	memcpy(h.cluster_id, peer_self.control.cluster_id, sizeof h.cluster_id);
	snprintf(h.name, sizeof h.name, "%s", peer_self.name);
	snprintf(h.peer_address, sizeof h.peer_address, "%s", peer_self.peer_address);
	o->hello_len = peer_hello_encode(&h, o->hello);
	o->proved = false;
	st = secret_known() ? peer_proof_add(o->hello, &o->hello_len, slice_of(NULL, 0), 0) : ST_OK;
	if (st != ST_OK || buf_append(&o->queue, o->hello, o->hello_len) != ST_OK) {
		give_up(o, status_detail());
		return;
	}
	enter(o, OUT_GREETING);
	push(o);
}

static void
form(PeerOut *o)
{
	PeerForm f = { .crc_seed = peer_self.control.crc_seed,
				   .wal_segment_size = peer_self.control.wal_segment_size,
				   .at = peer_self.at,
				   .members = peer_self.members };

	memcpy(f.cluster_id, peer_self.control.cluster_id, sizeof f.cluster_id);
	if (peer_form_encode(&f, &o->queue) != ST_OK) {
		give_up(o, status_detail());
		return;
	}
	elog(LOG_LEVEL_LOG, "node %s at %s is new and a member of this cluster: letting it join", o->name,
		 place(o)->address);
	enter(o, OUT_FORMING);
	push(o);
}

/* What a member knows of others that have moved; it may also be the one that refuses us, being not who was meant. */
static void
learn(const PeerAnswer *a)
{
	if (membership_find(&peer_self.members, a->self) == NULL)
		return;
	for (int i = 0; i < a->nmoved; i++)
		peer_out_told(a->moved[i].id, LOCATION_TOLD, a->moved[i].address);
}

static void
stands(PeerOut *o, const PeerAnswer *a)
{
	PeerLocation *p = place(o);

	enter(o, OUT_UP);
	o->said = *a;
	o->reached = o->dialled;
	o->pause_ms = PEERS_PAUSE_MIN_MS;
	o->trouble[0] = '\0';
	for (int i = 0; i < PLACES; i++)
		o->places.by[i].trouble[0] = o->places.by[i].logged[0] = '\0';
	o->ev_up = true;
	elog(LOG_LEVEL_LOG, "connected to node %s at %s%s", o->name, p->address,
		 secret_known() && !o->proved ? "; it does not know the secret of peer_secret_file yet" : "");
	if (strcmp(p->address, o->places.by[LOCATION_RECORDED].address) != 0 && o->member)
		elog(LOG_LEVEL_LOG, "node %s has moved: it was at %s before", o->name,
			 o->places.by[LOCATION_RECORDED].address);
}

/* Does the other node know the secret, if it has to? Then it is told that we do. False: this attempt is over. */
static bool
trusted(PeerOut *o, const PeerAnswer *a, Slice bytes)
{
	Slice hello = slice_of(o->hello, o->hello_len);
	uint8_t proof[SECRET_PROOF];

	if (tls_check_name(&o->conn, o->purpose == PEER_MEMBER ? o->name : a->name) != ST_OK) {
		give_up(o, status_detail());
		return false;
	}
	o->proved = secret_known() && peer_proof_answer(hello, bytes, a);
	if (!o->proved && (a->proof_at > 0 || secret_required())) {
		char why[PEER_TEXT_MAX + 1];

		snprintf(why, sizeof why, "%s",
				 a->code != ST_OK && a->text[0] != '\0'
					 ? a->text
					 : "it does not prove that it knows this cluster's secret: set peer_secret_file there");
		give_up(o, why);
		return false;
	}
	if (!o->proved || a->code != ST_OK || o->purpose != PEER_MEMBER)
		return true;
	peer_proof_last(hello, bytes, 0, proof);
	if (buf_append(&o->queue, proof, sizeof proof) == ST_OK)
		return true;
	give_up(o, status_detail());
	return false;
}

static void
answered(PeerOut *o, const PeerAnswer *a, Slice bytes)
{
	if (!trusted(o, a, bytes))
		return;
	if (o->purpose == PEER_IDENTIFY) {
		o->said = *a;
		disconnect(o);
		o->state = OUT_ANSWERED;
		return;
	}
	learn(a);
	if (a->code == ST_DENIED && a->self == o->id && (o->proved || !secret_known()))
		snprintf(peer_self.heard_notice, sizeof peer_self.heard_notice, "%.*s", FENCE_NOTICE_SIZE - 1,
				 a->text);
	if (a->code != ST_OK) {
		char why[PEER_TEXT_MAX + 1];

		snprintf(why, sizeof why, "%s", a->text[0] != '\0' ? a->text : status_text((int) a->code));
		give_up(o, why);
	} else if (a->self != o->id) {
		give_up(o, "another node has this address");
	} else if (a->blank) {
		form(o);
	} else {
		stands(o, a);
	}
}

/* Why did it leave before its answer? */
static const char *
silence(void)
{
	return secret_known()
			   ? "it closed the connection without an answer; perhaps it does not know this cluster's "
				 "secret (peer_secret_file)"
			   : "it closed the connection without an answer";
}

/* Nothing but the answer to our hello comes back on these connections. */
static void
receive(PeerOut *o)
{
	ssize_t n = conn_recv(&o->conn, o->answer + o->answer_len, sizeof o->answer - o->answer_len);
	PeerAnswer a;
	size_t used;
	Status st;

	if (n == CONN_AGAIN || n == CONN_SIGNAL)
		return;
	if (n <= 0) {
		const char *gone = o->state == OUT_GREETING  ? silence()
						   : o->state == OUT_FORMING ? "it has just joined the cluster and is starting"
													 : "it closed the connection";

		give_up(o, peer_queue_trouble(o, gone));
		return;
	}
	o->answer_len += (size_t) n;
	st = o->state == OUT_GREETING ? peer_answer_decode(slice_of(o->answer, o->answer_len), &a, &used)
								  : ST_PROTOCOL;
	if (st == ST_NOT_FOUND && o->answer_len < sizeof o->answer)
		return;
	if (st != ST_OK || used != o->answer_len) {
		give_up(o, "the server at this address does not speak the peer protocol");
		return;
	}
	o->answer_len = 0;
	answered(o, &a, slice_of(o->answer, used));
}

/* ---- polling */

/* When something is to be done without an event from the socket; 0 never. */
static uint64_t
due(const PeerOut *o)
{
	uint64_t stall = peer_queue_waits(o) ? o->moved_ns + peers_ms(peer_self.stall_ms) : 0;

	switch (o->state) {
	case OUT_IDLE:
		return o->retry_ns > 0 ? o->retry_ns : 1;
	case OUT_RESOLVING:
		return o->began_ns + peers_ms(o->purpose == PEER_MEMBER ? peer_self.greet_ms : PEERS_NAME_MS);
	case OUT_CONNECTING:
	case OUT_GREETING:
	case OUT_FORMING:
		return o->began_ns + peers_ms(peer_self.greet_ms);
	default:
		return stall;
	}
}

static void
on_time(PeerOut *o, uint64_t now)
{
	/* Nobody came back for the answer. */
	if (o->purpose == PEER_IDENTIFY && (o->state == OUT_ANSWERED || o->trouble[0] != '\0')) {
		if (now - o->began_ns > peers_ms(PEERS_LINGER_MS))
			peer_out_free(o);
		return;
	}
	/* One that we do not know yet lasts as long as it is connected to us. */
	if (o->purpose == PEER_MEMBER && !o->member && now >= o->gone_ns) {
		if (!peer_in_ahead(o->id)) {
			peer_out_free(o);
			return;
		}
		o->gone_ns = now + peers_ms(PEERS_LINGER_MS);
	}
	if (o->state == OUT_UP && peers_doubt(&o->conn, o->proved))
		give_up(o, o->proved ? "it is not encrypted yet"
							 : "it has not proved yet that it knows this cluster's secret");
	if (!locations_any(&o->places) || due(o) == 0 || now < due(o))
		return;
	if (o->state == OUT_IDLE)
		connect_now(o);
	else
		give_up(o, o->state == OUT_UP          ? "it stopped reading"
				   : o->state == OUT_RESOLVING ? "the name service did not answer for its address"
											   : "no answer in time");
}

int
peer_out_poll(NetPoll *p, uint64_t *until_ns)
{
	uint64_t now = clock_mono_ns();

	for (int i = 0; i < high; i++) {
		PeerOut *o = &outs[i];

		if (o->purpose != 0 && o->state != OUT_RESOLVING)
			locations_tidy(&o->places);
		if (o->purpose != 0)
			on_time(o, now);
		p[i] = (NetPoll){ .fd = -1 };
		if (o->purpose == 0)
			continue;
		if (o->state == OUT_RESOLVING)
			p[i] = (NetPoll){ .fd = place(o)->lookup.fd, .read = true };
		if (has_fd(o))
			p[i] = (NetPoll){ .fd = o->conn.fd,
							  .conn = &o->conn,
							  .read = o->state != OUT_CONNECTING,
							  .write = o->state == OUT_CONNECTING || peer_queue_waits(o) };
		if (locations_any(&o->places) && o->state != OUT_ANSWERED && due(o) != 0 && due(o) < *until_ns)
			*until_ns = due(o);
	}
	polled = high;
	return high;
}

void
peer_out_polled(const NetPoll *p)
{
	for (int i = 0; i < polled; i++) {
		PeerOut *o = &outs[i];

		if (p[i].fd >= 0 && o->state == OUT_RESOLVING && place(o)->lookup.fd == p[i].fd &&
			(p[i].readable || p[i].broken))
			resolved(o);
		if (p[i].fd < 0 || !has_fd(o) || o->conn.fd != p[i].fd)
			continue;
		if (o->state == OUT_CONNECTING) {
			if (p[i].writable || p[i].broken)
				greet(o);
			continue;
		}
		if (p[i].readable || p[i].broken)
			receive(o);
		if (has_fd(o) && o->state != OUT_CONNECTING && p[i].writable)
			push(o);
	}
}

bool
peer_out_event_waits(void)
{
	for (int i = 0; i < high; i++)
		if (outs[i].ev_down || outs[i].ev_up || outs[i].ev_gone)
			return true;
	return false;
}

bool
peer_out_event(PeerEvent *out)
{
	for (int i = 0; i < high; i++) {
		PeerOut *o = &outs[i];

		if (o->ev_gone) {
			o->ev_gone = false;
			*out = (PeerEvent){ .kind = PEER_EV_GONE, .id = o->id };
			return true;
		}
		if (!o->ev_down && !o->ev_up)
			continue;
		*out = (PeerEvent){ .kind = o->ev_down ? PEER_EV_DOWN : PEER_EV_UP, .id = o->id };
		if (o->ev_down) {
			o->ev_down = false;
		} else {
			o->ev_up = false;
			o->was_up = true;
		}
		return true;
	}
	return false;
}
