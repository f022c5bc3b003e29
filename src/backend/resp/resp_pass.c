/*
 * resp_pass.c - requests of Redis clients on their way to the leader.
 *
 * A write that has left and got no answer is not sent again: its client is told that the outcome is unknown, by an
 * error after which clients repeat nothing.
 */
#include "resp_pass.h"

#include <stdio.h>

#include "ipc/procslot.h"
#include "port/clock.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_length.h"

/* So long a client waits for a leader. Libraries for Redis give up sooner than ours. */
#define PATIENCE_MS 10000
#define PAUSE_US 2000 /* between two tries */
/* RelayItem.tag is the number of its answers, and this bit if MOVED is for the client and no reason to try again. */
#define TAG_TAKES_MOVED (UINT64_C(1) << 63)

bool
resp_passes(const RespClient *k)
{
	return !k->passed && !k->link.busy && relay_wanted(false);
}

static RespLink *
link_of(Relay *r)
{
	return (RespLink *) (void *) ((char *) r - offsetof(RespLink, relay));
}

bool
resp_may_retry(RespClient *k)
{
	uint64_t now = clock_mono_ns();

	if (k->passed || !relay_allowed(false))
		return false;
	if (k->moved_since_ns == 0)
		k->moved_since_ns = now;
	if (now - k->moved_since_ns > PATIENCE_MS * UINT64_C(1000000))
		return false;
	procslot_sleep(procslot_prepare_sleep(), PAUSE_US);
	return true;
}

/* ---- the connection ------------------------------------------------------- */

static Status
put_words(Buf *out, const char *first, const char *second, int number)
{
	char text[16];
	Slice arg[3] = { slice_str(first), slice_str(second) };
	int n = second[0] != '\0' ? 2 : 1;

	if (number >= 0) {
		snprintf(text, sizeof text, "%d", number);
		arg[n++] = slice_str(text);
	}
	return resp_put_request(out, arg, n);
}

/* What the other node has to know before the next requests; *n: requests that say so. */
static Status
put_greeting(const RespLink *l, bool fresh, Buf *out, int *n)
{
	const RespClient *k = l->client;

	*n = 0;
	if (fresh) {
		++*n;
		KV_TRY(put_words(out, "KVD", "PASSED", -1));
	}
	if (fresh && l->shard != 0) {
		++*n;
		KV_TRY(put_words(out, "KVD", "SHARD", l->shard));
	}
	if (fresh || l->version != k->version) {
		++*n;
		KV_TRY(put_words(out, "HELLO", "", k->version));
	}
	if (fresh || l->database != k->database) {
		++*n;
		KV_TRY(put_words(out, "SELECT", "", k->database));
	}
	return ST_OK;
}

/* RelayKind.ask(): KVD AUTH has the same payload and answer as AUTH of the binary protocol. */
static bool
ask(Relay *r, Slice payload, Slice *answer, uint64_t deadline_ns)
{
	const Slice words[] = { slice_str("KVD"), slice_str("AUTH"), payload };
	const uint8_t *body = NULL;
	Buf out = { 0 };
	size_t len = 0;
	bool ok = resp_put_request(&out, words, 3) == ST_OK && relay_say(r, slice_buf(&out), deadline_ns);

	buf_free(&out);
	while (ok && len == 0)
		ok = relay_hear(r, deadline_ns) && resp_answer_length(relay_heard(r), &len);
	if (!ok)
		return false;
	if (relay_heard(r).data[0] == '$')
		body = memchr(relay_heard(r).data, '\n', len);
	*answer = slice_of(NULL, 0);
	if (body != NULL && len >= (size_t) (body + 3 - relay_heard(r).data))
		*answer = slice_of(body + 1, len - (size_t) (body + 3 - relay_heard(r).data));
	r->in_at += len;
	return true;
}

/* Does the answer that has come refuse the connection for lack of room? Tells the relay. */
static bool
is_full(Relay *r)
{
	bool full = slice_has_prefix(relay_heard(r), slice_str("-ERR max number of clients"));

	if (full)
		relay_note_full(r);
	return full;
}

