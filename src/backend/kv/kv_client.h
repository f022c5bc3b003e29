/*
 * kv_client.h - the binary protocol: what its files share. Private to this folder.
 *
 * kvctl, libkv and other nodes speak this protocol (doc/dev/protocol.md). frame.c cuts the input into requests
 * (*frames*), dispatch.c calls a handler for each, and the handler appends its answer. Payloads are decoded in place,
 * to save copies. KvClient embeds the Client that all protocols share, so a pointer to one is a pointer to the other.
 */
#ifndef BACKEND_KV_CLIENT_H
#define BACKEND_KV_CLIENT_H

#include "backend/admin.h"
#include "backend/audit.h"
#include "backend/counters.h"
#include "backend/kv.h"
#include "backend/login.h"
#include "backend/ops.h"
#include "backend/route.h"
#include "backend/slow.h"
#include "common/long_deadline.h"
#include "common/proto_lease.h"
#include "port/secret.h"

/* A client, and what only this protocol has to know of it. */
typedef struct KvClient {
	Client client; /* comes first: kv_client() */
	bool hello_done;
	/* It routes by itself, and looks for the databases 1 to 15 in the last range of database 0. */
	bool has_one_map;
	NodeLogin node;    /* the client may be another node, which proves itself */
	uint32_t together; /* GETs that the last request was answered with, itself included */
	Router router;
	uint64_t log_sent, log_sent_term; /* end and term of the last record that LOG_READ has returned */
} KvClient;

static inline KvClient *
kv_client(Client *c)
{
	return (KvClient *) (void *) c;
}

typedef struct Request {
	ProtoHeader header;
	uint8_t *payload; /* in the client's input; handlers may overwrite what they have decoded */
} Request;

/* ---- frame.c */
typedef enum FrameState {
	FRAME_NONE, /* wait for more */
	FRAME_WHOLE,
	FRAME_REFUSED, /* it will not be served: the rest of it is thrown away */
	FRAME_BROKEN   /* nor will anything behind it: its length can't be trusted */
} FrameState;
/* The next request of the input. *why: of a refusal, with its text. Only the header of a refused one is valid. */
FrameState next_frame(KvClient *k, Request *r, Status *why);
/* The same for the usual case, a whole and sound one. False: nothing has happened, next_frame() knows what to do. */
static inline bool
next_frame_at_once(KvClient *k, Request *r)
{
	Client *c = &k->client;
	size_t have = c->in.len - c->in_at;
	uint8_t *p = c->in.data + c->in_at;

	if (have < PROTO_HEADER_SIZE || c->discard > 0 || !k->hello_done || my_client->door.needs_login)
		return false;
	proto_get_header(p, &r->header);
	if (r->header.length > have - PROTO_HEADER_SIZE || r->header.length > KV_FRAME_MAX ||
		!proto_crc_ok(p, &r->header))
		return false;
	r->payload = p + PROTO_HEADER_SIZE;
	c->in_at += PROTO_HEADER_SIZE + (size_t) r->header.length;
	c->request_since_ns = 0;
	return true;
}

/* ---- commands: append one answer. A failure that is the client's is an answer too; not OK closes the connection. */
typedef Status (*CommandFn)(Client *c, const Request *r);
KV_CHECK Status cmd_hello(Client *c, const Request *r);
KV_CHECK Status cmd_ping(Client *c, const Request *r);
KV_CHECK Status cmd_get(Client *c, const Request *r);
/*
 * The usual GET, for the only request of a batch: *st as cmd_get(). False: something is out of the ordinary or has to
 * be looked at closely. Then nothing has happened.
 */
bool get_at_once(Client *c, const Request *r, Status *st);
KV_CHECK Status cmd_mget(Client *c, const Request *r);
KV_CHECK Status cmd_scan(Client *c, const Request *r);
KV_CHECK Status cmd_count(Client *c, const Request *r);
KV_CHECK Status cmd_watch(Client *c, const Request *r);
KV_CHECK Status cmd_shard_step(Client *c, const Request *r);
KV_CHECK Status cmd_shard_read(Client *c, const Request *r);
KV_CHECK Status cmd_history(Client *c, const Request *r);
KV_CHECK Status cmd_call(Client *c, const Request *r);
bool call_has_id(const Request *r);
KV_CHECK Status cmd_elements(Client *c, const Request *r);
KV_CHECK Status cmd_compact(Client *c, const Request *r);
KV_CHECK Status cmd_etcd(Client *c, const Request *r);
KV_CHECK Status cmd_estimate(Client *c, const Request *r);
KV_CHECK Status cmd_delete_range(Client *c, const Request *r);
KV_CHECK Status cmd_stats(Client *c, const Request *r);
KV_CHECK Status cmd_config(Client *c, const Request *r);
KV_CHECK Status cmd_checkpoint(Client *c, const Request *r);
KV_CHECK Status cmd_lease(Client *c, const Request *r);
KV_CHECK Status cmd_lock(Client *c, const Request *r);
KV_CHECK Status cmd_session(Client *c, const Request *r);
KV_CHECK Status cmd_cluster(Client *c, const Request *r);
KV_CHECK Status cmd_shards(Client *c, const Request *r);
KV_CHECK Status cmd_shard_map(Client *c, const Request *r);
KV_CHECK Status cmd_user(Client *c, const Request *r);

/* ---- dispatch.c */
/* Protocol.handle() */
KV_CHECK Status kv_handle(Client *c);
/* Answer one write or read at once, whatever else is in the input. REQUIRES no write run and no read under way. */
KV_CHECK Status dispatch_here(Client *c, const Request *r);

