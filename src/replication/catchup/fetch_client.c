/*
 * fetch_client.c - a small client of the client protocol (doc/dev/protocol.md).
 *
 * A replica that is far behind copies log and table files from another node, and so does a backup. They ask at the
 * client port, so that an ordinary server process reads the files, and the process that runs Raft never does. Requests
 * to other shards use this client, too (replication/shard_client.h).
 *
 * It blocks in poll(), by default for at most FETCH_ANSWER_MS without a byte. It uses no locks or shared memory, so it
 * also works outside the server.
 */
#include <stdio.h>
#include <string.h>

#include "common/kv_assert.h"
#include "common/proto.h"
#include "common/release.h"
#include "fetch_internal.h"
#include "port/clock.h"
#include "port/net.h"
#include "port/net_unix.h"
#include "port/tls.h"
#include "replication/address.h"

#define FETCH_CONNECT_MS 3000
/* The default time limit for the next byte. It is long, because a leader's disk may be slow. */
#define FETCH_ANSWER_MS 10000
/*
 * An answer that takes this long counts as slow. That suffices for a megabyte from the page cache over a fast network.
 */
#define FETCH_CALM_US 2000
#define FETCH_REST_MAX_US 50000
#define FETCH_NAME "kvd fetcher"
/* The fixed size of the answer to HELLO, and the offset of the cluster id in it (doc/dev/protocol.md). */
#define HELLO_HEAD 58
#define AT_CLUSTER_ID 32

static Status
broken(const char *what)
{
	return status_fail(ST_CLOSED, "the connection to the other node %s", what);
}

static Status
lost(const FetchClient *c, ssize_t n)
{
	return n == CONN_END ? broken("was lost")
						 : conn_failed(&c->conn, ST_CLOSED, "the connection to the other node was lost");
}

static unsigned
patience_ms(const FetchClient *c)
{
	return c->answer_ms != 0 ? c->answer_ms : FETCH_ANSWER_MS;
}

/* Waits until the connection can be read or written, as `want` says. Returns TIMEOUT at the deadline. */
static Status
wait_for(const FetchClient *c, int want, uint64_t until_ns)
{
	int ready = conn_wait(&c->conn, want, until_ns);

	if (ready < 0)
		return status_fail_errno(ST_IO_ERROR, "cannot wait for the other node");
	if (ready == 0 && clock_mono_ns() >= until_ns)
		return status_fail(ST_TIMEOUT, "the other node did not answer within %u ms", patience_ms(c));
	/* A signal also ends the wait, and the caller tries again. */
	return ST_OK;
}

static uint64_t
deadline(const FetchClient *c)
{
	return clock_mono_ns() + UINT64_C(1000000) * patience_ms(c);
}

static Status
send_all(FetchClient *c)
{
	uint64_t until = deadline(c);

	for (size_t at = 0; at < c->out.len;) {
		ssize_t n = conn_send(&c->conn, c->out.data + at, c->out.len - at);

		if (n == CONN_BROKEN)
			return lost(c, n);
		if (n < 0) {
			KV_TRY(wait_for(c, CONN_WRITE, until));
			continue;
		}
		until = deadline(c);
		at += (size_t) n;
	}
	return ST_OK;
}

/* Receives until c->in has `want` bytes. */
static Status
receive(FetchClient *c, size_t want)
{
	uint64_t until = deadline(c);

	KV_TRY(buf_reserve(&c->in, want - (want < c->in.len ? want : c->in.len)));
	while (c->in.len < want) {
		ssize_t n = conn_recv(&c->conn, c->in.data + c->in.len, want - c->in.len);

		if (n == CONN_END || n == CONN_BROKEN)
			return lost(c, n);
		if (n < 0) {
			KV_TRY(wait_for(c, CONN_READ, until));
			continue;
		}
		until = deadline(c);
		c->in.len += (size_t) n;
	}
	return ST_OK;
}

/*
 * Converts the other node's error answer to a status. Only NOT_FOUND and CONDITION_FAILED keep their code. The rest
 * become CLOSED, so that they are not mistaken for this node's own failures.
 */
static Status
told(const ProtoHeader *h, const uint8_t *payload)
{
	int len = h->length > 8 ? (int) (h->length - 8) : 0;
	const char *text = len > 0 ? (const char *) payload + 8 : "";

	if (h->status == ST_NOT_FOUND || h->status == ST_CONDITION_FAILED)
		return status_fail((Status) h->status, "%.*s", len, text);
	return status_fail(ST_CLOSED, "the other node answered %s: %.*s", status_name(h->status), len, text);
}

