/*
 * relay_dial.c - opens a relay to the leader for the calls of etcd's API, step by step and without a wait (rule Q1).
 *
 * A *relay* is the connection on which a follower forwards its client's requests. An etcd client has many calls under
 * way in one process, and a blocking connect would stall them all. So the name lookup, the connection and each exchange
 * of the greeting are stages of a state machine, each with its own timeout.
 */
#include <stdlib.h>

#include "common/kv_assert.h"
#include "dialer.h"
#include "port/clock.h"
#include "port/tls.h"
#include "relay_internal.h"

/* The timeout for connecting to each address, and for each answer. */
#define STEP_NS (1000 * MS_NS)
#define LOOKUP_NS (10000 * MS_NS)

/* Each stage from DIAL_SAYS_HELLO to DIAL_OFFERS_CALLS waits for the answer to one request. */
typedef enum DialStage {
	DIAL_LOOKS_UP,
	DIAL_CONNECTS,
	DIAL_SAYS_HELLO,
	DIAL_SPEAKS,
	DIAL_READS_CLOCK,
	DIAL_ASKS_WHO,
	/* After this stage, the leader takes only calls of etcd's API on the connection. */
	DIAL_OFFERS_CALLS,
	DIAL_DONE,
	DIAL_FAILED
} DialStage;

typedef struct RelayDial {
	DialStage stage;
	uint64_t step_ends_ns;
	/* The connection goes to the address at which nodes reach the leader, and not to the advertised one. */
	bool direct;
	Dialer dialer;
	Speech speech;
} RelayDial;

static void
enter_stage(RelayDial *d, DialStage stage)
{
	d->stage = stage;
	d->step_ends_ns = clock_mono_ns() + (stage == DIAL_LOOKS_UP ? LOOKUP_NS : STEP_NS);
}

/* ---- the socket */

static void
connect_next(Relay *r)
{
	int fd = dialer_next(&r->dial->dialer);

	relay_close(r);
	r->open = fd >= 0;
	if (r->open)
		conn_open(&r->conn, fd);
	enter_stage(r->dial, r->open ? DIAL_CONNECTS : DIAL_FAILED);
}

static void
look_at_socket(Relay *r)
{
	RelayDial *d = r->dial;
	int ready = conn_wait(&r->conn, CONN_WRITE, 0);

	if (ready == 0 && clock_mono_ns() < d->step_ends_ns)
		return;
	if (ready > 0 && net_connect_end(r->conn.fd) == ST_OK &&
		tls_connect_node(&r->conn, d->dialer.host, r->plain))
		enter_stage(d, relay_binary_put_hello(&r->requests) == ST_OK ? DIAL_SAYS_HELLO : DIAL_FAILED);
	else
		connect_next(r);
}

/* ---- the greeting */

static void
send_step(Relay *r, DialStage stage, ProtoCommand command, Slice payload)
{
	enter_stage(r->dial, relay_binary_put(&r->requests, command, payload) == ST_OK ? stage : DIAL_FAILED);
}

static void
ask_next(Relay *r)
{
	const Speech *s = &r->dial->speech;

	if (s->step == SPEECH_FAILED)
		r->dial->stage = DIAL_FAILED;
	else if (s->step != SPEECH_DONE)
		send_step(r, DIAL_SPEAKS, PROTO_AUTH, s->question);
	else if (r->cutoff.support == CUTOFF_NOT_ASKED)
		send_step(r, DIAL_READS_CLOCK, PROTO_AUTH, relay_clock_question());
	else if (r->dial->direct && r->dial->stage != DIAL_ASKS_WHO)
		send_step(r, DIAL_ASKS_WHO, PROTO_AUTH, relay_who_question());
	else
		send_step(r, DIAL_OFFERS_CALLS, PROTO_ETCD, slice_of(NULL, 0));
}