/* Before the greeting, which a stranger gets no answer to. */
static bool
speak(Relay *r, bool fresh, uint64_t deadline_ns)
{
	Buf out = { 0 };
	size_t len = 0;
	bool ok = true, asked = false;

	if (fresh && secret_known()) {
		ok = put_words(&out, "KVD", "PASSED", -1) == ST_OK && relay_say(r, slice_buf(&out), deadline_ns);
		buf_free(&out);
		while (ok && len == 0)
			ok = relay_hear(r, deadline_ns) && resp_answer_length(relay_heard(r), &len);
		ok = ok && !is_full(r);
		asked = ok && slice_has_prefix(relay_heard(r), slice_str("+" RESP_PROVE));
		r->in_at += ok ? len : 0;
	}
	return ok && relay_speak(r, &resp_relay_kind, fresh, asked, deadline_ns);
}

/* RelayKind.prepare() */
static bool
greet(Relay *r, bool fresh, uint64_t deadline_ns)
{
	RespLink *l = link_of(r);
	Buf out = { 0 };
	int n;
	bool ok = speak(r, fresh, deadline_ns) && put_greeting(l, fresh, &out, &n) == ST_OK &&
			  (n == 0 || relay_say(r, slice_buf(&out), deadline_ns));

	buf_free(&out);
	while (ok && n > 0) {
		Slice heard = relay_heard(r);
		size_t len = 0;

		ok = heard.len == 0 || (!is_full(r) && resp_answer_length(heard, &len) && heard.data[0] != '-');
		if (ok && len == 0)
			ok = relay_hear(r, deadline_ns);
		r->in_at += ok ? len : 0;
		n -= len > 0;
	}
	l->version = l->client->version;
	l->database = l->client->database;
	return ok;
}

/* Of several answers the last one's place in `in`. False as resp_answer_length(); *len 0: not all have come. */
static bool
last_answer(Slice in, uint64_t answers, size_t *at, size_t *len)
{
	*at = 0;
	for (*len = 0; answers > 0; answers--) {
		*at += *len;
		if (!resp_answer_length(slice_of(in.data + *at, in.len - *at), len))
			return false;
		if (*len == 0)
			return true;
	}
	return true;
}

/* RelayKind.answer() */
static bool
answer_to(const RelayItem *i, Slice in, size_t *len, bool *refused)
{
	size_t at;

	if (!last_answer(in, i->tag & ~TAG_TAKES_MOVED, &at, len))
		return false;
	if (*len == 0)
		return true;
	/* MOVED: its keys are on their way, and that node has not heard where they are. */
	*refused = slice_has_prefix(slice_of(in.data + at, *len), slice_str("-MASTERDOWN ")) ||
			   ((i->tag & TAG_TAKES_MOVED) == 0 &&
				slice_has_prefix(slice_of(in.data + at, *len), slice_str("-MOVED "))) ||
			   slice_has_prefix(slice_of(in.data + at, *len), slice_str("-READONLY "));
	*len += at;
	return true;
}

const RelayKind resp_relay_kind = { .prepare = greet, .ask = ask, .answer = answer_to };

/* ---- requests ------------------------------------------------------------- */

Status
resp_put_argument(Buf *out, Slice arg)
{
	KV_TRY(buf_printf(out, "$%zu\r\n", arg.len));
	KV_TRY(buf_append_slice(out, arg));
	return buf_append(out, "\r\n", 2);
}

Status
resp_put_request(Buf *out, const Slice *arg, int n)
{
	KV_TRY(buf_printf(out, "*%d\r\n", n));
	for (int i = 0; i < n; i++)
		KV_TRY(resp_put_argument(out, arg[i]));
	return ST_OK;
}