const char *
fetch_client_refusal(Status refusal)
{
	const char *name = status_name(refusal), *found = strstr(status_detail(), name);

	return found != NULL && strncmp(found + strlen(name), ": ", 2) == 0 ? found + strlen(name) + 2 : NULL;
}

Status
fetch_client_ask(FetchClient *c, int command, Slice payload)
{
	size_t at;
	Status st;

	c->out.len = 0;
	c->command = command;
	/* c->call takes one request at a time, so with it the request is sent when its answer is wanted. */
	if (c->call != NULL)
		return buf_append_slice(&c->out, payload);
	st = proto_begin(&c->out, &at);
	if (st == ST_OK)
		st = buf_append_slice(&c->out, payload);
	if (st == ST_OK) {
		proto_finish(&c->out, at, ++c->id, (uint8_t) command, 0);
		c->unanswered++;
		st = send_all(c);
	}
	if (st != ST_OK)
		fetch_client_close(c);
	return st;
}

static Status
take_answer(FetchClient *c, Slice *answer, bool *in_step)
{
	ProtoHeader h;

	*in_step = false;
	c->in.len = 0;
	KV_TRY(receive(c, PROTO_HEADER_SIZE));
	proto_get_header(c->in.data, &h);
	if (h.length > KV_FRAME_MAX)
		return broken("brought an unexpected answer");
	KV_TRY(receive(c, PROTO_HEADER_SIZE + (size_t) h.length));
	if (!proto_crc_ok(c->in.data, &h))
		return broken("brought a damaged answer");
	c->unanswered--;
	*in_step = h.id == c->id - c->unanswered && h.type == (c->command | PROTO_ANSWER);
	if (h.status != ST_OK)
		return told(&h, c->in.data + PROTO_HEADER_SIZE);
	if (!*in_step)
		return broken("brought an unexpected answer");
	*answer = slice_of(c->in.data + PROTO_HEADER_SIZE, h.length);
	return ST_OK;
}

Status
fetch_client_answer(FetchClient *c, Slice *answer)
{
	uint64_t begun_ns = clock_mono_ns();
	bool in_step = true;
	Status st = c->call != NULL ? c->call(c->arg, c->command, slice_buf(&c->out), answer)
								: take_answer(c, answer, &in_step);

	c->took_us = (clock_mono_ns() - begun_ns) / 1000;
	c->took_us -= c->took_us < c->distance_us ? c->took_us : c->distance_us;
	c->slow = (uint8_t) (c->slow << 1 | (c->took_us >= FETCH_CALM_US));
	if (!in_step)
		fetch_client_close(c);
	return st;
}

Status
fetch_client_call(FetchClient *c, int command, Slice payload, Slice *answer)
{
	uint64_t begun_ns = clock_mono_ns(), us;

	KV_TRY(fetch_client_ask(c, command, payload));
	KV_TRY(fetch_client_answer(c, answer));
	us = (clock_mono_ns() - begun_ns) / 1000;
	if (c->call == NULL && (c->distance_us == 0 || us < c->distance_us))
		c->distance_us = us;
	return ST_OK;
}

uint64_t
fetch_client_rest_us(const FetchClient *c)
{
	if (c->took_us < FETCH_CALM_US)
		return 0;
	return c->took_us < FETCH_REST_MAX_US ? c->took_us : FETCH_REST_MAX_US;
}

bool
fetch_client_is_slowed(const FetchClient *c)
{
	return __builtin_popcount(c->slow) >= 4;
}

Status
fetch_client_ask_bytes(FetchClient *c, uint64_t number, uint64_t at, uint32_t n)
{
	uint8_t ask[24] = { 0 };

	KV_DEBUG_ASSERT(n <= FETCH_CHUNK);
	put_u64(ask, number);
	put_u64(ask + 8, at);
	put_u32(ask + 16, n);
	c->bytes = n;
	return fetch_client_ask(c, PROTO_SNAPSHOT_READ, slice_of(ask, sizeof ask));
}

Status
fetch_client_take_bytes(FetchClient *c, Buf *own, Slice *bytes)
{
	Status st = fetch_client_answer(c, bytes);
	Buf taken = c->in;

	c->was_given_up = st == ST_NOT_FOUND;
	if (c->was_given_up)
		return status_fail(ST_CLOSED,
						   "the other node had to remove the files that are being copied: its disk is full");
	KV_TRY(st);
	if (bytes->len != c->bytes)
		return status_fail(ST_CORRUPT, "the other node's file is shorter than its list says");
	/* With c->call, the answer is in memory that belongs to the caller. */
	if (c->call != NULL) {
		KV_TRY(buf_set(own, *bytes));
		*bytes = slice_buf(own);
		return ST_OK;
	}
	c->in = *own;
	*own = taken;
	return ST_OK;
}