static void
take_auth(Relay *r, Slice answer)
{
	RelayDial *d = r->dial;

	if (d->stage == DIAL_ASKS_WHO && !relay_is_own_cluster(answer)) {
		d->stage = DIAL_FAILED;
		return;
	}
	if (d->stage == DIAL_SPEAKS)
		speech_take(r, &d->speech, answer);
	else if (d->stage == DIAL_READS_CLOCK && !relay_take_clock(r, answer))
		speech_begin(r, &d->speech, true, true);
	ask_next(r);
}

static void
take_answer(Relay *r, const ProtoHeader *h, Slice answer)
{
	RelayDial *d = r->dial;
	bool asked;

	if (d->stage == DIAL_SAYS_HELLO && relay_binary_take_hello(r, h, answer, &asked)) {
		speech_begin(r, &d->speech, true, asked);
		ask_next(r);
	} else if (d->stage == DIAL_OFFERS_CALLS) {
		r->unsupported = h->status == ST_UNKNOWN_COMMAND;
		d->stage = h->status == ST_OK ? DIAL_DONE : DIAL_FAILED;
	} else if (d->stage != DIAL_SAYS_HELLO && h->type == (PROTO_AUTH | PROTO_ANSWER)) {
		take_auth(r, h->status == ST_OK ? answer : slice_of(NULL, 0));
	} else {
		d->stage = DIAL_FAILED;
	}
}

static bool
has_unsent(const Relay *r)
{
	return r->sent < r->requests.len;
}

static void
advance_exchange(Relay *r)
{
	while (r->dial->stage < DIAL_DONE) {
		ProtoHeader h;
		size_t len = 0;
		Slice answer;

		if ((has_unsent(r) && !relay_send(r)) || (!has_unsent(r) && !relay_receive(r)) ||
			(r->in.len > 0 && !relay_binary_frame(relay_heard(r), &h, &len)))
			r->dial->stage = DIAL_FAILED;
		if (len == 0 || r->dial->stage == DIAL_FAILED)
			return;
		answer = slice_of(relay_heard(r).data + PROTO_HEADER_SIZE, h.length);
		r->in_at += len;
		take_answer(r, &h, answer);
	}
}

/* ---- all steps */

void
relay_dial_begin(Relay *r)
{
	KV_DEBUG_ASSERT(!r->open && r->dial == NULL && r->in.len == 0 && r->requests.len == 0);
	r->unsupported = false;
	r->dial = calloc(1, sizeof *r->dial);
	if (r->dial == NULL)
		return;
	r->dial->direct = relay_leader_address(r->address);
	if (r->address[0] != '\0')
		dialer_begin(&r->dial->dialer, r->address);
	enter_stage(r->dial, DIAL_LOOKS_UP);
}

void
relay_dial_end(Relay *r)
{
	if (r->dial == NULL)
		return;
	if (r->dial->stage != DIAL_DONE)
		relay_close(r);
	r->requests.len = r->sent = 0;
	free(r->dial);
	r->dial = NULL;
}

bool
relay_dial_step(Relay *r)
{
	RelayDial *d = r->dial;
	uint64_t now_ns = clock_mono_ns();

	if (d == NULL)
		return true;
	if (d->stage == DIAL_LOOKS_UP && dialer_is_ready(&d->dialer))
		connect_next(r);
	if (d->stage == DIAL_CONNECTS)
		look_at_socket(r);
	if (d->stage > DIAL_CONNECTS)
		advance_exchange(r);
	if (d->stage < DIAL_DONE && now_ns < d->step_ends_ns)
		return false;
	if (d->stage == DIAL_DONE)
		relay_record_accepted(r);
	else
		relay_switch_leader_address();
	if (d->stage != DIAL_DONE && r->open)
		relay_record_rejected(r);
	relay_dial_end(r);
	return true;
}

bool
relay_dial_awaits_bytes(const Relay *r)
{
	return r->dial->stage > DIAL_CONNECTS &&
		   conn_needs(&r->conn, has_unsent(r) ? CONN_WRITE : CONN_READ) == CONN_READ;
}