/* ---- describe.c: for backend/slow.h and backend/monitor.h */
/* False: there is nothing to say of it. */
bool request_describe(const Request *r, RequestSummary *note);
/* REQUIRES monitor_wants(). */
void request_show(const Request *r);
/* slow_end_lap(). r may be NULL. */
void request_end_lap(const SlowBatch *batch, const Request *r, uint32_t requests);
/* Both, after the only request of a batch. */
void request_end_lap_alone(const Request *r);

/* ---- answer.c */
/* Append an answer's error with the last status detail as text. */
KV_CHECK Status answer_error(Client *c, const Request *r, Status code, uint64_t detail);
/* The same, not counted, for a request of which only this is known. type: of the answer. */
KV_CHECK Status answer_refusal(Client *c, uint32_t id, uint8_t type, Status code, uint64_t detail);
/* Begin an answer with status OK; *at for answer_end(). */
KV_CHECK Status answer_begin(Client *c, size_t *at);
void answer_end(Client *c, const Request *r, size_t at);
/* End the answer if all went well, else take back what there is of it and answer with the error. */
KV_CHECK Status answer_done(Client *c, const Request *r, size_t at, Status st);
/* A whole answer with status OK. */
KV_CHECK Status answer_bytes(Client *c, const Request *r, const void *payload, size_t len);
/* As answer_begin(), of a read that is open: with what its freshness puts in front. */
KV_CHECK Status answer_begin_read(Client *c, size_t *at);
/* Where the command's own part of an answer that was begun so at `at` stands. */
uint8_t *answer_at(const Client *c, size_t at);
/* The answer to a GET that found e. */
KV_CHECK Status answer_value(Client *c, const Request *r, const Entry *e);
/* The same for one that asks for attributes. */
KV_CHECK Status answer_value_with_attributes(Client *c, const Request *r, const Entry *e);
/* p: PROTO_ATTRIBUTES_SIZE bytes. */
void put_attributes(uint8_t *p, const Entry *e);
/* REQUIRES a request with a read prefix. How many bytes of attributes does it want with each entry? */
static inline size_t
attributes_size(const Request *r)
{
	return (r->payload[1] & PROTO_READ_ATTRIBUTES) != 0 ? PROTO_ATTRIBUTES_SIZE : 0;
}

/* ---- get_run.c */
/* r, a GET, and those behind it, answered together. *taken false: r is on its own, nothing has happened. */
KV_CHECK Status get_run(Client *c, const Request *r, bool *taken);

/* ---- write.c */
/* Have the request join the run of writes, or answer why it may not. */
KV_CHECK Status write_add(Client *c, const Request *r);
/* Protocol.answer_write(), and the most that it appends for a plain write. */
KV_CHECK Status write_answer(Client *c, const WriteOutcome *o);
#define WRITE_ANSWER_MAX (PROTO_HEADER_SIZE + 8)

/* ---- decode.c: BAD_REQUEST */
/* The prefix of 16 bytes before reads, at the start of the payload. *space: the keyspace of its database. */
KV_CHECK Status decode_read_prefix(const Request *r, ReadOptions *o, uint8_t *space);
/* A stamp alone. */
KV_CHECK Status decode_stamp(Reader *r, WriteOptions *o);
/* The write prefix and the stamp behind it, if there is one. */
KV_CHECK Status decode_write_prefix(Reader *r, WriteOptions *o, uint8_t *space);
/*
 * The slots of a range whose bounds are decoded, and where it goes on, if they are given: the rest of the request.
 * Else: may it be without? BAD_REQUEST, KEY_TOO_LARGE.
 */
KV_CHECK Status decode_slots(Reader *r, KeyRange *range, bool given);

/* ---- routing.c */
/* RouteRequest.tag. has_version: the answer begins with the version that the write has made. */
#define ROUTING_TAG(command, has_version, id)                                                                \
	((uint64_t) (has_version) << 40 | (uint64_t) (command) << 32 | (id))
/* The key that decides the request's shard: its only one, or the first. False: there is none. */
bool routing_key(const Request *r, Slice *key);
/* The Redis database that its prefix names; 0 if it has none. */
int routing_database(const Request *r);
/* Does it run here, together with others? Else *place is for route_add(), or ROUTE_HERE for route_run(). */
bool routing_stays(const KvClient *k, const Request *r, RouteDestination *place);
/* For route_add() and route_run(). */
RouteRequest routing_request(const Request *r);

/* ---- forward.c */
extern const RouteKind kv_route_kind;

/* The deadline a client asks for, ms: 0 means the default, too long ones are cut. */
static inline int
deadline_of(uint32_t ms)
{
	if (ms == 0)
		return PROTO_DEADLINE_MS;
	return ms > PROTO_DEADLINE_MAX_MS ? PROTO_DEADLINE_MAX_MS : (int) ms;
}

/* The same for any request. One that goes through all data may take longer. */
static inline int
request_deadline(const Request *r, uint32_t ms)
{
	bool all_data = r->header.type == PROTO_CHECKPOINT ||
					(r->header.type == PROTO_CLUSTER && r->payload[0] == PROTO_CLUSTER_CHECK);

	if (!all_data || ms == 0)
		return deadline_of(ms);
	return ms > LONG_DEADLINE_MAX_MS ? LONG_DEADLINE_MAX_MS : (int) ms;
}

/* In front of an answer to READ_LOCAL_TOLD: applied position, lag in ms, 4 zero bytes. */
#define FRESHNESS_HEAD 16

#endif