void
fetch_client_report_damage(FetchClient *c, uint64_t number)
{
	uint8_t ask[24] = { [20] = 1 };
	char why[STATUS_DETAIL_MAX];
	Status st = ST_OK;
	Slice unused;

	snprintf(why, sizeof why, "%s", status_detail());
	put_u64(ask, number);
	while (st == ST_OK && c->unanswered > 0)
		st = fetch_client_answer(c, &unused);
	if (st == ST_OK)
		(void) !fetch_client_call(c, PROTO_SNAPSHOT_READ, slice_of(ask, sizeof ask), &unused);
	(void) status_fail(ST_CORRUPT, "%s", why);
}

Status
fetch_client_release_through(FetchClient *c, uint64_t number)
{
	uint8_t ask[24] = { [20] = 2 };
	Slice unused;

	put_u64(ask, number);
	return fetch_client_call(c, PROTO_SNAPSHOT_READ, slice_of(ask, sizeof ask), &unused);
}

static Status
greet(FetchClient *c, Control *self)
{
	uint8_t hello[10 + sizeof FETCH_NAME - 1] = { 0 };
	Slice answer = { NULL, 0 };

	memcpy(hello, PROTO_MAGIC, 4);
	put_u16(hello + 4, PROTO_VERSION);
	/* A follower that catches up must not wait for clients to free a connection. */
	put_u16(hello + 6, PROTO_HELLO_ADMIN);
	put_u16(hello + 8, sizeof FETCH_NAME - 1);
	memcpy(hello + 10, FETCH_NAME, sizeof FETCH_NAME - 1);
	KV_TRY(fetch_client_call(c, PROTO_HELLO, slice_of(hello, sizeof hello), &answer));
	if (answer.len < HELLO_HEAD)
		return broken("brought an unexpected answer");
	KV_TRY(release_check(slice_after(answer, HELLO_HEAD)));
	snprintf(c->release, sizeof c->release, "%.*s", (int) (answer.len - HELLO_HEAD),
			 (const char *) answer.data + HELLO_HEAD);
	if (control_blank(self))
		memcpy(self->cluster_id, answer.data + AT_CLUSTER_ID, sizeof self->cluster_id);
	if (memcmp(answer.data + AT_CLUSTER_ID, self->cluster_id, sizeof self->cluster_id) != 0)
		return status_fail(ST_FOREIGN, "the node at this address belongs to another cluster");
	return fetch_prove(c, self, answer);
}

Status
fetch_client_open(FetchClient *c, const char *address, const Control *self)
{
	Control same = *self;

	return fetch_client_meet(c, address, &same);
}

/* Opens a socket to the address. kvctl may have reached the node by its Unix socket, whose address is PATH:0. */
static Status
dial(const char *address, uint32_t connect_ms, char host[MEMBERSHIP_ADDRESS_MAX + 1], int *fd)
{
	uint16_t port;

	if (net_unix_is_path(address) && slice_has_suffix(slice_str(address), slice_str(":0"))) {
		(void) snprintf(host, MEMBERSHIP_ADDRESS_MAX + 1, "%.*s", (int) strlen(address) - 2, address);
		return net_unix_connect(host, fd);
	}
	KV_TRY(address_split(address, 0, host, &port));
	return net_connect(host, port, connect_ms != 0 ? (int) connect_ms : FETCH_CONNECT_MS, fd);
}

/* Connects, with or without encryption, and does the handshake. */
static Status
meet(FetchClient *c, const char *address, Control *self, bool encrypted)
{
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	const TlsContext *t = encrypted ? tls_node_client() : NULL;
	Status st;
	int fd;

	fetch_client_close(c);
	KV_TRY(dial(address, c->connect_ms, host, &fd));
	net_tune(fd, 0, FETCH_ANSWER_MS);
	/* An abandoned request to another shard must not arrive later. */
	net_reset_on_close(fd);
	conn_open(&c->conn, fd);
	st = t != NULL ? tls_connect(&c->conn, t, host) : ST_OK;
	if (st == ST_OK)
		st = greet(c, self);
	if (st != ST_OK)
		fetch_client_close(c);
	return st;
}

Status
fetch_client_meet(FetchClient *c, const char *address, Control *self)
{
	Status st = meet(c, address, self, tls_nodes() != TLS_NODES_PLAIN);

	/* The other node may not use encryption yet. */
	if (st == ST_CLOSED && tls_nodes() == TLS_NODES_PREFER)
		st = meet(c, address, self, false);
	return st;
}

void
fetch_client_close(FetchClient *c)
{
	c->call = NULL;
	c->unanswered = 0;
	c->distance_us = 0;
	conn_close(&c->conn);
	buf_free(&c->out);
	buf_free(&c->in);
}