Status
resp_pass(RespClient *k, const RespRequest *r)
{
	Relay *relay = &k->link.relay;
	size_t at = relay->requests.len;
	bool write = (r->command->flags & (RESP_WRITE | RESP_ATOMIC)) != 0;
	bool takes_moved = k->routes || r->command->keys.first == 0; /* no node forwards it to another shard */

	KV_TRY(resp_put_request(&relay->requests, r->arg, r->n));
	KV_TRY(relay_add(
		relay, at,
		(RelayItem){ .tag = 1 | (takes_moved ? TAG_TAKES_MOVED : 0), .write = write, .once = write },
		PATIENCE_MS));
	return relay_full(relay) ? resp_pass_on(k) : ST_OK;
}

/* Why there is no answer. */
static Status
outcome(const Relay *relay, const RelayItem *i)
{
	if (i->state == RELAY_LOST)
		return status_fail(ST_OUTCOME_UNKNOWN, "it was sent to %s, and no answer came", relay->silent);
	KV_TRY(relay_had_room(relay));
	return ST_NOT_LEADER;
}

/* Carry out here what was to be passed on, as this node was elected meanwhile. *moved: it has lost that again. */
static Status
run_here(RespClient *k, const RelayItem *i, bool *moved)
{
	size_t mark = k->client.out.len;
	Status st = resp_run_here(k, slice_of(k->link.relay.requests.data + i->at, i->len));

	*moved = k->moved;
	if (!*moved)
		return st;
	k->moved = false;
	k->client.out.len = mark;
	return ST_OK;
}

/* Of one that has an answer, or will have none. */
static Status
put_answer(RespClient *k, const RelayItem *i)
{
	if (i->state == RELAY_DONE || i->state == RELAY_REFUSED)
		return buf_append(&k->client.out, k->link.relay.answers.data + i->answer_at, i->answer_len);
	k->one_way = true; /* it has been tried for long enough */
	return resp_refuse(k, outcome(&k->link.relay, i));
}

Status
resp_send_much(RespClient *k)
{
	return k->client.out.len < OUT_FLUSH_BYTES || k->reply != REPLY_ON ? ST_OK : client_send(&k->client);
}

Status
resp_pass_on(RespClient *k)
{
	Relay *relay = &k->link.relay;
	const RelayItem *i;
	Status st = ST_OK;

	if (k->going != NULL)
		return resp_across_on(k); /* only one of them has any */
	if (relay->items.len == 0 || k->link.busy)
		return ST_OK;
	k->link.busy = true;
	while (st == ST_OK && (i = relay_next(relay, &resp_relay_kind)) != NULL) {
		if (i->state == RELAY_TODO && !relay_wanted(false)) {
			bool moved;

			st = run_here(k, i, &moved);
			if (moved)
				relay_again(relay);
		} else {
			st = put_answer(k, i);
		}
		if (st == ST_OK)
			st = resp_send_much(k);
	}
	relay_clear(relay);
	k->link.busy = false;
	return st;
}

Buf *
resp_pass_begin(RespClient *k, size_t *at)
{
	*at = k->link.relay.requests.len;
	return &k->link.relay.requests;
}

Status
resp_pass_end(RespClient *k, size_t at, int requests, Slice *answer, bool *here)
{
	Relay *relay = &k->link.relay;
	const RelayItem *i;
	size_t from, len;

	KV_TRY(relay_add(relay, at,
					 (RelayItem){ .tag = (uint64_t) requests | TAG_TAKES_MOVED, .write = true, .once = true },
					 PATIENCE_MS));
	i = relay_next(relay, &resp_relay_kind);
	*here = i->state == RELAY_TODO && !relay_wanted(false);
	*answer = slice_of(relay->answers.data + i->answer_at, i->answer_len);
	if (i->state != RELAY_DONE && i->state != RELAY_REFUSED) {
		Status st = *here ? ST_OK : outcome(relay, i);

		relay_clear(relay);
		return st;
	}
	if (last_answer(*answer, (uint64_t) requests, &from, &len))
		*answer = slice_of(answer->data + from, len);
	relay_clear(relay); /* its memory stays */
	return ST_OK;
}
